"""The durable calls of apps/chores."""
import itertools
import json
import types

from .. import apps, http
from ..process import wait_until
from . import step

SERVICE = "chores.v1.Chores"


class Calls:
    def __init__(self, site):
        self.site, self.random, self.numbers = site, site.random, itertools.count(1)
        self.model = []
        site.cluster.deploy(site.cluster.build_application(apps.SOURCES / "chores"))

    def notes(self):
        return [self.random.choice("aé\"\n") * self.random.choice([0, 1, 15, 16, 40]) for _ in range(self.random.randrange(4))]

    def stages(self):
        return {line["id"]: line["stage"] for line in json.loads(self.site.ctl("task", "list", "--json").stdout)}

    def settle(self):
        """A command returns before the steps that it causes."""
        wanted = {call.id: call.stage for call in self.model if call.stage != "ended"}
        wait_until(lambda: self.stages() == wanted, 120, f"the stages are {wanted}")

    def find(self, **wanted):
        found = [call for call in self.model if wanted.items() <= vars(call).items()]
        return self.random.choice(found) if found else None

    def waiting(self, **wanted):
        return self.find(stage="waiting", **wanted) or self.start(wanted.get("refunds"))

    def change(self, verb, call, *flags):
        self.site.ctl("task", verb, call.id, "--yes", *flags)

    def respond(self, call, *flags):
        asks = wait_until(lambda: json.loads(self.site.ctl("task", "show", call.id, "--json").stdout)["outside"], 120, "it has a request")
        self.change("resolve", call, "--key", asks[0]["key"], *flags)

    def compensate(self, call):
        """Compensations run newest first, so a refund holds up Undo."""
        call.stage = "undoing" if call.refunds and call.stage != "undoing" else "ended"
        if call.stage == "ended":
            call.events.append(("undone", call.notes))
        self.settle()

    @step(weight=3)
    def start(self, refunds=None):
        call = types.SimpleNamespace(number=next(self.numbers), notes=self.notes(), stage="waiting", is_repaired=False,
                                     refunds=self.random.random() < 0.3 if refunds is None else refunds)
        request = {"id": call.number, "refunds": call.refunds, "notes": call.notes}
        known = self.stages().keys()

        def started():  # a retry has another id than the call
            self.site.call(SERVICE, "Run", request, f"run-{call.number}", {"Prefer": "respond-async"}).expect(202)
            return self.stages().keys() - known
        [call.id] = wait_until(started, 120, "the call has started")
        call.events = [("started", call.notes)]
        self.model.append(call)
        return call

    @step("task resolve")
    def pay(self):
        call, receipt = self.waiting(), {"notes": self.notes()}
        self.respond(call, "--response", json.dumps(receipt))
        call.stage = "ended"
        call.events.append(("paid", receipt["notes"]))
        result = wait_until(lambda: http.request(self.site.gateway, f"/v1/tx/{call.id}").json().get("result"), 120, "the call has ended")
        assert result == receipt, (result, receipt)

    @step("task resolve")
    def refuse(self):
        call = self.waiting()
        self.respond(call, "--refused", "aborted")
        self.compensate(call)

    @step("task cancel")
    def cancel(self, **wanted):
        call = self.waiting(**wanted)
        self.change("cancel", call)
        self.compensate(call)
        return call

    @step("task skip")
    def skip(self):
        call = self.find(stage="undoing") or self.cancel(refunds=True)
        self.change("skip", call)
        self.compensate(call)

    @step("task retry")
    def retry(self):
        self.waiting()
        self.site.ctl("task", "retry", "--all", "--yes")

    @step("task pause", weight=2)
    def pause(self, **wanted):
        call = self.waiting(**wanted)
        self.change("pause", call)
        call.stage = "paused"
        return call

    @step("task resume")
    def resume(self):
        call = self.find(stage="paused") or self.pause()
        self.change("resume", call)
        call.stage = "waiting"

    @step("task repair")
    def repair(self):
        call, notes = self.find(stage="paused", is_repaired=False) or self.pause(is_repaired=False), self.notes()
        self.change("repair", call, "--at", "Chores/Recover", "--request", json.dumps({"id": call.number, "notes": notes}))
        self.settle()
        self.change("resume", call)
        call.stage, call.is_repaired = "waiting", True
        call.events.append(("repaired", notes))

    @step("task move")
    def move(self):
        call = self.waiting(refunds=False, is_repaired=False)
        self.change("move", call)
        call.events += [("undone", call.notes), ("started", call.notes)]

    def reconcile(self):
        """After a restore, every open request is in doubt. The operator finds that the service has done all of them."""
        self.site.ctl("task", "resume", "--all", "--reconciled", "--yes")
        while self.find(stage="paused"):  # that command ends only the restore's pause
            self.resume()
        while self.find(stage="waiting"):
            self.pay()
        while call := self.find(stage="undoing"):
            self.respond(call, "--response", "{}")
            self.compensate(call)

    def check(self):
        wanted = [(call.number, *event) for call in self.model for event in call.events]

        def events():
            rows = self.site.query("select id, kind, notes from chores_event order by id, number")
            return len(rows) >= len(wanted) and [[tuple(row.values()) for row in rows]]
        [got] = wait_until(events, 120, "the calls have taken their steps")
        assert got == wanted, (got, wanted)
        self.settle()
