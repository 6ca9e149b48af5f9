"""`maroonctl app replay` and `app deploy --replay`, on one recording of apps/depot. It has a failover, a second application, children in a
queue, checkpoints, compensations, a schedule, an import, changes of the configuration, a long response, and calls that an operator
resolves, cancels, resumes and repairs. Harmless versions change nothing, and each planted bug is the first cause."""
import concurrent.futures
import json
import os
import re
import shutil
import time

from lib import apps, faults, http, mock, wall_clock
from lib import cluster as c
from lib.cases import SharedCluster
from lib.process import wait_until
from lib.workloads import Site

DEPOT = "depot.v1.Depot"
DECLINED, HELD, LONG = 3, 4, 5  # the counts for which a payment gets such a response
BURST = 600
PAY, BUY_START = "    code = payments_pay(task, &charge, &receipt);", "    item.stock -= request->count;"
MARK, SLEEP = "stamp(request->value); /* Mark */", "    mrn_sleep(task, MRN_SECOND / 10);"
FIRST, SECOND = "depot_nothing_on_failure(task, request);", "depot_unused_on_failure(task, request);"
QUOTE = "    response->value = 2 * item.cents;"

# name: {old text: new text}, in depot.c or depot.proto
HARMLESS = {
    "log line and error text": {BUY_START: f'mrn_log(MRN_LOG_INFO, "buying"); {BUY_START}', "no such item": "unknown item"},
    "background call": {MARK: f"depot_nothing_begin(request); {MARK}"},
    "slower code": {MARK: f"for (volatile int i = 0; i < 20000; i++); {MARK}"},
    "slower loop that yields": {"spin < 200": "spin < 1500"},
    "draws": {QUOTE: f"uint64_t x = mrn_random(); mrn_secure_random(&x, sizeof x); {QUOTE}"},
    "write that changes nothing": {QUOTE: f"depot_item_save(&item); {QUOTE}"},
    "wider key": {'"sku"};\n  string sku = 1 [(maroon.max_bytes) = 15]': '"sku"};\n  string sku = 1 [(maroon.max_bytes) = 40]'},
}
NEW_SCHEMA = {
    "message Item {": 'message Audit { option (maroon.table) = {key: "id"}; uint64 id = 1; }\nmessage Item {',
    '{key: "sku"};': '{key: "sku" index {name: "by_sold" fields: ["sold"]}}; uint64 sold = 4;',
    BUY_START: f"item.sold++; depot_audit_insert(&(struct depot_audit){{mrn_id()}}); {BUY_START}"}
OVERFLOW = {"(uint64_t)item.cents * request->count": "item.cents * request->count"}
# name: (edits, the first cause's method, what differs)
BUGS = {
    "overflow": (OVERFLOW, "Depot/Buy", "depot.Order.cents"),
    "response": ({QUOTE: "response->value = 3 * item.cents;"}, "Depot/Quote", "response.value"),
    "code": ({"MRN_CODE_NOT_FOUND": "MRN_CODE_ABORTED"}, "Depot/Buy", "result"),
    "missing write": ({"    depot_order_delete(request->id);": ""}, "Depot/Release", "depot.Order"),
    "compensation": ({"item.stock += request->count": "item.stock += 1"}, "Depot/Release", "depot.Item.stock"),
    "missing compensation": ({"    payments_refund_on_failure(task, &charge);": ""}, "Depot/Checkout",
                             "compensation.Payments/Refund"),
    "order of compensations": ({FIRST: "", SECOND: f"{SECOND} {FIRST}"}, "Depot/Churn", "compensation.Depot/Nothing"),
    "external request": ({"order->id, order->cents,": "order->id, order->cents + 1,"}, "Depot/Checkout", "Payments/Pay.cents"),
    "unrecorded external call": ({PAY: f"if (charge.count == 1) payments_refund(task, &charge, &receipt); {PAY}"},
                                 "Depot/Checkout", "Payments/Refund"),
    "child's request": ({"weight = {request->count}": "weight = {request->count + 1}"}, "Depot/Checkout", "Depot/Pack.value"),
    "trap": ({"    response->value = mrn_id();": "__builtin_trap();"}, "Depot/Pack", "result"),
    "later payment": ({SLEEP: "mrn_sleep(task, MRN_SECOND);"}, "Depot/Checkout", "wait.timer"),
    "configuration": ({" + depot_config().fee": ""}, "Depot/Buy", "depot.Order.cents"),
    "schedule": ({"stamp(4242)": "stamp(4243)"}, "Depot/Sweep", "depot.Stamp.value"),
    "repaired call": ({"stamp(7)": "stamp(8)"}, "Depot/Fragile", "depot.Stamp.value"),
    "compensation that never ran": ({SLEEP: f"depot_nothing_on_failure(task, &(struct depot_number){{0}}); {SLEEP}"},
                                    "Depot/Checkout", "compensation.Depot/Nothing"),
    "timeout that never expired": ({"MRN_FOREVER": "3600 * MRN_SECOND"}, "Depot/Park", "wait.timer"),
    "new call that writes": ({QUOTE: f"depot_mark_begin(response); {QUOTE}"}, "Depot/Mark", "depot.Stamp"),
}


