"""The longest pause that a client sees while one command repairs many paused calls, with one gateway and one node on disk.

    python3 perf/repair.py [--calls N]"""
import argparse
import concurrent.futures
import json
import pathlib
import statistics
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "tests/cluster"))
from lib import cluster as c  # noqa: E402
from lib import buggy, http, local  # noqa: E402
from lib.process import wait_until  # noqa: E402
from lib.solo import Solo  # noqa: E402

BATCH = 1000


def probe(solo: Solo, work: "concurrent.futures.Future[object]") -> str:
    """Sends one transaction after the other until the work is done, and describes their latencies."""
    began, latencies = time.monotonic(), []
    while not work.done():
        sent = time.monotonic()
        http.call(solo.address, buggy.SERVICE, "Start", {}, 60).expect(200)
        latencies.append(1000 * (time.monotonic() - sent))
    work.result()
    return (f"{time.monotonic() - began:.2f} s, {len(latencies)} transactions: p50 {statistics.median(latencies):.1f} ms, "
            f"max {max(latencies):.1f} ms")


def repair(solo: Solo, calls: int) -> None:
    solo.ctl("task", "repair", "--stage", "paused", "--yes")
    wait_until(lambda: solo.call(buggy.SERVICE, "Count", {}).json().get("count") == calls, 600, "the repaired calls end")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--calls", type=int, default=10000)
    calls = parser.parse_args().calls
    with c.Cluster() as cluster, concurrent.futures.ThreadPoolExecutor(1) as pool:
        solo = Solo(cluster, local.free_port())
        solo.deploy(buggy.write(cluster.workdir, 1))
        for first in range(0, calls, BATCH):
            solo.call(buggy.SERVICE, "Start", {"id": first, "count": min(BATCH, calls - first)}).expect(200)
        wait_until(lambda: not json.loads(solo.ctl("task", "list", "--stage", "waiting", "--json").stdout), 600, "all calls are paused")
        solo.deploy(buggy.write(cluster.workdir, 2))
        print(f"idle: {probe(solo, pool.submit(time.sleep, 2))}")
        print(f"repairing and finishing {calls} calls: {probe(solo, pool.submit(repair, solo, calls))}")


if __name__ == "__main__":
    main()
