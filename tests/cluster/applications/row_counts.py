"""Tables with indexes of several shapes grow through a list of row counts. At each count, with calls waiting, every row must survive
kill -9 of all nodes, the catch-up of an empty node from a peer, and a restore from a dump. All three rebuild the indexes.

    row_counts.py COUNT...          ascending
    row_counts.py --sweep MOST      counts around powers of two, and between them, up to MOST
    --restart-only                  without the catch-up and the restore"""
import argparse

from lib import scenario
from lib.sweep import Sweep


def sweep_counts(most):
    """Each power of four, its neighbours while they are cheap, and counts that an index once crashed at."""
    counts = {0, 2, 150000, 330000, 700000, most}
    for power in (4**n for n in range(11)):
        counts |= {power - 1, power, power + 1} if power in (64, 4096, 65536) else {power}
    return sorted(count for count in counts if count <= most)


def row_counts(cluster, arguments):
    sweep = Sweep(cluster)
    events = [sweep.restart] if arguments.restart_only else [sweep.restart, sweep.catch_up, sweep.restore]
    for count in sweep_counts(arguments.sweep) if arguments.sweep else arguments.counts:
        assert sweep.call("Grow", {"rows": count}, f"grow-{count}")["rows"] == count
        for event in events:
            sweep.survives(count, event)
        print(f"{count} rows are intact after: {', '.join(event.__name__ for event in events)}", flush=True)


if __name__ == "__main__":
    parser = argparse.ArgumentParser()
    parser.add_argument("counts", type=int, nargs="*")
    parser.add_argument("--sweep", type=int)
    parser.add_argument("--restart-only", action="store_true")
    scenario.application(lambda cluster: row_counts(cluster, parser.parse_args()))
