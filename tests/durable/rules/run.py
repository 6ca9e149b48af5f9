"""Builds the TypeScript interpreter if the seeds need it, and runs the model test of the six rules. See ../README.md."""
import argparse
import hashlib
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

HERE = pathlib.Path(__file__).resolve().parent
sys.path.append(str(HERE.parents[1] / "cluster"))

from lib import typescript  # noqa: E402
from twin import twin_of  # noqa: E402

SOURCES = ("rules.proto", "src/index.ts", "src/actions.ts")


def build_typescript(build: pathlib.Path, output: pathlib.Path) -> None:
    """Writes ts_1.wasm to ts_3.wasm, unless they were built from the same sources and tools."""
    ctl, stamp = build / "maroonctl", output / "ts.sha256"
    with tempfile.TemporaryDirectory() as directory:
        typescript.prepare(build, directory)
        engine = pathlib.Path(os.environ.get("APP_SUPPORT_DIR") or build).resolve() / "typescript/engine.wasm"
        (output / "typescript").unlink(missing_ok=True)
        (output / "typescript").symlink_to(engine.parent)  # A program looks for the engine's machine code beside itself.
        inputs = [ctl, build / "protoc-gen-maroon", engine, HERE / "twin.py", *(HERE / "app" / name for name in SOURCES)]
        digest = hashlib.sha256(b"".join(path.read_bytes() for path in inputs)).hexdigest()
        if stamp.exists() and stamp.read_text() == digest:
            return

        project = pathlib.Path(directory) / "rules"
        subprocess.run([ctl, "app", "new", "rules", "--lang", "ts"], cwd=directory, check=True, stdout=subprocess.DEVNULL)
        shutil.rmtree(project / "test")
        for version, has_bugs in ((1, "true"), (2, "false"), (3, "false")):
            for name in SOURCES:
                text = (HERE / "app" / name).read_text().replace("external) = true; // actions", "actions) = true;")
                text = twin_of(text) if version == 3 and name == "rules.proto" else text
                (project / name).write_text(text.replace("HAS_BUGS = true", f"HAS_BUGS = {has_bugs}"))
            subprocess.run([ctl, "app", "build"], cwd=project, check=True)
            shutil.copy(next(project.rglob("rules.wasm")), output / f"ts_{version}.wasm")
    stamp.write_text(digest)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, epilog="Other options go to the model: see main.c.")
    parser.add_argument("build", type=pathlib.Path)
    parser.add_argument("--mutant", help="a planted bug of lib/common/mutants.def")
    options, words = parser.parse_known_args()
    build = options.build.resolve()
    output = build / "tests/durable/rules"
    if options.mutant:
        os.environ["PLANTED_BUG"] = options.mutant
        words += ["--only-c", "--restores"] if options.mutant.startswith("saga_restore_") else ["--only-c"]
        words += ["--moves"] if options.mutant.startswith("saga_move_") else []
    if not {"--only-c", "--level"} & set(words):
        build_typescript(build, output)

    os.environ["CMOCKA_TEST_ABORT"] = "1"  # prints a failed assertion
    os.environ["LD_BIND_NOW"] = "1"  # or each seed's process would resolve the symbols again
    program = output / ("model-mutant" if options.mutant else "model")
    os.execv(program, [str(program), *words, str(output), str(HERE / "outside.conf")])


if __name__ == "__main__":
    main()
