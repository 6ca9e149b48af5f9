"""What three nodes of a release stored, and their etcd, opens as it is: same balances, and a repeat of an old request gets its first
answer. The machines have other addresses than then."""
import json

from lib import scenario
from lib.samples import SAMPLES, check, unpack


def released_cluster(cluster):
    for sample in (path.with_name("cluster.tar.xz") for path in SAMPLES.glob("*/cluster-expected.json")):
        expected = json.loads((sample.parent / "cluster-expected.json").read_text())
        unpack(sample, cluster.workdir)
        for name, place in (("etcd", "e0"), ("n0", "n0"), ("n1", "n1"), ("n2", "n2")):
            (cluster.workdir / "cluster" / name).rename(cluster.workdir / f"{place}.data")
        cluster.start(etcd=1, node_keys={"cluster": "main", "durability": "disk", "segment-bytes": 1 << 20, "snapshot-bytes": 1 << 20})
        check(cluster.gateway_addresses[0], expected)
        seq, state = cluster.wait_equal()
        print(f"{sample.parent.name}: {len(expected['balances'])} balances; three nodes agree at epoch {seq}: {state}")


if __name__ == "__main__":
    scenario.main(released_cluster)
