"""protoc-gen-maroon with small .proto files: those that are right give C that compiles without a warning, those that are wrong a
sentence with file, line and reason.
test_protos.py PLUGIN INCLUDE"""
import pathlib
import subprocess
import sys
import tempfile

PLUGIN, INCLUDE = (pathlib.Path(word).resolve() for word in sys.argv[1:])
HEAD = 'syntax = "proto3";\npackage shop.v1;\nimport "maroon/options.proto";\n'
SERVICE = "message M { uint64 a = 1; }\nservice S { rpc Do(M) returns (M); }\n"
CALLED = "service S { rpc Do(M) returns (M); }"
BEGUN = "service T { rpc Do(M) returns (M) { option (maroon.durable) = true; } rpc DoBegin(M) returns (M); }"


def table(options, fields="uint64 id = 1; string name = 2 [(maroon.max_bytes) = 8];"):
    return HEAD + f"message Row {{ option (maroon.table) = {{{options}}};\n{fields} }}\n" + SERVICE


def timed(options, fields="uint64 id = 1;"):
    """A table with the Timestamp `t` and the Duration `s`."""
    imports = 'import "google/protobuf/timestamp.proto"; import "google/protobuf/duration.proto";'
    return table(options, fields + " google.protobuf.Timestamp t = 20; google.protobuf.Duration s = 21;") + imports


def field(line):
    """A request with this field, on line 5."""
    return HEAD + f"message M {{\n{line}\n}}\nservice S {{ rpc Do(M) returns (M); }}\n"


def in_abi_1(text):
    """For the rules by which nodes check a stored module of ABI 1."""
    return text + "// ABI 1"


def waits(options):
    """A method with these options, on line 5."""
    return HEAD + f"message M {{}}\nservice S {{ rpc Do(M) returns (M) {{ option {options} }} }}\n"


RIGHT = {
    "smallest": 'syntax = "proto3";\npackage a;\n' + SERVICE,
    "empty": HEAD + "message M {}\nservice S { rpc Do(M) returns (M); }",
    "comments": HEAD + "// */ \" \\\nmessage M { uint64 a = 1; /* here */ }\nservice S { rpc Do(M) returns (M); }",
    "tables": table('key: "id" index {name: "by_name" fields: ["name"] unique: true} index {name: "all" fields: ["id"]}'),
    "two keys": table('key: ["name", "id"] index {name: "by_id" fields: ["id"]} max_rows: 7'),
    "long keys": timed('key: ["from", "to", "id"] ordered: true expires: "t" index {name: "by_all" fields: ["d", "o", "b", "e"]}',
                       "string from = 1; bytes to = 2; uint64 id = 3; double d = 4; optional string o = 5; optional bytes b = 6;"
                       "enum E { A = 0; } optional E e = 7;"),
    "an index that serves expiry": timed('key: "id" expires: "t" index {name: "by_expiry" fields: ["t"] unique: true}'),
    "renamed": table('key: "id" was: "Line"'),
    "unbounded": field("string a = 1; bytes b = 2; repeated uint64 c = 3; double d = 4; float e = 5; repeated bytes f = 6;"),
    "maps and recursion": field("enum E { NONE = 0; } map<string, M> a = 1; map<bool, E> b = 2; M c = 3; repeated E e = 5;"),
    "unused": HEAD + "message Unused { string a = 1; double b = 2; }\n" + SERVICE,
    "nested": field("message N { enum E { NONE = 0; ONE = 1; } E e = 1; message O { bool b = 1; } O o = 2; }\nN n = 1; N.O o = 2;"),
    "timestamp": HEAD + 'import "google/protobuf/timestamp.proto";\nmessage M { google.protobuf.Timestamp at = 1; }\n' + CALLED,
    "waits": waits("(maroon.durable) = true; option (maroon.every) = \"0-59/5 * * * mon,FRI\";"),
    "names of before": table('key: "id" index {name: "wait" fields: ["id"]}') + BEGUN,
    "undo step": waits("(maroon.internal) = true;"),
    "outside": waits("(maroon.durable) = true;") + "service Pay { option (maroon.external) = true; rpc Do(M) returns (M); }",
    "method as a message": HEAD + "message Do { uint64 a = 1; }\nservice Shop { rpc Do(.shop.v1.Do) returns (.shop.v1.Do); }",
}

