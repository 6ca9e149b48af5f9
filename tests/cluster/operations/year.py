"""A year of a TypeScript shop on three nodes with disks, in logical time (helpers/fast_clock.c). The defaults set no capacity keys.

Each day has keyed orders, retries after 23 hours, deployments that long workflows pin, a change of the configuration, a bug that
is repaired, a trace, a search and a dump. An order has a partition key, and uses queues, a checkpoint, a cancellation, a payment and an
action. Each month has restarts, a crash, a greedy caller, a full queue and an outage of the partner. Two days have a high rate of keyed
calls, and one fills the state. The last day is replayed."""
import argparse
import collections
import contextlib
import datetime
import hashlib
import json
import os
import pathlib
import re
import shutil
import struct
import subprocess
import time
from concurrent import futures

from lib import apps, http, maroonctl, mock, otlp, payout, rolling, scenario, typescript
from lib import cluster as c
from lib.process import wait_until
from lib.reader import READER, Reader

NODE = c.BUILD / "tests/cluster/cluster-node-fast-clock"
SERVICE = "year.v1.Year"
HOUR_S = 3600
PATIENCE_S = 1800
CALLERS = ("shop", "greedy")
CLIENTS = 16
WORKER_PORT = 7000
BUSY_DAYS = (2, 3)
RESERVE_CALLS = 11  # its queue's slot and backlog
SEGMENT_BYTES = 64 << 20
CHANGES_BYTES = 4 << 20  # the reader's history is full before month 6


def authorization(caller):
    return {"authorization": f"Bearer {caller * 8}"}


class Partner(mock.Server):
    """Charges once for each idempotency key."""

    def __init__(self, host):
        self.down, self.refusals, self.keys = False, 0, collections.defaultdict(set)
        super().__init__(host=host)

    def respond(self, request):
        if self.down:
            self.refusals += 1
            request.reply(503, {"code": "unavailable"})
            return
        item = request.json()["text"]
        self.keys[item].add(request.headers["Idempotency-Key"])
        request.reply(200, {"text": f"receipt for {item}"})


