"""`maroonctl app sandbox` keeps to docs/internals/sandbox.md: test_app_sandbox.py MAROONCTL"""
import json
import os
import pathlib
import random
import struct
import subprocess
import sys
import tempfile

CTL = str(pathlib.Path(sys.argv[1]).resolve())
START_US, SECOND_US = 1767225600 * 10**6, 10**6
LARGE = "é" * ((1 << 19) - 50)  # just under 1 MiB

PROTO = """syntax = "proto3";
package relay.v1;
import "google/api/annotations.proto";
import "maroon/options.proto";

message Note { uint64 number = 1; string text = 2; }
message Total { option (maroon.table) = {key: "id"}; uint64 id = 1; uint64 sum = 2; }

service Relay {
  rpc Add(Note) returns (Note) { option (maroon.allow) = "anyone"; }
  rpc Forward(Note) returns (Note) { option (maroon.allow) = "anyone"; option (maroon.durable) = true; }
  rpc Delegate(Note) returns (Note) { option (maroon.allow) = "anyone"; option (maroon.durable) = true; }
  rpc Caller(Note) returns (Note) { option (maroon.allow) = "staff"; option (maroon.allow) = "operator"; }
  rpc Recall(Note) returns (Note) { option (maroon.allow) = "authenticated"; option (maroon.durable) = true; }
  rpc Inside(Note) returns (Note) { option (maroon.internal) = true; }
}
service Peer {
  option (maroon.external) = true;
  rpc Send(Note) returns (Note) { option (google.api.http) = {post: "/notes/{number}" body: "*"}; }
}
"""

SOURCE = """#include "relay.h"

enum mrn_code relay_add(const struct relay_note *request, struct relay_note *response) {
    struct relay_total total = {0};
    relay_total_get(1, &total);
    total.id = 1;
    total.sum += request->number;
    relay_total_save(&total);
    if (request->number == 13)
        mrn_log(MRN_LOG_INFO, "thirteen");
    *response = (struct relay_note){.number = total.sum, .text = request->text};
    return request->number == 13 ? mrn_fail(MRN_CODE_ABORTED, "not \\"13\\"") : MRN_CODE_OK;
}

/* Sleeps for `number` seconds first. */
enum mrn_code relay_forward(struct mrn_task *task, const struct relay_note *request, struct relay_note *response) {
    mrn_sleep(task, request->number * MRN_SECOND);
    return peer_send(task, request, response);
}

enum mrn_code relay_delegate(struct mrn_task *task, const struct relay_note *request, struct relay_note *response) {
    return relay_forward_answer(task, relay_forward_ask(task, request), response);
}

/* Returns the id, whether `text` is a role, and the claim of that name. */
enum mrn_code relay_caller(const struct relay_note *request, struct relay_note *response) {
    response->number = mrn_caller_has(mrn_text(request->text));
    response->text = mrn_format("%s/%s", mrn_caller(), mrn_caller_claim(mrn_text(request->text)));
    return MRN_CODE_OK;
}

enum mrn_code relay_inside(const struct relay_note *request, struct relay_note *response) {
    return relay_caller(request, response);
}

/* With `number`, it keeps the id across the wait. The child call is not checked against its rule. */
enum mrn_code relay_recall(struct mrn_task *task, const struct relay_note *request, struct relay_note *response) {
    const char *before = request->number ? mrn_caller() : NULL;
    mrn_sleep(task, MRN_SECOND);
    if (before && strcmp(before, mrn_caller()) != 0)
        return MRN_CODE_DATA_LOSS;
    enum mrn_code code = relay_caller_answer(task, relay_caller_ask(task, request), response);
    response->text = mrn_format("%s %s", mrn_caller(), mrn_text(response->text));
    return code;
}
"""

