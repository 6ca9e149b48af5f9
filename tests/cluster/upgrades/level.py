"""A cluster takes the step to the next level under load. Before, a node may return to the released program, and the level is not raised
while one runs it. After, that program refuses to start, names both versions, and has touched nothing. A node with an empty disk joins.

    level.py [--durability disk|memory]"""
import argparse
import base64
import hashlib
import json
import shutil

from lib import cluster as c
from lib import released, scenario
from lib.process import wait_until

parser = argparse.ArgumentParser()
parser.add_argument("--durability", default="disk")
arguments = parser.parse_args()


def begin(cluster, index, program):
    """Another program with the same configuration and directory."""
    node = cluster.nodes[index]
    assert not node.alive() or node.stop() == 0, node.tail()
    node.command[0] = str(c.absolute(program))
    node.start()
    print(f"n{index} runs {program}", flush=True)


def replace(cluster, index, program):
    begin(cluster, index, program)
    cluster.wait_node_ready(index)


def contents(directory):
    return {path.relative_to(directory): hashlib.blake2b(path.read_bytes()).digest() for path in directory.rglob("*") if path.is_file()}


def refused(cluster, index, program, words):
    """It ends by itself, its last lines say why, and its data are as they were."""
    node, directory = cluster.nodes[index], cluster.workdir / f"n{index}.data"
    assert not node.alive() or node.stop() == 0, node.tail()
    before = contents(directory)
    begin(cluster, index, program)
    wait_until(lambda: not node.alive(), 60, f"n{index} refuses")
    assert words in node.tail(3), node.tail()
    assert contents(directory) == before


def config(cluster):
    answer = cluster.etcd.get(cluster.etcd.addresses[0], "/maroon/test/config")
    return json.loads(base64.b64decode(answer["kvs"][0]["value"]))


def forgotten(cluster, old):
    """etcd is restored from before the step while no node runs: the journal itself refuses the released program, and the nodes tell
    etcd again."""
    for node in cluster.nodes:
        assert node.stop() == 0, node.tail()
    now = config(cluster)
    assert now["protocolVersion"] == c.LEVEL and now["foundedVersion"] == 3, now
    cluster.etcd.put("/maroon/test/config", json.dumps({**now, "protocolVersion": released.LEVEL}))
    refused(cluster, 2, old, f"store has format version {c.LEVEL}, this program reads up to {released.LEVEL}")
    for index in range(3):
        begin(cluster, index, c.NODE)
    for index in range(3):
        cluster.wait_node_ready(index)
    wait_until(lambda: config(cluster) == now, 60, "etcd knows the level again")
    assert levels(cluster) == [c.LEVEL] * 3


def levels(cluster):
    return [cluster.status(index)["level"] for index in range(3)]


def next_level(cluster, old):
    cluster.node_programs = {index: old for index in range(3)}
    cluster.start(nodes=3, gateways=1, etcd=1, node_keys={"durability": arguments.durability, **c.CALM})
    cluster.wait_level(0, released.LEVEL)
    load = cluster.start_load(0, count=0, seconds=3600, timeout=3600, connections=16)
    replace(cluster, 0, c.NODE)
    replace(cluster, 1, c.NODE)
    missing = f"runs a program that knows levels up to {released.LEVEL}, not {c.LEVEL}: start the newer program there first"
    said = cluster.try_ctl("upgrade")
    assert said.returncode == 1 and f"stays at level {released.LEVEL}: node 2 at " in said.stderr and missing in said.stderr, said
    assert f"\nlevel {released.LEVEL}; not yet {c.LEVEL}: node 2 at " in cluster.try_ctl("status").stdout
    replace(cluster, 0, old)  # the way back
    replace(cluster, 0, c.NODE)
    replace(cluster, 2, c.NODE)

    said = cluster.try_ctl("upgrade", "--check")
    assert said.returncode == 0 and "there is no way back" in said.stdout and levels(cluster) == [released.LEVEL] * 3, said
    said = cluster.try_ctl("upgrade")
    assert said.returncode == 0 and f"the cluster is now at level {c.LEVEL}" in said.stdout, said
    wait_until(lambda: levels(cluster) == [c.LEVEL] * 3, 60, "every node has executed the step")
    assert f"\nlevel {c.LEVEL}\n" in cluster.try_ctl("status").stdout

    for flags in ((), ("--check",)):
        said = cluster.try_ctl("upgrade", *flags)
        assert said.returncode == 0 and said.stdout == f"the cluster is at level {c.LEVEL}, the newest that these nodes support\n", said

    refused(cluster, 2, old, f"what=protocol_version ours={released.LEVEL} cluster={c.LEVEL}")
    shutil.rmtree(cluster.workdir / "n2.data")  # a node with an empty disk
    replace(cluster, 2, c.NODE)
    cluster.wait_level(2, c.LEVEL, 60)  # n2 is of the cluster's level

    result = load.end()
    assert result["ok"] > 0 and cluster.total(0) == result["deposited"], result
    cluster.wait_equal()
    if arguments.durability == "disk":
        forgotten(cluster, old)
        assert cluster.total(0) == result["deposited"]
    for index in range(3):
        status = cluster.status(index)
        assert status["role"] in ("leader", "follower") and not status["alarms"], status
    print(f"longest wait for an answer: {result['max_ms']:.0f} ms")


def founded(cluster):
    """A new cluster takes the step by itself when all its nodes know the level."""
    cluster.start(nodes=3, gateways=1, etcd=1, node_keys={"durability": arguments.durability, **c.CALM})
    wait_until(lambda: levels(cluster) == [c.LEVEL] * 3, 60, "the step")
    assert cluster.bank("Deposit", {"account": "1", "amount": "5"}).json() == {"balance": "5"}
    cluster.wait_equal()


def founded_mixed(cluster, old):
    """A node of the previous release among them: the cluster stays at its level until all are of this build, and an operator says so."""
    cluster.node_programs = {2: old}
    cluster.start(nodes=3, gateways=1, etcd=1, node_keys={"durability": arguments.durability, **c.CALM})
    assert cluster.bank("Deposit", {"account": "1", "amount": "5"}).json() == {"balance": "5"}
    cluster.wait_equal()
    assert levels(cluster) == [released.LEVEL] * 3
    replace(cluster, 2, c.NODE)
    said = cluster.try_ctl("upgrade")
    assert said.returncode == 0 and f"the cluster is now at level {c.LEVEL}" in said.stdout, said
    assert cluster.bank("Deposit", {"account": "1", "amount": "5"}).json() == {"balance": "10"}
    cluster.wait_equal()


if __name__ == "__main__":
    old_node, _ = released.programs()
    scenario.main(lambda cluster: next_level(cluster, old_node), programs=(c.NODE, c.GATEWAY, c.CTL, c.LOAD))
    scenario.main(founded, programs=(c.NODE, c.GATEWAY))
    scenario.main(lambda cluster: founded_mixed(cluster, old_node), programs=(c.NODE, c.GATEWAY, c.CTL))
