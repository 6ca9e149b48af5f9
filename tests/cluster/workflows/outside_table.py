"""The outcome table of docs/reference/external-calls.md through real processes. A scripted service gives each kind of response to a
call and to a compensation: as the first response, after a broken connection, and after the gateway was killed during the first attempt.

    outside_table.py
    outside_table.py --rest [--all]    the service has protocol = rest; --all adds the rows that Connect has too"""
import collections
import contextlib
import email.utils
import gzip
import json
import re
import socket
import socketserver
import struct
import subprocess
import sys
import threading
import time
import urllib.parse

from lib import apps, http, scenario
from lib.courier import COURIER, Site

REST = "--rest" in sys.argv
PROTOCOL = "protocol = rest\n" if REST else ""
ATTEMPTS = 2
JSON = {"Content-Type": "application/json"}


def reply(status, body=b"", headers=None):
    head = "".join(f"{name}: {value}\r\n" for name, value in {**(headers or {}), "Content-Length": len(body)}.items())
    return f"HTTP/1.1 {status} Status\r\n{head}\r\n".encode() + body


def coded(status, code, headers=None):
    return reply(status, json.dumps({"code": code, "message": "scripted"}).encode(), {**JSON, **(headers or {})})


class Last(bytes):
    """The service closes the connection after these bytes."""


DONE = reply(200, b'{"text":"done"}', JSON)
DROP, RESET, HANG = Last(), "reset", "hang"

