"""Application logs on three nodes: what methods log, traps, failures that no client receives, and the call counters."""
import base64
import itertools
import json
import os
import pathlib
import socket
import time

from lib import cluster as c
from lib import diary, http, maroonctl, scenario, wall_clock
from lib.process import Process, wait_until

TOKEN = "a-token-for-the-logs"
AUTHORIZED = {"Authorization": f"Bearer {TOKEN}"}
MEMORY_BYTES = 64 << 20
DAY_S = 86400
FIRST_AHEAD_S = -int(time.time()) % DAY_S + 3600  # the clocks start at 01:00, because Settle runs at midnight


class Session:
    def __init__(self, cluster):
        self.cluster = cluster
        self.admins = [cluster.admin(index) for index in range(3)]
        self.gateway = cluster.gateway_addresses[0]
        self.token = ["--admin-token-file", cluster.workdir / "token"]
        self.cursors = [0, 0, 0]
        self.epoch = 0  # the newest that the test has seen in an answer or a line
        self.ahead_s = FIRST_AHEAD_S

    def maroonctl(self, *words, **options):
        return maroonctl.run(*self.token, *words, admin=self.admins, **options)

    def saw(self, answer):
        self.epoch = max(self.epoch, int(answer.headers["maroon-epoch"]))
        return answer

    def call(self, method, message, **options):
        return self.saw(diary.call(self.gateway, method, message, **options)).json()

    def settle(self):
        """Waits until all nodes have executed what the test has seen, and returns the epoch at which they agree. Equal statuses
        alone do not show that, because they may all be older than the last answer."""
        wait_until(lambda: all(self.cluster.status(index)["execSeq"] >= self.epoch for index in range(3)), 60,
                   f"all nodes have executed epoch {self.epoch}")
        return self.cluster.wait_equal()[0]

    def write(self, text, count=1, level=1, method="Write", fail_with=0, **options):
        return self.call(method, {"text": base64.b64encode(text).decode(), "count": count, "level": level, "code": fail_with}, **options)

    def page(self, index, query=""):
        return diary.logs(self.admins[index], query, AUTHORIZED)

    def new_lines(self):
        """The lines since the last time, which must be the same on all nodes. Later epochs are left for the next time: a failing
        compensation may be retried between the requests to two nodes."""
        epoch = self.settle()
        pages = [[line for line in self.page(index, f"after={cursor}")["lines"] if int(line["epoch"]) <= epoch]
                 for index, cursor in enumerate(self.cursors)]
        self.cursors = [lines[-1]["sequence"] if lines else cursor for lines, cursor in zip(pages, self.cursors)]
        shared = [[{**line, "sequence": None} for line in lines if not line.get("read")] for lines in pages]
        assert shared[0] == shared[1] == shared[2], [lines[:5] for lines in shared]
        return shared[0]

    def wait_line(self, words, count=1):
        def found():
            lines = [line for line in self.page(0, f"after={self.cursors[0]}")["lines"] if words in line["text"]]
            return len(lines) >= count and lines[-1]
        self.epoch = max(self.epoch, int(wait_until(found, 60, words)["epoch"]))

    def node_log(self, index, words):
        return [line for line in self.cluster.nodes[index].log_path.read_text().splitlines() if words in line]

    def next_day(self):
        """Logical time catches up with the wall clocks when the leader changes. A handover fails during an election."""
        self.ahead_s += DAY_S
        wall_clock.set_clocks(self.cluster, self.ahead_s)
        wait_until(lambda: self.maroonctl("leader", "--handover", status=None).returncode == 0, 120, "another node leads")
        wall_clock.wait_ahead(self.cluster, self.ahead_s, "it is the next day")


def fields_and_levels(s):
    call_id = s.write(b"hello")["value"]
    s.write(b"before failing", level=2, fail_with=5, code="not_found")
    s.write(b"no such level", level=77)
    hello, failed, clamped = s.new_lines()
    assert {key: hello[key] for key in ("application", "method", "call", "level", "kind", "text")} == {
        "application": "diary", "method": "diary.v1.Diary/Write", "call": call_id, "level": "info", "kind": "message", "text": "hello"}
    assert 0 < int(hello["epoch"]) < int(failed["epoch"]) and 0 < int(hello["timeUs"]) < int(failed["timeUs"])
    assert (failed["text"], failed["level"], clamped["level"]) == ("before failing", "warning", "error")
    assert f"info    diary.v1.Diary/Write epoch={hello['epoch']} call={call_id}: hello\n" in s.maroonctl("app", "logs", "diary").stdout
    assert s.maroonctl("app", "logs", "--count", 1).stdout.endswith(": no such level\n")
    assert len(s.maroonctl("app", "logs", "--count", 2).stdout.splitlines()) == 2
    other = s.maroonctl("app", "logs", "shop")
    assert other.stdout == "" and "no log lines from an application named shop" in other.stderr
    assert json.loads(s.maroonctl("app", "logs", "--json", "--count", 1).stdout)["text"] == "no such level"


