"""The durable Checkout of examples/shop on three nodes, all of which are killed while it waits for the customer, and again while it waits
for the payment service. An order is paid once; one whose card is refused gives the stock back."""
from lib import scenario
from lib.process import wait_until
from lib.shop import CENTS, SHOP, SOURCE, check_out, orders, start_with_payments, wait_ended

STOCK = 10


def checkout(cluster):
    payments = start_with_payments(cluster)
    cluster.deploy(cluster.build_application(SOURCE))
    cluster.call(SHOP, "Stock", {"sku": "tea", "stock": STOCK, "cents": CENTS})
    customer = cluster.call(SHOP, "Register", {"email": "ann@example.org"})["id"]
    good, bad = (check_out(cluster, customer, count) for count in (1, 2))
    cluster.restart()
    wait_until(lambda: payments.keys("Pay", good) and payments.keys("Pay", bad), 60, "the service is asked for both", alive=cluster.nodes)
    cluster.restart()
    payments.open.set()

    paid, refused = wait_ended(cluster, good), wait_ended(cluster, bad)
    assert paid["result"]["stage"] == "STAGE_PAID" and paid["result"]["receipt"] == f"Pay {good}", paid
    assert (refused["code"], refused["message"]) == ("failed_precondition", "card refused"), refused
    assert {order["id"]: order["stage"] for order in orders(cluster, customer)} == {good: "STAGE_PAID", bad: "STAGE_CANCELLED"}
    for method, order in (("Pay", good), ("Pay", bad)):
        assert len(set(payments.keys(method, order))) == 1, payments.requests
    assert not payments.keys("Refund", good) + payments.keys("Refund", bad), payments.requests

    left = STOCK - 1
    assert cluster.call(SHOP, "Buy", {"customer": customer, "sku": "tea", "count": left + 1}, status=400)["message"] == "not in stock"
    cluster.call(SHOP, "Buy", {"customer": customer, "sku": "tea", "count": left})
    cluster.wait_equal()


if __name__ == "__main__":
    scenario.application(checkout)
