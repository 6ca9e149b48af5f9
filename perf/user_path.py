"""Profile `user`: the path that an application's requests take, from the HTTP client to the disks of three nodes.

Three nodes, three etcd members and a gateway run in network namespaces, with default settings except state-bytes.
The profile deploys perf/accounts as WebAssembly, creates the accounts, and calls it with random keys over HTTP with JSON. Floors are
measured in the same rounds. A wrong response, or a final state that differs from the responses, fails the run. Needs root.

Each connection sends its next request when it has the previous response, without an idempotency key. One node serves each read. The
durable call debits a row, registers a compensation, calls a mock that responds immediately, and updates the row."""
import argparse
import collections
import dataclasses
import functools
import sys

import apps
import bench
import machine
from lib import http
from site_setup import Failed, Result, Site

SERVICE = "accounts.v1.Accounts"
KEY = "user-#######@example.com"  # the HTTP client replaces the #s with a random number
ACCOUNTS_MAX = 10 ** KEY.count("#")
BATCH = 1000  # accounts that one call creates or audits
STATE_BYTES_BASE, STATE_BYTES_PER_ACCOUNT = 256 << 20, 256
LIBRARY = "HTTP library"
SYNC = "write + fdatasync"


@dataclasses.dataclass(frozen=True)
class Operation:
    """A row of the table. Its latency floor is `trips` HTTP round trips and `syncs` disk syncs."""
    title: str
    method: str
    body: str
    trips: int
    syncs: int


TRANSFER = Operation("write: transfer between two rows", "Transfer", f'{{"from":"{KEY}","to":"{KEY}","amount":"1"}}', 1, 1)
READ = Operation("read: one row", "Balance", f'{{"name":"{KEY}"}}', 1, 0)
PAY = Operation("durable call with one external call", "Pay", f'{{"account":"{KEY}","amount":"1"}}', 2, 2)
OPERATIONS = (TRANSFER, READ, PAY)


class Accounts:
    """The workload: perf/accounts on a site, and the responses that its rows must reflect."""

    def __init__(self, site: Site, capacity: int) -> None:
        """Starts maroon with an empty table, and memory for `capacity` accounts."""
        self.site, self.count, self.opening_balance = site, 0, 0
        self.answered: collections.Counter[str] = collections.Counter()  # by method, including warm-up
        site.start_maroon({"state-bytes": STATE_BYTES_BASE + STATE_BYTES_PER_ACCOUNT * capacity},
                          {"outside-file": site.outside_file("accounts.v1.Provider", site.start_mock("mock"))})
        site.deploy_optimized(apps.build("perf/accounts", site.workdir, ".wasm"), SERVICE)

    def grow(self, count: int) -> None:
        self.opening_balance += self.add_up("Create", self.count, count)["balance"]
        self.count = count

    def add_up(self, method: str, start: int, end: int) -> collections.Counter[str]:
        """Calls the method for each batch of accounts, and adds up the responses."""
        totals: collections.Counter[str] = collections.Counter()
        for first in range(start, end, BATCH):
            answer = http.call(self.site.gateway, SERVICE, method, {"first": first, "count": min(BATCH, end - first)})
            if answer.status != 200:
                raise Failed(f"{method} failed at account {first}: {answer}")
            totals.update({name: int(value) for name, value in answer.json().items()})
        return totals

    def load(self, address: str, operation: Operation, expect: str, flight: int, seconds: float, **options: int) -> Result:
        """One run of the HTTP probe, with further `options` for it. Every response must have status 200 and contain `expect`."""
        return self.site.http_load(address, path=f"/{SERVICE}/{operation.method}", body=operation.body, expect=expect, flight=flight,
                                   seconds=seconds, **{"keys": self.count, "warm_up": 50 + 2 * flight, **options})

    def call(self, operation: Operation, flight: int, seconds: float, **options: int) -> Result:
        result = self.load(self.site.gateway, operation, KEY, flight, seconds, **options)
        self.answered[operation.method] += result["answered"]
        return result

    def audit(self) -> None:
        """Each response stands for exactly one change of the state, and all nodes have the same state."""
        transfers, payments = self.answered[TRANSFER.method], self.answered[PAY.method]
        expected = {"accounts": self.count, "balance": self.opening_balance - payments, "transfers": transfers, "payments": payments}
        found = dict(self.add_up("Audit", 0, self.count))
        if found != expected:
            raise Failed(f"the state does not match the responses: it has {found}, expected {expected}")
        self.site.wait_equal(120)


def measure(workload: Accounts, repeat: int, connections: int, seconds: float) -> bench.Rows:
    rows, library = bench.Rows(repeat), workload.site.start_mock("library")
    rows.add(SYNC, lambda: bench.probe(bench.PROBE, "sync", count=max(20, int(100 * seconds)), directory=workload.site.workdir))
    for flight in (1, connections):
        rows.add(f"{LIBRARY}, {flight}", functools.partial(workload.load, library, TRANSFER, "balance", flight, seconds / 2))
        for operation in OPERATIONS:
            rows.add(f"{operation.method}, {flight}", functools.partial(workload.call, operation, flight, seconds))
    rows.measure()
    if SYNC not in rows.results:
        raise Failed("the disk sync could not be measured")
    return rows


def markdown(rows: bench.Rows, connections: int) -> str:
    def latency(name: str, percentile: str = "p50") -> float:
        return float(rows.median(name, f"latency.{percentile}"))

    def rate(name: str) -> float:
        return float(rows.median(f"{name}, {connections}", "per_s"))

    def times(name: str) -> list[str]:
        return [f"{latency(name, percentile) / 1000:,.0f} us" for percentile in ("p50", "p99")]

    trip = f"{LIBRARY}, 1"
    head = ["operation", "p50, one in flight", "p99, one in flight", "p50 / floor", f"per second, {connections} connections",
            "per second / HTTP floor"]
    table = []
    for operation in OPERATIONS:
        alone, floor = f"{operation.method}, 1", operation.trips * latency(trip) + operation.syncs * latency(SYNC)
        table.append([operation.title, *times(alone), f"{latency(alone) / floor:.1f}", f"{rate(operation.method):,.0f}",
                      f"{rate(operation.method) / rate(LIBRARY):.3f}"])
    table.append(["floor: the HTTP library alone", *times(trip), "", f"{rate(LIBRARY):,.0f}", ""])
    table.append(["floor: one disk write and sync", *times(SYNC), "", "", ""])
    return str(bench.markdown(head, table))


def user(options: argparse.Namespace) -> None:
    if not options.cluster:
        bench.not_measured("user", "this profile needs root, and cannot run with --no-cluster")
        return
    accounts = options.accounts or (2000 if options.quick else 1000000)
    connections = options.connections or (8 if options.quick else 256)
    seconds = options.seconds or (0.3 if options.quick else 4)
    if not (0 < accounts <= ACCOUNTS_MAX and 1 < connections <= 256):
        sys.exit(f"--accounts {accounts} must be 1 to {ACCOUNTS_MAX}, and --connections {connections} must be 2 to 256")
    try:
        with Site() as site:
            workload = Accounts(site, accounts)
            workload.grow(accounts)
            rows = measure(workload, options.repeat, connections, seconds)
            workload.audit()
    except Failed as error:
        bench.not_measured("user", str(error))
        return
    bench.report("user", f"{markdown(rows, connections)}\n{accounts:,} rows; medians of {options.repeat} rounds of {seconds} s; "
                         f"data on {machine.file_system()}.")
    bench.save("user", rows, {"accounts": accounts, "answered": workload.answered})
