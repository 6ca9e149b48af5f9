"""Random damage to the journals and snapshots of real nodes under load. As long as a good copy is left, the cluster needs no
operator and loses no deposit.

    random_damage.py [--damages N] [--seed S]"""
import argparse
import random
import time

from lib import cluster as c
from lib import damage, scenario
from lib.process import wait_until

# Small files, so that a short run truncates its journal and builds chains of snapshots.
KEYS = {"segment-bytes": 1 << 18, "snapshot-bytes": 1 << 20}
NODES = range(3)


def one_round(cluster, chance, first_account):
    """Returns the sum of its deposits, and its number of damages."""
    load = cluster.start_load(seconds=600, connections=8, timeout=600, first_account=first_account, seed=first_account)
    committed = cluster.status(0)["commitSeq"] + chance.randrange(20, 600)
    wait_until(lambda: cluster.status(0)["commitSeq"] > committed, 120, "the cluster commits", alive=cluster.nodes)
    victims = chance.sample(NODES, chance.choice((1, 1, 2)))
    if len(victims) > 1:  # only then does the third node have a copy of everything
        load.end()
        cluster.wait_equal(120)
    stopped = chance.choice((victims, NODES))
    is_clean = chance.random() < 0.25
    print(f"{'stopping' if is_clean else 'killing'} {list(stopped)}", flush=True)
    # If the intact node stopped first, two victims could elect a leader and commit an epoch that only they have.
    for index in sorted(stopped, key=lambda index: index not in victims):
        cluster.nodes[index].stop() if is_clean else cluster.nodes[index].kill()
    for index in victims:
        print(f"n{index},", damage.anywhere(cluster.workdir / f"n{index}.data", chance), flush=True)
    began = time.monotonic()
    for index in stopped:
        cluster.nodes[index].start()
    for index in NODES:
        cluster.wait_executed(index)
        wait_until(lambda index=index: cluster.status(index)["damage"] is None, 120, f"n{index} is repaired", alive=cluster.nodes)
    print(f"repaired in {time.monotonic() - began:.1f} s", flush=True)
    return (load.result if len(victims) > 1 else load.end())["deposited"], len(victims)


def random_damage(cluster, arguments):
    print(f"seed {arguments.seed}", flush=True)
    chance = random.Random(arguments.seed)
    cluster.start(nodes=3, gateways=1, etcd=1, node_keys=KEYS)
    deposited = damages = 0
    while damages < arguments.damages:
        deposits, count = one_round(cluster, chance, 1000 + 1000 * damages)
        deposited += deposits
        damages += count
        cluster.wait_equal(120)
        assert cluster.total() == deposited
    print(f"{damages} damages, no deposit lost")


if __name__ == "__main__":
    parser = argparse.ArgumentParser()
    parser.add_argument("--damages", type=int, default=8)
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 32))
    given = parser.parse_args()
    scenario.application(lambda cluster: random_damage(cluster, given), programs=(c.LOAD,))
