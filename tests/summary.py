"""Adds up meson's test logs in a directory: what each test that failed said last (meson shows a hundred lines, of a cluster that is
one log of a dozen), one line per test that failed or was skipped, then "N passed, N failed, N skipped". A file NAME.broken counts as
one failure (a build). Exit status 1 if any failed.

It also prints the time of each suite, the slowest tests, and the tests that skipped a part. With SKIPS=fail, a whole or partial skip is a
failure unless allowed-skips.txt lists it."""
import collections
import json
import os
import pathlib
import re
import sys

PASSED = {"OK", "EXPECTEDFAIL"}
SKIPPED = {"SKIP", "IGNORED"}
BEGIN_LINES, END_LINES = 60, 400
CAUSE_LINES = 8  # repeated in the summary, where a truncated log still has them
SLOWEST_COUNT = 20
# How our scripts, CMocka and unittest report a skipped part.
PARTIAL_SKIP = re.compile(r"^(skipped: |skipping |\[  SKIPPED \] [a-z]|OK \(skipped=)")


def output(test):
    return (test.get("stdout", "") + "\n" + test.get("stderr", "")).strip().splitlines()


def reason(test):
    """The last line that a skipped test wrote."""
    lines = output(test)
    return lines[-1] if lines else ""


def show(name, test):
    """Of a long output the begin, where a scenario says how far it came, and the end."""
    lines = output(test)
    if len(lines) > BEGIN_LINES + END_LINES:
        lines = lines[:BEGIN_LINES] + [f"... {len(lines) - BEGIN_LINES - END_LINES} lines ..."] + lines[-END_LINES:]
    print("\n".join(["", f"=== {name}", *(line[:500] for line in lines)]))


def without_s3(test):
    """Says whether the test had to do without the S3 server that it wants."""
    said = test.get("stdout", "") + test.get("stderr", "")
    return "THERE IS NO S3 SERVER HERE" in said or "no node or npm here" in said or "could not install s3rver" in said


def skips(test):
    """Returns a line for each skip of a test that did not fail."""
    if test["result"] in SKIPPED:
        return [reason(test)]
    return sorted({line for line in output(test) if PARTIAL_SKIP.match(line)}) + ["it ran without an S3 server"] * without_s3(test)


def is_allowed(test, skip):
    lines = pathlib.Path(__file__).with_name("allowed-skips.txt").read_text().splitlines()
    rules = [line.split(maxsplit=1) for line in lines if line.strip() and not line.startswith("#")]
    return os.environ.get("SKIPS") != "fail" or any(test["name"].endswith(f" / {name}") and text in skip for name, text in rules)


def show_times(durations_s):
    suites_s = collections.Counter()
    for name, duration_s in durations_s.items():
        suites_s[name.partition(" / ")[0]] += duration_s
    for title, rows in (("Suites, as the sum of their tests, which overlap", suites_s.most_common()),
                        ("The slowest tests", durations_s.most_common(SLOWEST_COUNT))):
        print(f"\n{title}:", *(f"{duration_s:7.0f} s  {name}" for name, duration_s in rows), sep="\n")


def main():
    directory = pathlib.Path(sys.argv[1])
    counts = {"passed": 0, "failed": 0, "skipped": 0}
    notes, blind, durations_s = [], [], collections.Counter()
    for log in sorted(directory.glob("*.json")):
        for line in log.read_text(errors="replace").splitlines():
            test = json.loads(line)
            result = test["result"]
            name = f"{log.stem}: {test['name']}"
            if without_s3(test):
                blind.append(name)
            durations_s[name] = test.get("duration", 0)
            if result in PASSED | SKIPPED:
                refused = [skip for skip in skips(test) if not is_allowed(test, skip)]
                counts["failed" if refused else "passed" if result in PASSED else "skipped"] += 1
                notes += [f"FAILED   {name}  (not in tests/allowed-skips.txt)  {skip}" if skip in refused else
                          f"{'partial' if result in PASSED else 'skipped'}  {name}  {skip}" for skip in skips(test)]
            else:
                counts["failed"] += 1
                notes.append(f"FAILED   {name}  ({result}, {test.get('duration', 0):.1f} s)")
                notes += [f"           {text[:300]}" for text in output(test)[-CAUSE_LINES:]]
                show(name, test)
    for broken in sorted(directory.glob("*.broken")):
        counts["failed"] += 1
        notes.append(f"FAILED   {broken.stem}  (did not build)")
    if sum(counts.values()) == 0:
        counts["failed"] = 1
        notes.append("FAILED   no test ran")
    show_times(durations_s)
    print("\n".join([""] + notes))
    if blind:
        line = "!" * 100
        print(f"{line}\nS3 WAS NOT TESTED: npm could not install s3rver here. These ran on a directory, or not at all:\n"
              f"{', '.join(blind)}\n{line}")
    print("{passed} passed, {failed} failed, {skipped} skipped".format(**counts), flush=True)
    return 1 if counts["failed"] else 0


if __name__ == "__main__":
    sys.exit(main())
