"""The TypeScript SDK, generator and builder, through maroonctl: test_typescript.py MAROONCTL [CLASS...]
SOAK=1 runs the tests of kinds/ at their full sizes."""
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import unittest

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parents[1] / "cluster/lib"))
sys.path.append(str(HERE.parents[1] / "durable"))
import typescript  # noqa: E402
from runtime import Runtime, decode  # noqa: E402

CTL = pathlib.Path(sys.argv.pop(1)).resolve()
WORK = tempfile.TemporaryDirectory(prefix="maroon-typescript.")
SCHEMA = 'syntax = "proto3";\npackage app.v1;\nimport "maroon/options.proto";\n'


def run(directory, *command):
    return subprocess.run(command, cwd=directory, env={**os.environ, "MAROONCTL": str(CTL)}, text=True, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT)


def sections(module):
    """Returns the contents of a WebAssembly file's sections by their ids."""
    data, at, found = module.read_bytes(), 8, {}
    while at < len(data):
        section, length, shift = data[at], 0, 0
        while True:
            at += 1
            length |= (data[at] & 127) << shift
            shift += 7
            if data[at] < 128:
                break
        found[section] = data[at + 1:at + 1 + length]
        at += 1 + length
    return found


class Case(unittest.TestCase):
    def check(self, directory, *command, status=0):
        done = run(directory, *command)
        self.assertEqual(done.returncode, status, done.stdout)
        return done.stdout

    def create(self, name, command="new"):
        parent = pathlib.Path(tempfile.mkdtemp(dir=WORK.name))
        self.check(parent, CTL, "app", command, name, "--lang", "ts")
        return parent / name

    def project(self, schema, source):
        project = self.create("app")
        head = SCHEMA if "(maroon." in schema else SCHEMA.replace('import "maroon/options.proto";', "")  # protoc warns if it is unused
        (project / "app.proto").write_text(head + schema)
        (project / "src/index.ts").write_text(source)
        return project

    def assert_lines(self, output, *patterns):
        """Each pattern matches one error, and there are no others."""
        errors = re.findall(r"^\S+:\d+:\d+: .*", output, re.M)
        for pattern in patterns:
            self.assertEqual(len([error for error in errors if re.match(pattern, error)]), 1, f"{pattern} in:\n{output}")
        self.assertEqual(len(errors), len(patterns), output)


class Sdk(Case):
    def run_project(self, name, *fixtures):
        project = self.create(name)
        (project / f"test/{name}.test.ts").unlink()
        shutil.copytree(HERE / name, project, dirs_exist_ok=True)
        for fixture in fixtures:
            shutil.copy(fixture, project / "test")
        self.assertRegex(self.check(project, CTL, "app", "test"), r"pass [1-9]")
        return project

    def test_kinds(self):
        types = (self.run_project("kinds") / "gen/types.ts").read_text()
        self.assertIn("/**\n * A row with one of everything.\n * Its comment has two lines.\n */\nexport interface Everything {", types)
        self.assertIn("  /** A comment with *\\/ in it. */\n  DarkRed = 1,", types)
        self.assertIn("  /** Excludes `name`, `inner`. */\n  number?: bigint | undefined;", types)
        self.assertIn("  foreign?: other_v1_Scalars | undefined;", types)

    def test_races(self):
        self.run_project("races")

    def test_checkpoints(self):
        self.run_project("checkpoints")

    def check_outage(self, module):
        """A timeout of 100 s has 40 s left after an outage, also with a timer, and after a write that fails its test."""
        cache = shutil.copytree(pathlib.Path(os.environ.get("APP_SUPPORT_DIR") or CTL.parent) / "typescript", module.parent / "cache")
        driver = Runtime(CTL.parent / "tests/durable/driver", cache, module, module)
        for reminder_ms in (0, 200_000, 3600_000):
            for approved_s, wanted in ((1035, b"approved"), (1045, b"expired")):
                driver.command("create", 0)
                call = driver.submit("cleanup.v1.Jobs", "Run", {1: b"approval", 2: reminder_ms})
                results = []
                for now_s in (10, 30, 50, 70, 1000, 1010, 1020, approved_s):
                    if now_s > 1010:
                        driver.submit("cleanup.v1.Jobs", "Run", {1: b"decide", 2: int(now_s == approved_s)})
                    if now_s == 1045:
                        results += driver.command("epoch", 1041 * 10**6)
                    results += driver.command("epoch", now_s * 10**6)
                self.assertEqual([decode(data)[1] for other, code, data in results if (other, code) == (call, 0)], [wanted])
        driver.close()

    def test_cleanup(self):
        project = self.run_project("cleanup")
        self.check_outage(project / "cleanup.wasm")
        output = self.check(project, "env", "LOSE_WRITES=1", CTL, "app", "test", ".", "cleanup in finally", status=1)
        self.assertRegex(output, r"Error: .*a throw rolled back writes .* clean up with onEnd")

    def test_actions(self):
        self.run_project("acting", HERE.parent / "common/secrets.tsv")

    def test_libraries(self):
        self.run_project("libraries")

    def test_globals(self):
        self.run_project("globals")

    def test_work(self):
        self.run_project("work")


