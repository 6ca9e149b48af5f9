"""GET /v1/calls, and the requests in histories: rows, keys, callers, values, failing calls, secrets, and a history that is too short."""
import hashlib
import json
import urllib.parse

from lib import cluster as c
from lib import http, mock, scenario
from lib.identities import write_private
from lib.local import free_port
from lib.process import wait_passes, wait_until
from lib.reader import READER, Reader
from lib.solo import Solo

DESK = "desk.v1.Desk"
LIMIT_BYTES = 1 << 20
KEYS = {"ada": "the-api-key-of-ada-0123456789abcdef", "bob": "the-api-key-of-bob-0123456789abcdef"}
SECRET = "correct-horse-battery"
ODD = "<b>'\"\u001b %s é"
RETRIES, HELD, REFUSED = 501, 502, 503  # what the bank does with a payment of this id

PROTO = """option (maroon.semantics) = 2;
enum Kind { KIND_PLAIN = 0; KIND_BOX = 1; }
message Ticket { option (maroon.table) = {key: "id"}; uint64 id = 1; string text = 2; }
message Seat {
  option (maroon.table) = {key: ["hall", "line", "kind", "tag"]};
  bytes tag = 1 [(maroon.max_bytes) = 8]; Kind kind = 2; sint32 line = 3; string hall = 4 [(maroon.max_bytes) = 40];
}
message Login { string name = 1; string password = 2; bytes api_token = 3; repeated sint64 numbers = 4; }
message Job { uint64 id = 1; string text = 2; repeated Login logins = 3; string visit = 4 [(maroon.header) = "Cookie:visit"]; }
message Session {
  string visit = 1 [(maroon.header) = "X-Api-Key"]; map<string, string> headers = 2; Login credentials = 3; uint64 tokens = 4;
}
message User { option (maroon.table) = {key: "id"}; uint64 id = 1; string password_hash = 2; }
message Invite { option (maroon.table) = {key: "token"}; string token = 1; }
message None {}
service Desk {
  rpc Put(Job) returns (None) { ANYONE }
  rpc Open(Session) returns (Session) { ANYONE }
  rpc Drop(Job) returns (None) { ANYONE }
  rpc Book(Seat) returns (None) { ANYONE }
  rpc Fail(Job) returns (None) { ANYONE }
  rpc Await(Job) returns (None) { ANYONE option (maroon.durable) = true; }
  rpc Join(Invite) returns (None) { ANYONE option (maroon.durable) = true; }
  rpc Issue(Invite) returns (None) { ANYONE }
  rpc Redeem(Invite) returns (None) {
    ANYONE option (maroon.durable) = true; option (maroon.queue) = {key: "token" concurrency: 1 backlog: 1};
  }
  rpc Queued(Job) returns (None) { ANYONE option (maroon.durable) = true; option (maroon.queue) = {concurrency: 1}; }
  rpc Charge(Job) returns (None) { ANYONE option (maroon.durable) = true; }
  rpc Parent(Job) returns (None) { ANYONE option (maroon.durable) = true; }
  rpc Mail(Job) returns (None) { ANYONE option (maroon.durable) = true; }
  rpc Crash(Job) returns (None) { ANYONE option (maroon.durable) = true; }
}
service Bank { option (maroon.external) = true; rpc Pay(Job) returns (Job); }
service Post { option (maroon.external) = true; rpc Send(Job) returns (None); }
""".replace("ANYONE", 'option (maroon.allow) = "anyone";')
SOURCE = """#define ARGUMENTS const struct desk_job *job, struct desk_none *none
enum mrn_code desk_put(ARGUMENTS) {
    struct desk_ticket ticket;
    for (int i = 0; i < 2; i++) {
        desk_ticket_get(job->id, &ticket);
        ticket.text = job->text;
        desk_ticket_save(&ticket);
    }
    return MRN_CODE_OK;
}
enum mrn_code desk_open(const struct desk_session *request, struct desk_session *response) {
    desk_user_save(&(struct desk_user){.id = 1, .password_hash = request->visit});
    *response = *request;
    return MRN_CODE_OK;
}
enum mrn_code desk_drop(ARGUMENTS) { desk_ticket_delete(job->id); return MRN_CODE_OK; }
enum mrn_code desk_book(const struct desk_seat *seat, struct desk_none *none) { desk_seat_save(seat); return MRN_CODE_OK; }
enum mrn_code desk_fail(ARGUMENTS) { desk_put(job, none); return mrn_fail(MRN_CODE_ABORTED, "on purpose"); }
enum mrn_code desk_await(struct mrn_task *task, ARGUMENTS) {
    struct desk_ticket ticket;
    desk_ticket_get(job->id, &ticket);
    desk_ticket_wait(task, &ticket, MRN_FOREVER);
    return MRN_CODE_OK;
}
enum mrn_code desk_join(struct mrn_task *task, const struct desk_invite *request, struct desk_none *none) {
    struct desk_invite invite;
    desk_invite_get(request->token, &invite);
    desk_invite_wait(task, &invite, MRN_FOREVER);
    return MRN_CODE_OK;
}
enum mrn_code desk_issue(const struct desk_invite *request, struct desk_none *none) {
    for (int i = 0; i < 2; i++)
        desk_invite_insert(&(struct desk_invite){.token = request->token});
    return MRN_CODE_OK;
}
enum mrn_code desk_redeem(struct mrn_task *task, const struct desk_invite *request, struct desk_none *none) {
    return desk_join(task, request, none);
}
enum mrn_code desk_queued(struct mrn_task *task, ARGUMENTS) { mrn_sleep(task, 3600 * MRN_SECOND); return MRN_CODE_OK; }
enum mrn_code desk_charge(struct mrn_task *task, ARGUMENTS) {
    desk_fail_on_failure(task, job);
    return bank_pay(task, job, &(struct desk_job){0});
}
enum mrn_code desk_parent(struct mrn_task *task, ARGUMENTS) { return desk_charge_answer(task, desk_charge_ask(task, job), none); }
enum mrn_code desk_mail(struct mrn_task *task, ARGUMENTS) { return post_send(task, job, none); }
enum mrn_code desk_crash(struct mrn_task *task, ARGUMENTS) { mrn_sleep(task, 1000); __builtin_trap(); }
"""


