"""Nothing that one HTTP client does stops others: idle connections, slow senders, a full gateway, a gateway that ends, results
that are fetched late. One node and one gateway, without privileges."""
import http.client
import json
import socket
import struct
import threading
import time

from lib import cluster as c
from lib import http as h
from lib import local, scenario
from lib.gateways import DEPOSIT, JSON, another, balance, connect
from lib.process import wait_until
from lib.websocket import WebSocket

MOST = 16


def check_idle_and_slow(gateway, address):
    """Clients that hold connections, and do nothing with them, make room."""
    begun = f"POST {DEPOSIT} HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nContent-Length: 99\r\n\r\n{{".encode()
    for sent in (b"GET /healthz HTTP/1.1\r\nHost: x\r\n\r\n", begun, begun[:20], b""):
        held = []
        for _ in range(8 * MOST):
            held.append(connect(address))
            held[-1].sendall(sent)
        assert h.request(address, "/healthz", timeout=60).status == 200, sent
        assert h.call(address, c.BANK, "Total", {}).status == 200, sent
        for connection in held:
            connection.close()
    metrics = h.metrics(address)
    assert metrics["maroon_http_connections_closed_total"] > 0
    assert metrics['maroon_limits_reached_total{limit="http-connections-max"}'] > 0
    told = [line for line in gateway.tail(1000).splitlines() if "limit_reached limit=http-connections-max" in line]
    assert len(told) == 1, told


def check_busy(node, address):
    """As many calls as there may be connections wait: others are told so at once, and health is still answered."""
    answers = []

    def ask():
        answers.append(h.call(address, c.BANK, "Deposit", {"account": "1", "amount": "1"}))
    threads = [threading.Thread(target=ask) for _ in range(MOST)]
    node.pause()
    try:
        for thread in threads:
            thread.start()
        wait_until(lambda: h.metrics(address)["maroon_transactions_submitted_total"] >= MOST + 4, 60, "all wait")
        more = h.call(address, c.BANK, "Deposit", {"account": "1", "amount": "1"})
        assert more.status == 503 and more.json()["code"] == "unavailable" and more.headers["retry-after"], more
        assert "http-connections-max" in more.json()["message"], more
        assert h.request(address, "/healthz").status == h.request(address, "/readyz").status == 200
    finally:
        node.resume()
    for thread in threads:
        thread.join()
    assert [answer.status for answer in answers] == [200] * MOST, answers
    assert balance(address, "1") == str(MOST)


def deposit(account):
    body = json.dumps({"account": account, "amount": "1"})
    return f"POST {DEPOSIT} HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode()


def check_last_bytes(gateway, address):
    """The end of a connection comes together with its last bytes. A whole request is answered, and the gateway ends each, too."""
    whole = deposit("33")
    gateway.pause()
    try:
        connections = {sent: connect(address) for sent in (whole, whole[:-3], whole[:20])}
        for sent, connection in connections.items():
            connection.sendall(sent)
            connection.shutdown(socket.SHUT_WR)
    finally:
        gateway.resume()
    for sent, connection in connections.items():
        with connection, connection.makefile("rb") as answer:
            assert (b"HTTP/1.1 200" in answer.read()) == (sent == whole), sent
    assert balance(address, "33") == "1"


def check_gone_while_waiting(node, gateway, address):
    """Clients break their connections right after a call, or a little later. Their results disturb no other call."""
    node.pause()
    try:
        for number in range(MOST - 1):
            with connect(address) as connection:
                connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                connection.sendall(deposit("34"))
                time.sleep(number / 2000)
        last = connect(address)
        last.sendall(deposit("35"))
        last.shutdown(socket.SHUT_WR)
    finally:
        node.resume()
    with last, last.makefile("rb") as answer:
        assert answer.read().endswith(b'{"balance":"1"}')
    wait_until(lambda: h.metrics(address)["maroon_outstanding_bodies"] == 0, 60, "each that was sent has its result", alive=[gateway])
    wait_until(lambda: h.metrics(address)["maroon_http_connections"] == 1, 60, "their connections are gone", alive=[gateway])


def check_watchers_leave(node, address):
    """Many watchers leave at the moment at which calls that have waited get their results."""
    calls = [http.client.HTTPConnection(address, timeout=60) for _ in range(8)]
    for _ in range(40):
        watchers = [WebSocket(address, "/v1/monitor") for _ in range(64)]
        node.pause()
        try:
            for call in calls:
                call.request("POST", DEPOSIT, '{"account":"36","amount":"1"}', JSON)
            time.sleep(0.02)  # longer than a request is held
            for watcher in watchers:
                watcher.socket.close()
        finally:
            node.resume()
        for call in calls:
            assert "balance" in json.load(call.getresponse())
        wait_until(lambda: h.metrics(address)["maroon_monitor_watchers"] == 0, 60, "they are gone")
    for call in calls:
        call.close()
    assert balance(address, "36") == str(40 * len(calls))


