"""One value has one meaning. Random schemas, deployments, rollbacks, prunes and rows go through methods, SQL, the change feed, the sink,
PostgreSQL's COPY, export and import. After each step, all of them must agree with lib/value_model.py.

    one_meaning.py --seed 7      replays one seed; MRN_KEEP=1 keeps the last schema and the logs"""
import argparse
import decimal
import json
import os
import random
import re

from lib import value_model as model
from lib import feed, http, local, maroonctl, scenario
from lib.postgres import Postgres
from lib.process import wait_until
from lib.reader import READER, Reader
from lib.solo import Solo

SERVICE = """message Done {}
service Rows {
  rpc Put(Row) returns (Done);
  rpc Delete(Row) returns (Done);
  rpc Get(Row) returns (Row);
  rpc VersionNUMBER(Done) returns (Done);
}"""
SOURCE = """
enum mrn_code rows_put(const struct lab_row *in, struct lab_done *out) {
    struct lab_row row = *in;
    lab_row_insert(&row);
    return MRN_CODE_OK;
}
enum mrn_code rows_delete(const struct lab_row *in, struct lab_done *out) {
    return lab_row_delete(in->id, in->part) ? MRN_CODE_OK : MRN_CODE_NOT_FOUND;
}
enum mrn_code rows_get(const struct lab_row *in, struct lab_row *out) {
    return lab_row_get(in->id, in->part, out) ? MRN_CODE_OK : MRN_CODE_NOT_FOUND;
}
enum mrn_code rows_versionNUMBER(const struct lab_done *in, struct lab_done *out) { return MRN_CODE_OK; }"""
SQL_TYPES = {**dict.fromkeys(model.RANGES, "numeric"), "bool": "boolean", "float": "real", "double": "float8", "string": "text",
             "bytes": "bytea", "Color": "text", "Timestamp": "timestamptz", "Duration": "interval"}
COPY_OPTIONS = {
    "text": [("", []), (", delimiter '|'", ["--delimiter", "|"]), (", null '<none>'", ["--null", "<none>"])],
    "csv": [("", []), (", force_quote *", []), (", null 'NULL'", ["--null", "NULL"]), (", delimiter E'\\t'", ["--delimiter", "tab"])]}


def parse(text):
    return json.loads(text, parse_int=lambda digits: -0.0 if digits == "-0" else int(digits))


def where(ids):
    return f"where id in ({', '.join(map(str, [0, *ids]))})"


def from_postgres(field, value):
    """Converts a column, as Run.read_postgres selects it, to protobuf's JSON."""
    if value is None or field.label in ("repeated", "map") or field.type not in ("Timestamp", "Duration"):
        return value
    text = f"{value}Z" if field.type == "Timestamp" else f"{decimal.Decimal(value):.6f}s"
    return re.sub(r"(\.000)?000(?=[Zs])", "", text)


