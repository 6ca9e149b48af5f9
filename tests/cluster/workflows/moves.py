"""`task repair` moves the calls whose past the new version reproduces, and names the first difference of all others, which then
finish in their own version. tests/cluster/apps/moves has a case for each kind of read, effect and bound."""
import collections
import json
import shutil
import threading

from lib import cluster as c
from lib import http, local, maroonctl, mock, scenario, typescript
from lib.process import wait_until
from lib.solo import Solo

SOURCE = c.ROOT / "tests/cluster/apps/moves"
SERVICE = "moves.v1.Moves"
MOVED = {  # and what each call answers
    "values": "new true", "reordered": "new 7", "reread": "new", "scans": "new 3 true 2", "large": "new", "renewed": "new",
    "calls": "new true pay-calls true child pay-hold", "hidden": "new true", "compensates": None, "stale": None}
SKIPPED = {
    "woken": "step 2 waits with another time limit",
    "dropped": "it has dropped its history, so only a recovery method can move it",
    "value": "step 1 saves Row.value differently",
    "nested": "step 1 saves Row.line.cents differently",
    "key": "step 1 deletes another row of Row",
    "more": "step 1 saves Row, where the call's version waits for a row of Gate",
    "fewer": "step 1 waits for a row of Gate, where the call's version saves Row",
    "read": "step 1 reads a row of Row that the call did not read there",
    "scan": "step 1 scans rows of Row that the call did not read there",
    "late": "step 1 counts rows of Row that the call did not read there",
    "random": "step 1 draws a random value that the call did not draw",
    "timer": "step 1 waits with another time limit",
    "watch": "step 1 reads a row of Gate that the call did not read there",
    "request": "step 1 calls Bank/Pay with another request.id",
    "long": "step 1 calls Bank/Pay with another request",
    "response": "step 1 calls Bank/Quote, whose response has the new or retyped field fee",
    "compensation": "step 1 waits for a row of Gate, where the call's version registers the compensation Bank/Refund",
    "delay": "step 1 starts Moves/Undo with another delay",
    "checkpoint": "step 1 continues with Moves/Run, where the call's version waits for a row of Gate",
    "throws": "step 1 fails with internal: RangeError"}
IDS = {kind: 10 * number for number, kind in enumerate([*MOVED, *SKIPPED, "idle"], 1)}


class Bank(mock.Server):
    released = threading.Event()
    requests = collections.defaultdict(list)  # by id: (method, kind, key)

    def respond(self, request):
        job, method = request.json(), request.path.split("/")[-1]
        self.requests[job["id"]].append((method, job["kind"][:20], request.headers["Idempotency-Key"]))
        if job["kind"] == "refuse":
            request.reply(400, {"code": "failed_precondition", "message": "refused"})
        elif job["kind"] == "hold" and not self.released.is_set():
            request.reply(503, {"code": "unavailable", "message": "later"})
        else:
            request.reply(200, {"text": f"pay-{job['kind'][:20]}"})


class Site(Solo):
    def build(self, is_new):
        folder = self.workdir / ("new" if is_new else "old")
        folder.mkdir()
        maroonctl.run("app", "new", "moves", "--lang", "ts", cwd=folder)
        shutil.rmtree(folder / "moves/test")
        for source, target in (("moves.proto", "moves.proto"), ("index.ts", "src/index.ts")):
            lines = (SOURCE / source).read_text().splitlines(keepends=True)
            text = "".join(line for line in lines if is_new or not line.endswith("// new\n"))
            (folder / "moves" / target).write_text(text.replace("NEW: boolean = false", f"NEW: boolean = {json.dumps(is_new)}"))
        return maroonctl.run("app", "build", folder / "moves").stdout.strip()

    def send(self, method, message, headers=None):
        answer = self.call(SERVICE, method, message, headers)
        assert answer.status in (200, 202), answer
        return answer

    def show(self, call):
        return http.request(self.admin, f"/v1/tasks/show?id={call}").json()

    def wait_at_gate(self, call, gate):
        wait_until(lambda: self.show(call).get("waitsFor") == f"Gate id {gate}", 120, f"call {call} waits at gate {gate}")

    def end(self, call):
        def ended():
            answer = http.request(self.address, f"/v1/tx/{call}", headers={"Prefer": "wait=5"})
            return answer.status == 200 and answer.json()["state"] == "executed" and answer.json()
        return wait_until(ended, 120, f"call {call} ends")


