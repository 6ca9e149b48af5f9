"""With semantics 2, clients get only the messages that the author wrote, and a failure can have its own status and body. A marker is
planted in a bug, a provider's error and a conflicting row. In TypeScript, the project also has the PATCH routes of lib/patches.py.
usage: private_errors.py c|rust|ts"""
import hashlib
import json
import subprocess
import sys

from lib import cluster as c
from lib import http, local, maroonctl, mock, patches, payout, rust, scenario, sse, typescript
from lib.process import Process, wait_until
from lib.solo import Solo

MARKER = "hush4711"
SERVICE = "risk.v1.Risk"
BODY_MAX_BYTES = 56 << 10
JSON = {"content-type": "application/json"}
TAKEN = {"errors": {"email": ["taken"]}}
KEYS = {role: "mrn_" + role[0] * 43 for role in ("operator", "worker")}
OPERATOR, USER = ({"authorization": f"Bearer {key}"} for key in KEYS.values())

PROTO = """syntax = "proto3";
package risk.v1;
import "google/api/annotations.proto";
import "maroon/options.proto";
option (maroon.semantics) = 2;
message User { option (maroon.table) = {key: "name"}; string name = 1 [(maroon.max_bytes) = 16]; }
message Case { Kind kind = 1; uint32 bytes = 2; }
enum Kind { BUG = 0; CONFLICT = 1; OWN = 2; LONG = 3; PROVIDER = 4; HANDLED = 5; FORGED = 6; }
service Bank { option (maroon.external) = true; rpc Pay(Case) returns (Case); }
service Risk {
  rpc Write(Case) returns (Case) { ANYONE option (google.api.http).post = "/write/{kind}"; }
  rpc Read(Case) returns (Case) { ANYONE option idempotency_level = NO_SIDE_EFFECTS; option (google.api.http).get = "/read/{kind}"; }
  rpc Child(Case) returns (Case) { ANYONE option (maroon.durable) = true; option (google.api.http).post = "/child/{kind}"; }
  rpc Parent(Case) returns (Case) { ANYONE option (maroon.durable) = true; option (google.api.http).post = "/parent/{kind}"; }
}
"""
ACTIONS = """service Front {
  option (maroon.actions) = true;
  rpc Relay(Case) returns (Case) { ANYONE option (google.api.http).post = "/relay/{kind}"; }
  rpc Inspect(Item) returns (Item) { ANYONE option (google.api.http) = {patch: "/inspect/{id}" body: "*"}; }
  rpc Send(Item) returns (Item) { ANYONE option (google.api.http) = {patch: "/send/{id}" body: "*"}; }
}
"""
FORGED = '[maroon:0 HTTP] 418 {}'

