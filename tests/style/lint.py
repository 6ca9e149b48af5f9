"""Runs flake8, mypy (outside tests), ShellCheck and clang-tidy on all files that exempt.txt does not list.
usage: lint.py SOURCE BUILD [--analyze-all] [FILE...]
BUILD must be configured, but need not be built. clang-tidy's path analyzer is slow, so without --analyze-all it reads only the
files that changed since ANALYZED. The exit status is 1 if there are complaints, and 77 if a linter is missing."""
import pathlib
import re
import shutil
import subprocess
import sys

import llvm
import repository
import tidy

ANALYZED = "8dfc5399"  # advance this to a commit that has passed; `make soak` analyzes everything
RECENT_COMMITS = 10  # analyzed instead by a clone that lacks ANALYZED
MYPY = ("--strict", "--cache-dir=/dev/null", "--ignore-missing-imports",
        "--follow-imports=skip", "--allow-subclassing-any")  # exempt files have no types


def files_to_analyze(source):
    names = repository.changed_files(source, ANALYZED)
    if names is None:
        base = repository.git(source, "rev-list", "--first-parent", f"--max-count={RECENT_COMMITS + 1}", "HEAD")[-1]
        print(f"this clone lacks commit {ANALYZED}, so the path analyzer reads only the files changed since {base[:8]}", flush=True)
        names = repository.changed_files(source, base)
    return names


def is_shell_script(path):
    with open(path, "rb") as file:
        return path.suffix == ".sh" or re.match(rb"#!.*\b(ba)?sh\b", file.readline(80))


def run(source, *command):
    done = subprocess.run(command, capture_output=True, text=True, cwd=source)
    return [done.stdout.strip() + done.stderr.strip()] if done.returncode != 0 else []


def main():
    source, build, *names = [word for word in sys.argv[1:] if word != "--analyze-all"]
    source, build = pathlib.Path(source).resolve(), pathlib.Path(build).resolve()
    new = repository.new_files(source)
    if new is None:
        print("skipped: this is not a git clone")
        return 77
    names = repository.newest_first(source, names or new)
    analyzed = names if "--analyze-all" in sys.argv else files_to_analyze(source)
    python = [name for name in names if name.endswith(".py")]
    work = [("flake8", python, lambda files: run(source, "flake8", *files)),
            ("mypy", [name for name in python if not name.startswith("tests/")], lambda files: run(source, "mypy", *MYPY, *files)),
            ("shellcheck", [name for name in names if is_shell_script(source / name)],
             lambda files: run(source, "shellcheck", "--format=gcc", "--external-sources", "--source-path=SCRIPTDIR", *files)),
            (tidy.PROGRAM or f"clang-tidy-{llvm.VERSION}", [name for name in names if name.endswith((".c", ".h"))],
             lambda files: tidy.complaints(source, build, files, analyzed))]
    complaints, missing = set(), []
    for tool, files, check in work:
        if files and not shutil.which(tool):
            missing.append(tool)
        elif files:
            for complaint in check(files):
                if complaint not in complaints:  # each file that includes a header repeats its complaints
                    complaints.add(complaint)
                    print(complaint, flush=True)
    print(f"{len(names)} files, {len(complaints)} complaints")
    if missing:
        print(f"skipped: not installed: {', '.join(missing)}")
    return 1 if complaints else 77 if missing else 0


if __name__ == "__main__":
    sys.exit(main())
