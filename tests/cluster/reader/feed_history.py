"""One reader: call histories, log lines, `task show --history`, cursors that are ahead or gone, and clients that don't read."""
import concurrent.futures
import json
import pathlib

from lib import cluster as c
from lib import feed, mock, scenario
from lib.local import free_port
from lib.process import wait_until
from lib.reader import READER, Reader
from lib.solo import Solo

LIMIT_BYTES = 1 << 20


def call(solo, method, message, status=200, **headers):
    answer = solo.call(feed.NOTES, method, message, headers)
    assert answer.status == status, answer
    return answer.headers["maroon-tx-id"]


def get(reader, path):
    answer = reader.request(path)
    assert answer.status == 200, answer
    return answer.json()


def history(reader, number, limit=1000):
    reader.wait_current()  # the route itself waits only 2 s
    page = get(reader, f"/v1/calls/{number}/history?limit={limit}")
    events = page["events"]
    while page["more"]:
        assert len(page["events"]) == limit
        page = get(reader, f"/v1/calls/{number}/history?limit={limit}&after={page['cursor']}")
        events += page["events"]
    return events


def outline(events):
    def word(event):
        flags = [flag for flag in ("first", "compensating", "failed") if event.get(flag)]
        return " ".join([event["type"], *flags, *(event[key] for key in ("op", "state", "action", "code") if key in event)])
    return [word(event) for event in events]


def check_transactions(solo, reader):
    events = history(reader, call(solo, "Put", {"id": 1, "bodyText": "<b>\u001b"}))
    assert outline(events) == ["step first", "log", "row put", "end ok"], events
    assert events[0]["method"] == f"{feed.NOTES}/Put" and events[2]["row"]["bodyText"] == "<b>\u001b", events
    assert events[3]["response"] == {"id": "1"}
    events = history(reader, call(solo, "Fail", {"id": 2}, 409))
    assert outline(events) == ["step first failed aborted", "log", "log", "end aborted"] and events[3]["message"] == "on purpose", events
    row = history(reader, call(solo, "Put", {"id": 3, "bodyText": "x" * 20000}))[2]
    assert row["key"] == {"id": "3"} and row["rowBytes"] > 20000 and "row" not in row
    assert history(reader, 12345) == []


def check_durable_calls(solo, reader):
    saga = call(solo, "Saga", {"id": 10}, 409)
    events = history(reader, saga)
    assert outline(events) == ["step first", "row put", "compensation registered", "wait", "step", "row put", "wait", "step", "row put",
                               "wait", "step failed aborted", "log aborted", "step compensating", "log", "row delete",
                               "compensation succeeded ok", "step compensating", "end aborted"], outline(events)
    assert events[3]["for"].startswith("until ") and int(events[4]["waitedUs"]) >= 1000 and events[13]["call"] == saga
    assert history(reader, saga, 3) == events
    printed = [solo.ctl("task", "show", saga, "--history", *flags).stdout.split("\n\n", 1)[1]  # without the call's age
               for flags in (("--applications", "echo"), ("--reader", reader.address))]
    assert printed[0] == printed[1] and 'notes.Note {"id":"10"} is deleted' in printed[0], printed
    assert r"drop 10\nfor good" in printed[0], printed

    family = call(solo, "Family", {"id": 300})
    events = history(reader, family)
    assert outline(events) == ["step first", "child started", "wait", "child ended ok", "step", "external requested", "wait",
                               "external attempt", "external responded ok", "step", "end ok"], outline(events)
    assert events[6]["for"] == events[7]["name"] == "notes.v1.Post/Send" and events[-1]["response"] == {"id": "77"}
    child = history(reader, events[1]["id"], 100)
    assert outline(child[:2]) == ["created", "step first"] and child[0]["parent"] == family
    assert [event["row"]["size"] for event in child if event["type"] == "row"] == list(range(300))

    late = call(solo, "Late", {"id": 99}, 202, prefer="respond-async")
    wait_until(lambda: history(reader, late), 120, "the call waits")
    solo.ctl("task", "cancel", late, "--yes")
    wait_until(lambda: history(reader, late)[-1]["type"] == "end", 120, "the call ends")
    events = history(reader, late)
    assert outline(events) == ["step first", "wait", "operator cancel", "step failed canceled", "log canceled", "end canceled"], events
    assert events[1]["for"] == "Note id 99"
    return saga


