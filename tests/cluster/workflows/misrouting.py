"""examples/transfer in three partitions behind HAProxy, which fails over to a wrong partition and at random misroutes requests and
loses responses. Nodes, gateways and the proxy are killed in turn. Each transfer takes effect exactly once, or not at all if its client
got an error."""
import argparse
import collections
import json
import os
import random
import shutil
import threading
import time
from http import client

from lib import cluster as c
from lib import scenario
from lib.banks import BANK, OPENED, Banks, account
from lib.process import Process, wait_until

HAPROXY = shutil.which("haproxy", path=os.environ["PATH"] + ":/usr/sbin")
PARTITIONS, CLIENTS = 3, 128
MISROUTED_PERCENT, LOST_PERCENT = 10, 5  # kills alone rarely misroute the retry of a request that has taken effect
NAMES = [f"a{n}" for n in range(10)]
PATIENCE_S = 600

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("--transfers", type=int, default=2000)
parser.add_argument("--kills", type=int, default=7)
parser.add_argument("--seed", type=int, default=1)
OPTIONS = parser.parse_args()


def start_proxy(banks, port):
    """The path /pN/ leads to partition N. The log has the sender's agent, which is empty for a gateway, and the status."""
    lines = ["global", "log stdout format raw daemon", "nbthread 1", "maxconn 1000",
             "defaults", "mode http", "timeout connect 5s", f"timeout client {PATIENCE_S}s", f"timeout server {PATIENCE_S}s",
             "retries 1", "option redispatch", "default-server check inter 100ms fall 1 rise 1",
             "frontend bank", f"bind 127.0.0.1:{port}", "log global", "capture request header User-Agent len 10", 'log-format "%hr %ST"',
             f"http-response deny deny_status 502 if {{ rand(100) lt {LOST_PERCENT} }}"]
    for number in range(PARTITIONS):
        lines += [f"use_backend p{(number + 1) % PARTITIONS} if {{ path_beg /p{number}/ }} {{ rand(100) lt {MISROUTED_PERCENT} }}",
                  f"use_backend p{number} if {{ path_beg /p{number}/ }}"]
    for number, bank in enumerate(banks):
        lines += [f"backend p{number}", r"http-request replace-path ^/p[0-9]+(/.*) \1", "option httpchk GET /readyz",
                  f"server right {bank.address}", f"server wrong {banks[number - 1].address} backup"]
    (banks.cluster.workdir / "haproxy.cfg").write_text("\n".join(lines) + "\n")
    proxy = Process("haproxy", [HAPROXY, "-db", "-f", "haproxy.cfg"], banks.cluster.workdir).start()
    banks.cluster.others.append(proxy)
    return proxy


class Clients:
    """Each retries a transfer under its key until the result is final."""

    def __init__(self, port):
        self.port, self.stopping = port, False
        chance = random.Random(OPTIONS.seed)
        self.plans = collections.deque(
            (number, source, {"from": account(source, chance.choice(NAMES)), "amount": chance.randint(1, 100),
                              "to": account(chance.randrange(PARTITIONS), chance.choice(NAMES) if number % 20 else "nobody")})
            for number in range(OPTIONS.transfers) for source in [chance.randrange(PARTITIONS)])
        self.results = []
        self.ready = threading.Barrier(CLIENTS)  # busy clients would delay the start of the others, and so the first kills
        for _ in range(CLIENTS):
            threading.Thread(target=self.run, daemon=True).start()

    def run(self):
        connection = client.HTTPConnection("127.0.0.1", self.port, timeout=PATIENCE_S)
        self.ready.wait()
        while not self.stopping:
            try:
                number, source, message = self.plans.popleft()
            except IndexError:
                return
            while not (status := self.attempt(connection, number, source, message)) and not self.stopping:
                time.sleep(0.2)
            self.results.append((message, status))

    def attempt(self, connection, number, source, message):
        try:
            connection.request("POST", f"/p{source}/{BANK}/Send", json.dumps(message).encode(),
                               {"Content-Type": "application/json", "Idempotency-Key": str(number), "User-Agent": "client"})
            response = connection.getresponse()
            response.read()
        except (OSError, client.HTTPException):
            connection.close()
            return None
        return response.status if response.status == 200 or response.getheader("Maroon-Outcome") == "refused" else None


def misrouting(cluster):
    banks = Banks(cluster, NAMES)
    port = banks.port + 100 * PARTITIONS
    banks.configure(f"http://127.0.0.1:{port}/p{{partition}}", "encoding = proto\npause-ms = 50\npause-max-ms = 500\n")
    for _ in range(PARTITIONS):
        banks.add()
    banks.announce()
    proxy = start_proxy(banks, port)
    victims = [proxy, *(process for bank in banks for process in (bank.node, bank.gateway))]
    random.Random(OPTIONS.seed).shuffle(victims)

    began, clients = time.monotonic(), Clients(port)
    try:
        for kill in range(OPTIONS.kills):
            due = (kill + 1) * OPTIONS.transfers // (OPTIONS.kills + 1)
            wait_until(lambda: len(clients.results) >= due, PATIENCE_S, f"{due} transfers have ended", 0.01, victims)
            victim = victims[kill % len(victims)]
            print(f"kill {kill + 1}: {victim.name}, after {due} transfers and {time.monotonic() - began:.0f} s", flush=True)
            victim.kill()
            victim.start()
        wait_until(lambda: len(clients.results) == OPTIONS.transfers, PATIENCE_S, "all transfers have ended", alive=victims)
    finally:
        clients.stopping = True
    seconds = time.monotonic() - began
    for bank in banks:
        c.wait_executed(bank.node, bank.admin, [bank.admin], PATIENCE_S)
        bank.wait_ready()
        c.wait_listed(bank.address, "transfer")

    expected = dict.fromkeys(banks.balances(), OPENED)
    for message, status in clients.results:
        assert (status == 404) <= (message["to"] not in expected), (message, status)
        if status == 200:
            expected[message["from"]] -= message["amount"]
            expected[message["to"]] += message["amount"]
    statuses = collections.Counter(status for _, status in clients.results)
    misrouted = proxy.log_path.read_text().count("{} 421")
    print(f"{OPTIONS.transfers} transfers and {OPTIONS.kills} kills in {seconds:.0f} s: {dict(statuses)}; "
          f"{misrouted} requests between partitions were misrouted")
    assert banks.audit() == statuses[200] and banks.balances() == expected
    assert misrouted and statuses[200] > OPTIONS.transfers // 2


if __name__ == "__main__":
    if not HAPROXY:
        scenario.skip("needs HAProxy (deploy/install-deps.sh servers)")
    scenario.application(misrouting, root=False)