WRONG = {
    "in.proto:5:13: shop.v1.S.Do: (maroon.durable) is for methods that write":
        waits("(maroon.durable) = true; option idempotency_level = NO_SIDE_EFFECTS;"),
    "in.proto:5:13: shop.v1.S.Do: it only reads, and nobody would see what: (maroon.internal)":
        waits("(maroon.internal) = true; option idempotency_level = NO_SIDE_EFFECTS;"),
    'in.proto:5:13: shop.v1.S.Do: (maroon.every) = "0 24 * * *": the hour must be 0 to 23': waits('(maroon.every) = "0 24 * * *";'),
    '(maroon.every) = "0 3 * *": it needs five fields': waits('(maroon.every) = "0 3 * *";'),
    ": it has more than 100 characters": waits(f'(maroon.every) = "{",".join(["1"] * 50)}  * * * *";'),
    '(maroon.every) = "0 3 31 feb,apr *": no month has such a day': waits('(maroon.every) = "0 3 31 feb,apr *";'),
    "the clock calls it without a request: shop.v1.N must have no fields":
        HEAD + 'message N { bool a = 1; } service S { rpc Do(N) returns (N) { option (maroon.every) = "@daily"; } }',
    "in.proto:6:48: shop.v1.Pay.Do: its service is external":
        HEAD + SERVICE + "service Pay { option (maroon.external) = true; rpc Do(M) returns (M) { option (maroon.internal) = true; } }",
    "in.proto:5:1: shop.v1.M.a: a string needs (maroon.max_bytes)": in_abi_1(field("string a = 1;")),
    "in.proto:5:1: shop.v1.M.b: a field of bytes needs (maroon.max_bytes)": in_abi_1(field("bytes b = 1;")),
    "in.proto:5:1: shop.v1.M.c: a repeated field needs (maroon.max_count)": in_abi_1(field("repeated uint64 c = 1;")),
    "in.proto:5:1: shop.v1.M.d: no float or double": in_abi_1(field("double d = 1;")),
    "shop.v1.Row: rows have no oneof, and shop.v1.Row.a is in one":
        in_abi_1(table('key: "id"', "uint64 id = 1; oneof x { uint64 a = 2; bool b = 3; }")),
    "in.proto:5:1: shop.v1.M.f: maps are not supported": in_abi_1(field("map<uint64, uint64> f = 1;")),
    "in.proto:5:1: shop.v1.M.g: shop.v1.M would hold itself": in_abi_1(field("M g = 1;")),
    "in.proto:5:1: shop.v1.M.h: (maroon.max_bytes) is for string and bytes": field("uint64 h = 1 [(maroon.max_bytes) = 1];"),
    "in.proto:5:1: shop.v1.M.i: (maroon.max_count) is for repeated fields": field("uint64 i = 1 [(maroon.max_count) = 1];"),
    "shop.v1.M.j: repeated bytes are not supported":
        in_abi_1(field("repeated bytes j = 1 [(maroon.max_bytes) = 1, (maroon.max_count) = 2];")),
    "with it the message takes 800008 bytes, more than 262144": field("repeated uint64 k = 1 [(maroon.max_count) = 100000];"),
    "(maroon.max_bytes) = 4000000000 is more than 262144": field("string l = 1 [(maroon.max_bytes) = 4000000000];"),
    "shop.v1.M.default would be `default` in C": field("uint64 default = 1;"),
    "shop.v1.M.x_count and shop.v1.M.x would both be `x_count` in C":
        field("uint64 x_count = 1; repeated uint64 x = 2 [(maroon.max_count) = 2];"),
    "in.proto:4:1: shop.v1.Row: a table needs a key": table(""),
    "shop.v1.Row: its key names the field no, which it does not have": table('key: "no"'),
    "shop.v1.Row: its key has the field id twice": table('key: ["id", "id"]'),
    "shop.v1.Row: its key has the field many, which is repeated":
        in_abi_1(table('key: "many"', "repeated uint64 many = 1 [(maroon.max_count) = 2];")),
    "its key takes 65 bytes, more than 64": in_abi_1(table('key: "k"', "string k = 1 [(maroon.max_bytes) = 64];")),
    "its key takes 161 bytes, more than 160": table('key: "k"', "string k = 1 [(maroon.max_bytes) = 160];"),
    "its key takes 195 bytes, more than 160": table('key: ["a", "b", "c"]', "string a = 1; string b = 2; string c = 3;"),
    "the fields of by_x and the table's key take 513 bytes, more than 512":
        table('key: "id" index {name: "by_x" fields: ["x"]}', "uint64 id = 1; optional bytes x = 2 [(maroon.max_bytes) = 502];"),
    "its key has the field k, which is a floating-point number": table('key: "k"', "double k = 1;"),
    "its key has the field k, which is optional": table('key: "k"', "optional uint64 k = 1;"),
    "its key has the field t, which is a message": timed('key: "t"'),
    "by_m has the field m, which is a message other than Timestamp":
        table('key: "k" index {name: "by_m" fields: ["m"]}', "bool k = 1; M m = 2;"),
    "by_l has the field l, which is a list": table('key: "k" index {name: "by_l" fields: ["l"]}', "bool k = 1; repeated string l = 2;"),
    "in.proto:4:1: shop.v1.Row: `expires` names the field no, which it does not have": timed('key: "id" expires: "no"'),
    "`expires` names the field s, which is not a Timestamp": timed('key: "id" expires: "s"'),
    '`ordered` adds an index named "by_key", and the table already has one':
        table('key: "id" ordered: true index {name: "by_key" fields: ["name"]}'),
    "a row takes 3096 bytes without its key, more than 3072":
        table('key: "k"', "uint64 k = 1; bytes v = 2 [(maroon.max_bytes) = 3080];"),
    "shop.v1.Row: by_x names the field x, which it does not have": table('key: "id" index {name: "by_x" fields: ["x"]}'),
    "in.proto:4:1: shop.v1.Row: it says that it was Row, which is still there": table('key: "id" was: "Row"'),
    "shop.v1.Other: shop.v1.Row says that it was Line, too":
        table('key: "id" was: "Line"') + 'message Other { option (maroon.table) = {key: "id" was: "Line"}; uint64 id = 1; }',
    "shop.v1.Row: an index needs a name and fields": table('key: "id" index {name: "by_x"}'),
    "the fields of by_x and the table's key take 308 bytes, more than 256":
        in_abi_1(table('key: "id" index {name: "by_x" fields: ["x"]}', "uint64 id = 1; string x = 2 [(maroon.max_bytes) = 300];")),
    "table shop.v1.Row and table shop.v1.Row would both be `shop_row_get` in C":
        table('key: "id" index {name: "get" fields: ["id"]}'),
    "table shop.v1.Row and shop.v1.Shop.RowGet would both be `shop_row_get` in C":
        table('key: "id"') + "service Shop { rpc RowGet(M) returns (M); }",
    "shop.v1.RowScan and shop.v1.Row would both be `shop_row_scan` in C":
        table('key: "id" index {name: "all" fields: ["id"]}') +
        "message RowScan { uint64 a = 1; }\nservice T { rpc Do(RowScan) returns (M); }",
    "in.proto:4:41: shop.v1.S.Do: a method takes one message and gives one":
        HEAD + "message M { uint64 a = 1; } service S { rpc Do(stream M) returns (M); }",
    "in.proto: it uses more than 10000 fields and values of enums": field("".join(f"bool f{i} = {i};" for i in range(1, 10100))),
    "in.proto: 1001 methods are more than 1000":
        HEAD + "message M {} service S { " + "".join(f"rpc Do{i}(M) returns (M);" for i in range(1001)) + "}",
    "in.proto: with the files that it imports it has more than 5000 messages":
        HEAD + "".join(f"message M{i} {{}}" for i in range(5001)) + SERVICE,
    "in.proto: a service with a method is missing": HEAD + "message M { uint64 a = 1; }",
    "in.proto: it needs a `package`": 'syntax = "proto3";\n' + SERVICE,
    "in.proto: it must begin with: syntax": 'syntax = "proto2";\npackage a;\nmessage M {}\nservice S { rpc Do(M) returns (M); }',
}


