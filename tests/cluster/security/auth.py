"""Authentication at the gateway, with one node: tokens made by jose, API keys, webhook secrets, key rotation, reloading, rate limits, who
may see which page and result, and the tokens of `app dev`."""
import base64
import concurrent.futures
import contextlib
import hashlib
import json
import os
import subprocess
import tempfile
import time

from lib import cluster as c
from lib import http, local, maroonctl
from lib.cases import SharedCluster
from lib.issuer import Issuer, Signer
from lib.process import Process, wait_until
from lib.solo import Solo
from lib.websocket import WebSocket

SERVICE = "club.v1.Club"
ORIGIN = "https://shop.example"
READ = f"/{SERVICE}/Who?encoding=json&message=%7B%7D"
REBOUND = {"Host": "rebound.example"}
SCHEMES = ("stripe", "github", "standard")
SECRETS = ["whsec_" + base64.b64encode(bytes([n]) * 24).decode() for n in range(3)]

PROTO = """
import "google/api/annotations.proto";
message Counter { option (maroon.table) = {key: "id"}; uint64 id = 1; uint64 value = 2; }
message Ask { uint64 number = 1; }
message Seen { string id = 1 [(maroon.max_bytes) = 63]; bool staff = 2; bool boss = 3; string claim = 4 [(maroon.max_bytes) = 500];
               uint64 count = 5; }
service Club {
  rpc Who(Ask) returns (Seen) { option (maroon.allow) = "anyone"; option idempotency_level = NO_SIDE_EFFECTS; }
  rpc Count(Ask) returns (Seen) { option (maroon.allow) = "anyone"; }
  rpc Manage(Ask) returns (Seen) { option (maroon.allow) = "staff"; }
  rpc Await(Ask) returns (Seen) { option (maroon.allow) = "anyone"; option (maroon.durable) = true; }
""" + "".join(f"""  rpc {name.title()}(Ask) returns (Seen) {{
    option (maroon.allow) = "webhook:{name}"; option (google.api.http) = {{post: "/hooks/{name}" body: "*"}};
  }}
""" for name in SCHEMES) + "}\n"

SOURCE = """
static enum mrn_code see(struct club_seen *seen, const char *claim) {
    mrn_copy(seen->id, mrn_caller());
    mrn_copy(seen->claim, mrn_caller_claim(claim));
    seen->staff = mrn_caller_has("staff");
    seen->boss = mrn_caller_has("boss");
    return MRN_CODE_OK;
}

enum mrn_code club_count(const struct club_ask *request, struct club_seen *response) {
    struct club_counter counter;
    club_counter_get(request->number, &counter);
    response->count = ++counter.value;
    club_counter_save(&counter);
    return see(response, "org.id");
}

enum mrn_code club_await(struct mrn_task *task, const struct club_ask *request, struct club_seen *response) {
    struct club_counter counter;
    club_counter_get(request->number, &counter);
    club_counter_wait(task, &counter, MRN_FOREVER);
    return see(response, "org.id");
}
""" + "".join(f"""
enum mrn_code club_{name}(const struct club_ask *request, struct club_seen *response) {{
    (void)request;
    return see(response, "{'event' if name in SCHEMES else 'org.id'}");
}}
""" for name in ("who", "manage", *SCHEMES))


def bearer(token):
    return {"Authorization": f"Bearer {token}"} if token else {}


def replace(path, text):
    fresh = path.with_suffix(".new")
    fresh.write_text(text)
    os.replace(fresh, path)


def new_key(name):
    done = maroonctl.run("key", "new", name).stdout
    return done.split("\n\n")[1], done[done.index("[key "):].replace("roles =", "roles = {}")


def refused(answer, status, text=""):
    assert answer.status == status and text in answer.json()["message"], (answer.status, answer.body, text)
    assert (status == 401) == answer.headers.get("www-authenticate", "").startswith("Bearer "), answer.headers
    assert "maroon-tx-id" not in answer.headers, answer.headers
    return answer


