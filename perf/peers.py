"""Profile `peers`: applications on maroon with default settings, beside Redis, PostgreSQL, Restate and DBOS.

One system runs at a time, and a row is printed as soon as its systems have run. A figure is the median of --repeat rounds.
Writes peers.md, peers.json and peers.svg. The module of each workload describes it. --fabric af_packet runs maroon over
that DPDK driver instead of kernel sockets.

With security, maroon has identities and HTTPS, and only its etcd stays in plaintext. Redis and PostgreSQL use TLS for clients and
replication, DBOS for clients and its database, and the mock serves HTTPS."""
import argparse
import concurrent.futures
import contextlib
import dataclasses
import functools
import sys
import threading
import time
from collections.abc import Callable, Iterator

import bench
import counter_peers
import durable_peers
import engine_peers
import json_types
import machine
import peers_report
import row_scaling
import tpcc_peers
import wasm_cost
from peers_report import CPU, INSTRUCTIONS, P50, RATE, Row, Side, Target
from site_setup import UDP, Result

PROGRESS_S = 10
ENGINE = "engine"
IN_C = "maroon in C"
OLD_WORKFLOW_NAMES = ("maroon, steps", "Restate, steps", "DBOS, steps")  # --rows still accepts parts of these

Runs = Iterator[tuple[str, Result]]  # the name of a load, and the result of one round
System = Callable[..., Runs]  # (seconds, secure, quick, repeat); maroon on a network also takes `fabric`


@dataclasses.dataclass(frozen=True)
class Group:
    systems: dict[str, System]
    targets: list[Target]
    networked: bool = True  # needs root, and has a secure variant


def in_one_round(run: Callable[..., Runs]) -> System:
    """For a database that is slow to load and grows as it runs: one measurement, as long as all rounds together."""
    return lambda seconds, secure, quick, repeat, **options: run(seconds * repeat, secure, quick, **options)


def json_instructions(*_: object) -> Runs:
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        counts = dict(zip(json_types.SCALARS, pool.map(lambda name: json_types.count(str(bench.PROBE), name), json_types.SCALARS)))
    yield "worst", {"instructions": max(counts.values()), "by_type": counts}


def wasm_instructions(*_: object) -> Runs:
    for name, count in zip(("WebAssembly", "native"), wasm_cost.wasm_and_native()):
        yield name, {"instructions": count}


def side(system: str, *loads: str, label: str = "") -> Side:
    return Side(system, loads, label or system)


REDIS, POSTGRES = side("Redis", counter_peers.MANY), side("PostgreSQL", "16 connections")
GROUPS = {
    "counter": Group({"maroon": counter_peers.in_typescript, IN_C: counter_peers.in_c, "Redis": counter_peers.redis}, [
        Target("TypeScript counter with keys, HTTP/1.1", RATE, side("maroon", counter_peers.MANY), REDIS, 0.9),
        Target("TypeScript counter with keys, HTTP/2", RATE, side("maroon", counter_peers.HTTP2), REDIS, 1.5),
        Target("TypeScript counter with keys, one connection", P50, side("maroon", counter_peers.ONE), side("Redis", counter_peers.ONE),
               1.2),
        Target("C counter, HTTP/1.1", RATE, side(IN_C, counter_peers.MANY), REDIS, 1),
        Target("C counter, HTTP/2", RATE, side(IN_C, counter_peers.HTTP2), REDIS, 3)]),
    "tpcc": Group({"maroon": in_one_round(tpcc_peers.maroon), "PostgreSQL": in_one_round(tpcc_peers.postgres)}, [
        Target("TPC-C in C, C client", RATE, side("maroon", "C client"), POSTGRES, 13),
        Target("TPC-C in C, HTTP/1.1", RATE, side("maroon", "HTTP"), POSTGRES, 5),
        Target("TPC-C in C", CPU, side("maroon", "C client"), POSTGRES, 1 / 45)]),
    "workflow": Group({"maroon": durable_peers.maroon, "Restate": durable_peers.restate, "DBOS": durable_peers.dbos}, [
        Target(what, measure, side("maroon", *loads), side(peer, *loads), bound) for peer, factor in (("Restate", 8), ("DBOS", 10))
        for what, measure, loads, bound in (("TypeScript workflow", RATE, list(durable_peers.SATURATED), factor),
                                            ("TypeScript workflow, one connection", P50, [durable_peers.ONE], 1 / 3))]),
    "scaling": Group({"maroon": row_scaling.maroon}, [
        Target("Ten times the rows", CPU, side("maroon", row_scaling.LARGE),
               side("maroon", row_scaling.SMALL, label=row_scaling.SMALL), 1.5)]),
    "json": Group({"maroon": json_instructions}, [
        Target("JSON in and out, worst type", INSTRUCTIONS, side("maroon", "worst"), None, json_types.TARGET_INSTRUCTIONS)],
        networked=False),
    "wasm": Group({"maroon": wasm_instructions}, [
        Target("WebAssembly transfer", INSTRUCTIONS, side("maroon", "WebAssembly"), side("maroon", "native", label="native"), 1.15)],
        networked=False),
}


