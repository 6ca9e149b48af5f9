"""A cluster changes shape under checked load, and no call fails. Its one gateway is never restarted.

    members.py disk|memory    1, 3, 5 and 3 nodes; then every node is replaced, and the leader is killed
    members.py released       the same, starting from the data that 6cfbd354 stored
    members.py distant        a non-voter 30 ms away joins under load, follows, and replaces a voter"""
import sys

from lib import cluster as c
from lib import lockers, members, samples, scenario, stored_lockers
from lib.process import wait_until

FIRST_ACCOUNT = 1000000  # above the accounts of the released data


class Shape:
    """Changes the members with maroonctl while a load runs."""

    def __init__(self, cluster, keys):
        self.cluster, self.keys = cluster, keys
        self.gateway_pid = cluster.gateways[0].pid
        self.total = cluster.total()
        self.load = cluster.start_load(seconds=3000, timeout=3100, connections=4, first_account=FIRST_ACCOUNT)

    def member(self, *words):
        self.cluster.ctl("member", *words, "--wait-s", 300)

    def expect(self, *voters):
        """These are the members, all vote and execute new transactions, and the others have exited."""
        assert members.roles(self.cluster) == dict.fromkeys(voters, "voter"), members.view(self.cluster)
        assert members.view(self.cluster)["quorum"] == len(voters) // 2 + 1
        wait_until(lambda: members.running(self.cluster) == sorted(voters), 120, "removed nodes exit")
        for index in voters:
            before = self.cluster.metric(index, "maroon_transactions_executed_total")
            wait_until(lambda: self.cluster.metric(index, "maroon_transactions_executed_total") > before + 20, 120, f"n{index} executes")
        print(f"voters {voters}", flush=True)

    def grow(self, *indexes):
        self.member("add", *indexes)
        for index in indexes:
            members.joiner(self.cluster, index, self.keys).start()
        self.member("promote", *indexes)

    def replace(self, old, new):
        members.joiner(self.cluster, new, self.keys).start()
        self.member("replace", old, "--with", new)

    def end(self):
        result = self.load.end()
        assert result["ok"] > 0 and result["pushed_back"] == result["reconnects"] == result["unanswered"] == 0, result
        assert self.cluster.gateways[0].alive() and self.cluster.gateways[0].pid == self.gateway_pid
        assert self.cluster.total() == self.total + result["deposited"]
        self.cluster.wait_equal(120, members.running(self.cluster))


def from_one_node(shape):
    shape.expect(0)
    shape.grow(1, 2)
    shape.expect(0, 1, 2)
    shape.grow(3, 4)
    shape.expect(0, 1, 2, 3, 4)
    shape.member("remove", 0, 1)
    shape.expect(2, 3, 4)
    for old, new in ((2, 5), (3, 6), (4, 0)):
        shape.replace(old, new)
    shape.expect(0, 5, 6)
    cluster = shape.cluster
    leader = cluster.leader()
    cluster.nodes[leader].kill()
    assert cluster.leader() != leader
    cluster.nodes[leader].start()
    cluster.wait_node_ready(leader, 120)
    shape.expect(0, 5, 6)
    shape.end()


def fresh(cluster, durability):
    cluster.start(nodes=1, etcd=1, node_keys={**c.CALM, "durability": durability})
    from_one_node(Shape(cluster, c.CALM))


def released(cluster):
    billing = stored_lockers.start_from_directories(cluster)
    shape = Shape(cluster, samples.KEYS)
    shape.member("remove", 1, 2)
    from_one_node(shape)
    assert {site: lockers.rows(cluster, site) for site in stored_lockers.EXPECTED} == stored_lockers.EXPECTED
    for number in range(1, 11):
        lockers.finish_hold(cluster, number)
    billing.open.set()
    assert lockers.bill(cluster, 5).json() == {"id": "5", "proof": lockers.PROOF}


def distant(cluster):
    cluster.start(nodes=3, etcd=1, node_keys=c.CALM)
    shape = Shape(cluster, c.CALM)
    shape.member("add", 3)
    node = members.joiner(cluster, 3, c.CALM)
    members.move_away(cluster, 3, round_trip_ms=30)
    node.start()
    cluster.wait_node_ready(3, 300)
    committed = cluster.status(cluster.leader())["commitSeq"]
    wait_until(lambda: cluster.status(3)["execSeq"] > committed + 2000, 300, "the non-voter follows")
    shape.member("replace", 0, "--with", 3)
    shape.expect(1, 2, 3)
    shape.end()


if __name__ == "__main__":
    kind = sys.argv[1]
    run = {"released": released, "distant": distant}.get(kind, lambda cluster: fresh(cluster, kind))
    scenario.main(run, programs=(c.NODE, c.GATEWAY, c.CTL, c.LOAD, members.DELAY_LINE))
