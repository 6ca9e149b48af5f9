"""What ABI 2 changes in the machine: fuel, limits, floats in waiting calls, and the start of large modules. Every compiler must give
the same results. test_abi_2.py WASM_RUN TRICKS_WASM"""
import fcntl
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time

from modules import FLOAT_TRAP, Bench, installed, replicated

COMPILERS = installed("gcc", "clang", "tcc")
FUEL = 10_000_000
WAIT = '(import "maroon" "mrn_task_wait" (func $wait (param i64 i32) (result i32)))'
REQUEST_FUEL = 12 * 32  # the lines of a request; the last one also holds the start of the response


def cases(*bodies, locals_=""):
    """A $run whose argument selects one of the bodies with its low byte. Each body gets the remaining bits in local 0."""
    functions = " ".join(f"(func $case{i} (param i64) (result i64) {locals_} {body})" for i, body in enumerate(bodies))
    return f"""{functions} (table funcref (elem {' '.join(f'$case{i}' for i in range(len(bodies)))}))
(func $run (param i64) (result i64) (call_indirect (param i64) (result i64) (i64.shr_u (local.get 0) (i64.const 8))
  (i32.and (i32.wrap_i64 (local.get 0)) (i32.const 255))))"""


def run_everywhere(bench, module, *arguments):
    """Each argument is (case, value). Returns the calls, on which all compilers agree."""
    runs = [bench.run(compiler, module, [value << 8 | case for case, value in arguments]) for compiler in COMPILERS]
    for compiler, calls in zip(COMPILERS, runs):
        assert list(map(replicated, calls)) == list(map(replicated, runs[0])), (compiler, calls, runs[0])
        assert all(call.touched_bytes <= call.stack_bytes + 65536 for call in calls), (compiler, calls)
    return runs[0]


def fuel(bench):
    count_down = "(local.tee 0 (i64.sub (local.get 0) (i64.const 1)))"
    filler = "(drop (i32.const 0))" * 400
    module = bench.assemble("fuel", "(memory 1)" + cases(
        "(local.get 0)",
        "(block (nop) (block (nop))) (local.get 0)",
        f"(if (i64.eqz (local.get 0)) (then {filler}) (else (drop (i32.const 0)))) (local.get 0)",
        f"(block (br_if 0 (i64.eqz (local.get 0))) {filler}) (local.get 0)",
        f"(loop (if (i64.eqz (local.get 0)) (then {filler})) (br_if 0 (i64.ne {count_down} (i64.const 0)))) (local.get 0)",
        f"(block (return (local.get 0))) {filler} (local.get 0)",
        "(loop (br 0)) (local.get 0)",
        f"(if (i64.ne {count_down} (i64.const 0)) (then (drop (call $case7 (local.get 0))))) {filler * 10} (local.get 0)"), abi=2)
    base, *calls = run_everywhere(bench, module, (0, 0), (1, 0), (2, 0), (2, 1), (3, 0), (3, 1), (4, 1), (4, 1000), (5, 0))
    assert base.fuel == REQUEST_FUEL + 13 + 8 + 1, base  # modules.ENTRY, $run and the case
    assert [call.fuel - base.fuel for call in calls] == [0, 3 + 800 + 1, 3 + 2, 3, 3 + 800, 11, 11 * 1000, 1], calls

    passes = (FUEL - base.fuel) // 11
    most, beyond, endless, unwinding = run_everywhere(bench, module, (4, passes), (4, passes + 2), (6, 0), (7, 5000))
    assert most.outcome == "0" and most.fuel > FUEL - 11, most
    for call, case, overrun in ((beyond, "case4", 11), (endless, "case6", 2), (unwinding, "case7", 8001)):
        assert (call.outcome, call.location) == ("the call takes too long", case) and FUEL < call.fuel <= FUEL + overrun, call


