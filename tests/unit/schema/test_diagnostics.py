"""protoc-gen-maroon's diagnostics: all errors in one run, well-known types, proto2 imports, schedules, and names in C.
test_diagnostics.py PLUGIN INCLUDE"""
import contextlib
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

PLUGIN, INCLUDE = (pathlib.Path(word).resolve() for word in sys.argv[1:])
HEAD = 'syntax = "proto3"; package shop.v1; import "maroon/options.proto";'
SERVICE = "service S { rpc Do(M) returns (M); }"
COMPILERS = [name for name in ("cc", "clang", "tcc") if shutil.which(name)]


def generate(text, imported=None):
    """Returns whether it succeeded, and the diagnostics. The text starts in line 1 of in.proto."""
    pathlib.Path("in.proto").write_text(HEAD + text)
    pathlib.Path("other.proto").write_text(imported or "")
    done = subprocess.run(["protoc", f"--plugin={PLUGIN}", f"-I{INCLUDE}", "-I.", "--maroon_out=.", "in.proto"],
                          stderr=subprocess.PIPE, text=True, check=False)
    assert "Plugin" not in done.stderr, done.stderr  # it crashed
    return done.returncode == 0, [line for line in done.stderr.splitlines() if ".proto:" in line and "is unused" not in line]


def expect(lines, *wanted):
    """Each of `wanted` is a location and a part of the text; there are no other diagnostics."""
    assert len(lines) == len(wanted), "\n".join(lines)
    for line, (location, part) in zip(lines, wanted):
        assert line.startswith(location + ":") and part in line, (line, location, part)


def check_annotated(text):
    """A line that ends with `// A | B` must get exactly these errors, in this order."""
    accepted, lines = generate(text)
    wanted = [(f"in.proto:{number}", part) for number, line in enumerate(text.split("\n"), 1) if "// " in line
              for part in line.split("// ")[1].split(" | ")]
    assert not accepted
    expect(lines, *wanted)


def compiles():
    for compiler in COMPILERS:
        subprocess.run([compiler, "-Wall", "-Werror", f"-I{INCLUDE}", "-c", "-o", "in.o", "in_main.c"], check=True)


def errors_behind_spans():
    """Errors in messages that only spans lead to are reported too, and nothing else is."""
    check_annotated("""import "google/protobuf/descriptor.proto";
message M {
  repeated InList a = 1;
  map<string, InMap> b = 2;
  M c = 3;
  repeated bytes d = 4;
  repeated google.protobuf.FileDescriptorProto e = 5;  // is not supported; declare your own message
  string f = 6 [(maroon.max_count) = 1];  // is for repeated fields; remove
}
message InList { double x = 1 [(maroon.max_bytes) = 1]; repeated Deeper y = 2; }  // is for string and bytes; remove
message InMap { repeated uint64 many = 1 [(maroon.max_count) = 200000]; }  // more than 262144; remove
message Deeper { bool switch = 1; }  // json_name
service S {
  rpc Do(M) returns (M);
  rpc Feed(M) returns (stream M);  // one call for each page
}""")
    for name in ("other.proto", "google/other.proto"):
        pathlib.Path("google").mkdir(exist_ok=True)
        old = 'syntax = "proto2"; package old; message Q { repeated R r = 1; }\nmessage R { repeated group G = 1 {} }'
        pathlib.Path("google/other.proto").write_text(old)
        accepted, lines = generate(f'import "{name}"; message M {{ map<bool, old.Q> q = 1; }}' + SERVICE, old)
        expect(lines, (f"{name}:2", "use a message instead of a group"))


def retired_options():
    """A schema gets the same code with and without the options of earlier releases, and their other values are errors."""
    def code(options):
        assert generate(f"{options} option (maroon.strict) = true; message M {{ uint64 a = 1; }}" + SERVICE) == (True, [])
        return pathlib.Path("in.h").read_text(), pathlib.Path("in_main.c").read_text()
    header, source = code("")
    assert '"call_v2"' in source and '"rules_10"' in source
    assert code("option (maroon.semantics) = 2;") == (header, source)
    assert code("option (maroon.abi) = 2;")[0] == header
    for option in ("abi", "semantics"):
        for value in (0, 1, 3):
            accepted, lines = generate(f"option (maroon.{option}) = {value}; message M {{}}" + SERVICE)
            assert not accepted
            expect(lines, ("in.proto", f"(maroon.{option}) = {value} is not supported; remove the option"))


