"""Runs every command that changes replicated state in a random order, with random schemas, values and restarts, and compares the cluster
with the plain models in lib/commands. A seed repeats the commands, but not the scheduling of processes."""
import argparse
import copy
import os
import random
import re

from lib import maroonctl, scenario
from lib.commands import step, steps_of
from lib.commands.calls import Calls
from lib.commands.data import Data
from lib.commands.site import Site

# Any other command of maroonctl needs a step. `bench` makes only ordinary calls.
READ_ONLY = re.compile(r"app (new|example|dev|test|build|generate|client|wasm|sandbox|replay|versions|logs|rows)|\w+ (list|show)|task held|"
                       r"replay|sql|status|top|epochs|ranges|security|settings|verify|key \w+|cert (init|issue|revoked|rotate)|"
                       r"dump (verify|fetch|cat|prune)|bootstrap|init|install|help|completion|bench")


class Backups:
    def __init__(self, site, data, calls):
        self.site, self.calls, self.parts, self.dumped = site, calls, (site, data, calls), None

    @step("dump now", weight=2)
    def dump(self):
        self.site.ctl("dump", "now")
        self.dumped = [copy.deepcopy(part.model) for part in self.parts]

    @step("restore")
    def restore(self):
        if not self.dumped:
            self.dump()
        self.site.restore()
        for part, model in zip(self.parts, self.dumped):
            part.model = model
        self.dumped = None
        self.calls.reconcile()

    def check(self):
        for part in self.parts:
            part.check()


def run(cluster, seed, rounds, from_release):
    release_flag = " --released" if from_release else ""
    print(f"to replay: python3 tests/cluster random_commands --seed {seed} --rounds {rounds}{release_flag}", flush=True)
    site = Site(cluster, random.Random(seed), from_release)
    everything = Backups(site, Data(site), Calls(site))
    steps = [method for part in (everything, *everything.parts) for method in steps_of(part) for _ in range(method.weight)]
    commands = re.findall(r"^### maroonctl (.*)", maroonctl.run("help", "--markdown").stdout, re.M)
    missing = {name for name in commands if not READ_ONLY.fullmatch(name)} ^ {name for method in steps for name in method.commands}
    assert not missing, f"no step runs {missing}"

    for _ in range(rounds):
        for method in site.random.sample(steps, len(steps)):
            print(method.__name__, flush=True)
            method()
            site.wait_executed()
            (everything if method.__self__ is site else method.__self__).check()
    everything.check()


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--rounds", type=int, default=2)
    parser.add_argument("--released", action="store_true", help="start from a cluster that the previous release created")
    arguments = parser.parse_args()
    os.environ["MAROON_COMPILERS"] = "tcc"  # each version runs only a few calls
    scenario.application(lambda cluster: run(cluster, arguments.seed, arguments.rounds, arguments.released))
