"""Profile `page`: measures every figure of docs/concepts/performance.md and README.md, and rewrites their marked blocks. Needs root.

The results and the pages are written after each step, so an interrupted run leaves pages that show only its own figures and name the
missing steps. --resume then runs those steps. --rows measures whole sections again, so that their ratios still come from one run, and
keeps the saved results of the others. With --quick, the pages go to the output directory and the manual stays as it is.
--ledger-from writes only the ledger's blocks, from the results of the profile `peers`."""
import argparse
import dataclasses
import functools
import json
import pathlib
import re
import statistics
import sys
import time
from typing import Any

import apps
import bench
import cluster
import counter_peers
import durable_peers
import engine_peers
import epoch_stages
import ledger_peers
import machine
import peer_systems
import peers
import peers_report
import tpcc_peers
from lib.rest import rss_mib
from peers import Runs, side
from peers_report import RATE, Measure, Row, Target
from site_setup import AF_PACKET, Failed, Site, checked

PAGES = ("docs/concepts/performance.md", "README.md")
PEERS_CHART, STAGES_CHART = "docs/images/peers.svg", "docs/images/stages.svg"
BLOCK = re.compile(r"(<!-- figures:(\w+) -->\n).*?(<!-- /figures -->)", re.DOTALL)
APPLICATIONS = ("counter", "tpcc", "workflow", "slow")
DURABILITIES = {"memory": "In memory", "disk": "On disk"}
MEMIF = "memif"  # in memory, and Redis on the loopback interface
ENGINES = {**DURABILITIES, MEMIF: "Over memif"}
TAIL_SAMPLES_MIN = 100000
SECURED = "secured"  # the counter with encryption
ALTERNATING = (*peers.LEDGERS, *ENGINES, "counter", "workflow", "slow", SECURED)
DPDK = f"over {AF_PACKET}"
ALONE, POLLING, WRITES = "one in flight", "one in flight, polling", "writes"
P50, P99 = (Measure(f"{name} latency", f"latency.{name}", 1e-3, "{:,.0f} µs") for name in ("p50", "p99"))
HEAD = ["workload", "maroon", "compared with", "ratio", "range"]

Setup = dict[str, Any]  # the conditions of a run


def start_engine(section: str) -> tuple[cluster.Bench, str]:
    """Also returns the durability."""
    return (engine_peers.start(engine_peers.LOCAL), "memory") if section == MEMIF else (engine_peers.start(engine_peers.NETWORK), section)


@functools.cache
def store_application() -> pathlib.Path:
    return pathlib.Path(apps.build("perf/store", apps.scratch(), ".wasm"))


def engine(section: str, seconds: float, secure: bool, quick: bool, repeat: int) -> Runs:
    running, durability = start_engine(section)
    with running:
        running.start_network()
        client = functools.partial(running.client, running.host(), seconds=seconds)
        engine_peers.start_nodes(running, durability=durability, applications="bank")
        running.deploy(store_application())
        for _ in range(repeat):
            yield ALONE, checked(client(flight=1, warm_up=500))
        for _ in range(repeat):
            yield WRITES, checked(client(app="store", size=64, flight=1024, warm_up=10000))


def redis(section: str, seconds: float, secure: bool, quick: bool, repeat: int) -> Runs:
    running, durability = start_engine(section)
    with running:
        running.start_network()
        client = functools.partial(peer_systems.Redis(running, durability, local=section == MEMIF).measure, seconds=seconds, warm_up=500)
        for load in [ALONE, POLLING] * repeat:
            yield load, checked(client(spin=int(load == POLLING)))
        for _ in range(repeat):
            yield WRITES, checked(client(size=64, batch=16, connections=64))


def two_round_trips(seconds: float, secure: bool, quick: bool, repeat: int) -> Runs:
    with engine_peers.start(engine_peers.LOCAL) as running:
        running.start_network()
        result = checked(running.echo(running.host(), [running.host() for _ in range(3)], count=20000))
        yield ALONE, {"latency": {"p50": 2 * result["latency"]["p50"]}}


def failover(seconds: float, secure: bool, quick: bool, repeat: int) -> Runs:
    with cluster.Bench() as running:
        running.start(nodes=3, gateways=0)
        gaps = cluster.gaps_around(running, running.host(), repeat, [cluster.KILLED, cluster.SATURATED])
        for part in ("killed", "saturated"):
            for gap_ns in gaps[cluster.FAILOVER_PARTS[part]]:
                if not gap_ns:
                    raise Failed("the client saw no pause when the leader was killed")
                yield part, {"ms": gap_ns / 1e6}


