"""A single node gets a damaged key file back from its backup or its journal."""
import concurrent.futures
import os

from lib import cluster as c
from lib.cases import SharedCluster
from lib.key_files import LIMIT, SHORT_JOURNAL, Client, damage, has_alarm, key_files, truncate_journal
from lib.local import free_port
from lib.process import wait_until
from lib.solo import Solo


class KeyRecreation(SharedCluster):
    @classmethod
    def start(cls):
        pass

    def open_node(self, has_store=True, **keys):
        name = self._testMethodName[:40]
        self.store = self.cluster.workdir / f"{name}.store"
        self.store.mkdir()
        if has_store:
            (key_file := self.cluster.workdir / f"{name}.key").write_text(os.urandom(32).hex())
            keys.update({"store-url": f"dir:{self.store}", "dump-key-file": key_file, "dump-interval-s": 3600})
        self.solo = Solo(self.cluster, free_port(), *c.flags({**LIMIT, **keys}), "--applications", "bank,echo", folder=name)
        self.addCleanup(self.solo.gateway.kill)
        self.addCleanup(self.solo.node.kill)
        self.folder, self.client = self.solo.workdir / "data/snapshots", Client(self.solo.address)

    def add_file(self):
        """Returns a file that only the epochs from now on write."""
        before = set(key_files(self.folder))
        self.client.add(45)
        wait_until(lambda: len(set(key_files(self.folder)) - before) >= 2, 60, "two new files")
        return max(set(key_files(self.folder)) - before, key=lambda path: path.stat().st_mtime_ns)

    def restart(self, meanwhile=lambda: None):
        """The stop writes a snapshot, which names all files."""
        self.assertEqual(self.solo.node.stop(), 0)
        meanwhile()
        self.solo.node.start()
        self.solo.wait_ready()

    def assert_repairs(self, path):
        intact = path.read_bytes()
        damage(path, 3)
        self.client.check()
        self.assertEqual(path.read_bytes(), intact)
        self.assertNotIn("fail_stop", self.solo.node.log_path.read_text())
        self.assertFalse((self.solo.workdir / "data/recreate").exists())

    def test_file_newer_than_the_base_comes_from_the_stored_log(self):
        self.open_node(**SHORT_JOURNAL)
        self.add_file()
        self.solo.ctl("dump", "now")
        self.client.check()  # the replay needs the base's files for these retries
        path = self.add_file()
        self.solo.ctl("dump", "now")
        truncate_journal(self.solo.admin, self.solo.address)
        self.assert_repairs(path)
        self.restart(meanwhile=path.unlink)
        self.client.check()

    def test_journal_continues_the_stored_log(self):
        self.open_node(**{**SHORT_JOURNAL, "retain-bytes": 4 << 20})
        self.add_file()
        truncate_journal(self.solo.admin, self.solo.address)
        self.solo.ctl("dump", "now")
        path = self.add_file()
        self.restart()
        self.assert_repairs(path)

    def test_journal_alone_is_a_copy(self):
        self.open_node(has_store=False)
        older = self.add_file()
        self.restart()
        self.assert_repairs(self.add_file())
        self.assert_repairs(older)

    def test_node_waits_for_an_unavailable_store(self):
        self.open_node(**SHORT_JOURNAL)
        path = self.add_file()
        self.solo.ctl("dump", "now")
        truncate_journal(self.solo.admin, self.solo.address)
        away = self.store.rename(self.store.with_suffix(".away"))
        damage(path, 3)
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            retries = pool.submit(self.client.retry)
            try:
                wait_until(lambda: has_alarm(self.solo.admin, "that may have a copy is unavailable"), 120, "the alarm", alive=[self.solo.node])
            finally:
                away.rename(self.store)
            self.assertEqual(retries.result(), {})


if __name__ == "__main__":
    KeyRecreation.main(root=False)