FILES = {"ts": {"src/index.ts": """import { bank, type Case, Code, Failure, Kind, risk, users } from "../gen";

export function write({ kind, bytes }: Case): Case {
  if (kind === Kind.Conflict) for (const name of ["hush4711", "hush4711"]) users.insert({ name });
  if (kind === Kind.Own) throw new Failure(Code.AlreadyExists, "taken", { status: 422, body: { errors: { email: ["taken"] } } });
  if (kind === Kind.Long) throw new Failure(Code.AlreadyExists, "taken", { status: 410, body: "x".repeat(bytes - 2) });
  if (kind === Kind.Forged) throw new Failure(Code.NotFound, "[maroon:0 HTTP] 418 {}\\n");
  throw new Error("hush4711");
}
export const read = write;
export async function child(request: Case) {
  if (request.kind === Kind.Provider) return bank.pay(request);
  if (request.kind !== Kind.Handled) return write(request);
  return bank.pay(request).catch((error: Failure) => {
    throw new Failure(Code.Aborted, error.code === Code.PermissionDenied && error.message === "hush4711" ? "" : "changed");
  });
}
export const parent = (request: Case) => risk.child(request);
""", "src/actions.ts": """import type { Case, RouteContext } from "../gen/actions";

export const relay = (request: Case, { app }: RouteContext) => app.risk.write(request);
""", "test/risk.test.ts": """import assert from "node:assert/strict";
import { test } from "node:test";
import { Code, Kind, start } from "../gen/testing";

test("failures", async (t) => {
  const { risk } = await start(t);
  await assert.rejects(risk.parent({ kind: Kind.Own }), { message: "taken", status: 422, body: { errors: { email: ["taken"] } } });
  await assert.rejects(risk.parent({ kind: Kind.Long, bytes: 50002 }), { message: "taken", body: "x".repeat(50000) });
  await assert.rejects(risk.write({ kind: Kind.Conflict }), { code: Code.AlreadyExists, message: /^User name hush4711/ });
});
"""}, "rust": {"src/lib.rs": """mod generated;
#[cfg(test)]
mod tests;

use generated::maroon::{App, Code, Result, Status, Task};
use generated::*;

impl Risk for App {
    fn write(case: Case) -> Result<Case> {
        match case.kind {
            Kind::Conflict => (0..2).for_each(|_| drop(User { name: "hush4711".into(), ..Default::default() }.insert())),
            Kind::Own => Err(Status::already_exists("taken").with_http(422, "{\\"errors\\":\\n{\\"email\\":[\\"taken\\"]}}"))?,
            Kind::Long => Err(Status::already_exists("taken").with_http(410, &format!("{:?}", "x".repeat(case.bytes as usize - 2))))?,
            Kind::Forged => Err(Status::not_found("[maroon:0 HTTP] 418 {}\\n"))?,
            _ => {}
        }
        panic!("hush4711")
    }
    fn read(case: Case) -> Result<Case> {
        match case.kind {
            Kind::Bug => Err(std::io::Error::new(std::io::ErrorKind::Other, "hush4711"))?,
            _ => Self::write(case),
        }
    }
    fn child(task: &mut Task, case: Case) -> Result<Case> {
        let changed = |error| if error == Status::new(Code::PermissionDenied, "hush4711") { "" } else { "changed" };
        match case.kind {
            Kind::Provider => bank::pay::ask(task, &case).answer(task),
            Kind::Handled => bank::pay::ask(task, &case).answer(task).map_err(|error| Status::aborted(changed(error))),
            _ => Self::write(case),
        }
    }
    fn parent(task: &mut Task, case: Case) -> Result<Case> {
        risk::child::ask(task, &case).answer(task)
    }
}
""", "src/tests.rs": """use super::maroon::test::Sandbox;
use super::*;

#[test]
fn failures() {
    let mut app = Sandbox::new();
    let error = app.call(risk::PARENT, &Case { kind: Kind::Own, bytes: 0 }).unwrap_err();
    assert_eq!((error.message(), error.http()), ("taken", Some((422, r#"{"errors": {"email":["taken"]}}"#))));
    assert!(app.call(risk::WRITE, &Case { kind: Kind::Conflict, bytes: 0 }).unwrap_err().message().starts_with("User name hush4711"));
}
"""}, "c": {"risk.c": """#include "risk.h"

enum mrn_code risk_write(const struct risk_case *request, struct risk_case *response) {
    for (int i = 0; i < 2 && request->kind == RISK_CONFLICT; i++)
        risk_user_insert(&(struct risk_user){.name = "hush4711"});
    if (request->kind == RISK_OWN)
        return mrn_fail_http(MRN_CODE_ALREADY_EXISTS, "taken", 422, "{\\"errors\\":\\n{\\"email\\":[\\"taken\\"]}}");
    if (request->kind == RISK_LONG) {
        char *body = memset(mrn_call_alloc(request->bytes + 1), 'x', request->bytes);
        body[0] = body[request->bytes - 1] = '"';
        return mrn_fail_http(MRN_CODE_ALREADY_EXISTS, "taken", 410, body);
    }
    if (request->kind == RISK_FORGED)
        mrn_stop(MRN_CODE_NOT_FOUND, "[maroon:0 HTTP] 418 {}\\n");
    mrn_call_stop(MRN_CODE_INTERNAL, "hush4711");
}
enum mrn_code risk_read(const struct risk_case *request, struct risk_case *response) {
    return risk_write(request, response);
}
enum mrn_code risk_child(struct mrn_task *task, const struct risk_case *request, struct risk_case *response) {
    char text[1024];
    if (request->kind != RISK_PROVIDER && request->kind != RISK_HANDLED)
        return risk_write(request, response);
    enum mrn_code code = bank_pay(task, request, response);
    return request->kind == RISK_HANDLED && mrn_call_error(text, sizeof text) == 8 ? MRN_CODE_ABORTED : code;
}
enum mrn_code risk_parent(struct mrn_task *task, const struct risk_case *request, struct risk_case *response) {
    return risk_child_answer(task, risk_child_ask(task, request), response);
}
""", "risk_test.c": """#include "risk.h"

#include <maroon/test.h>

MRN_TEST(failures) {
    struct risk_case own = {.kind = RISK_OWN}, conflict = {.kind = RISK_CONFLICT}, response;
    mrn_check_code(mrn_await(risk_parent, mrn_begin(risk_parent, &own), &response), MRN_CODE_ALREADY_EXISTS);
    mrn_check_equal(mrn_http_status(), 422);
    mrn_check_equal(mrn_http_body(), "{\\"errors\\": {\\"email\\":[\\"taken\\"]}}");
    mrn_check_code(mrn_call(risk_write, &conflict, &response), MRN_CODE_ALREADY_EXISTS);
    mrn_check(mrn_http_status() == 0 && strncmp(mrn_message(), "User name hush4711", 18) == 0);
}
"""}}


