"""Nodes in memory mode are started one by one with the address of an empty etcd: each refuses, since its peers run in a cluster which
that etcd does not know. Nothing is founded over the data, and with the old address all goes on."""
from lib import cluster as c
from lib import http, scenario
from lib.etcd_faults import empty_etcd, refused


def restarts(cluster):
    cluster.start(nodes=3, gateways=1, etcd=1)
    fresh = empty_etcd(cluster)
    assert cluster.bank("Deposit", {"account": "1", "amount": "100"}).status == 200
    for index in range(3):
        refused(cluster, index, fresh.endpoints)
        assert "kvs" not in fresh.get(fresh.addresses[0], "/maroon/test/genesis"), "nothing is founded"
        cluster.nodes[index].start()
        cluster.wait_node_ready(index)
    assert http.call(cluster.gateway_addresses[0], c.BANK, "Total", {}).json() == {"total": "100"}
    cluster.wait_equal()


if __name__ == "__main__":
    scenario.main(restarts)