def reads(s):
    """Only the serving node logs a read, and `app logs` finds it on any node. If a node is slow, the gateway asks others too, and
    finally sends a transaction. The slow node may still serve the read afterwards."""
    numbers = itertools.count()

    def logged(text):
        return [line for index in range(3) for line in s.page(index, "reads=1")["lines"] if line["text"] == text]

    def served_by_one_node():
        word = f"x{next(numbers)}"
        s.write(word.encode(), method="Read")
        lines = logged(f"read {word}")
        return len(lines) == 1 and lines[0]
    line = wait_until(served_by_one_node, 60, "exactly one node serves a read")
    assert line["read"] and "call" not in line
    for first in range(3):
        printed = maroonctl.run(*s.token, "app", "logs", admin=s.admins[first:] + s.admins[:first]).stdout
        assert 1 <= printed.count(f" read: {line['text']}\n") <= len(logged(line["text"])), printed
        assert printed.count(": hello\n") == 1, printed
    s.new_lines()


def sizes(s):
    for first in range(0, 1100, 100):
        s.call("Sweep", {"address": first, "bytes": first + 99})
    lines = s.new_lines()
    assert [(line["text"], line.get("truncated", False)) for line in lines] == [(" " * min(n, 1024), n > 1024) for n in range(1100)]
    s.write(b"a" * 2048)
    s.write(b"a" * 1023 + "€".encode())
    s.write(b"a" * 1021 + "€".encode())
    assert [(line["text"][1020:], line.get("truncated", False)) for line in s.new_lines()] == [("aaaa", True), ("aaa", True), ("a€", False)]


def escapes(s):
    s.write("\x1b[2J\0\n\x7f\x9b\u202e\u2066 é \"".encode() + b"\xff\xc0\x80\xe2\x82")
    line, = s.new_lines()
    assert bytes.fromhex(line["textHex"]).endswith(b"\xff\xc0\x80\xe2\x82")
    printed = s.maroonctl("app", "logs", "--count", 1).stdout
    assert printed.endswith(r': \x1b[2J\x00\n\x7f\u009b\u202e\u2066 é "\xff\xc0\x80\xe2\x82' + "\n"), printed
    as_json = s.maroonctl("app", "logs", "--count", 1, "--json").stdout
    assert as_json.isascii() and "\x1b" not in as_json, as_json


def traps(s):
    s.call("Divide", {"value": "0"}, code="internal")
    s.call("Raw", {"address": MEMORY_BYTES - 4, "bytes": 4})
    for address, length in (MEMORY_BYTES - 4, 5), (0xffffffff, 2), (16, 0xffffffff):
        s.call("Raw", {"address": address, "bytes": length}, code="internal")
    divide, at_the_end, *outside = s.new_lines()
    assert (divide["kind"], divide["code"], divide["level"]) == ("trap", "internal", "error"), divide
    assert "share_of" in divide["text"] and "zero" in divide["text"] and "[maroon:" not in divide["text"], divide
    assert at_the_end["text"] == "\0" * 4 and [line["kind"] for line in outside] == ["trap"] * 3, outside
    s.call("Write", {"count": 1000000}, code="resource_exhausted")  # empty lines count, too
    *lines, last = s.new_lines()
    assert len(lines) > 1000 and last["kind"] == "trap" and "resource_exhausted: the call logs too much" in last["text"], (len(lines), last)
    for index in range(3):
        wait_until(lambda: any("share_of" in line for line in s.node_log(index, "call_failed kind=trap")), 60, "the node logs it")
        assert s.cluster.metric(index, "maroon_call_traps_total") == 5


