"""The life of a store: bases and the log, idle clusters, memory durability, damage, upgrades, and restored clusters that share it."""
import json
import os
import re
import shutil
import time

from lib import cluster as c
from lib import dumps, http, maroonctl, samples
from lib.cases import SharedCluster
from lib.local import free_port
from lib.process import wait_until
from lib.solo import Solo

SMALL = ("--segment-bytes", "1M", "--applications", "bank,echo")


class Store:
    def __init__(self, directory):
        self.directory, self.url = directory, f"dir:{directory}"
        directory.mkdir()

    def files(self):
        return dumps.files_in(self.directory)

    def dumps(self):
        return dumps.listed(self.files())

    def ctl(self, *words, status=0):
        return maroonctl.output(*words, "--store-url", self.url, status=status)

    def restore(self, directory, *flags, status=0):
        directory.parent.mkdir(exist_ok=True)
        return self.ctl("restore", "--cluster", "main", *SMALL, *flags, directory, status=status)

    def total(self, *flags):
        shown = maroonctl.run("dump", "cat", "--json", *flags, "--store-url", self.url).stdout
        return int(json.loads(shown)["state"]["tables"]["bank/totals"]["0"])


class Node(Solo):
    def __init__(self, cluster, folder, store, interval_s=0):
        super().__init__(cluster, free_port(), *SMALL, "--store-url", store.url, "--dump-interval-s", interval_s, folder=folder)
        self.store = store

    def deposit(self, amount=1):
        return int(self.call(c.BANK, "Deposit", {"account": 77777, "amount": amount}).expect(200).json()["balance"])

    def dump(self):
        return int(self.ctl("dump", "now").stdout.split()[-1])

    def write_base(self):
        return dumps.write_base(self.store.files, self.dump, 0)

    def status(self):
        return http.request(self.admin, "/v1/status").json()


class OldNode(Node):
    """Upgrades the data that it starts with."""

    def wait_ready(self):
        _, self.old_status = samples.settle([self.node], [self.admin])
        http.request(self.admin, "/v1/dump", "POST").expect(409)
        samples.upgrade_nodes([self.node], [self.admin], kills=False)
        super().wait_ready()


