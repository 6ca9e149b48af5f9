"""Three secured nodes, each with two receive queues, and a gateway. They commit through restarts and a failover. Gateways with a bad
certificate, or with none, are refused, and both sides log the reason. The client library connects with an identity."""
import subprocess

from lib import cluster as c
from lib import http, scenario
from lib.etcd_faults import empty_etcd, refused
from lib.process import wait_until

LIBRARY_CLIENT = c.BUILD / "tests/cluster/cluster-caller-client"


def has_logged(process, *texts):
    return any(all(text in line for text in texts) for line in process.log_path.read_text().splitlines())


def wait_logged(process, *texts):
    wait_until(lambda: has_logged(process, *texts), 120, f"{process.name} logs {texts}")


def deposit(cluster):
    before = wait_until(lambda: cluster.bank("Total", {}).status == 200 and [cluster.total()], 120, "the gateway is served")[0]
    assert cluster.bank("Deposit", {"account": "1", "amount": "5"}, timeout=120).status == 200
    assert cluster.total() == before + 5


def refusals(cluster):
    """One stranger is started again with each identity."""
    ids, node = cluster.identities, cluster.nodes[0]
    address = cluster.add_gateway(keys={"fabric": "udp"}, wait=False)
    stranger, peer = cluster.gateways[-1], f"={address.split(':')[0]}:"
    plain = [word for word in stranger.command if not word.startswith("--identity-file")]

    def restart(identity):
        stranger.kill()
        stranger.command = plain + ([f"--identity-file={identity}"] if identity else [])
        stranger.start()

    def assert_not_served():
        assert wait_until(lambda: [http.request(address, "/readyz").status], 60, "the stranger listens") == [503]

    for reason, name, identity in (("wrong_ca", "foreign", ids.foreign("foreign", "gateway")),
                                   ("expired", "old", ids.expired("old", "gateway"))):
        restart(identity)
        wait_logged(node, f"peer_refused reason={reason} peer{peer}", f"peer_name={name} ")
        wait_logged(stranger, f"refused_by_peer reason={reason}", f"own_name={name} ", "this process's certificate")
        assert_not_served()

    restart(ids.sign("lost", "gateway", cluster="other"))  # a client checks first
    wait_logged(stranger, "peer_refused reason=wrong_cluster", "peer_name=node ")
    wait_logged(node, f"refused_by_peer reason=wrong_cluster peer{peer}", "own_cluster=test")
    assert_not_served()

    restart(None)
    wait_logged(node, "hello_refused reason=plaintext", f"from{peer}", "identity-file")
    wait_logged(stranger, "node_refused reason=plaintext", "identity-file")
    assert_not_served()

    # These never get as far as a handshake. tests/unit/handshakes/test_ports.c sends a wrong role.
    for identity, why in ((ids.admin, "role"), (cluster.workdir / "missing.pem", "missing.pem")):
        restart(identity)
        assert stranger.popen.wait(60) == 2 and why in stranger.tail(1), stranger.tail()
        done = subprocess.run([c.absolute(c.NODE), f"--identity-file={identity}", "--cluster=test", "--data-dir=never"],
                              cwd=cluster.workdir, capture_output=True, text=True, timeout=60, check=False)
        assert done.returncode == 2 and why in done.stderr and not (cluster.workdir / "never").exists(), done


def library(cluster):
    urls = ",".join(f"/ip4/{address}/udp/{c.PORT}" for address in cluster.node_addresses)

    def run(identity):
        return subprocess.run([LIBRARY_CLIENT, f"node-urls={urls}", f"identity-file={identity}"], capture_output=True, text=True,
                              timeout=300, check=False)
    done = run(cluster.identities.gateway)
    assert done.returncode == 0 and done.stdout.splitlines() == [
        "submit code=0 echoed=1", "read code=0 echoed=0", "ann code=0 echoed=1", "bob code=7 echoed=0", "anonymous code=7 echoed=0"], done
    assert run(cluster.workdir / "missing.pem").returncode == 2


def secured(cluster):
    cluster.secure = True
    cluster.start(nodes=3, gateways=1, etcd=1, node_keys={"ingress-queues": 2})
    for process, name in ((cluster.nodes[0], "node"), (cluster.gateways[0], "gateway")):
        wait_logged(process, " started ", f"security=required identity={name} ")
    deposit(cluster)
    library(cluster)
    refusals(cluster)

    leader = cluster.leader()
    cluster.nodes[leader].kill()
    deposit(cluster)
    cluster.nodes[leader].start()
    cluster.wait_node_ready(leader)

    # A starting node has no keys, and still finds out that its peers run in a cluster that this etcd does not know.
    refused(cluster, 1, empty_etcd(cluster).endpoints)
    cluster.nodes[1].start()
    cluster.wait_node_ready(1)

    assert cluster.gateways[0].stop() == 0
    cluster.gateways[0].start()
    deposit(cluster)
    cluster.wait_equal()

    # A node with security off ignores handshakes, so the gateway can only report its silence.
    node, gateway = cluster.nodes[2], cluster.gateways[0]
    gateway.kill()
    node.kill()
    node.command = node.command + ["--security=off"]
    node.start()
    gateway.start()
    wait_logged(node, "hello_refused reason=seal")
    wait_logged(gateway, f"handshake_unanswered peer={cluster.node_addresses[2]}:", "may have security off")


if __name__ == "__main__":
    scenario.main(secured, programs=(c.NODE, c.GATEWAY, c.CTL, LIBRARY_CLIENT))
