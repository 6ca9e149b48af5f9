"""One node on disk and one gateway on the loopback, for scenarios that deploy generated applications."""
import subprocess

from . import cluster as c
from . import http
from .process import Process, wait_until


def with_identity(flags, path):
    return flags if any(str(flag).startswith("--identity-file") for flag in flags) else ("--identity-file", path, *flags)


class Solo:
    def __init__(self, cluster, port, *node_flags, node=c.NODE, gateway_flags=(), secure=None):
        """Uses `port` as local.free_port() describes it. secure: as for Cluster, whose setting is the default."""
        self.workdir = cluster.workdir
        self.address, self.admin = f"127.0.0.1:{port}", f"127.0.0.1:{port + 1}"
        if cluster.secure if secure is None else secure:
            identities = cluster.make_identities("main")
            cluster.use_admin_identity(self.admin)
            node_flags = with_identity(node_flags, identities.node)
            gateway_flags = with_identity(gateway_flags, identities.gateway)
        self.node = Process("node", [c.absolute(node), "--applications", "echo", "--port", port, "--durability", "disk", "--admin",
                                     self.admin, "--data-dir", self.workdir / "data", *node_flags], self.workdir)
        self.gateway = Process("gateway", [c.absolute(c.GATEWAY), "--key-range", "1", "--http-port", port, "--node-urls",
                                           f"/ip4/127.0.0.1/udp/{port}", *gateway_flags], self.workdir)
        cluster.others += [self.node.start(), self.gateway.start()]
        self.wait_ready()

    def wait_ready(self):
        for address in (self.admin, self.address):
            wait_until(lambda at=address: http.request(at, "/readyz").status == 200, 300, f"{address} is ready", alive=[self.node])

    def restart(self):
        self.node.kill()
        self.node.start()
        self.wait_ready()

    def ctl(self, *words, check=True):
        done = subprocess.run([c.absolute(c.CTL), "--admin", self.admin, *map(str, words)], capture_output=True, text=True,
                              cwd=self.workdir, stdin=subprocess.DEVNULL, timeout=600, check=False)
        assert not check or done.returncode == 0, done
        return done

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
        def answered():
            answer = http.call(self.address, service, method, message, 300, headers)
            return ("maroon-tx-id" in answer.headers or answer.status not in (404, 503)) and answer
        return wait_until(answered, 300, f"{method} is answered", alive=[self.node])

    def alarms(self):
        return http.request(self.admin, "/v1/status").json()["alarms"]
