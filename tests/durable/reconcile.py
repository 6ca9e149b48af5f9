"""An operator restores a dump whose calls the old cluster has continued, follows the manual, and nobody pays twice.

With the argument "released", it instead restores a dump of level 9. With a number, it releases that many held calls with one command,
and prints how long that takes."""
import collections
import concurrent.futures
import json
import pathlib
import shutil
import sys
import threading
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))

from lib import cluster as c  # noqa: E402
from lib import http, mock, samples, scenario, secrets  # noqa: E402
from lib.local import free_port  # noqa: E402
from lib.process import wait_until  # noqa: E402
from lib.reader import READER, Reader  # noqa: E402
from lib.solo import Solo  # noqa: E402

PROTO = """option (maroon.semantics) = 2;
message Row { option (maroon.table) = {key: "id"}; uint64 id = 1; uint32 period = 2; }
message Payment { uint64 id = 1; string password = 2 [(maroon.max_bytes) = 16]; }
service Bank { option (maroon.external) = true; rpc Pay(Payment) returns (Payment); }
service Mail { option (maroon.external) = true; rpc Send(Payment) returns (Payment); }
service Shop {
  rpc Set(Row) returns (Row);
  rpc Accept(Row) returns (Row);
  rpc Payroll(Row) returns (Row) { option (maroon.durable) = true; }
  rpc Checkout(Row) returns (Row) { option (maroon.durable) = true; }
  rpc Charge(Row) returns (Row) { option (maroon.durable) = true; }
  rpc Renew(Row) returns (Row) { option (maroon.durable) = true; }
  rpc Subscribe(Row) returns (Row) { option (maroon.durable) = true; }
}
"""
SOURCE = """
#define PLAIN(name) enum mrn_code shop_##name(const struct shop_row *in, struct shop_row *out)
#define DURABLE(name) enum mrn_code shop_##name(struct mrn_task *task, const struct shop_row *in, struct shop_row *out)
#define PAYMENT(number) (&(struct shop_payment){.id = (number), .password = "sesame"})

static void await_period(struct mrn_task *task, uint64_t id, uint32_t period) {
    struct shop_row row;
    while (!shop_row_get(id, &row) || row.period < period)
        (void)shop_row_wait(task, &row, MRN_FOREVER);
}

PLAIN(set) {
    (void)shop_row_get(in->id, out);
    out->period = in->period;
    shop_row_save(out);
    return MRN_CODE_OK;
}

/* Starts `period` renewals in the background, and returns the id of the last. */
PLAIN(accept) {
    for (uint32_t i = 0; i < in->period; i++)
        out->id = shop_renew_begin(&(struct shop_row){.id = in->id});
    return MRN_CODE_OK;
}

/* Pays the next three ids, except for those that have a row. */
DURABLE(payroll) {
    await_period(task, in->id, 0);
    for (uint64_t id = in->id + 1; id <= in->id + 3; id++)
        if (!shop_row_get(id, out))
            (void)bank_pay(task, PAYMENT(id), PAYMENT(0));
    return MRN_CODE_OK;
}

DURABLE(charge) {
    return bank_pay(task, PAYMENT(in->id), PAYMENT(0));
}

/* Pays itself, through a child and in the background. */
DURABLE(checkout) {
    await_period(task, in->id, 0);
    (void)bank_pay_ask(task, PAYMENT(in->id + 1));
    (void)bank_pay_ask(task, PAYMENT(in->id + 2));
    (void)shop_charge_ask(task, &(struct shop_row){.id = in->id + 3});
    (void)shop_charge_begin(&(struct shop_row){.id = in->id + 4});
    return MRN_CODE_OK;
}

DURABLE(renew) {
    await_period(task, in->id, 0);
    return bank_pay(task, PAYMENT(in->id), PAYMENT(0));
}

DURABLE(subscribe) {
    await_period(task, in->id, in->period + 1);
    (void)mail_send(task, PAYMENT(in->id + in->period), PAYMENT(0));
    return shop_subscribe_continue_with(task, &(struct shop_row){.id = in->id, .period = in->period + 1});
}
"""


