"""The application in tests/released/6cfbd354, and the external service that it calls."""
import threading

from . import cluster as c
from . import http, mock

SAMPLE = c.ROOT / "tests/released/6cfbd354"
PROOF = "4711"


class Billing(mock.Server):
    """lockers.v1.Billing. It responds once `open` is set."""

    def __init__(self, cluster, settings="", service="lockers.v1.Billing"):
        """settings: more lines for the service's section of the outside-file."""
        super().__init__(host=cluster.network.hosts["client"], keep_alive=False)
        self.open = threading.Event()
        self.keys = set()
        self.charges = {}  # id: its idempotency keys
        self.file = cluster.workdir / "outside.conf"
        with self.file.open("a") as file:
            file.write(f"[{service}]\nurl = http://{self.server_address[0]}:{self.server_port}\npause-ms = 10\n"
                       f"timeout-ms = 600000\n{settings}")

    def respond(self, request):
        charge, key = request.json()["id"], request.headers["Idempotency-Key"]
        self.keys.add(key)
        self.charges.setdefault(charge, set()).add(key)
        self.open.wait()
        request.reply(200, {"id": charge, "proof": PROOF})


def call(cluster, method, message, **headers):
    """Retries while the gateway does not know the service yet, or has no result."""
    return http.call_until(http.has_result, cluster.gateway_addresses[0], "lockers.v1.Lockers", method, message, headers, 180)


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
