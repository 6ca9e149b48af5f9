"""Clients pay through actions while nodes, gateways and workers are killed. The provider's ledger must balance: a call that succeeded paid
once, one that failed paid nothing or was refunded, and only an action that is not idempotent may be held, having paid at most once.

    actions_kills.py [--rounds N] [--seed N]"""
import argparse
import collections
import concurrent.futures
import random
import time

from lib import cluster as c
from lib import http, payout, scenario, typescript
from lib.process import wait_until

parser = argparse.ArgumentParser()
parser.add_argument("--rounds", type=int, default=1)
parser.add_argument("--seed", type=int, default=random.randrange(1 << 32))
arguments = parser.parse_args()

CLIENTS = 4
SCRIPTS = {"once": [["ok"], ["ok"], ["fail"]], "keyed": [["ok"], ["final"], ["commit throw", "fail", "ok"], ["throw", "final"]]}


class SlowProvider(payout.Provider):
    def respond(self, request):
        reply = request.reply
        request.reply = lambda *response: (time.sleep(0.05), reply(*response))  # so that kills fall between commits and responses
        super().respond(request)


def submit(gateway, client, name, action, method):
    answer = http.call_until(lambda answer: answer.status == 202 or http.has_result(answer), gateway, payout.PAYOUTS, method,
                             {"name": name, "action": action},
                             {"Prefer": "respond-async", "Idempotency-Key": name, "Connect-Timeout-Ms": "5000"})
    client.ids[name] = answer.headers["maroon-tx-id"]


def pay(cluster, client, number, orders, ended):
    chance = random.Random(f"{arguments.seed} {number}")
    while not ended:
        name, action, method = f"{number}-{chance.getrandbits(48)}", chance.choice(list(SCRIPTS)), chance.choice(["Pay", "Pay", "Regret"])
        client.provider.scripts[name] = chance.choice(SCRIPTS[action])
        submit(cluster.gateway_addresses[number % 2], client, name, action, method)
        orders[name] = action, method
        time.sleep(0.1)


def check_ledger(client, orders):
    """Clients do not wait for results, so a slow restart leaves a backlog of thousands of calls."""
    results, ledger = dict.fromkeys(orders), client.provider.ledger

    def open_calls():
        return [name for name in orders if results[name] is None]

    def settled():
        held_count = len(client.all_held())
        for name in open_calls():
            results[name] = client.result(name)
            # A kill may lose a call after its 202, or the result that links a retry to its call.
            if results[name] is None and client.state(name)["state"] in ("unknown", "sealed", "expired"):
                submit(client.gateway, client, name, *orders[name])
        if len(open_calls()) != held_count:
            raise ValueError(f"{len(open_calls())} of {len(orders)} calls are open, and {held_count} held",
                             [client.state(name) for name in open_calls()[-5:]])
        return True
    wait_until(settled, 600, "each call ends or is held", interval=0.5)
    for name, (action, method) in orders.items():
        paid = {"ok": [1], "aborted": [1], "failed_precondition": [0], None: [0, 1] if action == "once" else []}[results[name]]
        assert ledger[name] in paid, (name, action, results[name], client.provider.requests[name])
        assert ledger[f"refund {name}"] == (method == "Regret" and results[name] is not None), (name, results[name])
    print(collections.Counter(results.values()), collections.Counter(call["message"] for call in client.all_held()), flush=True)


def kills(cluster):
    print(f"--seed {arguments.seed}", flush=True)
    chance, folder = random.Random(arguments.seed), payout.create(cluster.workdir)
    cluster.start_network()
    provider = SlowProvider(cluster.network.hosts["client"])
    address, outside = payout.free_address(cluster.network.hosts["client"]), cluster.workdir / "outside.conf"
    outside.write_text(payout.sections(f"http://{address}"))
    cluster.start_rest(nodes=3, gateways=2, etcd=1, gateway_keys={"outside-file": outside}, node_keys=c.CALM)
    cluster.deploy(folder)
    worker = payout.start_worker(cluster, folder, address, provider)
    client, orders, ended = payout.Client(cluster.gateway_addresses[0], cluster.admin(0), provider), {}, []
    victims = [lambda: [worker], lambda: [worker], lambda: [chance.choice(cluster.gateways)], lambda: [cluster.nodes[cluster.leader()]],
               lambda: [worker, *cluster.nodes]] * arguments.rounds
    with concurrent.futures.ThreadPoolExecutor() as pool:
        clients = [pool.submit(pay, cluster, client, number, orders, ended) for number in range(CLIENTS)]
        try:
            for choose in chance.sample(victims, len(victims)):
                wait_until(lambda wanted=len(provider.ledger) + 15: len(provider.ledger) > wanted, 120, "payments continue")
                processes = choose()
                for process in processes:
                    process.kill()
                for process in processes:
                    process.start()
        finally:
            ended.append(True)
        for one in clients:
            one.result()
    for index in range(len(cluster.nodes)):
        cluster.wait_executed(index, 300)
    check_ledger(client, orders)
    cluster.wait_equal()


if __name__ == "__main__":
    typescript.download(c.absolute(c.BUILD))
    scenario.application(kills)
