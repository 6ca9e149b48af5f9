"""Each verdict of a deployment's plan and each --allow flag, through maroonctl and a real node, and `app dev`, which only warns."""
import base64
import os
import pty
import re
import subprocess

from lib import cluster as c
from lib import local
from lib.cases import SharedCluster
from lib.plans import EVERYTHING, FIRST, PROTO, Shop, has, write
from lib.process import Process, wait_until

TIMERS_PROTO = """enum Reason { NONE = 0; %s }
message Order { option (maroon.table) = {key: "id"}; uint32 id = 1; Reason reason = 2; }
message Key { %s id = 1; }
service Desk {
  rpc Place(Order) returns (Order);
  rpc Expire(Key) returns (Key) { option (maroon.internal) = true; option (maroon.durable) = true; }
}
"""
TIMERS_SOURCE = """enum mrn_code desk_place(const struct desk_order *in, struct desk_order *out) {
    desk_expire_later(86400 * MRN_SECOND, &(struct desk_key){in->id});
    return MRN_CODE_OK;
}
enum mrn_code desk_expire(struct mrn_task *task, const struct desk_key *in, struct desk_key *out) { return MRN_CODE_OK; }
"""


class Plans(SharedCluster):
    @classmethod
    def start(cls):
        """A plan depends on all earlier versions and rows, so each case starts its own node."""

    def start_shop(self):
        shop = Shop(self.cluster, folder=self.id())
        self.addCleanup(shop.node.kill)
        self.addCleanup(shop.gateway.kill)
        shop.deploy(0)
        assert not shop.pay(1)
        return shop

    def test_renumbered_enum_is_refused(self):
        shop = self.start_shop()
        has(shop.deploy(1, *EVERYTHING, stages="OPEN = 0; SENT = 1; PAID = 2;"),
            r"^! Stage PAID = 1 -> 2 .*\[refused\]", "cannot be carried out")
        assert shop.pay(1)

    def test_call_starts_at_the_prompt(self):
        """The plan is made again after the answer."""
        shop = self.start_shop()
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

    def test_changes_that_affect_waiting_calls(self):
        shop = self.start_shop()
        shop.deploy(0, json="orderID")
        shop.watch(103)
        has(shop.deploy(1, note=16), r"^! Order note string 8 -> string 16 waiting calls are paused .*: 1 call\]")
        has(shop.deploy(1, "--allow", "package", "--allow", "stored-values", note=16), "needs --allow waiting-calls")
        has(shop.deploy(2, "--allow", "everything", note=16), "--allow.*everything")
        has(shop.deploy(0, "--allow=waiting-calls", note=16), "warning: accepting changes that need --allow waiting-calls")
        has(shop.deploy(0, index="", more="uint64 cents = 5;", json="key"), "^ Order index by_customer stays",
            "^! Key id json_name orderID -> key", r"^ Order \d+ -> \d+ bytes per row \d+ in the state, 24 in indexes")
        shop.finish(103)
        shop.watch(105)
        has(said := shop.deploy(1, more=""), r"^! Order - cents .*wait in vain.*\[--allow waiting-calls: 1 call\]")
        assert "by_customer" not in said, "an earlier plan has listed the index"
        has(shop.deploy(1, stages="OPEN = 0; PAID = 1; SENT = 2;"), r"^! Stage \+ SENT .*\[--allow waiting-calls: 1 call\]")
        shop.finish(105)

    def test_delayed_calls_start_in_the_new_version(self):
        shop = self.start_shop()

        def deploy(status, values, key, *flags):
            return shop.ctl(status, "app", "deploy", shop.solo.write("desk", TIMERS_PROTO % (values, key), TIMERS_SOURCE), "--yes", *flags)
        deploy(0, "", "uint32")
        assert shop.solo.call("desk.v1.Desk", "Place", {"id": 1}).status == 200
        assert "call waits" not in deploy(0, "LATE = 1;", "uint32")
        deploy(0, "LATE = 1;", "fixed32", "--allow", "waiting-calls")  # the call stays in the version that can read its request
        has(deploy(1, "LATE = 1; LOST = 2;", "fixed32"), r"^! Reason \+ LOST .*\[--allow waiting-calls: 1 call\]")

    def test_rollback_package_and_prune(self):
        shop = self.start_shop()
        first = shop.active()
        shop.deploy(0, stages="OPEN = 0; PAID = 1; SENT = 2;", note=16, index="", more="uint64 cents = 5;", json="key")
        assert shop.pay(1)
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

    def test_call_outlives_its_method(self):
        shop = self.start_shop()
        call = shop.watch(104)
        has(shop.ctl(0, "task", "move", call), "runs its compensations", f"^{call}: done$")
        has(shop.ctl(0, "task", "show", call), f"task move {call} its compensations run")
        has(shop.deploy(0, package="acme.shop.v2"), r"^! package acme.shop.v1 -> acme.shop.v2",
            "^! Shop.Watch - method .*clients of waiting calls lose this path")
        for selection in (call, "acme.shop.v1.Shop/Watch", "--all"):
            has(shop.ctl(1, "task", "move", selection, "--yes"),
                "active version has no method acme.shop.v1.Shop/Watch", "nothing was changed")
        shop.pay(104)
        assert shop.ended(call)["result"] == {"paid": True}
        shop.deploy(0, package="acme.shop.v3")
        shop.pay(104)  # by now the nodes no longer list the call's version
        assert shop.ended(call)["result"] == {"paid": True}
        shop.gateway.kill()
        shop.gateway.start()
        answer = shop.ended(call)
        assert answer["result"] is None and base64.b64decode(answer["resultProto"]) == b"\x08\x01", answer

    def test_row_is_too_wide(self):
        shop = self.start_shop()
        shop.pay(2 ** 40)
        shop.deploy(0, customer="uint32")
        has(shop.ctl(0, "app", "rows", "shop"), f'"customer":"{2 ** 40}","stage":"PAID"')

    def test_full_state(self):
        shop = self.start_shop()
        for number in range(1000, 6000, 500):
            shop.pay(number, 499)
        large = {"more": "uint64 weight = 5; uint64 size = 7; bytes photo = 8 [(maroon.max_bytes) = 2000];"}
        said = shop.deploy(1, *EVERYTHING, **large)
        needed = re.search(r"^! state .* of 8.0 MiB .*`maroonctl set state-bytes (\d+)M`.*\[refused\]", said, re.M).group(1)
        shop.ctl(0, "set", "state-bytes", f"{int(needed) - 1}M")
        shop.deploy(1, **large)
        shop.ctl(0, "set", "state-bytes", f"{needed}M")
        has(shop.deploy(0, **large), "rows move 5,001 rows")
        for number in range(1000, 6000, 500):  # moves every row
            assert shop.pay(number, 499)
        assert not shop.pay(7000)

    def test_dev_only_warns(self):
        port, folder = local.free_port(), self.cluster.workdir / "dev" / "shop"
        write(folder, {**FIRST, "stages": "OPEN = 0; PAID = 1; SENT = 2;"})
        dev = Process("dev", [c.absolute(c.CTL), "app", "dev", folder], folder.parent, environment={
            "PORT": str(port), "GATEWAY_PORT": str(port), "TMPDIR": str(self.cluster.workdir), "HOME": str(folder.parent)}).start()
        self.cluster.others.append(dev)
        wait_until(lambda: "is served after" in dev.tail(1000), 300, "it is served", alive=[dev])
        (folder / "shop.proto").write_text(PROTO.format(**FIRST))
        wait_until(lambda: dev.tail(1000).count("is served after") >= 2, 300, "the change is served", alive=[dev])
        has(dev.tail(1000), "warning: accepting changes that need --allow stored-values")
        (folder / "shop.proto").write_text(PROTO.format(**{**FIRST, "stages": "OPEN = 0; PAID = 2;"}))
        wait_until(lambda: "[refused]" in dev.tail(1000), 300, "the change is refused", alive=[dev])


if __name__ == "__main__":
    Plans.main(root=False, secure=False)
