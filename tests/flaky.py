"""Remembers the long tests that failed once but not twice, with the logs of that failure, in the cache that all clones share.

A later pass proves nothing about a flaky test, so only a commit with the trailer "Fixes-flaky: NAME" clears it. A note holds the number
of such commits at the time of the failure. Unlike a commit's hash or date, that number stays valid after a rebase."""
import collections
import contextlib
import json
import shutil
import time

import record

TRAILER = "Fixes-flaky"
NOTE = "flaky.json"


def folder(name):
    return record.cache() / "flaky-tests" / name


def count_fixes():
    return collections.Counter(" ".join(record.git("log", f"--format=%(trailers:key={TRAILER},valueonly)") or []).replace(",", " ").split())


def remember(name, logs, has_passed):
    """Replaces the note and the logs of an earlier failure. `has_passed` is false if the second run gave no result."""
    commit = (record.git("rev-parse", "--short", "HEAD") or ["an unknown commit"])[0]
    event = f"failed on {time.strftime('%F')} at {commit}, and {'passed' if has_passed else 'did not finish'} its second run"
    shutil.rmtree(folder(name), ignore_errors=True)
    try:
        folder(name).mkdir(parents=True)
        (folder(name) / NOTE).write_text(json.dumps({"event": event, "fixes": count_fixes()[name]}))
        shutil.copytree(logs, folder(name) / "logs")
    except OSError as error:  # a full disk must not fail a test that has passed
        print(f"cannot keep the logs of the flaky test {name}: {error}", flush=True)


def unfixed(names):
    """Returns the lines of the report about these tests, which are none if no test is flaky."""
    fixes, lines = count_fixes(), []
    for name in sorted(names):
        with contextlib.suppress(OSError, ValueError):
            note = json.loads((folder(name) / NOTE).read_text())
            if fixes[name] <= note["fixes"]:
                lines.append(f"    {name}  {note['event']}; see {folder(name) / 'logs'}")
    return lines and [f'These tests are flaky. End the commit that fixes one with "{TRAILER}: NAME".', *lines]