class Year:
    def __init__(self, cluster, options):
        self.cluster, self.options, self.pool = cluster, options, futures.ThreadPoolExecutor(CLIENTS)
        self.orders = self.visits = self.versions = 0
        self.fee = 0
        self.traced = None  # the id of the last traced order, and an epoch between the last deployment and that order
        self.trial_days = []  # on which each trial started
        self.peaks = collections.defaultdict(collections.Counter)  # month: resource: the highest value
        self.clock, self.store = cluster.workdir / "clock", f"dir:{cluster.workdir / 'store'}"
        self.clock.write_bytes(bytes(8))
        os.environ["FAST_CLOCK_FILE"] = str(self.clock)
        (cluster.workdir / "store").mkdir()
        self.module = self.build()
        self.start()

    def build(self):
        work = self.cluster.workdir
        typescript.prepare(c.absolute(c.BUILD), work)
        maroonctl.run("app", "new", "year", "--lang", "ts", cwd=work)
        shutil.rmtree(work / "year/test")
        shutil.copytree(apps.SOURCES / "year", work / "year", dirs_exist_ok=True)
        maroonctl.run("app", "build", work / "year")
        return (work / "year/year.wasm").read_bytes()

    def start(self):
        cluster, auth, outside = self.cluster, self.cluster.workdir / "auth.conf", self.cluster.workdir / "outside.conf"
        cluster.start_network()
        host = cluster.network.hosts["client"]
        self.partner, self.collector, worker = Partner(host), otlp.Collector(host), f"{host}:{WORKER_PORT}"
        payout.start_worker(cluster, cluster.workdir / "year", worker, self.partner)
        outside.write_text(f"[year.v1.Payments]\nurl = {self.partner.url}\n"
                           f"[year.v1.Actions]\nurl = http://{worker}\nheader = Authorization: Bearer {payout.SECRET}\n")
        tracing = {"otlp-endpoint": self.collector.url}
        auth.write_text("".join(f"[key {name}]\nsha256 = {hashlib.sha256(name.encode() * 8).hexdigest()}\nroles = monitor\n"
                                for name in CALLERS))
        cluster.node_programs = dict.fromkeys(range(3), NODE)
        budget = {"memory-budget": self.options.memory_budget} if self.options.memory_budget else {}
        cluster.start_rest(etcd=1, gateways=2, node_keys={**c.CALM, "store-url": self.store, **budget},
                           gateway_keys={"auth-file": auth, "outside-file": outside, **tracing})
        self.reader = Reader(cluster, keys={"changes-bytes": CHANGES_BYTES, **tracing})

    # ---- tools ----

    def call(self, method, message, key=None, caller="shop", **headers):
        headers |= authorization(caller) | ({"idempotency-key": key} if key else {})
        return http.call_until(http.has_result, self.cluster.gateway_addresses[hash(key) % 2], SERVICE, method, message, headers,
                               PATIENCE_S, self.cluster.gateways)

    def totals(self):
        return self.call("Report", {}).expect(200).json()

    def now_s(self):
        return datetime.datetime.fromisoformat(self.totals()["now"]).timestamp()

    def advance_to(self, time_s):
        with open(self.clock, "r+b") as clock:
            clock.write(struct.pack("=Q", int(time_s * 1e6)))
        wait_until(lambda: self.now_s() >= time_s - 1, PATIENCE_S, "logical time advances", interval=0.05, alive=self.cluster.nodes)

    def alarms(self):
        return [alarm for index in range(3) for alarm in self.cluster.status(index)["alarms"]]

    def setting(self, name):
        return next(each for each in http.request(self.cluster.admin(0), "/v1/settings").json()["settings"] if each["name"] == name)

    def usage(self, name):
        self.cluster.wait_executed(0, PATIENCE_S)
        setting = self.setting(name)
        return int(setting["inUse"]) / int(setting["value"])

    def descriptors(self, process):
        """Leaves out the connections to the partner and the worker. A gateway keeps one for each call that was in flight at once, so
        their number is a matter of chance, within a bound."""
        proc, targets = pathlib.Path(f"/proc/{process.pid}"), []
        for link in (proc / "fd").iterdir():
            with contextlib.suppress(FileNotFoundError):
                targets.append(os.readlink(link))
        sockets = [line.split() for line in (proc / "net/tcp").read_text().splitlines()[1:]]
        pooled = sum(int(remote.split(":")[1], 16) in (self.partner.server_port, WORKER_PORT) and f"socket:[{inode}]" in targets
                     for _, _, remote, _, _, _, _, _, _, inode, *_ in sockets)
        assert pooled <= 2 * max(CLIENTS, self.options.orders // 10), pooled
        return len(targets) - pooled

    def disk_kib(self, process):
        """Leaves out key files and snapshots. They are deleted in real time, so their size depends on the machine's speed, within the
        bounds of size.md."""
        def kib(path, *options):
            return int(subprocess.run(["du", "-sk", *options, path], capture_output=True, check=False).stdout.split()[0])
        data = self.cluster.workdir / f"{process.name}.data"
        snapshots = "checkpoints" if process is self.reader.process else "snapshots"
        keys_bytes, state_bytes = (int(self.setting(name)["value"]) for name in ("idempotency-bytes", "state-bytes"))
        assert kib(data / snapshots / "keys") << 10 <= keys_bytes + max(keys_bytes // 4, 512 << 20)
        assert kib(data / snapshots, "--exclude=keys") << 10 <= 2.5 * state_bytes
        return kib(data, f"--exclude={snapshots}")

    def measure(self, month):
        cluster = self.cluster
        addresses = [*map(cluster.admin, range(3)), *cluster.gateway_addresses, self.reader.address]
        for process, address in zip([*cluster.nodes, *cluster.gateways, self.reader.process], addresses, strict=True):
            status = pathlib.Path(f"/proc/{process.pid}/status").read_text()
            headers = authorization("shop") if process in cluster.gateways else {}
            metrics = http.request(address, "/metrics", headers=headers).expect(200).body
            values = {"KiB of memory": int(status.split("RssAnon:")[1].split()[0]),
                      "descriptors": self.descriptors(process), "lines of metrics": metrics.count(b"\n")}
            if process not in cluster.gateways:
                values["KiB of disk"] = self.disk_kib(process)
            self.peaks[month] |= collections.Counter({f"{process.name[0]}: {name}": value for name, value in values.items()})

    # ---- work ----

    def buy(self, number, **headers):
        message = {"customer": f"customer-{number % 500}@example.com", "item": f"item {number}", "days": self.options.month_days}
        return self.call("Buy", message, f"order-{number}", **headers)

    def new_orders(self, count):
        self.orders += count
        return range(self.orders - count, self.orders)

    def deploy(self, day):
        """A custom section gives the module another hash."""
        self.versions += 1
        path = self.cluster.workdir / "next.wasm"
        path.write_bytes(self.module + b"\0\7\6v%05d" % self.versions)
        maroonctl.deploy(path, admin=self.cluster.admin_addresses())
        self.call("Trial", {"count": 3 * self.options.month_days}, f"trial-{self.versions}", prefer="respond-async").expect(202)
        self.trial_days.append(day)

    def deploy_and_repair(self, day):
        """A bug pauses a call, which outlasts the day's deployments."""
        self.cluster.ctl("app", "config", "set", "year", "broken=true")
        self.call("Audit", {}, f"audit-{day}", prefer="respond-async").expect(202)
        wait_until(lambda: "Audit" in self.cluster.ctl("task", "list", "--stage", "paused"), PATIENCE_S, "the bug pauses the call")
        for _ in range(self.options.deployments):
            self.deploy(day)
        self.fee = day + 1
        self.cluster.ctl("app", "config", "set", "year", "broken=false", f"fee={self.fee}")
        self.cluster.ctl("task", "repair", "--stage", "paused", "--yes")
        assert self.call("Audit", {}, f"audit-{day}").expect(200).json()["count"] == day + 1

    def follow_an_order(self):
        """Returns its trace id. The reader must find the order by its row, and another partition's order is refused."""
        epoch, (trace, headers) = self.reader.wait_current(PATIENCE_S), otlp.start_trace()
        number, = self.new_orders(1)
        order = self.buy(number, **headers).expect(200).json()
        assert (order["receipt"], order["fee"]) == (f"signed receipt for item {number}", self.fee), order
        self.reader.wait_current(PATIENCE_S)
        found = self.reader.request(f"/v1/calls?table=year.Order&key={order['id']}").expect(200).json()
        assert {call["id"] for call in found["calls"]} == {order["id"]}, found
        http.call(self.cluster.gateway_addresses[0], SERVICE, "Buy", {"customer": "p1.ada"},
                  headers={**authorization("shop"), "idempotency-key": f"misrouted-{number}"}).expect(421)
        self.traced = order["id"], epoch
        return trace

    def visit_often(self, count):
        self.visits += count
        for answer in self.pool.map(lambda number: self.call("Visit", {"count": 100}, f"visit-{number}"),
                                    range(self.visits - count, self.visits)):
            answer.expect(200)

    def fill(self, limit, call):
        """Repeats a call until it is refused. An alarm must come first."""
        while self.usage(limit) < 0.82:
            call().expect(200)
        wait_until(lambda: any(limit in alarm for alarm in self.alarms()), PATIENCE_S, f"an alarm names {limit}")
        while (answer := call()).status == 200:
            pass
        answer.expect(429)

    def be_greedy(self):
        def visit():
            answer = self.call("Visit", {"count": 200000}, f"greedy-{self.visits}", "greedy")
            self.visits += answer.status == 200
            return answer
        self.fill("idempotency-bytes", visit)

    def fill_and_empty_a_table(self):
        self.fill("state-bytes", lambda: self.call("Load", {"count": 10}))
        while self.call("Unload", {"count": 100}).expect(200).json()["count"]:
            pass
        wait_until(lambda: self.usage("state-bytes") < 0.6, PATIENCE_S, "the room is free again")

    def fill_and_empty_a_queue(self):
        for _ in range(RESERVE_CALLS):
            self.call("Reserve", {}, prefer="respond-async").expect(202)
        wait_until(lambda: any("Reserve" in alarm for alarm in self.alarms()), PATIENCE_S, "an alarm names the queue")
        self.call("Reserve", {}).expect(429)
        self.cluster.ctl("task", "cancel", f"{SERVICE}/Reserve", "--yes")

    def outlast_an_outage(self):
        numbers, self.partner.down, self.partner.refusals = self.new_orders(self.options.orders // 10), True, 0
        for number in numbers:
            self.buy(number, prefer="respond-async").expect(202)
        wait_until(lambda: self.partner.refusals > 0, PATIENCE_S, "the partner refuses a request")
        self.advance_to(self.now_s() + HOUR_S / 2)
        self.partner.down = False
        for number in numbers:
            self.buy(number).expect(200)

    def disturb(self, month):
        leader = self.cluster.leader()
        rolling.restart(self.cluster.nodes[(leader + 1) % 3])
        self.cluster.wait_executed((leader + 1) % 3, PATIENCE_S)
        rolling.restart(self.cluster.gateways[month % 2])
        rolling.wait_gateway_ready(self.cluster, month % 2)
        self.cluster.restart(leader)
        self.reader.restart()
        self.outlast_an_outage()
        self.fill_and_empty_a_queue()
        self.be_greedy()

    def live(self, day):
        month, date = divmod(day, self.options.month_days)
        if day == 0:
            self.deploy(day)
            self.call("Bill", {}, "bill", prefer="respond-async").expect(202)
        self.deploy_and_repair(day)
        if date == 0:
            self.disturb(month)
        if day == 1:
            self.fill_and_empty_a_table()
        morning_s, numbers = self.now_s(), self.new_orders(self.options.orders)
        responses = [answer.expect(200).body for answer in self.pool.map(self.buy, numbers)]
        assert len({json.loads(body)["token"] for body in responses}) == len(responses)
        trace = self.follow_an_order()
        if day in BUSY_DAYS:
            for hour in range(23):
                self.advance_to(morning_s + hour * HOUR_S)
                self.visit_often(self.options.busy_calls // 23)
        self.advance_to(morning_s + 23 * HOUR_S)
        assert [answer.body for answer in self.pool.map(self.buy, numbers)] == responses
        self.cluster.ctl("dump", "now")
        wait_until(lambda: {"Buy", "Pay", "Sign"} <= {span.name.split("/")[-1] for span in self.collector.of(trace)}, PATIENCE_S,
                   "the collector has the order's trace")
        self.measure(month + 1)
        self.advance_to(morning_s + 24 * HOUR_S)

    def replay(self):
        call, epoch = self.traced
        assert "year.Order" in self.cluster.ctl("replay", call, "--reader", self.reader.address, "--store-url", self.store)
        report = self.cluster.ctl("app", "replay", self.cluster.workdir / "year/year.wasm", "--epoch", epoch, "--store-url", self.store)
        assert re.search(r"[1-9][\d,]* calls replayed", report), report

    def check(self):
        options, totals = self.options, self.totals()
        assert (totals["paid"], totals["visits"]) == (self.orders, self.visits), totals
        assert totals["shipped"] == totals["released"] == self.orders, totals
        assert totals["bills"] >= options.days - 1 and totals["closings"] >= options.days - 1, totals
        assert self.cluster.metric(0, f'maroon_call_execution_seconds_count{{method="{SERVICE}/Buy"}}') > 0
        assert len(self.partner.keys) == self.orders and all(len(keys) == 1 for keys in self.partner.keys.values())
        ended = sum(day + 3 * options.month_days <= options.days for day in self.trial_days)
        assert totals["trials"] >= ended
        wait_until(lambda: self.cluster.metric(0, "maroon_durable_calls") + totals["trials"] == self.versions + 1, 60,
                   "only Bill and the unfinished trials remain")
        self.cluster.wait_equal(PATIENCE_S)
        epoch = self.cluster.ctl("dump", "now").split()[-1]
        restored = maroonctl.run("sql", "--store-url", self.store, "--epoch", epoch, "--format", "csv",
                                 "select paid, visits from year_totals").stdout
        assert restored.split() == ["paid,visits", f"{self.orders},{self.visits}"], restored
        self.replay()
        print(f"{options.days} days, {self.orders} orders, {self.versions} versions; peaks by month:")
        for name in self.peaks[1]:
            print(f"  {name}:", *(peaks[name] for peaks in self.peaks.values()), flush=True)
        if 12 in self.peaks:
            slack = {"n: KiB of disk": SEGMENT_BYTES >> 10}  # a journal grows by whole segments
            # The reader restarts each month, with 170 to 260 MiB, so one month is a poor baseline.
            early, late = (self.peaks[month - 2] | self.peaks[month - 1] | self.peaks[month] for month in (6, 12))
            grown = [name for name, peak in late.items() if peak > 1.1 * early[name] + slack.get(name, 0)]
            assert not grown, grown


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--days", type=int, default=360)
    parser.add_argument("--month-days", type=int, default=30, help="orders are kept for a month, and trials last for three")
    parser.add_argument("--orders", type=int, default=2000, help="per day")
    parser.add_argument("--deployments", type=int, default=3, help="per day")
    parser.add_argument("--busy-calls", type=int, default=50 * 24 * HOUR_S, help="on each of the two busy days")
    parser.add_argument("--memory-budget", help="scale it down together with the volumes")
    options = parser.parse_args()
    typescript.download(c.absolute(c.BUILD))

    def run(cluster):
        year, began_s = Year(cluster, options), time.monotonic()
        for day in range(options.days):
            year.live(day)
            print(f"day {day + 1} ends after {time.monotonic() - began_s:.0f} s", flush=True)
        year.check()
    scenario.application(run, programs=(NODE, READER))


if __name__ == "__main__":
    main()