# name: (the service's response, its class, the error code or the text that the method gets)
ROWS = {
    "timeout": (HANG, "unknown", None),
    "closed": (DROP, "unknown", None),
    "reset": (RESET, "unknown", None),
    "cut headers": (Last(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\nContent-Ty"), "unknown", None),
    "cut error headers": (Last(b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n"), "unknown", None),
    "cut body": (Last(DONE[:-3]), "unknown", None),
    "cut chunks": (Last(b"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n"),
                   "unknown", None),
    "cut by close": (Last(b'HTTP/1.0 200 OK\r\nContent-Type: application/json\r\n\r\n{"text":'), "unknown", None),
    "stored error": (coded(503, "unavailable", {"Maroon-Outcome": "refused"}), "refused", "unavailable"),
    "declared error": (reply(423), "refused", "already_exists"),
    "declared ok": (reply(410, b"gone"), "success", ""),
    "coded 500": (coded(500, "data_loss"), "unknown", None),
    "coded 400": (coded(400, "internal"), "unknown", None),
    "201": (reply(201, b'{"text":"made","id":7}', JSON), "success", "made"),
    "204": (b"HTTP/1.1 204 No Content\r\n\r\n", "success", ""),
    "ended by close": (Last(b'HTTP/1.0 200 OK\r\nContent-Type: application/json\r\n\r\n{"text":"whole"}'), "success", "whole"),
    "too long": (reply(200, b"{" + b" " * (16 << 20) + b"}", JSON), "unusable", None),
    "out of bounds": (reply(200, b'{"text":"%s"}' % (b"x" * 21), JSON), "unusable", None),
    "undecodable": (reply(200, b'{"text":[]}', JSON), "unusable", None),
    "wrong type": (reply(200, b"<p>ok", {"Content-Type": "text/html"}), "unusable", None),
    "compressed": (reply(200, gzip.compress(b"{}"), {**JSON, "Content-Encoding": "gzip"}), "unusable", None),
    "408": (reply(408), "not started", "unavailable"),
    "429": (coded(429, "resource_exhausted"), "not started", "unavailable"),
    "503 later": (reply(503, headers={"Retry-After": 0}), "not started", "unavailable"),
    "503 in flight": (coded(503, "unavailable", {"Retry-After": 0, "Maroon-Tx-Id": 7}), "unknown", None),
    "declined": (coded(400, "failed_precondition"), "refused", "failed_precondition"),
    "not found": (coded(404, "not_found"), "refused", "not_found"),
    "not executed": (coded(400, "invalid_argument", {"Maroon-Outcome": "none"}), "turned away", "invalid_argument"),
    "307": (reply(307, headers={"Location": "/elsewhere"}), "turned away", "unknown"),
    "401": (reply(401), "turned away", "unauthenticated"),
    "404": (reply(404, b"<p>no"), "turned away", "unimplemented"),
    "409": (reply(409), "turned away", "unknown"),
    "409 later": (reply(409, headers={"Retry-After": 0}), "unknown", None),
    "303": (reply(303, headers={"Location": "/receipt"}), "unknown", None),
    "504": (reply(504), "unknown", None),
}

PROBLEM = {"Content-Type": "application/problem+json"}
REST_ROWS = {
    **{row: ROWS[row] for row in ("closed", "declared error", "declared ok", "201", "204", "out of bounds", "429", "401", "409 later")},
    "hal": (reply(200, b'{"text":12.50,"next":null}', {"Content-Type": "application/hal+json"}), "success", "12.50"),
    "array": (reply(200, b"[]", JSON), "unusable", None),
    "400": (coded(400, "canceled"), "turned away", "invalid_argument"),
    "400 replayed": (coded(400, "canceled", {"Idempotent-Replayed": "true"}), "refused", "invalid_argument"),
    "402": (reply(402, b'{"error":{"message":"declined"}}', JSON), "refused", "failed_precondition"),
    "422": (reply(422, b'{"title":"no"}', PROBLEM), "turned away", "invalid_argument"),
    "400 page": (reply(400, b"<p>no", {"Content-Type": "text/html"}), "turned away", "invalid_argument"),
    "404": (coded(404, "not_found"), "turned away", "not_found"),
    "409": (reply(409, b'{"detail":"key in use"}', PROBLEM), "turned away", "aborted"),
    "307": (ROWS["307"][0], "turned away", "failed_precondition"),
    "500": (coded(500, "failed_precondition"), "unknown", None),
}
CONNECT_ONLY = ("coded 400", "declined", "not found")
if REST:
    ROWS = {**{row: cell for row, cell in ROWS.items() if "--all" in sys.argv and row not in CONNECT_ONLY}, **REST_ROWS}

# The routes that --rest adds to courier.proto. Remote/Read is a read because it is a GET, and Keyless/Do is a PUT.
ROUTES = {
    "Remote": {"Do": 'post: "/do" body: "*"', "Hurry": 'patch: "/hurry" body: "*"', "Age": 'post: "/age"', "Read": 'get: "/read"'},
    "Flaky": {"Do": 'delete: "/do"'},
    "Keyless": {"Do": 'put: "/do" body: "*"'},
}


def add_routes(proto):
    for service, routes in ROUTES.items():
        methods = "".join(f"  rpc {method}(Job) returns (Receipt) {{ option (google.api.http) = {{{route}}}; }}\n"
                          for method, route in routes.items())
        proto = re.sub(rf"(service {service} {{\n.*\n)(  rpc.*\n)+", lambda match: match[1] + methods, proto)
    proto = proto.replace("rpc Call(Job) returns (Report) {", 'rpc Call(Job) returns (Report) { option (google.api.http).post = "/call";')
    return proto.replace("import ", 'import "google/api/annotations.proto";\nimport ', 1)


Request = collections.namedtuple("Request", "key reused time line")


class Service(socketserver.ThreadingTCPServer):
    """Answers each job from its script. Requests past the end of the script, and those under a second key, succeed."""
    daemon_threads = allow_reuse_address = True
    request_queue_size = 256

    def __init__(self, scripts, requests, port=0):
        super().__init__(("127.0.0.1", port), Connection)
        self.scripts, self.requests, self.port = scripts, requests, self.server_address[1]
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def stop(self):
        self.shutdown()
        self.server_close()


class Connection(socketserver.StreamRequestHandler):
    def handle(self):
        reused = False
        try:
            while (line := self.rfile.readline().decode()) and self.respond(line, reused):
                reused = True
        except ConnectionError:
            pass

    def respond(self, line, reused):
        headers = dict(header.decode().rstrip().lower().split(": ", 1) for header in iter(self.rfile.readline, b"\r\n"))
        body = self.rfile.read(int(headers.get("content-length", 0)))
        name = (json.loads(body) if body else dict(urllib.parse.parse_qsl(line.split()[1].partition("?")[2]))).get("name")
        requests, script = self.server.requests[name], self.server.scripts[name]
        requests.append(Request(headers.get("idempotency-key"), reused, time.time(), line))
        step = script[len(requests) - 1] if len(requests) <= len(script) and requests[-1].key == requests[0].key else DONE
        step = step() if callable(step) else step
        if step is HANG:
            self.rfile.read()
        elif step is RESET:
            self.request.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            self.rfile.close()
            self.request.close()
        else:
            self.wfile.write(step)
        return type(step) is bytes


class Test:
    def __init__(self, cluster):
        self.scripts, self.requests = {}, collections.defaultdict(list)
        self.service, self.flaky = Service(self.scripts, self.requests), Service(self.scripts, self.requests)
        self.site = Site(cluster, self.file(), edit_proto=add_routes if REST else None)

    def file(self, remote="", age="retry-for-s = 2", protocol=PROTOCOL):
        return (f"[courier.v1.Remote]\nurl = http://127.0.0.1:{self.service.port}\nat-once = 100\nattempts = {ATTEMPTS}\npause-ms = 10\n"
                f"timeout-ms = 300000\nwait-for-s = 0\n{protocol}{remote}\n[courier.v1.Remote/Do]\nstatus = 410 ok, 423 already_exists\n"
                f"[courier.v1.Remote/Hurry]\ntimeout-ms = 500\n[courier.v1.Remote/Age]\npause-max-ms = 200\n{age}\n")

    def begin(self, name, script, method="Call", route="DO"):
        self.scripts[name] = script
        return self.site.begin(method, {"name": name, "route": f"ROUTE_{route}"})

    def outcome(self, call):
        """The text of the response, or the error code."""
        result = self.site.result(call)
        return result.get("code") or result["result"]["text"]

    def release(self, call):
        with contextlib.suppress(subprocess.CalledProcessError):  # it may have ended meanwhile
            self.site.ctl("task", "retry", call)

    def keys(self, name):
        return [request.key for request in self.requests[name]]


class Cell:
    """One row of the table, for a call or a compensation. `first` is a failed attempt that puts the call in doubt."""

    def __init__(self, test, row, method, first=None):
        response, self.kind, self.gets = ROWS[row]
        self.test, self.row, self.method, self.before = test, row, method, [] if first is None else [first]
        self.name = f"{row}/{method}/{ {None: 'fresh', DROP: 'in doubt', HANG: 'killed'}[first]}"
        self.script = self.before + [response] * (ATTEMPTS + 1)
        self.call = test.begin(self.name, self.script, method, "HURRY" if response is HANG else "DO")

    def check(self):
        """For every class but `unusable`."""
        keeps_key = (self.method, self.kind) == ("Compensate", "not started")
        if self.kind in ("success", "refused"):
            gets, count = self.gets, len(self.before) + 1
        elif self.kind == "unknown" or self.before or keeps_key:
            gets, count = "done", len(self.script) + 1
        else:
            gets, count = self.gets, ATTEMPTS if self.kind == "not started" else 1
        outcome, keys = self.test.outcome(self.call), self.test.keys(self.name)
        assert outcome == (gets if self.method == "Call" else "aborted"), (self.name, outcome)
        # On a busy machine, the short timeout may also cut off a response that was on its way.
        assert keys.count(keys[0]) == count or (self.row == "timeout" and len(keys) > count), (self.name, count, keys)
        repeated = self.method == "Compensate" and self.kind != "success" and gets != "done"
        assert len(set(keys)) == 1 + repeated, (self.name, keys)


def table(test):
    """Returns the cells that are held."""
    site, methods = test.site, ("Call", "Compensate")
    cells = [Cell(test, row, method, HANG) for row in ROWS for method in methods]
    site.wait(lambda: all(test.requests[cell.name] for cell in cells), "the first attempts arrive")
    site.gateway.kill()
    site.gateway.start()
    site.wait_ready()
    cells = [Cell(test, row, method, first) for row in ROWS for method in methods for first in (None, DROP)] + cells
    for cell in cells:
        if cell.kind != "unusable":
            cell.check()
    assert any(test.requests[cell.name][0].reused for cell in cells if cell.before == [DROP]), "libcurl had a chance to resend"
    return [cell for cell in cells if cell.kind == "unusable"]


def unusable_responses(test, cells):
    """They are held, and stay unsent. `on-unusable` releases them, but not a call whose outcome nobody knows."""
    site = test.site
    expired = test.begin("expired", [DROP] * 1000, route="AGE")
    for cell in cells:
        site.wait_held(cell.call)
    assert "retry-for-s" in site.wait_held(expired)
    sent = len(test.keys("expired"))
    for cell in cells:
        assert len(test.keys(cell.name)) == len(cell.before) + 1, (cell.name, test.keys(cell.name))
    assert len(test.keys("expired")) == sent
    for setting, text, some in (("retry", "done", cells[:4]), ("empty", "", cells[4:])):
        site.configure(test.file(f"on-unusable = {setting}"))
        for cell in some:
            test.release(cell.call)
        for cell in some:
            assert test.outcome(cell.call) == (text if cell.method == "Call" else "aborted"), cell.name
            assert len(set(test.keys(cell.name))) == 1, cell.name
    count = site.held_count()
    site.ctl("task", "retry", expired)
    site.wait(lambda: site.held_count() > count, "the expired call is held again")
    assert len(test.keys("expired")) == sent + 1, "a retry makes exactly one attempt"
    test.scripts["expired"] = [reply(404)] * 1000  # the service is gone
    site.configure(test.file(age="retry-for-s = 100000\nstatus = 404 unimplemented"))
    test.release(expired)
    assert test.outcome(expired) == "unimplemented" and len(set(test.keys("expired"))) == 1
    site.configure(test.file())


def reads(test):
    """A read is never in doubt or held."""
    cases = {"closed": "unavailable", "coded 500": "data_loss", "out of bounds": "resource_exhausted", "undecodable": "internal"}
    if REST:
        cases = {"closed": "unavailable", "500": "unavailable", "out of bounds": "resource_exhausted", "array": "internal"}
    for row, code in cases.items():
        assert test.outcome(test.begin(f"read {row}", [ROWS[row][0]] * 9, route="READ")) == code, row
        assert len(test.keys(f"read {row}")) == ATTEMPTS, row
    assert test.outcome(test.begin("read 401", [DROP, reply(401)], route="READ")) == "unauthenticated"


def no_connection(test):
    site, port = test.site, test.flaky.port
    site.configure(test.file() + f"[courier.v1.Flaky]\nurl = http://127.0.0.1:{port}\nattempts = {ATTEMPTS}\npause-ms = 10\n"
                   f"wait-for-s = 0\n{PROTOCOL}")
    crash = threading.Event()
    doubtful = [test.begin(f"crash/{method}", [lambda: crash.wait() and DROP], method, "FLAKY") for method in ("Call", "Compensate")]
    site.wait(lambda: test.keys("crash/Call") and test.keys("crash/Compensate"), "the first attempts arrive")
    test.flaky.stop()
    unknown = 'maroon_outside_calls_total{outcome="unknown"}'
    count = http.metrics(site.address)[unknown]
    crash.set()
    compensation = test.begin("down/Compensate", [], "Compensate", "FLAKY")
    assert test.outcome(test.begin("down/Call", [], route="FLAKY")) == "unavailable"
    site.wait(lambda: http.metrics(site.address)[unknown] >= count + 2, "the calls in doubt use up their attempts")
    test.flaky = Service(test.scripts, test.requests, port)
    assert [test.outcome(call) for call in doubtful + [compensation]] == ["done", "aborted", "aborted"]
    assert [len(set(test.keys(name))) for name in ("crash/Call", "crash/Compensate", "down/Compensate", "down/Call")] == [1, 1, 1, 0]


def retry_after(test):
    site, due = test.site, []

    def dated():
        due.append(int(time.time()) + 2)
        return reply(429, headers={"Retry-After": email.utils.formatdate(due[0], usegmt=True)})
    assert test.outcome(test.begin("dated", [dated])) == "done"
    assert test.requests["dated"][1].time >= due[0] - 0.1
    # The nodes keep a call through a long pause, so an operator can cut it short. The attempts still add up.
    call = test.begin("postponed", [reply(429, headers={"Retry-After": 3000})] * 9)
    site.wait(lambda: test.keys("postponed") and re.search("next attempt at .*the last one: .*429", site.ctl("task", "show", call)),
              "the call is back at the node")
    site.ctl("task", "retry", call)
    assert test.outcome(call) == "unavailable" and len(test.keys("postponed")) == ATTEMPTS


def without_keys(test):
    site = test.site
    site.configure(test.file() + f"[courier.v1.Keyless]\nurl = http://127.0.0.1:{test.service.port}\n"
                   "idempotency-header = none\npause-ms = 10\n")
    busy = test.begin("keyless busy", [reply(429)], route="KEYLESS")
    assert test.outcome(busy) == "done"
    assert test.outcome(test.begin("keyless declined", [ROWS["declined"][0]], route="KEYLESS")) == "failed_precondition"
    killed = test.begin("keyless killed", [HANG], route="KEYLESS")
    site.wait(lambda: test.keys("keyless killed"), "the first attempt arrives")
    site.gateway.kill()
    site.gateway.start()
    site.wait_ready()
    broken = test.begin("keyless broken", [DROP, ROWS["declined"][0]], route="KEYLESS")
    for attempts in (1, 2):
        site.wait(lambda: site.held_count() >= attempts and len(test.keys("keyless broken")) == attempts, "the call is held")
        assert "idempotency-header" in site.wait_held(broken)
        site.ctl("task", "retry", broken)
    assert test.outcome(broken) == "done"
    site.wait_held(killed)
    key, = (held["key"] for held in json.loads(site.ctl("task", "held", "--json")) if str(held["task"]) == str(killed))
    site.ctl("task", "resolve", killed, "--key", key, "--response", '{"text":"by hand"}', "--yes")
    assert test.outcome(killed) == "by hand"
    for name, count in (("keyless busy", 2), ("keyless broken", 3), ("keyless killed", 1)):
        assert [request[:2] for request in test.requests[name]] == [(None, False)] * count, test.requests[name]


def versions(test):
    """A response is checked against the version that made the call, not the active one."""
    site = test.site
    response = reply(200, b'{"text":"%s"}' % (b"x" * 21), JSON)
    site.configure("")  # no gateway claims the call before the deployment
    old = test.begin("old version", [response])
    site.wait(lambda: site.state(old)["state"] == "waiting", "the call waits")
    proto = site.source / "courier.proto"
    proto.write_text(proto.read_text().replace("max_bytes) = 20]", "max_bytes) = 21]"))
    site.deploy()
    site.configure(test.file())
    assert test.outcome(test.begin("new version", [response])) == "x" * 21
    assert "text" in site.wait_held(old)


def as_a_server(test):
    """Maroon-Outcome tells a stored error from one that says nothing about the transaction."""
    def call(method, message, key):
        def taken():
            """An unknown method or field gets Retry-After while the node is slow to say which services it has."""
            answer = http.call(test.site.address, COURIER, method, message, headers={"Idempotency-Key": key})
            return None if b"no node has said yet" in answer.body else answer
        answer = test.site.wait(taken, f"{method} has a response")
        return answer.status, answer.headers.get("maroon-outcome")
    for code, status, outcome in (("unavailable", 503, "refused"), ("internal", 500, "refused"), ("not_found", 404, "refused"),
                                  ("resource_exhausted", 429, "refused"), ("unimplemented", 501, "refused"),
                                  ("permission_denied", 403, "refused"), ("unauthenticated", 401, "refused")):
        test.scripts[code] = [coded(400, code, {"Maroon-Outcome": "refused"})]
        assert [call("Call", {"name": code}, code) for _ in range(2)] == [(status, outcome)] * 2, code
    test.scripts["fine"] = []
    assert call("Call", {"name": "fine"}, "fine") == (200, None)
    assert call("Call", {"name": "other"}, "fine") == (400, "none")
    assert call("Call", {"nmae": "typo"}, "typo") == (400, "none")
    assert call("Missing", {}, "missing") == (404, "none")
    test.scripts["slow"] = [HANG]
    answer = http.call(test.site.address, COURIER, "Call", {"name": "slow"}, headers={"Connect-Timeout-Ms": "200"})
    assert answer.status >= 503 and answer.headers["maroon-outcome"] == "none", answer


def misspelled_sections(test):
    test.site.configure(test.file() + "[courier.v1.Remote/Hrury]\nattempts = 9\n[courier.v1.Falky]\nurl = http://127.0.0.1\n")
    test.site.wait(lambda: all(test.site.logged(name) for name in ("Remote/Hrury", "Falky")), "the log names both sections")


def put_without_keys(test):
    """A PUT is retried in doubt, and a refusal of the retry does not show that the first attempt did nothing."""
    section = f"[courier.v1.Keyless]\nurl = http://127.0.0.1:{test.service.port}\nidempotency-header = none\npause-ms = 10\n{PROTOCOL}"
    test.site.configure(test.file("idempotency-header = none") + section)
    put = test.begin("put", [DROP, ROWS["402"][0], DROP], route="KEYLESS")
    refused = test.begin("put refused", [ROWS["400"][0]], route="KEYLESS")
    post = test.begin("post", [DROP])
    assert [test.outcome(put), test.outcome(refused)] == ["done", "invalid_argument"]
    assert [(request.key, request.reused, request.line) for request in test.requests["put"]] == [(None, False, "PUT /do HTTP/1.1\r\n")] * 4
    assert "idempotency-header" in test.site.wait_held(post) and test.keys("post") == [None]


def wrong_protocol(test):
    """A gateway whose file lacks `protocol` leaves a call in doubt alone, although it would take the 404 for an answer."""
    site, configured = test.site, threading.Event()
    site.configure(test.file())
    call = test.begin("mismatch", [lambda: configured.wait() and DROP])
    site.wait(lambda: test.keys("mismatch"), "the first attempt arrives")
    site.configure(test.file("status = 404 not_found", protocol=""))
    configured.set()
    site.wait(lambda: "protocol = rest" in site.ctl("task", "show", call), "the call says why it waits")
    assert site.logged("outside_protocol_mismatch") and len(test.keys("mismatch")) == 1
    routeless = f"[courier.v1.Mirror]\nurl = http://127.0.0.1:{test.service.port}\n{PROTOCOL}"
    site.configure(test.file(protocol="protocol = connect\n") + routeless)
    assert test.outcome(call) == "done" and test.requests["mismatch"][1].line.startswith("POST /courier.v1.Remote/Do ")
    result = site.result(site.begin("Relay", {"length": 1}))
    assert result["code"] == "unimplemented" and "google.api.http" in result["message"], result


def routes_in_abi_1(test):
    """An application and a file that were written for an earlier release work as they did."""
    def route_status():
        return http.request(test.site.address, "/call").status
    test.site.configure(test.file())
    assert route_status() == 405
    apps.drop_semantics(test.site.source)
    test.site.deploy()
    assert route_status() == 404
    assert test.outcome(test.begin("abi 1 as rest", [])) == "unimplemented" and not test.requests["abi 1 as rest"]
    test.site.configure(test.file(protocol=""))
    assert test.outcome(test.begin("abi 1", [])) == "done" and test.requests["abi 1"][0].line.startswith("POST /courier.v1.Remote/Do ")


def outside_table(cluster):
    test = Test(cluster)
    unusable_responses(test, table(test))
    parts = ((put_without_keys, wrong_protocol, routes_in_abi_1) if REST
             else (retry_after, without_keys, misspelled_sections, versions, as_a_server))
    for part in (reads, no_connection) + parts:
        print(part.__name__, flush=True)
        part(test)


if __name__ == "__main__":
    scenario.application(outside_table, root=False)
