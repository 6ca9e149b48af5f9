"""A node of 4dc02d02 left durable calls in every state. After the upgrade they end, with the released module and worker.
The ledgers are the parcels' marks, the partner's payments, and the worker's log."""
import json
import re
import shutil

from lib import http, local, mock, payout, samples, scenario
from lib.process import Process, wait_until
from lib.solo import Solo

SAMPLE = samples.SAMPLES / "4dc02d02"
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
    def __init__(self, cluster):
        self.partner, address = Partner(), payout.free_address()
        self.worker = Process("worker", ["node", SAMPLE / "worker.mjs"], cluster.workdir,
                              environment={"MAROON_WORKER_LISTEN": address, "MAROON_WORKER_SECRET": payout.SECRET})
        cluster.others.append(self.worker.start())
        (cluster.workdir / "outside.conf").write_text(
            f"[parcels.v1.Actions]\nurl = http://{address}\nheader = Authorization: Bearer {payout.SECRET}\n{samples.ANY_AGE}"
            f"[parcels.v1.Partner]\nurl = {self.partner.url}/{{partition}}\npause-max-ms = 500\n{samples.ANY_AGE}")
        super().__init__(cluster, local.free_port(), gateway_flags=("--outside-file", "outside.conf"), sample=SAMPLE / "calls.tar.xz")
        self.stored = samples.expected(cluster)
        self.ids = self.stored["ids"]

    def request(self, method, message, **headers):
        headers["idempotency-key"] = f"{method} {message}"
        return http.call_until(http.has_result, self.address, "parcels.v1.Depot", method, message, headers, alive=[self.node]).json()

    def result(self, code, **headers):
        return self.request(CALLS[code][0], {"code": code, "text": CALLS[code][1]}, **headers)

    def wait_state(self, code, state):
        wait_until(lambda: http.request(self.address, f"/v1/tx/{self.ids[code]}").json().get("state") == state, PATIENCE_S,
                   f"{code} is {state}", alive=[self.node])

    def has_ended(self, code):
        if self.ids[code] in self.ctl("task", "held", "--json").stdout:
            self.task("retry", code)
        return self.ids[code] not in self.ctl("task", "list", "--json").stdout

    def task(self, command, code, *flags):
        self.ctl("task", command, self.ids[code], *flags, "--yes")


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
    """Both actions were in flight when their worker died, and the partner had lost its responses to both payments."""
    keys = depot.stored["actions"]
    assert depot.result("printing") == {"text": keys["print"]}
    wait_until(lambda: keys["stamp"] in depot.ctl("task", "held", "--json").stdout, PATIENCE_S, "the plain action is held")
    depot.task("resolve", "stamping", "--key", keys["stamp"], "--response", '{"text": "by hand"}')
    assert depot.result("stamping") == {"text": "by hand"}
    assert set(re.findall(r"started (\w+) (\S+)", depot.worker.tail(1000))) == {("print", keys["print"])}

    depot.task("cancel", "regretted")
    depot.wait_state("regretted", "undoing")  # its payment has no outcome yet
    depot.partner.has_recovered = True
    for code in ("paying", "regretted"):  # once the sample is older than the partner's keys, the payments are held
        wait_until(lambda code=code: depot.has_ended(code), PATIENCE_S, f"{code} has ended")
    assert depot.result("paying") == {"text": "paid"} and depot.result("regretted")["code"] == "canceled"
    assert depot.partner.payments == depot.stored["payments"], depot.partner.payments


def finish_all(cluster):
    depot = Depot(cluster)
    finish_waits(depot)
    finish_requests(depot)
    assert not json.loads(depot.ctl("task", "list", "--json").stdout)


if __name__ == "__main__":
    if not shutil.which("node"):
        scenario.skip("Node.js is not installed")
    scenario.application(finish_all, root=False)
