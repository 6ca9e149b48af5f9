"""Deployments under waiting calls, through a node, a gateway and maroonctl. A call survives the loss of its index and much larger rows. A
value that is too wide pauses a call, also across a crash, until an operator resumes or cancels it. A state that growing rows have filled
is emptied by a rollback and a prune."""
import re

from lib import http, local, scenario
from lib.process import wait_until
from lib.solo import Solo

SERVICE = "depot.v1.Depot"
MIB = 1 << 20

PROTO = """
message Row {{
  option (maroon.table) = {{key: "id" {index}}};
  uint64 id = 1;
  uint64 count = 2;
  string name = 3 [(maroon.max_bytes) = {name_bytes}];
  {more}
}}
message Rows {{ uint64 from = 1; uint64 count = 2; string name = 3 [(maroon.max_bytes) = 100]; }}
message Sum {{ uint64 sum = 1; }}
service Depot {{
  rpc Put(Rows) returns (Sum);
  rpc Total(Rows) returns (Sum) {{ option idempotency_level = NO_SIDE_EFFECTS; }}
  rpc Credit(Rows) returns (Sum) {{ option (maroon.durable) = true; }}
}}
"""

SOURCE = """
enum mrn_code depot_put(const struct depot_rows *request, struct depot_sum *response) {
    struct depot_row row;
    for (uint64_t id = request->from; id < request->from + request->count; id++) {
        depot_row_get(id, &row);
        mrn_copy(row.name, request->name);
        depot_row_save(&row);
    }
    response->sum = depot_row_count();
    return MRN_CODE_OK;
}

enum mrn_code depot_total(const struct depot_rows *request, struct depot_sum *response) {
    struct depot_row row;
    for (uint64_t id = request->from; id < request->from + request->count; id++) {
        depot_row_get(id, &row);
        response->sum += row.count;
    }
    return MRN_CODE_OK;
}

/* Waits until row 0 changes, adds one to each row, and counts the rows that have the name. */
enum mrn_code depot_credit(struct mrn_task *task, const struct depot_rows *request, struct depot_sum *response) {
    struct depot_row row;
    depot_row_get(0, &row);
    depot_row_wait(task, &row, MRN_FOREVER);
    for (uint64_t id = request->from; id < request->from + request->count; id++) {
        depot_row_get(id, &row);
        row.count++;
        depot_row_save(&row);
    }
#if INDEXED
    struct depot_row_scan scan = depot_row_by_name(request->name);
    while (depot_row_next(&scan, &row))
        response->sum++;
#endif
    return MRN_CODE_OK;
}
"""


def deploy(solo, *flags, indexed=True, name_bytes=8, more=""):
    """Returns the hash of the version."""
    index = 'index {name: "by_name" fields: ["name", "id"]}' if indexed else ""
    folder = solo.write("depot", PROTO.format(index=index, name_bytes=name_bytes, more=more), f"#define INDEXED {int(indexed)}\n{SOURCE}")
    return re.search(r"\(([0-9a-f]{12})\) is served", solo.deploy(folder, *flags)).group(1)


def number(solo, method, first, count, name=""):
    answer = solo.call(SERVICE, method, {"from": first, "count": count, "name": name})
    assert answer.status == 200, answer
    return int(answer.json().get("sum", 0))


def state(solo, call, wait_s=0):
    answer = http.request(solo.address, f"/v1/tx/{call}", headers={"Prefer": f"wait={wait_s}"}, timeout=wait_s + 60)
    return answer.json() if answer.status == 200 else {"state": "unavailable"}


def begin(solo, first, count, name):
    call = solo.call(SERVICE, "Credit", {"from": first, "count": count, "name": name}, {"Prefer": "respond-async"}).json()["id"]
    wait_until(lambda: state(solo, call)["state"] == "waiting", 120, "the call waits")
    return call


def end(solo, call):
    return wait_until(lambda: (now := state(solo, call, 5))["state"] == "executed" and now, 120, "the call ends")


def blocked_alarm(solo):
    return next((alarm for alarm in solo.alarms() if "blocked a durable call" in alarm), "")


def waiting_calls(solo):
    deploy(solo)
    number(solo, "Put", 1, 1000, "small")
    number(solo, "Put", 2000, 20, "other")
    large, fixed, canceled = begin(solo, 1, 1000, "small"), begin(solo, 2000, 10, "other"), begin(solo, 2010, 10, "other")
    deploy(solo, "--allow", "waiting-calls", indexed=False, name_bytes=50, more="string note = 4 [(maroon.max_bytes) = 2500];")
    for row in (2005, 2015):
        number(solo, "Put", row, 1, "longer than eight bytes")
    solo.restart()
    number(solo, "Put", 0, 1)
    assert end(solo, large)["result"] == {"sum": "1000"}
    assert number(solo, "Total", 1, 1000) == 1000

    wait_until(lambda: f"call={fixed}: call paused for an operator to repair" in solo.ctl("app", "logs").stdout, 120, "it is logged")
    for _ in range(2):
        wait_until(lambda: f"call {fixed}: " in blocked_alarm(solo), 120, "the alarm")
        assert "Row id" not in blocked_alarm(solo), "the role read sees a key"
        wait_until(lambda: state(solo, canceled)["state"] == "paused", 120, "the other call is paused too")
        assert number(solo, "Total", 2000, 20) == 0, "their steps were undone"
        solo.restart()
    assert "Row id 2015 has more in name" in solo.ctl("task", "show", canceled).stdout
    number(solo, "Put", 2005, 1, "other")
    solo.ctl("task", "resume", fixed)
    assert end(solo, fixed)["result"] == {"sum": "19"}
    wait_until(lambda: f"call {canceled}: " in blocked_alarm(solo), 120, "the alarm names the next call")
    solo.ctl("task", "cancel", canceled)
    assert end(solo, canceled)["code"] == "canceled"
    assert number(solo, "Total", 2000, 20) == 10
    wait_until(lambda: not blocked_alarm(solo), 120, "the alarm ends")
    number(solo, "Put", 2015, 1, "other")


def used_bytes(solo):
    settings = http.request(solo.admin, "/v1/settings").json()["settings"]
    return int(next(setting for setting in settings if setting["name"] == "state-bytes")["inUse"])


def full_state(solo):
    """The plan refuses a version whose rows will not fit, so the rows are added after the deployment."""
    small = deploy(solo, name_bytes=9)
    solo.ctl("app", "prune", "depot", "--yes")
    deploy(solo, name_bytes=9, more="string text = 5 [(maroon.max_bytes) = 2000];")
    first = 10000
    for count in (500, 50, 1):
        while (answer := solo.call(SERVICE, "Put", {"from": first, "count": count})).status == 200:
            first += count
    assert (answer.status, answer.json()["code"]) == (429, "resource_exhausted") and "retry-after" in answer.headers, answer
    assert answer.json()["message"].startswith(f"the state is full: state-bytes is {8 * MIB};"), answer
    rows = number(solo, "Put", 0, 0)
    solo.ctl("app", "activate", "depot", small, "--yes")
    solo.ctl("app", "prune", "depot", "--yes")
    solo.restart()
    wait_until(lambda: 0 < used_bytes(solo) < MIB, 120, "the rows have shrunk without any traffic")
    assert number(solo, "Put", first, 1000) == rows + 1000
    assert number(solo, "Total", 0, 3000) == 1010


def run(cluster):
    solo = Solo(cluster, local.free_port(), "--state-bytes", 8 * MIB)
    waiting_calls(solo)
    full_state(solo)


if __name__ == "__main__":
    scenario.application(run, root=False)
