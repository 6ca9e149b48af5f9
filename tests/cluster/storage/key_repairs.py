"""No node of three stops for a key file that has a copy. Their snapshots name the files, and no journal can write them again."""
import concurrent.futures
import os

from lib import cluster as c
from lib import http
from lib.cases import SharedCluster
from lib.key_files import LIMIT, SHORT_JOURNAL, Client, damage, has_alarm, key_files, truncate_journal, with_file_faults
from lib.process import wait_until
from lib.reader import READER, Reader

NODES = range(3)
WAITING = "waiting for a key file"


class KeyRepairs(SharedCluster):
    @classmethod
    def start(cls):
        cluster = cls.cluster
        cls.fault = staticmethod(with_file_faults(cluster))
        cluster.start(etcd=1, node_keys={**c.CALM, **LIMIT, **SHORT_JOURNAL})
        cls.client = Client(cluster.gateway_addresses[0])
        cls.client.add(60)
        cls.folders = [cluster.workdir / f"n{index}.data/snapshots" for index in NODES]
        wait_until(lambda: all(len(key_files(folder)) >= 3 for folder in cls.folders), 60, "all nodes have three files")
        cls.intact = {path.name: path.read_bytes() for path in key_files(cls.folders[0])[:3]}
        for index in NODES:
            truncate_journal(cluster.admin(index), cluster.gateway_addresses[0])

    def file(self, index, number=0):
        return self.folders[index] / "keys" / list(self.intact)[number]

    def stop_all(self):
        self.cluster.wait_equal()
        self.assertEqual([node.stop() for node in self.cluster.nodes], [0, 0, 0])

    def wait_alarm(self, index, text):
        wait_until(lambda: has_alarm(self.cluster.admin(index), text), 120, f"n{index} reports: {text}", alive=[self.cluster.nodes[index]])

    def assert_recovered(self):
        self.client.check()
        self.cluster.wait_equal()
        for index in NODES:
            self.assertEqual({name: (self.folders[index] / "keys" / name).read_bytes() for name in self.intact}, self.intact)
            wait_until(lambda at=index: not has_alarm(self.cluster.admin(at), "key file"), 60, "the alarms end")
            self.assertNotIn("fail_stop", self.cluster.nodes[index].log_path.read_text())

    def test_starting_nodes_repair_each_other(self):
        self.stop_all()
        for index in NODES:
            os.truncate(self.file(index, index), 1000)
        self.cluster.restart()
        self.assert_recovered()

    def test_copies_with_different_damaged_blocks_are_combined(self):
        """Only the truncated copy has block 2, and only the second one block 3."""
        os.truncate(self.file(0), 3 * 4096)
        damage(self.file(1), 2)
        damage(self.file(2), 2)
        damage(self.file(2), 3)
        self.assert_recovered()

    def test_start_waits_for_the_absent_node_that_has_the_copy(self):
        self.stop_all()
        for index in (0, 1):
            self.file(index).unlink()
            self.cluster.nodes[index].start()
        for index in (0, 1):
            self.wait_alarm(index, "that may have a copy is unavailable")
            self.assertEqual([http.request(self.cluster.admin(index), path).status for path in ("/healthz", "/readyz")], [200, 503])
        self.assertEqual(self.cluster.nodes[0].stop(), 0)
        self.cluster.restart(0, 2)
        self.assert_recovered()

    def test_retry_waits_for_the_absent_node_that_has_the_copy(self):
        self.cluster.wait_equal()
        self.cluster.nodes[2].stop()
        for index in (0, 1):
            damage(self.file(index), 3)
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            retries = pool.submit(self.client.retry)
            try:
                for index in (0, 1):
                    self.wait_alarm(index, "that may have a copy is unavailable")
            finally:
                self.cluster.nodes[2].start()
            self.assertEqual(retries.result(), {})
        self.assert_recovered()

    def test_leader_that_cannot_open_a_file_hands_over_and_stops_on_request(self):
        old = self.cluster.leader()
        self.fault(f"n{old}", "open").touch()
        try:
            self.assertEqual(self.client.retry(), {})
            self.wait_alarm(old, "Too many open files")
            wait_until(lambda: self.cluster.leader() != old, 60, "another node leads")
            self.assertEqual(self.cluster.status(old)["notReady"], WAITING)
            self.assertEqual(http.request(self.cluster.admin(old), "/healthz").status, 200)
            self.assertEqual(self.cluster.metrics(old)['maroon_storage_damage_total{file="keys"}'] -
                             self.cluster.metrics(old)['maroon_storage_repairs_total{file="keys"}'], 0)
            self.assertEqual(self.cluster.nodes[old].stop(), 0)
            self.cluster.nodes[old].start()
            self.wait_alarm(old, "Too many open files")
        finally:
            self.fault(f"n{old}", "open").unlink()
        self.assert_recovered()

    def test_read_errors_on_all_nodes_pass(self):
        for index in NODES:
            self.fault(f"n{index}", "read").touch()
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            retries = pool.submit(self.client.retry)
            try:
                for index in NODES:
                    self.wait_alarm(index, "Input/output error")
            finally:
                for index in NODES:
                    self.fault(f"n{index}", "read").unlink()
            self.assertEqual(retries.result(), {})
        self.assert_recovered()

    def test_reader_keeps_its_checkpoint_until_a_node_has_its_missing_file(self):
        reader = Reader(self.cluster)
        self.addCleanup(reader.process.kill)
        reader.wait_current()
        reader.process.stop()
        self.stop_all()
        (reader.data_dir / "checkpoints/keys" / self.file(0).name).unlink()
        reader.start(wait=False)
        try:
            wait_until(lambda: "cannot fetch the key files" in reader.process.log_path.read_text(), 60, "the reader waits",
                       alive=[reader.process])
        finally:
            self.cluster.restart()
        reader.wait_current()
        self.assertEqual(reader.request("/metrics").body.count(b"maroon_reader_snapshots_total 0"), 1)

    def test_reader_outlasts_a_failure_to_open_a_file(self):
        reader = Reader(self.cluster, name="starved", environment=self.cluster._environment("starved"))
        self.addCleanup(reader.process.kill)
        reader.wait_current()
        self.fault("starved", "open").touch()
        self.client.send(next(iter(self.client.results)))  # more retries could outrun the short journal
        wait_until(lambda: "Too many open files" in reader.process.log_path.read_text(), 60, "the reader fails", alive=[reader.process])
        self.fault("starved", "open").unlink()
        reader.wait_current()
        self.assertEqual(reader.request("/metrics").body.count(b"maroon_reader_snapshots_total 1"), 1)

    def test_leader_with_a_full_journal_hands_over(self):
        old = self.cluster.leader()
        other = self.cluster.admin((old + 1) % 3)
        self.fault(f"n{old}", "snapshot").touch()
        try:
            for _ in range(5):
                truncate_journal(other, self.cluster.gateway_addresses[0])
            self.wait_alarm(old, "the journal is full")
            self.assertNotEqual(self.cluster.leader(), old)
            self.assertGreaterEqual(self.cluster.metrics(old)['maroon_unfit_handovers_total{reason="journal"}'], 1)
        finally:
            self.fault(f"n{old}", "snapshot").unlink()
        self.assert_recovered()


if __name__ == "__main__":
    KeyRepairs.main(programs=(READER,))
