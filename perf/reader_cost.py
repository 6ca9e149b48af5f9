"""Profile `reader`: the CPU time that a node spends per transfer while a reader follows it, compared with the same node alone."""
import argparse
import pathlib
import statistics
import threading

import bench
from lib import cluster as c
from lib.reader import Reader
from lib.solo import Solo
from lib.local import free_port

CASES = ("no reader", "reader", "reader with queries")
TARGET = 1.15


def cpu_ns(pid: int) -> tuple[int, int]:
    """Of all threads, and of those that serve readers. The data plane's time includes spinning, which varies from run to run."""
    threads = [((task / "comm").read_text().strip(), int((task / "schedstat").read_text().split()[0]))
               for task in pathlib.Path(f"/proc/{pid}/task").iterdir()]
    return sum(ns for _, ns in threads), sum(ns for name, ns in threads if name in ("control", "reader-log", "stretches"))


def query(reader: Reader, done: threading.Event) -> None:
    while not done.wait(0.1):
        answer = reader.request("/v1/sql", "POST", "select * from maroon_tables")
        assert answer.status == 200, answer


def measure(durability: str, case: str, count: int) -> list[float]:
    """Returns the figures of cpu_ns, in microseconds per transfer."""
    with c.Cluster() as cluster:
        solo = Solo(cluster, free_port(), "--applications", "bank", "--durability", durability, "--address", "127.0.0.1")
        solo.call(c.BANK, "Total", {})
        cluster.gateway_addresses.append(solo.address)
        reader = Reader(cluster, solo) if case != CASES[0] else None
        done = threading.Event()
        queries = threading.Thread(target=query, args=(reader, done))
        if case == CASES[2]:
            queries.start()
        before_ns = cpu_ns(solo.node.pid)
        try:
            cluster.load(count=count)
        finally:
            done.set()
        if reader:
            reader.wait_current()
        after_ns = cpu_ns(solo.node.pid)
        if case == CASES[2]:
            queries.join()
    return [(after - before) / count / 1000 for before, after in zip(before_ns, after_ns)]


def reader_profile(options: argparse.Namespace) -> None:
    count, rounds = (5000, 1) if options.quick else (100000, options.repeat)
    lines = ["| durability | case | node CPU per transfer | of it, control plane | compared | target |", "|---|---|---|---|---|---|"]
    for durability in ("disk", "memory"):
        runs = [{case: measure(durability, case, count) for case in CASES} for _ in range(rounds)]
        for case in CASES:
            ratio = statistics.median(run[case][0] / run[CASES[0]][0] for run in runs)
            verdict = "" if case == CASES[0] else f"{TARGET}: {'met' if ratio <= TARGET else 'missed'}"
            total, control = (statistics.median(run[case][column] for run in runs) for column in (0, 1))
            lines.append(f"| {durability} | {case} | {total:.2f} us | {control:.2f} us | {ratio:.2f} | {verdict} |")
    text = "\n".join(lines) + f"\n\nOne node, one gateway and 64 HTTP connections; medians of {rounds} rounds of {count:,} transfers."
    bench.report("reader", text)
