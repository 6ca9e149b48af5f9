"""maroon-sink between real readers and a real PostgreSQL. Balances always sum to the total while sinks, readers, the leader and PostgreSQL
are killed; deployments leave the tables as a fresh snapshot would; expired rows are kept; a lost cursor needs --resync.
sink.py [--nodes 3] [--rounds N] [--upgrade]; three nodes need root.
--upgrade instead continues from what the node, readers and sink of ec82abc2 stored."""
import argparse
import itertools
import shutil
import threading

from lib import cluster as c
from lib import apps, http, local, samples, scenario
from lib.postgres import PASSWORD, Postgres
from lib.process import wait_until
from lib.reader import READER, Reader, free_address
from lib.solo import Solo

SERVICE = "till.v1.Till"
TOTAL = 1000000
PROTO = """syntax = "proto3";
package till.v1;
import "maroon/options.proto";
import "google/protobuf/timestamp.proto";
message Account { option (maroon.table) = {key: "id"}; uint64 id = 1; uint64 balance = 2; }
message Event { option (maroon.table) = {key: "id" expires: "until"}; uint64 id = 1; google.protobuf.Timestamp until = 2; }
message Nothing {}
service Till { rpc Move(Event) returns (Nothing); rpc Save(%s) returns (Nothing); }
"""
# Each move also stores an event, which expires at once. Accounts come and go.
SOURCE = """#include "till.h"
enum mrn_code till_move(const struct till_event *request, struct till_nothing *response) {
    (void)response;
    struct till_account from, to;
    if (request->id == 0)
        till_account_save(&(struct till_account){.balance = 1000000});
    for (uint64_t i = 0; i < 20; i++) {
        if (!till_account_get(i, &from))
            continue;
        uint64_t amount = (request->id + i) %% 3 == 0 ? from.balance : from.balance / 2;
        from.balance -= amount;
        if (from.balance == 0)
            till_account_delete(i);
        else
            till_account_save(&from);
        till_account_get((request->id * 7 + i * i) %% 20, &to);
        to.balance += amount;
        till_account_save(&to);
    }
    till_event_save(request);
    return MRN_CODE_OK;
}
enum mrn_code till_save(const struct till_%s *request, struct till_nothing *response) {
    (void)response;
    till_%s_save(request);
    return MRN_CODE_OK;
}
"""
VERSIONS = [("Item", """enum Color { RED = 0; GREEN = 1; } message Part { optional int32 size = 1; Color color = 2; }
message Item { option (maroon.table) = {key: "id"}; int32 id = 1; string text = 2; Color color = 3; repeated Part parts = 4;
  int32 gone = 5; double ratio = 6; int32 maybe = 7; optional int32 always = 8; }
message Old { option (maroon.table) = {key: "id"}; int32 id = 1; }"""),
            ("Thing", """enum Color { RED = 0; LIME = 1; BLUE = 2; } message Part { int64 width = 1; Color color = 2; bool spare = 3; }
message Thing { option (maroon.table) = {key: "id" was: "Item"}; int64 id = 1; string order = 2; Color color = 3; repeated Part parts = 4;
  double ratio = 6; optional int32 maybe = 7; int32 always = 8; uint64 big = 9; }""")]
TEXT = "'); drop table till_item; --\t\\N\n\\.\n\"é😀\0"


class Test:
    def __init__(self, cluster, nodes, sample=None):
        self.cluster, self.postgres = cluster, Postgres(cluster)
        (cluster.workdir / "token").write_text("the-token-of-this-test-cluster\n")
        self.token = () if sample else ("--admin-token-file", cluster.workdir / "token")
        if nodes == 1:
            self.solo = Solo(cluster, local.free_port(), *self.token, sample=sample)
            self.gateway = self.solo.address
        else:
            cluster.start(nodes, etcd=1, node_keys={**c.CALM, "durability": "disk", "admin-token-file": cluster.workdir / "token"})
            self.solo, self.gateway = None, cluster.gateway_addresses[0]
        self.flags = ("--identity-file", cluster.identities.issue("sink", "data")) if cluster.secure else self.token
        self.moves, self.checks = 0, itertools.count()
        if not sample:
            self.deploy(0)
        self.readers = [Reader(cluster, self.solo, f"reader{index}") for index in range(2)]
        self.addresses = [reader.address for reader in self.readers]
        self.metrics = [free_address(), free_address()]
        self.sinks = [self.postgres.sink(f"sink{index}", self.addresses[::step], *self.flags, "--keep-expired", "till.Event", "--metrics",
                                         self.metrics[index], "--buffer-bytes", size)
                      for index, (step, size) in enumerate(((1, 4096), (-1, 1 << 20)))]

    def ctl(self, *words):
        return (self.solo or self.cluster).ctl(*self.token, *words)

    def deploy(self, version):
        name, messages = VERSIONS[version]
        folder = self.cluster.workdir / f"v{version}" / "till"
        if not folder.exists():
            folder.mkdir(parents=True)
            (folder / "Makefile").write_text(apps.makefile("till"))
            (folder / "till.proto").write_text(PROTO % name + messages)
            (folder / "till.c").write_text(SOURCE % (name.lower(), name.lower()))
        self.ctl("app", "deploy", folder, "--yes", "--allow", "stored-values")

    def call(self, method, message, key):
        http.call_until(lambda answer: answer.status == 200, self.gateway, SERVICE, method, message, {"idempotency-key": key})

    def move(self):
        self.call("Move", {"id": str(self.moves), "until": "2020-01-01T00:00:00Z"}, f"move-{self.moves}")
        self.moves += 1

    def catch_up(self):
        epoch = max(reader.wait_current() for reader in self.readers)
        wait_until(lambda: self.postgres.epoch() >= epoch, 300, "the sink has caught up", 0.2)

    def compare_with_snapshot(self):
        """A new sink loads the same tables, columns and values into another schema."""
        self.catch_up()
        schema = f"fresh{next(self.checks)}"
        self.postgres.once(self.addresses, *self.flags, "--schema", schema)
        for table in self.postgres.tables(schema) - {"maroon_sink", "till_event"}:
            columns = ", ".join(f'"{name}"' for name in self.postgres.columns(f"{schema}.{table}"))
            fresh, followed = (self.postgres.rows(f"select {columns} from {at}.{table} order by id") for at in (schema, "public"))
            assert fresh == followed, (table, fresh, followed)

    def kill_leader(self):
        if self.solo:
            return self.solo.restart()
        index = self.cluster.leader()
        self.cluster.nodes[index].kill()
        self.cluster.nodes[index].start()
        return self.cluster.wait_node_ready(index, 300)