def all_errors_in_one_run():
    check_annotated("""
message M {
  Inner f = 6;
  Inner g = 7;
  uint64 switch = 8;  // json_name
  Huge h = 9;
  bool i = 10 [(maroon.max_bytes) = 1, (maroon.max_count) = 1];  // is for repeated fields; remove | is for string and bytes; remove
}
message Inner { bool once = 1 [(maroon.max_bytes) = 1]; }  // Inner.once: (maroon.max_bytes) is for
message Huge { repeated uint64 many = 1 [(maroon.max_count) = 200000]; }  // more than 262144; remove
message A { option (maroon.table) = {key: "nope" index {name: "x" fields: ["gone"]}}; bool id = 1; }  // field nope | field gone
message B { option (maroon.table) = {index {name: "a b" fields: ["id"]} index {name: "c"}}; bool id = 1; }  // a key | name and | "a b"
message C { option (maroon.table) = {key: ["id", "id"] was: "A"}; bool id = 1; }  // twice; name it once | remove `was`
message None {}
service S {
  rpc Do(M) returns (M);
  rpc Feed(stream None) returns (None);  // one call for each page
  rpc Tick(Inner) returns (None) { option (maroon.every) = "61 * * * *"; }  // the minute must be 0 to 59 | use an empty message
  rpc FEED(None) returns (None);  // would both be `s_feed` in C
}""")
    accepted, lines = generate('import "other.proto";\nmessage M { lib.N n = 1; bool s = 2 [(maroon.max_count) = 1]; }' + SERVICE,
                               'syntax = "proto3"; package lib; import "maroon/options.proto";\n\n'
                               'message N { bool t = 1 [(maroon.max_count) = 1]; }')
    expect(lines, ("other.proto:3", "lib.N.t"), ("in.proto:2", "shop.v1.M.s"))


def well_known_types():
    imports = "".join(f'import "google/protobuf/{name}.proto";' for name in
                      ("wrappers", "struct", "any", "field_mask", "timestamp", "duration", "empty", "descriptor"))
    check_annotated(imports + """
message M { google.protobuf.FileDescriptorSet a = 1; }  // M.a: the type google.protobuf.FileDescriptorSet is not supported
service S {
  rpc Do(M) returns (M);
  rpc Name(google.protobuf.Empty) returns (google.protobuf.FileOptions);  // S.Name: the type google.protobuf.FileOptions
}""")
    usable = "Timestamp Duration Empty Int64Value UInt32Value BoolValue NullValue StringValue BytesValue DoubleValue Struct Value ListValue"
    fields = "".join(f"google.protobuf.{name} f{i} = {i};" for i, name in enumerate([*usable.split(), "Any", "FieldMask"], 1))
    assert generate(imports + f"message M {{ {fields} }}" + SERVICE) == (True, [])
    compiles()


def proto2_imports():
    def imported(fields, syntax='syntax = "proto2";'):
        return generate('import "other.proto"; message M { old.Q q = 1; }' + SERVICE,
                        f'{syntax} package old; import "maroon/options.proto"; '
                        "enum One { ONE = 1; NIL = 0; } enum Zero { Z = 0; Y = 1; }"
                        f"message Unused {{ optional int32 u = 1 [default = 3]; }}\nmessage Q {{\n{fields} }}")
    for field, default in (("int32 x = 1 [default = 25]", "25"), ("sint64 x = 1 [default = -1]", "-1"),
                           ("bool x = 1 [default = true]", "true"),
                           ('string x = 1 [default = "0", (maroon.max_bytes) = 8]', "0"), ("Zero x = 1 [default = Y]", "Y"),
                           (f'bytes x = 1 [default = "{"b" * 200}", (maroon.max_bytes) = 200]', "b" * 200), ("One x = 1", "ONE"),
                           ('string x = 1 [default = "0"]', "0"), ("double x = 1 [default = 0.5]", "0.5")):
        accepted, lines = imported(f"optional {field};")
        assert not accepted, field
        expect(lines, ("other.proto:3", f"old.Q.x: the proto2 default `{default}` is not supported"))
    assert not imported("optional int32 x = 1 [default = 25];", syntax="")[0], "a file without `syntax` is proto2"
    accepted, lines = imported("optional int32 a = 1 [default = 0]; optional One b = 2 [default = NIL]; optional Zero c = 3;\n"
                               'optional string d = 4 [default = "", (maroon.max_bytes) = 8]; required bool e = 5;')
    assert accepted
    expect(lines, ("other.proto:2", "warning: old.Q: this proto2 message has no has_"),
           ("other.proto:4", "warning: old.Q.e: proto2 `required`"))
    assert imported("repeated One x = 1 [(maroon.max_count) = 2];") == (True, [])
    assert imported("repeated string x = 1; map<string, int32> y = 2;") == (True, [])