def check_logs(solo, reader, saga):
    def texts(query):
        return [line["text"] for line in get(reader, f"/v1/logs?{query}")["lines"]]
    assert texts("after=0&limit=3") == ["put 1", "put 2", "about to fail"]
    assert texts(f"method={feed.NOTES}/Fail") == ["put 2", "about to fail"] and texts("level=error") == ["about to fail"]
    assert texts(f"call={saga}&limit=1") == ["drop 10\nfor good"]
    assert texts("method=notes&limit=2") == texts("application=notes")[-2:]
    assert texts("method=notes.v1.Note") == texts("application=other") == []
    cursor = get(reader, "/v1/logs")["cursor"]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        waiting = pool.submit(texts, f"after={cursor}&wait=60&level=info")
        call(solo, "Drop", {"id": 3})
        call(solo, "Put", {"id": 4})
        assert waiting.result() == ["put 4"]


def check_arguments(reader):
    for path in ("changes?after=17", "changes?after=0123456789abcdef-", "changes?tables=", "changes?follow=2", "logs?level=loud",
                 "changes?cursor=x", "changes?follow=0&table=a.B",
                 "logs?limit=0", "logs?wait=61", "logs?call=x", "logs?after=1.x", "calls/1/history?limit=10001"):
        assert reader.request(f"/v1/{path}").status == 400, path
    for path in ("", "1", "x/history", "0/history", "18446744073709551615/history", "1/history/"):
        assert reader.request(f"/v1/calls/{path}").status == 404, path
    assert reader.request("/v1/changes?after=0123456789abcdef-1").status == 410


def check_cursor_ahead(solo, reader, cluster_id):
    """The reader waits, and sends nothing at or before the cursor."""
    ahead = reader.wait_current() + 20
    with reader.open(f"/v1/changes?after={cluster_id}-{ahead}") as stream:
        assert json.loads(stream.readline())["op"] in ("commit", "schema")
        ids = [call(solo, "Put", {"id": 5}) for _ in range(25)]
        epochs = []
        while (record := json.loads(stream.readline())).get("tx") != ids[-1]:
            epochs.append(int(record["epoch"]) - (record["op"] == "put"))
        assert min(epochs) >= ahead, epochs


def check_retention(solo, reader, cluster_id, saga):
    """Snapshots that nobody reads hold neither a process nor the reader. Their clients get all rows, and then 410."""
    def children():
        return [pid for path in pathlib.Path(f"/proc/{reader.process.pid}/task").glob("*/children") for pid in path.read_text().split()
                if "State:\tZ" not in pathlib.Path(f"/proc/{pid}/status").read_text()]

    def fill(first, count):
        for number in range(first, first + count):
            call(solo, "Put", {"id": number, "bodyText": "x" * 500000})
        return reader.wait_current()
    early = f"{cluster_id}-{reader.wait_current()}"
    fill(100, 30)
    stalled = [reader.open("/v1/changes?after=snapshot") for _ in range(4)]
    assert reader.request("/v1/changes?after=snapshot").status == 429
    wait_until(lambda: not children(), 120, "the snapshots are written")
    fill(200, 4)
    assert sum(path.stat().st_size for path in (reader.data_dir / "changes").iterdir()) <= LIMIT_BYTES
    records = [json.loads(line) for line in stalled[0]]
    assert sum(len(record.get("row", {}).get("bodyText", "")) == 500000 for record in records) == 30
    assert records[-2]["op"] == "commit" and records[-1]["status"] == 410, records[-1]
    for stream in stalled:
        stream.close()
    assert reader.request(f"/v1/changes?after={early}").status == 410 and history(reader, saga) == []
    wait_until(lambda: reader.metric("maroon_feed_clients") == reader.metric("maroon_feed_snapshots") == 0, 120, "the streams are freed")
    assert reader.metric("maroon_feed_gone_total") == 3


def histories(cluster):
    post = mock.Server(lambda request: request.reply(200, {"id": "77"}))
    (cluster.workdir / "outside.conf").write_text(f"[notes.v1.Post]\nurl = http://127.0.0.1:{post.server_port}\n")
    solo = Solo(cluster, free_port(), gateway_flags=("--outside-file", cluster.workdir / "outside.conf"))
    reader = Reader(cluster, solo, keys={"changes-bytes": LIMIT_BYTES}, environment={"MAROON_COMPILERS": "tcc"})
    solo.ctl("app", "deploy", feed.notes_version(cluster, 1), "--yes")
    cluster_id = f"{reader.status()['clusterId']:016x}"
    check_transactions(solo, reader)
    saga = check_durable_calls(solo, reader)
    check_logs(solo, reader, saga)
    check_arguments(reader)
    check_cursor_ahead(solo, reader, cluster_id)
    check_retention(solo, reader, cluster_id, saga)
    with reader.open("/v1/changes") as stream:
        assert [json.loads(stream.readline())["op"] for _ in range(3)] == ["schema", "commit", "commit"]
        assert reader.process.stop() == 0


if __name__ == "__main__":
    scenario.main(histories, programs=(c.NODE, c.GATEWAY, c.CTL, READER), root=False)
