"""OpenTelemetry: a checkout is one trace from the client to the payment provider, also if the leader and a gateway are killed, and
otel-tui shows it. With --collector: sampling, and a collector that hangs or refuses."""
import base64
import collections
import hashlib
import hmac
import json
import os
import shutil
import socket
import subprocess
import sys
import threading
import unittest.mock

from lib import cluster as c
from lib import apps, clients, http, local, maroonctl, mock, otlp, payout, scenario, typescript
from lib.process import wait_until
from lib.reader import READER, Reader
from lib.solo import Solo

TILL, ECHO = "till.v1.Till", "echo.v1.Echo"
WEBHOOK_SECRET = "webhook-secret-4711"
STATE = f"a=1,b={'x' * 250},c={'y' * 253}"  # 512 bytes
PACKED = ["Checkout", "Checkout > Pay", "Checkout > Print", "Checkout > call Checkout > step 2 Checkout",
          *(f"Checkout > call Checkout > call Pack{step}" for step in ("", " > step 1 Pack", " > step 2 Pack"))]
PAID = [*PACKED, "Checkout > Mail", "Checkout > call Checkout", "Checkout > call Checkout > step 3 Checkout",
        "Checkout > call Checkout > call Notify", "Checkout > call Checkout > call Notify > step 1 Notify"]


class Provider(mock.Server):
    """Echoes requests. The first payment of the order "hang" gets no response."""

    def __init__(self, host="127.0.0.1"):
        self.headers, self.states, self.bodies = collections.defaultdict(list), {}, {}  # by method and order
        super().__init__(host=host)

    def respond(self, request):
        key = request.path.rsplit("/", 1)[1], request.json().get("name")
        self.bodies[key], self.states[key] = request.json(), request.headers["tracestate"]
        self.headers[key].append(",".join(request.headers.get_all("traceparent", [])))
        if key == ("Pay", "hang") and len(self.headers[key]) == 1:
            threading.Event().wait()
        request.reply(200, request.body)


class Site:
    def __init__(self, cluster):
        self.cluster, work = cluster, cluster.workdir
        typescript.prepare(c.absolute(c.BUILD), work)
        maroonctl.run("app", "new", "till", "--lang", "ts", cwd=work)
        shutil.rmtree(work / "till/test")
        folder = shutil.copytree(apps.SOURCES / "till", work / "till", dirs_exist_ok=True)
        cluster.start_network()
        host = cluster.network.hosts["client"]
        self.tui = TUI and otlp.Tui(cluster, TUI, local.free_port())
        self.collector, self.provider = otlp.Collector(host, self.tui and self.tui.address), Provider(host)
        worker = payout.free_address(host)
        section = f"url = http://{worker}\nheader = Authorization: Bearer {payout.SECRET}\n"
        (work / "outside.conf").write_text(f"[till.v1.Payments]\nurl = {self.provider.url}\ntimeout-ms = 600000\n"
                                           f"[till.v1.Labels]\n{section}[till.v1.Sessions]\n{section}")
        (work / "auth.conf").write_text(f"[webhook git]\nscheme = github\nsecret = {WEBHOOK_SECRET}\n")
        self.keys = {"outside-file": work / "outside.conf", "auth-file": work / "auth.conf", "otlp-endpoint": self.collector.url,
                     "trace-ratio": 0}
        cluster.start_rest(nodes=3, gateways=0, etcd=1, node_keys=c.CALM)
        cluster.deploy(folder)
        self.add_gateway()
        self.reader = Reader(cluster, environment={"OTEL_EXPORTER_OTLP_ENDPOINT": self.collector.url, "OTEL_SERVICE_NAME": "till"})
        payout.start_worker(cluster, folder, worker, self.provider, MAROON_WORKER_GATEWAY_URL=f"http://{self.address}")

    def add_gateway(self):
        self.address = self.cluster.add_gateway(keys=self.keys)
        wait_until(lambda: http.request(self.address, "/orders/0").status == 200, 120, "the gateway serves the application")

    def call(self, method, order, **headers):
        """Returns the trace id and the response."""
        trace, context = otlp.start_trace()
        return trace, http.call(self.address, TILL, method, order, headers={**context, **headers})

    def header_of(self, trace, name):
        """Returns the traceparent that names this span."""
        return next(f"00-{trace}-{span.id}-01" for span in self.collector.of(trace) if span.name.endswith(name) and span.kind != 1)


