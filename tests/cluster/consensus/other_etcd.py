"""Nodes in memory mode are started one by one with the address of an empty etcd: each refuses, since its peers run in a cluster which
that etcd does not know. Nothing is founded over the data, and with the old address all goes on."""
from lib import cluster as c
from lib import http, scenario
from lib.etcd import Etcd


def refused(cluster, index, endpoints):
    node = cluster.nodes[index]
    old = list(node.command)
    node.command = [f"--etcd-endpoints={endpoints}" if str(word).startswith("--etcd-endpoints=") else word for word in old]
    assert node.command != old
    assert node.stop() == 0, f"{node.name} ends"
    node.start()
    assert node.popen.wait(60) == 1, node.tail()
    said = node.tail(3)
    assert "error cluster_forgotten" in said and "runs_at=10." in said and "etcd came back empty" in said, said
    node.command = old


def empty_etcd(cluster):
    fresh = Etcd(cluster.network, cluster.workdir, 1, first_number=30, prefix="f")
    cluster.others += fresh.members
    fresh.start()
    return fresh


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
