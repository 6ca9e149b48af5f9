"""What a cluster of 408f406c stored opens and upgrades whole: its data directories with their key files, its base and log in the object
store, and its reader. Every unfinished call ends as it should: with the released modules and worker, and after a restore with rebuilt
ones."""
import json
import lzma
import pathlib
import shutil
import tempfile
import threading

from lib import cluster as c
from lib import http, maroonctl, mock, samples, scenario, typescript
from lib.process import Process, wait_until
from lib.reader import READER, Reader
from lib.samples import ANY_AGE, PATIENCE_S, SAMPLES, digest

SAMPLE = SAMPLES / "408f406c"
EXPECTED = json.loads((SAMPLE / "expected.json").read_text())
IDS, ACTION_KEYS, PAYMENTS, STORED = (EXPECTED[name] for name in ("ids", "action keys", "payments", "stored"))
TOWNS = ("Zürich", "Oslo", "東京")
SECRET = "the-secret-of-the-rental-worker"


def bike(n):
    return {"id": n, "town": TOWNS[n % 3], "note": "é" * (37 * n % 700)}


class Payments(mock.Server):
    """It responds only once `is_open` is set, because a response changes the stored rows."""

    def __init__(self, host):
        super().__init__(host=host)
        self.requests, self.is_open = [], threading.Event()

    def respond(self, request):
        key, message = request.headers["idempotency-key"], request.json()
        self.requests.append({"name": f"{request.path.rpartition('/')[2]}-{message['id']}", "key": key, "text": message.get("text", ""),
                              "trace": request.headers.get("tracestate")})
        self.is_open.wait()
        request.reply(200, {"text": f"ch-{key}"})

    def received(self):
        """Returns the requests by name. A repeated request must be identical."""
        requests = {}
        for request in self.requests:
            assert requests.setdefault(request["name"], request) == request, self.requests
        return requests


