"""Profile `members`: how long a membership change pauses commits, and what a distant non-voter costs and how far it lags.

Every link has the usual MTU, like that of the distant node. Needs root."""
import argparse
import json
import signal
import statistics
import subprocess
import time
import typing

import bench
from cluster import Bench
from lib import members
from lib.cluster import CALM
from lib.network import USUAL_MTU
from lib.process import wait_until

PAUSE_RATE = 2000
LOADS = (("memory", 50000), ("disk", 25000), ("disk", 50000))  # transactions per second
ROUND_TRIP_MS = 30
MARGIN_NS = 20e6  # around a change, in which a pause is counted as its own
DISTANT = 3


class Run(typing.NamedTuple):
    per_s: float
    p50_us: float
    lag_ms: float  # the greatest


def start_client(cluster: Bench, host: tuple[str, str], **options: int) -> subprocess.Popen[str]:
    return subprocess.Popen(cluster.client_command(host, **options), stdout=subprocess.PIPE, text=True)


def result_of(client: subprocess.Popen[str]) -> dict[str, typing.Any]:
    result: dict[str, typing.Any] = json.loads(client.communicate(timeout=bench.PROBE_SECONDS)[0])
    return result


def pauses_ms(rounds: int) -> dict[str, list[float]]:
    """The longest time without a response around each change. The client reports gaps from 2 ms."""
    everyone, windows = [0, 1, 2, 3, 4], []
    with Bench(etcd_members=1, mtu=USUAL_MTU) as cluster:
        cluster.start_network()
        host = cluster.host()
        cluster.start_rest(nodes=5, gateways=0, etcd=1)
        cluster.leader()
        client = start_client(cluster, host, rate=PAUSE_RATE, flight=4096, seconds=600)

        def timed(name: str, voters: list[int] | None) -> None:
            time.sleep(0.5)
            begin_ns = time.monotonic_ns()
            if voters:
                members.change(cluster, everyone, voters, force=True)
            else:
                members.view(cluster)
                time.sleep(0.05)
                members.view(cluster)
            windows.append((name, begin_ns, time.monotonic_ns()))

        try:
            time.sleep(3)
            for _ in range(rounds):
                leader = cluster.leader()
                others = [index for index in everyone if index != leader]
                timed("no change", None)
                timed("5 to 3 voters", sorted([leader, *others[:2]]))
                timed("3 to 5 voters", everyone)
                timed("5 to 3 voters, demoting the leader", others[:3])
                wait_until(lambda: cluster.leader() != leader, 60, "the demoted leader has transferred leadership")
                members.change(cluster, everyone, everyone, force=True)
        finally:
            client.send_signal(signal.SIGINT)
            gaps = result_of(client)["gaps"]
    found: dict[str, list[float]] = {}
    for name, begin_ns, end_ns in windows:
        around = [length for at, length in gaps if begin_ns < at + length and at < end_ns + MARGIN_NS]
        found.setdefault(name, []).append(max(around, default=0) / 1e6)
    return found


def with_non_voter(round_trip_ms: int | None, durability: str, rate: int, seconds: int) -> Run:
    """Offers `rate` transactions per second. round_trip_ms None: there is no non-voter."""
    with Bench(etcd_members=1, mtu=USUAL_MTU) as cluster:
        cluster.start_network()
        host = cluster.host()
        cluster.start_rest(nodes=3, gateways=0, etcd=1, node_keys={**CALM, "durability": durability})
        cluster.leader()
        if round_trip_ms is not None:
            members.change(cluster, [0, 1, 2, DISTANT], [0, 1, 2])
            node = members.joiner(cluster, DISTANT, CALM)
            if round_trip_ms:
                members.move_away(cluster, DISTANT, round_trip_ms)
            node.start()
            cluster.wait_node_ready(DISTANT)
        client = start_client(cluster, host, rate=rate, flight=4096, warm_up=rate, seconds=seconds)
        lags_ms = [0.0]
        while client.poll() is None:
            time.sleep(0.5)
            lags_ms.append(lag_ms(cluster))
        result = result_of(client)
        return Run(result["per_s"], result["latency"]["p50"] / 1000, max(lags_ms))


def lag_ms(cluster: Bench) -> float:
    """As the leader sees it, so it includes the way back. Infinite if the leader cannot tell."""
    lags_us = [member["lagUs"] for member in members.view(cluster)["members"] if member["index"] == DISTANT]
    return max((float("inf") if lag_us is None else int(lag_us) / 1000 for lag_us in lags_us), default=0)


def members_profile(options: argparse.Namespace) -> None:
    rounds, seconds = (1, 2) if options.quick else (options.repeat, options.seconds or 5)
    lines = ["| change | median pause | longest pause |", "|---|---|---|"]
    for name, found in pauses_ms(3 * rounds).items():
        lines.append(f"| {name} | {statistics.median(found):.1f} ms | {max(found):.1f} ms |")
    lines += ["", f"Five nodes in memory at {PAUSE_RATE:,} transactions per second, {3 * rounds} rounds. Pauses under 2 ms count as 0.", "",
              "| durability | non-voter | per second | p50 | to none | to a local one | greatest lag |", "|---|---|---|---|---|---|---|"]
    cases = {"none": None, "local": 0, f"{ROUND_TRIP_MS} ms away": ROUND_TRIP_MS}
    for durability, rate in LOADS:
        runs = [{name: with_non_voter(round_trip_ms, durability, rate, seconds) for name, round_trip_ms in cases.items()}
                for _ in range(rounds)]
        for name in cases:
            to_none, to_local = (statistics.median(run[name].p50_us / run[other].p50_us for run in runs)
                                 for other in ("none", "local"))
            lines.append(f"| {durability} | {name} | {statistics.median(run[name].per_s for run in runs):,.0f} | "
                         f"{statistics.median(run[name].p50_us for run in runs):.0f} us | {to_none:.2f} | {to_local:.2f} | "
                         f"{max(run[name].lag_ms for run in runs):.0f} ms |")
    text = "\n".join(lines) + f"\n\nThree voters; medians of {rounds} rounds of {seconds} s."
    bench.report("members", text)
