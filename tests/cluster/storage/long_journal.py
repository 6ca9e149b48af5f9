"""By default, the journal grows by twice the last snapshot before the next one. That may exceed retain-bytes, and leaves no gap in the
backups. A node restarts from such a journal."""
import concurrent.futures
import os

from lib import cluster as c
from lib import http, local, scenario
from lib.payloads import as_proto
from lib.process import wait_until
from lib.solo import Solo

STATE_MIB, DEFAULT_MIB, RETAIN_MIB = 230, 256, 300
PAYLOAD = as_proto(bytes(1 << 18))


def echo(solo, mib, has_keys=False):
    """The results of keyed calls stay in the state."""
    def call(_):
        headers = {"content-type": "application/proto", **({"idempotency-key": os.urandom(8).hex()} if has_keys else {})}
        body = as_proto(os.urandom(1 << 18)) if has_keys else PAYLOAD
        http.request(solo.address, f"/{c.ECHO}/Echo", "POST", body, headers, timeout=120).expect(200)
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        list(pool.map(call, range(4 * mib)))


def long_journal(cluster):
    (store := cluster.workdir / "store").mkdir()
    solo = Solo(cluster, local.free_port(), "--store-url", f"dir:{store}", "--dump-interval-s", 0, "--retain-bytes", RETAIN_MIB << 20,
                "--segment-bytes", "8M", "--idempotency-bytes", "512M")

    def journal(field):
        return int(http.request(solo.admin, "/v1/status").json()["journal"][field])

    def snapshots():
        return {path.name for path in (cluster.workdir / "data/snapshots").glob("*-*")}

    def echo_until_snapshot():
        before = snapshots()
        while snapshots() == before:
            echo(solo, 4)
            wait_until(lambda: not (cluster.workdir / "data/snapshots/snapshot.new").exists(), 300, "no snapshot is being written")

    echo(solo, STATE_MIB, has_keys=True)
    echo_until_snapshot()
    solo.ctl("dump", "now")
    first_cut = wait_until(lambda: journal("cutSeq"), 120, "the first snapshot truncates the journal")

    before = snapshots()
    echo(solo, RETAIN_MIB)
    solo.ctl("dump", "now")
    assert journal("bytes") > DEFAULT_MIB << 20 and (snapshots(), journal("cutSeq")) == (before, first_cut)

    echo_until_snapshot()
    assert journal("bytes") > RETAIN_MIB << 20 and journal("cutSeq") == first_cut, "the next dump needs the journal"
    solo.ctl("dump", "now")
    wait_until(lambda: journal("cutSeq") > first_cut, 120, "the dump releases the journal")
    assert solo.ctl("dump", "list", "--store-url", f"dir:{store}").stdout.count("gap") <= 1  # the first dump continues none

    echo(solo, 4)
    solo.restart()
    echo(solo, 1)


if __name__ == "__main__":
    scenario.main(long_journal, programs=(c.NODE, c.GATEWAY, c.CTL), root=False)
