"""The console's sign-in and proxy, without a browser: with no token, with a token, and on a secured cluster."""
import json

from lib import cluster as c
from lib import http, local, mock, scenario
from lib.identities import write_private
from lib.process import wait_until
from lib.reader import READER, Reader
from lib.solo import Solo

TOKEN = "console-test-token-0123456789"
NODE, GATEWAY = "/console/api/nodes/0", "/console/api/gateway"
SESSIONS_MAX = 64


def reflect(request):
    """Stands in for a gateway. It returns the request that it got, and claims that this is HTML."""
    headers = {name.lower(): value for name, value in request.headers.items()}
    request.reply(200, {"path": request.path, "body": request.body.decode(), **headers}, {"Content-Type": "text/html"})


class User:
    def __init__(self, reader, tls=False):
        self.address, self.tls, self.headers = reader.address, tls, {}

    def ask(self, path, body=None, **headers):
        return http.request(self.address, path, "GET" if body is None else "POST", body, {**self.headers, **headers}, 120, self.tls)

    def sign_in(self, token=TOKEN):
        answer = self.ask("/console/api/sign-in", json.dumps({"token": token}))
        if answer.status == 200:
            self.cookie = answer.headers["set-cookie"]
            self.headers = {"cookie": self.cookie.split(";")[0], "maroon-console": answer.json()["key"]}
        return answer.status

    def change(self, query="change=retry&nonce=5", **headers):
        return self.ask(f"{NODE}/v1/tasks/change", query, **headers).status

    def rights(self):
        session = self.ask("/console/api/session").json()
        assert bool(session["nodes"]) == session["canRead"], session
        return session["canRead"], session["canAct"]


def stop(solo, reader):
    for process in (reader.process, solo.gateway, solo.node):
        process.kill()


def check_open(cluster):
    solo = Solo(cluster, local.free_port(), secure=False)
    reader = Reader(cluster, solo, "open")
    user = User(reader)
    page = user.ask("/console/calls/17")
    assert page.body == user.ask("/").body and "script-src 'self';" in page.headers["content-security-policy"], page
    assert user.ask("/", **{"if-none-match": page.headers["etag"]}).status == 304
    assert user.rights() == (True, True) and user.sign_in() == 409
    assert user.change(origin=reader.url) == 202
    assert user.change(origin="http://other.example") == 403 and user.change(host="other.example") == 403
    assert user.change("change=cancel&nonce=6&ID=5") == 400, "a misspelled argument must reach the node, which refuses it"
    assert user.change("change=cancel nonce=6") == user.change("") == 400
    assert user.ask(f"{NODE}/v1/applications/schema?code={'0' * 64}").status == 404
    for path, body in ((f"{NODE}/v1/snapshot", None), (f"{NODE}/v1/handover", "a=b"), (f"{NODE}/v1/status", "a=b"),
                       ("/console/api/nodes/1/v1/status", None), (f"{NODE}/v1/tasks/../snapshot", None), (f"{GATEWAY}/v1/monitor", None),
                       (f"{GATEWAY}/../x", None), (f"{GATEWAY}/v1/status", "{}"), ("/console/static/none.js", None)):
        answer = user.ask(path, body)
        assert answer.status == 404 and "maroon-relayed" not in answer.headers, (path, answer)
    advice = "/console/api/advice"
    assert user.ask(advice, "[]").status == user.ask(advice, json.dumps({"id": "1" * 300000})).status == 400
    assert user.ask(advice, json.dumps({"stage": 5, "outside": [None, {"held": []}], "undo": 7})).json()["choices"] == []
    solo.node.kill()
    answer = user.ask(f"{NODE}/v1/status")
    assert answer.status == 502 and solo.admin in answer.json()["message"], answer
    stop(solo, reader)


