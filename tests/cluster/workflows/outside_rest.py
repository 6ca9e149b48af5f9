"""Payments through a REST service with OAuth2 that misbehaves as real ones do, and calls to etcd's JSON API. Whatever happens, the
service keeps exactly the money of the calls that succeeded.

    outside_rest.py [--orders N]"""
import base64
import collections
import json
import random
import shutil
import sys
import threading
import time
import urllib.parse

from lib import http, local, mock, scenario
from lib.courier import Site
from lib.process import Process

ORDERS = int(sys.argv[sys.argv.index("--orders") + 1]) if "--orders" in sys.argv else 40
CLIENT_ID = "shop:1"
DECLINED_CENTS = 13
DROP = None

# Responses that replace the real one. Before the work, a proxy or a rate limit answers; after it, the response is lost or a proxy gives up.
BEFORE = (DROP, (429, {}), (500, {}), (502, "<p>bad gateway"))
AFTER = (DROP, (500, {"error": {"message": "oops"}}), (504, "<p>timeout"))
# A retry may also meet these. They would end a first attempt with an error.
ON_RETRY = ((409, {"error": {"message": "the key is in use"}}), (404, "<p>no route"), (400, "<p>bad request"), (403, {}),
            (422, {"message": "already in progress"}))


class Provider(mock.Server):
    """The payment service and its token endpoint."""

    def __init__(self):
        super().__init__()
        self.lock, self.random = threading.Lock(), random.Random(1)
        self.secret, self.lifetime_s, self.token_failure = "first secret+/:", 3600, None
        self.tokens, self.token_requests = {}, []
        self.token_gate = threading.Event()
        self.token_gate.set()
        self.rejects_all, self.fault_rate, self.unanswered = False, 0, set()
        self.charges, self.stored, self.bodies = [], {}, {}
        self.requests, self.unauthorized = collections.Counter(), 0

    def respond(self, request):
        response = self.response(request, request.body.decode())
        if response is not DROP:
            request.reply(*response)

    def balance(self, order):
        return sum(charge["amount"] - charge["refunded"] for charge in self.charges if charge["order"] == order)

    def issue_token(self, headers, form):
        if self.token_failure:
            return self.token_failure[0]
        if "Authorization" in headers:
            given = [urllib.parse.unquote_plus(part) for part in base64.b64decode(headers["Authorization"].split()[1]).decode().split(":")]
        else:
            given = [form.pop("client_id"), form.pop("client_secret")]
        if given != [CLIENT_ID, self.secret] or form != {"grant_type": "client_credentials", "scope": "pay refund"}:
            return 401, {"error": "invalid_client", "error_description": f"bad secret {given[1]} in {headers['Authorization']}"}
        token = f"token-{self.random.getrandbits(64):016x}"
        self.tokens[token] = time.monotonic() + self.lifetime_s
        return 200, {"access_token": token, "token_type": "bearer", "expires_in": self.lifetime_s}

    def execute(self, path, form):
        if path != "/api/v1/charges":
            charge = self.charges[int(path.split("/")[4])]
            if charge["refunded"]:
                return 400, {"error": {"message": "already refunded"}}
            charge["refunded"] = charge["amount"]
            return 200, "ok"  # not JSON, but the response message has no fields
        order, amount = form["metadata[order]"], int(form["amount"])
        if amount == DECLINED_CENTS:
            return 402, {"error": {"code": "card_declined", "message": f"Your card was declined. {self.echo(order)}".strip()}}
        self.charges.append({"id": len(self.charges), "order": order, "amount": amount, "refunded": 0})
        return 200, {**self.charges[-1], "note": self.echo(order) or None}

    def echo(self, order):
        return " ".join(list(self.tokens)[-2:]) if order.startswith("echo") else ""

    def post(self, path, key, body):
        form = dict(urllib.parse.parse_qsl(body))
        self.requests[form.get("metadata[order]")] += 1
        assert self.bodies.setdefault(key, (path, body)) == (path, body), "a retry differs from the first request"
        if self.random.random() < self.fault_rate:
            return self.random.choice(BEFORE + (ON_RETRY if key in self.stored else ()))
        if key not in self.stored:
            self.stored[key] = self.execute(path, form)
        if form.get("metadata[order]") in self.unanswered:
            return DROP
        return self.random.choice(AFTER) if self.random.random() < self.fault_rate else self.stored[key]

    def response(self, request, body):
        path, _, query = request.path.partition("?")
        if path == "/token":
            self.token_requests.append("Authorization" in request.headers)
            self.token_gate.wait()
        if "/slow/" in path:
            time.sleep(0.5)
        if path.startswith("/typo"):
            return 404, "<p>no route"
        with self.lock:
            if path == "/token":
                return self.issue_token(request.headers, dict(urllib.parse.parse_qsl(body)))
            if self.rejects_all or self.tokens.get(request.headers["Authorization"].removeprefix("Bearer "), 0) < time.monotonic():
                self.unauthorized += 1
                return 401, {"message": f"rejected {request.headers['Authorization']}"}
            assert request.headers["User-Agent"] and request.headers["Accept"] == "application/json"
            if request.command == "POST":
                assert request.headers["Content-Length"] and bool(body) == ("Content-Type" in request.headers)
                return self.post(path, request.headers["Request-Id"], body)
            assert query == "limit=10" and path.count("/") == 5, request.path
            return 200, [charge for charge in self.charges if charge["order"] == urllib.parse.unquote(path.split("/")[4])]


