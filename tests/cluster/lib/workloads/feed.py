"""Snapshot plus feed equals the tables at every epoch: with failing steps, blobs, expiry, a deployment, a rollback, a prune, writes by an
older version, an import and a removal. Two readers send the same bytes.

The expected tables come from a model of the application in this file, and from a counter whose rows must never skip a value."""
import copy
import json

from .. import apps, feed
from ..process import wait_passes
from . import PATIENCE_S, Workload

ID, TEXT, STATE, TAGS, RATINGS, UNTIL, REPLIES, DATA, LEGACY, SIZE, PINNED = range(1, 12)
NUMBERS = {"id": ID, "bodyText": TEXT, "state": STATE, "tags": TAGS, "ratings": RATINGS, "until": UNTIL, "replies": REPLIES, "data": DATA,
           "legacy": LEGACY, "size": SIZE, "pinned": PINNED}
RICH = {"bodyText": "tea \"\\\n\0\u202e é🍵" + "x" * 200000, "state": "FINAL", "tags": {"": "0", "a": "-9223372036854775808", "b": "7"},
        "ratings": [0.1, -0.0, "NaN", "-Infinity", 1e300], "until": "9999-01-01T00:00:00.250Z", "data": "", "legacy": "FINAL",
        "replies": [{"score": -3, "author": "18446744073709551615", "replies": [{"score": 0, "author": "0", "replies": []}]}]}


class Model:
    """The states that notes.Note and notes.Draft go through, in order, with their epochs where a response tells them."""

    def __init__(self, site):
        self.site = site
        self.notes, self.drafts, self.states = {}, {}, []
        self.defaults = {TEXT: "", STATE: "DRAFT", TAGS: {}, RATINGS: [], REPLIES: [], LEGACY: "DRAFT", SIZE: 0}
        self.record()

    def record(self, answer=None):
        epoch = int(answer.headers["maroon-epoch"]) if answer and answer.attempts == 1 else None  # a retry has a later epoch
        self.states.append((epoch, copy.deepcopy((self.notes, self.drafts))))

    def call(self, method, message, status=200, key=None, **headers):
        return self.site.call(feed.NOTES, method, message, status, key, **headers)

    def write(self, number, hidden=(), **fields):
        """A version keeps the fields that it does not have."""
        kept = {field: self.notes[number][field] for field in hidden if number in self.notes}
        row = {**self.defaults, **kept, ID: str(number), **{NUMBERS[name]: value for name, value in fields.items()}}
        self.notes[number] = {**row, SIZE: type(self.defaults[SIZE])(row[SIZE])}

    def put(self, number, hidden=(), exact=True, **fields):
        answer = self.call("Put", {"id": number, **fields})
        self.write(number, hidden, **fields)
        self.record(answer if exact else None)

    def drop(self, number):
        answer = self.call("Drop", {"id": number})
        del self.notes[number]
        self.record(answer)

    def saga(self, number):
        self.call("Saga", {"id": number}, 409)
        for offset, size in ((0, 1), (1, 2), (1, 3)):
            self.write(number + offset, size=size)
            self.record()
        del self.notes[number]
        self.record()

    def alter(self, change):
        for row in (self.defaults, *self.notes.values()):
            change(row)
        self.record()


class Watcher:
    """Checks the counter at each commit, and keeps the other tables for a comparison with the model."""

    def __init__(self, readers):
        self.seen, self.tick, self.records = [], None, []
        self.follower = feed.Follower(readers, self.on_commit)

    def on_commit(self, replica, records):
        self.records += records
        for record in records:
            if record.get("table") == "notes.Tick" and "n" in record:
                assert record["row"]["count"] == self.tick + 1, (self.tick, record)
                self.tick += 1
        ticks = replica.table("notes.Tick")
        counts = sorted(row[2] for row in (ticks or {}).values())
        self.tick = max(counts, default=0) if self.tick is None else self.tick
        assert ticks is None or counts == list(range(max(1, self.tick - 6), self.tick + 1)), (self.tick, counts)
        self.seen.append((replica.epoch, (dict(replica.table("notes.Note") or {}), dict(replica.table("notes.Draft") or {}))))

    def check(self, model):
        """Each commit shows the next of the model's states that its epoch allows."""
        at = 0
        for epoch, tables in self.seen:
            at = max([at] + [index for index, (known, _) in enumerate(model.states) if known and known <= epoch])
            while model.states[at][1] != tables:
                at += 1
                assert at < len(model.states) and (model.states[at][0] or 0) <= epoch, (epoch, at, repr(tables).replace("x" * 100, ""))
        assert tables == model.states[-1][1]


def hidden(tables):
    return {table["name"]: [field["jsonName"] for field in table["fields"] if field["hidden"]] + ["table"] * table["hidden"]
            for table in tables if table["application"] == "notes"}


def check_same_bytes(readers, cursor):
    """Also under a filter, which keeps (epoch, n)."""
    epoch = min(reader.wait_current() for reader in readers)

    def lines(reader, query=""):
        return [line for line in feed.fetch(reader, f"after={cursor}{query}") if int(json.loads(line)["epoch"]) <= epoch]
    whole = lines(readers[0])
    assert whole == lines(readers[1]) and len(whole) > 50
    assert readers[0].request("/v1/changes?follow=0").headers["x-accel-buffering"] == "no"
    filtered = lines(readers[1], "&tables=notes.Note,other")
    assert [line for line in filtered if b'"table":' in line] == [line for line in whole if b'"table":"notes.Note"' in line]
    assert [table["name"] for table in json.loads(filtered[0])["tables"]] == ["notes.Note"]