def assert_has(span, attributes):
    assert attributes.items() <= span.attributes.items(), span


def checkout(site):
    trace, answer = site.call("Checkout", {"name": "private-name"}, tracestate=f"malformed, {STATE} ,too=long")
    site.reader.wait_current()  # it may still be compiling the module
    site.collector.expect(trace, *PAID)
    seen = site.provider.headers
    for method, name in (("Pay", "/Pay"), ("Mail", "/Mail"), ("Label", "/Print")):
        assert seen[method, "private-name"] == [site.header_of(trace, name)], (method, seen)
        assert site.provider.states[method, "private-name"] == STATE, site.provider.states
    assert site.provider.bodies["Label", "private-name"]["traceparent"] == site.header_of(trace, "/Print")
    assert seen["Own", "private-name"] == ["its own"]
    assert wait_until(lambda: seen["Mail", "later private-name"], 60, "the delayed call has run") == [""]
    spans = {span.name: span for span in site.collector.of(trace)}
    request, call, step, pay = (spans[name] for name in (f"{TILL}/Checkout", f"call {TILL}/Checkout", f"step 2 {TILL}/Checkout",
                                                         "till.v1.Payments/Pay"))
    assert [(span.kind, span.service) for span in (request, call, pay)] == [(2, "maroon"), (1, "till"), (3, "maroon")]
    assert {span.attributes["maroon.call"] for span in (request, call, step, pay)} == {answer.expect(200).headers["maroon-tx-id"]}
    assert request.attributes["maroon.epoch"] == call.attributes["maroon.epoch"] == answer.headers["maroon-epoch"]
    assert len({span.attributes["maroon.version"] for span in spans.values() if span.name != "till.v1.Payments/Mail"}) == 1, spans
    assert call.start_ns == step.start_ns < step.end_ns < call.end_ns and abs(call.start_ns - request.start_ns) < 60e9
    assert {span.state for span in spans.values()} == {STATE} and site.provider.states["Own", "private-name"] is None
    assert_has(request, {"rpc.system": "connect_rpc", "rpc.service": TILL, "rpc.method": "Checkout", "http.response.status_code": "200"})
    assert_has(pay, {"rpc.method": "Pay", "http.request.method": "POST", "server.address": site.cluster.network.hosts["client"]})
    if site.tui:
        site.tui.wait_shown(f"{TILL}/Checkout")
        site.tui.tmux("send-keys", "Enter")
        site.tui.wait_shown(trace, "step 2 till.v1.Till/Pack", "till.v1.Payments/Pay")


def compensations(site):
    trace, answer = site.call("Checkout", {"name": "fails", "fails": True}, tracestate=STATE)
    answer.expect(409)
    failed = [path.replace("call Checkout", "call Checkout!") for path in PACKED[1:]]
    failed += [f"Checkout > call Checkout! > {name}" for name in ("step 3 Checkout!", "compensation Refund", "compensation Release")]
    site.collector.expect(trace, "Checkout", "Checkout > Refund", "Checkout > call Checkout!", *failed)
    assert {span.attributes["maroon.code"] for span in site.collector.of(trace) if span.failed} == {"aborted"}
    assert site.provider.headers["Refund", "fails"] == [site.header_of(trace, "Payments/Refund")]
    assert site.provider.states["Refund", "fails"] == STATE


