"""What a cluster of 321910fe stored opens and upgrades whole: its data directories, its encrypted dumps, and its reader. Every unfinished
call ends as it should: with the released modules, and after a restore with rebuilt ones. Its C clients build and run with their stored
headers and with new ones.

    released_budgets.py [directories|dumps|teller]

cafe, resort and theater are one application in C, Rust and TypeScript. Call N is `Spend` of budget N. It pays once its budget has
stage 1, and ends at stage 2."""
import json
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import threading

from lib import apps, c_client, http, maroonctl, mock, rust, samples, scenario, typescript
from lib import cluster as c
from lib.process import Process, wait_until
from lib.reader import READER, Reader
from lib.samples import ANY_AGE, PATIENCE_S, digest

SAMPLE = samples.SAMPLES / "321910fe"
EXPECTED = json.loads((SAMPLE / "expected.json").read_text())
STORED, CLUSTER_ID = EXPECTED["stored"], EXPECTED["cursor"].split("-")[0]
REQUESTS = {(application, method, order): (key, text)
            for application, method, order, key, text in (line.split(" ") for line in EXPECTED["requests"])}
APPLICATIONS = ("cafe", "resort", "theater")
TOWNS = ("Zürich", "Oslo", "東京")
ORDERS = dict(enumerate("twin twin doubt lost-done lost-undone lost-canceled excess refund refund held marked omitted omitted-named moved "
                        "moving".split(), 1))
NAMED, TAKEN_OVER = {1, 2, 3, 6, 8, 9, 13}, {4, 5, 6}
FIRST_STAGES = {**dict.fromkeys((1, 7, 10, 11, 15), 0), **dict.fromkeys((3, 4, 5, 6, 8, 9, 14), 1)}  # all other budgets have 2
QUERIES = {"key": {}, "time": {"town": "Zürich"}, "prefix": {"prefix": "東"}}
BATCHES = {"confirmed": (200, 91, 10), "archived": (300, 91, 10), "due": (100, 91, 10), "kept": (8189, 1, 90)}  # size, and accounts
CENTS, EXCESS = 25, 500


def budget(n):
    """As it was added."""
    return {"id": n, "town": TOWNS[n % 3], "opened": f"2026-01-01T00:00:0{n % 2}.{37 * n % 101:09}Z", "note": "é" * (37 * n % 700),
            "balance": -(3 * n % 60) - 1, "stage": FIRST_STAGES.get(n, 2)}


