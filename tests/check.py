"""make check: lints the files that differ from the upstream branch, and runs the tests whose name or path has one of the words.
usage: check.py BUILD WORD..."""
import json
import os
import pathlib
import re
import subprocess
import sys

import runner

ROOT = pathlib.Path(__file__).resolve().parents[1]
sys.path.append(str(ROOT / "tests/style"))

import repository  # noqa: E402


def select(build, words):
    tests = json.loads(subprocess.check_output(["meson", "introspect", "--tests", build]))
    pattern = re.compile(rf"(?<![a-z])({'|'.join(re.escape(word.strip('/')) for word in words)})(?![a-z])")
    return {test["name"] for test in tests
            if any(pattern.search(text) for text in (test["name"], *(path.partition("/tests/")[2] for path in test["cmd"][:2])))}


def main():
    build, *words = sys.argv[1:]
    names = select(build, words)
    if not names:
        sys.exit(f"no test matches {' '.join(words)}; `meson test -C {build} --list` names them")
    changed = repository.changed_files(ROOT, "@{upstream}") or repository.changed_files(ROOT, "HEAD") or []
    files = sorted(set(changed) & set(repository.new_files(ROOT) or []))
    if files and subprocess.call([sys.executable, "-B", ROOT / "tests/style/lint.py", ROOT, os.path.abspath(build), *files]) == 1:
        return 1
    return runner.main([build, *sorted(names | {"style"})])


if __name__ == "__main__":
    sys.exit(main())
