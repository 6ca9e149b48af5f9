"""The routes behave the same over HTTP/1.1 and HTTP/2, with and without TLS, as seen by curl, nghttp and h2load. Also the TLS port
itself: versions, unusual handshakes, wrong clients, and certificates that change."""
import contextlib
import json
import os
import re
import shutil
import socket
import ssl
import subprocess
import time
import urllib.parse

from lib import cluster as c
from lib import http, http2, payloads, scenario, tls
from lib.gateways import DEPOSIT, another
from lib.process import wait_until
from lib.websocket import WebSocket

ORIGIN = "https://shop.example"
JSON = ("-H", "content-type: application/json")
PROTO = ("-H", "content-type: application/proto")


class Curl:
    def __init__(self, base, version, *flags):
        self.base, self.version, self.flags = base, version, flags

    def __repr__(self):
        return f"HTTP/{self.version} to {self.base}"

    def __call__(self, path, *flags, body=None):
        sends = ("--data-binary", "@-") if body is not None else ()
        done = subprocess.run(["curl", "-sSi", "-m", "120", *self.flags, *flags, *sends, self.base + path], input=body or b"",
                              capture_output=True, check=False)
        assert done.returncode == 0, (self, path, done.stderr)
        rest, interim = done.stdout, []
        while True:
            head, rest = rest.split(b"\r\n\r\n", 1)
            first, *lines = head.decode().split("\r\n")
            assert first.split()[0] == f"HTTP/{self.version}", (self, first)
            if (status := int(first.split()[1])) >= 200:
                break
            interim.append(status)
        answer = http.Answer(status, {name.lower(): value for name, value in (line.split(": ", 1) for line in lines)}, rest)
        answer.interim = interim
        return answer


def check_calls(curl, account):
    deposit = json.dumps({"account": account, "amount": 5}).encode()
    for _ in range(2):
        answer = curl(DEPOSIT, *JSON, "-H", f"Idempotency-Key: {account}", body=deposit)
        assert answer.json() == {"balance": "5"} and answer.headers["maroon-tx-id"] and answer.headers["date"], answer
    later = curl(DEPOSIT, *JSON, "-H", "Prefer: respond-async", body=deposit)
    assert later.status == 202, later
    assert curl(later.headers["location"], "-H", "Prefer: x", "-H", "Prefer: wait=60").json()["result"] == {"balance": "10"}
    assert curl(DEPOSIT, *JSON, body=b"{").json()["code"] == "invalid_argument"
    assert curl(DEPOSIT).headers["allow"] == "POST"
    assert curl("/v1/monitor").status == 426

    read = payloads.SIZES + "Make?encoding=json&x&message=" + urllib.parse.quote_plus('{"length": 9}')
    get, head = (curl(read, "-H", "Host: localhost", *flags) for flags in ((), ("-I",)))
    assert get.status == head.status == 200 and not head.body and int(head.headers["content-length"]) == len(get.body), (get, head)
    assert curl(read, "-H", "Host: localhost", "-H", f"If-None-Match: {head.headers['etag']}").status == 304
    server = curl("/v1/openapi.json", "-H", "Host: api.example:81").json()["servers"][0]["url"]
    assert server == curl.base.split(":")[0] + "://api.example:81", server

    preflight = curl(DEPOSIT, "-X", "OPTIONS", "-H", f"Origin: {ORIGIN}", "-H", "Access-Control-Request-Method: POST")
    assert preflight.status == 204 and preflight.headers["access-control-allow-origin"] == ORIGIN, preflight
    assert curl(DEPOSIT, *JSON, "-H", "Origin: https://other.example", body=deposit).status == 403


def check_sizes(curl):
    most = payloads.as_proto(payloads.DATA[:payloads.LIMIT_BYTES - 4])
    asks = ("-H", "Expect: 100-continue", "--expect100-timeout", "100")
    answer = curl(payloads.ECHO, *PROTO, *asks, body=most)
    assert answer.body == most and answer.interim[:1] == [100], answer
    for flags in (asks, ("-H", "Expect:")):
        answer = curl(payloads.ECHO, *PROTO, *flags, body=most * 2)
        assert answer.status == 413 and not answer.interim, answer
    assert curl("/healthz", "-H", "x-filler: " + "x" * 9900).status == 200
    for length in (11000, 23500):
        assert curl(payloads.ECHO, *JSON, "-H", "x-filler: " + "x" * length, body=b"{}").status == 431
    assert curl("/" + "x" * 11000).status == 431
    assert curl("/healthz", *(word for number in range(180) for word in ("-H", f"x-{number}: 1"))).status == 431


