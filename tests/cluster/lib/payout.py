"""The application apps/payout, its workers, and the provider that its actions pay."""
import collections
import json
import os
import shutil
import socket
import threading

from . import apps, http, maroonctl, mock, typescript
from . import cluster as c
from .process import Process, wait_until

PAYOUTS = "payout.v1.Payouts"
SECRET = "first-secret-4711"
TOKEN = "provider-token-0815"


class Provider(mock.Server):
    """Each request for a name takes the next step of that name's script, and the last step repeats. "commit STEP" moves the money
    first, as "ok" does. "hang" responds with "lost" after release(), and "slow" with "ok". Other steps are for the action."""

    def __init__(self, host="127.0.0.1"):
        super().__init__(host=host)
        self.lock, self.released = threading.Lock(), threading.Event()
        self.scripts, self.requests, self.keys = {}, collections.defaultdict(list), set()
        self.ledger, self.aborted = collections.Counter(), set()

    def release(self):
        released, self.released = self.released, threading.Event()
        released.set()

    def respond(self, request):
        order, released = request.json(), self.released
        name, key = order["name"], order.get("key")
        if request.path == "/aborted":
            self.aborted.add(name)
            return request.reply(200)
        with self.lock:
            script = self.scripts.get(name, ["ok"])
            step = script[min(len(self.requests[name]), len(script) - 1)]
            if (step in ("ok", "slow") or step.startswith("commit ")) and (key is None or key not in self.keys):
                self.keys.add(key)
                self.ledger[name] += 1
            self.requests[name].append(order)
        step = step.removeprefix("commit ")
        if step in ("hang", "slow"):
            released.wait()
        return request.reply(200, {"hang": "lost", "slow": "ok"}.get(step, step))


def create(workdir):
    """Returns the project's folder."""
    typescript.prepare(c.absolute(c.BUILD), workdir)
    maroonctl.run("app", "new", "payout", "--lang", "ts", cwd=workdir)
    shutil.rmtree(workdir / "payout/test")
    return shutil.copytree(apps.SOURCES / "payout", workdir / "payout", dirs_exist_ok=True)


def sections(url, secret=SECRET, more=""):
    common = f"url = {url}\nheader = Authorization: Bearer {secret}\npause-ms = 20\nat-once = 64\n{more}"
    return f"[payout.v1.Actions]\n{common}[payout.v1.Hasty]\n{common}timeout-ms = 1500\nretry-for-s = 3\nattempts = 2\n"


def start_worker(cluster, folder, address, provider, **settings):
    """WORKER_NODE names another program than `node`."""
    environment = {"MAROON_WORKER_LISTEN": address, "MAROON_WORKER_SECRET": SECRET, "PROVIDER_URL": provider.url, "PROVIDER_TOKEN": TOKEN}
    worker = Process(f"worker{len(cluster.others)}", [os.environ.get("WORKER_NODE", "node"), "dist/worker.mjs"], folder,
                     environment={**environment, **{name: str(value) for name, value in settings.items()}})
    cluster.others.append(worker.start())
    wait_until(lambda: "serves version" in worker.tail(), 60, "the worker listens", alive=[worker])
    return worker


def is_listening(address):
    host, port = address.split(":")
    with socket.socket() as probe:
        return probe.connect_ex((host, int(port))) == 0


def free_address(host="127.0.0.1"):
    """Its port is below those that the kernel gives to clients."""
    return next(address for port in range(14000 + os.getpid() % 1000, 16000) if not is_listening(address := f"{host}:{port}"))


class Client:
    """Makes calls through one gateway, and looks at them through one node."""

    def __init__(self, gateway, admin, provider):
        self.gateway, self.admin, self.provider, self.ids = gateway, admin, provider, {}

    def begin(self, name, action, *script, method="Pay", **fields):
        """Returns once the node has executed the call's first step. The 202 only means that the call was sent."""
        self.provider.scripts[name] = script or ["ok"]
        answer = http.call_until(lambda answer: answer.status == 202 or http.has_result(answer), self.gateway, PAYOUTS, method,
                                 {"name": name, "action": action, **fields}, {"Prefer": "respond-async"})
        self.ids[name] = answer.headers["maroon-tx-id"]
        wait_until(lambda: self.state(name)["state"] in ("waiting", "undoing", "executed"), 120, f"{name} starts", interval=0.01)

    def state(self, name):
        return http.request(self.gateway, f"/v1/tx/{self.ids[name]}", timeout=60).json()

    def all_held(self):
        return json.loads(maroonctl.output("task", "held", "--json", admin=self.admin))

    def held(self):
        """Returns the reason for each name whose call is held."""
        reasons = {str(call["task"]): call["message"] for call in self.all_held()}
        return {name: reasons[call] for name, call in self.ids.items() if call in reasons}

    def result(self, name):
        """Returns "ok", an error code, or None."""
        state = self.state(name)
        return state.get("state") == "executed" and ("ok" if "result" in state else state["code"]) or None

    def outcomes(self, names):
        """Waits until each call has ended or is held."""
        def settled():
            held = self.held()
            found = {name: "held" if name in held else self.result(name) for name in names}
            if not all(found.values()):
                raise ValueError([name for name in names if not found[name]])
            return found
        return wait_until(settled, 120, "the calls end or are held", interval=0.2)
