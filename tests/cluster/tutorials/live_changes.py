"""Runs the commands of docs/how-to/change-a-live-application.md against a node and a gateway, and compares their output with the page."""
import datetime
import functools
import pathlib
import tempfile

from lib import cluster, http, network, scenario, tutorial, typescript
from lib.process import Process, wait_until

CUTOVER = "2030-01-07T09:00:00Z"


@functools.cache
def cutover():
    """The page's time becomes that of its first use."""
    return datetime.datetime.now(datetime.timezone.utc).isoformat(timespec="milliseconds")


def follow(parent):
    servers = [Process("node", [cluster.absolute(cluster.NODE), "--durability", "disk", "--data-dir", parent / "data"], parent).start(),
               Process("gateway", [cluster.absolute(cluster.GATEWAY)], parent).start()]
    try:
        wait_until(lambda: http.request("127.0.0.1:5000", "/readyz").status == 200, 300, "the gateway is ready", alive=servers)
        return tutorial.follow("../how-to/change-a-live-application.md", tutorial.OWN_SHELL,
                               lambda text: text.replace(CUTOVER, cutover()) if CUTOVER in text else text)
    finally:
        for server in servers:
            server.kill()


if __name__ == "__main__":
    scenario.need_root()
    with tempfile.TemporaryDirectory() as directory:
        typescript.prepare(cluster.absolute(cluster.BUILD), directory)
        tempfile.tempdir = directory  # the reader has no network, and finds the packages above the home directory
        network.enter_own()
        counts = follow(pathlib.Path(directory))
    assert counts["commands"] > 15 and counts["edits"] > 8, counts
