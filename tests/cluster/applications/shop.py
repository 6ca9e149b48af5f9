"""examples/shop on three nodes: calls, a unique index and a paged list. Restarted nodes and dumps have the same rows and indexes."""
import json

from lib import cluster as c
from lib.cases import SharedCluster
from lib.process import wait_until
from lib.shop import SHOP, SOURCE, orders

ORDERS = 50  # each customer's half is more than a page
STOCK = 1000


class Shop(SharedCluster):
    @classmethod
    def start(cls):
        (cls.cluster.workdir / "store").mkdir()
        cls.store = f"dir:{cls.cluster.workdir / 'store'}"
        small = {"segment-bytes": 1 << 16, "snapshot-bytes": 1 << 16}  # so that a node restarts from a snapshot
        cls.cluster.start(etcd=1, node_keys={**c.CALM, **small, "store-url": cls.store, "dump-interval-s": 0})
        cls.cluster.deploy(cls.cluster.build_application(SOURCE))
        cls.customers = []

    def call(self, method, status=200, **message):
        return self.cluster.call(SHOP, method, message, status)

    def sell(self, sku):
        """Two new customers take turns buying a new item. Returns the orders of each."""
        assert self.call("Stock", sku=sku, stock=STOCK, cents=450) == {"sku": sku, "stock": str(STOCK), "cents": 450}
        bought = {self.call("Register", email=f"{name}@{sku}.example")["id"]: [] for name in ("ann", "bob")}
        self.customers.extend(bought)
        for number in range(ORDERS):
            customer = list(bought)[number % 2]
            bought[customer].append(self.call("Buy", customer=customer, sku=sku, count=1 + number % 3))
        return bought

    def test_duplicate_email_is_refused(self):
        ann = self.call("Register", email="ann@example.org")["id"]
        refused = self.call("Register", email="ann@example.org", status=409)
        assert refused["code"] == "already_exists" and f"id {ann}" not in refused["message"], refused
        self.assertRegex(self.cluster.ctl("app", "logs"), f"call failed: already_exists: (?=.*{ann}).*by_email is unique")

    def test_orders_are_listed_in_pages(self):
        bought = self.sell("tea")
        assert {customer: orders(self.cluster, customer) for customer in bought} == bought

    def test_rows_and_indexes_survive_restarts(self):
        cluster, bought = self.cluster, self.sell("rice")
        ann, bob = bought
        victim = (cluster.leader() + 1) % 3
        cluster.nodes[victim].kill()
        cancelled = self.call("Cancel", id=bought[ann][3]["id"])
        cluster.restart(victim)
        assert cancelled == {**bought[ann][3], "stage": "STAGE_CANCELLED"}
        bought[ann][3] = cancelled
        cluster.wait_equal()

        cluster.restart()
        assert {customer: orders(cluster, customer) for customer in bought} == bought
        assert self.call("Register", email="bob@rice.example", status=409)["code"] == "already_exists"
        left = STOCK - sum(order["count"] for order in bought[ann] + bought[bob]) + cancelled["count"]
        assert self.call("Buy", customer=ann, sku="rice", count=left + 1, status=400)["message"] == "not in stock"
        self.call("Buy", customer=ann, sku="rice", count=left)
        cluster.wait_equal()

    def test_dump_shows_rows_by_key(self):
        cluster = self.cluster
        self.sell("salt")
        leader = cluster.leader()
        cluster.wait_executed(leader)
        seq = cluster.status(leader)["execSeq"]
        cluster.ctl("--admin", cluster.admin(leader), "dump", "now", admin=False)
        wait_until(lambda: int(cluster.status(leader)["dumps"]["latestSeq"]) >= seq, 60, "the dump is written", alive=cluster.nodes)
        tables = json.loads(cluster.ctl("dump", "cat", "--json", "--store-url", self.store, admin=False))["state"]["tables"]
        expected = {f"id {order['id']}": order for customer in self.customers for order in orders(cluster, customer)}
        self.assertEqual(tables["shop/Order"], expected)


if __name__ == "__main__":
    Shop.main()
