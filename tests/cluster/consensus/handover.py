"""Planned hand-overs under load: another node leads, and none waited for the leader's silence. Told is how long nothing is committed,
and what clients notice.

    handover.py [--count 3] [--most-ms 10] [--durability memory|disk] [--connections 4]

Nodes:   maroon_takeover_gap_seconds of each new leader: from the last frame of the one before, taken before the key was won,
         to its own first commit. One sample a hand-over.
Clients: the longest time without an answer in the window that begins with the command; and in as many windows of equal
         length without a hand-over, which is what the machine does by itself. The load generator's clock (CLOCK_MONOTONIC)
         is every process's.

--most-ms: limit of every hand-over, for a machine of its own (target F2: 10). On disks two writes lie in its way one after the other, the promises and the first
epoch's, each stable at a quorum: a hand-over may take twice as much longer as the longest sync that any node
certainly saw in it (maroon_log_sync_seconds, by the lower bound of its bucket), and not a ms more."""
import argparse
import statistics
import time

from lib import cluster as c
from lib import http, scenario
from lib.process import wait_until

parser = argparse.ArgumentParser()
parser.add_argument("--count", type=int, default=3)
parser.add_argument("--most-ms", type=float)
parser.add_argument("--durability", default="memory")
parser.add_argument("--connections", type=int, default=4)
arguments = parser.parse_args()
PATIENT = {"election-timeout-floor-us": 3000000, "election-timeout-max-us": 6000000}  # a pause is no silence
WINDOW_S = 0.05
LEAST_US = 500


def gap_samples(cluster, index):
    return cluster.metric(index, "maroon_takeover_gap_seconds_count"), cluster.metric(index, "maroon_takeover_gap_seconds_sum")


def syncs(cluster):
    """How many of the nodes' syncs took at most so many ms."""
    counts = {}
    prefix = 'maroon_log_sync_seconds_bucket{le="'
    for index in range(3):
        for name, count in cluster.metrics(index).items():
            if name.startswith(prefix) and "Inf" not in name:
                bound_ms = float(name[len(prefix):-2]) * 1e3
                counts[bound_ms] = counts.get(bound_ms, 0) + count
    return counts


def longest_sync_ms(before, after):
    """The lower bound of its bucket: bounds are powers of two."""
    new = {bound: after[bound] - before.get(bound, 0) for bound in sorted(after)}
    total = max(new.values(), default=0)
    return min(bound for bound, count in new.items() if count == total) / 2 if total else 0


def hand_over(cluster):
    """Asks the leader. Returns when that was, the new leader's gap in ms, and the longest sync meanwhile."""
    def taken():
        after = [gap_samples(cluster, index) for index in range(3)]
        new = [(now[0] - then[0], now[1] - then[1]) for then, now in zip(before, after)]
        return new if sum(count for count, _ in new) else None
    leader = cluster.leader()
    before = [gap_samples(cluster, index) for index in range(3)]
    synced = syncs(cluster)
    time.sleep(WINDOW_S)
    began = time.monotonic()
    assert http.request(cluster.admin(leader), "/v1/handover", "POST").status == 202
    time.sleep(WINDOW_S)
    wait_until(lambda: cluster.leader() != leader, 60, f"another leads than node {leader}", interval=0.05)
    new = wait_until(taken, 60, "the new leader says how long it took")
    assert sum(count for count, _ in new) == 1, f"one take-over: {before} {new}"
    noted = cluster.status(cluster.leader())["takeover"]
    assert noted["aloneUs"] == "0", f"the others were not asked whether they hear a leader: {noted}"
    return began, sum(seconds for _, seconds in new) * 1000, longest_sync_ms(synced, syncs(cluster))


def longest_ms(gaps, since):
    return max((ms for at, ms in gaps if at + ms / 1000 > since and at < since + WINDOW_S), default=LEAST_US / 1000)


def show(name, samples):
    print(f"{name}: p50 {statistics.median(samples):.2f} ms, max {max(samples):.2f} ms of {len(samples)}: "
          f"{' '.join(f'{ms:.2f}' for ms in samples)}", flush=True)


def hand_overs(cluster):
    load = cluster.start_load(seconds=3600, connections=arguments.connections, gaps_us=LEAST_US, first_account=100000)
    time.sleep(0.5)
    moments, still, commits, disks = [], [], [], []
    for _ in range(arguments.count):
        time.sleep(0.2)
        still.append(time.monotonic())
        time.sleep(WINDOW_S + 0.2)
        began, gap, sync_ms = hand_over(cluster)
        moments.append(began)
        commits.append(gap)
        disks.append(sync_ms)
    gaps = load.end()["gaps"]
    clients = [longest_ms(gaps, at) for at in moments]
    without = [longest_ms(gaps, at) for at in still]
    show("nothing committed", commits)
    if any(disks):
        show("longest sync, at least", disks)
    show("clients, with a hand-over", clients)
    show("clients, without", without)
    if arguments.most_ms:
        assert statistics.median(commits) <= arguments.most_ms, commits
        assert all(ms <= arguments.most_ms + 2 * sync_ms for ms, sync_ms in zip(commits, disks)), (commits, disks)
        assert statistics.median(clients) <= arguments.most_ms, f"clients notice: {clients}"


def scene(cluster):
    cluster.start(nodes=3, gateways=1, node_keys={"durability": arguments.durability, **PATIENT})
    cluster.load(seconds=1, connections=arguments.connections)
    hand_overs(cluster)
    cluster.wait_equal()


if __name__ == "__main__":
    scenario.main(scene, programs=(c.NODE, c.GATEWAY))
