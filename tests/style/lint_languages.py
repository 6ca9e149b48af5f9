"""Linters for TypeScript and Rust: lint_languages.py SOURCE BUILD

ESLint and rustfmt read the repository's files, and tsc --strict the console and the builder of TypeScript applications. The code that
maroon generates, which includes the SDK, is checked in the shop example: by tsc --strict and ESLint, and by clippy and rustfmt. clippy
also reads the crate maroon-client, and the ledger's client with its generated code. A check that passed is repeated only when its files or
its tool have changed. BUILD must be configured, but need not be built.
The exit status is 1 if there are complaints, and 77 if a toolchain is missing."""
import hashlib
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
from fnmatch import fnmatch

import repository

SOURCE, BUILD = (pathlib.Path(path).resolve() for path in sys.argv[1:3])
NPM = SOURCE / "tests/style/npm"
CONSOLE = "cmd/reader/console/web"
RUST_CLIENTS = ("sdk/rust-client", "examples/rust/ledger/client")
ENVIRONMENT = {**os.environ, "MAROONCTL": str(BUILD / "maroonctl"), "CARGO_INCREMENTAL": "0", "CARGO_TERM_COLOR": "never"}
CHECK_JS = ("--strict", "--noEmit", "--allowJs", "--checkJs", "--skipLibCheck", "--module", "nodenext", "--target", "es2025",
            "--lib", "es2025,esnext.disposable,dom", "--types", "node")


def run(directory, *command):
    """Returns the command's complaints."""
    done = subprocess.run(command, cwd=directory, env=ENVIRONMENT, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    return [f"{' '.join(map(str, command[:3]))}:\n{done.stdout}"] if done.returncode != 0 else []


def copy_sources(work, *patterns):
    """Copies the repository's files that match, and returns their relative paths."""
    names = [name for name in repository.new_files(SOURCE) if any(fnmatch(name, glob) for glob in patterns)]
    for name in names:
        (work / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(SOURCE / name, work / name)
    return names


def generate_shop(work, language):
    ctl = BUILD / "maroonctl"
    return run(work, ctl, "app", "example", "shop", "--lang", language) or run(work, ctl, "app", "generate", "shop")


def cached(work, tool, check):
    """Runs check(), unless it has passed for this tool and the files in `work`."""
    digest = hashlib.sha256(tool + pathlib.Path(__file__).read_bytes())
    for path in sorted(path for path in work.rglob("*") if path.is_file()):
        digest.update(f"{path.relative_to(work)}\0".encode() + hashlib.sha256(path.read_bytes()).digest())
    passed = repository.passed_checks() / digest.hexdigest()
    complaints = [] if passed.exists() else check()
    if complaints == []:
        passed.touch()
    return complaints


def typescript(work):
    """Returns the complaints, or None without the tools."""
    names = copy_sources(work, "*.ts", "*.mjs", f"{CONSOLE}/*.js")
    shutil.copy(SOURCE / CONSOLE / "tsconfig.json", work / CONSOLE)
    shutil.copy(NPM / "eslint.config.mjs", work)

    def check():
        packages = repository.cache_directory() / "lint-npm"
        install = ["sh", SOURCE / "tests/store/install.sh", packages, NPM]
        if subprocess.run(install, env={**os.environ, "STORE_INSTALL_S": "300"}).returncode != 0:
            return None
        (work / "node_modules").symlink_to(packages / "node_modules")
        # The package named typescript is version 6, which typescript-eslint needs.
        compiler = packages / "node_modules/typescript-7"
        (work / "sdk/node_modules").mkdir()
        (work / "sdk/node_modules/typescript").symlink_to(compiler)
        tsc, eslint = compiler / "bin/tsc", packages / "node_modules/.bin/eslint"
        return [*run(work, tsc, *CHECK_JS, *(name for name in names if name.startswith("sdk/") and name.endswith(".mjs"))),
                *run(work, tsc, "--strict", "--checkJs", "--project", CONSOLE),
                *run(work, tsc, "--strict", "--project", "shop"),
                *run(work, tsc, "--strict", "--project", "shop/test"),
                *run(work, eslint, "--max-warnings=0", *names, "shop/gen/*.ts")]
    return generate_shop(work, "ts") or cached(work, (NPM / "package-lock.json").read_bytes(), check)


def rust(work):
    toolchain = subprocess.run(["sh", SOURCE / "deploy/rust.sh", "--find"], stdout=subprocess.PIPE, text=True).stdout.strip()
    if not toolchain or not all(shutil.which(tool, path=toolchain) for tool in ("cargo-clippy", "rustfmt")):
        return None
    ENVIRONMENT["PATH"] = f"{toolchain}:{ENVIRONMENT['PATH']}"
    names = copy_sources(work, "*.rs")
    copy_sources(work, *(f"{crate}/Cargo.toml" for crate in RUST_CLIENTS))
    shutil.copy(SOURCE / "examples/ledger/ledger.proto", work / "examples/rust/ledger")
    shutil.copy(SOURCE / "sdk/rust/rustfmt.toml", work)
    (work / "libmaroon.so").touch()  # clippy does not link
    ENVIRONMENT["LIBMAROON_DIR"] = str(work)
    for name in names:  # rustfmt follows `mod generated;`
        if name.endswith("/lib.rs"):
            (work / name).with_name("generated.rs").write_text("\n")

    def check():
        return [*run(work, "rustfmt", "--check", "--edition", "2021", *names),
                *(complaint for crate in RUST_CLIENTS
                  for complaint in run(work / crate, "cargo", "clippy", "--quiet", "--all-targets", "--", "-D", "warnings")),
                *run(work / "shop", "cargo", "clippy", "--quiet", "--all-targets", "--", "-D", "warnings"),
                *run(work / "shop", "cargo", "clippy", "--quiet", "--target", "wasm32-unknown-unknown", "--", "-D", "warnings")]
    # The generated client is among the files that decide whether the check is repeated.
    complaints = generate_shop(work, "rust") or run(work, BUILD / "maroonctl", "app", "client", "shop", "--lang", "rust", "--out", ".")
    return complaints or cached(work, subprocess.check_output([f"{toolchain}/rustc", "--version"]), check)


def main():
    if repository.new_files(SOURCE) is None:
        print("skipped: this is not a git clone")
        return 77
    repository.ninja(BUILD, "maroonctl", "protoc-gen-maroon")
    statuses = []
    for language in (typescript, rust):
        with tempfile.TemporaryDirectory(prefix="maroon-lint-") as work:
            complaints = language(pathlib.Path(work))
        if complaints is None:
            print(f"skipped: the linters for {language.__name__} are missing; run `make {language.__name__}`")
        else:
            print("\n".join(complaints).replace(f"{work}/", "") or f"{language.__name__}: no complaint")
        statuses.append(77 if complaints is None else 1 if complaints else 0)
    return 1 if 1 in statuses else max(statuses)


if __name__ == "__main__":
    sys.exit(main())
