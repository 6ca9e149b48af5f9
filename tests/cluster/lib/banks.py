"""Partitions of one node and one gateway each that run examples/transfer."""
import json
import os

from . import cluster as c
from . import apps, http, local
from .solo import Solo

BANK = "transfer.v1.Transfer"
OPENED = 1_000_000  # the first balance of each account


def account(partition, name):
    return f"p{partition}.{name}" if partition else name


class Bank(Solo):
    def request(self, method, message, **headers):
        return http.call(self.address, BANK, method, message, 300, headers)

    def balance(self, name):
        return int(self.request("Balance", {"name": name}).expect(200).json().get("balance", 0))

    def send(self, payer, payee, amount, **headers):
        return self.request("Send", {"from": payer, "to": payee, "amount": amount}, **headers)

    def rows(self, query):
        return json.loads(self.ctl("sql", "--format", "json", query).stdout)

    def in_flight(self, partition):
        return http.metrics(self.address)[f'maroon_outside_service_calls{{service="transfer.v1.Partner@{partition}"}}']

    def is_idle(self):
        return not json.loads(self.ctl("task", "list", "--json").stdout)


class Banks(list):
    """Partition N has the first one's port plus 100 N, so that one URL with {partition} reaches them all."""

    def __init__(self, cluster, names=("ann", "bob")):
        super().__init__()
        self.cluster, self.names = cluster, names
        self.module = apps.build(apps.drop_access_rules(cluster.copy_application(c.ROOT / "examples/transfer")))
        candidates = [1000 * thousand + (os.getpid() + step) % 9 * 10 for step in range(9) for thousand in range(2, 12)]
        self.port = next(port for port in candidates if all(local.is_free(port + 100 * n) for n in range(4)))
        self.url = f"http://127.0.0.1:{self.port // 1000}{{partition}}{self.port % 100:02}"
        self.outside_file = cluster.workdir / "outside.conf"

    def configure(self, url, keys=""):
        self.outside_file.write_text(f"[transfer.v1.Partner]\nurl = {url}\nservice = {BANK}\n{keys}")

    def add(self, *node_flags):
        number = len(self)
        bank = Bank(self.cluster, self.port + 100 * number, *(("--partition", number) if number else ()), *node_flags,
                    gateway_flags=("--outside-file", self.outside_file), folder=f"p{number}")
        bank.deploy(self.module)
        c.wait_listed(bank.address, "transfer")
        for name in self.names:
            bank.request("Open", {"name": account(number, name)}).expect(200)
            bank.request("Deposit", {"account": account(number, name), "amount": OPENED}).expect(200)
        self.append(bank)
        return bank

    def announce(self):
        for bank in self:
            bank.ctl("set", "partitions", len(self))

    def balances(self):
        return {account(number, name): bank.balance(account(number, name)) for number, bank in enumerate(self) for name in self.names}

    def audit(self):
        """Checks the total, and that both sides have the same records. Returns their number."""
        assert sum(self.balances().values()) == OPENED * len(self) * len(self.names), self.balances()
        debits, credits = ({tuple(row.values()) for bank in self for row in bank.rows(f"select payer, id, payee, amount from {table}")}
                           for table in ("transfer_debit", "transfer_credit"))
        assert debits == credits, list(debits ^ credits)[:10]
        return len(debits)
