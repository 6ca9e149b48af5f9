"""Journals take what docs/how-to/size.md promises and no more: retain-bytes, snapshot-bytes and six segments. First all nodes are
there, then one is away and the others keep epochs for it, then it comes back and needs a snapshot of theirs. Files are measured, not
what a node says of itself."""
import threading

from lib import cluster as c
from lib import scenario
from lib.process import wait_until

KIB = 1 << 10
KEYS = {"durability": "disk", "retain-bytes": 3072 * KIB, "snapshot-bytes": 1024 * KIB, "segment-bytes": 256 * KIB}
BOUND = KEYS["retain-bytes"] + KEYS["snapshot-bytes"] + 6 * KEYS["segment-bytes"]
CUTS = 6  # journals that only grow are far beyond the bound by then


def taken(directory):
    total = 0
    for path in directory.iterdir():
        try:
            total += path.stat().st_blocks * 512
        except FileNotFoundError:  # let go meanwhile
            pass
    return total


class Watch(threading.Thread):
    """The most that each node's journal has taken."""

    def __init__(self, cluster):
        super().__init__(daemon=True)
        self.directories = [cluster.workdir / f"n{index}.data/journal" for index in range(len(cluster.nodes))]
        self.most = [0] * len(self.directories)
        self.ended = threading.Event()

    def run(self):
        while not self.ended.wait(0.02):
            self.most = [max(most, taken(directory)) for most, directory in zip(self.most, self.directories)]


def wait_cuts(cluster, indexes):
    """Until each of these journals was cut CUTS times."""
    seen = {index: set() for index in indexes}

    def cut():
        for index in indexes:
            seen[index].add(cluster.status(index)["journal"]["cutSeq"])
        return all(len(cuts) > CUTS for cuts in seen.values())
    wait_until(cut, 120, f"journals are cut {CUTS} times", alive=[cluster.nodes[index] for index in indexes])


def bound(cluster):
    cluster.start(nodes=3, gateways=1, etcd=1, node_keys=KEYS)
    watch = Watch(cluster)
    watch.start()
    load = cluster.start_load(count=0, seconds=250, connections=64, timeout=300)

    def check(what, indexes):
        wait_cuts(cluster, indexes)
        print(f"{what}: at most {[most // KIB for most in watch.most]} KiB of {BOUND // KIB}", flush=True)
        assert max(watch.most) <= BOUND, watch.most
    try:
        check("all are there", (0, 1, 2))
        cluster.nodes[2].kill()
        check("one is away", (0, 1))
        cluster.nodes[2].start()
        cluster.wait_node_ready(2)
        check("it is back", (0, 1, 2))
    finally:
        watch.ended.set()
        watch.join()
    load.end()
    cluster.wait_equal()


if __name__ == "__main__":
    scenario.main(bound, programs=(c.NODE, c.GATEWAY, c.LOAD))
