"""Responses of up to max-transaction-bytes are served as reads and to watches: also in bursts, under loss and reordering, and while
a node dies."""
import base64
import concurrent.futures
import contextlib
import socket

from lib import cluster as c
from lib import details, http, scenario, sse
from lib.payloads import varint
from lib.process import wait_until
from lib.reads import is_read

SERVICE = "large.v1.Large"
MIB = 1 << 20
PATTERN = bytes(range(251)) * (MIB // 251 + 2)
PIECE, WINDOW = 1168, 64 * 1168
HEAD = 4  # protobuf's bytes before the payload


def call(cluster, method, message):
    return http.call(cluster.gateway_addresses[0], SERVICE, method, message, 120)


def make(cluster, length, headers=None, shift=0):
    answer = http.request(cluster.gateway_addresses[0], f"/{SERVICE}/Make", "POST", b"\x08" + varint(length),
                          {"content-type": "application/proto", **(headers or {})}, 120).expect(200)
    assert answer.body == b"\x0a" + varint(length) + PATTERN[shift:shift + length], length
    return answer


def wait_for_reads(cluster, length):
    wait_until(lambda: is_read(make(cluster, length)), 120, f"a response of {length} bytes is a read")


def sizes(cluster):
    for total in (65536, 65537, WINDOW - 1, WINDOW, WINDOW + 1, WINDOW + PIECE, 2 * WINDOW + 1, MIB):
        wait_for_reads(cluster, total - HEAD)
    assert not is_read(make(cluster, MIB - HEAD, {"maroon-read": "latest"}))
    too_large = details.call(cluster, SERVICE, "Make", {"length": MIB + 8192})
    assert too_large.status == 422 and "the response is too large" in too_large.json()["message"], too_large


def burst(cluster, count, meanwhile=lambda: None):
    """A busy machine makes some reads time out."""
    with concurrent.futures.ThreadPoolExecutor(count) as pool:
        futures = [pool.submit(make, cluster, MIB - HEAD - i) for i in range(count)]
        concurrent.futures.wait(futures, return_when=concurrent.futures.FIRST_COMPLETED)
        meanwhile()
        reads = sum(is_read(future.result()) for future in futures)
    print(f"{reads} of {count} were reads", flush=True)
    assert reads >= count * 3 // 4


def watch(cluster, length=MIB // 2):
    return sse.Stream(f"http://{cluster.gateway_addresses[0]}/{SERVICE}/Make", {"length": length})


def follow(cluster):
    with watch(cluster) as stream:
        for shift in (0, 1, 2, 0):
            call(cluster, "Shift", {"shift": shift}).expect(200)
            assert base64.b64decode(stream.next()["payload"]) == PATTERN[shift:shift + MIB // 2]


def stalled_watches(cluster):
    """Their pending responses fill the gateway's budget, which is free again when they are gone."""
    host, port = cluster.gateway_addresses[0].split(":")
    shifts = iter(range(1, 1000))

    def status_after_change():
        call(cluster, "Shift", {"shift": next(shifts)}).expect(200)
        with watch(cluster, MIB) as stream:
            assert stream.status == 200 or "64 MiB" in stream.error()[2]
            return stream.status

    with contextlib.ExitStack() as stack:
        for i in range(70):
            client = stack.enter_context(socket.socket())
            client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
            client.connect((host, int(port)))
            body = f'{{"length": {MIB - 1 - i}}}'
            client.sendall(f"POST /{SERVICE}/Make HTTP/1.1\r\nHost: {host}\r\nAccept: text/event-stream\r\n"
                           f"Content-Type: application/json\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
        wait_until(lambda: status_after_change() == 503, 120, "a further large watch is refused")
    wait_until(lambda: status_after_change() == 200, 120, "large watches work again")
    call(cluster, "Shift", {"shift": 0}).expect(200)


def run(cluster):
    module = cluster.build_application(c.ROOT / "tests/cluster/apps/large")
    cluster.start(etcd=1, node_keys=c.CALM)
    cluster.deploy(module)
    wait_for_reads(cluster, 1)
    burst(cluster, 64)  # before the gateway knows the size
    sizes(cluster)
    stalled_watches(cluster)
    cluster.network.lose(5)
    cluster.network.reorder(5)
    burst(cluster, 24)
    follow(cluster)
    cluster.network.lose(0)
    cluster.network.reorder(0)
    burst(cluster, 24, cluster.nodes[(cluster.leader() + 1) % 3].kill)


scenario.application(run)
