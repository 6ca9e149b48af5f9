"""The example `agent` runs 200 turns against a mock model, and its node is killed in the middle. Each request carries the whole
conversation, and the stored transcript has each message once."""
import json
import threading
import urllib.parse

from lib import cluster as c
from lib import http, local, mock, payout, scenario, typescript
from lib.process import wait_until
from lib.solo import Solo

SERVICE = "agent.v1.Agent"
PROMPT = "Plan a trip."
TURNS = 200
KILL_TURN = 100
REPLY_BYTES = 4096


def expected_transcript():
    """The model's reply of turn N is at position 2 * N - 1."""
    messages = [{"role": "ROLE_USER", "text": PROMPT}]
    for turn in range(1, TURNS + 1):
        messages.append({"role": "ROLE_ASSISTANT", "text": f"Turn {turn}: ".ljust(REPLY_BYTES, "x")})
        if turn < TURNS:
            messages[-1]["toolCalls"] = [{"id": f"call {turn}", "name": "search", "arguments": json.dumps({"query": f"hotel {turn}"})}]
            messages.append({"role": "ROLE_TOOL", "text": f"found hotel {turn}", "toolCallId": f"call {turn}"})
    return messages


TRANSCRIPT = expected_transcript()


def without_defaults(messages):
    return [{name: value for name, value in message.items() if value} for message in messages]


class Services(mock.Server):
    """Serves the model and the search. The reply of KILL_TURN waits until `killed` is set."""

    def __init__(self):
        super().__init__()
        self.wrong_turns = []
        self.halfway, self.killed = threading.Event(), threading.Event()

    def respond(self, request):
        if request.path.startswith("/search?q="):
            request.reply(200, f"found {urllib.parse.unquote_plus(request.path.partition('=')[2])}")
        else:
            request.reply(200, {"choices": [{"message": self.complete(request.json()["messages"])}]})

    def complete(self, messages):
        turn = (len(messages) + 1) // 2
        if [message["content"] for message in messages] != [message["text"] for message in TRANSCRIPT[:2 * turn - 1]]:
            self.wrong_turns.append(turn)
        if turn == KILL_TURN:
            self.halfway.set()
            self.killed.wait()
        reply = TRANSCRIPT[2 * turn - 1]
        return {"content": reply["text"],
                "tool_calls": [{"id": call["id"], "type": "function", "function": call} for call in reply.get("toolCalls", [])]}


def stored_transcript(solo):
    messages, token = [], None
    while token != "":
        answer = solo.call(SERVICE, "GetTranscript", {"conversation": "trip", "pageToken": token or ""})
        assert answer.status == 200, answer
        messages, token = messages + answer.json()["messages"], answer.json()["nextPageToken"]
    return without_defaults(messages)


def run(cluster):
    typescript.prepare(c.absolute(c.BUILD), cluster.workdir)
    services = Services()
    outside, address = cluster.workdir / "outside.conf", payout.free_address()
    outside.write_text(f"[agent.v1.Actions]\nurl = http://{address}\nheader = Authorization: Bearer {payout.SECRET}\n")
    solo = Solo(cluster, local.free_port(), gateway_flags=("--outside-file", outside))
    solo.ctl("app", "example", "agent", "--lang", "ts")
    solo.deploy("agent")
    payout.start_worker(cluster, cluster.workdir / "agent", address, services, OPENAI_API_KEY="sk-test", OPENAI_BASE_URL=services.url,
                        SEARCH_URL=f"{services.url}/search")

    started = solo.call(SERVICE, "Run", {"conversation": "trip", "prompt": PROMPT}, {"Prefer": "respond-async"})
    assert started.status == 202, started

    def ended():
        state = http.request(solo.address, started.headers["location"], timeout=60).json()
        return state.get("state") == "executed" and state

    wait_until(lambda: services.halfway.is_set() or ended(), 400, f"the agent reaches turn {KILL_TURN}", interval=0.5, alive=[solo.node])
    assert services.halfway.is_set(), ended()
    solo.node.kill()
    services.killed.set()
    solo.node.start()
    solo.wait_ready()

    state = wait_until(ended, 400, "the agent ends", interval=0.5, alive=[solo.node])
    assert state.get("result") == {"answer": TRANSCRIPT[-1]["text"], "turns": TURNS}, state
    assert not services.wrong_turns, services.wrong_turns
    assert stored_transcript(solo) == TRANSCRIPT


if __name__ == "__main__":
    typescript.download(c.absolute(c.BUILD))
    scenario.application(run, root=False)