def start_calls(site):
    calls = {}
    for kind, first in IDS.items():
        for offset in range(3):
            site.send("Put", {"id": first + offset, "group": first, "value": 3 + offset, "text": "t" * 40})
        calls[kind] = site.send("Run", {"id": first, "kind": kind}, {"Prefer": "respond-async"}).headers["maroon-tx-id"]
    for kind, call in calls.items():
        site.wait_at_gate(call, IDS[kind] if kind in ("hidden", "woken") else 0)
    return calls


def check_dry_run(site, calls):
    """It changes nothing, and its groups agree with the repair."""
    lines = site.ctl("task", "repair", f"{SERVICE}/Run", "--dry-run").stdout.splitlines()
    print(*lines, sep="\n")
    assert f"{len(MOVED):9}  move     {SERVICE}/Run of version 1" in lines
    assert f"        1  restart  {SERVICE}/Run of version 1, first {calls['idle']}: step 1 waits with another time limit" in lines
    assert lines[-1] == f"dry run: would move {len(MOVED)}, restart 1 and skip {len(SKIPPED)}"
    assert {site.show(call)["version"] for call in calls.values()} == {"1"}
    assert "would move 1, restart 0 and skip 1" in site.ctl("task", "repair", calls["scans"], calls["value"], "--dry-run").stdout


def check_repair(site, calls):
    site.ctl("task", "pause", calls["reread"])
    before = {kind: site.show(call) for kind, call in calls.items()}
    output = site.ctl("task", "repair", "--all", "--yes").stdout
    for kind, difference in SKIPPED.items():
        assert f"skipped {calls[kind]} {SERVICE}/Run: {difference}" in output, (kind, output)

    for kind, call in calls.items():
        after = site.show(call)
        kept = ("stage", "waitsFor", "changedUs", "steps", "historyBytes", "undo", "outside", *(["savedBytes"] * (kind in SKIPPED)))
        assert after["version"] == ("1" if kind in SKIPPED else "2"), (kind, after)
        assert kind == "idle" or all(after[name] == before[kind][name] for name in kept), (before[kind], after)
    site.ctl("task", "resume", calls["reread"])


def check_results(site, bank, calls):
    site.send("Put", {"id": IDS["stale"], "value": 9})
    bank.released.set()
    site.send("Open", {"id": 0})
    for kind, call in calls.items():
        if kind not in ("compensates", "stale"):
            expected = "old" if kind in SKIPPED else MOVED.get(kind, "new")
            assert site.end(call).get("result") == {"text": expected}, (kind, site.end(call))

    assert site.end(calls["compensates"])["message"] == "as planned"
    assert [request[:2] for request in bank.requests[IDS["compensates"]]] == [("Pay", "compensates"), ("Refund", "pay-compensates")]
    assert len({request for request in bank.requests[IDS["calls"]]}) == 3, "the open request has kept its key"
    assert len(bank.requests[IDS["large"]]) == 1

    wait_until(lambda: "was changed after this copy was read" in site.show(calls["stale"])["message"], 120, "the stale copy pauses")
    assert "it is paused in the active version" in site.ctl("task", "repair", calls["stale"], check=False).stdout
    site.ctl("task", "cancel", calls["stale"], "--yes")
    site.end(calls["stale"])


def wait_metric(site, name, value):
    wait_until(lambda: http.metrics(site.admin)[f"maroon_{name}"] == value, 120, f"{name} is {value}")


def run(cluster):
    typescript.prepare(c.absolute(c.BUILD), cluster.workdir)
    bank, outside = Bank(), cluster.workdir / "outside.conf"
    outside.write_text(f"[moves.v1.Bank]\nurl = {bank.url}\npause-max-ms = 1000\n")
    site = Site(cluster, local.free_port(), gateway_flags=("--outside-file", outside))
    old, new = site.build(False), site.build(True)
    site.deploy(old)
    calls = start_calls(site)
    wait_metric(site, "durable_calls_without_history", 1)
    assert "history     dropped" in site.ctl("task", "show", calls["dropped"]).stdout
    assert "dropped its history, because it would exceed 64 KiB" in site.ctl("app", "logs", "moves").stdout

    site.deploy(new)
    site.send("Put", {"id": IDS["hidden"], "label": "kept"})
    for kind in ("hidden", "woken"):
        site.send("Open", {"id": IDS[kind]})
        site.wait_at_gate(calls[kind], 0)
    site.restart()

    check_dry_run(site, calls)
    check_repair(site, calls)
    site.restart()
    check_results(site, bank, calls)
    wait_metric(site, "durable_calls_without_history", 0)
    wait_metric(site, "durable_call_histories_bytes", 0)


if __name__ == "__main__":
    typescript.download(c.absolute(c.BUILD))
    scenario.application(run, root=False)
