"""The example `orders`, end to end over TLS: users of an OpenID Connect provider check out, the gateway charges a mock of Stripe that
loses responses and fails, and signed webhooks arrive twice, early, late and out of order. The node and the gateway are killed during
checkouts. After each part, Stripe has kept exactly the price of each paid order, and all other stock is back in the catalog."""
import http.client as http_client
import json
import ssl
import subprocess

from lib import cluster as c
from lib import clients, http, local, maroonctl, scenario, typescript
from lib.process import Process, wait_passes, wait_until
from lib.solo import Solo

STOCK, CENTS, QUANTITY = 1000, 450, 2
PAYS, DECLINED, STALLS = "pm_card_visa", "pm_card_chargeDeclinedInsufficientFunds", "pm_card_authenticationRequired"
SECONDS = 300


class Store(Solo):
    """A node, a gateway with TLS and the example's configuration files, and clients/orders.mjs."""

    def __init__(self, cluster):
        work, port = cluster.workdir, local.free_port()
        self.port, self.mock_port, self.tokens = port, port + 2, {}
        certificate, key, project = work / "host.crt", work / "host.key", work / "orders"
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-days", "2",
                        "-subj", "/CN=host", "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", key, "-out", certificate],
                       check=True, capture_output=True)
        self.tls = ssl.create_default_context(cafile=certificate)
        maroonctl.run("app", "example", "orders", "--lang", "ts", cwd=work)

        url = f"url = https://127.0.0.1:{self.mock_port}\nca-file = {certificate}"
        outside, auth = project / "outside.conf", project / "auth.conf"
        outside.write_text(outside.read_text().replace("url = http://127.0.0.1:12111", f"{url}\npause-ms = 20\npause-max-ms = 200"))
        auth.write_text(f"{auth.read_text()}\n[issuer login]\n{url}\naudience = orders\nroles-claim = realm_access.roles\nroles = staff\n")
        mock = Process("mock", ["node", clients.prepare(work) / "orders.mjs", project / "mock/stripe.mjs", certificate, key,
                                self.mock_port, port], work)
        cluster.others.append(mock.start())
        wait_until(self.control, SECONDS, "the mock listens", alive=[mock])

        super().__init__(cluster, port, gateway_flags=("--outside-file", outside, "--auth-file", auth,
                                                       "--http-certificate-file", certificate, "--http-key-file", key))
        self.gateway = cluster.others[-1]
        self.ctl("app", "deploy", "orders", "--admin", self.admin, "--yes")
        self.wait_routes()

    def wait_ready(self):
        wait_until(lambda: self.request("GET", "/readyz").status == 200, SECONDS, "the gateway is ready", 0.2, alive=[self.node])

    def wait_routes(self):
        wait_until(lambda: self.request("GET", "/orders", "sam").status == 200, SECONDS, "the routes are served", 0.2, alive=[self.gateway])

    def https(self, port, verb, path, body, headers):
        connection = http_client.HTTPSConnection("127.0.0.1", port, timeout=SECONDS, context=self.tls)
        try:
            connection.request(verb, path, None if body is None else json.dumps(body), headers)
            response = connection.getresponse()
            return http.Answer(response.status, {name.lower(): value for name, value in response.getheaders()}, response.read())
        finally:
            connection.close()

    def mock(self, path, body):
        return self.https(self.mock_port, "POST", path, body, {}).json()

    def control(self, **command):
        """Changes the mock's behavior, and returns its state."""
        return self.mock("/control", command)

    def request(self, verb, path, user=None, body=None, headers=None):
        """The user "sam" is staff."""
        if user and user not in self.tokens:
            self.tokens[user] = self.mock("/token", {"subject": user, "roles": ["staff"] if user == "sam" else []})
        credential = {"Authorization": f"Bearer {self.tokens[user]}"} if user else {}
        content = {} if body is None else {"Content-Type": "application/json"}
        return self.https(self.port, verb, path, body, {**content, **credential, **(headers or {})})

    def get(self, path, user="sam"):
        answer = self.request("GET", path, user)
        assert answer.status == 200, answer
        return answer.json()

    def checkout(self, user, card, key, headers=None, **fields):
        """Returns the final response, unless the headers ask for a 202. Repeating a key joins the call."""
        body = {"lines": [{"sku": "tea", "quantity": QUANTITY}], "paymentMethod": card, **fields}
        return wait_until(lambda: (answer := self.request("POST", "/orders", user, body, {"Idempotency-Key": key, **(headers or {})}))
                          .status not in (503, 504) and answer, SECONDS, f"checkout {key} ends")

    def begin(self, card, key, **fields):
        """Starts a checkout for ann. Returns the ids of the order and of its payment, once Stripe has the payment."""
        answer = self.checkout("ann", card, key, {"Prefer": "respond-async"}, **fields)
        assert answer.status == 202, answer
        order = answer.headers["maroon-tx-id"]
        return order, wait_until(lambda: [intent["id"] for intent in self.control()["intents"] if intent["metadata"]["order_id"] == order],
                                 SECONDS, f"Stripe has a payment for order {order}")[0]

    def wait_order(self, order, state, payments):
        def check():
            found = self.get(f"/orders/{order}")
            assert found["state"] == f"STATE_{state}", found
            assert found["payments"] == {payment: f"PAYMENT_{name}" for payment, name in payments.items()}, found
        wait_passes(check, SECONDS, f"order {order} is {state}")

    def orders(self, user):
        found, token = [], None
        while token != "":
            page = self.get(f"/orders?pageToken={token or ''}", user)
            found, token = found + page["orders"], page["nextPageToken"]
        return found

    def audit(self):
        """Delivers all webhooks, waits for the reversals, and compares the store's books with Stripe's."""
        self.control(paused=False, release=True)

        def settled():
            stripe, orders = self.control(), self.orders("sam")
            assert not stripe["undelivered"] and not stripe["faults"], stripe
            intents = {intent["metadata"]["order_id"]: intent for intent in stripe["intents"]}
            assert len(intents) == len(stripe["intents"]), f"an order was charged twice: {stripe}"
            for order in orders:
                intent = intents.pop(order["id"], None)
                if order["state"] == "STATE_PAID":
                    expected = ("succeeded", int(order["cents"]), False, {intent["id"]: "PAYMENT_ACCEPTED"})
                    assert (intent["status"], intent["amount_received"], intent["refunded"], order["payments"]) == expected, (order, intent)
                elif intent:
                    assert order["state"] != "STATE_PENDING" and (intent["refunded"] or intent["status"] == "canceled"), (order, intent)
                    assert order["payments"] == {intent["id"]: "PAYMENT_REFUNDED" if intent["refunded"] else "PAYMENT_CANCELED"}, order
            assert not intents, f"payments without an order: {intents}"
            sold = QUANTITY * sum(order["state"] == "STATE_PAID" for order in orders)
            assert int(self.get("/products", None)["products"][0]["stock"]) == STOCK - sold
            assert sum(intent["amount_received"] for intent in stripe["intents"] if not intent["refunded"]) == sold * CENTS
        wait_passes(settled, SECONDS, "the books agree")