def other_requests(site):
    def send(verb, path, body=None, **headers):
        trace, context = otlp.start_trace()
        http.request(site.address, path, verb, body, {"Content-Type": "application/json", **context, **headers}, 60).expect(200)
        return trace
    expect = site.collector.expect
    expect(trace := send("GET", "/orders/private-name"), "Look")
    assert_has(site.collector.of(trace)[0], {"http.request.method": "GET", "http.route": "/orders/{name}", "url.scheme": "http"})
    expect(site.call("Look", {}, **{"Content-Encoding": "unsupported"})[0], "Look!")
    expect(site.call("Pack", {"name": "queued"})[0], "Pack", "Pack > Print",
           *(f"Pack > call Pack{step}" for step in ("", " > step 1 Pack", " > step 2 Pack")))
    body = b'{"name":"hook"}'
    signature = {"X-Hub-Signature-256": "sha256=" + hmac.new(WEBHOOK_SECRET.encode(), body, hashlib.sha256).hexdigest()}
    expect(send("POST", "/hook", body, **signature), "Hook", "Hook > Mail", "Hook > call Notify", "Hook > call Notify > step 1 Notify")
    expect(trace := send("POST", "/login", '{"name":"ada"}', tracestate="a=1"), "Login", "Login > Notify", "Login > Notify > Mail")
    assert site.provider.headers["Login", "ada"] == [site.header_of(trace, "/Login")]
    assert site.provider.states["Login", "ada"] == site.provider.states["Mail", "ada"] == "a=1"
    trace, context = otlp.start_trace()
    subprocess.run(["curl", "-sSf", "--http2-prior-knowledge", "-H", "content-type: application/grpc", "--data-binary", "@-",
                    "-o", "/dev/null", "-H", f"traceparent: {context['traceparent']}", f"http://{site.address}/{TILL}/Notify"],
                   input=b"\0\0\0\0\6\n\4grpc", check=True)
    expect(trace, "Notify", "Notify > Mail")
    assert_has(next(span for span in site.collector.of(trace) if span.kind == 2), {"rpc.system": "grpc", "rpc.grpc.status_code": "0"})


def unsampled(site):
    trace, context = otlp.start_trace("00")
    http.call(site.address, TILL, "Checkout", {"name": "unsampled"}, headers=context).expect(200)
    for method in ("Pay", "Label"):
        assert [header.split("-")[1::2] for header in site.provider.headers[method, "unsampled"]] == [[trace, "00"]]
    site.collector.expect(site.call("Checkout", {"name": "next"})[0], *PAID)  # spans are exported in order
    assert not site.collector.of(trace)


def endless_calls(site):
    for method, order, traced in (("Renew", {"count": 0}, [True] * 17 + [False] * 4), ("Spin", {"count": 1200}, [False])):
        trace, answer = site.call(method, {"name": method, **order}, tracestate=STATE)
        answer.expect(200)
        assert [trace in header for header in site.provider.headers["Pay", method]] == traced, site.provider.headers["Pay", method]
        call, = wait_until(lambda: [span for span in site.collector.of(trace) if span.name.startswith("call ")], 60, "it leaves its trace")
        assert call.attributes["maroon.continues"] is True


def kills(site):
    cluster, order = site.cluster, {"name": "hang"}
    headers = {"Prefer": "respond-async", "Idempotency-Key": "hang"}
    trace, answer = site.call("Checkout", order, **headers)
    wait_until(lambda: site.provider.headers["Pay", "hang"] and site.collector.of(trace), 60, "the payment hangs")
    last = max(int(span.attributes["maroon.epoch"]) for span in site.collector.spans if span.service == "till")
    wait_until(lambda: int((site.reader.data_dir / "traced").read_text().split()[1]) >= last, 60, "the reader has saved its cursor")
    site.reader.process.kill()
    cluster.gateways[0].kill()
    cluster.nodes[cluster.leader()].kill()
    site.add_gateway()
    site.reader.start()
    retry, joined = site.call("Checkout", order, **{"Idempotency-Key": "hang"})
    joined.expect(200)
    site.reader.wait_current()
    site.collector.expect(trace, *PAID)
    site.collector.expect(retry, "Checkout")
    assert site.collector.of(retry)[0].attributes["maroon.call"] == answer.headers["maroon-tx-id"]
    assert [trace in header for header in site.provider.headers["Pay", "hang"]] == [True, True]
    assert len({span.id for span in site.collector.spans}) == len(site.collector.spans), "the reader has repeated spans"
    assert not any(b"private" in request.body for request in site.collector.requests)


def traces(cluster):
    site = Site(cluster)
    for check in (checkout, compensations, other_requests, unsampled, endless_calls, kills):
        print(check.__name__, flush=True)
        check(site)


# ---- --collector ----

def echo(address, headers=None, payload=b""):
    return http.call_until(http.was_sent, address, ECHO, "Echo", {"payload": base64.b64encode(payload).decode()}, headers)


