"""A restore leaves one node behind, which only gateways still reach. They follow the restored cluster, and do not return to that node
when the restored cluster loses its leader."""
import time

from lib import cluster as c
from lib import http, loss, maroonctl, scenario
from lib.process import wait_until


def cluster_of(address):
    return http.request(address, "/v1/status").json()["configurationId"]


def left_behind(cluster):
    site = loss.Site(cluster, 3)
    site.deposit(10)
    site.ctl("dump", "now")
    old_id, abandoned = cluster_of(site.address), cluster.leader()
    others = [index for index in site.all if index != abandoned]
    for index in others:
        cluster.network.cut(f"n{abandoned}", f"n{index}")
    cluster.network.isolate(f"n{abandoned}", "tcp")
    site.deposit(5)

    admins = [site.admins[index] for index in others]
    maroonctl.output("restore", "--yes", admin=admins)
    wait_until(lambda: cluster_of(site.address) not in (old_id, "0"), 120, "the gateway follows", alive=[site.nodes[abandoned]])
    assert site.total() == 15
    new_id = cluster_of(site.address)
    assert cluster_of(cluster.add_gateway()) == new_id, "a new gateway is not confused by the old node"

    site.kill(others[0])
    wait_until(lambda: http.request(site.address, "/readyz").status == 503, 120, "the restored cluster has stopped")
    until = time.monotonic() + 10
    while time.monotonic() < until:
        assert cluster_of(site.address) != old_id
        time.sleep(0.2)


if __name__ == "__main__":
    scenario.main(left_behind, programs=(c.NODE, c.GATEWAY, c.CTL), production=True)
