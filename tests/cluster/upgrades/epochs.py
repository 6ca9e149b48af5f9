"""The runtime of a released build and today's execute the same random epochs, in clusters of random sizes. After each epoch results, state
and the bytes of a snapshot have the same hashes: nodes of both work side by side until the level is raised.

    epochs.py [SEEDS [FIRST [RELEASE]]]"""
import itertools
import subprocess
import sys

from lib import cluster as c
from lib import released, scenario

RELEASE = sys.argv[3] if len(sys.argv) > 3 else "0744753"
LEVEL = [] if RELEASE == "0744753" else [str(released.LEVELS[RELEASE])]
HERE = c.BUILD / "tests/unit/runtime/test_runtime_released"
SPREAD = 0x9E3779B97F4A7C15  # odd: neighbours get numbers far apart


def lines(program, seed):
    number = seed * SPREAD % 2**64
    return subprocess.run([program, "-", str(number), *LEVEL], stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=120,
                          check=True).stdout.splitlines()


def main(seeds=4, first=1):
    then = released.epochs(RELEASE)
    scenario.need_programs(HERE)
    count = 0
    for seed in range(first, first + seeds):
        for line, (old, new) in enumerate(itertools.zip_longest(lines(then, seed), lines(HERE, seed)), 1):
            assert old == new, f"seed {seed}, line {line}\n  {RELEASE}: {old}\n  today:   {new}"
            count += 1
    assert count == 2 * 400 * seeds, count  # a line for the results and state of each epoch, one for its snapshot
    print(f"ok, {seeds} seeds, {count} equal lines")


if __name__ == "__main__":
    main(*map(int, sys.argv[1:3]))