class Run:
    """The application `lab` under one seed."""

    def __init__(self, seed, solo, reader, postgres):
        self.solo, self.reader, self.postgres, self.schema = solo, reader, postgres, f"seed{seed}"
        self.random = random.Random(seed)
        self.generator = model.Generator(self.random)
        self.version, self.versions = None, {}  # {number: (hash, version)}
        self.rows, self.tiers = {}, {}  # by id

    @property
    def fields(self):
        return self.version.messages["Row"].values()

    def ids(self, *without_tiers, fitting=False):
        return [number for number, row in self.rows.items()
                if self.tiers[number] not in without_tiers and (not fitting or self.version.fits(row))]

    def ctl(self, *words, data=b""):
        return maroonctl.run(*words, input=data, text=False).stdout

    def load(self, data, wanted, *flags):
        output = self.ctl("import", "lab.Row", "--gateway", self.solo.address, "--bytes", "base64", *flags, data=data).decode()
        assert wanted in output, (flags, wanted, output)

    def export(self, form, ids):
        return self.ctl("sql", "--reader", self.reader.address, "--format", form, f"select * from lab_row {where(ids)}")

    def call(self, method, row):
        return self.solo.call("lab.v1.Rows", method, self.version.to_json(row))

    def key(self, number):
        return {field: value for field, value in self.rows[number].items() if field in model.KEYS}

    # ---- steps ----

    def serve(self, number):
        self.version = self.versions[number][1]
        wait_until(lambda: f'Version{number}"'.encode() in http.request(self.solo.address, "/v1/services").body, 300,
                   "the gateway has the version")

    def deploy(self, number):
        version = self.generator.next_version(self.version) if self.version else self.generator.first_version()
        folder = self.solo.write("lab", version.proto() + SERVICE.replace("NUMBER", str(number)), SOURCE.replace("NUMBER", str(number)))
        output = self.solo.deploy(folder, "--allow", "stored-values")
        self.versions[number] = (re.search(r"\((\w+)\) is served", output)[1], version)
        self.serve(number)

    def change_schema(self, step):
        others = [number for number, (_, version) in self.versions.items() if version is not self.version]
        kind = self.random.choice(["deploy", "deploy", "activate", "activate", "prune"]) if others else "deploy"
        print(f"{self.schema}, step {step}: {kind}", flush=True)
        if kind == "deploy":
            self.deploy(step)
        elif kind == "activate":
            number = self.random.choice(others)
            self.solo.ctl("app", "activate", "lab", self.versions[number][0], "--yes", "--allow", "stored-values")
            self.serve(number)
        else:
            self.solo.ctl("app", "prune", "lab", "--yes")
            self.versions = {number: entry for number, entry in self.versions.items() if number not in others}
            if all(map(self.version.fits_layout, self.rows.values())):
                for row in self.rows.values():
                    self.version.prune(row)

    def write_rows(self):
        """Returns the ids of the new rows."""
        for number in self.ids(fitting=True):
            if self.random.random() < 0.15:
                assert self.call("Delete", self.key(number)).status == 200
                del self.rows[number]
        lines, first = [], len(self.tiers) + 1
        for number, tier in enumerate([model.PORTABLE] * 7 + [model.NOT_POSTGRES] * 2 + [model.NOT_GATEWAY], first):
            row = self.rows[number] = {**self.generator.message(self.version, tier), 1: number}
            self.tiers[number] = tier
            if tier == model.NOT_GATEWAY or self.random.random() < 0.3:
                lines.append(json.dumps(self.version.to_json(row)))
            else:
                answer = self.call("Put", row)
                assert answer.status == 200, answer
        self.load("\n".join(lines).encode(), f" {len(lines)} inserted")
        return range(first, len(self.tiers) + 1)

    # ---- checks ----

    def compare(self, route, documents, ids):
        got = {int(document["id"]): self.version.meaning(document) for document in documents}
        wanted = {number: self.version.meaning(self.version.to_json(self.rows[number])) for number in ids}
        assert len(got) == len(documents) and got == wanted, "\n".join(model.differences(got, wanted, route)[:8])

    def check_methods(self):
        answers = {number: self.call("Get", self.key(number)) for number in self.ids(model.NOT_GATEWAY)}
        self.compare("method", [parse(answer.body) for answer in answers.values() if answer.status == 200],
                     self.ids(model.NOT_GATEWAY, fitting=True))

    def check_feed(self, after, ids):
        records = [parse(line) for line in feed.fetch(self.reader, f"after={after}&tables=lab")]
        self.compare(f"feed after {after}", [record["row"] for record in records if record["op"] == "put"], ids)
        return records[-1]["cursor"]

    def check_sql(self):
        self.compare("SQL", [parse(line) for line in self.export("jsonl", self.tiers).splitlines()], self.rows)
        for number, field in self.version.messages["Row"].items():
            if field.scalar in model.RANGES and field.label not in ("repeated", "map"):
                query = f"select id from lab_row where {field.name} <> 9 order by {field.name}, id"
                got = self.reader.request("/v1/sql?format=csv", "POST", query).body.split()[1:]
                wanted = sorted((value, row[1]) for row in self.rows.values() if (value := row.get(number, field.default)) not in (None, 9))
                assert list(map(int, got)) == [pair[1] for pair in wanted], (query, got, wanted)

    def check_import(self, data, ids, *flags):
        """The node compares each row with the stored one, which the other checks compare with the model."""
        self.load(data, f" 0 would be inserted, 0 would be replaced, {len(ids)} unchanged", "--check", *flags)

    def check_exports(self):
        ids = self.ids(fitting=True)
        for form, flags in (("csv", []), ("jsonl", ["--null", "null"]), ("postgres-csv", ["--format", "postgres-csv"])):
            self.check_import(self.export(form, ids), ids, *flags)

    def read_postgres(self, table, ids):
        forms = {"bytea": "translate(encode({}, 'base64'), E'\\n', '')", "interval": "extract(epoch from {})::text",
                 "timestamp with time zone": """to_char({}, 'YYYY-MM-DD"T"HH24:MI:SS.US')"""}
        types = self.postgres.columns(table)
        columns = ", ".join(f"{forms.get(types[field.name], '{}').format(field.name)} as {field.name}" for field in self.fields)
        return [{field.name: from_postgres(field, row[field.name]) for field in self.fields}
                for row in self.postgres.rows(f"select {columns} from {table} {where(ids)}")]

    def check_sink(self):
        self.postgres.once([self.reader.address], "--schema", self.schema, "--identity-file", self.reader.identities.path("reader"))
        table, ids = f"{self.schema}.lab_row", self.ids(model.NOT_POSTGRES, model.NOT_GATEWAY)
        assert self.postgres.run(f"select id from {table} order by id").split() == list(map(str, self.rows))
        self.compare("sink", self.read_postgres(table, ids), ids)

    def native_column(self, field):
        """A column as an application of PostgreSQL would have it."""
        if field.label == "repeated" and field.scalar in SQL_TYPES:
            element = "decode(e, 'base64')" if field.scalar == "bytes" else f"e::{SQL_TYPES[field.scalar]}"
            return f"array(select {element} from jsonb_array_elements_text({field.name}) e) as {field.name}"
        if field.label == "repeated":
            return f"array(select jsonb_array_elements({field.name})) as {field.name}"
        return f"justify_hours({field.name}) as {field.name}" if field.type == "Duration" and field.label != "map" else field.name

    def check_copy(self):
        """Loads an export into a table like the sink's, but with plain columns for wrappers, and imports what COPY writes of that."""
        choice, ids = self.random.choice, self.ids(model.NOT_POSTGRES, model.NOT_GATEWAY, fitting=True)
        path, exported = self.postgres.directory / "rows", self.export("postgres-csv", ids)
        path.write_bytes(exported)
        path.chmod(0o666)
        unwrapped = {field.name: f"null::{SQL_TYPES[field.scalar]} as {field.name}" for field in self.fields
                     if field.type in model.WRAPPERS and field.default is None}
        columns = ", ".join(unwrapped.get(name, name) for name in exported.splitlines()[0].decode().split(","))
        self.postgres.run(f"drop table if exists loaded; create table loaded as select {columns} from {self.schema}.lab_row limit 0;"
                          f"copy loaded from '{path}' (format csv, header)")
        self.compare("COPY", self.read_postgres("loaded", ids), ids)
        for form, variants in COPY_OPTIONS.items():
            (options, flags), header, bytea = choice(variants), choice([False, True]), choice(["hex", "hex", "escape"])
            columns = ", ".join(choice([field.name, self.native_column(field)]) for field in self.fields)
            self.postgres.run(f"set timezone = '{choice(['UTC', 'Europe/Oslo', 'America/St_Johns'])}'; set bytea_output = {bytea};"
                              f"set intervalstyle = {choice(['postgres', 'postgres_verbose', 'sql_standard', 'iso_8601'])};"
                              f"copy (select {columns} from loaded) to '{path}' (format {form}, header {header}{options})")
            self.check_import(path.read_bytes(), ids, "--format", f"postgres-{form}", *flags,
                              *([] if header else ["--columns", ",".join(field.name for field in self.fields)]),
                              *(["--bytes", bytea] if bytea == "escape" else []))

    def run(self, steps):
        for step in range(steps):
            self.change_schema(step)
            self.reader.wait_current()
            cursor = self.check_feed("snapshot", self.rows)
            written = self.write_rows()
            self.reader.wait_current()
            self.check_feed(cursor, written)
            for check in (self.check_methods, self.check_sql, self.check_exports):
                check()
            if self.random.random() < 0.7 or step == steps - 1:  # otherwise the sink gets several schemas in one batch
                self.check_sink()
                self.check_copy()
        self.solo.ctl("app", "remove", "lab", "--yes")
        wait_until(lambda: b"lab.v1" not in http.request(self.solo.address, "/v1/services").body, 300, "the gateway drops the service")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--seeds", type=int, default=1, help="the number of consecutive seeds")
    parser.add_argument("--steps", type=int, default=8)
    arguments = parser.parse_args()
    os.environ["MAROON_COMPILERS"] = "tcc"  # each version runs only a few calls

    def run(cluster):
        postgres = Postgres(cluster)
        solo = Solo(cluster, local.free_port(), gateway_flags=("--http-import", "on"))
        reader = Reader(cluster, solo)
        for seed in range(arguments.seed, arguments.seed + arguments.seeds):
            print(f"to replay: python3 tests/cluster one_meaning --seed {seed} --steps {arguments.steps}", flush=True)
            Run(seed, solo, reader, postgres).run(arguments.steps)
    scenario.application(run, programs=[READER], root=False)


if __name__ == "__main__":
    main()
