"""A reader of a secured cluster: it prefers a follower, survives the loss of that node and of the leader without a new snapshot, and
guards its port by roles and revoked names.

    reader_cluster.py [disk|memory]"""
import json
import sys

from lib import cluster as c
from lib import scenario
from lib.process import wait_until
from lib.reader import READER, Reader

DATA = "/v1/tables"


def followed(cluster, reader):
    """The index of the node, once it is a follower."""
    def follower():
        address = reader.status()["following"]
        index = [cluster.admin(i) for i in range(3)].index(address)
        return cluster.status(index)["role"] == "follower" and [index]
    return wait_until(follower, 120, "the reader follows a follower", alive=[reader.process])[0]


def check_failover(cluster, reader):
    load = cluster.start_load(seconds=3600, connections=1)
    for victim in (lambda: followed(cluster, reader), cluster.leader):
        index = victim()
        cluster.nodes[index].kill()
        cluster.leader()
        epoch = reader.wait_current()
        wait_until(lambda at=epoch: reader.status()["epoch"] > at + 10, 120, "the reader advances")
        cluster.nodes[index].start()
        cluster.wait_node_ready(index, 120)
    load.end()
    index = followed(cluster, reader)
    cluster.nodes[index].pause()
    assert cluster.bank("Deposit", {"account": "1", "amount": "1"}).status == 200
    reader.admins.remove(cluster.admin(index))
    reader.wait_current()
    cluster.nodes[index].resume()
    assert reader.metric("maroon_reader_snapshots_total") == 1 and reader.status()["alarms"] == []


def check_roles(cluster, reader):
    cluster.identities.issue("watcher", "read")
    cluster.identities.issue("analyst", "data")
    foreign = cluster.identities.foreign("stranger", "admin")
    for identity, statuses in (("analyst", (200, 200)), ("watcher", (200, 403)), (None, (401, 401)), (foreign, (401, 401))):
        assert tuple(reader.request(path, tls=reader.tls(identity)).status for path in ("/v1/status", DATA)) == statuses, identity
    wait_until(lambda: reader.request("/readyz", tls=False).status == 200, 120, "the reader is ready")
    assert [reader.request(path, tls=False).status for path in ("/metrics", DATA)] == [426, 426]
    assert reader.request(DATA, headers={"Origin": "https://other.example"}).status == 403
    cluster.ctl("cert", "revoke", "analyst")
    wait_until(lambda: reader.request(DATA, tls=reader.tls("analyst")).status == 401, 120, "the reader learns the revoked name")
    assert reader.process.stop() == 0
    records = [json.loads(line) for line in (reader.data_dir / "audit.log").read_text().splitlines()]
    seen = {(record["event"], record.get("name"), record.get("status")) for record in records if record.get("route") == DATA}
    assert {("access", "analyst", 200), ("refusal", "watcher", 403), ("refusal", "analyst", 401)} <= seen, seen
    for node in cluster.nodes:
        node.kill()
    reader.start(wait=False)
    wait_until(lambda: reader.status()["state"] == "following", 120, "it serves its checkpoint without a node", alive=[reader.process])
    assert reader.request(DATA, tls=reader.tls("analyst")).status == 401, "it remembers the revoked name"


def secured(cluster):
    cluster.secure = True
    cluster.start(etcd=1, node_keys={"durability": sys.argv[1] if sys.argv[1:] else "memory", **c.CALM})
    reader = Reader(cluster)
    check_failover(cluster, reader)
    check_roles(cluster, reader)


if __name__ == "__main__":
    scenario.main(secured, programs=(c.NODE, c.GATEWAY, c.CTL, c.LOAD, READER))