def scheduled(schedules):
    methods = "".join(f'\nrpc Do{i}(M) returns (M) {{ option (maroon.every) = "{text}"; }}' for i, text in enumerate(schedules))
    return generate(f"message M {{}} service S {{ {methods} }}")


def zones():
    def zoned(name, every='option (maroon.every) = "@daily";'):
        return f'{{ {every} option (maroon.zone) = "{name}"; }}'
    check_annotated(f"""message M {{}} service S {{
  rpc A(M) returns (M) {zoned("Europe/Berlin")}
  rpc B(M) returns (M) {zoned("Europe/Berlim")}  // "Europe/Berlim" is not a time zone in
  rpc C(M) returns (M) {zoned("Europe")}  // is not a time zone
  rpc D(M) returns (M) {zoned("localtime")}  // is not a time zone
  rpc E(M) returns (M) {zoned("Etc/../UTC")}  // is not a time zone
  rpc F(M) returns (M) {zoned("UTC", "")}  // add a schedule
}}""")


def schedules():
    translated = {"5/15 * * * *": "5-59/15 * * * *", "0 9 * * mon-sun": "0 9 * * 1-7", "0 22-2 * * *": "0 22-23,0-2 * * *",
                  "0 0 1 nov-feb *": "0 0 1 11-12,1-2 *", "0 0 * * Friday-Monday": "0 0 * * 5-6,0-1", "0 0 ? * 7-2": "0 0 * * 0-2",
                  "0 0 1 JANUARY,sept ?": "0 0 1 1,9 *", "0 1/6 */2 * 1/2": "0 1-23/6 */2 * 1-6/2", "@annually": "@yearly",
                  "@MIDNIGHT": "@daily", "0 8 * * sat-sun": "0 8 * * 6-7",
                  # What nodes read already stays as it is written.
                  "*/60  */24 * * mon-fri": "*/60  */24 * * mon-fri", "0-59/7 * * * sun-sun": "0-59/7 * * * sun-sun"}
    assert scheduled(translated) == (True, [])
    source = pathlib.Path("in_main.c").read_text()
    embedded = bytes(int(number) for number in re.findall(r"\d+", source.split("#define MRN_SCHEMA")[1].split("#")[0]))
    position = 0
    for text in translated.values():
        position = embedded.index(bytes([len(text)]) + text.encode(), position) + 1
    warned = {"*/120 * * * *": "only minute 0 matches", "0 */36 * * *": "only hour 0", "0 0 */45 * *": "only day of the month 1",
              "10-20/30 * * * *": "only minute 10", "*/1440 * * * *": "only minute 0", "*/45 * * * *": "one interval is 15 instead of 45",
              "0 */5 * * *": "one interval is 4 instead of 5"}
    refused = {"0 0 L * *": "L, W and #", "0 0 15W * *": "L, W and #", "0 0 * * 5L": "L, W and #", "0 0 * * mon#2": "L, W and #",
               "0 0 12 * * *": "seconds and years", "@reboot": "shorthand is not supported", "@every 5m": "shorthand is not supported",
               "CRON_TZ=Asia/Tokyo 0 6 * * *": "(maroon.zone)", "*/0 * * * *": "at least 1", "0 22-4/2 * * *": "wraps around",
               "1,,2 * * * *": "`` is not supported as the minute", "H * * * *": "`H` is not supported", "0 0 * * mo": "`mo` is not",
               "0 0 0 * *": "must be 1 to 31", "0 0 * * 8": "must be 0 to 7", "0 0 30 2 *": "no month has", "* * *": "needs five fields"}
    for cases, accepted in ((warned, True), (refused, False)):
        result, lines = scheduled(cases)
        assert result == accepted, lines
        expect(lines, *((f"in.proto:{i}", part) for i, part in enumerate(cases.values(), 2)))
        assert all(("warning" in line) == accepted for line in lines), lines


