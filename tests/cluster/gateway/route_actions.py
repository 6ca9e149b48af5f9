"""Route actions, with the example `accounts` and apps/probes: no node or log gets a password or token, callers cannot be forged, responses
equal those of methods, and floods, crashes and shutdowns end as documented. With --dev: the example works in `app dev` as it is."""
import base64
import concurrent.futures
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import threading

from lib import cluster as c
from lib import apps, http, local, maroonctl, payout, scenario, typescript
from lib.process import Process, wait_until
from lib.reader import Reader
from lib.solo import Solo

EMAIL, PASSWORD, OTHER_PASSWORD = "ada@example.com", "first-password-4711", "other-password-0815"
ADA = {"email": EMAIL, "password": PASSWORD}
MARKER = b"private-marker"


def send(address, verb, path, body=None, token=None, **headers):
    headers = {"Content-Type": "application/json", **{name.replace("_", "-"): value for name, value in headers.items()}}
    if token:
        headers["Authorization"] = f"Bearer {token}"
    text = body if isinstance(body, str) or body is None else json.dumps(body)
    return http.request(address, path, verb, text, headers, timeout=120)


def create(workdir):
    typescript.prepare(c.absolute(c.BUILD), workdir)
    maroonctl.run("app", "example", "accounts", "--lang", "ts", cwd=workdir)
    return workdir / "accounts"


def append(path, text):
    path.write_text(path.read_text() + text)


class Site:
    def __init__(self, cluster):
        self.cluster, work = cluster, cluster.workdir
        self.folder = create(work)
        shutil.copytree(apps.SOURCES / "probes/src", self.folder / "src", dirs_exist_ok=True)
        append(self.folder / "accounts.proto", (apps.SOURCES / "probes/probes.inc").read_text())
        append(self.folder / "src/index.ts", 'export * from "./probe-methods";\n')
        append(self.folder / "src/actions.ts", 'export * from "./probe-actions";\n')

        self.signing_key = [maroonctl.output("key", "signing", "jwks.json", cwd=work) for _ in range(2)][0].strip().split("=", 1)[1]
        assert [sorted(key) for key in json.loads((work / "jwks.json").read_text())["keys"]] == [["alg", "crv", "kid", "kty", "x", "y"]] * 2
        key = json.loads(maroonctl.output("key", "new", "worker", "--json"))
        self.api_key, self.worker_address, self.store = key["key"], payout.free_address(), f"dir:{work}/store"
        (work / "store").mkdir()
        (work / "auth.conf").write_text((self.folder / "auth.conf").read_text().replace("build/", "") + "scheme = Token\n"
                                        f"[key worker]\nsha256 = {key['sha256']}\nroles = worker, monitor\nclaims = org=é\n")
        section = f"url = http://{self.worker_address}\nheader = Authorization: Bearer {payout.SECRET}\n"
        self.sections = f"[accounts.v1.Sessions]\n{section}[accounts.v1.Probes]\n{section}"
        (work / "outside.conf").write_text(self.sections + "[accounts.v1.Sessions/Login]\nroute-at-once = 2\n"
                                                           "[accounts.v1.Probes/Peek]\ntimeout-ms = 300\n")
        self.solo = Solo(cluster, local.free_port(), "--store-url", self.store,
                         gateway_flags=("--outside-file", "outside.conf", "--auth-file", "auth.conf"))
        self.solo.deploy(self.folder)
        self.worker, self.tokens = None, []

    def start_worker(self, gateway=None):
        self.worker = Process(f"worker{len(self.cluster.others)}", [os.environ.get("WORKER_NODE", "node"), "dist/worker.mjs"], self.folder,
                              environment={"MAROON_WORKER_LISTEN": self.worker_address, "MAROON_WORKER_SECRET": payout.SECRET,
                                           "MAROON_WORKER_GATEWAY_URL": f"http://{gateway or self.solo.address}",
                                           "MAROON_WORKER_API_KEY": self.api_key, "SIGNING_KEY": self.signing_key})
        self.cluster.others.append(self.worker.start())
        wait_until(lambda: "serves version" in self.worker.tail(), 60, "the worker listens", alive=[self.worker])

    def send(self, verb, path, body=None, token=None, **headers):
        return send(self.solo.address, verb, path, body, token, **headers)

    def probe(self, step, token=None, **headers):
        return self.send("POST", f"/probe/{step}", {}, token, **headers)

    def sign_in(self, path, body, **headers):
        self.tokens.append(self.send("POST", path, body, **headers).expect(200).json()["token"])
        return self.tokens[-1]

    def expire(self, token):
        script = """import { decodeJwt, importJWK, SignJWT } from "jose";
            const jwk = JSON.parse(process.argv[1]), token = new SignJWT({ ...decodeJwt(process.argv[2]), exp: 1 });
            console.log(await token.setProtectedHeader({ alg: "ES256", kid: jwk.kid }).sign(await importJWK(jwk)));"""
        return subprocess.check_output(["node", "--input-type=module", "-e", script, self.signing_key, token], cwd=self.folder,
                                       text=True).strip()

    def metric(self, name):
        lines = self.send("GET", "/metrics", token=self.api_key).expect(200).body.decode().splitlines()
        return next(float(line.split()[-1]) for line in lines if line.startswith(f"maroon_{name} "))

    def wait_at_gate(self, count):
        wait_until(lambda: self.worker.log_path.read_text().count("at the gate") == count, 60, "the actions wait", alive=[self.worker])


