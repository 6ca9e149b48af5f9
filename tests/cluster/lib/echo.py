"""Requests for the built-in application echo."""
import hashlib

from . import cluster as c
from . import http
from .payloads import as_proto

BODY = 4096


def payload(size):
    return b"".join(hashlib.sha256(b"%d" % block).digest() for block in range(size // 32 + 1))[:size]


def echo(cluster, gateway, size=BODY):
    request = as_proto(payload(size))
    answer = http.request(cluster.gateway_addresses[gateway], f"/{c.ECHO}/Echo", "POST", request, {"content-type": "application/proto"},
                          timeout=60)
    assert answer.status == 200 and answer.body == request, (gateway, answer.status, answer.body[:200])
