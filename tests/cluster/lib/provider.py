"""A payment provider that misbehaves as real ones do. It serves shop.v1.Payments and transfer.v1.Partner, and keeps a ledger.

Only its memory of idempotency keys keeps it from moving money twice, and it forgets a key after `key_life_s`."""
import collections
import random
import threading
import time

from . import mock

# Before the work: these requests do nothing.
REJECTIONS = ("busy", "maintenance", "bad gateway", "expired token", "cut early")
# After the work: the client does not learn the result.
LOSSES = ("slow", "cut", "cut headers", "cut body", "coded 500", "gateway timeout")
# The same, for every request of the key until it is forgotten.
OUTAGE = "outage"
# The result arrives.
SUCCESSES = ("200", "201", "204")
PLOTS = [[success] for success in SUCCESSES] + [["html"], [OUTAGE]] + [[fault, "200"] for fault in REJECTIONS + LOSSES] + \
    [[loss, rejection, "201"] for loss, rejection in zip(LOSSES, REJECTIONS)]


class Key:
    def __init__(self, plot):
        self.plot, self.since = list(plot), time.monotonic()
        self.result = None  # (status, message), once the work is done or refused
        self.running = False


class Provider(mock.Server):
    def __init__(self, host, seed, key_life_s, slow_s):
        self.key_life_s, self.slow_s = key_life_s, slow_s
        self.random, self.plots = random.Random(seed), []
        self.lock = threading.Lock()
        self.keys, self.history, self.void = {}, {}, set()  # history: what the provider's staff can still look up
        self.charged, self.refunded, self.credited = (collections.Counter() for _ in range(3))
        self.seen = collections.Counter()
        super().__init__(host=host)

    def work(self, method, message):
        if method == "Receive":
            if message["payee"].startswith("closed"):
                return 404, {"code": "not_found", "message": "no such account"}
            self.credited[message["payee"]] += int(message["amount"])
            return 200, {}
        if method == "Reverse":
            self.credited[message["payee"]] = 0  # each payee gets one transfer
            return 200, {}
        order, cents = message["order"], int(message.get("cents", 0))
        if method == "Pay" and cents > 1000:
            return 400, {"code": "failed_precondition", "message": "card declined"}
        if method == "Pay":
            self.charged[order] += cents
        elif self.charged[order] and message.get("paymentId", "") in (f"Pay {order}", ""):  # a 204 has no reference
            self.refunded[order] += self.charged[order]
        else:
            return 404, {"code": "not_found", "message": "no such payment"}
        return 200, {"reference": f"{method} {order}"}

    def admit(self, name):
        """Returns the key's record and what happens to this request."""
        with self.lock:
            if name in self.keys and time.monotonic() - self.keys[name].since > self.key_life_s:
                self.keys[name] = Key(["200"])
            if name not in self.keys:
                self.plots = self.plots or self.random.sample(PLOTS, len(PLOTS))
                self.keys[name] = Key(self.plots.pop())
            key = self.keys[name]
            step = "void" if name in self.void else "in progress" if key.running else key.plot.pop(0) if len(key.plot) > 1 else key.plot[0]
            key.running |= step not in REJECTIONS + ("void",)
            self.seen[step] += 1
            return key, step

    def finish(self, name, key, method, message):
        with self.lock:
            if key.result is None:
                key.result = self.history[name] = self.work(method, message)
            key.running = False
            return key.result

    def settle(self, name):
        """An operator asks the provider's staff about a key. Returns its result, or "void" after blocking a key without one. Returns
        None while it is in progress, or while the outage lasts that a careless client would outwait."""
        with self.lock:
            key = self.keys.get(name)
            if key and (key.running or key.plot == [OUTAGE] and time.monotonic() - key.since < self.key_life_s + 2):
                return None
            if name not in self.history:
                self.void.add(name)
            return self.history.get(name, "void")

    def respond(self, request):
        message = request.json()
        name = request.headers["Idempotency-Key"]
        key, step = self.admit(name)
        status, result = None, None
        if step == "slow":
            time.sleep(self.slow_s)
        if step not in REJECTIONS + ("in progress", "void"):
            status, result = self.finish(name, key, request.path.rsplit("/", 1)[1], message)
        if step.startswith("cut"):
            head = b"HTTP/1.1 %d OK\r\nContent-Type: application/json\r\nContent-Length: 40\r\n\r\n" % (status or 200)
            request.wfile.write({"cut headers": head[:27], "cut body": head + b"{"}.get(step, b""))
        elif status == 200 and step in SUCCESSES + ("html",):
            request.reply(*{"204": (204, None), "html": (200, "<p>Thank you")}.get(step) or (int(step), result))
        else:
            request.reply(*{"in progress": (409, {"error": {"type": "idempotency_error"}}),
                            "void": (400, {"code": "failed_precondition", "message": "blocked"}),
                            "busy": (429, {"error": {"type": "rate_limit"}}, {"Retry-After": "1"}),
                            "maintenance": (503, "<p>Back soon", {"Retry-After": "0"}),
                            "bad gateway": (502, "<p>Bad gateway"),
                            "expired token": (401, {"code": "unauthenticated"}),
                            "coded 500": (500, {"code": "internal", "message": "database failover"}),
                            "gateway timeout": (504, "<p>Timeout"),
                            OUTAGE: (503, "<p>Unavailable")}.get(step, (status, result)))
