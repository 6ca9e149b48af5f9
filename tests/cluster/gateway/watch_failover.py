"""Watches on three nodes: a client resumes at another gateway, and a watch outlives its leader. With --released, the node is one of
6cfbd354, which tracks no reads, so the gateway repeats them every second until it is upgraded."""
import shutil
import sys

from lib import local
from lib import cluster as c
from lib import http, lockers, released, scenario, sse
from lib.process import wait_until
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
    shutil.copytree(c.ROOT / "tests/cluster/apps/live", solo.write("live", "", ""), dirs_exist_ok=True)
    refused = solo.ctl("app", "deploy", "live", "--yes", check=False)
    assert refused.returncode == 1 and "live.v1.Live/WatchGet is a declared stream, which needs cluster level 8" in refused.stderr, refused

    def add(number):
        assert solo.call(SERVICE, "Add", locker(number)).status == 200
        assert count(stream.next()) == number

    def polls():
        return http.metrics(solo.address)["maroon_watch_polls_total"]

    with watch(solo.address) as stream:
        assert count(stream.next()) == 0
        add(1)
        add(2)
        assert polls() == 0
        solo.node.command[0] = str(c.absolute(c.NODE))
        solo.restart()
        wait_until(polls, 300, "the new node lists changes", alive=[solo.node])
        add(3)
        wait_until(lambda: solo.ctl("upgrade", check=False).returncode == 0, 300, "the level is raised", alive=[solo.node])
        add(4)


if __name__ == "__main__":
    if sys.argv[1:] == ["--released"]:
        old_node = released.programs("6cfbd354")[0]
        scenario.main(lambda cluster: released_node(cluster, old_node), programs=(c.NODE, c.GATEWAY, c.CTL), root=False)
    else:
        scenario.main(failover, programs=(c.NODE, c.GATEWAY, c.CTL))
