"""No HTTP/2 client can exhaust a gateway: stream limits, resets, floods, and clients that do not read. A gateway that stops never
makes a client repeat a call that was submitted."""
import contextlib
import json
import os
import socket
import struct
import subprocess
import urllib.parse

from lib import cluster as c
from lib import clients, gateways, http, http2, payloads, scenario
from lib.gateways import DEPOSIT, another, balance
from lib.process import wait_until

CONNECTIONS = 8
BUFFER_MIB = 1
STREAMS = 256
LARGE = payloads.SIZES + "Make?encoding=json&message=" + urllib.parse.quote('{"length":262000}')  # 350 KB of JSON
LARGE_COUNT = 24  # more than the socket buffers hold


def deposit(stream, account):
    return http2.post(stream, DEPOSIT, b'{"account":"%d","amount":"1"}' % account)


def stream_ids(count, first=1):
    return range(first, first + 2 * count, 2)


class Gateway:
    def __init__(self, cluster, base, step, *flags):
        self.process, self.address = another(cluster, base, step, *flags)
        self.start()

    def start(self):
        self.process.start()
        wait_until(lambda: http.request(self.address, "/readyz").status == 200, 120, "it is ready", alive=[self.process])

    def metric(self, name):
        return http.metrics(self.address)["maroon_" + name]

    def wait(self, name, condition):
        wait_until(lambda: condition(self.metric(name)), 120, name, alive=[self.process])

    @contextlib.contextmanager
    def bounded(self, most_mib):
        """Checks the peak of its resident memory, unless AddressSanitizer keeps what was freed."""
        def read_mib(field):
            with open(f"/proc/{self.process.pid}/status") as status:
                return next(int(line.split()[1]) for line in status if line.startswith(field)) >> 10
        before = read_mib("VmHWM")
        yield
        with open(self.process.command[0], "rb") as program:
            assert b"__asan_init" in program.read() or read_mib("VmHWM") - before < most_mib, read_mib("VmHWM") - before


@contextlib.contextmanager
def paused(process):
    process.pause()
    try:
        yield
    finally:
        process.resume()


def check_reset_streams_count(node, gateway):
    """A client that resets its streams cannot have more calls waiting than one that does not."""
    with http2.Connection(gateway.address) as connection:
        with paused(node):
            connection.send(b"".join(deposit(stream, 1) for stream in stream_ids(STREAMS)))
            wait_until(lambda: gateway.metric("outstanding_bodies") + gateway.metric("waiting_requests") == STREAMS, 120, "all wait")
            sent = int(gateway.metric("outstanding_bodies"))
            with paused(gateway.process):  # so that it reads all of this at once
                connection.send(b"".join(map(http2.reset, stream_ids(STREAMS))) + deposit(1001, 2))
            refusal = connection.until(http2.RST_STREAM)
            assert (refusal.stream, http2.number(refusal.payload)) == (1001, http2.REFUSED_STREAM), refusal
            streams = iter(stream_ids(10000, 1003))

            def has_room():
                connection.send(http2.get(stream := next(streams), "/healthz"))
                return next(found for found in connection.frames() if found.stream == stream).kind == http2.HEADERS
            wait_until(has_room, 20, "the abandoned calls stop waiting, before request-timeout-ms")
            gateway.wait("waiting_requests", lambda count: count == 0)
    wait_until(lambda: balance(gateway.address, "1") == str(sent), 120, "the calls that were sent execute")
    assert balance(gateway.address, "2") == "0"


def check_gone_while_waiting(gateway):
    """Waits outlive their connection for a moment, and other threads resume them."""
    for linger in (0, 1):
        with http2.Connection(gateway.address) as connection:
            connection.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", linger, 0))
            connection.send(b"".join(http2.get(stream, "/v1/tx/987654321" if stream % 4 == 1 else "/no.Such/Method", ("prefer", "wait=60"))
                                     for stream in stream_ids(40)) + http2.get(99, "/healthz"))
            assert connection.body(99) == b"ok\n"
    gateway.wait('http_protocol_connections{protocol="http2"}', lambda count: count == 0)