def refused(answer, status, message=""):
    assert answer.status == status and message in answer.json()["message"], answer


def rules(store):
    tea = {"name": "Green tea", "cents": CENTS, "stock": STOCK}
    refused(store.request("PUT", "/products/tea", None, tea), 401)
    refused(store.request("PUT", "/products/tea", "ann", tea), 403)
    assert store.request("PUT", "/products/tea", "sam", tea).status == 200
    assert store.get("/products", None) == {"products": [{**tea, "sku": "tea", "stock": str(STOCK)}], "nextPageToken": ""}
    refused(store.request("GET", "/orders"), 401)
    for token in (store.mock("/token", {"subject": "ann", "audience": "another"}), "dev:sam:staff"):
        refused(store.request("GET", "/orders", headers={"Authorization": f"Bearer {token}"}), 401)
    refused(store.request("POST", "/orders.v1.Store/Charge", "sam", {"order": "1"}), 404)


def own_orders(store):
    store.control(faults=["500 before", "lose", "500 after"])
    anns, bobs = (store.checkout(user, PAYS, "same-key").json() for user in ("ann", "bob"))
    assert (anns["customer"], anns["state"], anns["cents"]) == ("login:ann", "STATE_PAID", str(QUANTITY * CENTS)), anns
    assert bobs["customer"] == "login:bob" and bobs["id"] != anns["id"], bobs
    assert store.checkout("ann", PAYS, "same-key").json() == anns

    path = f"/orders/{anns['id']}"
    assert store.get(path, "ann") == store.get(path, "sam") == anns
    refused(store.request("GET", path, "bob"), 404, f"no order {anns['id']}")
    refused(store.request("GET", "/orders?pageToken=guessed", "bob"), 400)
    assert store.get(f"/v1/tx/{anns['id']}", "ann")["result"] == anns
    assert b"login:ann" not in store.request("GET", f"/v1/tx/{anns['id']}", "bob").body
    assert (store.orders("ann"), store.orders("bob"), store.orders("sam")) == ([anns], [bobs], [bobs, anns])


def refusals(store):
    store.control(paused=True, faults=["lose"])  # Only the 402, at its second attempt, can bring the message.
    refused(store.checkout("ann", DECLINED, "declined"), 400, "PAYMENT_FAILED: Your card has insufficient funds.")
    refused(store.checkout("ann", "pm_unknown", "unknown"), 400, "PAYMENT_FAILED: the payment could not be processed")
    refused(store.checkout("ann", PAYS, "too-many", lines=[{"sku": "tea", "quantity": STOCK}]), 400, "OUT_OF_STOCK")


