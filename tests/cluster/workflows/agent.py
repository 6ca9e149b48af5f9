"""The example `agent` runs 200 turns against a mock model, and its node is killed in the middle. Each request carries the whole
conversation, each turn has one idempotency key, and the stored transcript has each message once."""
import collections
import threading

from lib import cluster as c
from lib import http, local, mock, scenario, typescript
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
            messages[-1]["toolCalls"] = [{"name": "search", "input": {"query": f"hotel {turn}"}}]
            messages.append({"role": "ROLE_TOOL", "text": f"found hotel {turn}"})
    return messages


TRANSCRIPT = expected_transcript()


def without_defaults(messages):
    return [{name: value for name, value in message.items() if value} for message in messages]


class Services(mock.Server):
    """Serves Llm and Web. The reply of KILL_TURN waits until `killed` is set."""

    def __init__(self):
        super().__init__()
        self.keys, self.wrong_turns = collections.defaultdict(set), []
        self.halfway, self.killed = threading.Event(), threading.Event()

    def respond(self, request):
        if request.path == "/agent.v1.Web/Search":
            request.reply(200, {"summary": f"found {request.json()['query']}"})
        else:
            request.reply(200, self.complete(request.headers["Idempotency-Key"], request.json()["messages"]))

    def complete(self, key, messages):
        turn = (len(messages) + 1) // 2
        self.keys[turn].add(key)
        if without_defaults(messages) != TRANSCRIPT[:2 * turn - 1]:
            self.wrong_turns.append(turn)
        if turn == KILL_TURN:
            self.halfway.set()
            self.killed.wait()
        return TRANSCRIPT[2 * turn - 1]


def stored_transcript(solo):
    messages = []
    while True:
        answer = solo.call(SERVICE, "GetTranscript", {"conversation": "trip", "position": len(messages)})
        assert answer.status == 200, answer
        if not answer.json().get("messages"):
            return without_defaults(messages)
        messages += answer.json()["messages"]


def run(cluster):
    typescript.prepare(c.absolute(c.BUILD), cluster.workdir)
    services = Services()
    outside = cluster.workdir / "outside.conf"
    outside.write_text("".join(f"[agent.v1.{name}]\nurl = http://127.0.0.1:{services.server_port}\n" for name in ("Llm", "Web")))
    solo = Solo(cluster, local.free_port(), gateway_flags=("--outside-file", outside))
    solo.ctl("app", "example", "agent", "--lang", "ts")
    solo.deploy("agent")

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
    assert {turn: len(keys) for turn, keys in services.keys.items()} == dict.fromkeys(range(1, TURNS + 1), 1), services.keys
    assert stored_transcript(solo) == TRANSCRIPT


if __name__ == "__main__":
    typescript.download(c.absolute(c.BUILD))
    scenario.application(run, root=False)