def without_a_worker(site):
    answer = wait_until(lambda: (found := site.send("POST", "/login", ADA)).status != 404 and found, 60, "the route is served")
    assert answer.expect(503).headers["retry-after"] and b"127.0.0.1" not in answer.body, answer
    site.start_worker()


def signs_in(site):
    token = site.sign_in("/users", ADA)
    site.send("POST", "/users", ADA).expect(409)
    assert site.send("GET", "/me", token=token).expect(200).json() == {"email": EMAIL}
    other = site.sign_in("/login", ADA, Idempotency_Key="a", Prefer="respond-async")
    site.sign_in("/accounts.v1.Sessions/Login", ADA, Idempotency_Key="a")
    site.send("POST", "/login", {**ADA, "password": OTHER_PASSWORD}).expect(401)
    for malformed in (json.dumps(ADA)[:-1], {**ADA, "password": [PASSWORD]}, {**ADA, "password": PASSWORD * 20}):
        site.send("POST", "/login", malformed, Idempotency_Key="b").expect(422)
    assert b"4711" not in site.send("POST", "/login", {**ADA, "password": 4711}).expect(422).body
    change = {"oldPassword": PASSWORD, "newPassword": OTHER_PASSWORD}
    site.send("PUT", "/me/password", change).expect(401)
    site.send("PUT", "/me/password", change, token).expect(200)
    site.send("GET", "/me", token=token, Maroon_Read="latest").expect(200)
    site.send("GET", "/me", token=other, Maroon_Read="latest").expect(401)
    site.send("POST", "/login", ADA).expect(401)


def checks_callers(site):
    token = site.tokens[0]
    for path in ("/accounts.v1.Accounts/BeginLogin", "/accounts.v1.Probes/Peek"):
        site.send("POST", path, {}).expect(401)
        site.send("POST", path, {}, token).expect(403)
    site.send("POST", "/accounts.v1.Probes/Echo", {}, site.api_key).expect(404)
    site.send("GET", "/peek/who", token=site.api_key, Accept="text/event-stream").expect(406)

    def who(token=None, **headers):
        return site.probe("who", token, **headers).expect(200).json()["text"].split(" ")
    forged = {"Maroon_Caller": base64.b64encode(b"key:worker\0worker\0\0").decode(), "Maroon_Action": "1 NONE"}
    assert who(**forged)[:3] == ["", "", "undefined"] and who(token, **forged)[0].startswith("user:")
    assert who(site.api_key)[:3] == ["key:worker", "worker,monitor", "é"]
    direct = {**forged, "Maroon_Action": "1 ROUTE", "Idempotency_Key": "k"}
    send(site.worker_address, "POST", "/accounts.v1.Probes/Probe", "", token, **direct).expect(401)

    keys = [who(Idempotency_Key="a"), who(Idempotency_Key="b"), who(token, Idempotency_Key="a"), who(), who()]
    assert len({key[3] for key in keys}) == 5 and who(Idempotency_Key="a") == keys[0], keys
    expired = site.expire(token)
    lapsed = who(Idempotency_Key="a", Cookie=f"__Host-session={expired}")
    assert (lapsed[0], lapsed[3]) == ("", keys[2][3]), "an expired cookie is anonymous, but keeps its keys"
    first, again, other = (site.probe("id", Idempotency_Key=key).expect(200).json()["number"] for key in "ccd")
    assert first == again != other


