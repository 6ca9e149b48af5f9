"""Unary calls as the public specification of the Connect protocol has them, and as its conformance suite (connectrpc/conformance) asks
for them: codes and their statuses, GET, timeouts, what is not known, sizes. One node and one gateway, without privileges."""
import base64
import json
import urllib.parse

from lib import cluster as c
from lib import apps, http, local
from lib.cases import SharedCluster
from lib.solo import Solo

SERVICE = "answers.v1.Answers"
LIMIT_BYTES = 2000
STATUSES = {"canceled": 499, "unknown": 500, "invalid_argument": 400, "deadline_exceeded": 504, "not_found": 404, "already_exists": 409,
            "permission_denied": 403, "resource_exhausted": 429, "failed_precondition": 400, "aborted": 409, "out_of_range": 400,
            "unimplemented": 501, "internal": 500, "unavailable": 503, "data_loss": 500, "unauthenticated": 401}  # by number, from 1
JSON, PROTO = {"content-type": "application/json"}, {"content-type": "application/proto"}


def encoded(text, code=0):
    """answers.v1.Wanted as protobuf."""
    data = text.encode()
    length = bytes([len(data)]) if len(data) < 128 else bytes([len(data) & 127 | 128, len(data) >> 7])
    return (bytes([8, code]) if code else b"") + (b"\x12" + length + data if data else b"")


def post(address, body, headers, method="Give"):
    return http.request(address, f"/{SERVICE}/{method}", "POST", body, headers, timeout=60)


def get(address, query, method="Look"):
    return http.request(address, f"/{SERVICE}/{method}?{query}", timeout=60)


def told(answer):
    """The error; it is JSON whatever the request was, with nothing but what the specification names."""
    error = answer.json()
    assert answer.headers["content-type"] == "application/json" and set(error) - {"details"} == {"code", "message"}, answer
    return answer.status, error["code"], error["message"]


class Connect(SharedCluster):
    @classmethod
    def start(cls):
        solo = Solo(cls.cluster, local.free_port(), "--max-transaction-bytes", LIMIT_BYTES)
        solo.deploy(cls.cluster.build_application(apps.SOURCES / "answers"))
        cls.address = solo.address
        c.wait_listed(cls.address, "answers")

    def test_codes(self):
        address = self.address
        for number, (code, status) in enumerate(STATUSES.items(), 1):
            text = f"\n{code} ☺\r\n\t\"😈\" "
            wanted = json.dumps({"code": number, "text": text})
            query = urllib.parse.urlencode({"connect": "v1", "encoding": "json", "message": wanted})
            for answer in (post(address, wanted, JSON), post(address, encoded(text, number), PROTO), post(address, wanted, JSON, "Look"),
                           get(address, query)):
                assert told(answer) == (status, code, text), (code, answer)
        assert told(post(address, encoded("", 13), PROTO)) == (500, "internal", ""), "a code needs no sentence"

    def test_refusals(self):
        """A status that no code has goes with `unknown`: the same is told to who reads the status only."""
        address = self.address
        give, look, no_type = f"/{SERVICE}/Give", f"/{SERVICE}/Look?message=%7B%7D", {}
        for method, path, headers, expected in (
                ("POST", give, no_type, (415, "unknown")),
                ("POST", give, {"content-type": "image/jpeg"}, (415, "unknown")),
                ("POST", give, {"content-type": "application/foo", "connect-protocol-version": "1"}, (415, "unknown")),
                ("POST", give, {"content-type": "application/connect+json"}, (415, "unknown")),
                ("GET", look, {}, (415, "unknown")),
                ("GET", look + "&encoding=foo", {}, (415, "unknown")),
                ("DELETE", give, JSON, (405, "unknown")),
                ("GET", give + "?encoding=json&message=%7B%7D", {}, (405, "unknown")),
                ("POST", give, {**JSON, "x-long": "x" * 12000}, (431, "unknown")),
                ("POST", f"/{SERVICE}/Unimplemented", JSON, (404, "unimplemented")),
                ("POST", "/answers.v1.Unknown/Give", PROTO, (404, "unimplemented")),
                ("POST", give, {**JSON, "content-encoding": "foo"}, (501, "unimplemented")),
                ("GET", look + "&encoding=json&compression=br", {}, (501, "unimplemented")),
                ("GET", look + "&encoding=json&connect=v2", {}, (400, "invalid_argument")),
                ("GET", f"/{SERVICE}/Look?encoding=json", {}, (400, "invalid_argument")),
                ("GET", f"/{SERVICE}/Look?encoding=json&base64=1&message=!", {}, (400, "invalid_argument")),
                ("POST", give, {**JSON, "connect-protocol-version": "2"}, (400, "invalid_argument"))):
            answer = http.request(address, path, method, b"{}" if method == "POST" else None, headers)
            assert told(answer)[:2] == expected, (method, path, headers, answer)
            assert "maroon-tx-id" not in answer.headers, answer.headers

    def test_get(self):
        address = self.address
        message = encoded("?ab~é")  # in base64 with "-" and "_", and padded
        text = base64.urlsafe_b64encode(message).decode()
        assert "-" in text and "_" in text and text.endswith("="), text
        for query in (f"connect=v1&encoding=proto&base64=1&message={text.rstrip('=')}", f"message={text}&base64=1&encoding=proto",
                      f"encoding=proto&utm=1&message={text.replace('=', '%3D')}&base64=1&compression=identity",
                      f"encoding=proto&base64=0&message={urllib.parse.quote(message)}"):
            answer = get(address, query)
            assert answer.status == 200 and answer.headers["content-type"] == "application/proto", (query, answer)
            assert answer.body == b"\n" + message[1:], (query, answer)
        for query in ("encoding=proto&message=", "encoding=proto&message=&base64=1", "message&encoding=proto"):
            answer = get(address, query)
            assert (answer.status, answer.body) == (200, b""), (query, "a message of zeros has no bytes", answer)
        answer = get(address, "encoding=json&message=%7B%22text%22:%22a+%2B%22%7D")
        assert answer.json() == {"text": "a +"}, answer

    def test_timeouts(self):
        address = self.address

        def later(delay_us, timeout):
            return post(address, json.dumps({"text": "late", "delayUs": delay_us}), {**JSON, "connect-timeout-ms": timeout}, "Later")
        assert told(later(60 * 10 ** 6, "200"))[:2] == (504, "deadline_exceeded")
        assert later(1000, "9999999999").json() == {"text": "late"}, "ten digits are allowed"
        for timeout in ("10000000000", "-1", "+1", "1.5", "1s", ""):
            assert told(later(1000, timeout))[:2] == (400, "invalid_argument"), timeout

    def test_sizes(self):
        address = self.address
        fits = encoded("x" * (LIMIT_BYTES - 3))
        assert len(fits) == LIMIT_BYTES and post(address, fits, PROTO).status == 200
        status, code, message = told(post(address, encoded("x" * (LIMIT_BYTES - 2)), PROTO))
        assert status in (413, 422) and code == "resource_exhausted" and f"max-transaction-bytes is {LIMIT_BYTES}" in message, message
        assert post(address, b"", PROTO).body == b"", "no bytes are a message, too"


if __name__ == "__main__":
    Connect.main(root=False)
