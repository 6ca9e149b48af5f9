"""A table with `archive` loses no expired row, and PostgreSQL gets each once: through kills, lost readers, a full state and a restore.
With a number, that many rows expire without a sink or a reader instead, and the test prints how long --resync takes."""
import shutil
import sys
import time

from lib import cluster as c
from lib import http, local, maroonctl, scenario, wall_clock
from lib.postgres import Postgres
from lib.process import wait_until
from lib.reader import READER, Reader
from lib.solo import Solo

PROTO = """import "google/protobuf/timestamp.proto";
message Order {
  option (maroon.table) = {key: "id" %s};
  uint64 id = 1; google.protobuf.Timestamp until = 2; uint64 serial = 3; string note = 4; %s
}
message Batch { uint64 id = 1; uint64 serial = 2; uint32 count = 3; google.protobuf.Timestamp until = 4; string note = 5; }
service Shop { rpc Add(Batch) returns (Batch); rpc Remove(Batch) returns (Batch); }
"""
SOURCE = """
enum mrn_code shop_add(const struct shop_batch *in, struct shop_batch *out) {
    (void)out;
    for (uint32_t i = 0; i < in->count; i++)
        shop_order_save(&(struct shop_order){.id = in->id + i, .has_until = true, .until = in->until, .serial = in->serial + i,
                                             .note = in->note});
    return MRN_CODE_OK;
}
enum mrn_code shop_remove(const struct shop_batch *in, struct shop_batch *out) {
    (void)out;
    shop_order_delete(in->id);
    return MRN_CODE_OK;
}
"""
EXPIRES = 'expires: "until"'
ARCHIVES = f"{EXPIRES} archive: true"
PAST, FUTURE = "2020-01-01T00:00:00Z", "2090-01-01T00:00:00Z"
KEEP = ("--keep-expired", "shop.Order")


class Shop(Solo):
    def __init__(self, cluster, *flags, node=c.NODE):
        self.postgres, self.store = Postgres(cluster), cluster.workdir / "store"
        self.store.mkdir()
        super().__init__(cluster, local.free_port(), "--store-url", f"dir:{self.store}", "--dump-interval-s", 3600, *flags, node=node,
                         gateway_flags=("--http-import", "on"))
        self.flags = ("--identity-file", cluster.identities.issue("sink", "data")) if cluster.secure else ()
        self.serial, self.expired, self.reader = 0, [], None

    def change(self, options, *flags, field="", check=True):
        return self.ctl("app", "deploy", self.write("shop", PROTO % (options, field), SOURCE), "--yes", *flags, check=check)

    def add(self, count, first=None, until=PAST, note=""):
        """Returns whether the state had room. Serial numbers are unique, and are the keys unless `first` is given."""
        batch = {"id": self.serial if first is None else first, "serial": self.serial, "count": count, "until": until, "note": note}
        if self.call("shop.v1.Shop", "Add", batch).expect(200, 429, 503).status != 200:
            return False
        self.expired += range(self.serial, self.serial + count) if until == PAST else []
        self.serial += count
        return True

    def waiting_bytes(self):
        return http.metrics(self.admin)["maroon_archive_waiting_bytes"]

    def is_late(self):
        return any("expired rows" in alarm for alarm in self.alarms())

    def erase_reader(self):
        self.reader.process.kill()
        shutil.rmtree(self.reader.data_dir)

    def once(self, *flags, status=0):
        self.reader.wait_current()
        return self.postgres.once([self.reader.address], *self.flags, *flags, status=status)

    def serials(self, table="shop_order_expired"):
        return list(map(int, self.postgres.run(f"select serial from {table} order by serial").split()))

    def check(self):
        wait_until(lambda: self.serials() == self.expired, 600, "PostgreSQL has each expired row once", 0.2)
        wait_until(lambda: self.waiting_bytes() == 0, 300, "the state has freed the entries", 0.2)

    def follow(self):
        return self.postgres.sink("sink", [self.reader.address], *self.flags, *KEEP, "--buffer-bytes", 4096).start()


def transition(shop):
    """The released way goes first, and loses nothing if the option arrives during a gap."""
    shop.change(EXPIRES)
    shop.reader = Reader(shop.cluster, shop)
    shop.once(*KEEP)
    shop.add(3)
    shop.add(0)
    shop.once(*KEEP)
    assert "+ archive" in shop.change(ARCHIVES).stdout
    shop.add(3)
    shop.add(0)
    shop.once(*KEEP, "--resync")
    shop.check()


