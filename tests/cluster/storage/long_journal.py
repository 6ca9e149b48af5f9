"""By default, the journal grows by twice the last snapshot before the next one. That may exceed retain-bytes, and leaves no gap in the
backups. A node restarts from such a journal."""
import concurrent.futures

from lib import cluster as c
from lib import http, local, scenario
from lib.payloads import as_proto
from lib.process import wait_until
from lib.solo import Solo

STATE_MIB, DEFAULT_MIB, RETAIN_MIB = 230, 256, 300
PAYLOAD = as_proto(bytes(1 << 18))
PROTO = """message Nothing {}
message Row { option (maroon.table) = {key: "id"}; uint64 id = 1; string text = 2 [(maroon.max_bytes) = 2000]; }
service Heap { rpc Add(Nothing) returns (Nothing); }
"""
SOURCE = """enum mrn_code heap_add(const struct heap_nothing *request, struct heap_nothing *response) {
    for (int i = 0; i < 130; i++)
        heap_row_insert(&(struct heap_row){.id = heap_row_count(), .text = "x"});
    return MRN_CODE_OK;
}
"""


def echo(solo, mib):
    def call(_):
        http.request(solo.address, f"/{c.ECHO}/Echo", "POST", PAYLOAD, {"content-type": "application/proto"}, timeout=120).expect(200)
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        list(pool.map(call, range(4 * mib)))


def long_journal(cluster):
    (store := cluster.workdir / "store").mkdir()
    solo = Solo(cluster, local.free_port(), "--store-url", f"dir:{store}", "--dump-interval-s", 0, "--retain-bytes", RETAIN_MIB << 20,
                "--segment-bytes", "8M", "--state-bytes", "512M")
    solo.deploy(solo.write("heap", PROTO, SOURCE))

    def journal(field):
        return int(http.request(solo.admin, "/v1/status").json()["journal"][field])

    def snapshot_epoch():
        return max((int(path.name[-16:], 16) for path in (cluster.workdir / "data/snapshots").glob("*-" + "?" * 16)), default=0)

    def echo_until_snapshot():
        before = snapshot_epoch()
        while snapshot_epoch() == before:
            echo(solo, 4)
            wait_until(lambda: not (cluster.workdir / "data/snapshots/snapshot.new").exists(), 300, "no snapshot is being written")

    for _ in range(4 * STATE_MIB):
        solo.call("heap.v1.Heap", "Add", {}).expect(200)
    echo_until_snapshot()
    solo.ctl("dump", "now")
    wait_until(lambda: journal("cutSeq"), 120, "the first snapshot truncates the journal")

    before = snapshot_epoch()
    echo(solo, RETAIN_MIB)
    solo.ctl("dump", "now")
    assert journal("bytes") > DEFAULT_MIB << 20 and snapshot_epoch() == before, (journal("bytes"), snapshot_epoch(), before)
    first_cut = journal("cutSeq")  # not earlier: the first dump's own snapshot truncates the journal again

    # A node that has been busy for 30 s takes an earlier snapshot, which truncates nothing.
    while journal("bytes") < 2 * STATE_MIB << 20 and journal("cutSeq") == first_cut:
        echo_until_snapshot()
    assert journal("bytes") > RETAIN_MIB << 20 and journal("cutSeq") == first_cut, "the next dump needs the journal"
    solo.ctl("dump", "now")
    wait_until(lambda: journal("cutSeq") > first_cut, 120, "the dump releases the journal")
    assert solo.ctl("dump", "list", "--store-url", f"dir:{store}").stdout.count("gap") <= 1  # the first dump continues none

    echo(solo, 4)
    solo.restart()
    echo(solo, 1)


if __name__ == "__main__":
    scenario.application(long_journal, root=False, secure=False)
