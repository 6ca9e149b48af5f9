"""Profile `sustained`: keyed TypeScript transfers between random rows, at a fixed rate, for long enough to include snapshots.

Three nodes on disk, three etcd members and a gateway have default settings, except for the size of the state and `--span`. Each
run starts a new cluster, so the small state is a control for the large one. Latency counts from the time at which a call was due. A
call is *quiet* if no node wrote a snapshot within a second of that time. The final state must match the responses. Needs root.

A run of at least two spans also reports each span. Then, at half the rate, it retries old keys and replaces a node."""
import argparse
import array
import concurrent.futures
import contextlib
import dataclasses
import os
import pathlib
import shutil
import subprocess
import threading
import time
from collections.abc import Sequence

import apps
import bench
import machine
from lib import http
from lib.process import Process
from lib.typescript import prepare
from site_setup import Failed, Result, Site
from user_path import SERVICE, TRANSFER

NOTE_BYTES, ROW_BYTES = 160, 236
BATCH = 100  # accounts that a call in TypeScript has the fuel for
CONNECTIONS = 256
WARM_UP_S = 2
WATCH_INTERVAL_S = 0.1
RETRIES_PER_S = 1000


@dataclasses.dataclass
class Run:
    row_bytes: int
    latencies_us: list[int]  # sorted, like the next
    quiet_latencies_us: list[int]
    errors: int
    elections: int
    snapshots: int  # of the node that wrote the fewest
    written_bytes: float  # per call, by the node that wrote the most
    pass_s: float
    housekeeping_s: float
    stolen: float
    resident_bytes: int  # of the largest node, at its peak
    key_files_bytes: int
    more: dict[str, str]  # the rows of a run of several spans


def build_module(note_bytes: int = NOTE_BYTES) -> pathlib.Path:
    """Builds perf/accounts_ts with wider rows, which shortens the load."""
    place: pathlib.Path = apps.copy("perf/accounts_ts", apps.scratch())
    proto = place / "accounts.proto"
    last_field = "  uint64 payments = 4;  //"
    proto.write_text(proto.read_text().replace(last_field, f"  string note = 5 [(maroon.max_bytes) = {note_bytes}];\n{last_field}"))
    prepare(bench.BUILD, place)
    subprocess.run([bench.BUILD / "maroonctl", "app", "build", place], check=True, stdout=subprocess.DEVNULL)
    return next(place.glob("*.wasm"))


def add_up(site: Site, method: str, accounts: int, field: str) -> int:
    """Calls the method for every batch of accounts, and adds up one field of the responses."""
    def call_share(share: int) -> int:
        connection, total = http.connect(site.gateway, 60), 0
        for first in range(share * BATCH, accounts, 8 * BATCH):
            connection.request("POST", f"/{SERVICE}/{method}", f'{{"first":{first},"count":{BATCH}}}', {"content-type": "application/json"})
            response = connection.getresponse()
            answer = http.Answer(response.status, {}, response.read())
            if answer.status != 200:
                raise Failed(f"{method} failed at account {first}: {answer}")
            total += int(answer.json().get(field, 0))
        connection.close()
        return total
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        return sum(pool.map(call_share, range(8)))


def written_bytes(node: Process) -> int:
    return int(pathlib.Path(f"/proc/{node.pid}/io").read_text().partition("\nwrite_bytes:")[2].split()[0])


def resident_bytes(node: Process, field: str = "VmRSS") -> int:
    return int(pathlib.Path(f"/proc/{node.pid}/status").read_text().partition(f"{field}:")[2].split()[0]) << 10


def disk_bytes(folder: pathlib.Path) -> int:
    """Ignores files that are deleted meanwhile."""
    return int(subprocess.run(["du", "-s", "-B1", folder], capture_output=True, check=False).stdout.split()[0])


def elections(site: Site) -> int:
    return sum(node.log_path.read_text().count(" campaign_won ") for node in site.nodes)


