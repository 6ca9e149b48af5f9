"""The admin port of a secured node: every route against every role, invalid certificates, the token, plain HTTP in both modes,
maroonctl's errors, revocation of open connections, and the audit log."""
import contextlib
import json
import os
import re
import select
import socket
import ssl
import subprocess

from lib import cluster as c
from lib import http, identities, local, maroonctl, scenario
from lib.process import Process, wait_until

TOKEN = "a-token-of-this-scenario"
BEARER = {"Authorization": f"Bearer {TOKEN}"}
FILE_BYTES = 16 << 20
GRANTS = {"read": {"read"}, "data": {"read", "data"}, "operate": {"read", "operate"}, "deploy": {"read", "deploy"},
          "node": {"read", "data"}, "gateway": set(), "admin": {"read", "data", "operate", "deploy", "admin"}}
# Only these GET routes may be open to less than `data`. Add a route here only if it reveals no application data.
HEALTH = {"/healthz", "/readyz"}
READ = {"/metrics", "/v1/status", "/v1/epochs", "/v1/settings", "/v1/applications", "/v1/applications/plan", "/v1/applications/contents",
        "/v1/security", "/v1/revoked", "/v1/members", "/v1/applications/config"}  # like settings, configuration holds no secrets


def read_routes():
    """The rows of the node's table as (method, path, role), checked against the role that each kind of route must have."""
    table = (c.ROOT / "controlplane/admin/admin_routes.c").read_text().split("routes[] = {")[1].split("\n};")[0]
    rows = re.findall(r'\{ADMIN_(GET|POST),\s*"([^"]+)",\s*\w+_ROLE_(\w+),', table)
    assert len(rows) == table.count("{") > 20, "a row of the table was not understood"
    for method, path, role in rows:
        if path == "/v1/expired/confirm":  # which readers send
            assert role == "DATA"
        elif method == "GET" and path != "/v1/applications/config/schema":  # which is part of `app config set`
            assert role == ("NONE" if path in HEALTH else "READ" if path in READ else "DATA"), (path, role)
        else:
            assert role == ("ADMIN" if path == "/v1/revoke" else "DEPLOY" if "/applications/" in path else "OPERATE"), (path, role)
    return [(method, path, role.lower()) for method, path, role in rows]


class Node:
    """A single node without a gateway."""

    def __init__(self, cluster):
        self.cluster, self.ids, self.port = cluster, cluster.make_identities("main"), local.free_port()
        self.admin, self.data = f"127.0.0.1:{self.port + 1}", cluster.workdir / "data"
        self.audit = self.data / "audit.log"
        self.identity = identities.write_private(cluster.workdir / "node.pem", self.ids.node.read_text())
        self.token = identities.write_private(cluster.workdir / "token", TOKEN + "\n")
        self.process = None

    def start(self, *flags, secure=True):
        if self.process:
            assert self.process.stop() == 0
        self.process = Process("node", [c.absolute(c.NODE), "--applications", "echo", "--port", self.port, "--address", "127.0.0.1",
                                        "--durability", "disk", "--admin", self.admin, "--data-dir", self.data, "--admin-token-file",
                                        self.token, *(("--identity-file", self.identity) if secure else ()), *flags], self.cluster.workdir)
        self.cluster.others.append(self.process.start())
        self.wait(lambda: self.plain("/readyz").status == 200, "the node is ready")

    def wait(self, condition, what):
        return wait_until(condition, 120, what, alive=[self.process])

    def plain(self, path, method="GET", headers=None):
        return http.request(self.admin, path, method, headers=headers, timeout=120, tls=False)

    def ask(self, identity, path, method="GET", body=None, headers=None):
        return http.request(self.admin, path, method, body, headers, 120, self.ids.client(identity))

    def connect(self, identity):
        return contextlib.closing(http.connect(self.admin, 120, self.ids.client(identity)))

    def ctl(self, identity, *words, status=0):
        return maroonctl.output(*words, admin=self.admin, status=status, cwd=self.cluster.workdir,
                                environment={"MAROON_IDENTITY_FILE": str(identity or ""), "SSL_CERT_FILE": str(self.ids.admin)})

    def records(self, **wanted):
        lines = [json.loads(line) for line in self.audit.read_text().splitlines()]
        return [line for line in lines if wanted.items() <= line.items()]

    def record(self, **wanted):
        return self.wait(lambda: self.records(**wanted), f"an audit record with {wanted}")[-1]

    def log(self):
        return self.process.log_path.read_text()

    def audit_alarm(self):
        return [alarm for alarm in self.ask("read", "/v1/status").json()["alarms"] if alarm.startswith("the audit log cannot be written")]


