"""Bugs pause durable calls, and `maroonctl task repair` continues them, through a node, a gateway and a provider. Open calls keep
their routes and keys, and compensations move. A call of ABI 1 gets a forced checkpoint, and one command repairs 10,000 calls."""
import collections
import json

from lib import apps, buggy, http, local, mock, scenario
from lib.process import wait_until
from lib.solo import Solo

MANY = 10000
OLD_PROTO = """message Job { uint32 id = 1; }
service Jobs { rpc Run(Job) returns (Job) { option (maroon.durable) = true; } }
"""
OLD_SOURCE = """enum mrn_code jobs_run(struct mrn_task *task, const struct old_job *job, struct old_job *response) {
    mrn_sleep(task, DELAY);
    *response = *job;
    return MRN_CODE_OK;
}
"""
GONE_PROTO = """message Job { string name = 1; }
message Short { string name = 1 [(maroon.max_bytes) = 2]; }
service Jobs {
  rpc Run(Job) returns (Job) { option (maroon.durable) = true; }
  rpc Next(REQUEST) returns (Job) { option (maroon.durable) = true; }
}
"""
GONE_SOURCE = """enum mrn_code jobs_run(struct mrn_task *task, const struct gone_job *job, struct gone_job *response) {
    (void)response;
    return jobs_next_continue_with(task, (const void *)job);
}
enum mrn_code jobs_next(struct mrn_task *task, const struct REQUEST *job, struct gone_job *response) {
    (void)task, (void)job, (void)response;
    return MRN_CODE_OK;
}
"""


class Bank(mock.Server):
    """A payment has an unknown outcome while its id is in `stalled`."""
    stalled = {3, 4}
    requests = collections.defaultdict(list)  # by id: (path, key)

    def respond(self, request):
        number = request.json()["id"]
        self.requests[number].append((request.path, request.headers["Idempotency-Key"]))
        request.reply(500 if number in self.stalled else 200, {"id": number})


class Site(Solo):
    def begin(self, method, message, service=buggy.SERVICE):
        return self.call(service, method, message, {"Prefer": "respond-async"}).headers["maroon-tx-id"]

    def show(self, call):
        return json.loads(self.ctl("task", "show", call, "--json").stdout)

    def wait_paused(self, call):
        return wait_until(lambda: (facts := self.show(call))["stage"] == "paused" and facts, 120, f"call {call} is paused")

    def end(self, call):
        def ended():
            answer = http.request(self.address, f"/v1/tx/{call}", headers={"Prefer": "wait=5"})
            return answer.status == 200 and answer.json()["state"] == "executed" and answer.json()
        return wait_until(ended, 120, f"call {call} ends")

    def refused(self, *words):
        done = self.ctl("task", *words, "--yes", check=False)
        assert done.returncode == 1, done
        return done.stdout + done.stderr

    def done(self):
        return self.call(buggy.SERVICE, "Count", {}).json().get("count", 0)

    def is_alarmed(self):
        return any("has blocked a durable call" in alarm for alarm in self.alarms())


def pause_calls(site, bank):
    site.deploy(buggy.write(site.workdir, 1))
    site.call(buggy.SERVICE, "Other", {}).expect(500)
    assert "the target must be durable, and have the response type" in site.ctl("app", "logs").stdout
    orders = {number: site.begin("Order", {"id": number, "count": int(number == 2)}) for number in range(1, 5)}
    queued = [site.begin("Queued", {"id": number}) for number in (5, 6)]
    for first in range(100, 100 + MANY, 1000):
        site.call(buggy.SERVICE, "Start", {"id": first, "count": 1000}).expect(200)
    assert [site.wait_paused(call)["repair"] for call in (orders[1], orders[2], queued[0])] == ["possible", "unfixed", "possible"]
    assert site.show(queued[1])["steps"] == "0", "a paused call has lost its slot"
    wait_until(lambda: len(json.loads(site.ctl("task", "list", "--stage", "paused", "--json").stdout)) == MANY + 3, 300, "all are paused")
    wait_until(lambda: site.is_alarmed() and bank.requests[3] and bank.requests[4], 120, "the alarm and the payments")
    site.restart()
    listed = site.ctl("task", "list", f"{buggy.SERVICE}/Order").stdout
    assert listed.count("repair: the method reaches code") == 2, listed
    shown = site.ctl("task", "show", orders[2]).stdout
    assert "deploy a fix" in shown and f"task repair {orders[2]} " in shown, shown
    site.ctl("task", "resume", orders[1])
    site.wait_paused(orders[1])
    assert "has passed a checkpoint" in site.refused("move", orders[1])
    assert site.done() == 0
    return orders, queued


