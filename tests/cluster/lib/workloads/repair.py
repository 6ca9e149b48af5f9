"""An operator repeatedly deploys a version whose bug pauses calls (lib/buggy.py), deploys the fix, and repairs them. Each call then
finishes once, and each order has paid under one key, by the route of its first version, without a refund."""
import collections
import itertools
import json

from .. import apps, buggy, mock
from ..process import wait_until
from . import PATIENCE_S, Workload

BATCH = 20  # calls in each cycle: one order, and background calls


class Repair(Workload):
    def configure(self):
        self.payments = collections.defaultdict(set)  # by order: (path, key)
        bank = mock.Server(self.pay, self.cluster.network.hosts["client"])
        self.site.services += f"[buggy.v1.Bank]\nurl = {bank.url}\nprotocol = rest\npause-max-ms = 1000\n"

    def setup(self):
        self.modules, self.orders = {}, {}
        for version in (1, 2):
            parent = self.cluster.workdir / f"buggy-{version}"
            parent.mkdir()
            self.modules[version] = apps.build(buggy.write(parent, version))
        self.cluster.deploy(self.modules[1])
        self.steps = itertools.cycle((self.start_calls, self.deploy_fix, self.repair, self.deploy_bug))

    def run(self):
        next(self.steps)()

    def check(self):
        self.deploy(2)
        self.repair()
        for number, call in self.orders.items():
            state = wait_until(lambda: (found := self.site.state(call))["state"] == "executed" and found, PATIENCE_S, f"{call} has ended")
            assert state["result"]["id"] == number, state
            assert [path for path, _ in self.payments[number]] == ["/v1/pay"], self.payments[number]
        self.site.ctl_until_done("app", "prune", "buggy", "--yes")

    def pay(self, request):
        number = request.json()["id"]
        self.payments[number].add((request.path, request.headers["Idempotency-Key"]))
        request.reply(200, {"id": number})

    def deploy(self, version):
        self.site.ctl_until_done("app", "deploy", self.modules[version], "--yes")

    def done(self):
        return self.site.call(buggy.SERVICE, "Count", {}).json()["count"]

    def start_calls(self):
        def are_paused():
            return len(json.loads(self.site.ctl("task", "list", buggy.SERVICE, "--stage", "paused", "--json", check=False).stdout)) == BATCH
        number = 1 + len(self.orders) * BATCH
        self.orders[number] = self.site.begin(buggy.SERVICE, "Order", {"id": number})
        self.site.call(buggy.SERVICE, "Start", {"id": number + 1, "count": BATCH - 1})
        wait_until(are_paused, PATIENCE_S, "the calls pause", interval=0.5)

    def deploy_fix(self):
        self.deploy(2)
        assert self.done() == (len(self.orders) - 1) * BATCH, "a paused call has continued without a repair"

    def repair(self):
        def are_done():
            self.site.ctl("task", "repair", buggy.SERVICE, "--yes", check=False)  # a fault may interrupt it
            return self.done() == len(self.orders) * BATCH
        wait_until(are_done, PATIENCE_S, "the repaired calls finish", interval=0.5)

    def deploy_bug(self):
        self.deploy(1)
