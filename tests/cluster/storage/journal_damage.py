"""Damaged disks, through real nodes. The cluster repairs itself while a good copy exists, and says so. Otherwise it stops and names
what is missing, until the copy returns or an operator accepts the loss."""
import json
import re
import secrets
import shutil

from lib import cluster as c
from lib import damage, maroonctl, scenario
from lib.process import wait_until

KEYS = {"segment-bytes": 1 << 18}
NODES = range(3)


class Bank:
    """A cluster, and the sum of its acknowledged deposits."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.total = 0
        self.loads = 0
        self.deposit_seq = 0  # the epoch of the last deposit()

    def data(self, index):
        return self.cluster.workdir / f"n{index}.data"

    def fill(self, segments):
        """Deposits until each journal has grown by so many segments."""
        self.loads += 1
        goal = self.cluster.metric(0, "maroon_log_bytes") + segments * KEYS["segment-bytes"]
        load = self.cluster.start_load(seconds=600, connections=8, timeout=300, first_account=1000 * self.loads, seed=self.loads)
        wait_until(lambda: self.cluster.metric(0, "maroon_log_bytes") > goal, 300, "the journal grows")
        self.total += load.end()["deposited"]
        self.cluster.wait_equal(120)

    def deposit(self, amount):
        key = secrets.token_hex(8)

        def attempt():
            answer = self.cluster.bank("Deposit", {"account": 1, "amount": amount}, timeout=5, headers={"Idempotency-Key": key})
            return answer.status == 200 and int(answer.headers["maroon-epoch"])
        self.deposit_seq = wait_until(attempt, 120, "a deposit")
        self.total += amount

    def kill(self, *indexes):
        for index in indexes:
            self.cluster.nodes[index].kill()

    def start(self, *indexes):
        for index in indexes:
            self.cluster.nodes[index].start()

    def wait_alarm(self, indexes, pattern):
        def found():
            return [alarm for index in indexes for alarm in self.cluster.status(index)["alarms"] if re.search(pattern, alarm)]
        print(wait_until(found, 120, f"an alarm: {pattern}", alive=[self.cluster.nodes[index] for index in indexes])[0], flush=True)

    def wait_repair(self, index, file="journal"):
        def repaired():
            metrics = self.cluster.metrics(index)
            return metrics[f'maroon_storage_damage_total{{file="{file}"}}'] == metrics[f'maroon_storage_repairs_total{{file="{file}"}}'] > 0
        wait_until(repaired, 180, f"n{index} counts a repair of its {file}", alive=[self.cluster.nodes[index]])

    def check(self):
        self.deposit(1)
        for index in range(len(self.cluster.nodes)):
            self.cluster.wait_executed(index)
            wait_until(lambda index=index: self.cluster.status(index)["damage"] is None, 120, f"n{index} lacks nothing")
        self.cluster.wait_equal(120)
        assert self.cluster.total() == self.total


def verify(bank, index, status):
    return maroonctl.run("verify", bank.data(index) / "journal", status=status)


def damage_deposit(bank, index, amount):
    """Damages each block with the body of this deposit. A retry leaves a second one."""
    body = bytes([8, 1, 16, amount & 127 | 128, amount >> 7])  # in protobuf
    blocks = [block for block in damage.record_blocks(bank.data(index)) if body in damage.read(*block)]
    assert blocks, f"n{index} lacks the deposit of {amount}"
    for path, offset in blocks:
        damage.flip(path, offset + 40)


def one_hole_each(bank):
    """No journal is whole, so there is no leader to repair from."""
    last_seq = bank.cluster.status(2)["lastSeq"]
    bank.kill(*NODES)
    for index in NODES:
        blocks = damage.record_blocks(bank.data(index))
        path, offset = blocks[len(blocks) * (index + 1) // 4]
        damage.flip(path, offset + 24)
        assert f"file {path.name}, offset {offset}: bad block" in verify(bank, index, 1).stderr
    restore = ("restore", bank.cluster.workdir / "restored", "--from-dir", bank.data(2), "--cluster", "other", "--yes", "--json")
    assert "--force restores" in maroonctl.run(*restore, status=1).stderr
    assert 1 < int(json.loads(maroonctl.run(*restore, "--force").stdout)["epoch"]) < last_seq
    bank.start(*NODES)
    for index in NODES:
        bank.wait_repair(index)
    bank.check()
    assert "nothing was changed" in bank.cluster.try_ctl("accept-loss", "--yes").stderr


def scrub(bank):
    """A running node replaces the damaged part, so it survives the loss of both other copies."""
    bank.cluster.restart(2)
    bank.fill(2)
    path, offset = damage.record_blocks(bank.data(2))[-40]
    damage.flip(path, offset + 100)
    bank.wait_repair(2)
    bank.kill(0)
    bank.deposit(1)  # the repair is counted before it is stable, and this commit needs node 2's disk
    bank.kill(1, 2)
    verify(bank, 2, 0)
    for index in (0, 1):
        for path in damage.segments(bank.data(index)):
            path.unlink()
    bank.start(*NODES)
    bank.check()


def damaged_snapshot(bank):
    bank.kill(2)
    path = damage.snapshots(bank.data(2))[-1]
    damage.flip(path, path.stat().st_size // 2)
    bank.start(2)
    bank.wait_repair(2, "snapshot")
    bank.check()
    wait_until(lambda: not list(bank.data(2).glob("snapshots/*.damaged")), 120, "the damaged files are deleted")


def last_write_waits_for_its_holder(bank):
    """Nodes 0 and 1 acknowledge a deposit. Node 1 loses it, and must not form a quorum with node 2."""
    bank.kill(2)
    bank.deposit(1111)
    term = bank.cluster.status(0)["term"]
    bank.kill(0, 1)
    damage_deposit(bank, 1, 1111)
    bank.start(1, 2)
    bank.wait_alarm([1], "this node is under repair")
    wait_until(lambda: bank.cluster.status(2)["term"] > term, 120, "an election begins")
    bank.start(0)
    bank.check()


def roll_back(bank, indexes, deposit):
    """Kills all nodes after deposit(), and gives these the directories that they had before it."""
    bank.kill(*indexes)
    for index in indexes:
        shutil.copytree(bank.data(index), bank.data(index).with_suffix(".old"))
    bank.start(*indexes)
    bank.check()
    deposit()
    wait_until(lambda: bank.cluster.metric(0, "maroon_published_seq") >= bank.deposit_seq, 120, "the deposit is published")
    bank.kill(*NODES)
    for index in indexes:
        shutil.rmtree(bank.data(index))
        bank.data(index).with_suffix(".old").rename(bank.data(index))


def rollback_waits_for_the_published_epoch(bank):
    roll_back(bank, [1], lambda: (bank.kill(2), bank.deposit(2222)))
    bank.start(1, 2)
    for index in (1, 2):
        bank.wait_alarm([index], "a published epoch is missing")
        assert not bank.cluster.status(index)["ready"]
    bank.start(0)
    bank.check()


def abandoned_voter_stops(bank):
    """The restored cluster has another id, so the node refuses to start."""
    total = bank.total
    roll_back(bank, [0, 1], lambda: ([bank.deposit(1) for _ in range(30)], bank.cluster.wait_equal(120)))
    bank.start(0, 1)
    bank.wait_alarm([0, 1], "a published epoch is missing")
    assert "does not respond" in bank.cluster.ctl("accept-loss", "--yes")
    bank.total = total
    bank.deposit(4444)
    bank.start(2)
    assert bank.cluster.nodes[2].popen.wait(120) == 1
    assert "store_of_other_cluster" in bank.cluster.nodes[2].tail()
    shutil.rmtree(bank.data(2))
    bank.start(2)
    bank.check()


def rollback_recovers_from_a_dump(bank):
    """Only the deposit after the dump is lost."""
    dumped = []

    def deposit_around_dump():
        bank.deposit(5555)
        dumped.append(bank.cluster.wait_equal(120)[0])
        bank.cluster.ctl("dump", "now")
        bank.deposit(7)
        bank.cluster.wait_equal(120)
    roll_back(bank, NODES, deposit_around_dump)
    bank.start(*NODES)
    bank.wait_alarm(NODES, "a published epoch is missing")
    assert all(bank.cluster.status(index)["execSeq"] < dumped[0] for index in NODES)
    assert "of the dump" in bank.cluster.ctl("accept-loss", "--yes")
    bank.total -= 7
    bank.check()


def every_copy_lost(bank):
    bank.deposit(3333)
    bank.cluster.wait_equal(120)
    bank.kill(*NODES)
    bank.start(*NODES)  # so that the deposit is known to have been stable
    bank.check()
    bank.kill(*NODES)
    for index in NODES:
        damage_deposit(bank, index, 3333)
    bank.start(*NODES)
    for index in NODES:
        bank.wait_alarm([index], r"under repair: it lacks epoch \d+")
    unconfirmed = bank.cluster.try_ctl("accept-loss")
    assert unconfirmed.returncode == 1 and "it lacks epoch" in unconfirmed.stdout, unconfirmed
    print(bank.cluster.ctl("accept-loss", "--yes"), flush=True)
    bank.total -= 3333 + 1
    bank.check()


def damaged_identity(bank):
    """Each of these files has a copy in another."""
    for name in ("incarnation", "owner.json", "journal/store", "journal/promise"):
        bank.kill(2)
        (bank.data(2) / name).write_bytes(bytes(64))
        bank.start(2)
        bank.check()

    bank.kill(2)
    intact, key = {}, bank.data(2) / "dump.key"
    for name, before in (("incarnation", b"token "), ("owner.json", b'"cluster": "'), ("cluster.json", b'"clusterId": "')):
        path = bank.data(2) / name
        intact[path] = path.read_bytes()
        damage.flip(path, intact[path].index(before) + len(before) + 1, 0)  # the file still parses
    damage.flip(key, 5)
    damaged_key = key.read_bytes()
    bank.start(2)
    bank.check()
    assert {path: path.read_bytes() for path in intact} == intact and key.read_bytes() != damaged_key


def journal_damage(cluster):
    store = cluster.workdir / "store"
    store.mkdir()
    cluster.start(nodes=3, gateways=1, etcd=1, node_keys={**KEYS, "store-url": f"dir:{store}", "dump-interval-s": 0})
    bank = Bank(cluster)
    bank.fill(4)
    for step in (one_hole_each, scrub, damaged_snapshot, last_write_waits_for_its_holder, rollback_waits_for_the_published_epoch,
                 abandoned_voter_stops, every_copy_lost, damaged_identity, rollback_recovers_from_a_dump):
        print(f"--- {step.__name__}", flush=True)
        step(bank)


if __name__ == "__main__":
    scenario.application(journal_damage, programs=(c.LOAD,))
