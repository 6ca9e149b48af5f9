"""examples/shop on three nodes: calls, a value that is unique, a list by pages; nodes that are killed and started again have the same
rows and indexes as the others."""
import json
import shutil
import subprocess

from lib import cluster as c
from lib import http, scenario
from lib.process import wait_until

SHOP = "shop.v1.Shop"
ORDERS = 50  # more than a page has


def call(cluster, method, message, status=200):
    answer = http.call(cluster.gateway_addresses[0], SHOP, method, message)
    assert answer.status == status, (method, message, answer)
    return answer.json()


def orders(cluster, customer):
    """All pages, in the order of the index."""
    found = []
    while page := call(cluster, "Orders", {"customer": customer, "after": found[-1]["id"] if found else 0})["orders"]:
        found += page
    return found


def sell(cluster, customers):
    """Orders of two customers by turns; what each then has."""
    bought = {customer: [] for customer in customers}
    for number in range(ORDERS):
        customer = customers[number % 2]
        bought[customer].append(call(cluster, "Buy", {"customer": customer, "sku": "tea", "count": 1 + number % 3}))
    return bought


def dumped(cluster, applications, wanted):
    """What maroonctl shows of the tables in a dump: rows as JSON, by their keys."""
    def ctl(*words):
        return subprocess.run([c.absolute(c.CTL), *words], check=True, stdout=subprocess.PIPE, text=True).stdout
    leader = cluster.leader()
    seq = int(cluster.status(leader)["execSeq"])
    ctl("--admin", cluster.admin(leader), "dump", "now")
    wait_until(lambda: int(cluster.status(leader)["dumps"]["latestSeq"]) >= seq, 60, "the dump is there", alive=cluster.nodes)
    state = json.loads(ctl("dump", "cat", "--json", "--applications", applications, "--store-url", f"dir:{cluster.workdir / 'store'}"))
    orders = state["state"]["tables"]["shop/Order"]
    assert len(orders) == len(wanted) and all(orders[f"id {order['id']}"] == order for order in wanted), (orders, wanted)


def shop(cluster):
    work = cluster.workdir / "shop"
    shutil.copytree(c.ROOT / "examples/shop", work)
    subprocess.run([c.absolute(c.CTL), "app", "build", work], check=True, stdout=subprocess.DEVNULL)
    keys = {"applications": work / "shop.wasm"}
    (cluster.workdir / "store").mkdir()
    small = {"segment-bytes": 1 << 16, "snapshot-bytes": 1 << 16}  # so a start is from a snapshot
    store = {"store-url": f"dir:{cluster.workdir / 'store'}", "dump-interval-s": 0}
    cluster.start(nodes=3, gateways=1, gateway_keys=keys, node_keys={**c.CALM, **keys, "durability": "disk", **small, **store})
    assert call(cluster, "Stock", {"sku": "tea", "stock": 1000, "cents": 450}) == {"sku": "tea", "stock": "1000", "cents": 450}
    ann, bob = (call(cluster, "Register", {"email": email})["id"] for email in ("ann@example.org", "bob@example.org"))
    refused = call(cluster, "Register", {"email": "ann@example.org"}, status=409)
    assert refused["code"] == "already_exists" and ann in refused["message"] and "by_email is unique" in refused["message"], refused
    bought = sell(cluster, (ann, bob))
    assert orders(cluster, ann) == bought[ann] and orders(cluster, bob) == bought[bob]

    victim = (cluster.leader() + 1) % 3
    cluster.nodes[victim].kill()
    cancelled = call(cluster, "Cancel", {"id": bought[ann][3]["id"]})
    assert cancelled == {**bought[ann][3], "stage": "STAGE_CANCELLED"}
    bought[ann][3] = cancelled
    cluster.nodes[victim].start()
    cluster.wait_node_ready(victim)
    cluster.wait_equal()

    for node in cluster.nodes:
        node.kill()
    for node in cluster.nodes:
        node.start()
    for index in range(3):
        cluster.wait_node_ready(index)
    assert orders(cluster, ann) == bought[ann] and orders(cluster, bob) == bought[bob]
    assert call(cluster, "Register", {"email": "bob@example.org"}, status=409)["code"] == "already_exists"
    sold = sum(order["count"] for customer in (ann, bob) for order in bought[customer]) - cancelled["count"]
    assert call(cluster, "Buy", {"customer": ann, "sku": "tea", "count": 1001 - sold}, status=400)["message"] == "not in stock"
    bought[ann].append(call(cluster, "Buy", {"customer": ann, "sku": "tea", "count": 1000 - sold}))
    cluster.wait_equal()
    dumped(cluster, work / "shop.wasm", bought[ann] + bought[bob])


if __name__ == "__main__":
    scenario.main(shop, programs=(c.NODE, c.GATEWAY, c.CTL))
