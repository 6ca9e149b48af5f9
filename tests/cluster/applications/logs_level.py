"""Logging needs level 8. Until the step, a module that logs is refused with advice, one that does not log is deployed as before, and
traps, background failures and counters are already reported. After the step, the same file is accepted."""
from lib import cluster as c
from lib import diary, http, maroonctl, released, scenario
from lib.process import wait_until

ADVICE = "maroonctl upgrade"


def run(cluster):
    old_node, _ = released.programs("6cfbd354")
    logging = diary.build(cluster.workdir, legacy=True) / "diary.wasm"
    quiet = diary.build(cluster.workdir, "quiet", quiet=True, legacy=True) / "diary.wasm"
    cluster.node_programs = {0: old_node}
    cluster.start(nodes=1, gateways=1, etcd=1, node_keys={"durability": "disk", **c.CALM})
    admin, gateway, node = cluster.admin(0), cluster.gateway_addresses[0], cluster.nodes[0]

    assert ADVICE in maroonctl.run("app", "deploy", logging, "--yes", admin=admin, status=1).stderr
    maroonctl.run("app", "deploy", quiet, "--yes", admin=admin)  # the released node accepts what today's headers build
    assert "upgrade maroon-node" in maroonctl.run("app", "logs", admin=admin, status=1).stderr

    assert node.stop() == 0
    node.command[0] = str(c.absolute(c.NODE))
    node.start()
    cluster.wait_executed(0, 300)
    cluster.wait_level(0, 7)
    assert ADVICE in maroonctl.run("app", "deploy", logging, "--yes", admin=admin, status=1).stderr
    answer = http.request(admin, "/v1/applications/upload", "POST", logging.read_bytes())
    assert answer.status == 409 and ADVICE in answer.json()["message"], answer

    wait_until(lambda: http.call(gateway, diary.SERVICE, "Write", {}, timeout=300).status == 200, 300, "the gateway serves the diary")
    assert diary.call(gateway, "Divide", {"value": "0"}, code="internal").json()["message"].startswith("the method divides by zero")
    diary.call(gateway, "Start", {"value": "0"})
    wait_until(lambda: "audit 000 found" in node.tail(), 60, "the node logs the background failure")
    printed = maroonctl.run("app", "logs", admin=admin).stdout
    assert "trap in share_of: internal: the method divides by zero" in printed and "background call failed" in printed, printed
    assert diary.calls(admin, "Divide", "internal") == 1
    assert wait_until(lambda: diary.calls(admin, "Audit", "failed_precondition"), 60, "the background call is counted") == 1

    maroonctl.run("upgrade", admin=admin)
    maroonctl.run("app", "deploy", logging, "--yes", admin=admin)
    diary.call(gateway, "Write", {"text": "aGVsbG8=", "count": 1})
    assert maroonctl.run("app", "logs", admin=admin).stdout.endswith(": hello\n")


if __name__ == "__main__":
    scenario.main(run, programs=(c.NODE, c.GATEWAY, c.CTL))
