"""Fabric af_xdp between two network namespaces: packets to and fro, every byte checked, and what a start refuses; a card in zero-copy
mode (xdp_card.c); then a node and a gateway that answer. A kernel without such sockets skips it, and says so."""
import os
import pathlib
import shutil
import socket
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from fabrics import ECHO, Row, show  # noqa: E402
from lib import cluster as c  # noqa: E402
from lib import http, network, scenario  # noqa: E402
from lib.process import Process, wait_until  # noqa: E402

AF_XDP = 44  # Python has no name for it
NODE, GATEWAY = "10.79.0.1", "10.79.0.2"


def need_sockets():
    scenario.need_root()
    try:
        socket.socket(AF_XDP, socket.SOCK_RAW).close()
    except OSError as error:
        scenario.skip(f"this kernel gives no AF_XDP sockets: {error}")
    if not list(pathlib.Path("/usr/lib").glob("*/dpdk/pmds-*/librte_net_af_xdp.so*")):
        scenario.skip("DPDK's driver is not installed: librte-net-af-xdp*")


def packets(workdir, left, right):
    """One receive queue, all capabilities, and no program that a failed start leaves on the interface."""
    common = ("--fabric", "af_xdp", "--device", "eth0", "--prefix", 24)
    with Row(workdir) as row:
        network.run("ip", "netns", "exec", left, "ethtool", "-L", "eth0", "rx", "2", "tx", "2")
        refused = row.start("server", *common, "--own", NODE, namespace=left)
        _, errors = refused.communicate(timeout=60)
        assert refused.returncode == 2 and "2 queues" in errors and "ethtool -L eth0 rx 1" in errors, errors
        network.run("ip", "netns", "exec", left, "ethtool", "-L", "eth0", "rx", "1", "tx", "1")
        refused = row.start("server", *common, "--own", NODE, namespace=left, without="sys_admin")
        _, errors = refused.communicate(timeout=60)
        assert refused.returncode == 2 and "SYS_ADMIN" in errors, errors
        assert "xdp" not in network.run("ip", "-n", left, "link", "show", "eth0"), "a start that failed leaves no program there"
        killed = row.server(*common, "--own", NODE, namespace=left)
        killed.kill()
        killed.wait()
        server = row.server(*common, "--own", NODE, namespace=left)
        client = row.client(*common, "--own", GATEWAY, "--peer", f"{NODE}:3000", namespace=right)
        show("af_xdp", client, row.end(server))


def zero_copy_card(workdir, namespace):
    subprocess.run(["ip", "netns", "exec", namespace, ECHO.with_name("xdp-card")], check=True, timeout=600,
                   env={**os.environ, "XDG_RUNTIME_DIR": str(workdir)})


def deposits(workdir, left, right):
    """The gateway's interface has the default route, too: it starts, and warns."""
    network.run("ip", "-n", right, "addr", "add", f"{GATEWAY}/24", "dev", "eth0")
    network.run("ip", "-n", right, "route", "add", "default", "via", NODE)
    common = {"fabric": "af_xdp", "interface": "eth0"}
    node = Process("node", [c.absolute(c.NODE)] + c.flags({
        **common, "address": f"{NODE}/24", "nodes": f"/ip4/{NODE}/udp/3000", "durability": "memory", "data-dir": workdir / "data",
        "admin": "127.0.0.1:9100"}), workdir, left)
    gateway = Process("gateway", [c.absolute(c.GATEWAY)] + c.flags({
        **common, "address": f"{GATEWAY}/24", "node-urls": f"/ip4/{NODE}/udp/3000", "http-port": 5000}), workdir, right)
    try:
        node.start()
        gateway.start()
        network.enter(right)
        wait_until(lambda: http.request("127.0.0.1:5000", "/readyz").status == 200, 60, "the gateway is ready", alive=[node, gateway])
        answer = http.call("127.0.0.1:5000", c.BANK, "Deposit", {"account": "1", "amount": "7"})
        assert answer.json() == {"balance": "7"}, answer
        assert ' interface_shared interface=eth0 carries="the default route" ' in gateway.tail(1000), gateway.tail()
        assert "interface_shared" not in node.tail(1000), node.tail()
        print("af_xdp, node and gateway  a deposit is answered", flush=True)
    except (AssertionError, OSError):
        print(node.tail(), gateway.tail(), file=sys.stderr)
        raise
    finally:
        gateway.kill()
        node.kill()


def main():
    need_sockets()
    base = f"{network.PREFIX}-{os.getpid()}"
    left, right = f"{base}-xa", f"{base}-xb"
    workdir = pathlib.Path(tempfile.mkdtemp(prefix=f"maroon-xdp-{os.getpid()}-"))
    try:
        for name in (left, right):
            network.run("ip", "netns", "add", name)
            network.run("ip", "-n", name, "link", "set", "lo", "up")
        network.run("ip", "-n", left, "link", "add", "eth0", "numrxqueues", "2", "numtxqueues", "2", "type", "veth", "peer", "name", "eth0",
                    "numrxqueues", "1", "numtxqueues", "1", "netns", right)
        for name in (left, right):
            network.run("ip", "-n", name, "link", "set", "eth0", "up")
        packets(workdir, left, right)
        zero_copy_card(workdir, left)
        deposits(workdir, left, right)
    finally:
        for name in (left, right):
            network.remove_namespace(name)
        shutil.rmtree(workdir, ignore_errors=True)


if __name__ == "__main__":
    main()
