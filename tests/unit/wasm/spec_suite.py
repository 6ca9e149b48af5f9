"""Runs the official WebAssembly test suite against ABI 2, with each compiler. engine/wasm/README.md says where to get the suite.

    spec_suite.py BUILD SUITE... [--compilers gcc,clang,tcc] [--verbose]

SUITE is a directory of .wast files, or one file. A command is skipped only if its module uses a feature that ABI 2 refuses, or if
it needs linking or a memory that grows. Any other refusal is a failure. Commands about the text format are not counted."""
import argparse
import collections
import json
import pathlib
import re
import subprocess
import sys
import tempfile

from modules import FLOAT_TRAP, TRAPS, installed, leb128, schema_section, section, sections

TYPE, FUNCTION, MEMORY, GLOBAL, EXPORT, CODE = 1, 3, 5, 6, 7, 10
SECTION_ORDER = (1, 2, 3, 4, 5, 6, 7, 8, 9, 12, 10, 11)
GLOBALS_MAX = 64
UNSUPPORTED = {  # part of the validator's message: the feature
    "more than one result": "multiple values", "parameters or several results": "multiple values",
    "vector or reference type": "SIMD or references", "instruction that is not supported": "SIMD, references or passive segments",
    "which a node does not have": "imports", "runs at its start": "start function",
    "more than one table": "several tables", "table is not of functions": "SIMD or references",
    "not for its only table": "passive segments", "not for its only memory": "passive segments",
    "is larger than": "size limits", "has no room for a call": "size limits",
}
# Version 5f89d44 of the suite refuses this module, whose unreachable br_table has labels of different types. WebAssembly 2.0 allows it.
SUPERSEDED = ("/unreached-invalid.wast:539", "type mismatch")
SPEC_TRAPS = {**TRAPS, "undefined element": TRAPS["undefined table index"], "uninitialized": TRAPS["undefined table index"],
              "indirect call": TRAPS["undefined table index"], "undefined": TRAPS["undefined table index"],
              "unreachable": TRAPS["unreachable executed"], "call stack exhausted": "functions call each other too deep"}
FROM_I64 = {"i32": b"\xa7", "i64": b"", "f32": b"\xa7\xbe", "f64": b"\xbf"}
TO_I64 = {"i32": b"\xad", "i64": b"", "f32": b"\xbc\xad", "f64": b"\xbd"}
QUIET_NAN = {"f32": 0x7fc00000, "f64": 0x7ff8000000000000}


def read_number(data, at):
    """Returns a LEB128 number and the position after it."""
    end = next(i for i in range(at, len(data)) if data[i] < 128) + 1
    return sum((byte & 127) << 7 * i for i, byte in enumerate(data[at:end])), end


def signed_leb128(number):
    """Of a number that is not negative."""
    return bytes([number]) if number < 64 else bytes([number & 127 | 128]) + signed_leb128(number >> 7)


def sized(data):
    return leb128(len(data)) + data


class Module:
    """A valid module without imports, as far as this script edits it."""

    def __init__(self, data=b"\0asm\1\0\0\0"):
        self.sections = {number: body for number, body in sections(data) if number != 0}
        self.exports = {}
        count, items = self.vector(EXPORT)
        at = 0
        for _ in range(count):
            length, at = read_number(items, at)
            name = items[at:at + length].decode()
            self.exports[name], at = read_number(items, at + length + 1)
        self.sections.pop(EXPORT, None)

    def vector(self, number):
        body = self.sections.get(number, b"\0")
        count, at = read_number(body, 0)
        return count, body[at:]

    def append(self, number, items, added=1):
        """Returns the index of the first new item."""
        count, old = self.vector(number)
        self.sections[number] = leb128(count + added) + old + items
        return count

    def is_pure(self):
        """Whether it has only functions, and they certainly call nothing."""
        return set(self.sections) <= {TYPE, FUNCTION, CODE} and b"\x10" not in self.vector(CODE)[1]

    def absorb(self, pure):
        """Adds the functions of a pure module, and returns its exports with their new indexes."""
        first_type = self.append(TYPE, *reversed(pure.vector(TYPE)))
        first = self.append(CODE, *reversed(pure.vector(CODE)))
        (count, items), at = pure.vector(FUNCTION), 0
        for _ in range(count):
            index, at = read_number(items, at)
            self.append(FUNCTION, leb128(first_type + index))
        return {name: first + index for name, index in pure.exports.items()}

    def encode(self):
        return b"\0asm\1\0\0\0" + b"".join(section(number, self.sections[number]) for number in SECTION_ORDER if number in self.sections)


