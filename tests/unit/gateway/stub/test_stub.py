"""Generated C clients: their encoding against protoc's, under ASan and UBSan, their names in C and C++, and the changes that a
deployment's plan calls safe for them.
test_stub.py BUILD [CASE...]"""
import os
import pathlib
import random
import re
import shutil
import subprocess
import sys
import tempfile
import unittest

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parents[3]
BUILD = pathlib.Path(sys.argv.pop(1)).resolve()
WARNINGS = ["-Wall", "-Wextra", "-Wpedantic", "-Wconversion", "-Werror"]
ERROR = "cannot decode the response: "

LOWEST = """numbers { i32: -2147483648 i64: -9223372036854775808 s32: -2147483648 s64: -9223372036854775808 sf32: -2147483648
    sf64: -9223372036854775808 ratio: -inf real: -0.0 color: COLOR_BELOW }"""
HIGHEST = """numbers { i32: 2147483647 i64: 9223372036854775807 u32: 4294967295 u64: 18446744073709551615 s32: 2147483647
    s64: 9223372036854775807 f32: 4294967295 f64: 18446744073709551615 sf32: 2147483647 sf64: 9223372036854775807
    ratio: 3.4028235e38 real: 5e-324 flag: true color: COLOR_RED }"""
SHAPES = r"""text: "a\000\360\237\222\266" data: "\000\377" word: "12345678" digest: "\000\001\002\003" deltas: [0, -1, 1]
    few: [0, 1, 4294967295] texts: ["", "b"] words: ["", "abcd"] blobs: ["", "\377"] batch {} batch { real: nan }
    colors: [COLOR_UNSPECIFIED, 77, -77] by_name { key: "" value {} } by_name { key: "k" value { u32: 1 } }
    by_number { key: -1 value: "" } by_number { key: 0 value: "z" } maybe: 0 zero: 0
    tree { left { left { label: "deep" } } children {} children { children { label: "x" } } } at { seconds: -1 nanos: 999999999 }
    json { fields { key: "a" value { list_value { values { null_value: NULL_VALUE } values { number_value: 1.5 } } } } }"""
LITERAL = r"""numbers { i32: -2147483648 u64: 18446744073709551615 real: 0.5 color: COLOR_BELOW } text: "text" word: "12345678"
    digest: "\000\377" deltas: [-9223372036854775808, 0] few: 7 by_number { key: 2 value: "two" } by_number { key: -1 value: "less" }
    maybe: 0 branch { left { label: "leaf" } } at { seconds: -1 }"""

# Keywords, macros, and names that are also those of generated members, functions and types.
AWKWARD = """syntax = "proto3"; package timer.v1;
import "google/protobuf/timestamp.proto"; import "maroon/options.proto";
option (maroon.semantics) = 2;
enum Kind { KIND_A = 0; }
message CreateCallback { Kind uint32_t = 1; uint32 other = 2; }
message StartCallback {}
message A { message B {} B b = 1; }
message A_B {}
message Words {
  int32 class = 1; int32 default = 2; int32 new = 3; int32 errno = 4; int32 stdin = 5; int32 linux = 6; int32 mrn_unused = 7;
  optional int32 x = 8; int32 has_x = 9; repeated int32 y = 10 [(maroon.max_count) = 2]; int32 y_count = 11;
  google.protobuf.Timestamp at = 12; CreateCallback this = 13; A a = 14; A_B b = 15; Words NULL = 16;
  bool contract_assert = 17; int32 si_pid = 18;
}
service Timer {
  rpc Create(Words) returns (CreateCallback);
  rpc Start(Words) returns (StartCallback);
  rpc StartSubmit(Words) returns (Words);
}
service Every { rpc Echo(Words) returns (Words); }
service Jobs { option (maroon.actions) = true; rpc Run(A) returns (A); }
"""
BOTH = """#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <time.h>
#include "every_client.h"
#include "timer_client.h"
int NAME(struct timer_words *words, struct every_all *all);
int NAME(struct timer_words *words, struct every_all *all) {
    words->at = all->at;
    words->class_ = words->default_ + words->errno_ + words->has_x + words->y_count;
    words->has_x_ = words->y_count_ > 0;
    return (int)timer_create_(NULL, words, NULL, NULL).code + (int)timer_start_submit(NULL, words, NULL, words).code +
           timer_start_submit_(NULL, words, NULL, NULL, NULL) + (int)timer_every_echo(NULL, words, NULL, words).code +
           (int)every_echo(NULL, all, NULL, all).code;
}
"""