class Replay(SharedCluster):
    @classmethod
    def pay(cls, request):
        cls.requests += 1
        charge = request.json()
        count = charge["count"] if request.path.endswith("/Pay") else 0
        if count == DECLINED:
            request.reply(400, {"code": "failed_precondition", "message": "declined"})
        elif count == HELD:
            request.reply(200, "<html>")
        else:
            request.reply(200, {"reference": f"r{charge['order']}", "terms": "x" * 200_000 * (count == LONG)})

    @classmethod
    def start(cls):
        cluster, cls.requests, cls.versions = cls.cluster, 0, 0
        wall_clock.shift_clocks(cluster)
        cluster.start_network()
        server = mock.Server(cls.pay, cluster.network.hosts["client"])
        (cluster.workdir / "outside.conf").write_text(f"[depot.v1.Payments]\nurl = {server.url}\n")
        (cluster.workdir / "store").mkdir()
        cls.store = f"dir:{cluster.workdir / 'store'}"
        site = cls.site = Site(cluster, [], {"store-url": cls.store})
        site.gateway_keys = {"outside-file": cluster.workdir / "outside.conf", "http-import": "on"}
        site.start()
        cls.original = cls.version({})
        cls.undeployed = site.ctl("app", "replay", cls.original, check=False)
        cluster.deploy(cls.original)
        cls.record()

    @classmethod
    def call(cls, method, message, status=200, **options):
        return cls.site.call(DEPOT, method, message, status, **options).json()

    @classmethod
    def tasks(cls, *flags):
        return re.findall(r"^(\d+) ", cls.site.ctl("task", "list", *flags).stdout, re.MULTILINE)

    @classmethod
    def shop(cls):
        def check_out(count):
            cls.call("Quote", {"sku": "tea"})
            cls.call("Checkout", {"sku": "tea", "count": count}, 400 if count == DECLINED else 200)
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            list(pool.map(check_out, [1, 2, DECLINED, LONG] * 4))

    @classmethod
    def wait_held(cls, call):
        pattern = rf"[0-9a-f]{{16}}-{call}(-\d+)+"
        return wait_until(lambda: re.search(pattern, cls.site.ctl("task", "held", "--json").stdout), 60, "it is held")[0]

    @classmethod
    def resolve(cls, call, key):
        cls.site.ctl("task", "resolve", call, "--key", key, "--response", '{"reference": "by hand"}', "--yes")

    @classmethod
    def record(cls):
        cluster, site = cls.cluster, cls.site
        cls.call("Stock", {"sku": "tea", "stock": 10**6, "cents": 450})
        (cluster.workdir / "items.csv").write_text("sku,stock,cents\ngold,100,1500000000\n")
        site.ctl("import", "depot.Item", cluster.workdir / "items.csv", "--gateway", cluster.gateway_addresses[0])
        site.ctl("app", "config", "set", "depot", "fee=30", "is_broken=true")
        cls.overflowing = cls.call("Buy", {"sku": "gold", "count": 3}, key="gold")["id"]
        cls.call("Buy", {"sku": "gold", "count": 3}, key="gold")
        http.call(cluster.gateway_addresses[0], DEPOT, "Buy", {"sku": "lead"}).expect(404)
        cls.shop()
        cluster.deploy(cluster.build_application(c.ROOT / "examples/counter"))
        site.call("counter.v1.Counter", "Add", {"name": "a", "value": 1})
        cls.call("Burst", {"value": BURST})
        cls.call("Churn", {"value": 3000})  # so many rows that a prune runs in the background
        site.ctl("dump", "now")
        faults.crash([cluster.nodes[cluster.leader()]], cls.shop)
        site.wait_ready()

        held, parked, resumed, cls.repaired = [cls.call(*request, 202, prefer="respond-async")["id"] for request in (
            ("Checkout", {"sku": "tea", "count": HELD}), ("Park", {"sku": "tea", "count": 2}), ("Fragile", {}), ("Fragile", {}))]
        cls.resolve(held, cls.wait_held(held))
        wait_until(lambda: len(cls.tasks("--stage", "paused")) == 2, 60, "the bug pauses both calls")
        cls.paused_epoch = int(cluster.status(cluster.leader())["execSeq"])
        site.ctl("app", "config", "set", "depot", "is_broken=false")
        for command, call in (("cancel", parked), ("resume", resumed), ("repair", cls.repaired)):
            site.ctl("task", command, call, "--yes")
        wall_clock.set_clocks(cluster, 60 - int(time.time()) % 60)
        wait_until(lambda: "4242" in site.ctl("sql", "select value from depot_stamp where value = 4242").stdout, 90, "the schedule runs")
        wait_until(lambda: not cls.tasks(), 60, "all calls end")

    @classmethod
    def version(cls, edits):
        cls.versions += 1
        folder = shutil.copytree(apps.SOURCES / "depot", cls.cluster.workdir / str(cls.versions) / "depot")
        (folder / "Makefile").write_text(apps.makefile("depot"))
        for old, new in edits.items():
            path, = [path for path in (folder / "depot.c", folder / "depot.proto") if path.read_text().count(old) == 1]
            path.write_text(path.read_text().replace(old, new))
        return apps.build(folder)

    def ctl(self, status, *words):
        done = self.site.ctl("app", *words, check=False)
        self.assertEqual(done.returncode, status, done.stdout + done.stderr)
        return done

    def replay(self, status, module, *flags):
        return json.loads(self.ctl(status, "replay", module, "--json", *flags).stdout)

    def test_the_recorded_version_changes_nothing(self):
        requests = self.requests
        for flags in ((), ("--since", "1h"), ("--store-url", self.store)):
            report = self.replay(0, self.original, *flags)
            self.assertGreater(report["calls"], BURST)
            self.assertEqual((report["notExercised"], report["readMethods"]), (["Depot/Nothing", "Depot/Unused"], ["Depot/Look"]))
        self.assertEqual(self.requests, requests, "a replay sends nothing")

    def test_harmless_versions_change_nothing(self):
        for name, edits in HARMLESS.items():
            with self.subTest(name):
                self.assertEqual(self.replay(0, self.version(edits))["differing"], 0)

    def test_a_resolved_payment_may_get_another_key(self):
        module = self.version({PAY: f"if (charge.count == {HELD}) payments_refund_on_failure(task, &charge); {PAY}"})
        self.assertEqual(self.replay(0, module, "--ignore", "compensation")["differing"], 0)

    def test_new_fields_and_tables_are_listed_once(self):
        self.assertCountEqual(self.replay(0, self.version(NEW_SCHEMA))["new"], ["field depot.Item.sold", "table depot.Audit"])

    def test_each_bug_is_the_first_cause(self):
        for name, (edits, method, what) in BUGS.items():
            with self.subTest(name):
                report = self.replay(1, self.version(edits))
                print(name, report["differing"], [(cause["calls"], cause["method"], cause["what"]) for cause in report["causes"]])
                self.assertEqual((report["causes"][0]["method"], report["causes"][0]["what"]), (method, what), report)
                self.assertEqual({cause["what"] for cause in report["causes"]}, {what}, "all else is a consequence")

    def test_consequences_follow_causes(self):
        module = self.version(BUGS["compensation"][0])
        report = self.replay(1, module)
        self.assertEqual([cause["calls"] for cause in report["causes"]], [1], report)
        self.assertIn("Depot/Checkout", [group["method"] for group in report["consequences"]])
        self.assertRegex(self.ctl(1, "replay", module).stdout, r"(?s)causes:.*Depot/Release.*consequences.*Depot/Checkout")

    def test_a_late_request_gets_its_recorded_response(self):
        """The new call shows that the method has continued with the response."""
        module = self.version({SLEEP: f"mrn_sleep(task, request->count == {LONG} ? MRN_SECOND : MRN_SECOND / 10);",
                               "    mrn_copy(order->receipt, receipt.reference);":
                               f"if (order->count == {LONG} && receipt.reference[0] == 'r') "
                               "depot_nothing_begin(&(struct depot_number){0}); mrn_copy(order->receipt, receipt.reference);"})
        self.assertIn("calls of Depot/Nothing", self.replay(1, module)["new"])

    def test_a_waiting_call_keeps_its_version_until_a_repair(self):
        report = self.replay(1, self.version(BUGS["repaired call"][0]), "--epoch", self.paused_epoch + 1)
        self.assertEqual((report["differing"], report["causes"][0]["first"]["call"]), (1, self.repaired))

    def test_the_report_and_ignore(self):
        module = self.version(OVERFLOW)
        text = self.ctl(1, "replay", module).stdout
        self.assertRegex(text, rf"calls replayed, 1 differ\ncauses:\n +1  Depot/Buy  depot.Order.cents  first {self.overflowing}: "
                               "4500000030 -> 205032734\n")
        self.assertEqual(self.replay(1, module, "--ignore", "depot.Order.cents")["causes"][0]["what"], "response.cents")
        for names in ("depot.Order.cents,Depot/Buy:response.cents", "depot.Order,response", "Depot/Buy"):
            self.replay(0, module, "--ignore", names)
        self.replay(1, module, "--ignore", "depot.Order.cent,Depot/Bu,Depot/Quote:response")

    def test_work_near_the_limit_is_reported(self):
        burn = "for (volatile int i = 0; i < 7500000; i++);"  # 12 units each
        module = self.version({"stamp(7);": f"{burn} stamp(7);"})
        self.assertEqual(self.replay(0, module)["nearWorkLimit"], ["Depot/Fragile"])

    def test_nothing_to_compare(self):
        self.assertEqual(self.undeployed.returncode, 2)
        self.assertIn("depot is not deployed", self.undeployed.stderr)
        for since, cause in (("2100-01-01", "in the future"), ("soon", "is not a time"), ("1", "is not a time")):
            self.assertIn(cause, self.ctl(2, "replay", self.original, "--since", since).stderr)
        self.assertIn("there is no epoch", self.ctl(2, "replay", self.original, "--epoch", 10**9).stderr)
        retyped = self.version({"uint64 token = 5;": "bytes token = 5 [(maroon.max_bytes) = 8];"})
        self.assertIn("would refuse", self.ctl(2, "replay", retyped).stderr)

    def test_deploy(self):
        """Runs last, because it ends the window."""
        module = self.version(OVERFLOW)
        refused = self.ctl(1, "deploy", module, "--replay", "1h", "--yes")
        self.assertRegex(refused.stdout, r"(?s)^depot \w+ over depot.*1 differ")
        self.assertIn("the version was not activated", refused.stderr)
        self.assertIn("is served by", self.ctl(0, "deploy", module, "--replay", "1h", "--yes", "--ignore", "Depot/Buy").stdout)
        self.call("Buy", {"sku": "gold", "count": 3})
        report = self.replay(1, self.original, "--since", "1h")
        self.assertEqual((report["deployments"], report["differing"], report["causes"][0]["first"]["after"]), (1, 1, "4500000030"))
        self.assertGreater(report["calls"], BURST)
        self.ctl(0, "prune", "depot", "--yes")
        self.call("Quote", {"sku": "tea"})
        refused = self.ctl(1, "deploy", self.version(BUGS["schedule"][0]), "--replay", "1h", "--yes", "--ignore", "Depot/Buy")
        self.assertIn("Depot/Sweep", refused.stdout, "the calls before the deployment and the prune still count")

    def test_deploy_while_a_call_waits(self):
        """Its last steps are compared if it can move, whether it began within the window or before."""
        def next_epoch():
            self.cluster.wait_equal()
            return int(self.cluster.status(self.cluster.leader())["execSeq"]) + 1

        def finish():
            self.resolve(call, key)
            wait_until(lambda: not self.tasks(), 60, "the call ends")

        self.ctl(0, "deploy", self.original, "--yes")
        before = next_epoch()
        call = self.call("Checkout", {"sku": "tea", "count": HELD}, 202, prefer="respond-async")["id"]
        key, during = self.wait_held(call), next_epoch()
        self.call("Quote", {"sku": "tea"})
        self.ctl(0, "deploy", self.version(HARMLESS["log line and error text"]), "--yes")
        finish()

        wrong = self.version({"mrn_copy(order->receipt, receipt.reference);": 'mrn_copy(order->receipt, "none");'})
        for epoch in (before, during):
            self.assertEqual(self.replay(0, self.original, "--epoch", epoch)["olderCalls"], 0)
            report = self.replay(1, wrong, "--epoch", epoch)
            self.assertEqual(report["causes"][0]["first"]["call"], call)
            self.assertNotIn("Depot/Checkout", report["notExercised"])
        unmovable = self.version({"depot_release_on_failure(task, order);": ""})
        self.assertEqual(self.replay(2, unmovable, "--epoch", before, "--ignore", "compensation")["skipped"], 1)
        self.assertEqual(self.replay(0, unmovable, "--epoch", during)["olderCalls"], 1)

    def test_deploy_with_skipped_calls(self):
        """Versions that the new one cannot follow are missing evidence."""
        self.ctl(0, "deploy", self.version({"uint64 token = 5;": "uint64 token = 5; uint32 extra = 40;"}), "--yes")
        self.call("Quote", {"sku": "tea"})
        self.ctl(0, "deploy", self.original, "--yes")
        wait_until(lambda: self.site.ctl("app", "prune", "depot", "--yes", check=False).returncode == 0, 300, "it is pruned")
        self.call("Quote", {"sku": "tea"})
        retyped = self.version({"uint64 token = 5;": "uint64 token = 5; bytes extra = 40 [(maroon.max_bytes) = 8];"})
        refused = self.ctl(2, "deploy", retyped, "--replay", "1h", "--yes", "--ignore", "Depot/Buy")
        self.assertRegex(refused.stderr, r"\d+ calls were not compared")


if __name__ == "__main__":
    os.environ["MAROON_COMPILERS"] = "tcc"
    Replay.main(programs=(wall_clock.LIBRARY,))
