"""A revoked name is locked out, and stays so after restarts, the loss of a disk, a restore of etcd and a restore of the cluster.

    revocation.py [MUTANT]

MUTANT runs the programs with planted bugs (lib/common/mutants.def): the scenario must pass for `none`, and fail for the others."""
import argparse
import base64
import json
import os
import shutil
import subprocess

from lib import cluster as c
from lib import http, maroonctl, scenario
from lib.local import free_port
from lib.process import Process, wait_until

NAMES_MAX = 10000
PREFIX = "/maroon/main/revoked/"


def encoded(text):
    return base64.b64encode(text.encode()).decode()


class LocalEtcd:
    def __init__(self, cluster, port):
        self.address, self.data = f"127.0.0.1:{port}", cluster.workdir / "etcd.data"
        self.url, peer = f"http://{self.address}", f"http://127.0.0.1:{port + 1}"
        self.member = ["--name", "e", "--data-dir", str(self.data), "--initial-advertise-peer-urls", peer, "--initial-cluster", f"e={peer}"]
        self.process = Process("etcd", ["etcd", *self.member, "--listen-peer-urls", peer, "--listen-client-urls", self.url,
                                        "--advertise-client-urls", self.url, "--log-level", "warn", "--heartbeat-interval", "20",
                                        "--election-timeout", "200"], cluster.workdir)
        cluster.others.append(self.process)
        self.start()

    def start(self):
        self.process.start()
        wait_until(lambda: self.count() is not None, 120, "etcd serves reads", alive=[self.process])

    def ask(self, call, **body):
        answer = http.request(self.address, f"/v3/kv/{call}", "POST", json.dumps(body), timeout=60)
        if answer.status != 200:
            raise OSError(answer.body)
        return answer.json()

    def count(self):
        return int(self.ask("range", key=encoded(PREFIX), range_end=encoded(PREFIX[:-1] + "0"), count_only=True).get("count", 0))

    def delete(self, prefix):
        self.ask("deleterange", key=encoded(prefix), range_end=encoded(prefix[:-1] + "0"))

    def put(self, names):
        for first in range(0, len(names), 128):
            self.ask("txn", success=[{"request_put": {"key": encoded(PREFIX + name)}} for name in names[first:first + 128]])

    def tool(self, *words):
        program = shutil.which("etcdutl") if "restore" in words else None
        subprocess.run([program or "etcdctl", *map(str, words)], env={**os.environ, "ETCDCTL_API": "3"}, capture_output=True, check=True)

    def restore(self, snapshot):
        self.process.kill()
        shutil.rmtree(self.data)
        self.tool("snapshot", "restore", snapshot, *self.member)
        self.start()


