"""--arbiter-import moves a single node from the embedded arbiter to etcd: under checked load, when it is killed at any step, and from
the files of the first release. The imported node then grows to three voters, which outlive it."""
import base64
import json
import os
import pathlib
import shutil
from collections.abc import Callable

from lib import cluster as c
from lib import http, mock, samples, scenario
from lib.local import free_port
from lib.process import Process, wait_until

PREFIX = "/maroon/main/"
EMBEDDED, IMPORTING = "embedded.json", "embedded.importing.json"


def encode(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


class Etcd:
    def __init__(self, cluster: c.Cluster) -> None:
        port = free_port()
        self.address = f"127.0.0.1:{port}"
        self.url, peer = f"http://{self.address}", f"http://127.0.0.1:{port + 1}"
        process = Process("etcd", ["etcd", "--data-dir", cluster.workdir / "etcd", "--log-level", "warn", "--listen-client-urls", self.url,
                                   "--advertise-client-urls", self.url, "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
                                   "--initial-cluster", f"default={peer}"], cluster.workdir).start()
        cluster.others.append(process)
        wait_until(lambda: self.keys() == {}, 120, "etcd serves reads", alive=[process])

    def on_prefix(self, call: str) -> dict:
        body = json.dumps({"key": encode(PREFIX), "range_end": encode(PREFIX[:-1] + "0")})
        answer = http.request(self.address, f"/v3/kv/{call}", "POST", body, timeout=60)
        if answer.status != 200:
            raise OSError(answer)
        return answer.json()

    def keys(self) -> dict[str, bytes]:
        return {base64.b64decode(kv["key"]).decode().removeprefix(PREFIX): base64.b64decode(kv.get("value", ""))
                for kv in self.on_prefix("range").get("kvs", [])}

    def clear(self) -> None:
        self.on_prefix("deleterange")


class Proxy(mock.Server):
    """Forwards requests to etcd. The one with the given number (from 0) gets no response; it is forwarded only if `deliver` is set.
    With `hold`, the requests after it get none either."""

    def __init__(self, etcd: Etcd, number: int, deliver: bool, hold: bool = True) -> None:
        super().__init__(keep_alive=False)
        self.etcd, self.remaining, self.deliver, self.hold = etcd, number, deliver, hold
        self.caught: tuple[str, bytes] | None = None

    def respond(self, request: mock.Request) -> None:
        self.remaining -= 1
        if self.remaining == -1:
            if self.deliver:
                self.forward(request.path, request.body)
            self.caught = (request.path, request.body)
        elif self.remaining >= 0 or not self.hold:
            answer = self.forward(request.path, request.body)
            request.reply(answer.status, answer.body)

    def forward(self, path: str, body: bytes) -> http.Answer:
        return http.request(self.etcd.address, path, "POST", body, timeout=60)


class Node:
    """A node on the loopback that can be restarted with other flags."""

    def __init__(self, cluster: c.Cluster, name: str, *flags: object) -> None:
        self.cluster, self.name, self.port = cluster, name, free_port()
        self.data, self.admin = cluster.workdir / name, f"127.0.0.1:{self.port + 1}"
        self.url = f"/ip4/127.0.0.1/udp/{self.port}"
        self.flags = flags or ("--nodes", self.url, "--durability", "disk")
        self.process = Process(name, ["false"], cluster.workdir)
        cluster.others.append(self.process)

    def start(self, *flags: object) -> None:
        self.process.kill()
        self.process.log_path.unlink(missing_ok=True)
        self.process.command = [str(word) for word in (c.absolute(c.NODE), "--admin", self.admin, "--data-dir", self.data, *self.flags,
                                                       *c.flags(c.CALM), *flags)]
        self.process.start()

    def run(self, *flags: object) -> dict:
        """Returns the status once the node is ready."""
        self.start(*flags)
        wait_until(lambda: http.request(self.admin, "/readyz").status == 200, 120, f"{self.name} is ready", alive=[self.process])
        return http.request(self.admin, "/v1/status").json()

    def log(self) -> str:
        return self.process.log_path.read_text().split("\n", 1)[1]  # the first line is the command

    def files(self) -> dict[str, bytes]:
        return {name: (self.data / name).read_bytes() for name in (EMBEDDED, IMPORTING, "incarnation", "owner.json")
                if (self.data / name).exists()}

    def refuses(self, message: str, *flags: object) -> None:
        self.process.kill()
        before = self.files()
        self.start(*flags)
        wait_until(lambda: not self.process.alive(), 120, f"{self.name} refuses to start with {flags}")
        assert self.process.popen.returncode > 0 and message in self.log(), self.log()
        assert self.files() == before

    def reset(self, template: pathlib.Path) -> None:
        self.process.kill()
        shutil.rmtree(self.data, ignore_errors=True)
        shutil.copytree(template, self.data)

    def ctl(self, *words: object) -> str:
        return self.cluster.ctl("--admin", self.admin, *words, admin=False)


def importing(url: str) -> tuple[str, ...]:
    return ("--etcd-endpoints", url, "--arbiter-import")


def start_gateway(node: Node, *flags: object) -> tuple[Process, str]:
    port = free_port()
    address = f"127.0.0.1:{port}"
    gateway = Process(f"gateway-{len(node.cluster.others)}", [c.absolute(c.GATEWAY), "--node-urls", node.url, "--http-port", port,
                                                              "--request-timeout-ms", 600000, *flags], node.cluster.workdir).start()
    node.cluster.others.append(gateway)
    wait_until(lambda: http.request(address, "/readyz").status == 200, 120, "the gateway is ready", alive=[gateway])
    return gateway, address


def deposit(address: str) -> tuple[int, int]:
    """Returns the new balance and the transaction's id."""
    def taken() -> http.Answer | None:
        answer = http.call(address, c.BANK, "Deposit", {"account": 900000, "amount": 1}, 600)
        return None if answer.status == 503 else answer
    answer = wait_until(taken, 120, "the gateway takes the call")
    assert answer.status == 200, answer
    return int(answer.json()["balance"]), int(answer.headers["maroon-tx-id"])


def start_load(cluster: c.Cluster, address: str, first_account: int) -> c.Load:
    cluster.loads.append(c.Load(address, {"seconds": 900, "timeout": 900, "connections": 2, "first-account": first_account}))
    return cluster.loads[-1]


def wait_for_commits(node: Node) -> None:
    def committed() -> int:
        return int(http.request(node.admin, "/v1/status").json()["transactionsCommitted"])
    goal = committed() + 100
    wait_until(lambda: committed() >= goal, 120, "the load makes progress", alive=[node.process])


def check_keys(etcd: Etcd, state: dict) -> None:
    """Compares etcd with the embedded arbiter's file. Ranges that were open there may have been sealed since."""
    keys = etcd.keys()
    assert json.loads(keys["genesis"]) == state["genesis"] and json.loads(keys["config"]) == state["config"]
    assert json.loads(keys["term_base"]) == {"termBase": state["revision"]}
    assert int(json.loads(keys["ranges/next"])["next"]) >= int(state["nextRange"])
    registration = json.loads(keys["nodes/0"])
    assert (registration["incarnation"], registration["storeToken"]) == ("1", state["storeToken"]), registration
    for record in state["ranges"]:
        expected = {name: value for name, value in record.items() if name not in ("range", "pinned")}
        if record["pinned"] or "sealedAt" in record:
            assert json.loads(keys[f"ranges/{record['range']}"]).items() >= expected.items(), (record, keys)


def under_load(cluster: c.Cluster, etcd: Etcd, node: Node, template: pathlib.Path) -> str:
    """Leaves the node running on etcd, and a copy of its old directory in `template`. Returns a gateway's address."""
    (cluster.workdir / "dumps").mkdir()
    node.flags += ("--store-url", f"dir:{cluster.workdir}/dumps", "--range-ttl-s", 3600)
    identities = cluster.make_identities("main")
    node.run("--identity-file", identities.node)
    node.ctl("--identity-file", identities.admin, "cert", "revoke", "former-admin")
    node.run()
    closed, address = start_gateway(node, "--key-range", 7)
    _, last_id = deposit(address)
    assert closed.stop() == 0
    addresses = [start_gateway(node)[1], start_gateway(node, "--key-range", 9)[1]]
    wait_until(lambda: b"sealedAt" in node.files()[EMBEDDED], 120, "the closed range is sealed")
    node.ctl("dump", "now")
    before = node.run()
    ids = [deposit(address)[1] for address in addresses]
    loads = [start_load(cluster, address, 1000 * (1 + i)) for i, address in enumerate(addresses)]
    wait_for_commits(node)

    node.process.kill()
    shutil.copytree(node.data, template)
    state = json.loads(node.files()[EMBEDDED])
    assert {(record["pinned"], "sealedAt" in record) for record in state["ranges"]} == {(True, True), (True, False), (False, False)}
    node.refuses("--arbiter-import", "--etcd-endpoints", etcd.url)
    after = node.run(*importing(etcd.url))
    wait_for_commits(node)
    for load in loads:
        load.end()

    assert set(node.files()) == {"incarnation", "owner.json"}
    assert all(after[name] == before[name] for name in ("clusterId", "incarnation", "level")), (before, after)
    assert int(after["term"]) > int(state["revision"]) >= int(before["term"])
    check_keys(etcd, state)
    keys = etcd.keys()
    for record in state["ranges"]:
        assert ("sealedAt" in record) == (b"sealedAt" in keys[f"ranges/{record['range']}"]) != (f"range-leases/{record['range']}" in keys)
    for address, old_id in zip(addresses, ids):
        assert 0 < deposit(address)[1] - old_id < 2**24, "the gateway has kept its range"
    reopened, address = start_gateway(node, "--key-range", 7)
    assert deposit(address) == (6, last_id + 1), "a pinned range continues where it was sealed"
    assert reopened.stop() == 0
    wait_until(lambda: {"dump/latest", "revoked/former-admin"} <= etcd.keys().keys(), 120, "etcd has the dump and the revoked name")

    node.refuses("etcd-endpoints")
    again = node.run(*importing(etcd.url))
    assert again["clusterId"] == before["clusterId"] and again["durable"] and "arbiter_import" not in node.log()
    return addresses[0]


def grow(cluster: c.Cluster, etcd: Etcd, first: Node, address: str) -> None:
    load = start_load(cluster, address, 5000)
    first.ctl("member", "add", 1, 2)
    joiners = []
    for index in (1, 2):
        joiners.append(Node(cluster, f"joiner-{index}", "--index", index))
        joiners[-1].run("--advertise", joiners[-1].url, *importing(etcd.url))  # they may share the first node's settings
    first.ctl("member", "promote", 1, 2)
    wait_for_commits(first)
    first.process.kill()
    assert deposit(address)[0] == 7
    wait_for_commits(joiners[0])
    load.end()
    for node in joiners:
        node.process.kill()


def refusals(etcd: Etcd, node: Node, template: pathlib.Path) -> None:
    """Starts with the keys of the imported cluster in etcd."""
    node.reset(template)
    node.refuses("already imported from another copy", *importing(etcd.url))
    etcd.clear()
    for durability in ("memory", "auto"):
        node.refuses("arbiter-import needs durability = disk", *importing(etcd.url), "--durability", durability)
    node.refuses("etcd-endpoints", "--arbiter-import")
    node.refuses("what=cluster", *importing(etcd.url), "--cluster", "other")
    shutil.rmtree(node.data)
    node.refuses("has no embedded.json", *importing(etcd.url))
    assert etcd.keys() == {}

    node.run("--etcd-endpoints", etcd.url, "--store-url", "")
    node.reset(template)
    foreign = etcd.keys()["genesis"]
    node.refuses("keys of another cluster", *importing(etcd.url))
    assert etcd.keys()["genesis"] == foreign
    node.run()


def interruptions(etcd: Etcd, node: Node, template: pathlib.Path) -> None:
    state = json.loads((template / EMBEDDED).read_text())
    # The limit of 128 operations per transaction splits these ranges over two.
    state["ranges"] += [{"range": str(100 + i), "pinned": True, "owner": "5", "asker": "6", "nonce": "7", "start": 0, "sealedAt": i}
                        for i in range(150)]
    del state["checksum"]  # or the edit would count as damage
    (template / EMBEDDED).write_text(json.dumps(state))

    def begin() -> None:
        node.reset(template)
        etcd.clear()

    def finish() -> None:
        status = node.run(*importing(etcd.url))
        assert status["clusterId"] == state["genesis"]["clusterId"] and int(status["term"]) > int(state["revision"])
        assert set(node.files()) == {"incarnation", "owner.json"}
        check_keys(etcd, state)

    def kill_at(number: int, deliver: bool) -> Callable[[], http.Answer]:
        """Returns a function that delivers the request that was in flight."""
        begin()
        with Proxy(etcd, number, deliver) as proxy:
            node.start(*importing(proxy.url))
            request = wait_until(lambda: proxy.caught, 120, f"the node sends request {number}", alive=[node.process])
            node.process.kill()
        return lambda: proxy.forward(*request)

    count = 0
    while True:
        deliver_late = kill_at(count, deliver=False)
        if "arbiter_imported" in node.log():
            break
        assert (IMPORTING in node.files()) == (count > 0)
        finish()
        assert not deliver_late().json().get("succeeded") or count in (0, 2), "only reads succeed after the node has registered"
        kill_at(count, deliver=True)
        finish()
        count += 1
    assert count >= 7, "two reads, the genesis, two leases and two batches of ranges"

    finished = node.files()
    for names in ((), ("incarnation",), ("incarnation", "owner.json")):
        kill_at(count - 1, deliver=True)
        for name in names:
            (node.data / name).write_bytes(finished[name])
        node.refuses("was interrupted")
        node.refuses("--arbiter-import", "--etcd-endpoints", etcd.url)
        finish()

    for number in (1, count - 1):
        begin()
        with Proxy(etcd, number, deliver=True, hold=False) as proxy:
            node.start(*importing(proxy.url))
            wait_until(lambda: "arbiter_imported" in node.log(), 120, "the import survives a lost response", alive=[node.process])
            node.process.kill()
        finish()

    begin()
    with Proxy(etcd, 1, deliver=False) as proxy:
        node.start(*importing(proxy.url))
        wait_until(lambda: "doing=import" in node.log(), 120, "the node reports that etcd is away", alive=[node.process])
        assert node.process.stop() >= 0, "SIGTERM ends the wait"
    print(f"killed at each of {count} requests", flush=True)


def first_release(cluster: c.Cluster, etcd: Etcd) -> None:
    folder = samples.SAMPLES / "0744753"
    expected = json.loads((folder / "single-expected.json").read_text())
    samples.unpack(folder / "single.tar.xz", cluster.workdir)
    etcd.clear()
    node = Node(cluster, "single")
    state = json.loads(node.files()[EMBEDDED])
    node.refuses("--arbiter-import", "--etcd-endpoints", etcd.url)
    node.start(*importing(etcd.url))
    assert samples.settle([node.process], [node.admin])[1]["level"] == 3
    check_keys(etcd, state)
    samples.upgrade_nodes([node.process], [node.admin], kills=False)
    _, address = start_gateway(node)
    samples.check(address, expected)
    assert json.loads(etcd.keys()["config"])["protocolVersion"] == c.LEVEL
    node.run("--etcd-endpoints", etcd.url)  # a ready node may not have executed its last epochs yet
    wait_until(lambda: http.request(node.admin, "/v1/status").json()["level"] == c.LEVEL, 120, "the upgrade survives a restart",
               alive=[node.process])
    samples.check(address, expected)


def run(cluster: c.Cluster) -> None:
    etcd, template = Etcd(cluster), cluster.workdir / "template"
    node = Node(cluster, "node")
    grow(cluster, etcd, node, under_load(cluster, etcd, node, template))
    for process in cluster.others[1:]:
        process.kill()
    refusals(etcd, node, template)
    interruptions(etcd, node, template)
    first_release(cluster, etcd)


if __name__ == "__main__":
    os.umask(0o077)
    scenario.main(run, programs=(c.NODE, c.GATEWAY, c.CTL, c.LOAD), root=False)
