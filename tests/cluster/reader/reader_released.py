"""A reader polls a node of 6cfbd354, streams once that node is replaced, and follows the upgrade to the newest level.
`maroonctl upgrade --check` names a reader that would not, and a gateway whose key range the upgrade takes away."""
from lib import cluster as c
from lib import http, released, scenario
from lib.process import wait_until
from lib.reader import READER, Reader
from lib.solo import Solo
from lib.local import free_port

PINNED_RANGE = 8_000_000_000


def deposit(solo, reader):
    assert solo.call(c.BANK, "Deposit", {"account": "1", "amount": "5"}).status == 200
    epoch = int(solo.call(c.BANK, "Deposit", {"account": "2", "amount": "5"}).headers["maroon-epoch"])
    wait_until(lambda: reader.status()["epoch"] >= epoch, 120, "the reader has the deposit", alive=[reader.process])
    return reader.status()


def upgrade(cluster):
    solo = Solo(cluster, free_port(), "--applications", "bank", node=released.programs("6cfbd354")[0],
                gateway_flags=("--key-range", PINNED_RANGE))
    reader = Reader(cluster, solo)
    status = deposit(solo, reader)
    assert status["level"] == 7 and not status["nodes"][0]["streams"], status

    solo.node.command[0] = str(c.absolute(c.NODE))
    solo.restart()
    wait_until(lambda: deposit(solo, reader)["nodes"][0]["streams"], 120, "the reader notices the new release")
    assert "the reader" not in solo.ctl("upgrade", "--check").stdout

    def named():
        assert http.request(solo.admin, f"/v1/reader?id=7&name=old:5100&level={c.LEVEL - 1}").status == 200
        return solo.ctl("upgrade", "--check").stdout.count(f"the reader old:5100 supports levels up to {c.LEVEL - 1}") == 1
    wait_until(named, 120, "the old reader is named")
    assert f"a gateway is pinned to key range {PINNED_RANGE}" in solo.ctl("upgrade", "--check").stdout
    solo.ctl("upgrade")
    wait_until(lambda: int(solo.call(c.BANK, "Deposit", {"account": "1", "amount": "5"}).headers["maroon-tx-id"]) < 2**53, 120,
               "the gateway leaves its range")
    assert deposit(solo, reader)["level"] == c.LEVEL
    assert reader.metric("maroon_reader_snapshots_total") == 1 and reader.status()["alarms"] == []


if __name__ == "__main__":
    scenario.main(upgrade, programs=(c.NODE, c.GATEWAY, c.CTL, READER), root=False)