class Provider(mock.Server):
    work = collections.Counter()  # by id
    keys = {}  # the id of each
    may_respond = threading.Event()  # to payment 80

    def respond(self, request):
        number, key = int(request.json()["id"]), request.headers["Idempotency-Key"]
        if key not in self.keys:
            self.work[number] += 1
        if key:
            self.keys.setdefault(key, number)
        if number == 80:
            self.may_respond.wait(600)
        request.reply(*((200, {}) if self.keys.get(key, number) == number else (400, {"message": "the key has another request"})))


class Shop(Solo):
    def __init__(self, cluster, *node_flags):
        self.provider, self.store = Provider(), cluster.workdir / "store"
        self.store.mkdir()
        url, outside = f"url = http://127.0.0.1:{self.provider.server_port}\n", cluster.workdir / "outside.conf"
        limit = "at-once = 16\n"  # the mock has a thread for each connection, and thrashes with a thousand
        outside.write_text(f"[shop.v1.Bank]\n{url}{limit}[shop.v1.Mail]\n{url}idempotency-header = none\n")
        super().__init__(cluster, free_port(), "--store-url", f"dir:{self.store}", "--dump-interval-s", "3600", *node_flags,
                         gateway_flags=("--outside-file", outside))
        self.deploy(self.write("shop", PROTO, SOURCE))

    def run(self, method, number, period=0, headers=None):
        return self.call("shop.v1.Shop", method, {"id": number, "period": period}, headers)

    def begin(self, method, number):
        return self.run(method, number, headers={"Prefer": "respond-async", "Idempotency-Key": f"{number}"}).headers["maroon-tx-id"]

    def set(self, number, period=0):
        self.run("Set", number, period).expect(200)

    def accept(self, number, count=1):
        return int(self.run("Accept", number, count).expect(200).json()["id"])

    def restore_node(self):
        self.node.kill()
        self.ctl("restore", "--applications", "echo", "--store-url", f"dir:{self.store}", "restored")
        self.start_from("restored")

    def start_from(self, directory):
        self.node.kill()
        shutil.rmtree(self.workdir / "data")
        (self.workdir / directory).rename(self.workdir / "data")
        shutil.rmtree(self.store)
        self.store.mkdir()
        self.node.start()
        wait_until(lambda: http.request(self.admin, "/readyz").status == 200, 300, "the node is ready", alive=[self.node])

    def go_back(self):
        self.gateway.kill()
        self.restore_node()
        self.gateway.start()
        self.wait_ready()

    def task(self, *words, check=True):
        return self.ctl("task", *words, check=check)

    def held(self, *numbers):
        """Waits until exactly these payments are held, and returns them."""
        def find():
            found = {int(request["request"]["id"]): request for request in json.loads(self.task("held", "--json").stdout)}
            return sorted(found) == sorted(numbers) and [[found[number] for number in numbers]]
        return wait_until(find, 120, f"{numbers} are held")[0]

    def done(self, *numbers):
        wait_until(lambda: all(self.provider.work[number] for number in numbers), 120, f"{numbers} are done")

    def resolve(self, request):
        self.task("resolve", request["task"], "--key", request["key"], "--response", "{}", "--yes")

    def retry(self, request):
        self.task("retry", request["task"], "--key", request["key"])

    def stage(self, call):
        return json.loads(self.task("show", call, "--json").stdout)["stage"]


def shifted_payments(shop, call):
    """The old cluster skipped 11, so its first two keys were those of 12 and 13."""
    shop.set(10)
    first, = shop.held(11)
    assert shop.provider.keys.get(first["key"]) is None and first["request"]["password"] == "(hidden)", first
    listed = shop.task("held").stdout
    assert '{"id":"11","password":"(hidden)"}' in listed and f"task resume {call} --reconciled" in listed, listed

    shop.task("retry", "--all", "--yes")  # it skips what a restore holds
    shop.retry(*shop.held(11))
    for number in (12, 13):
        shop.resolve(*shop.held(number))
    wait_until(lambda: shop.stage(call) == "ended", 120, "the payroll ends")
    assert "restored call ended with ok" in shop.ctl("app", "logs").stdout


def family(shop, lost, untouched):
    shop.set(20)
    for request in shop.held(21, 22, 23, 24):
        assert shop.task("retry", lost, "--key", "0-0-0", check=False).returncode == 1
        shop.resolve(request)

    shop.set(30)
    own = shop.held(31, 32, 33, 34)[0]
    shop.retry(own)
    shop.held(32, 33, 34)
    shop.task("resume", untouched, "--reconciled")
    shop.done(31, 32, 33, 34)


