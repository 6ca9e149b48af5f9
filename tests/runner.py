"""Builds and runs meson's tests from one queue, longest first. Unlike `meson test`, it mixes the tests of two build directories, measures
CPU time, and fails a scenario if any of its processes wrote a sanitizer report. The logs of failed tests stay in BUILD/failed-tests.

usage: runner.py BUILD [--sanitized BUILD_ASAN [--soak]] [SUITE-OR-TEST...]
Without --sanitized, it runs the tests of `make test`, or those named. With it, it runs the long tests: those named, or else all that
soak-only.txt does not list, and one of 40 groups of the shorter ones that it does. The commit's hash chooses it, unless SOAK_GROUP is
0 to 39, or "none". With --soak, it runs all that the file lists."""
import argparse
import contextlib
import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile
import time

import summary

TIMEOUT_FACTOR = 4  # meson's timeouts assume an idle machine; unit tests get twice this
STOP_GRACE_S = 30
POLL_S = 0.02
SKIP_STATUS = 77
CACHE = pathlib.Path(os.environ.get("MAROON_CACHE") or os.environ.get("XDG_CACHE_HOME", os.path.expanduser("~/.cache")) + "/maroon")
DURATIONS = CACHE / "test-durations.json"
SOAK_ONLY = pathlib.Path(__file__).with_name("soak-only.txt")
SOAK_GROUPS = 40
GROUPED_MAX_COST_S = 120  # a longer test would fill a group by itself
USUAL_COST_S = 20  # of a test for which soak-only.txt gives none


def introspect(build, kind):
    return json.loads((build / f"meson-info/intro-{kind}.json").read_text())


class Test:
    def __init__(self, build, definition, sanitized):
        self.build, self.definition, self.sanitized = build, definition, sanitized
        self.suites = [suite.partition(":")[2] for suite in definition["suite"]]
        self.name = f"{self.suites[0]}{', sanitized' * sanitized} / {definition['name']}"
        self.limit_s = definition["timeout"] * TIMEOUT_FACTOR * (2 if "unit" in self.suites else 1)
        self.stopped_at_s = None

    def belongs(self, *names):
        return any(name in self.suites or name == self.definition["name"] for name in names)

    def start(self):
        self.logs = pathlib.Path(tempfile.mkdtemp(prefix="maroon-test."))
        environment = {"MALLOC_PERTURB_": "165", **os.environ, **self.definition["env"]}
        if self.sanitized:
            options = "detect_leaks=1"
            if "cluster" in self.suites:  # a scenario may not notice that a server which it stops or restarts has failed
                self.logs.chmod(0o1777)
                options += f":handle_abort=1:log_path={self.logs}/sanitizer"
            environment = {"ASAN_OPTIONS": options, "UBSAN_OPTIONS": options + ":halt_on_error=1:print_stacktrace=1", **environment}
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
        shutil.rmtree(self.logs)
        if result not in ("OK", "SKIP"):
            (self.build / "failed-tests").mkdir(exist_ok=True)
            (self.build / f"failed-tests/{self.definition['name']}.log").write_text(output)
        return {"name": self.name, "result": result, "output": output, "wall_s": duration_s, "cpu_s": usage.ru_utime + usage.ru_stime}


def soak_costs_s():
    lines = [line.partition(":") for line in SOAK_ONLY.read_text().splitlines() if line and not line.startswith("#")]
    return {name: int(cost or USUAL_COST_S) for name, _, cost in lines}


def soak_groups(costs_s):
    """Splits the tests into groups of about equal cost. Durations from the cache would give each machine other groups."""
    groups = [{} for _ in range(SOAK_GROUPS)]
    for name in sorted(costs_s, key=lambda name: (-costs_s[name], name)):
        if costs_s[name] <= GROUPED_MAX_COST_S:
            min(groups, key=lambda group: sum(group.values()))[name] = costs_s[name]
    return groups


def commit_hash():
    """Returns 0 outside a git checkout."""
    with contextlib.suppress(OSError, subprocess.CalledProcessError):
        command = ["git", "-c", "safe.directory=*", "-C", SOAK_ONLY.parent, "rev-parse", "HEAD"]
        return int(subprocess.check_output(command, stderr=subprocess.DEVNULL), 16)
    return 0


def chosen_group(costs_s):
    choice = os.environ.get("SOAK_GROUP") or str(commit_hash() % SOAK_GROUPS)
    groups = {str(number): group for number, group in enumerate(soak_groups(costs_s))} | {"none": {}}
    if choice not in groups:
        sys.exit(f"SOAK_GROUP is {choice!r}, but it must be 0 to {SOAK_GROUPS - 1}, or none")
    print(f"SOAK_GROUP={choice} adds {len(groups[choice])} soak-only tests", *sorted(groups[choice]), sep="\n    ", flush=True)
    return groups[choice]


