"""A single node loses epochs to a flipped bit and to rollbacks. It never continues on its own, and accept-loss is a restore.

accept_loss_single.py [--diverged]"""
import json
import re
import shutil
import sys

from lib import apps, damage, http, loss, maroonctl, mock, scenario
from lib import cluster as c
from lib.process import wait_until

ERRANDS = "errand.v1.Errands"
RANGE_SHIFT = 30


class Shelf(mock.Server):
    def __init__(self):
        super().__init__()
        self.keys, self.is_busy = {}, True  # by wish

    def respond(self, request):
        wish = request.json()["name"]
        self.keys.setdefault(wish, []).append(request.headers["Idempotency-Key"])
        request.reply(*((503, {"code": "unavailable"}) if wish == "open" and self.is_busy else (200, {"text": wish})))


def fetch(site, shelf, wish):
    site.call(ERRANDS, "Fetch", {"name": wish, "wish": wish}, Prefer="respond-async")
    wait_until(lambda: wish in shelf.keys, 120, f"the request for {wish}")


def flipped_bit(site, shelf):
    """The calls are paused, and new ones get neither the keys nor the ids of lost ones."""
    fetch(site, shelf, "open")
    total = site.total() + 1
    site.deposit(3333)
    fetch(site, shelf, "lost")
    lost_id = site.deposit(1)
    site.kill()
    for path, offset in damage.record_blocks(site.dirs[0]):
        if bytes([8, 1, 16, 3333 & 127 | 128, 3333 >> 7]) in damage.read(path, offset):
            damage.flip(path, offset + 40)
    site.gateway.kill()
    site.start()
    site.wait_alarm("under repair")

    removed = http.request(site.admins[0], "/v1/accept-loss", "POST")
    assert removed.status == 410 and "maroonctl accept-loss --yes" in removed.json()["message"], removed
    site.accept()
    assert site.status()["durableCalls"]["paused"]
    sent, shelf.is_busy = len(shelf.keys["open"]), False
    site.gateway.start()
    assert site.total() == total
    assert site.deposit(1) >> RANGE_SHIFT > (lost_id >> RANGE_SHIFT) + 4096
    assert len(shelf.keys["open"]) == sent
    site.ctl("task", "resume", "--all", "--yes")
    fetch(site, shelf, "new")
    assert shelf.keys["new"][0] not in shelf.keys["lost"] + shelf.keys["open"]


def rollback_behind_the_dump(site):
    total = site.fall_behind_dump()
    for _ in range(2):
        site.kill()
        site.start()
        site.wait_alarm(loss.MISSING)
        wait_until(lambda: site.status()["newestDump"]["state"] == "ahead", 120, "the dump is compared with the log")
        assert not site.status()["ready"]
    site.accept()
    site.restart_gateway()
    assert site.total() == total


def diverge(site):
    """Continues from a rollback while the store is empty. Returns the totals of the dump and of the log."""
    dumped = site.fall_behind_dump()
    hidden = site.store.rename(site.store.with_suffix(".hidden"))
    site.store.mkdir()
    site.start()
    site.restart_gateway()
    total = site.total() + 1
    shutil.rmtree(site.store)
    hidden.rename(site.store)
    return dumped, total


def diverged_while_serving(site):
    _, total = diverge(site)
    site.ctl("dump", "now", status=1)
    site.wait_alarm(loss.DIVERGED)
    assert site.total() == total
    said = site.ctl("accept-loss", "--yes", status=1)
    assert "log:" in said and "dump:" in said and "--continue-from" in said, said
    site.accept("--continue-from", "log")
    site.restart_gateway()
    assert site.total() == total + 1
    site.ctl("dump", "now")


def diverged_at_startup(site):
    """The abandoned log can still be restored."""
    dumped, _ = diverge(site)
    acknowledged_seq = int(site.call(c.BANK, "Deposit", {"account": 1, "amount": 1}).headers["maroon-epoch"])
    site.kill()
    site.start()
    site.wait_alarm(loss.DIVERGED)
    said = site.ctl("accept-loss", "--yes", status=1)
    assert not site.status()["ready"] and "--continue-from" in said
    # A status from before the kill would not do: it is a moment old, and a node also cuts epochs for its key ranges.
    last_seq = int(re.search(r"node 0 reaches epoch (\d+)", said)[1])
    old_id = site.accept("--continue-from", "dump")
    site.restart_gateway()
    assert site.total() == dumped
    restored = maroonctl.run("restore", site.cluster.workdir / "other", "--from-dir", site.dirs[0] / f"abandoned-{old_id:x}",
                             "--applications", "bank", "--yes", "--json")
    assert int(json.loads(restored.stdout)["epoch"]) == last_seq >= acknowledged_seq, (restored.stdout, last_seq, acknowledged_seq)


def restores_of_one_dump_share_no_range(site):
    def first_range(name):
        maroonctl.run("restore", site.cluster.workdir / name, "--store-url", f"dir:{site.store}", "--applications", "bank")
        return int(json.loads((site.cluster.workdir / name / "embedded.json").read_text())["genesis"]["restored"]["firstRange"])
    site.ctl("dump", "now")
    first = first_range("first")
    assert (site.deposit(1) >> RANGE_SHIFT) + 4096 <= first <= first_range("second") - 4096


def accept_loss_single(cluster):
    shelf, services = Shelf(), cluster.workdir / "services"
    services.write_text(f"[errand.v1.Shelf]\nurl = {shelf.url}\npause-ms = 100\n")
    module = apps.build(cluster.copy_application(apps.SOURCES / "errand"))
    site = loss.Site(cluster, 1, {"outside-file": services})
    site.ctl("app", "deploy", module, "--yes")
    c.wait_listed(site.address, "errand")
    flipped_bit(site, shelf)
    rollback_behind_the_dump(site)
    restores_of_one_dump_share_no_range(site)


def accept_loss_diverged(cluster):
    site = loss.Site(cluster, 1)
    diverged_while_serving(site)
    diverged_at_startup(site)


if __name__ == "__main__":
    scenario.application(accept_loss_diverged if "--diverged" in sys.argv else accept_loss_single, root=False)
