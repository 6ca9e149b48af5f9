"""Several receive queues for gateways, each on a thread of its own beside those of the four stages: the interface spreads the
gateways, every one is served, and the metrics say which queue and which stage has the work. And one node whose four stages spin on
cores of their own, or take turns on as many as there are."""
import itertools
import os

from lib import scenario
from lib.process import wait_until

QUEUES = 3
MOST_GATEWAYS = 12  # all on one queue: once in 3^11 times
STAGES = ("ingress", "gossip", "fetch", "execute")
THREADS = {f"lcore-{stage}": number for number, stage in enumerate(STAGES)}


def by_label(cluster, name, label, values):
    metrics = cluster.metrics(0)
    return {value: metrics[f'{name}{{{label}="{value}"}}'] for value in values}


def queues_used(cluster):
    """By gateways: a few packets come from whoever asks who is there."""
    return sum(count > 50 for count in by_label(cluster, "maroon_queue_rx_packets_total", "queue", range(QUEUES)).values())


def deposit(cluster, gateway):
    for _ in range(60):
        assert cluster.bank("Deposit", {"account": str(gateway), "amount": "1"}, gateway=gateway, timeout=60).status == 200


def all_stages_worked(cluster):
    busy = by_label(cluster, "maroon_stage_busy_seconds_total", "stage", STAGES)
    return all(seconds > 0 for seconds in busy.values())


def own_cores(cluster):
    cpus = itertools.islice(itertools.cycle(sorted(os.sched_getaffinity(0))), len(STAGES))
    cluster.start(nodes=1, gateways=1, etcd=1, node_keys={**THREADS, "poll": "busy", "cpus": ",".join(map(str, cpus))})
    deposit(cluster, 0)
    assert cluster.total() == 60
    ratios = by_label(cluster, "maroon_lcore_busy_ratio", "lcore", range(len(STAGES)))
    assert all(0 <= ratio <= 1 for ratio in ratios.values()), ratios
    assert by_label(cluster, "maroon_stage_busy_seconds_total", "stage", ("execute",))["execute"] > 0


def receive_queues(cluster):
    cluster.start(nodes=3, gateways=1, etcd=1, node_keys={**THREADS, "ingress-queues": QUEUES})
    gateways = 1
    deposit(cluster, 0)
    while queues_used(cluster) < 2:
        assert gateways < MOST_GATEWAYS, by_label(cluster, "maroon_queue_rx_packets_total", "queue", range(QUEUES))
        cluster.add_gateway(keys={"fabric": "udp"})
        deposit(cluster, gateways)
        gateways += 1
    for gateway in range(gateways):  # those that were there before still are
        deposit(cluster, gateway)
    assert cluster.total() == 120 * gateways
    cluster.wait_equal()
    wait_until(lambda: all_stages_worked(cluster), 60, "each stage had work, and says so")


if __name__ == "__main__":
    scenario.main(receive_queues)
    scenario.main(own_cores)
