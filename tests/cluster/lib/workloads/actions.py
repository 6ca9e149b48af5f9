"""Clients pay through actions. The provider's ledger must balance: a call that succeeded paid once, one that failed paid nothing or was
refunded, and only an action that is not idempotent may be held, having paid at most once."""
import collections
import time

from .. import cluster as c
from .. import payout, typescript
from ..process import wait_until
from . import PATIENCE_S, STEP_PAUSE_S, Workload

BATCH = 4
SCRIPTS = {"once": [["ok"], ["ok"], ["fail"]], "keyed": [["ok"], ["final"], ["commit throw", "fail", "ok"], ["throw", "final"]]}


class SlowProvider(payout.Provider):
    def respond(self, request):
        reply = request.reply
        request.reply = lambda *response: (time.sleep(STEP_PAUSE_S), reply(*response))  # so that faults fall between commits and responses
        super().respond(request)


class Actions(Workload):
    def __init__(self):
        typescript.download(c.absolute(c.BUILD))  # the cluster's network has no access to npm

    def configure(self):
        host = self.cluster.network.hosts["client"]
        self.provider, self.address = SlowProvider(host), payout.free_address(host)
        self.site.services += payout.sections(f"http://{self.address}")
        self.cluster.compilers.clear()  # nodes then use the shipped machine code of the TypeScript engine

    def setup(self):
        folder = payout.create(self.cluster.workdir)
        self.cluster.deploy(folder)
        self.site.workers.append(payout.start_worker(self.cluster, folder, self.address, self.provider))
        self.orders, self.ids = {}, {}

    def run(self):
        for _ in range(BATCH - 1):
            self.begin(self.random.choice(list(SCRIPTS)))
        name = self.begin("keyed")  # which is never held
        wait_until(lambda: self.provider.requests[name], PATIENCE_S, "the worker calls the provider")

    def begin(self, action):
        name, method = f"order-{len(self.orders)}", self.random.choice(["Pay", "Pay", "Regret"])
        self.provider.scripts[name] = self.random.choice(SCRIPTS[action])
        self.ids[name] = self.site.begin(payout.PAYOUTS, method, {"name": name, "action": action})
        self.orders[name] = action, method
        return name

    def check(self):
        client = payout.Client(self.cluster.gateway_addresses[0], self.cluster.admin(self.site.members[0]), self.provider)
        client.ids, results, ledger = self.ids, dict.fromkeys(self.orders), self.provider.ledger

        def settled():
            held = [call for call in client.all_held() if "payout.v1." in str(call)]
            results.update({name: client.result(name) for name in results if results[name] is None})
            return list(results.values()).count(None) == len(held)
        wait_until(settled, PATIENCE_S, "each call ends or is held", interval=0.5)

        for name, (action, method) in self.orders.items():
            paid = {"ok": [1], "aborted": [1], "failed_precondition": [0], None: [0, 1] if action == "once" else []}[results[name]]
            assert ledger[name] in paid, (name, action, results[name], self.provider.requests[name])
            assert ledger[f"refund {name}"] == (method == "Regret" and results[name] is not None), (name, results[name])
        print(collections.Counter(result or "held" for result in results.values()), flush=True)
