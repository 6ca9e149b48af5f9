"""A node and a gateway are paused while the others commit, and can reach only each other when they resume. Old frames wait in their
sockets. No read may come from the old state, whether the node was a follower or the leader."""
import itertools
import json
import time

from lib import cluster as c
from lib import http, lockers, scenario
from lib.process import wait_until

STALE_S = 1.5  # more than the documented second
READERS = 12
NUMBERS = itertools.count(1)


def ask(connection, site):
    connection.request("POST", "/lockers.v1.Lockers/List", json.dumps({"site": site}), {"content-type": "application/json"})
    return connection


def pause(cluster, victim):
    number = next(NUMBERS)
    site = f"site {number}"
    readers = [http.connect(cluster.gateway_addresses[1], 120) for _ in range(READERS)]
    before = cluster.metric(victim, "maroon_reads_answered_total")

    def victim_answers():
        for reader in readers:
            ask(reader, site).getresponse().read()
        return cluster.metric(victim, "maroon_reads_answered_total") > before
    wait_until(victim_answers, 60, f"n{victim} answers reads")
    paused = (cluster.nodes[victim], cluster.gateways[1])
    for process in paused:
        process.pause()
    time.sleep(0.6)  # heartbeats and PINGs queue up
    for other in {0, 1, 2} - {victim}:
        cluster.network.cut(f"n{other}", f"n{victim}")
        cluster.network.cut(f"n{other}", "g1")
    added = lockers.call(cluster, "Add", {"id": number, "code": site, "site": site}, **{"idempotency-key": site})
    assert added.status == 200, added
    time.sleep(STALE_S)
    for reader in readers:
        ask(reader, site)
    for process in paused:
        process.resume()
        time.sleep(0.05)
    time.sleep(0.5)
    cluster.network.heal()
    for reader in readers:
        answer = reader.getresponse()
        body = json.load(answer)
        assert answer.status != 200 or len(body["lockers"]) == 1, f"a stale read from n{victim}: {body}"
    cluster.wait_equal()


def paused_reads(cluster):
    cluster.start(gateways=2, etcd=1, node_keys=c.CALM)
    cluster.ctl("app", "deploy", lockers.SAMPLE / "lockers.wasm", "--yes")
    pause(cluster, (cluster.leader() + 1) % 3)
    pause(cluster, cluster.leader())


if __name__ == "__main__":
    scenario.main(paused_reads, programs=(c.NODE, c.GATEWAY, c.CTL))
