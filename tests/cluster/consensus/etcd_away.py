"""etcd loses a member, goes away under load, and comes back; goes away and the leader is killed; maroonctl moves
leadership.

    etcd_away.py [--seconds 60] [--floor-us 0] [--return-seconds 2] [--gap-ms 500] [--least-share 0.5]

--seconds: how long etcd is away. --floor-us: of the election timeout; 0 is the default (cluster.CALM says why not here). The others
are limits for a machine of its own. --return-seconds: most until a transaction is answered after etcd's return, when the leader was
killed meanwhile. --gap-ms: the longest time without an answer when etcd loses a member, or all, or the leader its key. --least-share:
of the usual rate, without etcd. A lease is longer than any wait here, so nothing has waited for its end."""
import argparse
import json
import re
import subprocess
import time

from lib import cluster as c
from lib import scenario
from lib.process import wait_passes, wait_until

parser = argparse.ArgumentParser()
parser.add_argument("--seconds", type=int, default=3)
parser.add_argument("--floor-us", type=int, default=c.CALM["election-timeout-floor-us"])
parser.add_argument("--return-seconds", type=float)
parser.add_argument("--gap-ms", type=float)
parser.add_argument("--least-share", type=float)
arguments = parser.parse_args()
LEASE_S = 600


def check_limit(found, limit):
    assert limit is None or found <= limit, f"{found}, at most {limit} is allowed"


def published(cluster):
    return max(int(cluster.status(index)["publishedSeq"]) for index, node in enumerate(cluster.nodes) if node.alive())


def term(cluster):
    return {cluster.status(index)["term"] for index, node in enumerate(cluster.nodes) if node.alive()}


def check_epochs(cluster):
    """What is published is what the nodes have, at every node, and --follow tells new ones."""
    follower = subprocess.Popen([str(c.absolute(c.CTL)), "epochs", "--follow", "--json", "--count", "4", "--admin",
                                 cluster.admin((cluster.leader() + 1) % 3)], stdout=subprocess.PIPE, text=True)
    try:
        load = cluster.start_load(seconds=180, connections=4)
        lines, _ = follower.communicate(timeout=120)
        leader = cluster.leader()
        for index, metric in ((leader, "epoch_latency_seconds_count"), ((leader + 1) % 3, "leader_gap_seconds_count")):
            wait_until(lambda index=index, metric=metric: cluster.metric(index, f"maroon_{metric}") > 100, 60, f"{metric} counts")
        load.end()
    finally:
        follower.kill()
    seqs = [int(json.loads(line)["seq"]) for line in lines.splitlines()]
    assert len(seqs) >= 4 and seqs == sorted(set(seqs)), seqs
    wait_until(lambda: all(int(cluster.status(i)["publishedSeq"]) == cluster.status(i)["execSeq"] for i in range(3)), 60,
               "the last epoch is published")
    last, status = json.loads(cluster.ctl("epochs", "--json"))["epochs"][-1], cluster.status(0)
    assert last["resultHash"] == status["resultHash"] and last["hash"] == status["commitHash"], (last, status)
    assert cluster.metric(cluster.leader(), "maroon_publications_total") > 3


def one_member(cluster):
    before = term(cluster)
    load = cluster.start_load(seconds=600, connections=8, timeout=700)
    since = published(cluster)
    wait_until(lambda: published(cluster) > since, 60, "publications under load")
    cluster.etcd.members[0].kill()
    for _ in range(3):  # the first may have been on its way
        since = published(cluster)
        wait_until(lambda since=since: published(cluster) > since, 60, "publications go on at the other members")
    result = load.end()
    check_limit(result["longest_gap_ms"], arguments.gap_ms)  # it is 4,500 ms when all wait for the member
    assert term(cluster) == before and len(before) == 1, "no new term"
    cluster.etcd.members[0].start()
    cluster.etcd.wait_healthy()
    print(f"one member lost: longest gap {result['longest_gap_ms']} ms, same term", flush=True)


def all_away(cluster):
    before = term(cluster)
    here = cluster.load(seconds=1, connections=8)
    for member in cluster.etcd.members:
        member.kill()
    time.sleep(0.5)
    since = published(cluster)
    away = cluster.load(seconds=arguments.seconds, connections=8)
    assert away["ok"] > 0, "nothing waits for etcd"
    assert term(cluster) == before, "no term changes while etcd is away"
    assert published(cluster) <= since + 2, "nothing is published meanwhile"
    wait_until(lambda: any("does not answer" in alarm for alarm in cluster.status(0)["alarms"]), 60, "the alarm is shown")
    print(f"etcd away for {arguments.seconds} s: {here['per_second']:.0f}/s before, {away['per_second']:.0f}/s meanwhile, "
          f"p50 {here['p50_ms']} and {away['p50_ms']} ms", flush=True)
    for member in cluster.etcd.members:
        member.start()
    cluster.etcd.wait_healthy()
    wait_until(lambda: published(cluster) == cluster.status(0)["execSeq"], 60, "publications resume")
    again = cluster.load(seconds=1, connections=8)
    print(f"and {again['per_second']:.0f}/s after its return", flush=True)
    check_limit(away["longest_gap_ms"], arguments.gap_ms)
    if arguments.least_share:
        assert away["per_second"] >= arguments.least_share * min(here["per_second"], again["per_second"]), "the same rate"
    after = term(cluster)
    assert len(after) == 1 and cluster.metric_total("maroon_takeovers_total") <= cluster.takeovers + 1, (before, after)


