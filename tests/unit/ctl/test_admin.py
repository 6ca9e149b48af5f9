"""How maroonctl retries an admin command, against two scripted nodes. It is given only the first one's address."""
import select
import socket
import subprocess
import sys
import time
import urllib.parse

from lib import mock

CONFIG = ("app", "config", "unset", "shop", "fee")
STALL_S = 4


class Nodes:
    """Node 1 leads at first. Each POST runs the next step, which returns a response, or None to drop the connection."""

    def __init__(self, *steps, stall_s=0):
        self.steps, self.stall_s = list(steps), stall_s
        self.leader, self.term, self.seq, self.value = 1, 1, 10, "1"
        self.servers, self.orders, self.posts = [], [], []

    def respond(self, request):
        node, (path, _, query) = self.servers.index(request.server), request.path.partition("?")
        stall_s, self.stall_s = self.stall_s, 0
        time.sleep(stall_s)
        if request.command == "POST":
            self.posts.append((node, dict(urllib.parse.parse_qsl(query))))
            if response := self.steps.pop(0)(self):
                request.reply(*response)
            request.close_connection = True
            return
        request.reply(200, {
            "/v1/status": {"node": node, "role": "leader" if node == self.leader else "follower", "leader": self.leader, "ready": True,
                           "term": str(self.term), "peers": [{"node": i, "admin": each.address} for i, each in enumerate(self.servers)]},
            "/v1/applications": {"leads": node == self.leader, "execSeq": str(self.seq), "orders": self.orders[-16:]},
            "/v1/settings": {"settings": [{"name": "results-kept", "value": self.value}]}}[path])

    def record(self, nonce):
        self.seq += 1
        self.orders.append({"nonce": nonce, "epoch": str(self.seq), "code": "ok", "message": ""})

    def check(self, words, receivers, error=None, also_listed=()):
        with mock.Server(self.respond) as first, mock.Server(self.respond) as second:
            self.servers = [first, second]
            listed = ",".join((first.address, *also_listed))
            done = subprocess.run([sys.argv[1], "--admin", listed, *words], capture_output=True, text=True, timeout=120, check=False)
        assert done.returncode == bool(error) and (error or "") in done.stderr, done
        marks = [query.pop("retry_after", None) for _, query in self.posts]
        assert self.posts == [(node, self.posts[0][1]) for node in receivers], self.posts
        return marks


def apply(nodes):
    query = nodes.posts[-1][1]
    nodes.value = query.get("value")
    nodes.record(query.get("nonce"))
    return 202, {}


def fail_over(nodes):
    nodes.leader, nodes.term = 1 - nodes.leader, nodes.term + 1


def accept_and_lose(nodes):
    fail_over(nodes)
    return 202, {}


def apply_and_crash(nodes):
    apply(nodes)
    fail_over(nodes)


def apply_and_forget(nodes):
    apply(nodes)
    for other in range(16):
        nodes.record(str(2 * other))


def refuse(status, message, **more):
    return lambda _: (status, {"message": message, **more})


def check_silent_address():
    """After two timeouts, an address is tried at most once in 10 s."""
    with socket.create_server(("127.0.0.1", 0)) as silent:
        started, requests = time.monotonic(), 0
        Nodes(apply).check(CONFIG, [1], also_listed=[f"127.0.0.1:{silent.getsockname()[1]}"])
        while select.select([silent], [], [], 0)[0]:
            silent.accept()[0].close()
            requests += 1
    assert requests <= 2 + (time.monotonic() - started) // 10, requests


def main():
    for words in (CONFIG, ("set", "results-kept", "8192")):
        Nodes(refuse(503, "too many orders wait: ask again"), refuse(409, "this node does not lead"), apply).check(words, [1, 1, 1])
        Nodes(refuse(503, "new text", reason="busy"), refuse(409, "new text", reason="not_leader"), apply).check(words, [1, 1, 1])
        Nodes(refuse(409, "this node does not lead", reason="future")).check(words, [1], error="does not lead")
        Nodes(accept_and_lose, apply).check(words, [1, 0])
        Nodes(fail_over, apply).check(words, [1, 0])
        Nodes(apply_and_crash).check(words, [1])
    assert Nodes(accept_and_lose, apply).check(CONFIG, [1, 0]) == [None, "10"], "only the retry names the epoch of the first attempt"
    Nodes(fail_over).check(("leader", "--handover"), [1])
    Nodes(apply_and_forget).check(CONFIG, [1], error="the outcome is unknown")
    Nodes(apply, stall_s=STALL_S).check(CONFIG, [1])
    check_silent_address()


if __name__ == "__main__":
    main()