class Test:
    def __init__(self, cluster):
        self.provider, self.secret_file, self.kept = Provider(), cluster.workdir / "secret", {}
        self.secret_file.write_text(self.provider.secret)
        self.site = Site(cluster, self.file(), application="teller")

    def file(self, extra=""):
        url = f"http://127.0.0.1:{self.provider.server_port}"
        return (f"[teller.v1.Payments]\nurl = {url}/api\nprotocol = rest\nencoding = form\nidempotency-header = Request-Id\n"
                f"attempts = 2\nwait-for-s = 0\npause-ms = 10\npause-max-ms = 100\ntimeout-ms = 300000\noauth-token-url = {url}/token\n"
                f"oauth-client-id = {CLIENT_ID}\noauth-client-secret = ${{file:{self.secret_file}}}\noauth-scope = pay refund\n{extra}\n")

    def begin(self, name, cents=100, abort=False):
        return name, self.site.begin("Pay", {"name": name, "cents": cents, "abort": abort})

    def end(self, payment):
        """Returns the result, and records how much money the method believes that the service has."""
        name, call = payment
        result = self.site.result(call)
        self.kept[name] = 0 if result.get("code") else int(result["result"]["cents"])
        return result

    def pay(self, name, cents=100):
        return self.end(self.begin(name, cents))

    def call(self, method, name):
        return self.site.result(self.site.begin(method, {"name": name}))

    def revoke_tokens(self):
        with self.provider.lock:
            self.provider.tokens = dict.fromkeys(self.provider.tokens, 0)


def one_token_request_at_a_time(test):
    provider = test.provider
    for wave in (1, 2):
        provider.token_gate.clear()
        payments = [test.begin(f"wave {wave}/{i}") for i in range(5)]
        test.site.wait(lambda: len(provider.token_requests) >= wave, "a token is requested")
        test.site.wait(lambda: all("a gateway is calling it" in test.site.ctl("task", "show", call) for _, call in payments),
                       "the gateway has claimed the calls")
        provider.token_gate.set()
        assert not any(test.end(payment).get("code") for payment in payments)
        assert provider.token_requests == [True] * wave
        test.revoke_tokens()


def text_stays_text(test):
    name = "a&amount=1/b?c#d %41+\r\nX: é]"
    assert test.pay(name, 2 ** 63 + 1)["result"]["cents"] == str(2 ** 63 + 1)
    assert test.call("Audit", name)["result"]["cents"] == str(2 ** 63 + 1)
    for name in ("", "..", "../../token"):
        result = test.call("Audit", name)
        assert result["code"] == "invalid_argument" and "the field order is in the path" in result["message"], result


def messages_and_masks(test):
    result = test.pay("declined", DECLINED_CENTS)
    assert (result["code"], result["message"]) == ("failed_precondition", "<Your card was declined.>"), result
    count = len(test.provider.token_requests)
    test.site.configure(test.file("[teller.v1.Payments/Charge]\nerror-message = error.code"))
    assert test.pay("declined by code", DECLINED_CENTS)["message"] == "<card_declined>"
    test.site.configure(test.file())
    masked = " ".join(["*" * 22] * 2)
    assert test.pay("echo")["result"]["text"] == test.provider.echo("echo"), "a response is never changed"
    assert test.pay("echo declined", DECLINED_CENTS)["message"] == f"<Your card was declined. {masked}>"
    assert len(test.provider.token_requests) == count, "a reload with the same credentials keeps the token"