def pay(request):
    number = int(request.json()["id"])
    request.reply(*{RETRIES: (500, {"code": "internal", "message": "the bank is down"}), HELD: (200, {"id": "many"}),
                    REFUSED: (400, {"code": "failed_precondition", "message": "refused"})}[number])


class Desk:
    def __init__(self, cluster):
        work = cluster.workdir
        (work / "outside.conf").write_text(f"[desk.v1.Bank]\nurl = {mock.Server(pay).url}\n")
        (work / "auth.conf").write_text("".join(f"[key {name}]\nsha256 = {hashlib.sha256(key.encode()).hexdigest()}\n"
                                                for name, key in KEYS.items()))
        self.solo = Solo(cluster, free_port(), gateway_flags=("--outside-file", "outside.conf", "--auth-file", "auth.conf"))
        self.reader = Reader(cluster, self.solo, environment={"MAROON_COMPILERS": "tcc"},
                             keys={"changes-bytes": LIMIT_BYTES, "admin-token-file": write_private(work / "token", "0123456789abcdef" * 2)})
        self.solo.deploy(self.solo.write("desk", PROTO, SOURCE))

    def call(self, method, message, caller=None, key=None):
        headers = {**({"authorization": f"Bearer {KEYS[caller]}"} if caller else {}), **({"idempotency-key": key} if key else {})}
        if method in ("Put", "Drop", "Book", "Fail", "Issue"):
            return self.solo.call(DESK, method, message, headers).headers["maroon-tx-id"]
        number = self.solo.call(DESK, method, message, {**headers, "prefer": "respond-async"}).json()["id"]
        wait_until(lambda: self.history(number), 120, "the call has started")
        return number

    def get(self, path):
        self.reader.wait_current()
        answer = self.reader.request(path)
        assert answer.status == 200, answer
        return answer.json()

    def history(self, number):
        return self.get(f"/v1/calls/{number}/history")["events"]

    def find(self, **query):
        return self.get(f"/v1/calls?{urllib.parse.urlencode(query, quote_via=urllib.parse.quote)}")

    def ids(self, part="calls", **query):
        return [call["id"] for call in self.find(**query)[part]]

    def all_ids(self, **query):
        page = self.find(**query)
        found = page["calls"]
        while page["more"]:
            page = self.find(**query, after=page["cursor"])
            found += page["calls"]
        return [call["id"] for call in found]


