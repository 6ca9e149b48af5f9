"""Nodes that are named (/dns4/): who starts while a name is missing, and who is found again at another address, and
who is told that its list differs. The same of etcd and of the store for dumps."""
import os
import re
import subprocess
import sys

from lib import cluster as c
from lib import http, maroonctl, scenario
from lib.connection import Connection
from lib.etcd import CLIENT_PORT
from lib.hosts import Names
from lib.network import run
from lib.process import wait_until
from lib.store import SERVER_PORT, Store

NODES = ",".join(f"/dns4/n{index}/udp/{c.PORT}" for index in range(3))
KEYS = {**c.CALM, "nodes": NODES, "fabric": "udp", "interface": "", "address": "", "etcd-endpoints": f"http://etcd:{CLIENT_PORT}"}


def said(process, *words):
    return any(all(word in line for word in words) for line in process.log_path.read_text().splitlines())


def heard(cluster):
    """Nodes that answer the gateway."""
    return http.request(cluster.gateway_addresses[0], "/v1/status").json()["nodesHeard"]


def check_missing(cluster, names, store):
    """Two of three nodes and a gateway start without the third one's name; the third waits for its own."""
    names.set({0: "10.77.0.10", 1: "10.77.0.11"})
    done = subprocess.run([c.absolute(c.NODE), "--preflight", f"--nodes={NODES}", "--index=0", f"--data-dir={cluster.workdir}",
                           "--etcd-endpoints=http://127.0.0.1:2379"], capture_output=True, text=True, timeout=60)
    assert re.search(r"^warn  names +n2 of node 2: ", done.stdout, re.M), done
    with Connection(f"/dns4/n2/udp/{c.PORT}") as connection:
        assert 'the host name "n2" does not resolve' in connection.failure(0.2)
    cluster.start_network()
    store.start(cluster, "test")
    KEYS.update({**store.keys(direct=True), "dump-interval-s": 0})
    if store.s3:
        KEYS["store-endpoint"] = f"http://s3.test:{SERVER_PORT}"
    cluster.start_rest(nodes=2, gateways=1, etcd=1, node_keys=KEYS,
                       gateway_keys={"node-urls": NODES, "fabric": "udp", "interface": "", "address": ""})
    for process in cluster.nodes + cluster.gateways:
        assert said(process, " name_unknown ", "name=n2", "why="), process.tail()
    assert cluster.bank("Deposit", {"account": "1", "amount": "100"}).status == 200
    cluster.wait_level(0, c.LEVEL, 60)  # the absent node does not hold back the level
    cluster.node_addresses.append(cluster.network.add_host("n2", 12))
    cluster.nodes.append(cluster._node(2, KEYS).start())
    wait_until(lambda: said(cluster.nodes[2], " waiting_for_name ", "name=n2"), 60, "it says what it waits for",
               alive=cluster.nodes)
    names.set(dict(enumerate(cluster.node_addresses)))
    cluster.wait_node_ready(2)
    wait_until(lambda: heard(cluster) == 3, 60, "the gateway finds it, too")


def move(cluster, host, old, new):
    namespace = cluster.network.namespace(host)
    run("ip", "-n", namespace, "addr", "del", f"{old}/24", "dev", "eth0")
    run("ip", "-n", namespace, "addr", "add", f"{new}/24", "dev", "eth0")


def check_etcd_moved(cluster, names):
    """etcd comes back at another address; no node is started again."""
    (member,), old, new = cluster.etcd.members, names.etcd, "10.77.0.30"
    assert old == cluster.etcd.addresses[0]
    member.kill()
    move(cluster, "e0", old, new)
    member.command = [word.replace(old, new) for word in member.command]
    member.start()
    cluster.etcd.addresses[0] = names.etcd = new
    cluster.etcd.wait_healthy()
    names.set(dict(enumerate(cluster.node_addresses)))
    assert cluster.bank("Deposit", {"account": "1", "amount": "100"}).status == 200
    wait_until(lambda: int(cluster.status(0)["publishedSeq"]) == cluster.status(0)["execSeq"], 60, "epochs are published there")


def check_store_moved(cluster, names, store):
    """The store comes back at another address: the next dump gets there."""
    old, new = names.store, "10.77.0.81"
    assert old == store.address

    def dumped():
        """A node's next dump is complete."""
        assert cluster.bank("Deposit", {"account": "1", "amount": "1"}).status == 200
        before = len([name for name in store.files() if name.startswith("dumps/")])
        maroonctl.run("--admin", cluster.admin(0), "dump", "now")
        wait_until(lambda: len([name for name in store.files() if name.startswith("dumps/")]) > before, 60, "a dump is there")
    dumped()
    store.server.kill()
    move(cluster, "s3", old, new)
    names.store = new
    names.set(dict(enumerate(cluster.node_addresses)))
    store.server.start()
    dumped()