# Fields of every.proto: the declaration, the path in All, and the most extreme values.
INT32, INT64 = ("-2147483648", "2147483647"), ("-9223372036854775808", "9223372036854775807")
UINT32, UINT64 = ("4294967295",), ("18446744073709551615",)
TYPES = [("int32 {}", (1, 1), INT32), ("int64 {}", (1, 2), INT64), ("uint32 {}", (1, 3), UINT32), ("uint64 {}", (1, 4), UINT64),
         ("sint32 {}", (1, 5), INT32), ("sint64 {}", (1, 6), INT64), ("fixed32 {}", (1, 7), UINT32), ("fixed64 {}", (1, 8), UINT64),
         ("sfixed32 {}", (1, 9), INT32), ("sfixed64 {}", (1, 10), INT64), ("float {}", (1, 11), ("3.4e38",)),
         ("double {}", (1, 12), ("5e-324",)), ("bool {}", (1, 13), ("true",)), ("optional uint64 {}", (15,), UINT64),
         ("string {}", (2,), (f'"{"x" * 100}"', r'"a\000"')), ("bytes {}", (3,), (f'"{"x" * 100}"', r'"\377"')),
         ("string {} [(maroon.max_bytes) = 8]", (4,), ('"12345678"',)), ("bytes {} [(maroon.max_bytes) = 4]", (5,), (r'"\377234"',)),
         ("repeated sint64 {}", (6,), (str([-2 ** 63] * 100),)), ("repeated uint32 {} [(maroon.max_count) = 3]", (7,), ("[1, 2, 3]",)),
         ("repeated string {}", (8,), (str(["x"] * 100), str(["x" * 100]))), ("repeated bytes {}", (10,), (r'["\377"]',)),
         ("repeated string {} [(maroon.max_count) = 2, (maroon.max_bytes) = 4]", (9,), ('["1234", "5678"]',))]
# The client has no field of these types, so they only write.
OTHER_TYPES = [("string {} [(maroon.max_bytes) = 9]", None, ('"123456789"',)), ("string {} [(maroon.max_bytes) = 7]", None, ('"1234567"',)),
               ("bytes {} [(maroon.max_bytes) = 5]", None, ('"12345"',)), ("repeated uint32 {}", None, (str([1] * 100),)),
               ("repeated uint32 {} [(maroon.max_count) = 4]", None, ("[1, 2, 3, 4]",)),
               ("repeated uint64 {} [(maroon.max_count) = 3]", None, (f"[{UINT64[0]}]",)),
               ("repeated string {} [(maroon.max_count) = 2, (maroon.max_bytes) = 5]", None, ('["12345"]',))]
PAY = 'syntax = "proto3"; package {}; message Charge {{ uint64 cents = 1; }} service Pay {{ rpc Take(Charge) returns (Charge); }}'


def run(*command, **options):
    done = subprocess.run([str(word) for word in command], capture_output=True, timeout=600, **options)
    assert done.returncode == 0, f"{command}:\n{done.stderr.decode(errors='replace')}"
    return done.stdout


def protoc(direction, data):
    return run("protoc", f"-I{ROOT}/include", f"-I{HERE}", f"--{direction}=every.v1.All", "every.proto", input=data)


def encode(text):
    return protoc("encode", text.encode())


def generate(*words, **options):
    environment = {**os.environ, "APP_PROTOC": f"-I'{ROOT}/include' --plugin='{BUILD}/protoc-gen-maroon'"}
    return subprocess.run([BUILD / "maroonctl", "app", "client", *words], env=environment, capture_output=True, text=True, **options)


