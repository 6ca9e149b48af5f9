#!/usr/bin/env python3
"""`maroonctl security`, /v1/security, and the alarms and metrics about security.

One node goes from off through permissive to required and through a CA rotation, with gateways that have a valid identity, a foreign
one or none. Clusters too large to start here are played by HTTP servers that return fixed pages."""
import contextlib
import json
import math
import os
import shutil

from lib import cluster as c
from lib import http, local, maroonctl, mock, rolling, scenario
from lib.identities import Identities, write_private
from lib.process import Process, wait_until


def ctl(admin, *words, identity=None):
    flags = ["--identity-file", identity] if identity else []
    return maroonctl.run(*flags, *words, admin=admin, status=None,
                         env={key: value for key, value in os.environ.items() if key != "MAROON_IDENTITY_FILE"})


def lines(done, status):
    assert done.returncode == status, done
    return done.stdout.splitlines()


# ---- fixed pages ----

OLD, NEW = "a" * 16, "b" * 16
FILES = {"before": (OLD, [OLD]), "trust": (OLD, [OLD, NEW]), "switch": (NEW, [OLD, NEW]), "drop": (NEW, [NEW])}


def holder(name, files):
    return {"name": name, "issuer": FILES[files][0], "trustedCas": FILES[files][1], "expires": None}


def page(node, files, gateways=(), **changes):
    """Of one of two nodes. `gateways`: the files of each."""
    link = {"connected": True, "encrypted": True, "refusal": None}
    return {"node": node, "mode": "required", "identity": holder("node", files), "revoked": 0, "reporting": True,
            "membership": {"members": [{"index": 0}, {"index": 1}]},
            "nodes": [{**link, "node": 1 - node, "port": "gossip", "name": "node", "issuer": FILES[files][0], "expires": None}],
            "gateways": [{**link, **holder(f"g{i}", theirs), "address": f"10.0.{i // 256}.{i % 256}:4000", "mode": "required",
                          "nodeIssuer": FILES[files][0], "revoked": 0} for i, theirs in enumerate(gateways)],
            "plaintext": [], "alarms": [], **changes}


def serve_page(request):
    request.reply(200, request.server.page if request.path == "/v1/security" else {"node": 0, "role": "leader"})


def fixed_pages(stack):
    servers = [stack.enter_context(mock.Server(serve_page)) for _ in range(2)]

    def ask(pages, *words):
        for one, content in zip(servers, pages):
            one.page = content
        return ctl(",".join(f"127.0.0.1:{one.server_port}" for one in servers[:len(pages)]), "security", *words)

    def rotation(*pages):
        found = json.loads(ask(pages, "--json").stdout)["rotation"]
        return found["step"], found["behind"]

    assert rotation(page(0, "trust"), page(1, "before")) == ("trust", ["node 1 still has the files from before the rotation"])
    assert rotation(page(0, "switch", ["trust"]), page(1, "switch", ["trust"])) == (
        "switch", ["gateway at 10.0.0.0:4000 still has the files of step trust"])
    assert rotation(page(0, "switch", nodes=page(0, "trust")["nodes"]), page(1, "switch")) == (
        "switch", ["node 1 still has a channel with its old certificate"])
    stale = [{**page(0, "switch", ["switch"])["gateways"][0], "nodeIssuer": OLD}]
    assert rotation({**page(0, "switch"), "gateways": stale}, page(1, "switch")) == (
        "switch", ["node 0 still has a channel with its old certificate"])
    assert rotation(page(0, "drop"), page(1, "switch")) == ("drop", ["node 1 still has the files of step switch"])
    lines(ask([page(0, "drop"), page(1, "switch")], "--step", "drop"), 1)
    assert "FAILED node 1 was not asked: start it, or add its address to --admin" in lines(ask([page(0, "drop")], "--check"), 1)
    lines(ask([page(0, "drop"), page(1, "drop", reporting=False)], "--check"), 1)

    old = [{"protocol": "udp", "address": "10.0.0.9:1", "source": "gateway", "ageMs": 30000, "connected": False}]
    pages = [page(0, "before"), page(1, "before", plaintext=old)]
    assert "FAILED gateway at 10.0.0.9:1 sent plaintext UDP to node 1, 30 s ago" in lines(ask(pages, "--check"), 1)
    lines(ask(pages, "--check", "--window", "30"), 0)
    lines(ask(pages, "--check", "--window", "0"), 2)

    stopped = page(0, "before", ["before"])
    stopped["gateways"][0].update(mode="permissive", silentMs=900)
    assert "restart them" in lines(ask([stopped, page(1, "before")]), 0)[-1]
    stopped["gateways"][0]["silentMs"] = 3400
    stopped["nodes"][0].update(connected=False, silentMs=61000)
    shown = ask([stopped, page(1, "before")]).stdout
    assert "silent for 3 s" in shown and "silent for 61 s" in shown and "restart" not in shown and "OPEN" not in shown, shown

    many = ["trust"] * 1000 + ["before"] * 1048
    hostile = page(0, "trust", many, alarms=["\x1b[2J\u202e\nsecure"])
    hostile["identity"]["name"] = "\x1b]0;title\x07"
    shown = lines(ask([hostile, page(1, "trust", many)]), 0)
    assert len(shown) < 30 and all(line.isascii() and line.isprintable() for line in shown), shown
    assert any(line.startswith("1048 gateways") for line in shown) and "BEHIND and 1036 more; --json lists all" in shown, shown
    assert "not safe yet" in shown[-1], shown


