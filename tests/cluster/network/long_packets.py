"""Links that take 9,000 bytes, beside a node whose link takes 1,500, and a node and a gateway of the released build: a request of 4 KiB
is one packet where both ends take it, and its answer, too. Nobody else gets a packet that is longer than before."""
from lib import cluster as c
from lib import http, released, scenario
from lib.echo import BODY, echo
from lib.process import wait_until

RELEASE = "0744753"
LONG = ("n0", "n1", "g0")
USUAL = {"n2": "its link takes 1,500 bytes", "n3": "released", "g1": "released"}
REQUESTS = 20
# The leader sends the responses, and by default a pause of 10 ms deposes it. The released node knows only these names of the keys.
STABLE_LEADER = {"slice-floor-us": 3000000, "slice-max-us": 6000000}


def lead(cluster, index):
    """Transfers leadership until this node has it, one transfer at a time."""
    def led():
        leader = cluster.leader()
        if leader != index and http.request(cluster.admin(leader), "/v1/handover", "POST").status < 300:
            wait_until(lambda: cluster.leader() != leader, 60, f"n{leader} transfers leadership")
        return leader == index
    wait_until(led, 120, f"n{index} leads")


def one_packet(cluster):
    ways = ("g0_n0", "g0_n1", "n0_g0")
    lead(cluster, 0)
    echo(cluster, 0, 1)  # the gateway finds the leader
    for way in ways:
        cluster.network.watch(way, *way.split("_"), BODY, 2 * BODY - 1)  # probes are longer
    for _ in range(REQUESTS):
        echo(cluster, 0)
    counted = {way: cluster.network.counted(way) for way in ways}
    assert min(counted.values()) >= REQUESTS, f"packets with a whole body, for {REQUESTS} requests: {counted}"


def long_packets(cluster, old_node, old_gateway):
    cluster.start_network()
    network = cluster.network
    network.mtus = dict.fromkeys((*LONG, "n3", "g1"), 9000)
    cluster.node_programs = {3: old_node}
    cluster.start_rest(nodes=4, gateways=1, etcd=1, node_keys=STABLE_LEADER)
    cluster.gateway_program = old_gateway
    cluster.add_gateway()
    for host in USUAL:
        for other in sorted({*LONG, *USUAL} - {host}):
            network.watch(f"to_{other}_{host}", other, host, 1501)
            network.watch(f"from_{host}_{other}", host, other, 1501)

    address = cluster.gateway_addresses[0]
    wait_until(lambda: [size > 8000 for size in http.request(address, "/v1/status").json()["pathBytes"]] == [True, True, False, False], 60,
               "g0 knows its paths")
    one_packet(cluster)
    for size in (1, 1200, 1500, 9000, 300000):
        for gateway in (0, 1):
            echo(cluster, gateway, size)

    network.mtus["g2"] = 9000
    cluster.gateway_program = c.GATEWAY
    cluster.add_gateway(keys={"memory-mb": 48})  # enough for buffers of short packets, as was always given
    echo(cluster, 2)
    wait_until(lambda: all(1400 < size <= 1500 for size in http.request(cluster.gateway_addresses[2], "/v1/status").json()["pathBytes"]),
               60, "g2 keeps to them")

    network.narrow("g0", 1500)  # a switch on the way takes less from now on, and nobody says so
    echo(cluster, 0)
    network.heal_ports()
    cluster.wait_equal()
    for host, why in USUAL.items():
        for other in sorted({*LONG, *USUAL} - {host}):
            assert not network.counted(f"to_{other}_{host}") and not network.counted(f"from_{host}_{other}"), (host, other, why)


if __name__ == "__main__":
    programs = released.programs(RELEASE)
    scenario.main(lambda cluster: long_packets(cluster, *programs))
