"""Disaster recovery with security on. The voters and their etcd are lost, and a second site is restored from its non-voter: from the
running node, and from its data directory. Then the last of these clusters is restored from a dump that ends in a joint membership."""
import hashlib
import json
import shutil

from lib import cluster as c
from lib import http, maroonctl, members, scenario
from lib.etcd import Etcd
from lib.process import wait_until

KEYS = {**c.CALM, "durability": "disk", "segment-bytes": 1 << 20}
PATIENT = ("--wait-s", 180)
ACCOUNTS = range(900, 910)


def ctl(*words, status=0):
    done = maroonctl.run(*words, status=status)
    return done.stderr if status else done.stdout


def data_dir(cluster, index):
    return cluster.workdir / f"n{index}.data"


def restore(cluster, count, *words, status=0):
    """Creates the cluster "test" again, in the data directories of the first `count` nodes."""
    directories = [data_dir(cluster, index) for index in range(count)]
    for directory in directories:
        shutil.rmtree(directory, ignore_errors=True)
    said = ctl("restore", *directories, "--etcd-endpoints", cluster.etcd.endpoints, "--cluster", "test", "--segment-bytes", "1M", "--json",
               *words, status=status)
    assert not status or not any(directory.exists() for directory in directories)
    return said if status else json.loads(said)


def start(cluster, count, keys=None):
    nodes = ",".join(f"/ip4/{address}/udp/{c.PORT}" for address in cluster.node_addresses[:count])
    for index in range(count):
        cluster.nodes[index] = cluster._node(index, {**KEYS, "nodes": nodes, **(keys or {})}).start()
    for index in range(count):
        cluster.wait_node_ready(index, 120)
    gateway = cluster.gateways[0].start()
    wait_until(lambda: http.request(cluster.gateway_addresses[0], "/readyz", timeout=2).status == 200, 120, "the gateway is ready",
               alive=[gateway])
    assert members.view(cluster)["generation"] == "0" and members.roles(cluster) == dict.fromkeys(range(count), "voter")


def kill(cluster, indexes):
    for process in cluster.gateways + [cluster.nodes[index] for index in indexes]:
        process.kill()


def wait_for_no_leader(cluster):
    wait_until(lambda: not cluster.etcd.get(cluster.etcd.addresses[0], "/maroon/test/leader").get("kvs"), 120, "the leader's lease expires")


def deposit(cluster, amount):
    for account in ACCOUNTS:
        answer = cluster.bank("Deposit", {"account": account, "amount": amount + account}, timeout=120)
        assert answer.status == 200, answer


def rows(cluster):
    return cluster.total(), [int(cluster.bank("Balance", {"account": account}, timeout=120).json()["balance"]) for account in ACCOUNTS]


def fingerprint(directory):
    return {path: hashlib.sha256(path.read_bytes()).digest() for path in directory.rglob("*") if path.is_file()}


def lose_the_first_site(cluster):
    """Leaves only node 4. Returns the rows, and its last epoch."""
    cluster.start(nodes=3, gateways=1, etcd=1, node_keys=KEYS)
    admin = ("--admin", cluster.admin(0))
    cluster.load(count=500, connections=2)
    ctl("member", "add", 4, *admin, *PATIENT)
    members.joiner(cluster, 4, {**KEYS, "zone": "second"}).start()
    cluster.wait_node_ready(4, 120)
    assert "4 of 4 nodes have confirmed" in ctl("cert", "revoke", "stolen", *admin)
    report = ctl("security", "--admin", ",".join(cluster.admin(index) for index in range(3)))
    assert cluster.admin(4) in report and "was not asked" not in report and "node 3" not in report, report
    deposit(cluster, 100)
    before = rows(cluster)
    seq, _ = cluster.wait_equal(120, [0, 1, 2, 4])
    kill(cluster, range(3))
    cluster.etcd.stop()
    cluster.etcd = Etcd(cluster.network, cluster.workdir, 1, first_number=30, prefix="f")
    cluster.etcd.start()
    return before, seq


def check_restored(cluster, count, before, keys=None):
    start(cluster, count, keys)
    assert rows(cluster) == before
    assert ctl("cert", "revoked", "--admin", cluster.admin(0)) == "stolen\n"
    deposit(cluster, 1)
    assert rows(cluster)[1] == [balance + 1 + account for account, balance in zip(ACCOUNTS, before[1])]
    cluster.wait_equal(120, range(count))


