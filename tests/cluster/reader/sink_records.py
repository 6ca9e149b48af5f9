"""maroon-sink and a real PostgreSQL, with a scripted feed: what a cluster produces rarely or at great cost. sink.py has the real feed."""
import copy
import json
import pathlib
import re
import socket
import subprocess
import threading
import time
import urllib.parse

from lib import http, mock, scenario
from lib.postgres import PASSWORD, SINK, Postgres
from lib.process import wait_until
from lib.reader import free_address

CLUSTER = "00000000000000ab"
DEFAULTS = {"int64": "0", "uint64": "0", "string": "", "bytes": "", "bool": False, "map": {}}


class Feed:
    """Answers each request with `status` and `lines`, and then waits for `done`."""

    def __init__(self):
        self.status, self.lines, self.requests = 200, [], []
        self.done = threading.Event()
        self.done.set()
        self.address = mock.Server(self.respond, keep_alive=False).address

    def respond(self, request):
        self.requests.append(dict(urllib.parse.parse_qsl(request.path.partition("?")[2]), token=request.headers["authorization"]))
        request.send_response(self.status)
        request.end_headers()
        request.wfile.write("".join((line if isinstance(line, str) else json.dumps(line)) + "\n" for line in self.lines).encode())
        self.done.wait()


def field(number, name, kind, **more):
    optional = kind in ("message", "timestamp", "duration") and not more.get("repeated") or more.get("optional", False)
    default = [] if more.get("repeated") else None if optional else more["values"]["0"] if kind == "enum" else DEFAULTS.get(kind, 0)
    return {"number": number, "name": name, "jsonName": f"{name}#{number}" if more.get("hidden") else name, "type": kind,
            "repeated": False, "optional": optional, "hidden": False, "default": default, **more}


def table(number, name, *fields, **more):
    return {"id": number, "name": name, "application": name.split(".")[0], "version": "1", "hidden": False, "was": [], "key": [1],
            "fields": list(fields), **more}


def put(name, /, **row):
    return {"op": "put", "table": name, "tx": "1", "row": row}


def expire(name, **key):
    return {"op": "delete", "table": name, "key": key}


def delete(name, **key):
    return {**expire(name, **key), "tx": "1"}


