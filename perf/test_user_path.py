"""A tiny run of the profile `user` on a real cluster, and the checks that keep errors out of its figures. Asserts no pace."""
import json
import pathlib
import subprocess
import sys
import tempfile
from collections.abc import Callable

import bench
import user_path
from lib import scenario
from site_setup import Failed, Site


def the_command_prints_a_full_table() -> None:
    with tempfile.TemporaryDirectory(prefix="maroon-perf-") as out:
        command = [sys.executable, str(bench.HERE / "bench.py"), "user", "--quick", "--repeat=1", "--seconds=1", f"--out={out}"]
        printed = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout
        table, saved = pathlib.Path(out, "user.md").read_text(), json.loads(pathlib.Path(out, "user.json").read_text())
    print(printed)
    assert table in printed, table
    rows = {cells[0]: cells[1:] for cells in (line[2:-2].split(" | ") for line in table.splitlines() if line.startswith("|"))}
    for operation in user_path.OPERATIONS:
        assert len(rows[operation.title]) == 5 and all(rows[operation.title]), rows
        assert saved["answered"][operation.method] > 0, saved["answered"]


def must_fail(what: str, action: Callable[[], object]) -> None:
    try:
        action()
    except Failed:
        return
    raise AssertionError(f"not noticed: {what}")


def errors_fail_the_run() -> None:
    with Site() as site:
        accounts = user_path.Accounts(site, 100)
        accounts.grow(100)
        accounts.call(user_path.TRANSFER, 2, 1)
        accounts.audit()
        accounts.answered[user_path.TRANSFER.method] += 1
        must_fail("a transfer that is missing from the state", accounts.audit)
        must_fail("a response without the key", lambda: accounts.load(site.gateway, user_path.READ, "other-#######", 1, 1))
        missing = user_path.Operation("", "Balance", '{"name":"nobody"}', 1, 0)
        must_fail("status 404", lambda: accounts.load(site.gateway, missing, "no such account", 1, 1))


if __name__ == "__main__":
    scenario.need_root()
    the_command_prints_a_full_table()
    errors_fail_the_run()
