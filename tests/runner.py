"""Builds and runs meson's tests from one queue. Unlike `meson test`, it mixes the tests of two build directories, measures CPU time, and
fails a scenario if any of its processes wrote a sanitizer report. The logs of failed tests stay in BUILD/failed-tests. They
include the files that a test puts in the folder $MRN_LOGS.

usage: runner.py BUILD [--sanitized BUILD_ASAN] [--until UNIX_SECONDS] [SUITE-OR-TEST...]
Without --sanitized, it runs the tests of `make test`, and with it the long tests. Names select among them. The longest tests start first.
With --until, the tests that failed last time start first, then those of what changed, and then the others, oldest pass first. The queue
ends at that time. After the queue, each long test that has failed runs once more, alone, unless it is a linter. Only a second failure
counts, and flaky.py remembers the others."""
import argparse
import collections
import contextlib
import json
import math
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile
import time

import flaky
import subjects
import summary
from record import Record

TIMEOUT_FACTOR = 4  # meson's timeouts assume an idle machine; unit tests get twice this
STOP_GRACE_S = 30
POLL_S = 0.02
SKIP_STATUS = 77
TIMEOUT_STATUS = 124  # of timeout(1)
FINISH_S = 420  # after --until, for the tests that are running
SECOND_RUNS_S = 600  # after that, for second runs; the limit in .ci/run includes both


def introspect(build, kind):
    return json.loads((build / f"meson-info/intro-{kind}.json").read_text())


class Test:
    def __init__(self, build, definition, sanitized):
        self.build, self.definition, self.sanitized = build, definition, sanitized
        self.suites = [suite.partition(":")[2] for suite in definition["suite"]]
        self.name = f"{self.suites[0]}{', sanitized' * sanitized} / {definition['name']}"
        self.limit_s = definition["timeout"] * TIMEOUT_FACTOR * (2 if "unit" in self.suites else 1)
        self.runs_alone = not definition["is_parallel"]
        self.failed_logs = build / "failed-tests" / definition["name"]
        self.stopped_at_s, self.is_cut = None, False
        self.may_run_again, self.first = False, None

    def again(self, first):
        """Returns the second run of this test, which has failed with the result `first`."""
        second = Test(self.build, self.definition, self.sanitized)
        second.runs_alone, second.first = True, first
        return second

    def belongs(self, *names):
        return any(name in self.suites or name == self.definition["name"] for name in names)

    def start(self):
        self.logs = pathlib.Path(tempfile.mkdtemp(prefix="maroon-test."))
        environment = {"MALLOC_PERTURB_": "165", **os.environ, "MRN_LOGS": str(self.logs), **self.definition["env"]}
        if self.sanitized:
            options = "detect_leaks=1"
            if "cluster" in self.suites:  # a scenario may not notice that a server which it stops or restarts has failed
                self.logs.chmod(0o1777)
                options += f":handle_abort=1:log_path={self.logs}/sanitizer"
            # Detecting use after return moves locals off the stack, which a waiting call saves and restores as bytes.
            environment = {"ASAN_OPTIONS": options + ":detect_stack_use_after_return=0",
                           "UBSAN_OPTIONS": options + ":halt_on_error=1:print_stacktrace=1", **environment}
        with open(self.logs / "output", "ab") as output:
            self.process = subprocess.Popen(self.definition["cmd"], cwd=self.definition["workdir"] or self.build, env=environment,
                                            stdin=subprocess.DEVNULL, stdout=output, stderr=output, start_new_session=True)
        self.started_at_s = time.monotonic()

    def stop(self):
        """Asks the test to clean up and end. A call after the grace period kills it."""
        with contextlib.suppress(ProcessLookupError):
            if self.stopped_at_s is None:
                self.stopped_at_s = time.monotonic()
                os.killpg(self.process.pid, signal.SIGTERM)
            elif time.monotonic() > self.stopped_at_s + STOP_GRACE_S:
                os.killpg(self.process.pid, signal.SIGKILL)

    def cut(self):
        """Stops the test for lack of time, which is no failure, unless it has already exceeded its own limit."""
        self.is_cut |= self.stopped_at_s is None
        self.stop()

    def poll(self):
        """Returns the result once the test has ended."""
        pid, status, usage = os.wait4(self.process.pid, os.WNOHANG)
        duration_s = time.monotonic() - self.started_at_s
        if pid == 0:
            if duration_s > self.limit_s:
                self.stop()
            return None
        status = self.process.returncode = os.waitstatus_to_exitcode(status)
        output = (self.logs / "output").read_text(errors="replace")
        result = "STOPPED" if self.stopped_at_s else {0: "OK", SKIP_STATUS: "SKIP"}.get(status, f"EXIT {status}")
        for path in self.logs.glob("sanitizer.*"):
            report = path.read_text(errors="replace").partition("Shadow bytes around")[0]
            if "SUMMARY: " in report or "runtime error: " in report:
                result, output = "SANITIZER", output + report
        result = self.conclude("CUT" if self.is_cut else result, output, duration_s, usage.ru_utime + usage.ru_stime)
        if summary.has_failed(result):
            if not self.first:
                shutil.rmtree(self.failed_logs, ignore_errors=True)
            self.failed_logs.parent.mkdir(exist_ok=True)
            shutil.move(self.logs, self.failed_logs / "second-run" if self.first else self.failed_logs)
        else:
            shutil.rmtree(self.logs)
        return result

    def conclude(self, verdict, output="", wall_s=0, cpu_s=0):
        """Returns the result of this run, and remembers a first failure that it has not confirmed."""
        result = {"name": self.name, "result": verdict, "output": output, "wall_s": wall_s, "cpu_s": cpu_s}
        if self.first:
            result["first"] = self.first
            if not summary.has_failed(result):
                flaky.remember(self.definition["name"], self.failed_logs, verdict == "OK")
        return result