def check_from_node(cluster, before, seq):
    source = ("--from-node", cluster.admin(4))
    assert "its node is running" in restore(cluster, 3, "--from-dir", data_dir(cluster, 4), "--yes", status=1)
    assert "only one of" in restore(cluster, 3, *source, "--from-dir", data_dir(cluster, 4), status=2)
    viewer = cluster.identities.issue("viewer", "read")
    assert "access was refused" in restore(cluster, 3, *source, "--yes", "--identity-file", viewer, status=1)
    wait_until(lambda: cluster.status(4)["leader"] is None, 60, "the non-voter reports no leader")
    unconfirmed = restore(cluster, 3, *source, status=1)
    assert "not stopped" in unconfirmed and "--yes" in unconfirmed and "reports a leader" not in unconfirmed, unconfirmed
    assert 0 <= unconfirmed.find("lost: every epoch after") < unconfirmed.find("another node's data directory"), unconfirmed
    done = restore(cluster, 3, *source, "--yes")
    assert int(done["epoch"]) >= seq, (done, seq)
    check_restored(cluster, 3, before)  # node 4 still runs, and must not disturb it
    kill(cluster, [0, 1, 2, 4])
    return done


def check_from_directory(cluster, before, from_node, store):
    source = data_dir(cluster, 4)
    files = fingerprint(source)
    wait_for_no_leader(cluster)
    assert "--replace" in restore(cluster, 1, "--from-dir", source, "--yes", status=1)
    assert "has no journal" in restore(cluster, 1, "--from-dir", store, "--yes", "--replace", status=1)
    done = restore(cluster, 1, "--from-dir", source, "--yes", "--replace")
    assert int(done["epoch"]) >= int(from_node["epoch"]), (done, from_node)
    assert done["epoch"] != from_node["epoch"] or done["stateHash"] == from_node["stateHash"], (done, from_node)
    assert fingerprint(source) == files
    check_restored(cluster, 1, before, {"store-url": f"dir:{store}", "dump-interval-s": 0})


def check_joint_dump(cluster, store):
    """Also replays a journal on top of a snapshot, which a restored node always has."""
    admin, in_store = ("--admin", cluster.admin(0)), ("--store-url", f"dir:{store}")
    ctl("dump", "now", *admin)
    first = cluster.status(0)["execSeq"]
    before = rows(cluster)
    shutil.rmtree(data_dir(cluster, 2))
    members.joiner(cluster, 2, KEYS).start()
    ctl("member", "add", 2, *admin, *PATIENT)
    ctl("member", "promote", 2, *admin, *PATIENT)
    deposit(cluster, 7)
    after = rows(cluster)
    ctl("dump", "now", *admin)
    kill(cluster, [0, 2])

    epochs = json.loads(ctl("dump", "cat", "--from", first + 1, "--json", *in_store))["epochs"]
    records = [(epoch["seq"], control) for epoch in epochs for control in epoch["controls"] if control["kind"] == "members"]
    assert [(record["voters"], record["nextVoters"]) for _, record in records] == [([0], []), ([0], [0, 2]), ([0, 2], [])], records
    joint = records[1][0]
    assert "voters: node 0; quorum: 1; next voters: nodes 0, 2; next quorum: 2" in ctl("dump", "cat", "--epoch", joint, *in_store)

    wait_for_no_leader(cluster)
    source = data_dir(cluster, 0).rename(cluster.workdir / "old.data")
    assert restore(cluster, 3, "--to-epoch", joint, "--replace", *in_store)["epoch"] == joint
    assert not cluster.etcd.get(cluster.etcd.addresses[0], "/maroon/test/members").get("kvs")
    check_restored(cluster, 3, before)
    ctl("member", "demote", 2, *admin, *PATIENT)
    assert members.roles(cluster) == {0: "voter", 1: "voter", 2: "non-voter"}
    kill(cluster, range(3))

    wait_for_no_leader(cluster)
    restore(cluster, 1, "--from-dir", source, "--yes", "--replace")
    check_restored(cluster, 1, after)


def run(cluster):
    cluster.secure = True
    store = cluster.workdir / "store"
    store.mkdir()
    before, seq = lose_the_first_site(cluster)
    from_node = check_from_node(cluster, before, seq)
    check_from_directory(cluster, before, from_node, store)
    check_joint_dump(cluster, store)


if __name__ == "__main__":
    scenario.main(run, programs=(c.NODE, c.GATEWAY, c.CTL, c.LOAD))
