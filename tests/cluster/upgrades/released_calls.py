"""The programs of 4dc02d02 leave durable calls in every state. The calls end at the newest level, with the released module and worker.
The ledgers are the parcels' marks, the partner's payments, and the worker's log.

released_calls.py [--rebuilt]    deploys the same source, built by today's tools, to those programs"""
import collections
import json
import os
import pathlib
import re
import shutil
import sys
import tempfile

from lib import cluster as c
from lib import http, local, maroonctl, mock, payout, released, scenario, typescript
from lib.process import Process, wait_until
from lib.solo import Solo

SAMPLE = c.ROOT / "tests/released/4dc02d02"
PATIENCE_S = 300
# The method and text of each call, by the code of its parcel.
CALLS = {"checkpoint": ("Hold", ""), "failing": ("Hold", "fail"), "paused": ("Hold", ""), "canceled": ("Hold", ""),
         "first": ("Load", "dock"), "second": ("Load", "dock"), "third": ("Load", "dock"),
         "resumed": ("Weigh", ""), "repaired": ("Weigh", ""), "printing": ("Label", "print"), "stamping": ("Label", "stamp"),
         "paying": ("Forward", "paying"), "regretted": ("Forward", "regretted")}


class Partner(mock.Server):
    """It pays once for each key, but loses its responses until it has recovered."""

    def __init__(self):
        super().__init__()
        self.payments, self.has_recovered = {}, False

    def respond(self, request):
        self.payments[request.headers["idempotency-key"]] = request.json()["code"]
        request.reply(200 if self.has_recovered else 500, {"text": "paid"})


class Depot(Solo):
    def __init__(self, cluster, module):
        self.partner, self.worker_address, self.workers, self.ids = Partner(), payout.free_address(), [], {}
        (cluster.workdir / "outside.conf").write_text(
            f"[parcels.v1.Actions]\nurl = http://{self.worker_address}\nheader = Authorization: Bearer {payout.SECRET}\n"
            f"[parcels.v1.Partner]\nurl = {self.partner.url}/{{partition}}\npause-max-ms = 500\n")
        super().__init__(cluster, local.free_port(), node=OLD_NODE, gateway_flags=("--outside-file", "outside.conf"))
        self.replace(self.gateway, OLD_GATEWAY)
        self.deploy(module)

    def replace(self, process, program):
        process.stop()
        process.command[0] = str(c.absolute(program))
        process.start()
        self.wait_ready()

    def start_worker(self, **environment):
        self.workers.append(Process(f"worker{len(self.workers)}", ["node", SAMPLE / "worker.mjs"], self.workdir, environment={
            "MAROON_WORKER_LISTEN": self.worker_address, "MAROON_WORKER_SECRET": payout.SECRET, **environment}))
        self.cluster.others.append(self.workers[-1].start())
        # After a refused connection, the released gateway sends only one request, and a stalled action never answers it.
        wait_until(lambda: "worker: serves" in self.workers[-1].log_path.read_text(), PATIENCE_S, "the worker listens")

    def attempts(self):
        """Counts the actions that have started, by name and key."""
        return collections.Counter(re.findall(r"started (\w+) (\S+)", "".join(worker.log_path.read_text() for worker in self.workers)))

    def request(self, method, message, **headers):
        headers["idempotency-key"] = f"{method} {message}"
        return http.call_until(http.has_result, self.address, "parcels.v1.Depot", method, message, headers, alive=[self.node]).json()

    def result(self, code, **headers):
        return self.request(CALLS[code][0], {"code": code, "text": CALLS[code][1]}, **headers)

    def wait_state(self, code, state):
        wait_until(lambda: http.request(self.address, f"/v1/tx/{self.ids[code]}").json().get("state") == state, PATIENCE_S,
                   f"{code} is {state}", alive=[self.node])

    def task(self, command, code, *flags):
        self.ctl("task", command, self.ids[code], *flags, "--yes")

    def status(self):
        return http.request(self.admin, "/v1/status").json()


def leave_calls(depot):
    depot.start_worker(STALL="1")
    depot.request("Book", {"code": "dock"})
    for code, (method, _) in CALLS.items():
        depot.request("Book", {"code": code})
        depot.ids[code] = depot.result(code, prefer="respond-async")["id"]
        depot.wait_state(code, "paused" if method == "Weigh" else "waiting")
    depot.task("pause", "paused")
    wait_until(lambda: len(depot.attempts()) == len(depot.partner.payments) == 2, PATIENCE_S, "all requests are sent")


def upgrade(depot):
    """The actions stay in flight while the node is replaced, and then die with their worker."""
    depot.replace(depot.node, c.NODE)
    assert depot.status()["level"] == 9
    wait_until(lambda: not depot.status()["notUpgradable"], PATIENCE_S, "the cluster can be upgraded")
    wait_until(lambda: depot.status()["olderGateways"], PATIENCE_S, "the node hears the released gateway")
    keyboard, terminal = os.openpty()
    os.write(keyboard, b"n\n")
    assert "older gateways are connected? [y/N]" in maroonctl.output("upgrade", admin=depot.admin, status=1, stdin=terminal)
    assert depot.status()["level"] == 9
    assert "upgrade the gateways at 127.0.0.1:" in depot.ctl("upgrade").stdout
    wait_until(lambda: depot.status()["level"] == c.LEVEL, PATIENCE_S, "the newest level")
    depot.workers[0].kill()
    depot.replace(depot.gateway, c.GATEWAY)
    wait_until(lambda: not depot.status()["olderGateways"], PATIENCE_S, "the node forgets the released gateway")
    depot.start_worker()


