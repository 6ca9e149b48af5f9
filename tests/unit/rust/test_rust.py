"""Applications in Rust: the SDK (kinds/), the examples, the project template and the generator.

    test_rust.py MAROONCTL [CLASS...]

To try another version of Rust, put it first on $PATH."""
import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[3]
CTL = pathlib.Path(sys.argv[1]).resolve()
TOOLCHAIN = subprocess.run(["sh", ROOT / "deploy/rust.sh", "--find"], stdout=subprocess.PIPE, text=True, check=False).stdout.strip()
HEAD = 'syntax = "proto3";\npackage demo.v1;\nimport "maroon/options.proto";\n'


class Case(unittest.TestCase):
    def setUp(self):
        self.home = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="maroon-rust-")))
        # Debug information, incremental state and full optimization would only cost time here.
        self.environment = {**os.environ, "PATH": f"{CTL.parent}:{os.environ['PATH']}", "XDG_CACHE_HOME": str(self.home / "cache"),
                            "CARGO_PROFILE_DEV_DEBUG": "0", "CARGO_INCREMENTAL": "0", "CARGO_TERM_COLOR": "never", "RUST_BACKTRACE": "0",
                            "CARGO_PROFILE_RELEASE_OPT_LEVEL": "1"}

    def execute(self, command, directory=".", succeeds=True, text_input="", **variables):
        done = subprocess.run(command, cwd=self.home / directory, env={**self.environment, **variables}, input=text_input, text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
        self.assertEqual(done.returncode == 0, succeeds, f"{command}:\n{done.stdout}")
        return done.stdout

    def app(self, *words, **options):
        return self.execute([CTL, "app", *words], **options)

    def cargo(self, project, *words, **options):
        return self.execute(["cargo", *words], project, PATH=f"{TOOLCHAIN}:{self.environment['PATH']}", **options)

    def check_and_test(self, project):
        if project != "shop":  # tests/style/lint_languages.py runs clippy on the shop, and rustfmt on all projects
            self.cargo(project, "clippy", "--tests", "--", "-D", "warnings")
        self.assertRegex(self.app("test", project), r"test result: ok\. [1-9]\d* passed")

    def edit(self, path, old, new):
        text = (self.home / path).read_text()
        self.assertIn(old, text)
        (self.home / path).write_text(text.replace(old, new))


class Sdk(Case):
    def test_every_kind_of_field_and_call(self):
        shutil.copytree(ROOT / "tests/unit/rust/kinds", self.home / "kinds", ignore=shutil.ignore_patterns("target", "generated"))
        self.check_and_test("kinds")

        generated = (self.home / "kinds/src/generated/schema.rs").read_text()
        for comment in ("/// A color.\n///\n", "/// Like wine.\n    DarkRed,", "/// Any length.\n    pub text: String,",
                        "/// One of three.\n    pub choice:", "/// Returns its request.\n    fn echo(",
                        "/// Only the rows with this `shop` and `day`, ordered by `id`.\n    pub fn by_key(",
                        "/// The rows of the whole table, ordered by `shop`, `day` and `id`. The scan starts at this `shop`.\n"):
            self.assertIn(comment, generated)

        # A test in Rust cannot send a negative Duration.
        command = {"op": "call", "method": "kinds.v1.Values/Double", "request": "ff" * 8 + "00" * 8}
        replies = self.app("sandbox", "kinds/target/kinds.wasm", text_input=json.dumps(command, separators=",:") + "\n")
        self.assertIn("a Duration is negative", replies)

    def test_checkpoints(self):
        self.app("new", "checkpoints", "--lang", "rust")
        shutil.copytree(ROOT / "tests/unit/rust/checkpoints", self.home / "checkpoints", dirs_exist_ok=True)
        shutil.copy(ROOT / "tests/unit/typescript/checkpoints/checkpoints.proto", self.home / "checkpoints")
        self.check_and_test("checkpoints")

    def test_cleanup(self):
        self.app("new", "cleanup", "--lang", "rust")
        shutil.copytree(ROOT / "tests/unit/rust/cleanup", self.home / "cleanup", dirs_exist_ok=True)
        shutil.copy(ROOT / "tests/unit/typescript/cleanup/cleanup.proto", self.home / "cleanup")
        self.check_and_test("cleanup")
        self.edit("cleanup/cleanup.proto", "option (maroon.strict) = true;", "")
        self.assertIn("1 passed", self.app("test", "cleanup", "a_converted_error_fails_*"))


class Examples(Case):
    def test_examples(self):
        for name in ("shop", "orderbook", "ledger"):
            with self.subTest(name):
                self.app("example", name, "--lang", "rust")
                self.assertEqual((self.home / name / f"{name}.proto").read_text(), (ROOT / "examples" / name / f"{name}.proto").read_text())
                self.check_and_test(name)


class Project(Case):
    def setUp(self):
        super().setUp()
        self.app("new", "demo", "--lang", "rust")

    def test_plain_cargo(self):
        project = "with space"
        (self.home / "demo").rename(self.home / project)
        del self.environment["CARGO_INCREMENTAL"]
        self.assertIn("2 passed", self.cargo(project, "test"))
        self.assertTrue(list((self.home / project).glob("target/maroon-dev/wasm32-*/release/incremental/demo-*")))
        self.cargo(project, "clippy", "--all-targets", "--", "-D", "warnings")
        self.assertIn("1 passed", self.app("test", project, "numbers_*"))
        self.assertIn("no test matches `nothing*`", self.app("test", project, "nothing*", succeeds=False))
        self.assertFalse((self.home / project / "demo.wasm").exists())
        self.check_failed_module_build(project)

        self.edit(f"{project}/src/tests.rs", "number(4)", "number(5)")
        self.assertIn("src/tests.rs:12", self.app("test", project, succeeds=False))
        self.edit(f"{project}/demo.proto", "  rpc Add", "  rpc Reset(Number) returns (Number);\n  rpc Add")
        self.assertIn("missing: `reset`", self.cargo(project, "clippy", succeeds=False))

    def check_failed_module_build(self, project):
        broken = '#[cfg(target_arch = "wasm32")]\ncompile_error!("only in the module");\nmod generated;'
        self.edit(f"{project}/src/lib.rs", "mod generated;", broken)
        output = self.cargo(project, "test", succeeds=False)
        self.assertIn("error: only in the module", output)
        self.assertIn("see the errors of ", output)
        self.assertNotIn("PoisonError", output)
        self.assertNotIn("rustup target add", output)

        other = self.home / "other"  # a toolchain without the target
        other.mkdir()
        for program in ("cargo", "rustc"):
            (other / program).write_text("#!/bin/sh\nexit 1\n")
            (other / program).chmod(0o755)
        output = self.app("test", project, succeeds=False, PATH=f"{other}:{TOOLCHAIN}:{self.environment['PATH']}")
        self.assertRegex(output, rf"used rustc 1\..* in {TOOLCHAIN}, .* of {other}/cargo .* `rustup target add wasm32-unknown-unknown`")
        self.edit(f"{project}/src/lib.rs", broken, "mod generated;")

    def test_work_limit(self):
        self.edit("demo/demo.proto", "returns (Number);", "returns (Number) { option (maroon.work) = 120000000; }")
        self.edit("demo/src/lib.rs", "        let mut number", "        burn(request.value);\n        let mut number")
        with open(self.home / "demo/src/lib.rs", "a") as source:
            source.write("#[inline(never)]\nfn burn(passes: u64) { for i in 0..passes { unsafe { std::ptr::read_volatile(&i) }; } }\n")
        with open(self.home / "demo/src/tests.rs", "a") as tests:
            tests.write("""#[test]
                fn grows_until_it_fails() {
                    let mut app = Sandbox::new();
                    let mut sizes = (0..30).map(|step| (4e6 * 1.15f64.powi(step)) as u64);
                    let error = format!("{:?}", sizes.find_map(|size| app.call(demo::ADD, &number(size)).err()));
                    assert!(error.contains("is 120000000 units") && error.contains("(stopped in demo::burn)"), "{error}");
                }""")
        self.assertRegex(self.app("test", "demo", "grows_*"), r"warning demo.v1.Demo/Add .* of its work limit of 120000000 units")

    def test_a_keyword_is_no_name(self):
        self.assertIn("already uses `match`", self.app("new", "match", "--lang", "rust", succeeds=False))


class Generator(Case):
    def generate(self, schema, **options):
        (self.home / "Cargo.toml").touch()
        (self.home / "demo.proto").write_text(HEAD + schema)
        return self.app("generate", **options)

    def test_all_errors_in_one_run(self):
        output = self.generate("""message Row {
  option (maroon.table) = {key: "id" index {name: "save" fields: ["id"]} index {name: "by id" fields: ["id"]}};
  uint64 id = 1;
  uint64 _change = 2;
  uint32 aB = 3;
  oneof a_b { uint32 c = 4; }
}
service Demo {
  rpc GetURL(Row) returns (Row);
  rpc GetUrl(Row) returns (Row);
  rpc Watch(Row) returns (stream Row);
}
""", succeeds=False)
        for line, text in ((4, "two functions named `save` in Rust; rename an index"), (4, 'the index name "by id"'),
                           (7, "would both be `_change` in Rust; rename one"), (4, "would both be `a_b`"),
                           (13, "would both be `get_url`"), (14, "stream")):
            self.assertRegex(output, rf"demo\.proto:{line}:\d+: .*{text}")
        self.assertFalse((self.home / "src/generated/mod.rs").exists())

    def test_many_methods_are_dispatched_in_groups(self):
        methods = "".join(f"  rpc M{number}(Row) returns (Row);\n" for number in range(600))
        self.generate(f"message Row {{}}\nservice Demo {{\n{methods}}}\n")
        generated = (self.home / "src/generated/schema.rs").read_text()
        self.assertIn("_ => call_group_2(method, request, response)", generated)
        self.assertIn("599 => internal::serve(request, response, <maroon::App as Demo>::m599)", generated)


if __name__ == "__main__":
    if not TOOLCHAIN:
        print("skipped: there is no Rust toolchain; `make rust` installs one")
        sys.exit(77)
    unittest.main(argv=[sys.argv[0], *sys.argv[2:]])
