"""More than 64 versions have waiting calls. Each call finishes in its own version after a restart, a reader follows, and unused versions
go. A prune of many rows then runs beside calls."""
import json

from lib import http, local, scenario
from lib.process import wait_until
from lib.reader import READER, Reader
from lib.solo import Solo

VERSIONS = 70
ROWS = 6000
SERVICE = "trial.v1.Trial"
PROTO = """
message Number { uint64 n = 1; }
message Gate { option (maroon.table) = {key: "id"}; uint64 id = 1; uint64 sum = 2; }
message Row {
  option (maroon.table) = {key: "id" index {name: "by_name" fields: ["name"]}};
  uint64 id = 1;
  string name = 2 [(maroon.max_bytes) = 100];
}
service Trial {
  rpc Wait(Number) returns (Number) { option (maroon.durable) = true; }
  rpc Open(Number) returns (Number);
  rpc Add(Number) returns (Number);
}
"""
SOURCE = """
static volatile const char VERSION[] = "version=\\x01";
enum mrn_code trial_wait(struct mrn_task *task, const struct trial_number *request, struct trial_number *response) {
    struct trial_gate gate = {.id = 1};
    (void)trial_gate_wait(task, &gate, 86400 * MRN_SECOND);
    response->n = (uint64_t)VERSION[8];
    return MRN_CODE_OK;
}
enum mrn_code trial_open(const struct trial_number *request, struct trial_number *response) {
    trial_gate_insert(&(struct trial_gate){.id = 1});
    return MRN_CODE_OK;
}
enum mrn_code trial_add(const struct trial_number *request, struct trial_number *response) {
    for (uint64_t i = 0; i < request->n; i++)
        trial_row_insert(&(struct trial_row){.id = trial_row_count(), .name = "name"});
    response->n = trial_row_count();
    return MRN_CODE_OK;
}
"""


def many_versions(cluster):
    solo = Solo(cluster, local.free_port())
    reader = Reader(cluster, solo)
    folder = solo.write("trial", PROTO, SOURCE)
    solo.deploy(folder)
    module = (folder / "trial.wasm").read_bytes()
    assert module.count(b"version=\x01") == 1

    def versions():
        return json.loads(solo.ctl("app", "versions", "--json").stdout)

    calls = {}
    for version in range(1, VERSIONS + 1):
        calls[version] = solo.call(SERVICE, "Wait", {}, {"Prefer": "respond-async"}).expect(202).headers["maroon-tx-id"]
        wait_until(lambda at=f"/v1/tx/{calls[version]}": http.request(solo.address, at).json()["state"] == "waiting", 60,
                   "the call starts before the next deployment", interval=0.005)
        (solo.workdir / "next.wasm").write_bytes(module.replace(b"version=\x01", b"version=" + bytes([version + 1])))
        printed = solo.deploy("next.wasm")
    assert f"{VERSIONS} calls wait" in printed and len(versions()) == VERSIONS + 1, printed

    solo.restart()
    solo.call(SERVICE, "Open", {}, {"Idempotency-Key": "open"}).expect(200)
    for version, call in calls.items():
        wait_until(lambda at=f"/v1/tx/{call}": http.request(solo.address, at).status == 200, 300, f"the call of version {version} ends")
        answer = http.request(solo.address, f"/v1/tx/{call}")
        assert answer.json()["result"] == {"n": str(version)}, answer
    wait_until(lambda: len(versions()) == 64 + 2, 60, "unused versions are evicted")

    for _ in range(ROWS // 1000):
        solo.call(SERVICE, "Add", {"n": 1000}).expect(200)
    solo.deploy(solo.write("trial", PROTO.replace("= 100", "= 8"), SOURCE))
    assert "only the active version is left" in solo.ctl("app", "prune", "trial", "--yes").stdout
    assert solo.call(SERVICE, "Add", {"n": 1}).json() == {"n": str(ROWS + 1)}
    reader.wait_current()
    assert not solo.alarms()


if __name__ == "__main__":
    scenario.application(many_versions, programs=[READER], root=False)