class Backups(SharedCluster):
    @classmethod
    def start(cls):
        cls.cluster.start_network()

    def setUp(self):
        self.name = self._testMethodName
        self.store = Store(self.cluster.workdir / f"{self.name}.store")

    def tearDown(self):
        for process in self.cluster.others + self.cluster.gateways + self.cluster.nodes:
            process.kill()
        self.cluster.others.clear()

    def place(self, name):
        return self.cluster.workdir / f"{self.name}-{name}"

    def node(self, name="first", **options):
        return Node(self.cluster, self.place(name).name, self.store, **options)

    def test_every_kept_dump_can_be_restored(self):
        node, totals = self.node(), {}
        for number in range(7):
            total = node.deposit(1 << number)
            if number in (2, 5):
                dumps.age_bases(self.store.files())
            totals[node.dump()] = total
        assert len(dumps.bases(self.store.files())) == 3
        self.place("key").write_text("ab" * 32)
        assert "dump prune: not sealed" in self.store.ctl("dump", "prune", "--keep", 1, "--dump-key-file", self.place("key"), status=1)
        assert "removed 3 dumps" in self.store.ctl("dump", "prune", "--keep", 5)
        assert "6 of 6 dumps are sound" in self.store.ctl("dump", "verify", "--all")
        for seq in {dump.seq for dump in self.store.dumps()}:
            state_hash = re.search(r"state hash (\w+)", self.store.restore(self.place(seq) / "data", "--to-epoch", seq))[1]
            self.store.ctl("dump", "fetch", "--epoch", seq, self.place(seq) / "snapshot")
            assert (self.place(seq) / "snapshot").read_bytes()[-64:-32].hex() == state_hash
            assert seq not in totals or self.store.total("--epoch", seq) == totals[seq]
        assert "the oldest dump is of epoch" in self.store.restore(self.place("early"), "--to-epoch", min(totals), status=1)

        self.store.ctl("bootstrap", self.place("bootstrapped"))
        assert [path.name for path in (self.place("bootstrapped") / "snapshots").glob("*-*")] == [f"snapshot-{max(totals):016x}"]
        self.store.ctl("dump", "prune", "--keep", 1)
        dumps.check_one_generation(self.store.files())

    def test_lifecycle_rule_is_harmless(self):
        node = self.node()
        node.deposit()
        node.dump()
        old = self.store.files()
        for path in old.values():
            os.utime(path, (time.time() - 29 * 86400,) * 2)
        for _ in range(2):
            node.deposit()
            node.dump()
        for path in old.values():
            if path.stat().st_mtime < time.time() - 86400:
                path.unlink()
        assert self.store.total() == 3 and dumps.read_dump.read(self.store.directory)["epochs"] > 0

    def test_missing_dump_is_reported_and_replaced(self):
        node = self.node()
        for _ in range(3):
            node.deposit()
            node.dump()
        base, middle, newest = self.store.dumps()
        self.store.files()[middle.path].unlink()
        said = self.store.restore(self.place("short") / "data")
        assert f"dumps up to epoch {newest.seq}, but epoch {base.seq + 1} is missing" in said and f"epoch {base.seq}, term" in said, said

        wait_until(lambda: node.dump() and len(dumps.bases(self.store.files())) == 2, 120, "a base replaces the damaged log")
        assert any("lost or corrupted" in alarm for alarm in node.alarms()), node.alarms()
        assert self.store.total() == 3

    def test_idle_cluster(self):
        node = self.node(interval_s=1)
        node.deposit()
        node.dump()
        wait_until(lambda: len(self.store.dumps()) > 3 and len({dump.seq for dump in self.store.dumps()[-3:]}) == 1, 120, "empty dumps")

        def has_two_bases_of_one_epoch():
            files = self.store.files()
            seqs = [base.seq for base in dumps.bases(files)]
            if seqs[-2:-1] == seqs[-1:]:
                return True
            dumps.age_bases(files)
        wait_until(has_two_bases_of_one_epoch, 120, "bases follow the calendar")
        node.node.stop()
        files = self.store.files()
        *earlier, newest = dumps.bases(files)
        twins = [base for base in earlier if base.seq == newest.seq]
        for dump in self.store.dumps():
            if dump.number < twins[-1].number:
                files[dump.path].unlink()
        dumps.flip(dumps.chunks_of(files, newest)[0])
        assert "falling back to the previous dump" in self.store.restore(self.place("twin") / "data")
        assert self.node("twin").deposit() == 2

    def test_status_shows_the_age(self):
        node = self.node()
        wait_until(lambda: "last backup: none yet" in node.ctl("status", check=False).stdout, 60, "no backup is shown")
        node.deposit()
        before_s = time.time()
        seq = node.dump()
        node.restart()
        age_s = wait_until(lambda: node.dump() and node.status()["dumps"], 60, "the node knows its dump")["latestAgeS"]
        assert 0 <= age_s <= time.time() - before_s
        wait_until(lambda: node.status()["dumps"]["latestAgeS"] > age_s, 60, "the age grows")
        assert int(re.search(r"last backup: .+ ago, up to epoch (\d+)\n", node.ctl("status", check=False).stdout)[1]) >= seq

    def test_diverged_history_fails_dump_now(self):
        node = self.node()
        node.deposit()
        node.dump()
        path, = (self.store.directory / "pointers").iterdir()
        path.write_text(json.dumps({**json.loads(path.read_text()), "epochHash": "1" * 64}))
        node.deposit()
        for _ in range(2):
            failed = node.ctl("dump", "now", check=False)
            assert failed.returncode == 1 and re.search("differs from this node's|another history", failed.stderr), failed
        assert "but of another history" in node.ctl("status", check=False).stdout and len(self.store.dumps()) == 1

    def test_two_clusters_write_at_once(self):
        first = self.node()
        first.deposit(1)
        first.dump()
        first_id = f"{self.store.dumps()[0].cluster:x}"
        self.store.restore(self.place("second") / "data")
        second = self.node("second")
        second.deposit(10)
        second.dump()
        assert self.store.total() == 11
        first.deposit(100)
        first.dump()

        second_id, = {f"{dump.cluster:x}" for dump in self.store.dumps()} - {first_id}
        assert "--cluster-id" in self.store.restore(self.place("third") / "data", status=1)
        for words in (("verify",), ("prune", "--keep", 1)):
            assert "--cluster-id" in self.store.ctl("dump", *words, status=1)
        assert (self.store.total("--cluster-id", first_id), self.store.total("--cluster-id", second_id)) == (101, 11)
        assert "removed 0 dumps" in self.store.ctl("dump", "prune", "--keep", 1, "--cluster-id", second_id)
        assert "3 of 3 dumps are sound" in self.store.ctl("dump", "verify", "--all")

    def test_log_continues_from_format_1(self):
        """The node has a snapshot of level 3, and epochs that its last dump lacks."""
        samples.unpack(samples.SAMPLES / "0744753/single.tar.xz", folder := self.place("first"))
        samples.unpack(samples.SAMPLES / "0744753/single-dumps.tar.xz", folder)
        (folder / "single").rename(folder / "data")
        (folder / "single-dumps").rename(self.store.directory)
        before = int(json.loads((samples.SAMPLES / "0744753/single-expected.json").read_text())["total"])
        old, old_files = dumps.read_dump.read(self.store.directory), self.store.files()
        assert "run `maroonctl upgrade`" in self.store.ctl("dump", "prune", "--keep", 1, status=1)

        node = OldNode(self.cluster, folder.name, self.store)
        between = int(node.old_status["execSeq"])
        assert old["format"] == 1 and old["seq"] < between and self.store.files() == old_files
        node.deposit(10)
        node.dump()
        found = dumps.read_dump.read(self.store.directory)
        assert (found["format"], found["isBase"], found["previousSeq"]) == (2, True, old["seq"]), found
        assert found["epochs"] == found["seq"] - old["seq"], found
        node.deposit(100)
        node.dump()
        assert (self.store.total("--epoch", between), self.store.total()) == (before, before + 110)
        assert "4 of 4 dumps are sound" in self.store.ctl("dump", "verify", "--all")

        node.ctl("set", "dump-keep", 2)
        wait_until(lambda: http.metric_sum(http.metrics(node.admin), "maroon_dumps_pruned_total") == 2, 120, "format 1 is pruned")
        dumps.check_one_generation(self.store.files())
        assert self.store.total() == before + 110

    def test_memory_durability(self):
        cluster = self.cluster
        cluster.start_rest(etcd=1, node_keys={**c.CALM, "durability": "memory", "store-url": self.store.url, "dump-interval-s": 0,
                                              "log-epochs": 64})

        def dump_by(index):
            cluster.load(count=500, connections=2, first_account=1000 * len(self.store.dumps()))
            cluster.ctl("dump", "now", "--admin", cluster.admin(index), admin=False)
        for index in (0, 1, 2, 0):
            dump_by(index)
        assert [bool(dump.base) for dump in self.store.dumps()] == [True, False, False, False]

        victim = (cluster.leader() + 1) % 3
        cluster.restart(victim)
        cluster.wait_equal()
        assert int(cluster.status(victim)["bootstrap"]["fromStore"]) == 1
        for index in ((victim + 1) % 3, victim):
            dump_by(index)
        assert len(dumps.bases(self.store.files())) == 1 and self.store.total() == cluster.total()
        assert dumps.read_dump.read(self.store.directory)["bodies"] >= 500
        shutil.rmtree(self.store.directory / "log")
        for index in (0, 1):
            dump_by(index)
        assert len(dumps.bases(self.store.files())) == 2 and "sound" in self.store.ctl("dump", "verify")


if __name__ == "__main__":
    os.environ["MAROON_COMPILERS"] = "tcc"
    Backups.main(programs=(c.LOAD,), secure=False)
