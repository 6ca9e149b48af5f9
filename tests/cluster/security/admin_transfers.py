"""Snapshots between nodes while a cluster moves to required security. A node falls back to plain HTTP only in permissive mode, and
sends no request to a peer whose certificate is revoked."""
import contextlib
import json
import select
import socket
import socketserver
import ssl
import threading

from lib import cluster as c
from lib import scenario
from lib.process import wait_until

LOG_EPOCHS = 64


class Relay(socketserver.ThreadingTCPServer):
    """Stands between a node's admin port and its peers, and keeps what they send. With `impostor`, it serves them itself: over TLS with
    that context, or as a server without TLS if it is "plain"."""
    daemon_threads = True

    def __init__(self, cluster, index):
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
            probe.connect((cluster.node_addresses[index], c.ADMIN_PORT))
            super().__init__((probe.getsockname()[0], 0), None)
        self.node, self.impostor, self.received = (cluster.node_addresses[index], c.ADMIN_PORT), None, []
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def finish_request(self, request, client_address):
        impostor = self.impostor
        with contextlib.suppress(OSError):
            if not impostor:
                self.forward(request)
                return
            with request if impostor == "plain" else impostor.wrap_socket(request, server_side=True) as client:
                self.received.append(client.recv(65536))
                client.sendall(b"HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\n\r\n")

    def forward(self, client):
        with socket.create_connection(self.node) as node:
            while True:
                source = select.select([client, node], [], [])[0][0]
                data = source.recv(65536)
                if not data:
                    return
                self.received += [data] if source is client else []
                (node if source is client else client).sendall(data)


def restart(cluster, index, **keys):
    """In memory mode the node loses everything. Returns a function that reads its log from now on."""
    node = cluster.nodes[index]
    node.stop()
    replaced = tuple(flag.split("=")[0] + "=" for flag in c.flags(keys))
    node.command = [word for word in node.command if not word.startswith(replaced)] + c.flags(keys)
    offset = node.log_path.stat().st_size
    node.start()
    return lambda: node.log_path.read_bytes()[offset:].decode()


def wait_restored(cluster, index, log):
    wait_until(lambda: "snapshot_restored" in log(), 120, f"n{index} restores a snapshot", alive=[cluster.nodes[index]])
    cluster.wait_node_ready(index, 120)


def saw_request(relays):
    return any(b"GET /v1/" in data for relay in relays for data in relay.received)


def admin_transfers(cluster):
    cluster.secure = False
    cluster.start(nodes=3, gateways=0, etcd=1, node_keys={**c.CALM, "log-epochs": LOG_EPOCHS, "idle-epoch-ms": 10})
    ids = cluster.make_identities()
    wait_until(lambda: cluster.status(0)["execSeq"] > 3 * LOG_EPOCHS, 120, "the first epochs have left the log")
    relays = [Relay(cluster, index) for index in range(3)]

    for index, relay in enumerate(relays):
        log = restart(cluster, index, identity_file=ids.node, security="permissive", admin_advertise="%s:%d" % relay.server_address)
        wait_restored(cluster, index, log)
        if index != 1:  # the first has no peer with TLS, and the last has no other
            assert ("peer_transfer_plain" in log()) == (index == 0), log()
    cluster.use_admin_identity(*map(cluster.admin, range(3)))

    revoked = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    revoked.load_cert_chain(ids.issue("stolen", "node"))
    cluster.ctl("cert", "revoke", "stolen")
    for relay in relays:
        relay.impostor, relay.received = "plain", []
    log = restart(cluster, 2, security="required")
    wait_until(lambda: "peer_transfer_refused" in log(), 120, "a peer without TLS is refused", alive=[cluster.nodes[2]])
    for relay in relays:
        relay.impostor = revoked
    wait_until(lambda: "has been revoked" in log(), 120, "a revoked peer is refused", alive=[cluster.nodes[2]])
    for relay in relays:
        relay.impostor = None
    wait_restored(cluster, 2, log)
    assert not saw_request(relays) and any(b"test.maroon.internal" in data for relay in relays for data in relay.received)

    def transfers():
        files = [cluster.workdir / f"n{index}.data/audit.log" for index in (0, 1)]
        records = [json.loads(line) for file in files if file.exists() for line in file.read_text().splitlines()]
        return [record for record in records if record.get("route") == "/v1/snapshot" and record["status"] == 200]
    assert all(record["tls"] and record["name"] == "node" for record in wait_until(transfers, 60, "the transfer is audited"))


if __name__ == "__main__":
    scenario.main(admin_transfers, programs=(c.NODE, c.CTL))
