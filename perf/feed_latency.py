"""Profile `feed`: the time from an epoch's proposal to the arrival of its commit record at a client of the change feed, under load."""
import argparse
import multiprocessing
import re
import socket
import time
from typing import Any

import bench
from reader_cost import cpu_ns
from lib import cluster as c
from lib.reader import Reader
from lib.solo import Solo
from lib.local import free_port

TARGET_MS = 250
CONNECTIONS, ACCOUNTS = 200, 100000
SERVICE = "books.v1.Books"
PROTO = """message Account {
  option (maroon.table) = {key: "id"};
  uint64 id = 1;
  int64 cents = 2;
}
service Books { rpc Move(Account) returns (Account); }
"""
SOURCE = """enum mrn_code books_move(const struct books_account *request, struct books_account *response) {
    for (int i = 0; i < 2; i++) {
        books_account_get(request->id + i, response);
        response->cents += i ? 1 : -1;
        books_account_save(response);
    }
    return MRN_CODE_OK;
}
"""
RECORD = re.compile(rb'^\{"op":"(?:put"|commit".*"timeUs":"(\d+)"\}$)', re.M)


def receive(connection: socket.socket) -> None:
    response = b""
    while not response.endswith(b"}"):
        part = connection.recv(4096)
        if not part:
            raise SystemExit("the gateway closed a connection")
        response += part.rstrip()
    if not response.startswith(b"HTTP/1.1 200"):
        raise SystemExit(f"a call failed: {response!r}")


def send_calls(address: str, count: int, rate: int) -> None:
    """Sends `rate` calls a second, for as long as the responses keep up."""
    host, port = address.split(":")
    connections = [socket.create_connection((host, int(port))) for _ in range(CONNECTIONS)]
    start = time.monotonic()
    for number in range(count + CONNECTIONS):
        connection = connections[number % CONNECTIONS]
        if number >= CONNECTIONS:
            receive(connection)
        if (early := start + number / rate - time.monotonic()) > 0.001:
            time.sleep(early)
        body = f'{{"id":"{number * 7919 % ACCOUNTS}"}}'
        if number < count:
            connection.sendall(f"POST /{SERVICE}/Move HTTP/1.1\r\nhost: {address}\r\ncontent-type: application/json\r\n"
                               f"content-length: {len(body)}\r\n\r\n{body}".encode())


def latencies_ms(stream: Any, sender: multiprocessing.Process, row_count: int) -> list[float]:
    """One value for each changed row."""
    found: list[float] = []
    rest, rows = b"", 0
    while len(found) < row_count:
        part = stream.read1(1 << 20)
        now_us = time.time_ns() / 1000
        if not part or sender.exitcode:
            raise SystemExit(f"the run ended after {len(found)} of {row_count} changes")
        lines, _, rest = (rest + part).rpartition(b"\n")
        for time_us in RECORD.findall(lines):
            if time_us:
                found += [(now_us - int(time_us)) / 1000] * rows
            rows = 0 if time_us else rows + 1
    return sorted(found)


def feed(options: argparse.Namespace) -> None:
    rate = 10000
    count = int(rate * (options.seconds or (1 if options.quick else 20)))
    with c.Cluster() as cluster:
        solo = Solo(cluster, free_port(), "--address", "127.0.0.1")
        solo.ctl("app", "deploy", solo.write("books", PROTO, SOURCE), "--yes")
        solo.call(SERVICE, "Move", {})
        reader = Reader(cluster, solo)
        reader.wait_current()
        sender = multiprocessing.Process(target=send_calls, args=(solo.address, count, rate), daemon=True)
        with reader.open("/v1/changes") as stream:
            start, before_ns = time.monotonic(), cpu_ns(reader.process.pid)[0]
            sender.start()
            found = latencies_ms(stream, sender, 2 * count)
            seconds, spent_ns = time.monotonic() - start, cpu_ns(reader.process.pid)[0] - before_ns
        sender.join()
        stored_bytes = reader.metric("maroon_feed_stored_bytes")
    p99 = found[len(found) * 99 // 100]
    verdict = "not measured, because the load was too low" if count / seconds < 0.9 * rate else "met" if p99 <= TARGET_MS else "missed"
    text = "\n".join(["| calls/s | p50 | p99 | max | target for p99 | reader CPU per call | stored per call |", "|---" * 7 + "|",
                      f"| {count / seconds:,.0f} | {found[len(found) // 2]:.1f} ms | {p99:.1f} ms | {found[-1]:.1f} ms | "
                      f"{TARGET_MS} ms: {verdict} | {spent_ns / count / 1000:.1f} us | {stored_bytes / count:.0f} bytes |", "",
                      f"One node on disk, one gateway and one reader; {count:,} calls that each change two rows. The time starts at "
                      "the epoch's logical time, so it includes the commit."])
    bench.report("feed", text)