def imports(shop):
    """An import cannot tell whether it has inserted an expired row before."""
    def load(*times, status):
        path = shop.workdir / "orders.csv"
        path.write_text("id,until\n" + "".join(f"{10 ** 6 + number},{until}\n" for number, until in enumerate(times)))
        return maroonctl.output("import", "shop.Order", path, "--gateway", shop.address, status=status)
    refusal = load(FUTURE, "", PAST, status=1)
    assert "line 4: the row has expired" in refusal and "nothing was imported" in refusal, refusal
    assert "2 inserted" in load(FUTURE, "", status=0)
    for number in range(2):
        shop.call("shop.v1.Shop", "Remove", {"id": 10 ** 6 + number}).expect(200)


def kills(shop):
    """Keys are reused, rows are backdated, and some rows are larger than a block or a transaction of the archive."""
    sink = shop.follow()
    for round_ in range(12):
        for _ in range(5):
            shop.add(40, first=0, note="é" * round_ * 20)
        shop.add(1, note="n" * 300_000 * (round_ % 4))
        if round_ % 2:
            wait_until(lambda: shop.serials()[-1] >= shop.serial - 100, 300, "the sink commits")
        sink.kill()
        if round_ == 4:
            shop.restart()
        if round_ == 8:
            shop.postgres.crash()
        sink.start()
    shop.check()
    assert shop.postgres.run("select max(length(note)) from shop_order_expired") == "900000"
    assert sink.stop() == 0


def gap(shop):
    """A row that a method deletes is not kept, and a sink without the table in --keep-expired confirms nothing."""
    shop.add(2, first=10 ** 9, until=FUTURE)
    shop.once(*KEEP)
    shop.erase_reader()
    shop.call("shop.v1.Shop", "Remove", {"id": 10 ** 9}).expect(200)
    for _ in range(30):
        shop.add(100, first=0)
    shop.add(0)
    shop.reader.start()
    waiting_bytes = wait_until(shop.waiting_bytes, 300, "entries wait")  # more rows may still expire
    shop.once("--schema", "other")
    assert "has skipped" in shop.once("--schema", "other", *KEEP, status=3) and shop.waiting_bytes() >= waiting_bytes

    shop.change(ARCHIVES, field="int32 extra = 5;")
    shop.change(ARCHIVES)
    for command in ("prune", "remove"):
        assert "wait for maroon-sink" in shop.ctl("app", command, "shop", "--yes", check=False).stderr
    assert "--resync" in shop.once(*KEEP, status=3)
    shop.once(*KEEP, "--resync")
    shop.check()
    assert shop.postgres.run("select id from shop_order") == str(10 ** 9 + 1)
    shop.ctl("app", "prune", "shop", "--yes")


def other_destinations(shop):
    """Neither a trial nor a copy of the database frees rows, until it takes over."""
    def run(*flags, database="analytics"):
        shop.reader.wait_current()
        target = shop.postgres.target.replace("dbname=analytics", f"dbname={database}")
        return shop.postgres.once([shop.reader.address], *shop.flags, *KEEP, "--to", target, *flags)

    shop.postgres.run("create database copy template analytics owner sink", "postgres")
    shop.add(3)
    shop.add(0)
    waiting_bytes = wait_until(shop.waiting_bytes, 300, "entries wait")
    assert "--take-over" in run("--schema", "trial") and "--take-over" in run(database="copy")
    cursor, table = shop.postgres.run("select cursor, catalog->'tables'->0->>'id' from trial.maroon_sink").split("|")
    assert shop.reader.request(f"/v1/changes/confirm?cursor={cursor}&id={table}", "POST").status == 409
    assert shop.waiting_bytes() >= waiting_bytes

    shop.erase_reader()
    shop.reader.start()
    assert "confirm_failed" not in run("--resync", "--take-over", database="copy")
    wait_until(lambda: shop.waiting_bytes() == 0, 300, "the new owner has freed the entries")
    assert shop.postgres.run("select count(*) from shop_order_expired", "copy") == str(len(shop.expired))
    shop.postgres.run("drop database analytics; alter database copy rename to analytics", "postgres")
    assert "confirm_failed" not in run()
    shop.check()


