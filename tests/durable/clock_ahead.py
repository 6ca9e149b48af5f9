"""Logical time is ahead, and so misses an outage. A payment in doubt must still be held once the provider may have forgotten its key."""
import json
import os

import live  # noqa: F401 (it makes `lib` importable)

from lib import cluster as c
from lib import mock, scenario, wall_clock
from lib.local import free_port
from lib.process import wait_until
from lib.solo import Solo

LEAD_S, OUTAGE_S, RETRY_FOR_S = 86400, 7200, 3600
PROTO = """option (maroon.semantics) = 2;
message Job { uint32 id = 1; }
service Jobs { rpc Run(Job) returns (Job) { option (maroon.durable) = true; } }
service Bank { option (maroon.external) = true; rpc Pay(Job) returns (Job); }
"""
SOURCE = """enum mrn_code jobs_run(struct mrn_task *task, const struct pay_job *job, struct pay_job *response) {
    return bank_pay(task, job, response);
}
"""


class Bank(mock.Server):
    """The outcome of every payment is unknown."""
    count = 0

    def respond(self, request):
        self.count += 1
        request.reply(500, {})


def clock_ahead(cluster):
    bank = Bank(keep_alive=False)
    outside = cluster.workdir / "outside.conf"
    outside.write_text(f"[pay.v1.Bank]\nurl = {bank.url}\nretry-for-s = {RETRY_FOR_S}\npause-max-ms = 1000\n")
    wall_clock.set_clocks(cluster, LEAD_S)
    os.environ.update(LD_PRELOAD=str(wall_clock.LIBRARY), WALL_CLOCK_FILE=str(cluster.workdir / ".clock"))
    solo = Solo(cluster, free_port(), gateway_flags=("--outside-file", outside), secure=False)
    solo.deploy(solo.write("pay", PROTO, SOURCE))

    def held():
        return "key" in solo.ctl("task", "held", "--json").stdout

    wall_clock.set_clocks(cluster, 0)
    call = solo.call("pay.v1.Jobs", "Run", {"id": 1}, {"Prefer": "respond-async"}).headers["maroon-tx-id"]
    wait_until(lambda: bank.count >= 3, 120, "the payment is retried, although the lead exceeds retry-for-s")
    assert not held()

    solo.gateway.kill()
    solo.node.kill()
    wall_clock.set_clocks(cluster, OUTAGE_S)
    solo.node.start()
    solo.gateway.start()
    solo.wait_ready()
    count = bank.count
    wait_until(lambda: held() or bank.count > count, 120, "the next attempt is due")
    assert bank.count == count, json.loads(solo.ctl("task", "show", call, "--json").stdout)


if __name__ == "__main__":
    scenario.main(clock_ahead, programs=(c.NODE, c.GATEWAY, c.CTL, wall_clock.LIBRARY), root=False)
