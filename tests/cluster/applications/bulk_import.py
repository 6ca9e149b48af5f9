"""`maroonctl import` and `maroonctl app remove` through real processes: access, validation, reruns, waiting calls, the round trip
through `maroonctl sql`, a node that is killed during an import, a full state, a new deployment under a removed name, expiry of
imported rows, an external call that outlives its version, and a restore after a removal.

    bulk_import.py [--failover]     --failover: kill the leader of three nodes during an import instead (needs root)"""
import concurrent.futures
import csv
import hashlib
import io
import json
import re
import shlex
import subprocess
import sys

from lib import cluster as c
from lib import apps, http, local, maroonctl, scenario
from lib.process import Process, wait_until
from lib.solo import Solo

SERVICE = "stock.v1.Stock"
PROTO = (c.ROOT / "tests/unit/ctl/import.proto").read_text().split("package stock.v1;")[1].replace('import "maroon/options.proto";', "")
SOURCE = """
enum mrn_code stock_get(const struct stock_key *key, struct stock_item *item) {
    return stock_item_get(key->id, item) ? MRN_CODE_OK : MRN_CODE_NOT_FOUND;
}
enum mrn_code stock_await(struct mrn_task *task, const struct stock_key *key, struct stock_key *response) {
    struct stock_item item;
    if (!stock_item_get(key->id, &item))
        stock_item_wait(task, &item, MRN_FOREVER);
    response->id = item.id;
    return MRN_CODE_OK;
}
enum mrn_code stock_spawn(const struct stock_nothing *request, struct stock_key *response) {
    response->id = stock_sweep_begin(request);
    return MRN_CODE_OK;
}
enum mrn_code stock_sweep(const struct stock_nothing *request, struct stock_nothing *response) {
    (void)request, (void)response;
    return MRN_CODE_OK;
}"""
OTHER_PROTO = """
import "google/protobuf/timestamp.proto";
message Item {
  option (maroon.table) = {key: "id" expires: "until"};
  string id = 1 [(maroon.max_bytes) = 12];
  uint32 count = 2;
  google.protobuf.Timestamp until = 3;
}
service Other {
  rpc Get(Item) returns (Item);
  rpc Notify(Item) returns (Item) { option (maroon.durable) = true; }
}
service Mail {
  option (maroon.external) = true;
  rpc Send(Item) returns (Item);
}"""
OTHER_SOURCE = """
enum mrn_code other_get(const struct stock_item *key, struct stock_item *item) {
    return stock_item_get(key->id, item) ? MRN_CODE_OK : MRN_CODE_NOT_FOUND;
}
enum mrn_code other_notify(struct mrn_task *task, const struct stock_item *item, struct stock_item *response) {
    mrn_sleep(task, 1000);
    (void)mail_send_ask(task, item);
    response->count = 1;
    return MRN_CODE_OK;
}"""
TEXTS = ["", "=1+1", "'=1", "'t Hooft", '"quoted"', " padded ", "a,b;c\td", "two\r\nlines\n", "007", "1.2E+17", "TRUE", "-", "@x",
         "\uff1d1+1", "\0=1+1", "é\u202e\x1b[2J", "nul\0", "NULL", "#N/A", "x" * 200000]
ROWS = [{"id": str(number), "name": text, "note": text} for number, text in enumerate(TEXTS)] + [
    {"id": str(2**64 - 1), "code": "", "unitPrice": 0.1 + 0.2, "delta": 0, "active": True, "status": "STATUS_PAID", "data": "+/8=",
     "seen": "2026-03-04T09:30:00.000000001Z", "address": {}, "sizes": [str(-2**63), "0"], "counts": {"=a": 1}, "weight": 0.1, "cash": 0},
    {"id": str(2**53 + 1), "code": "b", "unitPrice": "-Infinity", "status": 7, "seen": "1970-01-01T00:00:00Z", "weight": "NaN",
     "address": {"city": 'a "b"', "zip": 5}, "shelfLife": "-1.500s", "limit": "0", "card": ""},
    {"id": "99", "unitPrice": -0.0, "weight": 3.4028235e38, "limit": str(-2**63)}]