class Feed(Workload):
    """Each fault meets the next stage in the application's life. check() runs the stages that are left."""

    def configure(self):
        self.site.gateway_keys["http-import"] = "on"
        self.site.reader_count = max(self.site.reader_count, 2)

    def setup(self):
        self.versions = {version: apps.build(feed.notes_version(self.cluster, version)) for version in (1, 2)}
        self.deploy(1)
        readers = self.readers = self.site.readers
        self.first_pid = readers[0].process.pid
        self.start = f"{readers[0].status()['clusterId']:016x}-{max(reader.wait_current() for reader in readers)}"
        model = self.model = Model(self.site)
        self.watchers = [Watcher(readers)]
        self.ticks = model.call("Ticks", {"id": 100000}, 202, prefer="respond-async").json()["id"]
        model.call("Late", {"id": 30}, 202, "late", prefer="respond-async")
        model.put(1, **RICH)
        model.put(2, bodyText="y" * 5000, size=4000000000)
        model.call("Fail", {"id": 3, "bodyText": "z" * 9000}, 409)
        model.saga(10)
        model.put(2, bodyText="short")
        model.drop(2)
        self.watchers.append(Watcher(readers[::-1]))  # its snapshot has blobs
        self.stages = [self.expire, self.upgrade, self.roll_back, self.import_row]
        self.fault_number, self.next_id = 0, 100

    def run(self):
        if self.stages and self.fault_number != self.site.fault_number:
            self.fault_number = self.site.fault_number
            self.stages.pop(0)()
        self.model.saga(self.next_id)
        self.model.drop(self.next_id + 1)
        self.next_id += 2
        self.catch_up()

    def catch_up(self):
        epoch = int(self.model.call("Fail", {"id": 3}, 409).headers["maroon-epoch"])
        for watcher in self.watchers:
            watcher.follower.wait_for(lambda replica: replica.epoch >= epoch, f"the feed reaches epoch {epoch}")

    def deploy(self, version):
        self.site.ctl_until_done("app", "deploy", self.versions[version], "--yes", "--allow", "stored-values,waiting-calls")

    def expect_hidden(self, expected):
        """In the streams that are open, and in a new one."""
        self.catch_up()
        self.readers[1].wait_current()
        schema = wait_passes(lambda: json.loads(feed.fetch(self.readers[1], "after=now")[0]), PATIENCE_S, "the reader responds")
        for tables in (schema["tables"], *(watcher.follower.replica.schema.values() for watcher in self.watchers)):
            assert hidden(tables) == expected, hidden(tables)

    def expire(self):
        model, watcher = self.model, self.watchers[0]
        model.put(20, until="2000-01-01T00:00:00Z", bodyText="e" * 4000)
        del model.notes[20]
        model.record()

        def expiry():
            return [record for record in watcher.records if record["op"] == "delete" and "tx" not in record]
        watcher.follower.wait_for(lambda _: expiry(), "the row expires")
        assert [record["key"] for record in expiry()] == [{"id": "20"}]

    def upgrade(self):
        """The waiting call of version 1 then writes a hidden field and a hidden table."""
        model = self.model
        self.deploy(2)
        model.alter(lambda row: row.update({SIZE: str(row[SIZE]), PINNED: False}))
        model.put(1, [LEGACY], size=str(1 << 40), pinned=True)
        model.put(30, exact=False, bodyText="d" * 4000)
        model.call("Late", {"id": 30}, key="late")
        model.notes[30][LEGACY], model.drafts[30] = "FINAL", {1: "30", 2: "d" * 4000}
        model.record()
        model.put(1, [LEGACY], size="5", pinned=True)
        self.expect_hidden({"notes.Note": ["legacy#9"], "notes.Draft": ["id#1", "text#2", "table"], "notes.Tick": []})
        self.watchers.append(Watcher(self.readers[::-1]))  # its snapshot has hidden data

    def roll_back(self):
        self.deploy(1)
        self.model.put(1, [PINNED], legacy="FINAL", size=6)
        self.expect_hidden({"notes.Note": ["pinned#11"], "notes.Draft": [], "notes.Tick": []})

    def import_row(self, number=60):
        rows = self.cluster.workdir / "notes.csv"
        rows.write_text(f"id,body_text\n{number},imported\n")
        self.site.ctl_until_done("import", "notes.Note", rows, "--gateway", self.cluster.gateway_addresses[0])
        self.model.write(number, bodyText="imported")
        self.model.record()

    def prune(self):
        """This comes last, because it needs the counter's call to end."""
        self.site.ctl("task", "cancel", self.ticks, "--yes")
        self.deploy(2)
        self.site.ctl("app", "prune", "notes", "--yes")
        self.model.drafts.clear()
        self.model.alter(lambda row: row.pop(LEGACY))
        self.import_row(61)
        self.model.put(62)

    def check(self):
        model, readers, watchers = self.model, self.readers, self.watchers
        for stage in (*self.stages, self.prune):
            stage()
        check_same_bytes(readers, self.start)
        fresh = feed.Replica()
        for line in feed.fetch(readers[0], "after=snapshot"):
            fresh.take(line)
        assert fresh.table("notes.Note") == model.notes and fresh.table("notes.Draft") is None

        self.site.ctl("app", "remove", "notes", "--yes")
        model.notes.clear()
        model.record()
        for watcher in watchers:
            watcher.follower.wait_for(lambda replica: replica.cursor and not hidden(replica.schema.values()), "the removal arrives")
            watcher.follower.stop()
            watcher.check(model)
        assert watchers[0].tick > 7
        assert watchers[0].follower.streams > 1 or readers[0].process.pid == self.first_pid, "the client resumed from its cursor"