@contextlib.contextmanager
def progress(text: str) -> Iterator[None]:
    """Names a step on stderr, and again every few seconds until it ends."""
    start, done = time.monotonic(), threading.Event()

    def remind() -> None:
        while not done.wait(PROGRESS_S):
            print(f"  {text}: running for {time.monotonic() - start:.0f} s", file=sys.stderr, flush=True)

    print(f"  {text}", file=sys.stderr, flush=True)
    threading.Thread(target=remind, daemon=True).start()
    try:
        yield
    finally:
        done.set()


def duration(options: argparse.Namespace) -> int:
    return int(options.seconds or (1 if options.quick else 3))


def run_system(name: str, system: System, secure: bool, options: argparse.Namespace) -> list[tuple[str, Result]]:
    """A system that fails, even in its final check, contributes no figures, and does not stop the others."""
    try:
        return list(system(duration(options), secure, options.quick, options.repeat))
    except Exception as error:
        bench.not_measured(name, f"{type(error).__name__}: {error}")
        return []


def figure(runs: bench.Rows, variant: str, of: Side | None, measure: peers_report.Measure) -> float | None:
    """The best of the medians of a side's loads."""
    medians: list[float | None] = [runs.median(f"{variant}, {of.system}, {load}", measure.path) for load in of.loads] if of else []
    return (max if measure is RATE else min)(filter(None, medians), default=None)


def row(runs: bench.Rows, variant: str, security: str, target: Target) -> Row:
    return Row(target, security, *(figure(runs, variant, of, target.measure) for of in (target.ours, target.other)))


def compare(names: list[str], options: argparse.Namespace) -> None:
    modes = ("off", "on") if options.security == "both" else (options.security,)
    steps = [(name, security, system) for name in names for security in (modes if GROUPS[name].networked else ("",))
             for system in GROUPS[name].systems]
    runs, rows = bench.Rows(options.repeat), []
    print(f"\n{peers_report.line(peers_report.HEAD)}", flush=True)
    for number, (name, security, system) in enumerate(steps, 1):
        variant = f"{name}, security {security}" if security else name
        run = GROUPS[name].systems[system]
        if options.fabric != UDP and GROUPS[name].networked and system.startswith("maroon"):
            run = functools.partial(run, fabric=options.fabric)
        with progress(f"[{number}/{len(steps)}] {variant}, {system}"):
            for load, result in run_system(f"{variant}, {system}", run, security == "on", options):
                runs.results.setdefault(f"{variant}, {system}, {load}", []).append(result)
        for target in GROUPS[name].targets:
            if (target.other or target.ours).system == system:  # maroon runs first
                rows.append(row(runs, variant, security, target))
                print(peers_report.line(rows[-1].cells()), flush=True)
    host = machine.describe()
    setup = (f"{'Quick run with smaller tables; ' if options.quick else ''}{bench.BUILD.name} at commit {host['commit']}; "
             f"fabric: {options.fabric}; rounds: {options.repeat}; {host['cores']} cores of {host['cpu']}; Linux {host['kernel']}.")
    print("", *peers_report.notes(rows), setup, sep="\n")
    bench.save("peers", runs, {"quick": options.quick, "fabric": options.fabric, "table": [row.record() for row in rows]})
    (bench.OUT / "peers.md").write_text(peers_report.markdown(rows, setup))
    (bench.OUT / "peers.svg").write_text(peers_report.chart(rows, f"All servers and clients share {host['cores']} cores."))


def select(wanted: str | None) -> tuple[list[str], str]:
    """Returns the groups that --rows names, and the filter for the engine's systems."""
    if not wanted:
        return list(GROUPS), ""
    if set(wanted.split(",")) <= {*GROUPS, ENGINE}:
        return list(dict.fromkeys(wanted.split(","))), ""
    names = [group for group, systems in (("workflow", OLD_WORKFLOW_NAMES), (ENGINE, engine_peers.SYSTEMS))
             if any(wanted in system for system in systems)]
    if not names:
        sys.exit(f"--rows {wanted}: no such rows; choose among {','.join([*GROUPS, ENGINE])}")
    return names, wanted


def peers(options: argparse.Namespace) -> None:
    names, engine_filter = select(options.rows)
    if not options.cluster and any(name == ENGINE or GROUPS[name].networked for name in names):
        bench.not_measured("peers", "only --rows json,wasm can run without root or with --no-cluster")
        return
    if names != [ENGINE]:
        compare([name for name in names if name != ENGINE], options)
    if ENGINE in names:
        with progress(ENGINE):
            engine_peers.compare(options, engine_filter)