def names():
    words = "template namespace class delete new this private operator export and or not try using row scan task schema __typename"
    fields = "".join(f"uint32 {word} = {i};" for i, word in enumerate(words.split(), 1))
    indexes = "".join(f'index {{name: "by_{word}" fields: ["{word}"] unique: true}}' for word in words.split()[-8:] + ["class"])
    assert generate(f'message M {{ option (maroon.table) = {{key: ["template", "delete"] {indexes} index {{name: "2nd" fields: ["new"]}}}};'
                    f"{fields} }}" + SERVICE) == (True, [])
    compiles()
    assert generate('message M { option (maroon.table) = {key: "a" index {name: "größe" fields: ["a"]}}; bool a = 1; }' + SERVICE)[0]
    for name in ("by-name", "by name", "by.name", "by–name", "a(){}", "a\\nb", "a*/"):
        accepted, lines = generate(f'\nmessage M {{ option (maroon.table) = {{key: "a" index {{name: "{name}" fields: ["a"]}}}};'
                                   "bool a = 1; }" + SERVICE)
        assert not accepted
        expect(lines, ("in.proto:2", "cannot be part of a C function's name"))
    check_annotated(f"""
message M {{
  bool SIZE_MAX = 1;  // `SIZE_MAX` in C
  bool _Bool = 2;  // `_Bool` in C
  bool __attribute__ = 3;  // `__attribute__` in C
  bool mrn_change = 4;  // `mrn_change` in C
  optional bool x = 5;
  bool has_x = 6;  // would both be `has_x`
  bool {"n" * 600} = 7;  // shorter than 400
  E e = 8;
}}
enum E {{
  E_ZERO = 0;
  V1_MAROON_H = 1;  // include guard
}}
message T {{ option (maroon.table) = {{key: ["uint64_t", "ret_row"]  // `shop_t_a_down`
    index {{name: "a" fields: ["n"]}} index {{name: "a_down" fields: ["n"]}}}};
  uint64 uint64_t = 1;  // the table's functions use
  uint64 ret_row = 2;  // the table's functions use
  uint64 n = 3;
}}
message U {{ option (maroon.table) = {{key: "a"  // two indexes
    index {{name: "i" fields: ["a"]}} index {{name: "i" fields: ["a"]}}}}; bool a = 1; }}
service Size {{ rpc T(M) returns (M); }}  // `size_t` in C
service Strtok {{ rpc R(M) returns (M); }}  // `strtok_r` in C""")
    accepted, lines = generate('import "other.proto"; message M { Limit a = 1; Int b = 2; }' + SERVICE,
                               'syntax = "proto3";\nenum Limit { NULL = 0;\nINT32_MAX = 1; }\nmessage Int {}')
    expect(lines, ("other.proto:2", "`NULL` in C"), ("other.proto:3", "`INT32_MAX` in C"), ("other.proto:4", "`int` in C"))
    accepted, lines = generate("message M { bool errno = 1; }" + SERVICE)
    assert accepted
    expect(lines, ("in.proto:1", "warning: shop.v1.M.errno"))


def unreadable_options():
    """These options keep protoc's whole request from being unpacked."""
    check_annotated("""
message M { option (maroon.table) = {key: "id" index {fields: ["n"]}}; uint32 id = 1; uint32 n = 2; }  // has no name; add one
message Outer {
  message Inner { option (maroon.table) = {key: "id" index {name: "a" fields: "id"} index {}}; bool id = 1; }  // has no name
}""" + SERVICE)
    accepted, lines = generate('import "other.proto"; message M { Other a = 1; }' + SERVICE, """syntax = "proto2";
import "google/protobuf/descriptor.proto"; extend google.protobuf.FieldOptions { optional group Note = 60000 { optional bool b = 1; } }
message Other {
  optional bool a = 1 [(note).b = true];
}""")
    assert not accepted
    expect(lines, ("other.proto:4", "an option here is a group"))


