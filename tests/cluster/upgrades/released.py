"""What a single node of 0744753 stored opens and upgrades, from its data directory and from its dumps: same balances, and a retry of an
old request gets its first response."""
import json
import os

from lib import cluster as c
from lib import http, maroonctl, samples, scenario
from lib.local import free_port
from lib.process import Process, wait_until

SAMPLE = samples.SAMPLES / "0744753"


def open_and_check(cluster, data, name):
    port = free_port()
    address, admin, url = f"127.0.0.1:{port}", f"127.0.0.1:{port + 1}", f"/ip4/127.0.0.1/udp/{port}"
    environment = {"XDG_RUNTIME_DIR": str(cluster.workdir)}
    node = Process(f"node-{name}", [c.absolute(c.NODE), "--nodes", url, "--admin", admin, "--durability", "disk", "--data-dir", data],
                   cluster.workdir, environment=environment)
    gateway = Process(f"gateway-{name}", [c.absolute(c.GATEWAY), "--node-urls", url, "--http-port", port], cluster.workdir,
                      environment=environment)
    cluster.others += [node.start(), gateway.start()]
    samples.upgrade_nodes([node], [admin])
    wait_until(lambda: http.request(address, "/readyz").status == 200, 60, f"{name} answers", alive=[node, gateway])
    samples.check(address, json.loads((SAMPLE / "single-expected.json").read_text()))
    assert gateway.stop() == 0 and node.stop() == 0, node.tail()


def released(cluster):
    data = cluster.workdir
    samples.unpack(SAMPLE / "single.tar.xz", data)
    for opening in ("first", "second"):  # the second time after the upgrade and a clean stop
        open_and_check(cluster, data / "single", opening)
    samples.unpack(SAMPLE / "single-dumps.tar.xz", data)
    maroonctl.run("restore", "--store-url", f"dir:{data}/single-dumps", "--cluster", "main", data / "node")
    open_and_check(cluster, data / "node", "restored")


if __name__ == "__main__":
    os.umask(0o077)
    scenario.main(released, programs=(c.NODE, c.GATEWAY, c.CTL), root=False)
