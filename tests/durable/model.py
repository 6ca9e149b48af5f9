"""Runs seeded random programs of durable calls under faults, and checks the documented guarantees. See README.md."""
import argparse
import collections
import os
import pathlib
import sys
import tempfile

import cleanup
import guarantees
import offers
from runtime import Runtime
from world import World

# Level 8 is frozen with these bugs, so it shows that the checks can fail.
BROKEN_AT_LEVEL_8 = {"compensations_follow_actions", "waits_report_changes", "work_is_done_once", "outcomes_are_true"}


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=pathlib.Path)
    parser.add_argument("--seeds", type=int, default=100)
    parser.add_argument("--first", type=int, default=1)
    parser.add_argument("--level", choices=("newest", "8", "upgrade"), default="newest", help="upgrade: from 8, while calls wait")
    parser.add_argument("--trace", action="store_true", help="print the history")
    parser.add_argument("--mutant", help="a planted bug, from lib/common/mutants.def")
    parser.add_argument("--cleanup", action="store_true", help="programs with cleanups, cancellations and timeouts")
    options = parser.parse_args()
    options.cleanup |= (options.mutant or "").startswith("cleanup_")
    os.environ["PLANTED_BUG"] = options.mutant or "none"
    folder = options.build / "tests/durable"
    seen, broken = collections.Counter(), collections.Counter()
    old = options.level != "newest"
    with tempfile.TemporaryDirectory() as cache:
        driver = folder / ("driver-mutant" if options.mutant else "driver")
        modules = folder / "semantics_2" if options.cleanup else folder
        runtime = Runtime(driver, cache, *(modules / f"plays_{n}.wasm" for n in (1, 2)))
        if not options.cleanup:
            offers.check_capacity(runtime)
            offers.check_paused_epochs(runtime)
        for seed in range(options.first, options.first + options.seeds):
            kind = cleanup.CleanupWorld if options.cleanup else World
            world = kind(runtime, seed, 8 if old else 0, upgrades=options.level == "upgrade")
            try:
                rows = world.run()
                found = guarantees.violations(world)
                for name, message in found.items():
                    assert old and name in BROKEN_AT_LEVEL_8, f"{name}: {message}"
                assert rows == 0, f"{rows} rows of durable calls are never deleted"
            except AssertionError as error:
                sys.exit(f"{error}\nreplay: python3 {__file__} {options.build} --level {options.level} --first {seed} --seeds 1 --trace"
                         + " --cleanup" * options.cleanup)
            finally:
                if options.trace:
                    print(*world.history, sep="\n")
            seen += world.seen
            broken.update(found.keys())
        runtime.close()
    print(f"{options.seeds} seeds: {dict(seen)}\nseeds with violations: {dict(broken)}")
    assert options.level != "8" or set(broken) >= BROKEN_AT_LEVEL_8 - {"outcomes_are_true"}, "the model misses a known bug"


if __name__ == "__main__":
    main()
