"""A secured cluster with etcd is rolled back behind its dump, and restored in place while its gateway runs. It keeps its members and
revocations, and shuts out the node that was absent."""
import shutil

from lib import cluster as c
from lib import loss, members, scenario
from lib.process import wait_until


def refuses_unless_every_node_gets_the_state(site):
    """Node 0 alone reads the store, and the other cannot reach its admin port."""
    commands, empty = [list(node.command) for node in site.nodes], site.cluster.workdir / "empty"
    empty.mkdir()
    site.nodes[0].command.append(f"--admin-advertise={site.cluster.node_addresses[0]}:{c.ADMIN_PORT + 1}")
    site.nodes[2].command.append(f"--store-url=dir:{empty}")
    site.start(0, 2)
    site.wait_alarm(loss.MISSING, 0, 2)
    before = site.status()
    said = site.ctl("accept-loss", "--yes", status=1)
    assert "cannot download the state" in said and "nothing was changed" in said, said
    wait_until(lambda: site.status()["processToken"] != before["processToken"], 120, "node 0 restarts", alive=[site.nodes[0]])
    assert site.status()["clusterId"] == before["clusterId"] and not (site.dirs[0] / "restoring").exists()
    site.kill()
    for node, command in zip(site.nodes, commands):
        node.command = command


def absent_node_keeps_its_data(site):
    journal = {path: path.read_bytes() for path in (site.dirs[1] / "journal").iterdir()}
    site.start(1)
    assert site.nodes[1].popen.wait(120) == 1 and "store_of_other_cluster" in site.nodes[1].tail()
    assert journal == {path: path.read_bytes() for path in (site.dirs[1] / "journal").iterdir()}
    shutil.rmtree(site.dirs[1])
    site.start(1)
    site.wait_ready()


def accept_loss(cluster):
    site = loss.Site(cluster, 2)
    site.add_member(voters=[0, 2])
    site.ctl("cert", "revoke", "stolen", "--yes")
    roles = members.roles(cluster)
    total = site.fall_behind_dump()
    refuses_unless_every_node_gets_the_state(site)

    site.start(0, 2)
    site.wait_alarm(loss.MISSING, 0, 2)
    site.accept()
    assert members.roles(cluster) == roles
    absent_node_keeps_its_data(site)
    assert site.ctl("cert", "revoked") == "stolen\n"
    assert site.total() == total
    site.ctl("dump", "now")
    cluster.wait_equal()


if __name__ == "__main__":
    scenario.application(accept_loss)
