"""A leader that cannot do its job hands over, a fault of all nodes moves nothing, and /readyz and the alarms say whether commits happen.

    unfit_leader.py disk|etcd|blip [--gap-ms 3000]

--gap-ms is a limit for a machine of its own: the longest time without an answer when the leader's disk hangs."""
import argparse
import signal

from lib import cluster as c
from lib import http, scenario
from lib.echo import echo
from lib.process import wait_until
from lib.rolling import PATIENT

parser = argparse.ArgumentParser()
parser.add_argument("fault", choices=("disk", "etcd", "blip"))
parser.add_argument("--gap-ms", type=float)
arguments = parser.parse_args()
NODES = range(3)


def not_ready(address):
    """The reason, or "" if it is ready."""
    answer = http.request(address, "/readyz")
    return "" if answer.status == 200 else answer.body.decode()


def alarm(cluster, index, prefix):
    return next((text for text in cluster.status(index)["alarms"] if text.startswith(prefix)), None)


def terms(cluster):
    return {cluster.status(index)["term"] for index in NODES}


def handovers(cluster):
    return sum(cluster.metric(index, "maroon_unfit_handovers_total") for index in NODES)


def deposit(cluster):
    http.call_until(lambda answer: answer.status == 200, cluster.gateway_addresses[0], c.BANK, "Deposit", {"account": 9, "amount": 1},
                    seconds=60)


def wait_handover(cluster, old, reason):
    wait_until(lambda: cluster.leader() != old, 60, "another node leads")
    wait_until(lambda: f"leader_unfit reason={reason} " in cluster.nodes[old].tail(1000), 60, "the reason is logged")
    assert cluster.metrics(old)[f'maroon_unfit_handovers_total{{reason="{reason}"}}'] >= 1


def wait_well(cluster):
    wait_until(lambda: not any(not_ready(address) for address in cluster.admin_addresses() + cluster.gateway_addresses),
               60, "all are ready")
    wait_until(lambda: not any(cluster.status(index)["alarms"] for index in NODES), 60, "no alarm is left")
    cluster.wait_equal()


def hang_file(cluster, index):
    return cluster.workdir / f"n{index}.hangs"


def leaders_disk_hangs(cluster):
    old = cluster.leader()
    load = cluster.start_load(seconds=600, connections=4, timeout=700)
    hang_file(cluster, old).touch()
    wait_handover(cluster, old, "disk")
    assert f"n{old}.data" in wait_until(lambda: alarm(cluster, old, "the journal is stalled"), 60, "the alarm names the disk")
    assert "the journal is stalled" in not_ready(cluster.admin(old))
    new = cluster.leader()
    wait_until(lambda: cluster.status(new)["commitSeq"] > cluster.status(old)["lastSeq"] + 100, 120, "the others outrun its full log")
    wait_until(lambda: not alarm(cluster, old, "commits have stopped") and not not_ready(cluster.admin(new)), 60,
               "no node reports that commits have stopped")
    gap_ms = load.end()["longest_gap_ms"]
    assert arguments.gap_ms is None or gap_ms <= arguments.gap_ms, gap_ms
    for _ in range(100):  # more than the queue in front of its journal holds
        echo(cluster, 0, 256 << 10)
    assert cluster.nodes[old].alive()
    hang_file(cluster, old).unlink()
    wait_well(cluster)


def all_disks_hang(cluster):
    before = terms(cluster), handovers(cluster)
    for index in NODES:
        hang_file(cluster, index).touch()
    load = cluster.start_load(count=10, connections=1, timeout=700)
    wait_until(lambda: "commits have stopped" in not_ready(cluster.gateway_addresses[0]), 60, "the gateway is not ready")
    for index in NODES:
        wait_until(lambda index=index: alarm(cluster, index, "commits have stopped"), 60, f"n{index} raises the alarm")
        assert not_ready(cluster.admin(index))
    for index in NODES:
        hang_file(cluster, index).unlink()
    load.wait()
    wait_well(cluster)
    assert (terms(cluster), handovers(cluster)) == before, "leadership has not moved"


def stop_while_disk_hangs(cluster):
    """The leader gives up its role at once, and exits when its last write has finished."""
    old = cluster.leader()
    hang_file(cluster, old).touch()
    deposit(cluster)
    cluster.nodes[old].signal(signal.SIGTERM)
    wait_until(lambda: any(cluster.status(index)["role"] == "leader" for index in NODES if index != old), 60, "another node leads")
    deposit(cluster)
    hang_file(cluster, old).unlink()
    assert cluster.nodes[old].popen.wait(60) == 0


def disk(cluster):
    plain = cluster._environment
    cluster._environment = lambda name: {**plain(name), "LD_PRELOAD": str(c.BUILD / "tests/cluster/cluster-hung-disk.so"),
                                         "DISK_HANGS_FILE": str(cluster.workdir / f"{name}.hangs")}
    cluster.start(etcd=1, node_keys={**c.CALM, "durability": "disk"})
    leaders_disk_hangs(cluster)
    all_disks_hang(cluster)
    stop_while_disk_hangs(cluster)


def etcd(cluster):
    cluster.start(etcd=1, node_keys=PATIENT)
    old = cluster.leader()
    cluster.network.cut(f"n{old}", "e0")
    cluster.gateways[0].kill()
    cluster.gateways[0].start()
    wait_handover(cluster, old, "etcd")
    deposit(cluster)
    cluster.network.heal()
    wait_well(cluster)


def blip(cluster):
    """Without etcd, the nodes lose each other for so long that the leader steps down."""
    cluster.start(etcd=1, node_keys=c.CALM)
    leader, before = cluster.leader(), terms(cluster)
    cluster.etcd.members[0].kill()
    for index in NODES:
        cluster.network.isolate(f"n{index}", "udp")
    for index in NODES:
        wait_until(lambda index=index: alarm(cluster, index, "commits have stopped"), 60, f"n{index} raises the alarm")
        assert not_ready(cluster.admin(index))
        assert "continue" not in wait_until(lambda index=index: alarm(cluster, index, "etcd does not answer"), 60, "etcd is missed")
    assert not_ready(cluster.gateway_addresses[0])
    cluster.network.heal()
    deposit(cluster)
    assert (cluster.leader(), terms(cluster), handovers(cluster)) == (leader, before, 0), "the leader has resumed its term"
    wait_until(lambda: not any(not_ready(cluster.admin(index)) or alarm(cluster, index, "commits have stopped") for index in NODES), 60,
               "all nodes are ready")
    cluster.etcd.members[0].start()
    wait_well(cluster)
    deposit(cluster)


if __name__ == "__main__":
    scenario.main({"disk": disk, "etcd": etcd, "blip": blip}[arguments.fault])
