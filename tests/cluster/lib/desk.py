"""A cluster that runs tests/cluster/apps/desk, and the external service that it calls."""
import json
import threading

from . import apps, http, maroonctl, mock, samples
from .process import wait_until

DESK = "desk.v1.Desk"


class Bank(mock.Server):
    """desk.v1.Bank. It does the work of each request. Its response to a wish in `too_long` exceeds the caller's bounds."""

    def __init__(self):
        super().__init__(host="0.0.0.0")
        self.requests = []  # (method, message, key)
        self.too_long = set()
        self.echoes = threading.Event()  # while it is clear, Echo does not answer
        self.echoes.set()

    def respond(self, request):
        method, message = request.path.rpartition("/")[2], request.json()
        self.requests.append((method, message, request.headers["Idempotency-Key"]))
        request.reply(200, self.answer(method, message))

    def answer(self, method, message):
        if method == "Echo":
            self.echoes.wait()
            return message
        return {"receiptText": "x" * 17 if method == "Charge" and message["wish"] in self.too_long else "paid"}

    def keys(self, method, wish):
        return [key for name, message, key in list(self.requests) if name == method and message.get("wish") == wish]


class Desk:
    def __init__(self, cluster, node_keys, sample=None):
        """Starts one node, or opens and upgrades the cluster in `sample`, which has the application already."""
        self.cluster = cluster
        cluster.start_network()
        self.bank = Bank()
        services = cluster.workdir / "services"
        services.write_text(f"[desk.v1.Bank]\nurl = http://{cluster.network.hosts['client']}:{self.bank.server_port}\n"
                            + (samples.ANY_AGE if sample else ""))
        if sample:
            samples.start(cluster, sample, node_keys)
            samples.upgrade(cluster)
            cluster.add_gateway(keys={"outside-file": services})
            return
        cluster.start_rest(nodes=1, etcd=1, node_keys=node_keys, gateway_keys={"outside-file": services})
        self.folder = cluster.copy_application(apps.SOURCES / "desk")
        self.deploy()

    def deploy(self, *flags):
        self.cluster.deploy(apps.build(self.folder), *flags)
        wait_until(lambda: self.call("Count", {}).status == 200, 60, "the gateway knows the service")

    def ctl(self, *words, status=0):
        """Returns stdout, or with another status stdout and stderr."""
        said = maroonctl.run(*words, admin=self.cluster.admin(0), status=status)
        return said.stdout + (said.stderr if status else "")

    def json(self, *words):
        return json.loads(self.ctl(*words, "--json"))

    def call(self, method, message, headers=None):
        return http.call(self.cluster.gateway_addresses[0], DESK, method, message, 120, headers)

    def begin(self, method, message):
        """Returns the id of a durable call that has started."""
        answer = self.call(method, message, {"Prefer": "respond-async"})
        assert "maroon-tx-id" in answer.headers, answer
        call = answer.headers["maroon-tx-id"]

        def started():
            shown = http.request(self.cluster.gateway_addresses[0], f"/v1/tx/{call}", timeout=60)
            return shown.json().get("state") in ("waiting", "paused", "executed")
        wait_until(started, 120, f"call {call} starts", interval=0.01, alive=self.cluster.nodes)
        return call

    def ended(self, call):
        def state():
            answer = http.request(self.cluster.gateway_addresses[0], f"/v1/tx/{call}", headers={"Prefer": "wait=20"}, timeout=60)
            return answer.status == 200 and answer.json()["state"] == "executed" and answer.json()
        return wait_until(state, 240, f"call {call} ends", alive=self.cluster.nodes)