def sizes(bench):
    last = (64 << 20) - 8
    module = bench.assemble("sizes", WAIT + "(memory 1024)" + cases(
        "(i64.store (i32.wrap_i64 (local.get 0)) (i64.const 7)) (drop (call $wait (i64.const 0) (i32.const 0)))"
        "(i64.load (i32.wrap_i64 (local.get 0)))",
        "(memory.fill (i32.const 65536) (i32.const 1) (i32.wrap_i64 (local.get 0))) (drop (call $wait (i64.const 0) (i32.const 0)))"
        "(i64.load8_u offset=65535 (i32.wrap_i64 (local.get 0)))",
        # Marks 1,000 lines all over the memory, out of order, and sums them after a wait.
        "".join(f"""(local.set 1 (i32.const 1000)) (loop {body.format("(i32.and (i32.mul (local.get 1) (i32.const 0x9e3779b1)) "
                                                                      "(i32.const 0x3fffff8))")}
                    (br_if 0 (local.tee 1 (i32.sub (local.get 1) (i32.const 1))))) (drop (call $wait (i64.const 0) (i32.const 0)))"""
                for body in ("(i32.store {} (local.get 1))", "(local.set 0 (i64.add (local.get 0) (i64.load32_u {})))")) + "(local.get 0)",
        "(if (result i64) (i64.eqz (local.get 0)) (then (i64.extend_i32_u (call $wait (i64.const 0) (i32.const 0))))"
        "(else (i64.add (call $case3 (i64.sub (local.get 0) (i64.const 1))) (i64.const 1))))",
        "(i64.extend_i32_s (memory.grow (i32.wrap_i64 (local.get 0))))", locals_="(local i32)"), abi=2)
    fits = (5 << 18) * 8 // 9 - 64  # a saved word takes 9 bytes
    outcomes = [call.outcome for call in run_everywhere(
        bench, module, (0, last), (0, last + 1), (1, fits), (1, fits + 128), (2, 0), (3, 10_000), (3, 11_000), (4, 0), (4, 1))]
    assert "and 1310720 are allowed" in outcomes.pop(3), outcomes
    assert outcomes == ["7", "the method uses memory that it does not have", "1", "500500", "10001",
                        "functions call each other too deep", "1024", str(2**64 - 1)], outcomes

    def verdict(name, fields, abi):
        return bench.check([bench.assemble(name, f"{fields} (func $run (param i64) (result i64) (local.get 0))", abi=abi)])[0]
    for what, limits, text in (
            ("memory", (256, 1024), lambda count: f"(memory {count})"),
            ("table", (20_000, 100_000), lambda count: f"(memory 1) (table {count} funcref)"),
            ("variables", (4000, 16_000), lambda count: f"(memory 1) (func (local {'i32 ' * count}))"),
            ("nested", (1000, 10_000), lambda count: f"(memory 1) (func {'block ' * (count - 1)} {'end ' * (count - 1)})")):
        for abi, limit in enumerate(limits, 1):
            assert verdict(what, text(limit), abi) == "valid", (what, abi)
            assert what in verdict(what, text(limit + 1), abi), (what, abi)
    assert "floating point" in verdict("floats", "(memory 1) (func (drop (f64.const 1)))", 1)
    assert "not supported" in verdict("select", "(memory 1) (func unreachable select (result i32) drop)", 1)


def text(bench):
    wide, replaced, end, outside = 1 << 30, 1 << 31, 65536, "the method uses memory that it does not have"
    sample = "aé’😀".encode() + b"\xe2\x80"
    calls = (((1, 100, 12, 0, 0), str(6 | wide | replaced)), ((0, 100, 3, 101, 0), "2"), ((2, 100, 3, 103, 5), "5"),
             ((3, end - 2, 1, 0, 0), "1"), ((3, end - 1, 1, 0, 0), outside), ((3, 0, 1 << 31, 0, 0), outside),
             ((1, 100, 1, end - 1, 1), outside), ((1, 100, 1, 200, 1 << 31), outside), ((2, 100, 3, 102, 5), outside),
             ((1, 100, 3, 99, 1), outside), ((4, 100, 1, 200, 1), outside), ((0, 20000, 0, 0, 0), "0"), ((0, 20000, 1000, 0, 0), "1000"))

    def convert(*arguments):
        return f"(i64.extend_i32_u (call $convert {' '.join(f'(i32.const {argument})' for argument in arguments)}))"
    module = bench.assemble("text", '(import "maroon" "mrn_text_convert" (func $convert (param i32 i32 i32 i32 i32) (result i32)))'
                            + '(memory 1) (data (i32.const 100) "' + "".join(f"\\{byte:02x}" for byte in sample) + '")'
                            + cases(*(convert(*arguments) for arguments, _ in calls),
                                    f"(drop {convert(1, 100, 12, 201, 3)}) (i64.load (i32.const 201))"), abi=2)
    *results, cut = run_everywhere(bench, module, *((case, 0) for case in range(len(calls) + 1)))
    assert [result.outcome for result in results] == [outcome for _, outcome in calls], results
    assert results[-1].fuel - results[-2].fuel == 500, results
    assert int(cut.outcome) == int.from_bytes("aé’".encode("utf-16-le"), "little"), cut


