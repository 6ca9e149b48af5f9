"""Data directories that are not where they belong, with real nodes. All volumes come late: nothing is founded in their place, and
the cluster goes on with its data. One disk is replaced while the others live: the node takes part anew, and its old disk stays out.
Two directories are mixed up: both nodes refuse. In the end every deposit is there."""
import re
import shutil

from lib import cluster as c
from lib import scenario
from lib.process import wait_until


def data(cluster, index, name="data"):
    return cluster.workdir / f"n{index}.{name}"


def away(cluster, index):
    """Its volume is not mounted."""
    data(cluster, index).rename(data(cluster, index, "volume"))


def mounted(cluster, index):
    shutil.rmtree(data(cluster, index, "hidden"), ignore_errors=True)
    data(cluster, index).rename(data(cluster, index, "hidden"))
    data(cluster, index, "volume").rename(data(cluster, index))


def says(cluster, index, words):
    """What the node says since its last start."""
    log = cluster.nodes[index].log_path.read_text(errors="replace").rsplit("\n--- ", 1)[-1]
    return next((line for line in log.splitlines() if words in line), None)


def refuses(cluster, index, words):
    node = cluster.nodes[index].start()
    wait_until(lambda: not node.alive(), 60, f"n{index} refuses: {words}")
    said = says(cluster, index, words)
    assert node.popen.returncode == 1 and said and not re.search("remove|delete", said), node.tail()
    print(said[28:], flush=True)


def volumes_late(cluster):
    for node in cluster.nodes:
        assert node.stop() == 0
    for index, node in enumerate(cluster.nodes):
        away(cluster, index)
        node.start()
    for index, node in enumerate(cluster.nodes):
        wait_until(lambda i=index: says(cluster, i, "store_missing"), 60, "it misses its store", alive=[node])
    for index, node in enumerate(cluster.nodes):
        assert node.stop() == 0
        mounted(cluster, index)
        node.start()
    for index in range(3):
        cluster.wait_node_ready(index)


def disk_replaced(cluster):
    victim = (cluster.leader() + 1) % 3
    before = cluster.status(victim)["incarnation"]
    assert cluster.nodes[victim].stop() == 0
    away(cluster, victim)
    cluster.nodes[victim].start()
    cluster.wait_node_ready(victim)
    assert cluster.status(victim)["incarnation"] > before
    cluster.bank("Deposit", {"account": 2, "amount": 10})
    assert cluster.nodes[victim].stop() == 0
    mounted(cluster, victim)
    refuses(cluster, victim, "store_replaced")
    data(cluster, victim).rename(data(cluster, victim, "old"))
    data(cluster, victim, "hidden").rename(data(cluster, victim))
    cluster.nodes[victim].start()
    cluster.wait_node_ready(victim)


def mixed_up(cluster):
    followers = [index for index in range(3) if index != cluster.leader()]
    for index in followers:
        assert cluster.nodes[index].stop() == 0

    def exchange():
        first, second = (data(cluster, index) for index in followers)
        first.rename(data(cluster, followers[0], "between"))
        second.rename(first)
        data(cluster, followers[0], "between").rename(second)
    exchange()
    for index in followers:
        refuses(cluster, index, "store_of_other_node")
    exchange()
    for index in followers:
        cluster.nodes[index].start()
    for index in followers:
        cluster.wait_node_ready(index)


def stores(cluster):
    cluster.start(nodes=3, gateways=1, etcd=1, node_keys={"durability": "disk", "segment-bytes": 1 << 20, **c.CALM})
    deposited = 10
    for step in (volumes_late, disk_replaced, mixed_up):
        answer = cluster.bank("Deposit", {"account": 1, "amount": 100})
        assert answer.status == 200, answer
        deposited += 100
        step(cluster)
        print(f"{step.__name__}: done", flush=True)
    assert cluster.total() == deposited
    cluster.wait_equal()


if __name__ == "__main__":
    scenario.main(stores)