def check_token(cluster, token_file):
    mirror = mock.Server(reflect)
    solo = Solo(cluster, local.free_port(), "--admin-token-file", token_file, "--admin-token-for", "data", secure=False)
    reader = Reader(cluster, solo, "token", {"gateway": f"http://127.0.0.1:{mirror.server_port}/"})
    user = User(reader)
    assert user.rights() == (False, False) and user.ask(f"{NODE}/v1/status").status == user.change() == 401
    assert user.sign_in("wrong") == user.sign_in("x" * 600) == 401 and user.ask("/console/api/sign-in", "[").status == 400
    assert user.sign_in() == 200 and "; HttpOnly; SameSite=Strict" in user.cookie and TOKEN not in user.cookie
    assert user.rights() == (True, True) and user.ask(f"{NODE}/v1/tasks").status == 200 and user.change() == 202
    assert user.change(**{"maroon-console": "1"}) == user.change(cookie="") == 401, "a session needs both of its secrets"

    answer = user.ask(f"{GATEWAY}/a.v1.B/C?message=a%26b&other=1", authorization=f"Bearer {TOKEN}")
    assert answer.json().keys() == {"path", "body", "host", "accept"} and answer.json()["path"] == "/a.v1.B/C?message=a%26b", answer
    assert answer.headers["content-type"].startswith("text/plain")
    large = "x" * 3000000  # the response is streamed
    seen = user.ask(f"{GATEWAY}/a.v1.B/C", large, **{"maroon-gateway-token": "typed", "idempotency-key": "k"}).json()
    assert (seen["authorization"], seen["idempotency-key"], seen["body"] == large) == ("Bearer typed", "k", True)

    assert user.ask("/console/api/sign-out", "{}").status == 200 and user.change() == 401
    users = [User(reader) for _ in range(SESSIONS_MAX + 1)]
    assert {each.sign_in() for each in users} == {200}
    assert sum(each.rights()[1] for each in users) == SESSIONS_MAX
    write_private(token_file, "another-token-0123456789\n")
    assert users[-1].change() == 401 and users[-1].rights() == (False, False)
    write_private(token_file, TOKEN)
    stop(solo, reader)


def check_secured(cluster, token_file):
    solo = Solo(cluster, local.free_port(), "--admin-token-file", token_file, secure=True)
    # Even a reader whose own certificate may do everything must not lend it to a change.
    reader = Reader(cluster, solo, "secured", {"identity-file": cluster.identities.issue("strong", "admin", "--host", "127.0.0.1")})
    assert User(reader).sign_in() == 426
    anonymous, certified = User(reader, reader.tls(None)), User(reader, reader.tls("admin"))
    assert anonymous.rights() == (False, False) and certified.rights() == (True, False)
    assert certified.ask(f"{NODE}/v1/tasks").status == certified.ask(f"{GATEWAY}/v1/services").status == 200
    assert certified.change() == certified.ask(f"{GATEWAY}/echo.v1.Echo/Echo", "{}").status == 403
    assert anonymous.ask("/console/api/methods").status == anonymous.ask("/console/api/advice", "{}").status == 401
    wait_until(lambda: certified.ask("/console/api/methods").json()["samples"], 120, "the reader samples a secured node", 0.5)
    for user in (anonymous, certified):
        assert user.sign_in() == 200 and user.cookie.endswith("; Secure")
        assert user.ask(f"{NODE}/v1/tasks").status == 200 and user.change() == 202
    changes = [line for line in map(json.loads, (cluster.workdir / "data/audit.log").read_text().splitlines()) if line["event"] == "start"]
    assert [(line["auth"], line["name"]) for line in changes] == [("token", "")] * 2, changes


def run(cluster):
    token_file = write_private(cluster.workdir / "token", TOKEN + "\n")
    check_open(cluster)
    check_token(cluster, token_file)
    check_secured(cluster, token_file)


if __name__ == "__main__":
    scenario.main(run, programs=(c.NODE, c.GATEWAY, c.CTL, READER), root=False)