class Project(Case):
    def test_template(self):
        project = self.create("notes")
        self.assertIn("pass 2", self.check(project, "npm", "test"))
        self.assertIn("no test matches", self.check(project, CTL, "app", "test", ".", "numbers", status=1))

        first, checked = (project / "notes.wasm").read_bytes(), (project / "build/tsconfig.json.checked").stat().st_mtime_ns
        self.check(project, "npm", "run", "build")
        self.assertEqual((project / "notes.wasm").read_bytes(), first)
        self.assertEqual((project / "build/tsconfig.json.checked").stat().st_mtime_ns, checked)

        source = project / "src/index.ts"
        source.write_text(source.read_text().replace("+= value", "+= value / 2n"))
        self.assertIn("fail 1", self.check(project, CTL, "app", "test", ".", "numbers g[r]?w*", status=1))

    def test_shop_has_the_code_of_the_engine(self):
        project = self.create("shop", "example")
        self.assertEqual((project / "shop.proto").read_text(), (typescript.ROOT / "examples/shop/shop.proto").read_text())
        self.assertRegex(self.check(project, CTL, "app", "test"), r"pass [1-9]")
        support = pathlib.Path(os.environ.get("APP_SUPPORT_DIR") or CTL.parent)
        shop, engine = sections(project / "shop.wasm"), sections(support / "typescript/engine.wasm")
        custom, data, data_count = 0, 11, 12
        for section in (shop.keys() | engine.keys()) - {custom, data, data_count}:
            self.assertTrue(shop[section] == engine[section], f"section {section} differs")

    def test_engine_needs_no_compiler(self):
        project = self.create("counter")
        self.check(project, CTL, "app", "build")
        nothing = tempfile.mkdtemp(dir=WORK.name)
        done = subprocess.run([CTL, "app", "sandbox", project / "counter.wasm"], env={"PATH": nothing, "XDG_CACHE_HOME": nothing},
                              input='{"op":"call","method":0,"request":""}\n', text=True, capture_output=True)
        self.assertIn('"response":', done.stdout, done)

    def test_template_has_the_tested_packages(self):
        template, tested = (json.loads(path.read_text())["devDependencies"]
                            for path in (typescript.ROOT / "examples/typescript/counter/package.json", HERE / "npm/package.json"))
        self.assertLessEqual(template.items(), tested.items())

    def test_vitest(self):
        project = self.create("notes")
        (project / "test/other.test.ts").write_text("""import { describe, expect, test } from "vitest";
            import { Code, start } from "../gen/testing";
            describe("notes", () => {
              test.each([1, 2])("has no sandbox %s", () => {});
              test("starts empty", { timeout: 0 }, async (t) => {
                const { notes } = await start(t);
                expect(await notes.add({ name: "a", value: 2n })).toEqual({ name: "a", value: 2n });
                await expect(notes.add({ name: "a", value: 2n ** 64n - 1n })).rejects.toMatchObject({ code: Code.OutOfRange });
              });
            });""")
        output = self.check(project, "env", "NO_COLOR=1", CTL, "app", "test")
        self.assertRegex(output, r"(?s)pass 2\n.*Tests +3 passed")
        self.assertRegex(self.check(project, "env", "NO_COLOR=1", CTL, "app", "test", ".", "starts*"), r"1 passed \| 2 skipped")

        vitest = ("node", pathlib.Path(WORK.name, "node_modules/vitest/vitest.mjs"), "run", "other")
        self.check(project, *vitest)
        source = project / "src/index.ts"
        source.write_text(source.read_text().replace("+= value", "+= value / 2n"))
        self.assertIn("src/index.ts has changed since notes.wasm was built", self.check(project, *vitest, status=1))
        self.assertIn("starts empty", self.check(project, CTL, "app", "test", ".", "starts*", status=1))

    def test_data_of_unused_globals_is_left_out(self):
        project = self.create("notes")
        self.check(project, CTL, "app", "build")
        data = 11
        self.assertLess(len(sections(project / "notes.wasm")[data]), 300_000)

    def test_library_with_a_fallback_gets_no_globals(self):
        project = self.project("message M {} service App { rpc Run(M) returns (M); }",
                               'import { make } from "careful";\nexport const run = () => make();')
        (package := project / "node_modules/careful").mkdir(parents=True)
        (package / "index.d.ts").write_text("export function make(): void;")
        for test, is_provided in (('typeof Headers === "function" && ', False), ("", True)):
            (package / "index.js").write_text(f"export const make = () => void ({test}new Headers());")
            self.check(project, CTL, "app", "build")
            self.assertEqual(b"getSetCookie" in (project / "app.wasm").read_bytes(), is_provided)


