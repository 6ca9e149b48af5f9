"""The shop and transfer examples run against a payment provider that misbehaves (lib/provider.py). An operator cancels some checkouts in
mid-payment, and resolves held calls from the provider's records. In the end, the books of both sides agree to the cent."""
import json
import re

from .. import apps
from .. import cluster as c
from ..process import wait_until
from ..provider import LOSSES, OUTAGE, REJECTIONS, Provider
from . import PATIENCE_S, Workload

SHOP, BANK = "shop.v1.Shop", "transfer.v1.Transfer"
FUNDS, STOCK, CENTS = 10 ** 9, 10 ** 6, 450  # the provider declines the price of three
RETRY_FOR_S, KEY_LIFE_S = 13, 23  # the first is longer than a lease; the gap is for a slow machine
TIMEOUT_S = 1
BURST, CALLS_MIN = 10, 48  # calls of each example: before each fault, and in all, so that the provider misbehaves in every way


class Saga(Workload):
    def configure(self):
        cluster = self.cluster
        self.provider = Provider(cluster.network.hosts["client"], self.random.random(), KEY_LIFE_S, 1.5 * TIMEOUT_S)
        for service in ("shop.v1.Payments", "transfer.v1.Partner"):
            self.site.services += (f"[{service}]\nurl = {self.provider.url}\ntimeout-ms = {TIMEOUT_S * 1000}\npause-ms = 100\n"
                                   f"pause-max-ms = 1000\nattempts = 3\nretry-for-s = {RETRY_FOR_S}\n")

    def setup(self):
        self.fault_number, self.resolved, self.cancelled = 0, set(), set()
        self.sends, self.checkouts, self.results = {}, {}, {}  # by the id of the durable call
        for name in ("shop", "transfer"):
            self.cluster.deploy(apps.build(apps.drop_access_rules(self.cluster.copy_application(c.ROOT / "examples" / name))))
        self.call(BANK, "Open", {"name": "ann"})
        self.call(BANK, "Deposit", {"account": "ann", "amount": FUNDS})
        self.call(SHOP, "Stock", {"sku": "tea", "stock": STOCK, "cents": CENTS})
        self.customer = self.call(SHOP, "Register", {"email": "ann@example.org"})["id"]

    def run(self):
        if self.fault_number == self.site.fault_number:
            self.begin(1)
        else:
            self.fault_number = self.site.fault_number
            self.begin(BURST)
            self.operate()

    def check(self):
        self.begin(CALLS_MIN - len(self.sends))
        wait_until(self.operate, PATIENCE_S, "all calls end", interval=1, alive=self.cluster.gateways)
        self.audit()

    def call(self, *request, **options):
        return self.site.call(*request, **options).json()

    def begin(self, count):
        """Returns once the nodes have the calls."""
        for _ in range(count):
            number = len(self.sends)
            send = {"from": "ann", "to": f"{'closed' if number % 7 == 6 else 'payee'}-{number}", "amount": 1 + number}
            buy = {"customer": self.customer, "sku": "tea", "count": 3 if number % 5 == 4 else 1 + number % 2}
            for calls, service, method, message in ((self.sends, BANK, "Send", send), (self.checkouts, SHOP, "Checkout", buy)):
                calls[self.site.begin(service, method, message)] = message

    def ctl(self, *words):
        return self.site.ctl("task", *words, check=False)

    def cancel_some(self):
        """Checkouts whose payment the provider has taken, and that still wait for its response."""
        paying = [order for order in list(self.provider.charged) if self.provider.charged[order] and order not in self.cancelled
                  and int(order) % 3 == 0 and self.site.state(order)["state"] == "waiting"]
        self.cancelled |= {order for order in paying if self.ctl("cancel", order, "--yes").returncode == 0}

    def resolve_held(self):
        for key, call in set(re.findall(r"\b([0-9a-f]{16}-(\d+)(?:-\d+)+)", self.ctl("held", "--json").stdout)):
            if call not in self.sends and call not in self.checkouts:
                continue  # another workload's
            result = self.provider.settle(key)
            if result is None:
                continue
            how = ("--refused", "aborted") if result == "void" else ("--response", json.dumps(result[1])) if result[0] == 200 else \
                ("--refused", result[1]["code"])
            if self.ctl("resolve", call, "--key", key, *how, "--yes").returncode == 0:
                self.resolved.add(key)

    def operate(self):
        """One round of the operator. Returns whether all calls have ended."""
        self.cancel_some()
        self.resolve_held()
        for call in (self.sends.keys() | self.checkouts.keys()) - self.results.keys():
            state = self.site.state(call)
            if state["state"] == "executed":
                self.results[call] = state
        return len(self.results) == len(self.sends) + len(self.checkouts)

    def orders(self):
        found, token = [], None
        while token != "":
            page = self.call(SHOP, "Orders", {"customer": self.customer, "pageToken": token or ""})
            found, token = found + page.get("orders", []), page.get("nextPageToken", "")
        return {order["id"]: order for order in found}

    def audit(self):
        provider, orders = self.provider, self.orders()
        for call, send in self.sends.items():
            assert provider.credited[send["to"]] == (send["amount"] if "result" in self.results[call] else 0), (send, self.results[call])
        assert int(self.call(BANK, "Balance", {"name": "ann"})["balance"]) + sum(provider.credited.values()) == FUNDS
        sold = 0
        for call, buy in self.checkouts.items():
            paid, cents = "result" in self.results[call], buy["count"] * CENTS
            ledger = provider.charged[call], provider.refunded[call]
            assert ledger in ([(cents, 0)] if paid else [(0, 0), (cents, cents)]), (call, ledger, self.results[call])
            assert orders[call]["stage"] == ("STAGE_PAID" if paid else "STAGE_CANCELLED"), orders[call]
            sold += buy["count"] * paid
        rest = {"customer": self.customer, "sku": "tea", "count": STOCK - sold}
        self.call(SHOP, "Buy", {**rest, "count": STOCK - sold + 1}, status=400)
        self.call(SHOP, "Buy", rest)
        assert len(orders) == len(self.checkouts), "a retry starts no second checkout"
        failed = sum("code" in result for result in self.results.values())
        print(f"{len(self.results)} calls, {failed} failed, {len(self.cancelled)} cancelled, "
              f"{sum(map(bool, provider.refunded.values()))} refunded, {len(self.resolved)} resolved by hand; {dict(provider.seen)}")
        assert sold and self.resolved and all(provider.seen[fault] for fault in REJECTIONS + LOSSES + (OUTAGE, "html")), provider.seen