def select(build, sanitized_build, soak, names):
    tests = [Test(build, definition, False) for definition in introspect(build, "tests")]
    if sanitized_build:
        sanitized = [Test(sanitized_build, definition, True) for definition in introspect(sanitized_build, "tests")]
        tests = [test for test in tests if test.belongs("long")] + [test for test in sanitized if test.belongs("unit", "asan")]
        if not names:
            deferred = soak_costs_s()
            added = {} if soak else chosen_group(deferred)
            tests = [test for test in tests if (test.name in deferred) == soak or test.name in added]
    elif not names:
        tests = [test for test in tests if not test.belongs("long", "slow", "asan")]
    return [test for test in tests if not names or test.belongs(*names)]


def compile_for(build, tests):
    """Builds what the tests need, and returns the outcome in the form of a test's result."""
    needed = {target for test in tests for target in test.definition["depends"]}
    targets = [os.path.relpath(target["filename"][0], build) for target in introspect(build, "targets") if target["id"] in needed]
    print(f"building in {build}", flush=True)
    before = os.times()
    done = subprocess.run(["ninja", "--quiet", "-C", build, *targets, *([] if tests[0].sanitized else ["all"])], stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, errors="replace")
    after = os.times()
    return {"name": f"compile{', sanitized' * tests[0].sanitized} / {build.name}", "result": "BROKEN" if done.returncode else "BUILT",
            "output": done.stdout, "wall_s": after.elapsed - before.elapsed, "cpu_s": sum(after[2:4]) - sum(before[2:4])}


def concurrency():
    """Tests wait for servers and disks, so more of them run than there are cores, as long as each has a GiB of memory."""
    memory_gib = int(pathlib.Path("/proc/meminfo").read_text().partition("MemAvailable:")[2].split()[0]) >> 20
    return max(1, min(2 * len(os.sched_getaffinity(0)) + 1, 8, memory_gib))


def run(tests, durations_s):
    """Yields each result. A test without a recorded duration is estimated from its timeout."""
    waiting = sorted(tests, key=lambda test: (test.definition["is_parallel"], durations_s.get(test.name, test.definition["timeout"] / 8)))
    running, slots = [], concurrency()
    try:
        while waiting or running:
            while waiting and len(running) < (slots if waiting[-1].definition["is_parallel"] else 1):
                waiting[-1].start()
                running.append(waiting.pop())
            time.sleep(POLL_S)
            for test in list(running):
                if result := test.poll():
                    running.remove(test)
                    yield result
    finally:
        for number in (signal.SIGINT, signal.SIGTERM):
            signal.signal(number, signal.SIG_IGN)
        while running := [test for test in running if not test.poll()]:
            for test in running:
                test.stop()
            time.sleep(POLL_S)


def main(arguments=None):
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=lambda path: pathlib.Path(path).resolve())
    parser.add_argument("--sanitized", type=lambda path: pathlib.Path(path).resolve())
    parser.add_argument("--soak", action="store_true")
    parser.add_argument("names", nargs="*")
    options = parser.parse_intermixed_args(arguments)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    signal.signal(signal.SIGINT, lambda *_: sys.exit(130))
    tests = select(options.build, options.sanitized, options.soak, options.names)
    for name in options.names:
        if not any(test.belongs(name) for test in tests):
            sys.exit(f"there is no test or suite {name}; `meson test -C {options.build} --list` names them")
    results = []
    for build in dict.fromkeys(test.build for test in tests):
        results.append(compile_for(build, [test for test in tests if test.build == build]))
        if results[-1]["result"] != "BUILT":
            return summary.report(results)
    durations_s = {}
    with contextlib.suppress(OSError, ValueError):
        durations_s = json.loads(DURATIONS.read_text())
    with contextlib.closing(run(tests, durations_s)) as ended:
        for count, result in enumerate(ended, 1):
            print(f"{count:3}/{len(tests)}", "{name:60} {result:9} {wall_s:6.1f} s, {cpu_s:5.1f} s of CPU".format(**result), flush=True)
            results.append(result)
    with contextlib.suppress(OSError):
        CACHE.mkdir(parents=True, exist_ok=True)
        DURATIONS.write_text(json.dumps(durations_s | {result["name"]: result["wall_s"] for result in results if result["result"] == "OK"}))
    return summary.report(results)


if __name__ == "__main__":
    sys.exit(main())