def check_rows(desk):
    first, failed, _ = desk.call("Put", {"id": 1, "text": ODD}), desk.call("Fail", {"id": 1}), desk.call("Put", {"id": 2})
    waiters = [desk.call("Await", {"id": 1}) for _ in range(2)]
    page = desk.find(table="desk.Ticket", key=1)
    call, = page["calls"]
    assert call["id"] == first and call["step"]["request"]["text"] == ODD and call["end"]["code"] == "ok", call
    assert [call["id"] for call in page["running"]] == waiters and page["running"][0]["state"]["waitsFor"] == "Ticket id 1", page
    assert "problem" not in page["running"][0]["state"] and not page["moreRunning"]
    assert desk.find(table="desk.Ticket", key=1, limit=1)["moreRunning"]
    dropped = desk.call("Drop", {"id": 1})
    wait_until(lambda: desk.ids("running", table="desk.Ticket", key=1) == [], 120, "the calls wake")
    assert desk.ids(table="desk.Ticket", key=1) == desk.all_ids(table="desk.Ticket", key=1, limit=1) == [dropped, first]
    assert [(call["id"], call["end"]["code"]) for call in desk.find(value=1)["calls"]] == [
        (waiters[1], "ok"), (waiters[0], "ok"), (failed, "aborted")]
    booked = desk.call("Book", {"hall": ODD, "line": -3, "kind": "KIND_BOX", "tag": "AP8="})
    desk.call("Book", {"hall": ODD, "line": 3, "kind": "KIND_BOX", "tag": "AP8="})
    for key in ([ODD, "-3", "KIND_BOX", "AP8="], [ODD, -3, 1, "AP8"]):
        assert desk.ids(table="desk.Seat", key=json.dumps(key)) == [booked], key


def check_keys_and_callers(desk):
    calls = [desk.call("Put", {"id": 10}, caller, "k 1") for caller in ("ada", "bob", "ada")]
    assert desk.ids(idempotencyKey="k 1") == calls[::-1] and desk.ids(idempotencyKey="k") == []
    assert desk.ids(caller="key:ada") == [calls[2], calls[0]] and desk.ids(caller="ada") == desk.ids(caller="") == []
    assert desk.history(calls[1])[0]["caller"] == "key:bob"
    waiting, retry = (desk.call("Await", {"id": 10}, "bob", "wait") for _ in range(2))
    assert [call.get("end", {}).get("id") for call in desk.find(idempotencyKey="wait")["calls"]] == [waiting, None], retry
    _, queued = (desk.call("Queued", {"text": text}) for text in ("first", "second"))
    assert desk.ids(value="second") == desk.ids("running", value="second") == [queued]
    return waiting


def check_secrets(desk):
    message = {"visit": SECRET, "logins": [{"name": "grace", "password": SECRET, "apiToken": "c2VjcmV0LWJ5dGVz", "numbers": [-77]}]}
    number = desk.call("Await", message)
    shown = {"id": "0", "text": "", "visit": "(hidden)",
             "logins": [{"name": "grace", "password": "(hidden)", "apiToken": "", "numbers": ["-77"]}]}
    assert desk.history(number)[0]["request"] == desk.find(id=number)["running"][0]["state"]["request"] == shown
    assert desk.ids(value="grace") == desk.ids(value=-77) == [number]
    assert desk.ids(value=SECRET) == desk.ids("running", value=SECRET) == []
    stored = b"".join(path.read_bytes() for path in (desk.reader.data_dir / "changes").iterdir())
    assert b"grace" in stored and not any(text.encode() in stored for text in (SECRET, "secret-bytes", *KEYS.values()))
    unordered = b"\x12\x01a\x08\x15\x78\x01\x12\x01b"  # text, id, an unknown field, and text again
    answer = http.request(desk.solo.address, f"/{DESK}/Put", "POST", unordered, {"content-type": "application/proto"})
    assert desk.history(answer.headers["maroon-tx-id"])[0]["request"] == {"id": "21", "text": "b", "logins": [], "visit": ""}
    assert "request" not in desk.history(desk.call("Put", {"id": 20, "text": "x" * 5000}))[0]

    session = {"visit": SECRET, "headers": {"Accept": "*/*", "Authorization": SECRET}, "credentials": {"name": SECRET}, "tokens": "7"}
    step, row, end = desk.history(desk.call("Open", session))
    shown = {"visit": "(hidden)", "headers": {"Accept": "*/*", "Authorization": "(hidden)"}, "tokens": "7"}
    assert step["request"] == shown and end["response"] == {**shown, "credentials": "(hidden)"}, (step, end)
    assert row["row"] == {"id": "1", "passwordHash": "(hidden)"}, row

    joining = desk.call("Join", {"token": SECRET}, "ada")
    assert "Invite (hidden)" in (text := str(desk.history(joining))) and SECRET not in text, text
    ada = {"authorization": f"Bearer {KEYS['ada']}"}
    waits_for = wait_until(lambda: http.request(desk.solo.address, f"/v1/tx/{joining}", headers=ada).expect(200).json().get("waitsFor"),
                           60, "the call waits")
    assert waits_for == "Invite", waits_for
    assert "Invite (hidden)" in desk.solo.ctl("task", "show", joining).stdout
    desk.solo.ctl("task", "cancel", joining)

    holding, queued = (desk.call("Redeem", {"token": SECRET}) for _ in range(2))
    assert desk.history(queued)[-1]["for"] == "queue"
    assert 'full for the key "(hidden)#' in desk.solo.call(DESK, "Redeem", {"token": SECRET}).expect(429).json()["message"]
    desk.solo.ctl("task", "cancel", holding)
    desk.solo.ctl("task", "cancel", queued)
    repeated = desk.call("Issue", {"token": SECRET})
    assert "Invite (hidden) exists already" in str(desk.history(repeated))
    assert SECRET not in str([desk.history(call) for call in (queued, repeated)])


