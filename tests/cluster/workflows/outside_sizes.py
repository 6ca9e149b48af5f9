"""External requests and responses of every size that matters, in JSON and protobuf: from empty to just past the limit, around each
power of two and each packet boundary. Each is sent once and arrives intact. Part of the sweep is repeated against Node's HTTP server.

    outside_sizes.py [--all]      --all: every size near a packet boundary"""
import concurrent.futures
import shutil
import sys

from lib import cluster as c
from lib import http, mock, scenario
from lib.courier import COURIER, Site
from lib.process import Process

LIMIT = 61440  # of the encoded message below level 8. From then on, longer ones travel in parts (large_calls.py)
PART = 1176  # of a transaction, in one packet
ENVELOPE = 48  # at most, around a response in Tasks/Answer


def encoded(length):
    """The size of a Parcel with so long a text."""
    return length and 1 + (length.bit_length() + 6) // 7 + length


LONGEST = max(length for length in range(LIMIT) if encoded(length) <= LIMIT)


def near_powers():
    """Of the text, and of the message."""
    return {2 ** power + step for power in range(16) for step in range(-5, 2) if 2 ** power + step >= 0} | {LONGEST - 1, LONGEST}


def near_packets(everywhere):
    """The envelope's size depends on ids, so a window below each boundary is swept: all of it at the first two and the last."""
    counts = range(1, LIMIT // PART + 1)
    return {count * PART - back for count in counts
            for back in (range(-1, ENVELOPE) if everywhere or count in (1, 2, counts[-1]) else range(count % 12, ENVELOPE, 12))}


class Mirror(mock.Server):
    """Returns the request."""

    def __init__(self):
        super().__init__()
        self.keys = []

    def respond(self, request):
        body = request.body
        self.keys.append(request.headers["Idempotency-Key"])
        request.reply(200, body, {"Content-Type": request.headers["Content-Type"]})


def services(port):
    url = f"url = http://127.0.0.1:{port}\npause-ms = 10\ntimeout-ms = 300000\n"
    return f"[courier.v1.Mirror]\n{url}[courier.v1.Binary]\n{url}encoding = proto\n"


def relay(site, **shipment):
    return http.call(site.address, COURIER, "Relay", shipment, timeout=150, headers={"Connect-Timeout-Ms": "120000"})


def sweep(site, lengths, escapes=False):
    """Returns the number of calls."""
    def check(case):
        answer = relay(site, length=case[0], binary=case[1], escapes=escapes)
        assert answer.status == 200 and answer.json()["length"] == case[0], (case, answer)
    cases = [(length, binary) for length in sorted(lengths) for binary in (False, True)]
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        return len(list(pool.map(check, cases)))


def with_small_transactions(site, mirror):
    """Nodes must never fail a response that the gateway let through."""
    assert "max-transaction-bytes" in site.wait_held(site.begin("Relay", {"length": 1}))
    limit = 54100  # nodes can just decode a Parcel
    site.ctl("set", "max-transaction-bytes", str(limit))
    site.wait(lambda: f"cluster={limit}" in site.gateway.tail(), "the gateway knows the limit")
    sweep(site, {1, limit - 104})
    sweep(site, {limit - 103, limit + 4096 - 4, LONGEST})


def against_node(cluster, site):
    if not shutil.which("node"):
        print("Node is not installed: its HTTP server is left out")
        return
    server = Process("mirror", ["node", c.ROOT / "tests/cluster/helpers/mirror.js"], cluster.workdir).start()
    cluster.others.append(server)
    site.configure(services(site.wait(lambda: int(server.tail(1)), "Node listens")))
    sweep(site, near_powers())


def outside_sizes(cluster):
    mirror = Mirror()
    with_small_transactions(Site(cluster, services(mirror.server_port), node_flags=("--max-transaction-bytes", 53000)), mirror)
    mirror.keys.clear()
    site = Site(cluster, services(mirror.server_port))
    count = sweep(site, near_powers() | near_packets("--all" in sys.argv))
    count += sweep(site, {1, PART, LONGEST // 2, LONGEST}, escapes=True)
    assert len(mirror.keys) == len(set(mirror.keys)) == count, "each request was sent once"
    print(f"{count} calls")
    sweep(site, {LONGEST + 1})
    against_node(cluster, site)
    assert "outside_answer_refused" not in site.gateway.log_path.read_text()


if __name__ == "__main__":
    scenario.application(outside_sizes, root=False)
