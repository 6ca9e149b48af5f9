"""(maroon.header) and (maroon.rest), over HTTP/1.1 and HTTP/2 and through two gateways, of which one takes tokens from a cookie."""
import json
import subprocess

from lib import apps, http, local, sse
from lib.cases import SharedCluster
from lib.solo import Solo

PAGE = "https://app.example"
JSON = "content-type: application/json"
AUTH = "[issuer web]\nurl = https://id.example\naudience = web\njwks-file = {}\ncookie = session\n"
UNSTABLE = ("date", "maroon-epoch", "maroon-cluster", "maroon-tx-id")


def curl(address, version, verb, path, body, headers):
    """Returns the status, the headers that do not change between calls, and the body."""
    data = [] if body is None else ["--data-binary", "@-"]
    done = subprocess.run(["curl", "-sSi", "--max-time", "300", version, "-X", verb, *data, f"http://{address}{path}",
                           *(word for header in headers for word in ("-H", header))], check=True, stdout=subprocess.PIPE,
                          input=json.dumps(body).encode() if isinstance(body, dict) else body)
    head, _, content = done.stdout.partition(b"\r\n\r\n")
    first, *lines = head.decode().split("\r\n")
    pairs = [(name.lower(), value) for name, value in (line.split(": ", 1) for line in lines)]
    return int(first.split()[1]), sorted(pair for pair in pairs if pair[0] not in UNSTABLE), content


