"""HTTP clients of every kind get right answers: pages of other origins, Connect's, gRPC's and people's requests. One node and
one gateway, without privileges."""
import json
import os
import re
import stat

from lib import cluster as c
from lib import http, http2, local, scenario
from lib.gateways import DEPOSIT, JSON, another, balance, raw
from lib.process import wait_until

PAGE = "https://app.example"


def check_foreign_pages(address):
    """What a browser sends to another origin without asking is no call, and a page of another origin makes none."""
    body = b'{"account":"1","amount":"5"}'
    for kind in (None, "text/plain", "application/x-www-form-urlencoded", "multipart/form-data; boundary=x", "text/plain;application/json"):
        answer = http.request(address, DEPOSIT, "POST", body, {"content-type": kind} if kind else {})
        assert answer.status == 415 and answer.json()["code"] == "unknown", (kind, answer)
    for headers in ({"origin": PAGE}, {"origin": "null"}, {"sec-fetch-site": "cross-site"}, {"origin": "http://localhost:3000"},
                    {"origin": "http://rebound.example:5000", "host": "rebound.example:5000"}):
        answer = http.request(address, DEPOSIT, "POST", body, {**JSON, **headers})
        assert answer.status == 403 and "http-allowed-origins" in answer.json()["message"], (headers, answer)
        assert "access-control-allow-origin" not in answer.headers, answer.headers
    watch = http.request(address, "/v1/monitor", headers={
        "origin": PAGE, "upgrade": "websocket", "connection": "upgrade", "sec-websocket-version": "13",
        "sec-websocket-key": "AAAAAAAAAAAAAAAAAAAAAA=="})
    assert watch.status == 403, watch
    preflight = http.request(address, DEPOSIT, "OPTIONS", headers={"origin": PAGE, "access-control-request-method": "POST"})
    assert preflight.status == 403 and "access-control-allow-origin" not in preflight.headers, preflight
    assert balance(address, "1") == "0", "nothing of it was done"
    own = http.request(address, DEPOSIT, "POST", body, {**JSON, "origin": f"http://{address}"})
    assert own.status == 200, "a page of the gateway's own host"


def check_allowed_pages(cluster, address):
    gateway, second = another(cluster, address, 2, "--http-allowed-origins", f"http://localhost:3000,{PAGE}")
    gateway.start()
    wait_until(lambda: http.request(second, "/readyz").status == 200, 60, "it is ready", alive=[gateway])
    asked = "connect-protocol-version,connect-timeout-ms,content-type,idempotency-key"
    preflight = http.request(second, DEPOSIT, "OPTIONS", headers={
        "origin": PAGE, "access-control-request-method": "POST", "access-control-request-headers": asked})
    assert preflight.status == 204 and preflight.headers["access-control-allow-headers"] == asked, preflight.headers
    assert preflight.headers["access-control-allow-origin"] == PAGE and "POST" in preflight.headers["access-control-allow-methods"]
    answer = http.call(second, c.BANK, "Deposit", {"account": "2", "amount": "5"}, headers={"origin": PAGE, "sec-fetch-site": "cross-site"})
    assert answer.status == 200 and answer.headers["access-control-allow-origin"] == PAGE, answer.headers
    assert answer.headers["vary"] == "Origin" and "Maroon-Tx-Id" in answer.headers["access-control-expose-headers"], answer.headers
    refused = http.call(second, c.BANK, "Nonsense", {}, headers={"origin": PAGE})
    assert refused.status == 404 and refused.headers["access-control-allow-origin"] == PAGE, "errors can be read, too"
    other = http.call(second, c.BANK, "Deposit", {"account": "2", "amount": "5"}, headers={"origin": "https://evil.example"})
    assert other.status == 403 and "access-control-allow-origin" not in other.headers, other.headers
    assert gateway.stop() == 0
    gateway.command[-1] = "app.example"
    gateway.start()
    assert gateway.popen.wait(60) == 2 and "http-allowed-origins: app.example: an origin is" in gateway.tail(1), gateway.tail(1)


def check_port(cluster, address):
    """A port is one gateway's."""
    gateway, _ = another(cluster, address, 3)
    port = address.split(":")[1]
    gateway.environment["GATEWAY_PORT"] = port
    gateway.start()
    assert gateway.popen.wait(60) == 1, gateway.tail()
    assert f"address=127.0.0.1 port={port} " in gateway.tail(1) and "in use" in gateway.tail(1), gateway.tail(1)
    gateway.environment["GATEWAY_PORT"] = "0"
    gateway.start()
    free = wait_until(lambda: re.search(r" http=(127\.0\.0\.1:\d+) ", gateway.tail(3)), 60, "it says its port", alive=[gateway]).group(1)
    assert http.request(free, "/healthz").status == 200
    assert gateway.stop() == 0


