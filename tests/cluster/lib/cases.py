"""Named cases that share one cluster with production settings. applications/shop.py is an example.

Cases run in the order of their definition, and a failure does not stop the later ones. Each must also pass alone, as in
`python3 tests/cluster shop test_duplicate_email_is_refused`, so data that several cases need belongs in `start`."""
import sys
import time
import unittest

from . import scenario


class Result(unittest.TestResult):
    """Prints a line for each case. tests/summary.py looks for lines that start with "skipped: "."""

    def startTest(self, test):
        super().startTest(test)
        self.began = time.monotonic()

    def report(self, test, verdict, detail=""):
        print(f"{verdict}: {test.id().removeprefix('__main__.')} ({time.monotonic() - self.began:.1f} s) {detail}".strip(), flush=True)

    def addSuccess(self, test):
        self.report(test, "passed")

    def addSkip(self, test, reason):
        self.report(test, "skipped", reason)

    def addError(self, test, error):
        if isinstance(error[1], SystemExit):  # a signal
            self.failfast = True  # unlike stop(), this also ends a loop of subtests
        if self.wasSuccessful():
            test.cluster.print_logs(error[1])
        super().addError(test, error)
        self.report(test, "FAILED")

    addFailure = addError

    def addSubTest(self, test, subtest, error):
        if error:
            subtest.cluster = test.cluster
            self.addError(subtest, error)


class SharedCluster(unittest.TestCase):
    """A subclass defines the class method `start`, which starts processes in `cls.cluster`, and methods named test_*."""

    @classmethod
    def main(cls, *arguments, **options):
        """Runs the cases that the command line names, or else all. `arguments` go to `start`, and `options` to scenario.application."""
        names = list(dict.fromkeys(name for kind in reversed(cls.__mro__) for name in vars(kind) if name.startswith("test_")))
        if not names:
            sys.exit(f"{cls.__name__} has no methods named test_*")
        if {"-h", "--help"} & set(sys.argv):
            print("Name any of these cases to run only those:", *names, sep="\n  ")
            return
        chosen = {word for word in sys.argv[1:] if word.startswith("test_") or f"test_{word}" in names} or set(names)
        if unknown := chosen - set(names):
            sys.exit(f"unknown case {', '.join(sorted(unknown))}; the cases are {', '.join(names)}")

        def run(cluster):
            cls.cluster = cluster
            cls.start(*arguments)
            result = unittest.TestSuite(cls(name) for name in names if name in chosen).run(Result())
            if not result.wasSuccessful():
                sys.exit("\n".join(f"=== {test}\n{trace}" for test, trace in result.errors + result.failures))
        scenario.application(run, **options)
