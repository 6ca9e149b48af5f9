"""A single node gets a damaged key file back from its backup or its journal."""
import concurrent.futures
import datetime
import os
import pathlib
import re

from lib import cluster as c
from lib import dumps, http, maroonctl
from lib.cases import SharedCluster
from lib.key_files import LIMIT, SHORT_JOURNAL, Client, damage, has_alarm, key_files, truncate_journal
from lib.local import free_port
from lib.process import wait_until
from lib.solo import Solo

GAPLESS_JOURNAL = {**SHORT_JOURNAL, "retain-bytes": 8 << 20}  # a gap in the stored log would cause a new base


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
        self.open_node(**GAPLESS_JOURNAL)
        self.add_file()
        self.solo.ctl("dump", "now")
        self.client.check()  # the replay needs the base's files for these retries, and a compiler for the next call
        self.solo.deploy(self.cluster.build_application(pathlib.Path("examples/counter")))
        http.call_until(http.has_result, self.solo.address, "counter.v1.Counter", "Add", {}).expect(200)
        path = self.add_file()
        self.solo.ctl("dump", "now")
        truncate_journal(self.solo.admin, self.solo.address)
        self.assertEqual(len(dumps.bases(dumps.files_in(self.store))), 1)
        self.assert_repairs(path)
        self.restart(meanwhile=path.unlink)
        self.client.check()

    def test_journal_continues_the_stored_log(self):
        self.open_node(**GAPLESS_JOURNAL)
        self.add_file()
        self.solo.ctl("dump", "now")
        truncate_journal(self.solo.admin, self.solo.address, meanwhile=lambda: self.solo.ctl("dump", "now"))
        path = self.add_file()
        self.restart()
        self.assertEqual(len(dumps.bases(dumps.files_in(self.store))), 1)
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
                wait_until(lambda: has_alarm(self.solo.admin, "that may have a copy is unavailable"), 120, "the alarm",
                           alive=[self.solo.node])
            finally:
                away.rename(self.store)
            self.assertEqual(retries.result(), {})

    def test_without_a_copy_the_node_stops_and_a_forced_restore_names_the_period(self):
        self.open_node(has_store=False, **SHORT_JOURNAL)
        began = datetime.datetime.now(datetime.timezone.utc) - datetime.timedelta(minutes=1)
        path = self.add_file()
        truncate_journal(self.solo.admin, self.solo.address)
        self.solo.node.stop()
        path.unlink()
        self.solo.node.start()
        self.assertEqual(self.solo.node.popen.wait(120), 1)
        self.assertIn(f"{path}: missing or damaged", self.solo.node.log_path.read_text())

        output = maroonctl.run("restore", "--from-dir", self.folder.parent, "--force", "--applications", "bank,echo", "--yes",
                               self.solo.workdir / "restored").stderr
        period = re.search(r"from about (.+) to (.+) is damaged: .* may run twice", output).groups()
        first, last = (datetime.datetime.fromisoformat(text.replace(" UTC", "+00:00")) for text in period)
        self.assertTrue(began <= first <= last <= datetime.datetime.now(datetime.timezone.utc), output)


if __name__ == "__main__":
    KeyRecreation.main(root=False)
