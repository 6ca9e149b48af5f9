"""A cluster in which n0, n1 and g0 exchange packets of 9,000 bytes, and n2 and g1 must get none over 1,500 bytes."""
from . import cluster as c
from . import http
from .echo import BODY, echo
from .process import wait_until

LONG = ("n0", "n1", "g0")
SHORT = ("n2", "g1")
SHORT_PATHS = sorted({path for host in SHORT for other in LONG + SHORT if other != host for path in ((host, other), (other, host))})
REQUESTS = 20
# The leader sends the responses, and by default a pause of 10 ms deposes it. Release 0.1.0 knows only these names of the keys.
STABLE_LEADER = {"election-timeout-floor-us": 3000000, "election-timeout-max-us": 6000000}


def start(cluster, short_mtu, node=c.NODE, gateway=c.GATEWAY):
    """The arguments are the link and the programs of n2 and g1."""
    cluster.production = False  # selects the fabric `af_packet`
    cluster.start_network()
    cluster.network.mtus = {**dict.fromkeys(LONG, 9000), **dict.fromkeys(SHORT, short_mtu)}
    cluster.node_programs = {2: node}
    cluster.start_rest(nodes=3, gateways=1, etcd=1, node_keys=STABLE_LEADER)
    cluster.gateway_program = gateway
    cluster.add_gateway()
    cluster.gateway_program = c.GATEWAY
    for source, target in SHORT_PATHS:
        cluster.network.watch(f"long_{source}_{target}", source, target, 1501)
    wait_until(lambda: [size > 8000 for size in path_bytes(cluster, 0)] == [True, True, False], 60, "g0 knows its paths")


def path_bytes(cluster, gateway):
    return http.request(cluster.gateway_addresses[gateway], "/v1/status").json()["pathBytes"]


def check_short_paths(cluster):
    """The nodes agree, and n2 and g1 have neither sent nor been sent a long packet."""
    cluster.wait_equal()
    for source, target in SHORT_PATHS:
        assert not cluster.network.counted(f"long_{source}_{target}"), (source, target)


def echo_all_sizes(cluster):
    for size in (1, 1200, 1500, 9000, 300000):
        for gateway in (0, 1):
            echo(cluster, gateway, size)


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
