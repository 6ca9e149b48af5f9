"""Gateways follow the members and their addresses without a restart, and read in their own zone.

With the argument `secure`, nodes and gateways have identities."""
import itertools
import sys

from lib import cluster as c
from lib import http, lockers, members, scenario
from lib.process import wait_passes, wait_until

KEYS = {**c.CALM, "durability": "disk"}
READS = 40
NUMBERS = itertools.count(1)
OTHER_PORT = 3500


def url(host: str, port: int = c.PORT) -> str:
    return f"/ip4/{host}/udp/{port}"


def start_load(cluster: c.Cluster, gateway: int = 0, **options: int) -> c.Load:
    return cluster.start_load(gateway, connections=2, first_account=1000 * (1 + len(cluster.loads)), timeout=1000, **options)


def expect_members(cluster: c.Cluster, roles: dict[int, str], ports: dict[int, int] | None = None) -> None:
    """Waits until every gateway hears exactly these members at their current addresses, and knows the leader."""
    wanted = [(index, role, f"{cluster.node_addresses[index]}:{(ports or {}).get(index, c.PORT)}", True)
              for index, role in sorted(roles.items())]

    def agree() -> None:
        view = members.view(cluster)
        for address in cluster.gateway_addresses:
            status = http.request(address, "/v1/status").json()
            assert [(m["index"], m["role"], m["address"], m["heard"]) for m in status["members"]] == wanted, status
            assert (status["generation"], status["leader"], status["nodes"]) == (view["generation"], view["leader"], len(roles)), status
            assert http.request(address, "/readyz").status == 200
    wait_passes(agree, 120, f"the gateways follow {wanted}")


def call(cluster: c.Cluster, gateway: int, method: str, message: dict) -> dict:
    return cluster.call("lockers.v1.Lockers", method, message, gateway=gateway)


def count_reads(cluster: c.Cluster, gateway: int) -> dict[int, float]:
    """Reads its own write through a gateway, repeatedly. Returns how many reads each node answered."""
    def counters() -> dict[int, float]:
        return {index: cluster.metric(index, "maroon_reads_answered_total") for index in members.running(cluster)}
    number = next(NUMBERS)
    site = f"site {number}"
    call(cluster, gateway, "Add", {"id": number, "code": site, "site": site})
    before = counters()
    for _ in range(READS):
        assert len(call(cluster, gateway, "List", {"site": site})["lockers"]) == 1
    return {index: count - before[index] for index, count in counters().items()}


def reads_stay_in_zone(cluster: c.Cluster) -> None:
    """Gateway 0 and the voters are in zone a; gateway 1 and the non-voters 3, 4 and 5 are in zone b."""
    def local() -> None:
        counts = count_reads(cluster, 1)
        assert counts[3] + counts[4] + counts[5] >= READS * 3 / 4, counts
    wait_passes(local, 120, "zone b answers the reads of its gateway")

    def never_remote() -> None:
        counts = count_reads(cluster, 0)
        assert counts[0] + counts[1] + counts[2] >= READS and counts[3] + counts[4] + counts[5] == 0, counts
    cluster.gateways[1].pause()  # its periodic reads would count too
    wait_passes(never_remote, 120, "the voters answer the reads of zone a")
    cluster.gateways[1].resume()
    for index in (3, 4, 5):
        cluster.nodes[index].pause()
    for _ in range(READS):
        call(cluster, 1, "List", {"site": "site 1"})
    for index in (3, 4, 5):
        cluster.nodes[index].resume()


def start_at(cluster: c.Cluster, index: int, hosts: list[str], host: int, port: int = c.PORT) -> None:
    """Starts a stopped node, with its data, on the host where node `host` first ran."""
    cluster.node_addresses[index] = hosts[host]
    node = cluster.nodes[index] = cluster._node(index, {**KEYS, "nodes": "", "advertise": url(hosts[host], port), "zone": "b"})
    node.namespace = cluster.network.namespace(f"n{host}")
    node.start()


def readdress(cluster: c.Cluster, seed: int) -> None:
    hosts, voters = list(cluster.node_addresses), dict.fromkeys((3, 4, 5), "voter")

    def restart(places: dict[int, int], ports: dict[int, int]) -> None:
        for index in places:
            cluster.nodes[index].stop()
        for index, host in places.items():
            start_at(cluster, index, hosts, host, ports.get(index, c.PORT))
        for index in places:
            cluster.wait_node_ready(index, 120)
        expect_members(cluster, voters, ports)

    load = start_load(cluster, seconds=900)
    restart({5: 5}, {5: OTHER_PORT})
    load.end()
    restart({3: 4, 4: 3}, {5: OTHER_PORT})
    start_load(cluster, count=200).wait()
    restart({3: seed, 4: (seed + 1) % 3, 5: (seed + 2) % 3}, {})  # the gateways know only their seed
    for gateway in (0, 1):
        start_load(cluster, gateway, count=200).wait()


def members_gateways(cluster: c.Cluster) -> None:
    cluster.secure |= "secure" in sys.argv[1:]
    cluster.start(nodes=3, gateways=0, etcd=1, node_keys={**KEYS, "zone": "a"})
    seed = (cluster.leader() + 1) % 3
    for zone in "ab":
        cluster.add_gateway(keys={"node-urls": url(cluster.node_addresses[seed]), "zone": zone, "request-timeout-ms": 60000})
    cluster.ctl("app", "deploy", lockers.SAMPLE / "lockers.wasm", "--yes")
    old, new = [0, 1, 2], [3, 4, 5]
    expect_members(cluster, dict.fromkeys(old, "voter"))

    load = start_load(cluster, seconds=900)
    members.change(cluster, old + new, old)
    for index in new:
        members.joiner(cluster, index, {**c.CALM, "zone": "b"}).start()
    for index in new:
        cluster.wait_node_ready(index, 120)
    expect_members(cluster, {**dict.fromkeys(old, "voter"), **dict.fromkeys(new, "non-voter")})
    load.end()
    reads_stay_in_zone(cluster)

    load = start_load(cluster, seconds=900)
    members.change(cluster, old + new, new)
    wait_until(lambda: members.view(cluster)["leader"] in new, 120, "a new node leads")
    assert not any("no_seed_is_member" in gateway.tail() for gateway in cluster.gateways)
    members.change(cluster, new, new)
    wait_until(lambda: members.running(cluster) == new, 120, "the removed nodes exit")
    expect_members(cluster, dict.fromkeys(new, "voter"))
    load.end()
    wait_until(lambda: "no_seed_is_member" in cluster.gateways[0].tail(), 60, "the gateway warns about its seeds")
    paths = [name for name in http.metrics(cluster.gateway_addresses[0]) if name.startswith("maroon_path_bytes")]
    assert paths == [f'maroon_path_bytes{{node="{index}"}}' for index in new], paths

    readdress(cluster, seed)
    cluster.wait_equal(indexes=new)


if __name__ == "__main__":
    scenario.main(members_gateways, programs=(c.NODE, c.GATEWAY, c.CTL, c.LOAD))