class Test:
    def __init__(self, cluster, sign):
        self.cluster, self.sign = cluster, sign
        self.jwks = {name: sign("key", name=name, **kind) for name, kind in {
            "rsa": {"bits": 2048}, "weak": {"bits": 1024}, "p256": {"curve": "P-256"}, "p384": {"curve": "P-384"},
            "p521": {"curve": "P-521"}, "next": {"curve": "P-256"}}.items()}
        self.issuer = Issuer([self.jwks[name] for name in ("rsa", "weak", "p256", "p384", "p521")] + [
            {**self.jwks["rsa"], "kid": "only-rs256", "alg": "RS256"}, {**self.jwks["rsa"], "kid": "encrypts", "use": "enc"}],
            cluster.workdir)
        self.url = self.issuer.base + "/acme"
        self.operator, operator = new_key("ops")
        self.monitor, monitor = new_key("metrics")
        self.base = (f"[issuer acme]\nurl = {self.url}\nca-file = {self.issuer.ca_file}\naudience = shop, app\n"
                     "roles-claim = realm_access.roles\nroles = staff, monitor\nclaims = org.id\n"
                     + operator.format("operator") + monitor.format("monitor"))
        self.file = cluster.workdir / "auth.conf"
        self.file.write_text(self.base)
        self.solo = Solo(cluster, local.free_port(), gateway_flags=("--auth-file", self.file, "--http-allowed-origins", ORIGIN))
        self.gateway, self.address = cluster.others[-1], self.solo.address
        self.solo.write("club", PROTO, SOURCE)
        self.solo.deploy("club")
        wait_until(lambda: self.call("Who", self.token()).status == 200, 120, "the application is served", alive=[self.gateway])

    def token(self, key="p256", header=None, operation="token", **claims):
        claims = {"iss": self.url, "aud": "shop", "sub": "ann", "exp": int(time.time()) + 3600, **claims}
        header = {"alg": "ES256", "kid": key, **(header or {})}
        return self.sign(operation, key=key, header={name: value for name, value in header.items() if value is not None},
                         payload=json.dumps({name: value for name, value in claims.items() if value is not None}))

    def call(self, method, token=None, number=0, headers=None, address=None):
        return http.call(address or self.address, SERVICE, method, {"number": number}, 120, {**bearer(token), **(headers or {})})

    def who(self, token):
        answer = self.call("Who", token)
        assert answer.status == 200, answer.body
        return answer.json()

    def get(self, path, token=None, headers=None, address=None):
        return http.request(address or self.address, path, headers={**bearer(token), **(headers or {})}, timeout=120)

    def metric(self, name):
        return float(self.get("/metrics", self.monitor).body.decode().split(f"\nmaroon_{name} ")[1].split()[0])

    def logged(self, text):
        return self.gateway.log_path.read_text().count(text)

    def reload(self, more=""):
        """Waits for the new file by a key that only it has."""
        marker = os.urandom(16).hex()
        replace(self.file, f"{self.base}{more}\n[key marker]\nsha256 = {hashlib.sha256(marker.encode()).hexdigest()}\n")
        wait_until(lambda: self.get("/v1/services", marker).status == 200, 60, "the file is reloaded")


