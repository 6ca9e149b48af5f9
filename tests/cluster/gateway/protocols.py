"""Connect, gRPC and gRPC-Web on one port, with gzip, error details, reflection and health: by hand over HTTP/1.1, and with connect-es,
grpc-js and grpcurl (clients/protocols.mjs). Stopping a gateway under gRPC load with retries executes nothing twice."""
import base64
import gzip
import hashlib
import json
import os
import pathlib
import re
import struct
import subprocess
import tempfile
import urllib.parse
import zlib

from lib import clients, http, local, stock
from lib.cases import SharedCluster
from lib.process import wait_until
from lib.solo import Solo
from lib.stock import SERVICE

ADD, LOOK = f"/{SERVICE}/Add", f"/{SERVICE}/Look"
REFLECTION, LIST_SERVICES = "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo", b"\0\0\0\0\2\x3a\0"
JSON, WEB = {"content-type": "application/json"}, {"content-type": "application/grpc-web+proto"}
GZIP = {"accept-encoding": "gzip"}
PAGE = "https://shop.example"
LONG = "a long text, " * 300
MIB = 1 << 20


def frame(message, flags=0):
    return struct.pack(">BI", flags, len(message)) + message


def order(text):
    return b"\n" + bytes([len(text) & 127 | 128, len(text) >> 7]) + text.encode()


def web(address, body, headers=None, path=ADD):
    """Returns the HTTP response, the frames of its messages, and its trailers."""
    answer = http.request(address, path, "POST", body, {**WEB, **(headers or {})}, 120)
    assert answer.status == 200 and answer.headers["content-type"].startswith("application/grpc-web+"), answer
    rest, frames = gzip.decompress(answer.body) if "content-encoding" in answer.headers else answer.body, []
    while rest:
        flags, length = struct.unpack(">BI", rest[:5])
        frames.append((flags, rest[5:5 + length]))
        rest = rest[5 + length:]
    assert frames[-1][0] == 0x80, frames
    return answer, frames[:-1], dict(line.split(": ", 1) for line in frames[-1][1].decode("ascii").split("\r\n")[:-1])


def status_details(trailers):
    return base64.b64decode(trailers["grpc-status-details-bin"] + "==")


def reason(answer):
    return answer.json()["details"][0]["debug"]["reason"]


def deploy_annex(solo):
    """Its common.proto is not that of `stock`."""
    folder = solo.write("annex", 'import "common.proto";\nservice Annex { rpc Echo(Parcel) returns (Parcel); }\n', """
enum mrn_code annex_echo(const struct annex_parcel *request, struct annex_parcel *response) {
    *response = *request;
    return MRN_CODE_OK;
}
""")
    (folder / "common.proto").write_text('syntax = "proto3";\npackage annex.v1;\nmessage Parcel { uint32 grams = 1; }\n')
    solo.deploy(folder)