def select(build, sanitized_build, names):
    tests = [Test(build, definition, False) for definition in introspect(build, "tests")]
    if sanitized_build:
        sanitized = [Test(sanitized_build, definition, True) for definition in introspect(sanitized_build, "tests")]
        tests = [test for test in tests if test.belongs("long")] + [test for test in sanitized if test.belongs("unit", "asan")]
        for test in tests:
            test.may_run_again = "style" not in test.suites
    elif not names:
        tests = [test for test in tests if not test.belongs("long", "slow", "asan")]
    return [test for test in tests if not names or test.belongs(*names)]


def compile_for(build, tests, until_s):
    """Builds what the tests need, and returns the outcome in the form of a test's result."""
    needed = {target for test in tests for target in test.definition["depends"]}
    targets = [os.path.relpath(target["filename"][0], build) for target in introspect(build, "targets") if target["id"] in needed]
    print(f"building in {build}", flush=True)
    before = os.times()
    limit = [] if until_s == math.inf else ["timeout", str(max(1, math.ceil(until_s - time.time())))]
    done = subprocess.run([*limit, "ninja", "--quiet", "-C", build, *targets, *([] if tests[0].sanitized else ["all"])],
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace")
    result = {0: "BUILT", TIMEOUT_STATUS: "CUT"}.get(done.returncode, "BROKEN")
    after = os.times()
    return {"name": f"compile{', sanitized' * tests[0].sanitized} / {build.name}", "result": result,
            "output": done.stdout, "wall_s": after.elapsed - before.elapsed, "cpu_s": sum(after[2:4]) - sum(before[2:4])}


def concurrency():
    """Tests wait for servers and disks, so more of them run than there are cores, as long as each has a GiB of memory."""
    memory_gib = int(pathlib.Path("/proc/meminfo").read_text().partition("MemAvailable:")[2].split()[0]) >> 20
    return max(1, min(2 * len(os.sched_getaffinity(0)) + 1, 8, memory_gib))


def make_queue(tests, record, is_limited):
    """Without a limit, a test that has no recorded duration is estimated from its timeout, and those that run alone come last."""
    if not is_limited:
        return sorted(tests, key=lambda test: (test.runs_alone, -record.duration_s(test.name, test.definition["timeout"] / 8)))
    changed = subjects.of_files([test.definition for test in tests], record.changed_files())
    return sorted(tests, key=lambda test: (not record.has_failed(test.name), test.definition["name"] not in changed,
                                           record.age_order(test.name)))


def may_start(test, running, slots):
    return not running or (len(running) < slots and not test.runs_alone and not running[0].runs_alone)


def run(queue, until_s):
    """Yields the result of each test that has started, and a second result for each failed test that may run again."""
    first_runs, second_runs, running, slots = collections.deque(queue), collections.deque(), [], concurrency()
    second_runs_end_s = until_s + FINISH_S + SECOND_RUNS_S

    def due():
        now_s = time.time()
        return first_runs if first_runs and now_s < until_s else second_runs if now_s < second_runs_end_s else None

    try:
        while running or due():
            while (waiting := due()) and may_start(waiting[0], running, slots):
                waiting[0].start()
                running.append(waiting.popleft())
            time.sleep(POLL_S)
            for test in list(running):
                if result := test.poll():
                    running.remove(test)
                    if test.may_run_again and summary.has_failed(result):
                        second_runs.append(test.again(result))
                        until_s -= result["wall_s"]  # takes the time for the second run from the queue
                    yield result
                elif time.time() > (second_runs_end_s if test.first else until_s + FINISH_S):
                    test.cut()
        yield from (test.conclude("CUT") for test in second_runs)
    finally:
        handlers = {number: signal.signal(number, signal.SIG_IGN) for number in (signal.SIGINT, signal.SIGTERM)}
        while running := [test for test in running if not test.poll()]:
            for test in running:
                test.stop()
            time.sleep(POLL_S)
        for number, handler in handlers.items():
            signal.signal(number, handler)


def main(arguments=None):
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=lambda path: pathlib.Path(path).resolve())
    parser.add_argument("--sanitized", type=lambda path: pathlib.Path(path).resolve())
    parser.add_argument("--until", type=float, default=math.inf)
    parser.add_argument("names", nargs="*")
    options = parser.parse_intermixed_args(arguments)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    signal.signal(signal.SIGINT, lambda *_: sys.exit(130))
    tests = select(options.build, options.sanitized, options.names)
    for name in options.names:
        if not any(test.belongs(name) for test in tests):
            sys.exit(f"there is no test or suite {name}; `meson test -C {options.build} --list` names them")

    results = {}  # by name, so that a second run replaces the first
    for build in dict.fromkeys(test.build for test in tests):
        result = compile_for(build, [test for test in tests if test.build == build], options.until)
        results[result["name"]] = result
        if result["result"] == "BROKEN":
            return summary.report(results.values())

    record, is_limited = Record(), options.until != math.inf
    names = {test.name for test in tests}
    try:
        with contextlib.closing(run(make_queue(tests, record, is_limited), options.until)) as ended:
            for count, result in enumerate(ended, 1):
                print("2nd run" if "first" in result else f"{count:3}/{len(tests)}",
                      "{name:60} {result:9} {wall_s:6.1f} s, {cpu_s:5.1f} s of CPU".format(**result), flush=True)
                results[result["name"]] = result
    finally:
        record.save(results.values(), names if is_limited else ())
    left_out = names - {name for name, result in results.items() if result["result"] != "CUT"}
    return summary.report(results.values(), sorted(left_out), record.overdue(names) if is_limited else [],
                          flaky.unfixed({definition["name"] for definition in introspect(options.build, "tests")}))


if __name__ == "__main__":
    sys.exit(main())
