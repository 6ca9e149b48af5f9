"""The strict checks in Rust, with a real node that restarts while the calls wait."""
import json
import re
import time

import live  # noqa: F401 (it makes `lib` importable)

from lib import cluster as c
from lib import rust, scenario
from lib.local import free_port
from lib.process import wait_until
from lib.solo import Solo

PROTO = """message Row { option (maroon.table) = {key: "id"}; uint32 id = 1; uint32 cents = 2; }
service Holds {
  rpc Close(Row) returns (Row) { option (maroon.durable) = true; }
  rpc Relay(Row) returns (Row) { option (maroon.durable) = true; }
  rpc Purge(Row) returns (Row) { option (maroon.durable) = true; }
  rpc Follow(Row) returns (Row) { option (maroon.durable) = true; }
  rpc Post(Row) returns (Row) { option (maroon.durable) = true; option (maroon.queue) = {key: "id" concurrency: 1}; }
  rpc Add(Row) returns (Row);
  rpc Remove(Row) returns (Row);
}
"""
GATE, READ, CREATED, GONE, UNTOUCHED, FOLLOWED, QUEUED, RELAYED, PURGED = range(9)
SOURCE = """mod generated;
use generated::maroon::{App, Result, Task, FOREVER};
use generated::*;

impl Holds for App {
    fn close(task: &mut Task, request: Row) -> Result<Row> {
        let row = Row::get(request.id).unwrap_or_else(|| request.insert());
        let _ = Row::get_or_default(0).changed(task, FOREVER);
        Row::delete(row.id);
        Ok(row)
    }
    fn relay(task: &mut Task, request: Row) -> Result<Row> {
        // At both limits: the oldest of 1,000 rows before a checkpoint, in the eighth ancestor of `remove`.
        if request.cents == 0 && Row::get(request.id).is_some() {
            assert!((101..1100).all(|id| Row::get(id).is_none()));
            return holds::relay::continue_with(task, &Row { cents: 1, ..request });
        }
        if request.cents < 8 {
            return holds::relay(task, &Row { cents: request.cents + 1, ..request });
        }
        let mut gate = Row::get_or_default(0);
        if gate.cents == 0 {
            let _ = gate.changed(task, FOREVER);
        }
        holds::remove(task, &request)
    }
    fn purge(task: &mut Task, request: Row) -> Result<Row> {
        for _ in 0..20 {
            holds::add(task, &request)?;
            holds::remove(task, &request)?;
        }
        Ok(request)
    }
    fn follow(task: &mut Task, request: Row) -> Result<Row> {
        let mut row = request.insert();
        let _ = row.changed(task, FOREVER);
        Ok(row)
    }
    fn post(_: &mut Task, request: Row) -> Result<Row> {
        assert!(request.cents > 0);
        Self::add(request)
    }
    fn add(request: Row) -> Result<Row> {
        let mut row = Row::get_or_default(request.id);
        row.cents += request.cents;
        row.save();
        Ok(row)
    }
    fn remove(request: Row) -> Result<Row> {
        Row::delete(request.id);
        Ok(request)
    }
}
"""


def strict(cluster):
    solo = Solo(cluster, free_port())
    solo.ctl("app", "new", "holds", "--lang", "rust")
    schema = solo.workdir / "holds/holds.proto"
    schema.write_text(schema.read_text().partition("message")[0] + PROTO)
    (schema.parent / "src/lib.rs").write_text(SOURCE)
    solo.deploy("holds")

    def call(method, row, cents=0):
        response = solo.call("holds.v1.Holds", method, {"id": row, "cents": cents})
        assert response.status == 200, response.json()
        return response.json().get("cents", 0)

    def begin(method, row, cents=0):
        return solo.call("holds.v1.Holds", method, {"id": row, "cents": cents}, {"Prefer": "respond-async"}).headers["maroon-tx-id"]

    def wait_paused(task):
        wait_until(lambda: json.loads(solo.ctl("task", "show", task, "--json").stdout)["stage"] == "paused", 120, f"{task} pauses")

    call("Add", READ, 1)
    closes = {row: begin("Close", row, 1) for row in (READ, CREATED, GONE, UNTOUCHED)}
    follower, broken, _ = begin("Follow", FOLLOWED), begin("Post", QUEUED), begin("Post", QUEUED, 5)
    assert [call("Add", row, 10) for row in (READ, CREATED)] == [11, 11]
    call("Add", RELAYED, 1)
    begin("Relay", RELAYED)
    call("Add", RELAYED, 10)
    solo.restart()
    call("Remove", GONE)
    call("Remove", FOLLOWED)
    call("Add", GATE, 1)
    for task in closes[READ], closes[CREATED], follower, broken:
        wait_paused(task)
    wait_until(lambda: solo.ctl("task", "list").stdout.count("Close") == 2, 120, "the other two cleanups end")
    wait_until(lambda: re.search("Remove.*paused|paused.*Remove", solo.ctl("task", "list").stdout), 120, "the child's delete pauses")
    assert [call("Add", row) for row in (READ, CREATED, UNTOUCHED, QUEUED, RELAYED)] == [11, 11, 0, 0, 11]
    solo.ctl("task", "cancel", broken)
    wait_until(lambda: call("Add", QUEUED) == 5, 120, "the next job runs")

    start_s = time.monotonic()
    call("Purge", PURGED, 1)
    warning_count = solo.ctl("app", "logs", "holds").stdout.count("has not read")
    assert 1 <= warning_count <= 1 + (time.monotonic() - start_s) // 60, f"{warning_count} warnings: expected one a minute"


if __name__ == "__main__":
    rust.need_toolchain()
    scenario.main(strict, programs=(c.NODE, c.GATEWAY, c.CTL), root=False)
