"""The shop and transfer examples run against a payment provider that misbehaves (lib/provider.py), while gateways, the leader and all
nodes are killed. An operator cancels some checkouts in mid-payment, and resolves held calls from the provider's records. In the end,
the books of both sides agree to the cent.

    saga.py [--calls N] [--kills N] [--seed N]"""
import argparse
import json
import random
import re
import shutil
import subprocess
import time

from lib import cluster as c
from lib import http, scenario
from lib.process import wait_until
from lib.provider import LOSSES, OUTAGE, REJECTIONS, Provider

parser = argparse.ArgumentParser()
parser.add_argument("--calls", type=int, default=48, help="of each example")
parser.add_argument("--kills", type=int, default=4)
parser.add_argument("--seed", type=int, default=random.randrange(1 << 32))
arguments = parser.parse_args()

SHOP, BANK = "shop.v1.Shop", "transfer.v1.Transfer"
FUNDS, STOCK, CENTS = 10 ** 9, 10 ** 6, 450  # the provider declines the price of three
RETRY_FOR_S, KEY_LIFE_S = 13, 23  # the first is longer than a lease; the gap is for a slow machine
TIMEOUT_S = 1


class Books:
    def __init__(self, cluster):
        self.cluster, self.random, self.resolved, self.cancelled = cluster, random.Random(arguments.seed), set(), set()
        self.sends, self.checkouts, self.results = {}, {}, {}  # by the id of the durable call
        applications = []
        for name in ("shop", "transfer"):
            shutil.copytree(c.ROOT / "examples" / name, cluster.workdir / name)
            subprocess.run([c.absolute(c.CTL), "app", "build", cluster.workdir / name], check=True, stdout=subprocess.DEVNULL)
            applications.append(str(cluster.workdir / name / f"{name}.wasm"))
        cluster.start_network()
        self.provider = Provider(arguments.seed, KEY_LIFE_S, 1.5 * TIMEOUT_S)
        services = cluster.workdir / "outside.conf"
        services.write_text("".join(f"[{service}]\nurl = http://{cluster.network.hosts['client']}:{self.provider.server_port}\n"
                                    f"timeout-ms = {TIMEOUT_S * 1000}\npause-ms = 100\npause-max-ms = 1000\nattempts = 3\n"
                                    f"retry-for-s = {RETRY_FOR_S}\n" for service in ("shop.v1.Payments", "transfer.v1.Partner")))
        cluster.start_rest(nodes=3, gateways=2, etcd=1, gateway_keys={"outside-file": services},
                           node_keys={**c.CALM, "applications": ",".join(applications), "durability": "disk"})
        wait_until(lambda: all(name.encode() in http.request(cluster.gateway_addresses[0], "/v1/services").body for name in (SHOP, BANK)),
                   120, "the gateway knows both services")
        self.call(BANK, "Open", {"name": "ann"})
        self.call(BANK, "Deposit", {"account": "ann", "amount": FUNDS})
        self.call(SHOP, "Stock", {"sku": "tea", "stock": STOCK, "cents": CENTS})
        self.customer = self.call(SHOP, "Register", {"email": "ann@example.org"})["id"]

    def call(self, service, method, message, headers=None):
        answer = http.call(self.cluster.gateway_addresses[0], service, method, message, headers=headers)
        assert answer.status in (200, 202), (method, answer)
        return answer.json()

    def state(self, call):
        answer = http.request(self.cluster.gateway_addresses[0], f"/v1/tx/{call}", timeout=60)
        return answer.json() if answer.status == 200 else {"state": "unknown"}

    def begin(self, count):
        """Returns once the nodes have the calls. The key makes the nodes keep each result."""
        for _ in range(count):
            number = len(self.sends)
            send = {"from": "ann", "to": f"{'closed' if number % 7 == 6 else 'payee'}-{number}", "amount": 1 + number}
            buy = {"customer": self.customer, "sku": "tea", "count": 3 if number % 5 == 4 else 1 + number % 2}
            for calls, service, method, message in ((self.sends, BANK, "Send", send), (self.checkouts, SHOP, "Checkout", buy)):
                call = self.call(service, method, message, {"Prefer": "respond-async", "Idempotency-Key": f"{method} {number}"})["id"]
                calls[call] = message
                wait_until(lambda: self.state(call)["state"] in ("waiting", "undoing", "executed"), 60, "the call has begun", 0.005)

    def kill(self, what):
        cluster = self.cluster
        print(f"killed: {what}", flush=True)
        victims = cluster.gateways if what == "gateways" else cluster.nodes if what == "nodes" else [cluster.nodes[cluster.leader()]]
        for process in victims:
            process.kill()
        for process in victims:
            process.start()
        for address in [cluster.admin(index) for index in range(3)] + cluster.gateway_addresses:
            wait_until(lambda: http.request(address, "/readyz", timeout=2).status == 200, 120, f"{address} is ready", alive=victims)

    def ctl(self, *words):
        return subprocess.run([c.absolute(c.CTL), "--admin", self.cluster.admin(self.cluster.leader()), "task", *words],
                              capture_output=True, text=True)

    def cancel_some(self):
        """Checkouts whose payment the provider has taken, and that still wait for its response."""
        paying = [order for order in list(self.provider.charged) if self.provider.charged[order] and order not in self.cancelled
                  and int(order) % 3 == 0 and self.state(order)["state"] == "waiting"]
        self.cancelled |= {order for order in paying if self.ctl("cancel", order, "--yes").returncode == 0}

    def resolve_held(self):
        for key, call in set(re.findall(r"\b([0-9a-f]{16}-(\d+)-\d+)\b", self.ctl("held", "--json").stdout)):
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
            state = self.state(call)
            if state["state"] == "executed":
                self.results[call] = state
        return len(self.results) == len(self.sends) + len(self.checkouts)

    def orders(self):
        found = []
        while page := self.call(SHOP, "Orders", {"customer": self.customer, "after": found[-1]["id"] if found else 0}).get("orders"):
            found += page
        return {order["id"]: order for order in found}

    def audit(self):
        # Reads may lag behind the last steps of the calls. After this one, the gateway's reads see them all.
        self.call(BANK, "Balance", {"name": "ann"}, {"Maroon-Read": "latest"})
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
        assert http.call(self.cluster.gateway_addresses[0], SHOP, "Buy", {**rest, "count": STOCK - sold + 1}).status == 400
        self.call(SHOP, "Buy", rest)
        failed = sum("code" in result for result in self.results.values())
        print(f"{len(self.results)} calls, {failed} failed, {len(self.cancelled)} cancelled, "
              f"{sum(map(bool, provider.refunded.values()))} refunded, {len(self.resolved)} resolved by hand; {dict(provider.seen)}")
        assert sold and self.resolved and all(provider.seen[fault] for fault in REJECTIONS + LOSSES + (OUTAGE, "html")), provider.seen


def saga(cluster):
    print(f"--seed {arguments.seed}", flush=True)
    books = Books(cluster)
    kills = []
    for _ in range(arguments.kills):
        kills = kills or books.random.sample(["gateways", "leader", "nodes"], 3)
        books.begin(arguments.calls // arguments.kills)
        time.sleep(books.random.random())
        books.kill(kills.pop())
        books.operate()
    wait_until(books.operate, 240, "all calls end", interval=1, alive=cluster.nodes + cluster.gateways)
    books.audit()
    cluster.wait_equal()


if __name__ == "__main__":
    scenario.main(saga, programs=(c.NODE, c.GATEWAY, c.CTL))
