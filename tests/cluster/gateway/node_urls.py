"""A gateway finds a leader that its node-urls omit. One that cannot reach the leader says so in its log, in /readyz and in its timeouts,
and recovers when another node leads."""
from lib import cluster as c
from lib import http, maroonctl, scenario
from lib.process import wait_passes, wait_until

# Only the handover may change the leader, however long the scheduler keeps it waiting.
KEYS = {"election-timeout-floor-us": 10000000, "election-timeout-max-us": 10000000, "lease-ttl-s": 60}


def node_urls(cluster):
    cluster.start(nodes=3, gateways=0, etcd=1, node_keys=KEYS)
    leader = cluster.leader()
    cluster.add_gateway(keys={"node-urls": f"/ip4/{cluster.node_addresses[(leader + 1) % 3]}/udp/{c.PORT}"})
    gateway, deposit = cluster.gateways[0], {"account": "1", "amount": "1"}
    assert cluster.bank("Deposit", deposit).status == 200

    def not_ready():
        answer = http.request(cluster.gateway_addresses[0], "/readyz")
        assert answer.status == 503 and b"no leader heard among the members" in answer.body, answer

    def times_out():
        answer = cluster.bank("Deposit", deposit, headers={"connect-timeout-ms": "500"})
        assert answer.status == 200 or (answer.status == 504 and "no leader is heard" in answer.json()["message"]), answer

    cluster.network.cut("g0", f"n{leader}")
    wait_until(lambda: "leader_not_heard" in gateway.tail(), 60, "the log names the cause", alive=[gateway])
    wait_passes(not_ready, 60, "/readyz names the cause")  # it does not while the gateway hears no node at all
    wait_passes(times_out, 60, "a timeout names the cause")
    maroonctl.run("leader", "--handover", "--admin", ",".join(map(cluster.admin, range(3))))
    wait_until(lambda: "leader_heard" in gateway.tail(), 60, "the gateway hears the new leader")
    assert cluster.bank("Deposit", deposit).status == 200


if __name__ == "__main__":
    scenario.main(node_urls, programs=(c.NODE, c.GATEWAY, c.CTL))