def check_goaway_of_a_flood(gateway):
    """After too many resets, the gateway sends a GOAWAY. Calls above its last stream id must not execute."""
    with http2.Connection(gateway.address) as connection:
        with paused(gateway.process):
            connection.send(deposit(1, 3) + http2.reset(1) * 1500 + deposit(3, 4) + http2.frame(http2.GOAWAY, payload=bytes(8)))
        last = min([http2.number(found.payload) for found in connection.frames() if found.kind == http2.GOAWAY], default=3)
    assert balance(gateway.address, "4") == ("1" if last >= 3 else "0"), last


def check_cancellations(gateway):
    """A client may cancel any number of served requests. A flood of other resets gets a GOAWAY, and open streams still finish."""
    with http2.Connection(gateway.address, window=0) as connection:  # so that each response stays open
        for first in range(1, 6000, 200):
            connection.send(b"".join(http2.get(stream, "/healthz") for stream in stream_ids(100, first)))
            for _ in range(100):
                assert next(found for found in connection.frames() if found.kind in (http2.HEADERS, http2.GOAWAY)).kind == http2.HEADERS
            connection.send(b"".join(map(http2.reset, stream_ids(100, first))))
        connection.send(http2.get(6001, "/healthz"))
        connection.until(http2.HEADERS)
        connection.send(b"".join(http2.get(stream, "/healthz") + http2.reset(stream) for stream in stream_ids(5000, 6003)))
        assert http2.number(connection.until(http2.GOAWAY).payload[4:]) == 0
        connection.send(http2.frame(http2.WINDOW_UPDATE, 0, 6001, struct.pack(">I", 100)))
        assert connection.body(6001) == b"ok\n"


def check_floods(gateway):
    """The client never reads. Each flood ends when the gateway closes the connection or stops reading, or after 4 MiB."""
    opened = http2.frame(http2.HEADERS, 0, 1, http2.head("POST", DEPOSIT))
    filler = b"\0" + http2.literal("x") + http2.literal("y" * 1000)
    floods = {
        "resets": b"".join(http2.get(stream, "/v1/tx/1") + http2.reset(stream) for stream in stream_ids(20000)),
        "streams": b"".join(http2.get(stream, "/v1/openapi.json") for stream in stream_ids(20000)),
        "pings": http2.frame(http2.PING, payload=bytes(8)) * 250000,
        "settings": http2.frame(http2.SETTINGS) * 450000,
        "continuations": opened + http2.frame(http2.CONTINUATION, 0, 1, filler) * 4000,
        "empty data": opened + http2.frame(http2.CONTINUATION, http2.END_HEADERS, 1) + http2.frame(http2.DATA, 0, 1) * 450000,
        "priorities": b"".join(http2.frame(http2.PRIORITY, 0, stream, bytes(5)) for stream in stream_ids(100000)),
        "noise": os.urandom(100000),
    }
    with gateway.bounded(32):
        for name, data in floods.items():
            with http2.Connection(gateway.address) as connection:
                connection.socket.settimeout(1)
                with contextlib.suppress(OSError):
                    connection.send(data)
                assert http.request(gateway.address, "/healthz", timeout=120).status == 200, name
    assert gateway.metric('http_transport_errors_total{reason="protocol_error"}') > 0


def check_header_expansion(gateway):
    """16 KB of HPACK that decode to 48 MB end the connection."""
    block = http2.head("GET", "/healthz") + b"\x40" + http2.literal("x") + http2.literal("y" * 4000) + b"\xbe" * 12000
    with http2.Connection(gateway.address) as connection:
        connection.send(http2.frame(http2.HEADERS, http2.END_HEADERS | http2.END_STREAM, 1, block))
        assert not any(found.kind == http2.HEADERS for found in connection.frames())


