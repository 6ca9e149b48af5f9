"""Three nodes whose rows must survive a restart, the catch-up of an empty node, and a restore."""
import itertools
import shutil

from . import cluster as c
from . import apps, http
from .process import wait_until

WAITING = 20
PATIENCE_S = 900
KEYS = {**c.CALM, "state-bytes": "512M", "snapshot-bytes": "1M", "segment-bytes": "256K", "retain-bytes": "1M",
        "log-epochs": 64, "dump-interval-s": 0}


def newest_snapshot(directory):
    return max((int(path.name[-16:], 16) for path in (directory / "snapshots").glob("*-" + "?" * 16)), default=0)


class Sweep:
    service = "crowded.v1.Crowded"

    def __init__(self, cluster):
        self.cluster = cluster
        self.generation = 0
        self.gates = itertools.count()
        self.directories = [cluster.workdir / f"n{index}.data" for index in range(3)]
        cluster.start(etcd=1, node_keys=self.keys())
        self.deploy_first()
        wait_until(lambda: self.request("Pad", {}).status == 200, PATIENCE_S, "the gateway knows the service")

    def deploy_first(self):
        self.cluster.deploy(self.cluster.build_application(apps.SOURCES / "crowded"))

    def keys(self):
        """Each restored cluster has a name and a store of its own."""
        store = self.cluster.workdir / f"store-{self.generation}"
        store.mkdir(exist_ok=True)
        return {**KEYS, "cluster": f"sweep-{self.generation}", "store-url": f"dir:{store}"}

    def request(self, method, message, **headers):
        return http.call(self.cluster.gateway_addresses[0], self.service, method, message, PATIENCE_S, headers)

    def answer(self, method, message, headers=None):
        return http.call_until(lambda answer: answer.status not in (503, 504), self.cluster.gateway_addresses[0], self.service, method,
                               message, headers, PATIENCE_S, self.cluster.nodes)

    def call(self, method, message, key, **headers):
        """Retries under one key until the call has a result."""
        return self.answer(method, message, {"idempotency-key": key, **headers}).expect(200, 202).json()

    def survives(self, count, event):
        gate = next(self.gates)
        tickets = {f"ticket-{gate}-{number}": {"gate": gate, "number": number} for number in range(WAITING)}
        for key, ticket in tickets.items():
            path = "/v1/tx/" + self.call("Await", ticket, key, prefer="respond-async")["id"]
            wait_until(lambda: http.request(self.cluster.gateway_addresses[0], path).json()["state"] == "waiting", PATIENCE_S, key)
        event()
        found = self.call("Check", {}, f"check-{gate}")
        assert (found["rows"], found["wideRows"], found["longRows"]) == (count, (count + 15) // 16, (count + 63) // 64), found
        self.call("Open", {"gate": gate}, f"open-{gate}")
        for key, ticket in tickets.items():
            assert self.call("Await", ticket, key)["number"] == str(7 * ticket["number"])
        self.cluster.wait_equal(PATIENCE_S)

    def snapshot_all(self):
        """Pads the journal until every node has a snapshot with all rows, and no longer has the first epochs."""
        seq, _ = self.cluster.wait_equal(PATIENCE_S)

        def written():
            self.request("Pad", {"padding": "x" * 100000})
            return all(newest_snapshot(directory) > seq + KEYS["log-epochs"] for directory in self.directories)
        wait_until(written, PATIENCE_S, "all nodes have a new snapshot", interval=0.01, alive=self.cluster.nodes)

    def start(self, indexes, keys):
        for index in indexes:
            self.cluster.nodes[index] = self.cluster._node(index, keys).start()
        for index in indexes:
            self.cluster.wait_executed(index, PATIENCE_S)

    def restart(self):
        self.snapshot_all()
        for node in self.cluster.nodes:
            node.kill()
        self.start(range(3), self.keys())

    def catch_up(self):
        node = self.cluster.nodes[2]
        node.kill()
        shutil.rmtree(self.directories[2])
        node.log_path.unlink()
        self.start([2], {**self.keys(), "store-url": ""})
        wait_until(lambda: "snapshot_restored from=peer" in node.log_path.read_text(), PATIENCE_S, "n2 has a peer's snapshot")

    def restore(self):
        seq, _ = self.cluster.wait_equal(PATIENCE_S)
        assert http.request(self.cluster.admin(0), "/v1/dump", method="POST").status == 202
        wait_until(lambda: int(self.cluster.status(0)["dumps"]["lastSeq"]) >= seq, PATIENCE_S, "the dump is written")
        for process in self.cluster.gateways + self.cluster.nodes:
            process.kill()
        for directory in self.directories:
            shutil.rmtree(directory)
        store = self.keys()["store-url"]
        self.generation += 1
        self.cluster.ctl("restore", "--store-url", store, "--cluster", self.keys()["cluster"], "--etcd-endpoints",
                         self.cluster.etcd.endpoints, *self.directories, admin=False)
        shutil.rmtree(store.removeprefix("dir:"))
        self.start(range(3), self.keys())
        self.cluster.gateways[0].start()
        self.cluster.ctl("task", "resume", "--all", "--yes")