class Shop:
    def __init__(self, cluster, worker):
        """Adds a gateway to an upgraded cluster."""
        self.cluster, self.is_reconciled = cluster, False
        host = cluster.network.hosts["client"]
        self.payments = Payments(host)
        self.worker = Process("worker", ["node", worker], cluster.workdir,
                              environment={"MAROON_WORKER_LISTEN": f"{host}:7000", "MAROON_WORKER_SECRET": SECRET})
        cluster.others.append(self.worker.start())
        outside = cluster.workdir / "outside.conf"
        outside.write_text(f"[rentals.v1.Actions]\nurl = http://{host}:7000\nheader = Authorization: Bearer {SECRET}\n{ANY_AGE}"
                           f"[rentals.v1.Payments]\nurl = {self.payments.url}\n{ANY_AGE}")
        cluster.add_gateway(keys={"outside-file": outside})

    def call(self, method, message, key=None, service="rentals.v1.Shop"):
        headers = {"maroon-read": "latest", **({"idempotency-key": key} if key else {})}
        return http.call_until(http.has_result, self.cluster.gateway_addresses[0], service, method, message, headers).json()

    def result(self, method, n, text=""):
        return self.call(method, {"id": n, "text": text}, f"{method}-{n}")

    def release(self, n):
        """Returns the bike's marks."""
        return self.call("Release", {"id": n})["text"]

    def rows(self):
        return {row["id"]: row for row in self.call("List", {})["bikes"]}

    def task(self, command, name, *flags):
        return self.cluster.ctl("task", command, IDS[name], *flags, "--yes")

    def state(self, name):
        return http.request(self.cluster.gateway_addresses[0], f"/v1/tx/{IDS[name]}").json().get("state")

    def is_held(self, name):
        return IDS[name] in self.cluster.ctl("task", "held", "--json")

    def check_stored(self):
        rows = self.rows()
        results = [self.call("Add", bike(n), f"Add-{n}") for n in range(1, 301)]
        for n, result in enumerate(results, 1):
            assert result == {**result, **bike(n), "seal": rows[n]["seal"]}, result
        quotes = [self.result("Quote", n, "fail" * (n == 2)) for n in range(1, 15)]
        found = {"rows": digest(list(rows.values())), "results": digest(results)}
        assert found == {name: STORED[name] for name in found}, found
        assert digest(quotes) == "79cc7afbbb67f795", quotes  # as the release's own programs return them

    def reconcile(self):
        self.cluster.ctl("task", "resume", "--all", "--reconciled", "--yes")
        self.is_reconciled = True

    def finish_rents(self, fixed):
        self.cluster.deploy(fixed)
        self.cluster.ctl("task", "repair", "rentals.v1.Shop/Rent", "--yes")
        self.task("cancel", "Rent-2")
        assert self.result("Rent", 2)["code"] == "canceled"
        assert self.payments.received()["Refund-2"]["text"] == f"ch-{PAYMENTS['Pay-2']['key']}"
        assert self.payments.received()["Refund-2"]["trace"] == "sample=1"

        for n in (1, 4, 5, 6):
            self.release(n)
        assert self.state("Rent-4") == "paused"
        self.task("resume", "Rent-4")
        for n in (1, 3, 4, 5, 6):
            payment = PAYMENTS[f"Pay-{n}"]
            assert self.result("Rent", n) == {"text": f"ch-{payment['key']} {payment['text']}"}
            assert (self.rows()[n]["points"], self.rows()[n]["marks"]) == (7, ["rented", "paid", "cleaned"])
        assert self.payments.received()["Pay-5"] == PAYMENTS["Pay-5"]

    def finish_waits(self):
        assert (self.release(7), self.release(10)) == ("", "13")
        assert self.result("Tour", 7) == {"text": self.rows()[7]["seal"]}
        assert [self.result("Wash", n, "10")["text"] for n in (13, 11, 14, 12)] == ["13", "13 11", "13 11 14", "13 11 14 12"]
        assert self.call("Drop", {"text": IDS["Remind-40"]}) == {"text": "true"}
        wait_until(lambda: IDS["Remind-40"] not in self.cluster.ctl("task", "list", "--json"), PATIENCE_S, "the reminder is canceled")

    def finish_actions(self):
        assert self.result("Send", 31, "print") == {"text": ACTION_KEYS["print"]}
        wait_until(lambda: self.is_held("Send-32"), PATIENCE_S, "the plain action is held")
        self.task("resolve", "Send-32", "--key", ACTION_KEYS["stamp"], "--response", '{"text": "by hand"}')
        assert self.result("Send", 32, "stamp") == {"text": "by hand"}
        assert "started print" in self.worker.tail(1000) and "started stamp" not in self.worker.tail(1000)

    def finish_marked_calls(self):
        self.release(62)
        for n in (61, 62):
            if n == 61 or not self.is_reconciled:  # reconciling releases no payment that is already held
                wait_until(lambda: self.is_held(f"Send-{n}"), PATIENCE_S, "the payment is held")
                assert f"Pay-{n}" not in self.payments.received()
                self.task("retry", f"Send-{n}")
            result = self.result("Send", n, "wait")
            assert result == {"text": f"ch-{self.payments.received()[f'Pay-{n}']['key']}"}, (result, self.payments.requests)

    def finish_meters(self):
        self.task("repair", "Watch-3")
        for n, version in ((1, 2), (2, 1), (3, 2)):
            token = self.call("Set", {"id": n, "reading": 5}, service="meters.v1.Meters")["token"]
            assert self.call("Watch", {"id": n}, f"Watch-{n}", "meters.v1.Meters") == {
                "id": n, "reading": 5, "token": token, "version": version}

    def finish_calls(self, fixed):
        self.payments.is_open.set()
        self.finish_rents(fixed)
        self.finish_waits()
        self.finish_actions()
        self.finish_marked_calls()
        self.finish_meters()
        assert sorted(self.payments.received()) == ["Pay-5", "Pay-61", "Pay-62", "Refund-2"], self.payments.requests
        wait_until(lambda: not json.loads(self.cluster.ctl("task", "list", "--json")), PATIENCE_S, "all calls have ended")


