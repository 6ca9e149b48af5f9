"""One node on disk and one gateway on the loopback, for scenarios that deploy generated applications."""
import shutil

from . import cluster as c
from . import apps, http, maroonctl, samples
from .local import free_port
from .process import Process, wait_until


def with_identity(flags, path):
    return flags if any(str(flag).startswith("--identity-file") for flag in flags) else ("--identity-file", path, *flags)


class Solo:
    def __init__(self, cluster, port, *node_flags, node=c.NODE, gateway_flags=(), secure=None, folder="", sample=None):
        """Uses `port` as local.free_port() describes it. secure: as for Cluster, whose setting is the default.
        folder: a subdirectory for its files, if there are several Solos.
        sample: an archive in tests/released, whose directory `data` the node opens and upgrades."""
        self.cluster, self.workdir = cluster, cluster.workdir / folder
        self.workdir.mkdir(exist_ok=True)
        self.connect_flags = ["--node-urls", f"/ip4/127.0.0.1/udp/{port}"]  # for further gateways
        self.address, self.admin = f"127.0.0.1:{port}", f"127.0.0.1:{port + 1}"
        if cluster.secure if secure is None else secure:
            identities = cluster.make_identities("main")
            cluster.use_admin_identity(self.admin)
            node_flags = with_identity(node_flags, identities.node)
            gateway_flags = with_identity(gateway_flags, identities.gateway)
            self.connect_flags += ["--identity-file", identities.gateway]
        if sample:
            samples.unpack(sample, self.workdir)
        if cluster.production and node == c.NODE:
            apps.share_code(self.workdir / "data")
        self.node = Process("node", [c.absolute(node), "--applications", "echo", "--port", port, "--durability", "disk", "--admin",
                                     self.admin, "--data-dir", self.workdir / "data", *node_flags], self.workdir)
        self.gateway = Process("gateway", [c.absolute(c.GATEWAY), "--key-range", "1", "--http-port", port, "--node-urls",
                                           f"/ip4/127.0.0.1/udp/{port}", *gateway_flags], self.workdir)
        cluster.others += [self.node.start(), self.gateway.start()]
        if sample:
            samples.upgrade_nodes([self.node], [self.admin], kills=False)
        self.wait_ready()

    def wait_ready(self):
        for address in (self.admin, self.address):
            wait_until(lambda at=address: http.request(at, "/readyz").status == 200, 300, f"{address} is ready", alive=[self.node])

    def restart(self):
        self.node.kill()
        self.node.start()
        c.wait_executed(self.node, self.admin, [self.admin], 300)
        self.wait_ready()

    def restore(self, store):
        """Replaces a secured cluster with the cluster `second`, restored from the newest dump."""
        self.node.kill()
        self.gateway.kill()
        shutil.rmtree(self.workdir / "data")
        maroonctl.run("restore", "--store-url", store, "--cluster", "second", "--applications", "echo", self.workdir / "data")
        identities = self.cluster._identities_for("second")
        self.cluster.use_admin_identity(self.admin)
        self.node.command += ["--cluster", "second", "--identity-file", str(identities.node)]
        self.gateway.command += ["--identity-file", str(identities.gateway)]
        self.node.start()
        self.gateway.start()
        self.wait_ready()

    def add_gateway(self, name, *flags):
        """Starts another gateway, and returns its address once it is ready."""
        port = free_port()
        command = [c.absolute(c.GATEWAY), "--key-range", len(self.cluster.others), "--http-port", port, *self.connect_flags, *flags]
        gateway = Process(name, command, self.workdir).start()
        self.cluster.others.append(gateway)
        wait_until(lambda: http.request(f"127.0.0.1:{port}", "/readyz").status == 200, 300, f"{name} is ready", alive=[gateway])
        return f"127.0.0.1:{port}"

    def ctl(self, *words, check=True):
        return maroonctl.run(*words, admin=self.admin, status=0 if check else None, cwd=self.workdir)

    def deploy(self, application, *flags):
        return maroonctl.deploy(application, *flags, admin=self.admin, cwd=self.workdir)

    def write(self, name, proto, source):
        """Writes the application `name`, whose package is NAME.v1, and returns its folder."""
        folder = self.workdir / name
        if not folder.exists():
            self.ctl("app", "new", name)
            (folder / f"{name}_test.c").unlink()
        (folder / f"{name}.proto").write_text(f'syntax = "proto3";\npackage {name}.v1;\nimport "maroon/options.proto";\n{proto}')
        (folder / f"{name}.c").write_text(f'#include "{name}.h"\n{source}')
        return folder

    def call(self, service, method, message, headers=None):
        """Retries while the gateway has not learned the service or found the node; such a request was not sent."""
        return http.call_until(http.was_sent, self.address, service, method, message, headers, alive=[self.node])

    def alarms(self):
        return http.request(self.admin, "/v1/status").json()["alarms"]
