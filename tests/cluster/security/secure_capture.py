"""A capture of a secured cluster's own links contains no marker from the data: not in transactions, results, reads, fetched bodies, a
deployed module or a snapshot transfer. The same work on a plaintext cluster shows the marker in each of these, which proves that the
capture would have seen it. etcd's traffic is plaintext in both runs and never carries the marker.

The capture runs on the switch of the test's own network. It leaves out HTTP between the client and the gateway (http_versions.py)."""
import base64
import collections
import concurrent.futures
import re
import secrets
import socket
import struct
import threading

from lib import cluster as c
from lib import http, network, rolling, scenario
from lib.etcd import CLIENT_PORT, PEER_PORT
from lib.process import wait_until

MARKER = secrets.token_hex(12).encode()
COUNTER = "counter.v1.Counter"
FRAMES = {int(value): name for name, value in re.findall(r"WIRE_FRAME\((\w+), (\d+)", (c.ROOT / "proto/wire_frames.def").read_text())}
ETH_P_ALL, SO_RCVBUFFORCE, SOL_PACKET, PACKET_STATISTICS = 3, 33, 263, 6
# The marker as it is, in hexadecimal, and in base64 at each alignment.
FORMS = [MARKER, MARKER.hex().encode(), *(base64.b64encode(MARKER[skip:skip + 21]) for skip in range(3))]


