"""Cookies and the rules against CSRF for every verb, protocol and kind of origin; links from other sites; nginx; IPv6."""
import contextlib
import itertools
import json
import re
import socket
import subprocess
import tempfile
import time

from lib import cluster as c
from lib import apps, http, local, mock, nginx, sse
from lib.cases import SharedCluster
from lib.issuer import Signer
from lib.process import Process, wait_until
from lib.solo import Solo

HOST, LISTED, SESSION = "api.shop.example", "https://shop.example", "__Host-session"
SERVICE = "/club.v1.Club"
JSON, FRAME = {"Content-Type": "application/json"}, bytes(5)
AUTH = f"""[issuer club]
url = urn:club
audience = club
jwks-file = keys.json
cookie = {SESSION}
roles = monitor, operator
[issuer down]
url = DOWN
audience = club
cookie = other
"""
ANYONE, READ = 'option (maroon.allow) = "anyone";', "option idempotency_level = NO_SIDE_EFFECTS;"
PROTO = f"""
import "google/api/annotations.proto";
option (maroon.semantics) = 2;
message Counter {{ option (maroon.table) = {{key: "id"}}; uint64 id = 1; uint64 value = 2; }}
message Ask {{}}
message Seen {{ string id = 1 [(maroon.max_bytes) = 63]; uint32 count = 2; }}
message Upload {{
  bytes data = 1;
  string type = 2 [(maroon.header) = "Content-Type"];
  string theme = 3 [(maroon.header) = "Cookie:theme"];
  string session = 4 [(maroon.header) = "Cookie:{SESSION}"];
}}
message Taken {{
  string id = 1 [(maroon.max_bytes) = 63];
  string theme = 2;
  string session = 3;
  string cookie = 4 [(maroon.header) = "Set-Cookie", (maroon.max_bytes) = 63];
}}
service Club {{
  rpc Who(Ask) returns (Seen) {{ {ANYONE} {READ} option (google.api.http) = {{get: "/club"}}; }}
  rpc Count(Ask) returns (Seen) {{ {ANYONE} option (google.api.http) = {{
    post: "/club" additional_bindings [{{put: "/club"}}, {{patch: "/club"}}, {{delete: "/club"}}] }}; }}
  rpc Take(Upload) returns (Taken) {{ {ANYONE} option (google.api.http) = {{post: "/uploads" body: "data"}}; }}
  rpc Greet(Ask) returns (Taken) {{ {ANYONE} {READ} }}
  rpc Await(Ask) returns (Seen) {{ {ANYONE} option (maroon.durable) = true; }}
  rpc Mine(Ask) returns (Seen) {{ option (maroon.allow) = "authenticated"; option (google.api.http) = {{post: "/mine"}}; }}
}}
"""
SOURCE = """#include <maroon/cookie.h>
enum mrn_code club_who(const struct club_ask *request, struct club_seen *seen) {
    (void)request;
    struct club_counter counter;
    club_counter_get(0, &counter);
    seen->count = counter.value;
    mrn_copy(seen->id, mrn_caller());
    return MRN_CODE_OK;
}
enum mrn_code club_count(const struct club_ask *request, struct club_seen *seen) {
    struct club_counter counter;
    club_counter_get(0, &counter);
    counter.value++;
    club_counter_save(&counter);
    return club_who(request, seen);
}
enum mrn_code club_take(const struct club_upload *request, struct club_taken *taken) {
    mrn_copy(taken->id, mrn_caller());
    taken->theme = request->theme;
    taken->session = request->session;
    mrn_copy(taken->cookie, "theme=light");
    return MRN_CODE_OK;
}
enum mrn_code club_greet(const struct club_ask *request, struct club_taken *taken) {
    (void)request;
    taken->theme = MRN_STRING("visible");
    mrn_copy(taken->cookie, mrn_text(mrn_cookie_format("id", "secret;")));
    return MRN_CODE_OK;
}
enum mrn_code club_await(struct mrn_task *task, const struct club_ask *request, struct club_seen *seen) {
    struct club_counter counter;
    club_counter_get(0, &counter);
    club_counter_wait(task, &counter, MRN_FOREVER);
    return club_who(request, seen);
}
enum mrn_code club_mine(const struct club_ask *request, struct club_seen *seen) { return club_who(request, seen); }
"""
OLD_PROTO = f"""
import "google/api/annotations.proto";
message Empty {{}}
service Old {{
  rpc Get(Empty) returns (Empty) {{ {ANYONE} {READ} option (google.api.http) = {{get: "/old"}}; }}
  rpc Put(Empty) returns (Empty) {{ {ANYONE} option (google.api.http) = {{put: "/old"}}; }}
}}
"""
OLD_SOURCE = "".join(f"enum mrn_code old_{name}(const struct old_empty *in, struct old_empty *out) {{ (void)in, (void)out; return 0; }}\n"
                     for name in ("get", "put"))


