"""The CA of a running cluster is replaced in three steps, under checked load and without a restart. Each process has its own copy of its
identity and gets the new one at its own time. `maroonctl security --step` says when a step is complete, and not earlier. Afterwards
the old certificates are refused, and a gateway with a newly issued identity joins.

    secure_rotation.py [--rotations N]"""
import argparse
import json

from lib import cluster as c
from lib import http, rolling, scenario
from lib.identities import certificates, write_private
from lib.process import wait_passes, wait_until


def distribute(cluster, host):
    """Copies the current identity to a node's or gateway's host. Returns the path of the copy."""
    source = cluster.identities.node if host.startswith("n") else cluster.identities.gateway
    return write_private(cluster.workdir / f"{host}.pem", source.read_text())


def report(cluster):
    return json.loads(cluster.ctl("security", "--json"))


def issuers(cluster):
    """The CAs that issued the certificates in use: the nodes' own, and those on all their channels."""
    return {holder["issuer"] for page in report(cluster)["nodes"] for holder in [page["identity"], *page["nodes"], *page["gateways"]]}


def rotate(cluster, clients, step, last):
    """`last` gets its file after all others have loaded theirs."""
    cluster.identities.rotate(step)
    for process in cluster.nodes + cluster.gateways:
        if process is not last:
            distribute(cluster, process.name)
    name = f"node {cluster.nodes.index(last)}" if last in cluster.nodes else cluster.network.hosts[last.name]

    def only_last_is_behind():
        behind = report(cluster)["rotation"]["behind"]
        return behind and all(name in line for line in behind)
    wait_until(only_last_is_behind, 60, f"step {step}: only {name} is behind", 0.3)
    assert cluster.try_ctl("security", "--step", step).returncode == 1, f"step {step} is complete without {name}"
    clients.wait_progress()
    distribute(cluster, last.name)
    wait_until(lambda: cluster.try_ctl("security", "--step", step).returncode == 0, 60, f"step {step} is complete", 0.3)
    clients.wait_progress()


def old_certificates_are_refused(cluster, old):
    """The old identities are given the new CA too, so that it is the nodes that refuse."""
    identities = cluster.identities
    new_ca = certificates(identities.admin)[-1]
    paths = {name: write_private(cluster.workdir / f"old-{name}.pem", text + new_ca) for name, text in old.items()}
    for index in range(3):
        answer = http.request(cluster.admin(index), "/v1/status", tls=identities.client(paths["admin"]))
        assert answer.status == 401, answer
    address = cluster.add_gateway(keys={"identity-file": paths["gateway"]}, wait=False)
    gateway = cluster.gateways[-1]
    wait_until(lambda: rolling.logged(gateway, "wrong_ca") and rolling.logged(cluster.nodes[0], "wrong_ca", address.split(":")[0]), 60,
               "both sides log the reason", alive=[gateway])
    assert http.request(address, "/readyz").status == 503
    gateway.stop()


def nothing_is_open(cluster):
    verdict = report(cluster)
    assert verdict["secure"] and not verdict["open"], verdict["open"]


def rotation(cluster, arguments):
    identities = cluster.make_identities()
    cluster.secure = True
    for name in ("n0", "n1", "n2", "g0", "g1"):
        cluster.identity_files[name] = distribute(cluster, name)
    cluster.start(gateways=2, etcd=1, node_keys={**rolling.PATIENT, **rolling.QUIET})
    clients = rolling.Clients(cluster)
    clients.start(0, 1)
    leader = cluster.leader()
    term = cluster.status(leader)["term"]
    for _ in range(arguments.rotations):
        old = {name: identities.path(name).read_text() for name in ("admin", "gateway")}
        old_issuers = issuers(cluster)
        rotate(cluster, clients, "trust", cluster.gateways[1])
        assert issuers(cluster) == old_issuers
        rotate(cluster, clients, "switch", cluster.nodes[leader])
        assert len(issuers(cluster)) == 1 and issuers(cluster) != old_issuers
        rotate(cluster, clients, "drop", cluster.nodes[(leader + 1) % 3])
    old_certificates_are_refused(cluster, old)

    cluster.add_gateway(keys={"identity-file": identities.issue("edge-1", "gateway")})
    clients.start(len(cluster.gateways) - 1)
    wait_until(lambda: all("edge-1" in [peer["name"] for peer in page["gateways"]] for page in report(cluster)["nodes"]), 60,
               "every node lists the new gateway", 0.3)
    clients.finish()
    wait_passes(lambda: nothing_is_open(cluster), 30, "no alarm remains")
    assert [cluster.status(index)["term"] for index in range(3)] == [term] * 3, "there was an election"


if __name__ == "__main__":
    parser = argparse.ArgumentParser()
    parser.add_argument("--rotations", type=int, default=1)
    chosen = parser.parse_args()
    scenario.main(lambda cluster: rotation(cluster, chosen), programs=(c.NODE, c.GATEWAY, c.CTL))
