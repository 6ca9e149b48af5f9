"""`peers --rows engine`: the engine alone (native code, the C client, DPDK) beside Redis, PostgreSQL and etcd.

One system runs at a time, with nothing of the others beside it: each is started, measured and ended, and so on in turns for
--repeat rounds. Every figure is the median of the rounds. Of several ways to load a system the best one counts. What was measured
is printed, and written to perf/out/engine.json, engine.md and two plots. A round takes about five minutes.

Each system has three members and waits for two. A transfer is MULTI, two commands, EXEC and WAIT 1 in one packet in Redis, and one
prepared statement in PostgreSQL; etcd gets a put. For throughput, maroon (store/) and Redis store a value and return OK. Orders come
from random buyers and sellers in 8 books at 20 prices, and about half of them trade immediately."""
import argparse
import contextlib
import dataclasses
import functools
import os
import pathlib
import subprocess
from collections.abc import Callable, Iterator

import apps
import bench
import cluster
import peer_systems
import plot

ALONE = "one in flight"
FLIGHTS = {64: (512, 1024), 1024: (256, 512)}  # of maroon at saturation, by the body's size
NETWORK, LOCAL = "network", "one machine"  # between members: a bridge with a host for each, or the shortest way that the system has
BATCH = 16
CONNECTIONS = (16, 64)  # of Redis, with batches
CONNECTIONS_MAX = 256
# Who shares a core with whom, where there are two: the leader, its followers, and the client. None: as the kernel places them.
PLACES: dict[str, tuple[int, int, int, int] | None] = {"": None, ", client beside the leader": (0, 1, 1, 0),
                                                       ", client beside a follower": (0, 1, 0, 1)}

Results = dict[str, peer_systems.Result | None]


@contextlib.contextmanager
def placed(servers: list[int], places: tuple[int, int, int, int] | None) -> Iterator[None]:
    """The threads of these processes that serve, the leader's first, and the client that is started within."""
    cores = sorted(os.sched_getaffinity(0))

    def pin(process: int, core: set[int]) -> None:
        for thread in pathlib.Path(f"/proc/{process}/task").iterdir():
            if (thread / "comm").read_text().startswith(("stage", "redis-server")):
                os.sched_setaffinity(int(thread.name), core)

    for process, place in zip(servers, places or (0, 0, 0)):
        pin(process, {cores[place]} if places else set(cores))
    try:
        os.sched_setaffinity(0, {cores[places[3]]} if places else set(cores))
        yield
    finally:
        os.sched_setaffinity(0, set(cores))


# ---- the table ----

@dataclasses.dataclass
class Comparison:
    """A line of the table. `ours` and `peer` begin the names of rows: the best of them counts. `share`: what the target allows, as a
    share of the peer's figure, or None where there is no target. `floor`: rows, and how often each; `floor_share` likewise."""
    what: str
    ours: str
    peer: str
    path: str = "latency.p50"
    share: float | None = None
    floor: dict[str, int] = dataclasses.field(default_factory=dict)
    floor_share: float | None = None

    @property
    def rate(self) -> bool:
        return self.path == "per_s"

    @property
    def target(self) -> str:
        bounds = [f"{share:g} x {of}" for share, of in ((self.share, self.peer.split(",")[0]), (self.floor_share, "floor")) if share]
        return f"{'>=' if self.rate else '<='} {', '.join(bounds)}" if bounds else ""


@dataclasses.dataclass
class Line:
    comparison: Comparison
    ours: float | None
    peer: float | None
    floor: float | None

    @property
    def time_share(self) -> float | None:
        """The time that maroon takes, as a share of the peer's: under 1 it is the faster one."""
        if not self.ours or not self.peer:
            return None
        return self.peer / self.ours if self.comparison.rate else self.ours / self.peer

    @property
    def verdict(self) -> str:
        wanted = self.comparison
        if self.time_share is None or (wanted.floor_share and not self.floor):
            return "not measured"
        if wanted.share is None:
            return ""
        met = self.time_share <= (1 / wanted.share if wanted.rate else wanted.share)
        if wanted.floor_share and self.ours and self.floor:
            met = met and self.ours <= wanted.floor_share * self.floor
        return "met" if met else "short"

    def cells(self) -> list[str]:
        def text(value: float | None) -> str:
            if not value:
                return "-"
            return f"{value / 1000:.1f} k/s" if self.comparison.rate else f"{bench.us(value)} us"
        floor = [text(self.floor), bench.ratio(self.ours, self.floor)] if self.comparison.floor else ["", ""]
        return [self.comparison.what, self.comparison.target, text(self.ours), self.comparison.peer.split(",")[0], text(self.peer),
                bench.ratio(self.ours, self.peer), *floor, self.verdict]


HEAD = ["", "target", "maroon", "peer", "its figure", "ratio", "floor", "ratio", ""]


def floor_of(between: str, durability: str) -> dict[str, int]:
    """Rows that make the floor of a transaction alone, and how often each: two round trips, and on disk a sync."""
    return {f"{cluster.TRIPS}, {between}": 2, **({cluster.SYNC: 1} if durability == "disk" else {})}