def faults(test, rounds):
    postgres, stop = test.postgres, threading.Event()
    test.sinks[0].start()
    test.catch_up()  # before the first event expires
    test.move()
    test.catch_up()
    # PostgreSQL checks the total at the end of every transaction of a sink, and keeps what it saw.
    postgres.run("""create table seen (total numeric); grant insert on seen to sink;
        create function see() returns trigger language plpgsql as $$
        begin insert into public.seen select sum(balance) from public.till_account; return null; end $$;
        create constraint trigger see after update on maroon_sink deferrable initially deferred for each row execute function see()""")

    def load():
        while not stop.wait(0.02):
            test.move()

    def progresses(what):
        target = test.moves + 3
        wait_until(lambda: postgres.run(f"select 1 from till_event_expired where id >= {target} limit 1"), 300, what, 0.2)

    def restart(process):
        process.kill()
        process.start()
    thread = threading.Thread(target=load, daemon=True)
    thread.start()
    for _ in range(rounds):
        restart(test.sinks[0])
        progresses("the sink resumes")
        for reader in test.readers:
            reader.process.kill()
            progresses("the sink fails over")
            reader.start()
        test.sinks[1].start()
        wait_until(lambda: sum(http.metrics(at)["maroon_sink_conflicts_total"] for at in test.metrics), 300, "the sinks compete", 0.2)
        test.kill_leader()
        progresses("the cluster has a leader again")
        postgres.server.kill()
        wait_until(lambda: http.metrics(test.metrics[0])["maroon_sink_lag_seconds"] > 1, 300, "the lag grows", 0.2)
        postgres.start()
        progresses("the sinks reconnect")
        test.sinks[1].kill()
    stop.set()
    thread.join()
    wait_until(lambda: postgres.run(f"select 1 from till_event_expired where id = {test.moves - 1}"), 300, "all events have expired", 0.2)
    test.compare_with_snapshot()
    assert postgres.run("drop trigger see on maroon_sink; select distinct total from seen") == str(TOTAL)
    # This table has no key, so it would show a change that was applied twice.
    expired = [row["id"] for row in postgres.rows("select id from till_event_expired order by id")]
    assert expired == list(range(test.moves)), (expired, postgres.rows("select id from till_event"))
    wait_until(lambda: http.metrics(test.metrics[0])["maroon_sink_lag_seconds"] < 1, 300, "the lag is gone", 0.2)
    print(f"{test.moves} moves, {postgres.run('select count(*) / 2 from seen')} transactions")


