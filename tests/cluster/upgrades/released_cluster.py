"""What three nodes of 0744753 stored, and their etcd, opens and upgrades: same balances, and a retry of an old request gets its first
response. The machines have other addresses than then. That also holds if a member is lost, or the data is a year old."""
import json

from lib import cluster as c
from lib import samples, scenario

SAMPLE = samples.SAMPLES / "0744753"


def released_cluster(cluster, kills, **circumstances):
    cluster.start_network()
    samples.start(cluster, SAMPLE / "cluster.tar.xz", **circumstances)
    samples.upgrade(cluster, kills)
    samples.check(cluster.add_gateway(), json.loads((SAMPLE / "cluster-expected.json").read_text()))
    cluster.wait_equal()


if __name__ == "__main__":
    for case in ({"kills": True}, {"kills": False, "lost": 0}, {"kills": False, "later_s": samples.YEAR_S}):
        print(case, flush=True)
        scenario.main(lambda cluster: released_cluster(cluster, **case), programs=(c.NODE, c.GATEWAY, c.CTL))