def takes_other_credentials(site):
    token = site.tokens[0]
    for headers in ({"Authorization": f"Token {token}"}, {"Cookie": f"__Host-session={token}", "Origin": f"http://{site.solo.address}"}):
        assert site.probe("who", **headers).expect(200).json()["text"].startswith("user:")
    site.probe("who", Cookie=f"__Host-session={token}", Origin="http://other.example").expect(403)
    closed = site.send("POST", "/accounts.v1.Sessions/CloseSession", {}, Origin=f"http://{site.solo.address}").expect(200)
    assert closed.json() == {"cookie": ""} and "Max-Age=0" in closed.headers["set-cookie"], closed
    assert site.send("POST", "/basic", {}, Authorization="Basic abc").expect(200).json()["text"] == "/Basic abc"
    site.send("POST", "/basic", {}, "invalid").expect(401)
    site.probe("who", Authorization="Basic abc").expect(401)


def responds_as_methods_do(site):
    def seen(answer):
        return answer.status, answer.body, [answer.headers.get(name) for name in ("content-type", "location", "www-authenticate")]
    for step, body, status in (("created", {}, 201), ("refuse", {}, 418), ("status", {}, 413), ("invalid", {}, 422), ("exhausted", {}, 429),
                               ("created", {"other": 1}, 422)):
        method, action = (site.send("POST", f"/{kind}/{step}", body, Accept_Language="de").expect(status) for kind in ("target", "probe"))
        assert seen(method) == seen(action), (seen(method), seen(action))
    assert site.send("POST", "/accounts.v1.Probes/Probe", {"step": "refuse"}).expect(409).json()["message"] == "taken"
    for step in ("throw", "bug", "long", "split", "forbidden"):
        answer = site.probe(step).expect(500)
        assert answer.json()["code"] == "internal" and MARKER not in answer.body and b"worker" not in answer.body, answer
    assert "Error: private-marker" in site.worker.log_path.read_text()
    assert "check MAROON_WORKER_API_KEY" in site.worker.log_path.read_text()


def writes_once_with_a_key(site):
    """A refusal that does not settle the key is no Failure, and no retry outlives the key."""
    answer = site.probe("reused").expect(400)
    assert "used with another request" in answer.json()["error"] and answer.headers["maroon-outcome"] == "none", answer
    call = site.send("POST", "/accounts.v1.Targets/Slow", {"step": "relapse"}, Prefer="respond-async").expect(202).json()["id"]
    wait_until(lambda: "may have expired" in site.solo.ctl("task", "held").stdout, 120, f"call {call} is held")
    assert len(set(re.findall(r"written by \d+", site.worker.log_path.read_text()))) <= 1


def is_listed(site):
    services = {service["name"]: service["methods"] for service in site.send("GET", "/v1/services", token=site.api_key).json()["services"]}
    assert [(method["name"], method["allow"], method["action"]) for method in services["accounts.v1.Probes"]] == [
        ("Probe", ["anyone"], True), ("Peek", ["worker"], True), ("Basic", ["anyone"], True)], services
    paths = site.send("GET", "/v1/openapi.json", token=site.api_key).json()["paths"]
    change = paths["/me/password"]["put"]
    assert change["x-maroon-allow"] == ["authenticated"] and "202" not in change["responses"] and "Prefer" not in str(change), change
    assert "/accounts.v1.Sessions/Login" in paths and "/accounts.v1.Probes/Echo" not in paths