def background(s):
    s.call("Start", {"value": "50"})
    s.wait_line("background call failed", 51)
    texts = sorted(line["text"] for line in s.new_lines() if line["method"].endswith("/Audit"))
    assert texts == [f"background call failed: failed_precondition: audit {n:03} found\na mistake" for n in range(51)], texts
    for index in range(3):
        logged = wait_until(lambda: s.node_log(index, "call_failed kind=background method=diary.v1.Diary/Audit"), 60, "the node logs it")
        assert len(logged) < 5 and 'audit 000 found?a mistake"' in logged[0], logged
        assert diary.calls(s.admins[index], "Audit", "failed_precondition") == 51


def client_gone(s):
    """The call fails after its client has disconnected, and its compensation fails until it is fixed."""
    body = b'{"value": "7"}'
    host, port = s.gateway.split(":")
    with socket.create_connection((host, int(port))) as client:
        client.sendall(b"POST /diary.v1.Diary/Order HTTP/1.1\r\nHost: %s\r\nContent-Type: application/json\r\n"
                       b"Content-Length: %d\r\n\r\n%s" % (s.gateway.encode(), len(body), body))
        s.wait_line("order 7 waits")
    s.call("Fix", {"value": "2"})
    s.wait_line("the shelf is locked")
    waits, resumes, failed, compensation = [line for line in s.new_lines() if line["kind"] != "scheduled"][:4]
    assert resumes["text"] == "order 7 resumes" and waits["call"] == resumes["call"] == failed["call"] == compensation["call"]
    assert failed["text"] == "durable call failed: aborted: out of stock", failed
    assert compensation["text"] == "compensation diary.v1.Diary/Release failed and will be retried: unavailable: the shelf is locked"
    for kind in "durable", "compensation":
        wait_until(lambda: s.node_log(1, f"call_failed kind={kind}"), 60, "the node logs it")
    assert diary.calls(s.admins[0], "Order", "aborted") == 0  # it has not ended yet


def schedule(s):
    def failures(index):
        return s.cluster.metric(index, "maroon_scheduled_consecutive_failures")
    for _ in range(2):
        before = failures(0)
        s.next_day()
        wait_until(lambda: failures(0) > before, 60, "the run fails")
    s.wait_line("scheduled call failed", 2)
    assert "scheduled call failed: data_loss: totals differ" in [line["text"] for line in s.new_lines()]
    status = s.maroonctl("status", status=None).stdout
    assert "the last run of a scheduled method failed: diary.v1.Diary/Settle (data_loss, " in status and "totals" not in status, status
    listed, = (line for line in s.maroonctl("task", "list").stdout.splitlines() if "Diary/Settle" in line)
    assert "failed in a row: data_loss in call " in listed, listed
    assert "totals differ" in s.maroonctl("task", "show", listed.split()[-1]).stdout

    # A node that crashed replays these failures: they are in its application log, but do not flood its own.
    wait_until(lambda: s.node_log(2, "kind=scheduled"), 60, "the node logs it")
    s.cluster.nodes[2].kill()
    logged, traps_logged = len(s.node_log(2, "kind=scheduled")), len(s.node_log(2, "kind=trap"))
    s.cluster.nodes[2].start()
    s.cluster.wait_executed(2, 300)
    s.cluster.wait_equal(300)
    wait_until(lambda: failures(2) >= 1, 60, "the restarted node knows that the schedule fails")
    if s.page(2)["lines"]:  # otherwise it started from a snapshot
        wait_until(lambda: s.node_log(2, "call_failures_replayed"), 60, "the replay is summarized")
    assert len(s.node_log(2, "kind=trap")) == traps_logged and len(s.node_log(2, "kind=scheduled")) <= logged + 1
    s.cursors[2] = 0

    s.call("Fix", {"value": "1"})
    s.next_day()
    wait_until(lambda: not any(failures(index) for index in range(3)), 60, "the run succeeds")
    assert "scheduled method" not in s.maroonctl("status", status=None).stdout
    for task in s.maroonctl("task", "list").stdout.splitlines():
        if "Diary/Order" in task:
            s.maroonctl("task", "retry", task.split()[0], status=None)
    wait_until(lambda: diary.calls(s.admins[0], "Order", "aborted") == 1, 120, "the durable call is counted when it ends")
    assert diary.calls(s.admins[0], "Release", "ok") == 1 and diary.calls(s.admins[0], "Release", "unavailable") >= 1


