"""Calls whose histories release 0.4.0 has stored. Level 10 refuses the repairs that would change a number, and level 11 makes them.

usage: values_upgrade.py MODULE MODULE"""
import pathlib
import sys

import live  # noqa: F401 (it makes `lib` importable)

from lib import cluster as c
from lib import http, released, scenario
from lib.local import free_port
from lib.process import wait_until
from lib.solo import Solo

MODULES = [pathlib.Path(path).resolve() for path in sys.argv[1:]]
PLAYS = "plays.v1.Plays"
HARMLESS_COUNT = 120  # more than a page of the list, so that the check must continue
ACCOUNT = {"id": 100, "rank": "-100", "maybe": -100, "fixeds": [100, 2**32 - 1], "nested": {"asSint64": "100", "asFixed32": 4711}}


def upgrade(cluster):
    solo = Solo(cluster, free_port(), node=released.programs("408f406c")[0], secure=False)
    solo.deploy(MODULES[0])

    def call(method, message, key=None, **headers):
        return solo.call(PLAYS, method, message, {**headers, **({"Idempotency-Key": key} if key else {})})

    def level():
        return int(http.request(solo.admin, "/v1/status").json()["level"])

    call("Put", {"account": ACCOUNT}).expect(200)
    stored = call("Look", {"id": 100}).json()["account"]
    for _ in range(HARMLESS_COUNT):
        call("Await", {}, Prefer="respond-async")
    payout = call("Await", {"id": 100}, "payout", Prefer="respond-async").headers["maroon-tx-id"]
    solo.deploy(MODULES[1], "--allow", "stored-values,waiting-calls")
    solo.node.command[0] = str(c.absolute(c.NODE))
    solo.restart()
    assert level() == 10

    for nonce, selection in enumerate(("", f"&id={payout}", f"&method={PLAYS}/Await"), 1):
        refusal = http.request(solo.admin, f"/v1/tasks/change?change=repair&nonce={nonce}{selection}", method="POST").expect(409)
        assert f"cannot repair call {payout}: below cluster level 11" in refusal.json()["message"], refusal
    output = solo.ctl("task", "repair", "--all", "--yes").stdout
    assert f"repaired: {HARMLESS_COUNT} calls, skipped: 1" in output and "maroonctl upgrade" in output, output

    solo.ctl("upgrade", "--yes")
    wait_until(lambda: level() > 10, 120, "the level is raised")
    assert "would move 1," in solo.ctl("task", "repair", "--all", "--dry-run").stdout
    assert "repaired: 1 call," in solo.ctl("task", "repair", "--all", "--yes").stdout
    call("Put", {"account": {"id": 100}}).expect(200)
    account = call("Await", {"id": 100}, "payout").expect(200).json()["account"]
    assert {name: account[name] for name in stored} == stored, account


if __name__ == "__main__":
    scenario.main(upgrade, programs=(c.NODE, c.GATEWAY, c.CTL), root=False)
