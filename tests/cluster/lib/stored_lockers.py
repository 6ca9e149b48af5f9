"""Starts a cluster from the data directories in tests/released/6cfbd354."""
import json

from . import cluster as c
from . import lockers
from .samples import unpack

EXPECTED = json.loads((lockers.SAMPLE / "lockers-expected.json").read_text())
KEYS = {**c.CALM, "cluster": "main", "durability": "disk", "segment-bytes": 1 << 20, "snapshot-bytes": 1 << 20}
# The stored external call is as old as the sample. It is in doubt if its lease ends after the upgrade, and must not be held for its age.
BILLING = "retry-for-s = 1000000000\n"


def start_from_directories(cluster):
    unpack(lockers.SAMPLE / "lockers-cluster.tar.xz", cluster.workdir)
    for name, place in (("etcd", "e0"), ("n0", "n0"), ("n1", "n1"), ("n2", "n2")):
        (cluster.workdir / "cluster" / name).rename(cluster.workdir / f"{place}.data")
    cluster.start_network()
    billing = lockers.Billing(cluster, BILLING)
    cluster.start_rest(etcd=1, node_keys=KEYS, gateway_keys={"outside-file": billing.file})
    return billing