def canceled(shop, call):
    shop.set(40)
    shop.held(40)
    shop.task("cancel", call)
    wait_until(lambda: shop.stage(call) == "undoing", 120, "it waits for its held payment")
    shop.task("resume", call, "--reconciled")
    wait_until(lambda: shop.stage(call) == "ended", 120, "it drops the payment")


def canceled_early(shop):
    """Only the old cluster has paid, so the call cannot compensate. Its client is not told "canceled" until an operator has looked."""
    call = shop.begin("Renew", 95)
    wait_until(lambda: "Renew" in shop.task("list").stdout, 120, "the call waits")
    shop.ctl("dump", "now")
    shop.set(95)
    shop.done(95)
    shop.go_back()
    shop.task("resume", "--all", "--yes")
    shop.task("cancel", call)
    wait_until(lambda: f"task resume {call} --reconciled" in shop.ctl("status", check=False).stdout, 120, "an alarm names the call")
    shop.task("retry", call)
    shop.restart()
    assert "reconciliation (held)" in shop.task("list", "--stage", "undoing").stdout
    shop.task("resume", call, "--reconciled")
    wait_until(lambda: shop.stage(call) == "ended", 120, "the call ends")
    wait_until(lambda: "--reconciled" not in shop.ctl("status", check=False).stdout, 120, "the alarm clears")
    assert shop.provider.work[95] == 1


def late_response(shop):
    """The gateway outlives the restore, and gets the response to a lost call's payment. No new call may take it for its own."""
    shop.ctl("dump", "now")
    shop.begin("Charge", 80)
    shop.done(80)
    lost = shop.run("Set", 82, headers={"Prefer": "respond-async"}).expect(202).headers["maroon-tx-id"]
    wait_until(lambda: http.request(shop.address, f"/v1/tx/{lost}").json()["state"] == "executed", 120, "the gateway has the result")
    waiting = concurrent.futures.ThreadPoolExecutor(1).submit(
        http.call, shop.address, "shop.v1.Shop", "Renew", {"id": 83}, 600, {"Connect-Timeout-Ms": "600000"})
    wait_until(lambda: "Renew" in shop.task("list").stdout, 120, "a client waits for a call")
    shop.gateway.pause()
    shop.provider.may_respond.set()
    shop.restore_node()

    other = shop.add_gateway("other")  # it makes no external calls
    shop.task("resume", "--all", "--yes")
    call = http.call_until(http.was_sent, other, "shop.v1.Shop", "Charge", {"id": 81}, {"Prefer": "respond-async"}).expect(202)
    shop.gateway.resume()
    wait_until(lambda: shop.stage(call.headers["maroon-tx-id"]) == "ended", 120, "the new call ends")
    assert shop.provider.work[81] == 1, "the call has ended without its payment"
    assert waiting.result().json()["code"] in ("unknown", "deadline_exceeded"), "a lost call is reported as executed"
    assert http.request(shop.address, f"/v1/tx/{lost}").json().get("state") != "executed"


def older_holds(shop):
    """A retry by filter leaves a marked call's write alone, even if it was held before the restore."""
    call = shop.begin("Renew", 90)
    shop.ctl("dump", "now")
    shop.go_back()
    shop.task("resume", "--all", "--yes")
    shop.set(90)
    shop.held(90)
    shop.ctl("dump", "now")
    shop.go_back()
    shop.task("resume", "--all", "--yes")
    shop.task("retry", "--all", "--yes")
    shop.held(90)
    shop.task("resume", call, "--reconciled")
    assert not shop.provider.work[90]
    shop.task("retry", "--all", "--yes")
    shop.done(90)
    wait_until(lambda: "Renew" not in shop.task("list").stdout, 120, "all renewals end")


