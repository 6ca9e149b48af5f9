"""Opens and upgrades the data that released builds stored, in tests/released.

    cluster.start_network()
    samples.start(cluster, SAMPLES / "ec82abc2/cluster.tar.xz")   # or samples.restore(cluster, *flags)
    samples.upgrade(cluster)                                      # kills a node during each step
    cluster.add_gateway()

SEED in the environment repeats the choice of the killed nodes and of the delays. It cannot fix how the processes are scheduled."""
import hashlib
import json
import os
import random
import shutil
import tarfile
import time

from . import cluster as c
from . import apps, http, maroonctl, wall_clock
from .process import wait_until

SAMPLES = c.ROOT / "tests/released"
KEYS = {**c.CALM, "cluster": "main", "durability": "disk", "segment-bytes": 1 << 20, "snapshot-bytes": 1 << 20}
ANY_AGE = "retry-for-s = 1000000000\n"  # for an outside-file: the stored requests are as old as the sample
PATIENCE_S = 300
YEAR_S = 366 * 86400


def digest(value):
    """As the files expected.json record long results."""
    return hashlib.sha256(json.dumps(value, sort_keys=True).encode()).hexdigest()[:16]


def unpack(sample, to):
    with tarfile.open(sample) as archive:
        archive.extractall(to)


def expected(cluster):
    """Returns the results that the release gave, for an unpacked archive that has them."""
    return json.loads((cluster.workdir / "expected.json").read_text())


def unpack_cluster(cluster, archive):
    """Puts the directories in the archive's folder `cluster` where etcd, the nodes and a Reader look for them."""
    unpack(archive, cluster.workdir)
    for directory in list((cluster.workdir / "cluster").iterdir()):
        directory.rename(cluster.workdir / f"{directory.name.replace('etcd', 'e0')}.data")


def share_code(cluster):
    for index in range(3):
        apps.share_code(cluster.workdir / f"n{index}.data")


def start(cluster, archive, node_keys=None, lost=None, later_s=0):
    """Starts etcd and three nodes on a sample's directories. Below level 11, they become ready only after upgrade().
    The node `lost` starts with an empty directory. The wall clocks of nodes and gateways are `later_s` ahead of this machine's."""
    unpack_cluster(cluster, archive)
    if lost is not None:
        shutil.rmtree(cluster.workdir / f"n{lost}.data")
    if later_s:
        wall_clock.shift_clocks(cluster)
        wall_clock.set_clocks(cluster, later_s)
    share_code(cluster)
    cluster.start_nodes(etcd=1, node_keys={**KEYS, **(node_keys or {})})


def unpack_store(cluster, archive, encrypted=False):
    """Returns maroonctl's flags for a sample's object store."""
    unpack(archive, cluster.workdir)
    key_file = cluster.workdir / "dump-key"
    key_file.write_text(hashlib.sha256(b"sample-" * 6).hexdigest())
    return ("--store-url", f"dir:{cluster.workdir}/dumps", *(("--dump-key-file", key_file) if encrypted else ()))


def restore(cluster, *flags):
    """Like start(), for a cluster that `maroonctl restore` creates with these flags."""
    def run():
        maroonctl.run("restore", *flags, "--cluster", "main", "--segment-bytes", "1M", "--etcd-endpoints", cluster.etcd.endpoints,
                      *(cluster.workdir / f"n{index}.data" for index in range(3)))
        share_code(cluster)
    cluster.start_nodes(etcd=1, node_keys=KEYS, before_nodes=run)


def settle(nodes, admins):
    """Waits until all nodes have executed the leader's log, and the leader knows the clocks. Returns the leader's index and status."""
    targets = {}

    def settled():
        statuses = [http.request(admin, "/v1/status").json() for admin in admins]
        (index, leader), = ((index, status) for index, status in enumerate(statuses) if status["role"] == "leader")
        target = targets.setdefault(leader["term"], max(int(leader["lastSeq"]), int(leader["executingSeq"])))
        if not (leader["level"] and leader["clock"] and all(
                (status["term"], status["level"]) == (leader["term"], leader["level"]) and int(status["execSeq"]) >= target
                and not status["notUpgradable"] for status in statuses)):
            raise ValueError([[status[name] for name in ("role", "term", "level", "execSeq", "notUpgradable")] for status in statuses])
        return index, leader
    return wait_until(settled, PATIENCE_S, "the nodes have executed the leader's log", alive=nodes)


def upgrade_nodes(nodes, admins, kills=True):
    """Raises the level to the newest, confirms a jump of time that waits, and waits until the nodes are ready. `nodes` are processes, and
    `admins` their addresses. Returns the output of `maroonctl upgrade`.

    With `kills`, each step is requested alone, and the leader or a follower, in turn, is killed while it runs. A step that is lost
    with its node is requested again. `maroonctl upgrade` would take the next step before the test could see the last one."""
    seed = int(os.environ.get("SEED") or random.randrange(1 << 32))
    choices = random.Random(seed)
    kills_leader = choices.random() < 0.5
    while kills:
        leader, status = settle(nodes, admins)
        if status["level"] == c.LEVEL:
            break
        http.request(admins[leader], "/v1/upgrade", "POST").expect(200, 202)
        victim = leader if kills_leader else choices.choice([index for index in range(len(nodes)) if index != leader] or [leader])
        delay = 0.0005 * 200 ** choices.random()  # before the fence in etcd, during the step's epoch, or during what follows it
        time.sleep(delay)
        nodes[victim].kill()
        print(f"SEED={seed}: killed {nodes[victim].name} ({'leader' if victim == leader else 'follower'}) "
              f"{delay * 1000:.1f} ms into the step from level {status['level']}", flush=True)
        nodes[victim].start()
        kills_leader = not kills_leader

    settle(nodes, admins)
    output = maroonctl.output("upgrade", admin=admins)
    assert f"at level {c.LEVEL}" in output, output
    if settle(nodes, admins)[1]["clock"]["jumpWaits"]:
        maroonctl.run("clock", "confirm", "--yes", admin=admins)
    for node, admin in zip(nodes, admins):
        c.wait_executed(node, admin, admins, PATIENCE_S)
    return output


def upgrade(cluster, kills=True):
    return upgrade_nodes(cluster.nodes, cluster.admin_addresses(), kills)


def check(address, expected):
    """Checks the balances and the retry of a sample of 0744753."""
    def bank(method, message, **options):
        return http.call(address, c.BANK, method, message, **options).expect(200).json()

    found = {account: bank("Balance", {"account": account})["balance"] for account in expected["balances"]}
    assert found == expected["balances"], {account: (found[account], balance) for account, balance in expected["balances"].items()
                                           if found[account] != balance}
    repeat = expected["repeat"]
    assert bank("Deposit", repeat["request"], headers={"idempotency-key": repeat["key"]}) == repeat["answer"]
    assert bank("Total", {})["total"] == expected["total"], "the repeat changed nothing"
