"""The console in Chromium, on three nodes that run a variant of examples/shop. tour.mjs uses every screen, and asks this script to change
the cluster in between. With SHOTS=DIRECTORY, it also saves screenshots of every screen in both themes, under load."""
import json
import os
import pathlib
import random
import re
import shutil
import subprocess
import tempfile
import threading
import time

from lib import cluster as c
from lib import buggy, clients, http, maroonctl, members, mock, scenario
from lib.identities import write_private
from lib.process import wait_until
from lib.reader import READER, Reader

HERE = pathlib.Path(__file__).resolve().parent
SHOTS = os.environ.get("SHOTS")
TOKEN = "console-test-token-0123456789"
QUIET = {"heartbeat-interval-us": 50000, "vector-interval-idle-us": 50000}  # the nodes mostly wait for the browser
SHOP = "shop.v1.Shop"
MARKUP = '<img src=x onerror="alert(1)"><b>bold</b>'
ITEMS = {"assam-tea": 450, "cocoa": 620, "espresso-beans": 1290, "green-tea": 540, "honey": 780, "oat-biscuits": 310}
NAMES = ("ada", "alan", "barbara", "edsger", "frances", "grace", "john", "leslie", "margaret", "niklaus")
# What a checkout of tea does depends on its count.
WAITS, PAID, REFUSED = 1, 2, 3

C_EDITS = {
    "    uint32_t payment =": "    if (request->count == 3)\n        payments_refund_on_failure(task, &refund);\n    uint32_t payment =",
    "    while (shop_order_wait(task, order, 10 * MRN_SECOND))": """    for (int i = 0; request->count == 2 && i < 8; i++)
        mrn_sleep(task, MRN_SECOND / 20);
    while (shop_order_wait(task, order, request->count == 1 ? 3600 * MRN_SECOND : MRN_SECOND / 4))""",
    "    shop_order_insert(response);\n": """    shop_order_insert(response);
    mrn_log(item.stock < 10 ? MRN_LOG_WARNING : MRN_LOG_INFO, "sold %u of %s", request->count, item.sku);\n""",
    "    shop_customer_insert(response);":
        '    mrn_log(MRN_LOG_INFO, "registered %s", request->email);\n    shop_customer_insert(response);',
}
MAIL_PROTO = """syntax = "proto3"; package mail.v1; import "maroon/options.proto"; option (maroon.semantics) = 2;
message Letter { string tenant = 1; }
service Mail {
  rpc Send(Letter) returns (Letter) { option (maroon.durable) = true; option (maroon.queue) = {key: "tenant" concurrency: 1 backlog: 5}; }
}"""
MAIL_SOURCE = """#include "mail.h"
enum mrn_code mail_send(struct mrn_task *task, const struct mail_letter *request, struct mail_letter *response) {
    mrn_sleep(task, 3600 * MRN_SECOND);
    return MRN_CODE_OK;
}"""


def pay(request):
    """Refuses the payment of REFUSED teas, and never responds to its refund."""
    if request.path.endswith("/Refund"):
        threading.Event().wait()
    charge = request.json()
    refused = int(charge["cents"]) == REFUSED * ITEMS["assam-tea"]
    time.sleep(0.2)
    reply = {"code": "failed_precondition", "message": "card refused"} if refused else {"reference": f"rcpt-{charge['order']}"}
    request.reply(400 if refused else 200, reply)


def edit(path, edits):
    text = path.read_text()
    for old, new in edits.items():
        assert old in text, (path, old)
        text = text.replace(old, new, 1)
    path.write_text(text)


def with_rule(match):
    name, signature, options = match.groups()
    rule = "staff" if name == "Stock" else "anyone"
    return match[0] if "internal" in match[0] else f'rpc {name}{signature} {{ option (maroon.allow) = "{rule}"; {options or ""} }}'