# ---- real processes ----

class Site:
    def __init__(self, cluster):
        self.cluster, self.port = cluster, local.free_port()
        self.admin = f"127.0.0.1:{self.port + 1}"
        self.ids = cluster.make_identities("main")
        self.node = None

    def start(self, name, program, *flags):
        process = Process(name, [c.absolute(program), "--address", "127.0.0.1", *flags], self.cluster.workdir)
        self.cluster.others.append(process.start())
        return process

    def start_node(self, *flags):
        if self.node:
            self.node.stop()
        self.node = self.start("node", c.NODE, "--applications", "echo", "--port", self.port, "--durability", "disk", "--admin",
                               self.admin, "--data-dir", self.cluster.workdir / "data", *flags)
        self.wait(lambda: http.request(self.admin, "/readyz").status == 200, "the node is ready")

    def start_gateway(self, number, *flags):
        gateway = self.start(f"g{number}", c.GATEWAY, "--http-port", self.port + 2 + number, "--node-urls",
                             f"/ip4/127.0.0.1/udp/{self.port}", *flags)
        gateway.address = f"127.0.0.1:{self.port + 2 + number}"
        return gateway

    def wait(self, condition, what):
        return wait_until(condition, 120, what, interval=0.25, alive=[self.node])

    def wait_readyz(self, gateway, text):
        self.wait(lambda: text in http.request(gateway.address, "/readyz").body.decode(), f"{gateway.name} says {text!r}")

    def ctl(self, *words):
        return ctl(self.admin, *words, identity=self.ids.admin)

    def get(self, path="/v1/security"):
        return http.request(self.admin, path, tls=self.ids.client()).json()

    def passes(self, *words):
        self.wait(lambda: self.ctl("security", *words).returncode == 0, f"security {words} passes")


def alarmed(alarms, *parts):
    return any(all(part in alarm for part in parts) for alarm in alarms)


def expect_obstacle(site, identity, cause, next_step, last_line):
    shown = lines(ctl(site.admin, "security", identity=identity), 1)
    assert cause in shown[1] and next_step in shown[-1], shown
    done = ctl(site.admin, "app", "versions", identity=identity)
    assert done.returncode == 1 and last_line in done.stderr.splitlines()[-1], done


def security_off(site):
    assert "cannot be asked" in lines(ctl(site.admin, "security", "--check"), 1)[0]
    site.start_node()
    assert "security: off" in lines(ctl(site.admin, "status"), 0)
    assert "cert init certs --cluster main`" in lines(ctl(site.admin, "security"), 0)[-1]
    expect_obstacle(site, site.ids.admin, "no TLS", "on the nodes without TLS", "no TLS connection")
    assert "node 0 has security off" in lines(ctl(site.admin, "security", "--check"), 1)[0]
    metrics = http.metrics(site.admin)
    assert (metrics["maroon_security_mode"], metrics["maroon_security_expiry_seconds"]) == (0, math.inf), metrics


def permissive(site, node_file, foreign):
    site.start_node("--identity-file", node_file, "--security", "permissive")
    site.cluster.use_admin_identity(site.admin)
    site.passes("--check")
    assert http.request(site.admin, "/readyz", tls=False).status == 200
    assert site.get()["plaintext"] == []
    assert http.request(site.admin, "/v1/settings", tls=False).status == 200
    assert "127.0.0.1 sent plain HTTP (/v1/settings) to node 0" in lines(site.ctl("security", "--check"), 1)[0]

    gateway = site.start_gateway(1, "--identity-file", foreign, "--security", "permissive")
    site.wait_readyz(gateway, "ready")
    site.wait(lambda: alarmed(site.get("/v1/status")["alarms"], "stays on plaintext", "wrong_ca"), "the node's alarm")
    site.wait(lambda: alarmed(http.request(gateway.address, "/v1/status").json()["alarms"], "stays on plaintext", "wrong_ca"),
              "the gateway's alarm")
    site.wait(lambda: http.metrics(site.admin)["maroon_security_plaintext_peers"] == 1, "the node counts the gateway")
    site.wait(lambda: http.metrics(site.admin)["maroon_security_handshakes_failed_total"] > 0, "the node counts the handshake")
    address = site.get()["gateways"][0]["address"]
    assert f"gateway at {address} sent plaintext UDP" in "".join(lines(site.ctl("security", "--check", "--window", "1"), 1))
    print(site.ctl("security").stdout)

    # With a valid file it completes a handshake, and its plaintext no longer counts.
    write_private(foreign, site.ids.gateway.read_text())
    site.wait(lambda: [entry["protocol"] for entry in site.get()["plaintext"]] == ["http"], "the gateway is encrypted")
    site.passes("--check", "--window", "1")
    site.wait(lambda: not site.get("/v1/status")["alarms"], "the alarm ends")
    assert "remove `security = permissive`" in lines(site.ctl("security", "--window", "1"), 0)[-1]
    gateway.kill()


