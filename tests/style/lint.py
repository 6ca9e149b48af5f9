"""Linters over the files that came after RELEASED: clang-tidy for C (.clang-tidy), flake8 for Python (.flake8), mypy for Python outside
tests. exempt.txt lists the older files. A C file without complaints is looked at again only when
something that clang-tidy read has changed: for each there is a digest of it in the user's cache (MAROON_CACHE), for all clones.
The path analyzer takes most of the time, so it reads only the files that changed since ANALYZED, or all with --analyze-all.
lint.py SOURCE BUILD [--analyze-all] [FILE...]; FILE: these and no others. An empty BUILD leaves out C.
Exit status 1 when there are complaints, 77 when nothing could be looked at."""
import concurrent.futures
import contextlib
import functools
import hashlib
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import time

import llvm

TIDY = llvm.find("clang-tidy")
RELEASED = "0744753"
ANALYZED = "ec82abc2"  # advance this to a commit at which --analyze-all passes
MYPY = ("--strict", "--cache-dir=/dev/null", "--ignore-missing-imports", "--follow-imports=skip",  # older files have no types:
        "--allow-subclassing-any")  # what they hold is of any
# The analyzer follows a function's paths until it has seen so many states; three times as many (its default, and that of `make tidy`)
# take three times as long.
QUICKLY = [f"--extra-arg={word}" for word in ("-Xclang", "-analyzer-config", "-Xclang", "max-nodes=75000")]
WITHOUT_ANALYZER = ["--checks=-clang-analyzer-*", "--extra-arg=-Wno-error"]  # the analyzer turns -Werror off too
FORGET_S = 30 * 86400  # a digest that nobody has asked for
GCC_ONLY = re.compile(r" -(mmem(set|cpy)-strategy=\S*|Wno-maybe-uninitialized)")


def git(source, *words):
    """The lines that git prints, or None if it fails."""
    done = subprocess.run(["git", "-c", "safe.directory=*", "-C", source, *words], capture_output=True, text=True)
    return done.stdout.splitlines() if done.returncode == 0 else None


def new_files(source):
    """The files to lint, committed or not, or None outside a clone."""
    names = git(source, "ls-files", "--cached", "--others", "--exclude-standard")
    exempt = set((pathlib.Path(source) / "tests/style/exempt.txt").read_text().splitlines())
    return names and sorted(name for name in set(names) - exempt if not name.startswith("tests/released/"))


def changed_files(source, commit):
    """The files that differ from a commit, or None if the clone lacks it."""
    names = git(source, "diff", "--name-only", "--diff-filter=d", commit)
    return None if names is None else names + git(source, "ls-files", "--others", "--exclude-standard")


def cache_directory():
    return pathlib.Path(os.environ.get("MAROON_CACHE") or os.environ.get("XDG_CACHE_HOME", os.path.expanduser("~/.cache")) + "/maroon")


class Remembered:
    """Which C files had no complaints, by a digest of all that makes the answer: tool, settings, command, and the file with what it
    includes, as the compiler listed it."""

    def __init__(self, source, build):
        self.build = pathlib.Path(build)
        self.directory = cache_directory() / "lint"
        self.directory.mkdir(parents=True, exist_ok=True)
        for place in self.directory.iterdir():
            with contextlib.suppress(FileNotFoundError):  # another clone's linter forgets as well
                if place.stat().st_mtime < time.time() - FORGET_S:
                    place.unlink()
        version = subprocess.run([TIDY, "--version"], capture_output=True, check=True).stdout
        self.tool = version + (pathlib.Path(source) / ".clang-tidy").read_bytes()
        listed = subprocess.run(["ninja", "-C", build, "-t", "deps"], capture_output=True, text=True).stdout
        self.includes = {}
        for block in listed.split("\n\n"):
            first, *paths = block.splitlines() or [""]
            if first.endswith("(VALID)"):
                self.includes[first.partition(": #deps")[0]] = [path.strip() for path in paths]

    @functools.cache
    def read(self, path):
        """When a file changed, and a digest of it."""
        with open(path, "rb") as file:
            return os.fstat(file.fileno()).st_mtime_ns, hashlib.sha256(file.read()).digest()

    def digest(self, entry):
        """None when it can't be said, as for a file that changed after it was built: it may include others now."""
        try:
            built = (self.build / entry["output"]).stat().st_mtime_ns
            digest = hashlib.sha256(self.tool + repr(entry["options"]).encode() + entry["command"].encode())
            for name in self.includes[entry["output"]]:
                changed, content = self.read(os.path.join(self.build, name))
                if changed > built:
                    return None
                digest.update(name.encode() + b"\0" + content)
        except (KeyError, OSError):
            return None
        return digest.hexdigest()

    def knows(self, entry):
        digest = self.digest(entry)
        if digest is None or not (self.directory / digest).exists():
            return False
        (self.directory / digest).touch()
        return True

    def add(self, entry):
        digest = self.digest(entry)
        if digest:
            (self.directory / digest).touch()


