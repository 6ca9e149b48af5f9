"""The test kits seed tables, deploy versions and repair calls: test_app_versions.py MAROONCTL CLASS...

depot/ has one application and its tests in each language. This script derives the other versions from it."""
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
import typescript  # noqa: E402

CTL = pathlib.Path(sys.argv.pop(1)).resolve()
PACKAGES = typescript.download(CTL.parent) if "TypeScript" in sys.argv else None
SCHEMA = (HERE / "depot/depot.proto").read_text()
SCHEMAS = {"old": re.sub(r' index \{name: "by_shelf".*?\}|  string note = 3;\n', "", SCHEMA),
           "rekeyed": SCHEMA.replace("string sku = 1", "string sku = 9"),
           "queued": SCHEMA.replace("true; }", "true; option (maroon.queue) = {concurrency: 1}; }", 1),
           "moved": SCHEMA.replace("package depot.v1", "package acme.depot.v1")}


class Case(unittest.TestCase):
    def create(self, name, language):
        self.home = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="maroon-versions.")))
        self.project = self.home / name
        if language == "ts":
            (self.home / "node_modules").symlink_to(PACKAGES)
        self.app("new", name, "--lang", language, directory=self.home)

    def prepare(self, language, source, correct, buggy):
        """In the versions `old` and `queued`, the file `source` has `buggy` instead of `correct`."""
        self.create("depot", language)
        shutil.copytree(HERE / "depot" / language, self.project, dirs_exist_ok=True)
        (self.project / "depot.proto").write_text(SCHEMA)
        for name, schema in SCHEMAS.items():
            self.write(f"versions/{name}/depot.proto", schema)
        text = (self.project / source).read_text()
        self.assertIn(correct, text)
        for name in ("old", "queued"):
            self.write(f"versions/{name}/{source}", text.replace(correct, buggy))
        self.write(f"versions/broken/{source}", "this is not a program\n")

    def write(self, path, text):
        (self.project / path).parent.mkdir(parents=True, exist_ok=True)
        (self.project / path).write_text(text)

    def app(self, *words, status=0, directory=None):
        done = subprocess.run([CTL, "app", *words], cwd=directory or self.project, text=True, stdin=subprocess.DEVNULL,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False,
                              env={**os.environ, "CARGO_PROFILE_DEV_DEBUG": "0", "CARGO_PROFILE_RELEASE_OPT_LEVEL": "1"})
        self.assertEqual(done.returncode, status, done.stdout)
        return done.stdout


class C(Case):
    def test_kit(self):
        self.prepare("c", "depot.c", "item.stock -= 1;", "item.stock -= 100 / request->stock;")
        shown = self.app("test", "depot", "good_*", directory=self.home)
        self.assertRegex(shown, r"\n([1-9]) of \1 tests passed")
        self.assertEqual(set(re.findall(r"note: at the end of (\w+), call", shown)),
                         {"good_but_left_paused", "good_lost_watches_pause", "good_scans_pause_after_too_many_moves"})
        shown = self.app("test", ".", "bad_*", status=1)
        self.assertRegex(shown, r"depot_test.c:\d+: depot_ship: call \d+ of depot.v1.Depot/Ship is paused: .*divides by zero, in \w")
        for part in ('mrn_deploy: there is no version "versions/missing"', "the version versions/broken does not build",
                     "nothing was changed: the plan cannot be carried out", "depot_item: cannot store the row: ", "0 of "):
            self.assertIn(part, shown)
        self.assertIn("2 of 2 tests passed", self.app("test", ".", "good_scans*", "--native"))
        self.assertIn("1 of 1 test", self.app("test", ".", "good_lost*", "--native"))
        self.assertIn("run this test without --native", self.app("test", ".", "good_seed*", "--native", status=1))


class TypeScript(Case):
    def test_kit(self):
        self.prepare("ts", "src/index.ts", "item.stock - 1n", "item.stock - BigInt(item.sku)")
        self.app("build")
        shutil.copy(self.project / "depot.wasm", self.project / "versions/released.wasm")
        self.assertRegex(self.app("test"), r"pass [1-9]")

    def test_copies_of_rows(self):
        self.create("wallets", "ts")
        shutil.copytree(HERE / "wallets", self.project, dirs_exist_ok=True)
        self.write("versions/old/wallets.proto", (self.project / "wallets.proto").read_text().replace("uint32 tier = 3;", ""))
        self.write("versions/lax/wallets.proto", (self.project / "wallets.proto").read_text().replace("option (maroon.strict) = true;", ""))
        self.assertRegex(self.app("test"), r"pass [1-9]")

    def test_released_sources(self):
        self.create("claims", "ts")
        released = HERE.parents[1] / "released/ec82abc2"
        shutil.copytree(released / "claims", self.project, dirs_exist_ok=True)
        shutil.copy(released / "claims.wasm", self.project / "released.wasm")
        shutil.copy(HERE / "depot/claims.test.ts", self.project / "test")
        buggy = (self.project / "src/index.ts").read_text().replace('kept.get("text")', 'kept.get("txet")')
        self.write("versions/typo/src/index.ts", buggy)
        self.assertIn("pass 2", self.app("test"))


class Rust(Case):
    def test_kit(self):
        self.prepare("rust", "src/lib.rs", "item.stock -= 1;", "item.stock -= 1 / request.stock;")
        self.assertRegex(self.app("test"), r"test result: ok\. [1-9]")


if __name__ == "__main__":
    if "Rust" in sys.argv and subprocess.run(["sh", typescript.ROOT / "deploy/rust.sh", "--find"], check=False).returncode != 0:
        print("skipped: there is no Rust toolchain; `make rust` installs one")
        sys.exit(typescript.SKIPPED)
    unittest.main()