class Instance:
    """A module and the commands that run on it. Each distinct action becomes a method of an added call_v2."""

    def __init__(self, module):
        self.module, self.methods, self.commands = module, {}, []
        self.first_global = module.vector(GLOBAL)[0] + 1  # after __heap_base

    def add(self, where, command, index):
        action = command["action"]
        key = (action["type"], index, tuple(value["type"] for value in action.get("args", ())),
               tuple(value["type"] for value in command["expected"]))
        self.commands.append((where, command, self.methods.setdefault(key, len(self.methods))))

    def entry(self):
        code = b"\0"
        for (kind, index, parameters, results), method in self.methods.items():
            code += b"\x20\0\x41" + signed_leb128(method) + b"\x46\x04\x40"
            code += b"".join(b"\x23" + leb128(self.first_global + i) + FROM_I64[t] for i, t in enumerate(parameters))
            code += (b"\x10" if kind == "invoke" else b"\x23") + leb128(index)
            code += b"".join(TO_I64[t] + b"\x24" + leb128(self.first_global) for t in results) + b"\x0b"
        return code + b"\x41\0\x0b"

    def application(self, schema):
        module = self.module
        if module.vector(MEMORY)[0] == 0:
            module.append(MEMORY, b"\0\1")
        heap_base = module.append(GLOBAL, b"\x7f\0\x41\0\x0b")
        count = max(1, *(len(parameters) for _, _, parameters, _ in self.methods))
        module.append(GLOBAL, b"\x7e\1\x42\0\x0b" * count, count)
        entry = module.append(FUNCTION, leb128(module.append(TYPE, b"\x60\3\x7f\x7f\x7f\1\x7f")))
        module.append(CODE, sized(self.entry()))
        module.append(EXPORT, sized(b"call_v2") + b"\0" + leb128(entry) + sized(b"__heap_base") + b"\3" + leb128(heap_base), 2)
        return module.encode() + schema

    def script(self):
        return [" ".join(["call", str(method), str(self.first_global), *(value["value"] for value in command["action"].get("args", ()))])
                for _, command, method in self.commands]


def is_expected(command, outcome):
    if command["type"] in ("assert_trap", "assert_exhaustion"):
        if command["text"] == "integer overflow" and outcome == FLOAT_TRAP:
            return command["action"]["args"][0]["type"] in QUIET_NAN
        return any(command["text"].startswith(theirs) and outcome == ours for theirs, ours in SPEC_TRAPS.items())
    if not outcome.isdigit() or command["type"] == "action" or not command["expected"]:
        return outcome.isdigit()
    expected, bits = command["expected"][0], int(outcome)
    if expected["value"].startswith("nan:"):  # the suite allows several NaNs, and ABI 2 produces only one of them
        return bits == QUIET_NAN[expected["type"]]
    return bits == int(expected["value"])


def lines_that_need_growth(script, commands):
    """The specification lets memory.grow fail. Returns the lines that wabt's interpreter fails when no memory can grow."""
    fixed = []
    for command in commands:
        fixed.append(dict(command))
        if command["type"] == "module":
            data = (script.parent / command["filename"]).read_bytes()
            parts = [data[:8]]
            for number, body in sections(data):
                if number == MEMORY and body[0] == 1:
                    body = b"\1\1" + leb128(read_number(body, 2)[0]) * 2
                parts.append(section(number, body))
            fixed[-1]["filename"] = "fixed-" + command["filename"]
            (script.parent / fixed[-1]["filename"]).write_bytes(b"".join(parts))
    path = script.with_name("fixed.json")
    path.write_text(json.dumps({"source_filename": "script", "commands": [
        command for command in fixed if command["type"] in ("module", "register") or "action" in command]}))
    output = subprocess.run(["spectest-interp", path], capture_output=True, check=False).stdout.decode(errors="replace")
    return {int(line) for line in re.findall(r"^script:(\d+): (?!\w+ passed)", output, re.M)}


