"""A client that disconnects while its request waits frees its slot, at the gateway and at the admin port. A client that only shuts down
its sending side still gets its response."""
import contextlib
import json
import os
import select
import socket
import struct

from lib import cluster as c
from lib import http, payloads, scenario
from lib.gateways import DEPOSIT, another, balance, connect
from lib.process import wait_until

MOST = 8
HOUR_MS = 3600 * 1000
SERVICE = "sizes.v1.Sizes"
INTERIM = b"HTTP/1.1 100 Continue\r\n\r\n"


def call(path, message, version="1.1"):
    body = json.dumps(message)
    return (f"POST {path} HTTP/{version}\r\nHost: x\r\nContent-Type: application/json\r\nConnect-Timeout-Ms: {HOUR_MS}\r\n"
            f"Content-Length: {len(body)}\r\n\r\n{body}").encode()


def get(path):
    return f"GET {path} HTTP/1.1\r\nHost: localhost\r\nPrefer: wait=60\r\n\r\n".encode()


SLEEP = call(f"/{SERVICE}/Sleep", {"delayUs": HOUR_MS * 1000})


def send(address, request):
    connection = socket.socket(socket.AF_UNIX) if address.startswith("/") else connect(address)
    if address.startswith("/"):
        connection.connect(address)
    connection.sendall(request)
    return connection


@contextlib.contextmanager
def paused(node):
    node.pause()
    try:
        yield
    finally:
        node.resume()


def reset(connection):
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    connection.close()


def read_all(connection):
    with connection, connection.makefile("rb") as answer:
        return answer.read()


def fill(address, requests, target=None):
    """Takes every slot. Returns the connections. The probe needs a slot too, so the gateway may refuse a connection, or close one whose
    request it has not read yet. Such a connection is replaced."""
    def open_one(number):
        return send(target or address, requests[number % len(requests)])

    def full():
        for dropped in select.select(connections, [], [], 0)[0]:
            number = connections.index(dropped)
            connections[number] = open_one(number)
            dropped.close()
        refused = b"http-connections-max" in http.call(address, c.BANK, "Total", {"x": 1}).body
        return refused and not select.select(connections, [], [], 0)[0]
    connections = [open_one(number) for number in range(MOST)]
    wait_until(full, 60, "the gateway is full")
    return connections


def wait_until_gone(address):
    """The requests would wait for at least 60 s."""
    wait_until(lambda: http.metrics(address)["maroon_http_connections"] == 1, 45, "only this connection is left")


def check_each_wait(node, address, path):
    begun = http.call(address, SERVICE, "Sleep", {"delayUs": HOUR_MS * 1000}, headers={"prefer": "respond-async"})
    waits = [SLEEP, get(begun.headers["location"]), get("/v1/tx/987654321")]
    for target, close in ((address, socket.socket.close), (address, reset), (path, socket.socket.close)):
        for connection in fill(address, waits, target):
            close(connection)
        wait_until_gone(address)
    assert http.request(address, begun.headers["location"]).json()["state"] == "waiting", "the call continues"
    with paused(node):
        for connection in fill(address, [call(DEPOSIT, {"account": "1", "amount": "1"}), call(f"/{SERVICE}/Make", {"length": 1})]):
            connection.close()
        wait_until_gone(address)
    wait_until(lambda: balance(address, "1") == str(MOST // 2), 60, "the transactions that were sent are executed")


def check_half_closed(node, address):
    with paused(node):
        old, new = (send(address, call(DEPOSIT, {"account": version, "amount": "7"}, f"1.{version}")) for version in "01")
        for connection in (old, new):
            connection.shutdown(socket.SHUT_WR)
        assert new.recv(len(INTERIM), socket.MSG_WAITALL) == INTERIM
    for connection in (old, new):
        answer = read_all(connection)
        assert answer.startswith(b"HTTP/1.1 200") and b'{"balance":' in answer, answer


def check_half_closed_make_room(address):
    """They keep nobody out. One that has to go learns the id of its call."""
    connections = fill(address, [SLEEP])
    for connection in connections:
        connection.shutdown(socket.SHUT_WR)
    wait_until(lambda: http.call(address, c.BANK, "Total", {}).status == 200, 45, "others are served")
    others = fill(address, [SLEEP])
    for answer in map(read_all, connections):
        assert b"HTTP/1.1 504" in answer and b"Location: /v1/tx/" in answer, answer
    for connection in others:
        connection.close()


def check_admin_port(node, admin):
    def descriptors():
        return len(os.listdir(f"/proc/{node.popen.pid}/fd"))
    before = descriptors()
    connections = [send(admin, get("/v1/epochs?from=999999999&wait_ms=25000")) for _ in range(100)]
    connections.append(send(admin, b"POST /v1/applications/upload HTTP/1.1\r\nHost: localhost\r\nContent-Length: 99\r\n\r\nx"))
    wait_until(lambda: descriptors() > before + 90, 60, "they wait")
    for connection in connections:
        connection.close()
    wait_until(lambda: descriptors() < before + 10, 20, "they are closed before their 25 s are over")
    for number in range(60):
        reset(send(admin, get(("/v1/snapshot?newer_than=999999999", "/v1/tasks", "/v1/snapshot")[number % 3])))
    waiting = send(admin, get("/v1/epochs?from=999999999&wait_ms=4000"))
    waiting.shutdown(socket.SHUT_WR)
    assert b"HTTP/1.1 200" in read_all(waiting)
    assert http.request(admin, "/v1/tasks", timeout=60).status == 200


def gone_clients(cluster):
    first, admin = payloads.start(cluster)
    node = cluster.others[0]
    path = str(node.workdir / "http.sock")
    gateway, address = another(cluster, first, 2, f"--http-connections-max={MOST}", f"--http-socket={path}")
    gateway.start()
    wait_until(lambda: http.request(address, "/readyz").status == 200, 60, "it is ready", alive=[gateway])
    check_each_wait(node, address, path)
    check_half_closed(node, address)
    check_half_closed_make_room(address)
    check_admin_port(node, admin)
    assert gateway.stop() == 0 and node.stop() == 0


if __name__ == "__main__":
    scenario.main(gone_clients, programs=(c.NODE, c.GATEWAY, c.CTL), root=False)
