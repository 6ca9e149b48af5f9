"""The durable Checkout of examples/shop on three nodes, all of which are killed while it waits for the customer, and again while it waits
for the payment service. An order is paid once; one whose card is refused gives the stock back."""
import http.server
import json
import shutil
import subprocess
import threading

from lib import cluster as c
from lib import http as client
from lib import scenario
from lib.process import wait_until
from applications.shop import SHOP, call, orders
from workflows.waits import kill_all

STOCK = 10
CENTS = 450  # of one; a card has no more


class Payments(http.server.ThreadingHTTPServer):
    """shop.v1.Payments. Nobody hears what became of a payment before `open` is set."""
    daemon_threads = True

    def __init__(self):
        super().__init__(("0.0.0.0", 0), Request)
        self.requests = []  # (method, order, key), as they came
        self.open = threading.Event()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def keys(self, method, order):
        return [key for *asked, key in list(self.requests) if asked == [method, order]]


class Request(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self):
        charge = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        service, method = self.path.strip("/").split("/")
        assert service == "shop.v1.Payments", self.path
        self.server.requests.append((method, charge["order"], self.headers["Idempotency-Key"]))
        if method == "Pay":
            self.server.open.wait()
        refused = method == "Pay" and int(charge["cents"]) > CENTS
        answer = {"code": "failed_precondition", "message": "card refused"} if refused else {"reference": f"{method} {charge['order']}"}
        body = json.dumps(answer).encode()
        self.send_response(400 if refused else 200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, format, *arguments):
        pass


def begin(cluster):
    """Three nodes on disk that have the shop, and a gateway that knows the payment service, which is returned."""
    work = cluster.workdir / "shop"
    shutil.copytree(c.ROOT / "examples/shop", work)
    subprocess.run([c.absolute(c.CTL), "app", "build", work], check=True, stdout=subprocess.DEVNULL)
    cluster.start_network()
    payments = Payments()
    services = cluster.workdir / "services"
    services.write_text(f"[shop.v1.Payments]\nurl = http://{cluster.network.hosts['client']}:{payments.server_port}\npause-ms = 10\n")
    cluster.start_rest(nodes=3, gateways=1, gateway_keys={"outside-file": services},
                       node_keys={**c.CALM, "applications": work / "shop.wasm", "durability": "disk"})
    return payments


def state(cluster, order):
    """Of the call that made the order, which has its id; {}: the gateway does not know yet."""
    answer = client.request(cluster.gateway_addresses[0], f"/v1/tx/{order}")
    return answer.json() if answer.status == 200 else {}


def check_out(cluster, customer, count):
    """Returns the id of the order, which waits."""
    answer = client.call(cluster.gateway_addresses[0], SHOP, "Checkout", {"customer": customer, "sku": "tea", "count": count},
                         headers={"Prefer": "respond-async"})
    assert answer.status == 202, answer
    order = answer.json()["id"]
    wait_until(lambda: state(cluster, order).get("state") == "waiting", 60, "the checkout waits", alive=cluster.nodes)
    return order


def wait_ended(cluster, order):
    wait_until(lambda: state(cluster, order).get("state") == "executed", 60, "the checkout ends", alive=cluster.nodes)
    return state(cluster, order)


def checkout(cluster):
    payments = begin(cluster)
    call(cluster, "Stock", {"sku": "tea", "stock": STOCK, "cents": CENTS})
    customer = call(cluster, "Register", {"email": "ann@example.org"})["id"]
    good, bad = (check_out(cluster, customer, count) for count in (1, 2))
    kill_all(cluster)
    wait_until(lambda: payments.keys("Pay", good) and payments.keys("Pay", bad), 60, "the service is asked for both", alive=cluster.nodes)
    kill_all(cluster)
    payments.open.set()

    paid, refused = wait_ended(cluster, good), wait_ended(cluster, bad)
    assert paid["result"]["stage"] == "STAGE_PAID" and paid["result"]["receipt"] == f"Pay {good}", paid
    assert (refused["code"], refused["message"]) == ("failed_precondition", "card refused"), refused
    assert {order["id"]: order["stage"] for order in orders(cluster, customer)} == {good: "STAGE_PAID", bad: "STAGE_CANCELLED"}
    for method, order in (("Pay", good), ("Pay", bad), ("Refund", bad)):
        assert len(set(payments.keys(method, order))) == 1, payments.requests
    assert not payments.keys("Refund", good), payments.requests

    left = STOCK - 1
    assert call(cluster, "Buy", {"customer": customer, "sku": "tea", "count": left + 1}, status=400)["message"] == "not in stock"
    call(cluster, "Buy", {"customer": customer, "sku": "tea", "count": left})
    cluster.wait_equal()


if __name__ == "__main__":
    scenario.main(checkout, programs=(c.NODE, c.GATEWAY, c.CTL))