def exchange(connection, path, method="GET", headers=None):
    connection.request(method, path, headers=headers or {})
    response = connection.getresponse()
    return http.Answer(response.status, {}, b"".join(iter(lambda: response.read(1 << 20), b"")))


def harmless(path):
    """Arguments that the handler refuses, where it would otherwise wait or change something."""
    return path + "?newer_than=x&after=x"


def check_roles(node, routes):
    for holder, granted in GRANTS.items():
        with node.connect(holder) as connection:
            for method, path, role in routes:
                if path == "/v1/handover" and role in granted:
                    continue  # check_audit sends it
                answer = exchange(connection, harmless(path), method)
                if role == "none" or role in granted:
                    assert answer.status not in (401, 403, 405, 426), (holder, path, answer)
                else:
                    assert answer.status == 403 and f"needs the role {role}," in answer.json()["message"], (holder, path, answer)
    assert node.ask("read", "/v1/dump", "POST", headers=BEARER).status == 403, "a certificate takes precedence over the token"
    assert node.ask("read", "/v1/snapshot/", "HEAD").status == 403
    assert node.ask("read", "/v1/dump").status == 405 and node.ask("read", "/nothing").status == 404
    for headers in ({"Origin": "https://example.com"}, {"Sec-Fetch-Site": "cross-site"}, {"User-Agent": "Mozilla/5", "Host": "a.example"}):
        assert node.ask("admin", "/v1/dump", "POST", headers=headers).status == 403, headers
        assert node.ask("admin", "/v1/logs", headers=headers).status == 403, headers
    assert node.ask("admin", "/v1/logs", headers={"User-Agent": "Mozilla/5", "Host": "main.maroon.internal:9100"}).status == 200


def check_without_certificate(node, routes):
    with node.connect(None) as anonymous, node.connect(None) as bearer:
        for method, path, role in routes:
            assert node.plain(path, method, BEARER).status == (200 if role == "none" else 426), path
            for headers in ({}, {"Authorization": f"Bearer {TOKEN}x"}):
                assert exchange(anonymous, path, method, headers).status == (200 if role == "none" else 401), path
            if path != "/v1/handover":
                assert exchange(bearer, harmless(path), method, BEARER).status not in (401, 403, 426), path
    assert node.plain("/nothing").status == 426
    assert node.record(event="result", auth="token", route="/v1/dump")["name"] == ""


def send_alert(node, description):
    """Rejects the node's certificate with a plaintext alert, as OpenSSL does."""
    outgoing = ssl.MemoryBIO()
    with contextlib.suppress(ssl.SSLWantReadError):
        ssl.create_default_context().wrap_bio(ssl.MemoryBIO(), outgoing, server_hostname="main.maroon.internal").do_handshake()
    with socket.create_connection(("127.0.0.1", node.port + 1), 120) as connection, contextlib.suppress(ConnectionResetError):
        connection.sendall(outgoing.read())
        assert connection.recv(1)
        connection.sendall(bytes([21, 3, 3, 0, 2, 2, description]))
        while connection.recv(1 << 16):
            pass


def check_invalid_certificates(node):
    ids = node.ids
    invalid = {"wrong_ca": ids.foreign("stranger", "admin"), "expired": ids.expired("old", "admin"),
               "wrong_cluster": ids.sign("neighbor", "admin", cluster="other")}
    for reason, path in invalid.items():
        answer = node.ask(path, "/v1/status", headers=BEARER)
        assert answer.status == 401 and f"({reason})" in answer.json()["message"], (reason, answer)
        assert node.ask(path, "/healthz").status == 200
        assert f"({reason})" in node.record(event="refusal", auth="invalid-certificate", reason=answer.json()["message"])["reason"]
        node.wait(lambda text=f"({reason})": text in node.log(), "the node logs the reason")
    old = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    old.load_verify_locations(ids.admin)
    old.maximum_version = ssl.TLSVersion.TLSv1_2
    with contextlib.suppress(OSError):
        assert not http.request(node.admin, "/healthz", tls=http.Tls(old, "main.maroon.internal")), "TLS 1.2 was accepted"

    assert "(expired)" in node.ctl(invalid["expired"], "status", status=1)
    assert "(wrong_ca)" in node.ctl(invalid["wrong_ca"], "epochs", status=1)
    assert "wrong cluster: " in node.ctl(invalid["wrong_cluster"], "status", status=1)
    other = identities.Identities(c.absolute(c.CTL), node.cluster.workdir / "other", "main")
    assert "wrong CA: " in node.ctl(other.admin, "status", status=1), "SSL_CERT_FILE must not count"
    send_alert(node, 45)
    for cause in ("another CA", "wrong_cluster: .*other", "expired: ", "TLS 1.3"):
        node.wait(lambda text=cause: re.search(f"admin_handshake_failed .*{text}", node.log()), f"the node logs {cause}")