def is_shown_as_silent(site, gateway):
    """A silent gateway leaves the list after 5 s, so a slow machine may need another attempt."""
    site.wait(lambda: "encrypted" in site.ctl("security").stdout, "the gateway is listed")
    gateway.pause()
    shown = site.wait(lambda: "encrypted" not in (text := site.ctl("security").stdout) and text, "the gateway is silent")
    gateway.resume()
    return "silent for" in shown


def required(site, node_file, gateway_file):
    site.start_node("--identity-file", node_file)
    gateway = site.start_gateway(0, "--identity-file", gateway_file)
    for flags, reason in (((), "no_certificate"), (("--identity-file", site.ids.expired("late", "gateway")), "expired")):
        refused = site.start_gateway(1, *flags)
        site.wait_readyz(refused, f"({reason})")
        status = http.request(refused.address, "/v1/status").json()
        assert status["refused"] == reason, status
        if flags:
            assert http.metrics(refused.address)["maroon_security_expiry_seconds"] < 0
            site.wait(lambda: alarmed(http.request(refused.address, "/v1/status").json()["alarms"], "are refused"), "its alarm")
        refused.kill()
    site.wait_readyz(gateway, "ready")
    assert "security: required" in lines(site.ctl("status"), 0)

    expect_obstacle(site, None, "requires an identity", "--identity-file", "access was refused")
    expect_obstacle(site, site.ids.expired("old", "admin"), "refuses your identity", "use a valid identity", "access was refused")
    other = Identities(c.absolute(c.CTL), site.cluster.workdir / "other", "main")
    expect_obstacle(site, other.admin, "certificate from another CA", "that node's identity-file", "no TLS connection")

    site.ids.issue("gone", "node")
    lines(site.ctl("cert", "revoke", "gone"), 0)
    site.wait(lambda: http.metrics(gateway.address)["maroon_security_revoked_names"] == 1, "the gateway has the name")
    site.wait(lambda: [peer.get("revoked") for peer in site.get()["gateways"]] == [1], "the node knows that")
    assert lines(site.ctl("security"), 0)[-1].startswith("secure: ")
    print(site.ctl("security").stdout)
    peer, = site.get()["gateways"]
    connected = f"gateway_connected peer={peer['address']} peer_name=gateway peer_serial={peer['serial']}"
    site.wait(lambda: rolling.logged(site.node, connected), "the node logs the gateway")
    assert not rolling.logged(site.node, "gateway_connected", "peer_name=late")

    write_private(node_file, "broken")
    site.wait(lambda: alarmed(site.get("/v1/status")["alarms"], "identity-file cannot be used"), "the alarm about the file")
    write_private(node_file, site.ids.node.read_text())

    assert "to start a rotation" in lines(site.ctl("security", "--step", "trust"), 1)[-1]
    assert "if that is the new CA" in lines(site.ctl("security", "--step", "drop"), 0)[-1]
    for step in ("trust", "switch", "drop"):
        previous = write_private(site.cluster.workdir / "previous.pem", site.ids.admin.read_text())
        site.ids.rotate(step)
        shown = lines(site.ctl("security", "--step", step), 1)
        assert shown[1].startswith("BEHIND node 0 still has") and "copy the current files" in shown[-1], shown
        lines(site.ctl("security", "--step", "drop"), 1)
        write_private(node_file, site.ids.node.read_text())
        site.wait(lambda: "BEHIND gateway at" in site.ctl("security", "--step", step).stdout, "the gateway is behind")
        lines(site.ctl("security", "--step", step), 1)
        write_private(gateway_file, site.ids.gateway.read_text())
        site.passes("--step", step)
    assert "BEHIND your identity file still trusts the old CA" in lines(ctl(site.admin, "security", "--step", "drop", identity=previous), 1)
    assert rolling.logged(site.node, connected) == 1, "only the first handshake of a certificate is logged"
    site.wait(lambda: is_shown_as_silent(site, gateway), "a paused gateway is shown as silent")
    return gateway


def revoked_node(site, gateway):
    lines(site.ctl("cert", "revoke", "node", "--force"), 0)
    site.wait_readyz(gateway, "(revoked)")


def run(cluster):
    with contextlib.ExitStack() as stack:
        fixed_pages(stack)
    site = Site(cluster)
    node_file, gateway_file = (shutil.copy(path, cluster.workdir / path.name) for path in (site.ids.node, site.ids.gateway))
    security_off(site)
    permissive(site, node_file, site.ids.foreign("gateway", "gateway"))
    revoked_node(site, required(site, node_file, gateway_file))


if __name__ == "__main__":
    scenario.main(run, programs=(c.NODE, c.GATEWAY, c.CTL), root=False)
