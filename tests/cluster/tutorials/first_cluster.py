"""Runs the commands of docs/tutorial/first-cluster.md in one shell, and checks their results against the page.

The shell has its own network namespace and its own directory, so it shares no port or file with another test or with a
developer's `make cluster`. Its `make` is the real one, told that the programs are already built."""
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import tempfile

from lib import cluster as c
from lib import network, scenario
from lib.process import wait_until

PAGE = c.ROOT / "docs/tutorial/first-cluster.md"
END = "-- exit status "
PRELUDE = 'sudo() { "$@"; }; make() { command make -s -C "$REPOSITORY" -o build-test "$@"; }'
SECONDS = 60  # for the cluster to reach a state, on a busy machine


def steps():
    """Yields (command, output shown on the page) for each prompt."""
    for block in re.findall(r"^```console\n(.*?)^```", PAGE.read_text(), re.M | re.S):
        for step in re.split(r"^\$ ", block, flags=re.M)[1:]:
            command, _, output = step.partition("\n")
            yield command, output.strip()


def summary(status):
    """The parts of a status table that are the same in every run: columns, roles, readiness, and whether the nodes agree."""
    lines = [line.split() for line in status.splitlines()]
    rows = [words for words in lines if len(words) == 10 and words[0].isdigit()]
    return {"columns": [words for words in lines if words[:1] == ["NODE"]],
            "nodes": sorted((row[2], row[3]) for row in rows),
            "distinct states": len({(row[4], row[7], row[9]) for row in rows})}


def run(shell, command):
    """Returns the exit status and the output of a command."""
    shell.stdin.write(f"{{ {command}\n}} </dev/null\nprintf '\\n%s%s\\n' '{END}' $?\n")
    shell.stdin.flush()
    lines = []
    while (line := shell.stdout.readline()) and not line.startswith(END):
        lines.append(line)
    assert line, f"the shell exited during: {command}"
    output = "".join(lines).strip()
    print(f"$ {command}\n{output}", flush=True)
    return int(line[len(END):]), output


def follow(shell):
    """Runs the page. Returns the number of outputs that were compared."""
    run(shell, PRELUDE)
    compared = 0
    for command, shown in steps():
        if command == "maroonctl status":
            wait_until(lambda: summary(run(shell, command)[1]) == summary(shown), SECONDS, f"status shows {summary(shown)}", 0.5)
        elif command.startswith("leader="):  # on a busy machine an election may be in progress
            wait_until(lambda: run(shell, f'{command}; test -n "$leader"')[0] == 0, SECONDS, "a node is the leader", 0.5)
        else:
            status, output = run(shell, command)
            assert status == 0, f"exit status {status}: {command}"
            assert not shown or output == shown, f"the page shows:\n{shown}"
        compared += bool(shown)
    return compared


def main():
    scenario.need_root()
    scenario.need_programs(c.NODE, c.GATEWAY, c.CTL)
    outer = os.readlink("/proc/thread-self/ns/net")
    network.enter_own()
    assert os.readlink("/proc/thread-self/ns/net") != outer, "cannot create a network namespace"
    signal.signal(signal.SIGTERM, lambda number, frame: sys.exit(128 + number))
    with tempfile.TemporaryDirectory(prefix=f"maroon-cluster-{os.getpid()}-") as name:
        directory = pathlib.Path(name)
        state = directory / ".maroon"
        (directory / "build").symlink_to(c.BUILD)
        shutil.copytree(c.ROOT / "examples/counter", directory / "examples/counter")
        inherited = {key: value for key, value in os.environ.items() if key not in ("MAKEFLAGS", "GATEWAY_PORT", "GATEWAYS", "SECURE")}
        environment = {**inherited, "HOME": name, "REPOSITORY": str(c.ROOT), "BUILD": str(c.BUILD), "CLUSTER_STATE": str(state)}
        shell = subprocess.Popen(["sh"], cwd=directory, env=environment, text=True, start_new_session=True,
                                 stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        try:
            compared = follow(shell)
            assert compared >= 8, f"only {compared} outputs were compared"
            log = (state / "cluster.log").read_text()
            assert "ended (status -9)" in log, f"no node was killed and restarted:\n{log}"
            base = re.search(r"namespace (\S+)-n0", log)[1]
            left = [*network.NETNS.glob(f"{base}-*"), *state.glob("cluster.pid")]
            assert not left, f"the tutorial left behind: {left}"
        finally:
            os.killpg(shell.pid, signal.SIGKILL)
            shell.wait()
            subprocess.run([sys.executable, c.ROOT / "tests/cluster/play.py", "stop"], env=environment, check=True)
    print("ok")


if __name__ == "__main__":
    main()
