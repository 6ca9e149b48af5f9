"""HTTP/1.1 framing through a real gateway: pipelining, requests in pieces, and malformed requests. Without privileges."""
import http.client
import io
import json
import socket
import threading

from lib import cluster as c
from lib import local, scenario

START = b"POST /bank.v1.Bank/Deposit HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\n"
BODY = b'{"account":"1","amount":"1"}'
LENGTH = b"Content-Length: 28\r\n"
CHUNKED = b"Transfer-Encoding: chunked\r\n"
DEPOSIT = START + LENGTH + b"\r\n" + BODY
VALID = [
    DEPOSIT,
    b"\r\n" + DEPOSIT,
    DEPOSIT.replace(b"\r\n", b"\n"),
    DEPOSIT.replace(b"Type: ", b"Type:\r\n\t"),
    DEPOSIT.replace(LENGTH, b"content-length:028 \r\n" + LENGTH),
    DEPOSIT.replace(b"HTTP/1.1", b"HTTP/1.0\r\nConnection: x, Keep-Alive"),
    DEPOSIT.replace(b"Host: x", b"Expect: 100-continue"),
    START + CHUNKED + b"\r\n2;name=value\r\n" + BODY[:2] + b"\r\n01A\r\n" + BODY[2:] + b"\r\n0\r\nTrailer: x\r\n\r\n",
]
MALFORMED = [
    (400, b"nonsense\r\n\r\n"),
    (400, DEPOSIT.replace(b"HTTP/1.1", b"HTTP/1.x")),
    (505, DEPOSIT.replace(b"HTTP/1.1", b"HTTP/3.0")),
    *((400, DEPOSIT.replace(b"Host: x", line)) for line in (b"Host : x", b" Host: x", b"Host", b":path: /", b"Host: x\ry", b"Host: \0")),
    *((400, DEPOSIT.replace(b"28", number)) for number in (b"", b"+28", b"0x1c", b"28, 28", b"2 8", str(2 ** 64 + 28).encode())),
    *((400, START + headers + b"\r\n1c\r\n" + BODY + b"\r\n0\r\n\r\n") for headers in (
        CHUNKED + LENGTH, LENGTH + CHUNKED, 2 * CHUNKED, CHUNKED.replace(b"chunked", b"gzip, chunked"))),
    *((400, START + CHUNKED + b"\r\n" + size + BODY + b"\r\n0\r\n\r\n") for size in (
        b"1c\n", b"1c;a\nb\r\n", b"1b\r\n", b"0x1c\r\n", b"\r\n", b"1000000000000001c\r\n")),
    (431, START + CHUNKED + b"\r\n1c\r\n" + BODY + b"\r\n0\r\n" + b"a: b\r\n" * 5000 + b"\r\n"),
    (431, START + b"a: " + b"b" * 100000),
]


class Responses(io.BytesIO):
    """Lets Python's HTTP client parse consecutive responses."""

    def makefile(self, mode):
        return self

    def close(self):
        pass

    def __iter__(self):
        while self.tell() < len(self.getbuffer()):
            response = http.client.HTTPResponse(self)
            response.begin()
            yield response.status, json.loads(response.read())


def exchange(address, pieces):
    """Sends the pieces and a FIN, and returns all responses."""
    def send():
        for piece in pieces:
            connection.sendall(piece)
        connection.shutdown(socket.SHUT_WR)

    with socket.create_connection(tuple(address.split(":")), timeout=120) as connection:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        sender = threading.Thread(target=send)
        sender.start()
        received = b"".join(iter(lambda: connection.recv(65536), b""))
        sender.join()
    return list(Responses(received))


def http1_framing(cluster):
    address = local.start(cluster)
    balance = 0

    def check_deposits(pieces, count):
        nonlocal balance
        responses = exchange(address, pieces)
        assert responses == [(200, {"balance": str(balance + 1 + i)}) for i in range(count)], responses[-3:]
        balance += count

    check_deposits([b"".join(VALID) * 100], 100 * len(VALID))
    check_deposits([bytes([byte]) for byte in b"".join(VALID)], len(VALID))
    check_deposits([DEPOSIT + DEPOSIT[:-1]], 1)
    for last in (DEPOSIT.replace(b"Host: x", b"Connection: close"), DEPOSIT.replace(b"HTTP/1.1", b"HTTP/1.0")):
        check_deposits([last + DEPOSIT], 1)
    for status, request in MALFORMED:
        responses = exchange(address, [request + DEPOSIT])
        assert [found for found, _ in responses] == [status] and responses[0][1]["message"], (request[:200], responses)
    check_deposits([DEPOSIT], 1)  # no malformed request has executed, nor anything behind one


if __name__ == "__main__":
    scenario.main(http1_framing, programs=(c.NODE, c.GATEWAY), root=False)