def counters(s):
    assert s.cluster.bank("Deposit", {"account": "1", "amount": "5"}).status == 200
    assert s.saw(s.cluster.bank("Withdraw", {"account": "1", "amount": "50"})).status != 200
    s.settle()
    for admin in s.admins:
        assert diary.calls(admin, f"{c.BANK}/Deposit", "ok") == 1 and diary.calls(admin, f"{c.BANK}/Withdraw", "failed_precondition") == 1
        assert diary.calls(admin, "Write", "not_found") == 1 and diary.calls(admin, "Raw", "internal") == 3
    assert sum(diary.calls(admin, "Read", "ok") for admin in s.admins) >= 1


def access(s):
    assert http.request(s.admins[0], "/v1/logs").status == 401
    assert http.request(s.admins[0], "/v1/logs", headers={"Authorization": "Bearer " + "x" * 20}).status == 401
    assert http.request(s.admins[0], "/v1/logs", "POST", headers=AUTHORIZED).status == 405
    for query in "after=x", "after=-1", "after=" + "9" * 30, "reads=yes":
        assert http.request(s.admins[0], "/v1/logs?" + query, headers=AUTHORIZED).status == 400, query
    assert s.page(0, f"after={2 ** 63}")["lines"] == []
    refused = maroonctl.run("app", "logs", "--follow", admin=s.admins, status=1)
    assert refused.stdout == "" and "token" in refused.stderr, refused
    s.maroonctl("app", "logs", "a&b", status=2)


def pause_between_requests(process):
    """A request in flight could time out during the pause, and `app logs` would then turn to another node."""
    def paused():
        process.pause()
        busy = any(os.readlink(fd).startswith("socket:") for fd in pathlib.Path(f"/proc/{process.pid}/fd").iterdir())
        if busy:
            process.resume()
        return not busy
    wait_until(paused, 60, "it has no request in flight", alive=[process])


def follow(s):
    """Lost lines are reported. When the first node dies, another takes over without repeating or dropping a line."""
    command = [c.absolute(c.CTL), "--admin", ",".join(s.admins), *s.token, "app", "logs", "--follow", "--count", "1"]
    s.write(b"follow 0")
    s.settle()
    follower = Process("follow", command, s.cluster.workdir)
    s.cluster.others.append(follower.start())

    def printed(words):
        wait_until(lambda: words in follower.tail(10), 60, f"it prints {words}", alive=[follower])
    printed("follow 0")
    s.write(b"follow 1")
    printed("follow 1")
    pause_between_requests(follower)
    before = s.page(0)["last"]
    for _ in range(3):
        s.write(b"w" * 1000, count=500)
    s.write(b"follow 2")
    s.settle()  # equal hashes, although the nodes' buffers differ
    page = s.page(0, f"after={before}")
    assert int(page["lost"]) + len(page["lines"]) == 1501 and 900 < len(page["lines"]) < 1049, (page["lost"], len(page["lines"]))
    follower.resume()
    printed("follow 2")
    assert f": {page['lost']} log lines were lost" in follower.log_path.read_text()

    s.cluster.nodes[0].kill()
    s.write(b"follow 3")
    printed("follow 3")
    s.cluster.nodes[0].start()
    s.cluster.wait_executed(0, 300)
    s.write(b"follow 4")
    printed("follow 4")
    output = follower.log_path.read_text()
    assert [output.count(f": follow {n}\n") for n in range(5)] == [1] * 5 and output.count("w" * 1000) == len(page["lines"]) - 1
    follower.stop()


def run(cluster):
    folder = diary.build(cluster.workdir)
    (cluster.workdir / "token").write_text(TOKEN + "\n")
    wall_clock.shift_clocks(cluster)
    wall_clock.set_clocks(cluster, FIRST_AHEAD_S)
    cluster.start(nodes=3, gateways=1, etcd=1, node_keys={
        "admin-token-file": cluster.workdir / "token", "admin-token-for": "data", **c.CALM})
    s = Session(cluster)
    s.maroonctl("app", "deploy", folder / "diary.wasm", "--yes")
    wait_until(lambda: http.call(s.gateway, diary.SERVICE, "Write", {}).status == 200, 60, "the gateway serves the diary")
    for step in fields_and_levels, reads, sizes, escapes, traps, counters, access, background, client_gone, schedule, follow:
        print(step.__name__, flush=True)
        step(s)


if __name__ == "__main__":
    scenario.application(run, programs=[wall_clock.LIBRARY], secure=False)  # it tests the admin token
