"""`maroonctl restore` into a new directory reaches the requested point or refuses, whichever operation of the store fails, and it
replaces no list of omitted writes. The store has two clusters, and each has made a payment after that point."""
import datetime
import errno
import json
import shutil

from lib import cluster as c
from lib import maroonctl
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
        cls.site.kill()
        cls.folder = cls.cluster.workdir / "restored"

    def setUp(self):
        shutil.rmtree(self.folder, ignore_errors=True)
        self.folder.mkdir()

    def restore_directory(self, *flags, **options):
        shutil.rmtree(self.folder / "data", ignore_errors=True)
        return maroonctl.run("restore", self.folder / "data", "--store-url", f"dir:{self.site.store}", "--applications", "bank",
                             "--segment-bytes", "1M", "--json", *flags, **options)

    def restore_with_fault(self, number, error):
        """Returns the process, the operations that it has tried, and its result."""
        self.setUp()
        environment = {"LD_PRELOAD": str(c.absolute(FILE_FAULTS)), "FILE_FAULTS": str(self.folder / "store"),
                       "STORE_FAULT": f"{number} {error} {self.site.store}"}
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