def check_late_results(node, gateway, address, other):
    """What was answered with an id alone (202, 504) has its result kept at its gateway, whatever else that does; a client may
    wait for the end, at any gateway."""
    soon = h.call(address, c.BANK, "Deposit", {"account": "3", "amount": "5"}, headers={"prefer": "respond-async"})
    node.pause()
    try:
        late = h.call(address, c.BANK, "Deposit", {"account": "4", "amount": "6"}, headers={"connect-timeout-ms": "200"})
        later = h.call(address, c.BANK, "Deposit", {"account": "5", "amount": "7"}, headers={"connect-timeout-ms": "200"})
        assert (soon.status, late.status, later.status) == (202, 504, 504)
        asked = []
        threads = [threading.Thread(target=lambda at=at: asked.append(h.request(at, later.headers["location"], timeout=60, headers={
            "prefer": "handling=strict, wait=50"}))) for at in (address, other)]
        for thread in threads:
            thread.start()
    finally:
        node.resume()
    for thread in threads:
        thread.join()
    assert [answer.json().get("result") for answer in asked] == [{"balance": "7"}] * 2, asked
    c.Load(address, {"count": 20000, "connections": 8}).wait()
    for answer, balance_then in ((soon, "5"), (late, "6")):
        told = h.request(address, answer.headers["location"]).json()
        assert told["state"] == "executed" and told["result"] == {"balance": balance_then}, told
    never = h.request(address, "/v1/tx/987654321", headers={"prefer": "wait=1"})
    assert never.json()["state"] == "unknown", "its time is over"

    for _ in range(600):  # 64 KiB hold fewer
        last = h.call(address, c.BANK, "Deposit", {"account": "6", "amount": "1"}, headers={"prefer": "respond-async"})
    assert h.request(address, last.headers["location"], headers={"prefer": "wait=50"}).json()["result"] == {"balance": "600"}
    metrics = h.metrics(address)
    assert metrics["maroon_http_results_bytes"] <= 65536 and metrics['maroon_limits_reached_total{limit="http-results-bytes"}'] > 0, metrics
    assert "limit_reached limit=http-results-bytes" in gateway.tail()


def check_end(node, gateway, address):
    """A gateway that is asked to end answers what it took: with results that still come, else with the id that goes on."""
    for comes in (True, False):
        connections = [http.client.HTTPConnection(address, timeout=60) for _ in range(4)]
        before = int(balance(address, "2"))
        node.pause()
        try:
            for connection in connections:
                connection.request("POST", DEPOSIT, '{"account":"2","amount":"1"}', JSON)
            wait_until(lambda: h.metrics(address)["maroon_outstanding_bodies"] == 4, 60, "they were sent")
            gateway.signal(15)
            wait_until(lambda: refused(address), 60, "no new connection is taken")
            if comes:
                node.resume()
            answers = [connection.getresponse() for connection in connections]
        finally:
            node.resume()
        for answer in answers:
            assert answer.status == (200 if comes else 503) and answer.getheader("connection").lower() == "close", answer.getheaders()
            assert answer.getheader("maroon-tx-id") and (comes or "goes on" in json.loads(answer.read())["message"])
        assert gateway.popen.wait(60) == 0, gateway.tail()
        gateway.start()
        wait_until(lambda: h.request(address, "/readyz").status == 200, 60, "it is ready again", alive=[gateway])
        wait_until(lambda: int(balance(address, "2")) == before + 4, 60, "what was told to go on did")


def refused(address):
    try:
        connect(address).close()
        return False
    except ConnectionRefusedError:
        return True


def http_limits(cluster):
    first = local.start(cluster)
    node = cluster.others[0]
    gateway, address = another(cluster, first, 2, f"--http-connections-max={MOST}", "--http-results-bytes=65536")
    gateway.start()
    wait_until(lambda: h.request(address, "/readyz").status == 200, 60, "it is ready", alive=[gateway])
    check_idle_and_slow(gateway, address)
    check_busy(node, address)
    check_last_bytes(gateway, address)
    check_gone_while_waiting(node, gateway, address)
    check_watchers_leave(node, first)
    check_late_results(node, gateway, address, first)
    check_end(node, gateway, address)
    began = time.monotonic()
    assert gateway.stop() == 0 and time.monotonic() - began < 60


if __name__ == "__main__":
    scenario.main(http_limits, programs=(c.NODE, c.GATEWAY, c.LOAD), root=False)