class Headers(SharedCluster):
    @classmethod
    def start(cls):
        cls.solo = Solo(cls.cluster, local.free_port(), gateway_flags=("--http-allowed-origins", PAGE), secure=False)
        cls.solo.deploy(cls.cluster.copy_application(apps.SOURCES / "web"))
        cls.solo.call("web.v1.Web", "Read", {}).expect(200)
        cls.keys = iter(range(1000))

    def send(self, status, verb, path, body=None, *headers, address=None):
        """Sends the request in both versions of HTTP, with one key. Returns the lists of values by header, and the body."""
        key = [] if verb == "GET" or any("idempotency" in header for header in headers) else [f"idempotency-key: {next(self.keys)}"]
        sent = [*([JSON] if isinstance(body, dict) else []), *key, *headers]
        first, second = (curl(address or self.solo.address, version, verb, path, body, sent)
                         for version in ("--http1.1", "--http2-prior-knowledge"))
        self.assertEqual(first, second)
        self.assertEqual(first[0], status, first)
        return {name: [value for other, value in first[1] if other == name] for name, _ in first[1]}, first[2]

    def total(self):
        return int(self.send(200, "GET", "/notes")[0]["x-total"][0])

    def test_status_and_headers_of_a_response(self):
        ask, total = {"status": 201, "location": " /notes/1 ", "cookies": ["a=1; Path=/", "b=2"], "cache": "public"}, self.total()
        headers, body = self.send(201, "POST", "/notes", ask, "idempotency-key: first", "x-page: 1")
        self.assertEqual(headers, {"location": ["/notes/1"], "set-cookie": ask["cookies"], "cache-control": ["no-store"],
                                   "x-total": [str(total + 1)], "content-type": ["application/json"], "vary": ["Origin"],
                                   "content-length": [str(len(body))]})
        self.assertEqual(list(json.loads(body)), ["seen"])
        other = self.solo.add_gateway("second", "--http-allowed-origins", PAGE)
        self.assertEqual(self.send(201, "POST", "/notes", ask, "idempotency-key: first", "x-page: 1", address=other), (headers, body))
        self.assertIn(b"another request", self.send(400, "POST", "/notes", ask, "idempotency-key: first", "x-page: 2")[1])
        headers, body = self.send(204, "POST", "/notes", {"status": 204})
        self.assertEqual((body, sorted(headers)), (b"", ["vary", "x-total"]))
        headers, body = self.send(303, "GET", "/old?location=/notes")
        self.assertEqual((body, headers["location"], "content-type" in headers, "etag" in headers), (b"", ["/notes"], False, False))
        self.assertIn("X-Total", self.send(200, "GET", "/notes", None, f"origin: {PAGE}")[0]["access-control-expose-headers"])

    def test_a_response_that_http_cannot_carry_is_rolled_back(self):
        total = self.total()
        for ask in ({"status": 199}, {"status": 400}, {"location": "/a\r\nX-Evil: 1"}, {"cookies": ["a=\0"]}, {"cookies": ["a=1"] * 32},
                    {"location": "x" * 16385}):
            self.assertEqual(json.loads(self.send(500, "POST", "/notes", ask)[1])["code"], "internal")
        self.assertEqual(self.total(), total)
        self.assertEqual(len(self.send(200, "POST", "/notes", {"cookies": ["a=" + "1" * 500] * 31})[0]["set-cookie"]), 31)
        self.assertIn("the response has the status 199", self.solo.ctl("app", "logs").stdout)

    def test_headers_of_a_request(self):
        headers = ["accept-language: de", "Accept-Language: en", "x-tag: a", "x-tag: b, c", "x-page: -3",
                   "cookie: xtheme=no; theme=dark; theme=light; session=s"]
        wanted = {"language": "de, en", "tags": ["a", "b, c"], "page": -3, "theme": "dark", "session": "s"}
        for request in (("GET", "/notes?language=fr", None), ("POST", "/notes", {"language": "fr", "page": 9})):
            seen = json.loads(self.send(200, *request, *headers)[1])["seen"]
            self.assertEqual({name: seen[name] for name in wanted}, wanted)
        self.assertIsNone(json.loads(self.send(200, "POST", "/notes", {"page": 9})[1])["seen"]["page"])
        for header in ("x-page: 2147483648", "x-page: 1x", "x-tag: \udcff"):
            self.send(422, "GET", "/notes", None, header)

    def test_connect_has_ordinary_fields(self):
        headers, body = self.send(200, "POST", "/web.v1.Web/Read", {"status": 201, "language": "fr"}, "accept-language: de",
                                  "idempotency-key:")
        reply = json.loads(body)
        self.assertEqual((reply["status"], reply["seen"]["language"], reply["total"]), (201, "fr", str(self.total())))
        self.assertNotIn("x-total", headers)
        self.assertEqual(json.loads(self.send(400, "POST", "/web.v1.Web/Echo", {"unknown": 1})[1])["code"], "invalid_argument")

    def test_cookies_need_a_trusted_request_and_credentials_stay_in_the_gateway(self):
        headers, body = self.send(200, "POST", "/notes", b'{"cookies":["a=1"]}', "content-type: application/json", "cookie: theme=dark",
                                  f"origin: {PAGE}")
        self.assertEqual((headers["set-cookie"], json.loads(body)["seen"]["theme"]), (["a=1"], "dark"))
        self.send(403, "POST", "/notes", {"cookies": ["a=1"]}, "origin: https://other.example")
        anyone = self.solo.add_gateway("anyone", "--http-allowed-origins", "*")
        headers, body = self.send(200, "POST", "/notes", {"cookies": ["a=1"]}, "cookie: theme=dark", f"origin: {PAGE}", address=anyone)
        self.assertEqual((headers.get("set-cookie"), json.loads(body)["seen"]["theme"]), (None, ""))
        self.solo.ctl("key", "signing", "jwks.json")
        (self.solo.workdir / "auth.conf").write_text(AUTH.format("jwks.json"))
        guarded = self.solo.add_gateway("guarded", "--auth-file", "auth.conf", "--auth-dev-tokens", "on")
        seen = json.loads(self.send(200, "GET", "/notes", None, "cookie: session=secret; theme=dark", address=guarded)[1])["seen"]
        self.assertEqual((seen["session"], seen["theme"]), ("", "dark"))

    def test_caching(self):
        headers, _ = self.send(200, "GET", "/notes?cache=max-age%3D60")
        self.assertEqual(headers["cache-control"], ["max-age=60"])
        self.assertLessEqual({"Accept-Language", "X-Tag", "X-Page", "Cookie"}, set(", ".join(headers["vary"]).split(", ")))
        unchanged, _ = self.send(304, "GET", "/notes?cache=max-age%3D60", None, f"if-none-match: {headers['etag'][0]}")
        self.assertEqual((unchanged["cache-control"], unchanged["vary"]), (headers["cache-control"], headers["vary"]))
        self.assertEqual(self.send(200, "GET", "/notes")[0]["cache-control"], ["private, no-cache"])
        headers, _ = self.send(200, "GET", "/notes?cache=public&cookies=a%3D1")
        self.assertEqual((headers["cache-control"], headers.get("etag")), (["no-store"], None))

    def test_raw_bodies(self):
        image = bytes(range(256)) * 2
        headers, body = self.send(200, "PUT", "/blobs/one", image, "content-type: image/png")
        self.assertEqual((headers["content-type"], headers["x-content-type-options"], body), (["image/png"], ["nosniff"], image))
        headers, body = self.send(200, "PUT", "/blobs/two", b"", "content-type:")
        self.assertEqual((headers["content-type"], body), (["application/octet-stream"], b""))

    def test_json_conventions(self):
        shape = {"bigNumber": "18446744073709551615", "bio": None, "created_at": "2026-01-01T00:00:00Z", "left": "", "extra": {"a": 1}}
        self.assertEqual(self.send(200, "POST", "/shapes?utm=1", shape)[1],
                         b'{"big_number":18446744073709551615,"bio":null,"note":null,"tag_list":[],'
                         b'"created_at":"2026-01-01T00:00:00.000Z","left":"","color":"RED"}')
        self.send(422, "POST", "/shapes", {"color": "BLUE"})
        self.send(200, "POST", "/touch", {"user": {}})
        self.send(422, "POST", "/touch", {"status": 201})
        with sse.Stream(f"http://{self.solo.address}/notes", headers={"x-page": "4"}) as stream:
            self.assertEqual([(name, seen["page"]) for name, seen in stream.next().items()], [("seen", 4)])

    def test_the_template_formats_all_errors(self):
        self.assertEqual(self.send(422, "PUT", "/blobs/four", b"x")[1],
                         b'{"errors":{"body":["a \\"name\\" has 3 letters, not $code"]},"code":"invalid_argument"}')
        for status, code, request in ((422, "invalid_argument", ("POST", "/shapes", b"{", JSON)), (405, "unknown", ("GET", "/shapes")),
                                      (415, "unknown", ("POST", "/shapes", b"{}"))):
            error = json.loads(self.send(status, *request)[1])
            self.assertEqual((error["code"], len(error["errors"]["body"])), (code, 1))

    def test_openapi(self):
        document = http.request(self.solo.address, "/v1/openapi.json", timeout=300).json()
        paths, schemas = document["paths"], document["components"]["schemas"]
        read, write, copy = paths["/notes"]["get"], paths["/notes"]["post"], paths["/blobs/{name}"]["put"]
        self.assertEqual([(each["in"], each["name"]) for each in read["parameters"]][3:],
                         [("query", "cache"), ("header", "Accept-Language"), ("header", "X-Tag"), ("header", "X-Page"), ("cookie", "theme"),
                          ("cookie", "session")])
        self.assertEqual(sorted(write["responses"]), ["202", "2XX", "3XX", "422", "default"])
        self.assertLessEqual({"Location", "Set-Cookie", "X-Total"}, set(write["responses"]["2XX"]["headers"]))
        self.assertEqual(list(write["responses"]["2XX"]["content"]["application/json"]["schema"]["properties"]), ["seen"])
        self.assertNotIn("language", write["requestBody"]["content"]["application/json"]["schema"]["properties"])
        self.assertEqual((list(copy["requestBody"]["content"]), list(copy["responses"]["200"]["content"])), (["*/*"], ["*/*"]))
        self.assertNotIn("content", paths["/old"]["get"]["responses"]["3XX"])
        shape = schemas["rest-web.web.v1.Shape"]["properties"]
        self.assertEqual((shape["big_number"]["type"], shape["bio"]["anyOf"][1]), ("integer", {"type": "null"}))
        self.assertEqual(schemas["web.v1.Shape"]["properties"]["bigNumber"]["type"], "string")


if __name__ == "__main__":
    Headers.main(root=False)
