"""Tables with indexes of several shapes grow through a list of row counts. At each count, with calls waiting, every row must survive
kill -9 of all nodes, the catch-up of an empty node from a peer, and a restore from a dump. All three rebuild the indexes.

    row_counts.py COUNT...          ascending
    row_counts.py --sweep MOST      counts around powers of two, and between them, up to MOST
    --restart-only                  without the catch-up and the restore"""
import argparse
import itertools
import shutil

from lib import cluster as c
from lib import http, scenario
from lib.process import wait_until

WAITING = 20
PATIENCE_S = 900
KEYS = {**c.CALM, "durability": "disk", "state-bytes": "512M", "snapshot-bytes": "1M", "segment-bytes": "256K", "retain-bytes": "1M",
        "log-epochs": 64, "dump-interval-s": 0}


def newest_snapshot(directory):
    return max((int(path.name[-16:], 16) for path in (directory / "snapshots").glob("snapshot-" + "?" * 16)), default=0)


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
        self.cluster.ctl("app", "deploy", self.cluster.copy_application(c.ROOT / "tests/cluster/apps/crowded"), "--yes")

    def keys(self):
        """Each restored cluster has a name and a store of its own."""
        store = self.cluster.workdir / f"store-{self.generation}"
        store.mkdir(exist_ok=True)
        return {**KEYS, "cluster": f"sweep-{self.generation}", "store-url": f"dir:{store}"}

    def request(self, method, message, **headers):
        return http.call(self.cluster.gateway_addresses[0], self.service, method, message, PATIENCE_S, headers)

    def call(self, method, message, key, **headers):
        """Retries under one key until the call has a result."""
        def final():
            answer = self.request(method, message, **{"idempotency-key": key}, **headers)
            return answer if answer.status not in (503, 504) else None
        answer = wait_until(final, PATIENCE_S, f"{method} ends", alive=self.cluster.nodes)
        assert answer.status in (200, 202), (method, answer)
        return answer.json()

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
            self.cluster.wait_node_ready(index, PATIENCE_S)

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


def sweep_counts(most):
    """Each power of four, its neighbours while they are cheap, and counts that an index once crashed at."""
    counts = {0, 2, 150000, 330000, 700000, most}
    for power in (4**n for n in range(11)):
        counts |= {power - 1, power, power + 1} if power in (64, 4096, 65536) else {power}
    return sorted(count for count in counts if count <= most)


def row_counts(cluster, arguments):
    sweep = Sweep(cluster)
    events = [sweep.restart] if arguments.restart_only else [sweep.restart, sweep.catch_up, sweep.restore]
    for count in sweep_counts(arguments.sweep) if arguments.sweep else arguments.counts:
        assert sweep.call("Grow", {"rows": count}, f"grow-{count}")["rows"] == count
        for event in events:
            sweep.survives(count, event)
        print(f"{count} rows are intact after: {', '.join(event.__name__ for event in events)}", flush=True)


if __name__ == "__main__":
    parser = argparse.ArgumentParser()
    parser.add_argument("counts", type=int, nargs="*")
    parser.add_argument("--sweep", type=int)
    parser.add_argument("--restart-only", action="store_true")
    scenario.main(lambda cluster: row_counts(cluster, parser.parse_args()), programs=(c.NODE, c.GATEWAY, c.CTL))
