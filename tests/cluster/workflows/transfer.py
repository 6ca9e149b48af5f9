"""examples/transfer: two clusters, each the other's partner, send each other money while their nodes are killed. What was sent arrived
once, or is back."""
import threading

from lib import cluster as c
from lib import http, local, scenario
from lib.process import wait_until
from lib.solo import Solo

BANK = "transfer.v1.Transfer"
TRANSFERS = 30
OPENED = 1000  # of each account


class Bank:
    """One node and one gateway."""

    def __init__(self, cluster, name, module):
        self.services = cluster.workdir / f"{name}.services"
        self.services.write_text("# the partner is not there yet\n")
        self.solo = Solo(cluster, local.free_port(), gateway_flags=("--outside-file", self.services), folder=name)
        self.address = self.solo.address
        self.solo.deploy(module)
        c.wait_listed(self.address, "transfer")

    def join(self, partner):
        self.services.write_text(f"[transfer.v1.Partner]\nurl = http://{partner.address}\nservice = {BANK}\npause-ms = 50\n")
        wait_until(lambda: http.metrics(self.address)["maroon_outside_services"] == 1, 60, "the file is read again")
        for name in ("ann", "bob"):
            self.call("Open", {"name": name})
            self.call("Deposit", {"account": name, "amount": OPENED})

    def call(self, method, message, **options):
        answer = http.call(self.address, BANK, method, message, timeout=120, **options)
        assert answer.status == 200, (method, message, answer)
        return answer.json()

    def balance(self, name):
        return int(self.call("Balance", {"name": name})["balance"])

    def send(self, number):
        """Of three transfers one is to nobody."""
        to = ("ann", "bob", "nobody")[number % 3]
        answer = http.call(self.address, BANK, "Send", {"from": "ann", "to": to, "amount": 1 + number}, timeout=120,
                           headers={"Idempotency-Key": f"send {number}"})
        wanted = (404, "no such account") if to == "nobody" else (200, None)
        assert (answer.status, answer.json().get("message")) == wanted, (number, answer)


def send_all(bank, done):
    for number in range(TRANSFERS):
        bank.send(number)
    done.append(bank)


def transfer(cluster):
    module = cluster.build_application(c.ROOT / "examples/transfer")
    banks = [Bank(cluster, name, module) for name in ("north", "south")]
    for bank, partner in zip(banks, reversed(banks)):
        bank.join(partner)
    done = []
    senders = [threading.Thread(target=send_all, args=(bank, done)) for bank in banks]
    for sender in senders:
        sender.start()
    for bank in banks:
        before = bank.balance("ann")
        wait_until(lambda: len(done) == 2 or bank.balance("ann") != before, 60, "money moves")
        bank.solo.restart()
    for sender in senders:
        sender.join()
    assert len(done) == 2, "each transfer had the outcome that it should"
    sent = {name: sum(1 + number for number in range(TRANSFERS) if number % 3 == place) for place, name in enumerate(("ann", "bob"))}
    for bank in banks:
        assert bank.balance("ann") == OPENED - sent["bob"] and bank.balance("bob") == OPENED + sent["bob"], (bank.balance("ann"), sent)


if __name__ == "__main__":
    scenario.application(transfer, root=False)
