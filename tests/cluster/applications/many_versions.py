"""More versions have waiting calls than one page of the nodes' list holds. After a restart, each call sends its external request and
finishes in its own version, a reader follows, and unused versions go. A prune of many rows then runs beside calls."""
import json
import threading

from lib import http, local, mock, scenario
from lib.process import wait_until
from lib.reader import READER, Reader
from lib.solo import Solo

VERSIONS = 132
ROWS = 6000
SERVICE = "trial.v1.Trial"
PROTO = """import "google/api/annotations.proto";
message Note { uint32 version = 1 [json_name = "in001"]; }
service Rest { option (maroon.external) = true; rpc Send(Note) returns (Note) { option (google.api.http) = {post: "/" body: "*"}; } }
service Connect { option (maroon.external) = true; rpc Send(Note) returns (Note); }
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
    struct trial_note note = {.version = (uint8_t)VERSION[8]}, answer;
    (void)(note.version % 2 ? rest_send(task, &note, &answer) : connect_send(task, &note, &answer));
    struct trial_gate gate = {.id = 1};
    (void)trial_gate_wait(task, &gate, 86400 * MRN_SECOND);
    response->n = (uint8_t)VERSION[8];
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


def send_requests(solo):
    """The service withholds its responses until it has all requests, so that no step changes which versions are loaded."""
    notes, complete = {}, threading.Event()

    def respond(request):
        notes.update(request.json())
        complete.wait()
        request.reply(200, {})

    settings = f"url = {mock.Server(respond).url}\nat-once = {VERSIONS}\ntimeout-ms = 600000\n"
    (solo.workdir / "outside").write_text(f"[trial.v1.Rest]\nprotocol = rest\n{settings}[trial.v1.Connect]\n{settings}")
    solo.add_gateway("sender", "--outside-file", solo.workdir / "outside")
    wait_until(lambda: len(notes) == VERSIONS, 300, "each request arrives with the field name of its own version")
    assert notes == {f"in{version:03}": version for version in range(1, VERSIONS + 1)}, notes
    complete.set()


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
        changed = module.replace(b"version=\x01", b"version=" + bytes([version + 1])).replace(b"in001", b"in%03d" % (version + 1))
        (solo.workdir / "next.wasm").write_bytes(changed)
        printed = solo.deploy("next.wasm")
    assert f"{VERSIONS} calls wait" in printed and len(versions()) == VERSIONS + 1, printed

    solo.restart()
    send_requests(solo)
    solo.call(SERVICE, "Open", {}, {"Idempotency-Key": "open"}).expect(200)
    for version, call in calls.items():
        wait_until(lambda at=f"/v1/tx/{call}": http.request(solo.address, at).json()["state"] == "executed", 300,
                   f"the call of version {version} ends")
        answer = http.request(solo.address, f"/v1/tx/{call}")
        assert answer.json()["result"] == {"n": str(version)}, answer
    wait_until(lambda: len(versions()) == 64 + 2, 60, "unused versions are evicted")

    for _ in range(ROWS // 1000):
        solo.call(SERVICE, "Add", {"n": 1000}).expect(200)
    solo.deploy(solo.write("trial", PROTO.replace("= 100", "= 8"), SOURCE))
    assert "only the active version is left" in solo.ctl("app", "prune", "trial", "--yes").stdout
    assert solo.call(SERVICE, "Add", {"n": 1}).json() == {"n": str(ROWS + 1)}
    reader.wait_current()
    wait_until(lambda: not solo.alarms(), 60, "the alarms about unsent requests end")


if __name__ == "__main__":
    scenario.application(many_versions, programs=[READER], root=False)
