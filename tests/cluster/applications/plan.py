"""Each verdict of a deployment's plan and each --allow flag, through maroonctl and a real node: first a node of the last release, then
this build on its data at level 7, then at the newest level. Finally `app dev`, which only warns."""
import base64
import itertools
import os
import pty
import re
import subprocess

from lib import cluster as c
from lib import apps, http, local, maroonctl, released, scenario
from lib.process import Process, wait_until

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

    def __init__(self, cluster, program):
        self.cluster, self.port = cluster, local.free_port()
        self.address, self.admin = f"127.0.0.1:{self.port}", f"127.0.0.1:{self.port + 1}"
        self.parts, self.folders, self.numbers = dict(FIRST), {}, itertools.count(1)
        self.start(program)
        self.gateway = Process("gateway", [c.absolute(c.GATEWAY), "--key-range", "1", "--http-port", self.port, "--node-urls",
                                           f"/ip4/127.0.0.1/udp/{self.port}"], cluster.workdir)
        cluster.others.append(self.gateway.start())

    def start(self, program):
        self.node = Process("node", [program, "--applications", "echo", "--port", self.port, "--durability", "disk", "--admin", self.admin,
                                     "--state-bytes", "8M", "--data-dir", self.cluster.workdir / "data"], self.cluster.workdir)
        self.cluster.others.append(self.node.start())
        wait_until(lambda: http.request(self.admin, "/readyz").status == 200 and self.level() >= 7, 300, "it is ready", alive=[self.node])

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
        key = tuple(parts.values())
        if key not in self.folders:
            self.folders[key] = self.cluster.workdir / str(len(self.folders)) / "shop"
            write(self.folders[key], parts)
        return self.folders[key]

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


def with_released_node(shop):
    """Returns the hash of the first version."""
    shop.deploy(0)
    first = shop.active()
    assert not shop.pay(1)
    shop.watch(101)
    has(shop.deploy(0, stages="OPEN = 0; PAID = 1; SENT = 2;"), "warning: the nodes run an older release", "1 call waits")
    return first


def at_level_7(shop):
    assert shop.level() == 7
    has(shop.deploy(1, *EVERYTHING, stages="OPEN = 0; SENT = 1; PAID = 2;"),
        r"^! Stage PAID = 1 -> 2 .*\[refused\]", "cannot be carried out")
    assert shop.pay(1)
    shop.watch(102)
    has(shop.deploy(1, index=""), r"^! Order - index by_customer .*\[--allow waiting-calls: 2 calls\]", "needs --allow waiting-calls")
    has(shop.deploy(1, "--allow", "package", "--allow", "stored-values", index=""), "needs --allow waiting-calls")
    has(shop.deploy(2, "--allow", "everything", index=""), "--allow.*everything")
    has(shop.deploy(1, more="uint64 cents = 5;"), r"^! Order rows move 1 row, .*\[--allow waiting-calls: 2 calls\]")
    said = shop.deploy(0, json="orderID")
    has(said, r"^ state \d.* of 8.0 MiB", "2 calls wait")
    assert "warning" not in said
    shop.finish(101)
    shop.finish(102)


def call_starts_at_the_prompt(shop):
    """The plan is made again after the answer."""
    before = shop.active()
    ours, theirs = pty.openpty()
    with subprocess.Popen(shop.command("app", "deploy", shop.folder({"note": 16})), stdin=theirs, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT) as command:
        try:
            said = b""
            while b"[y/N]" not in said:
                more = os.read(command.stdout.fileno(), 4096)
                assert more, said
                said += more
            assert b"--allow" not in said, said
            shop.watch(103)
            os.write(ours, b"y\n")
            has(command.communicate(timeout=600)[0].decode(), "the plan has changed", r"\[--allow waiting-calls: 1 call\]")
        finally:
            command.kill()
            os.close(ours)
            os.close(theirs)
    assert command.returncode == 1 and shop.active() == before


def at_newest_level(shop):
    shop.ctl(0, "upgrade")
    wait_until(lambda: shop.level() == c.LEVEL, 300, "the level rises")
    call_starts_at_the_prompt(shop)
    has(shop.deploy(1, note=16), r"^! Order note string 8 -> string 16 waiting calls are paused .*: 1 call\]")
    has(shop.deploy(0, "--allow=waiting-calls", note=16), "warning: accepting changes that need --allow waiting-calls")
    has(shop.deploy(0, index="", more="uint64 cents = 5;", json="key"), "^ Order index by_customer stays",
        "^! Key id json_name orderID -> key", r"^ Order \d+ -> \d+ bytes per row \d+ in the state, 24 in indexes")
    shop.finish(103)
    shop.watch(105)
    has(said := shop.deploy(1, more=""), r"^! Order - cents .*wait in vain.*\[--allow waiting-calls: 1 call\]")
    assert "by_customer" not in said, "an earlier plan has listed the index"
    has(shop.deploy(1, stages="OPEN = 0; PAID = 1; SENT = 2; VOID = 3;"), r"^! Stage \+ VOID .*\[--allow waiting-calls: 1 call\]")
    shop.finish(105)


