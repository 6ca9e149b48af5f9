"""No module overflows the native stack, with any compiler; traps name their function; a failing compiler has a fallback.
test_stack.py WASM_RUN TRICKS_WASM"""
import os
import shutil
import subprocess
import sys
import tempfile

from modules import Bench, installed, leb128, replicated, section

COMPILERS = installed("gcc", "clang", "tcc", "gcc-O0", "clang-O0")
TOO_DEEP = "functions call each other too deep"
IMPORTS = """(import "maroon" "mrn_task_wait" (func $wait (param i64 i32) (result i32)))
(import "maroon" "mrn_row_get" (func $get (param i32 i32 i32) (result i32)))
(memory 1) (global $never (mut i32) (i32.const 0))"""


def repeat(count, text):
    return "\n".join(text.format(i=i, at=8 * i, back=8 * (count - 1 - i)) for i in range(count))


def recursion(unused, helpers="", variables="", call="(call $run (i64.sub (local.get 0) (i64.const 1)))"):
    """$run(n) calls itself n deep and returns n. The innermost level reads a row and waits. `unused` never runs and costs no fuel,
    since it is in a loop that is not entered, but compilers must give it room in the frame."""
    return f"""{IMPORTS} {helpers}
(func $run (param i64) (result i64) {variables}
  (if (i32.load (i32.const 60000)) (then (loop {unused} (br_if 0 (global.get $never)))))
  (if (i64.eqz (local.get 0)) (then
    (drop (call $get (i32.const 0) (i32.const 64) (i32.const 128)))
    (drop (call $wait (i64.const 1) (i32.const 0)))
    (return (i64.const 0))))
  (i64.store (i32.const 8) {call})
  (i64.add (i64.load (i32.const 8)) (i64.const 1)))"""


WIDE = f"""(func $wide (local {'i64 ' * 150})
  {repeat(150, '(local.set {i} (i64.load (i32.const {at})))')} (drop (call $get (i32.const 0) (i32.const 64) (i32.const 128)))
  {repeat(150, '(i64.store (i32.const {back}) (local.get {i}))')})"""
FORWARD = f"(func $forward (param {'i64 ' * 100}) (result i64) (call $run (local.get 99)))"
SHAPES = {
    "stores": recursion(repeat(200, "(i64.store (i32.const {at}) (local.get 0))")),
    "divisions": recursion(repeat(100, "(local.set 0 (i64.div_s (i64.load (i32.wrap_i64 (local.get 0))) (local.get 0)))")),
    "inlined": recursion("(call $wide)", WIDE),
    "invariants": recursion(repeat(100, "(i64.store (i32.const {at}) (i64.mul (local.get 0) (i64.const 7777777{i}777777)))")),
    "parameters": recursion("", FORWARD, call=f"(call $forward {'(i64.const 0) ' * 99} (i64.sub (local.get 0) (i64.const 1)))"),
    "variables": recursion("", variables=f"(local {'i64 ' * 300})"),
    "operands": recursion("(i64.load (i32.const 16)) " * 100 + "i64.mul " * 99 + "local.set 0"),
    "indirect": recursion("", "(table funcref (elem $run))",
                          call="(call_indirect (param i64) (result i64) (i64.sub (local.get 0) (i64.const 1)) (i32.const 0))"),
}


def deepest(bench, module):
    """The largest depth that the limit allows."""
    outcomes = [call.outcome for call in bench.run(COMPILERS[0], module, range(0, 4200, 64))]
    low = 64 * (outcomes.index(TOO_DEEP) - 1)
    outcomes = [call.outcome for call in bench.run(COMPILERS[0], module, range(low, low + 65))]
    return low + outcomes.index(TOO_DEEP) - 1


def frames_fit(bench):
    for name, text in SHAPES.items():
        module = bench.assemble(name, text)
        depth = deepest(bench, module)
        values = [3, depth, depth + 1, 10**9, 3]
        runs = {compiler: bench.run(compiler, module, values) for compiler in COMPILERS}
        for compiler, calls in runs.items():
            assert list(map(replicated, calls)) == list(map(replicated, runs[COMPILERS[0]])), (name, compiler, runs)
            assert calls[-1].touched_bytes <= calls[-1].stack_bytes, (name, compiler, calls[-1])
        shallow, full, beyond, runaway, after = runs[COMPILERS[0]]
        assert (shallow.outcome, shallow.waits) == ("3", 1) and replicated(after) == replicated(shallow), (name, shallow, after)
        # The deepest call reaches its imports. Its frames may be more than a waiting call can save.
        assert full.waits == 1 and (full.outcome == str(depth) or "while it waits" in full.outcome), (name, full)
        assert beyond.outcome == runaway.outcome == TOO_DEEP and runaway.location in ("run", "forward"), (name, beyond, runaway)
        print(f"{name}: {depth} deep; KiB used/reserved:",
              *(f"{compiler} {calls[-1].touched_bytes >> 10}/{calls[-1].stack_bytes >> 10}" for compiler, calls in runs.items()))