def idle(seconds: float, secure: bool, quick: bool, repeat: int) -> Runs:
    with Site() as site:
        site.start_maroon()
        time.sleep(2)  # keeps the work of starting out of the measurement
        before_ns = site.nodes_cpu_ns()
        time.sleep(seconds * repeat)
        for node, start_ns, end_ns in zip(site.nodes, before_ns, site.nodes_cpu_ns()):
            yield "node", {"percent": (end_ns - start_ns) / (seconds * repeat) / 1e7, "mib": rss_mib(node.pid)}


def steps(shrink: int) -> dict[str, peers.System]:
    """Returns the steps by "SECTION, SYSTEM". Those that the README needs come first."""
    def tpcc(system: type[tpcc_peers.Database]) -> peers.System:
        return peers.in_one_round(functools.partial(tpcc_peers.checked_rows, system, scale=tpcc_peers.Scale(shrink=shrink)))

    def both_fabrics(section: str, system: peers.System) -> dict[str, peers.System]:
        return {f"{section}, maroon": system, f"{section}, maroon {DPDK}": functools.partial(system, fabric=AF_PACKET)}

    def group(section: str) -> dict[str, peers.System]:
        return {f"{section}, {name}": system for name, system in peers.GROUPS[section].systems.items()}

    return {
        **{step: system for section in peers.LEDGERS for step, system in group(section).items()},
        **{f"{section}, {name}": functools.partial(run, section)
           for section in ENGINES for name, run in (("maroon", engine), ("Redis", redis))},
        f"{MEMIF}, floor": two_round_trips,
        **both_fabrics("counter", counter_peers.in_typescript), **group("counter"),
        **both_fabrics("tpcc", tpcc(tpcc_peers.Maroon)), "tpcc, PostgreSQL": tpcc(tpcc_peers.Postgres),
        **both_fabrics("workflow", durable_peers.maroon), **group("workflow"), **group("slow"),
        "stages, maroon": peers.in_one_round(epoch_stages.measure), "failover, maroon": failover, "idle, maroon": idle,
        f"{SECURED}, maroon": counter_peers.in_typescript, f"{SECURED}, Redis": counter_peers.redis,
    }


def describe_setup(options: argparse.Namespace) -> Setup:
    return {"machine": machine.summary(), "build": bench.describe_build(), "quick": options.quick,
            "seconds": peers.duration(options), "repeat": options.repeat,
            "shrink": tpcc_peers.QUICK.shrink if options.quick else options.shrink}


def section_of(name: str) -> str:
    return name.partition(",")[0]


def pending(setup: Setup, runs: bench.Rows) -> list[str]:
    return [step for step in steps(setup["shrink"]) if not any(name.startswith(f"{step}, ") for name in runs.results)]


def setup_block(setup: Setup, runs: bench.Rows) -> str:
    seconds, repeat, shrink = setup["seconds"], setup["repeat"], setup["shrink"]
    commit_count = len({result["commit"] for results in runs.results.values() for result in results})
    facts = {"Machine": setup["machine"], "Build": setup["build"] + f", at {commit_count} different commits" * (commit_count > 1),
             "Rounds": f"medians of {repeat} × {seconds} s, in which the systems take turns. TPC-C, stages and idle nodes have one round "
                       f"of at least {repeat * seconds} s",
             "TPC-C size": f"{tpcc_peers.FULL.warehouses} warehouses"
                           + (f", with 1/{shrink} of the specified items, customers and orders" if shrink > 1 else ""),
             "Command": f"`maroon-perf page --seconds {seconds} --repeat {repeat} --shrink {shrink}{' --quick' * setup['quick']}`",
             "Not measured": "; ".join(pending(setup, runs))}
    return "".join(f"- **{name}:** {text}.\n" for name, text in facts.items() if text)


def compared(runs: bench.Rows, variant: str, targets: list[Target]) -> list[Row]:
    """Returns the rows for which both systems have a figure."""
    rows = [peers.row(runs, variant, "on" if variant == SECURED else "off", target) for target in targets]
    return [row for row in rows if row.ratio]


def application_rows(runs: bench.Rows) -> list[tuple[Row, float | None]]:
    """Returns each row with maroon's figure over the DPDK fabric."""
    sections = {**{name: peers.GROUPS[name].targets for name in APPLICATIONS}, SECURED: peers.GROUPS["counter"].targets}
    return [(row, peers.figure(runs, section, dataclasses.replace(row.target.ours, system=f"{row.target.ours.system} {DPDK}"),
                               row.target.measure))
            for section, targets in sections.items() for row in compared(runs, section, targets)]


