"""Reports the results of runner.py: the output of failed tests, the time of each suite, the slowest tests, every whole or partial skip,
the tests that did not run, the flaky tests, and last "N passed, N failed, N skipped". With SKIPS=fail, a skip is a failure unless
allowed-skips.txt lists it. The result of a second run has that of the first under the key "first"."""
import collections
import os
import pathlib
import re

BEGIN_LINES, END_LINES = 60, 400
CAUSE_LINES = 8  # repeated in the summary, where a truncated log still has them
SLOWEST_COUNT = 20
# How our scripts, CMocka and unittest report a skipped part.
PARTIAL_SKIP = re.compile(r"^(skipped: |skipping |\[  SKIPPED \] [a-z]|OK \(skipped=)")


def output(test):
    return test["output"].strip().splitlines()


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
    said = test["output"]
    return "THERE IS NO S3 SERVER HERE" in said or "no node or npm here" in said or "could not install s3rver" in said


def skips(test):
    """Returns a line for each skip of a test that did not fail."""
    if test["result"] == "SKIP":
        return [reason(test)]
    return sorted({line for line in output(test) if PARTIAL_SKIP.match(line)}) + ["it ran without an S3 server"] * without_s3(test)


def is_allowed(test, skip):
    lines = pathlib.Path(__file__).with_name("allowed-skips.txt").read_text().splitlines()
    rules = [line.split(maxsplit=1) for line in lines if line.strip() and not line.startswith("#")]
    return os.environ.get("SKIPS") != "fail" or any(test["name"].endswith(f" / {name}") and text in skip for name, text in rules)


def has_failed(test):
    if test["result"] in ("OK", "SKIP"):
        return not all(is_allowed(test, skip) for skip in skips(test))
    return test["result"] not in ("BUILT", "CUT")


def explain(label, test):
    """Prints the output of a failed run, and returns its lines for the summary."""
    name, result = test["name"], test["result"]
    if result in ("OK", "SKIP"):
        return [f"{label:8} {name}  (not in tests/allowed-skips.txt)  {skip}" for skip in skips(test) if not is_allowed(test, skip)]
    show(f"{name} ({label})", test)
    return [f"{label:8} {name}  ({result}, {test['wall_s']:.1f} s)", *(f"           {text[:300]}" for text in output(test)[-CAUSE_LINES:])]


def show_times(results):
    suites = collections.defaultdict(collections.Counter)
    for test in results:
        suites[test["name"].partition(" / ")[0]].update(wall_s=test["wall_s"], cpu_s=test["cpu_s"])
    for title, rows in (("suite (its tests overlap)", suites), ("slowest tests", {test["name"]: test for test in results})):
        print(f"\n wall s   CPU s  {title}")
        for name in sorted(rows, key=lambda name: -rows[name]["wall_s"])[:SLOWEST_COUNT]:
            print(f"{rows[name]['wall_s']:7.0f} {rows[name]['cpu_s']:7.0f}  {name}")


def list_names(title, names):
    return [f"{len(names)} {title}:", *(f"    {name}" for name in names)] if names else []


def report(results, left_out=(), overdue=(), flaky=()):
    """Prints the report, and returns the exit status. The time limit has left out some tests, which may have made them overdue.
    `flaky` has the lines about flaky tests."""
    counts = {"passed": 0, "failed": 0, "skipped": 0}
    notes = []
    for test in results:
        name, result = test["name"], test["result"]
        if "first" in test:
            notes += explain("1st run", test["first"])
        if has_failed(test):
            counts["failed"] += 1
            notes += explain("FAILED", test)
        elif result in ("OK", "SKIP"):
            counts["passed" if result == "OK" else "skipped"] += 1
            notes += [f"{'partial' if result == 'OK' else 'skipped'}  {name}  {skip}" for skip in skips(test)]
    if sum(counts.values()) == 0 and not left_out:
        counts["failed"] = 1
        notes.append("FAILED   no test ran")
    show_times(results)
    notes = list_names("tests did not run for lack of time", left_out) + notes
    print("\n".join(["", *notes, *list_names("tests have not passed in the last five runs", overdue), *flaky]))
    print("{passed} passed, {failed} failed, {skipped} skipped".format(**counts), flush=True)
    return 1 if counts["failed"] else 0