def caller(bench):
    """node.c has a caller of 16 bytes."""
    declaration = '(import "maroon" "mrn_call_caller" (func $caller (param i32 i32) (result i32))) (memory 1)'
    outside = "the method uses memory that it does not have"

    def copy(at, room_bytes):
        return f"(i64.extend_i32_u (call $caller (i32.const {at}) (i32.const {room_bytes})))"
    run = cases(copy(128, 0), copy(128, -1), copy(65536 - 16, 512), copy(65536 - 15, 512), copy(-1, 512),
                f"(drop {copy(128, 4)}) (i64.load (i32.const 128))",
                f"(drop {copy(128, 512)}) (drop {copy(128, 512)}) (i64.const 0)")
    calls = run_everywhere(bench, bench.assemble("caller", declaration + run, abi=2), *((case, 0) for case in range(7)))
    assert [call.outcome for call in calls] == ["0", "16", "16", outside, outside, str(int.from_bytes(b"acme", "little")), "0"], calls
    assert 200 < calls[6].fuel - calls[1].fuel < 220, calls
    assert "mrn_call_caller" in bench.check([bench.assemble("caller_1", declaration + run, abi=1)])[0]


def floats(bench):
    signalling = "(f64.const -nan:0x1234)"
    pause = "(drop (call $wait (i64.const 0) (i32.const 0)))"
    module = bench.assemble("floats", WAIT + "(memory 1) (global $kept (mut f64) (f64.const 1.5))" + cases(
        f"(local.set 1 {signalling}) {pause} (i64.reinterpret_f64 (local.get 1))",
        f"{signalling} {pause} (i64.reinterpret_f64)",
        f"(global.set $kept {signalling}) {pause} (i64.reinterpret_f64 (global.get $kept))",
        f"(f32.const -nan:0x1234) {pause} (i32.reinterpret_f32) (i64.extend_i32_u)",
        f"(i64.reinterpret_f64 (f64.mul {signalling} (f64.const 1)))",
        "(i64.reinterpret_f64 (f64.div (f64.convert_i64_u (local.get 0)) (f64.const 0)))",
        "(i64.trunc_f64_u (f64.neg (f64.convert_i64_u (local.get 0))))", locals_="(local f64)"), abi=2)
    *calls, trap = run_everywhere(bench, module, *((case, 0) for case in range(7)), (6, 1))
    assert [int(call.outcome) for call in calls] == [0xfff0000000001234] * 3 + [0xff801234] + [0x7ff8000000000000] * 2 + [0], calls
    assert (trap.outcome, trap.location) == (FLOAT_TRAP, "case6"), trap


def wait_until(condition):
    deadline = time.monotonic() + 300
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.05)


class SlowGcc:
    """A gcc that holds a lock while it runs, and compiles only once the test releases it."""

    def __init__(self, bench):
        self.started, self.lock, self.gate = (bench.work / name for name in ("started", "lock", "gate"))
        script = bench.work / "bin/gcc"
        script.parent.mkdir()
        script.write_text(f'#!/bin/sh\nexec 9>"{self.lock}"\nflock 9\nsleep 0.1\necho >>"{self.started}"\n'
                          f'until [ -e "{self.gate}" ]; do nice >"{self.lock}"; sleep 0.05; done\nexec {shutil.which("gcc")} "$@"\n')
        script.chmod(0o755)
        self.started.touch()
        self.env = {**os.environ, "PATH": f"{script.parent}:{os.environ['PATH']}", "MAROON_COMPILERS": ""}

    def runs(self):
        return len(self.started.read_text())

    def has_ended(self):
        with self.lock.open() as lock:
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                return False
        return True


