"""What this machine remembers of earlier runs, in the cache that all clones share: each test's duration and last pass."""
import contextlib
import hashlib
import json
import os
import pathlib
import subprocess
import time

import summary

ROOT = pathlib.Path(__file__).resolve().parents[1]
RECENT_COMMITS = 10  # count as changed if no earlier run is known
OVERDUE_RUNS = 5


def git(*words):
    """Returns the lines that git prints, or None if it fails."""
    with contextlib.suppress(OSError, subprocess.CalledProcessError):
        command = ["git", "-c", "safe.directory=*", "-C", ROOT, *words]
        return subprocess.check_output(command, stderr=subprocess.DEVNULL, text=True).splitlines()
    return None


def cache():
    return pathlib.Path(os.environ.get("MAROON_CACHE") or os.environ.get("XDG_CACHE_HOME", os.path.expanduser("~/.cache")) + "/maroon")


class Record:
    def __init__(self):
        self.path, self.head = cache() / "test-record.json", (git("rev-parse", "HEAD") or [""])[0]
        self.load()

    def load(self):
        """`commit` is that of the last run with a time limit that had no failure. `missed` counts such runs since a test passed."""
        stored = {}
        with contextlib.suppress(OSError, ValueError):
            stored = json.loads(self.path.read_text())
        self.commit, self.tests = stored.get("commit"), stored.get("tests", {})

    def duration_s(self, name, default_s):
        return self.tests.get(name, {}).get("wall_s", default_s)

    def has_failed(self, name):
        """Whether the test has failed since its last pass."""
        return self.tests.get(name, {}).get("failed", False)

    def age_order(self, name):
        """Sorts the oldest pass first. The commit's hash orders the tests that have none, so a new machine starts with other tests."""
        return self.tests.get(name, {}).get("passed_s", 0), hashlib.sha256(f"{self.head} {name}".encode()).digest()

    def changed_files(self):
        for base in filter(None, (self.commit, f"HEAD~{RECENT_COMMITS}")):
            if (names := git("diff", "--name-only", base, "--")) is not None:
                return names
        return []

    def overdue(self, names):
        return sorted(name for name in names if self.tests.get(name, {}).get("missed", 0) >= OVERDUE_RUNS)

    def save(self, results, queued=()):
        """`queued` names all tests of a run with a time limit."""
        self.load()  # another run may have ended meanwhile
        for name in queued:
            entry = self.tests.setdefault(name, {})
            entry["missed"] = entry.get("missed", 0) + 1
        for result in results:
            if summary.has_failed(result) or ("first" in result and result["result"] != "OK"):
                self.tests.setdefault(result["name"], {})["failed"] = True
            elif result["result"] == "OK":
                self.tests[result["name"]] = {"wall_s": result["wall_s"], "passed_s": time.time()}
        if queued and not any(map(summary.has_failed, results)):
            self.commit = self.head

        with contextlib.suppress(OSError):
            self.path.parent.mkdir(parents=True, exist_ok=True)
            partial = self.path.with_suffix(f".{os.getpid()}")
            partial.write_text(json.dumps({"commit": self.commit, "tests": self.tests}))
            partial.replace(self.path)
