"""Profile `sql`: the time of queries over a million rows on a reader, and the memory of exports."""
import argparse
import os
import pathlib
import statistics
import subprocess
import time
from typing import Any

import bench
from lib import cluster as c
from lib import local
from lib.reader import Reader
from lib.solo import Solo

SUM_TARGET_S = 0.2
PROTO = """message Account {
  option (maroon.table) = {key: "id" index {name: "by_branch" fields: ["branch"]}};
  uint64 id = 1;
  uint64 cents = 2;
  uint32 branch = 3;
  string name = 4 [(maroon.max_bytes) = 31];
}
service Books { rpc Fill(Account) returns (Account) { option (maroon.durable) = true; } }
"""
SOURCE = """#include <stdio.h>
enum mrn_code books_fill(struct mrn_task *task, const struct books_account *request, struct books_account *response) {
    for (uint32_t id = 1; id <= request->id; id++) {
        struct books_account row = {.id = id, .cents = id, .branch = id % 1000};
        snprintf(row.name, sizeof row.name, "user-%u@example.com", id);
        books_account_insert(&row);
        if (id % 200 == 0)
            mrn_sleep(task, 0);
    }
    return MRN_CODE_OK;
}
"""
QUERIES = {"sum": "select sum(cents) from books_account",
           "one row by key": "select * from books_account where id = 17",
           "a page of an index": "select * from books_account where (branch, id) > (500, 0) order by branch, id limit 50",
           "group by": "select cents % 100, count(*) from books_account group by 1",
           "join": "select count(*) from books_account a join books_account b on b.id = a.cents"}


def ctl_command(solo: Any, reader: Any, *words: str) -> list[str]:
    return [str(c.absolute(c.CTL)), "--admin", solo.admin, "sql", "--reader", reader.address, *words]


def time_query(solo: Any, reader: Any, query: str) -> tuple[float, str]:
    """Returns the seconds of the whole command, and its output."""
    start = time.monotonic()
    done = subprocess.run(ctl_command(solo, reader, "--format", "csv", query), capture_output=True, text=True, check=True)
    return time.monotonic() - start, done.stdout


def private_kib(pid: int) -> int:
    """The memory that a process does not share with its parent."""
    try:
        lines = pathlib.Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines()
    except OSError:
        return 0
    return sum(int(line.split()[1]) for line in lines if line.startswith("Private_Dirty"))


def query_processes(reader: Any) -> list[int]:
    found = []
    for path in pathlib.Path("/proc").glob("[0-9]*/stat"):
        try:
            fields = path.read_text().split()
        except OSError:
            continue
        if fields[1] == "(maroon-query)" and int(fields[3]) == reader.process.pid:
            found.append(int(fields[0]))
    return found


def export(solo: Any, reader: Any, output: str, query: str) -> str:
    start = time.monotonic()
    process = subprocess.Popen(ctl_command(solo, reader, "--format", output, query), stdout=subprocess.DEVNULL)
    query_kib = client_kib = 0
    while os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT) is None:
        query_kib = max([query_kib, *map(private_kib, query_processes(reader))])
        client_kib = max(client_kib, private_kib(process.pid))
        time.sleep(0.1)
    if process.wait() != 0:
        raise SystemExit(f"the export as {output} failed")
    return f"{time.monotonic() - start:.2f} s; private memory: query {query_kib / 1024:.1f} MiB, maroonctl {client_kib / 1024:.1f} MiB"


def measure(cluster: Any, rows: int, repeat: int) -> list[str]:
    solo = Solo(cluster, local.free_port(), "--state-bytes", max(64 << 20, 256 * rows))
    solo.ctl("app", "deploy", solo.write("books", PROTO, SOURCE), "--yes")
    answer = solo.call("books.v1.Books", "Fill", {"id": rows}, {"connect-timeout-ms": "200000"})
    if answer.status != 200:
        raise SystemExit(f"cannot fill the table: {answer}")
    reader = Reader(cluster, solo)
    reader.wait_current()
    lines = []
    for name, query in QUERIES.items():
        runs = [time_query(solo, reader, query) for _ in range(repeat)]
        seconds = statistics.median(run[0] for run in runs)
        if name == "sum" and runs[0][1].split()[1] != str(rows * (rows + 1) // 2):
            raise SystemExit(f"the sum is wrong: {runs[0][1]}")
        verdict = f" (target {SUM_TARGET_S} s: {'met' if seconds <= SUM_TARGET_S else 'missed'})" if name == "sum" else ""
        lines.append(f"| {name} | {seconds:.3f} s{verdict} |")
    for output, clause in (("csv", f"limit {rows // 4}"), ("csv", ""), ("json", ""), ("table", ""), ("csv", "order by name")):
        lines.append(f"| export as {output} {clause} | {export(solo, reader, output, f'select * from books_account {clause}')} |")
    return lines


def sql(options: argparse.Namespace) -> None:
    rows = options.accounts or (20000 if options.quick else 1000000)
    with c.Cluster() as cluster:
        lines = measure(cluster, rows, options.repeat)
    text = "\n".join(["| query | result |", "| --- | --- |", *lines, "",
                      f"`maroonctl sql --reader` over {rows:,} rows, from start to exit; medians of {options.repeat} runs."])
    bench.report("sql", text)