def check_multiplexing(workdir, base, account):
    """As many streams as a connection may have; then large bodies in both directions with small windows, and split cookies."""
    body = workdir / "body"
    body.write_text(json.dumps({"account": account, "amount": 1}))
    output = subprocess.check_output(["h2load", "-n2000", "-c2", "-m256", *JSON, "-d", body, base + DEPOSIT], text=True, timeout=300)
    assert "2000 2xx" in output, output
    body.write_bytes(payloads.as_proto(payloads.DATA[:600000]))
    output = subprocess.check_output(["h2load", "-n12", "-m12", "-w15", *PROTO, "-d", body, base + payloads.ECHO], text=True, timeout=300)
    assert "12 2xx" in output and f"({12 * body.stat().st_size}) data" in output, output
    output = subprocess.check_output(["nghttp", "-v", "--continuation", base + "/healthz"], stderr=subprocess.DEVNULL, timeout=120)
    assert b":status: 431" in output, output[-500:]
    cookies = (word for number in range(50) for word in ("-H", f"cookie: c{number}=1"))
    assert subprocess.check_output(["nghttp", *cookies, base + "/healthz"], stderr=subprocess.DEVNULL, timeout=120) == b"ok\n"


# ---- the TLS port ----

def connect(address):
    host, port = address.split(":")
    connection = socket.create_connection((host, int(port)), timeout=120)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return connection


def handshake(address, context, session=None):
    return context.wrap_socket(connect(address), server_hostname="localhost", session=session)


def client_hello(context):
    """Returns a client that works on memory, its two buffers, and its first message without the record header."""
    incoming, outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
    client = context.wrap_bio(incoming, outgoing, server_hostname="localhost")
    with contextlib.suppress(ssl.SSLWantReadError):
        client.do_handshake()
    return client, incoming, outgoing.read()[5:]


def records(message, size):
    return b"".join(b"\x16\3\1" + len(piece).to_bytes(2, "big") + piece
                    for piece in (message[at:at + size] for at in range(0, len(message), size)))


def check_split_hellos(address, certificate):
    """A ClientHello as long as a post-quantum one, or far longer, in several records and several packets."""
    for fillers, record_bytes, protocol in ((8, 16384, "h2"), (8, 100, "h2"), (50, 4000, "h2"), (8, 700, "http/1.1")):
        client, incoming, hello = client_hello(tls.client_context(certificate, alpn=["x" * 250] * fillers + [protocol]))
        data = records(hello, record_bytes)
        with connect(address) as connection:
            for start, end in ((0, 3), (3, 1400), (1400, len(data) - 1), (len(data) - 1, len(data))):
                connection.sendall(data[start:end])
                time.sleep(0.01)
            while not client.version():
                received = connection.recv(65536)
                assert received, (fillers, record_bytes)
                incoming.write(received)
                with contextlib.suppress(ssl.SSLWantReadError):
                    client.do_handshake()
        assert client.selected_alpn_protocol() == protocol


def check_tls_versions(address, certificate):
    for protocol, request in (("h2", http2.PREFACE + http2.frame(http2.SETTINGS)), ("http/1.1", b"GET /healthz HTTP/1.0\r\n\r\n")):
        for version in (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3):
            context = tls.client_context(certificate, alpn=[protocol])
            context.minimum_version = context.maximum_version = version
            session = None
            for resumed in (False, True):
                with handshake(address, context, session) as connection:
                    connection.sendall(request)
                    assert connection.recv(9) and connection.selected_alpn_protocol() == protocol
                    assert connection.session_reused == resumed, (protocol, version)
                    session = connection.session
        old = subprocess.run(["openssl", "s_client", "-connect", address, "-tls1_1", "-cipher", "ALL:@SECLEVEL=0", "-alpn", protocol],
                             stdin=subprocess.DEVNULL, capture_output=True, timeout=120, check=False)
        assert old.returncode and b"Cipher is (NONE)" in old.stdout, old


def check_wrong_clients(plain, secure, certificate):
    answer = http.call(secure, c.BANK, "Total", {})
    assert answer.status == 400 and "https://" in answer.json()["message"], answer
    with http2.Connection(secure) as connection:
        assert b"https://" in connection.until(http2.GOAWAY).payload
    hello = records(client_hello(tls.client_context(certificate))[2], 16384)
    for address, data, expected in ((plain, hello, b"HTTP/1.1 400"), (secure, records(b"\1\xff\xff\xff", 4), b"\x15")):
        with connect(address) as connection:
            connection.sendall(data)
            assert connection.recv(100).startswith(expected)


def start_stalled_handshakes(address, certificate):
    hellos = [records(client_hello(tls.client_context(certificate, alpn=[name]))[2], 16384) for name in ("h2", "http/1.1")]
    connections = []
    for data in (b"", hellos[0][:50], *hellos):
        connections.append(connect(address))
        connections[-1].sendall(data)
    return connections


def check_websocket(address, certificate, curl):
    watcher = WebSocket(address, "/v1/monitor", context=tls.client_context(certificate))
    identifier = curl(DEPOSIT, *JSON, body=b'{"account":"99","amount":"1"}').headers["maroon-tx-id"]
    assert watcher.message() == {"event": "sent", "id": identifier}
    return watcher


def check_probe(node, address, certificate):
    """The interim response that looks for a half-closed client goes through TLS."""
    body = b'{"account":"98","amount":"1"}'
    with handshake(address, tls.client_context(certificate)) as connection:
        node.pause()
        try:
            connection.sendall(b"POST %s HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s"
                               % (DEPOSIT.encode(), len(body), body))
            socket.socket.shutdown(connection, socket.SHUT_WR)
            assert connection.recv(100) == b"HTTP/1.1 100 Continue\r\n\r\n"
        finally:
            node.resume()
        assert connection.recv(100).startswith(b"HTTP/1.1 200")