class Suite:
    def __init__(self, build, work):
        self.runner, self.work = build / "tests/unit/wasm/wasm_spec", work
        self.schema = schema_section(build / "tests/unit/wasm/tricks.wasm")
        self.validated, self.skipped, self.failures = 0, collections.Counter(), []
        self.instances, self.script = [], []

    def execute(self, arguments, lines):
        done = subprocess.run([self.runner, *arguments], input="".join(f"{line}\n" for line in lines), text=True, stdout=subprocess.PIPE,
                              check=True)
        outcomes = done.stdout.splitlines()
        assert len(outcomes) == len(lines), done.stdout
        return outcomes

    def validate(self, where, command, verdict):
        """Counts a command that has a module. Returns why actions on that module are skipped, or None."""
        if command["type"] != "module":
            if verdict != "valid":
                self.validated += 1
            elif (where[where.rfind("/"):], command["text"]) == SUPERSEDED:
                self.skipped["superseded rule"] += 1
            else:
                self.failures.append(f"{where}: accepted, but the suite expects: {command['text']}")
            return None
        if verdict == "valid":
            self.validated += 1
            return None
        feature = unsupported_feature(verdict)
        if feature:
            self.skipped[feature] += 1
        else:
            self.failures.append(f"{where}: refused: {verdict}")
        return feature or "module failed"

    def read(self, path):
        """Validates the file's modules, and collects its actions. Its pure modules are merged, which saves most compilations."""
        script = pathlib.Path(tempfile.mkdtemp(dir=self.work)) / "script.json"
        if subprocess.run(["wast2json", "--no-check", path, "-o", script], capture_output=True, check=False).returncode:
            print(f"{path}: left out, because wast2json cannot read it")
            return
        commands = [command for command in json.loads(script.read_bytes())["commands"] if command.get("module_type") != "text"]
        files = [script.parent / command["filename"] for command in commands if "filename" in command]
        verdicts = dict(zip((file.name for file in files), self.execute(["check"], files)))
        growing = lines_that_need_growth(script, commands) if b"memory.grow" in path.read_bytes() else ()
        merged = Instance(Module())
        instances, by_name = [merged], {}
        for command in commands:
            where = f"{path}:{command['line']}"
            reason = self.validate(where, command, verdicts[command["filename"]]) if "filename" in command else None
            if command["type"] == "module":
                target = {"skip": reason}
                if not reason:
                    module = Module((script.parent / command["filename"]).read_bytes())
                    instances += [] if module.is_pure() else [Instance(module)]
                    target.update(instance=merged if module.is_pure() else instances[-1],
                                  exports=merged.module.absorb(module) if module.is_pure() else module.exports)
                by_name[None] = by_name[command.get("name")] = target
            elif command["type"] == "register":  # other modules may now change its table or memory
                by_name[command.get("name")]["skip"] = "imports"
            elif "action" in command:
                self.add_action(where, command, by_name[command["action"].get("module")], command["line"] in growing)
        for instance in filter(lambda instance: instance.commands, instances):
            file = self.work / f"application-{len(self.instances)}.wasm"
            file.write_bytes(instance.application(self.schema))
            self.instances.append(instance)
            self.script += [f"open {file}", *instance.script()]

    def add_action(self, where, command, target, grows):
        if target["skip"] or grows:
            self.skipped[target["skip"] or "memory growth"] += 1
        elif target["instance"].first_global + len(command["action"].get("args", ())) >= GLOBALS_MAX:
            self.skipped["size limits"] += 1
        else:
            target["instance"].add(where, command, target["exports"][command["action"]["field"]])

    def run(self, compiler):
        """Returns the number of commands that passed, the skipped ones by reason, and the failures."""
        outcomes = iter(self.execute([compiler, self.work / "code"], self.script))
        passed, skipped, failures = self.validated, collections.Counter(self.skipped), list(self.failures)
        for instance in self.instances:
            opened = next(outcomes)
            for (where, command, _), outcome in zip(instance.commands, outcomes):
                if unsupported_feature(opened):
                    skipped[unsupported_feature(opened)] += 1
                elif is_expected(command, outcome):
                    passed += 1
                else:
                    expected = command.get("text", command["expected"])
                    failures.append(f"{where}: {outcome if opened == 'open' else opened}; expected {expected}")
        return passed, skipped, failures


def unsupported_feature(message):
    return next((feature for part, feature in UNSUPPORTED.items() if part in message), None)


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("build", type=pathlib.Path)
    parser.add_argument("suite", type=pathlib.Path, nargs="+")
    parser.add_argument("--compilers", default=",".join(installed("gcc", "clang", "tcc")))
    parser.add_argument("--verbose", action="store_true", help="print every failure, not just the first 20")
    arguments = parser.parse_args()
    files = [file for path in arguments.suite for file in (sorted(path.glob("*.wast")) if path.is_dir() else [path])
             if not file.name.startswith("simd_")]
    assert files, "no .wast files were found"
    failed = False
    with tempfile.TemporaryDirectory() as work:
        suite = Suite(arguments.build.resolve(), pathlib.Path(work))
        for file in files:
            suite.read(file)
        for compiler in arguments.compilers.split(","):
            passed, skipped, failures = suite.run(compiler)
            print(*failures[:None if arguments.verbose else 20], f"{compiler}: {passed} passed, {sum(skipped.values())} skipped, "
                  f"{len(failures)} failed; skipped for {dict(skipped.most_common())}", sep="\n", flush=True)
            failed |= bool(failures)
    return int(failed)


if __name__ == "__main__":
    sys.exit(main())