class Auth(SharedCluster):
    @classmethod
    def start(cls, sign):
        cls.t = Test(cls.cluster, sign)
        cls.plain = cls.t.solo.add_gateway("plain")

    def test_gateway_without_auth_file(self):
        assert self.t.call("Who", "bad", address=self.plain).json()["id"] == ""
        assert self.t.call("Manage", address=self.plain).headers["www-authenticate"], "the node refuses it"

    def test_results(self):
        t, plain = self.t, self.plain
        ann, bob = t.token(), t.token(sub="bob")
        counts = [t.call("Count", token, 1, {"Idempotency-Key": "one"}).json()["count"]
                  for token in (ann, bob, t.token(org={"id": "7"}), bob)]
        assert counts == ["1", "2", "1", "2"], "each caller id has its own keys"

        def begin(method, token, number):
            answer = t.call(method, token, number, {"Prefer": "respond-async"})
            assert answer.status == 202, answer
            return answer.headers["location"]

        def check(path, state, owner, caller_id):
            for token in (owner or t.operator, t.operator):
                wait_until(lambda: t.get(path, token).json()["state"] == state, 60, f"the transaction is {state}")
                assert state == "waiting" or t.get(path, token).json()["result"]["id"] == caller_id
            assert state != "waiting" or t.get(path, owner or t.operator).json()["waitsFor"]
            assert t.get(path, owner or t.operator).headers["cache-control"] == "no-store"
            refused(t.get(path), 401)
            assert "maroon-epoch" not in refused(t.get(path, bob, {"Prefer": "wait=60"}), 403, "own caller").headers
            other = t.get(path, ann, address=plain)  # without an auth-file, the header is ignored
            assert b"acme:ann" not in other.body and b"waiting" not in other.body if owner else other.status == 200, other

        for number, (owner, caller_id) in enumerate(((ann, "acme:ann"), (None, "")), 2):
            check(begin("Count", owner, 0), "executed", owner, caller_id)
            path = begin("Await", owner, number)
            check(path, "waiting", owner, caller_id)
            with concurrent.futures.ThreadPoolExecutor() as pool:
                waiting = pool.submit(t.get, path, owner or t.operator, {"Prefer": "wait=60"})
                assert t.get(path, owner or t.operator, {"Prefer": "wait=1"}).json()["state"] == "waiting"
                t.call("Count", bob, number)
                assert waiting.result().json()["result"]["id"] == caller_id
            check(path, "executed", owner, caller_id)

    def test_unsatisfiable_rules(self):
        t = self.t
        event = "access_rule_unsatisfiable rule="
        wait_until(lambda: t.logged(f"{event}webhook:standard method={SERVICE}/Standard"), 60, "a deployment is checked")
        assert t.logged(event) == len(SCHEMES)
        base, t.base = t.base, t.base.replace("roles = staff,", "roles = Staff,")
        t.reload("".join(f"[webhook {name}]\nscheme = {name}\nsecret = {SECRETS[0]}\n" for name in SCHEMES))
        wait_until(lambda: t.logged(f"{event}staff method={SERVICE}/Manage"), 60, "a new file is checked")
        assert t.logged(event) == len(SCHEMES) + 1
        t.base = base
        t.reload()

    def test_invalid_configuration(self):
        t = self.t
        path = t.cluster.workdir / "bad.conf"
        path.write_text("[issuer acme]\naudience = shop\nurl = http://id.example\n")
        for flags, text in ((["--auth-file", path], f"{path}:1: the url of the issuer acme must be https"),
                            (["--auth-file", path, "--check-config"], f"{path}:1: "),
                            (["--auth-dev-tokens", "--http-address", "0.0.0.0", "--check-config"], "must be a loopback address"),
                            (["--http-trusted-proxies", "10.0.0.0/33", "--check-config"], '"10.0.0.0/33" is not')):
            done = subprocess.run([c.absolute(c.GATEWAY), *flags], capture_output=True, text=True, timeout=120, check=False)
            assert done.returncode == 2 and text in done.stderr, done

    def test_good_tokens(self):
        t = self.t
        now = int(time.time())
        algorithms = [("rsa", kind + bits) for kind in ("RS", "PS") for bits in ("256", "384", "512")]
        for key, algorithm in algorithms + [("p256", "ES256"), ("p384", "ES384"), ("p521", "ES512")]:
            assert t.who(t.token(key, {"alg": algorithm}))["id"] == "acme:ann", algorithm
        for claims in ({"aud": ["other", "app"]}, {"nbf": now + 50}, {"exp": now - 5}, {"exp": now + 99.5}, {"pad": "x" * 12000},
                       {"header": {"kid": None}}, {"name": "a\ud83d", "nul": "\0", "\0": 1, "big": 2**64 - 1}):
            assert t.who(t.token(**claims))["id"] == "acme:ann", claims
        for roles in (["boss", "staff"], "boss staff"):
            seen = t.who(t.token(realm_access={"roles": roles}))
            assert seen["staff"] and not seen["boss"], "an issuer grants only the roles that its section lists"
        for roles in ("staffer", "staff\0x", ["staff\0x"]):
            assert not t.who(t.token(roles=["staff"], realm_access={"roles": roles}))["staff"]
        for claims, text in (({"org": {"id": "7"}}, "7"), ({"org.id": 7}, "7"), ({"org": {"id": ["a", True]}}, '["a",true]'), ({}, ""),
                             ({"org.id": 0.1}, "0.1"), ({"org.id": [2**64 - 1]}, f"[{2**64 - 1}]"), ({"org.id": "a\ud83d"}, "a\ufffd")):
            assert t.who(t.token(**claims))["claim"] == text, claims
        assert t.who(t.token(sub="s" * 58))["id"] == "acme:" + "s" * 58
        for subject in ("s" * 59, "#short"):
            digest = base64.urlsafe_b64encode(hashlib.sha256(subject.encode()).digest()).decode().rstrip("=")
            assert t.who(t.token(sub=subject))["id"] == "acme:#" + digest
        room = 512 - len("acme:ann\0\0org.id\0\0")
        assert t.who(t.token(org={"id": "x" * room}))["claim"] == "x" * room
        refused(t.call("Who", t.token(org={"id": "x" * (room + 1)})), 401, "exceed 512 bytes")
        assert t.who(None)["id"] == "" and t.who(t.operator)["id"] == "key:ops"
        token = t.token(sub="cached")
        checks = t.metric("auth_signature_checks_total")
        assert all(t.call("Who", headers={"Authorization": f"bearer  {token} "}).json()["id"] == "acme:cached" for _ in range(3))
        assert t.metric("auth_signature_checks_total") == checks + 1

    def test_bad_tokens(self):
        t = self.t
        now, good = int(time.time()), t.token()
        head, _, signature = good.split(".")
        tokens = [(t.token(**claims), text) for claims, text in (
            ({"iss": t.url + "/"}, "not the url of an issuer"), ({"iss": None}, "not the url of an issuer"),
            ({"aud": "shops"}, 'include "shop", but it has "shops"'), ({"aud": ["other"]}, "`aud`"), ({"aud": None}, "`aud`"),
            ({"sub": None}, "`sub`"), ({"sub": ""}, "`sub`"), ({"sub": 7}, "`sub`"), ({"sub": "ann\0x"}, "`sub`"),
            ({"sub": "ann\ud83d"}, "`sub`"), ({"org.id": "7\0x"}, "contains U+0000"), ({"iss": t.url + "\0"}, "not the url of an issuer"),
            ({"exp": None}, "`exp`"), ({"exp": str(now + 99)}, "`exp`"), ({"exp": now - 61}, "has expired"),
            ({"nbf": now + 600}, "not valid yet"), ({"pad": "x" * 12400}, "the limit is 16384"),
            ({"header": {"crit": ["extension"], "extension": 1}}, "`crit`"),
            ({"key": "rsa", "header": {"alg": "HS256"}}, "must be RS, PS or ES"),
            ({"key": "rsa", "header": {"alg": "PS256", "kid": "only-rs256"}}, "is not for PS256"),
            ({"key": "rsa", "header": {"alg": "RS256", "kid": "p256"}}, "is not for RS256"),
            ({"key": "rsa", "header": {"alg": "RS256", "kid": None}}, "needs a `kid`"),
            ({"header": {"kid": "p384"}}, "is not for ES256"),
            ({"key": "next", "header": {"kid": "p256", "jwk": t.jwks["next"], "jku": t.issuer.base + "/other"}}, "signature is invalid"))]
        tokens += [(t.sign("unsignedToken", claims={"iss": t.url, "aud": "shop", "sub": "ann", "exp": now + 99}), '"none"'),
                   (f"{head}.{t.token(sub='bob').split('.')[1]}.{signature}", "signature is invalid"),
                   (good.rsplit(".", 1)[0] + ".", "signature is invalid"), (good + ".x", "signed JWT"),
                   (t.operator[:-1], "known API key"), ("dev:ann:staff", "known API key")]
        for token, text in tokens:  # the method admits anyone, but not a bad credential
            assert "invalid_token" in refused(t.call("Who", token), 401, text).headers["www-authenticate"]
        refused(t.call("Who", headers={"Authorization": "Basic YTpi"}), 401, "Bearer TOKEN")
        refused(t.call("Who", good, headers={"authorization": "Bearer other"}), 401, "one Authorization header")
        assert "/other" not in t.issuer.paths
        assert t.metric('auth_failures_total{reason="audience"}') == 3 and t.logged("credential_refused")
        assert not any(t.logged(token[-20:]) for token, _ in tokens), "no token is logged"

    def test_access(self):
        t = self.t
        ann, staff = t.token(), t.token(realm_access={"roles": ["staff"]})
        refused(t.call("Manage"), 401)
        assert t.logged("tenant_claim_unset issuer=acme claim=org.id")
        assert not t.logged("token_roles_ignored"), "only a denial logs it"
        refused(t.call("Manage", ann), 403, 'club.v1.Club/Manage allows only "staff", but the caller acme:ann has no roles')
        wait_until(lambda: t.logged("token_roles_ignored caller=acme:ann issuer=acme") and t.logged("is missing; if"), 60, "it is logged")
        misspelled = t.token(realm_access={"roles": ["Staff", "monitor"]})
        refused(t.call("Manage", misspelled), 403, 'acme:ann has the roles "monitor"')
        wait_until(lambda: t.logged("Staff"), 60, "the ignored role is logged")
        assert not t.logged(misspelled[-20:])
        assert t.call("Manage", staff).json()["staff"]
        refused(http.call(t.address, "echo.v1.Echo", "Echo", {}), 401)  # it has no rules
        assert http.call(t.address, "echo.v1.Echo", "Echo", {}, headers=bearer(ann)).status == 200
        for path in ("/metrics", "/v1/status", "/v1/monitor"):
            refused(t.get(path), 401)
            refused(t.get(path, t.operator), 403, "monitor")
            assert t.get(path, t.monitor).status == (426 if path == "/v1/monitor" else 200)
        for path in ("/v1/services", "/v1/openapi.json"):
            refused(t.get(path), 401)
            assert t.get(path, ann).status == 200
        checks, fresh = t.metric("auth_signature_checks_total"), t.token(sub="probe")
        for token in ("bad", fresh):
            assert t.get("/healthz", token).status == t.get("/readyz", token).status == 200
            assert http.call(t.address, "grpc.health.v1.Health", "Check", {}, headers=bearer(token)).status == 200
        assert t.metric("auth_signature_checks_total") == checks, "a probe's credential is not checked"
        read = t.get(READ, ann, REBOUND)
        assert read.status == 200 and read.headers["cache-control"] == "private, no-cache", read.headers
        for token, status in ((ann, 304), (t.token(sub="bob"), 200), (None, 200)):
            assert t.get(READ, token, {"If-None-Match": read.headers["etag"]}).status == status
        preflight = http.request(t.address, f"/{SERVICE}/Manage", "OPTIONS",
                                 headers={"Origin": ORIGIN, "Access-Control-Request-Method": "POST"})
        assert preflight.status == 204 and "Authorization" in preflight.headers["access-control-allow-headers"]
        assert "WWW-Authenticate" in t.call("Manage", headers={"Origin": ORIGIN}).headers["access-control-expose-headers"]
        for token, status in ((None, "16"), (ann, "0")):
            answer = http.request(t.address, "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo", "POST", b"\0\0\0\0\2\x3a\0",
                                  {"Content-Type": "application/grpc-web", **bearer(token)}, 120)
            assert answer.headers.get("grpc-status") == status or f"grpc-status:{status}".encode() in answer.body.lower().replace(b" ", b"")
        wrong = maroonctl.run("status", admin=t.address, status=1, environment={"MAROON_IDENTITY_FILE": ""})
        assert "is a gateway" in wrong.stderr, wrong

    def test_expiry(self):
        t = self.t

        def still_valid():
            token = t.token(exp=int(time.time()) - 57, realm_access={"roles": ["monitor"]})
            try:
                return token, WebSocket(t.address, "/v1/monitor", headers=bearer(token))
            except AssertionError:  # on a busy machine it has expired already
                return None
        token, watcher = wait_until(still_valid, 120, "a token is cached just before it expires")
        while watcher.message():
            pass
        watcher.close()
        refused(t.call("Who", token), 401, "has expired")

    def test_rotation(self):
        t = self.t
        old, new = t.token(), t.token("next")
        t.who(old)
        t.issuer.keys = [key for key in t.issuer.keys if key["kid"] != "p256"] + [t.jwks["next"]]
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            assert all(seen["id"] == "acme:ann" for seen in pool.map(t.who, [new] * 8)), "requests wait for the new key"
            fetches = t.issuer.paths.count("/keys")
            unknown = [old, t.token("weak", {"alg": "RS256"}, "weakToken"), t.token("rsa", {"alg": "RS256", "kid": "encrypts"})]
            began = time.monotonic()
            for answer in pool.map(lambda token: t.call("Who", token), unknown):
                refused(answer, 401, "has no usable key")
            assert t.issuer.paths.count("/keys") - fetches <= 1 + (time.monotonic() - began) // 10
        t.issuer.keys.append(t.jwks["p256"])
        t.issuer.down = True
        t.reload()
        wait_until(lambda: t.logged("issuer_keys_unavailable"), 60, "the failure is logged")
        assert t.who(t.token("next", sub="bob"))["id"] == "acme:bob", "the last good keys stay in use"
        assert refused(t.call("Who", old), 503, "keys of the issuer acme").headers["retry-after"]
        t.issuer.down = False
        wait_until(lambda: t.call("Who", old).status == 200, 120, "the issuer is back")

    def test_discovery(self):
        t = self.t
        second = Issuer([t.jwks["p256"]])
        second.down = True
        t.reload(f"[issuer local]\nurl = {second.base}/local\naudience = shop\n"
                 f"[issuer untrusted]\nurl = {t.issuer.base}/untrusted\naudience = shop\n")
        token = t.token(iss=second.base + "/local")
        refused(t.call("Who", token), 503, "keys of the issuer local")
        refused(t.call("Who", t.token(iss=t.issuer.base + "/untrusted")), 503)  # it has no ca-file
        assert t.metric("auth_issuers_without_keys") == 2
        second.document, second.down = {"issuer": second.base}, False
        t.reload(f"[issuer local]\nurl = {second.base}/local\naudience = shop\n")
        wait_until(lambda: t.logged("must be exactly the same"), 120, "a document of another issuer is refused")
        refused(t.call("Who", token), 503)
        second.document = {}
        wait_until(lambda: t.call("Who", token).status == 200, 120, "the keys are fetched")
        assert t.who(token)["id"] == "local:ann"

        keys = t.cluster.workdir / "keys.json"
        keys.write_text(json.dumps({"keys": [t.jwks["p256"]]}))
        t.reload(f"[issuer files]\nurl = urn:files\naudience = shop\njwks-file = {keys}\nroles = boss\n")
        old = t.token(iss="urn:files", roles=["boss"])
        assert t.who(old)["boss"]
        replace(keys, json.dumps({"keys": [t.jwks["next"]]}))
        assert t.who(t.token("next", iss="urn:files"))["id"] == "files:ann"
        refused(t.call("Who", old), 401, "has no usable key")

        replace(t.file, t.file.read_text() + "typo = 1\n")
        wait_until(lambda: t.metric("auth_file_refused") == 1, 60, "the error is reported")
        replace(keys, json.dumps({"keys": [t.jwks["p256"]]}))
        removed = t.token("next", iss="urn:files")
        wait_until(lambda: t.call("Who", removed).status == 401, 60, "the key is removed despite the error")
        assert t.who(old)["boss"] and t.metric("auth_file_refused") == 1
        t.reload()

    def test_reload(self):
        t = self.t
        key, section = new_key("billing")
        t.reload(section.format("staff, monitor") + "claims = org.id=7\n")
        assert t.who(key)["staff"] and t.who(key)["claim"] == "7"
        watcher = WebSocket(t.address, "/v1/monitor", headers=bearer(key))
        replace(t.file, "[key billing]\nsha = 1\n")
        wait_until(lambda: t.metric("auth_file_refused") == t.logged(f"{t.file}:2: unknown key") == 1, 60, "the error is reported")
        assert t.who(key)["staff"]
        t.reload(section.format(""))
        assert not t.who(key)["staff"]
        while watcher.message():
            pass
        watcher.close()
        t.reload()
        refused(t.call("Who", key), 401)
        assert t.metric("auth_file_refused") == 0

    def test_webhooks(self):
        t = self.t
        body = '{"id": "evt_1",  "text": "é"}'
        events = {"stripe": "evt_1", "github": hashlib.sha256(body.encode()).hexdigest(), "standard": "msg_1"}

        def deliver(scheme, secret, age=0, sent=body):
            headers = t.sign(scheme, secret=secret, body=body, time=int(time.time()) - age)
            return http.request(t.address, f"/hooks/{scheme}", "POST", sent.encode(),
                                {"Content-Type": "application/json", "Authorization": "Basic YTpi", **headers}, 120)

        refused(deliver("stripe", SECRETS[0]), 401, "add [webhook stripe]")
        secret = t.cluster.workdir / "secret"
        secret.write_text(SECRETS[1] + "\n")
        t.reload("".join(f"[webhook {name}]\nscheme = {name}\nsecret = {SECRETS[0]}\nsecret = ${{file:{secret}}}\n" for name in SCHEMES))
        for scheme in SCHEMES:
            for answer in (deliver(scheme, SECRETS[0]), deliver(scheme, SECRETS[1], 200)):
                assert answer.status == 200 and (answer.json()["id"], answer.json()["claim"]) == (f"webhook:{scheme}", events[scheme]), \
                    answer
            refused(deliver(scheme, SECRETS[2]), 401, "matches no secret")
            refused(deliver(scheme, SECRETS[0], sent=body + " "), 401, "matches no secret")
            refused(http.request(t.address, f"/hooks/{scheme}", "POST", body.encode(), bearer(t.operator)), 401, "header")
            for age in (302, -600) if scheme != "github" else ():
                refused(deliver(scheme, SECRETS[0], age), 401, "more than 300 s")
        replace(secret, SECRETS[2])
        wait_until(lambda: deliver("github", SECRETS[2]).status == 200, 60, "the new secret is read")
        refused(deliver("github", SECRETS[1]), 401)

    def test_development_tokens(self):
        t = self.t
        port = local.free_port()
        dev = Process("dev", [c.absolute(c.CTL), "app", "dev", "club"], t.cluster.workdir, environment={
            "PORT": str(port), "GATEWAY_PORT": str(port), "TMPDIR": str(t.cluster.workdir)}).start()
        t.cluster.others.append(dev)
        wait_until(lambda: "Bearer dev:ann:staff" in dev.tail(1000), 300, "it is served", alive=[dev])
        address = f"127.0.0.1:{port}"
        seen = t.call("Manage", "dev:ann:staff,boss:org.id=7", address=address).json()
        assert (seen["id"], seen["staff"], seen["boss"], seen["claim"]) == ("dev:ann", True, True, "7"), seen
        refused(t.call("Manage", "dev:bob", address=address), 403)
        refused(t.call("Manage", address=address), 401, "dev:NAME:ROLE")
        refused(t.call("Manage", t.token(), address=address), 401, "no issuer or API key is configured")
        wait_until(lambda: "rule=webhook:github" in dev.tail(1000), 60, "a webhook without a section is reported")
        assert "rule=staff" not in dev.tail(1000), "a development token can have any role"
        refused(t.call("Who", "dev:", address=address), 401, "a development token is")
        assert t.call("Who", "other", address=address).json()["id"] == ""
        assert t.get(READ, "dev:ann", address=address).json()["id"] == "dev:ann"
        refused(t.get(READ, "dev:ann", REBOUND, address), 403, "http-allowed-origins")  # any web page can make up this token
        key, section = new_key("billing")
        replace(t.cluster.workdir / "club/auth.conf", section.format("staff"))
        wait_until(lambda: t.call("Manage", key, address=address).status == 200, 60, "auth.conf is read")
        assert http.call(address, "echo.v1.Echo", "Echo", {}).status == t.get("/metrics", address=address).status == 200
        dev.stop()

    def test_rate_limits(self):
        t = self.t
        proxied = t.solo.add_gateway("proxied", "--http-anonymous-rate", 1, "--http-trusted-proxies", "127.0.0.1, 10.0.0.0/8")
        key, section = new_key("slow")
        t.base = t.base.replace("claims =", "rate = 2/h\nclaims =")
        t.reload(section.format("") + "rate = 3/h\n")
        assert [t.call("Who", key).status for _ in range(4)] == [200, 200, 200, 429]
        assert 600 < int(refused(t.call("Count", key), 429, "3 requests per hour").headers["retry-after"]) <= 1200
        assert [t.call("Who", t.token(sub=subject)).status for subject in "aabab"] == [200, 200, 200, 429, 200], "per caller, not per token"
        assert t.metric('http_rate_limited_total{limit="caller"}') == 3

        def forwarded(clients, address):
            return t.get("/v1/services", headers={"X-Forwarded-For": clients}, address=address).status

        numbers = iter(range(1 << 16))  # the client itself may write the first entries
        wait_until(lambda: forwarded(f"198.18.0.{next(numbers) % 256}, 192.0.2.1, 10.1.2.3", proxied) == 429, 120, "an address is limited",
                   0)
        assert forwarded("192.0.2.2, 10.1.2.3", proxied) == 200 and http.request(proxied, "/healthz").status == 200

        strict = t.solo.add_gateway("strict", "--auth-file", t.file, "--http-anonymous-rate", 1)
        wait_until(lambda: t.get("/v1/services", "bad", {"X-Forwarded-For": f"198.18.0.{next(numbers) % 256}"}, strict).status == 429, 120,
                   "failed requests are limited, and the header of an untrusted proxy is ignored", 0)
        assert all(t.get("/v1/services", t.operator, address=strict).status == 200 for _ in range(3))

        forged = t.token("p384", {"alg": "ES384"}).rsplit(".", 1)[0] + "." + t.token("p384", {"alg": "ES384"}, sub="bob").split(".")[2]
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            wait_until(lambda: any(b"too many invalid signatures" in answer.body for answer in
                                   list(pool.map(lambda _: t.get("/v1/services", forged),
                                                 range(64)))), 120, "bad signatures are limited", 0)
        assert t.who(t.operator)["id"] == "key:ops"

    def test_clean_stop(self):
        assert self.t.gateway.stop() == 0


def main():
    with tempfile.TemporaryDirectory() as folder, contextlib.closing(Signer(folder)) as sign:  # the scenario has no network for npm
        Auth.main(sign, root=False)


if __name__ == "__main__":
    main()
