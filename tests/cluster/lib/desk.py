"""A cluster of one node that runs tests/cluster/apps/desk, and the external service that it calls."""
import http.server
import json
import shutil
import subprocess
import threading

from . import cluster as c
from . import http as client
from .process import wait_until

DESK = "desk.v1.Desk"


class Bank:
    """desk.v1.Bank. It does the work of each request. Its response to a wish in `too_long` exceeds the caller's bounds."""

    def __init__(self):
        self.requests = []  # (method, message, key)
        self.too_long = set()
        self.echoes = threading.Event()  # while it is clear, Echo does not answer
        self.echoes.set()
        bank = self

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"
            wbufsize = -1

            def do_POST(self):
                message = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
                method = self.path.rpartition("/")[2]
                bank.requests.append((method, message, self.headers["Idempotency-Key"]))
                body = json.dumps(bank.answer(method, message)).encode()
                self.send_response(200)
                self.send_header("Content-Type", "application/json")
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            def log_message(self, format, *arguments):
                pass

        class Server(http.server.ThreadingHTTPServer):
            request_queue_size = 128
        self.server = Server(("0.0.0.0", 0), Handler)
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def answer(self, method, message):
        if method == "Echo":
            self.echoes.wait()
            return message
        return {"receiptText": "x" * 17 if method == "Charge" and message["wish"] in self.too_long else "paid"}

    def keys(self, method, wish):
        return [key for name, message, key in list(self.requests) if name == method and message.get("wish") == wish]


class Desk:
    def __init__(self, cluster, node_keys):
        self.cluster = cluster
        cluster.start_network()
        self.bank = Bank()
        services = cluster.workdir / "services"
        services.write_text(f"[desk.v1.Bank]\nurl = http://{cluster.network.hosts['client']}:{self.bank.server.server_address[1]}\n")
        cluster.start_rest(nodes=1, etcd=1, node_keys=node_keys, gateway_keys={"outside-file": services})
        self.folder = cluster.workdir / "desk"
        shutil.copytree(c.ROOT / "tests/cluster/apps/desk", self.folder)
        (self.folder / "Makefile").write_text((c.ROOT / "examples/counter/Makefile").read_text().replace("counter", "desk"))
        self.deploy()

    def deploy(self, *flags):
        self.ctl("app", "deploy", self.folder, "--yes", *flags)
        wait_until(lambda: self.call("Count", {}).status == 200, 60, "the gateway knows the service")

    def ctl(self, *words, status=0):
        """Returns stdout, or with another status stdout and stderr."""
        said = subprocess.run([c.absolute(c.CTL), "--admin", self.cluster.admin(0), *map(str, words)], stdin=subprocess.DEVNULL,
                              capture_output=True, text=True, timeout=600, check=False)
        assert said.returncode == status, said
        return said.stdout + (said.stderr if status else "")

    def json(self, *words):
        return json.loads(self.ctl(*words, "--json"))

    def call(self, method, message, headers=None):
        return client.call(self.cluster.gateway_addresses[0], DESK, method, message, 120, headers)

    def begin(self, method, message):
        """Returns the id of a durable call that has started."""
        answer = self.call(method, message, {"Prefer": "respond-async"})
        assert "maroon-tx-id" in answer.headers, answer
        call = answer.headers["maroon-tx-id"]

        def started():
            shown = client.request(self.cluster.gateway_addresses[0], f"/v1/tx/{call}", timeout=60)
            return shown.json().get("state") in ("waiting", "executed")
        wait_until(started, 120, f"call {call} starts", interval=0.01, alive=self.cluster.nodes)
        return call

    def ended(self, call):
        def state():
            answer = client.request(self.cluster.gateway_addresses[0], f"/v1/tx/{call}", headers={"Prefer": "wait=20"}, timeout=60)
            return answer.status == 200 and answer.json()["state"] == "executed" and answer.json()
        return wait_until(state, 240, f"call {call} ends", alive=self.cluster.nodes)