def serves_others(site):
    site.send("GET", "/me", token=site.tokens[0]).expect(200)
    assert site.send("POST", "/accounts.v1.Targets/Slow", {"text": "durable"}).expect(200).json()["text"] == "durable"


def survives_floods(site):
    done = threading.Event()

    def guess(client):
        statuses = set()
        while not done.wait(0.02):
            statuses.add(site.send("POST", "/login", {"email": f"{client}-{os.urandom(4).hex()}@example.com", "password": PASSWORD}).status)
        return statuses
    with concurrent.futures.ThreadPoolExecutor(64) as pool:
        flood = [pool.submit(guess, client) for client in range(8)]
        try:
            wait_until(lambda: site.metric('route_actions_total{outcome="limited"}') > 10, 60, "logins are refused")
            serves_others(site)
            site.probe("id").expect(200)
        finally:
            done.set()
        assert set().union(*(client.result() for client in flood)) == {401, 503}

        waiting = [pool.submit(site.probe, "gate") for _ in range(64)]  # the default limit
        try:
            site.wait_at_gate(64)
            assert site.probe("who").expect(503).headers["retry-after"]
            wait_until(lambda: site.metric("route_actions") == 64, 60, "the refused request no longer counts")
            serves_others(site)
            site.sign_in("/login", {**ADA, "password": OTHER_PASSWORD})
        finally:
            site.worker.signal(signal.SIGUSR2)
        assert {request.result().status for request in waiting} == {200}


def checks_the_partition(site):
    answer = site.send("POST", "/probe/throw", {"tenant": "p1.a"}).expect(421)
    assert answer.headers["maroon-outcome"] == "none" and "tenant names partition 1" in answer.json()["error"], answer
    site.send("POST", "/probe/who", {"tenant": "p0.a"}).expect(200)
    assert "tenant names partition 1" in site.probe("foreign").expect(501).json()["error"]


def reports_doubt(site):
    answer = wait_until(lambda: (found := site.send("GET", "/peek/gate", token=site.api_key)).status != 503 and found, 60,
                        "the worker accepts the request within its timeout")
    answer.expect(504)
    site.worker.pause()
    site.send("GET", "/peek/who", token=site.api_key).expect(503)
    site.worker.resume()
    site.probe("exit").expect(502)
    assert site.metric('route_actions_total{outcome="lost"}') == site.metric('route_actions_total{outcome="timed_out"}') == 1


def follows_a_deployment(site):
    site.start_worker()
    schema = site.folder / "accounts.proto"
    route = ";\n    option (google.api.http) = {"
    changed = schema.read_text().replace(f'"authenticated"{route}put', f'"staff"{route}patch')
    schema.write_text(changed + "option (maroon.version) = 2;\n")
    plan = site.solo.deploy(site.folder)
    assert "allow authenticated -> staff" in plan and "- PUT /me/password" in plan, plan
    wait_until(lambda: site.probe("who").status == 503, 60, "the outdated worker turns requests away")
    site.send("PATCH", "/me/password", {}, site.tokens[0]).expect(403)
    site.worker.stop()


def other_gateways(site):
    """This one has no auth-file, so every caller is anonymous. It also serves `app`, gives up on a call quickly, and has room
    for one route action."""
    (site.cluster.workdir / "plain.conf").write_text(site.sections)
    address = site.solo.add_gateway("plain", "--outside-file", "plain.conf", "--request-timeout-ms", "2000",
                                    "--http-connections-max", "4")
    gateway = site.cluster.others[-1]
    site.start_worker(address)
    wait_until(lambda: send(address, "GET", "/peek/who").status == 401, 60, "the gateway applies the rule")
    assert len({send(at, "POST", "/probe/who", {}, Idempotency_Key="a").expect(200).body for at in (address, site.solo.address)}) == 1
    site.probe("forever").expect(500)
    assert "Slow ended with deadline_exceeded" in site.worker.log_path.read_text(), "an unknown outcome is no Failure"

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(send, address, "POST", "/probe/gate", {})
        site.wait_at_gate(1)
        assert "too many" in send(address, "POST", "/basic", {}).expect(503).json()["error"]
        gateway.signal(signal.SIGTERM)
        site.worker.signal(signal.SIGTERM)
        wait_until(lambda: send(address, "GET", "/readyz").status == 503, 60, "the gateway drains")
        send(address, "POST", "/probe/who", {}).expect(503)
        site.worker.signal(signal.SIGUSR2)
        waiting.result().expect(200)
    assert gateway.popen.wait(60) == 0 and site.worker.popen.wait(60) == 0