def engine_rows(runs: bench.Rows) -> list[Row]:
    """Leaves out a tail that has too few samples."""
    def has_tail(section: str) -> bool:
        return all(sum(result["latency"].get("count", 0) for result in runs.results.get(f"{section}, {system}, {ALONE}", []))
                   >= TAIL_SAMPLES_MIN for system in ("maroon", "Redis"))

    measures = (("one transfer in flight", P50, [ALONE, POLLING]), ("one transfer in flight", P99, [ALONE, POLLING]),
                ("writes of 64 B", RATE, [WRITES]))
    floor = Target("Over memif, one transfer in flight", P50, side("maroon", ALONE), side("floor", ALONE, label="two round trips"), 1)
    return [row for section, title in ENGINES.items() for row in compared(runs, section, [
        Target(f"{title}, {what}", measure, side("maroon", *loads), side("Redis", *loads), 1) for what, measure, loads in measures
        if measure is not P99 or has_tail(section)])] + compared(runs, MEMIF, [floor])


def cells(row: Row) -> list[str]:
    return [row.target.title + (", encrypted" if row.security == "on" else ""), row.target.measure.text(row.ours), row.peer_text,
            f"{row.ratio:#.3g}", row.range_text]


def ledger_blocks(runs: bench.Rows) -> dict[str, str]:
    """These name their own conditions, because they may come from another run than the other blocks."""
    ours, theirs = (runs.results.get(f"ledger, {system}, {ledger_peers.WHOLE}") for system in ("maroon", peers.TIGERBEETLE))
    if not ours:
        return {"ledger": "", "ledger_headline": ""}
    three, one = ([peers.row(runs, name, "", target) for target in peers.GROUPS[name].targets] for name in peers.LEDGERS)

    def figures(row: Row) -> list[str]:
        return [row.target.measure.text(row.ours), row.target.measure.text(row.other), f"{row.ratio:#.3g}" if row.ratio else "-"]

    table = bench.markdown(["workload", "maroon", "TigerBeetle", "ratio", "maroon, one node", "TigerBeetle, one node", "ratio"],
                           [[row.target.title.partition(", ")[2], *figures(row), *figures(alone)] for row, alone in zip(three, one)])
    peer = f"TigerBeetle {theirs[0]['version']} has a cache of {theirs[0]['cache_mib']:,} MiB." if theirs else "TigerBeetle was left out."
    best = three[0]
    return {"ledger": f"{table}\nMedians of {len(ours)} × {ours[0]['seconds']} s, after storing {ours[0]['stored']:,} transfers, on "
                      f"{ours[0]['machine']}. maroon is {ours[0]['build']}. {peer}\n",
            "ledger_headline": f"A [ledger](docs/concepts/performance.md#the-ledger) on three nodes stores batched transfers at "
                               f"**{RATE.text(best.ours)}**{f'; TigerBeetle at {RATE.text(best.other)}' if best.other else ''}.\n"}


def applications_block(runs: bench.Rows) -> str:
    return str(bench.markdown([*HEAD, f"maroon {DPDK}"],
                              [[*cells(row), row.target.measure.text(dpdk)] for row, dpdk in application_rows(runs)]))


def stage_results(runs: bench.Rows) -> list[Any]:
    return list(runs.results.get(f"stages, maroon, {epoch_stages.LOAD}", []))


def stages_block(runs: bench.Rows) -> str:
    if not (results := stage_results(runs)):
        return ""
    return f"![Latency by stage against load](../images/{pathlib.Path(STAGES_CHART).name})\n\n{epoch_stages.table(results)}"


def operations_block(runs: bench.Rows) -> str:
    rows = []
    for title, name, key, unit in (("Time without responses after the leader is killed", "failover, maroon, killed", "ms", "ms"),
                                   ("The same, right after saturation", "failover, maroon, saturated", "ms", "ms"),
                                   ("CPU of an idle node", "idle, maroon, node", "percent", "% of a core"),
                                   ("Memory of an idle node", "idle, maroon, node", "mib", "MiB")):
        if values := [result[key] for result in runs.results.get(name, [])]:
            rows.append([title, *(f"{value:,.1f} {unit}" for value in (statistics.median(values), max(values)))])
    return str(bench.markdown(["measure", "median", "maximum"], rows))


