"""`maroonctl restore` without directories, on a secured cluster that takes payments: to a time, after an interruption, and onto empty
servers. No order is paid twice. With --single, the cluster is one node without etcd."""
import contextlib
import json
import shutil
import signal
import subprocess
import sys

from lib import cluster as c
from lib import http, maroonctl
from lib.process import wait_until
from lib.till import DECLINED, SERVICE, SOURCE, Till, read_list


class RestoreInPlace(Till):
    def test_omitted_writes_are_listed_and_not_repeated(self):
        site, path = self.site, self.cluster.workdir / "omitted.jsonl"
        self.begin("Buy", 1)
        moment, old_id = self.moment(), int(site.status()["clusterId"])
        site.call(SERVICE, "Open", {"id": 1})
        paid = self.call("Buy", 2, isOpen=True)
        self.call("Defer", 3, isOpen=True)
        self.call("Buy", DECLINED, isOpen=True)
        first_receipt = wait_until(lambda: self.receipt(3) and self.receipt(1), 120, "the orders are paid")

        said = self.restore("--to-time", moment, "--out", path)
        self.assertIn("3  till.v1.Payments/Pay, done", said)
        self.assertIn("the old history is backed up", said)
        self.assertTrue(all((data / f"abandoned-{old_id:x}/journal").is_dir() for data in site.dirs))
        self.assertEqual(path.stat().st_mode & 0o777, 0o600)
        writes = {write["request"]["id"]: write for write in read_list(path)}
        self.assertEqual({order: (write["outcome"], "clientCall" in write) for order, write in writes.items()},
                         {1: ("done", False), 2: ("done", True), 3: ("done", True), DECLINED: ("refused", False)})
        self.assertEqual(self.payments.receipts[writes[2]["key"]], writes[2]["response"]["receipt"])
        self.assertEqual(writes[2]["clientCall"], paid.headers["maroon-tx-id"])
        self.assertEqual([self.receipt(order) for order in (1, 2, 3)], [0, 0, 0])

        site.ctl("task", "resume", "--all", "--yes")
        site.call(SERVICE, "Open", {"id": 1})
        wait_until(lambda: json.loads(site.ctl("task", "held", "--json")), 120, "the restored call's payment is held")
        self.assertIn("resolved: 1; still held: 0", site.ctl("task", "resolve", path, "--yes"))
        wait_until(lambda: self.receipt(1) == first_receipt, 120, "the restored call has its receipt")
        self.finish_reconciling()

        site.kill()
        site.start()
        site.wait_ready()
        for method, order in (("Buy", 2), ("Defer", 3)):
            retry = self.call(method, order, lambda answer: "restore" in answer.body.decode(), isOpen=True)
            self.assertEqual(retry.json()["code"], "unknown")
        self.assertNotEqual(self.call("Buy", DECLINED, isOpen=True).json()["code"], "unknown")
        self.assertEqual([self.payments.work.count(("Pay", order)) for order in (1, 2, 3)], [1, 1, 1])
        site.wait_alarm("retries are held")

        self.assertIn("released: 1 call\n", site.ctl("task", "release", writes[2]["clientCall"], "--yes"))
        self.call("Buy", 2, lambda answer: answer.status == 200, isOpen=True)
        self.wait_work("Pay", 2, 2)
        self.assertIn("released: 1 call\n", site.ctl("task", "release", "--all", "--yes"))
        wait_until(lambda: not site.status()["alarms"], 120, "no alarm is left")

    def test_retries_of_compensated_and_queued_calls_are_held(self):
        path, moment = self.cluster.workdir / "indirect.jsonl", self.moment()
        calls = {20: self.call("Book", 20, isOpen=True).headers["maroon-tx-id"],
                 21: self.begin("Reserve", 21), 22: self.begin("Reserve", 22, isOpen=True)}
        self.site.call(SERVICE, "Open", {"id": 21})
        for order in calls:
            self.wait_work("Pay", order)

        self.restore("--to-time", moment, "--out", path)
        self.assertEqual({write["request"]["id"]: write.get("clientCall") for write in read_list(path)}, calls)
        self.finish_reconciling()
        self.call("Book", 20, lambda answer: "restore" in answer.body.decode(), isOpen=True)
        self.assertIn("released: 3 calls\n", self.site.ctl("task", "release", "--all", "--yes"))

    def test_list_is_resolved_despite_long_and_bad_responses(self):
        site, path, notes = self.site, self.cluster.workdir / "long.jsonl", {30: "", 31: "0123456789" * 300, 32: "", 33: ""}
        calls = {order: self.begin("Buy", order, note=note) for order, note in notes.items()}
        moment = self.moment()
        for order in notes:
            site.call(SERVICE, "Open", {"id": order})
            wait_until(lambda order=order: self.receipt(order), 120, "the order is paid")
        self.restore("--to-time", moment, "--out", path)
        writes = read_list(path)
        writes[0]["response"]["receipt"] = "none"
        writes[2]["response"]["fieldOfLaterVersion"] = 1
        writes[3]["response"] = "IE0="  # receipt 77 in base64, as a response without a schema is listed
        path.write_text("".join(json.dumps(write) + "\n" for write in writes))

        site.ctl("task", "resume", "--all", "--yes")
        for order in notes:
            site.call(SERVICE, "Open", {"id": order})
        wait_until(lambda: len(json.loads(site.ctl("task", "held", "--json"))) == 4, 120, "the payments are held")
        said = site.ctl("task", "resolve", path, "--yes", status=1)
        self.assertIn("resolved: 3; still held: 1", said)
        self.assertIn(f"line 1: the write of call {calls[30]} ", said)
        wait_until(lambda: self.receipt(31) and self.receipt(32) and self.receipt(33) == 77, 120, "the restored calls have their receipts")
        self.assertEqual(site.call(SERVICE, "Get", {"id": 31}).json()["note"], notes[31])
        site.ctl("task", "resolve", calls[30], "--key", writes[0]["key"], "--response", "{}", "--yes")
        self.finish_reconciling()

    def test_refusals_change_nothing(self):
        before = self.site.status()["clusterId"]
        self.assertIn("needs confirmation", maroonctl.output("restore", admin=self.site.admins, status=1, cwd=self.cluster.workdir))
        self.assertIn("needs new data directories", self.restore("--store-url", "dir:/nowhere", status=2))
        self.assertIn("the oldest dump is of", self.restore("--to-time", "2020-01-01 00:00", status=1))
        wait_until(lambda: all(self.site.status(index)["loss"] is None for index in self.site.all), 120, "the nodes restart")
        self.site.deposit(1)
        self.assertEqual(self.site.status()["clusterId"], before)
        self.assertFalse(list(self.cluster.workdir.glob("omitted-writes-*")))

    def test_killed_command_is_repeated(self):
        moment, total = self.moment(), self.site.total() - 1
        self.site.deposit(1000)
        with subprocess.Popen([c.absolute(c.CTL), "restore", "--yes", "--to-time", moment, "--admin", ",".join(self.site.admins)],
                              cwd=self.cluster.workdir, stdout=subprocess.PIPE, text=True) as command:
            next(line for line in command.stdout if line.startswith("restoring on node"))
            command.send_signal(signal.SIGKILL)
        self.restore("--to-time", moment)
        self.assertEqual(self.site.total(), total)
        self.finish_reconciling()

    def test_alarm_names_the_command(self):
        stop = "/v1/loss?attempt=7&backup=1&step="
        http.request(self.site.admins[0], stop + "stop", "POST").expect(202)
        self.site.wait_alarm("maroonctl restore has stopped it", 0)
        with contextlib.suppress(OSError):  # the node may restart before it responds
            http.request(self.site.admins[0], stop + "restart", "POST")
        wait_until(lambda: self.site.status()["loss"] is None, 120, "the node restarts")
        self.site.wait_ready()

    def test_moved_call_pays_under_a_new_key(self):
        call = self.begin("Rent", 5, name="flat")
        self.wait_work("Pay", 5)
        (self.folder / "till.c").write_text(SOURCE.replace("86400", "86401"))
        maroonctl.deploy(self.folder, admin=self.site.admins)
        self.site.ctl("task", "move", call, "--yes")
        self.wait_work("Pay", 5, 2)
        self.assertEqual([method for method, order in self.payments.work if order == 5], ["Pay", "Refund", "Pay"])

    def test_empty_servers_wait_and_a_named_payment_is_made_once(self):
        site = self.site
        site.ctl("cert", "revoke", "stolen", "--yes")
        total = site.total() + 1
        site.ctl("dump", "now")
        receipt = self.call("Buy", 6, isOpen=True, name="cart-6").json()["receipt"]
        site.kill()
        for data in site.dirs:
            shutil.rmtree(data)
        if self.cluster.etcd:
            self.cluster.etcd.delete_prefix("/maroon/")
        site.start()
        for admin in site.admins:
            wait_until(lambda admin=admin: "maroonctl restore" in http.request(admin, "/readyz").body.decode(), 120,
                       "the node names the choices")
        self.assertIn("another store-url", site.ctl("status", status=1))

        self.assertIn("cannot be listed", self.restore())
        self.assertEqual((site.total(), self.receipt(6), site.ctl("cert", "revoked")), (total, 0, "stolen\n"))
        self.finish_reconciling()
        self.assertEqual(self.call("Buy", 6, isOpen=True, name="cart-6").json()["receipt"], receipt)
        self.assertNotEqual(self.call("Buy", 7, isOpen=True, name="cart-6").json()["receipt"], receipt)
        self.assertEqual(self.payments.work.count(("Pay", 6)), 1)

    def lose_two_disks(self):
        site = self.site
        self.cluster.wait_equal()
        site.kill()
        for data in site.dirs[:2]:
            shutil.rmtree(data)
        site.start()
        for admin in site.admins:
            wait_until(lambda admin=admin: "quorum" in http.request(admin, "/v1/status").json(), 120, "the node responds")

    def test_last_disk_beats_the_backup(self):
        site = self.site
        site.ctl("dump", "now")
        site.deposit(500)
        total = site.total() + 1
        if len(site.nodes) > 1:
            self.lose_two_disks()
        self.assertIn("from the node's log", self.restore())
        self.assertEqual(site.total(), total)

    def test_last_disk_reaches_a_time_after_the_backup(self):
        site, path = self.site, self.cluster.workdir / "after-backup.jsonl"
        self.finish_reconciling()
        site.ctl("dump", "now")
        site.deposit(500)
        total = site.total() + 2
        moment = self.moment()
        self.call("Buy", 40, isOpen=True)
        if len(site.nodes) > 1:
            self.lose_two_disks()
        self.assertNotIn("warning", self.restore("--to-time", moment, "--out", path))
        self.assertEqual(site.total(), total)
        self.assertEqual([(write["request"]["id"], "clientCall" in write) for write in read_list(path)], [(40, True)])


if __name__ == "__main__":
    is_single = "--single" in sys.argv
    RestoreInPlace.main(1 if is_single else 3, root=not is_single)