def webhook_before_response(store):
    store.control(faults=["hold"])
    order, payment = store.begin(PAYS, "early")
    store.wait_order(order, "PAID", {payment: "ACCEPTED"})


def webhooks_in_both_orders(store):
    for reverse, state, outcome in ((True, "PAID", "ACCEPTED"), (False, "FAILED", "REFUNDED")):
        order, payment = store.begin(STALLS, f"order-{state}")
        store.control(fail=payment, succeed=payment, reverse=reverse)
        store.wait_order(order, state, {payment: outcome})
        store.audit()


def timeouts(store):
    order, payment = store.begin(STALLS, "stalls", timeoutSeconds=1)
    refused(store.checkout("ann", STALLS, "stalls", timeoutSeconds=1), 409, "PAYMENT_TIMED_OUT")
    store.wait_order(order, "TIMED_OUT", {payment: "CANCELED"})

    store.control(paused=True, faults=["none", "lose", "500 after"])  # The webhook is late, and the refund needs three attempts.
    order, payment = store.begin(PAYS, "late-webhook", timeoutSeconds=1)
    store.wait_order(order, "TIMED_OUT", {payment: "REFUNDED"})

    store.control(faults=["hold"])  # The response is late too, and someone has refunded the payment by then.
    order, payment = store.begin(PAYS, "late-response", timeoutSeconds=1)
    store.wait_order(order, "TIMED_OUT", {})
    store.control(refund=payment, release=True)
    store.wait_order(order, "TIMED_OUT", {payment: "REFUNDED"})


def webhooks_that_pay_nothing(store):
    order, payment = store.begin(STALLS, "unpaid")
    store.wait_order(order, "PENDING", {payment: "OPEN"})

    def event(**metadata):
        intent = {"id": payment, "amount_received": QUANTITY * CENTS, "currency": "usd", "metadata": metadata}
        return {"id": "evt_1", "type": "payment_intent.succeeded", "data": {"object": intent}}

    def send(body, signed):
        return store.request("POST", "/webhooks/stripe", None, body, {"Stripe-Signature": store.mock("/sign", signed)})

    unknown, forged = event(store="orders-example", order_id="7"), event(store="orders-example", order_id=order)
    for body in (unknown, event(store="another", order_id=order), event()):
        assert send(body, body).status == 200
    refused(send(forged, unknown), 401)
    refused(store.request("POST", "/webhooks/stripe", "sam", forged), 401)
    refused(store.request("POST", "/orders.v1.Store/ReceiveEvent", "sam", forged), 404)

    store.control(succeed=payment, amount=1)
    store.wait_order(order, "PENDING", {payment: "REFUNDED"})
    store.ctl("task", "cancel", order, "--yes")
    store.wait_order(order, "CANCELED", {payment: "REFUNDED"})


def crash(store):
    """At the kill, Stripe has charged cards whose responses and webhooks the store has not seen."""
    checkouts = [(("ann", "bob")[number % 2], DECLINED if number % 3 == 0 else PAYS, f"crash-{number}") for number in range(18)]
    before = len(store.orders("sam"))
    store.control(paused=True, faults=["hold", "none", "lose", "500 before", "500 after"] * 3)
    for checkout in checkouts:
        assert store.checkout(*checkout, {"Prefer": "respond-async"}).status == 202
    wait_until(lambda: store.control()["held"] == 3, SECONDS, "three charges are in flight")
    store.node.kill()
    store.gateway.kill()
    store.control(release=True, paused=False, faults=["lose", "500 after"])
    store.node.start()
    store.gateway.start()
    store.wait_routes()
    for user, card, key in checkouts:
        answer = store.checkout(user, card, key)
        if card == DECLINED:
            refused(answer, 400, "Your card has insufficient funds.")
        else:
            assert answer.status == 200 and (answer.json()["state"], answer.json()["customer"]) == ("STATE_PAID", f"login:{user}"), answer
    assert len(store.orders("sam")) == before + len(checkouts)


def run(cluster):
    typescript.prepare(c.absolute(c.BUILD), cluster.workdir)
    store = Store(cluster)
    for part in (rules, own_orders, refusals, webhook_before_response, webhooks_in_both_orders, timeouts, webhooks_that_pay_nothing, crash):
        print(part.__name__, flush=True)
        part(store)
        store.audit()
    wait_until(lambda: http.metrics(store.admin)["maroon_durable_calls"] == 0, SECONDS, "all durable calls have ended")
    store.audit()


if __name__ == "__main__":
    typescript.download(c.absolute(c.BUILD))
    clients.download()
    scenario.application(run, root=False)
