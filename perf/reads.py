"""A read of examples/shop answered by one node, beside the same call through the order: python3 perf/reads.py (root). Three nodes in
namespaces, in memory; the client is a program with the library."""
import json
import pathlib
import shutil
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "tests/cluster"))
from lib import cluster as c  # noqa: E402
from lib import http  # noqa: E402
from lib.apps import drop_semantics  # noqa: E402

SHOP = "shop.v1.Shop"
ORDERS = 10


def prepare(cluster: c.Cluster) -> bytes:
    """A customer with some orders; the request that asks for them."""
    def call(method: str, message: dict[str, object]) -> dict[str, str]:
        answer = http.call(cluster.gateway_addresses[0], SHOP, method, message)
        assert answer.status == 200, answer
        return dict(answer.json())
    call("Stock", {"sku": "tea", "stock": 1000, "cents": 450})
    customer = int(call("Register", {"email": "ann@example.org"})["id"])
    for _ in range(ORDERS):
        call("Buy", {"customer": customer, "sku": "tea", "count": 1})
    number = bytearray(b"\x08")
    while customer > 127:
        number.append(customer & 127 | 128)
        customer >>= 7
    return bytes(number + bytes([customer]))


def main() -> None:
    with c.Cluster() as cluster:
        work = cluster.workdir / "shop"
        shutil.copytree(c.ROOT / "examples/shop", work)
        subprocess.run([c.absolute(c.CTL), "app", "build", drop_semantics(work)], check=True, stdout=subprocess.DEVNULL)
        cluster.start(nodes=3, gateways=1, node_keys={"applications": work / "shop.wasm"})
        request = prepare(cluster)
        address = cluster.network.add_host("reads", 90)
        nodes = ",".join(f"/ip4/{node}/udp/{c.PORT}" for node in cluster.node_addresses)
        command = ["ip", "netns", "exec", cluster.network.namespace("reads"), c.absolute(c.BUILD / "perf/perf-reads"), "fabric=af_packet",
                   "interface=eth0", f"address={address}/24", f"node-urls={nodes}", "--", SHOP, "Orders", request.hex(), "3"]
        lines = subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout.splitlines()
    print(f"{'at once':>8} {'':14} {'per s':>9} {'mean us':>9}")
    for line in lines:
        figures = json.loads(line)
        assert not figures["failed"], figures
        way = "one node" if figures["reads"] else "the order"
        print(f"{figures['at_once']:8} {way:14} {figures['per_s']:9.0f} {figures['mean_us']:9.1f}")


if __name__ == "__main__":
    main()
