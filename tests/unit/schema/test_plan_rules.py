"""The plan's verdict for each rule of docs/reference/schema-changes.md, and for its close relatives.

    test_plan_rules.py PRINT_PLAN INCLUDE"""
import functools
import hashlib
import pathlib
import re
import subprocess
import sys
import tempfile
import unittest

PRINT_PLAN, INCLUDE = sys.argv[1:3]
CLIENTS, PACKAGE, STORED, WAITING, REFUSED, WIDER, WORKERS, WARNS = 1, 2, 4, 8, 16, 32, 64, 128
FOLDER = tempfile.TemporaryDirectory()
TEMPLATE = """syntax = "proto3"; package {package};
import "maroon/options.proto"; import "google/protobuf/timestamp.proto"; import "google/protobuf/duration.proto";
import "google/protobuf/wrappers.proto"; import "google/protobuf/struct.proto";
enum Stage {{ {stage} }}
message Time {{ int64 seconds = 1; int32 nanos = 2; }}
message Part {{ {part} }}
message {name} {{ {table} {key} id = 1; {row} }}
message Job {{ {job} }}
message Query {{ {query} }}
message Reply {{ {reply} }}
message Charge {{ {charge} }}
message Receipt {{ {receipt} }}
message Nothing {{}}
service Shop {{ rpc Find(Query) returns ({found}) {{ option idempotency_level = NO_SIDE_EFFECTS; }} {wait} {run} }}
service Payments {{ option (maroon.external) = true; rpc Pay(Charge) returns (Receipt); }}
"""
DEFAULTS = {"package": "shop.v1", "stage": "OPEN = 0; PAID = 1;", "name": "Order", "key": "uint32", "found": "Reply", "options": "",
            "wait": "rpc Wait(Nothing) returns (Nothing) { option (maroon.durable) = true; }",
            "run": "rpc Run(Job) returns (Nothing) { option (maroon.internal) = true; }",
            **dict.fromkeys(("part", "row", "job", "query", "reply", "charge", "receipt"), "")}


def version(calls=0, abi=1, **parts):
    """`string<8> a = 1;` has max_bytes 8, and `uint32[8] a = 1;` is a list. options=None: Order is not a table."""
    parts = {**DEFAULTS, **parts}
    parts["table"] = "" if parts["options"] is None else f'option (maroon.table) = {{key: "id" {parts["options"]}}};'
    text = re.sub(r"(\w+)<(\d+)> (\w+ = \d+)", r"\1 \3 [(maroon.max_bytes) = \2]", TEMPLATE.format(**parts) + f"// ABI {abi}")
    return re.sub(r"(\w+)\[(\d+)\] (\w+ = \d+)", r"repeated \1 \3 [(maroon.max_count) = \2]", text), calls


@functools.cache
def compiled(text):
    source = pathlib.Path(FOLDER.name, hashlib.sha256(text.encode()).hexdigest()[:16] + ".proto")
    source.write_text(text)
    subprocess.run(["protoc", "--include_imports", f"--descriptor_set_out={source}.set", "-I", INCLUDE, "-I", FOLDER.name, source],
                   check=True, capture_output=True)
    if text.endswith("// ABI 2"):
        with open(f"{source}.set", "ab") as file:
            file.write(b"\xe8\xe0\x18\x02")  # SCHEMA_ABI_2_MARK
    return f"{source}.set"


def wide(calls=0, **parts):
    return version(calls, abi=2, **parts)


def acting(calls=0, number=1, method="rpc Pay(Charge) returns (Receipt) { option idempotency_level = IDEMPOTENT; }", **parts):
    """A version whose Payments are actions, as the generator marks them. `number` is its (maroon.version)."""
    text, _ = wide(**{"charge": "Part part = 1; Stage stage = 2;", "part": "uint32 a = 1;", **parts})
    options = f"option (maroon.semantics) = 2; option (maroon.version) = {number};"
    text = text.replace("rpc Pay(Charge) returns (Receipt);", f"option (maroon.actions) = true; {method}")
    return text.replace("enum Stage", f"{options} enum Stage"), calls


def index(fields, name="by", unique=False):
    return f'index {{name: "{name}" fields: {fields.split()} unique: {str(unique).lower()}}}'


