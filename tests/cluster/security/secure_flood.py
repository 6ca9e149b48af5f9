"""10,000 ClientHellos per second arrive at the three ports of the leader, from hosts in the test's own network. Half of the senders return
cookies, which keeps the TLS thread busy, and half do not. No call fails, no election happens, and a new gateway still joins.
The flood lasts until every port has served every sender and the followers have received a fixed number of frames.
Commit latency is printed, not asserted.

    secure_flood.py [--seconds N] [--senders N] [--all-nodes]"""
import argparse
import json
import select
import subprocess
import time

from lib import cluster as c
from lib import rolling, scenario
from lib.process import wait_until

SENDER = c.BUILD / "tests/cluster/cluster-hello-sender"
PER_SECOND = 10000  # at each target
LOG_LINES_PER_SECOND_MAX = 20
LEADER_FRAMES = 1000


def measure(cluster, first_account):
    """Latency of transfers with one in flight."""
    result = cluster.load(count=0, seconds=1, connections=1, first_account=first_account)
    assert result["pushed_back"] == 0, result
    return f"p50 {result['p50_ms']} ms, p99 {result['p99_ms']} ms, max {result['max_ms']} ms"


def start_senders(cluster, count, targets):
    """Returns (whether it returns cookies, process) for each. They end with the network, if not before."""
    senders = []
    for number in range(count):
        returns = number % 2 == 0
        for target in targets:
            command = ["ip", "netns", "exec", cluster.network.namespace(f"x{number}"), SENDER, cluster.node_addresses[target], c.PORT,
                       PER_SECOND / count, "return" if returns else "ignore"]
            senders.append((returns, subprocess.Popen(list(map(str, command)), stdin=subprocess.PIPE, stdout=subprocess.PIPE)))
    return senders


def wait_for_leader_frames(cluster, leader):
    """A flood that silenced the leader could otherwise end before the long election timeout."""
    def frames():
        return [cluster.metric(index, "maroon_leader_gap_seconds_count") for index in range(3) if index != leader]
    before = frames()
    wait_until(lambda: all(now - then >= LEADER_FRAMES for then, now in zip(before, frames())), 60, "both followers hear the leader", 0.2)


def stop_senders(senders):
    for _, sender in senders:
        assert select.select([sender.stdout], [], [], 60)[0] and sender.stdout.readline() == b"served\n", f"a port starves {sender.args}"
    results = [(returns, json.loads(sender.communicate(timeout=60)[0])) for returns, sender in senders]
    for returns, result in results:
        assert result["cookies"] > 0, result
        assert (result["flights"] > 0) == returns, f"only a sender that returns cookies gets a TLS flight: {returns}, {result}"
    seconds = max(result["seconds"] for _, result in results)
    keys = ("sent", "with_cookie", "cookies", "flights")
    print("per second:", {key: round(sum(result[key] for _, result in results) / seconds) for key in keys})
    return seconds


def flood(cluster, arguments):
    cluster.secure = True
    cluster.start(etcd=1, node_keys=rolling.PATIENT)
    for number in range(arguments.senders):
        cluster.network.add_host(f"x{number}", 100 + number)
    leader = cluster.leader()
    term = cluster.status(leader)["term"]
    clients = rolling.Clients(cluster)
    clients.start(0)
    quiet = measure(cluster, 1000)
    lines = rolling.logged(cluster.nodes[leader])

    senders = start_senders(cluster, arguments.senders, range(3) if arguments.all_nodes else [leader])
    end = time.monotonic() + arguments.seconds
    wait_until(lambda: rolling.logged(cluster.nodes[leader], cluster.network.hosts["x0"]), 60, "the leader logs a failed handshake")
    flooded = measure(cluster, 2000)
    cluster.add_gateway(keys={"identity-file": cluster.identities.issue("late", "gateway")})
    wait_until(lambda: b'"late"' in c.http.request(cluster.admin(leader), "/v1/security").body, 60, "the leader has a channel to it", 0.2)
    clients.start(1)
    wait_for_leader_frames(cluster, leader)
    c.sleep_until(end)
    seconds = stop_senders(senders)

    clients.finish()
    assert [cluster.status(index)["term"] for index in range(3)] == [term] * 3, "there was an election"
    lines = rolling.logged(cluster.nodes[leader]) - lines
    assert lines <= 50 + LOG_LINES_PER_SECOND_MAX * seconds, f"{lines} log lines in {seconds} s"
    print(f"without the senders: {quiet}\nwith them: {flooded}; {lines} log lines in {seconds:.0f} s")


if __name__ == "__main__":
    parser = argparse.ArgumentParser()
    parser.add_argument("--seconds", type=float, default=3)
    parser.add_argument("--senders", type=int, default=4)
    parser.add_argument("--all-nodes", action="store_true", help="each node gets the full rate, not only the leader")
    chosen = parser.parse_args()
    scenario.main(lambda cluster: flood(cluster, chosen), programs=(c.NODE, c.GATEWAY, c.CTL, c.LOAD, SENDER))