def check_unread_socket(gateway):
    """A client that does not read its socket is not read from, and continues where it was once it reads."""
    ignored = http2.frame(0xf0, payload=bytes(16000))
    with http2.Connection(gateway.address, window=1 << 20) as connection:
        connection.send(b"".join(http2.get(stream, LARGE) for stream in stream_ids(LARGE_COUNT)))
        gateway.wait("http_buffer_bytes", lambda used: used > 1 << 20)
        connection.socket.settimeout(1)
        with contextlib.suppress(TimeoutError):
            for _ in range(16384):
                connection.send(ignored)
            raise AssertionError("the gateway has read 256 MB")
        connection.socket.settimeout(120)
        ends = (found for found in connection.frames() if found.kind == http2.DATA and found.flags & http2.END_STREAM)
        assert len({next(ends).stream for _ in range(LARGE_COUNT)}) == LARGE_COUNT


def check_slow_readers(gateway):
    """Clients ask for about 200 MB, and never open their windows."""
    with gateway.bounded(48), contextlib.ExitStack() as stack:
        for _ in range(80):
            connection = stack.enter_context(http2.Connection(gateway.address, window=0))
            connection.send(b"".join(http2.get(stream, "/metrics") for stream in stream_ids(STREAMS)))
        assert http2.number(connection.until(http2.RST_STREAM).payload) == http2.INTERNAL_ERROR
        assert http.call(gateway.address, c.BANK, "Total", {}).status == 200
    host, port = gateway.address.split(":")
    with contextlib.ExitStack() as stack:
        gateway.wait("http_buffer_bytes", lambda used: used == 0)
        before = gateway.metric('limits_reached_total{limit="http-buffer-bytes"}')
        for _ in range(5):
            reader = stack.enter_context(socket.socket())
            reader.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
            reader.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 536)  # keeps the gateway's socket buffer small
            reader.connect((host, int(port)))
            reader.sendall(f"GET {LARGE} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
        gateway.wait('limits_reached_total{limit="http-buffer-bytes"}', lambda count: count > before)
        gateway.wait("http_buffer_bytes", lambda used: used <= BUFFER_MIB << 20)


def check_slow_senders(gateway):
    """Stalled uploads give way, and bodies at the documented limits work although they exceed http-buffer-bytes."""
    headers = http2.head("POST", payloads.ECHO, ("content-type", "application/json"))
    with http2.Connection(gateway.address) as connection:
        for stream in stream_ids(STREAMS):
            connection.send(http2.frame(http2.HEADERS, http2.END_HEADERS, stream, headers))
            connection.send(http2.frame(http2.DATA, 0, stream, b"{}".ljust(16000)))
        connection.send(http2.frame(http2.PING, payload=bytes(8)))
        connection.until(http2.PING)
        assert 0 < gateway.metric("http_buffer_bytes") <= BUFFER_MIB << 20
        assert http.call(gateway.address, c.BANK, "Total", {}).status == 200
        body = payloads.as_json(payloads.DATA[:payloads.LIMIT_BYTES - 4]).ljust(16 << 20)
        wait_until(lambda: payloads.post(gateway.address, payloads.ECHO, body, gateways.JSON).status == 200, 120, "there is room", 1)
        connection.send(http2.frame(http2.DATA, http2.END_STREAM, 1))
        assert b"http-buffer-bytes" in connection.body(1)
    gateway.wait("http_buffer_bytes", lambda used: used == 0)


def check_connection_limit(node, gateway):
    """Idle and silent connections make room; those with a waiting call stay, and further calls get 503."""
    host, port = gateway.address.split(":")
    with contextlib.ExitStack() as stack:
        first = stack.enter_context(http2.Connection(gateway.address))
        first.until(http2.SETTINGS)
        for _ in range(60):
            stack.enter_context(http2.Connection(gateway.address))
            stack.enter_context(socket.create_connection((host, int(port))))
        assert http.request(gateway.address, "/healthz", timeout=120).status == 200
        assert http2.number(first.until(http2.GOAWAY).payload) == 0
    with contextlib.ExitStack() as stack:
        with paused(node):
            busy = [stack.enter_context(http2.Connection(gateway.address)) for _ in range(CONNECTIONS)]
            for connection in busy:
                connection.send(deposit(1, 5) + deposit(3, 5))
            gateway.wait("outstanding_bodies", lambda count: count == 2 * CONNECTIONS)
            with http2.Connection(gateway.address) as more:
                more.send(deposit(1, 5))
                assert b"http-connections-max" in more.body(1)
        assert all(b"balance" in connection.body(3) for connection in busy)


def check_two_goaways(gateway):
    """A call that crosses the first GOAWAY is answered. One that follows the second is not executed."""
    with http2.Connection(gateway.address) as connection:
        connection.send(http2.frame(http2.HEADERS, http2.END_HEADERS, 1, http2.head("GET", "/healthz")) + deposit(5, 6))
        connection.body(5)
        gateway.process.signal(15)
        assert http2.number(connection.until(http2.GOAWAY).payload) == 2 ** 31 - 1
        connection.send(deposit(7, 7) + http2.frame(http2.PING, http2.ACK, payload=bytes(8)))
        last = http2.number(connection.until(http2.GOAWAY).payload)  # 5 if this test was slow
        connection.send(deposit(9, 8) + http2.frame(http2.DATA, http2.END_STREAM, 1))
        answered = {found.stream for found in connection.frames() if found.kind == http2.DATA}
    assert gateway.process.popen.wait(120) == 0
    assert last in (5, 7) and 1 in answered and 9 not in answered, (last, answered)
    gateway.start()
    assert (balance(gateway.address, "7"), balance(gateway.address, "8")) == ("1" if last == 7 else "0", "0")


def check_stop_under_retries(cluster, node, base, gateway):
    scripts = clients.prepare(cluster.workdir)

    def total():
        return int(http.call(base, c.BANK, "Total", {}).json()["total"])

    for first_account, stalls in ((1000000, False), (2000000, True)):
        before = total()
        with subprocess.Popen(["node", scripts / "retrying_load.mjs", f"{gateway.address},{base}", str(first_account)],
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE) as load:
            gateway.wait("transactions_submitted_total", lambda count: count > 300)
            with paused(node) if stalls else contextlib.nullcontext():
                if stalls:
                    gateway.wait("outstanding_bodies", lambda count: count > 0)
                assert gateway.process.stop() == 0
            counts = json.loads(load.communicate(timeout=120)[0])
        print(counts, flush=True)
        unknown = counts.pop("UNKNOWN with id", 0)
        assert list(counts) == ["balance 1"] and (unknown or not stalls), counts
        assert 0 <= total() - before - counts["balance 1"] <= unknown
        if not stalls:
            gateway.start()


def http2_limits(cluster):
    base, _ = payloads.start(cluster)
    node = cluster.others[0]
    gateway = Gateway(cluster, base, 2, f"--http-buffer-bytes={BUFFER_MIB}M")
    few = Gateway(cluster, base, 3, f"--http-connections-max={CONNECTIONS}")
    check_reset_streams_count(node, gateway)
    check_gone_while_waiting(gateway)
    check_goaway_of_a_flood(gateway)
    check_cancellations(gateway)
    check_floods(gateway)
    check_header_expansion(gateway)
    check_slow_senders(gateway)
    check_slow_readers(gateway)
    check_unread_socket(few)
    check_connection_limit(node, few)
    assert few.process.stop() == 0, few.process.tail()
    check_two_goaways(gateway)
    check_stop_under_retries(cluster, node, base, gateway)


if __name__ == "__main__":
    clients.download()
    scenario.main(http2_limits, programs=(c.NODE, c.GATEWAY, c.CTL), root=False)