class Script:
    """One PostgreSQL schema, and the feed that fills it."""

    def __init__(self, postgres, feed, schema, *flags):
        self.postgres, self.feed, self.schema, self.flags = postgres, feed, schema, ("--schema", schema, *flags)
        self.epoch, self.record, self.cluster = 10, None, CLUSTER

    def commit(self):
        self.epoch += 1
        return {"op": "commit", "cursor": f"{self.cluster}-{self.epoch}", "timeUs": str(time.time_ns() // 1000)}

    def define(self, tables, messages=()):
        self.record = copy.deepcopy({"op": "schema", "epoch": str(self.epoch + 1), "tables": tables, "messages": messages})
        return self.record

    def send(self, lines, *flags, status=0):
        self.feed.lines = lines
        return self.postgres.once([self.feed.address], *self.flags, *flags, status=status)

    def snapshot(self, tables, rows, *flags, messages=(), status=0):
        start = {"op": "snapshot", "cluster": self.cluster}
        return self.send([start, self.define(tables, messages), *rows, self.commit()], *flags, status=status)

    def changes(self, *records):
        self.send([self.record, *records, self.commit()])

    def deploy(self, tables, *records, messages=(), status=0):
        return self.send([self.record, {**self.define(tables, messages), "n": 0}, *records, self.commit()], status=status)

    def rows(self, name, columns="*"):
        return [list(row.values()) for row in self.postgres.rows(f"select {columns} from {self.schema}.{name} order by 1, 2")]

    def columns(self, name):
        return self.postgres.columns(f"{self.schema}.{name}")

    def tables(self):
        return self.postgres.tables(self.schema) - {"maroon_sink"}


def awkward_values(script):
    texts = ["", "\\N", "\\.", "\n\\.\n", "a\tb\r\n\\", "'); drop table maroon_sink; --", '"$$ %I %s', "é😀\x1b\b\f/", "\\u0000", "a\0b",
             "\x010"]
    tables = [table(1, "a.Text", field(1, "id", "string"), field(2, "text", "string"), field(3, "map", "map", message=0)),
              table(2, "a.Number", field(1, "id", "uint64"), field(2, "f", "float"), field(3, "d", "double"), field(4, "b", "bytes"),
                    field(5, "at", "timestamp"), field(6, "span", "duration"))]
    rows = [put("a.Text", id=text, text=text, map={text: text}) for text in texts]
    rows += [put("a.Number", id="0", f="NaN", d="-Infinity", b="", at="0001-01-01T00:00:00Z", span="-315576000000.500s"),
             put("a.Number", id="1", f=1e-45, d=5e-324, b="AFz/", at={"seconds": "999999999999", "nanos": 0}),
             put("a.Number", id=str(2**64 - 1), f=3.4028235e38, d=0.1, b="AA==", at="2026-12-27T04:20:53.250Z", span="0.000001s")]
    assert "value_altered" in script.snapshot(tables, rows)
    stored = sorted((text.replace("\0", "\ufffd") for text in texts), key=str.encode)
    assert script.rows("a_text") == [[text, text, {text: text}] for text in stored]
    assert script.rows("a_number", "id, f::text, d::text, b, at, extract(epoch from span)::text") == [
        [0, "NaN", "-Infinity", "\\x", "0001-01-01T00:00:00+00:00", "-315576000000.500000"],
        [1, "1e-45", "5e-324", "\\x005cff", None, None],
        [2**64 - 1, "3.4028235e+38", "0.1", "\\x00", "2026-12-27T04:20:53.25+00:00", "0.000001"]]
    script.changes(put("a.Number", id="0", f=0, d=0, b="", at="9999-12-31T23:59:59.999999999Z"))
    assert script.rows("a_number", "id, at")[0] == [0, "9999-12-31T23:59:59.999999+00:00"]
    script.changes(*(delete("a.Text", id=text) for text in texts[1:]))
    assert script.rows("a_text") == [["", "", {"": ""}]]
    deepest = '{"k": [' * 1024 + "null, true, false, 0.1234567890123456789012" + "]}" * 1024
    script.changes(json.dumps(put("a.Text", id="", text="", map=None)).replace("null", deepest))
    assert script.rows("a_text", "id, map::text") == [["", deepest]]


def awkward_names(script):
    long = "x" * 70
    script.postgres.run("create schema names authorization sink; create table names.a_mine as select 1 as id, 2 as mine")
    names = ["select", "xmin", "Name", "name", long + "1", long + "2", "op", "c0"]
    tables = [table(1, "a.OrderLine", *(field(number, name, "int32") for number, name in enumerate(names, 1)))]
    others = ["a_order.Line", "a.OrderLinePkey", "a.Mine", "maroon.Sink", f"a.{long}1", f"a.{long}2"]
    tables += [table(number, name, field(1, "id", "int32")) for number, name in enumerate(others, 2)]
    script.snapshot(tables, [put("a.OrderLine", **{name: number for number, name in enumerate(names)}), put("a.Mine", id=7)])
    assert script.tables() == {"a_order_line", "a_order_line_2", "a_order_line_pkey", "a_mine", "a_mine_2", "maroon_sink_2",
                               "a_" + long[:61], "a_" + long[:59] + "_2"}, script.tables()
    assert list(script.columns("a_order_line")) == ["select", "xmin_2", "name", "name_2", long[:63], long[:61] + "_2", "op", "c0"]
    assert script.rows("a_order_line") == [list(range(8))] and script.rows("a_mine") == [[1, 2]]
    tables[0]["fields"][6:] = [field(7, "c0", "int32"), field(8, "op", "int32")]
    tables[3]["name"], tables[4]["name"] = tables[4]["name"], tables[3]["name"]
    script.deploy(tables)
    assert script.rows("a_order_line", "c0, op") == [[6, 7]] and script.rows("maroon_sink_2", "id, id + 1") == [[7, 8]]
    script.deploy(tables[1:])  # the table that lost the name does not take it over
    assert {"a_order_line_2", f"a_order_line_pruned_{script.epoch}"} <= script.tables() and "a_order_line" not in script.tables()
    script.send([{"op": "snapshot"}, script.define(tables[:1]), script.commit()], "--schema", 'odd "name\'\\')
    assert script.postgres.run('select count(*) from "odd ""name\'\\".a_order_line') == "0"


def changed_types(script):
    colors = {"0": "RED", "1": "GREEN"}
    tree = {"name": "a.Tree", "fields": [field(1, "n", "int32"), field(2, "color", "enum", values=colors),
                                         field(3, "kids", "message", repeated=True, message=0)]}
    entry = {"name": "a.Entry", "fields": [field(1, "key", "string"), field(2, "value", "message", message=0)]}
    fields = [field(1, "id", "int32"), field(2, "color", "enum", values=colors), field(3, "code", "uint32"),
              field(4, "trees", "map", message=1), field(5, "at", "timestamp"), field(6, "note", "string")]
    leaf = {"n": 2, "color": 5, "kids": []}
    script.snapshot([table(1, "a.T", *fields)], [
        put("a.T", id=1, color="GREEN", code=1, trees={"k": {"n": 1, "color": "GREEN", "kids": [leaf]}}, at="1969-12-31T23:59:58.250Z",
            note="old"), put("a.T", id=2, color=5, code=9, trees={}, note="")], "--keep-expired", "a", messages=[tree, entry])
    script.changes(expire("a.T", id=2))
    colors = {"0": "RED", "1": "LIME", "5": "BLUE"}
    tree["fields"] = [field(1, "size", "int64"), field(2, "color", "enum", values=colors), field(3, "kids", "message", repeated=True,
                      message=1), field(4, "new", "bool")]
    entry["fields"][1]["message"] = 1
    fields = [field(1, "id", "int64"), field(2, "color", "enum", values=colors), field(3, "code", "enum", values=colors),
              field(4, "trees", "map", message=0), field(5, "at", "message", message=2, hidden=True),
              field(6, "note", "string", hidden=True), field(7, "note", "uint64")]
    messages = [entry, tree, {"name": "", "fields": []}]

    script.postgres.run("create view types.v as select id from types.a_t")
    before = script.record
    assert "drop the view" in script.deploy([table(1, "a.T", *fields)], messages=messages, status=1)
    script.postgres.run("drop view types.v")
    script.record = before
    script.deploy([table(1, "a.T", *fields)], messages=messages)
    trees = {"k": {"size": "1", "color": "LIME", "new": False, "kids": [{"size": "2", "color": "BLUE", "new": False, "kids": []}]}}
    assert script.rows("a_t") == [[1, "LIME", "LIME", trees, {"seconds": "-2", "nanos": 250000000}, "old", 0]], script.rows("a_t")
    assert script.rows("a_t_expired") == [[2, "BLUE", "9", {}, None, "", 0]]
    assert list(script.columns("a_t"))[5:] == ["note_2", "note"]

    fields[0], fields[1], fields[4] = field(1, "id", "int32"), field(2, "color", "int32"), field(5, "at", "timestamp")
    fields[5] = field(6, "flag", "bool")
    script.deploy([table(1, "a.T", *fields)], messages=messages)
    pruned = f"note_2_pruned_{script.epoch}"
    assert script.rows("a_t", f"color, at, flag, {pruned}") == [[1, "1969-12-31T23:59:58.25+00:00", False, "old"]]
    assert script.columns("a_t")["id"] == "bigint" and script.columns("a_t") == script.columns("a_t_expired")


def expired_rows(script):
    tables = [table(1, "a.T", field(1, "id", "int32"), field(2, "v", "int32"))]
    script.snapshot(tables, [put("a.T", id=number, v=0) for number in range(1, 6)], "--keep-expired", "a.T")
    script.changes(expire("a.T", id=1), put("a.T", id=1, v=1), put("a.T", id=1, v=2), expire("a.T", id=1), put("a.T", id=1, v=3),
                   delete("a.T", id=2), put("a.T", id=3, v=1), expire("a.T", id=3))
    assert script.rows("a_t") == [[1, 3], [4, 0], [5, 0]] and script.rows("a_t_expired") == [[1, 0], [1, 2], [3, 1]]

    script.epoch = 1
    assert "before the stored epoch" in script.snapshot(tables, [], "--resync", status=1)
    script.cluster = "00000000000000cd"  # its ids mean other tables
    script.snapshot([table(1, "a.Other", field(1, "id", "int32")), {**tables[0], "id": 2}], [put("a.T", id=4, v=9)], "--resync")
    assert script.rows("a_t") == [[4, 9]] and script.rows("a_t_expired") == [[1, 0], [1, 2], [1, 3], [3, 1], [5, 0]]
    script.postgres.run("drop table expiry.a_t_expired")
    script.changes(expire("a.T", id=4))
    assert script.tables() == {"a_t", "a_other"}


def expired_names(script):
    """Neither a new table nor its expired rows take the name of other expired rows."""
    def keyed(number, name):
        return table(number, name, field(1, "id", "int32"), field(2, "v", "int32"))
    long = "a." + "x" * 55
    script.flags += ("--keep-expired", "a")
    tables = [keyed(1, "a.T"), keyed(2, long + "1")]
    script.snapshot(tables, [put(each["name"], id=1, v=2) for each in tables])
    script.changes(*(expire(each["name"], id=1) for each in tables))
    for deployed in ([keyed(3, "a.TExpired"), keyed(4, long + "2"), *tables], tables):
        script.deploy(deployed)
        assert script.rows("a_t_expired") == script.rows(f"a_{'x' * 53}_expired") == [[1, 2]], script.tables()
    script.deploy([keyed(5, "a.T")])
    assert script.rows("a_t_expired") == [] and script.rows(f"a_t_expired_pruned_{script.epoch}") == [[1, 2]]


def expired_presence(script):
    """A deployment and its rollback leave the zeros and NULLs of expired rows, also nested ones."""
    def version(optional):
        flag = field(2, "flag", "bool", optional=optional)
        return [table(1, "a.T", field(1, "id", "int32"), flag, field(3, "part", "message", message=0))], [{"name": "a.P", "fields": [flag]}]
    tables, messages = version(True)
    script.snapshot(tables, [put("a.T", id=1, part={}), put("a.T", id=2, flag=False, part={"flag": False}), put("a.T", id=3, part={})],
                    "--keep-expired", "a", messages=messages)
    script.changes(expire("a.T", id=1), expire("a.T", id=2))
    for optional, live in ((False, [3, False, {"flag": False}]), (True, [3, None, {}])):
        tables, messages = version(optional)
        script.deploy(tables, messages=messages)
        assert script.rows("a_t") == [live] and script.rows("a_t_expired") == [[1, None, {}], [2, False, {"flag": False}]]


def deleted_in_gap(script):
    """A row that a snapshot lacks counts as expired only if its table has `expires` before or after the gap."""
    def snapshot(expires, first):
        tables = [table(1, "a.T", field(1, "id", "int32"), field(2, "v", "int32"), expires=expires),
                  table(2, "a.Other", field(1, "id", "int32"), expires=True)]
        script.snapshot(tables, [put("a.T", id=n, v=0) for n in range(first, 6)], "--keep-expired", "a", "--resync")
    for first, expires in enumerate((False, False, True, False)):
        snapshot(expires, first)
    script.cluster = "00000000000000cd"
    snapshot(False, 4)
    assert script.rows("a_t_expired") == [[1, 0], [2, 0]] and script.rows(f"a_t_undone_{script.epoch}") == [[3, 0]]


def renamed_in_gap(script):
    """A prune has removed the former name of the table, and the values of its key have swapped theirs."""
    def snapshot(name, *plans):
        plan = field(1, "plan", "enum", values={str(number): each for number, each in enumerate(plans)})
        script.snapshot([table(1, name, plan, field(2, "v", "int32"))], [put(name, plan=each, v=n) for n, each in enumerate(plans)],
                        "--keep-expired", "a", "--resync")
    snapshot("a.Old", "FREE", "BASIC", "PRO")
    script.changes(expire("a.Old", plan="BASIC"), put("a.Old", plan="BASIC", v=7))
    script.postgres.run("create view renamed.v as table renamed.a_old")
    snapshot("a.New", "FREE", "PRO", "BASIC", "TEAM")
    assert script.rows("v") == [["BASIC", 2], ["FREE", 0], ["PRO", 1], ["TEAM", 3]] and script.rows("a_new_expired") == [["PRO", 1]]
    assert script.tables() == {"a_new", "a_new_expired"}


def restored_database(script):
    """The cluster has freed rows that were stored after PostgreSQL's backup."""
    tables = [table(1, "a.T", field(1, "id", "int32"), archive="7")]
    for ahead, warns in ((1, False), (0, False), (1, True)):  # the first load misses nothing
        confirmed = {"op": "confirmed", "table": "a.T", "epoch": str(script.epoch + ahead)}
        assert ("expired_rows_missing" in script.snapshot(tables, [confirmed], "--keep-expired", "a", "--resync")) == warns


def reused_numbers(script):
    """During a gap, a prune may have given a number to another field. Only the key is certainly the same."""
    def snapshot(key, name, rows, *flags):
        fields = [field(1, key, "int32"), field(2, name, "int32"), field(3, "part", "message", message=0)]
        return script.snapshot([table(1, "a.T", *fields)], rows, "--keep-expired", "a.T", *flags,
                               messages=[{"name": "a.Part", "fields": [field(1, "kept", "int32"), field(2, name, "int32")]}])
    snapshot("id", "level", [put("a.T", id=n, level=n, part={"kept": n, "level": n}) for n in (1, 2, 3)])
    script.changes(expire("a.T", id=1))
    log = snapshot("number", "fee", [put("a.T", number=3, fee=30)], "--resync")
    assert script.rows("a_t_expired", f"number, fee, level_pruned_{script.epoch}, part") == [
        [n, 0, n, {"kept": n, "level#2": n, "fee": 0}] for n in (1, 2)], script.rows("a_t_expired")
    assert script.rows("a_t", "number, fee") == [[3, 30]] and "column_retired" in log


def widened_bools(script):
    def tables(kind):
        return [table(1, "a.T", field(1, "id", "int32"), field(2, "one", kind), field(3, "many", kind, repeated=True))]
    script.snapshot(tables("bool"), [put("a.T", id=1, one=True, many=[False, True])])
    script.deploy(tables("int64"))
    assert json.dumps(script.rows("a_t")) == '[[1, 1, ["0", "1"]]]', script.rows("a_t")
    script.deploy(tables("bool"))
    assert json.dumps(script.rows("a_t")) == "[[1, true, [false, true]]]", script.rows("a_t")


def restored_rows(script):
    """Each row counts once, whatever happened to it after the backup."""
    def row(key, cents, year=None):
        return put("a.T", id=key, cents=cents, **({"until": f"{year}-01-01T00:00:00Z"} if year else {}))

    def expired(key, cents, year):
        return row(key, cents, year), expire("a.T", id=key)
    tables = [table(1, "a.T", field(1, "id", "int32"), field(2, "cents", "int32"), field(3, "until", "timestamp"), expiryField=3)]
    script.snapshot(tables, [], "--keep-expired", "a.T")
    backup = [row(1, 10, 2010), row(2, 20, 2010), row(3, 30), row(4, 40), row(5, 50, 9000)]
    script.changes(*expired(1, 1, 2001), *expired(3, 3, 2001), *expired(4, 4, 2001), *expired(5, 5, 2001), *backup)
    script.changes(expire("a.T", id=1), *expired(2, 21, 2011), *expired(3, 31, 2011), row(4, 41), *expired(5, 51, 2011),
                   row(6, 60, 9000), row(7, 70, 2010))
    script.cluster = "00000000000000cd"
    assert "rows_undone" in script.snapshot(tables, backup, "--resync")
    assert script.rows(f"a_t_undone_{script.epoch}", "id, cents") == [[2, 21], [3, 31], [5, 51], [6, 60]]
    assert "rows_undone" not in script.snapshot(tables, backup, "--resync")
    assert script.rows("a_t_expired", "id, cents") == [[1, 1], [3, 3], [4, 4], [5, 5], [7, 70]]
    assert len(script.tables()) == 3


def shared_database(script):
    """Other people add columns, run long queries and drop tables."""
    postgres = script.postgres
    tables = [table(1, "a.T", field(1, "id", "int32"), field(2, "v", "int32", optional=True))]
    script.snapshot(tables, [put("a.T", id=1), put("a.T", id=2, v=0)])
    postgres.run("alter table shared.a_t add seen timestamptz not null default now()")
    script.send([script.record, expire("a.T", id=1), expire("a.T", id=2), script.commit()], "--keep-expired", "a.T")
    # An earlier release set neither a replica identity nor comments.
    postgres.run("alter table shared.a_t_expired replica identity default;"
                 "comment on table shared.a_t is null; comment on table shared.a_t_expired is null")
    script.changes()
    postgres.run("update shared.a_t_expired set seen = now()")
    assert script.rows("a_t_expired", "id, v") == [[1, None], [2, 0]]

    before = script.record
    tables[0]["fields"].append(field(3, "new", "bool"))
    with subprocess.Popen([postgres.programs / "psql", "-XqAt", postgres.target], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as report:
        report.stdin.write(b"begin; select count(*) from shared.a_t;\n")
        report.stdin.flush()
        report.stdout.readline()
        assert "a long transaction" in script.deploy(tables, status=1)
    script.record = before
    script.deploy(tables)

    postgres.run("drop table shared.maroon_sink")
    for name in ("a_t", "a_t_expired"):
        assert "maroon_sink is gone" in script.snapshot(tables, [], "--keep-expired", "a.T", status=1)
        postgres.run(f"alter table shared.{name} rename to old_{name}")
    script.snapshot(tables, [], "--keep-expired", "a.T")
    assert script.tables() == {"a_t", "a_t_expired", "old_a_t", "old_a_t_expired"}


def behind_pooler(script):
    target = script.postgres.pooler()
    script.flags += ("--to", target)
    widened_bools(script)
    script.changes(put("a.T", id=2, one=False, many=[]))
    left = script.postgres.run("select name from pg_settings where source = 'session' and name !~* 'application_name|encoding|timezone' "
                               "union select relname from pg_class where relnamespace = pg_my_temp_schema() "
                               "union select proname from pg_proc where pronamespace = pg_my_temp_schema()", target)
    assert not left and len(script.rows("a_t")) == 2, left


def peak_bytes(process):
    return 1024 * int(re.search(r"VmHWM:\s+(\d+)", pathlib.Path(f"/proc/{process.pid}/status").read_text()).group(1))


def huge_epoch(script):
    """24 MB in a snapshot, and again in one epoch. Queries see none of an epoch that is cut off."""
    postgres, feed, text = script.postgres, script.feed, "x" * 6000
    tables = [table(1, "a.T", field(1, "id", "int32"), field(2, "v", "int32"), field(3, "text", "string"))]
    feed.lines = [{"op": "snapshot"}, script.define(tables), *(put("a.T", id=n, v=0, text=text) for n in range(4000)), script.commit()]
    loaded = script.epoch
    feed.lines += [put("a.T", id=n % 3000, v=n, text=text) for n in range(4000)]
    feed.done.clear()
    metrics = free_address()
    sink = postgres.sink("huge", [feed.address], *script.flags, "--buffer-bytes", "1000000", "--metrics", metrics).start()
    wait_until(lambda: postgres.epoch("huge") == loaded and postgres.run(
        "select 1 from pg_stat_activity where state = 'idle in transaction' and query ~ 'COPY'"), 300, "the epoch is staged", 0.2, [sink])
    assert postgres.run("select count(*), sum(v) from huge.a_t") == "4000|0"
    assert PASSWORD not in pathlib.Path(f"/proc/{sink.pid}/cmdline").read_text()
    feed.lines = [script.record, *feed.lines[4003:], script.commit()]
    feed.done.set()
    wait_until(lambda: postgres.epoch("huge") == script.epoch, 300, "the epoch is applied", 0.2, [sink])
    assert postgres.run("select count(*), sum(v) from huge.a_t") == f"4000|{sum(range(1000, 4000))}"
    assert peak_bytes(sink) < 30 << 20, peak_bytes(sink)
    wait_until(lambda: http.metrics(metrics)["maroon_sink_changes_total"] == 8000, 60, "each change is counted once")
    assert sink.stop() == 0


def failures(script):
    postgres, feed, workdir = script.postgres, script.feed, script.postgres.cluster.workdir
    tables = [table(1, "a.T", field(1, "id", "int32"), field(2, "v", "int32"))]
    script.send([{"op": "snapshot"}, script.define(tables), put("a.T", id=1, v=1)], status=1)
    assert script.tables() == set()
    (workdir / "token").write_bytes(b"\xef\xbb\xbf open sesame \r\n")
    script.snapshot(tables, [put("a.T", id=1, v=1)], "--admin-token-file", workdir / "token")
    assert feed.requests[-1] == {"after": "snapshot", "follow": "0", "token": "Bearer open sesame"}
    stored = script.epoch
    for bad in ("<html>", '{"op":"put","table":"a.T","row":{"id":2,"v":"', put("a.Unknown", id=1), put("a.T", v=1), put("a.T", id=1, w=1),
                {"op": "truncate"}, {"op": "commit", "cursor": f"{CLUSTER}-1"}, {"op": "error", "status": 500, "message": "\x1b[2J"}):
        log = script.send([script.record, put("a.T", id=5, v=5), bad, script.commit()], status=1)
        assert "feed_failed" in log and "\x1b" not in log, log
    assert feed.requests[-1]["after"] == f"{CLUSTER}-{stored}" and script.rows("a_t") == [[1, 1]]
    assert "--tables 'b'" in script.send([], "--tables", "b", status=3)
    assert "--resync" in script.send([script.record, {"op": "error", "status": 410, "message": "too slow"}], status=3)

    other = Feed()
    other.status, other.lines = 410, [{"message": "too old"}]
    assert "--resync" in postgres.once([other.address], *script.flags, status=3)
    with socket.socket() as down:  # this reader may still have the cursor
        down.bind(("127.0.0.1", 0))
        postgres.once([other.address, f"127.0.0.1:{down.getsockname()[1]}"], *script.flags, status=1)
    feed.lines = [script.record, put("a.T", id=2, v=2), script.commit()]
    postgres.once([other.address, feed.address], *script.flags)
    assert script.rows("a_t") == [[1, 1], [2, 2]]

    postgres.run("drop table failures.a_t")
    assert "a_t is missing" in script.send(feed.lines, status=1)
    script.snapshot(tables, [put("a.T", id=3, v=3)], "--resync")
    assert script.rows("a_t") == [[3, 3]]

    assert "password authentication failed" in script.send([], "--to", postgres.target + "-wrong", status=1)
    for target in (f"password=a {PASSWORD}", f"postgresql://sink:a@{PASSWORD}@[/db", f"postgresql://sink:a@{PASSWORD}@localhost/db",
                   f"postgresql://localhost:{PASSWORD}/a@localhost/db"):
        assert "--to is invalid" in script.send([], "--check-config", "--to", target, status=2)
    for flags in (("--to", "host=a", f"password={PASSWORD}"), ("--batch-ms", "-1"), ("--from", "localhost"), ("--tables", "a&b"),
                  ("--to",)):
        script.send([], "--check-config", *flags, status=2)
    config = workdir / "sink.conf"
    config.write_text(f"# comment\r\nto = {postgres.target}\r\nfrom = {other.address} , {feed.address}\r\nschema=failures\r\n")
    feed.lines = [script.record, delete("a.T", id=3), script.commit()]
    subprocess.run([SINK, "postgres", "--once", "--config", config], check=True, capture_output=True)
    assert script.rows("a_t") == []

    script.epoch = 2**64 - 2  # the cursor must not wrap around after the last epoch
    script.changes(put("a.T", id=4, v=4))
    script.epoch = 0
    assert "feed_failed" in script.send([script.record, delete("a.T", id=4), script.commit()], status=1)
    assert script.rows("a_t") == [[4, 4]]


def temporary_tables(script):
    """One that lasts as long as the connection would keep PostgreSQL from freezing transaction ids."""
    script.snapshot([table(1, "a.Row", field(1, "id", "int32"))], [])
    script.postgres.run(f"alter table {script.schema}.a_row add stage oid default to_regclass('pg_temp.maroon_batch_0')")
    script.send([script.record, *(line for n in range(1100) for line in (put("a.Row", id=n), script.commit()))], "--batch-ms", "0")
    counts = script.rows("a_row", "count(*) as rows, count(distinct stage) as stages")
    assert counts == [[1100, 2]], counts


def config_syntax(script):
    postgres, config = script.postgres, script.postgres.cluster.workdir / "sink.conf"

    def start(text):
        config.write_bytes(f"\ufeff; a comment\rfrom: {script.feed.address}\r\n{text}".encode())
        script.feed.lines = [{"op": "snapshot"}, script.define([]), script.commit()]
        return subprocess.run([SINK, "postgres", "--once", "--resync", "--config", config], capture_output=True, text=True, check=False)
    for password, written in (("a #b ;c", "='a #b ;c' # it's ours"), ("#b", " = #b"), ("a#b=", "=a#b= # base64"), ("a #b", "=a\\ #b")):
        postgres.run(f"alter role sink password '{password}'")
        done = start(f"to = {postgres.target} password{written}\nschema = syntax\u00a0# for finance")
        assert done.returncode == 0 and postgres.epoch("syntax") == script.epoch, (written, done.stderr)
    postgres.run(f"alter role sink password '{PASSWORD}'")
    assert start(f'to = "{postgres.target}" ; ours\nschema = "a #b"').returncode == 0 and postgres.tables("a #b")
    for line in ("tables = a ; b", "schema = 'open"):
        done = start(f"to = {postgres.target}\n{line}")
        assert done.returncode == 2 and "sink.conf:4" in done.stderr, done.stderr


def run(cluster):
    postgres, feed = Postgres(cluster), Feed()
    postgres.run("create publication downstream for all tables")  # it refuses updates to tables without a replica identity
    for schema, check in {"texts": awkward_values, "names": awkward_names, "types": changed_types, "expiry": expired_rows,
                          "history": expired_names, "presence": expired_presence, "deleted": deleted_in_gap, "renamed": renamed_in_gap,
                          "backup": restored_database, "reused": reused_numbers,
                          "restored": restored_rows, "shared": shared_database, "pooled": behind_pooler,
                          "huge": huge_epoch, "failures": failures, "syntax": config_syntax, "renewed": temporary_tables}.items():
        check(Script(postgres, feed, schema))


if __name__ == "__main__":
    scenario.main(run, programs=(), root=False)
