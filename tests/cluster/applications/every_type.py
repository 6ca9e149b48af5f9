"""Every field type, with extreme values, goes through everything that stores or converts it, and must come out as the model in
lib/every_type/ says. Each case starts with an empty application in its first version.

    every_type.py c|rust|ts [--seed N] [CASE...]      MRN_KEEP=1 keeps the second schema and the logs"""
import argparse
import csv
import io
import json
import os
import random
import struct

from lib import cluster as c
from lib import feed, http, rust, typescript
from lib.cases import SharedCluster
from lib.every_type import schema, values
from lib.every_type.schema import ID, UNTIL
from lib.every_type.site import QUICK, SERVICE, Site, parse
from lib.process import wait_until
from lib.reader import READER
from lib.value_model import RANGES, differences

FIRST, SECOND = schema.first_version(), schema.second_version()
TABLES = {"Single": 2, "Plural": 3, "Keyed": 4}  # their numbers in the message Rows
REQUEST, ROWS, SCANNED, CONFIG, EXTERNAL, CHILD = range(1, 7)  # the fields of Report
TURNS = [None, *range(schema.Generator.COUNT)]
LATEST = {"Timestamp": values.LAST_TIME, "Duration": values.LONGEST}
PAST = 10**9 * values.SECOND + 1


def table_name(version, table):
    return f"kinds_{version.name(table).lower()}"


def in_postgres(kind, value):
    """PostgreSQL has no U+0000 in text."""
    if kind in ("string", *values.DOCUMENTS):
        return json.loads(json.dumps(value).replace("\\u0000", "\\ufffd"))
    return value


