"""A single node on disk grows, and nodes join, move and leave: waiting to be added, an etcd restore, a wiped founder, new addresses
for all nodes, removal, and reuse of an index. Then one in memory grows: a joiner's name is stale, and the founder restarts."""
import base64
import json
import os
import shutil
import sys
import time

from lib import cluster as c
from lib import http, members, scenario
from lib.etcd_faults import etcdctl, restore
from lib.hosts import Names
from lib.process import wait_until

ALL = [0, 1, 2]
KEYS = {**c.CALM, "durability": "disk"}


def etcd_value(cluster, name):
    found = cluster.etcd.get(cluster.etcd.addresses[0], f"/maroon/test/{name}")
    return json.loads(base64.b64decode(found["kvs"][0]["value"])) if found and "kvs" in found else {}


def wait_log(node, event, count=1):
    wait_until(lambda: node.log_path.read_text().count(event) >= count, 60, f"{node.name} logs {event}")


def wait_exit(node):
    wait_until(lambda: not node.alive(), 60, f"{node.name} exits")
    return node.popen.returncode


def wait_listed(cluster):
    generation = members.view(cluster)["generation"]
    wait_until(lambda: etcd_value(cluster, "members").get("generation") == generation, 60, "etcd lists the membership")


def grow(cluster):
    early = members.joiner(cluster, 1, {**c.CALM, "zone": "Zone_1.b"}).start()
    wait_log(early, "waiting_for_membership")
    for path, status in (("/healthz", 200), ("/readyz", 503)):
        wait_until(lambda: http.request(cluster.admin(1), path, tls=False).status == status, 60, f"{path} of a waiting node")
    assert not etcd_value(cluster, "nodes/1")
    members.change(cluster, ALL, [0])
    # A StatefulSet gives every pod the same `nodes`.
    members.joiner(cluster, 2, {**c.CALM, "nodes": f"/ip4/{cluster.node_addresses[0]}/udp/{c.PORT}"}).start()
    for index in ALL:
        cluster.wait_node_ready(index)
    assert cluster.status(1)["durable"] and etcd_value(cluster, "nodes/1")["zone"] == "Zone_1.b"
    members.change(cluster, ALL, ALL, force=True)
    wait_listed(cluster)
    assert etcd_value(cluster, "members")["voters"] == ALL
    assert etcd_value(cluster, "config")["nodeCount"] == 1
    wait_log(cluster.nodes[2], "members_committed generation=3 members=0,1,2 voters=0,1,2 quorum=2")


def restore_etcd(cluster, snapshot):
    restore(cluster, snapshot)
    wait_until(lambda: all(cluster.status(index)["etcd"]["wentBack"] for index in ALL), 60, "all nodes notice the restore")
    cluster.ctl("term-base", "--raise")
    wait_listed(cluster)
    wait_until(lambda: all(etcd_value(cluster, f"nodes/{index}") for index in ALL), 60, "all nodes have registered again")


def wipe_founder(cluster):
    founder = cluster.nodes[0]
    founder.kill()
    shutil.rmtree(cluster.workdir / "n0.data")
    founder.start()
    cluster.wait_node_ready(0, 120)
    cluster.wait_equal()
    assert members.roles(cluster) == dict.fromkeys(ALL, "voter")


def move_all(cluster):
    for node in cluster.nodes:
        node.kill()
    for index in ALL:
        cluster.nodes[index].command.append(f"--advertise=/ip4/{cluster.node_addresses[index]}/udp/{c.PORT + 1}")
        cluster.nodes[index].start()
    for index in ALL:
        cluster.wait_node_ready(index, 120)
    assert [member["address"] for member in members.view(cluster)["members"]] == [f"{host}:{c.PORT + 1}" for host in cluster.node_addresses]