class Stub(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.work = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        done = generate(HERE, "--out", cls.work)
        assert done.returncode == 0, done.stderr
        codec = [ROOT / f"lib/schema/codec/{name}.c" for name in ("decode", "encode", "maps")]
        includes = [f"-I{folder}" for folder in (cls.work, ROOT, ROOT / "include", ROOT / "lib")]
        run("cc", "-g", "-D_GNU_SOURCE", "-fsanitize=address,undefined", "-fno-sanitize-recover=all", *includes, HERE / "relay.c",
            *(ROOT / "gateway/stub").glob("*.c"), *codec, BUILD / "lib/schema/libschema.a", BUILD / "lib/schema/libschema_proto.a",
            "-lprotobuf-c", "-Wl,--wrap=malloc", "-o", cls.work / "relay")

    def relay(self, *responses):
        """Returns, for each response, the bytes that the client sent back or its error."""
        lines = run(self.work / "relay", input="".join(f"{data.hex()}\n" for data in responses).encode()).decode().splitlines()
        self.assertEqual(len(lines), 2 * len(responses))
        self.assertEqual(lines[::2], lines[1::2], "blocking and pipelined calls differ")
        return [line if line.startswith(ERROR) else bytes.fromhex(line) for line in lines[::2]]

    def assert_same(self, ours, theirs):
        self.assertIsInstance(ours, bytes)
        self.assertEqual(protoc("decode", ours).decode(), protoc("decode", theirs).decode())

    def test_requests_written_in_c(self):
        self.assert_same(bytes.fromhex(run(self.work / "relay", input=b"").decode()), encode(LITERAL))

    def test_values_survive_a_round_trip(self):
        large = f'data: "{"x" * 300000}" ' + "batch { u64: 18446744073709551615 } " * 8189
        responses = [encode(text) for text in (LOWEST, HIGHEST, SHAPES, large, 'name: ""', "branch {}", "")]
        for ours, theirs in zip(self.relay(*responses), responses):
            self.assert_same(ours, theirs)

    def test_other_valid_encodings(self):
        unpacked = bytes([6 << 3, 1, 7 << 3, 5, 6 << 3, 3])
        merged = encode(LOWEST + 'name: "a" deltas: 1') + encode("numbers { u32: 1 } zero: 1 deltas: 2")
        for ours, theirs in zip(self.relay(unpacked, merged), (unpacked, merged)):
            self.assert_same(ours, theirs)

    def test_fields_of_a_newer_server_are_skipped(self):
        unknown = b"\xa0\x06\xff\x01" + b"\xa9\x06" + bytes(8) + b"\xb2\x06\x02hi" + b"\xbd\x06" + bytes(4)
        self.assert_same(self.relay(unknown + encode(SHAPES) + unknown)[0], encode(SHAPES))

    def test_undecodable_responses_keep_their_effect(self):
        deep = encode("tree {" + " left {" * 40 + "}" * 41)
        causes = {b"\x0a": "malformed every.v1.All", b"\x0a\x01\x08": "malformed every.v1.Numbers", b"\x00\x00": "malformed",
                  b"\x12" + b"\xff" * 9 + b"\x01": "malformed", b"\x78" + b"\xff" * 11: "malformed", b"\x12\x01\xff": "not UTF-8",
                  encode('word: "123456789"'): "word has 9 bytes, more than 8", encode("few: [1, 2, 3, 4]"): "few has more than 3",
                  deep: "nested more than 32 deep"}
        for error, cause in zip(self.relay(*causes), causes.values()):
            self.assertRegex(error, f"^{ERROR}.*{cause}")

    def test_damaged_responses(self):
        whole, chance = encode(HIGHEST + SHAPES), random.Random(int(os.environ.get("SEED", "1")))
        damaged = [whole[:length] for length in range(len(whole))]
        for _ in range(5000):
            data = bytearray(whole)
            for _ in range(chance.randint(1, 3)):
                data[chance.randrange(len(data))] = chance.choice((0, 1, 0x7f, 0x80, 0xff, chance.randrange(256)))
            damaged.append(bytes(data))
        decoded = [data for data in self.relay(*damaged) if isinstance(data, bytes)]
        self.assertTrue(0 < len(decoded) < len(damaged))
        self.assertEqual(self.relay(*decoded), decoded)

    def test_two_clients_with_awkward_names_in_c_and_cpp(self):
        (self.work / "timer.proto").write_text(AWKWARD)
        done = generate("timer.proto", "--out", ".", cwd=self.work)
        self.assertEqual((done.returncode, done.stderr), (0, ""))
        self.assertNotIn("hidden", (self.work / "every_client.h").read_text())
        (self.work / "both.c").write_text(BOTH)
        compilers = [("cc", "c", "c11"), ("clang", "c", "gnu2x"), ("g++", "c++", "c++11"), ("g++", "c++", "c++26"),
                     ("clang++", "c++", "c++20")]
        objects = []
        for compiler, language, standard in (entry for entry in compilers if shutil.which(entry[0])):
            objects.append(self.work / f"{compiler}-{standard}.o")
            run(compiler, "-x", language, f"-std={standard}", *WARNINGS, f"-I{ROOT}/include", f"-DNAME=use_{len(objects)}", "-c",
                self.work / "both.c", "-o", objects[-1])
        run("ld", "-r", *objects, "-o", self.work / "all.o")

    def schema(self, name, fields):
        """Writes NAME.proto, whose messages Query and Reply have these fields, and returns its descriptor set as in a module."""
        (self.work / f"{name}.proto").write_text(
            f'syntax = "proto3"; package shop.v1; import "maroon/options.proto"; message Query {{ {fields} }} '
            f"message Reply {{ {fields} }} service Shop {{ rpc Find(Query) returns (Reply); }}")
        self.protoc(name, "--include_imports", f"-o{name}.set")
        with open(self.work / f"{name}.set", "ab") as file:
            file.write(b"\xe8\xe0\x18\x02")  # SCHEMA_ABI_2_MARK
        return self.work / f"{name}.set"

    def protoc(self, name, *flags, data=b""):
        return run("protoc", f"-I{ROOT}/include", "-I.", *flags, f"{name}.proto", input=data, cwd=self.work)

    def assert_readable(self, writer, reader):
        """The client's field of the type `reader` gets each extreme value of the type `writer`, and sends it back unchanged."""
        *outer, number = reader[1]
        for name, (declaration, _, _) in (("writer", writer), ("reader", reader)):
            field = declaration.format(f"value = {number}") + ";"
            self.schema(name, f"message Inner {{ {field} }} Inner inner = 1;" if outer else field)
        texts = [(f"inner {{ value: {value} }}" if outer else f"value: {value}").encode() for value in writer[2]]
        sent = [self.protoc("writer", "--encode=shop.v1.Reply", data=text) for text in texts]
        for theirs, ours in zip(sent, self.relay(*sent)):
            self.assertIsInstance(ours, bytes)
            self.assertEqual(self.protoc("reader", "--decode=shop.v1.Reply", data=ours),
                             self.protoc("writer", "--decode=shop.v1.Reply", data=theirs))

    def test_changes_that_the_plan_calls_safe(self):
        """Nodes decode requests with the client's codec, so the client also stands in for a node of the new version."""
        types, safe = TYPES + OTHER_TYPES, set()

        def fields(kinds):
            return " ".join(declaration.format(f"f{i} = {i + 1}") + ";" for i, (declaration, _, _) in enumerate(kinds))
        changed = self.schema("new", fields(types))
        for old in types:
            plan = run(BUILD / "tests/unit/schema/print_plan", 9, 0, 0, self.schema("old", fields([old] * len(types))), 0, changed).decode()
            for i, new in enumerate(types):
                safe |= {pair for message, pair in (("Reply", (new, old)), ("Query", (old, new)))
                         if new is not old and pair[1] in TYPES and not re.search(rf"^! {message} +f{i} ", plan, re.M)}
        self.assertGreater(len(safe), 10)
        for writer, reader in safe:
            with self.subTest(writer=writer[0], reader=reader[0]):
                self.assert_readable(writer, reader)

    def compile(self, source, folder):
        return subprocess.run(["cc", "-xc", "-fsyntax-only", *WARNINGS, f"-I{ROOT}/include", "-"], input=source, text=True,
                              capture_output=True, cwd=folder)

    def test_packages_with_the_same_name(self):
        folder = self.work / "same"
        folder.mkdir()
        for name, package in (("one", "pay.v1"), ("two", "pay.v2"), ("other", "acme.pay.v1")):
            (folder / f"{name}.proto").write_text(PAY.format(package))
        for language, ending in (("c", "h"), ("rust", "rs")):
            words = ("--lang", language, "--out", ".")
            for _ in range(2):
                self.assertEqual(generate("one.proto", *words, cwd=folder).returncode, 0)
            first = (folder / f"pay_client.{ending}").read_text()
            for name in ("two", "other"):
                done = generate(f"{name}.proto", *words, cwd=folder)
                self.assertEqual(done.returncode, 1)
                self.assertIn("--prefix", done.stderr)
                self.assertEqual(generate(f"{name}.proto", *words, "--prefix", name, cwd=folder).returncode, 0)
                self.assertTrue((folder / f"{name}_client.{ending}").exists())
            self.assertEqual((folder / f"pay_client.{ending}").read_text(), first)

        includes = "".join(f'#include "{name}_client.h"\n' for name in ("pay", "two", "other", "pay"))
        use = "void use(struct pay_charge *a, struct two_charge *b) { pay_take(0, a, 0, a); two_take(0, b, 0, b); }"
        self.assertEqual(self.compile(includes + use, folder).stderr, "")
        self.assertEqual(generate("two.proto", "--out", "v2", cwd=folder).returncode, 0)
        self.assertRegex(self.compile(includes + '#include "v2/pay_client.h"\n', folder).stderr, "#error.*pay.v2.*--prefix")

    def test_prefix_avoids_the_names_of_system_headers(self):
        (self.work / "sched.proto").write_text(PAY.format("sched.v1") + "message Param { Policy policy = 1; } enum Policy { FIFO = 0; }"
                                               "service Sched { rpc Yield(Param) returns (Param); }")
        self.assertEqual(generate("sched.proto", "--out", ".", "--prefix", "jobs", cwd=self.work).returncode, 0)
        source = ('#include <sched.h>\n#include "jobs_client.h"\n'
                  "void use(struct jobs_param *p) { p->policy = JOBS_FIFO; jobs_yield(0, p, 0, p); }")
        self.assertEqual(self.compile(source, self.work).stderr, "")

    def test_import_paths(self):
        root = self.work / "a root"
        pay = 'import "acme/money/v1/money.proto"; service Pay { rpc Take(money.v1.Money) returns (money.v1.Money); }'
        for name, text in (("money", "message Money { int64 cents = 1; }"), ("pay", pay)):
            (root / f"acme/{name}/v1").mkdir(parents=True)
            (root / f"acme/{name}/v1/{name}.proto").write_text(f'syntax = "proto3"; package acme.{name}.v1; {text}')
        for language in ("c", "rust"):
            words = (root / "acme/pay/v1/pay.proto", "--lang", language, "--out", root / "out")
            self.assertIn("money.proto", generate(*words, cwd=self.work).stderr)
            for done in (generate(*words, cwd=root), generate(*words, "--import-path", f"{HERE},a root", cwd=self.work)):
                self.assertEqual((done.returncode, done.stderr), (0, ""))

    def test_command_errors(self):
        (self.work / "broken.proto").write_text('syntax = "proto3"; package a.v1; message M {}')
        for words, status, cause in (([HERE], 2, "--out"), ([HERE, "--out=o", "--lang=ts"], 2, "C and Rust"),
                                     (["missing", "--out=o"], 1, "No such file"), (["relay", "--out=o"], 1, "nor a .proto file"),
                                     (["broken.proto", "--out=o"], 1, "a service with a method is missing"),
                                     ([HERE, "--out=o", "--prefix=_a"], 2, "invalid --prefix"),
                                     ([HERE, "--out=o", "--prefix=a/b"], 2, "invalid --prefix"),
                                     ([HERE, "--out=o", "--import-path=missing"], 1, "cannot search `missing`"),
                                     ([HERE, "--out=relay/o"], 1, "Not a directory")):
            done = generate(*words, cwd=self.work)
            self.assertEqual(done.returncode, status, done)
            self.assertIn(cause, done.stderr)
        self.assertEqual(list((self.work / "o").iterdir()), [])

    def test_any_output_directory(self):
        self.assertEqual(generate(HERE / "every.proto", "--out", "a b/$c:'d", cwd=self.work).returncode, 0)
        self.assertEqual([path.name for path in (self.work / "a b/$c:'d").iterdir()], ["every_client.h"])


if __name__ == "__main__":
    unittest.main()
