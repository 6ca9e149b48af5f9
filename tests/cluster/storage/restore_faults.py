"""`maroonctl restore`, into a new directory or in place, reaches the requested point or refuses, whichever operation of the store
fails, and it replaces no list of omitted writes. The store has two clusters, and each has made a payment after that point."""
import datetime
import errno
import itertools
import json
import re
import shutil

from lib import cluster as c
from lib import http, maroonctl
from lib.process import wait_until
from lib.till import Till, read_list

FILE_FAULTS = c.BUILD / "tests/cluster/cluster-file-faults.so"


class RestoreFaults(Till):
    @classmethod
    def start(cls):
        super().start(1)
        till = cls()
        till.begin("Buy", 3)  # a waiting call keeps the second cluster paused until its first dump
        cls.point = till.moment()
        till.call("Buy", 1, isOpen=True)
        till.restore()
        till.finish_reconciling()
        till.call("Buy", 2, isOpen=True)
        cls.site.ctl("dump", "now")
        cls.site.save_volumes()
        shutil.copytree(cls.site.store, cls.site.store.with_suffix(".old"))
        cls.folder = cls.cluster.workdir / "restored"

    def setUp(self):
        shutil.rmtree(self.folder, ignore_errors=True)
        self.folder.mkdir()
        self.site.roll_back()
        shutil.rmtree(self.site.store)
        shutil.copytree(self.site.store.with_suffix(".old"), self.site.store)

    def fault_environment(self, number, error):
        return {"LD_PRELOAD": str(c.absolute(FILE_FAULTS)), "FILE_FAULTS": str(self.folder / "store"),
                "STORE_FAULT": f"{number} {error} {self.site.store}"}

    def restore_directory(self, *flags, **options):
        shutil.rmtree(self.folder / "data", ignore_errors=True)
        return maroonctl.run("restore", self.folder / "data", "--store-url", f"dir:{self.site.store}", "--applications", "bank",
                             "--segment-bytes", "1M", "--json", *flags, **options)

    def restore_with_fault(self, number, error):
        """Returns the process, the operations that it has tried, and its result."""
        self.setUp()
        environment = self.fault_environment(number, error)
        done = self.restore_directory("--to-time", self.point, "--out", self.folder / "list", environment=environment, status=None)
        operations = (self.folder / "store.operations").read_text().splitlines()
        if done.returncode:
            return done, operations, None
        made = json.loads(done.stdout)
        writes = read_list(self.folder / "list") if "omittedWrites" in made else []
        return done, operations, (made["stateHash"], writes, made.get("omittedWrites"))

    def test_each_failed_operation_is_reported_or_harmless(self):
        done, operations, expected = self.restore_with_fault(0, 0)
        self.assertNotIn("warning", done.stderr)
        self.assertEqual([write["request"]["id"] for write in expected[1]], [1, 2])
        self.assertIn("/", operations)
        for number, name in enumerate(operations, 1):
            for error in (errno.EIO,) if name == "/" else (errno.EIO, errno.ENOENT):
                with self.subTest(number=number, name=name, error=errno.errorcode[error]):
                    done, tried, result = self.restore_with_fault(number, error)
                    self.assertGreaterEqual(len(tried), number)
                    if result is None:
                        self.assertEqual(done.returncode, 1, done)
                        self.assertFalse((self.folder / "data").exists(), done)
                    else:
                        self.assertEqual(result[0], expected[0], done)
                        self.assertTrue(result == expected or "warning" in done.stderr, done)

    def restore_empty_node_with_fault(self, number):
        """Returns as restore_with_fault does."""
        self.setUp()
        site, log = self.site, self.folder / "store.operations"
        shutil.rmtree(site.dirs[0])
        log.write_text("\n" * number)  # the node's start must not reach the fault
        site.nodes[0].environment.update(self.fault_environment(number, errno.EIO))
        site.start()
        wait_until(lambda: b"maroonctl restore" in http.request(site.admins[0], "/readyz").body, 120, "the node waits for a restore")

        log.write_text("")
        done = maroonctl.run("restore", "--yes", "--to-time", self.point, "--out", self.folder / "list", admin=site.admins, status=None)
        operations = log.read_text().splitlines()
        if done.returncode:
            return done, operations, None
        writes = read_list(self.folder / "list") if (self.folder / "list").exists() else []
        return done, operations, (re.search(r"epoch \d+ of the cluster \w+", done.stdout)[0], writes)

    def test_each_failed_operation_in_place_is_reported_or_harmless(self):
        done, operations, expected = self.restore_empty_node_with_fault(0)
        self.assertNotIn("warning", done.stdout + done.stderr)
        self.assertEqual([write["request"]["id"] for write in expected[1]], [1, 2])
        restored_id = f"{int(self.site.status()['clusterId']):016x}"
        before_switch = list(itertools.takewhile(lambda name: restored_id not in name, operations))
        self.assertIn("/", before_switch)
        for number, name in enumerate(before_switch, 1):
            with self.subTest(number=number, name=name):
                done, tried, result = self.restore_empty_node_with_fault(number)
                self.assertGreaterEqual(len(tried), number)
                if result is None:
                    self.assertIn("nothing was changed", done.stderr)
                    self.assertEqual(list(self.site.dirs[0].glob("snapshots/snapshot-*")), [])
                else:
                    self.assertEqual(result[0], expected[0], done)
                    self.assertTrue(result == expected or "warning: the omitted writes" in done.stdout, done)

    def test_time_after_the_last_dump_is_refused(self):
        now = datetime.datetime.now(datetime.timezone.utc).isoformat()
        self.assertIn("epochs before that time may be missing", self.restore_directory("--to-time", now, status=1).stderr)
        self.assertEqual(list(self.folder.iterdir()), [])

    def test_time_during_the_last_upload_is_refused(self):
        """The cluster keeps serving while it uploads a dump, so the dump proves nothing about any time after its last epoch."""
        dumps = json.loads(maroonctl.run("dump", "list", "--store-url", f"dir:{self.site.store}", "--json").stdout)
        last = max(datetime.datetime.fromisoformat(dump["time"].replace(" UTC", "Z")) for dump in dumps)
        later = last + datetime.timedelta(microseconds=1)
        self.assertIn("epochs before that time may be missing", self.restore_directory("--to-time", later.isoformat(), status=1).stderr)
        self.restore_directory("--to-time", last.isoformat())

    def test_no_list_is_replaced(self):
        earlier = self.folder / "data.omitted-writes.jsonl"
        earlier.write_text("to be refunded\n")
        self.assertIn("nothing was changed", self.restore_directory("--out", earlier, status=1).stderr)
        self.restore_directory()
        made = json.loads(self.restore_directory("--to-time", self.point).stdout)
        self.assertEqual(made["omittedWrites"]["file"], str(self.folder / "data.omitted-writes.2.jsonl"))
        self.assertEqual(earlier.read_text(), "to be refunded\n")


if __name__ == "__main__":
    RestoreFaults.main(root=False)