def check_bad_files(workdir, first, second):
    for certificate, key, expected in ((first[0], second[1], "does not belong"), (first[0], "", "no private key"),
                                       (first[1], first[1], "no certificate"), (workdir / "none", first[1], "No such file"),
                                       ("", first[1], "http-certificate-file is not")):
        for action in ((), ("--check-config",)):
            done = subprocess.run([c.absolute(c.GATEWAY), *action, f"--http-certificate-file={certificate}", f"--http-key-file={key}"],
                                  capture_output=True, text=True, timeout=120, check=False)
            assert done.returncode == 2 and expected in done.stderr, done


def check_reload(gateway, address, local, served, first, second):
    def names():
        found = set()
        for protocol in ("h2", "http/1.1"):
            with handshake(address, tls.client_context(first[0], second[0], alpn=[protocol])) as connection:
                found.add(connection.getpeercert()["subject"][0][0][1])
        return found

    def days_left():
        return round((http.metrics(local)["maroon_http_certificate_expiry_seconds"] - time.time()) / 86400)

    with http2.Connection(address, context=tls.client_context(first[0], alpn=["h2"])) as old:
        shutil.copyfile(second[0], served[0])
        wait_until(lambda: "certificate_refused" in gateway.tail(), 120, "the mismatch is logged", alive=[gateway])
        time.sleep(1.5)  # the files are read again meanwhile
        assert names() == {"first"} and days_left() == 30
        shutil.copyfile(second[1], served[1])
        wait_until(lambda: "certificate_reloaded" in gateway.tail(), 120, "the new pair is loaded", alive=[gateway])
        assert names() == {"second"} and days_left() == 90
        assert len(re.findall("certificate_refused.*does not belong", gateway.tail(1000))) == 1, gateway.tail()
        old.send(http2.get(1, "/healthz"))
        assert old.body(1) == b"ok\n"


def http_versions(cluster):
    base, _ = payloads.start(cluster)
    node, workdir = cluster.others[0], cluster.workdir
    first, second = tls.make_certificate(workdir, "first"), tls.make_certificate(workdir, "second", 90, ("rsa:2048",))
    served = [shutil.copyfile(path, node.workdir / path.name) for path in first]
    for path in served:
        os.chmod(path, 0o644)
    local = str(node.workdir / "http.sock")
    plain_gateway, plain = another(cluster, base, 2, f"--http-allowed-origins={ORIGIN}")
    gateway, secure = another(cluster, base, 3, f"--http-allowed-origins={ORIGIN}", f"--http-certificate-file={served[0]}",
                              f"--http-key-file={served[1]}", f"--http-socket={local}")
    for process, address in ((plain_gateway.start(), plain), (gateway.start(), local)):
        wait_until(lambda at=address: http.request(at, "/readyz").status == 200, 120, "it is ready", alive=[process])
    stalled = start_stalled_handshakes(secure, first[0])

    trusts = ("--cacert", first[0])
    curls = (Curl(f"http://{plain}", "1.1"), Curl(f"http://{plain}", "2", "--http2-prior-knowledge"),
             Curl(f"https://{secure}", "1.1", "--http1.1", *trusts), Curl(f"https://{secure}", "2", *trusts))
    for number, curl in enumerate(curls):
        print(curl, flush=True)
        check_calls(curl, 1 + number)
        check_sizes(curl)
    assert Curl(f"http://{plain}", "1.1", "--http2")("/healthz").status == 200, "Upgrade: h2c is ignored"
    assert Curl("http://localhost", "2", "--http2-prior-knowledge", "--unix-socket", local)("/healthz").status == 200
    for account, curl in ((11, curls[1]), (12, curls[3])):
        check_multiplexing(workdir, curl.base, account)
        assert http.call(base, c.BANK, "Balance", {"account": account}).json() == {"balance": "2000"}

    check_split_hellos(secure, first[0])
    check_tls_versions(secure, first[0])
    check_wrong_clients(plain, secure, first[0])
    check_probe(node, secure, first[0])
    watcher = check_websocket(secure, first[0], curls[2])
    check_bad_files(workdir, first, second)
    check_reload(gateway, secure, local, served, first, second)
    for connection in stalled:
        with connection, contextlib.suppress(ConnectionResetError):
            connection.settimeout(60)  # less than the idle timeout
            while connection.recv(65536):
                pass
    metrics = http.metrics(local)
    assert metrics['maroon_http_transport_errors_total{reason="handshake_timeout"}'] == len(stalled), metrics
    assert metrics['maroon_http_transport_errors_total{reason="tls_required"}'] == 2, metrics
    assert gateway.stop() == plain_gateway.stop() == 0, gateway.tail()
    while watcher.message():  # until the close frame
        pass


if __name__ == "__main__":
    scenario.main(http_versions, programs=(c.NODE, c.GATEWAY, c.CTL), root=False)
