"""With a loopback address, a node and a gateway have no socket that another host can reach. A node without one still serves a gateway
on another host, and warns that it does, unless its configuration says `security = off` or requires certificates."""
import subprocess

from lib import cluster as c
from lib import http, scenario
from lib.process import Process, wait_until

ADMIN = "127.0.0.1:9100"


def start(cluster, name, program, *flags, host=None):
    process = Process(name, [c.absolute(program), *flags], cluster.workdir, host and cluster.network.namespace(host),
                      environment={"XDG_RUNTIME_DIR": str(cluster.workdir)})
    cluster.others.append(process.start())
    return process


def start_node(cluster, name, *flags):
    node = start(cluster, name, c.NODE, "--data-dir", cluster.workdir / name, *flags)
    wait_until(lambda: http.request(ADMIN, "/readyz").status == 200, 60, "the node is ready", alive=[node])
    return node


def wait_served(gateway, address):
    wait_until(lambda: http.call(address, c.BANK, "Deposit", {"account": 1, "amount": 1}).status == 200, 60, "a call succeeds",
               alive=[gateway])


def warned(node):
    notes = http.request(ADMIN, "/v1/status").json().get("notes", [])
    preflight = subprocess.run([*node.command, "--preflight"], capture_output=True, text=True).stdout
    return ["udp_open" in node.log_path.read_text(), any("UDP ports" in note for note in notes), "reaches the UDP ports" in preflight]


def closed_ports_hit():
    """Datagrams that reached this host and found no socket."""
    names, values = (line.split() for line in open("/proc/thread-self/net/snmp") if line.startswith("Udp:"))
    return int(values[names.index("NoPorts")])


def loopback(cluster):
    cluster.start_network()
    remote = f"{cluster.network.add_host('remote', 40)}:5000"
    gateway = start(cluster, "remote", c.GATEWAY, "--http-address", "0.0.0.0", "--node-urls",
                    f"/ip4/{cluster.network.hosts['client']}/udp/3000", host="remote")
    node = start_node(cluster, "default")
    wait_served(gateway, remote)
    wait_until(lambda: "udp_open" in node.log_path.read_text(), 60, "the node logs the warning", alive=[node])
    assert warned(node) == [True] * 3
    wait_until(lambda: "not_durable" in node.log_path.read_text(), 60, "the node warns about its durability", alive=[node])
    gateway.kill()
    node.kill()

    identity = ["--identity-file", cluster.make_identities("main").node]
    cluster.use_admin_identity(ADMIN)
    for mode in ("required", "permissive", "off"):
        if mode == "off":
            cluster.use_plain_admin()
        node = start_node(cluster, mode, *identity, "--security", mode, "--admin", "0.0.0.0:9100")
        wait_until(lambda: " started " in node.log_path.read_text(), 60, "the node logs its start", alive=[node])
        assert warned(node) == [mode == "permissive"] * 3, mode
        assert ("admin_open" in node.log_path.read_text()) == (mode != "required"), mode
        node.kill()

    node = start_node(cluster, "private", "--address", "127.0.0.1")
    wait_served(start(cluster, "local", c.GATEWAY, "--address", "127.0.0.1"), "127.0.0.1:5000")
    assert warned(node) == [False] * 3
    sockets = [line.split()[4] for line in subprocess.check_output(["ss", "-lnutH"], text=True).splitlines()]
    assert len(sockets) >= 6 and all(socket.startswith("127.0.0.1:") for socket in sockets), sockets
    before = closed_ports_hit()
    gateway.start()
    wait_until(lambda: closed_ports_hit() >= before + 3, 60, "the other host's packets are refused", alive=[gateway])
    assert wait_until(lambda: http.request(remote, "/readyz"), 60, "its gateway responds", alive=[gateway]).status == 503


if __name__ == "__main__":
    scenario.main(loopback)
