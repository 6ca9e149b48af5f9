"""A node at rest, default config: every thread sleeps, of a single node (no privileges, kernel sockets), of the members of three
(af_packet), and of their gateways; and memory stays small. What CPU they take is told beside target M1.

    idle.py [--seconds 3] [--limits]        --limits: the target is asserted, for a machine of its own"""
import argparse
import time

from lib import local
from lib import cluster as c
from lib import rest, scenario

parser = argparse.ArgumentParser()
parser.add_argument("--seconds", type=float, default=3)
parser.add_argument("--limits", action="store_true")
arguments = parser.parse_args()
SETTLE_S = 1
RSS_MAX_MIB = 200


def measure(processes, target):
    time.sleep(SETTLE_S)
    shares = rest.check([process.pid for process in processes], arguments.seconds)
    for process, (share, sleeps) in zip(processes, shares):
        rss = rest.rss_mib(process.pid)
        print(f"{process.name:8} {share * 100:5.1f} % of a core (target {target} %), {sleeps:6.0f} sleeps/s, RSS {rss:6.1f} MiB "
              f"(target {RSS_MAX_MIB})", flush=True)
        assert not arguments.limits or share * 100 <= target, f"{process.name}: {share * 100:.1f} % of a core at rest"
        assert rss <= RSS_MAX_MIB, f"{process.name}: {rss:.0f} MiB"


def single(cluster):
    local.start(cluster)
    measure(cluster.others, 1)
    cluster.others[1].stop()
    print("without its gateway:", flush=True)
    measure(cluster.others[:1], 1)


def three(cluster):
    cluster.start(nodes=3, gateways=1)
    print(f"leader: n{cluster.leader()}", flush=True)
    measure(cluster.nodes + cluster.gateways, 4)


if __name__ == "__main__":
    scenario.main(single, programs=(c.NODE, c.GATEWAY), root=False)
    scenario.main(three, programs=(c.NODE, c.GATEWAY))