def beside_redis(between: str, durability: str) -> list[Comparison]:
    ours, peer = (f"{system}, {between}, {durability}" for system in ("maroon", "Redis"))
    floor, memory = floor_of(between, durability), durability == "memory"
    return [
        Comparison(f"{between}, {durability}, {ALONE}, p50", f"{ours}, {ALONE}", f"{peer}, {ALONE}", "latency.p50",
                   0.5 if memory else 0.6, floor, 1.5 if memory else None),
        Comparison(f"{between}, {durability}, {ALONE}, p99", f"{ours}, {ALONE}", f"{peer}, {ALONE}", "latency.p99",
                   1 if memory else None, floor),
        *(Comparison(f"{between}, {durability}, {size} B, most per second", f"{ours}, {size} B", f"{peer}, {size} B", "per_s", share)
          for size, share in ((64, 2.5), (1024, 3 if memory else 2)))]


def comparisons() -> list[Comparison]:
    found = [line for durability in ("memory", "disk") for between in (LOCAL, NETWORK) for line in beside_redis(between, durability)]
    alone = f"maroon, {NETWORK}, disk, {ALONE}"
    found += [Comparison(f"{NETWORK}, disk, {ALONE}, {path[-3:]}", alone, f"{peer}, disk, {ALONE}", path, floor=floor_of(NETWORK, "disk"))
              for peer in ("PostgreSQL", "etcd") for path in ("latency.p50", "latency.p99")]
    return found + [Comparison(f"{between}, memory, orders, most per second", f"maroon, {between}, memory, orders",
                               f"Redis, {between}, memory, orders", "per_s") for between in (LOCAL, NETWORK)]


def lines_of(rows: bench.Rows) -> list[Line]:
    def line(wanted: Comparison) -> Line:
        ours, peer = ((max if wanted.rate else min)((rows.median(name, wanted.path) for name in rows.results if name.startswith(prefix)),
                                                    default=None) for prefix in (wanted.ours, wanted.peer))
        floors = [(rows.median(name, "latency.p50"), times) for name, times in wanted.floor.items()]
        return Line(wanted, ours, peer, sum(value * times for value, times in floors) if all(value for value, _ in floors) else None)
    return [line(wanted) for wanted in comparisons()]


def markdown(lines: list[Line]) -> str:
    return str(bench.markdown(HEAD, [line.cells() for line in lines]))


def show(rows: bench.Rows, whole: bool) -> None:
    """All that was measured, then the comparison; files and plots of both. Not `whole`: without lines that nobody asked for."""
    def spread(name: str) -> str:
        low, high = rows.spread(name, "latency.p50")
        return f"{bench.us(low)}-{bench.us(high)}"

    def rate(name: str) -> str:
        return f"{rows.median(name, 'per_s') / 1000:.1f}" if "per_s" in rows.results[name][0] and ALONE not in name else ""

    bench.table("Each system by itself; latency of a batch where there are batches",
                ["", "k/s", "p50 us", "spread", "p99 us"],
                [[name, rate(name), bench.us(rows.median(name, "latency.p50")), spread(name), bench.us(rows.median(name, "latency.p99"))]
                 for name in rows.results])
    lines = [line for line in lines_of(rows) if whole or line.ours or line.peer]
    bench.table("Beside peers; floor: two round trips of empty packets, on disk also one sync", HEAD, [line.cells() for line in lines])
    bench.save("engine", rows, {"table": [dict(zip(("what", "target", "maroon", "peer", "peer_figure", "peer_ratio", "floor",
                                                    "floor_ratio", "verdict"), line.cells())) for line in lines]})
    (bench.OUT / "engine.md").write_text(markdown(lines))
    plot.bars(bench.OUT / "engine.svg", "maroon's time as a share of the peer's", "1: as fast as the peer; less is faster",
              [(f"{line.comparison.what}: {line.comparison.peer.split(',')[0]}", line.time_share) for line in lines])
    curves = bench.curves(rows, [name for name in rows.results if ALONE in name])
    plot.lines(bench.OUT / "engine_latency.svg", "Latency, one in flight", "share of transactions", "us",
               {name.replace(f", {ALONE}", ""): curve for name, curve in curves.items()}, True, True, bench.NINES)


# ---- the systems ----

def start(between: str) -> cluster.Bench:
    """etcd, which no transaction passes through, has one member: others would be on other machines, as Redis' Sentinel would."""
    return cluster.Bench(fabric="memif" if between == LOCAL else "af_packet", etcd_members=1)


def start_nodes(running: cluster.Bench, **keys: object) -> list[int]:
    """Their processes, the leader's first."""
    running.start_rest(nodes=3, gateways=0, etcd=running.etcd_members, node_keys=keys)
    leader = running.leader()
    return [running.nodes[leader].pid] + [node.pid for index, node in enumerate(running.nodes) if index != leader]


def places() -> dict[str, tuple[int, int, int, int] | None]:
    return PLACES if len(os.sched_getaffinity(0)) == 2 else {"": None}


