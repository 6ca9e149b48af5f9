"""Profile `sustained`: keyed TypeScript transfers between random rows, at a fixed rate, for long enough to include snapshots.

Three nodes on disk, three etcd members and a gateway have default settings, except for the size of the state and `--span`. Each
run starts a new cluster, so the small state is a control for the large one. Latency counts from the time at which a call was due. A
call is *quiet* if no node wrote a snapshot within a second of that time. The final state must match the responses. Needs root."""
import argparse
import array
import concurrent.futures
import dataclasses
import pathlib
import subprocess
import threading
import time

import apps
import bench
import machine
from lib import http
from lib.process import Process
from lib.typescript import prepare
from site_setup import Failed, Site
from user_path import SERVICE, TRANSFER

NOTE_BYTES, ROW_BYTES = 160, 236
BATCH = 100  # accounts that a call in TypeScript has the fuel for
CONNECTIONS = 256
WARM_UP_S = 2
WATCH_INTERVAL_S = 0.1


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


def build_module() -> pathlib.Path:
    """Builds perf/accounts_ts with wider rows, which shortens the load."""
    place: pathlib.Path = apps.copy("perf/accounts_ts", apps.scratch())
    proto = place / "accounts.proto"
    last_field = "  uint64 payments = 4;  //"
    proto.write_text(proto.read_text().replace(last_field, f"  string note = 5 [(maroon.max_bytes) = {NOTE_BYTES}];\n{last_field}"))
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


def peak_resident_bytes(node: Process) -> int:
    return int(pathlib.Path(f"/proc/{node.pid}/status").read_text().partition("VmHWM:")[2].split()[0]) << 10


def elections(site: Site) -> int:
    return sum(node.log_path.read_text().count(" campaign_won ") for node in site.nodes)


class Watcher(threading.Thread):
    """Notes when nodes write snapshots, and the longest pass of their loops."""

    def __init__(self, site: Site) -> None:
        super().__init__(daemon=True)
        self.site, self.stop = site, threading.Event()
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
        while not self.stop.wait(WATCH_INTERVAL_S):
            now = [path.exists() for path in self.files]
            self.snapshots = [count + (was and not is_now) for count, was, is_now in zip(self.snapshots, before, now, strict=True)]
            before = now
            if any(now):
                self.busy_s.append(time.monotonic())
            if time.monotonic() > sample_at_s:
                self.pass_s = max(self.pass_s, self.highest("maroon_lcore_pass_max_seconds"))
                sample_at_s += 30


def measure(module: pathlib.Path, mib: int, rate: int, seconds: int, span_s: int) -> Run:
    accounts = (mib << 20) // ROW_BYTES // BATCH * BATCH
    with Site() as site:
        site.start_maroon({"state-bytes": (2 * mib + 64) << 20, "idempotency-span-s": span_s})
        site.deploy_optimized(module, SERVICE)
        add_up(site, "Create", accounts, "accounts")
        row_bytes = int(site.metrics(0)['maroon_state_used_bytes{kind="rows"}'])

        watcher, samples = Watcher(site), site.workdir / "samples"
        elected, written, (stolen, ticks) = elections(site), [written_bytes(node) for node in site.nodes], machine.steal()
        watcher.start()
        result = site.http_load(site.gateway, path=f"/{SERVICE}/{TRANSFER.method}", body=TRANSFER.body, keys=accounts, idempotent=1,
                                flight=CONNECTIONS, rate=rate, seconds=seconds, samples=samples, warm_up=0)
        watcher.stop.set()
        watcher.join()
        stolen_after, ticks_after = machine.steal()
        most_written = max(written_bytes(node) - before for node, before in zip(site.nodes, written, strict=True))
        elected, housekeeping_s = elections(site) - elected, watcher.highest("maroon_housekeeping_max_seconds")

        resident_bytes, key_files_bytes = max(map(peak_resident_bytes, site.nodes)), int(watcher.highest("maroon_key_files_bytes"))

        transfers = add_up(site, "Audit", accounts, "transfers")
        if not result["answered"] - result["refused"] <= transfers <= result["answered"]:
            raise Failed(f"the state has {transfers} transfers, after {result['answered']} calls with {result['refused']} errors")
        site.wait_equal(300)
        latencies_us = array.array("I", samples.read_bytes())

    busy = {int(at_s - result["open_ns"] / 1e9) + near for at_s in watcher.busy_s for near in (-1, 0, 1)}
    quiet_us = [took for second in range(WARM_UP_S, seconds) if second not in busy
                for took in latencies_us[second * rate:(second + 1) * rate]]
    return Run(row_bytes, sorted(latencies_us[WARM_UP_S * rate:]), sorted(quiet_us), result["refused"], elected, min(watcher.snapshots),
               most_written / result["answered"], watcher.pass_s, housekeeping_s, (stolen_after - stolen) / max(1, ticks_after - ticks),
               resident_bytes, key_files_bytes)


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
            "CPU time stolen by the host": f"{run.stolen:.0%}"}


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
