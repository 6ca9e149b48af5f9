"""The application apps/sizes, and payloads of any size for it and for echo."""
import base64
import json
import random

from . import cluster as c
from . import apps, http, local, maroonctl

SIZES = "/sizes.v1.Sizes/"
ECHO = "/echo.v1.Echo/Echo"
LIMIT_BYTES = 1 << 20  # max-transaction-bytes
DATA = random.Random(1).randbytes(LIMIT_BYTES + 8)


def start(cluster):
    """One node and one gateway, with sizes.wasm deployed. Returns the addresses of the gateway and of the node's admin port."""
    module = cluster.build_application(apps.SOURCES / "sizes")
    address = local.start(cluster, ["--idempotency-bytes=1G"])
    admin = f"127.0.0.1:{int(address.split(':')[1]) + 1}"
    maroonctl.deploy(module, admin=admin)
    c.wait_listed(address, "sizes")
    return address, admin


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def as_proto(payload):
    return b"\n" + varint(len(payload)) + payload if payload else b""


def as_json(payload):
    return json.dumps({"payload": base64.b64encode(payload).decode()}).encode()


def post(address, path, body, headers):
    return http.request(address, path, "POST", body, headers, timeout=120)