def maroon(between: str, durability: str, seconds: int) -> Results:
    """With the floors, on the same network and disk before there is anything else."""
    found: Results = {}
    own = f"maroon, {between}, {durability}"
    with start(between) as running:
        running.start_network()
        host, servers = running.host(), [running.host() for _ in range(3)]
        if durability == "memory":
            found[f"{cluster.TRIPS}, {between}"] = running.echo(host, servers, count=5000)
        elif between == LOCAL:
            found[cluster.SYNC] = bench.probe(bench.PROBE, "sync", count=300, directory=str(running.workdir))
        nodes = start_nodes(running, durability=durability, applications="bank")
        running.deploy(apps.build("perf/store", running.workdir, ".wasm"))
        for name, plan in places().items():
            with placed(nodes, plan):
                found[f"{own}, {ALONE}{name}"] = running.client(host, flight=1, seconds=seconds)
        for name, plan in places().items():
            with placed(nodes, plan):
                for size, flights in FLIGHTS.items():
                    for flight in flights:
                        found[f"{own}, {size} B, {flight} in flight{name}"] = running.client(
                            host, app="store", size=size, flight=flight, warm_up=10000, seconds=seconds)
    return found


def redis(between: str, durability: str, seconds: int) -> Results:
    found: Results = {}
    own = f"Redis, {between}, {durability}"
    with start(between) as running:
        running.start_network()
        system = peer_systems.Redis(running, durability, between == LOCAL)
        servers, measure = [server.pid for server in system.servers], functools.partial(system.measure, seconds=seconds)
        for name, plan in places().items():
            with placed(servers, plan):
                found |= {f"{own}, {ALONE}, client {'polls' if spin else 'sleeps'}{name}": measure(spin=spin) for spin in (0, 1)}
        for name, plan in places().items():
            with placed(servers, plan):
                found |= {f"{own}, {size} B, {count} connections, batches of {BATCH}{name}": measure(
                    size=size, batch=BATCH, connections=count) for size in FLIGHTS for count in CONNECTIONS}
        with placed(servers, None):
            found[f"{own}, 64 B, {CONNECTIONS_MAX} connections"] = measure(size=64, connections=CONNECTIONS_MAX)
    return found


def maroon_orders(between: str, seconds: int) -> Results:
    """examples/orderbook."""
    with start(between) as running:
        running.start_network()
        host = running.host()
        start_nodes(running, **{"durability": "memory", "state-bytes": apps.ORDERS_STATE_BYTES,
                                "applications": apps.build("examples/orderbook", running.workdir)})
        return {f"maroon, {between}, memory, orders, {flight} in flight": running.client(
            host, app="orderbook", flight=flight, warm_up=10000, seconds=seconds) for flight in FLIGHTS[64]}


def redis_orders(between: str, seconds: int) -> Results:
    """The same as a function of Redis."""
    with start(between) as running:
        running.start_network()
        server = peer_systems.Redis(running, "memory", between == LOCAL)
        server.load_functions(bench.HERE / "orderbook.lua")
        return {f"Redis, {between}, memory, orders, {count} connections, batches of {batch}": server.measure(
            orders=1, batch=batch, connections=count, seconds=seconds) for count, batch in ((16, BATCH), (64, BATCH), (CONNECTIONS_MAX, 1))}


def postgres(seconds: int) -> Results:
    with cluster.Bench() as running:
        running.start_network()
        return {f"PostgreSQL, disk, {ALONE}": peer_systems.Postgres(running).measure(seconds)}


def etcd(seconds: int) -> Results:
    with cluster.Bench() as running:
        running.start_network()
        return {f"etcd, disk, {ALONE}": peer_systems.Puts(running).measure(seconds)}


SYSTEMS: dict[str, Callable[[int], Results]] = {
    **{f"{name}, {between}, {durability}": functools.partial(run, between, durability)
       for durability in ("memory", "disk") for between in (LOCAL, NETWORK) for name, run in (("maroon", maroon), ("Redis", redis))},
    "PostgreSQL": postgres, "etcd": etcd,
    **{f"{name}, {between}, orders": functools.partial(run, between)
       for between in (LOCAL, NETWORK) for name, run in (("maroon", maroon_orders), ("Redis", redis_orders))},
}


def measure(repeat: int, seconds: int, wanted: str) -> bench.Rows:
    """Only systems that have `wanted` in their names."""
    rows, systems = bench.Rows(repeat), {name: run for name, run in SYSTEMS.items() if wanted in name}
    for _ in range(repeat):
        for system, run in list(systems.items()):
            try:
                found = run(seconds)
            except peer_systems.NotInstalled as error:
                bench.not_measured(system, str(error))
                del systems[system]
                continue
            except (AssertionError, OSError, RuntimeError, subprocess.SubprocessError) as error:
                bench.not_measured(system, f"{type(error).__name__}: {error}")
                continue
            for name, result in found.items():
                if result:
                    rows.results.setdefault(name, []).append(result)
                else:
                    bench.not_measured(name, "no figure in one round")
    return rows


def compare(options: argparse.Namespace, wanted: str = "") -> None:
    show(measure(options.repeat, options.seconds or (1 if options.quick else 2), wanted), not wanted)