TRAPS = {  # function: (body, message)
    "divides": ("(drop (i32.div_u (i32.const 1) (global.get $never)))", "the method divides by zero"),
    "loads": ("(drop (i32.load (i32.const 65533)))", "the method uses memory that it does not have"),
    "fills": ("(call $harmless) (memory.fill (i32.const 1) (i32.const 0) (i32.const 65536))",
              "the method uses memory that it does not have"),
    "spins": ("(call $harmless) (loop (br 0))", "the call takes too long"),
    "misaligns": ("(call $harmless) (drop (call $get (i32.const 0) (i32.const 0) (i32.const 3)))",
                  "the method gives a row or scan that is not aligned"),
    "jumps": ("(call_indirect (i32.const 99))", "the method calls a wrong function pointer"),
    "resumes": ("(drop (call $wait (i64.const 1) (i32.const 0))) (unreachable)", "the method gets where it never should"),
}


def traps_name_their_function(bench):
    text = f"""{IMPORTS} {' '.join(f'(func ${name} {body})' for name, (body, _) in TRAPS.items())}
(func $harmless (memory.fill (i32.const 0) (i32.const 0) (i32.const 1)))
(table funcref (elem {' '.join(f'${name}' for name in TRAPS)} $harmless))
(func $run (param i64) (result i64) (call_indirect (i32.wrap_i64 (local.get 0))) (i64.const 5))"""
    expected = [(message, name) for name, (_, message) in TRAPS.items()] + [("5", "")]
    module = bench.assemble("traps", text)
    for compiler in COMPILERS:
        calls = bench.run(compiler, module, range(len(expected)))
        assert [(call.outcome, call.location) for call in calls] == expected, (compiler, calls)

    module = bench.assemble("unnamed", text, names=False)
    assert bench.run("all", module, [0])[0].location == "function 2"
    names = {2: b"a\x1b[2J\n\xff\xc3\xa9|z", 3: b"x" * 500, 4: b"", 9999: b"absent"}
    entries = b"".join(leb128(index) + leb128(len(name)) + name for index, name in names.items())
    module.write_bytes(module.read_bytes() + section(0, b"\x04name" + section(1, leb128(len(names) + 7) + entries)))
    assert [call.location for call in bench.run("all", module, range(3))] == ["a?[2J????|z", "x" * 95, "function 4"]

    rust = {b"_ZN5alloc3str21_$LT$impl$u20$str$GT$12to_lowercase17h0123456789abcdefE": "alloc::str::<impl str>::to_lowercase",
            b"_ZN9_$RF$a..B3run28_$u7b$$u7b$closure$u7d$$u7d$17h0123456789abcdefE.llvm.7": "&a::B::run::{{closure}}",
            b"_ZN200" + b"x" * 200 + b"17h0123456789abcdefE": "x" * 95,
            b"_ZN3not4rustE": "_ZN3not4rustE", b"_ZN99999999999999999999a": "_ZN99999999999999999999a", b"": "the application's code"}
    entries = b"".join(leb128(index) + leb128(len(name)) + name for index, name in enumerate(rust, 2))
    module = bench.assemble("mangled", text, names=False, abi=2)
    module.write_bytes(module.read_bytes() + section(0, b"\x04name" + section(1, leb128(len(rust)) + entries)))
    assert [call.location for call in bench.run("all", module, range(len(rust)))] == list(rust.values())


def heap_outside_memory(bench):
    """Validation accepts a __heap_base whose sum with the messages' sizes wraps around."""
    for heap_at in (2**32 - 16, 2**32 - 256, 2**32 - 4096):
        module = bench.assemble("heap", recursion(""), heap_at=heap_at)
        assert [call.outcome for call in bench.run("all", module, [1, 2])] == ["the method uses memory that it does not have"] * 2