def full_state(shop):
    for number in range(1000, 6000, 500):
        shop.pay(number, 499)
    large = {"more": "uint64 weight = 5; uint64 size = 7; bytes photo = 8 [(maroon.max_bytes) = 2000];"}
    said = shop.deploy(1, *EVERYTHING, **large)
    needed = re.search(r"^! state .* of 8.0 MiB .*`maroonctl set state-bytes (\d+)M`.*\[refused\]", said, re.M).group(1)
    shop.ctl(0, "set", "state-bytes", f"{int(needed) - 1}M")
    shop.deploy(1, **large)
    shop.ctl(0, "set", "state-bytes", f"{needed}M")
    has(shop.deploy(0, **large), "rows move 5,007 rows")
    for number in range(1000, 6000, 500):  # moves every row
        assert shop.pay(number, 499)
    assert not shop.pay(7000)


def rollback_and_package(shop, first):
    has(shop.ctl(1, "app", "activate", "shop", first, "--yes"), r"^! Stage - SENT .*\[--allow stored-values\]")
    shop.ctl(0, "app", "activate", "shop", first, "--yes", "--allow", "stored-values")
    shop.parts = dict(FIRST)
    assert shop.active() == first and shop.pay(1)
    has(shop.deploy(1, more="uint64 weight = 5;"), r"^! Order weight = 5 .*removed field cents.*\[refused\]")
    has(shop.deploy(1, package="other.shop.v1"), r"^! package acme.shop.v1 -> other.shop.v1 .*\[--allow package\]")
    shop.deploy(0, "--allow", "package", package="other.shop.v1")
    assert shop.pay(1)
    shop.deploy(1, more="uint64 weight = 5; uint64 size = 7;", package="other.shop.v1")
    wait_until(lambda: subprocess.run(shop.command("app", "prune", "shop", "--yes"), check=False).returncode == 0, 300, "it is pruned")
    has(shop.ctl(0, "app", "prune", "shop", "--yes"), r"\Ashop: pruned; \w+ stays, because it was uploaded.*\n\Z")
    shop.deploy(0, more="uint64 weight = 5; uint64 size = 7;")


def call_outlives_its_method(shop):
    call = shop.watch(104)
    has(shop.ctl(0, "task", "move", call), "runs its compensations", f"^{call}: done$")
    has(shop.ctl(0, "task", "show", call), f"task move {call} its compensations run")
    has(shop.deploy(0, package="other.shop.v2"), r"^! package other.shop.v1 -> other.shop.v2",
        "^! Shop.Watch - method .*clients of waiting calls lose this path")
    for selection in (call, "other.shop.v1.Shop/Watch", "--all"):
        has(shop.ctl(1, "task", "move", selection, "--yes"), "active version has no method other.shop.v1.Shop/Watch", "nothing was changed")
    shop.pay(104)
    assert shop.ended(call)["result"] == {"paid": True}
    shop.deploy(0, package="other.shop.v3")
    shop.pay(104)  # by now the nodes no longer list the call's version
    assert shop.ended(call)["result"] == {"paid": True}
    shop.gateway.kill()
    shop.gateway.start()
    answer = shop.ended(call)
    assert answer["result"] is None and base64.b64decode(answer["resultProto"]) == b"\x08\x01", answer


def row_is_too_wide(shop):
    shop.pay(2 ** 40)
    shop.deploy(0, customer="uint32")
    has(shop.ctl(0, "app", "rows", "shop"), f'"customer":"{2 ** 40}","stage":"PAID"')


def dev_only_warns(cluster):
    port, folder = local.free_port(), cluster.workdir / "dev" / "shop"
    write(folder, {**FIRST, "stages": "OPEN = 0; PAID = 1; SENT = 2;"})
    dev = Process("dev", [c.absolute(c.CTL), "app", "dev", folder], folder.parent, environment={
        "PORT": str(port), "GATEWAY_PORT": str(port), "TMPDIR": str(cluster.workdir), "HOME": str(folder.parent)}).start()
    cluster.others.append(dev)
    wait_until(lambda: "is served after" in dev.tail(1000), 300, "it is served", alive=[dev])
    (folder / "shop.proto").write_text(PROTO.format(**FIRST))
    wait_until(lambda: dev.tail(1000).count("is served after") >= 2, 300, "the change is served", alive=[dev])
    has(dev.tail(1000), "warning: accepting changes that need --allow stored-values")
    (folder / "shop.proto").write_text(PROTO.format(**{**FIRST, "stages": "OPEN = 0; PAID = 2;"}))
    wait_until(lambda: "[refused]" in dev.tail(1000), 300, "the change is refused", alive=[dev])


def plans(cluster, released_node):
    shop = Shop(cluster, released_node)
    first = with_released_node(shop)
    shop.node.kill()
    shop.start(c.absolute(c.NODE))
    c.wait_executed(shop.node, shop.admin, [shop.admin], 300)
    at_level_7(shop)
    at_newest_level(shop)
    rollback_and_package(shop, first)
    call_outlives_its_method(shop)
    row_is_too_wide(shop)
    full_state(shop)  # last, because a full state evicts old versions
    dev_only_warns(cluster)


if __name__ == "__main__":
    old_node = released.programs("6cfbd354")[0]
    scenario.main(lambda cluster: plans(cluster, old_node), programs=(c.NODE, c.GATEWAY, c.CTL), root=False)
