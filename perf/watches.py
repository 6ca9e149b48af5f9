"""Profile `watches`: how soon a change reaches its watcher, and how many reads unaffected watches cause.

Each watch reads its own account of perf/accounts, as server-sent events. The profile first counts the watches' reads while other
accounts change at full speed, and then changes watched accounts at a fixed rate. A latency includes the commit. Needs root."""
import argparse
import collections
import json
import random
import re
import resource
import selectors
import socket
import sys
import time

import bench
from lib import http
from site_setup import Failed, Site
from user_path import SERVICE, TRANSFER, Accounts

WRITTEN_ACCOUNTS = 20000  # that no watch reads; the watched accounts follow them
CHANGES_PER_S = 500
WRITERS = 64
PATIENCE_S = 60
P99_TARGET_MS, READS_TARGET_PER_S = 250, 50
TRANSFERS = re.compile(rb'"transfers":"(\d+)"[^\n]*\n\n')


def name(account: int) -> str:
    return f"user-{account:07}@example.com"


def request(method: str, message: dict[str, str], accept: str) -> bytes:
    body = json.dumps(message)
    return (f"POST /{SERVICE}/{method} HTTP/1.1\r\nHost: gateway\r\nAccept: {accept}\r\nContent-Type: application/json\r\n"
            f"Content-Length: {len(body)}\r\n\r\n{body}").encode()


def connect(address: str) -> socket.socket:
    host, port = address.split(":")
    return socket.create_connection((host, int(port)), PATIENCE_S)


class Watcher:
    """Watches one account over a connection of its own."""

    def __init__(self, address: str, account: int) -> None:
        self.account = account
        self.socket = connect(address)
        self.socket.sendall(request("Balance", {"name": name(account)}, "text/event-stream"))
        self.input = b""
        self.seen = -1  # transfers from the account
        self.unseen: collections.deque[float] = collections.deque()  # when each later transfer was sent

    def receive(self) -> list[float]:
        """Returns the latencies of the transfers that became visible."""
        more = self.socket.recv(65536)
        now = time.monotonic()
        self.input += more
        if not more or b'"code"' in self.input:
            raise Failed(f"the watch of account {self.account} ended: {self.input[-300:]!r}")
        events = list(TRANSFERS.finditer(self.input))
        if not events:
            return []
        before, self.seen, self.input = self.seen, int(events[-1][1]), self.input[events[-1].end():]
        return [now - self.unseen.popleft() for _ in range(self.seen - before if before >= 0 else 0)]


def open_watchers(address: str, count: int) -> list[Watcher]:
    watchers: list[Watcher] = []
    for first in range(0, count, 100):
        batch = [Watcher(address, WRITTEN_ACCOUNTS + i) for i in range(first, min(first + 100, count))]
        for watcher in batch:
            while watcher.seen < 0:
                watcher.receive()
        watchers += batch
    return watchers


def measure_latency(address: str, watchers: list[Watcher], seconds: float) -> list[float]:
    """Returns the sorted times from when each change was due to be sent until its watcher had it."""
    total, sent = int(CHANGES_PER_S * seconds), 0
    latencies: list[float] = []
    idle = collections.deque(connect(address) for _ in range(WRITERS))
    selector = selectors.DefaultSelector()
    for watcher in watchers:
        selector.register(watcher.socket, selectors.EVENT_READ, watcher)
    for writer in idle:
        selector.register(writer, selectors.EVENT_READ, writer)
    started = time.monotonic()
    while len(latencies) < total or len(idle) < WRITERS:
        if time.monotonic() > started + seconds + PATIENCE_S:
            raise Failed(f"only {len(latencies)} of {total} changes reached their watchers")
        while sent < total and idle and (due := started + sent / CHANGES_PER_S) <= time.monotonic():
            watcher = random.choice(watchers)
            watcher.unseen.append(due)
            idle.popleft().sendall(request("Transfer", {"from": name(watcher.account), "to": name(0), "amount": "1"}, "*/*"))
            sent += 1
        for key, _ in selector.select(0.001):
            if isinstance(key.data, Watcher):
                latencies += key.data.receive()
                continue
            response = key.data.recv(65536)
            if not response or (response.startswith(b"HTTP/") and not response.startswith(b"HTTP/1.1 200")):
                raise Failed(f"a transfer failed: {response[-300:]!r}")
            if response.endswith(b"}"):
                idle.append(key.data)
    selector.close()
    for writer in idle:
        writer.close()
    return sorted(latencies)


def measure_unaffected(accounts: Accounts, seconds: float) -> tuple[float, float]:
    """Returns the writes per second, and the reads of watches per second meanwhile."""
    def reads() -> float:
        return float(http.metrics(accounts.site.gateway)["maroon_watch_reads_total"])
    before = reads()
    writes_per_s = accounts.call(TRANSFER, WRITERS, seconds, keys=WRITTEN_ACCOUNTS)["per_s"]
    time.sleep(0.2)  # the last changes are still on their way
    return writes_per_s, (reads() - before) / seconds


def watches(options: argparse.Namespace) -> None:
    if not options.cluster:
        bench.not_measured("watches", "this profile needs root, and cannot run with --no-cluster")
        return
    count, seconds = (200, 1) if options.quick else (5000, options.seconds or 15)
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if hard < count + 2000:
        sys.exit(f"{count} watches need more open files than the limit of {hard}; raise it with `ulimit -n`")
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    try:
        with Site() as site:
            accounts = Accounts(site, WRITTEN_ACCOUNTS + count)
            accounts.grow(WRITTEN_ACCOUNTS + count)
            watchers = open_watchers(site.gateway, count)
            writes_per_s, reads_per_s = measure_unaffected(accounts, seconds)
            latencies = measure_latency(site.gateway, watchers, seconds)
    except Failed as error:
        bench.not_measured("watches", str(error))
        return
    p50_ms, p99_ms = (1000 * latencies[int(len(latencies) * share)] for share in (0.5, 0.99))
    text = ("| measure | result | target |\n| --- | --- | --- |\n"
            f"| write to watcher, {count:,} watches, {CHANGES_PER_S} changes/s | p50 {p50_ms:.0f} ms, p99 {p99_ms:.0f} ms | "
            f"p99 {P99_TARGET_MS} ms: {'met' if p99_ms <= P99_TARGET_MS else 'missed'} |\n"
            f"| reads of {count:,} unaffected watches at {writes_per_s:,.0f} writes/s | {reads_per_s:.1f}/s | "
            f"{READS_TARGET_PER_S}/s: {'met' if reads_per_s <= READS_TARGET_PER_S else 'missed'} |\n\n"
            f"Three nodes on disk, {seconds} s each.")
    bench.report("watches", text)