class Test:
    def __init__(self, cluster, options):
        self.cluster, self.options, self.workdir = cluster, options, cluster.workdir
        self.node_program = c.BUILD / "tests/cluster/cluster-node-mutant" if options.mutant else c.NODE
        self.ctl_program = c.BUILD / "tests/cluster/cluster-ctl-mutant" if options.mutant else c.CTL
        self.environment = {"PLANTED_BUG": options.mutant or ""}
        self.ids = cluster.make_identities("main")
        self.port = free_port()
        self.admins = [f"127.0.0.1:{self.port + 1 + index}" for index in range(3)]
        cluster.use_admin_identity(*self.admins)
        self.etcd = LocalEtcd(cluster, self.port + 4)
        self.store = self.workdir / "store"
        self.store.mkdir()
        key = self.workdir / "dump-key"
        key.touch(mode=0o600)
        key.write_text(os.urandom(32).hex())
        self.store_flags = ["--store-url", f"dir:{self.store}", "--dump-key-file", key]
        self.names = set()  # that must be revoked
        self.nodes = []

    def node(self, index, data, *flags, program=None, secure=True):
        identity = ["--identity-file", self.ids.node] if secure else []
        node = Process(f"{data}-{len(self.cluster.others)}",
                       [c.absolute(program or self.node_program), "--port", self.port + index, "--admin", self.admins[index],
                        "--data-dir", self.workdir / data, *identity, *flags], self.workdir, environment=self.environment)
        self.cluster.others.append(node)
        return node.start()

    def member(self, index):
        return self.node(index, f"n{index}", "--index", index, "--durability", "disk", "--etcd-endpoints", self.etcd.url, "--nodes",
                         ",".join(f"/ip4/127.0.0.1/udp/{self.port + other}" for other in range(3)), *self.store_flags)

    def ctl(self, *words, status=0, node=0):
        admin = ["--admin", self.admins[node]] if words[0] != "restore" and words[:2] != ("dump", "prune") else []
        return maroonctl.output(*admin, *words, status=status, program=self.ctl_program, cwd=self.workdir, environment=self.environment)

    def revoke(self, name, *flags, node=0):
        self.names.add(name)
        return self.ctl("cert", "revoke", name, *flags, node=node)

    def post(self, query, identity="admin"):
        return http.request(self.admins[0], f"/v1/revoke?{query}", "POST", timeout=60, tls=identity and self.ids.client(identity))

    def revoked(self, index=0, **options):
        return set(http.request(self.admins[index], "/v1/revoked", timeout=60, **options).json()["names"])

    def wait_ready(self, node, index=0, **options):
        wait_until(lambda: http.request(self.admins[index], "/readyz", **options).status == 200, 120, f"{node.name} is ready", alive=[node])

    def expect_locked_out(self, node, index=0):
        """Already in the node's first response."""
        answer = wait_until(lambda: http.request(self.admins[index], "/v1/status", tls=self.ids.client("ci")), 120,
                            f"{node.name} responds", alive=[node])
        assert answer.status in (401, 403) and b"revoked" in answer.body, f"{node.name} accepts a revoked name: {answer.status}"
        assert self.revoked(index) == self.names

    def expect_keys(self):
        wait_until(lambda: self.etcd.count() == len(self.names), 20 if self.options.mutant else 120, "etcd has every revoked name")

    def check_guards(self):
        for name, user in (("node", "node 0"), ("gateway", "the gateway at"), ("admin", "the caller")):
            wait_until(lambda: http.request(self.admins[0], f"/v1/revoked?name={name}").json()["usedBy"], 60, f"{name} is in use")
            output = self.ctl("cert", "revoke", name, status=1)
            assert f"is the name of {user}" in output and ("thief" in output) == (name == "gateway"), output
            assert self.post(f"name={name}").status == 409
        assert "NAME must be" in self.ctl("cert", "revoke", "Not/a&name", status=2)
        for query in ("", "name=", "name=../genesis", "name=" + "a" * 64, "name=x&force=0"):
            assert self.post(query).status == 400, query
        assert self.post("name=x", "ci").status == 403
        assert "no name is revoked" in self.ctl("cert", "revoked")
        assert self.revoked() == set() and self.etcd.count() == 0

    def check_lockout(self):
        address = f"127.0.0.1:{self.port}"
        gateway = Process("gateway", [c.absolute(c.GATEWAY), "--http-port", self.port, "--identity-file", self.ids.gateway, "--node-urls",
                                      ",".join(f"/ip4/127.0.0.1/udp/{self.port + index}" for index in range(3))], self.workdir)
        self.cluster.others.append(gateway.start())

        def call(seconds):
            try:
                return http.call(address, c.BANK, "Deposit", {"account": "1", "amount": "1"}, seconds).status == 200
            except OSError:
                return False

        wait_until(lambda: call(10), 120, "the gateway makes a call", alive=[gateway])
        self.check_guards()
        assert http.request(self.admins[2], "/v1/revoked", tls=self.ids.client("ci")).status == 200
        for _ in range(2):
            output = self.revoke("ci", node=1)
            assert "3 of 3 nodes" in output and "never be used again" in output and "WARNING" not in output, output
            assert "Check the spelling" in output and "delete ci.pem" in output and "pose as a node" not in output, output
        assert len(list(self.store.glob("revoked/main/[0-9a-f]*"))) == 1, "the list does not wait for a dump"
        for index, node in enumerate(self.nodes):
            self.expect_locked_out(node, index)
        assert "spelling" not in self.revoke("gateway", "--force")
        assert json.loads(self.ctl("cert", "revoked", "--json")) == {"names": ["ci", "gateway"]}
        wait_until(lambda: not call(1), 60, "the gateway's calls fail")
        for admin in self.admins:
            wait_until(lambda: not http.request(admin, "/v1/revoked?name=gateway").json()["usedBy"], 60, "the gateway's channel closes")
        gateway.kill()
        self.ids.issue("leaving", "admin")
        assert "3 of 3 nodes" in self.revoke("leaving", "--force", "--identity-file", self.ids.path("leaving"))

    def check_lost_disk(self):
        self.nodes[2].kill()
        output = self.revoke("while-down")
        assert "2 of 3 nodes" in output and f"node 2 at {self.admins[2]} has not confirmed" in output, output
        file = self.workdir / "n2/revoked"
        file.write_text(file.read_text().replace("\nci\n", "\n"))
        damaged = file.read_text()
        self.expect_locked_out(self.nodes[2].start(), 2)
        self.nodes[2].kill()
        assert "\nci\n" in file.read_text()
        for path in (file, file.with_suffix(".copy")):
            path.write_text(damaged)
        assert self.nodes[2].start().popen.wait(120) == 1 and "revocations_unreadable" in self.nodes[2].tail()
        shutil.rmtree(self.workdir / "n2")
        self.expect_locked_out(self.nodes[2].start(), 2)

    def check_lost_keys(self, snapshot):
        self.etcd.delete(PREFIX)
        self.expect_keys()
        self.ctl("dump", "now", "--admin", ",".join(self.admins))
        self.etcd.restore(snapshot)
        self.expect_keys()
        self.etcd.process.kill()
        answer = self.post("name=no-etcd")
        assert answer.status == 503 and b"etcd has not stored" in answer.body, answer.body
        self.names.add("no-etcd")
        for node in self.nodes:
            node.kill()
        self.etcd.restore(snapshot)  # now only the disk of node 0 has all names
        self.expect_locked_out(self.nodes[0].start())
        self.expect_keys()

    def check_limit(self):
        more = [f"{number:063}" for number in range(NAMES_MAX - len(self.names) - 1)]
        self.names.update(more)
        self.etcd.put(more)
        wait_until(lambda: self.revoked() == self.names, 120, "the node has all names", interval=0.5)
        self.revoke("last")
        assert self.ctl("cert", "revoked").splitlines() == sorted(self.names)
        assert "maximum of 10000" in self.ctl("cert", "revoke", "too-many", status=1)
        wait_until(lambda: http.request(self.admins[0], "/v1/revoked?name=last").json()["backedUp"], 120, "the list is stored")
        (stored,) = self.store.glob("revoked/main/[0-9a-f]*")
        assert b"while-down" not in stored.read_bytes(), "dump-key-file encrypts the list"
        self.nodes[0].kill()
        return stored

    def check_restore(self, stored):
        self.ctl("dump", "prune", "--keep", 1, "--grace-s", 0, *self.store_flags)
        self.etcd.delete("/maroon/")
        assert f"revoked names copied: {NAMES_MAX}" in self.ctl("restore", "alone", *self.store_flags)
        node = self.node(0, "alone", "--durability", "disk")
        self.expect_locked_out(node)
        node.kill()
        self.ctl("restore", "with-etcd", "--etcd-endpoints", self.etcd.url, *self.store_flags)
        assert self.etcd.count() == NAMES_MAX
        (self.workdir / "with-etcd/revoked").unlink()
        node = self.node(0, "with-etcd", "--durability", "disk", "--etcd-endpoints", self.etcd.url)
        self.expect_locked_out(node)
        node.kill()
        stored.write_bytes(stored.read_bytes()[:-1])
        assert stored.name in self.ctl("restore", "damaged", *self.store_flags, status=1)
        assert not (self.workdir / "damaged").exists()
        self.ctl("restore", "damaged", "--force", *self.store_flags)

    def check_embedded(self):
        self.names = set()
        data, flags = "embedded", ("--durability", "memory")
        node = self.node(0, data, *flags, "--security", "permissive")
        self.wait_ready(node)
        assert self.post("name=x", identity=False).status in (401, 403, 426)
        assert "not in `required` mode" in self.revoke("ci")
        node.kill()
        node = self.node(0, data, *flags, secure=False)
        self.wait_ready(node, tls=False)
        answer = self.post("name=x", identity=False)
        assert answer.status == 409 and b"security is off" in answer.body, answer.body
        assert self.revoked(tls=False) == self.names
        node.stop()
        node = self.node(0, data, *flags)
        self.expect_locked_out(node)
        blocker = self.workdir / data / "revoked.next"
        blocker.mkdir()
        assert "cannot write the file" in self.ctl("cert", "revoke", "unsaved", status=1)
        assert "revoked names cannot be saved" in http.request(self.admins[0], "/v1/status").body.decode()
        blocker.rmdir()
        self.revoke("unsaved")
        assert "WARNING: this is a node's name" in self.revoke("node", "--force")
        node.kill()

    def run(self):
        self.ids.issue("ci", "data,operate,deploy")
        self.nodes = [self.member(index) for index in range(3)]
        for index, node in enumerate(self.nodes):
            self.wait_ready(node, index)
        snapshot = self.workdir / "etcd.snapshot"
        self.etcd.tool("--endpoints", self.etcd.url, "snapshot", "save", snapshot)
        self.check_lockout()
        self.check_lost_disk()
        self.check_lost_keys(snapshot)
        self.check_restore(self.check_limit())
        self.check_embedded()


if __name__ == "__main__":
    parser = argparse.ArgumentParser()
    parser.add_argument("mutant", nargs="?")
    arguments = parser.parse_args()
    scenario.main(lambda cluster: Test(cluster, arguments).run(), root=False)
