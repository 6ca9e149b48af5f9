"""With a current Rust, new projects have edition 2024, and generated code has no warnings in that edition or in 2021.

    test_editions.py MAROONCTL [TEST...]"""
import pathlib
import shutil
import subprocess
import sys
import unittest

from test_rust import ROOT, Case

INSTALL = ("sh", ROOT / "deploy/toolchain.sh")
CURRENT = pathlib.Path(subprocess.check_output([*INSTALL, "--bin"], text=True).strip()).with_name("rust-bin")
KINDS = ROOT / "tests/unit/rust/kinds"
CLIENT = """[package]
name = "client"
version = "0.1.0"
edition = "{edition}"

[dependencies]
maroon-client = {{ path = "{root}/sdk/rust-client" }}
"""


class Editions(Case):
    def setUp(self) -> None:
        super().setUp()
        self.environment["PATH"] = f"{CURRENT}:{self.environment['PATH']}"

    def lint(self, project: str, *options: str, **variables: str) -> None:
        self.execute(["cargo", "clippy", "--quiet", *options, "--", "-D", "warnings"], project, **variables)

    def lint_application(self, project: str) -> None:
        self.lint(project, "--tests")
        self.lint(project, "--target", "wasm32-unknown-unknown")

    def test_new_project(self) -> None:
        self.app("new", "demo", "--lang", "rust")
        self.assertIn('edition = "2024"\nrust-version = "1.85"\n', (self.home / "demo/Cargo.toml").read_text())
        self.lint_application("demo")
        self.execute(["cargo", "fmt", "--check"], "demo")
        self.assertIn("2 passed", self.app("test", "demo"))

    def test_examples(self) -> None:
        for name in ("shop", "orderbook", "ledger"):
            with self.subTest(name):
                self.app("example", name, "--lang", "rust")
                self.assertIn('edition = "2024"', (self.home / name / "Cargo.toml").read_text())
                self.lint(name, "--tests")

    def test_every_kind_of_field_and_call(self) -> None:
        shutil.copytree(KINDS, self.home / "kinds", ignore=shutil.ignore_patterns("target", "generated"))
        self.lint_application("kinds")
        self.edit("kinds/Cargo.toml", 'edition = "2021"\nrust-version = "1.63"', 'edition = "2024"')
        self.lint_application("kinds")
        # The new edition also changes when temporaries are dropped.
        self.assertRegex(self.app("test", "kinds"), r"test result: ok\. [1-9]\d* passed")

    def test_client(self) -> None:
        (self.home / "src").mkdir()
        (self.home / "src/lib.rs").write_text("pub mod kinds_client;\n")
        (self.home / "libmaroon.so").touch()  # clippy does not link
        self.app("client", KINDS, "--lang", "rust", "--out", "src")
        for edition in ("2021", "2024"):
            (self.home / "Cargo.toml").write_text(CLIENT.format(edition=edition, root=ROOT))
            self.lint(".", LIBMAROON_DIR=str(self.home))


if __name__ == "__main__":
    if subprocess.run([*INSTALL, "rust"], check=False).returncode != 0:
        print("skipped: micromamba cannot install a current Rust")
        sys.exit(77)
    unittest.main(argv=[sys.argv[0], *sys.argv[2:]])
