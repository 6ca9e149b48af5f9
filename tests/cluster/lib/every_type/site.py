"""A node, a gateway, a reader, PostgreSQL and an external service for the application `kinds`, in one language."""
import collections
import json
import shutil

from .. import apps, http, local, maroonctl, mock
from ..postgres import Postgres
from ..process import wait_until
from ..reader import Reader
from ..solo import Solo

SERVICE = "kinds.v1.Kinds"
SOURCES = {"c": "kinds.c", "rust": "src/lib.rs", "ts": "src/index.ts"}
QUICK = {"MAROON_COMPILERS": "tcc"}  # each version runs only a few calls
QUICK_CARGO = {"CARGO_PROFILE_RELEASE_OPT_LEVEL": "z"}  # compiles faster than the default; without optimization, deploying is slow
ALLOW = ("--allow", "stored-values,waiting-calls")


def parse(text):
    """Keeps the sign of -0."""
    return json.loads(text, parse_int=lambda digits: -0.0 if digits == "-0" else int(digits))


class Mirror(mock.Server):
    """Records the requests by method, and answers Reflect and Weigh with the response for its id."""

    def __init__(self):
        self.requests, self.responses = collections.defaultdict(dict), {}
        super().__init__()

    def respond(self, request):
        method, document = request.path.split("/")[-1], parse(request.body)
        self.requests[method][request.headers["Idempotency-Key"]] = document
        request.reply(200, self.responses[document["id"]] if method in ("Reflect", "Weigh") else {})


class Site(Solo):
    def __init__(self, cluster, language, versions):
        self.language, self.postgres, self.mirror = language, Postgres(cluster), Mirror()
        outside = cluster.workdir / "outside.conf"
        outside.write_text(f"[kinds.v1.Mirror]\nurl = {self.mirror.url}\n")
        super().__init__(cluster, local.free_port(), gateway_flags=("--http-import", "on", "--outside-file", outside))
        self.node.environment = {} if language == "ts" else QUICK  # the TypeScript engine is compiled already
        self.restart()
        self.reader = Reader(cluster, self, environment=self.node.environment)
        self.modules = {version.number: self.build(version) for version in versions}
        self.version = None

    def build(self, version):
        folder = self.workdir / "kinds"
        if not folder.exists():
            self.ctl("app", "new", "kinds", "--lang", self.language)
            for test in ("kinds_test.c", "src/tests.rs", "test/kinds.test.ts"):
                (folder / test).unlink(missing_ok=True)
        path = folder / SOURCES[self.language]
        source = (apps.SOURCES / "kinds" / path.name).read_text().replace("version1", f"version{version.number}")
        for old, new in version.names.items():
            prefix = {"c": "kinds_{}", "ts": "{}s"}.get(self.language)
            source = source.replace(prefix.format(old.lower()), prefix.format(new.lower())) if prefix else source.replace(old, new)
        path.write_text(source.replace("/* each field of Config */", self.config_copy(version)))
        (folder / "kinds.proto").write_text(version.proto())
        maroonctl.run("app", "build", folder, environment=QUICK_CARGO)
        return shutil.copy(folder / "kinds.wasm", self.workdir / f"version{version.number}.wasm")

    def config_copy(self, version):
        fields = version.messages["Config"].values()
        if self.language == "rust":
            return "".join(f"{field.name}: from.{field.name}, " for field in fields)
        return "".join(f"COPY({field.name}); " + (f"COPY(has_{field.name}); " if field.default is None else "") for field in fields)

    def services(self):
        return http.request(self.address, "/v1/services").body

    def switch(self, version):
        self.deploy(self.modules[version.number], *ALLOW)
        self.version = version
        wait_until(lambda: f'Version{version.number}"'.encode() in self.services(), 300, "the gateway has the version")

    def remove(self):
        """Also ends the calls that a failed case has left."""
        def is_removed():
            if self.ctl("app", "remove", "kinds", "--yes", check=False).returncode == 0:
                return True
            self.ctl("task", "cancel", "--all", "--yes", check=False)
            self.sink("leftovers")
            return False
        wait_until(is_removed, 120, "the application is removed", 0.5)
        wait_until(lambda: SERVICE.encode() not in self.services(), 300, "the gateway drops the service")
        self.mirror.requests.clear()

    def restart_from_snapshot(self):
        """A node that is stopped writes a snapshot, and so has no journal to replay."""
        self.node.stop()
        self.restart()

    def send(self, method, document, headers=None):
        return self.call(SERVICE, method, document, headers)

    def ask(self, method, document):
        return parse(self.send(method, document).expect(200).body)

    def begin(self, method, document):
        """Returns the id of a durable call."""
        return self.send(method, document, {"Prefer": "respond-async"}).expect(202).headers["maroon-tx-id"]

    def result(self, call):
        """Returns the transaction as GET /v1/tx/ID shows it."""
        def ended():
            transaction = parse(http.request(self.address, f"/v1/tx/{call}", headers={"Prefer": "wait=5"}, timeout=120).body)
            assert transaction["state"] != "paused", self.ctl("task", "show", call).stdout
            return transaction["state"] == "executed" and transaction
        return wait_until(ended, 300, f"call {call} ends", alive=[self.node])

    def sql(self, statement):
        self.reader.wait_current()
        answer = self.reader.request("/v1/sql?format=jsonl", "POST", statement.encode()).expect(200)
        return [parse(line) for line in answer.body.splitlines()]

    def load(self, table, data, *flags):
        """Runs `maroonctl import`, and returns its output."""
        return maroonctl.run("import", f"kinds.{self.version.name(table)}", "--gateway", self.address, "--bytes", "base64", *flags,
                             input=data, text=False).stdout.decode()

    def query_postgres(self, query):
        """psql does not print U+10FFFF, so the rows travel in hexadecimal."""
        return parse(bytes.fromhex(self.postgres.run(f"select encode(convert_to(json_agg(q)::text, 'UTF8'), 'hex') from ({query}) q")))

    def sink(self, schema):
        self.reader.wait_current()
        self.postgres.once([self.reader.address], "--schema", schema, "--tables", "kinds", "--keep-expired", "kinds",
                           "--identity-file", self.reader.identities.path("reader"))