def check_clients(node):
    assert "leader" in node.ctl(None, "status", "--identity-file", node.ids.path("read"))
    assert "--identity-file" in node.ctl(None, "status", status=1)
    assert "missing.pem" in node.ctl("missing.pem", "status", status=2)
    for words in (["app", "logs"], ["app", "rows"], ["task", "list"]):
        assert node.ctl(node.ids.path("read"), *words, status=1).count("needs the role data") == 1, words
    node.ctl(node.ids.path("data"), "app", "logs")
    assert "there are no such rows" in node.ctl(node.ids.path("data"), "app", "rows", status=1), "it has read the snapshot"
    assert "needs the role operate" in node.ctl(node.ids.path("data"), "dump", "now", status=1)
    done = subprocess.run(["curl", "-sS", "--noproxy", "*", "--cacert", node.ids.admin, "--cert", node.ids.admin, "--connect-to",
                           f"::{node.admin}", "https://main.maroon.internal/v1/status"], capture_output=True, timeout=120, check=True)
    assert json.loads(done.stdout)["cluster"] == "main"


def add_large_snapshot(node, size_bytes):
    """A sparse file that /v1/snapshot?kept=1 serves. Remove it before the node restarts."""
    path = node.data / "snapshots/snapshot-7fffffffffffffff"
    path.parent.mkdir(exist_ok=True)
    with path.open("wb") as file:
        file.truncate(size_bytes)
    return path


def is_closed(connection):
    """Waits for the node to close the connection, without reading from it."""
    poll = select.poll()
    poll.register(connection, select.POLLRDHUP)
    return bool(poll.poll(20000))  # less than the 25 s of a long poll and the 30 s of silence


def check_revocation(node):
    node.ids.issue("leaver", "data")
    snapshot = add_large_snapshot(node, 64 << 30)
    with node.connect("leaver") as idle, node.connect("leaver") as poller, node.connect("leaver") as download, node.connect("data") as kept:
        assert exchange(idle, "/v1/status").status == exchange(kept, "/v1/status").status == 200
        assert exchange(poller, "/v1/status").status == 200
        poller.request("GET", f"/v1/epochs?from={1 << 60}&wait_ms=25000")
        download.request("GET", "/v1/snapshot?kept=1")
        response = download.getresponse()
        assert response.length == 64 << 30 and response.read(1 << 20) == bytes(1 << 20)
        node.ctl(node.ids.admin, "cert", "revoke", "leaver")
        assert all(is_closed(connection.sock) for connection in (idle, poller, download))
        assert exchange(kept, "/v1/status").status == 200
    snapshot.unlink()
    assert "(revoked)" in node.ctl(node.ids.path("leaver"), "status", status=1)
    assert node.record(event="start", route="/v1/revoke")["name"] == "admin"


def check_reload(node):
    def served():
        with node.connect("read") as connection:
            connection.connect()
            return connection.sock.getpeercert()["serialNumber"]
    with node.connect("read") as before:
        assert exchange(before, "/v1/status").status == 200
        first = served()
        identities.write_private(node.identity, node.ids.issue("renewed", "node").read_text())
        node.wait(lambda: served() != first, "new connections get the new certificate")
        assert exchange(before, "/v1/status").status == 200


def check_crowd(node):
    """Silent connections and unfinished handshakes from one host lock nobody out, and are closed."""
    with contextlib.ExitStack() as stack:
        crowd = [stack.enter_context(socket.create_connection(("127.0.0.1", node.port + 1), 120, ("127.0.0.2", 0))) for _ in range(100)]
        for connection in crowd:
            connection.sendall(b"\x16")
        crowd += [stack.enter_context(socket.create_connection(("127.0.0.1", node.port + 1), 120, ("127.0.0.2", 0))) for _ in range(100)]
        assert node.ask("read", "/v1/status").status == node.plain("/readyz").status == 200
        assert all(map(is_closed, crowd))


