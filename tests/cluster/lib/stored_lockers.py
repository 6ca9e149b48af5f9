"""Starts a cluster from the data directories in tests/released/6cfbd354."""
import json

from . import lockers, samples

EXPECTED = json.loads((lockers.SAMPLE / "lockers-expected.json").read_text())


def start_from_directories(cluster, kills=False, **circumstances):
    """Upgrades the cluster and adds a gateway. Returns the external service. `circumstances` go to samples.start."""
    cluster.start_network()
    billing = lockers.Billing(cluster, samples.ANY_AGE)
    samples.start(cluster, lockers.SAMPLE / "lockers-cluster.tar.xz", **circumstances)
    samples.upgrade(cluster, kills)
    cluster.add_gateway(keys={"outside-file": billing.file})
    return billing
