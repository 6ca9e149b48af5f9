"""A reader follows one node: by a stream, across its own crash and the node's restart, and after a stall that exceeds retain-bytes.

    reader_follow.py disk|memory"""
import sys

from lib import cluster as c
from lib import http, scenario
from lib.local import free_port
from lib.process import wait_until
from lib.reader import READER, Reader
from lib.solo import Solo

DURABILITY = sys.argv[1]
MIB = 1 << 20
RECENT_MIB = 16  # what a node keeps in memory for streams
RETAIN_MIB = 28


def echo(solo, mib):
    """Commits this many MiB of transactions. A journal is then dumped, so that only readers can hold it back."""
    for _ in range(2 * mib):
        answer = http.request(solo.address, f"/{c.ECHO}/Echo", "POST", b"\x0a\x80\x80\x20" + bytes(MIB // 2),
                              {"content-type": "application/proto"}, 300)
        assert answer.status == 200, answer
    if DURABILITY == "disk":
        epoch = int(answer.headers["maroon-epoch"])
        solo.ctl("dump", "now")
        wait_until(lambda: int(node_status(solo)["dumps"]["lastSeq"]) >= epoch, 120, "the dump is complete")


def node_status(solo):
    return http.request(solo.admin, "/v1/status").json()


def snapshots(reader):
    return reader.metric("maroon_reader_snapshots_total")


def wait_logged(reader, text):
    wait_until(lambda: text in reader.process.log_path.read_text(), 120, f"the reader logs {text}")


def catch_up_bytes(cluster):
    return sum(path.stat().st_size for path in (cluster.workdir / "data/tmp").glob("stretch-reader-*"))


def wait_streaming(solo, reader):
    """Until a transaction reaches the reader without a log range, which the node would log."""
    def streams():
        ranges = solo.node.log_path.read_text().count("log_range_sent")
        assert solo.call(c.ECHO, "Echo", {}).status == 200
        reader.wait_current()
        return solo.node.log_path.read_text().count("log_range_sent") == ranges
    wait_until(streams, 120, "the reader follows a stream", alive=[reader.process])


def check_deployment(solo, reader):
    solo.ctl("app", "new", "tally")
    solo.deploy("tally")
    assert solo.call("tally.v1.Tally", "Add", {"name": "a", "value": "2"}).json()["value"] == "2"
    reader.wait_current()


def check_crash(solo, reader):
    """The node retains what a reader needs from its checkpoint on, beyond what it keeps in memory."""
    wait_until(lambda: reader.status()["checkpointEpoch"], 120, "the first checkpoint is written")
    wait_until(lambda: [int(entry["retainsAfter"]) for entry in node_status(solo)["readers"]] == [reader.status()["checkpointEpoch"]], 120,
               "the node knows it")
    reader.process.kill()
    echo(solo, RECENT_MIB + 3)
    reader.start()
    wait_streaming(solo, reader)
    assert snapshots(reader) == 0, reader.process.tail()
    assert len(node_status(solo)["readers"]) == 1, "a restarted reader is the same reader"


def check_shutdown(cluster, solo, reader):
    """A last checkpoint is written, and the node then frees what it covers."""
    for value in range(2):  # the first may have to be a full file
        solo.call(c.ECHO, "Echo", {}, {"idempotency-key": f"checkpoint-{value}"}).expect(200)
        epoch = reader.wait_current()
        assert reader.process.stop() == 0
        reader.start()
        assert reader.status()["checkpointEpoch"] >= epoch
    reader.wait_current()
    assert list((reader.data_dir / "checkpoints").glob("delta-*")) and snapshots(reader) == 0, reader.process.tail()
    wait_until(lambda: catch_up_bytes(cluster) < 3 * MIB and int(node_status(solo)["journal"]["bytes"]) < 8 * MIB, 120,
               "the node frees the epochs")


def check_stall(cluster, solo, reader, store):
    """A stalled reader neither delays the node nor makes it exceed retain-bytes. With an object store, it loses nothing."""
    other = Reader(cluster, solo, "with-store", {"store-url": store}) if store else None
    wait_streaming(solo, reader)
    reader.process.pause()
    if other:
        assert other.process.stop() == 0
    for _ in range(2):
        echo(solo, RETAIN_MIB - 5)
    assert catch_up_bytes(cluster) <= RETAIN_MIB * MIB
    wait_until(lambda: int(node_status(solo)["journal"]["bytes"]) <= (RETAIN_MIB + 6) * MIB, 120, "the journal is within retain-bytes")
    reader.process.resume()
    if other:
        other.start(wait=False)
        other.wait_current()
        assert snapshots(other) == 0, other.process.tail()
        wait_logged(other, "epochs_from_store")
        other.process.kill()
    reader.wait_current()
    assert snapshots(reader) == 1, reader.process.tail()
    wait_logged(reader, "no longer have the epochs")


def check_node_restart(solo, reader):
    """In memory, a single node comes back as another cluster."""
    before, loaded = reader.status(), snapshots(reader)
    solo.node.kill()
    wait_until(lambda: reader.request("/readyz").status == 503, 120, "the reader is not ready without a node")
    assert reader.metric("maroon_reader_serving") == 1, "it still serves what it has"
    solo.node.start()
    wait_until(lambda: http.request(solo.admin, "/readyz").status == 200, 300, "the node is ready", alive=[solo.node])
    reader.wait_current()
    same = DURABILITY == "disk"
    assert (reader.status()["clusterId"] == before["clusterId"]) == same and snapshots(reader) == loaded + (not same)


def follow(cluster):
    flags, store = ["--durability", DURABILITY, "--retain-bytes", RETAIN_MIB * MIB], None
    if DURABILITY == "disk":
        (cluster.workdir / "store").mkdir()
        store = f"dir:{cluster.workdir / 'store'}"
        flags += ["--snapshot-bytes", 2 * MIB, "--segment-bytes", MIB, "--store-url", store, "--dump-interval-s", 0]
    solo = Solo(cluster, free_port(), *flags)
    assert node_status(solo)["readers"] == [] and catch_up_bytes(cluster) == 0
    reader = Reader(cluster, solo)
    wait_streaming(solo, reader)
    check_deployment(solo, reader)
    check_crash(solo, reader)
    check_shutdown(cluster, solo, reader)
    check_stall(cluster, solo, reader, store)
    check_node_restart(solo, reader)
    assert reader.status()["alarms"] == []
    assert solo.node.stop() == 0, "a node stops although a stream is open"
    assert reader.process.stop() == 0


if __name__ == "__main__":
    scenario.main(follow, programs=(c.NODE, c.GATEWAY, c.CTL, READER), root=False)
