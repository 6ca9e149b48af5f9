"""An operator restores a dump whose calls the old cluster has continued, follows the manual, and nobody pays twice."""
import json
import shutil

from live import Live
from programs import NEVER_MS, Kind, Op, Program

from lib import cluster as c
from lib import http, scenario
from lib.process import wait_until

PAYS = [Op(Kind.PAY), Op(Kind.JOIN, 0, 1), Op(Kind.RETURN)]
# After two changes of a cell, the call pays (operation 1), and so do its child (6) and a background call (9).
CHECKOUT = Program([Op(Kind.UNTIL, 0, NEVER_MS), Op(Kind.PAY), Op(Kind.CHILD, PAYS), Op(Kind.BEGIN, PAYS), Op(Kind.JOIN, 2, 1),
                    Op(Kind.RETURN)])
# This call pays (operation 2) after a race between a cell and a child.
RACE = Program([Op(Kind.CHILD, [Op(Kind.SLEEP, 0, NEVER_MS), Op(Kind.RETURN)]), Op(Kind.RACE, 0, NEVER_MS), Op(Kind.PAY),
                Op(Kind.JOIN, 2, 1), Op(Kind.RETURN)])


def reconcile(cluster):
    store = f"dir:{cluster.workdir / 'store'}"
    (cluster.workdir / "store").mkdir()
    live = Live(cluster, "c", "--store-url", store, "--dump-interval-s", "3600")

    def approve(number):
        for _ in range(2):
            assert live.play("Touch", {"program": number}).status == 200

    def paid(count):
        wanted = [f"pay {number} {op}" for number in range(count) for op in (1, 6, 9)]
        wait_until(lambda: len(live.requests()) >= len(wanted), 120, "the payments arrive")
        assert live.run(count - 1, CHECKOUT).status == 200 and live.requests() == wanted, live.provider.requests

    def held(count=2):
        return wait_until(lambda: len(found := json.loads(live.ctl("task", "held", "--json").stdout)) == count and found, 120,
                          "the payments with new keys are held")

    def status():
        return http.request(live.admin, "/v1/status").json()

    calls = [live.run(number, CHECKOUT, {"Prefer": "respond-async"}).headers["maroon-tx-id"] for number in range(3)]
    live.run(3, RACE, {"Prefer": "respond-async"})
    wait_until(lambda: "not ended: 5" in live.ctl("task", "list").stdout, 120, "the calls wait")
    seq = int(status()["execSeq"])
    assert http.request(live.admin, "/v1/dump", method="POST").status == 202
    wait_until(lambda: int(status()["dumps"]["lastSeq"]) >= seq, 120, "the dump is written")
    approve(0)
    paid(1)

    live.node.kill()
    live.gateway.kill()
    shutil.rmtree(cluster.workdir / "data")
    live.ctl("restore", "--applications", "echo", "--store-url", store, cluster.workdir / "data")
    shutil.rmtree(cluster.workdir / "store")
    (cluster.workdir / "store").mkdir()
    live.node.start()
    live.gateway.start()
    live.wait_ready()

    approve(0)  # this time, the call sees both changes at once
    live.ctl("task", "resume", "--all", "--yes")
    held()
    live.ctl("task", "retry", "--all", "--yes")
    for request in held():
        assert f"task resume {calls[0]} --reconciled" in request["message"], request
        live.ctl("task", "resolve", request["task"], "--key", request["key"], "--response", "{}", "--yes")
    paid(1)

    approve(3)
    raced, = held(1)
    assert raced["key"].split("-")[0] == request["key"].split("-")[0], "the key must be one of the new cluster"
    live.ctl("task", "cancel", raced["task"])
    wait_until(lambda: "undoing" in live.ctl("task", "show", raced["task"]).stdout, 120, "it waits for its held payment")
    live.ctl("task", "resume", raced["task"], "--reconciled")
    assert live.run(3, RACE).json()["code"] == "canceled"
    paid(1)

    approve(1)
    held()
    live.ctl("task", "resume", calls[1], "--reconciled")
    paid(2)

    live.ctl("task", "resume", "--all", "--reconciled", "--yes")
    approve(2)
    paid(3)


if __name__ == "__main__":
    scenario.main(reconcile, programs=(c.NODE, c.GATEWAY, c.CTL), root=False)
