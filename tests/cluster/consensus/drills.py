"""The drills of deploy/drills on the cluster of `make cluster`: the leader is paused, then all nodes are restarted one by one,
in memory, and on disk with SECURE=1. As a person runs them; in a network namespace of its own, so that no port of the machine is taken.

    drills.py [--rounds N] [--limits]       --limits: also how long clients and syncs waited, for a machine of its own"""
import argparse
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import time

from lib import cluster as c
from lib import cpu_groups, http, network, scenario

parser = argparse.ArgumentParser()
parser.add_argument("--rounds", type=int, default=1)
parser.add_argument("--limits", action="store_true")
parser.add_argument("--inside", action="store_true")
arguments = parser.parse_args()
PLAY = c.ROOT / "tests/cluster/play.py"
DRILLS = c.ROOT / "deploy/drills"
GAP_MS = "3000" if arguments.limits else "0"  # at most without an answer; 0: no limit


def drill(name, *options, expect=0):
    """Runs one; with --json among the options returns what it says."""
    print(f"=== {name} {' '.join(options)}", flush=True)
    machine = "--json" in options
    done = subprocess.run([DRILLS / f"{name}.sh", "--on", "netns", *options], stdout=subprocess.PIPE if machine else None, text=True)
    print(done.stdout or "", end="", flush=True)
    assert done.returncode == expect, f"{name}: status {done.returncode}, expected {expect}"
    return json.loads(done.stdout.splitlines()[0]) if machine else None


def with_cluster(durability, cpu_groups, what, secure):
    try:
        subprocess.run([sys.executable, PLAY, "start"], check=True,
                       env={**os.environ, "DURABILITY": durability, "CPU_GROUPS": "1" if cpu_groups else "0", "SECURE": str(int(secure))})
        assert http.request(f"127.0.0.1:{c.ADMIN_PORT}", "/v1/status").status == (426 if secure else 200)
        if secure:  # the command that `make cluster` printed works
            said = (pathlib.Path(os.environ["CLUSTER_STATE"]) / "cluster.log").read_text()
            subprocess.run([*said.split("\nmaroonctl ")[1].splitlines()[0].split(), "--check"], check=True)
        what()
    except BaseException as error:
        print(f"failed: {error!r}", flush=True)
        print_logs()
        raise
    finally:
        subprocess.run([sys.executable, PLAY, "stop"], check=True)


def print_logs():
    """Ends of the logs of nodes and gateways, before the cluster and its directory go."""
    said = (pathlib.Path(os.environ["CLUSTER_STATE"]) / "cluster.log").read_text()
    directory = pathlib.Path(said.split("\nlogs ")[1].splitlines()[0].strip()) if "\nlogs " in said else None
    print("--- the cluster\n" + "\n".join(said.splitlines()[-20:]), flush=True)
    for path in sorted(directory.glob("[gn][0-9].log")) if directory else ():
        print(f"--- {path.stem}, end of its log\n" + "\n".join(line[:400] for line in path.read_text().splitlines()[-40:]), flush=True)


def in_memory():
    drill("pause-leader", "--seconds", "0.5", "--rounds", str(arguments.rounds))
    drill("rolling-restart", "--seconds", "0.2", "--max-gap-ms", GAP_MS)
    # A judge that cannot say no is none: no cluster changes its leader in a microsecond.
    drill("pause-leader", "--seconds", "0.1", "--max-gap-ms", "0.001", "--json", expect=1)


def on_disk():
    """As containers are: when threads that wait for a sync only yielded, in groups of their own, they kept the kernel's worker
    away that ends it: 17 to 25 slow syncs in this drill, with a disk that answered at once."""
    if not arguments.limits:
        drill("rolling-restart", "--seconds", "0.2", "--max-gap-ms", GAP_MS)
        return
    seen = []
    for _ in range(3):  # other users of the machine slow one drill down, what was wrong all of them
        said = drill("rolling-restart", "--seconds", "0.2", "--max-gap-ms", GAP_MS, "--json")
        seen.append((said["slow_syncs"], 8 + 12 * said["disk_stalls"]))
        if seen[-1][0] <= seen[-1][1]:
            return
    raise AssertionError(f"syncs over 134 ms, and how many are explained: {seen}")


def drills():
    network.run("ip", "link", "set", "lo", "up")
    with_cluster("memory", False, in_memory, c.SECURE)
    if not cpu_groups.place():
        print("no CPU groups on this machine: the disk is tried without")
    with_cluster("disk", bool(cpu_groups.place()), on_disk, True)


def main():
    scenario.need_root()
    scenario.need_programs(c.NODE, c.GATEWAY, c.CTL)
    began = time.monotonic()
    with tempfile.TemporaryDirectory(prefix=f"maroon-cluster-{os.getpid()}-") as state:
        inside = subprocess.run(["unshare", "--net", sys.executable, __file__, "--inside", *sys.argv[1:]],
                                env={**os.environ, "CLUSTER_STATE": state, "GATEWAYS": "2"})
        left = list(pathlib.Path(state).iterdir())
    assert inside.returncode == 0, f"status {inside.returncode}"
    assert sorted(path.name for path in left) == ["certs", "cluster.log"], f"left: {left}"
    print(f"ok, {time.monotonic() - began:.1f} s")


if __name__ == "__main__":
    drills() if arguments.inside else main()
