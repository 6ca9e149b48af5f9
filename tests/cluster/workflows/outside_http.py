"""External REST calls: headers, paths, redirects and retryable statuses. Calls, OAuth2 and an issuer's keys through tinyproxy.
A webhook with the scheme hmac."""
import base64
import hashlib
import hmac
import json
import queue
import shutil
import time

from lib import http, local, mock, scenario
from lib.issuer import Issuer
from lib.process import Process, wait_until
from lib.reader import free_address
from lib.solo import Solo

PROTO = """import "google/api/annotations.proto";
option (maroon.semantics) = 2;
message In {
  string id = 1;
  string base = 2;
  string account = 3 [(maroon.header) = "Stripe-Account"];
  repeated string tags = 4 [(maroon.header) = "X-Tag"];
  optional int32 weight = 5 [(maroon.header) = "X-Weight"];
  string accept = 6 [(maroon.header) = "Accept"];
  string etag = 7 [(maroon.header) = "If-None-Match"];
  string secret = 8 [(maroon.header) = "x-api-key"];
  string key = 9 [(maroon.header) = "Idempotency-Key"];
  string host = 10 [(maroon.header) = "Host"];
}
message Out {
  string id = 1;
  uint32 status = 2 [(maroon.header) = ":status"];
  string link = 3 [(maroon.header) = "Link"];
  repeated string cookies = 4 [(maroon.header) = "Set-Cookie"];
  optional uint64 total = 5 [(maroon.header) = "X-Total"];
}
message File { bytes data = 1; string type = 2 [(maroon.header) = "Content-Type"]; }
service Api {
  option (maroon.external) = true;
  rpc Get(In) returns (Out) { option (google.api.http) = {get: "/items/{id}.json"}; }
  rpc Post(In) returns (Out) { option (google.api.http) = {post: "/items/{id}.json" body: "*"}; }
  rpc Compare(In) returns (Out) { option (google.api.http) = {get: "/v{base}...{id}"}; }
  rpc Convert(File) returns (File) { option (google.api.http) = {post: "/convert" body: "data" response_body: "data"}; }
}
service Far {
  option (maroon.external) = true;
  rpc Post(In) returns (Out) { option (google.api.http) = {post: "/far" body: "*"}; }
}
message Event { string id = 1; }
message Job { In in = 1; File file = 2; }
message Done { Out out = 1; File file = 2; string code = 3; string message = 4 [(maroon.max_bytes) = 600]; }
service Shop {
  rpc Hook(Event) returns (Event) { option (maroon.allow) = "webhook:slack"; option (google.api.http) = {post: "/hook" body: "*"}; }
"""
CALLS = {"Get": "api_get", "Post": "api_post", "Compare": "api_compare", "Convert": "api_convert", "Tunnel": "far_post"}
HELPERS = """static enum mrn_code report(enum mrn_code code, struct shop_done *done) {
    done->code = mrn_view_text(mrn_code_text(code));
    mrn_call_error(done->message, sizeof done->message - 1);
    return MRN_CODE_OK;
}
enum mrn_code shop_hook(const struct shop_event *event, struct shop_event *seen) {
    seen->id = mrn_view_text(mrn_caller_claim("event"));
    return MRN_CODE_OK;
}
"""
SECRET = "a secret of the gateway"


def application():
    proto, source = PROTO, HELPERS
    for method, call in CALLS.items():
        request, response = ("file", "file") if method == "Convert" else ("in", "out")
        proto += f"  rpc {method}(Job) returns (Done) {{ option (maroon.durable) = true; option (maroon.allow) = \"anyone\"; }}\n"
        source += (f"enum mrn_code shop_{method.lower()}(struct mrn_task *task, const struct shop_job *job, struct shop_done *done) {{\n"
                   f"    enum mrn_code code = {call}(task, &job->{request}, &done->{response});\n"
                   f"    done->has_{response} = !code;\n    return report(code, done);\n}}\n")
    return proto + "}\n", source


class Service(mock.Server):
    """Gives the responses of a script in turn. None closes the connection."""

    def __init__(self):
        super().__init__()
        self.script, self.seen = queue.SimpleQueue(), []

    def respond(self, request):
        self.seen.append((request.path, request.headers, request.body))
        if response := self.script.get():
            request.reply(*response)