class Protocols(SharedCluster):
    @classmethod
    def start(cls, scripts, grpcurl):
        cls.solo = Solo(cls.cluster, local.free_port(), gateway_flags=("--http-allowed-origins", PAGE, "--request-timeout-ms", 300000))
        cls.scripts, cls.grpcurl, cls.address, cls.gateway = scripts, grpcurl, cls.solo.address, cls.solo.gateway
        stock.deploy(cls.solo)
        deploy_annex(cls.solo)

    def test_refusals(self):
        address = self.address
        for body, headers, code, words, why in (
                (b"", {}, 12, "has no message", b"MALFORMED_FRAME"),
                (frame(b"") * 2, {}, 12, "continues after its message", b"MALFORMED_FRAME"),
                (b"\0\0\0", {}, 13, "inside the 5-byte prefix", b"MALFORMED_FRAME"),
                (frame(b"abcd")[:-1], {}, 13, "announces 4 bytes, but the request ends after 3", b"MALFORMED_FRAME"),
                (frame(b"", 0x80), {}, 13, "flags 0x80", b"MALFORMED_FRAME"),
                (frame(gzip.compress(b""), 1), {}, 13, "grpc-encoding is not gzip", b"MALFORMED_FRAME"),
                (b"\0\xff\xff\xff\xff", {}, 8, "max-transaction-bytes", b"REQUEST_TOO_LARGE"),
                (frame(bytes(2 * MIB)), {}, 8, "max-transaction-bytes", b"REQUEST_TOO_LARGE"),
                (frame(b"junk", 1), {"grpc-encoding": "gzip"}, 3, "marked as gzip", b"MALFORMED_GZIP"),
                (frame(b"\xff"), {}, 3, "", b"INVALID_REQUEST"),
                (frame(b""), {"grpc-encoding": "snappy"}, 12, "gzip or identity", b"UNSUPPORTED"),
                (frame(b""), {"grpc-timeout": "123456789S"}, 3, "at most 8 digits", b"INVALID_REQUEST"),
                (frame(b""), {"grpc-timeout": "5"}, 3, "at most 8 digits", b"INVALID_REQUEST"),
                (frame(b""), {"idempotency-key": "k" * 256}, 3, "1 to 255 bytes", b"INVALID_REQUEST"),
                (frame(b""), {"origin": "https://other.example"}, 7, "http-allowed-origins", b"ORIGIN_NOT_ALLOWED"),
                (frame(b""), {"x-long": "x" * 12000}, 2, "too long", b"HEADERS_TOO_LARGE")):
            _, frames, trailers = web(address, body, headers)
            assert (frames, trailers["grpc-status"]) == ([], str(code)) and words in trailers["grpc-message"], (body[:20], trailers)
            assert why in status_details(trailers) and "maroon-tx-id" not in trailers, trailers
        for kind, words in (("application/grpc", "needs HTTP/2"), ("application/grpc-web-text", "use binary gRPC-Web"),
                            ("application/grpc-web+thrift", "proto or json")):
            answer = http.request(address, ADD, "POST", frame(b""), {"content-type": kind})
            assert answer.status == 415 and words in answer.json()["message"] and words in answer.headers["grpc-message"], answer
        assert http.call(address, SERVICE, "Look", {}).json()["count"] == "0", "none of these was executed"

    def test_grpc_web(self):
        address = self.address
        answer, frames, trailers = web(address, frame(order("x" * 200)), {"origin": PAGE, "grpc-timeout": "99999999H"})
        assert frames == [(0, order("x" * 200) + b"\x10\x01")] and trailers == {"grpc-status": "0"}, (frames, trailers)
        assert answer.headers["access-control-allow-origin"] == PAGE and "maroon-tx-id" in answer.headers, answer.headers
        answer, _, trailers = web(address, frame(b""), {"origin": PAGE}, "/no.Such/Method")
        assert trailers["grpc-status"] == "12" and answer.headers["access-control-allow-origin"] == PAGE, (answer.headers, trailers)
        failing = json.dumps({"code": 9, "text": " 100% é\r\n "}).encode()
        _, _, trailers = web(address, frame(failing), {"content-type": "application/grpc-web+json"})
        assert trailers["grpc-message"] == "%20100%25 %C3%A9%0D%0A%20" and "grpc-status-details-bin" not in trailers, trailers
        _, frames, trailers = web(address, LIST_SERVICES * 2, path=REFLECTION)
        assert len(frames) == 2 and SERVICE.encode() in frames[1][1] and trailers == {"grpc-status": "0"}, (frames, trailers)
        _, frames, trailers = web(address, LIST_SERVICES * 20000, path=REFLECTION)
        assert len(frames) == 100 and trailers["grpc-status"] == "8", (len(frames), trailers)
        assert http.call(address, "grpc.health.v1.Health", "Check", {"service": SERVICE}).json() == {"status": "SERVING"}

    def test_error_details(self):
        address = self.address
        missing = http.call(address, SERVICE, "Nothing", {})
        assert missing.json() == {"code": "unimplemented", "message": "the service has no such method", "details": [{
            "type": "google.rpc.ErrorInfo", "value": base64.b64encode(b"\n\x09NOT_FOUND\x12\x06maroon").decode().rstrip("="),
            "debug": {"reason": "NOT_FOUND", "domain": "maroon"}}]}, missing
        for text, expected in (("OUT_OF_STOCK: 3 left", "OUT_OF_STOCK"), ("E" * 63 + ": x", "E" * 63), ("E" * 64 + ": x", None),
                               ("NO: x", None), ("Sold out: x", None), ("SOLD_OUT:x", None), ("_SOLD: x", None), ("SOLD_OUT", None)):
            error = http.call(address, SERVICE, "Add", {"code": 9, "text": text}).json()
            assert error["message"] == text and ("details" in error) == bool(expected), error
            assert not expected or error["details"][0]["debug"] == {"reason": expected, "domain": SERVICE}, error

    def test_gzip(self):
        address = self.address
        body, zipped = json.dumps({"text": LONG}).encode(), {**JSON, "content-encoding": "gzip"}
        answer = http.request(address, LOOK, "POST", gzip.compress(body[:99]) + gzip.compress(body[99:]), {**zipped, **GZIP})
        assert answer.headers["content-encoding"] == "gzip" and answer.headers["vary"] == "Accept-Encoding", answer.headers
        assert json.loads(gzip.decompress(answer.body))["text"] == LONG
        for accepted, compressed in (("br, GZIP;q=0.5", True), ("*", True), ("gzip;q=0, *", False), ("gzip; q=0.000", False),
                                     ("br", False)):
            answer = http.request(address, LOOK, "POST", body, {**JSON, "accept-encoding": accepted})
            assert ("content-encoding" in answer.headers) == compressed, (accepted, answer.headers)
        for length, compressed in ((1021, False), (1022, True)):  # responses of 1024 and 1025 bytes
            answer = http.request(address, LOOK, "POST", order("x" * length) + b"\x18\x63", {"content-type": "application/proto", **GZIP})
            assert ("content-encoding" in answer.headers) == compressed, (length, answer.headers)
        for broken in (b"{}", gzip.compress(body)[:-1], gzip.compress(body) + b"x"):
            answer = http.request(address, LOOK, "POST", broken, zipped)
            assert (answer.status, reason(answer)) == (400, "MALFORMED_GZIP"), answer
        answer, frames, _ = web(address, frame(gzip.compress(order(LONG)), 1), {"grpc-encoding": "gzip", "grpc-accept-encoding": "gzip"})
        assert answer.headers["grpc-encoding"] == "gzip" and frames[0][0] == 1 and LONG.encode() in gzip.decompress(frames[0][1]), frames
        answer, frames, _ = web(address, frame(order(LONG)), GZIP)
        assert answer.headers["content-encoding"] == "gzip" and frames[0][0] == 0 and LONG.encode() in frames[0][1], answer.headers

        message = base64.urlsafe_b64encode(gzip.compress(body)).decode()
        get = f"{LOOK}?" + urllib.parse.urlencode({"encoding": "json", "compression": "gzip", "base64": 1, "message": message})
        plain, small = http.request(address, get), http.request(address, get, headers=GZIP)
        assert plain.body == gzip.decompress(small.body) and plain.headers["etag"] != small.headers["etag"], (plain.headers, small.headers)
        for known, headers, status in ((plain, {}, 304), (plain, GZIP, 304), (small, GZIP, 304), (small, {}, 200)):
            answer = http.request(address, get, headers={**headers, "if-none-match": known.headers["etag"]})
            assert (answer.status, answer.headers["vary"]) == (status, "Accept-Encoding"), (known.headers, headers, answer.headers)
            assert status == 200 or answer.headers["etag"] == known.headers["etag"], answer.headers

    def test_gzip_bombs(self):
        address, gateway = self.address, self.gateway

        def peak_bytes():
            return 1024 * int(re.search(r"VmHWM:\s*(\d+)", pathlib.Path(f"/proc/{gateway.pid}/status").read_text())[1])
        compressor = zlib.compressobj(9, wbits=31)
        start = compressor.compress(b" " * MIB) + compressor.flush(zlib.Z_FULL_FLUSH)
        bomb = start + (compressor.compress(b" " * MIB) + compressor.flush(zlib.Z_FULL_FLUSH)) * 900
        assert len(bomb) < MIB
        before = peak_bytes()
        for kind in ("application/json", "application/proto"):
            answer = http.request(address, ADD, "POST", bomb, {"content-type": kind, "content-encoding": "gzip"}, 120)
            assert (answer.status, reason(answer)) == (413, "REQUEST_TOO_LARGE"), answer
        assert web(address, frame(bomb, 1), {"grpc-encoding": "gzip"})[2]["grpc-status"] == "8"
        assert peak_bytes() - before < 100 * MIB, "each inflates to 900 MiB"

    def test_credentials(self):
        """Reflection needs a caller and health does not; 401 and 429 come in the request's protocol."""
        cluster, solo = self.cluster, self.solo
        secret = "mrn_" + "k" * 43
        (cluster.workdir / "auth.conf").write_text(f"[key slow]\nsha256 = {hashlib.sha256(secret.encode()).hexdigest()}\nrate = 2/h\n")
        gateway, port = stock.add_gateway(cluster, solo, 4, "--auth-file", cluster.workdir / "auth.conf")
        stock.wait_ready(gateway, port)
        address, bearer = f"127.0.0.1:{port}", {"authorization": f"Bearer {secret}"}
        assert web(address, frame(b""), path="/grpc.health.v1.Health/Check")[1] == [(0, b"\x08\x01")]
        for path, body in ((REFLECTION, LIST_SERVICES), (ADD, frame(b""))):
            _, frames, trailers = web(address, body, path=path)
            assert (frames, trailers["grpc-status"]) == ([], "16") and b"UNAUTHENTICATED" in status_details(trailers), trailers
            assert web(address, body, bearer, path)[2] == {"grpc-status": "0"}
        trailers = web(address, frame(b""), bearer)[2]
        assert trailers["grpc-status"] == "8" and int(trailers["grpc-retry-pushback-ms"]) == 1000 * int(trailers["retry-after"]), trailers
        assert b"RATE_LIMITED" in status_details(trailers) and b"google.rpc.RetryInfo" in status_details(trailers), trailers
        assert gateway.stop() == 0

    def test_grpcurl(self):
        """grpcurl gets no .proto file."""
        grpcurl, address = self.grpcurl, self.address
        if not grpcurl:
            self.skipTest("grpcurl is not installed")

        def run(*words, flags=(), succeeds=True):
            done = subprocess.run([grpcurl, "-plaintext", *flags, address, *words], capture_output=True, text=True, timeout=120,
                                  check=False)
            assert (done.returncode == 0) == succeeds, done
            return done.stdout + done.stderr
        assert run("list").split() == ["annex.v1.Annex", "echo.v1.Echo", "grpc.health.v1.Health", "grpc.reflection.v1.ServerReflection",
                                       "grpc.reflection.v1alpha.ServerReflection", SERVICE]
        assert run("list", SERVICE).split() == [f"{SERVICE}.{name}" for name in ("Add", "Later", "Look")]
        described = run("describe", SERVICE)
        assert "maroon.durable" in described and "/counters/{id}" in described, described
        assert "not found" in run("describe", "stock.v1.Supplier", succeeds=False)
        assert json.loads(run(f"{SERVICE}/Add", flags=("-d", '{"id": 50, "text": "hi"}'))) == {"text": "hi", "count": "1"}
        assert json.loads(run("annex.v1.Annex/Echo", flags=("-d", '{"grams": 7}'))) == {"grams": 7}
        assert json.loads(run("grpc.health.v1.Health/Check")) == {"status": "SERVING"}
        failed = run(f"{SERVICE}/Add", flags=("-d", '{"code": 9, "text": "OUT_OF_STOCK: none left"}'), succeeds=False)
        assert "FailedPrecondition" in failed and '"reason": "OUT_OF_STOCK"' in failed, failed

    def test_client_libraries(self):
        """This case stops the first gateway, so it comes last."""
        second, second_port = stock.add_gateway(self.cluster, self.solo, 2)
        # It hears no node, so it never sends a call.
        lonely, lonely_port = stock.add_gateway(self.cluster, self.solo, 3, "--applications", "echo", "--request-timeout-ms", 100,
                                                "--node-urls", f"/ip4/127.0.0.1/udp/{second_port}")
        stock.generate(self.scripts)
        stock.wait_ready(second, second_port)
        wait_until(lambda: http.request(f"127.0.0.1:{lonely_port}", "/healthz"), 300, "the third gateway listens", alive=[lonely])
        subprocess.run(["node", self.scripts / "protocols.mjs"], check=True, timeout=400, env={
            **os.environ, "FIRST": self.address, "FIRST_PID": str(self.gateway.pid), "SECOND": f"127.0.0.1:{second_port}",
            "LONELY": f"127.0.0.1:{lonely_port}"})
        assert self.gateway.popen.wait(60) == 0, self.gateway.tail()


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as parent:
        tools = clients.prepare(parent), stock.find_grpcurl()
        Protocols.main(*tools, root=False)
