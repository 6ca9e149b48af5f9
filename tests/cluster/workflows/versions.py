"""Six versions of an application are deployed, each with the steps of its durable method in another order, while calls of all versions
before wait and ask a service outside; the node is killed among them. Each call takes the steps of the version with which it began, and
asks once."""
import http.server
import itertools
import json
import shutil
import subprocess
import threading

from lib import local
from lib import cluster as c
from lib import http as client
from lib import scenario
from lib.process import Process, wait_until

JOURNEYS = "journey.v1.Journeys"
CALLS = 25  # of each version
ORDERS = list(itertools.permutations(("gate", "rest", "ask")))


class Station(http.server.ThreadingHTTPServer):
    """journey.v1.Station: the next number. It notes the keys of each."""

    def __init__(self):
        self.keys = {}
        station = self

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_POST(self):
                number = int(json.loads(self.rfile.read(int(self.headers["Content-Length"])))["id"])
                station.keys.setdefault(number, set()).add(self.headers["Idempotency-Key"])
                body = json.dumps({"id": str(number + 1)}).encode()
                self.send_response(200)
                self.send_header("Content-Type", "application/json")
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            def log_message(self, format, *arguments):
                pass
        super().__init__(("127.0.0.1", 0), Handler)
        self.daemon_threads = True
        threading.Thread(target=self.serve_forever, daemon=True).start()


def start(cluster, station):
    """A node, and the gateway's address."""
    port = local.free_port()
    services = cluster.workdir / "services"
    services.write_text(f"[journey.v1.Station]\nurl = http://127.0.0.1:{station.server_address[1]}\npause-ms = 10\n")
    node = Process("node", [c.absolute(c.NODE), "--applications", "echo", "--port", port, "--durability", "disk", "--admin",
                            f"127.0.0.1:{port + 1}", "--data-dir", cluster.workdir / "data"], cluster.workdir)
    gateway = Process("gateway", [c.absolute(c.GATEWAY), "--key-range", "1", "--http-port", port, "--node-urls",
                                  f"/ip4/127.0.0.1/udp/{port}", "--outside-file", services], cluster.workdir)
    cluster.others += [node.start(), gateway.start()]
    wait_ready(f"127.0.0.1:{port}", node)
    return node, f"127.0.0.1:{port}", f"127.0.0.1:{port + 1}"


def wait_ready(address, node):
    wait_until(lambda: client.request(address, "/readyz").status == 200, 60, "it is ready", alive=[node])


def deploy_without_station(folder, admin):
    """Calls that began before go on to ask it."""
    proto = folder / "journey.proto"
    proto.write_text(proto.read_text().split("service Station")[0])
    source = (folder / "journey.c").read_text()
    before, after = source.split("    struct journey_journey_key key = {id}, answer;")
    (folder / "journey.c").write_text(before + "    (void)task, (void)id;\n}" + after.split("\n}", 1)[1])
    subprocess.run([c.absolute(c.CTL), "app", "deploy", folder, "--to", admin, "--yes"], check=True, stdout=subprocess.DEVNULL)


def deploy(folder, admin, version):
    steps = ", ".join(f"{{{step}, '{step[0]}'}}" for step in ORDERS[version])
    source = (c.ROOT / "tests/cluster/apps/journey/journey.c").read_text()
    (folder / "journey.c").write_text(f"#define VERSION {version}\n#define STEPS {steps}\n{source}")
    done = subprocess.run([c.absolute(c.CTL), "app", "deploy", folder, "--to", admin, "--yes"], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done
    assert version == 0 or "calls wait, and will finish in the version that they started in" in done.stdout, done


def go(address, number, headers=None):
    """A client that comes again gets the same call."""
    return client.call(address, JOURNEYS, "Go", {"id": number}, timeout=120,
                       headers={"Idempotency-Key": f"journey {number}", **(headers or {})})


def versions(cluster):
    folder = cluster.workdir / "journey"
    shutil.copytree(c.ROOT / "tests/cluster/apps/journey", folder)
    (folder / "Makefile").write_text((c.ROOT / "examples/counter/Makefile").read_text().replace("counter", "journey"))
    station = Station()
    node, address, admin = start(cluster, station)
    for version in range(len(ORDERS)):
        deploy(folder, admin, version)
        for number in range(version * CALLS, (version + 1) * CALLS):
            headers = {"Prefer": "respond-async"}
            sent = wait_until(lambda: (answer := go(address, number, headers)).status == 202 and answer, 60, "it begins")
            assert sent.json()["id"], sent
        if version == 2:
            node.kill()
            node.start()
            wait_ready(admin, node)
            wait_ready(address, node)
    services = client.request(address, "/v1/services").json()
    deploy_without_station(folder, admin)
    wait_until(lambda: client.request(address, "/v1/services").json() != services, 60, "the gateway knows the new version")
    assert client.call(address, JOURNEYS, "Open", {"id": 1, "open": True}).status == 200
    seen = set()
    for number in range(len(ORDERS) * CALLS):
        journey = go(address, number).json()
        order = "".join(step[0] for step in ORDERS[journey["version"]])
        assert journey["steps"] == order, journey
        assert len(station.keys[number]) == 1, (number, station.keys[number])
        seen.add(journey["version"])
    assert seen == set(range(len(ORDERS))), seen


if __name__ == "__main__":
    scenario.main(versions, programs=(c.NODE, c.GATEWAY, c.CTL), root=False)
