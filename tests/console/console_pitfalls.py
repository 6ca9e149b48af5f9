"""The console in Chromium where a user can go wrong, on examples/shop: stuck payments, repeated clicks, odd text and a dead node.
pitfalls.mjs drives the browser. With SHOTS=DIRECTORY, it also saves screenshots."""
import json

from console_browser import MAIL_PROTO, MAIL_SOURCE, SHOP, browse, edit, main
from lib import cluster as c
from lib import http, mock
from lib.local import free_port
from lib.process import wait_until
from lib.reader import Reader
from lib.solo import Solo

EMAILS = ["Émile@example.com", "two  spaces\nand a line", "it's ?*[x]"]


class Stage:
    """The public methods are what pitfalls.mjs may ask for."""

    def __init__(self, cluster):
        self.cluster, self.charged, self.postpones = cluster, [], False
        self.solo = Solo(cluster, free_port())
        self.reader = Reader(cluster, self.solo, environment={"MAROON_COMPILERS": "tcc"})

    def _pay(self, request):
        """Takes the charge, and drops the connection."""
        if self.postpones:
            request.reply(429, {"code": "resource_exhausted", "message": "come back later"}, {"Retry-After": "3600"})
        else:
            self.charged.append(request.json()["order"])

    def _call(self, method, message, headers=None):
        return self.solo.call(SHOP, method, message, headers).json()

    def _wait_external(self, call, condition):
        wait_until(lambda: any(map(condition, self.shown(call)["outside"])), 240, f"the payment of call {call} is stuck")
        return call

    def _checkout(self):
        return self._call("Checkout", {"customer": self.customer, "sku": "tea", "count": 1}, {"prefer": "respond-async"})["id"]

    def fill(self):
        shop = self.cluster.copy_application(c.ROOT / "examples/shop")
        edit(shop / "shop.c", {"10 * MRN_SECOND": "1000", "    shop_customer_insert(response);":
                               '    mrn_log(MRN_LOG_INFO, "registered %s", request->email);\n    shop_customer_insert(response);'})
        self.solo.deploy(shop)
        self._call("Stock", {"sku": "tea", "stock": 1000, "cents": 450})
        self.customer, buyer, other = (self._call("Register", {"email": email})["id"] for email in EMAILS)
        for number in range(130):
            self._call("Buy", {"customer": other if number < 10 else self.customer, "sku": "tea", "count": 1})
        self.reader.wait_current()
        return {"emails": EMAILS, "customer": self.customer, "buyer": buyer}

    def shown(self, call):
        return json.loads(self.solo.ctl("task", "show", call, "--json").stdout)

    def printed(self, call):
        return self.solo.ctl("task", "show", call).stdout

    def unclaimed_payment(self):
        return self._wait_external(self._checkout(), lambda external: external["untaken"])

    def add_service(self, call):
        service = f"[shop.v1.Payments]\nurl = {mock.Server(self._pay).url}\nidempotency-header = none\n"
        (self.cluster.workdir / "outside.conf").write_text(service)
        self.solo.add_gateway("caller", "--outside-file", self.cluster.workdir / "outside.conf")
        self.wait_held(call, 1)

    def wait_held(self, call, charges):
        wait_until(lambda: len(self.charged) >= charges, 240, "the provider takes a charge")
        return self._wait_external(call, lambda external: external["held"])

    def held_payment(self):
        charges = len(self.charged) + 1
        return self.wait_held(self._checkout(), charges)

    def postponed_payment(self):
        self.postpones = True
        return self._wait_external(self._checkout(), lambda external: external["state"].startswith("next attempt"))

    def charges(self):
        return len(self.charged)

    def orders(self, customer):
        return len(self._call("Orders", {"customer": customer}).get("orders", []))

    def module(self):
        return http.request(self.solo.admin, "/v1/applications").json()["applications"][0]["code"]

    def deploy_mail(self):
        self.solo.deploy(self.solo.write("mail", MAIL_PROTO.split('options.proto";')[1], MAIL_SOURCE.split("\n", 1)[1]))

    def deploy_namesake(self):
        """Deploys a second application with the method Mail/Send."""
        proto, source = MAIL_PROTO.split('options.proto";')[1], MAIL_SOURCE.split("\n", 1)[1]
        self.solo.deploy(self.solo.write("post", proto, source.replace("mail_letter", "post_letter")))

    def kill_node(self):
        self.solo.node.kill()

    def restart_node(self):
        self.solo.restart()

    def kill_reader(self):
        self.reader.process.kill()


if __name__ == "__main__":
    main(lambda cluster, scripts: browse(Stage(cluster), scripts / "pitfalls.mjs"), root=False, secure=False)
