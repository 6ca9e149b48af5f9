"""Nodes in memory mode are started one by one with the address of an empty etcd: each refuses, since its peers run in a cluster which
that etcd does not know. No new cluster replaces the data, and the nodes work again with the old address.

Then etcd loses its data, and later has another cluster's genesis. The alarm stays until the runbook's repair, which keeps the data."""
import base64
import json
import shutil

from lib import cluster as c
from lib import http, maroonctl, scenario
from lib.etcd_faults import empty_etcd, refused
from lib.process import wait_until

GENESIS = "/maroon/test/genesis"


def restarts(cluster):
    fresh = empty_etcd(cluster)
    assert cluster.bank("Deposit", {"account": "1", "amount": "100"}).status == 200
    for index in range(3):
        refused(cluster, index, fresh.endpoints)
        assert "kvs" not in fresh.get(fresh.addresses[0], "/maroon/test/genesis"), "nothing is founded"
        cluster.nodes[index].start()
        cluster.wait_node_ready(index)


def read_genesis(cluster):
    return json.loads(base64.b64decode(cluster.etcd.get(cluster.etcd.addresses[0], GENESIS)["kvs"][0]["value"]))


def etcd_alarms(cluster, index):
    return [alarm for alarm in cluster.status(index)["alarms"] if alarm.startswith(("etcd", "a term"))]


def wait_alarm(cluster, text):
    wait_until(lambda: all([text in alarm for alarm in etcd_alarms(cluster, index)] == [True] for index in range(3)), 60,
               f"the only alarm about etcd is: {text}")


def wait_repaired(cluster, term):
    wait_until(lambda: all(cluster.status(index)["term"] > term and not etcd_alarms(cluster, index) for index in range(3)), 60,
               "a new term, and no alarm about etcd")


def comes_back_empty(cluster):
    genesis, term, follower = read_genesis(cluster), cluster.status(0)["term"], (cluster.leader() + 1) % 3
    cluster.etcd.stop()
    shutil.rmtree(cluster.workdir / "e0.data")
    cluster.etcd.start()
    wait_alarm(cluster, "etcd does not have this cluster: it has lost")
    node = cluster.nodes[follower]
    assert node.stop() == 0
    assert node.start().popen.wait(60) == 1 and "cluster_forgotten" in node.tail(), node.tail()

    maroonctl.run("term-base", "--raise", admin=",".join(cluster.admin(index) for index in range(3) if index != follower))
    assert read_genesis(cluster) == genesis
    node.start()
    cluster.wait_node_ready(follower)
    wait_repaired(cluster, term)


def has_another_cluster(cluster):
    genesis, term = read_genesis(cluster), cluster.status(0)["term"]
    other = {**genesis, "clusterId": "1"}
    cluster.etcd.put(GENESIS, json.dumps(other))
    wait_alarm(cluster, "another cluster")
    refusal = cluster.try_ctl("term-base", "--raise")
    assert refusal.returncode == 1 and "another cluster" in refusal.stderr, refusal.stderr
    assert http.request(cluster.admin(0), f"/v1/term-base?to={term + 1000}", "POST").status == 202
    wait_until(lambda: "term_base_refused" in cluster.nodes[0].log_path.read_text(), 60, "the node refuses too")
    assert read_genesis(cluster) == other
    wait_alarm(cluster, "another cluster")

    cluster.etcd.delete_prefix("/maroon/test/")
    wait_alarm(cluster, "it has lost")
    cluster.ctl("term-base", "--raise")
    assert read_genesis(cluster) == genesis
    wait_repaired(cluster, term)
    leader = cluster.leader()
    assert cluster.nodes[leader].stop() == 0
    cluster.nodes[leader].start()
    cluster.wait_node_ready(leader)


def run(cluster):
    cluster.start(nodes=3, gateways=1, etcd=1)
    restarts(cluster)
    comes_back_empty(cluster)
    has_another_cluster(cluster)
    assert http.call(cluster.gateway_addresses[0], c.BANK, "Total", {}).json() == {"total": "100"}
    cluster.wait_equal()


if __name__ == "__main__":
    scenario.main(run, programs=(c.NODE, c.GATEWAY, c.CTL))
