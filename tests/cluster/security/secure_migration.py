"""A running cluster of the last release is upgraded, moves to `permissive` and then to `required` security by two rolling restarts, and
is rolled back in reverse order, down to the released programs. No call fails. `maroonctl security --check` fails while anything uses
plaintext, and passes once nothing has for --window seconds.

With durability memory, each restarted node fetches a snapshot, so transfers run between every two modes that meet. With disk, the node
in the middle of each roll loses its data.

    secure_migration.py [--durability memory|disk] [--gateways N] [--window SECONDS] [--default-timing]"""
import argparse
import shutil

from lib import cluster as c
from lib import http, released, rolling, scenario
from lib.process import wait_until


class Operator:
    def __init__(self, cluster, on_disk, window_s):
        self.cluster, self.on_disk, self.window_s = cluster, on_disk, window_s
        self.clients = rolling.Clients(cluster)
        self.gateways = range(len(cluster.gateways))

    def roll_nodes(self, program=None, keys=None, tls=False):
        """tls: whether a restarted node is asked over TLS."""
        cluster = self.cluster
        for index, node in enumerate(cluster.nodes):
            loses_state = not self.on_disk or index == 1
            snapshots = rolling.logged(node, "snapshot_fetched")
            assert node.stop() == 0, node.tail()
            if self.on_disk and loses_state:
                shutil.rmtree(cluster.workdir / f"{node.name}.data")
            rolling.reconfigure(node, program, keys)
            http.SECURED.pop(cluster.admin(index), None)
            if tls:
                cluster.use_admin_identity(cluster.admin(index))
            node.start()
            cluster.wait_node_ready(index)
            assert self.on_disk or rolling.logged(node, "snapshot_fetched") > snapshots, f"{node.name} fetched no snapshot"
            self.clients.wait_progress()

    def roll_gateway(self, index, program=None, keys=None):
        self.clients.stop(index)  # as a load balancer drains it
        rolling.restart(self.cluster.gateways[index], program, keys)
        rolling.wait_gateway_ready(self.cluster, index)
        self.clients.start(index)

    def roll_gateways(self, program=None, keys=None):
        for index in self.gateways:
            self.roll_gateway(index, program, keys)

    def check(self, window_s=60):
        return self.cluster.try_ctl("security", "--check", "--window", window_s)

    def wait_check_names(self, *addresses):
        def fails():
            done = self.check()
            return done.returncode == 1 and all(address in done.stdout + done.stderr for address in addresses)
        wait_until(fails, 60, f"security --check fails and names {addresses}", 0.5)

    def plain_statuses(self):
        return {http.request(self.cluster.admin(index), "/v1/status", tls=False).status for index in range(3)}


def secure(operator, identities):
    cluster = operator.cluster
    assert operator.check().returncode == 1, "the check passes on a cluster without identities"

    print("step 1: identity-file and security = permissive", flush=True)
    operator.roll_nodes(keys={"identity-file": identities.node, "security": "permissive"}, tls=True)
    operator.wait_check_names(*(cluster.network.hosts[gateway.name] for gateway in cluster.gateways))
    operator.roll_gateways(keys={"identity-file": identities.gateway, "security": "permissive"})

    print("step 2: security --check", flush=True)
    assert operator.plain_statuses() == {200}
    operator.wait_check_names(cluster.network.hosts["client"])
    wait_until(lambda: operator.check(operator.window_s).returncode == 0, 180, "security --check passes", 0.5)

    print("step 3: required", flush=True)
    operator.roll_nodes(keys={"security": None}, tls=True)
    operator.roll_gateways(keys={"security": None})
    assert operator.plain_statuses() == {426}
    wait_until(lambda: operator.check().returncode == 0, 30, "security --check passes in required mode", 0.5)
    print(cluster.ctl("security"), flush=True)


def roll_back(operator):
    print("back to permissive", flush=True)
    operator.roll_gateways(keys={"security": "permissive"})
    operator.roll_nodes(keys={"security": "permissive"}, tls=True)
    print("back to plaintext", flush=True)
    off = {"identity-file": None, "security": None}
    operator.roll_gateways(keys=off)
    operator.roll_nodes(keys=off)
    operator.cluster.use_plain_admin()
    assert operator.plain_statuses() == {200}


def migration(cluster, arguments, old_node, old_gateway):
    cluster.node_programs = dict.fromkeys(range(3), old_node)
    cluster.gateway_program = old_gateway
    keys = {"durability": arguments.durability, **rolling.SHORT_LOG, **({} if arguments.default_timing else rolling.QUIET)}
    cluster.start(gateways=arguments.gateways, etcd=1, node_keys=keys)
    rolling.wrap_log(cluster)
    operator = Operator(cluster, arguments.durability == "disk", arguments.window)
    operator.clients.start(*operator.gateways)
    operator.roll_nodes(c.NODE)
    operator.roll_gateways(c.GATEWAY)
    secure(operator, cluster.make_identities())
    roll_back(operator)
    print("back to the release", flush=True)
    operator.roll_gateways(old_gateway)
    operator.roll_nodes(old_node)
    operator.clients.finish()


if __name__ == "__main__":
    parser = argparse.ArgumentParser()
    parser.add_argument("--durability", choices=("memory", "disk"), default="memory")
    parser.add_argument("--gateways", type=int, default=2)
    parser.add_argument("--window", type=int, default=2)
    parser.add_argument("--default-timing", action="store_true")
    chosen = parser.parse_args()
    programs = released.programs()
    scenario.main(lambda cluster: migration(cluster, chosen, *programs), programs=(c.NODE, c.GATEWAY, c.CTL))