def flood(cluster, address, count, *headers):
    (cluster.workdir / "empty.json").write_text("{}")
    flags = [f"-H{header}" for header in ("content-type: application/json", *headers)]
    report = subprocess.run(["h2load", "-n", str(count), "-m", "64", "-d", "empty.json", *flags, f"http://{address}/{ECHO}/Echo"],
                            cwd=cluster.workdir, capture_output=True, text=True, timeout=200)
    assert f"status codes: {count} 2xx" in report.stdout, report


def totals(address):
    metrics = http.metrics(address)
    return metrics["maroon_spans_exported_total"], metrics["maroon_spans_dropped_total"]


def check_settings(cluster):
    (cluster.workdir / "bad.conf").write_text("Authorization=secret\n")
    for flags in (("--trace-ratio", "1%"), ("--trace-ratio", "2"), ("--otlp-endpoint", "collector:4318"),
                  ("--otlp-endpoint", "http://127.0.0.1:1", "--otlp-headers-file", "bad.conf")):
        done = subprocess.run([c.absolute(c.GATEWAY), "--check-config", *flags], cwd=cluster.workdir, capture_output=True, text=True)
        assert done.returncode == 2 and flags[-2][2:] in done.stderr and "secret" not in done.stderr, done


def check_sampling(cluster, solo, collector):
    sampled = otlp.Collector()
    address = solo.add_gateway("defaults", "--otlp-endpoint", sampled.url, "--otlp-service-name", "defaults")
    flood(cluster, address, 5000)
    limited = solo.add_gateway("limited", "--otlp-endpoint", sampled.url, "--traces-per-s", 1)
    trace, context = otlp.start_trace()
    flood(cluster, limited, 1000, f"traceparent: {context['traceparent']}")
    assert [process.stop() for process in cluster.others[-2:]] == [0, 0]  # which sends their spans, but waits only 1 s for the collector
    wait_until(lambda: 10 < sum(span.service == "defaults" for span in sampled.spans) < 150 and 0 < len(sampled.of(trace)) < 200, 60,
               "the gateways have sampled their share")

    good = context["traceparent"]
    malformed = ["x", good[:-1], good + "-more", good.upper(), "ff" + good[2:], good.replace(trace, "0" * 32),
                 good.replace(otlp.CLIENT_SPAN, "0" * 16)]
    for value in (good[:-1] + "0", *malformed, f"01{good[2:]}-more"):
        echo(solo.address, {"traceparent": value}).expect(200)
    collector.expect(trace, "Echo")
    assert [span.parent for span in collector.spans] == [""] * len(malformed) + [otlp.CLIENT_SPAN]
    assert (collector.requests[-1].path, collector.requests[-1].headers["X-Key"]) == ("/v1/traces", "key 4711")


def check_long_requests(solo):
    """Around the ends of the first and the last part."""
    for length in (*range(1100, 1180, 8), *range((1 << 20) - 4 - 1200, (1 << 20) - 4, 20), (1 << 20) - 4):
        payload = bytes([length % 251]) * length
        assert base64.b64decode(echo(solo.address, {"Idempotency-Key": str(length)}, payload).expect(200).json()["payload"]) == payload
    echo(solo.address, payload=bytes((1 << 20) - 3)).expect(413, 429)


def check_dump(solo, store):
    solo.ctl("dump", "now")
    epoch = echo(solo.address, {"Idempotency-Key": "dumped"}, b"dumped").expect(200).headers["maroon-epoch"]
    solo.ctl("dump", "now")
    maroonctl.run("dump", "verify", "--store-url", store)
    shown = maroonctl.output("dump", "cat", "--from", epoch, "--json", "--applications", "echo", "--store-url", store)
    requests = [call["request"] for epoch in json.loads(shown)["epochs"] for call in epoch["transactions"]]
    assert requests == [{"payload": base64.b64encode(b"dumped").decode()}], shown


def check_retry_after(solo, collector):
    wait_until(lambda: totals(solo.address)[0] == len(collector.spans), 60, "all spans are counted")
    collector.script, count = [(429, None, {"Retry-After": 2})], len(collector.requests)
    trace, context = otlp.start_trace()
    echo(solo.address, context).expect(200)
    collector.expect(trace, "Echo")
    refused_s, retried_s = collector.arrivals_s[count:count + 2]
    assert retried_s - refused_s >= 2