class EveryType(SharedCluster):
    @classmethod
    def start(cls, language, seed, packages):
        cls.language, cls.seed = language, seed
        if packages:
            (cls.cluster.workdir / "node_modules").symlink_to(packages)
        cls.site = Site(cls.cluster, language, (FIRST, SECOND))

    def setUp(self):
        self.random = random.Random(f"{self.seed} {self._testMethodName}")
        self.generators = {version.number: schema.Generator(version, self.random, self.is_supported) for version in (FIRST, SECOND)}
        self.rows = {}  # by id: a message Rows
        if self.site.version:
            self.site.remove()
        self.site.switch(FIRST)

    def is_supported(self, kind, value):
        """The manual says that a Duration cannot be negative in Rust, and is a number of milliseconds in TypeScript."""
        if kind == "Duration" and self.language == "ts":
            return abs(value) < 2**52 or value % 10**6 == 0
        return kind != "Duration" or self.language != "rust" or value >= 0

    @property
    def version(self):
        return self.site.version

    def generate(self, message, turn):
        return self.generators[self.version.number].message(message, turn)

    def new_rows(self):
        """Adds a row for each turn to each table of the model, and returns their ids."""
        first = len(self.rows) + 1
        for number, turn in enumerate(TURNS, first):
            turn = 0 if turn is None and first > 1 else turn
            self.rows[number] = {ID: number, **{field: {**self.generate(table, turn), ID: number} for table, field in TABLES.items()}}
        return range(first, len(self.rows) + 1)

    def put(self, ids):
        for number in ids:
            self.site.ask("Put", self.version.to_json("Rows", self.rows[number]))

    def table(self, table, ids=None):
        return [self.rows[number][TABLES[table]] for number in (self.rows if ids is None else ids)]

    def compare(self, route, message, documents, wanted, version=None):
        """Compares JSON documents with messages of the model."""
        version = version or self.version
        got = [version.meaning(message, document) for document in documents]
        wanted = [version.meaning(message, version.to_json(message, each)) for each in wanted]
        self.assertTrue(got == wanted, "\n".join(["", *differences(got, wanted, f"{route}: {message}")[:12]]))

    def compare_table(self, route, table, documents, ids=None):
        self.compare(route, table, sorted(documents, key=lambda document: int(document["id"])), self.table(table, ids))

    # ---- the routes by which rows are read ----

    def get(self, number):
        return self.site.send("Get", self.version.to_json("Rows", {ID: number, TABLES["Keyed"]: self.rows[number][TABLES["Keyed"]]}))

    def check_methods(self, ids=None):
        ids = self.rows if ids is None else ids
        self.compare("Get", "Rows", [parse(self.get(number).expect(200).body) for number in ids],
                     [{**self.rows[number], ID: 0} for number in ids])

    def column(self, table, name):
        """Returns a field's values by id, with None for those that are unset."""
        number, field = self.version.find(table, name)
        return {row[ID]: row.get(number, field.default) for row in self.table(table)}

    def index_order(self, table, name):
        keys = [self.column(table, key) for key in (schema.INDEXED["Keyed"] if table == "Keyed" else ["id"])]
        column = self.column(table, name)
        return column, sorted(column, key=lambda number: [values.sort_key(each[number]) for each in (column, *keys)])

    def check_indexes(self):
        orders = {name: self.index_order(table, name) for table, names in schema.INDEXED.items() for name in names}
        for number, rows in self.rows.items():
            ids = self.site.ask("Order", self.version.to_json("Rows", {**rows, TABLES["Plural"]: {}}))["ids"]
            for name, (column, order) in orders.items():
                got, ids = ids[:ids.index(0)], ids[ids.index(0) + 1:]
                wanted = [other for other in order if values.sort_key(column[other]) >= values.sort_key(column[number])]
                self.assertEqual(got, wanted, f"the index on {name}, from {column[number]!r}")

    def check_sql(self):
        for table in TABLES:
            self.compare_table("SQL", table, self.site.sql(f"select * from {table_name(self.version, table)}"))

    def check_feed(self, after="snapshot", ids=None):
        """Returns the cursor."""
        self.site.reader.wait_current()
        records = [parse(line) for line in feed.fetch(self.site.reader, f"after={after}&tables=kinds")]
        for table in TABLES:
            name = f"kinds.{self.version.name(table)}"
            self.compare_table("feed", table, [each["row"] for each in records if each["op"] == "put" and each["table"] == name], ids)
        return records[-1]["cursor"]

    def check_app_rows(self):
        lines = [line.split(None, 1) for line in self.site.ctl("app", "rows", "kinds").stdout.split("\n") if line]
        for table in TABLES:
            self.compare_table("app rows", table, [parse(row) for name, row in lines if name.endswith(self.version.name(table))])

    def check_postgres(self, table, suffix="", ids=None):
        """Times in columns have microseconds, and jsonb has no -0."""
        fields = self.version.messages[table]
        is_column = {number: field.label not in ("repeated", "map") and field.type in values.PLAIN + values.TIMES
                     for number, field in fields.items()}
        forms = {"bytes": "translate(encode({}, 'base64'), E'\\n', '')",
                 **dict.fromkeys(values.TIMES, "(extract(epoch from {}) * 1e6)::bigint")}
        columns = [(forms.get(field.type, "{}") if is_column[number] else "{}").format(field.name) + f" as {field.name}"
                   for number, field in fields.items()]
        query = f"select {', '.join(columns)} from {self._testMethodName}.{table_name(self.version, table)}{suffix} order by id"
        documents = self.site.query_postgres(query)

        wanted = []
        for document, row in zip(documents, self.table(table, ids), strict=True):
            row = self.version.convert(table, row, in_postgres)
            unsigned = self.version.convert(table, row, lambda kind, value: value + 0 if kind in ("float", "double") else value)
            wanted.append({number: value if is_column[number] else unsigned[number] for number, value in row.items()})
            for number, field in fields.items():
                if is_column[number] and field.type in values.TIMES and number in row:
                    time_us = min((wanted[-1].pop(number) + 500) // 1000, LATEST[field.type] // 1000)
                    self.assertEqual(document.pop(field.name), time_us, field.name)
        self.compare("sink", table, documents, wanted)

    def check_sink(self):
        self.site.sink(self._testMethodName)
        for table in TABLES:
            self.check_postgres(table)

    def check_readers(self):
        for check in (self.check_sql, self.check_feed, self.check_app_rows, self.check_sink):
            with self.subTest(f"{check.__name__} in version {self.version.number}"):
                check()

    # ---- rows ----

    def test_the_language_sees_the_values(self):
        integers = [*(kind for kind in RANGES if kind not in ("uint64", "fixed64")), "bool", "color", "uint64", "fixed64"]
        for turn in TURNS:
            part = self.generate("Part", turn)
            seen = {field.name[4:]: part.get(number, field.default or 0) for number, field in FIRST.messages["Part"].items()}
            data = [struct.pack("<f", seen["float"]), struct.pack("<d", seen["double"]), (seen["string"] or "").encode(),
                    seen["bytes"] or b""]
            got = self.site.ask("Describe", FIRST.to_json("Part", part))["texts"]
            wanted = [*(str(int(seen[kind])) for kind in integers), str(seen["timestamp"] // values.SECOND), *(each.hex() for each in data)]
            self.assertEqual(got, wanted, part)

    def test_rows(self):
        cursor = self.check_feed()
        self.put(self.new_rows())
        self.check_methods()
        self.check_indexes()
        self.check_feed(cursor)
        self.check_readers()

    def test_protobuf_requests(self):
        def without_documents(table, row):
            return {number: value for number, value in row.items() if FIRST.messages[table][number].type not in values.DOCUMENTS}

        for number in self.new_rows():
            self.rows[number].update({field: without_documents(table, self.rows[number][field]) for table, field in TABLES.items()})
            body = FIRST.to_wire("Rows", self.rows[number], lambda _: self.random.random() < 0.5)
            http.request(self.site.address, f"/{SERVICE}/Put", "POST", body, {"content-type": "application/proto"}, 120).expect(200)
        self.check_methods()

    def test_recorded_transactions(self):
        """A reader shows what a transaction wrote with the types of its time."""
        ids = self.new_rows()
        calls = {number: self.site.send("Put", FIRST.to_json("Rows", self.rows[number])).headers["maroon-tx-id"] for number in ids}
        self.site.switch(SECOND)
        for number, call in calls.items():
            events = parse(self.site.reader.request(f"/v1/calls/{call}/history").expect(200).body)["events"]
            written = {event["table"]: event["row"] for event in events if event["type"] == "row" and event["op"] == "put"}
            for table in TABLES:
                self.compare("history", table, [written[f"kinds.{table}"]], self.table(table, [number]), FIRST)

    def test_sql_conditions(self):
        """Each value finds its rows, and bounds them as the index does, whether or not the query uses the index."""
        def literal(kind, value):
            text = str(FIRST.element_to_json(schema.Field("", kind), value))
            if kind in ("string", "bytes"):
                return f"cast(x'{value.encode().hex()}' as text)" if kind == "string" else f"x'{value.hex()}'"
            if kind in ("float", "double"):
                return {"NaN": "'NaN'", "Infinity": "9e999", "-Infinity": "-9e999"}.get(text, text)
            return f"'{text}'" if kind in ("Color", *values.TIMES) else f"uint64('{text}')" if value >= 2**63 else str(int(value))

        self.put(self.new_rows())
        for table, name in ((table, name) for table, names in schema.INDEXED.items() for name in names):
            kind, (column, order) = FIRST.find(table, name)[1].type, self.index_order(table, name)
            keys = {number: values.sort_key(value) for number, value in column.items() if value is not None}
            if kind == "Duration":  # a real number of seconds
                keys = {number: key for number, key in keys.items() if abs(column[number]) < 2**52}
            tests = {"=": lambda a, b: a == b, **({} if kind == "Color" else {"<": lambda a, b: a < b, ">=": lambda a, b: a >= b})}
            wanted = {f"{name} {operator} {literal(kind, column[number])}{detour}":
                      sorted(other for other in order if column[other] is not None and test(values.sort_key(column[other]), key))
                      for number, key in keys.items() for operator, test in tests.items() for detour in ("", " or id + 0 = 0")}
            queries = [f"select (select json_group_array(id) from {table_name(FIRST, table)} where {condition}) as ids"
                       for condition in wanted]
            got = dict(zip(wanted, (sorted(json.loads(row["ids"])) for row in self.site.sql(" union all ".join(queries)))))
            with self.subTest(name):
                self.assertEqual([], [(condition, got[condition], ids) for condition, ids in wanted.items() if got[condition] != ids][:3])

    def as_line(self, table, row):
        """An import requires each field of the key."""
        return json.dumps(self.version.to_json(table, self.version.with_zeros(table, row) if table == "Keyed" else row))

    def as_csv(self, table, ids):
        """Quotes every cell that is set, so that empty text differs from an unset field."""
        def cell(field, value):
            value = self.version.field_to_json(field, value)
            is_json = field.label in ("repeated", "map") or field.type in (*self.version.messages, *values.DOCUMENTS)
            text = value if isinstance(value, str) and not is_json else json.dumps(value)
            csv.writer(output := io.StringIO(), quoting=csv.QUOTE_ALL, lineterminator="").writerow([text])
            return output.getvalue()

        fields = self.version.messages[table]
        lines = [["" if (value := row.get(number, field.default)) is None else cell(field, value) for number, field in fields.items()]
                 for row in self.table(table, ids)]
        return "".join(",".join(line) + "\n" for line in [[field.name for field in fields.values()], *lines]).encode()

    def test_import(self):
        for version in (FIRST, SECOND):
            if version is SECOND:
                self.site.switch(SECOND)
            lines, cells = self.new_rows(), self.new_rows()
            for table in TABLES:
                self.site.load(table, "\n".join(self.as_line(table, row) for row in self.table(table, lines)).encode())
                self.site.load(table, self.as_csv(table, cells), "--verbatim", "--quoted-empty", "text")
            self.check_methods()
            for table in TABLES:
                export = self.site.reader.wait_current() and self.site.reader.request(
                    "/v1/sql?format=csv", "POST", f"select * from {table_name(version, table)} where id >= {lines[0]}").expect(200).body
                self.assertIn(f" 0 would be replaced, {2 * len(TURNS)} unchanged", self.site.load(table, export, "--check"))

    def test_restart_from_a_snapshot(self):
        self.put(self.new_rows())
        config = self.configure(0)
        calls = {number: (job, self.site.begin("Finish", FIRST.to_json("Job", job))) for number, job in self.jobs().items()}
        self.site.restart_from_snapshot()
        self.check_methods()
        self.check_indexes()
        self.check_config(config)
        for number, (job, call) in calls.items():
            self.check_report("after the restart", number, call, {REQUEST: job[2]})

    # ---- migrations ----

    def touch(self, ids, until):
        for number in ids:
            self.site.ask("Touch", self.version.to_json("Rows", {ID: number, TABLES["Single"]: {UNTIL: until}}))
            self.rows[number][TABLES["Single"]][UNTIL] = self.rows[number][TABLES["Plural"]][UNTIL] = until

    def test_migration(self):
        old = self.new_rows()
        self.put(old)
        self.site.sink(self._testMethodName)
        self.site.switch(SECOND)
        self.check_methods()
        cursor = self.check_feed()
        new = self.new_rows()
        self.put(new)
        self.check_feed(cursor, new)
        self.touch(old[::2], values.LAST_TIME)
        self.check_methods()
        self.check_indexes()
        self.check_readers()

        self.site.ctl("app", "prune", "kinds", "--yes")
        self.check_methods()
        self.check_indexes()
        self.check_readers()

    def test_rollback(self):
        """Removed fields return. The first version refuses the rows that are too wide for it, but SQL and the feed show them."""
        old = self.new_rows()
        self.put(old)
        self.site.switch(SECOND)
        self.touch(old[::2], values.LAST_TIME)
        new = self.new_rows()
        self.put(new)
        self.site.sink(self._testMethodName)
        self.site.switch(FIRST)
        self.check_methods(old)
        for number in new:
            rows = {field: self.rows[number][field] for field in (TABLES["Single"], TABLES["Plural"])}
            answer = self.site.send("Get", {"id": number})
            if answer.status == 200:
                self.compare("Get", "Rows", [{**parse(answer.body), "keyed": None}], [rows])
        self.check_readers()
        self.site.switch(SECOND)
        self.check_methods()

    def test_archive(self):
        """Rows expire in both versions, and wait through a deployment and a restart."""
        old = self.new_rows()
        self.put(old)
        self.site.sink(self._testMethodName)
        self.touch(old[::2], PAST)
        self.site.switch(SECOND)
        new = self.new_rows()
        self.put(new)
        self.touch([*old[1::2], *new], PAST)
        wait_until(lambda: not self.site.sql("select id from kinds_single union select id from kinds_several"), 300, "the rows expire")
        self.site.restart_from_snapshot()

        records = [parse(line) for line in feed.fetch(self.site.reader, "after=snapshot&tables=kinds")]
        self.site.sink(self._testMethodName)
        for table in ("Single", "Plural"):
            name = f"kinds.{SECOND.name(table)}"
            with self.subTest(f"{table} in the feed"):
                self.compare_table("archive", table, [each["row"] for each in records if each["op"] == "archive" and each["table"] == name])
            with self.subTest(f"{table} in PostgreSQL"):
                for row in self.table(table, old[::2]):  # an expired row keeps a zero whose field has become optional
                    row.update(FIRST.with_zeros(table, row))
                self.check_postgres(table, "_expired")

    # ---- configuration ----

    def configure(self, turn):
        """Sets every field, in as few commands as their size allows. An argument cannot contain U+0000."""
        config, commands = self.generators[self.version.number].message("Config", turn, depth=1), [[]]
        config[FIRST.find("Config", "map_sfixed32")[0]]["\0"] = 1
        for number, field in self.version.messages["Config"].items():
            value = self.version.field_to_json(field, config[number])
            is_text = isinstance(value, str) and field.type not in values.DOCUMENTS
            if is_text and "\0" in value:
                value = config[number] = value.replace("\0", "0")
            word = f"{field.name}={value if is_text else json.dumps(value)}"
            if len(" ".join([*commands[-1], word])) > 850 or len(commands[-1]) == 24:
                commands.append([])
            commands[-1].append(word)
        for words in commands:
            self.site.ctl("app", "config", "set", "kinds", "--bytes", "base64", *words)
        return config

    def check_config(self, config):
        self.compare("config()", "Config", [self.site.ask("Settings", {})["config"]], [config])
        self.compare("app config show", "Config", [parse(self.site.ctl("app", "config", "show", "kinds").stdout)], [config])

    def test_configuration(self):
        for turn in self.random.sample(TURNS[1:], 7):  # a type occurs in five fields, each of which has another value
            self.check_config(config := self.configure(turn))
        self.site.switch(SECOND)
        self.check_config(config)
        for turn in self.random.sample(TURNS[1:], 2):
            self.check_config(self.configure(turn))

    # ---- durable calls ----

    def jobs(self):
        """Returns a request for each turn, by id. The external service answers it with other values."""
        jobs = {number: {ID: number, 2: self.generate("Every", turn)} for number, turn in enumerate(TURNS, 1)}
        self.responses = {number: self.generate("Every", turn) for number, turn in zip(jobs, reversed(TURNS))}
        self.site.mirror.responses = {number: FIRST.to_json("Job", {ID: number, 2: every}) for number, every in self.responses.items()}
        return jobs

    def begin(self, method, jobs):
        """Returns the calls by id, once they only wait for their gates."""
        calls = {number: self.site.begin(method, self.version.to_json("Job", job)) for number, job in jobs.items()}
        query = ("select id from maroon_tasks where stage = 'waiting' and watched_rows > 0 and id not in "
                 "(select task from maroon_external_calls where state <> 'answered')")
        wait_until(lambda: len(self.site.sql(query)) == len(calls), 300, "the calls wait", 0.2, alive=[self.site.node])
        return calls

    def check_report(self, route, number, call, wanted):
        self.site.ask("Open", {"id": number})
        self.compare(route, "Report", [self.site.result(call)["result"]], [wanted])

    def check_requests(self, method, jobs):
        documents = sorted(self.site.mirror.requests[method].values(), key=lambda document: document["id"])
        self.compare(f"the request of {method}", "Job", documents, jobs.values())

    def check_histories(self, move):
        """The calls must report what they read, although it has all changed by the time that move(calls) runs."""
        self.put(self.new_rows())
        config, jobs = self.configure(self.random.choice(TURNS[1:])), self.jobs()
        calls = self.begin("Remember", jobs)
        self.check_requests("Reflect", jobs)
        self.read, self.rows = self.rows, {}
        self.put(self.new_rows())
        self.configure(self.random.choice(TURNS[1:]))

        move(calls)
        for number, call in calls.items():
            rows, response = self.read[number], self.responses[number]
            self.check_report("Remember", number, call, {REQUEST: jobs[number][2], ROWS: {**rows, ID: 0}, SCANNED: [rows[TABLES["Keyed"]]],
                                                         CONFIG: config, EXTERNAL: response, CHILD: response})
        self.assertEqual(len(self.site.mirror.requests["Reflect"]), len(calls))

    def repair(self, calls):
        output = self.site.ctl("task", "repair", "--all", "--yes", check=False)
        self.assertIn(f"repaired: {len(calls)}", output.stdout, output)

    def test_external_and_child_calls(self):
        """The commands that show a call can print a map whose key contains U+0000."""
        def show(calls):
            key = FIRST.find("Plural", "map_sfixed32")[0]
            call = next(call for number, call in calls.items() if "a\0b" in self.read[number][TABLES["Plural"]].get(key, {}))
            history = ("task", "show", "--history")
            for command in (history, (*history, "--reader", self.site.reader.address), ("replay", "--all")):
                with self.subTest(" ".join(command)):
                    self.assertIn("Plural", self.site.ctl(*command, call).stdout)
        self.check_histories(show)

    def test_repair_in_a_changed_schema(self):
        def move(calls):
            self.site.switch(SECOND)
            self.repair(calls)
        self.check_histories(move)

    def test_checkpoints(self):
        jobs = self.jobs()
        calls = self.begin("Relay", jobs)
        self.site.switch(SECOND)
        for number, call in calls.items():
            self.check_report("Finish", number, call, {REQUEST: jobs[number][2], EXTERNAL: self.responses[number], CHILD: jobs[number][2]})

    def test_move(self):
        jobs = self.jobs()
        calls = self.begin("Finish", jobs)
        self.site.switch(SECOND)
        self.site.ctl("task", "move", "--all", "--yes")
        query = "select id from maroon_tasks where stage <> 'ended' and version < (select max(version) from maroon_versions)"
        wait_until(lambda: not self.site.sql(query), 300, "the calls move")
        for number, call in calls.items():
            self.check_report("Finish", number, call, {REQUEST: jobs[number][2]})

    def test_compensations_and_cleanups(self):
        """Half of the calls are repaired first. Record runs as a background call, a compensation and a cleanup."""
        jobs = self.jobs()
        calls = self.begin("Fail", jobs)
        self.site.switch(SECOND)
        repaired = list(calls.values())[::2]
        self.assertIn(f"repaired: {len(repaired)}", self.site.ctl("task", "repair", *repaired, "--yes").stdout)
        part, fields = FIRST.find("Every", "part")[0], list(FIRST.messages["Part"])
        for number, call in calls.items():
            version = SECOND if call in repaired else FIRST  # which names the enum's values
            self.site.mirror.requests.clear()
            self.site.ask("Open", {"id": number})
            self.assertEqual(self.site.result(call)["message"], "as planned")
            self.compare("Record", "Note", [self.site.ask("Recorded", {"id": number})], [{ID: number, 2: [jobs[number][2]] * 3}])

            given, answered = jobs[number][2].get(part, {}), self.responses[number].get(part, {})
            wanted = [{field: source[field] for field in fields if field in (source := answered if field in copied else given)}
                      for copied in (fields[12:], fields[6:12], fields[:6])]
            self.compare("Refund", "Part", self.site.mirror.requests["Refund"].values(), wanted, version)
            for method in ("Undo", "Close"):
                self.compare(method, "Job", self.site.mirror.requests[method].values(), [jobs[number]], version)

    # ---- stored messages whose fields get another encoding ----

    def parcels(self):
        """Returns Parcels by id. Each has a value that the second version would misread."""
        signed = FIRST.find("Parcel", "one_sint64")[0]
        parcels = {number: {signed: 100, **self.generate("Parcel", turn), ID: number} for number, turn in enumerate(TURNS, 1)}
        self.site.mirror.responses = {number: FIRST.to_json("Parcel", parcel) for number, parcel in parcels.items()}
        return parcels

    def check_parcels(self, parcels, calls):
        for call in calls:
            self.site.result(call)
        self.compare("stored", "Parcel", self.site.sql("select * from kinds_parcel order by id"), parcels)

    def test_queued_requests_with_another_encoding(self):
        """Calls that have not started use their own version. Neither a move nor a repair takes a call out of it."""
        parcels = self.parcels().values()
        calls = [self.site.begin("Hold", FIRST.to_json("Parcel", parcel)) for parcel in parcels]
        self.site.switch(SECOND)
        for command, call in (("move", calls[0]), ("move", calls[1]), ("repair", calls[0])):
            done = self.site.ctl("task", command, call, "--yes", check=False)
            with self.subTest(f"task {command}"):
                self.assertIn("has another type in the active version", done.stdout + done.stderr)
        self.site.ask("Open", {"id": 0})
        self.check_parcels(parcels, calls)

        events = parse(self.site.reader.request(f"/v1/calls/{calls[1]}/history").expect(200).body)["events"]
        shown = [event[member] for event in events for member in ("request", "response") if member in event]
        self.compare("history", "Parcel", shown, [list(parcels)[1]] * len(shown), FIRST)

    def test_compensations_with_another_encoding(self):
        """They use the version that registered them, even after the call has left it by a checkpoint."""
        parcels = {number: parcel for number, parcel in self.parcels().items() if number % 3 == 1}
        calls = {number: self.site.begin("Carry", FIRST.to_json("Parcel", parcel)) for number, parcel in parcels.items()}
        self.site.switch(SECOND)
        moved = list(calls)[::2]
        for number in moved:
            self.site.ask("Open", {"id": number})
        query = "select id from maroon_tasks where stage = 'waiting' and version = (select max(version) from maroon_versions)"
        wait_until(lambda: len(self.site.sql(query)) == len(moved), 300, "the calls pass their checkpoints")
        self.site.ctl("task", "cancel", "--all", "--yes")
        self.check_parcels(parcels.values(), calls.values())

    def test_checkpoints_with_another_encoding(self):
        """A call pauses rather than misread its request or an inherited response, and continues after a rollback."""
        parcels = {number: parcel for number, parcel in self.parcels().items() if number % 3 != 1}
        calls = {number: self.site.begin("Carry", FIRST.to_json("Parcel", parcel)) for number, parcel in parcels.items()}
        self.site.switch(SECOND)
        for number in calls:
            self.site.ask("Open", {"id": number})
        wait_until(lambda: not self.site.sql("select id from maroon_tasks where stage = 'waiting'"), 300, "the calls stop")
        self.compare("stored", "Parcel", self.site.sql("select * from kinds_parcel"), [])

        for number in (2, 3):
            self.assertIn("has another type", self.site.ctl("task", "show", calls[number]).stdout)
            for flags in ([], ["--at", "Kinds/Deliver"]):
                done = self.site.ctl("task", "repair", calls[number], "--yes", *flags, check=False)
                self.assertIn("has another type", done.stdout + done.stderr)
        request = json.dumps(SECOND.to_json("Parcel", parcels[3]))
        self.site.ctl("task", "repair", calls[3], "--yes", "--at", "Kinds/Deliver", "--request", request)
        self.site.result(calls[3])
        self.site.switch(FIRST)
        self.site.ctl("task", "resume", "--all", "--yes")
        self.check_parcels(parcels.values(), calls.values())


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("language", choices=("c", "rust", "ts"))
    parser.add_argument("--seed", type=int, default=1)
    arguments, _ = parser.parse_known_args()
    if arguments.language == "rust":
        rust.need_toolchain()
    packages = typescript.download(c.BUILD) if arguments.language == "ts" else None
    os.environ.update(QUICK if arguments.language != "ts" else {})
    print(f"to replay: python3 tests/cluster every_type {arguments.language} --seed {arguments.seed}", flush=True)
    EveryType.main(arguments.language, arguments.seed, packages, programs=[READER], root=False)


if __name__ == "__main__":
    main()