class Capture:
    """Records every IPv4 packet that enters the switch."""

    def __init__(self, switch):
        def open_socket():
            network.enter(switch)
            return socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(ETH_P_ALL))
        with concurrent.futures.ThreadPoolExecutor(1) as pool:  # only that thread changes its namespace
            self.socket = pool.submit(open_socket).result()
        self.socket.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 256 << 20)
        self.socket.settimeout(0.2)
        self.packets = []
        self.stopping = threading.Event()
        self.thread = threading.Thread(target=self._record, daemon=True)
        self.thread.start()

    def _record(self):
        while True:
            try:
                packet, (interface, protocol, direction, *_) = self.socket.recvfrom(1 << 17)
            except TimeoutError:
                if self.stopping.is_set():
                    return
                continue
            if protocol == 0x0800 and direction != socket.PACKET_OUTGOING and interface != "br0":
                self.packets.append(packet)

    def stop(self):
        """Call it once the cluster is silent. Returns (protocol, source, target, payload) for each packet; an end is (address, port)."""
        self.stopping.set()
        self.thread.join()
        _, dropped = struct.unpack("II", self.socket.getsockopt(SOL_PACKET, PACKET_STATISTICS, 8))
        self.socket.close()
        assert dropped == 0, f"the capture missed {dropped} packets"
        for packet in self.packets:
            rest = packet[(packet[0] & 15) * 4:struct.unpack_from("!H", packet, 2)[0] or None]
            ports = struct.unpack_from("!HH", rest)
            header = {socket.IPPROTO_UDP: 8, socket.IPPROTO_TCP: (rest[12:13] or b"\0")[0] // 16 * 4}.get(packet[9], 0)
            yield packet[9], (socket.inet_ntoa(packet[12:16]), ports[0]), (socket.inet_ntoa(packet[16:20]), ports[1]), rest[header:]


def is_encrypted(packet):
    return packet[2] == 4 and any(packet[32:36])


def frames(packet):
    """(kind, payload) of each frame of a plaintext packet (protocol.md §11)."""
    at = 40 if packet[2] == 4 else 24
    while at < len(packet):
        kind, _, length = struct.unpack_from("<BBH", packet, at)
        yield FRAMES[kind], packet[at + 4:at + 4 + length]
        at += 4 + length


def is_probe(kind, frame):
    """Whether this is the constant HELLO that a starting node may send (net_probe_runs): its process token and configuration id are 1."""
    return kind == "HELLO" and struct.unpack_from("<QQ", frame, 20) == (1, 1)


def has_marker(data):
    return any(form in data for form in FORMS)


def examine(cluster, packets):
    """Returns where the marker was found, the kinds of plaintext frames, and the bytes seen on each kind of link."""
    found, kinds, sizes = set(), set(), collections.Counter()
    streams = collections.defaultdict(bytearray)
    for protocol, source, target, payload in packets:
        ports = {source[1], target[1]}
        if protocol == socket.IPPROTO_UDP:
            sizes["encrypted UDP" if is_encrypted(payload) else "plaintext UDP"] += len(payload)
            found |= {"UDP"} if has_marker(payload) else set()
            for kind, frame in () if is_encrypted(payload) else frames(payload):
                kinds.add("probe" if is_probe(kind, frame) else kind)
                found |= {kind} if has_marker(frame) else set()
        elif protocol != socket.IPPROTO_TCP:
            streams["other", source, target] += payload  # ICMP quotes the packet that caused it
        elif ports & {CLIENT_PORT, PEER_PORT}:
            streams["etcd", source, target] += payload
        elif c.HTTP_PORT not in ports:
            between_nodes = source[0] in cluster.node_addresses and target[0] in cluster.node_addresses
            streams["TCP between nodes" if between_nodes else "TCP of operators", source, target] += payload
    for (link, _, _), data in streams.items():
        sizes[link] += len(data)
        found |= {link} if has_marker(data) else set()
    return found, kinds, sizes


def deploy(cluster):
    """Deploys examples/counter with a read-only method, and with the marker in its code."""
    folder = cluster.copy_application(c.ROOT / "examples/counter")
    proto = folder / "counter.proto"
    read = "rpc Get(Number) returns (Number) { option idempotency_level = NO_SIDE_EFFECTS; }"
    proto.write_text(proto.read_text().replace("service Counter {", f"service Counter {{\n  {read}"))
    with open(folder / "counter.c", "a") as source:
        source.write("enum mrn_code counter_get(const struct counter_number *request, struct counter_number *response) {\n"
                     "    counter_number_get(request->name, response);\n"
                     f'    return response->value ? MRN_CODE_OK : mrn_fail(MRN_CODE_NOT_FOUND, "{MARKER.decode()}");\n}}\n')
    cluster.ctl("app", "deploy", folder, "--yes")


def work(cluster):
    gateway, name = cluster.gateway_addresses[0], MARKER.decode()
    wait_until(lambda: http.call(gateway, COUNTER, "Add", {"name": "first", "value": 1}).status == 200, 60, "the gateway serves Counter")
    added = 0

    def add():
        nonlocal added
        added += 1
        for method, message in (("Add", {"name": name, "value": 1}), ("Get", {"name": name})):
            answer = http.call(gateway, COUNTER, method, message)
            assert answer.status == 200 and answer.json()["name"] == name, answer
            assert method == "Get" or answer.json()["value"] == str(added), answer
        return True

    large = {"payload": base64.b64encode(MARKER * 1000).decode()}
    assert http.call(gateway, c.ECHO, "Echo", large).json() == large
    wait_until(lambda: add() and any(cluster.metric(index, "maroon_reads_answered_total") for index in range(3)), 60, "a read is served")

    follower = (cluster.leader() + 1) % 3
    cluster.network.cut("g0", f"n{follower}", "udp")
    fetched = cluster.metric(follower, "maroon_fetched_bodies_total")
    wait_until(lambda: add() and cluster.metric(follower, "maroon_fetched_bodies_total") > fetched + 3, 60, "a follower fetches bodies")
    cluster.network.heal()

    rolling.wrap_log(cluster)
    rolling.restart(cluster.nodes[follower])
    cluster.wait_node_ready(follower)
    assert rolling.logged(cluster.nodes[follower], "snapshot_fetched"), "the node came back without a snapshot"
    add()
    cluster.wait_equal()


def capture(cluster, secure):
    cluster.secure = secure
    cluster.start_network()
    recording = Capture(cluster.network.switch)
    cluster.start_rest(etcd=1, node_keys={**c.CALM, **rolling.QUIET, **rolling.SHORT_LOG})
    deploy(cluster)
    work(cluster)
    for process in cluster.gateways + cluster.nodes + cluster.etcd.members:
        process.kill()
    found, kinds, sizes = examine(cluster, recording.stop())
    print(f"{'secured' if secure else 'plaintext'}: bytes {dict(sizes)}; marker in {sorted(found)}; plaintext frames {sorted(kinds)}")
    assert all(sizes[link] for link in ("etcd", "TCP between nodes", "TCP of operators")), sizes
    if secure:
        assert not found and sizes["encrypted UDP"], found
        assert "HANDSHAKE" in kinds and kinds <= {"HANDSHAKE", "PING", "PONG", "probe"}, kinds
    else:
        assert found >= {"TX", "RESULT", "READ", "READ_RESULT", "BODY", "TCP between nodes", "TCP of operators"}, found
        assert "etcd" not in found


if __name__ == "__main__":
    for secured in (False, True):
        scenario.main(lambda cluster: capture(cluster, secured), programs=(c.NODE, c.GATEWAY, c.CTL))
