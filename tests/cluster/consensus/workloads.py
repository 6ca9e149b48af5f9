"""Runs workloads (lib/workloads) together under faults (lib/faults.py), on a secured cluster."""
import argparse

from lib import faults
from lib.workloads import run
from lib.workloads.actions import Actions
from lib.workloads.feed import Feed
from lib.workloads.queues import Queues
from lib.workloads.repair import Repair
from lib.workloads.saga import Saga
from lib.workloads.watches import Watches

WORKLOADS = {kind.__name__: kind for kind in (Saga, Feed, Watches, Actions, Queues, Repair)}
FAULTS = {kind.__name__: kind for kind in faults.ALL}

if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--workloads", nargs="+", choices=WORKLOADS, default=list(WORKLOADS), help="default: all")
    parser.add_argument("--faults", nargs="+", choices=FAULTS, default=list(FAULTS), help="default: all")
    parser.add_argument("--rounds", type=int, default=1, help="how often each fault is injected")
    parser.add_argument("--seed", type=int, help="repeats the random choices of an earlier run")
    parser.add_argument("--durability", choices=("disk", "memory"), default="disk")
    parser.add_argument("--matrix", action="store_true", help="print each pair of a workload and a fault, and exit")
    arguments = parser.parse_args()
    if arguments.matrix:
        print(*(f"{workload}_{fault}" for workload in arguments.workloads for fault in arguments.faults))
    else:
        run([WORKLOADS[name]() for name in arguments.workloads], [FAULTS[name]() for name in arguments.faults], arguments.rounds,
            arguments.seed, {"durability": arguments.durability})
