"""Calls without side effects are answered by one node, and clients always see their own writes: through two gateways, while nodes are
killed and started again. The gateways are told of no application: they learn the shop from the nodes."""
import json
import threading
import urllib.parse

from lib import cluster as c
from lib import apps, http, scenario
from lib.process import wait_until

SHOP = "shop.v1.Shop"
CLIENTS = 4
KILLS = 3


class Client(threading.Thread):
    """Buys, and looks by turns at either gateway; shows what it saw last."""

    def __init__(self, cluster, number):
        super().__init__(daemon=True)
        self.gateways = cluster.gateway_addresses
        self.number = number
        self.seen = {}  # headers of the last answer
        self.ordered = self.looks = 0
        self.ends = False
        self.wrong = None
        self.customer = self.call("Register", {"email": f"{number}@example.org"}, f"register {number}")["id"]

    def take(self, answer):
        """What may be asked for from now on."""
        if "maroon-epoch" in answer.headers:
            before = int(self.seen.get("maroon-epoch", 0))
            assert int(answer.headers["maroon-epoch"]) >= before or "maroon-tx-id" in answer.headers, (answer.headers, self.seen)
            if int(answer.headers["maroon-epoch"]) >= before:
                self.seen = {name: answer.headers[name] for name in ("maroon-epoch", "maroon-cluster")}

    def call(self, method, message, key):
        """Until it is done, at whichever gateway: the key makes that safe."""
        turn = 0
        while True:
            try:
                answer = http.call(self.gateways[turn % 2], SHOP, method, message, headers={"idempotency-key": key}, timeout=30)
                if answer.status == 200:
                    self.take(answer)
                    return answer.json()
                assert answer.status in (503, 504), answer
            except OSError:
                pass
            turn += 1

    def look(self, gateway, by_get):
        """The orders that this client sees; None: no answer came in time."""
        message = json.dumps({"customer": self.customer})
        query = urllib.parse.urlencode({"encoding": "json", "message": message, "connect": "v1"})
        answer = http.request(gateway, f"/{SHOP}/Orders?{query}", headers=self.seen, timeout=30) if by_get else \
            http.request(gateway, f"/{SHOP}/Orders", "POST", message, {"content-type": "application/json", **self.seen}, 30)
        if answer.status in (503, 504):
            return None
        assert answer.status == 200, answer
        self.take(answer)
        return answer.json()["orders"]

    def run(self):
        try:
            while not self.ends:
                self.call("Buy", {"customer": self.customer, "sku": "tea", "count": 1}, f"buy {self.number} {self.ordered}")
                self.ordered += 1
                for turn in range(4):
                    found = self.look(self.gateways[turn % 2], turn > 1)
                    assert found is None or len(found) == min(self.ordered, 20), (len(found), self.ordered, self.seen)
                    self.looks += found is not None
        except (AssertionError, KeyError, ValueError) as error:
            self.wrong = error


def kill_nodes(cluster, clients):
    """The leader, then a follower, then the leader again; each time clients get on, and the node comes back."""
    for kill in range(KILLS):
        victim = (cluster.leader() + kill % 2) % 3
        looks = [client.looks for client in clients]
        cluster.nodes[victim].kill()
        wait_until(lambda: all(client.wrong or client.looks > before + 4 for client, before in zip(clients, looks)), 60,
                   "every client gets on")
        cluster.nodes[victim].start()
        cluster.wait_node_ready(victim)


def check_headers(cluster, client):
    """An epoch of another cluster is no reason to wait; one that is far ahead goes through the order; so does who wants the latest."""
    def look(**headers):
        return http.call(cluster.gateway_addresses[0], SHOP, "Orders", {"customer": client.customer},
                         headers={name.replace("_", "-"): value for name, value in headers.items()})
    far = str(10 ** 9)
    assert "maroon-tx-id" not in look().headers
    assert "maroon-tx-id" not in look(maroon_epoch=far, maroon_cluster="0123456789abcdef").headers
    assert "maroon-tx-id" in look(maroon_epoch=far).headers
    assert "maroon-tx-id" in look(maroon_read="latest").headers
    assert look(maroon_epoch="soon").status == 400 and look(maroon_read="oldest").status == 400


def reads(cluster):
    module = apps.build(apps.drop_semantics(cluster.copy_application(c.ROOT / "examples/shop")))
    cluster.start(nodes=3, gateways=2, node_keys={**c.CALM, "applications": module, "durability": "disk"})
    for address in cluster.gateway_addresses:
        (service,) = http.request(address, "/v1/services").json()["services"]
        assert service["name"] == SHOP and service["application"] == "shop", service
        assert "get" in http.request(address, "/v1/openapi.json").json()["paths"][f"/{SHOP}/Orders"]
        assert http.call(address, "bank.v1.Bank", "Balance", {}).status == 404, "the nodes do not serve it"
    stocked = http.call(cluster.gateway_addresses[0], SHOP, "Stock", {"sku": "tea", "stock": 10 ** 6, "cents": 1})
    assert stocked.status == 200, stocked
    clients = [Client(cluster, number) for number in range(CLIENTS)]
    for client in clients:
        client.start()
    kill_nodes(cluster, clients)
    wait_until(lambda: all(cluster.metric(node, "maroon_reads_answered_total") for node in range(3)), 60,
               "each node answers some, also those that began anew")
    for client in clients:
        client.ends = True
    for client in clients:
        client.join(60)
        assert not client.wrong, client.wrong
    check_headers(cluster, clients[0])
    cluster.wait_equal()


if __name__ == "__main__":
    scenario.main(reads, programs=(c.NODE, c.GATEWAY, c.CTL))