def access_rules():
    def rpc(name, *rules, other=""):
        return f"rpc {name}(M) returns (M) {{ " + "".join(f'option (maroon.allow) = "{rule}"; ' for rule in rules) + other + "}"

    check_annotated(f"""message M {{}}
service S {{
  {rpc("A", "staff", "orders:read", "Orders.Write", "r" * 63, "author", "admin")}
  {rpc("B")}  // every public method needs a rule; add one
  {rpc("C", other='option (maroon.every) = "@daily";')}  // if only the schedule calls the method
  {rpc("D", other="option (maroon.internal) = true;")}
  {rpc("E", "staff", other="option (maroon.internal) = true;")}  // clients cannot call an internal method
  {rpc("F", "webhook:pay", other="option (maroon.durable) = true;")}  // a webhook cannot call a durable method | POST route
  {rpc("G", "", "*", "r" * 64, "é", "a" + chr(92) + "0b")}  // not a rule | not a rule | not a rule | not a rule | not a rule
  {rpc("H", "staff, operator")}  // repeat the option for each role
  {rpc("I", "webhook:", "webhook:a/b", "webhook:" + "w" * 56)}  // is invalid | is invalid | is invalid | only rule | POST route
  {rpc("J", "Anyone", "anynoe", "any_one", "unauthenticated")}  // write "anyone" | write "anyone" | write "anyone" | write "anyone"
  {rpc("K", "authenticate", "autheticatd", "AUTHENTICATED")}  // write "authenticated" | write "authenticated" | write "authenticated"
  {rpc("L", "webhook", "webhooks:pay", "Webhook:pay")}  // write "webhook:NAME" | write "webhook:NAME" | write "webhook:NAME"
  {rpc("N", *(f"role{number}" for number in range(33)))}  // has 33 rules, and the limit is 32
  {rpc("O", *(f"role{number}" for number in range(32)))}
}}
service Other {{
  option (maroon.external) = true;
  {rpc("P", "staff")}  // the service is external
  {rpc("Q")}
}}""")
    accepted, lines = generate(f"""message M {{}} service S {{
  {rpc("A", "anyone", "staff")}
  {rpc("B", "authenticated", "staff")}
  {rpc("C", "everyone")} }}""")
    assert accepted
    expect(lines, ("in.proto:2", 'warning: shop.v1.S.A: (maroon.allow) = "staff" restricts nothing'),
           ("in.proto:3", 'remove it or "authenticated"'), ("in.proto:4", "admits only callers with a role of that name"))
    # The rules of an imported service that is not served do not count.
    other = f'syntax = "proto3"; import "maroon/options.proto"; message M {{}} service T {{ {rpc("A", "staff")} }}'
    assert generate('import "other.proto";' + SERVICE, other) == (True, [])
    assert generate('message Caller { option (maroon.table) = {key: "caller"}; uint32 caller = 1; }'
                    "service S { rpc Caller(.shop.v1.Caller) returns (.shop.v1.Caller); }") == (True, [])
    compiles()


def streams():
    read = "rpc Get(M) returns (M) { option idempotency_level = NO_SIDE_EFFECTS; }"
    watch = 'option (maroon.watch) = "Get";'
    check_annotated(f"""
message M {{ bool a = 1; }} message N {{}}
service S {{
  {read} rpc Do(M) returns (M);
  rpc Good(M) returns (stream M) {{ {watch} }}
  rpc A(M) returns (M) {{ {watch} }}  // must take one request and return a stream
  rpc B(stream M) returns (stream M) {{ {watch} }}  // must take one request and return a stream
  rpc C(N) returns (stream M) {{ {watch} }}  // another request type
  rpc D(M) returns (stream N) {{ {watch} }}  // another response type
  rpc E(M) returns (stream M) {{ option (maroon.watch) = "S.Get"; }}  // no such method
  rpc F(M) returns (stream M) {{ option (maroon.watch) = "Do"; }}  // only reads can be watched
  rpc G(M) returns (stream M) {{ option (maroon.watch) = "Good"; }}  // that is a stream
  rpc H(M) returns (stream M) {{ {watch} option (maroon.durable) = true; }}  // cannot have (maroon.durable)
  rpc I(M) returns (stream M);  // name it in `option (maroon.watch)`
}}
service T {{ option (maroon.external) = true; {read} rpc J(M) returns (stream M) {{ {watch} }} }}  // cannot have streams""")
    good = f"message M {{ bool a = 1; }} service S {{ rpc Follow(M) returns (stream M) {{ {watch} }} {read} }}"
    assert generate(good) == (True, [])
    assert "s_follow" not in pathlib.Path("in.h").read_text()
    for language in ("ts", "rust"):
        pathlib.Path(language).mkdir()
        pathlib.Path("in.proto").write_text(HEAD + good)
        subprocess.run(["protoc", f"--plugin={PLUGIN}", f"-I{INCLUDE}", "-I.", f"--maroon_out=lang={language}:{language}", "in.proto"],
                       check=True)
        code = "".join(path.read_text() for path in pathlib.Path(language).rglob("*") if path.is_file() and "worker" not in path.name)
        assert "shop.v1.S" in code and not re.search(r"\bfollow[(:]", code), "a stream needs no handler"


