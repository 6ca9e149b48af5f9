"""`maroonctl status` and `maroonctl task`, as an operator reads them, of a node that this test plays: calls that wait for long, a
history that the node does not keep, lists of several pages, and a method whose name is a prefix of another.
test_task.py MAROONCTL"""
import http.server
import json
import subprocess
import sys
import threading
import urllib.parse

NOW_US = 10 ** 15
MINUTE_US = 60 * 10 ** 6


def call(number, minutes, waits_for, stage="waiting", usual_minutes=2):
    return {"id": str(number), "method": "shop.v1.Shop/Checkout", "stage": stage, "waitsFor": waits_for, "steps": "2", "version": "1",
            "begunUs": str(NOW_US - minutes * MINUTE_US), "changedUs": str(NOW_US - minutes * MINUTE_US),
            "usualWaitUs": str(usual_minutes * MINUTE_US)}


CALLS = [call(1, 9, "payments.v1.Payments/Pay"), call(2, 7, "payments.v1.Payments/Pay"), call(3, 900, "until 2026-12-24 03:00:00"),
         call(4, 900, "Order id 17", usual_minutes=0), call(5, 3, "payments.v1.Payments/Refund", "undoing"),
         call(6, 900, "Order id 17", "paused")]
CHANGES = []  # the query of each POST
ANSWERS = {"/v1/status": {"node": "0", "role": "leader", "durableCalls": {"living": "6", "undoing": "1"}},
           "/v1/applications": {"leads": True, "orders": []},
           "/v1/tasks/clock": {"methods": [{"method": "shop.v1.Shop/Close", "every": "0 3 * * *", "nextUs": str(NOW_US), "running": "6",
                                            "leftOut": "2"}]},
           "/v1/tasks/show": {**CALLS[0], "undo": [], "outside": [], "logicalTimeUs": str(NOW_US)}}


def page(query):
    """Examines two calls. As with the system tables of level 7, a change would match the method by prefix."""
    examined = [one for one in CALLS if int(one["id"]) > int(query.get("after", 0))][:2]
    tasks = [one for one in examined if query.get("method") in (None, one["method"]) and query.get("stage") in (None, one["stage"])]
    return {"tasks": tasks, "count": str(len(CALLS)), "after": "0" if examined[-1] is CALLS[-1] else examined[-1]["id"],
            "logicalTimeUs": str(NOW_US), "unknownMethod": query.get("method") not in (None, *(one["method"] for one in CALLS)),
            "ambiguous": "method" in query}


class Node(http.server.BaseHTTPRequestHandler):
    """In memory: it has neither a snapshot nor epochs to hand out."""

    def do_GET(self):
        path, _, query = self.path.partition("?")
        answer = page(dict(urllib.parse.parse_qsl(query))) if path == "/v1/tasks" else ANSWERS.get(path)
        self.send(200 if answer else 404, answer or {"message": "there is none"})

    def do_POST(self):
        CHANGES.append(dict(urllib.parse.parse_qsl(self.path.partition("?")[2])))
        ANSWERS["/v1/applications"]["orders"].append({"nonce": CHANGES[-1].pop("nonce"), "code": "ok", "message": '{"count": "1"}'})
        self.send(202, {"message": "ordered"})

    def send(self, status, answer):
        body = json.dumps(answer).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, format, *arguments):
        pass