class Examples(Case):
    def run_example(self, name):
        project = self.create(name, "example")
        package, tested = (json.loads(path.read_text()) for path in (project / "package.json", HERE / "npm/package.json"))
        self.assertLessEqual({**package["devDependencies"], **package.get("dependencies", {})}.items(), tested["devDependencies"].items())
        self.assertRegex(self.check(project, CTL, "app", "test"), r"pass [1-9]")

    def test_billing(self):
        self.run_example("billing")

    def test_approval(self):
        self.run_example("approval")

    def test_fanout(self):
        self.run_example("fanout")

    def test_agent(self):
        self.run_example("agent")

    def test_webhooks(self):
        self.run_example("webhooks")

    def test_router(self):
        self.run_example("router")

    def test_accounts(self):
        self.run_example("accounts")

    def test_conduit(self):
        self.run_example("conduit")

    def test_orders(self):
        self.run_example("orders")


class Errors(Case):
    def test_all_errors_of_the_source_in_one_run(self):
        project = self.project("""message M { uint64 n = 1; }
            message None {}
            service App {
              rpc Add(M) returns (M) { option (maroon.durable) = true; }
              rpc Wrong(M) returns (M);
              rpc Early(M) returns (M);
              rpc Quiet(M) returns (None);
            }""", """import { readFileSync } from "node:fs";
            import type { M } from "../gen";
            export function addd(m: M): M { return m; }
            export function wrong(m: M) { return { n: Number(m.n) }; }
            export async function early(m: M) { return m; }
            export async function quiet() {}
            export const page = fetch(readFileSync("url"));
            export const local = (fetch: () => void) => fetch();
            export const text: string = 1;""")
        self.assert_lines(self.check(project, CTL, "app", "build", status=1),
                          r'src/index.ts:1:\d+: error: "node:fs" is a module of Node.js, .*maroon.external',
                          r"app.proto:7:\d+: error: app.v1.App.Add has no function; export `add` from src/index.ts .*addd",
                          r"src/index.ts:4:1: error: wrong does not fit app.v1.App.Wrong",
                          r"src/index.ts:5:1: error: early does not fit app.v1.App.Early",
                          r"src/index.ts:6:1: error: quiet does not fit app.v1.App.Quiet",
                          r"src/index.ts:7:\d+: error: fetch is not available in an application; .*maroon.external",
                          r"src/index.ts:9:\d+: error TS2322")
        self.assertFalse((project / "app.wasm").exists())

    def test_all_errors_of_actions_in_one_run(self):
        services = """message M { uint64 n = 1; }
            service App { rpc Add(M) returns (M); }
            service Actions { option (maroon.actions) = true;
              rpc Wrong(M) returns (M);
              rpc Missing(M) returns (M);
            }"""
        project = self.project(services, 'export { wrong as add } from "./actions";')
        (project / "src/actions.ts").write_text("""import { actions } from "../gen";
            export const wrong = () => ({ n: process.pid });
            export const stray = actions;""")
        self.assert_lines(self.check(project, CTL, "app", "build", status=1),
                          r"src/index.ts:1:\d+: error: src/actions.ts runs only in the worker",
                          r"src/actions.ts:1:\d+: error: actions cannot use tables",
                          r"src/actions.ts:2:1: error: wrong does not fit app.v1.Actions.Wrong",
                          r"app.proto:8:\d+: error: app.v1.Actions.Missing has no function; export `missing` from src/actions.ts")
        self.assertFalse((project / "dist").exists())

    def test_patch_beside_another_route(self):
        services = """import "google/api/annotations.proto"; option (maroon.strict) = true;
            message M { uint32 id = 1; string note = 2; }
            service App { rpc Edit(M) returns (M) {
              option (google.api.http) = {patch: "/m/{id}" body: "*" additional_bindings {put: "/m/{id}" body: "*"}};
            } }"""
        project = self.project(services, "export const edit = () => ({});")
        self.assertIn("move that route to its own rpc", self.check(project, CTL, "app", "build", status=1))
        (project / "app.proto").write_text(SCHEMA + services.replace("option (maroon.strict) = true;", ""))
        self.assertIn("a patch without a mask can erase", self.check(project, CTL, "app", "build"))
        (project / "app.proto").write_text(SCHEMA + services.replace("string", "optional string"))
        self.assertNotIn("maroon.strict", self.check(project, CTL, "app", "build"))

    def test_unknown_fields(self):
        project = self.project("""
            message Line { string sku = 1; uint32 count = 2; }
            message Order {
              option (maroon.table) = {key: "id" ordered: true};
              string id = 1; uint32 cents = 2; repeated Line lines = 3; map<string, Line> extras = 4; Line gift = 5; bool paid = 6;
            }
            message Charge { string id = 1; uint32 amount = 2; }
            message Key { string id = 1; }
            service Bank { option (maroon.external) = true; rpc Pay(Charge) returns (Key); rpc Release(Key) returns (Key); }
            service Actions { option (maroon.actions) = true; rpc Bill(Charge) returns (Charge); rpc Look(Key) returns (Key); }
            service App {
              rpc Buy(Order) returns (Charge) { option (maroon.durable) = true; }
              rpc Quote(Charge) returns (Charge);
              rpc Fine(Order) returns (Key) { option (maroon.durable) = true; }
            }""", """import { actions, app, bank, type Charge, type Init, type Order, orders } from "../gen";
            export async function buy(order: Order): Promise<Init<Charge>> {
              const id = order.id;
              const [a, b, c, d] = [{ id, external: 1 }, { id, child: 1 }, { id, action: 1 }, { id, compensation: 1 }];
              await Promise.all([bank.pay(a), app.quote(b), actions.bill(c)]);
              bank.pay.onFailure(d);
              await bank.pay(order);
              const changed = { ...order, payed: true };
              orders.save(changed);
              Object.assign(order, { assigned: 1 });
              const [gift, extras] = [{ sku: id, nested: 1 }, new Map([[id, { sku: id, mapped: 1 }]])];
              orders.insert({ id, gift, extras, lines: [1].map((listed) => ({ sku: id, listed })) });
              return Promise.resolve({ id, awaited: 1 });
            }
            export const quote = ({ id }: Charge) => (id ? { id, returned: 1 } : {});
            export async function fine(order: Order) {
              const charge = { id: order.id, amount: order.cents, label: "read below" };
              console.log(charge.label, orders.byKey({}, { after: order }));
              bank.release.onFailure(charge);
              await Promise.all([bank.pay(charge), bank.pay({ id: "" }), bank.pay({ ...order, amount: 1 })]);
              return orders.save({ ...order, ...(await bank.release(order)), paid: true });
            }""")
        (project / "src/actions.ts").write_text("""export const bill = async () => ({ id: "", result: 1 });
            export const look = () => JSON.parse("{}") as { id: string; created: number };""")
        wrong = {"Charge": "external child action compensation cents awaited returned result", "Order": "payed assigned",
                 "Line": "nested mapped listed"}
        for severity, status in (("error", 1), ("warning", 0)):
            self.assert_lines(self.check(project, CTL, "app", "build", status=status),
                              *(rf"src/\w+.ts:\d+:\d+: {severity}: {message} has no field `{name}`"
                                for message, names in wrong.items() for name in names.split()))
            shutil.copy(typescript.ROOT / "tests/released/ec82abc2/claims/tsconfig.json", project)

    def test_fields_are_checked_whatever_typescript_the_project_has(self):
        project = self.project("message M { string text = 1 [(maroon.max_bytes) = 9]; } service App { rpc Run(M) returns (M); }",
                               'const [, first] = ["", ""], reply = { txet: first, text: "" };\nexport const run = () => reply;')
        error = r"src/index.ts:1:\d+: error: M has no field `txet`"
        self.assert_lines(self.check(project, CTL, "app", "build", status=1), error)
        self.assertFalse(list(project.glob("build/typescript-*")))

        (project / "node_modules/typescript").mkdir(parents=True)
        (project / "node_modules/typescript/package.json").write_text('{"version": "6.0.3"}')
        description = (project / "package.json").read_text()
        version = json.loads(description)["devDependencies"]["typescript"]
        (project / ".npmrc").write_text(f"offline=true\ncache={project}/build/empty-cache\n")
        self.assertIn(f"run `npm install --save-dev typescript@{version}`", self.check(project, CTL, "app", "build", status=1))
        (project / ".npmrc").unlink()
        for installs in (True, False):
            output = self.check(project, CTL, "app", "build", status=1)
            self.assert_lines(output, error)
            self.assertEqual("installing TypeScript" in output, installs, output)
        self.assertEqual((project / "package.json").read_text(), description)

    def test_missing_globals(self):
        service = "message M { string text = 1 [(maroon.max_bytes) = 99]; } service App { rpc Run(M) returns (M); }"
        project = self.project(service, '''import { needy } from "needy";
            import { careful } from "careful";
            export const run = () => ({ text: needy() + careful() });''')
        for name, code in {"needy": "new URL(crypto.randomUUID()) + Buffer.from(new Intl.NumberFormat(), new Blob())",
                           "careful": 'typeof process === "undefined" ? globalThis.fetch : process.pid'}.items():
            (package := project / "node_modules" / name).mkdir(parents=True)
            (package / "index.js").write_text(f"export const {name} = () => {code};")
            (package / "index.d.ts").write_text(f"export function {name}(): string;")
        warning = r"node_modules/needy/index.js:1:\d+: warning: needy uses Blob, Buffer, Intl.NumberFormat, "
        source = (project / "src/index.ts").read_text()
        (project / "src/index.ts").write_text(f"{source}\nnew URL(crypto.randomUUID());")
        self.assert_lines(self.check(project, CTL, "app", "build", status=1), warning + "which .* results$",
                          r"src/index.ts:4:\d+: error: TypeError: crypto.randomUUID cannot be used at the top level")
        (project / "src/index.ts").write_text(f"{source}\nnew Intl.DateTimeFormat();\nnew Intl.Collator();")
        self.assert_lines(self.check(project, CTL, "app", "build", status=1), warning,
                          r"src/index.ts:5:\d+: error: Intl.Collator is not available")

    def test_missing_streams(self):
        project = self.project("message M {} service App { rpc Run(M) returns (M); }",
                               'import { pipe } from "needy";\nexport const run = () => pipe();')
        (package := project / "node_modules/needy").mkdir(parents=True)
        (package / "index.js").write_text("export const pipe = () => void new TransformStream();")
        (package / "index.d.ts").write_text("export function pipe(): void;")
        self.assert_lines(self.check(project, CTL, "app", "build"))

        # A project from before the template had that package.
        old = pathlib.Path(shutil.move(project, self.enterContext(tempfile.TemporaryDirectory())))
        for name in ("@types", "esbuild", "typescript"):
            (old / "node_modules" / name).symlink_to(pathlib.Path(WORK.name, "node_modules", name))
        (old / "package.json").write_text("{}")
        self.assert_lines(self.check(old, CTL, "app", "build"),
                          r"node_modules/needy/.*warning: needy uses TransformStream, .*run `npm install --save-dev web-streams-polyfill`")

    def test_errors_of_route_actions(self):
        def build(method, actions):
            (project / "app.proto").write_text(f"""{SCHEMA}import "google/api/annotations.proto";
                message M {{ string n = 1; }} service App {{ rpc Add(M) returns (M) {{ option (maroon.durable) = true; {method} }} }}
                service Actions {{ option (maroon.actions) = true;
                """ + "".join(f"rpc {name}(M) returns (M) {{ {options} }}\n" for name, options in actions.items()) + "}")
            return self.check(project, CTL, "app", "build", status=1)
        project = self.project("", 'import { actions } from "../gen";\nexport const add = () => actions.login({});')
        anyone, route = 'option (maroon.allow) = "anyone";', 'option (google.api.http) = {{post: "{}"}};'.format
        self.assert_lines(build(anyone + route("/a"), {
            "A": route("/b"), "B": anyone, "C": anyone + route("/a"), "D": 'option (maroon.allow) = "a, b";' + route("/d"),
            "E": anyone + route("/healthz")}), r"app.proto:7:.*needs a rule", r"app.proto:8:.*needs a route", r"app.proto:9:.*clashes",
            r"app.proto:10:.*names one role", r"app.proto:11:.*answers this path itself")
        self.assert_lines(build("", {"Login": anyone + route("/a")}), r"app.proto:7:.*they need \(maroon.allow\) too")
        (project / "src/actions.ts").write_text("""import type { M, RouteContext } from "../gen/actions";
            export const login = (m: M, { app }: RouteContext) => app.app.add(m);
            export const mail = (m: M, { app }: RouteContext) => app.app.add(m);""")
        self.assert_lines(build(anyone, {"Login": anyone + route("/a"), "Mail": ""}),
                          r"src/index.ts:2:\d+: error.*'login' does not exist", r"src/actions.ts:3:1: error: mail does not fit")

    def test_top_level(self):
        project = self.project('message Row { option (maroon.table) = {key: "n"}; uint32 n = 1; }'
                               'service App { rpc Add(Row) returns (Row); }',
                               """import { rows } from "../gen";
                               console.log("building", 1n);
                               export const add = () => ({});
                               rows.count();""")
        output = self.check(project, CTL, "app", "build", status=1)
        self.assertIn("building 1n\n", output)
        self.assert_lines(output, r"src/index.ts:4:\d+: error: TypeError: rows.count cannot be used at the top level")

    def test_time_and_random_numbers_at_the_top_level(self):
        schema = "message M { double n = 1; } service App { rpc Add(M) returns (M); }"
        project = self.project(schema, """import { stamp } from "seeded";
            const latest = new Date(), fixed = new Date(0);
            const draws = Array.from({ length: 100_000 }, () => Math.random());
            const started = stamp();
            const today = new Intl.DateTimeFormat().format();
            console.log("building", today);
            export const add = () => ({ n: Date.now() + Math.random() + +latest + +fixed + draws[0]! + started });""")
        (package := project / "node_modules/seeded").mkdir(parents=True)
        (package / "index.js").write_text("let seed = Date.now();\nexport const stamp = () => seed + Date.now();")
        (package / "index.d.ts").write_text("export function stamp(): number;")
        output = self.check(project, CTL, "app", "build")
        self.assertEqual(output.count("building"), 1)
        self.assert_lines(output, r"node_modules/seeded/index.js:1:\d+: warning: the top level reads the time",
                          r"src/index.ts:2:\d+: warning: the top level reads the time, .*; do this inside a method",
                          r"src/index.ts:3:\d+: warning: the top level calls Math.random",
                          r"src/index.ts:4:\d+: warning: the top level reads the time, .* \(in node_modules/seeded/index.js:2:",
                          r"src/index.ts:5:\d+: warning: the top level reads the time")

    def test_all_errors_of_the_schema_in_one_run(self):
        project = self.project("""message A { message B {} B b = 1; A_B other = 2; }
            message A_B {}
            message T { option (maroon.table) = {key: "n" index {name: "a-b" fields: ["n"]}}; uint32 n = 1; }
            message U { option (maroon.table) = {key: "n" index {name: "a_b" fields: "n"} index {name: "aB" fields: "n"}}; uint32 n = 1; }
            service App {
              rpc GetId(A) returns (A);
              rpc GetID(A) returns (A);
              rpc Feed(A) returns (stream A);
            }""", "")
        self.assert_lines(self.check(project, CTL, "app", "build", status=1),
                          r"app.proto:5:.* would both be `A_B` in TypeScript; rename one",
                          r"app.proto:6:.* is not an identifier; use letters",
                          r"app.proto:7:.* two indexes would be `aB`",
                          r"app.proto:10:.* would both be `getId`",
                          r"app.proto:11:.*stream")


if __name__ == "__main__":
    with WORK:
        typescript.prepare(CTL.parent, WORK.name)
        unittest.main()
