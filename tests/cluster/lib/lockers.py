"""The application in tests/released/6cfbd354, and the external service that it calls."""
import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from . import cluster as c
from . import http
from .process import wait_until

SAMPLE = c.ROOT / "tests/released/6cfbd354"
PROOF = "4711"


class Billing(ThreadingHTTPServer):
    """lockers.v1.Billing. It responds once `open` is set."""
    daemon_threads = True

    def __init__(self, cluster, settings="", service="lockers.v1.Billing"):
        """settings: more lines for the service's section of the outside-file."""
        super().__init__((cluster.network.hosts["client"], 0), Charge)
        self.open = threading.Event()
        self.keys = set()
        self.charges = {}  # id: its idempotency keys
        self.file = cluster.workdir / "outside.conf"
        with self.file.open("a") as file:
            file.write(f"[{service}]\nurl = http://{self.server_address[0]}:{self.server_port}\npause-ms = 10\n"
                       f"timeout-ms = 600000\n{settings}")
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def handle_error(self, request, client_address):
        """Gateways that are restarted leave requests behind."""


class Charge(BaseHTTPRequestHandler):
    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.server.keys.add(self.headers["Idempotency-Key"])
        self.server.charges.setdefault(request["id"], set()).add(self.headers["Idempotency-Key"])
        self.server.open.wait()
        body = json.dumps({"id": request["id"], "proof": PROOF}).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, format, *arguments):
        pass


def call(cluster, method, message, **headers):
    """Retries while the gateway does not know the service yet, or has no result."""
    def final():
        answer = http.call(cluster.gateway_addresses[0], "lockers.v1.Lockers", method, message, headers=headers)
        return answer if answer.status not in (404, 501, 503, 504) else None
    return wait_until(final, 180, f"{method} has a result")


def rows(cluster, site):
    found = []
    while page := call(cluster, "List", {"site": site, "after": found[-1]["id"] if found else "0"}).json()["lockers"]:
        found += page
    return found


def hold(cluster, number, **headers):
    return call(cluster, "Hold", {"id": number}, **{"idempotency-key": f"hold-{number}"}, **headers)


def bill(cluster, number, **headers):
    return call(cluster, "Bill", {"id": number}, **{"idempotency-key": f"bill-{number}"}, **headers)


def finish_hold(cluster, number):
    """Opens the locker that a call waits for. An even one succeeds; an odd one fails, and its compensation runs."""
    locker = call(cluster, "Open", {"id": number}).json()
    assert locker["holds"] == 1, locker
    answer = hold(cluster, number)
    if number % 2:
        assert answer.json() == {"code": "aborted", "message": "odd"}, answer
        assert call(cluster, "Open", {"id": number}).json()["holds"] == 0
    else:
        assert answer.json() == {"id": str(number), "proof": str(7 * int(locker["balance"]))}, answer
