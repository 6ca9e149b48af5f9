"""Snapshot plus feed equals the tables at every epoch: with failing steps, blobs, expiry, a deployment, a rollback, a prune, writes by an
older version, an import, a removal, and kills of the leader and of a reader. Two readers send the same bytes.

The expected tables come from a model of the application in this file, and from a counter whose rows must never skip a value.

    feed.py disk|memory"""
import copy
import json
import sys

from lib import cluster as c
from lib import feed, http, scenario
from lib.process import wait_until
from lib.reader import READER, Reader

ID, TEXT, STATE, TAGS, RATINGS, UNTIL, REPLIES, DATA, LEGACY, SIZE, PINNED = range(1, 12)
NUMBERS = {"id": ID, "bodyText": TEXT, "state": STATE, "tags": TAGS, "ratings": RATINGS, "until": UNTIL, "replies": REPLIES, "data": DATA,
           "legacy": LEGACY, "size": SIZE, "pinned": PINNED}
RICH = {"bodyText": "tea \"\\\n\0\u202e é🍵" + "x" * 200000, "state": "FINAL", "tags": {"": "0", "a": "-9223372036854775808", "b": "7"},
        "ratings": [0.1, -0.0, "NaN", "-Infinity", 1e300], "until": "9999-01-01T00:00:00.250Z", "data": "", "legacy": "FINAL",
        "replies": [{"score": -3, "author": "18446744073709551615", "replies": [{"score": 0, "author": "0", "replies": []}]}]}


class Model:
    """The states that notes.Note and notes.Draft go through, in order, with their epochs where a response tells them."""

    def __init__(self, cluster):
        self.cluster, self.calls = cluster, 0
        self.notes, self.drafts, self.states = {}, {}, []
        self.defaults = {TEXT: "", STATE: "DRAFT", TAGS: {}, RATINGS: [], REPLIES: [], LEGACY: "DRAFT", SIZE: 0}
        self.record()

    def record(self, answer=None):
        epoch = int(answer.headers["maroon-epoch"]) if answer else None
        self.states.append((epoch, copy.deepcopy((self.notes, self.drafts))))

    def call(self, method, message, status=200, key=None, **headers):
        self.calls += 1
        headers["idempotency-key"] = key or f"call-{self.calls}"

        def final():
            answer = http.call(self.cluster.gateway_addresses[0], feed.NOTES, method, message, 120, headers)
            return answer if answer.status not in (400, 404, 501, 503, 504) else None
        answer = wait_until(final, 120, f"{method} ends")
        assert answer.status == status, (method, answer)
        return answer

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


def first_version(model):
    model.put(1, **RICH)
    model.put(2, bodyText="y" * 5000, size=4000000000)
    model.call("Fail", {"id": 3, "bodyText": "z" * 9000}, 409)
    model.saga(10)
    model.put(2, bodyText="short")
    model.drop(2)


def expire(model, watcher):
    model.put(20, until="2000-01-01T00:00:00Z", bodyText="e" * 4000)
    del model.notes[20]
    model.record()

    def expiry():
        return [record for record in watcher.records if record["op"] == "delete" and "tx" not in record]
    watcher.follower.wait_for(lambda _: expiry(), "the row expires")
    assert [record["key"] for record in expiry()] == [{"id": "20"}]


def second_version(cluster, model, folder):
    """A call of version 1 then writes a hidden field and a hidden table."""
    model.call("Late", {"id": 30}, 202, "late", prefer="respond-async")
    cluster.ctl("app", "deploy", folder, "--yes", "--allow", "stored-values,waiting-calls")
    model.alter(lambda row: row.update({SIZE: str(row[SIZE]), PINNED: False}))
    model.put(1, [LEGACY], size=str(1 << 40), pinned=True)
    model.put(30, exact=False, bodyText="d" * 4000)
    model.call("Late", {"id": 30}, key="late")
    model.notes[30][LEGACY], model.drafts[30] = "FINAL", {1: "30", 2: "d" * 4000}
    model.record()
    model.put(1, [LEGACY], size="5", pinned=True)


