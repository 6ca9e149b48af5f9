"""A secured cluster of the previous release becomes one of this build while it works: node after node, gateway after gateway. No request
fails, nothing is lost, all states are equal. One node goes back to the released build with the same directory, and forward again. Then
the cluster's level is raised, still under load, and a node joins with an empty disk. Throughout, durable calls wait, and a load of others
starts child calls and makes payments.

    upgrade.py [--durability disk|memory]"""
import argparse
import shutil

from lib import cluster as c
from lib import http, lockers, released, scenario
from lib.payroll import Payroll
from lib.process import wait_passes, wait_until

parser = argparse.ArgumentParser()
parser.add_argument("--durability", default="disk")
arguments = parser.parse_args()


def check(cluster):
    """No node is in quarantine, none has an alarm. A busy machine causes elections and alarms that pass; a quarantine stays."""
    def healthy():
        for index in range(len(cluster.nodes)):
            status = cluster.status(index)
            assert status["role"] in ("leader", "follower") and not status["alarms"], status
    wait_passes(healthy, 60, "all nodes are healthy")


def replace_node(cluster, index, program):
    """As an operator does it: stop, start the other program with the same configuration, wait until it is ready."""
    node = cluster.nodes[index]
    role = cluster.status(index)["role"]
    assert node.stop() == 0, node.tail()
    node.command[0] = str(c.absolute(program))
    node.start()
    cluster.wait_node_ready(index)
    check(cluster)
    print(f"n{index} ({role}) runs {program}", flush=True)


def replace_gateway(cluster, index):
    gateway = cluster.gateways[index]
    assert gateway.stop() == 0, gateway.tail()
    gateway.command[0] = str(c.absolute(c.GATEWAY))
    gateway.start()
    wait_until(lambda: http.request(cluster.gateway_addresses[index], "/readyz", timeout=2).status == 200, 60,
               f"g{index} is ready", alive=[gateway])


def raise_level(cluster):
    wait_until(lambda: not any(cluster.status(index)["notUpgradable"] for index in range(3)), 60, "the nodes know each other's programs")
    said = cluster.ctl("upgrade")
    assert f"the cluster is now at level {c.LEVEL}" in said, said
    wait_until(lambda: all(cluster.status(index)["level"] == c.LEVEL for index in range(3)), 60, "every node has executed the step")


class Loads:
    """Clients of one gateway or the other, whose every answer is checked."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.count = self.deposited = 0
        self.longest_ms = 0.0
        self.running = {}

    def begin(self, gateway):
        self.count += 1
        self.running[gateway] = self.cluster.start_load(gateway, count=0, seconds=3600, timeout=3600, connections=16, seed=self.count,
                                                        first_account=100000 * self.count)

    def end(self, gateway):
        result = self.running.pop(gateway).end()
        assert result["ok"] > 0, result
        self.deposited += result["deposited"]
        self.longest_ms = max(self.longest_ms, result["max_ms"])


class Calls:
    """Durable calls that begin under the released build. Two finish after each stage of the upgrade."""
    COUNT = 20

    def __init__(self, cluster, billing, payroll):
        self.cluster, self.billing, self.payroll = cluster, billing, payroll
        self.waiting = list(range(1, self.COUNT + 1))
        wait_until(lambda: cluster.status(cluster.leader())["level"] == released.LEVEL, 60, "the release's level")
        cluster.ctl("app", "deploy", lockers.SAMPLE / "lockers.wasm", "--yes")
        for number in self.waiting:
            assert lockers.call(cluster, "Add", {"id": number, "code": str(number), "balance": 11 * number}).status == 200
            assert lockers.hold(cluster, number, prefer="respond-async").status == 202
        assert lockers.bill(cluster, 1, prefer="respond-async").status == 202
        wait_until(lambda: billing.keys, 60, "the released gateway has sent the external call")
        payroll.start()

    def finish_two(self):
        for number in self.waiting[:2]:
            lockers.finish_hold(self.cluster, number)
        del self.waiting[:2]
        self.payroll.next_stage()

    def finish_all(self):
        while self.waiting:
            self.finish_two()
        self.payroll.finish()
        self.billing.open.set()
        assert lockers.bill(self.cluster, 1).json() == {"id": "1", "proof": lockers.PROOF}
        assert len(self.billing.keys) == 1, self.billing.keys


def upgrade(cluster, old_node, old_gateway):
    cluster.node_programs = {index: old_node for index in range(3)}
    cluster.gateway_program = old_gateway
    cluster.start_network()
    payroll = Payroll(cluster)
    billing = lockers.Billing(cluster)
    # Billing responds only at the end, and a stopping gateway would wait for it.
    cluster.start_rest(nodes=3, gateways=2, etcd=1, node_keys={"durability": arguments.durability},
                       gateway_keys={"outside-file": billing.file, "drain-s": 1})
    calls = Calls(cluster, billing, payroll)
    loads = Loads(cluster)
    loads.begin(0)
    loads.begin(1)
    for index in range(3):
        replace_node(cluster, index, c.NODE)
        calls.finish_two()
    for gateway in range(2):
        loads.end(gateway)  # clients go to the other one
        replace_gateway(cluster, gateway)
        loads.begin(gateway)
    replace_node(cluster, 1, old_node)
    calls.finish_two()
    replace_node(cluster, 1, c.NODE)
    raise_level(cluster)
    cluster.nodes[2].kill()
    if arguments.durability == "disk":
        shutil.rmtree(cluster.workdir / "n2.data")
    cluster.nodes[2].start()
    cluster.wait_node_ready(2)
    calls.finish_all()
    for gateway in range(2):
        loads.end(gateway)
    assert cluster.total(0) == cluster.total(1) == loads.deposited
    cluster.wait_equal()
    check(cluster)
    print(f"longest wait for an answer: {loads.longest_ms:.0f} ms")


if __name__ == "__main__":
    programs = released.programs()
    scenario.main(lambda cluster: upgrade(cluster, *programs), programs=(c.NODE, c.GATEWAY, c.CTL, c.LOAD), secure=True)