def tidy(source, build, names, analyzed):
    """Complaints of clang-tidy about C files that are built here, one process a core; the largest first."""
    commands = json.loads((pathlib.Path(build) / "compile_commands.json").read_text())
    built = {os.path.realpath(os.path.join(entry["directory"], entry["file"])): entry for entry in commands}
    paths = [path for path in (os.path.realpath(os.path.join(source, name)) for name in names) if path in built]
    for path in paths:
        analyzes = analyzed is None or os.path.relpath(path, os.path.realpath(source)) in analyzed
        built[path]["options"] = QUICKLY if analyzes else WITHOUT_ANALYZER
    remembered = Remembered(source, build)
    paths = sorted((path for path in paths if not remembered.knows(built[path])), key=os.path.getsize, reverse=True)
    print(f"clang-tidy looks at {len(paths)} files", flush=True)
    with tempfile.TemporaryDirectory() as directory:
        (pathlib.Path(directory) / "compile_commands.json").write_text(json.dumps(
            [{"directory": built[path]["directory"], "file": path, "command": GCC_ONLY.sub("", built[path]["command"])} for path in paths]))

        def look(path):
            done = subprocess.run([TIDY, "-p", directory, "--quiet", "--warnings-as-errors=*", *built[path]["options"], path],
                                  capture_output=True, text=True)
            if done.returncode == 0:
                remembered.add(built[path])
                return ""
            said = re.findall(r"^\S+: error: .*", done.stdout, re.M)  # without the notes on how it comes to be
            return "\n".join(said or [done.stdout + done.stderr])
        with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
            return [text for text in pool.map(look, paths) if text]


def run(source, *command):
    done = subprocess.run(command, capture_output=True, text=True, cwd=source)
    return [done.stdout.strip() + done.stderr.strip()] if done.returncode != 0 else []


def main():
    source, build, *names = [word for word in sys.argv[1:] if word != "--analyze-all"]
    analyzed = None if "--analyze-all" in sys.argv else changed_files(source, ANALYZED)
    names = names or new_files(source)
    if names is None:
        print("skipped: this is not a git clone")
        return 77
    names = [name for name in names if (pathlib.Path(source) / name).is_file()]
    python = [name for name in names if name.endswith(".py")]
    typed = [name for name in python if not name.startswith("tests/")]
    work = [(TIDY or f"clang-tidy-{llvm.VERSION}", [name for name in names if name.endswith(".c") and build],
             lambda files: tidy(source, build, files, analyzed)),
            ("flake8", python, lambda files: run(source, "flake8", *files)),
            ("mypy", typed, lambda files: run(source, "mypy", *MYPY, *files))]
    complaints, missing = [], []
    for tool, files, look in work:
        if files and not shutil.which(tool):
            missing.append(tool)
        elif files:
            complaints += look(files)
    print("\n".join(complaints))
    print(f"{len(names)} files are new since {RELEASED}; " + (f"{len(complaints)} complaints" if complaints else "no complaint"))
    if missing:
        print(f"skipped: not installed: {', '.join(missing)}")
    return 1 if complaints else 77 if missing else 0


if __name__ == "__main__":
    sys.exit(main())
