"""Timeouts, cleanups and cancellations in C, with a real node, gateway and provider."""
import json
import socket
import threading

import live  # noqa: F401 (it makes `lib` importable)

from lib import cluster as c
from lib import http, mock, scenario
from lib.local import free_port
from lib.process import wait_until
from lib.solo import Solo

PROTO = """option (maroon.semantics) = 2;
message Job { uint32 kind = 1; uint64 call = 2; }
service Jobs {
  rpc Run(Job) returns (Job) { option (maroon.durable) = true; }
  rpc Stop(Job) returns (Job);
}
service Bank {
  option (maroon.external) = true;
  rpc Pay(Job) returns (Job);
  rpc Release(Job) returns (Job);
  rpc Quote(Job) returns (Job) { option idempotency_level = NO_SIDE_EFFECTS; }
}
service Closed { option (maroon.external) = true; rpc Pay(Job) returns (Job); }
service Unlisted { option (maroon.external) = true; rpc Pay(Job) returns (Job); }
"""
PAY, QUOTE, CLOSED, UNLISTED, RELEASE, SLEEP, CRASH, LONG_CRASH, MOVED, OTHER_MOVED = range(10)
SOURCE = """
enum mrn_code jobs_run(struct mrn_task *task, const struct NAME_job *job, struct NAME_job *response) {
    uint32_t place;
    switch (job->kind) {
    case 0: place = bank_pay_ask(task, job); break;
    case 1: case 6: case 7: place = bank_quote_ask(task, job); break;
    case 2: place = closed_pay_ask(task, job); break;
    case 3: place = unlisted_pay_ask(task, job); break;
    case 4: bank_release_on_end(task, job); *response = *job; return MRN_CODE_OK;
    case 8: case 9: bank_release_on_failure(task, job); mrn_sleep(task, MRN_FOREVER); return MRN_CODE_OK;
    default: mrn_sleep(task, MRN_FOREVER); return MRN_CODE_OK;
    }
    return bank_pay_answer(task, mrn_timeout(task, place, job->call * MRN_SECOND), response);
}
enum mrn_code jobs_stop(const struct NAME_job *job, struct NAME_job *response) {
    response->kind = mrn_cancel(job->call);
    return MRN_CODE_OK;
}
"""


class Bank(mock.Server):
    """Responds once its gate is open. Quotes then crash."""
    gate, methods = threading.Event(), []

    def respond(self, request):
        self.methods.append(request.path.split("/")[-1])
        self.gate.wait()
        request.reply(500 if request.path.endswith("Quote") else 200, {"kind": 7})


def timeouts(cluster):
    bank, outside = Bank(keep_alive=False), cluster.workdir / "outside.conf"
    closed = socket.socket()
    closed.bind(("127.0.0.1", 0))  # it never listens
    outside.write_text(f"[one.v1.Bank]\nurl = {bank.url}\n[one.v1.Closed]\nurl = http://127.0.0.1:{closed.getsockname()[1]}\n"
                       "[one.v1.Bank/Quote]\nattempts = 1\n")
    solo = Solo(cluster, free_port(), gateway_flags=("--outside-file", outside))
    for name in ("one", "two"):
        solo.deploy(solo.write(name, PROTO, SOURCE.replace("NAME", name)))

    def run(kind, timeout_s=1, **headers):
        return solo.call("one.v1.Jobs", "Run", {"kind": kind, "call": timeout_s},
                         {"Idempotency-Key": f"job-{kind}", "Connect-Timeout-Ms": "120000", **headers})

    def begin(kind, timeout_s=1):
        return run(kind, timeout_s, Prefer="respond-async").headers["maroon-tx-id"]

    def stage(call):
        return json.loads(solo.ctl("task", "show", call, "--json").stdout)["stage"]

    payment, release = begin(PAY, 3), begin(RELEASE)
    wait_until(lambda: {"Pay", "Release"} <= set(bank.methods), 120, "the requests arrive")
    solo.restart()
    for kind, timeout_s in ((CLOSED, 1), (UNLISTED, 0), (QUOTE, 1)):
        assert (result := run(kind, timeout_s).json())["code"] == "deadline_exceeded", (kind, result)
    assert (stage(payment), stage(release)) == ("waiting", "undoing")
    bank.gate.set()
    assert (results := [run(PAY, 3).json(), run(RELEASE).json()]) == [{"kind": 7, "call": "0"}, {"kind": RELEASE, "call": "1"}], results

    sleeper = begin(SLEEP)
    assert [solo.call(f"{name}.v1.Jobs", "Stop", {"call": sleeper}).json().get("kind", 0) for name in ("two", "one", "one")] == [0, 1, 0]
    assert run(SLEEP).json() == {"code": "canceled", "message": "the application canceled it"}

    begin(LONG_CRASH, 3600)
    assert (result := run(CRASH, 2).json())["code"] == "deadline_exceeded", result
    wait_until(lambda: "an automatic retry: " in solo.ctl("task", "list").stdout, 120, "a fault is listed as retried")

    bank.gate.clear()
    moved = [begin(MOVED), begin(OTHER_MOVED)]
    for call in moved:
        solo.ctl("task", "move", call)
    wait_until(lambda: all(stage(call) == "undoing" for call in moved), 120, "the moved calls compensate")
    assert [solo.call("one.v1.Jobs", "Stop", {"call": moved[0]}).json().get("kind", 0) for _ in range(2)] == [1, 0]
    solo.ctl("task", "cancel", moved[1])
    bank.gate.set()
    assert [run(kind).json()["message"] for kind in (MOVED, OTHER_MOVED)] == ["the application canceled it", "an operator canceled it"]

    assert http.request(solo.admin, "/v1/status").json()["durableCalls"]["lateAnswers"] == "0", "a dropped read is not late"


if __name__ == "__main__":
    scenario.main(timeouts, programs=(c.NODE, c.GATEWAY, c.CTL), root=False)