def check_socket(cluster, address):
    """Programs of this machine call by a Unix socket, which is one gateway's as well."""
    path = str(cluster.others[1].workdir / "http.sock")
    gateway, _ = another(cluster, address, 4, "--http-socket", path)
    second, _ = another(cluster, address, 5, "--http-socket", path)

    def ready():
        return http.request(path, "/readyz").status == 200
    gateway.start()
    wait_until(ready, 60, "it answers there", alive=[gateway])
    assert stat.filemode(os.stat(path).st_mode) == "srw-rw----"
    assert http.call(path, c.BANK, "Deposit", {"account": "21", "amount": "5"}).json() == {"balance": "5"}
    second.start()
    assert second.popen.wait(60) == 1 and "another program listens" in second.tail(1), second.tail(1)
    gateway.kill()
    second.start()
    wait_until(ready, 60, "what a dead gateway left is no obstacle", alive=[second])
    assert balance(path, "21") == "5"
    assert second.stop() == 0 and not os.path.exists(path)
    with open(path, "w") as file:
        file.write("somebody's")
    second.start()
    assert second.popen.wait(60) == 1 and "no socket" in second.tail(1), second.tail(1)
    assert open(path).read() == "somebody's"


def check_services(address):
    """What can be called is told: as a list, and as a document that clients are generated from."""
    listed = http.request(address, "/v1/services").json()
    paths = {method["path"] for service in listed["services"] for method in service["methods"]}
    assert {DEPOSIT, "/echo.v1.Echo/Echo"} <= paths, paths
    document = http.request(address, listed["openapi"]).json()
    assert document["openapi"] == "3.1.0" and paths == {path for path in document["paths"] if "post" in document["paths"][path]}
    schemas = document["components"]["schemas"]
    for name in re.findall(r'"\$ref": "#/components/schemas/([^"]*)"', json.dumps(document)):
        assert name in schemas, name
    call = document["paths"][DEPOSIT]["post"]
    assert call["requestBody"]["content"]["application/json"]["schema"] == {"$ref": "#/components/schemas/bank.v1.DepositRequest"}
    assert schemas["bank.v1.DepositRequest"]["properties"]["amount"] == {"type": "string", "format": "uint64", "pattern": "^[0-9]+$"}
    answer = http.call(address, c.BANK, "Deposit", {"account": "22", "amount": "5"}).json()
    assert answer.keys() == schemas["bank.v1.DepositResponse"]["properties"].keys()


def check_other_protocols(address):
    for kind in ("application/grpc", "application/grpc+proto"):
        answer = http.request(address, DEPOSIT, "POST", b"\0\0\0\0\0", {"content-type": kind})
        assert answer.status == 415 and "Connect protocol over HTTP/1.1" in answer.json()["message"], answer
    answer = http.request(address, DEPOSIT, "POST", b"\0\0\0\0\0", {"content-type": "application/connect+json"})
    assert answer.status == 415 and "unary" in answer.json()["message"], answer


def check_connect(address):
    """Unary calls, as the Connect protocol's public specification has them."""
    get = http.request(address, "/bank.v1.Bank/Total?connect=v1&encoding=json&message=%7B%7D")
    assert get.status == 405 and get.headers["allow"] == "POST" and "without side effects" in get.json()["message"], get
    zipped = http.request(address, DEPOSIT, "POST", b"x", {**JSON, "content-encoding": "br"})
    assert zipped.json()["code"] == "unimplemented" and zipped.headers["accept-encoding"] == "gzip, identity", zipped.headers
    plain = http.request(address, DEPOSIT, "POST", b'{"account":"3","amount":"1"}', {
        **JSON, "content-encoding": "identity", "connect-protocol-version": "1", "connect-timeout-ms": "9999999999",
        "accept-encoding": "gzip"})
    assert plain.status == 200 and plain.headers["content-type"] == "application/json", plain.headers
    proto = {"content-type": "application/proto"}
    assert http.request(address, "/bank.v1.Bank/Total", "POST", b"", proto).status == 200, "a message of zeros has no bytes"
    refused = http.request(address, "/bank.v1.Bank/Withdraw", "POST", b"\x08\x03\x10\x09", proto)
    assert refused.status == 400 and refused.headers["content-type"] == "application/json", "errors are JSON always"
    assert refused.json()["code"] == "failed_precondition", refused


