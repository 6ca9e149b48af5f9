"""Outside calls while gateways, the leader and all nodes at once are killed. Clients repeat what got no answer, at any gateway, with its
key: each errand is done once, and the service saw one key for each, however often it was asked.

    outside_kills.py [--kills N]"""
import argparse
import random
import threading
import time

from lib import http, scenario
from lib.errand import ERRANDS, begin, fetch
from lib.process import wait_until

parser = argparse.ArgumentParser()
parser.add_argument("--kills", type=int, default=6)
parser.add_argument("--seed", type=int, default=random.randrange(1 << 32))
arguments = parser.parse_args()

CLIENTS = 8


class Client(threading.Thread):
    """One errand after the other, each repeated until it is answered."""

    def __init__(self, cluster, number):
        super().__init__()
        self.cluster, self.number, self.done, self.wrong, self.ended = cluster, number, [], [], False
        self.random = random.Random(f"{arguments.seed} {number}")

    def run(self):
        while not self.ended and not self.wrong:
            name = f"{self.random.choice(['tea', 'fails'])}-{self.number}-{len(self.done)}"
            answer = self.ask(name)
            if answer["steps"] != 1 or f"{name} for" not in answer["item"]:
                self.wrong.append(answer)
            self.done.append(name)

    def ask(self, name):
        while True:
            try:
                answer = fetch(self.random.choice(self.cluster.gateway_addresses), name, name, {"Idempotency-Key": name,
                                                                                                "Connect-Timeout-Ms": "5000"})
                if answer.status == 200:
                    return answer.json()
            except OSError:  # the gateway is away
                pass
            time.sleep(0.05)


def kill(cluster, chance):
    """Something ends without notice, and is started again."""
    what = chance.choice(["gateway", "leader", "nodes"])
    print(f"killed: {what}", flush=True)
    victims = {"gateway": lambda: [chance.choice(cluster.gateways)], "leader": lambda: [cluster.nodes[cluster.leader()]],
               "nodes": lambda: list(cluster.nodes)}[what]()
    for process in victims:
        process.kill()
    for process in victims:
        process.start()


def outside_kills(cluster):
    print(f"--seed {arguments.seed}", flush=True)
    chance = random.Random(arguments.seed)
    shelf, _, _ = begin(cluster)
    clients = [Client(cluster, number) for number in range(CLIENTS)]
    for one in clients:
        one.start()
    for _ in range(arguments.kills):
        before = [len(one.done) for one in clients]
        wait_until(lambda: all(len(one.done) >= count + 2 or one.wrong for one, count in zip(clients, before)), 120, "all go on",
                   alive=cluster.nodes + cluster.gateways)
        time.sleep(chance.random() / 5)
        kill(cluster, chance)
    for one in clients:
        one.ended = True
    for one in clients:
        one.join()
    assert not any(one.wrong for one in clients), [one.wrong for one in clients]
    names = [name for one in clients for name in one.done]
    for name in names:
        assert len(set(shelf.keys(name))) == 1, (name, shelf.keys(name))
        row = http.call(cluster.gateway_addresses[0], ERRANDS, "Look", {"name": name}).json()
        assert row["steps"] == 1, row
    repeated = sum(len(shelf.keys(name)) > 1 for name in names)
    print(f"{len(names)} errands, {repeated} of them asked for more than once", flush=True)
    cluster.wait_equal()


if __name__ == "__main__":
    scenario.application(outside_kills)