def reconcile(cluster):
    shop = Shop(cluster)
    calls = [shop.begin(method, number) for method, number in (("Payroll", 10), ("Checkout", 20), ("Checkout", 30), ("Renew", 40))]
    shop.begin("Subscribe", 50)
    shop.begin("Renew", 60)
    wait_until(lambda: "not ended: 6" in shop.task("list").stdout, 120, "the calls wait")
    shop.ctl("dump", "now")

    for number in (11, 10, 20):
        shop.set(number)
    lost_id = shop.accept(70)
    shop.done(12, 13, 21, 22, 23, 24)
    restored_s = time.time()
    shop.go_back()
    assert shop.accept(70) > lost_id
    assert restored_s < min(secrets.orders(shop.workdir / "data").values()) < time.time(), "the floor of ids lacks the wall clock"

    shop.task("resume", "--all", "--yes")
    shifted_payments(shop, calls[0])
    family(shop, calls[1], calls[2])
    canceled(shop, calls[3])
    shop.set(70)
    shop.done(70)  # a new call is not held

    shop.set(50, 1)
    shop.held(50)
    paused = shop.begin("Renew", 65)
    shop.task("pause", paused)
    said = shop.task("resume", "--all", "--reconciled", "--yes").stdout
    assert shop.stage(paused) == "paused"
    shop.task("cancel", paused)
    assert "restored calls: 2, of which 1 wait for no held request" in said, said
    shop.set(50, 3)
    shop.set(60)
    shop.done(50, 51, 52, 60)
    shop.held()
    assert shop.provider.work == dict.fromkeys((11, 12, 13, 21, 22, 23, 24, 31, 32, 33, 34, 50, 51, 52, 60, 70), 1), shop.provider.work
    older_holds(shop)
    canceled_early(shop)
    late_response(shop)


def from_level_9(cluster):
    """The payroll began at level 9 in the first cluster, so only the cluster's identity shows that it is marked. Every program that
    executes the log of a restored cluster must hold its payment, as the node does."""
    shop, number = Shop(cluster), 100
    shop.node.kill()
    shutil.rmtree(shop.store)
    samples.unpack(samples.SAMPLES / "4dc02d02/payroll.tar.xz", cluster.workdir)  # the store
    shop.go_back()
    shop.ctl("dump", "now")
    reader = Reader(shop.cluster, shop)
    shop.ctl("upgrade")
    shop.task("resume", "--all", "--yes")
    shop.set(number)
    held = shop.held(number + 1)[0]
    epoch = http.request(shop.admin, "/v1/status").json()["execSeq"]
    shop.begin("Charge", number + 9)
    shop.done(number + 9)

    reader.wait_current()
    query = "select idempotency_key from maroon_external_calls where state = 'held'"
    assert held["key"] in shop.ctl("sql", "--reader", reader.address, query).stdout
    reader.process.kill()
    shop.ctl("app", "replay", shop.workdir / "shop")
    shop.ctl("dump", "now")
    shop.node.kill()
    for name, source in (("log", ("--from-dir", "data")), ("dumps", ("--store-url", f"dir:{shop.store}"))):
        shop.ctl("restore", "--applications", "echo", *source, "--to-epoch", epoch, "--yes", name)
    for name in ("log", "dumps"):
        shop.start_from(name)
        wait_until(lambda: shop.task("held", check=False).returncode == 0, 300, "the node has compiled the application")
        assert shop.held(number + 1)[0]["key"] == held["key"]


def release_many(cluster):
    shop, count = Shop(cluster, "--state-bytes", "1G"), int(sys.argv[1])

    def calls():
        return http.request(shop.admin, "/v1/status").json()["durableCalls"]

    for _ in range(count // 500):
        shop.accept(1, 500)
    shop.ctl("dump", "now")
    shop.go_back()
    shop.task("resume", "--all", "--yes")
    shop.set(1)
    wait_until(lambda: int(calls()["held"]) == count, 600, "all payments are held")

    started_s = time.monotonic()
    assert f"reconciled: {count} calls" in shop.task("resume", "--all", "--reconciled", "--yes").stdout
    print(f"released {count} calls in {time.monotonic() - started_s:.1f} s", flush=True)
    while living := int(calls()["living"]):
        wait_until(lambda: int(calls()["living"]) < living, 300, "more calls end", interval=1)
    assert shop.provider.work == {1: count}


if __name__ == "__main__":
    main = {"": reconcile, "released": from_level_9}.get("".join(sys.argv[1:]), release_many)
    scenario.main(main, programs=(c.NODE, c.GATEWAY, c.CTL, READER), root=False)