C_TESTS = """#include "relay.h"

#include <maroon/test.h>

MRN_TEST(callers) {
    struct relay_note request = {.number = 1, .text = MRN_STRING("org")}, response;
    mrn_check_code(mrn_call(relay_caller, &request, &response), MRN_CODE_UNAUTHENTICATED);
    mrn_as("acme:ann", "guest, operator");
    mrn_as_claim("org", "7");
    mrn_call_ok(relay_caller, &request, &response);
    mrn_check_equal(response.text, "acme:ann/7");
    uint64_t task = mrn_begin(relay_recall, &request);
    mrn_as("acme:bob", "");
    mrn_check_code(mrn_call(relay_caller, &request, &response), MRN_CODE_PERMISSION_DENIED);
    mrn_check_code(mrn_await(relay_recall, mrn_begin(relay_recall, &request), &response), MRN_CODE_OK);
    mrn_check_equal(response.text, "acme:bob acme:bob/");
    mrn_check_code(mrn_await(relay_recall, task, &response), MRN_CODE_OK);
    mrn_check_equal(response.text, "acme:ann acme:ann/7");
}

MRN_TEST(misuse) {
    mrn_as("", "staff");
}
"""


def image(number, text=""):
    data = text.encode()
    return (struct.pack("<QQQ", number, 24, len(data)) + data).hex()


def note(digits):
    data = bytes.fromhex(digits)
    number, address, count = struct.unpack_from("<QQQ", data)
    return number, data[address:address + count].decode()


