"""The order, the time limit and the second runs of tests/runner.py, with a made-up build whose tests are shell commands."""
import contextlib
import io
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import time
import unittest
from unittest import mock

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

import check  # noqa: E402
import record  # noqa: E402
import runner  # noqa: E402
import subjects  # noqa: E402

FAR_S = 2 ** 40
NAMES = ["archive", "bank", "clock", "sink"]


def first_time(name, command, later="true"):
    """A shell command that does one thing in the first run of a test, and another in its second."""
    return f'if [ "$(grep -c {name} started)" = 1 ]; then {command}; else {later}; fi'


def set_clock(after_limit_s):
    return f"echo {after_limit_s} >clock; mv clock late"


class MadeUpBuild(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.build, self.changed, self.commands, self.suites = pathlib.Path(folder.name), [], {}, {}
        (self.build / "meson-info").mkdir()
        (self.build / "meson-info/intro-targets.json").write_text("[]")
        (self.build / "build.ninja").write_text("build all: phony\n")
        for patch in (mock.patch.dict(os.environ, MAROON_CACHE=f"{folder.name}/cache", SKIPS="fail"),
                      mock.patch.object(runner, "concurrency", lambda: 1), mock.patch.object(record, "ROOT", self.build),
                      mock.patch.object(runner.Record, "changed_files", lambda _: self.changed),
                      mock.patch.object(runner.time, "time", self.now_s)):
            patch.start()
            self.addCleanup(patch.stop)

    def now_s(self):
        """A test moves the clock with set_clock."""
        late = self.build / "late"
        return FAR_S + float(late.read_text()) if late.exists() else time.time_ns() / 1e9

    def run_queue(self, *words, status=0):
        return self.run_command(lambda: runner.main([str(self.build), "--until", str(FAR_S), *words]), status)

    def run_command(self, command, status):
        """Returns the tests that have started, and the report."""
        definitions = [{"name": name, "suite": [f"maroon:{suite}" for suite in self.suites.get(name, ["cluster", "long"])], "timeout": 600,
                        "env": {}, "workdir": None, "depends": [], "is_parallel": True,
                        "cmd": ["sh", "-c", f"echo {name} >>started; {self.commands.get(name, '')}"]} for name in NAMES]
        (self.build / "meson-info/intro-tests.json").write_text(json.dumps(definitions))
        (self.build / "started").write_text("")
        (self.build / "late").unlink(missing_ok=True)
        with contextlib.redirect_stdout(io.StringIO()) as report:
            self.assertEqual(command(), status, report.getvalue())
        return (self.build / "started").read_text().split(), report.getvalue()


class Queue(MadeUpBuild):
    def setUp(self):
        super().setUp()
        self.suites = dict.fromkeys(NAMES, ["cluster"])

    def test_changed_subjects_go_first_and_then_the_oldest_pass(self):
        for name in ("clock", "bank", "sink"):
            self.run_queue(name)
        self.changed = ["cmd/sink/batch.c"]
        self.assertEqual(self.run_queue()[0], ["sink", "archive", "clock", "bank"])

    def test_the_limit_shortens_the_queue_without_a_failure(self):
        self.changed, self.commands = ["bank.c"], {"bank": f"{set_clock(runner.FINISH_S + 1)}; exec sleep 1000"}
        started, report = self.run_queue()
        self.assertEqual(started, ["bank"])
        self.assertTrue(report.endswith("4 tests did not run for lack of time:\n" + "".join(f"    cluster / {name}\n" for name in NAMES)
                                        + "0 passed, 0 failed, 0 skipped\n"), report)

    def test_a_test_is_named_after_five_runs_without_a_pass(self):
        self.commands = {"clock": "false"}
        reports = [self.run_queue(status=1)[1] for _ in range(5)]
        self.assertEqual(["last five runs:\n    cluster / clock\n3 passed, 1 failed" in report for report in reports], [False] * 4 + [True])

    def test_files_select_their_subjects(self):
        definitions = [{"name": name, "cmd": ["python3", f"/x/tests/{path}"]} for name, path in (
            ("sink", "cluster/reader/sink.py"), ("archive", "cluster/reader/archive.py"), ("first_workflow", "cluster/tutorials/w.py"),
            ("runtime_btree", "unit/runtime/test_runtime_btree"), ("runtime_tasks", "unit/runtime/test_runtime_tasks"))]
        for name, tests in (("tests/cluster/reader/sink.py", {"sink"}), ("cmd/sink/main.c", {"sink"}),
                            ("cmd/reader/x.c", {"sink", "archive"}), ("engine/runtime/tasks/archive.c", {"archive", "runtime_tasks"}),
                            ("engine/runtime/state/region.c", {"runtime_btree", "runtime_tasks"}),
                            ("docs/tutorial/first-workflow.md", {"first_workflow"}), ("cmd/sink/README.md", set())):
            self.assertEqual(subjects.of_file(definitions, name), tests, name)


class SecondRuns(MadeUpBuild):
    def setUp(self):
        super().setUp()
        self.changed, self.kept = ["bank.c"], self.build / "cache/flaky-tests/bank/logs"
        for name in [name for name in os.environ if name.startswith("GIT_")]:  # in a hook, they name the real repository
            del os.environ[name]
        subprocess.run(["git", "init", "--quiet", self.build], check=True)
        self.commit("Start")

    def commit(self, message):
        subprocess.run(["git", "-C", self.build, "-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false",
                        "commit", "--quiet", "--allow-empty", "--message", message], check=True)

    def run_long(self, *names, status=0):
        return self.run_queue("--sanitized", str(self.build), *names, status=status)

    def run_check(self, word, status=0):
        with mock.patch.object(sys, "argv", ["check.py", str(self.build), word]), mock.patch.object(check, "ROOT", self.build), \
                mock.patch.object(check.repository, "new_files", lambda _: []), mock.patch.dict(self.suites, clock=["quick"]):
            return self.run_command(check.main, status)

    def flaky(self, report):
        """Returns the names in the last lines of a report."""
        return [line.split()[0] for line in report.partition("These tests are flaky.")[2].splitlines()[1:-1]]

    def test_a_second_pass_is_flaky_and_keeps_the_first_logs(self):
        self.commands = {"bank": first_time("bank", "echo the cause; echo details >$MRN_LOGS/node; false", "echo all is well")}
        started, report = self.run_long()
        self.assertEqual((sorted(started[:-1]), started[-1]), (NAMES, "bank"))
        self.assertEqual(self.flaky(report), ["bank"])
        self.assertIn("the cause", report)
        self.assertTrue(report.endswith(f"and passed its second run; see {self.kept}\n4 passed, 0 failed, 0 skipped\n"), report)
        self.assertEqual({path.name: path.read_text() for path in self.kept.iterdir()}, {"output": "the cause\n", "node": "details\n"})

    def test_the_log_of_a_process_outlives_its_directory(self):
        (self.build / "scenario.py").write_text(
            "import tempfile\nfrom lib.process import Process\nwith tempfile.TemporaryDirectory() as folder:\n"
            "    node = Process('node', ['expr', 6, '*', 7], folder)\n    node.start().popen.wait()\n    node.start().popen.wait()\n")
        self.commands = {"bank": first_time("bank", f"PYTHONPATH='{check.ROOT}/tests/cluster' '{sys.executable}' -B scenario.py; false")}
        self.run_long("bank")
        self.assertEqual([path.read_text().count("42") for path in self.kept.glob("node.*.log")], [2])

    def test_a_second_failure_fails_the_run(self):
        self.commands = {"bank": first_time("bank", "echo one; false", "echo two; false")}
        started, report = self.run_long(status=1)
        self.assertEqual((started.count("bank"), self.flaky(report)), (2, []))
        self.assertTrue(report.endswith("3 passed, 1 failed, 0 skipped\n"), report)
        self.assertEqual([(self.build / "failed-tests/bank" / name).read_text() for name in ("output", "second-run/output")],
                         ["one\n", "two\n"])

    def test_every_kind_of_failure_gets_a_second_run(self):
        self.suites = {"clock": ["cluster", "asan"]}
        self.commands = {"archive": first_time("archive", "exit 77"), "bank": first_time("bank", "echo skipped: npm is slow"),
                         "clock": first_time("clock", "echo SUMMARY: leak >$MRN_LOGS/sanitizer.1"),
                         "sink": first_time("sink", "kill -9 $$")}
        self.assertEqual(self.flaky(self.run_long()[1]), NAMES)

    def test_second_runs_are_alone(self):
        self.commands = {name: first_time(name, "false") for name in ("archive", "bank")}
        events, start, conclude = [], runner.Test.start, runner.Test.conclude
        with mock.patch.object(runner, "concurrency", lambda: 8), \
                mock.patch.object(runner.Test, "start", lambda test: events.append("start") or start(test)), \
                mock.patch.object(runner.Test, "conclude", lambda *arguments: events.append("end") or conclude(*arguments)):
            self.run_long()
        self.assertEqual(events, ["start"] * 4 + ["end"] * 4 + ["start", "end"] * 2)

    def test_linters_and_the_short_suite_and_make_check_get_no_second_run(self):
        self.commands = {"bank": first_time("bank", "false")}
        self.assertEqual(self.run_check("bank", status=1)[0].count("bank"), 1)
        self.suites = {"bank": ["style", "long"]}
        self.assertEqual(self.run_long(status=1)[0].count("bank"), 1)
        self.suites = {"bank": ["cluster"]}
        self.assertEqual(self.run_queue(status=1)[0], ["bank"])

    def test_a_failure_after_the_limit_still_gets_its_second_run(self):
        self.commands = {"bank": first_time("bank", f"{set_clock(1)}; false", f"{set_clock(runner.FINISH_S + 1)}; sleep 0.2; false")}
        self.assertEqual(self.run_long(status=1)[0], ["bank", "bank"])

    def test_a_failure_shortens_the_queue_by_its_duration(self):
        self.commands = {"bank": first_time("bank", f"{set_clock(-0.1)}; sleep 0.2; false")}
        self.assertEqual(self.run_long()[0], ["bank", "bank"])

    def test_a_second_run_without_time_is_named_and_goes_first_next_time(self):
        too_late = set_clock(runner.FINISH_S + runner.SECOND_RUNS_S + 1)
        for commands, expected in (({"bank": first_time("bank", "false", f"{too_late}; exec sleep 1000")}, 2),
                                   ({"bank": "false", "sink": f"{too_late}; exec sleep 1000"}, 1)):
            self.changed, self.commands = ["bank.c"], commands
            started, report = self.run_long("bank", "sink")
            self.assertEqual((started.count("bank"), self.flaky(report)), (expected, ["bank"]))
            self.assertIn("did not finish its second run", report)
            self.changed, self.commands = ["sink.c"], {}
            self.assertEqual(self.run_long()[0][:2], ["bank", "sink"])
            self.commit("Fix it\n\nFixes-flaky: bank")

    def test_make_check_names_a_flaky_test_until_a_commit_fixes_it(self):
        for _ in range(2):  # the first fix does not cover the second failure
            self.commands = {name: first_time(name, "false") for name in ("bank", "sink")}
            self.run_long()
            self.commands = {}
            self.run_long()
            self.commit("Change the bank")
            self.assertEqual(self.flaky(self.run_check("archive")[1]), ["bank", "sink"])
            self.commit("Wait for the node\n\nThe test raced.\n\nFixes-flaky: bank")
            self.assertEqual(self.flaky(self.run_check("archive")[1]), ["sink"])

    def test_a_cache_that_cannot_be_written_fails_no_run(self):
        (self.build / "cache").write_text("")
        self.commands = {"bank": first_time("bank", "false")}
        self.assertIn("cannot keep the logs of the flaky test bank", self.run_long()[1])


if __name__ == "__main__":
    unittest.main()