class Test:
    def __init__(self, cluster):
        self.cluster, self.api, self.other = cluster, Service(), Service()
        self.issuer, self.proxy_address, self.proxy = Issuer([], cluster.workdir), free_address(), None
        proxy = f"proxy = http://gate:sesame-open@{self.proxy_address}\n"
        self.start_proxy()
        both = f"url = {self.api.url}\nprotocol = rest\nattempts = 3\npause-ms = 10\nwait-for-s = 0\n"
        (cluster.workdir / "outside.conf").write_text(
            f"[shop.v1.Api]\n{both}header = X-Api-Key: {SECRET}\nnot-started = 503, 529\n"
            f"[shop.v1.Far]\n{both}{proxy}idempotency-header = none\noauth-token-url = {self.other.url}/token\n"
            "oauth-client-id = shop\noauth-client-secret = the client's secret\n")
        (cluster.workdir / "auth.conf").write_text(
            f"[issuer idp]\nurl = {self.issuer.base}\naudience = shop\nca-file = {self.issuer.ca_file}\n{proxy}"
            f"[webhook slack]\nscheme = hmac\nsecret = {SECRET}\n"
            "signature = X-Slack-Signature: v0={hex}\ntime-header = X-Slack-Request-Timestamp\nsigned = v0:{time}:{body}\n")
        self.solo = Solo(cluster, local.free_port(), gateway_flags=("--outside-file", "outside.conf", "--auth-file", "auth.conf"))
        self.solo.gateway.popen.terminate()
        self.solo.gateway.popen.wait()
        self.solo.gateway.environment["no_proxy"] = "*"
        self.solo.gateway.start()
        self.solo.wait_ready()
        self.solo.deploy(self.solo.write("shop", *application()))

    def start_proxy(self, password="sesame-open", more=""):
        if self.proxy:
            self.proxy.kill()
        host, port = self.proxy_address.split(":")
        (self.cluster.workdir / "proxy.conf").write_text(f"Listen {host}\nPort {port}\nLogLevel Connect\nBasicAuth gate {password}\n{more}")
        self.proxy = Process("proxy", ["stdbuf", "-oL", "tinyproxy", "-d", "-c", "proxy.conf"], self.cluster.workdir).start()
        self.cluster.others.append(self.proxy)
        wait_until(lambda: http.request(self.proxy_address, "/"), 60, "the proxy listens", alive=[self.proxy])

    def tunnels(self, url):
        return self.proxy.log_path.read_text().count(f"CONNECT {url.split('/')[2]} ")

    def call(self, method, script, file=None, **request):
        """Returns the response or the error. The call must use up the script."""
        self.api.seen.clear()
        for response in script:
            self.api.script.put(response)
        result = self.solo.call("shop.v1.Shop", method, {"in": {"id": "7", **request}, "file": file}).json()
        assert len(self.api.seen) == len(script), (result, self.api.seen)
        return result.get("out") or result.get("file") or result


OK = (200, {"id": "done"})


def headers(test):
    reply = (201, {"id": "a", "link": "from the body", "total": 1},
             {"Link": "<next>", "link": "<last>", "Set-Cookie": "a=1", "set-cookie": "b=2"})
    out = test.call("Post", [reply], base="b", account="acct_1", tags=["x", "", "é"], weight=-3, accept="application/vnd.github+json")
    assert out == {"id": "a", "status": 201, "link": "<next>, <last>", "cookies": ["a=1", "b=2"]}, out
    path, sent, body = test.api.seen[0]
    assert (path, json.loads(body)) == ("/items/7.json", {"base": "b"})
    assert (sent["Stripe-Account"], sent["X-Weight"], sent.get_all("Accept")) == ("acct_1", "-3", ["application/vnd.github+json"])
    assert [tag.encode("latin-1").decode() for tag in sent.get_all("X-Tag")] == ["x", "", "é"]

    assert test.call("Get", [(204, None, {"X-Total": 2**64 - 1})], account="a")["total"] == str(2**64 - 1)
    path, sent, _ = test.api.seen[0]
    assert path == "/items/7.json" and "X-Weight" not in sent and "If-None-Match" not in sent and sent["Accept"] == "application/json"
    assert test.call("Get", [(304, None)], etag='"1"')["status"] == 304
    assert "X-Total does not fit" in test.call("Get", [(*OK, {"X-Total": "many"})] * 3)["message"]

    for bad in ({"account": "a\r\nX-Admin: 1"}, {"tags": ["a", "b\0"]}, {"account": "x" * 17000},
                {"secret": "s"}, {"key": "k"}, {"host": "h"}):
        error = test.call("Post", [], **bad)
        assert error["code"] == "invalid_argument" and "the field " + next(iter(bad)) in error["message"], error