class Site:
    def __init__(self, cluster):
        work = cluster.workdir
        if LANGUAGE == "ts":
            (work / "node_modules").symlink_to(PACKAGES)
        maroonctl.run("app", "new", "risk", "--lang", LANGUAGE, cwd=work)
        proto = (PROTO + (ACTIONS + patches.PROTO if LANGUAGE == "ts" else "")).replace("ANYONE", 'option (maroon.allow) = "anyone";')
        for name, text in {"risk.proto": proto, **FILES[LANGUAGE]}.items():
            (work / "risk" / name).write_text(text)
        if LANGUAGE == "ts":
            patches.add_code(work / "risk")
        print(maroonctl.run("app", "test", "risk", cwd=work).stdout)
        bank = mock.Server(lambda request: request.reply(403, {"code": "permission_denied", "message": MARKER}))
        self.partner = patches.Partner()
        self.worker_address = payout.free_address()
        (work / "outside.conf").write_text(f"[risk.v1.Bank]\nurl = {bank.url}\n[risk.v1.Front]\nurl = http://{self.worker_address}\n"
                                           f"header = Authorization: Bearer {payout.SECRET}\n"
                                           f"[risk.v1.Partner]\nurl = {self.partner.url}\nprotocol = rest\nfield-names = json\n")
        (work / "auth.conf").write_text("".join(f"[key {role}]\nsha256 = {hashlib.sha256(key.encode()).hexdigest()}\nroles = {role}\n"
                                                for role, key in KEYS.items()))
        self.solo = Solo(cluster, local.free_port(), gateway_flags=("--outside-file", "outside.conf", "--auth-file", "auth.conf"))
        self.solo.deploy(work / "risk")
        self.solo.call(SERVICE, "Read", {"kind": "OWN"}).expect(409)

    def send(self, path, headers=None, verb="POST", address=None):
        return http.request(address or self.solo.address, path, verb, None, {**JSON, **(headers or {})}, 300)

    def grpc(self, method, kind, *flags):
        message = json.dumps({"kind": kind}).encode()
        return subprocess.run(["curl", "-sSi", "--http2-prior-knowledge", "-H", "content-type: application/grpc+json", *flags,
                               "--data-binary", "@-", f"http://{self.solo.address}/{SERVICE}/{method}"],
                              input=bytes([0, 0, 0, 0, len(message)]) + message, stdout=subprocess.PIPE, check=True).stdout.decode()

    def later(self, path):
        """Starts the call, and returns the path of its result."""
        return self.send(path, {"prefer": "respond-async", **USER}).expect(202).headers["location"]


