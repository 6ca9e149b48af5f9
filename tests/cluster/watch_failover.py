"""Watches on three nodes: a client resumes at another gateway, and a watch outlives its leader. With --released, the node is one of
6cfbd354, which tracks no reads, so the gateway repeats them every second."""
import sys

import local
from lib import cluster as c
from lib import lockers, released, scenario, sse
from lib.solo import Solo

SERVICE = "lockers.v1.Lockers"
MODULE = lockers.SAMPLE / "lockers.wasm"


def watch(address, headers=None):
    return sse.Stream(f"http://{address}/{SERVICE}/List", {"site": "north"}, headers)


def locker(number):
    return {"id": number, "code": f"code {number}", "site": "north"}


def count(response):
    return len(response["lockers"])


def failover(cluster):
    def add(number):
        assert lockers.call(cluster, "Add", locker(number), **{"idempotency-key": f"add {number}"}).status == 200

    cluster.start(gateways=2, etcd=1, node_keys=c.CALM)
    cluster.ctl("app", "deploy", MODULE, "--yes")
    add(1)
    with watch(cluster.gateway_addresses[0]) as first:
        assert count(first.next()) == 1
        add(2)
        assert count(first.next()) == 2
        with watch(cluster.gateway_addresses[1], {"last-event-id": first.last.id}) as second:
            assert count(second.next()) == 2 and sse.epoch(second.last) >= sse.epoch(first.last)
            add(3)
            cluster.nodes[cluster.leader()].kill()
            add(4)
            for stream in (first, second):
                stream.until(lambda response: count(response) == 4)


def released_node(cluster, node):
    solo = Solo(cluster, local.free_port(), node=node)
    solo.ctl("app", "deploy", MODULE, "--yes")
    assert solo.call(SERVICE, "List", {}).status == 200
    with watch(solo.address) as stream:
        assert count(stream.next()) == 0
        for number in (1, 2):
            assert solo.call(SERVICE, "Add", locker(number)).status == 200
            assert count(stream.next()) == number


if __name__ == "__main__":
    if sys.argv[1:] == ["--released"]:
        old_node = released.programs("6cfbd354")[0]
        scenario.main(lambda cluster: released_node(cluster, old_node), programs=(c.GATEWAY, c.CTL), root=False)
    else:
        scenario.main(failover, programs=(c.NODE, c.GATEWAY, c.CTL))
