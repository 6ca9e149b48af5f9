"""Today's node on a cluster that release 0.3.0 created, at level 9."""
import contextlib

from lib import cluster as c
from lib import local, released, small_disks
from lib.cases import SharedCluster
from lib.process import wait_until
from lib.solo import Solo


class From030(SharedCluster):
    @classmethod
    def start(cls, old_node):
        cls.cluster.start_network()
        with contextlib.ExitStack() as mounts:
            mounts.enter_context(small_disks.mounted(cls.cluster.workdir / "data", 560))  # too small for 64 MiB of keys in files
            cls.solo = Solo(cls.cluster, local.free_port(), "--idempotency-bytes", "64M", node=old_node)
            cls.solo.node.command[0] = str(c.absolute(c.NODE))
            cls.solo.restart()
            cls.addClassCleanup(mounts.pop_all().close)

    def test_a_small_disk_does_not_limit_idempotency_bytes(self):
        """Level 9 has no key files."""
        self.solo.ctl("set", "idempotency-bytes", "100M")
        wait_until(lambda: small_disks.alarm(self.solo), 60, "the alarm for the journal")


if __name__ == "__main__":
    From030.main(released.programs("4dc02d02")[0])