def page(origin=None, site=None, destination="empty"):
    return {**({"Origin": origin} if origin else {}), **({"Sec-Fetch-Site": site, "Sec-Fetch-Dest": destination} if site else {})}


LINK, IMAGE = page(site="cross-site", destination="document"), page(site="cross-site", destination="image")
TRUSTED = {"absent": {}, "own": page(f"https://{HOST}", "same-origin"), "own, old browser": page(f"https://{HOST}"),
           "listed": page(LISTED, "same-site"), "listed, old browser": page(LISTED)}
UNTRUSTED = {"sibling": page("https://blog.shop.example", "same-site"), "foreign": page("https://other.example", "cross-site"),
             "null": page("null", "cross-site"), "foreign, old browser": page("https://other.example"), "null, old browser": page("null"),
             "own host without TLS": page(f"http://{HOST}"), "longer name": page(LISTED + ".other.example", "cross-site")}
# The verb, the path, the headers and the body.
WRITES = {**{f"REST {verb}": (verb, "/club", JSON, None) for verb in ("POST", "PUT", "PATCH", "DELETE")},
          "Connect": ("POST", f"{SERVICE}/Count", JSON, b"{}"),
          "Connect proto": ("POST", f"{SERVICE}/Count", {"Content-Type": "application/proto"}, b""),
          "gRPC-Web": ("POST", f"{SERVICE}/Count", {"Content-Type": "application/grpc-web+proto"}, FRAME),
          "gRPC": ("POST", f"{SERVICE}/Count", {"Content-Type": "application/grpc", "TE": "trailers"}, FRAME)}
READS = {"REST GET": ("GET", "/club", {}, None), "Connect GET": ("GET", f"{SERVICE}/Who?encoding=json&message=%7B%7D", {}, None)}


def http1(address, path, verb, body, headers):
    return http.request(address, path, verb, body, headers, 120)


def http2(address, path, verb, body, headers):
    words = [word for name, value in headers.items() for word in ("-H", f"{name}: {value}")]
    words += [] if body is None else ["--data-binary", "@-"]
    output = subprocess.run(["curl", "-gsSi", "-m", "120", "--http2-prior-knowledge", "-X", verb, *words, f"http://{address}{path}"],
                            input=body or b"", capture_output=True, check=True).stdout
    head, rest = output.split(b"\r\n\r\n", 1)
    first, *lines = head.decode().split("\r\n")
    fields = [line.split(": ", 1) for line in lines]
    return http.Answer(int(first.split()[1]), {name: ", ".join(v for n, v in fields if n == name) for name, _ in fields}, rest)


def outcome(answer):
    trailer = re.search(rb"grpc-status: ?(\d+)", answer.body)
    code = int(trailer[1] if trailer else answer.headers.get("grpc-status", 0))
    if answer.status == 403 or code == 7:
        return "refused"
    assert answer.status == 200 and not code, (answer, answer.headers)
    return "signed in" if b"club:ann" in answer.body else "anonymous"


