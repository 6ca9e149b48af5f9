"""What a cluster of 4dc02d02 stored opens and upgrades whole: its data directories, its encrypted dumps, and its reader with its history.
Every kind of unfinished call ends as it should: with the released worker, also a year later, and after a restore with a rebuilt one."""
import json
import pathlib
import shutil
import tempfile

from lib import cluster as c
from lib import http, maroonctl, mock, samples, scenario, typescript
from lib.process import Process, wait_until
from lib.reader import READER, Reader
from lib.samples import ANY_AGE, digest

SAMPLE = samples.SAMPLES / "4dc02d02"
EXPECTED = json.loads((SAMPLE / "expected.json").read_text())
IDS, ACTION_KEYS = EXPECTED["ids"], EXPECTED["action keys"]
TOWNS = ("Zürich", "Oslo", "東京")
SECRET = "the-secret-of-the-parcel-worker"


def parcel(n):
    return {"code": f"p1.{n}", "town": TOWNS[n % 3], "note": "é" * (n * n // 10)}


class Depot:
    def __init__(self, cluster, worker):
        """Adds a gateway to an upgraded cluster."""
        self.cluster = cluster
        host = cluster.network.hosts["client"]
        partner = mock.Server(lambda request: request.reply(200, {"text": f"{request.path} {request.json()['code']}"}), host)
        self.worker = Process("worker", ["node", worker], cluster.workdir,
                              environment={"MAROON_WORKER_LISTEN": f"{host}:7000", "MAROON_WORKER_SECRET": SECRET})
        cluster.others.append(self.worker.start())
        outside = cluster.workdir / "outside.conf"
        outside.write_text(f"[parcels.v1.Actions]\nurl = http://{host}:7000\nheader = Authorization: Bearer {SECRET}\n{ANY_AGE}"
                           f"[parcels.v1.Partner]\nurl = {partner.url}/{{partition}}\n{ANY_AGE}")
        cluster.add_gateway(keys={"outside-file": outside})

    def call(self, method, message, key=None):
        headers = {"maroon-read": "latest", **({"idempotency-key": key} if key else {})}
        return http.call_until(http.has_result, self.cluster.gateway_addresses[0], "parcels.v1.Depot", method, message, headers).json()

    def result(self, method, n, text=""):
        return self.call(method, {"code": f"p1.{n}", "text": text}, f"{method}-{n}")

    def release(self, n):
        """Returns the parcel's marks."""
        return self.call("Release", {"code": f"p1.{n}"})["text"]

    def rows(self):
        return {row["code"]: row for town in TOWNS for row in self.call("List", {"town": town})["parcels"]}

    def check_stored(self):
        rows = self.rows()
        results = [self.call("Book", parcel(n), f"Book-{n}") for n in range(1, 151)]
        for n, result in enumerate(results, 1):
            assert result == {**rows[f"p1.{n}"], "marks": []} == {**result, **parcel(n), "fee": 30}, result
        assert (digest(list(rows.values())), digest(results)) == (EXPECTED["stored"]["rows"], EXPECTED["stored"]["results"])
        assert self.result("Quote", 1) == {"text": "cb219253-0582-46fc-872f-ad29a6eb270b" * 200}
        assert self.result("Quote", 2, "fail") == {"code": "failed_precondition", "message": "5c8edf9f-b3e8-4ad5-8e64-fd8eddf42a6c"}

    def finish_waits(self):
        self.finish_holds(1, 2)
        assert self.release(10) == "p1.13"
        started = []
        for n in (13, 11, 14, 12):
            started.append(f"p1.{n}")
            assert self.result("Load", n, "p1.10") == {"text": " ".join(started)}

    def finish_paused(self):
        self.cluster.ctl("app", "config", "set", "parcels", "unit=kg")
        self.cluster.ctl("task", "resume", IDS["Weigh-21"])
        self.cluster.ctl("task", "repair", IDS["Weigh-22"], "--yes")
        assert self.result("Weigh", 21) == self.result("Weigh", 22) == {"text": "KG"}

    def finish_requests(self):
        def forwarded():
            if IDS["Forward-41"] in self.cluster.ctl("task", "held", "--json"):  # once the sample is older than the partner's keys
                self.cluster.ctl("task", "retry", IDS["Forward-41"])
            return IDS["Forward-41"] not in self.cluster.ctl("task", "list", "--json")

        wait_until(forwarded, 120, "the other partition has responded")
        assert self.result("Forward", 41, "p0.far") == {"text": "/0/parcels.v1.Partner/Receive p0.far"}
        assert self.result("Label", 31, "print") == {"text": ACTION_KEYS["print"]}
        wait_until(lambda: ACTION_KEYS["stamp"] in self.cluster.ctl("task", "held", "--json"), 120, "the plain action is held")
        self.cluster.ctl("task", "resolve", IDS["Label-32"], "--key", ACTION_KEYS["stamp"], "--response", '{"text": "by hand"}', "--yes")
        assert self.result("Label", 32, "stamp") == {"text": "by hand"}
        assert "started print" in self.worker.tail(1000) and "started stamp" not in self.worker.tail(1000)

    def finish_calls(self):
        self.finish_waits()
        self.finish_paused()
        self.finish_requests()

    def deploy(self, folder, n):
        self.cluster.deploy(folder / "parcels.wasm")
        assert self.call("Book", parcel(n), f"Book-{n}")["fee"] == 30

    def begin(self, *calls, waiting):
        for method, n, text in calls:
            http.call(self.cluster.gateway_addresses[0], "parcels.v1.Depot", method, {"code": f"p1.{n}", "text": text},
                      headers={"idempotency-key": f"{method}-{n}", "prefer": "respond-async"}).expect(202)
        wait_until(lambda: self.cluster.ctl("task", "list").count("Parcel code") == waiting, 120, "the calls wait for their rows")

    def finish_holds(self, succeeding, failing):
        assert (self.release(succeeding), self.release(failing)) == ("held", "held")
        assert self.result("Hold", succeeding) == {"text": self.rows()[f"p1.{succeeding}"]["seal"]}
        assert self.result("Hold", failing, "fail") == {"code": "aborted", "message": "fail"}
        assert (self.release(succeeding), self.release(failing)) == ("held cleaned", "held undone cleaned")

    def move_calls(self, rebuilt):
        """Calls that the released module begins at the newest level move to its rebuilt source."""
        self.begin(("Hold", 51, ""), ("Hold", 52, "fail"), ("Load", 53, "p1.54"), waiting=3)
        self.deploy(rebuilt, 153)
        assert "would move 5, restart 0 and skip 0" in (said := self.cluster.ctl("task", "repair", "--all", "--dry-run")), said
        self.cluster.ctl("task", "repair", "--all", "--yes")
        self.finish_holds(51, 52)
        assert self.release(54) == "p1.53" and self.result("Load", 53, "p1.54") == {"text": "p1.53"}


def puts(reader):
    reader.wait_current()
    answer = reader.request(f"/v1/changes?after={EXPECTED['cursor']}&tables=parcels.Parcel&follow=0").expect(200)
    return [record for record in map(json.loads, answer.body.splitlines()) if record["op"] == "put"]


def check_history(reader):
    def search(query):
        return [call["id"] for call in reader.request(f"/v1/calls?{query}").json()["calls"]]

    history = EXPECTED["history"]
    assert digest([(put["epoch"], put["tx"], put["row"]) for put in puts(reader)]) == history["feed"]
    assert search("table=parcels.Parcel&key=p1.7") == history["search by row"]
    assert search("idempotencyKey=Book-7")[1:] == history["search by key"]  # the sample also holds a later retry
    events = reader.request(f"/v1/calls/{IDS['Hold-1']}/history").json()["events"]
    assert [event["type"] for event in events] == "step row compensation compensation child wait step wait".split(), events
    assert events[0]["request"] == {"code": "p1.1", "text": ""} and events[1]["row"]["marks"] == ["held"], events


def from_directories(cluster, rebuilt):
    cluster.start_network()
    samples.start(cluster, SAMPLE / "cluster.tar.xz")
    samples.upgrade(cluster)
    depot = Depot(cluster, SAMPLE / "worker.mjs")
    reader = Reader(cluster)
    check_history(reader)
    depot.check_stored()
    depot.finish_calls()
    depot.deploy(rebuilt, 151)
    depot.deploy(SAMPLE, 152)
    assert depot.result("Label", 33, "stamp")["text"] in depot.worker.tail(), "the released worker serves at the newest level"
    depot.move_calls(rebuilt)
    assert {put["row"]["code"]: put["row"] for put in puts(reader)} == depot.rows()
    assert reader.metric("maroon_reader_snapshots_total") == 0 and not reader.status()["alarms"]
    cluster.wait_equal()


def a_year_later(cluster, _):
    cluster.start_network()
    samples.start(cluster, SAMPLE / "cluster.tar.xz", later_s=samples.YEAR_S)
    output = samples.upgrade(cluster, kills=False)
    assert "clock confirm" in output, output
    depot = Depot(cluster, SAMPLE / "worker.mjs")
    depot.check_stored()
    depot.finish_calls()
    cluster.wait_equal()


def from_dumps(cluster, rebuilt):
    store = samples.unpack_store(cluster, SAMPLE / "dumps.tar.xz", encrypted=True)
    count = maroonctl.run("sql", *store, "--epoch", EXPECTED["epoch of 75 rows"], "--format", "csv", "select count() n from parcels_parcel")
    assert count.stdout.split() == ["n", "75"], count

    cluster.start_network()
    samples.restore(cluster, *store)
    samples.upgrade(cluster)
    depot = Depot(cluster, rebuilt / "dist/worker.mjs")
    depot.check_stored()
    depot.deploy(rebuilt, 151)
    cluster.ctl("task", "resume", "--all", "--reconciled", "--yes")
    depot.finish_calls()
    cluster.wait_equal()


def main(work):
    scenario.need_programs(c.CTL)
    typescript.prepare(c.BUILD, work)
    rebuilt = shutil.copytree(SAMPLE / "parcels", work / "parcels")
    maroonctl.run("app", "build", cwd=rebuilt)
    for source in (from_directories, a_year_later, from_dumps):
        scenario.main(lambda cluster: source(cluster, rebuilt), programs=(c.NODE, c.GATEWAY, READER))


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as directory:
        main(pathlib.Path(directory))