def batch(name):
    size, first, accounts = BATCHES[name]
    return [{"idHigh": str(EXPECTED["seconds"][name] * 10**6 + 97 * i), "idLow": str(7919 * i), "amount": str(1 + i % 500),
             "debitAccount": str(first + i % accounts), "creditAccount": str(first + (i + 1 + i // accounts % (accounts - 1)) % accounts),
             "ledger": 1, "code": 1} for i in range(size)]


def as_posted(rows):
    return [{name: value for name, value in row.items() if name not in ("timestamp", "expires")} for row in rows]


def call(cluster, service, method, message, key=None):
    headers = {"maroon-read": "latest", **({"idempotency-key": key} if key else {})}
    return http.call_until(http.has_result, cluster.gateway_addresses[0], service, method, message, headers).json()


class Bank(mock.Server):
    """It responds only once `is_open` is set, because a response changes the stored rows."""

    def __init__(self, workdir, host):
        super().__init__(host=host)
        self.writes, self.is_open, self.file = set(), threading.Event(), workdir / "outside.conf"
        self.file.write_text("".join(f"[{name}.v1.Bank]\nurl = {self.url}\ntimeout-ms = 600000\n{ANY_AGE}" for name in APPLICATIONS))

    def respond(self, request):
        application, method, message = request.path[1:].split(".")[0], request.path.rpartition("/")[2], request.json()
        if method == "Find":
            response = {"text": "found", "finding": "FINDING_DONE" if message["order"] == "lost-done" else "FINDING_NOT_DONE"}
        else:
            key = request.headers["idempotency-key"]
            self.writes.add((application, method, message["order"], key, message.get("text", "")))
            response = {"text": f"ch-{key}"}
        self.is_open.wait()
        request.reply(200, response)

    def received(self, application):
        """Returns the key and the text of each write by its method and order. A repeated write must be identical."""
        writes = [write[1:] for write in self.writes.copy() if write[0] == application]
        assert len(writes) == len({write[:2] for write in writes}), writes
        return {write[:2]: write[2:] for write in writes}


class Office:
    def __init__(self, cluster, bank, name):
        self.cluster, self.bank, self.name, self.ids = cluster, bank, name, {int(n): id for n, id in EXPECTED["ids"][name].items()}

    def call(self, method, message, key=None):
        return call(self.cluster, f"{self.name}.v1.Office", method, message, key)

    def rows(self):
        return self.call("List", {"size": 1000})["budgets"]

    def add_again(self, n):
        key = f"{self.name}-Add-{n}"
        return self.call("Add", budget(n), key if n % 10 else key.rjust(255, "k"))

    def advance(self, n):
        self.call("Advance", {"id": n, "stage": 2})

    def result(self, n):
        expense = {"id": n, "cents": EXCESS if n == 7 else CENTS, "order": ORDERS[n], "name": f"17/{ORDERS[n]}" * (n in NAMED),
                   "takesOver": n in TAKEN_OVER}
        return self.call("Spend", expense, f"{self.name}-Spend-{n}")

    def task(self, command, n, *flags):
        return self.cluster.ctl("task", command, self.ids[n], *flags, "--yes")

    def wait_for(self, n, what):
        wait_until(lambda: re.search(f"^{self.ids[n]} .*{re.escape(what)}", self.cluster.ctl("task", "list"), re.M), PATIENCE_S,
                   f"call {n} of {self.name} waits for {what}", interval=0.5)

    def stored_key(self, n):
        return REQUESTS[self.name, "Pay", ORDERS[n]][0]

    def check_paid(self, n, version=1, text=None):
        result, row = self.result(n), self.rows()[n - 1]
        first = budget(n)["balance"]
        assert result == {"text": text or f"ch-{self.stored_key(n)}", "firstBalance": first, "seal": row["seal"], "version": version}, \
            (self.name, n, result)
        assert row["balance"] == first - CENTS, row

    def check_failed(self, n, code):
        result, row = self.result(n), self.rows()[n - 1]
        assert (result.get("code"), row["balance"]) == (code, budget(n)["balance"]), (self.name, n, result, row["balance"])

    def check_pages(self):
        for kind, query in QUERIES.items():
            page = self.call("List", {**query, "size": 7, "pageToken": EXPECTED["pages"][self.name][kind]})
            assert [row["id"] for row in page.get("budgets", ())] == EXPECTED["second pages"][kind], (self.name, kind, page)

    def finish_named_writes(self):
        for n in (1, 3, 7):
            self.advance(n)
        for n in (1, 2, 3):
            self.check_paid(n)
        self.check_failed(7, "out_of_range")
        self.task("cancel", 8)
        for n in (8, 9):
            self.check_failed(n, "canceled")

    def finish_takeovers(self, active):
        self.check_failed(5, "failed_precondition")
        self.wait_for(4, "Budget id 4")
        self.task("repair", 4)
        self.advance(4)
        self.check_paid(4, active, "found")

        self.cluster.try_ctl("task", "retry", self.ids[6])
        self.wait_for(6, "(held)")
        self.task("resolve", 6, "--key", self.stored_key(6), "--response", '{"text": "by hand"}')
        self.check_failed(6, "canceled")

    def finish_omitted_calls(self, active):
        for n in (12, 13):
            assert self.result(n).get("code") == "unknown", self.result(n)
            lost, = (write for write in map(json.loads, (SAMPLE / "omitted.jsonl").read_text().splitlines())
                     if write["key"] == self.stored_key(n))
            self.cluster.ctl("task", "release", lost["clientCall"], "--yes")
        self.result(12)
        key, _ = self.bank.received(self.name)["Pay", "omitted"]
        assert key != self.stored_key(12)
        self.check_paid(12, active, f"ch-{key}")
        self.check_paid(13, active)

    def finish_moved_calls(self, active):
        self.task("repair", 15)
        for n in (14, 15):
            self.advance(n)
        self.check_paid(14, 2)
        self.result(15)
        self.check_paid(15, active, f"ch-{self.bank.received(self.name)['Pay', 'moving'][0]}")

    def check_writes(self):
        writes = self.bank.received(self.name)
        repeated = {("Pay", "twin"), ("Pay", "doubt"), ("Pay", "omitted-named"), ("Refund", "refund")}
        assert set(writes) == repeated | {("Pay", "omitted"), ("Pay", "moving"), ("Refund", "lost-canceled")}, writes
        assert all(writes[write] == REQUESTS[self.name, *write] for write in repeated), writes
        assert writes["Refund", "lost-canceled"][1] == "by hand", writes


def open_offices(cluster):
    samples.upgrade(cluster)
    bank = Bank(cluster.workdir, cluster.network.hosts["client"])
    cluster.add_gateway(keys={"outside-file": bank.file})
    return bank, [Office(cluster, bank, name) for name in APPLICATIONS]


def check_budgets(offices):
    assert digest([office.rows() for office in offices]) == STORED["budgets"]
    assert digest([office.add_again(n) for office in offices for n in range(1, 101)]) == STORED["results"]
    for office in offices:
        office.check_pages()
        assert office.call("Add", {"id": 101, "balance": -101})["code"] == "out_of_range"
    assert digest([office.rows() for office in offices]) == STORED["budgets"], "the retries changed nothing"


def finish_marked_calls(cluster, offices):
    for office in offices:
        office.advance(11)
    for office in offices:
        office.wait_for(11, "(held)")
    cluster.ctl("task", "resolve", SAMPLE / "omitted.jsonl", "--yes")
    for office in offices:
        for n in (10, 11):
            office.check_paid(n)


def finish_calls(cluster, bank, offices, active):
    """`active` is the VERSION of the active modules."""
    bank.is_open.set()
    for office in offices:
        office.finish_named_writes()
        office.finish_omitted_calls(active)
        office.finish_moved_calls(active)
    for office in offices:
        office.finish_takeovers(active)
        office.check_writes()
    assert not json.loads(cluster.ctl("task", "list", "--json"))


def feed(reader, query):
    reader.wait_current()
    return [json.loads(line) for line in reader.request(f"/v1/changes?{query}&follow=0").expect(200).body.splitlines()]


def check_history(reader):
    records = feed(reader, f"after={EXPECTED['cursor']}&tables={','.join(APPLICATIONS)}")
    assert digest([(put["epoch"], put["tx"], put["row"]) for put in records if put["op"] == "put"]) == EXPECTED["history"]["feed"]
    events = [[reader.request(f"/v1/calls/{EXPECTED['ids'][name][n]}/history").json()["events"] for n in ("9", "14", "15")]
              for name in APPLICATIONS]
    assert digest(events) == "4f0f2f45588cf67f", events


def check_archive(reader):
    def transfers():
        return feed(reader, "after=snapshot&tables=ledger.Transfer")

    def rows(records, operation):
        return sorted((record["row"] for record in records if record["op"] == operation), key=lambda row: row["idHigh"])

    def confirm(owner):
        return reader.request(f"/v1/changes/confirm?cursor={records[-1]['cursor']}&id={table}&owner={owner}", "POST")

    wait_until(lambda: len(rows(transfers(), "archive")) >= 400, PATIENCE_S, "the due transfers join the archive", interval=1)
    records = transfers()
    table, = (table["id"] for record in records if record["op"] == "schema" for table in record["tables"]
              if table["name"] == "ledger.Transfer")
    assert as_posted(rows(records, "put")) == batch("kept")
    assert as_posted(rows(records, "archive")) == batch("archived") + batch("due")
    assert wait_until(lambda: (status := confirm("staging").status) != 202 and status, PATIENCE_S, "staging gets a response") == 409
    assert digest(rows(transfers(), "archive")) == STORED["expiring transfers"]
    wait_until(lambda: confirm("warehouse").expect(200, 202).status == 200, PATIENCE_S, "the owner has confirmed")
    assert not rows(transfers(), "archive")


def check_ledger(cluster):
    """Call it after check_archive, which waits until the due transfers have expired."""
    def ledger(method, message):
        return call(cluster, "ledger.v1.Ledger", method, message)

    for name in BATCHES:
        transfers, verdict = batch(name), "VERDICT_EXISTS" if name == "kept" else "VERDICT_ID_TOO_OLD"
        for first in range(0, len(transfers), 1000):
            part = transfers[first:first + 1000]
            assert ledger("PostMany", {"transfers": part}) == {"verdicts": [verdict] * len(part)}, name

    numbers = [0] * 400  # for each account: the sums of its debits and credits, and how many of each have not expired
    for name in BATCHES:
        for transfer in batch(name):
            for side, account in enumerate((transfer["debitAccount"], transfer["creditAccount"])):
                numbers[4 * (int(account) - 1) + side] += int(transfer["amount"])
                numbers[4 * (int(account) - 1) + side + 2] += name == "kept"
    assert list(map(int, ledger("Audit", {"first": 1, "count": 100})["numbers"])) == numbers
    statements = [ledger("GetStatement", {"account": account, "pageSize": 1000})["transfers"] for account in (1, 90)]
    assert digest(statements) == STORED["statements"]


def deploy(cluster, offices, folder):
    for name in ("ledger", *APPLICATIONS):
        cluster.deploy(folder / f"{name}.wasm")
    for office in offices:
        office.check_pages()


def from_directories(cluster):
    cluster.start_network()
    samples.start(cluster, SAMPLE / "cluster.tar.xz")
    bank, offices = open_offices(cluster)
    reader = Reader(cluster)
    check_history(reader)
    check_archive(reader)
    check_ledger(cluster)
    check_budgets(offices)
    finish_marked_calls(cluster, offices)
    finish_calls(cluster, bank, offices, active=2)
    deploy(cluster, offices, SAMPLE)
    for office in offices:
        puts = {put["row"]["id"]: put["row"] for put in feed(reader, f"after=snapshot&tables={office.name}") if put["op"] == "put"}
        assert puts == {row["id"]: row for row in office.rows()}
    assert reader.metric("maroon_reader_snapshots_total") == 0 and not reader.status()["alarms"]
    cluster.wait_equal()


def from_dumps(cluster, rebuilt):
    store = samples.unpack_store(cluster, SAMPLE / "dumps.tar.xz", encrypted=True)
    for cluster_id, epoch, count in ((CLUSTER_ID, EXPECTED["epoch of 80 rows"], "80"), (EXPECTED["old cluster"], 1802, "60")):
        found = maroonctl.run("sql", *store, "--cluster-id", cluster_id, "--epoch", epoch, "--format", "csv",
                              "select count() n from cafe_budget")
        assert found.stdout.split() == ["n", count], found

    cluster.start_network()
    samples.restore(cluster, *store, "--cluster-id", CLUSTER_ID)
    bank, offices = open_offices(cluster)
    check_budgets(offices)
    deploy(cluster, offices, rebuilt)
    for name in APPLICATIONS:
        cluster.deploy(rebuilt / name / f"{name}.wasm")
    cluster.ctl("task", "resume", "--all", "--yes")
    check_archive(Reader(cluster))
    check_ledger(cluster)
    finish_marked_calls(cluster, offices)
    cluster.ctl("task", "resume", "--all", "--reconciled", "--yes")
    finish_calls(cluster, bank, offices, active=3)
    cluster.wait_equal()


def teller(cluster):
    """The programs connect to 127.0.0.1:3000, so a single node serves them in a network of their own."""
    work, admin = cluster.workdir, f"127.0.0.1:{c.ADMIN_PORT}"
    store = samples.unpack_store(cluster, SAMPLE / "dumps.tar.xz", encrypted=True)
    maroonctl.run("restore", *store, "--cluster-id", CLUSTER_ID, "--cluster", "main", work / "data")
    apps.share_code(work / "data")
    bank = Bank(work, "127.0.0.1")
    bank.is_open.set()
    environment = {"XDG_RUNTIME_DIR": str(work)}
    node = Process("node", [c.absolute(c.NODE), "--admin", admin, "--durability", "disk", "--data-dir", work / "data"], work,
                   environment=environment)
    cluster.others += [node.start(), Process("gateway", [c.absolute(c.GATEWAY), "--outside-file", bank.file], work,
                                             environment=environment).start()]
    samples.upgrade_nodes([node], [admin], kills=False)
    maroonctl.run("task", "resume", "--all", "--yes", admin=admin)

    for run, headers in enumerate(("stored", "generated")):
        folder = shutil.copytree(SAMPLE / "teller", work / headers)
        for name in ("cafe", "ledger") if headers == "generated" else ():
            (folder / f"{name}_client.h").unlink()
            maroonctl.run("app", "client", shutil.copytree(SAMPLE / name, work / name), "--out", folder)
        outputs = [subprocess.run(f"cc -Wall -Werror -o {name} {name}.c $(pkg-config --cflags --libs maroon) && ./{name} {run}", shell=True,
                                  cwd=folder, env=c_client.ENVIRONMENT, stdout=subprocess.PIPE, text=True, timeout=PATIENCE_S,
                                  check=True).stdout.splitlines() for name in ("transfer", "tour")]
        assert outputs == [["posted"], ["200 in order, 300 credits", "100 transfers", "not found, no effect",
                                        f"ch-{REQUESTS['cafe', 'Pay', 'twin'][0]}, applied", "first balance -7, version 1"]], outputs


def rebuild(work):
    """Builds the unchanged sources into `work`, and then their VERSION 3 in each folder. An unchanged module can be identical to the
    stored one, and then no call could move to it."""
    rust.need_toolchain()
    typescript.prepare(c.BUILD, work)
    for name in ("ledger", *APPLICATIONS):
        folder = shutil.copytree(SAMPLE / name, work / name)
        maroonctl.run("app", "build", cwd=folder)
        shutil.copy(folder / f"{name}.wasm", work)
    for name, source in zip(APPLICATIONS, ("cafe.c", "src/lib.rs", "src/index.ts")):
        path = work / name / source
        path.write_text(re.sub(r"(VERSION(: u32)?) = 1", r"\1 = 3", path.read_text()))
        maroonctl.run("app", "build", cwd=work / name)


def main(work, case="directories"):
    programs = (c.NODE, c.GATEWAY, c.CTL, READER)
    scenario.need_programs(*programs)
    if case == "dumps":
        rebuild(work)
        scenario.main(lambda cluster: from_dumps(cluster, work), programs)
    else:
        scenario.main({"directories": from_directories, "teller": teller}[case], programs, root=case != "teller")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as directory:
        main(pathlib.Path(directory), *sys.argv[1:])
