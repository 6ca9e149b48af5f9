"""Requests and responses of every size arrive whole, and those past a limit are refused with its name: as JSON and protobuf, as
transactions and reads, with idempotency keys, and fetched by id. --all tries every size near many more boundaries."""
import argparse
import base64
import contextlib
import json
import os
import socket
import subprocess
import urllib.parse
import uuid

from lib import cluster as c
from lib import http, scenario
from lib.gateways import JSON, raw
from lib.payloads import DATA, ECHO, LIMIT_BYTES, SIZES, as_json, as_proto, post, start, varint
from lib.process import wait_until

PROTO = {"content-type": "application/proto"}
BLOB_BYTES = 262000  # max_bytes in sizes.proto
READ_BYTES = 1184  # of a request that one node answers
PART_BYTES = 61440  # a longer response of a durable call is read in parts
PATTERN = bytes(range(251)) * (BLOB_BYTES // 251 + 1)


def holds(message, payload):
    return base64.b64decode(message["payload"]) == payload


def lengths(most, every):
    """Payload lengths whose messages end at or near a power of two, or the end of a packet."""
    near = range(-5, 2) if every else (-4, -3, 0)
    found = {0, most - 1, most} | {(1 << power) + step for power in range(21) for step in near}
    found |= set(range(1080, 1260, 1 if every else 12)) | set(range(READ_BYTES - 5, READ_BYTES + 1))
    for parts in (2, 3) if every else ():
        found |= set(range(1130 * parts, 1220 * parts))
    return sorted(length for length in found if 0 <= length <= most)


def status_of(address, path, headers):
    """Posts an empty message. The gateway may refuse the head, and close the connection, before the body is sent."""
    with contextlib.closing(http.connect(address, 120)) as connection:
        connection.connect()
        with contextlib.suppress(ConnectionError):
            connection.request("POST", path, "{}", {**JSON, **headers})
        return connection.getresponse().status


def check_call(address, path, bodies, payload):
    """bodies: the request as JSON and as protobuf. Every way to make the call returns `payload`."""
    label = (path, len(payload))

    def as_both(headers):
        answers = [post(address, path, body, {**kind, **headers}) for body, kind in zip(bodies, (JSON, PROTO))]
        assert [answer.status for answer in answers] == [200, 200], (label, headers, answers)
        assert holds(answers[0].json(), payload) and answers[1].body == as_proto(payload), (label, headers)
        return answers

    def fetch(location):
        state = http.request(address, location, headers={"prefer": "wait=60"}, timeout=120).json()
        assert state.get("state") == "executed" and holds(state["result"], payload), (label, location, str(state)[:200])

    plain = as_both({})
    if "maroon-tx-id" in plain[1].headers:
        fetch("/v1/tx/" + plain[1].headers["maroon-tx-id"])
    as_both({"idempotency-key": str(uuid.uuid4())})  # the second is a replay
    accepted = post(address, path, bodies[1], {**PROTO, "prefer": "respond-async"})
    assert accepted.status == 202, (label, accepted)
    fetch(accepted.headers["location"])
    return plain[1]


def check_sweep(address, every):
    for length in lengths(LIMIT_BYTES - 4, every):
        check_call(address, ECHO, (as_json(DATA[:length]), as_proto(DATA[:length])), DATA[:length])
    for length in lengths(BLOB_BYTES, every):
        bodies = as_json(DATA[:length]), as_proto(DATA[:length])
        check_call(address, SIZES + "Copy", bodies, DATA[:length])
        read = check_call(address, SIZES + "Peek", bodies, DATA[:length])
        assert "maroon-tx-id" in read.headers or len(bodies[1]) <= READ_BYTES, length
        bodies = json.dumps({"length": length}), b"\x08" + varint(length)
        check_call(address, SIZES + "Make", bodies, PATTERN[:length])
    for length in (*lengths(PART_BYTES - 4, every), PART_BYTES - 3, BLOB_BYTES):
        check_call(address, SIZES + "MakeLater", (json.dumps({"length": length}), b"\x08" + varint(length)), PATTERN[:length])


def check_past_the_limits(address):
    for length in (LIMIT_BYTES - 3, LIMIT_BYTES, LIMIT_BYTES + 1):
        for body, kind in ((as_json(DATA[:length]), JSON), (as_proto(DATA[:length]), PROTO)):
            for path, key in ((ECHO, {}), (ECHO, {"idempotency-key": "k"}), (SIZES + "Peek", {})):
                answer = post(address, path, body, {**kind, **key})
                assert answer.status == 413 and f"max-transaction-bytes is {LIMIT_BYTES}" in answer.json()["message"], (length, answer)
                assert "maroon-tx-id" not in answer.headers
    for method in ("Copy", "Peek"):
        answer = post(address, SIZES + method, as_proto(DATA[:BLOB_BYTES + 1]), PROTO)
        assert answer.status == 400 and str(BLOB_BYTES) in answer.json()["message"], answer


def check_curl(cluster, address):
    """curl asks before it sends a large body (Expect), and can send one in chunks."""
    for length in (0, 1200, 65536, LIMIT_BYTES - 4, LIMIT_BYTES - 3):
        for encode, kind in ((as_json, JSON), (as_proto, PROTO)):
            (cluster.workdir / "body").write_bytes(encode(DATA[:length]))
            for header in ("expect: 100-continue", "transfer-encoding: chunked"):
                output = subprocess.run(["curl", "-sS", "-w", "%{http_code}", "-H", f"content-type: {kind['content-type']}", "-H", header,
                                         "--data-binary", f"@{cluster.workdir / 'body'}", f"http://{address}{ECHO}"],
                                        check=True, capture_output=True).stdout
                body, status = output[:-3], output[-3:]
                assert status == (b"200" if length <= LIMIT_BYTES - 4 else b"413"), (length, header, output[-200:])
                assert status != b"200" or (holds(json.loads(body), DATA[:length]) if kind is JSON else body == as_proto(DATA[:length]))


def check_long_json(address):
    """The limit applies to the payload, however the client spells it."""
    payload = DATA[:LIMIT_BYTES - 4]
    text = base64.b64encode(payload).decode()
    for body in ('{"payload":"%s"}' % text.replace("/", "\\/").replace("+", "\\u002B"),
                 '{"payload":"%s"}' % text.translate({code: f"\\u{code:04x}" for code in range(128)}),
                 '{%s"payload":"%s"}' % ("\n    " * 400000, text)):
        answer = post(address, ECHO, body, JSON)
        assert answer.status == 200 and holds(answer.json(), payload), (len(body), answer)
    most = http.request(address, "/v1/openapi.json").json()["info"]["x-max-json-bytes"]
    assert post(address, ECHO, b"{}".ljust(most), JSON).status == 200
    answer = post(address, ECHO, b"{}".ljust(most + 1), JSON)
    assert answer.status == 413 and str(most) in answer.json()["message"], answer
    answer = post(address, ECHO, b'{"payload":[' + b"{}," * LIMIT_BYTES + b"{}]}", JSON)
    assert answer.status == 413, ("more values than a transaction has bytes are not parsed", answer)


def check_json_memory(gateway, address):
    """Long JSON bodies share one budget, which doesn't affect ordinary requests."""
    def resident_mib():
        with open(f"/proc/{gateway.popen.pid}/statm") as statm:
            return int(statm.read().split()[1]) * os.sysconf("SC_PAGE_SIZE") >> 20
    host, port = address.split(":")
    body = b"{}".ljust(15 << 20)
    before = resident_mib()
    senders = [socket.create_connection((host, int(port)), timeout=120) for _ in range(32)]
    for sender in senders:
        sender.sendall(f"POST {ECHO} HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\n"
                       f"Content-Length: {len(body) + 1}\r\n\r\n".encode())
        sender.sendall(body)
    assert resident_mib() - before < 320, "480 MiB were sent"
    assert post(address, ECHO, as_json(DATA[:LIMIT_BYTES - 4]), JSON).status == 200
    with senders.pop() as last:
        last.sendall(b" ")
        head = last.recv(4096)
        assert head.startswith(b"HTTP/1.1 503") and b"Retry-After" in head, head
    for sender in senders:
        sender.close()
    wait_until(lambda: post(address, ECHO, body[:8 << 20], JSON).status == 200, 60, "the budget is free again")


def check_heads(address):
    """The limits on keys, headers, paths and queries. No request is executed and then left without a response."""
    for length, status in ((1, 200), (255, 200), (256, 400)):
        assert post(address, ECHO, "{}", {**JSON, "idempotency-key": "k" * length}).status == status, length
    for length in list(range(9000, 13000, 100)) + [16384, *range(22800, 24800, 50), 65536]:
        status = status_of(address, ECHO, {"x-filler": "x" * length})
        assert status in ((200,) if length <= 10000 else (200, 431) if length < 11000 else (431,)), length
    for count, status in ((140, 200), (180, 431)):
        assert status_of(address, ECHO, {f"x-{number}": "1" for number in range(count)}) == status, count
    for length in (127, 128, 129, 255, 256, 257, 10000):
        for path in ("/" + "x" * length + "/Echo", "/echo.v1.Echo/" + "x" * length):
            # The status is 503 while the node is slow to say which services it has.
            assert wait_until(lambda: {status_of(address, path, {})} - {503}, 60, "the path is looked up") == {404}, length
    assert status_of(address, "/" + "x" * 11000, {}) == 431
    for length in (0, 1, READ_BYTES - 3, READ_BYTES - 2, 7400, 8300):
        query = {"encoding": "proto", "base64": "1", "message": base64.urlsafe_b64encode(as_proto(DATA[:length]))}
        answer = http.request(address, f"{SIZES}Peek?{urllib.parse.urlencode(query)}", timeout=60)
        assert (answer.status, answer.body) == (200, as_proto(DATA[:length])) if length <= 7400 else answer.status == 431, (length, answer)


def check_head_of_a_read(address):
    path = SIZES + "Make?encoding=json&message=" + urllib.parse.quote('{"length":9}')
    get, head = (http.request(address, path, method, timeout=60) for method in ("GET", "HEAD"))
    assert head.status == 200 and all(head.headers[name] == get.headers[name] for name in ("etag", "content-length", "content-type")), head
    assert raw(address, f"HEAD {path} HTTP/1.1\nHost: localhost\nConnection: close\n").endswith("\r\n\r\n"), "it has no body"
    assert http.request(address, path, "HEAD", headers={"if-none-match": get.headers["etag"]}).status == 304
    assert http.request(address, path, "PUT").headers["allow"] == "GET, HEAD, POST"
    assert http.request(address, SIZES + "Copy?encoding=json&message={}", "HEAD").status == 405


def check_text_is_utf8(address):
    for text in (b"\xff", b"a\xc3", b"\xc0\x80", b"\xed\xa0\x80", b"\xf4\x90\x80\x80"):
        answer = post(address, SIZES + "Say", as_proto(b"fine") + as_proto(text), PROTO)
        assert answer.status == 400 and "words" in answer.json()["message"] and "UTF-8" in answer.json()["message"], answer
        assert "maroon-tx-id" not in answer.headers, "the gateway refuses it"
    assert post(address, SIZES + "Say", as_proto("é€😀".encode()), PROTO).body == as_proto("é€😀".encode())


def check_openapi(address):
    document = http.request(address, "/v1/openapi.json").json()
    assert document["servers"] == [{"url": f"http://{address}"}] and document["info"]["x-max-transaction-bytes"] == LIMIT_BYTES
    for headers, url in (({"host": "api.example", "x-forwarded-proto": "https"}, "https://api.example"), ({"host": "a/<b>"}, "/")):
        assert http.request(address, "/v1/openapi.json", headers=headers).json()["servers"] == [{"url": url}]
    schemas = document["components"]["schemas"]
    assert schemas["sizes.v1.Words"]["properties"]["words"] == {
        "type": "array", "maxItems": 4, "items": {"type": "string", "maxLength": 16, "x-max-bytes": 16}}
    assert schemas["sizes.v1.Blob"]["properties"]["payload"]["maxLength"] == len(base64.b64encode(DATA[:BLOB_BYTES]))
    call = document["paths"][ECHO]["post"]
    assert "Prefer" in [parameter["name"] for parameter in call["parameters"]]
    accepted = post(address, ECHO, "{}", {**JSON, "prefer": "respond-async"})
    assert all(name.lower() in accepted.headers for name in call["responses"]["202"]["headers"])
    assert accepted.json().keys() == set(schemas["maroon.TransactionState"]["required"])
    parameters = document["paths"]["/v1/tx/{id}"]["get"]["parameters"]
    assert [parameter["name"] for parameter in parameters] == ["id", "owner", "partition", "Prefer"]


def http_sizes(cluster):
    parser = argparse.ArgumentParser()
    parser.add_argument("--all", action="store_true")
    address, _ = start(cluster)
    check_openapi(address)
    check_text_is_utf8(address)
    check_head_of_a_read(address)
    check_heads(address)
    check_past_the_limits(address)
    check_long_json(address)
    check_json_memory(cluster.others[1], address)
    check_curl(cluster, address)
    check_sweep(address, parser.parse_args().all)


if __name__ == "__main__":
    scenario.main(http_sizes, programs=(c.NODE, c.GATEWAY, c.CTL), root=False)