def wrong_urls_are_named(test):
    site, url = test.site, f"http://127.0.0.1:{test.provider.server_port}"
    site.configure(test.file().replace("/api", "/typo"))
    for _ in range(2):
        assert test.call("Audit", "private-order")["message"] == "<HTTP status 404>"
    line = f'request="GET {url}/typo/v1/orders/{{order}}/charges" status=404'
    log = site.wait(lambda: line in (text := site.gateway.log_path.read_text()) and text, "the request is logged")
    assert "private-order" not in log, log
    site.configure(test.file().replace("/token", "/typo?tenant=private"))
    assert test.call("Audit", "a")["message"] == f"<cannot get an OAuth2 token from {url}/typo: HTTP status 404>"
    path = test.secret_file.with_name("path")
    path.write_text("typo-private")
    for part in ("/api", "/token"):
        site.configure(test.file().replace(part, f"/${{file:{path}}}"))
        assert "HTTP status 404" in (message := test.call("Audit", "a")["message"]) and "private" not in message, message
    log = site.wait(lambda: f"GET {url}/${{file:" in (text := site.gateway.log_path.read_text()) and text, "the URL is logged as written")
    assert "private" not in log, log
    site.configure(test.file().replace(f"{url}/api", url.replace("http:", "https:")))
    assert "change the URL to http://" in (message := test.call("Audit", "a")["message"]), message
    site.configure(test.file())


def a_401_renews_once(test):
    provider = test.provider
    requests, unauthorized = len(provider.token_requests), provider.unauthorized
    provider.rejects_all = True
    result = test.pay("rejected")
    provider.rejects_all = False
    assert (result["code"], result["message"]) == ("unauthenticated", f"<rejected Bearer {'*' * 22}>"), result
    assert (len(provider.token_requests), provider.unauthorized) == (requests + 1, unauthorized + 2)


def token_endpoint_is_down(test):
    """A new call fails, because it has not started. A call in doubt waits."""
    provider, site = test.provider, test.site
    provider.unanswered = {"in doubt"}
    doubtful = test.begin("in doubt")
    site.wait(lambda: provider.balance("in doubt"), "the service has done the work")
    provider.token_failure = [DROP]
    test.revoke_tokens()
    failures = (DROP, (503, {"error": "maintenance"}), (200, "<p>sign in"), (200, {"access_token": "a\r\nX-Injected: 1"}))
    for i, failure in enumerate(failures):
        provider.token_failure = [failure]
        result = test.pay(f"no token {i}")
        assert result["code"] == "unavailable" and "cannot get an OAuth2 token" in result["message"], result
    assert site.state(doubtful[1])["state"] == "waiting"
    provider.unanswered, provider.token_failure = set(), None
    assert not test.end(doubtful).get("code")


def a_new_secret_takes_effect(test):
    provider = test.provider
    provider.secret = "second secret&="
    test.revoke_tokens()
    message = test.pay("old secret")["message"]
    assert message == (f"<cannot get an OAuth2 token from http://127.0.0.1:{provider.server_port}/token: HTTP status 401: "
                       f"bad secret {'*' * 15} in Basic {'*' * 44}>"), message
    reloads = test.site.gateway.log_path.read_text().count("outside_services")
    test.secret_file.write_text(provider.secret)
    test.site.wait(lambda: test.site.gateway.log_path.read_text().count("outside_services") > reloads, "the gateway reads the secret")
    assert not test.pay("new secret").get("code")


def tokens_are_renewed_before_they_expire(test):
    """The service would accept the token for an hour, so only its stated lifetime can make the gateway ask again."""
    provider = test.provider
    provider.lifetime_s, count = 1, len(provider.token_requests)
    test.site.configure(test.file("oauth-auth = body"))

    def renewed():
        with provider.lock:
            provider.tokens = dict.fromkeys(provider.tokens, time.monotonic() + 3600)
        assert not test.call("Audit", "echo").get("code")
        return len(provider.token_requests) >= count + 3
    test.site.wait(renewed, "the token is renewed twice")
    assert not any(provider.token_requests[count:]), "the credentials are in the body"
    provider.lifetime_s = 3600


