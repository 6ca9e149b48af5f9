"""Release 0.4.0 stored the histories of four waiting calls, and then deployed a version with other number types (values/values.proto).
After the upgrade, a repair moves the calls to that version and keeps every number."""
import live  # noqa: F401 (it makes `lib` importable)

from lib import cluster as c
from lib import samples, scenario
from lib.local import free_port
from lib.solo import Solo

PLAYS = "plays.v1.Plays"


def upgrade(cluster):
    solo = Solo(cluster, free_port(), sample=samples.SAMPLES / "408f406c/values.tar.xz")
    stored = samples.expected(cluster)  # the row that the call `payout` has read
    assert "would move 4," in solo.ctl("task", "repair", "--all", "--dry-run").stdout
    assert "repaired: 4 calls," in solo.ctl("task", "repair", "--all", "--yes").stdout
    solo.call(PLAYS, "Put", {"account": {"id": 100}}).expect(200)
    account = solo.call(PLAYS, "Await", {"id": 100}, {"Idempotency-Key": "payout"}).expect(200).json()["account"]
    assert {name: account[name] for name in stored} == stored, account


if __name__ == "__main__":
    scenario.main(upgrade, programs=(c.NODE, c.GATEWAY, c.CTL), root=False)
