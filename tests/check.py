"""make check: lints the files that differ from the upstream branch, and runs the tests of their subjects, or of the given words.
usage: check.py BUILD [WORD...]"""
import os
import pathlib
import subprocess
import sys

import runner
import subjects

ROOT = pathlib.Path(__file__).resolve().parents[1]
sys.path.append(str(ROOT / "tests/style"))

import repository  # noqa: E402


def main():
    build, *words = sys.argv[1:]
    definitions = runner.introspect(pathlib.Path(build), "tests")
    base = repository.git(ROOT, "merge-base", "HEAD", "@{upstream}") or ["HEAD"]
    changed = repository.changed_files(ROOT, base[0]) or []
    names = set().union(*(subjects.matching(definitions, word) for word in words)) if words else subjects.of_files(definitions, changed)
    if words and not names:
        sys.exit(f"no test matches {' '.join(words)}; `meson test -C {build} --list` names them")
    print(f"changed files: {len(changed)}; selected tests: {len(names)}", flush=True)

    files = sorted(set(changed) & set(repository.new_files(ROOT) or []))
    if files and subprocess.call([sys.executable, "-B", ROOT / "tests/style/lint.py", ROOT, os.path.abspath(build), *files]) == 1:
        return 1
    return runner.main([build, *sorted(names | {"quick"})])


if __name__ == "__main__":
    sys.exit(main())
