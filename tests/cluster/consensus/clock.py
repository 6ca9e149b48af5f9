"""Wall clocks that jump by days, forwards and backwards, while nodes run and while they are down: an idempotency key is as old as
its use, and logical time follows the wall clocks forwards, never back."""
from lib import http, scenario
from lib.process import wait_until
from lib.wall_clock import LIBRARY, logical_ahead, set_clocks, shift_clocks, wait_ahead

DAYS = 3 * 86400
KEYS = {"durability": "disk", "segment-bytes": 1 << 20, "idle-epoch-ms": 200}


def restart(cluster):
    """All nodes at once."""
    for node in cluster.nodes:
        node.stop()
    for node in cluster.nodes:
        node.start()
    for index in range(len(cluster.nodes)):
        cluster.wait_node_ready(index)
    wait_until(lambda: http.request(cluster.gateway_addresses[0], "/readyz", timeout=2).status == 200, 60, "a leader is heard")


def jumps(cluster, nodes):
    shift_clocks(cluster)
    cluster.start(nodes=nodes, etcd=1, node_keys=KEYS)
    wait_ahead(cluster, 0, "a new cluster begins with the wall clocks")
    set_clocks(cluster, DAYS)
    restart(cluster)
    wait_ahead(cluster, DAYS, "after days off logical time is that of the clocks")
    cluster.add_gateway()  # it waits for no clock that jumps: it would not know the services for days

    def deposit(when):
        answer = cluster.bank("Deposit", {"account": "1", "amount": "100"}, headers={"idempotency-key": "order-1"})
        assert answer.status == 200 and answer.json() == {"balance": "100"}, (when, answer)
        print(f"{nodes} nodes, {when}: the first result", flush=True)

    deposit("the first time")
    for when, seconds in (("the clocks three days on", 2 * DAYS), ("the clocks six days back", 0)):
        set_clocks(cluster, seconds)
        deposit(f"{when}, running")
        restart(cluster)
        deposit(f"{when}, restarted")
    assert abs(logical_ahead(cluster) - 2 * DAYS) < 600, logical_ahead(cluster)
    cluster.wait_equal()


if __name__ == "__main__":
    scenario.need_programs(LIBRARY)
    scenario.main(lambda cluster: jumps(cluster, 1))
    scenario.main(lambda cluster: jumps(cluster, 3))