class Stage:
    """The public methods are what tour.mjs may ask for."""

    def __init__(self, cluster):
        self.cluster, self.loaded, self.customers = cluster, threading.Event(), []
        self.token_file = write_private(cluster.workdir / "token", TOKEN + "\n")
        self.shop = cluster.copy_application(c.ROOT / "examples/shop")
        cluster.start_network()
        payments = mock.Server(pay, cluster.network.hosts["client"])
        bank = mock.Server(lambda request: request.reply(200, {}), cluster.network.hosts["client"])
        services = cluster.workdir / "services"
        services.write_text(f"[shop.v1.Payments]\nurl = {payments.url}\ntimeout-ms = 600000\n"
                            f"[buggy.v1.Bank]\nurl = {bank.url}\nprotocol = rest\n")
        cluster.compilers = dict.fromkeys(range(4), "tcc") if shutil.which("tcc") else {}
        self.node_keys = {**c.CALM, **QUIET, "admin-token-file": self.token_file, "admin-token-for": "data", "zone": "east",
                          "memory-budget": "128M"}
        cluster.start_rest(nodes=3, etcd=1, gateway_keys={"outside-file": services}, node_keys=self.node_keys)
        self.reader = Reader(cluster)

    def ctl(self, *words):
        return self.cluster.ctl("--admin-token-file", self.token_file, *words)

    def call(self, method, message, headers=None):
        return http.call_until(http.was_sent, self.cluster.gateway_addresses[0], SHOP, method, message, headers).json()

    def deploy(self):
        edit(self.shop / "shop.c", C_EDITS)
        self.ctl("app", "deploy", self.shop, "--yes")
        for sku, cents in ITEMS.items():
            self.call("Stock", {"sku": sku, "stock": 250000, "cents": cents})
        self.call("Stock", {"sku": "sugar", "stock": str(2**64 - 1), "cents": 90})
        self.call("Stock", {"sku": "saffron", "stock": 5, "cents": 2400})
        self.customers = [self.call("Register", {"email": f"{name}@example.com"})["id"] for name in NAMES]
        for number in range(60):
            self.call("Buy", {"customer": self.customers[number % 7], "sku": list(ITEMS)[number % 6], "count": 1 + number % 4})
        self.call("Buy", {"customer": self.customers[0], "sku": "saffron", "count": 1})
        self.call("Register", {"email": MARKUP})
        self.reader.wait_current()  # it may still be compiling the module, and a query waits only 2 s
        return {"customers": self.customers, "markup": MARKUP, "waiting": [self.checkout(WAITS) for _ in range(6)],
                "paid": self.checkout(PAID), "refused": self.checkout(REFUSED)}

    def checkout(self, count):
        return self.call("Checkout", {"customer": self.customers[1], "sku": "assam-tea", "count": count}, {"prefer": "respond-async"})["id"]

    def upload_risky_version(self):
        """It has access rules and needs two --allow flags, so maroonctl stores it and stops."""
        proto = self.shop / "shop.proto"
        edit(proto, {"STAGE_OPEN": "STAGE_NEW", "receipt = 7 [(maroon.max_bytes) = 64]": "receipt = 7 [(maroon.max_bytes) = 128]"})
        own, rest = proto.read_text().split("service Payments")
        proto.write_text(re.sub(r"rpc (\w+)(\(\w+\) returns \(\w+\))(?:;| \{(.*)\})", with_rule, own) + "service Payments" + rest)
        done = subprocess.run([c.absolute(c.CTL), "--admin", ",".join(self.reader.admins), "--admin-token-file", self.token_file,
                               "app", "deploy", self.shop, "--yes"], capture_output=True, text=True, check=False)
        assert done.returncode == 1 and "--allow" in done.stdout, done

    def load(self, running):
        """Turns a light, uneven load on or off."""
        def shop(stopped):
            while not stopped.wait(random.uniform(0.005, 0.03)):
                customer = random.choice(self.customers[2:7])
                self.call("Buy", {"customer": customer, "sku": random.choice(list(ITEMS)), "count": random.randint(1, 4)})
                if random.random() < 0.4:
                    self.call("Orders", {"customer": customer})
        self.loaded.set()
        self.loaded = threading.Event()
        for _ in range(running * (3 if SHOTS else 1)):
            threading.Thread(target=shop, args=[self.loaded], daemon=True).start()

    def pause_by_bugs(self):
        """Deploys the fix afterwards. Returns the call that cannot restart."""
        self.ctl("app", "deploy", buggy.write(self.cluster.workdir, 1), "--yes")
        gateway = self.cluster.gateway_addresses[0]
        calls = [http.call_until(http.was_sent, gateway, buggy.SERVICE, "Order", {"id": number, "count": number // 3},
                                 {"prefer": "respond-async"}).json()["id"] for number in (1, 2, 3)]
        self.ctl("app", "deploy", buggy.write(self.cluster.workdir, 2), "--yes")
        return calls[-1]

    def fill_queue(self):
        """Leaves one running and four queued calls of another application."""
        folder = self.cluster.workdir / "mail"
        maroonctl.run("app", "new", "mail", cwd=folder.parent)
        (folder / "mail_test.c").unlink()
        (folder / "mail.proto").write_text(MAIL_PROTO)
        (folder / "mail.c").write_text(MAIL_SOURCE)
        self.ctl("app", "deploy", folder, "--yes")
        for _ in range(5):
            http.call_until(http.was_sent, self.cluster.gateway_addresses[0], "mail.v1.Mail", "Send", {"tenant": "acme"},
                            {"prefer": "respond-async"})

    def remove_queue(self):
        self.ctl("task", "cancel", "mail.v1", "--yes")
        wait_until(lambda: "mail.v1" not in self.ctl("task", "list"), 120, "the calls end")
        self.ctl("app", "remove", "mail", "--yes")

    def add_member(self):
        self.ctl("member", "add", 3)
        self.ctl("leader", "--prefer-zone", "east")

    def start_member(self):
        members.joiner(self.cluster, 3, {**self.node_keys, "zone": "remote"}).start()

    def kill_member(self):
        self.cluster.nodes.pop().kill()

    def remove_member(self):
        self.ctl("member", "remove", 3)

    def kill_leader(self):
        leader = self.cluster.leader()
        self.cluster.nodes[leader].kill()
        return leader

    def kill_follower(self, killed):
        """Leaves the leader alone, which is the node that looks healthy longest."""
        def follower():
            return [index for index in range(3) if index != killed and self.cluster.status(index)["role"] == "follower"]
        self.cluster.nodes[wait_until(follower, 120, "a node follows")[0]].kill()

    def kill_nodes(self):
        for node in self.cluster.nodes:
            node.kill()

    def kill_reader(self):
        self.reader.process.kill()

    def start_bare_reader(self):
        """One with no state and no gateway, at the same address."""
        Reader(self.cluster, name="bare", keys={"listen": self.reader.address, "gateway": None}, wait=False)
        wait_until(lambda: self.reader.request("/healthz").status == 200, 120, "the new reader responds")


def browse(stage, script):
    settings = {"url": stage.reader.url, "token": TOKEN, "chromium": shutil.which("chromium"), "shots": SHOTS}
    with subprocess.Popen(["node", script, json.dumps(settings)], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                          text=True) as tour:
        try:
            for line in tour.stdout:
                name, *arguments = json.loads(line)
                print(json.dumps(getattr(stage, name)(*arguments)), file=tour.stdin, flush=True)
        except BaseException:
            tour.terminate()
            raise
    assert tour.returncode == 0, "the tour failed; see above"


def main(run, **options):
    if not shutil.which("chromium"):
        scenario.skip("needs chromium (deploy/install-deps.sh browser)")
    packages = clients.install("console-npm", HERE)
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as parent:
        copy = pathlib.Path(shutil.copytree(HERE, pathlib.Path(parent) / "console"))
        (copy / "node_modules").symlink_to(packages)
        scenario.main(lambda cluster: run(cluster, copy), programs=(c.NODE, c.GATEWAY, c.CTL, READER), **options)


if __name__ == "__main__":
    main(lambda cluster, scripts: browse(Stage(cluster), scripts / "tour.mjs"))