def check_resources(solo):
    def resource(name, variable, *flags):
        with otlp.Collector() as collector, unittest.mock.patch.dict(os.environ, OTEL_RESOURCE_ATTRIBUTES=variable):
            address = solo.add_gateway(name, "--otlp-endpoint", collector.url, *flags)
            trace, context = otlp.start_trace()
            echo(address, context).expect(200)
            collector.expect(trace, "Echo")
            solo.cluster.others[-1].stop()
            return collector.of(trace)[0].resource

    given = resource("given", 'service.name=shop, k8s.pod.name = a%2Cb"c=d ,host.name=Z%C3%BCrich,')
    assert given == {**given, "service.name": "shop", "k8s.pod.name": 'a,b"c=d', "host.name": "Zürich"}, given
    assert resource("named", "service.name=shop", "--otlp-service-name", "till")["service.name"] == "till"
    own = resource("malformed", "zone=a,nonsense")
    assert own == {"service.name": "maroon", "host.name": socket.gethostname(), "process.executable.name": "maroon-gateway",
                   "process.pid": str(solo.cluster.others[-1].popen.pid), "service.instance.id": own["service.instance.id"]}, own
    assert own["service.instance.id"] != given["service.instance.id"] and "otlp_attributes_ignored" in solo.cluster.others[-1].tail(100)


def collector_faults(cluster):
    check_settings(cluster)
    collector = otlp.Collector()
    (cluster.workdir / "headers.conf").write_text("# for the collector\nX-Key: key 4711\n")
    (cluster.workdir / "store").mkdir()
    store = f"dir:{cluster.workdir}/store"
    flags = ("--otlp-endpoint", collector.url + "/", "--otlp-headers-file", "headers.conf", "--trace-ratio", 1, "--traces-per-s", 1000000)
    solo = Solo(cluster, local.free_port(), "--store-url", store, gateway_flags=flags)
    check_sampling(cluster, solo, collector)
    check_retry_after(solo, collector)
    check_resources(solo)
    for script, counts in (([(503,), (429,)], (1, 0)), ([(400,)], (0, 1)), ([(200, {"partialSuccess": {"rejectedSpans": "1"}})], (0, 1))):
        wait_until(lambda: totals(solo.address)[0] == len(collector.spans), 60, "all spans are counted")
        collector.script, before = script, totals(solo.address)
        echo(solo.address).expect(200)
        wait_until(lambda: totals(solo.address) == (before[0] + counts[0], before[1] + counts[1]), 60, f"{counts} are counted")

    collector.is_up.clear()
    before = totals(solo.address)
    flood(cluster, solo.address, 32000)
    trace, context = otlp.start_trace()
    echo(solo.address, context).expect(200)
    assert totals(solo.address)[0] == before[0] and totals(solo.address)[1] > before[1] + 1000
    collector.is_up.set()
    collector.expect(trace, "Echo")
    wait_until(lambda: sum(totals(solo.address)) == sum(before) + 32001, 60, "each span is exported or dropped")
    check_dump(solo, store)
    check_long_requests(solo)

    collector.is_up.clear()
    count = len(collector.requests)
    echo(solo.address).expect(200)
    wait_until(lambda: len(collector.requests) > count, 60, "the exporter waits")
    assert solo.gateway.stop() == 0


# ---- --released ----

RELAY = """service Relay { rpc Send(Order) returns (Order) { option (maroon.durable) = true; } }
service Payments { option (maroon.external) = true; rpc Pay(Order) returns (Order); }
message Order { string name = 1 [(maroon.max_bytes) = 16]; }
""", """enum mrn_code relay_send(struct mrn_task *task, const struct relay_order *request, struct relay_order *response) {
    return payments_pay(task, request, response);
}
"""


if __name__ == "__main__":
    if "--collector" in sys.argv:
        scenario.application(collector_faults, root=False, secure=False)
    else:
        typescript.download(c.absolute(c.BUILD))
        TUI = clients.find_in_conda_forge("otel-tui")
        scenario.application(traces, (READER,))