class Watcher(threading.Thread):
    """Notes when nodes write snapshots, the longest pass of their loops, and the most that a node uses near the end of each span."""

    def __init__(self, site: Site, span_s: int) -> None:
        super().__init__(daemon=True)
        self.site, self.span_s, self.stop = site, span_s, threading.Event()
        self.usage: list[tuple[int, int, int]] = []  # bytes of memory and of disk; CPU time since the start in ns
        self.files = [site.workdir / f"{node.name}.data/snapshots/snapshot.new" for node in site.nodes]
        self.busy_s: list[float] = []
        self.snapshots = [0] * len(self.files)
        self.pass_s = 0.0

    def highest(self, name: str) -> float:
        return max((value for index in range(len(self.files)) for key, value in self.site.metrics(index).items() if key.startswith(name)),
                   default=0.0)

    def run(self) -> None:
        before = [False] * len(self.files)
        sample_at_s = time.monotonic() + 120  # until then, the metric includes the load
        span_end_s, cpu_ns = time.monotonic() + self.span_s - 1, sum(self.site.nodes_cpu_ns())
        while not self.stop.wait(WATCH_INTERVAL_S):
            if time.monotonic() > span_end_s:
                self.usage.append((max(map(resident_bytes, self.site.nodes)), max(disk_bytes(path.parents[1]) for path in self.files),
                                   sum(self.site.nodes_cpu_ns()) - cpu_ns))
                span_end_s += self.span_s
            now = [path.exists() for path in self.files]
            self.snapshots = [count + (was and not is_now) for count, was, is_now in zip(self.snapshots, before, now, strict=True)]
            before = now
            if any(now):
                self.busy_s.append(time.monotonic())
            if time.monotonic() > sample_at_s:
                self.pass_s = max(self.pass_s, self.highest("maroon_lcore_pass_max_seconds"))
                sample_at_s += 30


def transfer(site: Site, accounts: int, rate: int, seconds: float, **options: object) -> Result:
    return site.http_load(site.gateway, path=f"/{SERVICE}/{TRANSFER.method}", body=TRANSFER.body, keys=accounts, idempotent=1,
                          flight=CONNECTIONS, rate=rate, seconds=seconds, warm_up=0, **options)


def p99_ms(result: Result) -> str:
    return f"{result['latency']['p99'] / 1e6:.1f}" + (f" ({result['refused']} errors)" if result["refused"] else "")


