"""A cluster that takes payments, for the scenarios of `maroonctl restore`."""
import json
import time

from . import apps, cases, http, loss, maroonctl, mock
from .process import wait_until

SERVICE = "till.v1.Till"
PROTO = """syntax = "proto3";
package till.v1;
import "maroon/options.proto";
option (maroon.semantics) = 2;
message Order {
  option (maroon.table) = {key: "id"};
  uint32 id = 1;
  bool is_open = 2;
  string name = 3 [(maroon.max_bytes) = 32];
  uint32 receipt = 4;
  string note = 5;
}
service Payments { option (maroon.external) = true; rpc Pay(Order) returns (Order); rpc Refund(Order) returns (Order); }
service Till {
  rpc Get(Order) returns (Order);
  rpc Open(Order) returns (Order);
  rpc Defer(Order) returns (Order);
  rpc Buy(Order) returns (Order) { option (maroon.durable) = true; }
  rpc Rent(Order) returns (Order) { option (maroon.durable) = true; }
  rpc Book(Order) returns (Order) { option (maroon.durable) = true; }
  rpc Reserve(Order) returns (Order) { option (maroon.durable) = true; option (maroon.queue) = {concurrency: 1}; }
}
"""
SOURCE = """#include "till.h"
enum mrn_code till_get(const struct till_order *in, struct till_order *out) {
    (void)till_order_get(in->id, out);
    return MRN_CODE_OK;
}
enum mrn_code till_open(const struct till_order *in, struct till_order *out) {
    (void)till_order_get(in->id, out);
    out->is_open = true;
    till_order_save(out);
    return MRN_CODE_OK;
}
enum mrn_code till_defer(const struct till_order *in, struct till_order *out) {
    (void)out, (void)till_buy_later(0, in);
    return MRN_CODE_OK;
}
enum mrn_code till_buy(struct mrn_task *task, const struct till_order *in, struct till_order *out) {
    for ((void)till_order_get(in->id, out); !in->is_open && !out->is_open;)
        (void)till_order_wait(task, out, MRN_FOREVER);
    enum mrn_code code = payments_pay_answer(task, mrn_name(task, payments_pay_ask(task, in), in->name), out);
    struct till_order row;
    (void)till_order_get(in->id, &row);
    row.receipt = out->receipt;
    row.note = out->note;
    till_order_save(&row);
    return code;
}
enum mrn_code till_rent(struct mrn_task *task, const struct till_order *in, struct till_order *out) {
    uint32_t payment = mrn_name(task, payments_pay_ask(task, in), in->name);
    mrn_on_failure_of(task, payments_pay, payment, payments_refund, in, receipt, receipt);
    (void)payments_pay_answer(task, payment, out);
    mrn_sleep(task, 86400 * MRN_SECOND);
    return MRN_CODE_OK;
}
enum mrn_code till_book(struct mrn_task *task, const struct till_order *in, struct till_order *out) {
    (void)out, till_defer_on_failure(task, in);
    mrn_sleep(task, 1000);
    return mrn_fail(MRN_CODE_ABORTED, "sold out");
}
enum mrn_code till_reserve(struct mrn_task *task, const struct till_order *in, struct till_order *out) {
    for ((void)till_order_get(in->id, out); !in->is_open && !out->is_open;)
        (void)till_order_wait(task, out, MRN_FOREVER);
    return payments_pay(task, in, out);
}
"""
DECLINED = 13


def read_list(path):
    return [json.loads(line) for line in path.read_text().splitlines()]


class Payments(mock.Server):
    """Honors idempotency keys."""

    def __init__(self, host):
        self.receipts, self.work = {}, []
        super().__init__(host=host)

    def respond(self, request):
        key, order = request.headers["Idempotency-Key"], request.json()["id"]
        if order == DECLINED:
            return request.reply(400, {"code": "failed_precondition", "message": "declined"})
        if key not in self.receipts:
            self.receipts[key] = 1000 + len(self.receipts)
            self.work.append((request.path.split("/")[-1], order))
        request.reply(200, {"id": order, "receipt": self.receipts[key], "note": request.json().get("note", "")})


class Till(cases.SharedCluster):
    @classmethod
    def start(cls, node_count):
        cluster, outside = cls.cluster, cls.cluster.workdir / "outside.conf"
        outside.write_text("")
        cls.site = loss.Site(cluster, node_count, {"outside-file": outside})
        cls.payments = Payments("127.0.0.1" if node_count == 1 else cluster.network.hosts["client"])
        outside.write_text(f"[till.v1.Payments]\nurl = {cls.payments.url}\n")
        cls.site.restart_gateway()
        cls.folder = cluster.workdir / "till"
        cls.folder.mkdir()
        for name, text in {"Makefile": apps.makefile("till"), "till.proto": PROTO, "till.c": SOURCE}.items():
            (cls.folder / name).write_text(text)
        maroonctl.deploy(cls.folder, admin=cls.site.admins)
        cls.site.ctl("dump", "now")

    def call(self, method, order, until=http.has_result, headers=None, **fields):
        return http.call_until(until, self.site.address, SERVICE, method, {"id": order, **fields},
                               {"Idempotency-Key": f"{method} {order}", **(headers or {})}, seconds=120)

    def begin(self, method, order, **fields):
        return self.call(method, order, lambda answer: answer.status == 202, {"Prefer": "respond-async"}, **fields).json()["id"]

    def receipt(self, order):
        return self.site.call(SERVICE, "Get", {"id": order}).json().get("receipt", 0)

    def wait_work(self, method, order, count=1):
        wait_until(lambda: self.payments.work.count((method, order)) == count, 120, f"{method} {order}, {count} times")

    def moment(self):
        """A time between the earlier calls and the later ones. Logical time can lag by up to a second after a restart."""
        def has_passed():
            self.site.call(SERVICE, "Open", {"id": 999})
            return int(self.site.status()["logicalTimeUs"]) > time_us

        self.site.deposit(1)
        time_us = time.time_ns() // 1000 + 100_000
        wait_until(has_passed, 120, "logical time advances", interval=0.2)
        self.site.deposit(1)
        return str(time_us)

    def restore(self, *flags, status=0):
        said = maroonctl.output("restore", "--yes", *flags, admin=self.site.admins, status=status, cwd=self.cluster.workdir)
        print(said, flush=True)
        self.site.restart_gateway()
        return said

    def finish_reconciling(self):
        self.site.ctl("task", "resume", "--all", "--reconciled", "--yes")