def generate(directory, text):
    (directory / "in.proto").write_text(text)
    language = "c-legacy-1" if text.endswith("// ABI 1") else "c"
    return subprocess.run(["protoc", f"--plugin={PLUGIN}", f"-I{INCLUDE}", "-I.", f"--maroon_out=lang={language}:.", "in.proto"],
                          cwd=directory, stderr=subprocess.PIPE, text=True)


def main():
    with tempfile.TemporaryDirectory() as name:
        directory = pathlib.Path(name)
        for what, text in RIGHT.items():
            done = generate(directory, text)
            assert done.returncode == 0, (what, done.stderr)
            for warnings in (["-std=c11"], ["-std=gnu17", "-Wconversion"]):
                subprocess.run(["cc", "-Wall", "-Wextra", "-Werror", *warnings, f"-I{INCLUDE}", "-fsyntax-only", "in_main.c"],
                               cwd=directory, check=True)
        answers = {wanted: generate(directory, text).stderr for wanted, text in WRONG.items()}
        others = [f"wanted {wanted!r}, got {answer!r}" for wanted, answer in answers.items() if wanted not in answer]
        assert not others, "\n".join(others)
        (directory / "other.proto").write_text(HEAD + SERVICE)
        done = subprocess.run(["protoc", f"--plugin={PLUGIN}", f"-I{INCLUDE}", "-I.", "--maroon_out=.", "in.proto", "other.proto"],
                              cwd=directory, stderr=subprocess.PIPE, text=True)
        assert "an application is one .proto file" in done.stderr, done.stderr
    print(f"{len(RIGHT)} right ones, {len(WRONG)} wrong ones")


if __name__ == "__main__":
    main()
