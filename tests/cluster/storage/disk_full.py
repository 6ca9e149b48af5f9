"""The disk of one node fills up: it stops, and says why; the others go on; nothing acknowledged is missing. With room again
the node starts from what it had and catches up. A reader and a node warn before their disks are full."""
import re
import shutil
import subprocess

from lib import cluster as c
from lib import http, released, scenario
from lib.local import free_port
from lib.process import wait_until
from lib.reader import Reader
from lib.solo import Solo

SEGMENT = 1 << 20
DISK_MIB = 8


def mount(path, *options):
    subprocess.run(["mount", "-t", "tmpfs", "-o", ",".join(options), "maroon-test", str(path)], check=True)


def reader_warns(cluster):
    disk = cluster.workdir / "reader.data"
    disk.mkdir()
    mount(disk, "size=128m")
    try:
        reader = Reader(cluster)
        assert not reader.status()["alarms"]
        (disk / "filler").write_bytes(bytes(shutil.disk_usage(disk).free - (1 << 20)))
        assert any("of disk space" in alarm for alarm in reader.status()["alarms"])
        reader.process.kill()
    finally:
        subprocess.run(["umount", "--lazy", str(disk)], check=False)


def node_warns(cluster):
    """The alarm counts the journal and expired key files, even if the limit of the keys is small."""
    def alarm():
        return next((text for text in http.request(solo.admin, "/v1/status").json()["alarms"] if "disk is too small" in text), None)

    (disk := cluster.workdir / "data").mkdir()
    mount(disk, "size=500m")
    try:
        solo = Solo(cluster, free_port(), *c.flags({"segment-bytes": SEGMENT, "snapshot-bytes": 4 << 20, "retain-bytes": 6 << 20,
                                                    "idempotency-bytes": 8 << 20}))
        assert re.search("needs 520 for idempotency-bytes, [0-9]+ for snapshots and 16 for the journal", wait_until(alarm, 60, "the alarm"))
        mount(disk, "remount", "size=560m")
        wait_until(lambda: not alarm(), 60, "the alarm ends")
        assert "needs 576 for idempotency-bytes" in solo.ctl("set", "idempotency-bytes", "64M", check=False).stderr
        solo.node.kill()
        solo.gateway.kill()

        print("a cluster of level 9 has no key files, so it can still raise the limit", flush=True)
        solo = Solo(cluster, free_port(), "--idempotency-bytes", "64M", node=released.programs("4dc02d02")[0], folder="data/old")
        solo.node.command[0] = str(c.absolute(c.NODE))
        solo.restart()
        solo.ctl("set", "idempotency-bytes", "100M")
        wait_until(alarm, 60, "the alarm for the journal")
        solo.node.kill()
        solo.gateway.kill()
    finally:
        subprocess.run(["umount", "--lazy", str(disk)], check=False)


def disk_full(cluster):
    disk = None
    try:
        cluster.start_network()
        disk = cluster.workdir / "n2.data"
        disk.mkdir()
        mount(disk, f"size={DISK_MIB}m")
        # Without snapshots nothing is cut, so the journal needs more and more segments.
        cluster.start_rest(nodes=3, gateways=1, node_keys={
            "durability": "disk", "segment-bytes": SEGMENT, "snapshot-bytes": 1 << 40})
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
        subprocess.run(["mount", "-o", f"remount,size={16 * DISK_MIB}m", str(disk)], check=True)
        cluster.nodes[2].start()
        cluster.wait_equal(60)
        reader_warns(cluster)
        node_warns(cluster)
    finally:
        for node in cluster.nodes:
            node.kill()
        if disk:
            subprocess.run(["umount", str(disk)], check=False, stderr=subprocess.DEVNULL)


if __name__ == "__main__":
    scenario.main(disk_full, programs=(c.NODE, c.GATEWAY, c.LOAD, c.CTL))
