"""Versions, rows and the configuration of the application `lab`, whose schemas are random."""
import copy
import itertools
import json
import re
import types

from .. import apps, http, maroonctl
from .. import value_model as values
from ..process import wait_until
from . import step

HEAD = 'syntax = "proto3";\npackage lab.v1;\nimport "maroon/options.proto";\noption (maroon.semantics) = 2;\n'
SERVICE = """message Done { uint64 random = 1; }
service Rows { rpc Put(Row) returns (Done); rpc Delete(Row) returns (Done); rpc VersionNUMBER(Done) returns (Done); }"""
SOURCE = """#include "lab.h"
enum mrn_code rows_put(const struct lab_row *in, struct lab_done *out) {
    struct lab_row row = *in;
    lab_row_insert(&row);
    return MRN_CODE_OK;
}
enum mrn_code rows_delete(const struct lab_row *in, struct lab_done *out) {
    out->random = mrn_random();
    return lab_row_delete(in->id, in->part) ? MRN_CODE_OK : MRN_CODE_ABORTED;
}
enum mrn_code rows_versionNUMBER(const struct lab_done *in, struct lab_done *out) { return MRN_CODE_OK; }"""
CONFIG_TYPES = [*values.ZEROS, *["string"] * 10, "bytes", "Timestamp", "Duration", "Struct", "Flat", "Part", "Item"]
VALUE_MAX_BYTES = 250  # three fit in one command
ALLOW = ("--yes", "--allow", "stored-values")


