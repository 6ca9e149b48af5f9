"""What released builds stored opens as it is: same balances, and a repeat of an old request still gets its first answer."""
import json
import os

from lib import cluster as c
from lib import http, maroonctl, scenario
from lib.local import free_port
from lib.process import Process, wait_until
from lib.samples import SAMPLES, check, unpack


def start(cluster, data, name, *arguments):
    """A single node on this directory and a gateway, at free ports. Returns (node, the gateway's address)."""
    port = free_port()
    environment = {"XDG_RUNTIME_DIR": str(cluster.workdir)}
    node = Process(f"node-{name}", [c.absolute(c.NODE), "--nodes", f"/ip4/127.0.0.1/udp/{port}", "--admin", f"127.0.0.1:{port + 1}",
                                    "--durability", "disk", "--data-dir", data, *arguments], cluster.workdir, environment=environment)
    gateway = Process(f"gateway-{name}", [c.absolute(c.GATEWAY), "--node-urls", f"/ip4/127.0.0.1/udp/{port}", "--http-port", port],
                      cluster.workdir, environment=environment)
    cluster.others += [node.start(), gateway.start()]
    address = f"127.0.0.1:{port}"
    wait_until(lambda: http.request(address, "/readyz").status == 200, 60, f"{name} answers", alive=[node, gateway])
    return node, gateway, address


def open_and_check(cluster, data, name, expected):
    node, gateway, address = start(cluster, data, name)
    check(address, expected)
    assert gateway.stop() == 0 and node.stop() == 0, node.tail()


def released(cluster):
    for folder in sorted(path.parent for path in SAMPLES.glob("*/single.tar.xz")):
        data = cluster.workdir / folder.name
        expected = json.loads((folder / "single-expected.json").read_text())
        unpack(folder / "single.tar.xz", data)
        for opening in ("first", "second"):  # the second time after a start and an end of ours
            open_and_check(cluster, data / "single", f"{folder.name}-{opening}", expected)
        unpack(folder / "single-dumps.tar.xz", data)
        maroonctl.run("restore", "--store-url", f"dir:{data}/single-dumps", "--cluster", "main", data / "node")
        open_and_check(cluster, data / "node", f"{folder.name}-restored", expected)
        print(f"{folder.name}: {len(expected['balances'])} balances, total {expected['total']}", flush=True)


if __name__ == "__main__":
    os.umask(0o077)
    scenario.main(released, programs=(c.NODE, c.GATEWAY, c.CTL), root=False)