def evict_key_files(site: Site) -> None:
    for path in site.workdir.glob("*.data/snapshots/keys/*"):
        with contextlib.suppress(FileNotFoundError), path.open("rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def retry_old_keys(site: Site, accounts: int, rate: int, span_s: int) -> dict[str, str]:
    """The same seed gives the same keys. Other calls first push them into files, which are kept out of the page cache."""
    seconds, seed = min(30, span_s / 8), 1 << 30
    before = add_up(site, "Audit", accounts, "transfers")
    results = [transfer(site, accounts, RETRIES_PER_S, seconds, seed=seed), transfer(site, accounts, rate, 2 * seconds)]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        evict_key_files(site)
        retries = pool.submit(transfer, site, accounts, RETRIES_PER_S, seconds, seed=seed)
        others = pool.submit(transfer, site, accounts, rate, seconds)
        while concurrent.futures.wait((retries, others), WATCH_INTERVAL_S).not_done:
            evict_key_files(site)
        results.append(others.result())
    if add_up(site, "Audit", accounts, "transfers") - before > sum(result["answered"] for result in results):
        raise Failed("a retry has executed again")
    return {f"p99 at half the rate; beside {RETRIES_PER_S:,} old retries a second; of those, in ms":
            "; ".join(map(p99_ms, (*results[1:], retries.result())))}


def replace_node(site: Site, accounts: int, rate: int) -> dict[str, str]:
    index = (site.leader() + 1) % len(site.nodes)
    site.nodes[index].kill()
    shutil.rmtree(site.workdir / f"{site.nodes[index].name}.data")
    began_s = time.monotonic()

    def restart() -> float:
        site.nodes[index].start()
        site.wait_node_ready(index, 1200)
        return time.monotonic() - began_s
    with concurrent.futures.ThreadPoolExecutor() as pool:
        took_s, errors = pool.submit(restart), 0
        while not took_s.done():
            errors += transfer(site, accounts, rate, 5)["refused"]
    site.wait_equal(300)
    return {"replacing a node at half the rate, in s; errors; its peak memory in MiB":
            f"{took_s.result():.0f}; {errors}; {resident_bytes(site.nodes[index], 'VmHWM') >> 20:,}"}


def span_rows(latencies_us: Sequence[int], calls: int, usage: list[tuple[int, int, int]]) -> dict[str, str]:
    """`calls` is the number in one span."""
    rows, cpu_before_ns = {}, 0
    for number, (memory_bytes, used_bytes, cpu_ns) in enumerate(usage):
        took_us = sorted(latencies_us[number * calls:(number + 1) * calls])
        rows[f"span {number + 1}: p50; p99 in ms; the nodes' CPU in µs per call; memory; disk in MiB"] = (
            f"{at(took_us, 0.5) / 1000:.1f}; {at(took_us, 0.99) / 1000:.1f}; {(cpu_ns - cpu_before_ns) / calls / 1000:.1f}; "
            f"{memory_bytes >> 20:,}; {used_bytes >> 20:,}")
        cpu_before_ns = cpu_ns
    return rows


def measure(module: pathlib.Path, mib: int, rate: int, seconds: int, span_s: int) -> Run:
    accounts = (mib << 20) // ROW_BYTES // BATCH * BATCH
    with Site() as site:
        site.start_maroon({"state-bytes": (2 * mib + 64) << 20, "idempotency-span-s": span_s})
        site.deploy_optimized(module, SERVICE)
        add_up(site, "Create", accounts, "accounts")
        row_bytes = int(site.metrics(0)['maroon_state_used_bytes{kind="rows"}'])

        watcher, samples = Watcher(site, span_s), site.workdir / "samples"
        elected, written, (stolen, ticks) = elections(site), [written_bytes(node) for node in site.nodes], machine.steal()
        watcher.start()
        result = transfer(site, accounts, rate, seconds, samples=samples)
        watcher.stop.set()
        watcher.join()
        stolen_after, ticks_after = machine.steal()
        most_written = max(written_bytes(node) - before for node, before in zip(site.nodes, written, strict=True))
        elected, housekeeping_s = elections(site) - elected, watcher.highest("maroon_housekeeping_max_seconds")

        peak_bytes = max(resident_bytes(node, "VmHWM") for node in site.nodes)
        key_files_bytes = int(watcher.highest("maroon_key_files_bytes"))

        transfers = add_up(site, "Audit", accounts, "transfers")
        if not result["answered"] - result["refused"] <= transfers <= result["answered"]:
            raise Failed(f"the state has {transfers} transfers, after {result['answered']} calls with {result['refused']} errors")
        site.wait_equal(300)
        latencies_us = array.array("I", samples.read_bytes())

        more = {}
        if seconds >= 2 * span_s:
            more = span_rows(latencies_us, span_s * rate, watcher.usage)
            more |= retry_old_keys(site, accounts, rate // 2, span_s)
            more |= replace_node(site, accounts, rate // 2)

    busy = {int(at_s - result["open_ns"] / 1e9) + near for at_s in watcher.busy_s for near in (-1, 0, 1)}
    quiet_us = [took for second in range(WARM_UP_S, seconds) if second not in busy
                for took in latencies_us[second * rate:(second + 1) * rate]]
    return Run(row_bytes, sorted(latencies_us[WARM_UP_S * rate:]), sorted(quiet_us), result["refused"], elected, min(watcher.snapshots),
               most_written / result["answered"], watcher.pass_s, housekeeping_s, (stolen_after - stolen) / max(1, ticks_after - ticks),
               peak_bytes, key_files_bytes, more)


def at(latencies_us: list[int], share: float) -> int:
    return latencies_us[min(len(latencies_us) - 1, int(share * len(latencies_us)))]


def column(run: Run) -> dict[str, str]:
    quiet_us = at(run.quiet_latencies_us, 0.99) if run.quiet_latencies_us else 0
    return {"p50; p99; p99.9; maximum, in ms": "; ".join(f"{at(run.latencies_us, share) / 1000:.1f}" for share in (0.5, 0.99, 0.999, 1)),
            "p99 of the quiet calls, in ms": f"{quiet_us / 1000:.1f}",
            "p99 against that": bench.ratio(at(run.latencies_us, 0.99), quiet_us),
            "share of quiet calls": f"{len(run.quiet_latencies_us) / len(run.latencies_us):.0%}",
            "snapshots of each node, at least": str(run.snapshots),
            "errors; elections": f"{run.errors}; {run.elections}",
            "bytes written per call and node": f"{run.written_bytes:,.0f}",
            "peak memory; key files of a node, in MiB": f"{run.resident_bytes >> 20:,}; {run.key_files_bytes >> 20:,}",
            "longest housekeeping step, in ms of CPU time": f"{run.housekeeping_s * 1000:.1f}",
            "longest loop pass after two minutes, in ms": f"{run.pass_s * 1000:.1f}",
            "CPU time stolen by the host": f"{run.stolen:.0%}", **run.more}


def sustained(options: argparse.Namespace) -> None:
    seconds = options.seconds or 300
    if not options.cluster or seconds <= WARM_UP_S:
        bench.not_measured("sustained", f"this profile needs root, and more than {WARM_UP_S} seconds")
        return
    module = build_module()
    try:
        runs = [measure(module, mib, options.rate, seconds, options.span) for mib in options.mib]
    except Failed as error:
        bench.not_measured("sustained", str(error))
        return
    columns = [column(run) for run in runs]
    table = bench.markdown(["", *(f"{run.row_bytes >> 20:,} MiB of rows" for run in runs)],
                           [[name, *(cells[name] for cells in columns)] for name in columns[0]])
    bench.report("sustained", f"{table}\n{options.rate:,} calls a second for {seconds} s; data on {machine.file_system()}.")
