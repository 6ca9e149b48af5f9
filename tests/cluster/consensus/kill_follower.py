"""kill -9 of a follower under load: answers go on without it; started again it learns and reaches the same state."""
from lib import cluster as c
from lib import scenario
from lib.process import wait_until

ANSWERS = 2000


def wait_answers(cluster, leader):
    """Until the leader has executed so many transactions more."""
    def executed():
        return cluster.metric(leader, "maroon_transactions_executed_total")
    before = executed()
    wait_until(lambda: executed() >= before + ANSWERS, 60, f"{ANSWERS} transactions more", alive=[cluster.nodes[leader]])


def kill_follower(cluster):
    cluster.start(nodes=3, gateways=1, node_keys=c.CALM)
    leader = cluster.leader()
    victim = (leader + 1) % 3
    old = cluster.status(victim)["incarnation"]
    load = cluster.start_load(seconds=600, connections=32, timeout=700)
    wait_answers(cluster, leader)
    cluster.nodes[victim].kill()
    wait_answers(cluster, leader)
    at_restart = cluster.status(leader)["execSeq"]
    cluster.nodes[victim].start()
    status = wait_until(lambda: cluster.status(victim), 60, "the node is back", alive=[cluster.nodes[victim]])
    assert status["incarnation"] != old, "a memory node comes back as a new incarnation"
    assert status["role"] != "leader", status
    cluster.wait_node_ready(victim)
    wait_answers(cluster, leader)
    result = load.end()
    assert cluster.status(leader)["role"] == "leader", "the leader stayed"
    assert cluster.total() == result["deposited"]
    seq, _ = cluster.wait_equal(seconds=60)
    assert seq > at_restart


if __name__ == "__main__":
    scenario.main(kill_follower, programs=(c.NODE, c.GATEWAY, c.LOAD))
