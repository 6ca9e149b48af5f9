"""Nodes whose memory is gone. One of three (memory): so far behind that its peers no longer keep what it lacks, it takes a
snapshot, and recovers. All three at once: nobody can say any more what was promised, every node says `lost`, and none guesses."""
import time

from lib import cluster as c
from lib import http, scenario
from lib.process import wait_until


def bootstrap(cluster):
    leader = cluster.leader()
    victim = (leader + 1) % 3
    cluster.nodes[victim].kill()
    before = cluster.status(leader)["commitSeq"]
    load = cluster.start_load(count=0, seconds=3600, timeout=3600, connections=32)
    wait_until(lambda: cluster.status(leader)["commitSeq"] > before + 512, 120, "the peers are far ahead")
    load.end()
    behind = cluster.status(leader)["commitSeq"]
    cluster.nodes[victim].start()
    wait_until(lambda: cluster.status(victim)["role"] in ("follower", "leader"), 60, "it has recovered", alive=[cluster.nodes[victim]])
    log = cluster.nodes[victim].log_path
    wait_until(lambda: "snapshot_needed" in log.read_text() and "snapshot_restored" in log.read_text(), 60, "it logs the snapshot")
    seq, _ = cluster.wait_equal(60)
    assert seq >= behind > 64, (seq, behind)
    print(f"a new memory, {behind} epochs behind, of which peers keep 64: snapshot, recovered at {seq}", flush=True)


def all_lost(cluster):
    for node in cluster.nodes:
        node.kill()
    for node in cluster.nodes:
        node.start()
    wait_until(lambda: all(cluster.status(i)["role"] == "lost" for i in range(3)), 60, "all say that they are lost",
               alive=cluster.nodes)
    time.sleep(3)
    states = [cluster.status(i) for i in range(3)]
    assert all(s["role"] == "lost" and s["commitSeq"] == 0 for s in states), states
    assert all(any("quorum lost" in alarm for alarm in s["alarms"]) for s in states), states
    print("three memories lost: every node says so, none guesses", flush=True)


def lost(cluster):
    cluster.start(nodes=3, gateways=1, node_keys={"durability": "memory", "log-epochs": 64, "epochs-in-flight": 8})
    bootstrap(cluster)
    all_lost(cluster)


def two_nodes(cluster):
    """Both are needed for a quorum. The survivor steps down, and then the restarted one has no leader to recover from."""
    cluster.start(nodes=2, gateways=0, etcd=1, node_keys={"durability": "memory"})
    wait_until(lambda: "no_restart_tolerated" in cluster.nodes[0].log_path.read_text(), 60, "the node logs the warning")
    survivor = cluster.leader()
    assert any("one restart would stop" in alarm for alarm in cluster.status(survivor)["alarms"])
    cluster.nodes[1 - survivor].kill()
    wait_until(lambda: cluster.status(survivor)["role"] != "leader", 60, "the survivor steps down")
    cluster.nodes[1 - survivor].start()
    wait_until(lambda: all(cluster.status(i)["role"] == "lost" and "quorum lost" in str(cluster.status(i)["alarms"]) and
                           http.request(cluster.admin(i), "/readyz").status == 503 for i in range(2)), 120, "both report it")


if __name__ == "__main__":
    scenario.main(lost, programs=(c.NODE, c.GATEWAY, c.LOAD))
    scenario.main(two_nodes)