def feed(reader, query, operation):
    reader.wait_current()
    answer = reader.request(f"/v1/changes?{query}&follow=0").expect(200)
    return [record for record in map(json.loads, answer.body.splitlines()) if record["op"] == operation]


def bike_puts(reader):
    return feed(reader, f"after={EXPECTED['cursor']}&tables=rentals.Bike", "put")


def check_tickets(reader):
    archived, unexpired = ([record["row"] for record in feed(reader, "after=snapshot&tables=rentals.Ticket", kind)]
                           for kind in ("archive", "put"))
    assert [row["id"] for row in archived + unexpired] == [*range(11, 31), 99]
    assert (digest(archived), digest(unexpired)) == (STORED["archived rows"], STORED["unexpired rows"])


def check_history(reader):
    history = EXPECTED["history"]
    assert digest([(put["epoch"], put["tx"], put["row"]) for put in bike_puts(reader)]) == history["feed"]
    calls = reader.request("/v1/calls?idempotencyKey=Add-250").json()["calls"]
    assert [call["id"] for call in calls][1:] == history["search by key"]  # the sample also holds a later retry
    events = reader.request(f"/v1/calls/{IDS['Rent-1']}/history").json()["events"]
    assert digest(events) == "fafe6faab1f1be0f", events  # as the release's own reader returns them


def from_directories(cluster, work):
    cluster.start_network()
    samples.start(cluster, SAMPLE / "cluster.tar.xz")
    samples.upgrade(cluster)
    shop = Shop(cluster, SAMPLE / "worker.mjs")
    reader = Reader(cluster)
    check_history(reader)
    check_tickets(reader)
    shop.check_stored()
    shop.finish_calls(work / "rentals.wasm")

    for module in (work / "meters/meters.wasm", SAMPLE / "meters.wasm", SAMPLE / "rentals.wasm"):
        cluster.deploy(module)
    assert shop.result("Send", 33, "stamp")["text"] in shop.worker.tail(), "the released worker serves at the newest level"
    assert shop.call("Add", bike(1), "Add-1")["seal"] == shop.rows()[1]["seal"]
    assert reader.metric("maroon_reader_snapshots_total") == 0 and not reader.status()["alarms"]
    check_tickets(reader)
    cluster.wait_equal()


def from_dumps(cluster, work):
    store = samples.unpack_store(cluster, SAMPLE / "dumps.tar.xz", encrypted=True)
    count = maroonctl.run("sql", *store, "--epoch", EXPECTED["epoch of 250 rows"], "--format", "csv", "select count() n from rentals_bike")
    assert count.stdout.split() == ["n", "250"], count

    cluster.start_network()
    samples.restore(cluster, *store)
    samples.upgrade(cluster)
    shop = Shop(cluster, work / "rentals/dist/worker.mjs")
    shop.check_stored()
    check_tickets(Reader(cluster))
    shop.reconcile()
    shop.finish_calls(work / "rentals/rentals.wasm")
    cluster.wait_equal()


def main(work):
    scenario.need_programs(c.CTL)
    typescript.prepare(c.BUILD, work)
    (work / "rentals.wasm").write_bytes(lzma.decompress((SAMPLE / "rentals-fixed.wasm.xz").read_bytes()))
    for name in ("meters", "rentals"):
        maroonctl.run("app", "build", cwd=shutil.copytree(SAMPLE / name, work / name))
    source = work / "rentals/src/index.ts"
    source.write_text(source.read_text().replace("points: fee / 4", "points: Math.floor(fee / 4)"))
    maroonctl.run("app", "build", cwd=work / "rentals")
    for origin in (from_directories, from_dumps):
        scenario.main(lambda cluster: origin(cluster, work), programs=(c.NODE, c.GATEWAY, READER))


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as directory:
        main(pathlib.Path(directory))