def check_requests_of_people(address):
    """What tools and people write, and RFC 9110 and 9112 allow."""
    body = '{"account":"4","amount":"1"}'
    head = f"Host: x\nContent-Length: {len(body)}\nConnection: close\n"
    for line, kind in ((f"POST http://{address}{DEPOSIT} HTTP/1.1", "application/json"),
                       (f"POST {DEPOSIT}/ HTTP/1.1", "Application/JSON"),
                       (f"POST /{DEPOSIT} HTTP/1.1", 'application/json; charset="utf-8"'),
                       ("POST /bank%2ev1.Bank/%44eposit HTTP/1.1", "application/json ;charset=UTF-8"),
                       (f"POST {DEPOSIT}?trace=1 HTTP/1.1", "application/json"),
                       (f"POST {DEPOSIT} HTTP/1.0", "application/json")):
        answer = raw(address, f"{line}\n{head}Content-Type: {kind}\n", body.encode())
        assert answer.startswith("HTTP/1.1 200 ") or answer.startswith("HTTP/1.0 200 "), (line, answer)
    chunked = "Host: x\nTransfer-Encoding: chunked\nConnection: close\nContent-Type: application/json\n"
    answer = raw(address, f"POST {DEPOSIT} HTTP/1.1\n{chunked}", b'a\r\n{"account"\r\n12\r\n:"4","amount":"1"}\r\n0\r\n\r\n')
    assert answer.startswith("HTTP/1.1 200 "), answer
    answer = raw(address, f"POST {DEPOSIT} HTTP/1.1\n{head}Content-Type: application/json\nExpect: 100-continue\n", body.encode())
    assert answer.startswith("HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 "), answer
    assert balance(address, "4") == "8", "each once"
    large = f"POST {DEPOSIT} HTTP/1.1\nHost: x\nContent-Type: application/json\nContent-Length: 99999999\nExpect: 100-continue\n"
    assert raw(address, large).startswith("HTTP/1.1 413 "), "who asks first need not send it"
    huge = large.replace("99999999\nExpect: 100-continue", "5000000000")
    assert raw(address, huge).startswith("HTTP/1.1 413 "), "the gateway waits for a body that it would never read"
    with http2.Connection(address) as connection:
        fields = http2.head("POST", DEPOSIT, ("content-type", "application/json"), ("content-length", "5000000000"))
        connection.send(http2.frame(http2.HEADERS, http2.END_HEADERS, 1, fields))
        assert b"resource_exhausted" in connection.body(1)

    for path in ("/healthz", "/readyz", "/metrics", "/v1/status", "/v1/tx/5", "/healthz/"):
        answer = http.request(address, path, "HEAD")
        assert answer.status == 200 and not answer.body, (path, answer)
    for path, method, allow in (("/healthz", "POST", "GET, HEAD"), ("/v1/tx/5", "DELETE", "GET, HEAD"), (DEPOSIT, "HEAD", "POST"),
                                (DEPOSIT, "PUT", "POST"), ("/v1/monitor", "POST", "GET")):
        answer = http.request(address, path, method)
        assert answer.status == 405 and answer.headers["allow"] == allow, (path, method, answer.headers)
    for path, allow in (("/healthz", "GET, HEAD"), (DEPOSIT, "POST")):
        answer = http.request(address, path, "OPTIONS")
        assert answer.status == 204 and answer.headers["allow"] == allow, answer.headers
    for path in ("/", "/nonsense", "/a/b", "/bank.v1.Bank/Nonsense", "/bank.v1.Bank/" + "x" * 4000):
        for method in ("GET", "POST", "PUT"):
            answer = http.request(address, path, method)
            assert answer.status == 404 and answer.json()["code"] == "unimplemented", (path[:40], method, answer)


def check_heads(address):
    """A request is executed and answered, or neither, however long its headers are; and its length is told once."""
    body = '{"account":"6","amount":"1"}'
    head = f"POST {DEPOSIT} HTTP/1.1\nHost: x\nConnection: close\nContent-Type: application/json\n"
    length = f"Content-Length: {len(body)}\n"
    answered = 0
    for cookie in [*range(7600, 8200, 40), *range(10400, 12400, 80)]:
        answer = raw(address, f"{head}{length}Cookie: {'c' * cookie}\n", body.encode())
        answered += answer.startswith("HTTP/1.1 200 ")
        assert answer[9:12] in ("200", "431", ""), answer
    assert 0 < answered == int(balance(address, "6")), answered
    for twice in (length + "Content-Length: 5\n", length + "Transfer-Encoding: chunked\n"):
        assert raw(address, head + twice, body.encode()).startswith("HTTP/1.1 400 "), twice
    assert answered == int(balance(address, "6"))


def check_keys(address):
    """Idempotency keys are bytes: quotes belong to them. Two that differ are none."""
    def deposit(*keys):
        head = "".join(f"Idempotency-Key: {key}\n" for key in keys)
        body = '{"account":"5","amount":"1"}'
        return raw(address, f"POST {DEPOSIT} HTTP/1.1\nHost: x\nConnection: close\nContent-Type: application/json\n"
                            f"Content-Length: {len(body)}\n{head}", body.encode())
    for keys in (('"a"',), ('"a"',), ("a",), ("a", "a")):
        assert deposit(*keys).startswith("HTTP/1.1 200 "), keys
    assert deposit("a", "b").startswith("HTTP/1.1 400 ")
    assert balance(address, "5") == "2", 'a and "a" are two keys'


def http_clients(cluster):
    address = local.start(cluster)
    check_foreign_pages(address)
    check_allowed_pages(cluster, address)
    check_port(cluster, address)
    check_socket(cluster, address)
    check_services(address)
    check_other_protocols(address)
    check_connect(address)
    check_requests_of_people(address)
    check_heads(address)
    check_keys(address)
    for process in cluster.others[:2]:
        assert process.stop() == 0, f"{process.name} ends cleanly on SIGTERM"


if __name__ == "__main__":
    scenario.main(http_clients, programs=(c.NODE, c.GATEWAY), root=False)