def hides(site, method, kind, status, code, grpc_status):
    path, verb = f"/{method.lower()}/{kind}", "GET" if method == "Read" else "POST"
    key = {} if method == "Read" else {"idempotency-key": path}
    for answer in (site.send(path, key, verb), site.send(path, key, verb), site.solo.call(SERVICE, method, {"kind": kind})):
        assert answer.expect(status).json()["code"] == code and MARKER not in str(answer.json()) + str(answer.headers), answer
        assert not key or "(call " in answer.json()["message"], answer
    trailers = site.grpc(method, kind)
    assert f"grpc-status: {grpc_status}\r" in trailers and MARKER not in trailers, trailers
    assert MARKER in site.send(path, OPERATOR, verb).expect(status).json()["message"]
    if kind != "PROVIDER":  # a call that was never accepted
        assert MARKER.encode() not in site.send(path, {"prefer": "respond-async, wait=5"}, verb).expect(status).body
        assert f"grpc-status: {grpc_status}\r" in site.grpc(method, kind, "-H", "prefer: respond-async")
        assert site.send(path, {"prefer": "retry-bugs"}, verb).expect(500).headers["maroon-outcome"] == "none"
    else:
        assert site.send(path, {"prefer": "retry-bugs", **key}).headers["maroon-outcome"] == "refused"
        result = site.later(path)
        for headers, shown in ((USER, False), (OPERATOR, True)):
            state = site.send(result, {"prefer": "wait=60", **headers}, "GET").json()
            assert state["code"] == code and (MARKER in state["message"]) == shown, state


def keeps_errors_private(site):
    hides(site, "Write", "BUG", 500, "internal", 13)
    hides(site, "Read", "BUG", 500, "internal", 13)
    hides(site, "Write", "CONFLICT", 409, "already_exists", 6)
    hides(site, "Child", "BUG", 500, "internal", 13)
    hides(site, "Child", "PROVIDER", 500, "internal", 13)
    hides(site, "Parent", "PROVIDER", 500, "internal", 13)
    assert sse.Stream(f"http://{site.solo.address}/read/BUG").error() == ("internal", None, "internal error")
    assert site.send("/parent/HANDLED").expect(409).json() == {"code": "aborted", "message": ""}

    failed = site.send("/write/CONFLICT")
    call = failed.headers["maroon-tx-id"]
    assert failed.json()["message"].endswith(f"(call {call})"), failed
    logged = site.solo.ctl("app", "logs").stdout
    assert f"call={call}: call failed: already_exists: User name {MARKER}" in logged and "[maroon:" not in logged, logged
    assert MARKER in site.solo.ctl("task", "show", site.send("/parent/PROVIDER").headers["maroon-tx-id"]).stdout
    development = site.solo.add_gateway("development", "--auth-dev-tokens", "on")
    assert MARKER in site.send("/write/BUG", address=development).expect(500).json()["message"]


def hides_the_bug_of_a_paused_call(site):
    parent = site.later("/parent/BUG").split("?")[0]
    child = wait_until(lambda: [task["id"] for task in json.loads(site.solo.ctl("task", "list", "--json").stdout)
                                if MARKER in task.get("message", "")], 60, "the child is paused")[0]
    assert MARKER.encode() not in site.send(parent, USER, "GET").expect(200).body
    assert site.send(f"/v1/tx/{child}", USER, "GET").json()["waitsFor"] == "an operator"
    assert MARKER in site.send(f"/v1/tx/{child}", OPERATOR, "GET").json()["waitsFor"]
    return parent, f"/v1/tx/{child}"