def headline_block(setup: Setup, runs: bench.Rows) -> str:
    titles = {"counter": "TypeScript counter with idempotency keys", "workflow": "TypeScript workflow with three external calls",
              "tpcc": f"TPC-C in C ({'scaled down, ' * (setup['shrink'] > 1)}not audited)"}
    table = []
    for name, title in titles.items():
        first = peers.GROUPS[name].targets[0].ours
        if rows := compared(runs, name, [target for target in peers.GROUPS[name].targets if target.ours == first]):
            table.append([title, RATE.text(rows[0].ours), "; ".join(row.peer_text for row in rows)])
    memory, disk = (P50.text(runs.median(f"{durability}, maroon, {ALONE}", P50.path)) for durability in DURABILITIES)
    return (f"{bench.markdown(HEAD[:3], table)}\n"
            f"Median epoch latency, from submitting one transaction to its result, is {memory} in memory and {disk} on disk,\n"
            f"with native code over DPDK's `{AF_PACKET}` driver.\n")


def page_blocks(setup: Setup, runs: bench.Rows) -> dict[str, str]:
    return {**ledger_blocks(runs),
            "applications": applications_block(runs), "engine": bench.markdown(HEAD, list(map(cells, engine_rows(runs)))),
            "stages": stages_block(runs), "operations": operations_block(runs), "setup": setup_block(setup, runs)}


def pages_with(blocks: dict[str, str]) -> dict[str, str]:
    """Returns the text of each page, with these blocks replaced."""
    blocks = dict(blocks)
    files = {name: BLOCK.sub(lambda found: f"{found[1]}\n{blocks.pop(found[2])}\n{found[3]}" if found[2] in blocks else found[0],
                             (bench.ROOT / name).read_text()) for name in PAGES}
    if blocks:
        sys.exit(f"neither {' nor '.join(PAGES)} has a block for {', '.join(blocks)}; restore its <!-- figures:NAME --> markers")
    return files


def write_ledger(source: pathlib.Path) -> None:
    saved = json.loads(source.read_text())
    runs = bench.Rows(saved["repeat"])
    runs.results = saved["runs"]
    blocks = ledger_blocks(runs)
    if saved.get("quick") or not blocks["ledger"]:
        sys.exit(f"{source} has no full run of the ledger; use `maroon-perf peers --rows ledger,ledger1` without --quick")
    for name, text in pages_with(blocks).items():
        (bench.ROOT / name).write_text(text)
    print(f"\n{blocks['ledger']}")


def write_pages(setup: Setup, runs: bench.Rows, root: pathlib.Path) -> None:
    files = pages_with({**page_blocks(setup, runs), "headline": headline_block(setup, runs)})
    files[PEERS_CHART] = peers_report.chart([row for row, _ in application_rows(runs)], "All servers and clients share one machine.")
    if results := stage_results(runs):
        files[STAGES_CHART] = epoch_stages.chart(results)
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)


def saved_results(setup: Setup) -> Any:
    path = bench.OUT / "page.json"
    if not path.exists():
        return {}
    saved = json.loads(path.read_text())
    for key, value in setup.items():
        if saved["setup"][key] != value:
            sys.exit(f"{path} was measured with {key} {saved['setup'][key]}, not {value}; delete it, or run without --resume and --rows")
    return saved["runs"]


def page(options: argparse.Namespace) -> None:
    if options.ledger_from:
        write_ledger(options.ledger_from)
        return
    if not options.cluster:
        bench.not_measured("page", "this profile needs root, and cannot run with --no-cluster")
        return
    setup, runs = describe_setup(options), bench.Rows(options.repeat)
    root = bench.OUT if options.quick else bench.ROOT
    commit = machine.commit(ignoring=(*PAGES, PEERS_CHART, STAGES_CHART))
    known = list(dict.fromkeys(map(section_of, steps(setup["shrink"]))))
    again = options.rows.split(",") if options.rows else []
    if not set(again) <= set(known):
        sys.exit(f"--rows {options.rows}: the profile `page` has {','.join(known)}")
    if options.resume or again:
        runs.results = {name: results for name, results in saved_results(setup).items() if section_of(name) not in again}
    for section in [section for section in known if section in again or options.resume or not again]:
        systems = {step: steps(setup["shrink"])[step] for step in pending(setup, runs) if section_of(step) == section}
        for step, results in peers.run_systems(systems, section in ALTERNATING, section == SECURED, options):
            for load, result in results:
                runs.results.setdefault(f"{step}, {load}", []).append({**result, "commit": commit})
            if results:
                bench.save("page", runs, {"setup": setup})
                write_pages(setup, runs, root)
    if options.resume and runs.results:  # also if no step was left
        write_pages(setup, runs, root)
    print("", *page_blocks(setup, runs).values(), sep="\n")