def hidden(reader):
    schema = json.loads(feed.fetch(reader, "after=now")[0])
    return {table["name"]: [field["jsonName"] for field in table["fields"] if field["hidden"]] + ["table"] * table["hidden"]
            for table in schema["tables"]}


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


def changes(cluster):
    cluster.compilers = dict.fromkeys(range(3), "tcc")  # five processes compile each version
    cluster.start(etcd=1, node_keys={"durability": sys.argv[1], **c.CALM}, gateway_keys={"http-import": "on"})
    first, second = feed.notes_version(cluster, 1), feed.notes_version(cluster, 2)
    cluster.ctl("app", "deploy", first, "--yes")
    readers = [Reader(cluster, name=name, environment={"MAROON_COMPILERS": "tcc"}) for name in ("first", "second")]
    start = f"{readers[0].status()['clusterId']:016x}-{max(reader.wait_current() for reader in readers)}"
    model = Model(cluster)
    watchers = [Watcher(readers)]
    ticks = model.call("Ticks", {"id": 100000}, 202, prefer="respond-async").json()["id"]
    first_version(model)
    watchers.append(Watcher(readers[::-1]))  # its snapshot has blobs
    assert readers[0].process.stop() == 0  # writes the checkpoint from which it repeats the deployment after its crash
    readers[0].start()
    expire(model, watchers[0])

    leader = cluster.leader()
    cluster.nodes[leader].kill()
    model.saga(40)
    cluster.nodes[leader].start()
    cluster.wait_node_ready(leader, 120)
    second_version(cluster, model, second)
    readers[1].wait_current()
    assert hidden(readers[1]) == {"notes.Note": ["legacy#9"], "notes.Draft": ["id#1", "text#2", "table"], "notes.Tick": []}
    watchers.append(Watcher(readers[::-1]))  # its snapshot has hidden data

    readers[0].process.kill()
    with max((readers[0].data_dir / "changes").glob("*.log")).open("ab") as torn:
        torn.write(b"\x20\0\0\0torn")
    model.saga(50)
    readers[0].start()
    assert readers[0].metric("maroon_reader_snapshots_total") == 0

    cluster.ctl("app", "deploy", first, "--yes", "--allow", "stored-values,waiting-calls")  # a rollback
    model.put(1, [PINNED], legacy="FINAL", size=6)
    readers[0].wait_current()
    assert hidden(readers[0]) == {"notes.Note": ["pinned#11"], "notes.Draft": [], "notes.Tick": []}
    cluster.ctl("task", "cancel", ticks, "--yes")
    cluster.ctl("app", "deploy", second, "--yes", "--allow", "stored-values,waiting-calls")
    cluster.ctl("app", "prune", "notes", "--yes")
    model.drafts.clear()
    model.alter(lambda row: row.pop(LEGACY))
    (cluster.workdir / "notes.csv").write_text("id,body_text\n60,imported\n")
    cluster.ctl("import", "notes.Note", cluster.workdir / "notes.csv", "--gateway", cluster.gateway_addresses[0])
    model.write(60, bodyText="imported")
    model.record()
    model.put(61)
    check_same_bytes(readers, start)
    fresh = feed.Replica()
    for line in feed.fetch(readers[0], "after=snapshot"):
        fresh.take(line)
    assert fresh.table("notes.Note") == model.notes and fresh.table("notes.Draft") is None

    cluster.ctl("app", "remove", "notes", "--yes")
    model.notes.clear()
    model.record()
    for watcher in watchers:
        watcher.follower.wait_for(lambda replica: replica.cursor and not replica.schema, "the removal arrives")
        watcher.follower.stop()
        watcher.check(model)
    assert watchers[0].follower.streams > 1 and watchers[0].tick > 7


if __name__ == "__main__":
    scenario.main(changes, programs=(c.NODE, c.GATEWAY, c.CTL, READER))