class Rules(unittest.TestCase):
    def check(self, marks, line, *versions, levels=(7, 8), rows=10, external=0):
        """The last version is planned over the others. `line` is a pattern for one line of the plan."""
        for level in levels:
            with self.subTest(line=line, level=level):
                history = [str(word) for text, calls in versions[:-1] for word in (compiled(text), calls)]
                done = subprocess.run([PRINT_PLAN, str(level), str(external), str(rows), *history, compiled(versions[-1][0])],
                                      capture_output=True, text=True, check=False)
                self.assertEqual(done.returncode, 0, done.stderr)
                got, plan = done.stdout.split("\n", 1)
                self.assertEqual(int(got), marks, plan)
                self.assertRegex(re.sub(" +", " ", plan), line)

    def test_change_of_semantics(self):
        legacy = wide()
        current = legacy[0].replace("enum Stage", "option (maroon.semantics) = 2; enum Stage"), 0
        self.check(WARNS, "semantics legacy -> current .*CHANGELOG", legacy, current, levels=[9])
        self.check(WARNS, "semantics current -> legacy .*build the module again", current, legacy, levels=[9])
        self.check(0, "keep working", current, current, levels=[9])

    def test_actions_need_a_higher_version(self):
        line = r"! Payments.Pay changed messages .*above 1 \[--allow workers\]"
        for change in ({"part": "uint32 a = 1; bool b = 2;"}, {"part": ""}, {"part": "uint64 a = 1;"}, {"part": "optional uint32 a = 1;"},
                       {"receipt": "Receipt next = 1;"}, {"stage": "OPEN = 0; PAID = 1; SENT = 2;"}):
            self.check(WORKERS, line, acting(), acting(**change), levels=[9])
            self.check(0, "keep working", acting(), acting(number=2, **change), levels=[9])
        self.check(0, "keep working", acting(), acting(part="uint32 renamed = 1;"), levels=[9])
        self.check(WORKERS, "above 2", acting(number=2, part=""), acting(), acting(number=2), levels=[9])

    def test_actions_of_waiting_calls(self):
        for change, line in (({"method": ""}, "Payments.Pay - action"),
                             ({"method": "rpc Pay(Charge) returns (Receipt);"}, "Payments.Pay - IDEMPOTENT"),
                             ({"part": ""}, "Part - a"), ({"part": "uint32 a = 1; bool b = 2;"}, r"Part \+ b bool"),
                             ({"part": "fixed32 a = 1;"}, "Part a uint32 -> fixed32")):
            changed = acting(number=2, **change)
            self.check(WAITING, f"! {line} .*3 calls", acting(3), changed, levels=[9])
            self.check(0, "keep working", acting(0), changed, levels=[9])
            self.check(0, "keep working", acting(3), changed, acting(number=3, **change), levels=[9])
            self.check(WORKERS, f"! {line} .*run this version's worker", acting(), changed, acting(), levels=[9])
            self.check(WAITING, f"! {line} .*3 calls", changed, acting(3), changed, levels=[9])
        self.check(WAITING | WARNS, "now an action", wide(3), acting(), levels=[9])
        self.check(WAITING, "! Part - a", acting(3), acting(number=2, part="uint32 a = 1; bool b = 2;"),
                   acting(number=3, part="bool b = 2;"), levels=[9])
        self.check(WORKERS, "! Receipt - paid", acting(receipt="bool paid = 1;"), acting(number=2), acting(receipt="bool paid = 1;"),
                   levels=[9])
        for part in ("uint32 renamed = 1;", "uint32 a = 1; optional bool b = 2; Time time = 3; oneof c { bool d = 4; }"):
            self.check(0, "keep working", acting(3), acting(number=2, part=part), levels=[9])
            self.check(0, "keep working", acting(3), acting(3, number=2, part=part), acting(), levels=[9])

    def test_results_that_waiting_calls_lack(self):
        first = {"charge": "", "receipt": "Stage stage = 1; oneof c { bool a = 2; }"}
        for change, line in (({"stage": "OPEN = 0; PAID = 1; SENT = 2;"}, r"Stage \+ SENT"),
                             ({"receipt": "Stage stage = 1; oneof c { bool a = 2; bool b = 3; }"}, r"Receipt \+ b")):
            changed = acting(number=2, **{**first, **change})
            self.check(WAITING, f"! {line} .*are held .*3 calls", acting(3, **first), changed, levels=[9])
            self.check(0, "keep working", acting(**first), changed, levels=[9])
            self.check(0, "keep working", acting(3, **first), changed, acting(number=3, **{**first, **change}), levels=[9])
            self.check(WORKERS, f"! {line} .*run this version's worker", acting(**first), changed, acting(**first), levels=[9])

    def test_values_that_older_readers_lack(self):
        fields, stages = "Stage stage = 2; oneof c { bool a = 3; }", "OPEN = 0; PAID = 1; SENT = 2;"
        for where, calls, more in (("row", 3, {}), ("part", 3, {"row": "map<bool, Part> parts = 2;"}), ("reply", "+3", {}),
                                   ("receipt", 3, {})):
            first = {where: fields, **more}
            for change, line in (({"stage": stages}, r"Stage \+ SENT"), ({where: fields.replace("}", "bool b = 4; }")}, r"\+ [\w.]*b ")):
                changed = {**first, **change}
                self.check_8(WAITING, f"! .*{line}.*do not know it.*: 3 calls", wide(calls, **first), wide(**changed))
                self.check_8(0, "keep working", wide(**first), wide(**changed))
                self.check_8(0, "keep working", wide(calls, **first), wide(**changed), wide(**changed, job="bool b = 1;"))
        self.check_8(0, "keep working", wide(3, reply=fields), wide(reply=fields, stage=stages))  # it makes no child calls
        self.check_8(0, "keep working", wide(3, row=fields, wait=""), wide(row=fields, stage=stages))  # they run in the new version
        self.check_8(0, "keep working", wide(3), wide(row=fields), wide(row=fields, stage=stages))  # their version lacks the field

    def places(self, calls=3):
        """Ways to store a field: functions from its declaration to a version."""
        def row(field, **more):
            return version(row=field, **more)

        def nested(field, **more):
            return version(row="Part part = 2;", part=field, **more)

        def listed(field, **more):
            return version(row="Part[2] part = 2;", part=field, **more)

        def request(field, **more):
            return version(calls, job=field, **more)

        def nested_request(field, **more):
            return version(calls, job="Part[2] part = 1;", part=field, **more)

        def external(field, **more):
            return version(calls, charge=field, **more)
        return row, nested, listed, request, nested_request, external

    def test_enum_values(self):
        for place in self.places():
            def stage(values, place=place):
                return place("Stage stage = 5;", stage=values)
            first = stage("OPEN = 0; PAID = 1;")
            self.check(0, "keep working", first, stage("OPEN = 0; PAID = 1; SENT = 2;"))
            self.check(REFUSED, r"! Stage PAID = 1 -> 2 .*\[refused\]", first, stage("OPEN = 0; HELD = 1; PAID = 2;"))
            self.check(STORED, r"! Stage - PAID .*\[--allow stored-values\]", first, stage("OPEN = 0;"))
            self.check(STORED, "! Stage PAID -> SETTLED", first, stage("OPEN = 0; SETTLED = 1;"))
            self.check(REFUSED, "PAID = 1 -> 2 .*version 1", first, stage("OPEN = 0;"), stage("OPEN = 0; HELD = 1; PAID = 2;"))
            self.check(STORED, "PAID -> SETTLED", first, stage("OPEN = 0;"), stage("OPEN = 0; SETTLED = 1;"))

    def test_enum_relatives(self):
        def row(values, field="Stage stage = 2;", **more):
            return version(row=field, stage=values, **more)
        first, moved = row("OPEN = 0; PAID = 1;"), row("OPEN = 0; HELD = 1; PAID = 2;")
        self.check(REFUSED, "PAID = 1 -> 2", version(key="Stage"), version(key="Stage", stage="OPEN = 0; HELD = 1; PAID = 2;"))
        self.check(REFUSED, "PAID = 1 -> 2", row("OPEN = 0; PAID = 1;", "Stage[3] a = 2;"),
                   row("OPEN = 0; H = 1; PAID = 2;", "Stage[3] a = 2;"))
        self.check(REFUSED | STORED, "PAID = 1 -> 2", first, version(), moved)  # the field was hidden in between
        self.check(REFUSED | STORED, "PAID = 1 -> 2", first, row("OPEN = 0;", options=None), moved)  # or the table
        self.check(REFUSED, "PAID = 1 -> 2", first, row("OPEN = 0;", "int32 stage = 2;"), moved)
        self.check(REFUSED, "PAID = 1 -> 2", first, row("OPEN = 0; HELD = 1; PAID = 2;", name="Sale", options='was: "Order"'))
        self.check(STORED, "stage Stage -> int32", first, row("OPEN = 0;", "int32 stage = 2;"))
        self.check(0, "keep working", first, row("option allow_alias = true; OPEN = 0; SETTLED = 1; PAID = 1;"))
        self.check(STORED, "PAID = 2 -> 1 .*--allow stored-values", first, moved, first)  # a rollback is never refused for this
        self.check(0, "SENT|keep working", first, moved, row("OPEN = 0; HELD = 1; PAID = 2; SENT = 3;"))  # not this deployment's doing
        self.check(0, "keep working", first, row("OPEN = 0;"), row("OPEN = 0; SENT = 2;"))

    def test_field_numbers(self):
        for place in self.places():
            first = place("uint32 a = 5; uint32 b = 6;")
            lost = {"listed": WARNS, "request": WAITING, "nested_request": WAITING}.get(place.__name__, 0)
            self.check(REFUSED, "a = 5 -> 6 .* is b", first, place("uint32 a = 6; uint32 b = 5;"))
            self.check(0, "keep working", first, place("uint32 c = 5; uint32 b = 6;"))
            self.check(STORED | lost, "a = 5 -> 7 .*reads as empty", first, place("uint32 a = 7; uint32 b = 6;"))
            self.check(lost, "keep working", first, place("string<3> a = 7; uint32 b = 6;"), levels=(8,))
            self.check(REFUSED, "c = 5 .*removed field a:", first, place("uint32 b = 6;"), place("uint32 c = 5; uint32 b = 6;"))
            self.check(STORED if place.__name__ in ("row", "nested", "listed") else 0, "keep working", first, place("uint32 b = 6;"),
                       place("uint32 b = 6; uint32 a = 5;"))
        first = version(row="uint32 a = 2;")
        self.check(REFUSED | STORED, "c = 2 .*removed field a:", first, version(options=None), version(row="uint32 c = 2;"))
        self.check(STORED, "a = 2 -> 3", first, version(row="uint32 inserted = 2; uint32 a = 3;"))
        self.check(REFUSED, "is bytes, and its number 2 was a string", version(row="string<4> a = 2;"), version(row="bytes<4> a = 2;"))
        self.check(REFUSED, "was an int64", version(row="int64 a = 2;"), version(row="uint64 a = 2;"))

    def test_requests_count_as_stored_only_while_calls_wait(self):
        moved = "OPEN = 0; HELD = 1; PAID = 2;"
        self.check(0, "keep working", version(job="Stage a = 1;"), version(job="Stage a = 1;", stage=moved))
        self.check(CLIENTS | STORED, "PAID = 1 -> 2", version(3, query="Stage a = 1;"), version(query="Stage a = 1;", stage=moved))
        self.check(0, "Shop.Run - method", version(3, job="Stage a = 1;"), version(run="", stage=moved))  # the old code runs it
        self.check(REFUSED, "PAID = 1 -> 2", version(3, job="Stage a = 1;"), version(run=""), version(job="Stage a = 1;", stage=moved))
        charges = version(charge="Stage a = 1;"), version(charge="Stage a = 1;", stage=moved)
        self.check(0, "keep working", *charges)
        self.check(REFUSED, "PAID = 1 -> 2", *charges, external=1)
        self.check(STORED, "b = 1 -> 2", version(3, job="uint32 a = 1;"), version(job="uint32 b = 1;"),
                   version(job="uint32 inserted = 1; uint32 b = 2;"))
        self.check(STORED, "a = 1 -> 2", version(3, job="string<3> a = 1;"), version(job="bytes<3> a = 1;"),
                   version(job="bytes<3> inserted = 1; bytes<3> a = 2;"))
        first = version(job="uint32 a = 1;")
        self.check(STORED, "b -> a", first, version(), version(3, job="uint32 b = 1;"), first)

    def test_types_in_stored_requests(self):
        for before, after in (("int32", "sint32"), ("fixed32", "fixed64"), ("int32", "uint32"), ("uint64", "uint32"), ("int64", "uint64"),
                              ("bytes<8>", "string<8>"), ("string<8>", "string<4>"), ("uint32[4]", "uint32[2]"), ("uint32[4]", "uint32"),
                              ("uint32", "bool"), ("Part", "bytes<8>")):
            self.check(WAITING, r"! Job a .*stored request.*\[--allow waiting-calls: 3 calls\]", version(3, job=f"{before} a = 1;"),
                       version(job=f"{after} a = 1;"), levels=(8,))
        for before, after in (("uint32", "uint64"), ("sint32", "sint64"), ("string<8>", "bytes<8>"), ("string<4>", "string<8>"),
                              ("uint32", "optional uint32")):
            self.check(0, "keep working", version(3, job=f"{before} a = 1;"), version(job=f"{after} a = 1;"), levels=(8,))
        self.check(WAITING, "a joins a oneof", version(1, job="uint32 a = 1; uint32 b = 2;"),
                   version(job="oneof one { uint32 a = 1; uint32 b = 2; }"))

    def test_fields_that_stored_requests_lose(self):
        line = r"- cents stored requests .*lose its value \[--allow waiting-calls: 3 calls\]"
        for place in self.places()[3:5]:
            first, second = place("int64 cents = 2;"), place("reserved 2; Time amount = 3;")
            self.check_8(WAITING, line, first, second)
            self.check_8(0, "keep working", (first[0], 0), second)
            self.check_8(0, "keep working", first, second, place("reserved 2; Time amount = 3; bool b = 4;"))

    def test_renamed_queues_and_schedules(self):
        for option, what in (("(maroon.queue) = {concurrency: 1}", "queue"), ('(maroon.every) = "* * * * *"', "schedule")):
            def named(name, calls=0, option=option):
                options = f"option (maroon.durable) = true; option (maroon.internal) = true; option {option};"
                text, _ = wide(run=f"rpc {name}(Nothing) returns (Nothing) {{ {options} }}" if name else "")
                return text.replace("enum Stage", "option (maroon.semantics) = 2; enum Stage"), calls
            line = f"! Shop.Pay - {what} if Shop.Send replaces it, .*waiting-calls: 2 calls"
            self.check(WAITING, line, named("Pay", 2), named("Send"), levels=[9])
            self.check(WAITING, line, named("Pay", 2), named(None), named("Send"), levels=[9])
            self.check(0, "Shop.Pay - method", named("Pay"), named("Send"), levels=[9])
            self.check(0, "Shop.Pay - method", named("Pay", 2), named(None), levels=[9])

    def test_queues_of_waiting_calls(self):
        def queued(queue, calls=0):
            option = f"option (maroon.queue) = {{{queue}}};" if queue else ""
            run = f"rpc Run(Job) returns (Nothing) {{ option (maroon.durable) = true; {option} }}"
            text, _ = wide(job="uint32 a = 1; uint32 b = 2;", run=run)
            return text.replace("enum Stage", "option (maroon.semantics) = 2; enum Stage"), calls
        first = 'key: "a" concurrency: 1'
        for queue, note in (("", "no longer exclude"), ('key: "a" concurrency: 2', "no longer exclude"),
                            ('key: "a" rate: "1/s"', "no longer exclude"), ('key: "b" concurrency: 1', "may lack the key")):
            self.check(WAITING, f"! Shop.Run .*queue .*{note}.*: 2 calls", queued(first, 2), queued(queue), levels=[9])
            self.check(0, "Shop.Run .*queue", queued(first), queued(queue), levels=[9])
            self.check(0, "Shop.Run .*queue", queued(queue, 2), queued(first), queued(queue), levels=[9])
        self.check(0, "concurrency 3", queued("concurrency: 2", 2), queued("concurrency: 3"), levels=[9])
        self.check(WARNS, "backlog 5 .*fail if it is full", queued(first, 2), queued(first + " backlog: 5"), levels=[9])

    def test_waiting_calls_are_clients_of_partitions(self):
        def bank(calls=0, request="uint32 amount = 2;", response="uint32 amount = 1;", key=" [(maroon.partition_key) = true]", name="Pay"):
            text, _ = wide(charge=f"string payee = 1{key}; {request}", receipt=response,
                           run=f"rpc {name}(Charge) returns (Receipt);" if name else "")
            return text.replace("enum Stage", "option (maroon.semantics) = 2; enum Stage"), calls
        for change, line in (({"request": "uint32 cents = 2;"}, "Charge amount -> cents"),
                             ({"response": "uint32 cents = 1;"}, "Receipt amount -> cents"),
                             ({"response": 'uint32 amount = 1 [json_name = "sum"];'}, "json_name amount -> sum"),
                             ({"name": "Receive"}, "Shop.Pay - method")):
            self.check(CLIENTS | WAITING, line + " waiting calls use it between partitions.*: 2 calls", bank(2), bank(**change), levels=[9])
            self.check(CLIENTS, line, bank(), bank(**change), levels=[9])
            self.check(CLIENTS, line, bank(2, key=""), bank(key="", **change), levels=[9])
        self.check(WAITING, "Receipt amount -> cents", bank(2, name=None), bank(response="uint32 cents = 1;", name=None), levels=[9])
        self.check(0, "keep working", bank(2), bank(request="uint32 amount = 2; uint32 tip = 3;"), levels=[9])

    def test_external_responses(self):
        first = version(2, receipt="uint32 a = 1;")
        self.check(WAITING, "Receipt - a .*no longer get it", first, version())
        self.check(WAITING, "a uint32 -> uint64 .*misread", first, version(receipt="uint64 a = 1;"))
        self.check(0, "keep working", first, version(receipt="uint32 a = 1; uint32 b = 2;"))
        self.check(0, "keep working", version(receipt="uint32 a = 1;"), version())

    def test_widening(self):
        for before, after in (("uint32", "uint64"), ("int32", "uint32"), ("bool", "uint32"), ("string<4>", "string<5>"),
                              ("bytes<4>", "bytes<5>"), ("uint32[2]", "uint32[3]")):
            for place in self.places()[:3]:
                old, new = place(f"{before} a = 5;", calls=2), place(f"{after} a = 5;")
                self.check(WAITING, r"a \w.* -> .* fail if .*\[--allow waiting-calls: 2 calls\]", old, new, levels=(7,))
                self.check(WAITING, r"a \w.* -> .* are paused if ", old, new, levels=(8,))
            self.check(0, "keep working", version(row=f"{before} a = 5;"), version(row=f"{after} a = 5;"))
        narrow, wide = "uint32 a = 2;", "uint64 a = 2;"
        self.check(WAITING, "id uint32 -> uint64", version(1), version(key="uint64"))
        self.check(WAITING, ": 5 calls", version(2, row=narrow), version(3, row=narrow, job="bool b = 1;"), version(row=wide))
        self.check(WAITING | STORED, ": 2 calls", version(2, row=narrow), version(), version(row=wide))
        self.check(0, "keep working", version(2, row=narrow), version(row=wide), version(row=wide, job="bool b = 1;"))
        self.check(0, "calls stop at a row", version(2, row=wide), version(row=narrow))
        self.check(0, "keep working", version(2, row="int32 a = 2;"), version(row="sint32 a = 2;"))  # rows are not encoded
        self.check(0, "keep working", version(2, row=narrow, wait=""), version(row=wide))  # delayed calls run in the new version
        self.check(WAITING, ": 2 calls", version(2, row=narrow, wait=""), version(row=wide, run=""))  # unless it lacks the method
        self.check(0, "zero or empty values read as unset", version(row=narrow), version(row="optional " + narrow))

    def test_removals_while_older_calls_live(self):
        self.check(WAITING, "! Order - a .*stale values.*: 2 calls", version(2, row="uint32 a = 2;"), version())
        self.check(WAITING, "! Order - table .*stale values.*: 2 calls", version(2), version(options=None))
        self.check(0, "Order - a ", version(row="uint32 a = 2;"), version())
        self.check(0, "Order - a ", version(2), version(row="uint32 a = 2;"), version(job="bool b = 1;"), levels=[8])

    def test_hidden_values_return(self):
        first = version(row="uint32 a = 2; Part part = 3;", part="uint32 b = 1;")
        for without, line in ((version(row="Part part = 3;", part="uint32 b = 1;"), "a uint32"), (version(options=None), "table"),
                              (version(row="uint32 a = 2; Part part = 3;"), "part.b uint32")):
            self.check_8(STORED, rf"! Order \+ {line} .*date from its removal", first, without, first)
            self.check_8(0, rf"Order \+ {line}", first, without, first, rows=0)

    def test_indexes(self):
        def table(options, calls=0, row="uint64 a = 2; uint64 b = 3; Stage c = 4;", **more):
            return version(calls, row=row, options=options, **more)
        first = table(index("a"), 2)
        for after, marks in ((table(""), 0), (table(index("a b")), 0), (table(None), WAITING)):
            self.check(WAITING | marks, r"! Order - index by .*fail.*: 2 calls", first, after, levels=(7,))
            self.check(marks, "index by stays until version 1 is pruned", first, after, levels=(8,))
        self.check(0, "keep working", first, table(index("a", name="renamed")))
        self.check(0, "- index by", table(index("a")), table(""))
        self.check(0, "keep working", first, table(""), table(index("b")), levels=(7,))  # it was gone already
        on_enum = table(index("c"), 2), table(index("c"), job="bool b = 1;")
        self.check(WAITING, "index by .*below level 8", *on_enum, levels=(7,))
        self.check(0, "keep working", *on_enum, levels=(8,))
        self.check(0, "stays .*no longer unique", table(index("a", unique=True), 2), table(""), levels=(8,))
        self.check(WAITING, "unique index by .*duplicate", first, table(index("a", unique=True)))
        self.check(0, "unique index more", table(index("a", unique=True), 2),
                   table(index("a", unique=True) + index("a b", name="more", unique=True)))
        fields = " ".join(f"uint32 f{n} = {n + 2};" for n in range(17))
        full, other = table("".join(index(f"f{n}", f"by{n}") for n in range(16)), row=fields), table(index("f16"), row=fields)
        self.check(REFUSED, "more than 16 indexes.*prune first", full, other, levels=(8,))
        self.check(0, "- index by15", full, other, levels=(7,))
        self.check(WAITING, "- index by .*scan it", table(index("a"), 2, wait=""), table("", run=""))  # no durable method keeps it
        self.check(WAITING, "max_rows 5 .*insert", table("", 2), table("max_rows: 5"))
        self.check(0, "max_rows 9", table("max_rows: 5", 2), table("max_rows: 9"))

    def test_larger_rows(self):
        versions = version(2), version(row="bytes<500> a = 2;")
        self.check(WAITING, "! Order rows move 10 rows, waiting calls fail .*: 2 calls", *versions, levels=(7,))
        self.check(0, "Order 16 -> 520 bytes per row 520 in the state, 0 in indexes", *versions, levels=(8,))
        self.check(0, "Order 24 -> 40 bytes per row 24 in the state, 16 in indexes", version(row="uint64 a = 2;"),
                   version(row="uint64 a = 2;", options=index("a")))
        fit = (1 << 20) * 9 // 10 // 520
        self.check(0, "state 28.3 KiB -> 921.2 KiB of 1.0 MiB", version(), versions[1], rows=fit)
        self.check(REFUSED, "! state .*maroonctl set state-bytes 2M", version(), versions[1], rows=fit + 1)
        self.check(0, "keep working", versions[1], version(), rows=2000)  # a full state still takes what does not grow it

    def test_package(self):
        for before, after, marks in (("acme.orders.api.v1", "acme.users.api.v1", PACKAGE), ("api.v1", "acme.api.v1", PACKAGE),
                                     ("a.api", "b.api", PACKAGE), ("acme.api.v1", "acme.api.v2beta1", 0), ("api", "api.v1", 0)):
            self.check(marks | CLIENTS, f"! package {before} -> {after} " + (r".*\[--allow package\]" if marks else "the path"),
                       version(package=before), version(package=after), levels=(8,))

    def test_clients(self):
        def named(name):
            return f'uint64 customer = 1 [json_name = "{name}"];'
        time, stamp = "Time a = 1;", "google.protobuf.Timestamp a = 1;"
        apart, joined = "uint32 a = 1; uint32 b = 2;", "oneof one { uint32 a = 1; uint32 b = 2; }"
        for where, before, after, line in (
                ("query", named("customerID"), named("customer_id"), "json_name customerID -> customer_id"),
                ("reply", "uint64 customer = 1;", named("who"), "json_name customer -> who"),
                ("query", "uint64 customer = 1;", named("who"), None),  # the field's own name is always accepted
                ("query", time, stamp, "Time -> google.protobuf.Timestamp"),
                ("reply", stamp, "google.protobuf.Duration a = 1;", "Timestamp -> google.protobuf.Duration"),
                ("reply", "google.protobuf.Int64Value a = 1;", "message N { int64 value = 1; } N a = 1;", "Int64Value -> shop"),
                ("reply", time, "message T { int64 seconds = 1; int32 nanos = 2; } T a = 1;", None),
                ("reply", "uint32 a = 1;", "int32 a = 1;", "misread"),
                ("query", "uint32 a = 1;", "uint64 a = 1;", None),
                ("query", apart, joined, "joins a oneof"),
                ("query", joined, apart, None),
                ("reply", joined, apart, "leaves a oneof")):
            self.check(CLIENTS if line else 0, f"! .*{line}" if line else "keep working", version(**{where: before}),
                       version(**{where: after}), levels=(8,))
        self.check(CLIENTS, "Time -> google.protobuf.Timestamp", version(found="Time"), version(found="google.protobuf.Timestamp"))
        alias = "option allow_alias = true; OPEN = 0; SETTLED = 1; PAID = 1;"
        self.check(CLIENTS, "PAID -> SETTLED", version(reply="Stage a = 1;"), version(reply="Stage a = 1;", stage=alias))
        self.check(0, "keep working", version(query="Stage a = 1;"), version(query="Stage a = 1;", stage=alias))

    def test_changes_that_clients_would_misread(self):
        def check(line, before, after):
            self.check_8(CLIENTS | STORED, f"! .*{line} calls in flight .*wrong values.*--allow stored-values", before, after)
        two, named = "uint32 a = 1; uint32 b = 2;", 'uint32 a = 1 [json_name = "{}"]; uint32 b = 2 [json_name = "{}"];'
        entries = "message E { string key = 1; uint32 value = 2; } repeated E a = 1;"
        for where in ("query", "reply"):
            for before, after, line in (
                    ("int32 a = 1;", "sint32 a = 1;", "a int32 -> sint32"), ("fixed32 a = 1;", "fixed64 a = 1;", "fixed32 -> fixed64"),
                    ("float a = 1;", "double a = 1;", "float -> double"), ("int32 a = 1;", "string b = 1;", "a -> b string"),
                    ("map<string, uint32> a = 1;", entries, "-> repeated E"),
                    ("map<bool, int32> a = 1;", "map<bool, sint32> a = 1;", "value int32 -> sint32"),
                    (two, "uint32 b = 1; uint32 a = 2;", "a = 1 -> 2"), (two, "sint32 a = 3; uint32 b = 2;", "a = 1 -> 3"),
                    (named.format("x", "y"), named.format("y", "x"), "a = 1 -> 2")):
                check(line, wide(**{where: before}), wide(**{where: after}))
            for stage in ("OPEN = 0; PAID = 2;", "OPEN = 0; HELD = 1; PAID = 2;"):
                check("PAID = 1 -> 2", wide(**{where: "Stage a = 1;"}), wide(**{where: "Stage a = 1;"}, stage=stage))
            self.check_8(CLIENTS, "! .*- a", wide(**{where: "int32 a = 1;"}), wide(**{where: "sint32 b = 2;"}))
        for before, after in (("int64", "int32"), ("int32", "uint32"), ("uint32", "bool")):
            check(f"{before} -> {after}", wide(query=f"{before} a = 1;"), wide(query=f"{after} a = 1;"))

    def check_8(self, *arguments, **options):
        self.check(*arguments, levels=(8,), **options)

    def span_places(self):
        """Like places(), behind spans. Part contains itself in the last two."""
        def place(where, outer, inner="", calls=0):
            return lambda field, calls=calls, **more: wide(calls, **{where: outer, "part": field + inner, **more})
        return (place("row", "repeated Part parts = 2;"), place("row", "map<string, Part> parts = 2;"),
                place("row", "Part part = 2;", " Part next = 1; map<bool, Part> more = 2;"),
                place("job", "repeated Part parts = 1;", " Part next = 1;", calls=3))

    def test_values_behind_spans(self):
        moved = "OPEN = 0; HELD = 1; PAID = 2;"
        for place in self.span_places():
            first = place("Stage s = 4; uint32 a = 5; uint32 b = 6;")
            without = place("Stage s = 4; uint32 b = 6;")
            self.check_8(0 if first[1] else STORED, "keep working", first, without, first)
            self.check_8(REFUSED, "PAID = 1 -> 2", first, place("Stage s = 4; uint32 a = 5; uint32 b = 6;", stage=moved))
            self.check_8(REFUSED, "a = 5 -> 6 .* is b", first, place("Stage s = 4; uint32 a = 6; uint32 b = 5;"))
            self.check_8(REFUSED, "c = 5 .*removed field a:", first, without, place("Stage s = 4; uint32 c = 5; uint32 b = 6;"))
        both = "repeated Part parts = 2; map<string, Part> named = 3;"
        self.check_8(0, r"\+ parts.a bool\n Order \+ named.value.a bool", wide(row=both), wide(row=both, part="bool a = 1;"))
        listed = self.span_places()[0]
        self.check_8(WARNS, "- parts.a .*hidden; its number cannot be used again", listed("uint32 a = 5;"), listed(""))
        self.check_8(REFUSED, "even after a prune", listed("uint32 a = 5;"), listed(""), listed("uint32 c = 5;"))
        self.check_8(REFUSED, "another type or encoding", listed("int32 a = 5;"), listed("sint32 a = 5;"))
        self.check_8(WAITING, "parts.a uint32 -> uint64 .*paused", listed("uint32 a = 5;", 2), listed("uint64 a = 5;"))
        for field in ("repeated Stage a = 2;", "map<uint32, Stage> a = 2;"):
            self.check_8(STORED, "Stage - PAID", wide(row=field), wide(row=field, stage="OPEN = 0;"))

    def test_fields_of_list_elements(self):
        for row in ("repeated Part parts = 2;", "Part[2] parts = 2;", "message N { repeated Part parts = 1; } map<bool, N> n = 2;"):
            older, newer = (wide(row=row, part="uint32 a = 1;" + more) for more in ("", "int64 tax = 2;"))
            self.check_8(WAITING, r"\+ .*parts.tax int64 waiting calls are paused .*: 2 calls", (older[0], 2), newer)
            self.check_8(0, "parts.tax", older, newer)
            self.check_8(0, "keep working", (older[0], 2), newer, wide(row=row, part="uint32 a = 1; int64 tax = 2;", job="bool b = 1;"))
            self.check_8(STORED, "- .*parts.tax a change of an element erases it", older, newer, older)
            self.check_8(WARNS, "- .*parts.tax a change of an element erases it", newer, older)
            self.check_8(WAITING | WARNS, "- .*parts.tax .*waiting calls", (newer[0], 2), older)
        for row in ("map<bool, Part> parts = 2;", "Part part = 2;"):
            self.check_8(0, "tax", wide(2, row=row), wide(row=row, part="int64 tax = 2;"))

    def test_bounds(self):
        bounded, unbounded = "string<100> a = 2;", "string a = 2;"
        self.check_8(0, "a string 100 -> string rows keep room", version(row=bounded), wide(row=unbounded))
        self.check_8(WAITING, "a string 100 -> string .*paused.*2 calls", version(2, row=bounded), wide(row=unbounded))
        self.check_8(0, "a string -> string 100 calls stop", wide(2, row=unbounded), version(row=bounded))
        self.check_8(0, "16 -> 48 bytes per row .*plus unbounded values", version(), wide(row=unbounded))
        self.check_8(REFUSED, "an unbounded field takes 32 bytes", version(), version(row="bytes<900> a = 2;"), rows=2000)
        self.check_8(REFUSED, "Order.a is in the key or in an index", version(row=bounded), wide(row=unbounded),
                     version(row=bounded, options=index("a")))
        self.check_8(REFUSED, "Order.a is a list with a bound", version(row="uint32[2] a = 2;"), wide(row="repeated uint32 a = 2;"))
        self.check_8(0, r"\+ a repeated uint32", version(row="uint32[2] a = 2;"), wide(row="repeated uint32 a = 3;"))
        self.check_8(0, "keep working", version(3, job=bounded + "uint32[2] b = 3;"), wide(job=unbounded + "repeated uint32 b = 3;"))
        self.check_8(WAITING, "a string -> string 100 .*does not fit", wide(3, job=unbounded), version(job=bounded))

    def test_bounds_of_fields_that_were_indexed(self):
        """The plug-in gives an indexed field a bound of 64 bytes, which goes with its last index."""
        indexed = wide(row="string<64> a = 2;", options=index("a"), wait="")
        plain, unbounded = wide(row="string<64> a = 2;", wait=""), wide(row="string a = 2;", wait="")
        self.check_8(REFUSED, r"Order.a is stored in the key or in an index.* declare \(maroon.max_bytes\) = 64", indexed, unbounded)
        self.check_8(0, "- index by", indexed, plain)
        self.check_8(0, r"\+ index by", indexed, plain, indexed)
        self.check_8(STORED, r"! Order a loses its bound .*rollback .* = 64", indexed, plain, unbounded)
        self.check_8(REFUSED, "unbounded in some version", indexed, plain, unbounded, indexed)
        self.check_8(0, r"\+ b bool", indexed, plain, unbounded, wide(row="string a = 2; bool b = 3;", wait=""))
        self.check(0, r"\+ index by", unbounded, indexed, levels=(9,))
        self.check(0, "- index by", indexed, unbounded, levels=(9,))
        self.check(0, "- index by", unbounded, indexed, unbounded, levels=(9,))

    def test_oneofs_and_floats_in_rows(self):
        apart, joined = "uint32 a = 2; uint32 b = 3;", "oneof one { uint32 a = 2; uint32 b = 3; }"
        self.check_8(REFUSED, "Order.a .*cannot join or leave a oneof", version(row=apart), wide(row=joined))
        self.check_8(0, r"\+ c optional string", wide(row=joined), wide(row=joined.replace("}", "string c = 4; }")))
        self.check_8(REFUSED, "is a double, and its number 2 was a float", wide(row="float a = 2;"), wide(row="double a = 2;"))
        self.check_8(0, r"\+ a map<string, double>", version(), wide(row="map<string, double> a = 2;"))

    def test_renames_that_lose_rows(self):
        def config(name, was=""):
            return (f'syntax = "proto3"; package shop.v1; import "maroon/options.proto"; option (maroon.semantics) = 2; message {name} {{'
                    f'option (maroon.config) = true; option (maroon.table) = {{key: "singleton" {was}}}; bool singleton = 1; }}'
                    "message M {} service Shop { rpc Buy(M) returns (M); } // ABI 2", 0)
        self.check(STORED, '! Config - table Limits does not get .*was: "Config"', config("Config"), config("Limits"), levels=[9])
        self.check(0, "Limits was Config", config("Config"), config("Limits", 'was: "Config"'), levels=[9])
        renamed = version(name="Sale", options='was: "Order"')
        self.check(0, "Order was Sale", version(), renamed, version())
        self.check(STORED, '! Sale - table Order does not get .*was: "Sale"', renamed, version())  # as after a prune

    def test_expiry(self):
        def table(field=None):
            times = "google.protobuf.Timestamp a = 2; google.protobuf.Timestamp b = 3;"
            return wide(row=times, options=index("a", "by_a") + index("b", "by_b") + (f' expires: "{field}"' if field else ""))
        self.check_8(STORED, r"! Order \+ expires a .*deleted.*--allow stored-values", table(), table("a"))
        self.check_8(STORED, "expires a -> b .*never expire", table("a"), table("b"))
        self.check_8(STORED, r"\+ expires a", table("a"), version(options=None), table("a"))
        self.check_8(0, "- expires a", table("a"), table())
        self.check_8(0, r"\+ table", version(options=None), table("a"))

    def test_calls_that_have_not_started(self):
        first = {"row": "Stage stage = 2;", "receipt": "uint32 a = 1;", "job": "uint32 a = 1;"}
        stages = {"stage": "OPEN = 0; PAID = 1; SENT = 2;"}
        for change, line in ((stages, r"Stage \+ SENT"), ({"row": ""}, "Order - stage"), ({"receipt": ""}, "Receipt - a")):
            changed = {**first, **change}
            self.check_8(0, "keep working", version("5/5", **first), version(**changed))
            self.check_8(WAITING, f"! {line} .*: 2 calls", version("5/3", **first), version(**changed))
            self.check_8(WAITING, f"! {line} .*: 5 calls", version("5/5", **first), version(**changed, run=""))
        for calls in ("5/5", "5/3"):
            self.check_8(WAITING, "! Job - a .*: 5 calls", version(calls, **first), version(**{**first, "job": ""}))
        self.check(0, "keep working", acting("3/3"), acting(number=2, method=""), levels=[9])

    def test_child_responses(self):
        first = "uint32 a = 1; string<8> b = 2;"
        for after, line in (("uint32 a = 1;", "- b .*no longer get it"), ("uint32 a = 1; string<9> b = 2;", "string 9 .*does not fit")):
            self.check_8(CLIENTS | WAITING, line + ".*2 calls", version("+2", reply=first), version(reply=after))
            self.check_8(CLIENTS, "clients", version(2, reply=first), version(reply=after))
        self.check_8(0, "keep working", version("+2", reply=first), version(reply=first + "bool c = 3;"))

    def test_clients_of_spans(self):
        for where, before, after, line in (
                ("query", "string<8> a = 1; Part[2] b = 2;", "string a = 1; repeated Part b = 2;", None),
                ("query", "string a = 1;", "string<8> a = 1;", "longer ones are refused"),
                ("reply", "string<8> a = 1;", "string a = 1;", "string 8 -> string generated C clients cannot decode"),
                ("reply", "Part[2] a = 1;", "Part[3] a = 1;", "Part x 2 -> Part x 3 generated C clients cannot decode"),
                ("reply", "string a = 1; Part[3] b = 2;", "string<8> a = 1; Part[2] b = 2;", None),
                ("query", "repeated string a = 1;", "string[2] a = 1;", "repeated string -> string x 2 longer"),
                ("reply", "map<string, uint32> a = 1;", "map<string, uint64> a = 1;", "value uint32 -> uint64"),
                ("reply", "google.protobuf.Struct a = 1;", "message S { map<string, google.protobuf.Value> fields = 1; } S a = 1;",
                 "google.protobuf.Struct -> shop"),
                ("reply", "repeated Reply a = 1; bool b = 2;", "message R { repeated R a = 1; } repeated R a = 1; bool b = 2;", "- b")):
            self.check_8(CLIENTS if line else 0, f"! .*{line}" if line else "keep working", wide(**{where: before}), wide(**{where: after}))

    def test_access(self):
        def allowing(rules, package="shop.v1", abi=2):
            """None: Buy does not exist."""
            options = "".join("option (maroon.internal) = true;" if rule == "-" else f'option (maroon.allow) = "{rule}";'
                              for rule in (rules or "").split())
            buy = f"rpc Buy(M) returns (M) {{ {options} }}" if rules is not None else ""
            other = "rpc Other(M) returns (M) { option (maroon.internal) = true; }"
            return (f'syntax = "proto3"; package {package}; import "maroon/options.proto"; message M {{}}'
                    f"service Shop {{ {buy} {other} }} // ABI {abi}", 0)

        many = " ".join(f"{'r' * 60}{number}" for number in range(31))
        for before, after, marks, line in (
                ("staff a", "a staff", 0, "MiB\n clients old"),
                ("staff", "staff a", WIDER, "! Shop.Buy allow staff -> staff, a WIDER ACCESS: now admits a\n! access WIDER for 1 method"),
                ("staff a", "staff", CLIENTS, "! Shop.Buy allow staff, a -> staff no longer admits a\n clients"),
                ("staff", "a", WIDER | CLIENTS, "now admits a; no longer admits staff"),
                ("staff", "authenticated", WIDER, "now admits authenticated\n"),
                ("authenticated", "anyone", WIDER, "now admits anyone\n"),
                ("authenticated", "webhook:pay", WIDER | CLIENTS, "now admits webhook:pay;"),
                ("anyone", "webhook:pay", CLIENTS, "no longer admits anyone"),
                ("", "authenticated", CLIENTS, r"allow \(no rule\) -> authenticated no longer admits some callers"),
                ("", "anyone", WIDER, "now admits anyone"),
                ("authenticated", "", WIDER, "now admits every caller that a gateway accepts"),
                ("anyone", "", CLIENTS, "no longer admits some callers"),
                ("-", "staff", WIDER, r"allow \(internal\) -> staff WIDER"),
                ("staff", "-", CLIENTS, r"\+ internal calls from outside are refused\n clients"),
                (None, "staff", 0, r"\+ method\n Shop.Buy allow staff\n"),
                (None, "anyone", WIDER, "allow anyone WIDER ACCESS: a new method"),
                (many, many + " last", WIDER, r"\.\.\. WIDER ACCESS: now admits last\n")):
            self.check_8(marks, line, allowing(before), allowing(after))
        unprotected = allowing("", abi=1)
        self.check_8(WIDER, r"allow staff -> \(no rule\) WIDER", unprotected, allowing("staff"), unprotected)
        self.check_8(WIDER | CLIENTS, "allow staff -> a WIDER", allowing("staff"), allowing("a", package="shop.v2"))
        self.check(REFUSED | CLIENTS, r"rules in ABI 1 .*\[refused\]", unprotected, allowing("staff", abi=1))

    def test_access_of_a_first_version(self):
        rules = ["anyone", "staff a", "-", "a staff", "anyone", "staff"] + ["authenticated"] * 10
        methods = "".join(f"rpc M{number}(M) returns (M) {{" + "".join(
            "option (maroon.internal) = true;" if rule == "-" else f'option (maroon.allow) = "{rule}";' for rule in allowed.split()) + "}"
            for number, allowed in enumerate(rules))
        first = f'syntax = "proto3"; package shop.v1; import "maroon/options.proto"; message M {{}} service Shop {{ {methods} }} // ABI 2'
        self.check_8(0, "access allow anyone: Shop.M0, Shop.M4\n access allow staff, a: Shop.M1, Shop.M3\n access allow staff: Shop.M5\n"
                     " access allow authenticated: Shop.M6, .*, Shop.M13\n access allow authenticated: Shop.M14, Shop.M15\n",
                     (first, 0))


if __name__ == "__main__":
    with FOLDER:
        unittest.main(argv=sys.argv[:1] + sys.argv[3:])