def deployments(test):
    postgres = test.postgres
    test.call("Save", {"id": 1, "text": TEXT, "color": "GREEN", "parts": [{"size": 3, "color": "GREEN"}], "gone": 5, "ratio": "NaN"}, "a")
    test.call("Save", {"id": 2, "color": 2, "maybe": 7, "always": 0}, "b")
    test.call("Save", {"id": 4, "parts": [{"size": 0}, {}]}, "zero and unset")
    test.compare_with_snapshot()
    test.deploy(1)
    test.call("Save", {"id": "3", "big": str(2**64 - 1), "maybe": 0}, "c")
    test.compare_with_snapshot()
    first, second, third, fourth = postgres.rows("select * from till_thing order by id")
    assert first["order"] == TEXT.replace("\0", "\ufffd") and (first["color"], first["gone"], first["ratio"]) == ("LIME", 5, "NaN"), first
    assert first["parts"] == [{"width": "3", "color": "LIME", "spare": False}] and (second["color"], third["big"]) == ("BLUE", 2**64 - 1)
    assert postgres.columns("till_thing")["id"] == "bigint"
    assert (first["always"], second["always"], third["always"], fourth["parts"][1]["width"]) == (0, 0, 0, "0")
    test.deploy(0)
    test.compare_with_snapshot()
    assert postgres.run("select always, maybe from till_item order by id") == "|0\n0|7\n|0\n|0"
    test.deploy(1)
    test.ctl("app", "prune", "till", "--yes")
    test.compare_with_snapshot()
    (gone,) = [name for name in postgres.columns("till_thing") if name.startswith("gone_pruned_")]
    assert postgres.run(f"select {gone} from till_thing where id = 1") == "5"
    assert [name for name in postgres.tables() if name.startswith("till_old_pruned_")] and "till_old" not in postgres.tables()
    test.ctl("app", "remove", "till", "--yes")
    test.deploy(0)
    test.call("Save", {"id": 9}, "d")
    test.compare_with_snapshot()
    (thing,) = [name for name in postgres.tables() if name.startswith("till_thing_pruned_")]
    assert postgres.run(f"select count(*) from {thing} union all select id from till_item") == "4\n9"


def resync(test):
    postgres, reader = test.postgres, test.readers[0]
    assert test.sinks[0].stop() == 0
    test.call("Save", {"id": 10}, "e")
    reader.process.kill()
    shutil.rmtree(reader.data_dir)
    reader.start()
    assert "--resync" in postgres.once([reader.address], *test.flags, status=3)
    postgres.run("insert into till_item (id) values (11)")
    postgres.once([reader.address], *test.flags, "--resync")
    assert postgres.run("select id from till_item order by id") == "9\n10"
    postgres.once([reader.address], *test.flags, "--schema", "some", "--tables", "till.Item")
    assert postgres.tables("some") == {"maroon_sink", "till_item"}
    assert "--identity-file" in postgres.once([reader.address], status=1)
    assert not any(PASSWORD in line for sink in test.sinks for line in sink.tail(10000).splitlines() if not line.startswith("---"))


def wrong_names(test):
    postgres, readers = test.postgres, [test.readers[0].address]
    for flags, wanted in ((["--keep-expired", "till_event"], "write till.Event"), (["--keep-expired", "till.Events"], "name=till.Events"),
                          (["--keep-expired", "till.Item"], "option expires"), (["--tables", "till.Item,till_event"], "name=till_event"),
                          (["--tables", "till.Item", "--keep-expired", "till.Event"], "in --tables"),
                          (["--tables", "till."], "must be a list")):
        assert wanted in postgres.once(readers, *test.flags, "--schema", "typo", *flags, status=2), flags
    assert postgres.tables("typo") <= {"maroon_sink"}
    # Without --once, the table may be deployed later.
    sink = postgres.sink("sink2", readers, *test.flags, "--schema", "typo", "--keep-expired", "till,later.Order").start()
    wait_until(lambda: "snapshot_loaded" in sink.tail(100), 300, "the sink has loaded the rows", 0.2)
    assert sink.tail(100).count("name_unmatched") == 1 and sink.stop() == 0
    assert "name=later.Order" in postgres.once(readers, *test.flags, "--schema", "typo", "--keep-expired", "later.Order", status=2)


def upgrade(cluster):
    """The new programs take over the old ones' files and tables, and repair the zeros without --resync."""
    test = Test(cluster, 1, samples.SAMPLES / "ec82abc2/sink.tar.xz")
    postgres = test.postgres
    postgres.run((cluster.workdir / "analytics.sql").read_text())
    assert postgres.rows("select id, always from till_thing") == [{"id": 1, "always": None}]  # only the readers have row 2
    test.sinks[0].start()
    test.moves = 2
    test.move()
    test.call("Save", {"id": "3"}, "c")
    test.compare_with_snapshot()
    assert postgres.rows("select always from till_thing") == [{"always": 0}] * 3
    wait_until(lambda: postgres.run("select 1 from till_event_expired where id = 2"), 300, "the new event has expired", 0.2)
    assert postgres.run("select id from till_event_expired order by id; select sum(balance) from till_account") == f"0\n1\n2\n{TOTAL}"
    assert not any(reader.metric("maroon_reader_snapshots_total") for reader in test.readers)
    postgres.run("delete from till_event_expired")  # the sample publishes all tables, so this needs a replica identity


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--nodes", type=int, default=1)
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--upgrade", action="store_true")
    arguments = parser.parse_args()

    def run(cluster):
        test = Test(cluster, arguments.nodes)
        faults(test, arguments.rounds)
        deployments(test)
        resync(test)
        wrong_names(test)
    scenario.main(upgrade if arguments.upgrade else run, programs=(c.NODE, c.GATEWAY, c.CTL, READER), root=arguments.nodes > 1)


if __name__ == "__main__":
    main()
