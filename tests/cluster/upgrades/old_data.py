"""A cluster with the data of an older release serves nobody until it is upgraded, and says so. A node does not start beside a node
of such a release, and a gateway does not use one."""
import base64
import json

from lib import cluster as c
from lib import http, released, samples, scenario
from lib.process import wait_until

SAMPLE = samples.SAMPLES / "0744753"
ADVICE = "`maroonctl upgrade`"


def waits_for_older_node(cluster):
    """Node 2 stands for the older one, under a second registration with level 10. It would correct its own."""
    stored = cluster.etcd.get(cluster.etcd.addresses[0], "/maroon/main/nodes/2")["kvs"][0]["value"]
    assert cluster.nodes[0].stop() == 0
    cluster.etcd.put("/maroon/main/nodes/5", json.dumps({**json.loads(base64.b64decode(stored)), "level": 10}))
    cluster.nodes[0].start()
    wait_until(lambda: b"a release before 0.5.0" in http.request(cluster.admin(0), "/readyz").body, 120, "node 0 waits")
    assert "waiting_for_older_node node=5" in cluster.nodes[0].tail()

    cluster.nodes[2].kill()
    samples.settle(cluster.nodes[:2], cluster.admin_addresses()[:2])
    cluster.etcd.delete("/maroon/main/nodes/5")
    cluster.nodes[2].start()


def serves_nobody(cluster, gateway):
    leader, _ = samples.settle(cluster.nodes, cluster.admin_addresses())
    for admin in cluster.admin_addresses():
        wait_until(lambda: ADVICE.encode() in http.request(admin, "/readyz").expect(503).body, 120, "the node gives the reason")
    for words in ("set", "state-bytes", "256M"), ("leader", "--prefer-zone", "west"):
        refused = cluster.try_ctl(*words)
        assert refused.returncode == 1 and ADVICE in refused.stderr, refused

    wait_until(lambda: http.metrics(cluster.admin(leader))['maroon_rx_dropped_total{reason="version"}'] > 0, 120, "the gateway is ignored")
    assert http.request(gateway, "/readyz").status == 503


def old_data(cluster):
    cluster.start_network()
    samples.start(cluster, SAMPLE / "cluster.tar.xz")
    samples.settle(cluster.nodes, cluster.admin_addresses())
    waits_for_older_node(cluster)
    gateway = cluster.add_gateway(wait=False)
    serves_nobody(cluster, gateway)

    assert f"the cluster is now at level {c.LEVEL}" in cluster.ctl("upgrade")
    wait_until(lambda: http.request(gateway, "/readyz").status == 200, 120, "the same gateway is served")
    samples.check(gateway, json.loads((SAMPLE / "cluster-expected.json").read_text()))


def gateway_before_the_upgrade(cluster):
    """Nodes of the previous release still serve at any level, where they may not enforce access rules."""
    cluster.node_programs = dict.fromkeys(range(3), released.programs()[0])
    cluster.start_network()
    samples.start(cluster, SAMPLE / "cluster.tar.xz")
    gateway = cluster.add_gateway(wait=False)
    wait_until(lambda: ADVICE.encode() in http.request(gateway, "/readyz").body, 120, "the gateway gives the reason")
    assert ADVICE in http.call(gateway, c.BANK, "Deposit", {"account": "1", "amount": "5"}).expect(503).json()["message"]

    samples.settle(cluster.nodes, cluster.admin_addresses())
    cluster.ctl("upgrade")
    wait_until(lambda: http.request(gateway, "/readyz").status == 200, 120, "the same gateway is ready")
    samples.check(gateway, json.loads((SAMPLE / "cluster-expected.json").read_text()))


if __name__ == "__main__":
    for case in (old_data, gateway_before_the_upgrade):
        scenario.main(case, programs=(c.NODE, c.GATEWAY, c.CTL))
