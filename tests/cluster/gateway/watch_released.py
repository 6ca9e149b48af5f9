"""Watches on a node of 6cfbd354, which tracks no reads, so the gateway repeats them every second until the node is upgraded."""
import shutil

from lib import local
from lib import cluster as c
from lib import http, lockers, released, scenario, sse
from lib.process import wait_until
from lib.solo import Solo

SERVICE = "lockers.v1.Lockers"
MODULE = lockers.SAMPLE / "lockers.wasm"


def watch(address):
    return sse.Stream(f"http://{address}/{SERVICE}/List", {"site": "north"})


def locker(number):
    return {"id": number, "code": f"code {number}", "site": "north"}


def count(response):
    return len(response["lockers"])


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
    old_node = released.programs("6cfbd354")[0]
    scenario.main(lambda cluster: released_node(cluster, old_node), programs=(c.NODE, c.GATEWAY, c.CTL), root=False)