def restore(shop):
    """The dump has entries, and rows that expire in both histories. The sink returns only after they have expired again."""
    shop.add(5)
    shop.add(0)
    shop.ctl("task", "pause", "--all", "--yes")
    shop.add(5)
    shop.ctl("dump", "now")
    kept = list(shop.expired)
    shop.ctl("task", "resume", "--all", "--yes")
    shop.add(5)
    shop.add(0)
    shop.once(*KEEP)
    shop.check()
    lost, shop.expired, cursor = shop.expired[len(kept):], kept, shop.postgres.run("select cursor from maroon_sink")

    shop.erase_reader()
    shop.node.kill()
    shutil.rmtree(shop.workdir / "data")
    shop.ctl("restore", "--applications", "echo", "--store-url", f"dir:{shop.store}", shop.workdir / "data")
    shop.restart()
    shop.gateway.kill()
    shop.gateway.start()
    shop.wait_ready()
    shop.ctl("task", "resume", "--all", "--yes")
    shop.add(5)
    shop.add(0)
    shop.reader.start()
    assert shop.reader.request(f"/v1/changes/confirm?cursor={cursor}&id=145", "POST").status == 410
    assert http.request(shop.admin, "/v1/expired/confirm?cluster=1&id=1&epoch=1", "POST").status == 410
    assert "rows_undone" in shop.once(*KEEP, "--resync")
    shop.check()
    (undone,) = [name for name in shop.postgres.tables() if "_undone_" in name]
    assert shop.serials(undone) == lost


def full_state(shop):
    """An operator adds expiry to a full state. Without a sink it fills again, warns, and loses nothing."""
    shop.once(*KEEP)
    assert "--allow stored-values" in shop.change("", check=False).stderr
    shop.change("", "--allow", "stored-values")
    shop.ctl("app", "prune", "shop", "--yes")
    while shop.add(200, note="n" * 500):
        pass
    shop.change(ARCHIVES, "--allow", "stored-values")
    wait_until(shop.waiting_bytes, 300, "rows expire")
    while shop.add(200, note="n" * 500):
        pass

    wall_clock.set_clocks(shop.cluster, 60)
    wait_until(shop.is_late, 300, "an alarm is raised")
    metrics = http.metrics(shop.admin)
    assert metrics['maroon_state_used_bytes{kind="archives"}'] > 100 * metrics['maroon_state_used_bytes{kind="calls"}'], metrics
    sink = shop.follow()
    shop.check()
    assert shop.add(200, note="n" * 500)
    shop.check()
    assert sink.stop() == 0
    wait_until(lambda: not shop.is_late(), 300, "the alarm clears")


def discard(shop):
    shop.add(100)
    wait_until(shop.waiting_bytes, 300, "entries wait")
    assert not shop.is_late()
    wall_clock.set_clocks(shop.cluster, 3800)
    wait_until(shop.is_late, 300, "a small archive raises the alarm after an hour")
    shop.change(EXPIRES, "--allow", "stored-values")
    wait_until(lambda: shop.waiting_bytes() == 0, 300, "the entries are discarded")
    shop.ctl("app", "remove", "shop", "--yes")
    shop.restart()
    assert "needs `expires`" in shop.change("archive: true", check=False).stderr


def archive(cluster):
    shop = Shop(cluster, "--state-bytes", "16M")
    wall_clock.shift_clocks(cluster)
    shop.node.environment = cluster._environment("node")
    shop.restart()
    for step in (transition, imports, kills, gap, other_destinations, restore, full_state, discard):
        print(step.__name__, flush=True)
        step(shop)


def many(cluster):
    shop = Shop(cluster)
    shop.change(ARCHIVES)
    while shop.serial < int(sys.argv[1]):
        assert shop.add(1000, note="an order of ordinary size")
    shop.add(0)
    print(f"{shop.waiting_bytes() / shop.serial:.0f} bytes for each waiting row")
    shop.reader, began_s = Reader(cluster, shop), time.monotonic()
    shop.once(*KEEP, "--resync")
    print(f"{shop.serial} rows were archived in {time.monotonic() - began_s:.0f} s")
    shop.check()


if __name__ == "__main__":
    scenario.main(many if sys.argv[1:] else archive, programs=(c.NODE, c.GATEWAY, c.CTL, READER), root=False)
