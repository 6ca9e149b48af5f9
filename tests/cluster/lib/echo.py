"""Requests for the built-in application echo."""
import hashlib

from . import cluster as c
from . import http

BODY = 4096


def payload(size):
    return b"".join(hashlib.sha256(b"%d" % block).digest() for block in range(size // 32 + 1))[:size]


def varint(number):
    out = bytearray()
    while number >= 128:
        out.append(number & 127 | 128)
        number >>= 7
    return bytes(out + bytes([number]))


def message(data):
    """echo.v1.Echo's request and answer in protobuf: field 1, bytes."""
    return b"\x0a" + varint(len(data)) + data


def echo(cluster, gateway, size=BODY):
    request = message(payload(size))
    answer = http.request(cluster.gateway_addresses[gateway], f"/{c.ECHO}/Echo", "POST", request, {"content-type": "application/proto"},
                          timeout=60)
    assert answer.status == 200 and answer.body == request, (gateway, answer.status, answer.body[:200])
