"""A client of examples/shop, and its payment service."""
import threading

from . import cluster as c
from . import http, mock
from .process import wait_until

SOURCE = c.ROOT / "examples/shop"
SHOP = "shop.v1.Shop"
CENTS = 450  # the price of one item, and the limit of a card


class Payments(mock.Server):
    """shop.v1.Payments. It responds to payments once `open` is set. `file` is an outside-file that lists it."""

    def __init__(self, cluster):
        super().__init__(host=cluster.network.hosts["client"])
        self.requests = []  # (method, order, key)
        self.open = threading.Event()
        self.file = cluster.workdir / "services"
        self.file.write_text(f"[shop.v1.Payments]\nurl = {self.url}\npause-ms = 10\n")

    def keys(self, method, order):
        return [key for *asked, key in list(self.requests) if asked == [method, order]]

    def respond(self, request):
        charge = request.json()
        service, method = request.path.strip("/").split("/")
        assert service == "shop.v1.Payments", request.path
        self.requests.append((method, charge["order"], request.headers["Idempotency-Key"]))
        if method == "Pay":
            self.open.wait()
        if method == "Pay" and int(charge["cents"]) > CENTS:
            request.reply(400, {"code": "failed_precondition", "message": "card refused"})
        else:
            request.reply(200, {"reference": f"{method} {charge['order']}"})


def start_with_payments(cluster):
    """Starts three nodes and a gateway, and returns the payment service."""
    cluster.start_network()
    payments = Payments(cluster)
    cluster.start_rest(etcd=1, gateway_keys={"outside-file": payments.file}, node_keys=c.CALM)
    return payments


def orders(cluster, customer):
    """All pages, in the order of the index."""
    found, token = [], None
    while token != "":
        page = cluster.call(SHOP, "Orders", {"customer": customer, "pageToken": token or ""})
        found, token = found + page["orders"], page["nextPageToken"]
    return found


def state(cluster, order):
    """Of the call that made the order, which has its id; {}: the gateway does not know yet."""
    answer = http.request(cluster.gateway_addresses[0], f"/v1/tx/{order}")
    return answer.json() if answer.status == 200 else {}


def check_out(cluster, customer, count):
    """Returns the id of the order, which waits."""
    answer = http.call(cluster.gateway_addresses[0], SHOP, "Checkout", {"customer": customer, "sku": "tea", "count": count},
                       headers={"Prefer": "respond-async"})
    assert answer.status == 202, answer
    order = answer.json()["id"]
    wait_until(lambda: state(cluster, order).get("state") == "waiting", 60, "the checkout waits", alive=cluster.nodes)
    return order


def wait_ended(cluster, order):
    wait_until(lambda: state(cluster, order).get("state") == "executed", 60, "the checkout ends", alive=cluster.nodes)
    return state(cluster, order)