def repair_calls(site, bank, orders, queued):
    site.deploy(buggy.write(site.workdir, 2))
    output = site.ctl("task", "repair", "--all", "--yes").stdout
    assert f"skipped {orders[2]} {buggy.SERVICE}/Order: step 1 " in output, output
    assert f"repaired: {MANY + 4} calls, skipped: 1" in output, output
    assert [site.end(call)["result"]["id"] for call in (orders[1], *queued)] == [1, 5, 6]

    assert "--at" in site.refused("repair", orders[2])
    assert "no such durable method" in site.refused("repair", orders[2], "--at", "Jobs/Count")
    assert "with the same response type" in site.refused("repair", orders[2], "--at", "Jobs/Other")
    assert "is not a request of Finish" in site.refused("repair", orders[2], "--at", "Jobs/Finish", "--request", '{"id": "x"}')
    assert "only to paused calls" in site.refused("repair", orders[3], "--at", "Jobs/Finish")
    site.ctl("task", "repair", orders[2], "--at", "Jobs/Finish", "--request", '{"id": 2, "count": 77}', "--yes")
    assert site.end(orders[2])["result"] == {"id": 2, "count": 77}

    wait_until(lambda: site.done() == MANY + 4 and not site.is_alarmed(), 300, "all repaired calls end")
    assert site.ctl("app", "prune", "buggy", "--yes", check=False).returncode == 1, "open payments do not keep their version"
    site.gateway.stop()
    site.gateway.start()
    site.wait_ready()
    site.ctl("task", "cancel", orders[4])
    assert "canceled or compensating" in site.refused("repair", orders[4])
    bank.stalled.clear()
    assert site.end(orders[3])["result"]["id"] == 3
    assert site.end(orders[4])["code"] == "canceled"
    for number, paths in {1: ["/v1/pay"], 2: ["/v1/pay"], 3: ["/v1/pay"], 4: ["/v1/pay", "/v2/refund"]}.items():
        assert sorted(path for path, _ in set(bank.requests[number])) == paths, bank.requests[number]
    site.ctl("app", "prune", "buggy", "--yes")


def older_application(site):
    site.deploy(apps.drop_semantics(site.write("old", OLD_PROTO, OLD_SOURCE.replace("DELAY", "MRN_FOREVER"))))
    call = site.begin("Run", {"id": 7}, "old.v1.Jobs")
    site.deploy(apps.drop_semantics(site.write("old", OLD_PROTO, OLD_SOURCE.replace("DELAY", "1000"))))
    assert "lacks (maroon.semantics) = 2" in site.refused("repair", call)
    site.ctl("task", "pause", call)
    assert "task resume" in site.ctl("task", "repair", call, "--at", "old.v1.Jobs/Run", "--yes").stdout
    assert site.show(call)["stage"] == "paused"
    site.ctl("task", "resume", call)
    assert site.end(call)["result"] == {"id": 7}


def changed_target(site):
    """The checkpoint's method is removed, and returns with a request that is too narrow."""
    def deploy(request="Job", method="Next"):
        source = GONE_SOURCE.replace("REQUEST", f"gone_{request.lower()}").replace("next", method.lower())
        site.deploy(site.write("gone", GONE_PROTO.replace("REQUEST", request).replace("Next", method), source), "--allow", "waiting-calls")

    deploy()
    site.ctl("task", "pause", "--all", "--yes")
    call = site.begin("Run", {"name": "too long"}, "gone.v1.Jobs")
    deploy(method="Other")
    site.ctl("task", "resume", "--all", "--yes")
    assert "the active version lacks the method" in site.wait_paused(call)["message"]
    assert "the active version lacks its method" in site.refused("repair", call)
    deploy("Short")
    site.ctl("task", "repair", call)
    wait_until(lambda: "the stored request does not fit" in site.show(call)["message"], 120, "the call pauses again")
    deploy()
    site.ctl("task", "repair", call)
    assert "result" in site.end(call)


def removed_field(site):
    """A repair drops no value of a request."""
    def deploy(fields, *flags):
        proto = OLD_PROTO.replace("uint32 id = 1;", fields)
        site.deploy(site.write("dues", proto, OLD_SOURCE.replace("old_", "dues_").replace("DELAY", "3600000000")), *flags)

    deploy("uint32 id = 1; uint32 cents = 2;")
    with_value, without = (site.begin("Run", {"id": 1, "cents": cents}, "dues.v1.Jobs") for cents in (700, 0))
    wait_until(lambda: all(site.show(call)["stage"] == "waiting" for call in (with_value, without)), 120, "the calls wait")
    deploy("uint32 id = 1; reserved 2;", "--allow", "waiting-calls")
    assert "its request has a value in cents" in site.refused("repair", with_value)
    site.ctl("task", "repair", without)
    assert [site.show(call)["version"] for call in (with_value, without)] == ["1", "2"]


def run(cluster):
    bank, outside = Bank(), cluster.workdir / "outside.conf"
    outside.write_text(f"[buggy.v1.Bank]\nurl = {bank.url}\nprotocol = rest\npause-max-ms = 1000\n")
    site = Site(cluster, local.free_port(), gateway_flags=("--outside-file", outside))
    repair_calls(site, bank, *pause_calls(site, bank))
    older_application(site)
    changed_target(site)
    removed_field(site)


if __name__ == "__main__":
    scenario.application(run, root=False)