def queues():
    def queue(name, fields, request="M"):
        return f"rpc {name}({request}) returns (M) {{ option (maroon.durable) = true; option (maroon.queue) = {{{fields}}}; }}"

    message = "message M { string a = 1; repeated int32 b = 2; double c = 3; oneof o { bool d = 4; } }"
    check_annotated(f"""option (maroon.strict) = true; {message} service S {{
  {queue("Good", 'key: "a" concurrency: 1 rate: "1000000/h" backlog: 10000')}
  {queue("A", 'key: "z" concurrency: 1')}  // is not a field of shop.v1.M
  {queue("B", 'key: "b" concurrency: 1')}  // must be a single string
  {queue("C", 'key: "c" concurrency: 1')}  // must be a single string
  {queue("D", 'key: "d" concurrency: 1')}  // outside any oneof
  {queue("E", 'rate: "10/min"')}  // must be a number from 1 to 1000000 and a unit
  {queue("F", 'rate: "0/s"')}  // must be a number
  {queue("G", 'rate: "1000001/s"')}  // must be a number
  {queue("H", 'key: "a" backlog: 5')}  // it limits nothing
  {queue("I", 'concurrency: 1 backlog: 10001')}  // set total_backlog too
  rpc J(M) returns (M) {{ option (maroon.queue).concurrency = 1; }}  // only durable methods
}}
service T {{ option (maroon.external) = true; rpc K(M) returns (M) {{ option (maroon.queue).rate = "1/s"; }} }}  // move it""")


def http_options():
    def field(number, header, kind="string"):
        return f'{kind} f{number} = {number} [(maroon.header) = "{header}"];'

    check_annotated(f"""import "google/api/annotations.proto"; message M {{
  {field(1, "X-Good", "repeated string")}
  {field(2, "x-good")}  // another field has this header
  {field(3, "Content-Length")}  // handles this header itself
  {field(4, "access-control-allow-origin")}  // handles this header itself
  {field(5, "Maroon-Epoch")}  // handles this header itself
  {field(6, "X Y")}  // not the name of a header
  {field(7, "X-Flag", "bool")}  // must be a string
  {field(8, "Authorization")}  // requests are journaled
  {field(9, "Cookie")}  // requests are journaled
  {field(10, ":status", "uint32")}  // only a response
  {field(11, "X-Id")}  // also fills this field
}}
message R {{
  {field(1, ":status")}  // must be a uint32
  {field(2, "Cookie:theme")}  // sets cookies with
}}
service S {{ rpc Do(M) returns (R) {{ option (google.api.http).post = "/do/{{f11}}"; }} }}""")
    for option, part in (("invalid_status: 200", "400 to 499"), ("""error_body: '{"a":"$message"}'""", "is not JSON")):
        expect(generate(f"option (maroon.rest) = {{{option}}}; message M {{}} {SERVICE}")[1], ("in.proto", part))


def main():
    with tempfile.TemporaryDirectory() as directory, contextlib.chdir(directory):
        for test in (errors_behind_spans, retired_options, all_errors_in_one_run, well_known_types, proto2_imports, schedules, zones,
                     names, access_rules, unreadable_options, streams, queues, http_options):
            test()


if __name__ == "__main__":
    main()