class WebPages(SharedCluster):
    @classmethod
    def start(cls, sign):
        cls.sign = sign
        (cls.cluster.workdir / "keys.json").write_text(json.dumps({"keys": [sign("key", name="key", curve="P-256")]}))
        sign("key", name="wrong", curve="P-256")
        cls.down = mock.Server(lambda request: request.reply(503)).url
        (cls.cluster.workdir / "auth.conf").write_text(AUTH.replace("DOWN", cls.down))
        flags = ("--auth-file", "auth.conf", "--http-trusted-proxies", "127.0.0.1", "--http-import", "on", "--http-allowed-origins")
        cls.solo = Solo(cls.cluster, local.free_port(), gateway_flags=(*flags, LISTED))
        cls.solo.deploy(cls.solo.write("club", PROTO, SOURCE))
        cls.solo.deploy(apps.drop_semantics(cls.solo.write("old", OLD_PROTO, OLD_SOURCE), abi=2))
        cls.open = cls.solo.add_gateway("open", *flags, f"*,{LISTED}")
        cls.open_gateway = cls.cluster.others[-1]
        cls.session = cls.token()
        for address, path in itertools.product((cls.solo.address, cls.open), ("/club", "/old")):
            wait_until(lambda: http.request(address, path).status == 200, 120, "the applications are served")

    @classmethod
    def token(cls, key="key", **claims):
        claims = {"iss": "urn:club", "aud": "club", "sub": "ann", "roles": ["monitor", "operator"], "exp": time.time() + 3600, **claims}
        return cls.sign("token", key=key, header={"alg": "ES256", "kid": "key"}, payload=json.dumps(claims))

    def send(self, verb, path, headers=None, body=None, address=None, send=http1):
        """As through a proxy that ends TLS, from a browser in which ann has signed in."""
        usual = {"Host": HOST, "X-Forwarded-Proto": "https", "Cookie": f"theme=dark; {SESSION}={self.session}; z=1"}
        return send(address or self.solo.address, path, verb, body, {**usual, **(headers or {})})

    def count(self):
        return self.send("GET", "/club", {"Maroon-Read": "latest"}).json()["count"]

    def test_matrix(self):
        count = self.count()
        for address, send, (kind, (verb, path, headers, body)), (name, origin) in itertools.product(
                (self.solo.address, self.open), (http1, http2), {**WRITES, **READS}.items(), {**TRUSTED, **UNTRUSTED}.items()):
            if kind == "gRPC" and send is not http2:
                continue
            expected = "signed in" if name in TRUSTED else "anonymous" if address == self.open else "refused"
            with self.subTest(kind=kind, origin=name, any_origin=address == self.open, client=send.__name__):
                answer = self.send(verb, path, {**headers, **origin}, body, address, send)
                self.assertEqual(outcome(answer), expected)
                if name not in TRUSTED or "listed" in name:
                    self.assertEqual("access-control-allow-credentials" in answer.headers, name in TRUSTED)
            count += kind in WRITES and expected != "refused"
        self.assertEqual(self.count(), count)

    def test_preflights(self):
        asks = {"Access-Control-Request-Method": "DELETE"}
        for address in (self.solo.address, self.open):
            answer = self.send("OPTIONS", "/club", {**asks, **TRUSTED["listed"]}, address=address).expect(204)
            self.assertEqual(answer.headers["access-control-allow-credentials"], "true")
            for origin, path in itertools.product(UNTRUSTED.values(), ("/club", "/mine")):
                answer = self.send("OPTIONS", path, {**asks, **origin}, address=address).expect(204 if address == self.open else 403)
                self.assertNotIn("access-control-allow-credentials", answer.headers)

    def test_forms(self):
        count = self.count()
        types = (None, "text/plain", "application/x-www-form-urlencoded", "multipart/form-data; boundary=x", "text/plain;application/json")
        for address, path, kind, origin in itertools.product((self.solo.address, self.open), ("/club", f"{SERVICE}/Count"), types,
                                                             ({}, LINK, *UNTRUSTED.values())):
            self.send("POST", path, {**origin, **({"Content-Type": kind} if kind else {})}, address=address).expect(403, 415)
        self.assertEqual(self.count(), count)
        for name in ("own", "listed"):
            self.assertEqual(outcome(self.send("DELETE", "/club", TRUSTED[name])), "signed in")
            self.send("PUT", "/old", TRUSTED[name]).expect(415)

    def test_cookie_fields(self):
        """A raw body may have a form's type, so here only the rules for cookies stop a form."""
        forms = ("text/plain", "Text/Plain;charset=UTF-8", "application/x-www-form-urlencoded", "multipart/form-data; boundary=x", "")
        for address, kind, (name, origin) in itertools.product((self.solo.address, self.open), (*forms, "application/json", "image/png"),
                                                               {**TRUSTED, **UNTRUSTED, "form": LINK}.items()):
            with self.subTest(type=kind, origin=name, any_origin=address == self.open):
                answer = self.send("POST", "/uploads", {**origin, "Content-Type": kind}, b"data", address)
                if name not in TRUSTED and address != self.open:
                    answer.expect(403)
                    continue
                allowed = name in TRUSTED and (name != "absent" or kind not in forms)
                self.assertEqual(answer.expect(200).json(), {"id": "club:ann" * allowed, "theme": "dark" * allowed, "session": ""})
                self.assertEqual(answer.headers.get("set-cookie"), "theme=light" if allowed else None)
        journal = b"".join(path.read_bytes() for path in (self.cluster.workdir / "data/journal").iterdir())
        self.assertTrue(b"image/png" in journal and self.session.split(".")[2].encode() not in journal)

    def test_scripts_cannot_read_cookies(self):
        path, cookie = f"{SERVICE}/Greet", "id=secret%3B; Path=/; SameSite=Lax; Secure; HttpOnly"

        def check(answer, header):
            self.assertTrue(b"visible" in answer.body and b"secret" not in answer.body, answer)
            self.assertEqual(answer.headers.get("set-cookie"), header)
        for verb, _, headers, body in (WRITES[kind] for kind in ("Connect", "Connect proto", "gRPC-Web")):
            check(self.send(verb, path, {**headers, **TRUSTED["own"]}, body), cookie)
            check(self.send(verb, path, {**headers, **UNTRUSTED["foreign"]}, body, self.open), None)
            self.assertIn(cookie.encode(), self.send(verb, path, headers, body).body, "other clients get the field")
        check(answer := self.send("GET", f"{path}?encoding=proto&message="), cookie)
        self.assertEqual((answer.headers["cache-control"], answer.headers.get("etag")), ("no-store", None))
        later = self.send("POST", path, {**JSON, "Prefer": "respond-async"}, b"{}").expect(202).headers["location"]
        check(self.send("GET", later, {"Prefer": "wait=60"}), None)
        with sse.Stream(f"http://{self.solo.address}{path}", {}) as stream:
            self.assertEqual(stream.next(), {"id": "", "theme": "visible", "session": "", "cookie": ""})

    def test_images_on_listed_pages(self):
        image = {**page(site="same-site", destination="image"), "Referer": f"{LISTED}/cart?a=1"}
        others = ("", "https://blog.shop.example/", f"{LISTED}.other.example/", f"{LISTED}:8443/", f"https://other.example/{LISTED}")
        for address in (self.solo.address, self.open):
            self.assertEqual(outcome(self.send("GET", "/club", image, address=address)), "signed in")
            self.assertNotEqual(outcome(self.send("POST", "/club", {**JSON, **image}, address=address)), "signed in")
            for change in (IMAGE, *({"Referer": other} for other in others)):
                self.assertEqual(outcome(self.send("GET", "/club", {**image, **change}, address=address)), "anonymous", change)

    def test_links(self):
        frame = page(site="cross-site", destination="iframe")
        for address, (origin, expected) in itertools.product((self.solo.address, self.open),
                                                             ((LINK, "signed in"), (IMAGE, "anonymous"), (frame, "anonymous"))):
            answer = self.send("GET", "/club", origin, address=address)
            self.assertEqual(outcome(answer), expected)
            self.assertFalse([name for name in answer.headers if name.startswith("access-control-")])
        self.assertIn("Cookie", http2(self.solo.address, "/club", "GET", None, {}).headers["vary"])
        self.send("HEAD", "/club", LINK).expect(200)
        self.send("GET", "/old", LINK).expect(403)
        self.send("GET", READS["Connect GET"][1], LINK).expect(403)
        self.send("GET", "/club", {**IMAGE, "Accept": "text/event-stream"}).expect(403)
        self.assertEqual(outcome(self.send("POST", "/club", {**JSON, **LINK})), "refused")

    def test_invalid_cookies_count_as_absent(self):
        for cookie, why in ((f"{SESSION}={self.token(exp=1)}", "has expired"), (f"{SESSION}={self.token('wrong')}", "signature is invalid"),
                            (f"{SESSION}=", "neither a known"), (f"{SESSION}={self.token(sub='bob')}; {SESSION}={self.session}", "several"),
                            (f"x{SESSION}={self.session}", "anonymous"), (f"{SESSION.lower()}={self.session}", "anonymous"),
                            (f"a={SESSION}={self.session}", "anonymous")):
            self.assertEqual(outcome(self.send("POST", "/club", {**JSON, "Cookie": cookie})), "anonymous")
            self.assertIn(why, self.send("POST", "/mine", {**JSON, "Cookie": cookie}).expect(401).json()["message"])
        self.assertEqual(outcome(self.send("GET", "/club", {"Cookie": f"{SESSION}=bad; other={self.session}"})), "signed in")
        self.send("GET", "/club", {"Cookie": f"other={self.token(iss=self.down)}"}).expect(503)

    def test_an_expired_cookie_keeps_its_keys(self):
        expired, count = self.token(exp=1), self.count()

        def write(key, token, path="/club", **headers):
            return self.send("POST", path, {**JSON, "Idempotency-Key": key, "Cookie": f"{SESSION}={token}", **headers}, b"{}")
        first = write("a", self.session).expect(200).json()
        self.assertEqual(write("a", expired).expect(401).headers["maroon-outcome"], "none")
        self.assertEqual(write("a", self.session).json(), first)
        first = write("b", expired).expect(200).json()  # as a login would
        self.assertEqual(first, {"id": "", "count": count + 2})
        self.assertEqual([write("b", token).json() for token in (expired, self.session)], [first] * 2)

        others = (self.token(sub="bob"), self.token(sub="eve", exp=1))
        self.assertEqual([write("a", token).expect(200).json()["count"] for token in others], [count + 3, count + 4])
        write("b", self.token("wrong", exp=1)).expect(401)  # as without a cookie

        durable = f"{SERVICE}/Await"
        write("c", self.session, durable, Prefer="respond-async").expect(202)
        write("c", expired, durable).expect(401)
        write("d", self.session).expect(200)
        self.assertEqual(write("c", self.session, durable).expect(200).json()["id"], "club:ann")
        write("c", expired, durable).expect(401)

    def test_a_retry_without_its_cookie_does_not_execute(self):
        count, durable = self.count(), f"{SERVICE}/Await"

        def write(key, token=None, path="/club", **headers):
            cookie = f"{SESSION}={token}" if token else "theme=dark"
            return self.send("POST", path, {**JSON, "Idempotency-Key": key, "Cookie": cookie, **headers}, b"{}")
        write("waits", self.session, durable, Prefer="respond-async").expect(202)
        write("waits", path=durable, Prefer="respond-async").expect(401)
        for key, token in (("valid", self.session), ("expired", self.token(exp=1))):
            first = write(key, token).expect(200).json()
            self.assertEqual(write(key).expect(401).headers["maroon-outcome"], "none")
            self.assertEqual(write(key, self.session).json(), first)
        self.assertEqual(self.count(), count + 2)

        write("waits").expect(200)  # another method
        write("bearer", Authorization=f"Bearer {self.session}").expect(200)
        write("bearer").expect(200)
        guest = write("guest").expect(200).json()
        write("guest", self.session).expect(200)
        self.assertEqual((write("guest").json(), self.count()), (guest, count + 7))

    def test_a_starting_gateway_recognizes_retries(self):
        def write(cookie):
            return self.send("POST", "/club", {**JSON, "Idempotency-Key": "start", "Cookie": cookie}, b"{}", self.open).status
        self.assertEqual(write(f"{SESSION}={self.session}"), 200)
        for cookie in (f"{SESSION}={self.token(exp=1)}", "theme=dark"):
            self.open_gateway.kill()
            self.open_gateway.start()
            self.assertEqual(wait_until(lambda: {write(cookie)} & {200, 401}, 120, "the gateway serves the route"), {401})

    def test_authorization_comes_first(self):
        self.assertEqual(self.send("GET", "/club", {"Authorization": f"Bearer {self.token(sub='bob')}"}).json()["id"], "club:bob")
        self.send("GET", "/club", {"Authorization": "Bearer bad"}).expect(401)

    def test_own_pages_ignore_cookies(self):
        for path in ("/metrics", "/v1/status", "/v1/services", "/v1/openapi.json", "/v1/monitor"):
            self.send("GET", path).expect(401)
            self.send("GET", path, {"Authorization": f"Bearer {self.session}"}).expect(200, 426)
        self.send("POST", "/maroon.Import/Rows", JSON, b"{}").expect(401)
        reflection = self.send("POST", "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo", WRITES["gRPC"][2], send=http2)
        self.assertEqual(reflection.headers["grpc-status"], "16")
        later = self.send("POST", "/club", {**JSON, "Prefer": "respond-async"}).expect(202).headers["location"]
        self.assertEqual(self.send("GET", later, {"Prefer": "wait=60"}).json()["result"]["id"], "club:ann")
        self.send("GET", later, IMAGE).expect(401)

    def test_a_watch_follows_its_cookie(self):
        cookie = {"Cookie": f"{SESSION}={self.session}"}
        with sse.Stream(f"http://{self.solo.address}/club", headers=cookie) as stream:
            self.assertEqual(json.loads(stream.event().data)["id"], "club:ann")
            file = self.cluster.workdir / "auth.new"
            file.write_text(AUTH.replace("DOWN", self.down) + "# The watch must verify its token again.\n")
            file.replace(self.cluster.workdir / "auth.conf")
            wait_until(lambda: self.solo.gateway.log_path.read_text().count("auth_file_loaded") == 2, 60, "the file is reloaded")
            count = self.send("POST", "/club", JSON).json()["count"]
            while (event := stream.event()).name == ":":
                pass
            self.assertEqual((json.loads(event.data)["id"], json.loads(event.data)["count"]), ("club:ann", count))

    def test_nginx(self):
        port = local.free_port()
        trust = nginx.start(self.cluster, port, self.solo.address)

        def ask(headers, verb="GET"):
            return http.request(f"127.0.0.1:{port}", "/club", verb, headers={"Host": HOST, **headers}, tls=trust)
        self.assertEqual(outcome(ask({})), "anonymous")
        self.assertEqual(outcome(ask(LINK)), "anonymous")
        self.assertEqual(outcome(ask({"Authorization": f"Bearer {self.token(pad='x' * 12000)}"})), "signed in")
        self.assertEqual(outcome(ask({**TRUSTED["own, old browser"], "Cookie": f"{SESSION}={self.session}"}, "POST")), "signed in")
        flags = ("--cacert", self.cluster.workdir / "nginx.crt")
        with sse.Stream(f"https://127.0.0.1:{port}/club", headers={"Host": HOST}, flags=flags) as stream:
            self.assertEqual(json.loads(stream.event().data)["id"], "")

    def test_only_a_trusted_proxy_vouches_for_tls(self):
        for proto, status in (("https", 200), ("http, https", 200), ("https, http", 403), ("http", 403), ("", 403)):
            self.send("GET", "/club", {"Cookie": "", "X-Forwarded-Proto": proto}).expect(status)
        refusal = self.send("GET", "/club", {"Cookie": ""}, address=self.solo.add_gateway("direct", "--auth-file", "auth.conf"))
        self.assertIn("http-trusted-proxies", refusal.expect(403).json()["message"])

    def test_a_tls_proxy_vouches_for_tls_but_not_for_addresses(self):
        address = self.solo.add_gateway("ingress", "--auth-file", "auth.conf", "--http-tls-proxies", "127.0.0.1", "--http-anonymous-rate",
                                        1)
        self.send("GET", "/club", {"Cookie": "", "X-Forwarded-Proto": "https"}, address=address).expect(200)
        numbers = iter(range(1 << 16))

        def forged():
            number = next(numbers)
            headers = {"Cookie": "", "X-Forwarded-Proto": "https", "X-Forwarded-For": f"198.18.{number >> 8}.{number & 255}"}
            return self.send("GET", "/club", headers, address=address).status
        wait_until(lambda: forged() == 429, 120, "forged addresses share one limit", 0)

    def listen(self, name, address, *flags, environment=None):
        port = local.free_port()
        command = [c.absolute(c.GATEWAY), "--key-range", len(self.cluster.others), "--http-port", port, "--http-address", address]
        gateway = Process(name, [*command, *self.solo.connect_flags, *flags], self.cluster.workdir, environment=environment).start()
        self.cluster.others.append(gateway)
        return gateway, port

    def test_ipv6(self):
        try:
            socket.create_server(("::1", 0), family=socket.AF_INET6).close()
        except OSError:
            self.skipTest("this machine has no IPv6")
        gateway, port = self.listen("both", "::", "--auth-file", "auth.conf", "--http-trusted-proxies", "::1", "--http-anonymous-rate", "1")
        ipv4, ipv6 = f"127.0.0.1:{port}", f"::1:{port}"
        unlimited = {"Authorization": f"Bearer {self.session}"}
        wait_until(lambda: http.request(ipv6, "/club", headers=unlimited).status == 200, 120, "the gateway serves [::1]", alive=[gateway])
        self.assertEqual(outcome(http2(f"[::1]:{port}", "/club", "POST", None, {
            "Origin": f"http://[::1]:{port}", "Cookie": f"{SESSION}={self.session}"})), "signed in")

        def get(address, client):
            return self.send("GET", "/club", {"Cookie": "", "X-Forwarded-For": client}, address=address).status
        hosts = itertools.count(1)
        wait_until(lambda: [get(ipv6, f"2001:db8:0:1::{next(hosts):x}") for _ in range(2)][1] == 429, 60, "a /64 network shares its limit")
        self.assertEqual([get(ipv6, f"2001:db8:0:{network}::1") for network in range(2, 6)], [200] * 4)
        self.assertEqual(get(ipv4, "192.0.2.1"), 403)  # 127.0.0.1 is not a trusted proxy here
        wait_until(lambda: [http.request(ipv4, "/club").status for _ in range(2)][1] == 429, 60, "the IPv4 client is limited")
        for text in (f"http=[::]:{port} ", "rate_limited address=2001:db8:0:1::", "rate_limited address=127.0.0.1 "):
            wait_until(lambda: text in gateway.log_path.read_text(), 60, f"the log has {text}")

    def test_a_host_without_ipv6(self):
        environment = {"LD_PRELOAD": str(c.absolute(c.BUILD / "tests/cluster/cluster-no-ipv6.so"))}
        gateway, port = self.listen("only-ipv4", "::", environment=environment)
        wait_until(lambda: http.request(f"127.0.0.1:{port}", "/club").status == 200, 120, "the gateway serves IPv4", alive=[gateway])
        gateway, _ = self.listen("refused", "::1", environment=environment)
        self.assertNotEqual(gateway.popen.wait(120), 0)
        self.assertIn("this machine has no IPv6", gateway.log_path.read_text())
        self.cluster.others.remove(gateway)


if __name__ == "__main__":
    nginx.require()
    with tempfile.TemporaryDirectory() as folder, contextlib.closing(Signer(folder)) as signer:  # the scenario has no network for npm
        WebPages.main(signer, root=False)