def check_advice(ctl):
    plain = ANSWERS["/v1/tasks/show"]
    pay = {"id": "9", "service": "a.v1.Bank", "method": "Pay", "key": "k-1", "resolvable": True, "logicalTimeUs": str(NOW_US)}
    undo = [{"method": "a.v1.Bank/Refund", "attachedTo": "9"}, {"method": "a.v1.Shop/Unpack", "attachedTo": "8"},
            {"method": "a.v1.Shop/Release", "attempts": "3", "dueUs": str(NOW_US), "message": "no stock"}]

    def shown(external, **call):
        ANSWERS["/v1/tasks/show"] = {**plain, "outside": [{"id": "9"}], "undo": undo, "children": [{"id": "8"}], **call}
        ANSWERS["/v1/tasks/outside"] = {**pay, **external}
        choices = json.loads(ctl("task", "show", "1", "--json").stdout)["choices"]
        return ctl("task", "show", "1").stdout, [choice["command"] for choice in choices]

    text, commands = shown({"untaken": True})
    assert "outside-file, as the section [a.v1.Bank]" in text and commands == ["cancel", "move", "pause"], text
    assert "Refund, only if a.v1.Bank/Pay succeeds" in text and "Unpack, only if child call 8 succeeds" in text, text
    assert "Release, attempts: 3, next at 2001-09-09 01:46:40 UTC: no stock" in text, text
    text, commands = shown({"held": True, "message": "unusable: no response"})
    assert "remedy  ask the service" in text and "may do the work twice" in text and commands[:2] == ["resolve", "retry"], text
    text, commands = shown({"leaseUs": str(NOW_US + 10**6), "message": "429"})
    assert "next attempt at 2001-09-09 01:46:41 UTC" in text and "twice" not in text and commands[0] == "retry", text
    assert "remedy      delete rows" in shown({}, waitsFor="room (parked)")[0]
    assert "task resume 1 --reconciled" in shown({}, restored=True)[0]
    ANSWERS["/v1/tasks/show"] = plain


def main():
    node = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Node)
    threading.Thread(target=node.serve_forever, daemon=True).start()

    def ctl(*words):
        return subprocess.run([sys.argv[1], "--admin", f"127.0.0.1:{node.server_address[1]}", *words], capture_output=True, text=True,
                              timeout=60, check=False)
    said = ctl("status")
    long = [line for line in said.stdout.splitlines() if line.startswith("CALL")]
    assert long == ["CALL 5 shop.v1.Shop/Checkout has been compensating for 3 min",
                    "CALL 1 shop.v1.Shop/Checkout has waited for payments.v1.Payments/Pay for 9 min; "
                    "recent calls waited at most 2 min"], said
    said = ctl("task", "list")
    assert said.stdout.splitlines()[-1].split() == ["shop.v1.Shop/Close", "0", "3", "*", "*", "*", "2001-09-09", "01:46:40", "6", "2",
                                                    "-"], said
    ANSWERS["/v1/tasks/clock"]["methods"][0].update(method=CALLS[0]["method"], zone="Europe/Berlin")
    assert "schedule    0 3 * * * in Europe/Berlin" in (said := ctl("task", "show", "1")).stdout, said
    check_advice(ctl)
    del ANSWERS["/v1/tasks/clock"]
    assert (said := ctl("task", "list")).stdout.splitlines()[-1] == "not ended: 6" and not said.stderr, said
    said = ctl("task", "show", "1", "--history")
    assert said.returncode == 1 and "waits for   payments.v1.Payments/Pay" in said.stdout, said
    assert "needs `durability = disk`" in said.stderr, said

    CALLS[3]["method"] = CALLS[5]["method"] = "shop.v1.Shop/Check"
    said = ctl("task", "cancel", "shop.v1.Shop/Check", "--yes")
    assert said.stdout == "cancel: 2 calls\n" and CHANGES == [{"change": "cancel", "id": "4"}, {"change": "cancel", "id": "6"}], said
    said = ctl("task", "cancel", "shop.v1.Shop/Chec", "--yes")
    assert said.returncode == 1 and "no application has a method" in said.stderr and len(CHANGES) == 2, said
    said = ctl("task", "list", "--json", "--count", "5")
    assert len(json.loads(said.stdout)) == 5 and "more calls match" in said.stderr, said
    CALLS.extend(call(number, 5, "", "undoing") for number in range(7, 14))
    assert "CALL and more: maroonctl task list --stage undoing" in ctl("status").stdout

    assert (said := ctl("task", "resume", "1")).stdout == "1: done\n", said
    ANSWERS["/v1/tasks/show"].update(stage="paused", message="a value is too wide")
    assert (said := ctl("task", "resume", "1")).stdout == "1: resumed, but blocked again: a value is too wide\n", said


if __name__ == "__main__":
    main()