def check_audit(node):
    path = "/v1/term-base?to%00=1&to%E2%82=3&to=x%0A%22y%FF&to=2&response=c0ffee&request=c0ffee&Token=c0ffee&apiKey=c0ffee"
    status = node.ask("operate", path, "POST", b"c0ffee", BEARER).status
    arguments = {"to?": "1", "to??": "3", "to": 'x?"y?', "response": "(omitted)", "request": "(omitted)", "Token": "(omitted)",
                 "apiKey": "(omitted)"}
    result = node.record(event="result", arguments=arguments)
    start, = node.records(event="start", change=result["change"])
    assert status == result["status"] == 400 and start["time"] <= result["time"] and start["serial"], (start, result)
    assert {"name": "operate", "auth": "certificate", "tls": True, "method": "POST", "route": "/v1/term-base"}.items() <= start.items()
    assert start["address"].startswith("127.0.0.1:")
    node.wait(lambda: json.dumps(result, separators=(",", ":")) in node.log(), "the record is in the node's log")
    assert not any(secret in text for secret in ("c0ffee", TOKEN) for text in (node.audit.read_text(), node.log()))
    assert node.records(event="access", name="data", route="/v1/snapshot", status=200)
    assert not node.records(route="/v1/status", status=200) and node.audit.stat().st_mode & 0o777 == 0o600

    # Rotation.
    previous = node.audit.with_name("audit.log.1")
    previous.write_text("older")
    os.truncate(node.audit, FILE_BYTES - 10)
    assert node.ask("operate", "/v1/handover", "POST").status == 202
    node.wait(lambda: previous.stat().st_size == FILE_BYTES - 10, "the file rotates")
    node.record(event="result", route="/v1/handover", status=202)

    # A write that fails.
    node.audit.unlink()
    node.audit.symlink_to("/dev/full")
    assert node.ask("operate", "/v1/dump", "POST").status == 409
    node.wait(lambda: "No space left" in "".join(node.audit_alarm()), "the alarm is raised")
    node.audit.unlink()
    assert int(node.record(event="skipped", kind="lost")["count"]) >= 1
    node.wait(lambda: not node.audit_alarm(), "the alarm clears")

    # A write that hangs.
    node.audit.unlink()
    os.mkfifo(node.audit)
    assert node.ask("operate", "/v1/dump", "POST").status == 409 and node.ask("data", "/v1/logs").status == 200
    node.wait(node.audit_alarm, "the alarm is raised")
    with node.audit.open() as pipe:
        node.audit.unlink()
        assert '"event":"start"' in pipe.read()


def check_limits(node):
    """Needs a fresh process, and stops it. No record may be missing without being counted."""
    node.audit.unlink(missing_ok=True)
    for holder in (None, "read", "node", "data"):
        with node.connect(holder) as connection:
            for index in range(150):
                exchange(connection, f"/v1/logs?application=a{index}")
    with node.connect("admin") as connection:
        for index in range(50):
            exchange(connection, f"/v1/logs?after={index}")
    assert node.ask("admin", "/v1/logs?after=50").status == node.ask("admin", "/v1/logs?after=51&reads=1").status == 200
    assert node.process.stop() == 0
    for name, kind in (("", "anonymous"), ("read", "forbidden"), ("node", "node")):
        skipped = sum(int(record["count"]) for record in node.records(event="skipped", kind=kind))
        assert skipped > 0 and skipped + len(node.records(name=name)) == 150, (kind, skipped)
    assert len(node.records(name="data")) == 150
    polls = [(record["event"], record["arguments"], record.get("count")) for record in node.records(name="admin")]
    assert polls == [("access", {"after": "0"}, None), ("access", {"after": "51", "reads": "1"}, None),
                     ("repeated", {"after": "50"}, "50")], polls


def check_permissive(node, routes):
    assert not node.ask("read", "/v1/security").json()["plaintext"], "health checks do not count"
    for method, path, role in routes:
        status = node.plain(harmless(path), method).status
        assert (status == 426) if role == "admin" else (status == 401) == (method == "POST") and status not in (403, 426), (path, status)
    assert node.plain("/v1/dump", "POST", BEARER).status == 409
    assert node.record(event="result", tls=False, route="/v1/dump")["auth"] == "token"
    assert node.ask("read", "/v1/logs").status == 403 and node.ask(None, "/v1/status").status == 401
    seen, = node.ask("read", "/v1/security").json()["plaintext"]
    assert (seen["address"], seen["source"]) == ("127.0.0.1", "/v1/dump"), seen


def admin_tls(cluster):
    routes = read_routes()
    node = Node(cluster)
    for role in ("read", "data", "operate", "deploy"):
        node.ids.issue(role, role)
    node.start(secure=False)
    assert node.plain("/v1/dump", "POST", BEARER).status == 409 and not node.audit.exists()
    assert "For a node without TLS" in node.ctl(node.ids.admin, "status", status=1)

    node.start()
    check_invalid_certificates(node)
    check_clients(node)
    check_roles(node, routes)
    check_without_certificate(node, routes)
    check_revocation(node)
    check_reload(node)
    check_crowd(node)
    check_audit(node)

    node.start("--admin-plain", "metrics")
    assert node.plain("/metrics").status == 200
    check_limits(node)

    node.start("--security", "permissive")
    check_permissive(node, routes)
    assert node.process.stop() == 0


if __name__ == "__main__":
    scenario.main(admin_tls, programs=(c.NODE, c.CTL), root=False)