def large_modules(bench):
    def version(number, last=""):
        return bench.assemble(f"large-{number}", f"""{WAIT} (memory 1) (data (i32.const {8 * number}) "\\0{number}")
(global $at i32 (i32.const {8 * number})) (func {'nop ' * 17_000})
(func $run (param i64) (result i64) (drop (call $wait (i64.const 0) (i32.const 0))) (i64.load (global.get $at)) {last})""", abi=2,
                              names=number == 1, heap_at=1024 * number)

    def start(**variables):
        runs = gcc.runs()
        process = subprocess.Popen([bench.runner, "background", cache, first], env={**gcc.env, **variables}, text=True,
                                   stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        wait_until(lambda: gcc.runs() > runs)
        return process

    def call(process):
        """Returns the replicated part of the output, and the stack's size, which differs between compilers."""
        print(0, file=process.stdin, flush=True)
        columns = process.stdout.readline().split("\t")
        return columns[:4], columns[5]

    def cached():
        return sorted(path.name.split("-")[-1] for path in cache.iterdir() if path.suffix in (".so", ".c", ".failed"))

    gcc, cache, first, second = SlowGcc(bench), bench.work / "large", version(1), version(2)
    for number, module in enumerate((first, second), 1):
        assert bench.run("quick", module, [0], cache="large", env=gcc.env)[0].outcome == str(number)
    assert bench.run("background", first, [0], cache="large", env={**gcc.env, "MAROON_COMPILERS": "tcc"})[0].outcome == "1"
    assert cached() == ["tcc.so"] and gcc.runs() == 0, cached()

    for stop in (subprocess.Popen.communicate, subprocess.Popen.kill):
        with start() as process:
            assert call(process)[0][0] == "1" and not gcc.has_ended()
            wait_until(lambda: gcc.lock.read_text() == "19\n")
            stop(process)
        wait_until(gcc.has_ended)
        assert cached() == ["tcc.so"], cached()

    other = version(3, "(i64.const 4) (i64.add)")  # an open machine lends its code only to a module with the same functions
    for module, outcome in ((second, "2"), (other, "7")):
        assert bench.run("quick", module, [0], cache="beside", env={**gcc.env, "BESIDE": first})[0].outcome == outcome

    invalid = bench.work / "invalid.wasm"  # it has the same function bodies, which read a global of another type
    wide, count = re.subn(rb"(\x06.\x02)\x7f\x00\x41", lambda found: found[1] + b"\x7e\x00\x42", second.read_bytes())
    invalid.write_bytes(wide)
    refused = subprocess.run([bench.runner, "quick", bench.work / "beside", invalid], env={**gcc.env, "BESIDE": first}, text=True,
                             capture_output=True, check=False)
    assert count == 1 and refused.returncode == 1 and refused.stderr.splitlines() == bench.check([invalid]), refused

    with start(BESIDE=second) as process:  # the compilation outlives the machine that started it
        before, tcc_stack = call(process)
        gcc.gate.touch()
        wait_until(lambda: call(process)[1] != tcc_stack)
        after, gcc_stack = call(process)
        assert after == before
    runs = gcc.runs()
    assert bench.run("quick", second, [0], cache="large", env=gcc.env)[0].stack_bytes == int(gcc_stack)
    assert cached() == ["gcc.so", "tcc.so"] and gcc.runs() == runs, cached()

    wrong = subprocess.run([bench.runner, "quick", cache, first], env={**gcc.env, "MAROON_COMPILERS": "tcc,cc"}, text=True,
                           capture_output=True, check=False)
    assert wrong.returncode == 1 and 'MAROON_COMPILERS is "tcc,cc"' in wrong.stderr, wrong


def main():
    with tempfile.TemporaryDirectory() as work:
        bench = Bench(sys.argv[1], sys.argv[2], work)
        fuel(bench)
        sizes(bench)
        text(bench)
        caller(bench)
        floats(bench)
        if {"gcc", "tcc"} <= set(COMPILERS):
            large_modules(bench)


if __name__ == "__main__":
    main()