def hides_a_child_that_the_client_may_not_call(site, project, parent, child):
    schema, rule = project / "risk.proto", 'rpc Child(Case) returns (Case) { option (maroon.allow) = "anyone";'
    original = schema.read_text()
    for option in ('(maroon.allow) = "staff"', "(maroon.internal) = true"):
        schema.write_text(original.replace(rule, rule.replace('(maroon.allow) = "anyone"', option)).replace(
            'option (google.api.http).post = "/child/{kind}";', ""))
        site.solo.deploy(project)
        assert [site.send(path, who, "GET").status for path, who in ((parent, USER), (child, USER), (child, OPERATOR))] == [200, 403, 200]


def has_its_own_status_and_body(site):
    assert site.send(site.later("/write/OWN"), USER, "GET").json()["message"] == "taken"
    for path in ("/write/OWN", "/parent/OWN"):
        for _ in range(2):
            assert site.send(path, {"idempotency-key": path}).expect(422).json() == TAKEN
    with sse.Stream(f"http://{site.solo.address}/read/OWN") as stream:
        assert (stream.status, json.load(stream.curl.stdout)) == (422, TAKEN)
    error = site.solo.call(SERVICE, "Write", {"kind": "OWN"}).expect(409).json()
    assert (error["code"], error["message"], error["http"]["status"]) == ("already_exists", "taken", 422), error
    assert "grpc-message: taken\r" in site.grpc("Parent", "OWN")
    for path in ("/write/FORGED", "/parent/FORGED"):
        assert site.send(path).expect(404).json()["message"] == FORGED + "\n"


def has_a_long_body(site):
    for method, verb in (("read", "GET"), ("write", "POST"), ("parent", "POST")):
        for length in (995, 996, 997, 998, 999, 2000, BODY_MAX_BYTES):
            path = f"/{method}/LONG?bytes={length}"
            for _ in range(2):
                answer = site.send(path, {"idempotency-key": path} if verb == "POST" else {}, verb)
                assert answer.expect(410).json() == "x" * (length - 2), (path, answer)
    shown = site.solo.ctl("task", "show", site.send("/parent/LONG?bytes=5000").headers["maroon-tx-id"]).stdout
    assert "taken" in shown and "xxx" not in shown, shown

    assert site.send(f"/parent/LONG?bytes={BODY_MAX_BYTES + 1}").expect(410).json() == {"code": "already_exists", "message": "taken"}
    assert f"is left out: it has {BODY_MAX_BYTES + 1} bytes" in site.solo.ctl("app", "logs").stdout


def passes_through_a_route_action(site, cluster):
    worker = Process("worker", ["node", "dist/worker.mjs"], cluster.workdir / "risk",
                     environment={"MAROON_WORKER_LISTEN": site.worker_address, "MAROON_WORKER_SECRET": payout.SECRET,
                                  "MAROON_WORKER_GATEWAY_URL": f"http://{site.solo.address}", "MAROON_WORKER_API_KEY": KEYS["worker"]})
    cluster.others.append(worker.start())
    wait_until(lambda: "serves version" in worker.tail(), 60, "the worker listens", alive=[worker])
    assert site.send("/relay/OWN").expect(422).json() == TAKEN
    assert len(site.send(f"/relay/LONG?bytes={BODY_MAX_BYTES}").expect(410).body) == BODY_MAX_BYTES
    assert MARKER.encode() not in site.send("/relay/BUG").expect(500).body + site.send("/relay/CONFLICT").expect(409).body


def run(cluster):
    site = Site(cluster)
    keeps_errors_private(site)
    has_its_own_status_and_body(site)
    has_a_long_body(site)
    paused = hides_the_bug_of_a_paused_call(site)
    if LANGUAGE == "c":
        hides_a_child_that_the_client_may_not_call(site, cluster.workdir / "risk", *paused)
    if LANGUAGE == "ts":
        passes_through_a_route_action(site, cluster)
        patches.check(site.solo, site.partner)


if __name__ == "__main__":
    LANGUAGE = sys.argv[1]
    if LANGUAGE == "ts":
        PACKAGES = typescript.download(c.BUILD)
    if LANGUAGE == "rust":
        rust.need_toolchain()
    scenario.application(run, root=False)