def check_moved(cluster, names):
    """A node comes back at another address; nobody else is started again."""
    old, new = cluster.node_addresses[2], "10.77.0.22"
    assert cluster.nodes[2].stop() == 0
    move(cluster, "n2", old, new)
    cluster.node_addresses[2] = new
    names.set(dict(enumerate(cluster.node_addresses)))
    cluster.nodes[2] = cluster._node(2, KEYS).start()
    cluster.wait_node_ready(2)
    wait_until(lambda: heard(cluster) == 3, 60, "the gateway hears it there")
    peer = next(peer for peer in cluster.status(0)["peers"] if peer["node"] == 2)
    assert (peer["address"], peer["admin"]) == (f"{new}:{c.PORT}", f"{new}:{c.ADMIN_PORT}"), peer
    assert cluster.bank("Deposit", {"account": "1", "amount": "100"}).status == 200
    cluster.wait_equal()
    for process in cluster.nodes[:2] + cluster.gateways:  # the registration may have told them before DNS does
        wait_until(lambda: said(process, " name_moved ", "name=n2", f"address={new}", f"before={old}"), 120, "the name is resolved again")


def check_order(cluster):
    """A node that has the others in another order is told so, and so are they; with the right order it is back."""
    assert cluster.nodes[2].stop() == 0
    wrong = ",".join(f"/dns4/n{index}/udp/{c.PORT}" for index in (1, 0, 2))
    cluster.nodes[2] = cluster._node(2, {**KEYS, "nodes": wrong}).start()
    first, second = (f"/dns4/n{index}/udp/{c.PORT}" for index in (0, 1))
    wait_until(lambda: said(cluster.nodes[2], " nodes_differ ", "entry=0", f"ours={second}", f"theirs={first}"), 60,
               "both values are told", alive=cluster.nodes)
    wait_until(lambda: said(cluster.nodes[0], " nodes_differ ", "peer=node-2", f"ours={first}", f"theirs={second}"), 60,
               "to the others, too")
    cluster.wait_node_ready(2)  # it finds its peers at the addresses that they registered
    assert cluster.nodes[2].stop() == 0
    # The same nodes, one by name and one by address: no difference.
    mixed = f"/ip4/{cluster.node_addresses[0]}/udp/{c.PORT},{second},/dns4/n2/udp/{c.PORT}"
    before = cluster.nodes[2].log_path.read_text().count(" nodes_differ ")
    cluster.nodes[2] = cluster._node(2, {**KEYS, "nodes": mixed}).start()
    cluster.wait_node_ready(2)
    assert cluster.nodes[2].log_path.read_text().count(" nodes_differ ") == before, cluster.nodes[2].tail()


def check_end_while_waiting(cluster, names):
    """A node that waits for its own name ends when it is told to."""
    assert cluster.nodes[2].stop() == 0
    names.set(dict(enumerate(cluster.node_addresses[:2])))
    waiting = cluster._node(2, KEYS).start()
    cluster.nodes[2] = waiting
    before = waiting.log_path.read_text().count(" waiting_for_name ")
    wait_until(lambda: waiting.log_path.read_text().count(" waiting_for_name ") > before, 60, "it waits", alive=[waiting])
    assert waiting.stop() == 0, waiting.tail()


def main(cluster, store):
    names = Names(cluster.workdir)
    try:
        check_missing(cluster, names, store)
        if store.s3:
            check_store_moved(cluster, names, store)
        check_moved(cluster, names)
        check_etcd_moved(cluster, names)
        check_order(cluster)
        check_end_while_waiting(cluster, names)
    finally:
        for name in ("hosts", "nsswitch.conf"):
            run("umount", f"/etc/{name}")


if __name__ == "__main__":
    scenario.need_root()
    if "MRN_OWN_MOUNTS" not in os.environ:  # what is mounted here ends with us
        os.execvpe("unshare", ["unshare", "-m", "--propagation", "private", sys.executable, *sys.argv],
                   {**os.environ, "MRN_OWN_MOUNTS": "1"})
    from_npm = Store()
    scenario.main(lambda cluster: main(cluster, from_npm))
