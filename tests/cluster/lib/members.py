"""Nodes that join and leave a running Cluster, and the admin API for membership changes."""
import json
import shutil

from . import http
from .cluster import BUILD, PORT, Cluster
from .network import run
from .process import Process, wait_until

DELAY_LINE = BUILD / "tests/cluster/cluster-delay-line"
# Refusals that pass by themselves.
TRANSIENT = ("not_leader", "busy", "conflict", "unrecovered", "lags", "silent")


def joiner(cluster: Cluster, index: int, keys: dict[str, object] | None = None) -> Process:
    """Returns a node with an empty data directory that joins under this index. It is not started yet."""
    while len(cluster.node_addresses) <= index:
        number = len(cluster.node_addresses)
        cluster.node_addresses.append(cluster.network.add_host(f"n{number}", 10 + number))
        cluster.nodes.append(Process(f"n{number}", ["false"], cluster.workdir))
    assert not cluster.nodes[index].alive(), f"n{index} is running"
    shutil.rmtree(cluster.workdir / f"n{index}.data", ignore_errors=True)
    advertise = f"/ip4/{cluster.node_addresses[index]}/udp/{PORT}"
    node = cluster._node(index, {"nodes": "", "advertise": advertise, "durability": "auto", **(keys or {})})
    cluster.nodes[index] = node
    return node


def move_away(cluster: Cluster, index: int, round_trip_ms: int) -> None:
    """Replaces the link of a node that is not running by one with this round trip time."""
    network, host = cluster.network, f"n{index}"
    switch, namespace, port, tap = network.switch, network.namespace(host), f"p-{host}", f"t-{host}"
    run("ip", "-n", switch, "link", "del", port)
    line = Process(f"link-{host}", [DELAY_LINE, port, tap, round_trip_ms * 500], cluster.workdir, switch)
    line.own_session = False
    cluster.others.append(line.start())
    wait_until(lambda: run("ip", "-n", switch, "link", "show", tap, check=False), 60, "the link exists", alive=[line])
    run("ip", "-n", switch, "link", "set", port, "txqueuelen", 16384, "master", "br0", "up")
    run("ip", "-n", switch, "link", "set", tap, "netns", namespace, "name", "eth0")
    run("ip", "-n", namespace, "addr", "add", f"{cluster.node_addresses[index]}/24", "dev", "eth0")
    run("ip", "-n", namespace, "link", "set", "eth0", "txqueuelen", 16384, "up")


def running(cluster: Cluster) -> list[int]:
    return [index for index, node in enumerate(cluster.nodes) if node.alive()]


def view(cluster: Cluster) -> dict:
    """Returns the leader's GET /v1/members."""
    def of_leader() -> dict | None:
        for index in running(cluster):
            try:
                answer = http.request(cluster.admin(index), "/v1/members")
            except OSError:
                continue
            if answer.status == 200 and answer.json()["leader"] == index:
                return answer.json()
        return None
    return wait_until(of_leader, 120, "a leader lists the members")


def roles(cluster: Cluster) -> dict[int, str]:
    return {member["index"]: member["role"] for member in view(cluster)["members"]}


def request(cluster: Cluster, members: list[int], voters: list[int], **more: object) -> http.Answer:
    """Sends one POST /v1/members to the leader."""
    now = view(cluster)
    body = {"generation": now["generation"], "members": members, "voters": voters, "quorum": len(voters) // 2 + 1, **more}
    return http.request(cluster.admin(now["leader"]), "/v1/members", "POST", json.dumps(body), {"content-type": "application/json"})


def change(cluster: Cluster, members: list[int], voters: list[int], **more: object) -> None:
    """Requests one change until it is committed."""
    wanted = {index: "voter" if index in voters else "non-voter" for index in members}

    def committed() -> bool:
        now = view(cluster)
        if {member["index"]: member["role"] for member in now["members"]} == wanted:
            return now["committedGeneration"] == now["generation"]
        if not now["joint"]:
            answer = request(cluster, members, voters, **more)
            assert answer.status == 202 or answer.json().get("reason") in TRANSIENT, answer
        return False
    wait_until(committed, 180, f"the roles are {wanted}")
