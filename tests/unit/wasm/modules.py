"""Assembles WebAssembly text into applications with wabt, and runs them with wasm_run (run.c)."""
import collections
import pathlib
import shutil
import subprocess
import sys

SKIP = 77
HEAP_AT = 32768  # the request and the response lie here, in the first page
Call = collections.namedtuple("Call", "outcome fuel location waits touched_bytes stack_bytes near_limit")
FLOAT_TRAP = "a float does not fit in an integer"
TRAPS = {  # how wabt's message begins: ours
    "out of bounds memory access": "the method uses memory that it does not have",
    "integer divide by zero": "the method divides by zero",
    "integer overflow": "a division overflows",
    "invalid conversion to integer": FLOAT_TRAP,
    "unreachable executed": "the method gets where it never should",
    "undefined table index": "the method calls a wrong function pointer",
    "uninitialized table element": "the method calls a wrong function pointer",
    "indirect call signature mismatch": "the method calls a wrong function pointer",
}

# Every method passes request.value to $run, and returns the result as response.value. It clears the request first, so that $run
# finds the memory that an interpreter would give it.
ENTRY = """
(func $call (export "call") (param i32 i32 i32) (result i32) (local i64)
  (local.set 3 (i64.load (local.get 1)))
  (i64.store (local.get 1) (i64.const 0))
  (local.set 3 (call $run (local.get 3)))
  (i64.store (local.get 2) (local.get 3))
  (i32.const 0))
"""


def leb128(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + leb128(number >> 7)


def section(number, body):
    return bytes([number]) + leb128(len(body)) + body


def sections(module):
    """Yields each section as (number, body)."""
    at = 8
    while at < len(module):
        number, length, shift = module[at], 0, 0
        while True:
            at += 1
            length |= (module[at] & 127) << shift
            shift += 7
            if module[at] < 128:
                break
        yield number, module[at + 1:at + 1 + length]
        at += 1 + length


def schema_section(path):
    return next(section(0, body) for number, body in sections(pathlib.Path(path).read_bytes())
                if number == 0 and body.startswith(b"\x0dmaroon.schema"))


class Bench:
    def __init__(self, runner, tricks, work):
        if not shutil.which("wat2wasm"):
            print("skipped: wabt is not installed")
            sys.exit(SKIP)
        self.runner, self.work = pathlib.Path(runner).resolve(), pathlib.Path(work)
        self.schema = schema_section(tricks)

    def assemble(self, name, fields, names=True, heap_at=HEAP_AT, abi=1, entry=ENTRY):
        """`fields` must define the memory and (func $run (param i64) (result i64))."""
        text, module = self.work / f"{name}.wat", self.work / f"{name}.wasm"
        entry = entry.replace('"call"', '"call_v2"') if abi == 2 else entry
        text.write_text(f'(module\n{fields}\n(global (export "__heap_base") i32 (i32.const {heap_at})){entry})\n')
        subprocess.run(["wat2wasm", *["--debug-names"] * names, text, "-o", module], check=True)
        module.write_bytes(module.read_bytes() + self.schema)
        return module

    def run(self, compiler, module, values, *, cache="code", wrapper=(), arguments=(), env=None):
        done = subprocess.run([*wrapper, self.runner, compiler, self.work / cache, module, *arguments], env=env, text=True,
                              input="".join(f"{value}\n" for value in values), capture_output=True, check=False)
        assert done.returncode == 0, f"{module.name} with {compiler}: exit status {done.returncode}\n{done.stderr}"
        rows = [line.split("\t") for line in done.stdout.splitlines()]
        assert len(rows) == len(values), done.stdout
        return [Call(outcome, int(fuel), location, *map(int, numbers)) for outcome, fuel, location, *numbers in rows]

    def check(self, modules):
        return subprocess.run([self.runner, "check", *modules], text=True, capture_output=True, check=True).stdout.splitlines()


def installed(*compilers):
    return [compiler for compiler in compilers if shutil.which(compiler.split("-")[0])]


def replicated(call):
    """The part of a call that every node must agree on."""
    return call.outcome, call.fuel, call.location, call.waits