class Sandbox:
    def __init__(self, module):
        self.process = subprocess.Popen([CTL, "app", "sandbox", module], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.greeting = json.loads(self.process.stdout.readline())

    def line(self, data):
        self.process.stdin.write(data + b"\n")
        self.process.stdin.flush()
        return json.loads(self.process.stdout.readline())

    def __call__(self, op, **members):
        return self.line(json.dumps({"op": op, **members}).encode())

    def add(self, number, text=""):
        return note(self("call", method=0, request=image(number, text))["response"])

    def forward(self, seconds, text=""):
        return self("begin", method="relay_forward", request=image(seconds, text))["call"]

    def outcome(self, call):
        reply = self("await", method=1, call=call)
        return note(reply["response"]) if reply.get("code") == 0 else reply

    def close(self):
        self.process.communicate()
        return self.process.returncode


def test_calls_and_log(box):
    assert box.add(2, "a\0b") == (2, "a\0b")
    assert box.add(3, LARGE) == (5, LARGE)
    assert "longer than max-transaction-bytes" in box("call", method=0, request=image(1, LARGE + "x" * 200))["error"]
    assert box("call", method="relay.v1.Relay/Add", request=image(13)) == {"code": 10, "message": 'not "13"', "response": ""}
    assert note(box("call", method="relay_add", request="")["response"]) == (5, "")
    assert box("log")["text"].endswith(": thirteen\n")
    assert box("log") == {"text": "", "failed": False}


def test_fixed_mocks_and_time(box):
    call = box.forward(60, "hello")
    assert box("skip", us=59 * SECOND_US) == {} and box("asked", method=0) == {"count": 0}
    assert box("skip", us=2 * SECOND_US) == {} and box("asked", method="peer_send") == {"count": 1}
    assert (box("time")["time_us"] - START_US) // SECOND_US == 61
    assert note(box("request", method=0, number=0)["request"]) == (60, "hello")
    assert "relay.v1.Peer/Send, which has no mock response" in box.outcome(call)["error"]
    assert box("waits", call=call) == {"waits": True}
    assert box("mock", method=0, response=image(7, "done")) == {}
    assert box("waits", call=call) == {"waits": False} and box.outcome(call) == (7, "done")
    box("mock", method=0, code=9, message="é" * 2000)
    refused = box.outcome(box.forward(1))
    assert refused["code"] == 9 and "ééé" in refused["message"], refused


def test_large_external_call(box):
    box("mock", method=0, response=image(1, LARGE))
    assert box.outcome(box.forward(0, LARGE[:200000])) == (1, LARGE)
    assert note(box("request", method=0, number=0)["request"]) == (0, LARGE[:200000])


def test_mock_functions(box):
    box("intercept", method=0)
    first, second = box.forward(10, "first"), box.forward(20, "second")
    event = box("skip", us=3600 * SECOND_US)
    assert (event["event"], event["name"], event["number"], note(event["request"])) == ("request", "relay.v1.Peer/Send", 0, (10, "first"))
    assert box.add(4) == (4, "") and (box("time")["time_us"] - START_US) // SECOND_US == 10, "a mock calls back at the request's time"
    assert "during an event" in box("reset")["error"]
    assert box("hold")["number"] == 1
    assert box("return", response=image(2, "two")) == {}, "the reply to skip"
    assert box.outcome(second) == (2, "two") and box("waits", call=first) == {"waits": True}
    assert box("respond", method=0, number=0, response=image(1, "one")) == {} and box.outcome(first) == (1, "one")
    assert "already has an answer" in box("respond", method=0, number=0, response="")["error"]
    third = box.forward(1)
    assert box("await", method=1, call=third)["number"] == 2
    assert "hexadecimal" in box("return", response="xy")["error"]
    assert box("respond", method=0, number=2, code=5, message="gone") == {} and box.outcome(third)["code"] == 5


def test_nesting_is_bounded(box):
    box("intercept", method=0)
    for depth in range(32):
        assert box("call", method=1, request="")["number"] == depth
    assert "more than 32 deep" in box("call", method=1, request="")["error"]
    for depth in reversed(range(32)):
        assert note(box("return", response=image(depth))["response"]) == (depth, "")


def test_await_follows_children(box):
    call = box("begin", method="relay_delegate", request=image(400 * 86400))["call"]
    error = box("await", method="relay_delegate", call=call)["error"]
    assert "its child call" in error and "relay.v1.Peer/Send, which has no mock response" in error, error
    box("mock", method=0, response=image(3))
    assert note(box("await", method="relay_delegate", call=call)["response"]) == (3, "")


def test_cancel(box):
    call = box.forward(100)
    assert box("cancel", call=call) == {} and box.outcome(call)["code"] == 1
    assert "cannot cancel" in box("cancel", call=call)["error"] and box("asked", method=0) == {"count": 0}


def test_callers(box):
    def ask(text, method="relay_caller"):
        reply = box("call", method=method, request=image(0, text))
        return reply["code"] or note(reply["response"])

    denied, unauthenticated = 7, 16
    assert ask("") == ask("", "relay_recall") == unauthenticated and ask("staff", "relay_inside") == (0, "/")
    assert box("as", id="acme:é", roles="staff,b", **{"claim:a": "", "claim:b": "c", "claim:c": "d"}) == {}
    assert [ask(text) for text in ("staff", "a", "b", "c", "d", "", "acme:é")] == [
        (1, "acme:é/"), (0, "acme:é/"), (1, "acme:é/c"), (0, "acme:é/d"), (0, "acme:é/"), (0, "acme:é/"), (0, "acme:é/")]
    assert ask("b", "relay_inside") == (1, "acme:é/c") and ask("b", "relay_recall") == (1, "acme:é acme:é/c")
    assert box.add(1, LARGE) == (1, LARGE), "the caller leaves room for a large request"
    assert box("as", id="webhook:pay") == {} and ask("", "relay_recall") == denied
    longest_id, longest_value = "i" * 63, "v" * (512 - 64 - 6 - 1 - 2 - 1)
    assert box("as", id=longest_id, roles="staff", **{"claim:n": longest_value}) == {}
    assert ask("n", "relay_recall") == (0, f"{longest_id} {longest_id}/{longest_value}")
    for members, error in (({"id": "i" * 64}, "at most 63 bytes"), ({"roles": "staff"}, "anonymous"), ({"claim:a": "b"}, "anonymous"),
                           ({"id": "a", "roles": "staff,anyone"}, "not a role"), ({"id": "a", "roles": "r" * 64}, "not a role"),
                           ({"id": "a", "roles": "staff", "claim:": "b"}, "unnamed"), ({"id": "a", "claim:a": 1}, "must be a string"),
                           ({"id": longest_id, "roles": "staff", "claim:n": longest_value + "v"}, "exceed 512 bytes")):
        assert box("as", id="a", roles="staff") == {}
        assert error in box("as", **members)["error"] and ask("") == unauthenticated, members
    box("as", id="a", roles="staff")  # the next reset forgets it


def test_c_library(folder):
    (folder / "relay_test.c").write_text(C_TESTS)
    for flags in ([], ["--native"]):
        output = subprocess.run([CTL, "app", "test", *flags, folder], stdout=subprocess.PIPE, text=True, check=False).stdout
        assert "ok      callers" in output and "mrn_as: an anonymous caller cannot have roles" in output and "1 of 2" in output, output


def test_bad_input(box):
    call = box("begin", method=0, request="")["call"]
    for line in (b"", b"[]", b"{", b"\xff", b"{}", b'{"op":1}', b'{"op":"hold"}', b"[" * 100000):
        assert list(box.line(line)) == ["error"], line
    for op, members in (
            ("call", {"method": 6}), ("call", {"method": -1}), ("call", {"method": "peer_send"}), ("call", {"method": 0, "request": 1}),
            ("call", {"method": 0, "request": "00"}), ("call", {"method": 0, "request": struct.pack("<QQQ", 1, 24, 1).hex()}),
            ("call", {"method": 0, "request": struct.pack("<QQQ", 1, 2**64 - 1, 2).hex()}),
            ("call", {"method": 0, "request": struct.pack("<QQQB", 1, 24, 1, 255).hex()}),
            ("await", {"method": 1, "call": call}), ("await", {"method": 1, "call": "7"}), ("waits", {"call": "9" * 30}),
            ("cancel", {"call": 0}), ("skip", {"us": 2**63 - 1}), ("skip", {"us": 1.5}), ("mock", {"method": 1}),
            ("mock", {"method": 0, "code": 17}), ("request", {"method": 0, "number": 0}), ("respond", {"method": 0, "number": 2**32}),
            ("reset", {"crash": 1})):
        assert list(box(op, **members)) == ["error"], (op, members)
    assert box.add(1) == (1, "")
    chance = random.Random(1)
    for _ in range(300):
        damaged = bytearray.fromhex(image(0, "some text"))
        damaged[chance.randrange(8, len(damaged))] = chance.randrange(256)
        assert {"error", "code"} & set(box("call", method=0, request=damaged.hex()))


def main():
    with tempfile.TemporaryDirectory() as name:
        work = pathlib.Path(name)
        os.environ["XDG_CACHE_HOME"] = str(work / "cache")
        subprocess.run([CTL, "app", "new", "relay"], cwd=work, check=True, stdout=subprocess.DEVNULL)
        (work / "relay/relay.proto").write_text(PROTO)
        (work / "relay/relay.c").write_text(SOURCE)
        module = subprocess.check_output([CTL, "app", "build", work / "relay"], text=True).strip()
        box = Sandbox(module)
        assert box.greeting == {"protocol": 1, "application": "relay", "durable": True}, box.greeting
        for test in (test_calls_and_log, test_fixed_mocks_and_time, test_mock_functions, test_cancel, test_nesting_is_bounded,
                     test_bad_input, test_large_external_call, test_await_follows_children, test_callers):
            for crash in (False, True):
                assert box("reset", crash=crash) == {}
                test(box)
        assert box.close() == 0
        test_c_library(work / "relay")

        cached = {path: path.stat().st_mtime_ns for path in (work / "cache/maroon/code").glob("*.so")}
        box = Sandbox(module)
        box("intercept", method=0)
        assert "event" in box("call", method=1) and box.close() == 0, "the input may end during an event"
        assert cached and cached == {path: path.stat().st_mtime_ns for path in (work / "cache/maroon/code").glob("*.so")}
        os.environ["XDG_CACHE_HOME"] = module  # not a directory
        box = Sandbox(module)
        assert box.add(1) == (1, "") and box.close() == 0
        box = Sandbox(work / "relay/relay.c")
        assert "relay.c" in box.greeting["error"] and box.close() == 1


if __name__ == "__main__":
    main()
