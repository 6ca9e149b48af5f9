"""The machine's rules for a work limit that the runtime gives (engine/wasm/work.h). Every compiler must give the same results.
test_work.py WASM_RUN TRICKS_WASM"""
import os
import sys
import tempfile

from modules import ENTRY, Bench, installed, replicated
from test_abi_2 import FUEL, WAIT, cases

LIMIT = 1_000_000
PASS = 7  # the fuel of one pass of $burn
TOO_LONG = "the call takes too long"
COLLECT = "(drop (call $wait (i64.const 0) (i32.const 4)))"
BURN = """(func $burn (param i64) (result i64)
  (loop (br_if 0 (i32.wrap_i64 (local.tee 0 (i64.sub (local.get 0) (i64.const 1)))))) (local.get 0))"""


def run(bench, module, limit, *arguments):
    """Each argument is (case, value). Returns the calls, on which all compilers agree."""
    values, env = [value << 8 | case for case, value in arguments], {**os.environ, "WORK_LIMIT": str(limit)}
    first, *others = [bench.run(compiler, module, values, env=env) for compiler in installed("gcc", "clang", "tcc")]
    for calls in others:
        assert list(map(replicated, calls)) == list(map(replicated, first)), (calls, first)
    return first


def passes(percent):
    return LIMIT * percent // 100 // PASS


def limits(bench):
    burn = "(drop (call $burn (local.get 0)))"
    fields = WAIT + "(memory 1)" + BURN + cases(
        f"{burn} (i64.const 1)",
        f"{burn} {COLLECT} {burn} {burn} (i64.const 1)",
        f"{COLLECT} {burn} {COLLECT} {burn} (i64.const 1)",
        f"{COLLECT} (drop (call $wait (i64.const 5) (i32.const 0))) {burn} (i64.const 1)")
    module = bench.assemble("limits", fields, abi=2)
    far, near, beyond, collects, collects_twice, after_wait = run(
        bench, module, LIMIT, (0, passes(79)), (0, passes(81)), (0, passes(101)), (1, passes(95)), (2, passes(101)), (3, passes(101)))
    assert (far.outcome, far.near_limit, near.outcome, near.near_limit) == ("1", 0, "1", near.fuel), (far, near)
    assert (beyond.outcome, beyond.location, beyond.near_limit) == (TOO_LONG, "burn", 0) and 0 < beyond.fuel - LIMIT <= PASS, beyond
    assert (collects.outcome, collects.waits) == ("1", 0), collects
    assert (collects.fuel * 100 // LIMIT, collects.near_limit * 100 // LIMIT) == (285, 95), collects
    assert collects_twice.outcome == after_wait.outcome == TOO_LONG, (collects_twice, after_wait)

    near, polls = run(bench, module, 0, (0, passes(900)), (2, 1))  # below level 9
    assert (near.outcome, near.near_limit, polls.waits) == ("1", 0, 2), (near, polls)
    assert run(bench, bench.assemble("limits_1", fields), 100 * LIMIT, (0, passes(300)))[0].outcome == TOO_LONG


def locations(bench):
    """The value of a call chooses how the module answers the question for its location."""
    answers = ("(return (i32.const 100))", "(return (i32.const 0))", "(return (i32.const 200))", "(return (i32.const 65534))",
               "(return (i32.const -1))", "(unreachable)", "(loop (br 0))", "(drop (call $wait (i64.const 5) (i32.const 0)))",
               "(drop (call $locate))")
    choice = " ".join(f"(if (i64.eq (global.get $how) (i64.const {i})) (then {answer}))" for i, answer in enumerate(answers))
    fields = f"""{WAIT} (memory 1) (global $how (mut i64) (i64.const 0)) {BURN}
(data (i32.const 100) "src/a.ts:7\\0a") (data (i32.const 200) "{'x' * 200}") (data (i32.const 65534) "ab")
(func $locate (export "mrn_locate") (result i32) {choice} (i32.const 100))
{cases("(global.set $how (local.get 0)) (call $burn (i64.const 0))", "(i64.extend_i32_u (call $wait (i64.const 5) (i32.const 0)))")}"""
    entry = ENTRY.replace("(local i64)", "(local i64) (if (i32.eq (local.get 0) (i32.const -1)) (then (return (call $locate))))")
    module = bench.assemble("locations", fields, abi=2, entry=entry)
    *stopped, later = run(bench, module, LIMIT, *((0, how) for how in range(len(answers))), (1, 0))
    assert [call.location for call in stopped] == ["src/a.ts:7?", "burn", "x" * 95, "ab"] + ["burn"] * 5, stopped
    assert {(call.outcome, call.fuel, call.waits) for call in stopped} == {(TOO_LONG, stopped[0].fuel, 0)}, stopped
    assert 0 < stopped[0].fuel - LIMIT <= PASS and (later.outcome, later.location, later.waits) == ("16", "", 1), (stopped, later)

    frozen, = run(bench, module, 0, (0, 0))
    assert frozen.location == "burn" and 0 < frozen.fuel - FUEL <= PASS, frozen
    unmarked = bench.assemble("unmarked", fields.replace('(export "mrn_locate")', ""), abi=2, entry=entry)
    assert run(bench, unmarked, LIMIT, (0, 0))[0].location == "burn"


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as work:
        for check in limits, locations:
            check(Bench(sys.argv[1], sys.argv[2], work))
