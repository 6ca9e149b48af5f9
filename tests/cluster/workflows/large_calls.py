"""Each 1 MiB limit of durable calls, at the limit and one byte beyond, with default settings; and an agent loop whose request and saved
memory grow to 800 KB.

    large_calls.py [--all]      --all: also the sizes around every boundary between parts
    large_calls.py --legacy     a module with the semantics of 0.2.0"""
import base64
import json
import sys

from lib import failures, http, scenario
from lib.courier import Site
from lib.mock import Server

BROOD = "brood.v1.Brood"
LIMIT = 1 << 20  # of an encoded message
HEAD = 4  # tag and length of a Parcel's data, at these sizes
LONGEST = LIMIT - HEAD
PART = 61440
NOTED = 2  # the counter
TURNS, REPLY_BYTES = 200, 4000
HEADERS = {"Connect-Timeout-Ms": "280000"}


def data(length):
    return (bytes(range(1, 252)) * (length // 251 + 1))[:length]


def parcel(length, binary):
    if binary:
        return bytes([10, length & 127 | 128, length >> 7 & 127 | 128, length >> 14]) + data(length)
    return json.dumps({"data": base64.b64encode(data(length)).decode()}).encode()


def reply_text(turn):
    return f"{turn:04}" * (REPLY_BYTES // 4)


class Mock(Server):
    """Echo returns the request, or `self.response` if that is set. Chat checks the conversation so far."""

    def __init__(self):
        super().__init__()
        self.lengths, self.response = [], None

    def respond(self, request):
        self.lengths.append(len(request.body))
        content = self.response or request.body
        if request.path.endswith("/Chat"):
            conversation = request.json()
            turn = len(conversation.get("messages", []))
            intact = conversation.get("messages", []) == [reply_text(i) for i in range(turn)] and conversation["temperature"] == 0.25
            content = {"text": reply_text(turn), "scores": {"turn": turn + 0.5 if intact else -1}}
        request.reply(200, content, {"Content-Type": request.headers["Content-Type"]})


def call(site, method, message, **headers):
    return http.call(site.address, BROOD, method, message, timeout=290, headers=HEADERS | headers)


def succeeds(site, method, length, **more):
    answer = call(site, method, {"count": length, **more})
    assert answer.status == 200 and answer.json()["count"] == length, (method, length, answer)


def refused(site, method, length, text, limit=LIMIT, **more):
    """The call exceeds the limit in its first step."""
    message = failures.logged(site.admin, call(site, method, {"count": length, **more}).expect(422).json()["message"])
    assert f": {text}" in message and str(limit) in message, (method, length, message)


def pauses_for_its_response(site, started):
    reason = failures.paused(site.admin, started)
    assert reason.startswith("the response is too large") and str(LIMIT) in reason, reason


def request(site):
    answer = call(site, "Consume", json.loads(parcel(LONGEST, False)))
    assert answer.status == 200 and answer.json()["count"] == LONGEST, answer
    assert call(site, "Consume", json.loads(parcel(LONGEST + 1, False))).json()["code"] == "resource_exhausted"


def response(site, lengths):
    """The response arrives on the connection, on a retry with the same key, and by the call's id."""
    for length in lengths:
        expected = json.loads(parcel(length, False))
        for _ in range(2):
            answer = call(site, "Produce", {"count": length}, **{"Idempotency-Key": f"produce-{length}"})
            assert answer.status == 200 and answer.json() == expected, length
        started = site.begin("Produce", {"count": length})
        assert site.result(started)["result"] == expected, length
        assert "ago: ok" in site.ctl("task", "show", started)
    pauses_for_its_response(site, site.begin("Produce", {"count": LONGEST + 1}))


def children(site):
    succeeds(site, "AskChild", LONGEST, more=7)
    refused(site, "AskChild", LONGEST, "the step starts too much at once", 8 * LIMIT, more=8)
    refused(site, "AskChild", LONGEST + 1, "the message brood.v1.Parcel is too large")
    succeeds(site, "HearChild", LONGEST)
    parent = site.begin("HearChild", {"count": LONGEST + 1})
    child, = site.wait(lambda: http.request(site.admin, f"/v1/tasks/show?id={parent}").json().get("children"), "the child starts")
    pauses_for_its_response(site, child["id"])


def external(site, mock, lengths):
    for binary in (False, True):
        mock.lengths.clear()
        for length in lengths:
            succeeds(site, "Relay", length, binary=binary)
        refused(site, "Relay", LONGEST + 1, "the message brood.v1.Parcel is too large", binary=binary)
        mock.response = parcel(LONGEST + 1, binary)
        assert f"{LIMIT + 1} bytes" in site.wait_held(site.begin("Relay", {"count": LONGEST, "binary": binary}))
        mock.response = None
        assert len(mock.lengths) == len(lengths) + 1, "each request was sent once"


def compensations(site, mock):
    mock.lengths.clear()
    assert call(site, "Compensate", {"count": LONGEST}).json()["code"] == "aborted"
    assert mock.lengths == [LIMIT] and call(site, "Read", {"id": NOTED}).json()["value"] == LONGEST
    refused(site, "Compensate", LONGEST, "the requests of the call's compensations", 4 * LIMIT, more=3)
    refused(site, "Compensate", LONGEST + 1, "the message brood.v1.Parcel is too large")


def saved_memory(site):
    succeeds(site, "Hold", LIMIT)
    refused(site, "Hold", LIMIT * 5 // 4 * 8 // 9 + 1, "the method has", LIMIT * 5 // 4)  # 8 saved bytes take 9


def agent(site, mock):
    mock.lengths.clear()
    answer = call(site, "Converse", {"count": TURNS})
    assert answer.status == 200 and answer.json()["count"] == TURNS * REPLY_BYTES, answer
    assert len(mock.lengths) == TURNS


def legacy_failures(site):
    """Without (maroon.semantics) = 2, a limit also fails a call in a later step, and the client gets the details."""
    for method, prefix in (("Produce", ""), ("HearChild", "the child failed: ")):
        message = call(site, method, {"count": LONGEST + 1}).expect(422).json()["message"]
        assert message.startswith(f"{prefix}the response is too large") and str(LIMIT) in message, message


def large_calls(cluster):
    mock = Mock()
    url = f"url = http://127.0.0.1:{mock.server_port}\npause-ms = 10\ntimeout-ms = 300000\n"
    services = f"[brood.v1.Mirror]\n{url}[brood.v1.Binary]\n{url}encoding = proto\n[brood.v1.Model]\n{url}"
    if "--legacy" in sys.argv:
        site = Site(cluster, "", application="brood", legacy=True)
        legacy_failures(site)
        return
    site = Site(cluster, services, application="brood")
    boundaries = range(PART, LIMIT, PART) if "--all" in sys.argv else (PART, 2 * PART)
    lengths = [boundary - HEAD + step for boundary in boundaries for step in (0, 1)] + [LONGEST]
    request(site)
    response(site, lengths)
    children(site)
    external(site, mock, lengths)
    compensations(site, mock)
    saved_memory(site)
    agent(site, mock)


if __name__ == "__main__":
    scenario.application(large_calls, root=False)