def finish_waits(depot):
    depot.task("cancel", "canceled")
    for code in ("paused", "checkpoint", "failing", "dock"):
        depot.request("Release", {"code": code})
    depot.ctl("app", "config", "set", "parcels", "unit=kg")
    depot.task("resume", "resumed")
    depot.task("repair", "repaired")
    assert depot.result("resumed") == depot.result("repaired") == {"text": "KG"}
    assert [depot.result(code)["code"] for code in ("canceled", "failing")] == ["canceled", "aborted"]
    assert [depot.result(code)["text"] for code in ("first", "second", "third")] == ["first", "first second", "first second third"]

    depot.wait_state("paused", "paused")
    depot.task("resume", "paused")
    seals = {code: depot.result(code)["text"] for code in ("paused", "checkpoint")}
    rows = {row["code"]: row for row in depot.request("List", {})["parcels"]}
    assert seals == {code: rows[code]["seal"] for code in seals}
    assert {code: " ".join(row["marks"]) for code, row in rows.items() if row["marks"]} == {
        "checkpoint": "held cleaned", "paused": "held cleaned", "failing": "held undone cleaned", "canceled": "held undone cleaned",
        "dock": "first second third", "resumed": "KG", "repaired": "KG"}, rows


def finish_requests(depot):
    keys = dict(depot.attempts().keys())
    assert depot.result("printing") == {"text": keys["print"]}
    wait_until(lambda: keys["stamp"] in depot.ctl("task", "held", "--json").stdout, PATIENCE_S, "the plain action is held")
    depot.task("resolve", "stamping", "--key", keys["stamp"], "--response", '{"text": "by hand"}')
    assert depot.result("stamping") == {"text": "by hand"}
    assert len(depot.attempts()) == 2 and depot.attempts()["stamp", keys["stamp"]] == 1, depot.attempts()

    depot.task("cancel", "regretted")
    depot.wait_state("regretted", "undoing")  # its payment has no outcome yet
    depot.partner.has_recovered = True
    assert depot.result("paying") == {"text": "paid"} and depot.result("regretted")["code"] == "canceled"
    assert sorted(depot.partner.payments.values()) == ["paying", "regretted"], depot.partner.payments


def fix_and_roll_back(depot, project):
    """Today's node takes a fix at level 9, which the released node then runs. Only a feature of level 10 prevents that."""
    source = project / "src/index.ts"
    original = source.read_text()
    depot.replace(depot.node, c.NODE)
    source.write_text(original.replace("return partner.receive({ code: text });", """const paid = partner.receive({ code: text });
        depot.mark.onFailureOf(paid, { text });
        return paid;"""))
    assert "needs cluster level 10" in depot.ctl("app", "deploy", project, "--yes", check=False).stderr

    source.write_text(original.replace("return seal;", 'return { text: `fixed ${seal.text}` };'))
    assert "fallback for cluster level 9" in depot.ctl("app", "deploy", project, "--yes").stderr
    depot.replace(depot.node, OLD_NODE)
    seal = depot.request("Book", {"code": "fixed"})["seal"]
    depot.request("Release", {"code": "fixed"})
    assert depot.request("Hold", {"code": "fixed"}) == {"text": f"fixed {seal}"}
    depot.replace(depot.node, c.NODE)
    depot.ctl("upgrade")
    wait_until(lambda: depot.status()["level"] == c.LEVEL, PATIENCE_S, "the newest level")
    deployed = depot.ctl("app", "deploy", project, "--yes")
    assert " over parcels " in deployed.stdout and "fallback" not in deployed.stderr, deployed


def finish_all(cluster, module):
    depot = Depot(cluster, module)
    for step in (leave_calls, upgrade, finish_waits, finish_requests):
        step(depot)
    assert not json.loads(depot.ctl("task", "list", "--json").stdout)


def run_rebuilt(work):
    typescript.prepare(c.BUILD, work)
    project = shutil.copytree(SAMPLE / "parcels", work / "parcels")
    maroonctl.run("app", "build", cwd=project)
    scenario.application(lambda cluster: finish_all(cluster, project / "parcels.wasm"), root=False)
    scenario.application(lambda cluster: fix_and_roll_back(Depot(cluster, project / "parcels.wasm"), project), root=False)


if __name__ == "__main__":
    OLD_NODE, OLD_GATEWAY = released.programs("4dc02d02")
    if not shutil.which("node"):
        scenario.skip("Node.js is not installed")
    os.environ["MAROON_COMPILERS"] = "tcc"  # optimizing the released engine would take most of the time
    if "--rebuilt" in sys.argv:
        with tempfile.TemporaryDirectory() as directory:
            run_rebuilt(pathlib.Path(directory))
    else:
        scenario.application(lambda cluster: finish_all(cluster, SAMPLE / "parcels.wasm"), root=False)
