"""A recording OTLP/HTTP collector, and otel-tui, a real one that it can forward to."""
import collections
import secrets
import subprocess
import threading
import time

from . import http, mock
from .process import Process, wait_until

Span = collections.namedtuple("Span", "trace id parent name kind failed start_ns end_ns service attributes state resource")
CLIENT_SPAN = "00f067aa0ba902b7"


def start_trace(flags="01"):
    """Returns a new trace id, and a client's headers for it."""
    trace = secrets.token_hex(16)
    return trace, {"traceparent": f"00-{trace}-{CLIENT_SPAN}-{flags}"}


def values(attributes):
    return {entry["key"]: next(iter(entry["value"].values())) for entry in attributes}


class Collector(mock.Server):
    """Records what it accepts. It hangs while `is_up` is clear, and gives the responses in `script` first."""

    def __init__(self, host="127.0.0.1", forward_to=None):
        self.spans, self.requests, self.script, self.forward_to = [], [], [], forward_to
        self.arrivals_s, self.is_up = [], threading.Event()
        self.is_up.set()
        super().__init__(host=host)

    def respond(self, request):
        self.arrivals_s.append(time.monotonic())
        self.requests.append(request)
        if not self.is_up.is_set():
            self.is_up.wait()
            return None
        if self.script:
            return request.reply(*self.script.pop(0))
        if self.forward_to:
            headers = {"Content-Type": request.headers["Content-Type"]}
            answer = http.request(self.forward_to, request.path, "POST", request.body, headers, 60)
            if answer.status != 200:
                return request.reply(answer.status, answer.body)
        for group in request.json()["resourceSpans"]:
            self.spans += [Span(span["traceId"], span["spanId"], span["parentSpanId"], span["name"], span["kind"],
                                span["status"]["code"] == 2, int(span["startTimeUnixNano"]), int(span["endTimeUnixNano"]),
                                values(group["resource"]["attributes"])["service.name"], values(span["attributes"]), span["traceState"],
                                values(group["resource"]["attributes"]))
                           for scope in group["scopeSpans"] for span in scope["spans"]]
        return request.reply(200, {})

    def of(self, trace):
        return [span for span in self.spans if span.trace == trace]

    def paths(self, trace):
        """Returns each span's name behind those of its ancestors, sorted, without packages and services."""
        received = self.of(trace)
        spans = {span.id: span for span in received}
        assert len(spans) == len(received), f"duplicate spans: {received}"

        def path(span):
            name = span.name.replace(span.attributes["maroon.method"].split("/")[0] + "/", "") + "!" * span.failed
            return name if span.parent == CLIENT_SPAN else f"{path(spans[span.parent]) if span.parent in spans else '?'} > {name}"
        return sorted(map(path, spans.values()))

    def expect(self, trace, *paths):
        """Waits until the trace has exactly these spans. "!" marks a failed one."""
        def matches():
            if self.paths(trace) != sorted(paths):
                raise ValueError("\n".join(("", *self.paths(trace))))
            return True
        wait_until(matches, 60, "the trace is complete")


class Tui:
    """otel-tui in a tmux server of its own. It takes the ports `port` and `port + 1`."""

    def __init__(self, cluster, program, port):
        self.address, self.socket = f"127.0.0.1:{port}", cluster.workdir / "tmux.socket"
        server = Process("tmux", ["tmux", "-f", "/dev/null", "-S", self.socket, "-D"], cluster.workdir,
                         environment={"HOME": str(cluster.workdir)})
        cluster.others.append(server.start())
        wait_until(self.socket.exists, 60, "tmux listens", alive=[server])
        self.tmux("new-session", "-d", "-x", "240", "-y", "120", program, "--host", "127.0.0.1", "--http", port, "--grpc", port + 1,
                  "--disable-internal-metrics")
        wait_until(lambda: http.request(self.address, "/v1/traces").status, 60, "otel-tui listens", alive=[server])

    def tmux(self, *words):
        return subprocess.run(["tmux", "-S", self.socket, *map(str, words)], check=True, capture_output=True, text=True, timeout=60).stdout

    def wait_shown(self, *texts):
        def shown():
            screen = self.tmux("capture-pane", "-p")
            if not all(text in screen for text in texts):
                raise ValueError(screen)
            return screen
        return wait_until(shown, 60, f"otel-tui shows {texts}", interval=0.2)