class Data:
    def __init__(self, site):
        self.site, self.random, self.numbers = site, site.random, itertools.count(1)
        self.generator = values.Generator(self.random)
        self.create()

    def create(self):
        # `versions` has the hash and the schema by number. Rows are by id, and fields by number.
        self.model = types.SimpleNamespace(versions={}, active=None, rows={}, config={}, responses={})
        version = self.generator.first_version()
        version.messages["Config"] = {}
        for _ in range(8):
            self.add_config_field(version)
        self.upload(version)
        for _ in range(8):  # so that later commands have values to damage
            self.set_config()

    @property
    def version(self):
        return self.model.versions[self.model.active][1]

    # ---- versions ----

    def add_config_field(self, version):
        label = self.random.choice(["optional", "optional", "repeated", "map"])
        self.generator.add_field(version, "Config", label, self.random.choice(CONFIG_TYPES))

    def upload(self, version):
        number, folder = next(self.numbers), self.site.cluster.workdir / "lab"
        proto = version.proto().replace("message Config {", "message Config {\n  option (maroon.config) = true;")
        folder.mkdir(exist_ok=True)
        for name, text in {"Makefile": apps.makefile("lab"), "lab.proto": HEAD + proto + SERVICE, "lab.c": SOURCE}.items():
            (folder / name).write_text(text.replace("NUMBER", str(number)))
        output = self.site.ctl("app", "deploy", folder, *ALLOW).stdout
        self.model.versions[number], self.model.active = (re.search(r"\((\w+)\) is served", output)[1], version), number

    @step("app deploy")
    def deploy(self):
        """Changes the fields of both tables. one_meaning.py changes nested messages, oneofs and presence."""
        version = copy.deepcopy(self.version)
        self.add_config_field(version)
        self.generator.add_field(version, "Row", self.random.choice(["single", "optional", "repeated", "map"]))
        for name in ("Row", "Config"):
            fields = version.messages[name]
            numbers = [number for number, field in fields.items() if number not in values.KEYS and field.label != "oneof"]
            removed, renamed, *widened = self.random.sample(numbers, 6)
            del fields[removed]
            fields[renamed].name = self.generator.name()
            for number in widened:
                self.generator.widen(fields[number], name, False)
        self.upload(version)

    @step("app activate")
    def activate(self):
        if len(self.model.versions) == 1:
            self.deploy()
        self.model.active = self.random.choice([number for number in self.model.versions if number != self.model.active])
        self.site.ctl("app", "activate", "lab", self.model.versions[self.model.active][0], *ALLOW)

    @step("app prune")
    def prune(self):
        self.site.ctl("app", "prune", "lab", "--yes")
        self.model.versions = {self.model.active: self.model.versions[self.model.active]}

    @step("app remove")
    def remove(self):
        self.site.ctl("app", "remove", "lab", "--yes")
        self.create()

    # ---- the configuration ----

    def argument(self, number, value):
        field = self.version.messages["Config"][number]
        document = self.version.to_json({number: value}, "Config")[field.json_name]
        return f"{field.name}={document if isinstance(document, str) else json.dumps(document)}"

    def short_value(self, number):
        """Returns None if the field's values are too long."""
        candidates = (self.generator.value(self.version, self.version.messages["Config"][number], values.PORTABLE, 1) for _ in range(50))
        return next((value for value in candidates if len(json.dumps(self.argument(number, value))) < VALUE_MAX_BYTES), None)

    def configure(self, verb, arguments, changes):
        done = self.site.ctl("app", "config", verb, "lab", *arguments, "--bytes", "base64", status=None)
        config = {number: value for number, value in {**self.model.config, **changes}.items() if value is not None}
        if not self.version.fits(config, "Config"):  # after a rollback
            assert done.returncode, done
        else:
            assert done.returncode == 0, done
            self.model.config = config

    def some_fields(self):
        return self.random.sample(list(self.version.messages["Config"]), self.random.randint(1, 3))

    @step("app config", weight=10)
    def set_config(self):
        if changes := {number: value for number in self.some_fields() if (value := self.short_value(number)) is not None}:
            self.configure("set", itertools.starmap(self.argument, changes.items()), changes)

    @step("app config", weight=2)
    def unset_config(self):
        changes = dict.fromkeys(self.some_fields())
        self.configure("unset", [self.version.messages["Config"][number].name for number in changes], changes)

    # ---- rows ----

    def new_row(self):
        return {**self.generator.message(self.version, values.PORTABLE), 1: next(self.numbers)}

    def some_ids(self, count):
        return self.random.sample(list(self.model.rows), min(count, len(self.model.rows)))

    def call(self, method, message, key):
        wait_until(lambda: f'Version{self.model.active}"'.encode() in http.request(self.site.gateway, "/v1/services").body, 300,
                   "the gateway has the version")
        return self.site.call("lab.v1.Rows", method, message, key).expect(200).json()

    @step("import", weight=2)
    def import_rows(self):
        rows = [self.new_row() for _ in range(3)]
        for number in self.some_ids(2):
            replaced = self.version.messages["Row"].keys() - values.KEYS
            rows.append({field: value for field, value in self.model.rows[number].items() if field not in replaced} |
                        {field: value for field, value in self.new_row().items() if field in replaced})
        maroonctl.run("import", "lab.Row", "--gateway", self.site.gateway, "--replace", "--reset-missing", "--bytes", "base64",
                      input="\n".join(json.dumps(self.version.to_json(row)) for row in rows))
        self.model.rows.update({row[1]: row for row in rows})

    @step(weight=3)
    def write_rows(self):
        for key, (request, response) in self.model.responses.items():
            assert self.call("Delete", request, key) == response
        for row in (self.new_row(), self.new_row()):
            self.call("Put", self.version.to_json(row), f"put-{row[1]}")
            self.model.rows[row[1]] = row
        for number in self.some_ids(1):
            row, key = self.version.to_json(self.model.rows.pop(number)), f"delete-{number}"
            request = {"id": row["id"], "part": row["part"]}
            self.model.responses[key] = request, self.call("Delete", request, key)

    def check(self):
        version, model = self.version, self.model
        got = [version.meaning(row) for row in self.site.query("select * from lab_row order by id")]
        wanted = [version.meaning(version.to_json(row)) for _, row in sorted(model.rows.items())]
        assert got == wanted, values.differences(got, wanted, "rows")[:8]

        fits = version.fits(model.config, "Config")
        shown = self.site.ctl("app", "config", "show", "lab", status=0 if fits else 1)
        if fits:
            got, wanted = (version.meaning(one, "Config") for one in (json.loads(shown.stdout), version.to_json(model.config, "Config")))
            assert got == wanted, values.differences(got, wanted, "configuration")