def keeps_no_secret(site, reader, cursor):
    solo, epoch = site.solo, reader.wait_current()
    solo.ctl("dump", "now")
    wait_until(lambda: int(http.request(solo.admin, "/v1/status").json()["dumps"]["latestSeq"]) >= epoch, 60, "the dump is written")
    dump = maroonctl.output("dump", "cat", "--json", "--applications", "echo", "--store-url", site.store).encode()
    feed = reader.request(f"/v1/changes?follow=0&after={cursor}").expect(200).body
    files = {str(path): path.read_bytes() for folder in ("data", "store", "reader.data") for path in (solo.workdir / folder).rglob("*")
             if path.is_file() and "code" not in path.parts}
    assert EMAIL.encode() in dump and EMAIL.encode() in feed and any(EMAIL.encode() in files[path] for path in files if "journal" in path)
    logs = {process.name: process.log_path.read_bytes() for process in site.cluster.others}
    secrets = [PASSWORD, OTHER_PASSWORD, site.api_key, json.loads(site.signing_key)["d"], *(token.split(".")[2] for token in site.tokens)]
    for place, content in {"dump": dump, "feed": feed, "application log": solo.ctl("app", "logs").stdout.encode(), **files, **logs}.items():
        assert not any(secret.encode() in content for secret in secrets), f"a secret is in {place}"


def production(cluster):
    site = Site(cluster)
    reader = Reader(cluster, site.solo)
    epoch = reader.wait_current()
    cursor = f"{reader.request('/v1/tables').json()['cluster']}-{epoch}"
    for step in (without_a_worker, signs_in, checks_callers, takes_other_credentials, responds_as_methods_do, writes_once_with_a_key,
                 is_listed, survives_floods, checks_the_partition, reports_doubt, follows_a_deployment, other_gateways):
        print(step.__name__, flush=True)
        step(site)
    keeps_no_secret(site, reader, cursor)


def dev(cluster):
    folder, port = create(cluster.workdir), local.free_port()
    process = Process("dev", [c.absolute(c.CTL), "app", "dev", folder], cluster.workdir, environment={
        "PORT": str(port), "GATEWAY_PORT": str(port), "READER_PORT": "0", "TMPDIR": str(cluster.workdir)})
    cluster.others.append(process.start())
    address = f"127.0.0.1:{port}"

    def wait_served(count):
        wait_until(lambda: min(process.tail(1000).count(text) for text in ("is served after", "serves version")) == count, 300,
                   "it is served", alive=[process])
    wait_served(1)
    token = send(address, "POST", "/users", ADA).expect(200).json()["token"]
    actions = folder / "src/actions.ts"
    actions.write_text(actions.read_text().replace("new Failure(Code.Unauthenticated, ", "new Error("))
    wait_served(2)
    answer = send(address, "PUT", "/me/password", {}, token).expect(500)
    assert "threw Error: wrong email" in answer.json()["message"], "the key outlasts a reload, and `app dev` shows bugs"
    assert "access                  allow anyone: Sessions.Register, Sessions.Login" in process.tail(1000)
    assert "unsatisfiable" not in process.tail(1000)


if __name__ == "__main__":
    typescript.download(c.absolute(c.BUILD))
    scenario.application(dev if "--dev" in sys.argv else production, root=False, secure="--dev" not in sys.argv)
