"""A client of the change feed that keeps a copy of the tables, and the application tests/cluster/apps/notes."""
import json
import threading
from http.client import HTTPException

from . import apps
from . import cluster as c
from .process import wait_until

NOTES = "notes.v1.Notes"


def notes_version(cluster, version):
    """Writes version 1 or 2 of the application, and returns its folder."""
    folder = cluster.workdir / f"v{version}/notes"
    folder.mkdir(parents=True)
    (folder / "Makefile").write_text(apps.makefile("notes"))
    for name in ("notes.proto", "notes.c"):
        lines = (c.ROOT / "tests/cluster/apps/notes" / name).read_text().splitlines(keepends=True)
        (folder / name).write_text("".join(line for line in lines if not line.endswith(f"// v{3 - version}\n")))
    return folder


def fetch(reader, query):
    """The lines of a stream that ends, without heartbeats."""
    deadlocked = reader.deadlocked_snapshots
    answer = reader.request(f"/v1/changes?follow=0&{query}")
    assert answer.status == 200, answer
    if reader.deadlocked_snapshots > deadlocked and answer.body.endswith(b'Killed"}\n'):
        return fetch(reader, query)  # its process inherited a lock of ASan (asan.py)
    return [line for line in answer.body.splitlines() if b'"heartbeat":true' not in line]


def by_number(table, row):
    return {field["number"]: row[field["jsonName"]] for field in table["fields"] if field["jsonName"] in row}


def key_of(table, row):
    """A number if the key is one integer field, and otherwise a tuple."""
    values = tuple(row[number] for number in table["key"])
    integer = any([field["number"]] == table["key"] and "int" in field["type"] for field in table["fields"])
    return int(values[0]) if integer else values


class Replica:
    """Applies records as docs/reference/change-feed.md says. Rows are dictionaries by field number."""

    def __init__(self):
        self.schema, self.rows = {}, {}  # by lasting id
        self.cursor, self.epoch, self.pending = None, 0, []

    def table(self, name):
        return next((self.rows[number] for number, table in self.schema.items() if table["name"] == name), None)

    def apply_schema(self, tables):
        before, self.schema = self.schema, {table["id"]: table for table in tables}
        self.rows = {number: self.rows.get(number, {}) for number in self.schema}
        for number in before.keys() & self.schema.keys():
            old = {field["number"]: field for field in before[number]["fields"]}

            def convert(row, field):
                if field["number"] not in old:
                    return field["default"]
                value = row.get(field["number"])
                return str(value) if field["type"].endswith("64") and isinstance(value, int) else value
            self.rows[number] = {key: {field["number"]: value for field in self.schema[number]["fields"]
                                       if (value := convert(row, field)) is not None} for key, row in self.rows[number].items()}

    def apply(self, record):
        if record["op"] == "snapshot":
            self.schema, self.rows = {}, {}
        elif record["op"] == "schema":
            self.apply_schema(record["tables"])
        else:
            table, = (table for table in self.schema.values() if table["name"] == record["table"])
            values = record["row" if record["op"] == "put" else "key"]
            row = by_number(table, values)
            assert len(row) == len(values), record
            key = key_of(table, row)
            if record["op"] == "put":
                self.rows[table["id"]][key] = row
            else:
                assert list(row) == table["key"], record
                self.rows[table["id"]].pop(key, None)

    def take(self, line):
        """Returns the records that this line has committed, or None."""
        record = json.loads(line)
        if record["op"] == "error":
            assert record["status"] == 503, record
        elif record["op"] != "commit":
            self.pending.append(record)
        else:
            records, self.pending = self.pending, []
            assert int(record["epoch"]) >= self.epoch and record["cursor"].endswith(f"-{record['epoch']}"), record
            numbered = [item for item in records if "n" in item]
            assert all(item["epoch"] == record["epoch"] and int(item["epoch"]) > self.epoch for item in numbered), (records, record)
            assert [item["n"] for item in numbered] == list(range(len(numbered))), records
            for item in records:
                self.apply(item)
            self.cursor, self.epoch = record["cursor"], int(record["epoch"])
            return records
        return None


class Follower(threading.Thread):
    """Follows from a snapshot, and moves to the next reader whenever a stream ends. Calls on_commit(replica, records)."""

    def __init__(self, readers, on_commit):
        super().__init__(daemon=True)
        self.readers, self.on_commit, self.replica = readers, on_commit, Replica()
        self.failure, self.stopping, self.streams = None, threading.Event(), 0
        self.start()

    def stream(self, reader):
        self.replica.pending = []
        with reader.open(f"/v1/changes?after={self.replica.cursor or 'snapshot'}") as response:
            assert response.status in (200, 503), response.read()
            self.streams += response.status == 200
            while response.status == 200 and not self.stopping.is_set() and (line := response.readline()).endswith(b"\n"):
                if reader.deadlocked_snapshots and b'"op":"error"' in line and b"Killed" in line:
                    return
                if (records := self.replica.take(line)) is not None:
                    self.on_commit(self.replica, records)

    def run(self):
        turn = 0
        while not self.stopping.wait(0.05 if turn else 0):
            try:
                self.stream(self.readers[turn % len(self.readers)])
            except (OSError, HTTPException):
                pass
            except Exception as error:  # reported by the main thread
                self.failure = error
                return
            turn += 1

    def wait_for(self, condition, what):
        wait_until(lambda: self.failure or condition(self.replica), 120, what)
        if self.failure:
            raise self.failure

    def stop(self):
        self.stopping.set()
        self.join()
        if self.failure:
            raise self.failure
