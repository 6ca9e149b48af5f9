"""HTTP calls of the tests, each on a connection of its own."""
import collections
import http.client
import json
import socket

from .process import wait_until

Tls = collections.namedtuple("Tls", "context name")  # an ssl.SSLContext, and the name that the server's certificate must have
SECURED = {}  # address: a function that returns the Tls for requests to it


class Answer:
    def __init__(self, status, headers, body):
        self.status = status
        self.headers = headers  # names in lower case
        self.body = body

    def json(self):
        return json.loads(self.body)

    def expect(self, *statuses):
        assert self.status in statuses, (statuses, self.status, self.body[:2000])
        return self

    def __repr__(self):
        return f"Answer({self.status}, {self.body[:200]!r})"


class LocalConnection(http.client.HTTPConnection):
    """HTTP over a Unix socket."""
    def __init__(self, path, timeout):
        super().__init__("localhost", timeout=timeout)
        self.path = path

    def connect(self):
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.settimeout(self.timeout)
        self.sock.connect(self.path)


class TlsConnection(http.client.HTTPConnection):
    """HTTPS that verifies a given name instead of the address."""
    def __init__(self, host, port, timeout, tls):
        super().__init__(host, port, timeout=timeout)
        self.tls = tls

    def connect(self):
        super().connect()
        self.sock = self.tls.context.wrap_socket(self.sock, server_hostname=self.tls.name)


def connect(address, timeout, tls=None):
    """tls: a Tls, False for plain HTTP, or None for what SECURED has for the address."""
    if address.startswith("/"):
        return LocalConnection(address, timeout)
    host, port = address.rsplit(":", 1)
    if tls is None and address in SECURED:
        tls = SECURED[address]()
    return TlsConnection(host, int(port), timeout, tls) if tls else http.client.HTTPConnection(host, int(port), timeout=timeout)


def request(address, path, method="GET", body=None, headers=None, timeout=10, tls=None):
    """address: "host:port", or the path of a Unix socket. Raises OSError when there is no answer."""
    connection = connect(address, timeout, tls)
    try:
        connection.request(method, path, body=body, headers=headers or {})
        response = connection.getresponse()
        return Answer(response.status, {key.lower(): value for key, value in response.getheaders()}, response.read())
    except http.client.HTTPException as error:
        raise OSError(f"{address}{path}: {error!r}") from error
    finally:
        connection.close()


def call(address, service, method, message, timeout=60, headers=None):
    """A unary Connect call with JSON."""
    return request(address, f"/{service}/{method}", "POST", json.dumps(message),
                   {"content-type": "application/json", **(headers or {})}, timeout)


def is_overloaded(answer):
    """True if the gateway held the call back until its timeout, because earlier calls still wait for the nodes."""
    return answer.status == 429 and b'"OVERLOADED"' in answer.body


def was_sent(answer):
    """False while the gateway has not learned the service, found a node, or got room to send. Any such request can be retried."""
    return "maroon-tx-id" in answer.headers or (answer.status not in (404, 503) and not is_overloaded(answer))


def has_result(answer):
    """Also false if the outcome is unknown, so the request must be idempotent or have a key."""
    return answer.status not in (404, 501, 503, 504) and not is_overloaded(answer) and b"restored or replaced" not in answer.body


def call_until(done, address, service, method, message, headers=None, seconds=300, alive=()):
    """Retries a call until done(answer), and returns that answer."""
    def attempt():
        answer = call(address, service, method, message, seconds, headers)
        if not done(answer):
            raise ValueError(answer)  # wait_until shows the last one
        return answer
    return wait_until(attempt, seconds, f"{method} is answered", alive=alive)


def metrics(address):
    """Prometheus text as {name with labels: number}."""
    values = {}
    for line in request(address, "/metrics").body.decode().splitlines():
        if line and not line.startswith("#"):
            name, value = line.rsplit(" ", 1)
            values[name] = float(value)
    return values


def fresh_metrics(address):
    """A gateway's metrics, including everything that it has answered so far. Its counters are a periodic copy, which a response can
    overtake. The nodes send packets all the time, so a higher packet count shows that the copy is newer than this call."""
    packets = metrics(address)["maroon_rx_packets_total"]

    def newer():
        values = metrics(address)
        return values["maroon_rx_packets_total"] > packets and values
    return wait_until(newer, 60, "the gateway updates its metrics")


def metric_sum(values, name):
    """A metric, added up over its labels."""
    return sum(value for key, value in values.items() if key == name or key.startswith(name + "{"))
