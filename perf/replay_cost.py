"""Profile `replay`: the CPU time and memory of `maroonctl app replay` for a million transactions of the bank example in C."""
import argparse
import json
import os
import pathlib
import subprocess
from typing import Any

import bench
from lib import cluster as c
from lib import http, local, maroonctl
from lib.solo import Solo

TARGET_S_PER_MILLION = 60
TARGET_EXTRA_MIB = 256
CONNECTIONS = 64
TRANSFER = "enum mrn_code bank_transfer("


def run_replay(admin: str, module: pathlib.Path) -> tuple[dict[str, Any], float, float]:
    """Returns the report, the seconds of CPU, and the peak of resident memory in MiB. The figures include the compilers."""
    with subprocess.Popen([str(c.absolute(c.CTL)), "--admin", admin, "app", "replay", str(module), "--json"],
                          stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        output = process.stdout.read()
        _, status, usage = os.wait4(process.pid, 0)
    if os.waitstatus_to_exitcode(status) not in (0, 1):
        raise SystemExit("the replay failed")
    return json.loads(output), usage.ru_utime + usage.ru_stime, usage.ru_maxrss / 1024


def with_statement(cluster: Any, name: str, statement: str) -> pathlib.Path:
    """Builds the bank with one more statement at the start of Transfer."""
    folder = cluster.workdir / name
    folder.mkdir()
    maroonctl.run("app", "example", "bank", cwd=folder)
    source = (folder / "bank/bank.c").read_text()
    body = source.index("{", source.index(TRANSFER)) + 1
    (folder / "bank/bank.c").write_text(source[:body] + statement + source[body:])
    maroonctl.run("app", "build", folder / "bank")
    return pathlib.Path(folder / "bank/bank.wasm")


def measure(cluster: Any, count: int) -> list[str]:
    solo = Solo(cluster, local.free_port(), "--snapshot-bytes", 4 << 30)
    solo.deploy(with_statement(cluster, "recorded", ""))
    c.wait_listed(solo.address, "bank")
    c.Load(solo.address, {"count": count, "connections": CONNECTIONS, "timeout": 3600}).wait()
    state_mib = len(http.request(solo.admin, "/v1/snapshot", timeout=60).body) / (1 << 20)
    lines = []
    for name, statement in (("a log line", 'mrn_log(MRN_LOG_INFO, "transfer");'),
                            ("a bug", 'if (request->amount % 2) return mrn_fail(MRN_CODE_ABORTED, "odd");')):
        report, cpu_s, peak_mib = run_replay(solo.admin, with_statement(cluster, name.split()[1], statement))
        if report["calls"] < count or (report["differing"] > 0) != (name == "a bug"):
            raise SystemExit(f"wrong report for {name}: {report}")
        met = cpu_s <= TARGET_S_PER_MILLION * report["calls"] / 1e6 and peak_mib <= 2 * state_mib + TARGET_EXTRA_MIB
        lines.append(f"| {name} | {report['calls']:,} | {report['to']['epoch']} | {report['differing']:,} | {cpu_s:.1f} s "
                     f"| {peak_mib:.0f} MiB | {state_mib:.0f} MiB | {'met' if met else 'missed'} |")
    return lines


def replay(options: argparse.Namespace) -> None:
    with c.Cluster() as cluster:
        lines = measure(cluster, 100_000 if options.quick else 1_000_000)
    bench.report("replay", "\n".join([
        "| new version | calls | epochs | differ | CPU | peak memory | one state | target |", "| --- " * 8 + "|", *lines, "",
        f"Target: {TARGET_S_PER_MILLION} s of CPU for a million calls, within two states plus {TARGET_EXTRA_MIB} MiB."]))