def serves(cluster, address):
    """The member takes part in a quorum."""
    try:
        return cluster.etcd.get(address, "health-check", 3) is not None
    except OSError:
        return False


def away_and_leader_killed(cluster):
    leader = cluster.leader()
    before = max(term(cluster))
    for member in cluster.etcd.members:
        member.kill()
    cluster.nodes[leader].kill()
    time.sleep(2)
    roles = [cluster.status(i)["role"] for i in range(3) if i != leader]
    assert "leader" not in roles, f"nobody may lead: {roles}"
    started = time.monotonic()
    for member in cluster.etcd.members:
        member.start()
    wait_until(lambda: any(serves(cluster, address) for address in cluster.etcd.addresses), 60, "etcd serves", interval=0.01)
    came = time.monotonic()
    wait_until(lambda: cluster.bank("Total", {}, timeout=5).status == 200, 60, "service returns", interval=0.01)
    took = time.monotonic() - came
    print(f"etcd away and the leader killed: a transaction is answered {took * 1000:.0f} ms after etcd serves again "
          f"({(time.monotonic() - started) * 1000:.0f} ms after its members were started)", flush=True)
    check_limit(took, arguments.return_seconds)
    wait_until(lambda: max(term(cluster)) > before, 60, "it was committed in a new term")
    cluster.etcd.wait_healthy()
    cluster.nodes[leader].start()
    cluster.wait_node_ready(leader)


def hand_over(cluster):
    """Leadership moves at a command, which says where to. How long that takes: handover.py."""
    leader = cluster.leader()
    said = cluster.ctl("leader", "--handover")
    assert f"moved from node {leader} " in said and f"to node {cluster.leader()} " in said, said
    assert cluster.leader() != leader, "another leads"
    wait_passes(lambda: check_leader_shown(cluster), 60, "all nodes know who leads")


def check_leader_shown(cluster):
    shown = cluster.ctl("leader")
    assert re.search(rf"^leader: node {cluster.leader()}, term \d+$", shown, re.M), shown
    # NODE RING ROLE TERM KEY-REVISION ... TIMEOUT DELAY: the next behind the leader waits one timeout, each behind it a turn more.
    # The timeout includes the grace after pauses, but a turn does not, so only the floor bounds it.
    rows = [line.split() for line in shown.splitlines() if re.match(r"^\d ", line)]
    ring = {row[0]: int(row[1]) for row in rows}
    leads = [row[0] for row in rows if row[2] == "leader"][0]
    delays = {}
    for row in rows:
        distance, timeout_us, delays[row[0]] = (ring[row[0]] - ring[leads]) % 3 or 3, int(row[-2]), int(row[-1])
        assert delays[row[0]] >= timeout_us + (distance - 1) * arguments.floor_us, shown
        assert distance > 1 or delays[row[0]] <= c.CALM["election-timeout-max-us"], shown
    soonest = min((node for node in ring if node != leads), key=delays.get)
    assert f"next to try: node {soonest}, after {delays[soonest]} us" in shown, shown


def key_lost(cluster):
    """The key of a leader that leads is deleted: it takes it again, under a new term, by PREPARE."""
    leader, before = cluster.leader(), max(term(cluster))
    load = cluster.start_load(seconds=600, connections=4, timeout=700)
    cluster.etcd.delete("/maroon/test/leader")
    wait_until(lambda: min(term(cluster)) > before and int(cluster.status(leader)["leaderKey"]["revision"]) > before, 60,
               "the key is held again, under a new term", interval=0.05)
    result = load.end()
    assert cluster.leader() == leader, "by the same node"
    check_limit(result["longest_gap_ms"], arguments.gap_ms)
    wait_until(lambda: len({cluster.status(i)["leaderKey"]["revision"] for i in range(3)}) == 1, 60, "all have heard of it")


def away(cluster):
    cluster.start(nodes=3, gateways=1, node_keys={**c.CALM, "lease-ttl-s": LEASE_S, "election-timeout-floor-us": arguments.floor_us})
    cluster.metric_total = lambda name: sum(cluster.metric(i, name) for i in range(3))
    check_epochs(cluster)
    one_member(cluster)
    cluster.takeovers = cluster.metric_total("maroon_takeovers_total")
    all_away(cluster)
    hand_over(cluster)
    key_lost(cluster)
    away_and_leader_killed(cluster)
    cluster.wait_equal()
    wait_until(lambda: not any(cluster.status(i)["alarms"] for i in range(3)), 60, "no alarm is left")
    assert "EPOCHS/S" in cluster.ctl("top", "--count", "1")


if __name__ == "__main__":
    scenario.main(away, programs=(c.NODE, c.GATEWAY, c.CTL))