def remove_and_reuse(cluster):
    index = max(set(ALL) - {members.view(cluster)["leader"]})
    node, rest = cluster.nodes[index], [other for other in ALL if other != index]
    members.change(cluster, ALL, rest, force=True)
    wait_listed(cluster)
    cluster.etcd.members[0].pause()
    members.change(cluster, rest, rest)
    undo = members.request(cluster, ALL, rest, force=True)
    assert undo.status == 409 and "etcd has not recorded" in undo.json()["message"], undo
    cluster.etcd.members[0].resume()
    assert wait_exit(node) == 0
    wait_log(node, "node_removed")
    assert etcd_value(cluster, f"nodes/{index}")["removed"]
    assert [peer["node"] for peer in cluster.status(rest[0])["peers"]] == rest
    assert (cluster.workdir / f"n{index}.data/journal").exists()
    assert wait_exit(node.start()) == 1
    wait_log(node, "store_removed")

    members.change(cluster, ALL, rest)
    wait_listed(cluster)
    assert wait_exit(node.start()) == 1, "adding the index again does not admit the old data"
    wait_log(node, "store_removed", 2)
    members.joiner(cluster, index, c.CALM).start()
    cluster.wait_node_ready(index)
    members.change(cluster, ALL, ALL, force=True)
    assert "removed" not in etcd_value(cluster, f"nodes/{index}")
    cluster.wait_equal()


def grow_in_memory(cluster):
    """Starts a second cluster on the same hosts. The name of node 1 first resolves to an unused address, as a recreated pod's may."""
    for node in cluster.nodes:
        node.kill()
    keys = {**c.CALM, "cluster": "memory", "fabric": "udp", "interface": "", "address": ""}
    names = Names(cluster.workdir)
    names.set({0: cluster.node_addresses[0], 1: "10.77.0.99"})
    founder = members.joiner(cluster, 0, {**keys, "nodes": f"/dns4/n0/udp/{c.PORT}", "advertise": ""}).start()
    cluster.wait_node_ready(0)
    members.change(cluster, ALL, [0])
    members.joiner(cluster, 1, {**keys, "advertise": f"/dns4/n1/udp/{c.PORT}"}).start()
    members.joiner(cluster, 2, keys).start()
    wait_until(lambda: members.view(cluster)["members"][1]["address"] == f"10.77.0.99:{c.PORT}", 60, "the stale address is registered")
    names.set(dict(enumerate(cluster.node_addresses)))
    for index in ALL:
        cluster.wait_node_ready(index, 120)
    assert not cluster.status(1)["durable"]
    members.change(cluster, ALL, ALL)

    founder.kill()
    for index in (1, 2):
        cluster.nodes[index].pause()
    founder.start()
    wait_until(lambda: cluster.status(0)["role"] != "starting", 60, "the founder has restarted")
    until = time.monotonic() + 3
    while time.monotonic() < until:
        role = cluster.status(0)["role"]
        assert role == "learner", f"the founder lost its state, so it must recover from the others, but it is {role}"
        time.sleep(0.1)
    for index in (1, 2):
        cluster.nodes[index].resume()
    cluster.wait_node_ready(0, 120)
    assert members.roles(cluster) == dict.fromkeys(ALL, "voter")


def run(cluster):
    cluster.start(nodes=1, gateways=1, etcd=1, node_keys=KEYS)
    snapshot = cluster.workdir / "before-growth.db"
    etcdctl(cluster, "snapshot", "save", snapshot)
    cluster.load(count=500, connections=2)
    cluster.gateways[0].stop()
    executed, _ = cluster.wait_equal()
    grow(cluster)
    restore_etcd(cluster, snapshot)
    for step in (wipe_founder, move_all, remove_and_reuse):
        print(step.__name__, flush=True)
        step(cluster)
    assert cluster.wait_equal()[0] > executed
    grow_in_memory(cluster)


if __name__ == "__main__":
    if not shutil.which("etcdctl"):
        scenario.skip("needs etcdctl (Debian: etcd-client)")
    scenario.need_root()
    if "MRN_OWN_MOUNTS" not in os.environ:  # the mounts of Names end with this process
        os.execvpe("unshare", ["unshare", "-m", "--propagation", "private", sys.executable, *sys.argv],
                   {**os.environ, "MRN_OWN_MOUNTS": "1"})
    scenario.main(run, programs=(c.NODE, c.GATEWAY, c.CTL, c.LOAD))
