"""The translator against wabt's interpreter, on generated modules and with every compiler. The interpreter runs each call straight
through; the machine suspends, saves and resumes it at every wait. Compilers must also agree on fuel and on where a call traps.
test_differential.py WASM_RUN TRICKS_WASM [--abi 2] [--seeds COUNT] [--first SEED]"""
import argparse
import collections
import json
import random
import re
import subprocess
import tempfile

import generator
from modules import FLOAT_TRAP, TRAPS, Bench, installed, leb128, replicated, section

CALLS_PER_MODULE = 150
# What node.c returns from a wait.
HOST = """(module (func (export "mrn_task_wait") (param i64 i32) (result i32)
  (i32.add (i32.mul (i32.wrap_i64 (local.get 0)) (i32.const 3)) (i32.const 1))))"""


def interpret(bench, module, values, stateless):
    """The outcome of each call, on a fresh instance unless the module has no state."""
    def instance(path):
        return {"type": "module", "line": 0, "filename": path.name}
    commands = [instance(bench.work / "host.wasm"), {"type": "register", "line": 0, "as": "maroon"}, instance(module)]
    for value in values:
        commands.append({"type": "action", "line": 0, "action": {"type": "invoke", "field": "run", "args": [
            {"type": "i64", "value": str(value)}]}, "expected": [{"type": "i64"}]})
        commands += [] if stateless else [instance(module)]
    script = bench.work / "script.json"
    script.write_text(json.dumps({"source_filename": "script", "commands": commands}))
    output = subprocess.run(["spectest-interp", script], text=True, capture_output=True, check=False)
    outcomes = []
    for value, trap in re.findall(r"^run\(.*\) => (?:i64:(\d+)|error: (.*))$", output.stdout, re.M):
        outcomes.append(value or next((ours for theirs, ours in TRAPS.items() if trap.startswith(theirs)), trap))
    assert len(outcomes) == len(values), output
    return outcomes


def compare(bench, module, values, compilers, seen, stateless=False):
    expected = interpret(bench, module, values, stateless)
    first = None
    for compiler in compilers:
        calls = bench.run(compiler, module, values)
        first = first or calls
        for value, outcome, call, other in zip(values, expected, calls, first):
            # The interpreter has one message for a division and a conversion that overflow.
            allowed = (outcome, FLOAT_TRAP) if outcome == TRAPS["integer overflow"] else (outcome,)
            assert call.outcome in allowed, f"{module.name}, run({value}): {compiler} gives {call}, the interpreter {outcome}"
            assert replicated(call) == replicated(other), f"{module.name}, run({value}): {compiler} gives {call}, {compilers[0]} {other}"
    seen.update("returned" if outcome.isdigit() else outcome for outcome in expected)
    seen["resumed"] += sum(call.waits > 0 for call in first)


def opcodes_in(module):
    listing = subprocess.run(["wasm-objdump", "-d", module], text=True, capture_output=True, check=True).stdout
    return {bytes.fromhex(opcode) for opcode in re.findall(r"^ [0-9a-f]{6}: (fc \w\w|\w\w)[ 0-9a-f]*\| +(?!local\[)[a-z]", listing, re.M)}


def accepted_opcodes(bench, abi):
    """Asks the validator, so that the test notices when nodes begin to accept an instruction that the generator lacks."""
    opcodes = [bytes([byte]) for byte in range(256) if byte != 0xfc] + [bytes([0xfc, byte]) for byte in range(32)]
    head = (b"\0asm\1\0\0\0" + section(1, b"\1\x60\3\x7f\x7f\x7f\1\x7f") + section(3, b"\1\0") + section(5, b"\1\0\1") +
            section(6, b"\1\x7f\0\x41\0\x0b") +
            section(7, b"\2" + (b"\4call", b"\7call_v2")[abi - 1] + b"\0\0\x0b__heap_base\3\0"))
    files = []
    for opcode in opcodes:
        body = b"\0\0" + opcode + b"\0\0\x0b"  # no variables; unreachable, so that any operands will do
        files.append(bench.work / f"opcode-{opcode.hex()}.wasm")
        files[-1].write_bytes(head + section(10, b"\1" + leb128(len(body)) + body) + bench.schema)
    return {opcode for opcode, verdict in zip(opcodes, bench.check(files))
            if "not supported" not in verdict and "floating point" not in verdict}


def check_abi(bench, abi, seeds):
    seen = collections.Counter()
    text, values = generator.operator_module(abi)
    module = bench.assemble(f"operators-{abi}", text, abi=abi)
    compare(bench, module, values, installed("gcc", "clang", "tcc", "gcc-O0", "clang-O0"), collections.Counter(), stateless=True)
    used = opcodes_in(module)
    for seed in seeds:
        module = bench.assemble(f"seed-{abi}-{seed}", generator.Module(seed, abi).text(), abi=abi)
        used |= opcodes_in(module)
        numbers = random.Random(seed)
        values = [numbers.getrandbits(numbers.choice((8, 64))) for _ in range(CALLS_PER_MODULE)]
        compare(bench, module, values, installed("gcc", "clang", "tcc", ("gcc-O0", "clang-O0")[seed // 2 % 2]), seen)
    accepted = accepted_opcodes(bench, abi)
    print(f"ABI {abi}: {len(accepted)} instructions;", dict(seen))
    assert used == accepted, f"never generated: {sorted(accepted - used)}; not accepted: {sorted(used - accepted)}"
    assert seen["returned"] > len(seeds) * CALLS_PER_MODULE // 3, "most calls should run to their end"
    missing = {"resumed", *TRAPS.values()} - {"a division overflows", FLOAT_TRAP} - set(+seen)  # those are in the operators' module
    assert not missing, f"no call had this outcome: {missing}"


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("runner")
    parser.add_argument("tricks")
    parser.add_argument("--abi", type=int, default=1, choices=(1, 2))
    parser.add_argument("--seeds", type=int, default=6)
    parser.add_argument("--first", type=int, default=0)
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as work:
        bench = Bench(arguments.runner, arguments.tricks, work)
        subprocess.run(["wat2wasm", "-", "-o", bench.work / "host.wasm"], input=HOST, text=True, check=True)
        check_abi(bench, arguments.abi, range(arguments.first, arguments.first + arguments.seeds))


if __name__ == "__main__":
    main()
