"""The disk of one node fills up: it stops, and says why; the others go on; nothing acknowledged is missing. With room again
the node starts from what it had and catches up. A reader and a node warn before their disks are full."""
import contextlib
import re
import shutil

from lib import cluster as c
from lib import small_disks
from lib.cases import SharedCluster
from lib.local import free_port
from lib.process import wait_until
from lib.reader import READER, Reader
from lib.solo import Solo

SEGMENT = 1 << 20
DISK_MIB = 8


class DiskFull(SharedCluster):
    @classmethod
    def start(cls):
        cls.cluster.start_network()
        with contextlib.ExitStack() as mounts:
            cls.disk = mounts.enter_context(small_disks.mounted(cls.cluster.workdir / "n2.data", DISK_MIB))
            # Without snapshots nothing is cut, so the journal needs more and more segments.
            cls.cluster.start_rest(nodes=3, gateways=1, node_keys={"segment-bytes": SEGMENT, "snapshot-bytes": 1 << 40})
            cls.addClassCleanup(mounts.pop_all().close)

    def test_a_node_stops_and_catches_up_when_it_has_room(self):
        cluster = self.cluster
        load = cluster.start_load(seconds=120, connections=32, timeout=180)
        wait_until(lambda: not cluster.nodes[2].alive(), 120, "the node with the full disk ends")
        since = max(cluster.status(index)["commitSeq"] for index in (0, 1))
        wait_until(lambda: min(cluster.status(index)["commitSeq"] for index in (0, 1)) > since + 100, 60, "the others go on")
        result = load.end()
        assert cluster.nodes[2].popen.returncode == 1, cluster.nodes[2].popen.returncode
        why = [line for line in cluster.nodes[2].tail().splitlines() if "fail_stop" in line]
        assert why and re.search(rf"journal \S+: disk full: no room for segment-[0-9a-f]{{16}} \({SEGMENT} bytes\); "
                                 "free space on this volume, then restart the node", why[0]), cluster.nodes[2].tail()
        print(why[0], flush=True)
        assert cluster.total() == result["deposited"]
        small_disks.resize(self.disk, 16 * DISK_MIB)
        cluster.nodes[2].start()
        cluster.wait_equal(60)

    def test_a_reader_warns(self):
        with small_disks.mounted(self.cluster.workdir / "reader.data", 128) as disk:
            reader = Reader(self.cluster)
            assert not reader.status()["alarms"]
            (disk / "filler").write_bytes(bytes(shutil.disk_usage(disk).free - (1 << 20)))
            assert any("of disk space" in alarm for alarm in reader.status()["alarms"])
            reader.process.kill()

    def test_a_node_warns(self):
        """The alarm counts the journal and expired key files, even if the limit of the keys is small."""
        with small_disks.mounted(self.cluster.workdir / "data", 500) as disk:
            solo = Solo(self.cluster, free_port(), *c.flags({"segment-bytes": SEGMENT, "snapshot-bytes": 4 << 20, "retain-bytes": 6 << 20,
                                                             "idempotency-bytes": 8 << 20}))
            alarm = wait_until(lambda: small_disks.alarm(solo), 60, "the alarm")
            assert re.search("needs 520 for idempotency-bytes, [0-9]+ for snapshots and 16 for the journal", alarm)
            small_disks.resize(disk, 560)
            wait_until(lambda: not small_disks.alarm(solo), 60, "the alarm ends")
            assert "needs 576 for idempotency-bytes" in solo.ctl("set", "idempotency-bytes", "64M", check=False).stderr

            assert "is full" not in solo.ctl("status").stdout
            (disk / "filler").write_bytes(bytes(shutil.disk_usage(disk).free - (32 << 20)))
            wait_until(lambda: "the disk of data-dir is full" in solo.ctl("status").stdout, 60, "status reports the full disk")
            solo.node.kill()
            solo.gateway.kill()


if __name__ == "__main__":
    DiskFull.main(programs=(c.LOAD, READER), secure=False)