def forgotten_keys(test):
    provider, site = test.provider, test.site
    site.configure(test.file("retry-for-s = 1"))
    provider.unanswered = {"forgotten"}
    payment = test.begin("forgotten")
    site.wait(lambda: provider.balance("forgotten"), "the service has done the work")
    assert "retry-for-s" in site.wait_held(payment[1])
    key = next(key for key, (_, body) in provider.bodies.items() if "forgotten" in body)
    _, charge = provider.stored.pop(key)
    provider.unanswered, requests = set(), provider.requests["forgotten"]
    site.configure(test.file())
    assert not test.pay("after the hold").get("code")
    site.ctl("task", "resolve", payment[1], "--key", key, "--response", json.dumps({"id": str(charge["id"]), "amount": 100}), "--yes")
    assert not test.end(payment).get("code") and provider.requests["forgotten"] == requests


def a_slow_service_raises_no_alarm(test):
    """Calls queue for seconds, and between two of them the gateway has none."""
    site = test.site
    site.configure(test.file("at-once = 1"))
    for call in [site.begin("Audit", {"name": "slow"}) for _ in range(16)]:
        while site.state(call)["state"] != "executed":
            assert not http.metrics(site.admin)["maroon_durable_calls_untaken"]
            time.sleep(0.03)
    site.configure(test.file())


def faults(test):
    provider, site = test.provider, test.site
    provider.fault_rate, provider.lifetime_s = 0.3, 2
    test.revoke_tokens()
    payments = [test.begin(f"order {i}", DECLINED_CENTS if i % 7 == 0 else 100 + i, abort=i % 3 == 0) for i in range(ORDERS)]
    site.wait(lambda: provider.requests[payments[ORDERS // 2][0]], "half of the orders have started")
    site.gateway.kill()
    site.gateway.start()
    site.wait_ready()
    outcomes = collections.Counter()
    for i, payment in enumerate(payments):
        if i % 10 == 5:
            test.revoke_tokens()
        outcomes[test.end(payment).get("code", "ok")] += 1
    print(dict(outcomes), f"{sum(provider.requests.values())} requests", flush=True)
    assert outcomes["ok"] and outcomes["aborted"] and outcomes["failed_precondition"], outcomes


def etcd(test, cluster):
    port = local.free_port()
    url, peer = f"http://127.0.0.1:{port}", f"http://127.0.0.1:{port + 1}"
    cluster.others.append(Process("etcd", [shutil.which("etcd"), "--data-dir", cluster.workdir / "etcd", "--listen-client-urls", url,
                                           "--advertise-client-urls", url, "--listen-peer-urls", peer, "--initial-advertise-peer-urls",
                                           peer, "--initial-cluster", f"default={peer}"], cluster.workdir).start())
    test.site.wait(lambda: http.request(f"127.0.0.1:{port}", "/health").status == 200, "etcd is ready")
    test.site.configure(f"[teller.v1.Etcd]\nurl = {url}\nprotocol = rest\n")
    result = test.call("Store", "ключ?>")["result"]
    assert result["text"] == "ключ?>" and int(result["cents"]) >= 2, result
    result = test.call("Store", "")
    assert (result["code"], result["message"]) == ("invalid_argument", "<etcdserver: key is not provided>"), result


def outside_rest(cluster):
    test = Test(cluster)
    for part in (one_token_request_at_a_time, text_stays_text, messages_and_masks, a_401_renews_once, token_endpoint_is_down,
                 a_new_secret_takes_effect, tokens_are_renewed_before_they_expire, forgotten_keys, wrong_urls_are_named,
                 a_slow_service_raises_no_alarm, faults):
        print(part.__name__, flush=True)
        part(test)
        wrong = {name: (cents, test.provider.balance(name)) for name, cents in test.kept.items() if cents != test.provider.balance(name)}
        assert not wrong, wrong
    assert sum(test.kept.values()) == sum(charge["amount"] - charge["refunded"] for charge in test.provider.charges)
    for process in (test.site.gateway, test.site.node):
        log = process.log_path.read_text(errors="replace")
        assert not any(secret in log for secret in ("first secret", "second secret", *test.provider.tokens)), process.name
    etcd(test, cluster)


if __name__ == "__main__":
    scenario.application(outside_rest, root=False)