EXTREMES = {  # at the limits of a module (limits.h); name: (text, run(5))
    "nesting": ("(func $run (param i64) (result i64) " + "block " * 998 + f"(br_table {' '.join(str(i % 998) for i in range(60000))} "
                "(i32.wrap_i64 (local.get 0))) " + "end (local.set 0 (i64.add (local.get 0) (i64.const 1))) " * 998 +
                "(local.get 0))", 998),
    "values": (f"(func $run (param i64) (result i64) (local {'i64 ' * 3999}) {'(local.get 0) ' * 1000} {'i64.add ' * 999})", 5000),
    "length": ("(func $run (param i64) (result i64) " +
               "(i64.store (i32.const 8) (i64.div_s (i64.load (i32.const 0)) (local.get 0))) " * 18000 + "(local.get 0))", 5),
    "functions": ("(func) " * 19998 + "(func $run (param i64) (result i64) (call 19000) (local.get 0))", 5),
}


def extremes(bench):
    """With tcc alone: the others take minutes."""
    for name, (text, expected) in EXTREMES.items() if installed("tcc") else ():
        call, = bench.run("tcc", bench.assemble(name, "(memory 1) " + text), [5])
        assert call.outcome == str(expected) and call.touched_bytes <= call.stack_bytes, (name, call)


def with_gcc(bench, name, misbehavior):
    """An environment whose only compiler is a gcc that runs `misbehavior` whenever it is asked to optimize."""
    directory = bench.work / name
    directory.mkdir()
    for program in ("as", "ld"):
        (directory / program).symlink_to(shutil.which(program))
    (directory / "gcc").write_text(f'#!/bin/sh\necho "$1" >>"{directory}/calls"\nif [ "$1" = -O1 ]; then {misbehavior}; fi\n'
                                   f'exec {shutil.which("gcc")} "$@"\n')
    (directory / "gcc").chmod(0o755)
    return {**os.environ, "PATH": str(directory)}, directory / "calls"


def compilers_fail(bench):
    module = bench.assemble("small", recursion(""))
    real = shutil.which("gcc")
    report = 'for last; do :; done; for report in "${last%.c}".*su; do'
    for name, misbehavior, at_restart in (
            ("crashes", "kill -SEGV $$", ["-O1"]),
            ("lacks_memory", "ulimit -v 8000", ["-O1"]),
            ("never_ends", "while :; do :; done", []),
            ("reports_no_frames", f'{real} "$@"; {report} : >"$report"; done; exit', ["-O1"]),
            ("has_huge_frames", f'{real} "$@"; {report} printf "x:f2\\t99999\\tstatic\\n" >>"$report"; done; exit', [])):
        env, calls = with_gcc(bench, name, misbehavior)
        for expected in (["-O1", "-O0"], ["-O1", "-O0"] + at_restart):
            call, = bench.run("all", module, [7], cache=f"{name}/code", arguments=["1" if name == "never_ends" else "3000"], env=env)
            assert call.outcome == "7" and call.stack_bytes < 64 << 20, (name, call)
            assert calls.read_text().split() == expected, (name, calls.read_text())
        assert not list(calls.parent.glob("code/new-*")), "no temporary file is left"

    env, _ = with_gcc(bench, "only_huge_frames", f'{real} "$@"; {report} printf "x:f2\\t99999\\tstatic\\n" >>"$report"; done; exit')
    call, = bench.run("gcc", module, [7], cache="only_huge_frames/code", env=env)
    assert call.outcome == "7" and call.stack_bytes > 64 << 20, "large frames are no reason to refuse a module"

    env, _ = with_gcc(bench, "hopeless", "echo internal compiler error; exit 4")
    done = subprocess.run([bench.runner, "gcc", bench.work / "hopeless/code", module], env=env, text=True, capture_output=True, check=False)
    assert done.returncode == 1 and "internal compiler error" in done.stderr, done


def compilers_get_a_stack(bench):
    """Whatever the node's soft limit is."""
    module = bench.assemble("small", recursion(""))
    for limit in ("256", "$(ulimit -H -s)"):
        name = f"limit{len(limit)}"
        env, calls = with_gcc(bench, name, f'ulimit -S -s >>"{bench.work / name}/calls"')
        bench.run("gcc", module, [1], cache=f"{name}/code", env=env, wrapper=["/bin/sh", "-c", f'ulimit -S -s {limit}; exec "$@"', "sh"])
        assert int(calls.read_text().split()[1]) >= 8192, calls.read_text()


def main():
    with tempfile.TemporaryDirectory(prefix="maroon stack[") as work:
        bench = Bench(sys.argv[1], sys.argv[2], work)
        frames_fit(bench)
        traps_name_their_function(bench)
        heap_outside_memory(bench)
        extremes(bench)
        compilers_fail(bench)
        compilers_get_a_stack(bench)


if __name__ == "__main__":
    main()
