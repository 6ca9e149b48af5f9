"""Three nodes without journals keep their data while their disks have no room for key files."""
import concurrent.futures
import shutil
import subprocess

from lib import cluster as c
from lib.cases import SharedCluster
from lib.key_files import LIMIT, Client, has_alarm
from lib.process import wait_until

NODES = range(3)
ROOMY_BYTES = 700 << 20


class KeyDiskFull(SharedCluster):
    @classmethod
    def start(cls):
        cluster = cls.cluster
        cluster.start_network()
        cls.disks = [cluster.workdir / f"n{index}.data" for index in NODES]
        for disk in cls.disks:
            disk.mkdir()
            subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={ROOMY_BYTES}", "maroon-test", disk], check=True)
            cls.addClassCleanup(subprocess.run, ["umount", "--lazy", disk], check=False)
        cluster.start_rest(etcd=1, node_keys={**c.CALM, **LIMIT, "durability": "memory"})
        cls.client = Client(cluster.gateway_addresses[0])
        cls.client.add(30)

    def resize(self, indexes, is_full):
        def remount(disk):
            """Fails if a node has written more meanwhile."""
            size_bytes = shutil.disk_usage(disk).used if is_full else ROOMY_BYTES
            return subprocess.run(["mount", "-o", f"remount,size={size_bytes}", disk], check=False).returncode == 0
        for index in indexes:
            wait_until(lambda disk=self.disks[index]: remount(disk), 60, "the remount")

    def wait_stalled(self, index):
        wait_until(lambda: self.cluster.status(index)["notReady"] == "waiting for a key file", 120, f"n{index} waits",
                   alive=self.cluster.nodes)
        self.assertTrue(has_alarm(self.cluster.admin(index), "the disk is full"))

    def assert_recovered(self):
        self.client.check()
        self.cluster.wait_equal()
        wait_until(lambda: not any(has_alarm(self.cluster.admin(index), "key file") for index in NODES), 60, "the alarms end")

    def test_calls_wait_while_all_disks_are_full(self):
        self.resize(NODES, is_full=True)
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            adding = pool.submit(self.client.add, 100)
            try:
                for index in NODES:
                    self.wait_stalled(index)
            finally:
                self.resize(NODES, is_full=False)
            adding.result()
        self.assert_recovered()

    def test_leader_with_a_full_disk_hands_over_and_stops_on_request(self):
        old = self.cluster.leader()
        self.resize([old], is_full=True)
        try:
            self.client.add(100)
            self.wait_stalled(old)
            self.assertNotEqual(self.cluster.leader(), old)
            self.assertEqual(self.cluster.nodes[old].stop(), 0)
        finally:
            self.resize([old], is_full=False)
        self.cluster.restart(old)
        self.assert_recovered()


if __name__ == "__main__":
    KeyDiskFull.main()
