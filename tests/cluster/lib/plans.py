"""A shop whose schema changes with each deployment, for tests of what a deployment's plan says."""
import hashlib
import itertools
import re
import subprocess

from . import cluster as c
from . import apps, http, local, maroonctl
from .process import wait_until
from .solo import Solo

EVERYTHING = ("--allow", "package,stored-values,waiting-calls")
PROTO = """syntax = "proto3";
package {package};
import "maroon/options.proto";
enum Stage {{ {stages} }}
message Order {{
  option (maroon.table) = {{key: "id" {index}}};
  uint64 id = 1; {customer} customer = 2; Stage stage = 3; string note = 4 [(maroon.max_bytes) = {note}]; {more}
}}
message Key {{ uint64 id = 1 [json_name = "{json}"]; uint32 count = 2; }}
message Answer {{ bool paid = 1; }}
service Shop {{
  rpc Pay(Key) returns (Answer);
  rpc Watch(Key) returns (Answer) {{ option (maroon.durable) = true; }}
}}
"""
SOURCE = """#include "shop.h"
enum mrn_code shop_pay(const struct shop_key *request, struct shop_answer *response) {{
    struct shop_order order;
    for (uint64_t id = request->id; id <= request->id + request->count; id++) {{
        shop_order_get(id, &order);
        response->paid = order.stage == SHOP_PAID;
        order.customer = id;
        order.stage = SHOP_PAID;
        shop_order_save(&order);
    }}
    return MRN_CODE_OK;
}}
enum mrn_code shop_watch(struct mrn_task *task, const struct shop_key *request, struct shop_answer *response) {{
    struct shop_order order;
    shop_order_get(request->id, &order);
    shop_order_wait(task, &order, MRN_FOREVER);
    {read}
    response->paid = order.stage == SHOP_PAID;
    return MRN_CODE_OK;
}}
"""
SCAN = "struct shop_order_scan scan = shop_order_by_customer(request->id); shop_order_next(&scan, &order);"
FIRST = {"package": "acme.shop.v1", "stages": "OPEN = 0; PAID = 1;", "index": 'index {name: "by_customer" fields: ["customer", "id"]}',
         "note": 8, "more": "", "json": "id", "customer": "uint64"}


def write(folder, parts):
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "Makefile").write_text(apps.makefile("shop"))
    (folder / "shop.c").write_text(SOURCE.format(read=SCAN if parts["index"] else "shop_order_get(request->id, &order);"))
    (folder / "shop.proto").write_text(PROTO.format(**parts))


class Shop:
    """One node, one gateway, and the application's active version."""

    def __init__(self, cluster, node=c.NODE, folder=""):
        """The Shops of one cluster share the folders of their versions, so that each version is built once."""
        self.solo = Solo(cluster, local.free_port(), "--state-bytes", "8M", node=node, folder=folder)
        self.node, self.gateway, self.address, self.admin = self.solo.node, self.solo.gateway, self.solo.address, self.solo.admin
        self.versions = cluster.workdir / "versions"
        self.parts, self.numbers = dict(FIRST), itertools.count(1)
        wait_until(lambda: self.level() >= 7, 300, "it takes deployments", alive=[self.node])

    def level(self):
        return http.request(self.admin, "/v1/applications").json()["level"]

    def active(self):
        versions = http.request(self.admin, "/v1/applications").json()["applications"]
        return next((version["code"] for version in versions if version["status"] == "active"), None)

    def command(self, *words):
        return [c.absolute(c.CTL), "--admin", self.admin, *map(str, words)]

    def ctl(self, status, *words):
        """Returns the output. A command that fails must leave the active version alone."""
        before = self.active()
        done = maroonctl.run(*words, admin=self.admin, status=None, stderr=subprocess.STDOUT)
        print(f"$ {' '.join(map(str, words))}\n{done.stdout}", flush=True)
        assert done.returncode == status, done
        assert status == 0 or self.active() == before
        return re.sub(" +", " ", done.stdout)

    def folder(self, changes):
        parts = {**self.parts, **changes}
        folder = self.versions / hashlib.sha256(repr(parts).encode()).hexdigest()[:8] / "shop"
        if not folder.exists():
            write(folder, parts)
        return folder

    def deploy(self, status, *flags, **changes):
        said = self.ctl(status, "app", "deploy", self.folder(changes), "--yes", *flags)
        if status == 0:
            self.parts.update(changes)
        return said

    def call(self, method, message, headers=None):
        """Retries with the same key until the gateway knows the service and reaches the node."""
        headers = {"Idempotency-Key": f"call {next(self.numbers)}", **(headers or {})}
        return http.call_until(http.has_result, self.address, self.parts["package"] + ".Shop", method, message, headers, alive=[self.node])

    def pay(self, number, count=0):
        """Returns whether the order was paid before."""
        answer = self.call("Pay", {"id": number, "count": count})
        assert answer.status == 200, answer
        return answer.json().get("paid", False)

    def watch(self, number):
        answer = self.call("Watch", {"id": number}, {"Idempotency-Key": f"watch {number}", "Prefer": "respond-async"})
        assert answer.status == 202, answer
        wait_until(lambda: http.request(self.address, f"/v1/tx/{answer.json()['id']}").json().get("state") == "waiting", 300, "it waits")
        return answer.json()["id"]

    def ended(self, call):
        def executed():
            answer = http.request(self.address, f"/v1/tx/{call}").json()
            return answer.get("state") == "executed" and answer
        return wait_until(executed, 300, f"call {call} ends")

    def finish(self, number):
        self.pay(number)
        answer = self.call("Watch", {"id": number}, {"Idempotency-Key": f"watch {number}"})
        assert answer.status == 200 and answer.json()["paid"], answer


def has(said, *patterns):
    for pattern in patterns:
        assert re.search(pattern, said, re.M), (pattern, said)