SECRETS = {"operator": "mrn_" + "o" * 40, "staff": "mrn_" + "s" * 40}


def start_import(workdir, gateway, *words, text=None):
    """Returns the process, which reads `text` from a pipe."""
    process = subprocess.Popen([c.absolute(c.CTL), "import", "--gateway", gateway, *map(str, words)], cwd=workdir, stdin=subprocess.PIPE,
                               stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    process.stdin.write(text.encode() if isinstance(text, str) else text or b"")
    return process


def finish(process, wanted, status=0):
    output = process.communicate(timeout=600)[0].decode()
    assert process.returncode == status and wanted in output, (process.returncode, wanted, output)
    return output


def load(solo, text, wanted, *flags, table="stock.Item", status=0):
    return finish(start_import(solo.workdir, solo.address, table, *flags, text=text), wanted, status)


def row_count(admin):
    tables = http.request(admin, "/v1/applications/contents?name=stock").json()["tables"]
    return next(int(table["rows"]) for table in tables if table["name"] == "Item")


def many_rows(count, first=1000):
    return "id,name\n" + "".join(f"{number},item {number}\n" for number in range(first, first + count))


def begin_waiting(solo, number):
    path = "/v1/tx/" + solo.call(SERVICE, "Await", {"id": number}, {"prefer": "respond-async"}).json()["id"]
    wait_until(lambda: http.request(solo.address, path).json()["state"] == "waiting", 60, "the call waits")
    return path


def access(cluster, solo, port):
    """Two more gateways: one with the default, and one with an auth-file."""
    keys = [f"[key {role}]\nsha256 = {hashlib.sha256(secret.encode()).hexdigest()}\nroles = {role}\n" for role, secret in SECRETS.items()]
    (solo.workdir / "auth.conf").write_text("".join(keys))
    for role, secret in SECRETS.items():
        (solo.workdir / role).write_text(secret + "\n")
    closed, guarded = f"127.0.0.1:{port + 2}", f"127.0.0.1:{port + 3}"
    gateways = []
    for number, flags in ((2, ["--http-import", "off"]), (3, ["--auth-file", solo.workdir / "auth.conf"])):
        command = [*solo.gateway.command, "--key-range", number, "--http-port", port + number, *flags]
        gateways.append(Process(f"gateway{number}", command, solo.workdir).start())
    cluster.others += gateways
    for address in (closed, guarded):
        wait_until(lambda at=address: http.request(at, "/readyz").status == 200, 300, f"{address} is ready", alive=gateways)
    for address, flags, wanted, status in ((closed, [], "http-import = on", 1), (guarded, [], "--token-file", 1),
                                           (guarded, ["--token-file", "staff"], "the role operator", 1),
                                           (f"127.0.0.1:{port + 4},{guarded}", ["--token-file", "operator"], "1 inserted", 0)):
        finish(start_import(solo.workdir, address, "stock.Tag", *flags, text="name\nfirst\n"), wanted, status)
    for gateway in gateways:
        gateway.stop()
    for headers, status in (({"content-type": "text/plain"}, 415), ({"content-type": "application/json"}, 415),
                            ({"content-type": "application/proto", "origin": "http://other.example"}, 403),
                            ({"content-type": "application/proto"}, 400)):
        assert http.request(solo.address, "/maroon.Import/Rows", "POST", b"{}", headers).status == status, headers


def validation_and_reruns(solo):
    load(solo, "id\n1\n", "does not name exactly one table", table="stock.Nothing", status=1)
    load(solo, "id;unit_price\n1;2\n2;4,5\n", 'line 3, column 2 ("unit_price")', status=1)
    load(solo, "name\n" + "\n".join("abcde"), "its limit of 5", table="stock_tag", status=1)
    sheet = "Items\r\n\r\nName\tID\tCode\r\n\"two\nlines\"\t50\tx\r\ntea\t51\t\r\n".encode("utf-16")
    load(solo, sheet, "2 would be inserted", "--check")
    waiting = begin_waiting(solo, 51)
    load(solo, sheet, "stock.Item: 2 rows: 2 inserted, 0 replaced, 0 unchanged")
    assert http.request(solo.address, waiting, headers={"prefer": "wait=60"}, timeout=90).json()["result"] == {"id": "51"}
    assert solo.call(SERVICE, "Get", {"id": 50}).json()["name"] == "two\nlines"
    load(solo, sheet, "0 inserted, 0 replaced, 2 unchanged", "-")
    load(solo, "id,name\n51,tea\n\n50,rice\n", "line 4: the table has a different row with the key id 50; pass --replace", status=1)
    for flags in (["--check"], []):
        load(solo, "id,code\n52,y\n53,x\n", "line 3: Item id 53 has the same values as id 50, and by_code is unique", *flags, status=1)
    for partial in ("id,name\n50,rice\n", '{"id":50,"name":"rice"}\n'):
        assert "code, unit_price" in load(solo, partial, "pass --reset-missing", "--replace", status=1)
    load(solo, "id,code\n50,\n53,x\n", "does not compare unique values", "--replace", "--reset-missing", "--check")
    load(solo, export(solo, "jsonl"), "0 replaced, 2 unchanged", "--replace")
    load(solo, "id,name\n51,tea\n50,rice\n", "0 inserted, 1 replaced, 1 unchanged", "--replace", "--reset-missing")
    load(solo, "id,code\n53,x\n", "1 inserted")


def suggested_query(solo):
    """The refusal's query loads the file, and a second run finds its rows."""
    text = "Date,Text,Amount\n2/20/24,Tea,-$19.99\n2/20/24,Tea,-$19.99\n"
    refusal = load(solo, text, "nothing was imported", table="stock.Payment", status=1)
    flags = shlex.split(re.search(r"^  (--query .*)", refusal, re.M)[1].replace("\\$", "$"))
    load(solo, text, "2 would be inserted", "--check", *flags, table="stock.Payment")
    load(solo, text, "2 inserted", *flags, table="stock.Payment")
    load(solo, text + "2/21/24,Pay,$1.15\n", "1 inserted, 0 replaced, 2 unchanged", *flags, table="stock.Payment")
    load(solo, text.replace("Tea", "Rice"), "line 2: the table has a different row", *flags, table="stock.Payment", status=1)
    every = ("--query", "select * from file", "--ignore-columns", "x")
    load(solo, "id,x\n9,a\n", "1 would be inserted", "--check", *every, table="stock.Payment")
    load(solo, "id,x\n2,a\n", "pass --reset-missing", "--replace", *every, table="stock.Payment", status=1)
    rows = maroonctl.run("sql", "--format", "csv", "select * from stock_payment where id > 2 order by id", admin=solo.admin).stdout
    assert rows.splitlines()[1:] == ["3,2024-02-20T00:00:00Z,-1999,Tea", "4,2024-02-21T00:00:00Z,115,Pay"], rows


def export(solo, form="csv"):
    return maroonctl.run("sql", "--format", form, "select * from stock_item order by id", admin=solo.admin, text=False).stdout


def round_trip(solo, module):
    lines = "".join(json.dumps(row) + "\n" for row in ROWS)
    load(solo, lines, f"{len(ROWS)} inserted")
    exported = export(solo)
    csv.field_size_limit(1 << 20)
    cells = [cell for row in csv.reader(io.StringIO(exported.decode().replace("\0", ""), newline="")) for cell in row]
    assert not [cell for cell in cells if cell.lstrip().startswith(tuple("=+@\uff1d")) or (cell[:1] == "-" and not cell[1:2].isdigit())]
    solo.ctl("app", "remove", "stock", "--yes")
    solo.deploy(module)
    load(solo, exported, f"{len(ROWS) + 7} inserted", "--replace")
    assert export(solo) == exported
    load(solo, lines, f"0 inserted, 0 replaced, {len(ROWS)} unchanged")


def new_ids(solo):
    """The gateway leaves its pinned range, whose ids the rows have, and does not return to it. A waiting client gets its response."""
    def next_id():
        return int(solo.call(SERVICE, "Await", {"id": 51}).headers["maroon-tx-id"])
    last, background = 5 * 2**30 + 7, 2**63 - 2**60 + 10**6
    with concurrent.futures.ThreadPoolExecutor() as pool:
        waiting = pool.submit(solo.call, SERVICE, "Await", {"id": last})
        wait_until(lambda: "Await" in solo.ctl("task", "list").stdout, 60, "the call waits")
        rows = f"id\n{next_id() + 1}\n{last}\n{background}\n{2**63}\n"
        load(solo, rows, "4 inserted")
        assert waiting.result().json() == {"id": str(last)}
    assert last < next_id() < 2**40
    solo.gateway.kill()
    solo.node.kill()
    solo.gateway.start()
    solo.restart()
    assert last < next_id() < 2**40
    assert background < int(solo.call(SERVICE, "Spawn", {}).json()["id"]) < 2**63


def crash_and_full_state(solo):
    """The state has room for these rows once, so a rerun must count only the new ones."""
    before, count = len(export(solo, "jsonl").splitlines()), 60000  # row_count may lag
    (solo.workdir / "many.csv").write_text(many_rows(count))
    process = start_import(solo.workdir, solo.address, "stock.Item", "many.csv")
    wait_until(lambda: row_count(solo.admin) > before, 300, "the import has begun", interval=0.005)
    solo.restart()
    finish(process, f"{count} rows")
    wait_until(lambda: row_count(solo.admin) == before + count, 60, "all rows are there")
    load(solo, many_rows(count, 10**6), "raise state-bytes above", status=1)
    load(solo, many_rows(count + 1), f"1 inserted, 0 replaced, {count} unchanged")
    return before + count + 1


def removal(solo, rows):
    waiting = begin_waiting(solo, 77)
    asked = solo.ctl("app", "remove", "stock", check=False)
    assert asked.returncode == 1 and ["Item", str(rows)] in [line.split() for line in asked.stdout.splitlines()], asked
    assert "needs confirmation" in asked.stderr and "Sweep" in solo.ctl("task", "list").stdout, asked
    assert "maroonctl task cancel stock" in solo.ctl("app", "remove", "stock", "--yes", check=False).stderr
    solo.ctl("task", "cancel", "stock", "--yes")
    assert http.request(solo.address, waiting, headers={"prefer": "wait=60"}, timeout=90).json()["code"] == "canceled"
    solo.ctl("app", "remove", "stock", "--yes")
    assert "stock" not in solo.ctl("app", "versions").stdout and "Sweep" not in solo.ctl("task", "list", "--all").stdout
    assert SERVICE.encode() not in http.request(solo.address, "/v1/services").body
    assert "no deployed application" in solo.ctl("app", "remove", "stock", "--yes", check=False).stderr
    solo.restart()
    assert "stock 1 " in solo.deploy(solo.write("stock", OTHER_PROTO, OTHER_SOURCE))
    load(solo, "id,count\ntea,3\n", "1 inserted")
    assert solo.call("stock.v1.Other", "Get", {"id": "tea"}).json()["count"] == 3


def expiry(solo):
    load(solo, "id,until\nold,2001-01-01T00:00:00Z\nnew,9000-01-01T00:00:00Z\n", "2 inserted")
    wait_until(lambda: solo.call("stock.v1.Other", "Get", {"id": "old"}).status == 404, 60, "the imported row expires")
    assert [solo.call("stock.v1.Other", "Get", {"id": key}).status for key in ("new", "tea")] == [200, 200]


def open_external_call(solo):
    """No gateway sends the call. It blocks the removal after its caller has ended, after the caller's version is pruned, and
    when only an older version declares its service."""
    caller = solo.call("stock.v1.Other", "Notify", {}).headers["maroon-tx-id"]
    refusal = f"maroonctl task resolve {caller}"
    assert refusal in solo.ctl("app", "remove", "stock", "--yes", check=False).stderr
    solo.deploy(solo.write("stock", OTHER_PROTO, OTHER_SOURCE.replace("count = 1", "count = 2")))
    solo.ctl("app", "prune", "stock", "--yes")
    assert refusal in solo.ctl("app", "remove", "stock", "--yes", check=False).stderr
    without_mail = solo.write("stock", OTHER_PROTO.split("service Mail")[0], OTHER_SOURCE.replace("(void)mail_send_ask(task, item);", ""))
    solo.deploy(without_mail)
    assert refusal in solo.ctl("app", "remove", "stock", "--yes", check=False).stderr
    key = re.search(r"[Kk]ey +(\S+)", shown := solo.ctl("task", "show", caller).stdout)
    assert key, shown
    solo.ctl("task", "resolve", caller, "--key", key[1], "--refused", "aborted", "--yes")
    solo.ctl("app", "remove", "stock", "--yes")
    solo.ctl("task", "show", caller)


def restore_after_removal(solo, store):
    solo.ctl("dump", "now")
    solo.restore(store)
    assert "stock 1 " in solo.deploy(solo.workdir / "stock/stock.wasm")
    load(solo, "id\ntea\n", "1 inserted")


def one_node(cluster):
    port, store = local.free_port(), cluster.workdir / "store"
    store.mkdir()
    solo = Solo(cluster, port, "--state-bytes", "32M", "--store-url", f"dir:{store}", gateway_flags=("--http-import", "on"))
    folder = solo.write("stock", PROTO, SOURCE)
    solo.deploy(folder)
    access(cluster, solo, port)
    validation_and_reruns(solo)
    suggested_query(solo)
    new_ids(solo)
    round_trip(solo, folder / "stock.wasm")
    removal(solo, crash_and_full_state(solo))
    expiry(solo)
    open_external_call(solo)
    restore_after_removal(solo, f"dir:{store}")


def failover(cluster):
    count = 300000
    folder = cluster.workdir / "stock"
    folder.mkdir()
    (folder / "stock.proto").write_text(f'syntax = "proto3";\npackage stock.v1;\nimport "maroon/options.proto";\n{PROTO}')
    (folder / "stock.c").write_text(f'#include "stock.h"\n{SOURCE}')
    (folder / "Makefile").write_text(apps.makefile("stock"))
    (cluster.workdir / "many.csv").write_text(many_rows(count, 9 * 2**30))
    cluster.start(etcd=1, gateways=2, node_keys={**c.CALM, "state-bytes": "256M"}, gateway_keys={"http-import": "on"})
    cluster.ctl("app", "deploy", folder, "--yes")
    leader = cluster.leader()
    survivor = cluster.admin((leader + 1) % 3)
    process = start_import(cluster.workdir, ",".join(cluster.gateway_addresses), "stock.Item", "many.csv")
    wait_until(lambda: row_count(survivor) > 0, 300, "the import has begun", interval=0.005)
    cluster.nodes[leader].kill()
    cluster.gateways[0].kill()
    assert process.poll() is None
    print(finish(process, f"{count} rows"))
    wait_until(lambda: row_count(survivor) == count, 60, "all rows are there")
    assert int(http.call(cluster.gateway_addresses[1], SERVICE, "Await", {"id": 9 * 2**30}).headers["maroon-tx-id"]) >= 10 * 2**30
    cluster.nodes[leader].start()
    cluster.wait_equal(300)
    cluster.ctl("app", "remove", "stock", "--yes")
    cluster.wait_equal(300)


if __name__ == "__main__":
    scenario.application(failover if "--failover" in sys.argv else one_node, root="--failover" in sys.argv)