def check_failing(desk):
    assert desk.ids("running", failing=1) == []
    paused = desk.call("Await", {"id": 30})
    desk.solo.ctl("task", "pause", paused, "--yes")
    expected = {paused: ("paused", "an operator"),
                desk.call("Crash", {}): ("paused", "unreachable"),
                desk.call("Charge", {"id": RETRIES}): ("retrying", "desk.v1.Bank/Pay: "),
                desk.call("Charge", {"id": REFUSED}): ("retrying", "compensation desk.v1.Desk/Fail: on purpose"),
                desk.call("Parent", {"id": HELD}): ("held", "child call "),
                desk.call("Mail", {}): ("unclaimed", "desk.v1.Post/Send: no gateway")}

    def marked():
        """A call is also "unclaimed" while the gateway is slow to claim it."""
        states = {call["id"]: call["state"] for call in desk.find(failing=1)["running"]}
        assert len(states) == len(expected) + 1, states
        for number, (problem, reason) in expected.items():
            assert states[number]["problem"] == problem and reason in states[number]["reason"], states[number]
        return states
    states = wait_passes(marked, 120, "the calls and one child fail")
    assert "[maroon:" not in json.dumps(states), states
    assert all(("request" in state) != (state["stage"] == "undoing") for state in states.values()), states
    child, = states.keys() - expected.keys()
    assert desk.history(child)[1]["request"]["id"] == str(HELD)
    assert [call.get("state", {}).get("problem") for call in desk.find(id=f"{paused},12345")["running"]] == ["paused", None]


def check_arguments(desk):
    for query in ("", "key=1", "table=desk.Ticket", "table=desk.No&key=1", "table=desk.Ticket&key=-1", "table=desk.Seat&key=x",
                  "table=desk.Seat&key=[1,2147483648,0,1]", "caller=a&value=b", "id=1,", "id=" + ",".join("1" * 101), "failing=0",
                  "value=1&limit=101", "value=1&after=x", "value=1&other=2"):
        assert desk.reader.request(f"/v1/calls?{query}").status == 400, query
    assert http.request(desk.reader.address, "/v1/calls?failing=1").status == 401


def check_retention(desk, waiting):
    """The index spans segments and restarts. A call in progress is found after its history is gone."""
    writers = [desk.call("Put", {"id": 40, "text": "x" * 1500}) for _ in range(60)]
    desk.reader.wait_current()
    desk.reader.restart()
    assert desk.all_ids(table="desk.Ticket", key=40, limit=7) == writers[::-1]
    before = desk.find(caller="key:bob")
    for _ in range(12):
        desk.call("Put", {"id": 41, "text": "x" * 100000})
    for query in ({"caller": "key:bob"}, {"idempotencyKey": "wait"}, {"value": 10}, {"table": "desk.Ticket", "key": 10}):
        page = desk.find(**query)
        assert page["calls"] == [] and [call["id"] for call in page["running"]] == [waiting], page
        assert int(page["oldestEpoch"]) > int(before["epoch"]) and int(page["oldestTimeUs"]) > 0, page
        assert page["running"][0]["state"]["request"]["id"] == "10"
    assert sum(path.stat().st_size for path in (desk.reader.data_dir / "changes").iterdir()) <= LIMIT_BYTES
    assert desk.reader.status()["alarms"] == []


def searches(cluster):
    desk = Desk(cluster)
    check_rows(desk)
    waiting = check_keys_and_callers(desk)
    check_secrets(desk)
    check_failing(desk)
    check_arguments(desk)
    check_retention(desk, waiting)


if __name__ == "__main__":
    scenario.main(searches, programs=(c.NODE, c.GATEWAY, c.CTL, READER), root=False)
