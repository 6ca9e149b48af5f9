"""A secured cluster on each fabric: checked transfers and large requests, with the longest packets and the most receive queues that the
fabric has. The ring fabric exists only inside a process, so tests/unit/handshakes/test_ports.c covers it."""
import argparse
import functools

from lib import cluster as c
from lib import http, scenario
from lib.echo import echo
from lib.network import run
from lib.process import wait_until

NODES = 3
JUMBO = 9000
BRIDGED = ("udp", "af_packet")
FABRICS = (*BRIDGED, "af_xdp", "memif", "vhost")


def own_address(host):
    """On the fabrics that do not share eth0 with etcd and HTTP. Nodes come first, and then the gateway."""
    return f"10.99.0.{host + 1}"


def second_interface(cluster, name):
    """af_xdp takes every frame of its interface from the kernel."""
    switch, namespace = cluster.network.switch, cluster.network.namespace(name)
    run("ip", "-n", switch, "link", "add", f"x-{name}", "type", "veth", "peer", "name", "eth1", "netns", namespace)
    run("ip", "-n", switch, "link", "set", f"x-{name}", "master", "br1", "up")
    run("ip", "-n", namespace, "link", "set", "eth1", "up")


def keys_of(cluster, fabric, host):
    is_node = host < NODES
    if fabric in BRIDGED:
        return {"fabric": fabric, "mtu-bytes": JUMBO, **({"ingress-queues": 3} if is_node else {})}
    keys = {"fabric": fabric, "address": f"{own_address(host)}/24",
            "nodes" if is_node else "node-urls": ",".join(f"/ip4/{own_address(node)}/udp/{c.PORT}" for node in range(NODES))}
    if fabric == "af_xdp":
        return {**keys, "interface": "eth1"}
    links = [f"{own_address(peer)}={cluster.workdir}/{min(host, peer)}-{max(host, peer)}.sock{':server' if host < peer else ''}"
             for peer in range(NODES + 1) if peer != host]
    return {**keys, "interface": "", "links": ",".join(links), **({"mtu-bytes": JUMBO} if fabric == "memif" else {"fabric": "virtio_user"})}


def on_fabric(fabric, cluster):
    print(fabric, flush=True)
    cluster.secure = True
    cluster.start_network()
    cluster.network.mtu = JUMBO
    cluster.start_rest(nodes=0, gateways=0, etcd=1)
    cluster.node_addresses = [cluster.network.add_host(f"n{index}", 10 + index) for index in range(NODES)]
    if fabric == "af_xdp":
        run("ip", "-n", cluster.network.switch, "link", "add", "br1", "up", "type", "bridge", "forward_delay", "0")
        for index in range(NODES):
            second_interface(cluster, f"n{index}")
    for index in range(NODES):
        cluster.nodes.append(cluster._node(index, keys_of(cluster, fabric, index)).start())
    for index in range(NODES):
        cluster.wait_node_ready(index)
    address = cluster.add_gateway(keys=keys_of(cluster, fabric, NODES), wait=False)
    if fabric == "af_xdp":  # its namespace exists only now
        cluster.gateways[0].kill()
        second_interface(cluster, "g0")
        cluster.gateways[0].start()
    wait_until(lambda: http.request(address, "/readyz").status == 200, 120, "g0 is ready", alive=cluster.gateways)
    cluster.load(count=2000)
    for size in (1100, 4096, 8500, 200000):
        echo(cluster, 0, size)
    if fabric in BRIDGED:
        cluster.network.watch("jumbo", "g0", "n0", 4096, 8191)  # probes are longer
        wait_until(lambda: echo(cluster, 0, 4096) or cluster.network.counted("jumbo"), 60, "a request is sent as one jumbo packet")
    cluster.wait_equal()
    for index in range(NODES):
        metrics = cluster.metrics(index)
        for reason in ("tag", "plaintext"):
            assert metrics[f'maroon_rx_dropped_total{{reason="{reason}"}}'] == 0, (index, reason)
        assert "security=required" in cluster.nodes[index].log_path.read_text()


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("fabrics", nargs="*", default=FABRICS, help=", ".join(FABRICS))
    for chosen in parser.parse_args().fabrics:
        scenario.main(functools.partial(on_fabric, chosen), programs=(c.NODE, c.GATEWAY, c.CTL, c.LOAD))
