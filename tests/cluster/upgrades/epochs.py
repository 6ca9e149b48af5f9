"""The runtime of the previous release and today's execute the same random epochs, at each level of that release and in clusters of random
sizes. After each epoch, the results, the state and the bytes of a snapshot have the same hashes. So old journals replay, and nodes of both
work side by side until the level is raised.

    epochs.py [SEEDS [FIRST]]"""
import itertools
import subprocess
import sys

from lib import cluster as c
from lib import released, scenario

LEVELS = range(3, released.LEVEL + 1)
HERE = c.BUILD / "tests/unit/runtime/test_runtime_released"
SPREAD = 0x9E3779B97F4A7C15  # odd: neighbours get numbers far apart


def lines(program, seed, level):
    number = seed * SPREAD % 2**64
    later = [str(level)] if level > LEVELS[0] else []
    return subprocess.run([program, "-", str(number), *later], stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=120,
                          check=True).stdout.splitlines()


def main(seeds=2, first=1):
    then = released.epochs()
    scenario.need_programs(HERE)
    count = 0
    for seed, level in itertools.product(range(first, first + seeds), LEVELS):
        for line, (old, new) in enumerate(itertools.zip_longest(lines(then, seed, level), lines(HERE, seed, level)), 1):
            assert old == new, f"seed {seed}, level {level}, line {line}\n  {released.RELEASE}: {old}\n  today:    {new}"
            count += 1
    assert count == 2 * 400 * seeds * len(LEVELS), count  # a line for the results and state of each epoch, one for its snapshot
    print(f"ok, {seeds} seeds, {count} equal lines")


if __name__ == "__main__":
    main(*map(int, sys.argv[1:3]))