def raw_bodies(test):
    def file(data, kind):
        return {"data": base64.b64encode(data).decode(), "type": kind}

    image = (200, b" \0\xff", {"Content-Type": "image/png"})
    assert test.call("Convert", [image], file(b"a\0b", "text/csv")) == file(b" \0\xff", "image/png")
    _, sent, body = test.api.seen[0]
    assert (sent.get_all("Content-Type"), body) == (["text/csv"], b"a\0b")


def paths(test):
    assert test.call("Compare", [OK], base="a/b", id="c d")["id"] == "done" and test.api.seen[0][0] == "/va%2Fb...c%20d"
    assert test.call("Get", [], id="..")["code"] == test.call("Get", [], id="")["code"] == "invalid_argument"


def redirects(test):
    def to(location, status=301):
        return status, "<p>moved", {"Location": location}

    hops = [to("8.json?a=1"), to("/b", 302), to(f"{test.api.url}/c", 303), to("/d", 307), to("/e", 308)]
    assert test.call("Get", [*hops, OK], account="a")["id"] == "done"
    assert [path for path, _, _ in test.api.seen] == ["/items/7.json", "/items/8.json?a=1", "/b", "/c", "/d", "/e"]
    assert all((sent["X-Api-Key"], sent["Stripe-Account"]) == (SECRET, "a") for _, sent, _ in test.api.seen)
    assert "301, to /again" in test.call("Get", [to("/again")] * 6)["message"]
    for elsewhere in (test.other.url, f"https://{test.api.address}", f"http://me@{test.api.address}",
                      f"http://localhost:{test.api.server_port}"):
        assert test.call("Get", [to(elsewhere)])["code"] == "failed_precondition"
    assert test.call("Post", [to("/b", 307)])["code"] == "failed_precondition" and not test.other.seen


def retryable_statuses(test):
    limits = [(403, {}, {"Retry-After": 0}), (403, {}, {"X-RateLimit-Remaining": 0, "X-RateLimit-Reset": 1})]
    assert test.call("Post", [*limits, OK])["id"] == "done"
    assert test.call("Post", [(403, {})])["code"] == "permission_denied"
    assert test.call("Post", [(529, {}), (503, {}), (529, {})])["code"] == "unavailable"
    assert test.call("Post", [None, *[(529, {})] * 3, OK])["id"] == "done"  # in doubt, so it must not fail


def proxy(test):
    wait_until(lambda: "/keys" in test.issuer.paths, 60, "the gateway has fetched the issuer's keys")
    test.other.script.put((200, {"access_token": "token-for-far", "token_type": "bearer"}))
    assert test.call("Tunnel", [OK])["id"] == "done"
    assert "Proxy-Authorization" not in test.api.seen[0][1] and test.api.seen[0][1]["Authorization"].endswith("token-for-far")
    assert (test.tunnels(test.api.url), test.tunnels(test.other.url)) == (1, 1) and test.tunnels(test.issuer.base) >= 2
    # The service has no idempotency keys, so any doubt would hold the call.
    for settings in ({"password": "other"}, {"more": "ConnectPort 1\n"}):
        test.start_proxy(**settings)
        error = test.call("Tunnel", [])
        assert error["code"] == "unavailable" and "CONNECT" in error["message"], error
    test.proxy.kill()
    assert test.call("Tunnel", [])["code"] == "unavailable"
    assert "sesame" not in test.solo.gateway.log_path.read_text()


def webhook(test):
    body, now = b'{"id":"1"}', int(time.time())
    signed = {"Content-Type": "application/json", "X-Slack-Request-Timestamp": now,
              "X-Slack-Signature": "v0=" + hmac.digest(SECRET.encode(), b"v0:%d:%s" % (now, body), "sha256").hex()}

    def deliver(sent=body, **more):
        return http.request(test.solo.address, "/hook", "POST", sent, {**signed, **more})

    assert deliver().json() == deliver(**{"Webhook-Id": "2"}).json() == {"id": hashlib.sha256(body).hexdigest()}
    assert deliver(b'{"id":"2"}').status == deliver(**{"X-Slack-Request-Timestamp": now + 1}).status == 401


def run(cluster):
    test = Test(cluster)
    for step in (headers, raw_bodies, paths, redirects, retryable_statuses, proxy, webhook):
        print(step.__name__, flush=True)
        step(test)


if __name__ == "__main__":
    if not shutil.which("tinyproxy"):
        scenario.skip("tinyproxy is not installed")
    scenario.application(run, root=False)
