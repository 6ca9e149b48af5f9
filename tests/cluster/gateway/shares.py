"""Clients that compete for a gateway: shares of connections, watches and buffers, and the order of waiting calls. Also reads with a key,
and hidden built-in applications."""
import contextlib
import hashlib
import http.client as client
import json

from lib import cluster as c
from lib import apps, http, http2, local
from lib.cases import SharedCluster
from lib.process import wait_until
from lib.solo import Solo

SERVICE = "shares.v1.Shares"
LIMIT, SHARE = 18, 16
BUFFER_BYTES = 2 << 20
ANN, BOB, MONITOR = ({"authorization": f"Bearer key-of-{name}"} for name in ("ann", "bob", "monitor"))
EVENTS = {"accept": "text/event-stream"}


def behind_proxy(address):
    return {"x-forwarded-for": address}


class Shares(SharedCluster):
    """An open gateway with default settings, and one with an auth-file and small limits."""

    @classmethod
    def start(cls):
        cls.solo = Solo(cls.cluster, local.free_port(), gateway_flags=("--request-timeout-ms", 300000))
        cls.solo.deploy(cls.cluster.build_application(apps.SOURCES / "shares"))
        auth_file = cls.cluster.workdir / "auth.conf"
        auth_file.write_text("".join(f"[key {name}]\nsha256 = {hashlib.sha256(f'key-of-{name}'.encode()).hexdigest()}\nroles = {name}\n"
                                     for name in ("ann", "bob", "monitor")))
        cls.guarded = cls.solo.add_gateway(
            "guarded", "--auth-file", auth_file, "--http-connections-max", LIMIT, "--watches-max", LIMIT, "--http-buffer-bytes",
            BUFFER_BYTES, "--http-trusted-proxies", "127.0.0.1", "--built-in-applications", "off", "--request-timeout-ms", 300000)
        assert cls.solo.call(SERVICE, "Peek", {}).status == 200
        assert http.call_until(http.was_sent, cls.guarded, SERVICE, "Peek", {}, ANN).status == 200

    def metric(self, name, address=None):
        lines = http.request(address or self.guarded, "/metrics", headers=MONITOR, timeout=120).body.decode().splitlines()
        return next(float(line.split()[1]) for line in lines if line.startswith(f"maroon_{name} "))

    def wait(self, name, value):
        wait_until(lambda: self.metric(name) == value, 120, f"{name} is {value}")

    @contextlib.contextmanager
    def stalled(self):
        self.solo.node.pause()
        try:
            yield
        finally:
            self.solo.node.resume()

    def send(self, method, message, headers):
        """Returns the connection, without waiting for the response."""
        connection = client.HTTPConnection(self.guarded, timeout=300)
        self.addCleanup(connection.close)
        connection.request("POST", f"/{SERVICE}/{method}", json.dumps(message), {"content-type": "application/json", **headers})
        return connection

    def check_refused(self, connection, limit):
        response = connection.getresponse()
        assert (response.status, response.getheader("retry-after"), response.getheader("maroon-tx-id")) == (429, "1", None)
        error = json.load(response)
        assert limit in error["message"] and error["details"][0]["debug"]["reason"] == "SHARE_EXCEEDED", error
        connection.close()

    def check_answered(self, connections):
        for connection in connections:
            with contextlib.closing(connection):
                assert connection.getresponse().status == 200

    def test_connections(self):
        assert self.metric("http_connections_max") == LIMIT
        for greedy, other in ((ANN, BOB), (behind_proxy("192.0.2.1"), behind_proxy("192.0.2.2"))):
            with self.stalled():
                waiting = []
                for count in range(1, SHARE + 1):  # one at a time, because the request for the metric is busy too
                    waiting.append(self.send("Peek", {}, greedy))
                    self.wait("http_connections_busy", count + 1)
                self.check_refused(self.send("Peek", {}, greedy), "http-connections-max")
                waiting.append(self.send("Peek", {}, other))
                self.wait("http_connections_busy", SHARE + 2)
            self.check_answered(waiting)
            self.check_answered([self.send("Peek", {}, greedy)])

    def test_watches(self):
        assert self.metric("watches_max") == LIMIT
        for greedy, other in ((ANN, BOB), ({}, behind_proxy("192.0.2.2")), (ANN, {})):
            with contextlib.ExitStack() as watches:
                def watch(headers):
                    assert watches.enter_context(self.send("Read", {}, {**EVENTS, **headers}).getresponse()).status == 200
                for _ in range(SHARE):
                    watch(greedy)
                self.check_refused(self.send("Read", {}, {**EVENTS, **greedy}), "watches-max")
                watch(other)
            self.wait("watches", 0)

    def test_queued_bodies_count_until_answered(self):
        """Seven bodies leave less than an eighth of the limit."""
        assert self.metric("http_buffer_bytes_max") == BUFFER_BYTES
        message, encoded_bytes = {"filling": "x" * 249996}, 250000
        with self.stalled():
            waiting = []
            for count in range(1, 8):
                waiting.append(self.send("Peek", message, ANN))
                self.wait("http_buffer_bytes", count * encoded_bytes)
            self.check_refused(self.send("Peek", message, ANN), "http-buffer-bytes")
            waiting.append(self.send("Peek", message, BOB))
            self.wait("http_buffer_bytes", 8 * encoded_bytes)
            full = self.send("Peek", message, {}).getresponse()
            assert full.status == 503 and b"http-buffer-bytes" in full.read()
            waiting.append(self.send("Peek", {"rounds": 1}, {}))
            self.wait("http_buffer_bytes", 8 * encoded_bytes + 2)
        self.check_answered(waiting)
        self.wait("http_buffer_bytes", 0)

    def test_a_call_overtakes_the_backlog_of_another_method(self):
        address, backlog = self.solo.address, 250

        def unanswered():
            status = http.request(address, "/v1/status", timeout=120).json()
            return status["outstanding"] + status["waiting"]
        before = self.solo.call(SERVICE, "Peek", {}).json()["value"]
        with http2.Connection(address) as flood, http2.Connection(address) as other:
            with self.stalled():
                flood.send(b"".join(http2.post(1 + 2 * i, f"/{SERVICE}/Work", b'{"rounds":100000}') for i in range(backlog)))
                wait_until(lambda: unanswered() == backlog, 120, "the backlog has arrived")
                other.send(http2.post(1, f"/{SERVICE}/Peek", b"{}"))
                wait_until(lambda: unanswered() == backlog + 1, 120, "the other call has arrived")
                assert self.metric("outstanding_work_microseconds", address) >= 50000
            assert json.loads(other.body(1))["value"] - before < 200
            wait_until(lambda: unanswered() == 0, 120, "all are answered")
        assert self.solo.call(SERVICE, "Peek", {}).json()["value"] == before + backlog
        assert self.metric("outstanding_work_microseconds", address) == 0

    def test_a_read_stores_no_key(self):
        key = {"idempotency-key": "read-1"}
        first = self.solo.call(SERVICE, "Read", {}, key).expect(200)
        value = self.solo.call(SERVICE, "Work", {}, key).expect(200).json()["value"]
        assert "maroon-tx-id" in first.headers and first.json()["value"] == value - 1
        assert self.solo.call(SERVICE, "Read", {}, key).json()["value"] == value
        assert self.solo.call(SERVICE, "Work", {}, key).json()["value"] == value, "a write keeps its key"

    def test_built_in_applications_are_hidden(self):
        for address, status in ((self.solo.address, 200), (self.guarded, 404)):
            http.call(address, c.ECHO, "Echo", {}, headers=ANN).expect(status)
            for page in ("/v1/services", "/v1/openapi.json"):
                listed = http.request(address, page, headers=ANN, timeout=120).body.decode()
                assert SERVICE in listed and (c.ECHO in listed) == (status == 200), listed


if __name__ == "__main__":
    Shares.main(root=False)
