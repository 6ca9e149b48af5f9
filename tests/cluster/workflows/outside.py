"""Durable calls and what they ask of others, through two gateways of which one is killed: a service that is busy, breaks off, says
nothing and repeats secrets; one key over all attempts; each errand done once; the secret in no stored byte.
With --legacy, the nodes load the application through the key `applications`, without (maroon.semantics) = 2."""
import pathlib
import subprocess
import sys
import threading

from lib import cluster as c
from lib import http as client
from lib import failures, maroonctl, scenario
from lib.errand import ACCOUNT, ERRANDS, MARK, SECRET, STUBBORN, begin, fetch
from lib.process import wait_until

LEGACY = "--legacy" in sys.argv


def each_way(cluster, shelf):
    """Whatever the service does, the method goes on once, and one key was used."""
    stars = "*" * len(SECRET)
    for number, wish in enumerate(("tea", "busy", "breaks")):
        answer = fetch(cluster.gateway_addresses[number % 2], wish, wish)
        assert answer.status == 200 and answer.json() == {"name": wish, "item": f"{MARK}: {wish} for {ACCOUNT}", "steps": 1}, answer
        assert len(set(shelf.keys(wish))) == 1, shelf.requests
    assert len(shelf.keys("busy")) == len(shelf.keys("breaks")) == 3
    answer = fetch(cluster.gateway_addresses[0], "refused", "refused")
    if LEGACY:
        assert answer.status == 400 and answer.json() == {"code": "failed_precondition", "message": f"{stars} has no credit"}, answer
    else:
        assert failures.logged(cluster.admin(0), answer.expect(500).json()["message"]).endswith(f": {stars} has no credit")
    assert len(shelf.keys("refused")) == 1
    answer = fetch(cluster.gateway_addresses[0], "fits", "fits")
    assert answer.status == 200 and answer.json()["item"] == "x" * 200, answer
    assert len({key for _, key, _ in shelf.requests}) == 5


def undone(cluster, shelf):
    """A call that failed is undone by an outside call, repeated until it succeeds; then its client hears why it failed."""
    message = {"name": "regret", "wish": "hold-undo"}
    sent = client.call(cluster.gateway_addresses[0], ERRANDS, "Regret", message, headers={"Prefer": "respond-async"}).json()
    wait_until(lambda: shelf.keys("hold-undo"), 60, "the service is asked to undo it")
    state = client.request(cluster.gateway_addresses[1], f"/v1/tx/{sent['id']}").json()
    assert state["state"] == "undoing", state
    shelf.undo.set()
    ended = client.request(cluster.gateway_addresses[1], f"/v1/tx/{sent['id']}", headers={"Prefer": "wait=60"}, timeout=90).json()
    assert ended["state"] == "executed" and (ended["code"], ended["message"]) == ("aborted", "on second thoughts"), ended
    assert len(shelf.keys("hold-undo")) == 1


def killed(cluster, shelf):
    """The gateway that makes the outside call is killed in the midst, and so is who waited for the answer there. The other one makes the
    call again, and whoever repeats the request there gets the answer. Meanwhile others use the row that the call will write."""
    headers = {"Idempotency-Key": "the one that is held"}
    sent = client.call(cluster.gateway_addresses[0], ERRANDS, "Fetch", {"name": "held", "wish": "hold"},
                       headers={**headers, "Prefer": "respond-async"})
    assert sent.status == 202, sent
    wait_until(lambda: shelf.keys("hold"), 60, "the service is asked")
    first = shelf.requests[-1][2]
    victim = [address.split(":")[0] for address in cluster.gateway_addresses].index(first)
    other = cluster.gateway_addresses[1 - victim]
    state = client.request(other, f"/v1/tx/{sent.json()['id']}").json()
    assert state["state"] == "waiting" and "Shelf" in state["waitsFor"], state
    cluster.gateways[victim].kill()
    other_nap = client.call(other, ERRANDS, "Nap", {"name": "held", "timeUs": "1"})
    assert other_nap.status == 200 and other_nap.json()["steps"] == 1, other_nap
    answers = []
    repeat = threading.Thread(target=lambda: answers.append(fetch(other, "held", "hold", headers)))
    repeat.start()
    wait_until(lambda: len(shelf.keys("hold")) == 2, 60, "the other gateway asks, too")
    shelf.held.set()  # both are answered; one of them is nobody's any more
    repeat.join()
    assert answers[0].status == 200 and answers[0].json()["steps"] == 2, answers
    assert len(set(shelf.keys("hold"))) == 1, shelf.requests
    assert answers[0].headers["maroon-tx-id"] == sent.json()["id"]
    ended = client.request(other, f"/v1/tx/{sent.json()['id']}").json()
    assert ended["state"] == "executed" and ended["result"] == answers[0].json(), ended
    assert fetch(other, "held", "hold", headers).json() == answers[0].json() and len(shelf.keys("hold")) == 2
    cluster.gateways[victim].start()
    wait_until(lambda: client.request(cluster.gateway_addresses[victim], "/readyz", timeout=2).status == 200, 60, "the first one is back",
               alive=[cluster.gateways[victim]])


def leader_killed(cluster):
    """Clients wait for calls that sleep while the leader is killed: each is answered once its call ends, which happened once."""
    answers = {}

    def nap(name):
        message = {"name": name, "timeUs": "1500000"}
        answers[name] = client.call(cluster.gateway_addresses[int(name) % 2], ERRANDS, "Nap", message)
    naps = [threading.Thread(target=nap, args=(str(number),)) for number in range(30)]
    for thread in naps:
        thread.start()

    def awaited():
        return sum(client.metrics(address)["maroon_durable_calls_awaited"] for address in cluster.gateway_addresses)
    wait_until(lambda: awaited() + len(answers) >= len(naps), 60, "all sleep, or have ended during a stall")
    leader = cluster.leader()
    cluster.nodes[leader].kill()
    for thread in naps:
        thread.join()
    wrong = {name: answer for name, answer in answers.items() if answer.status != 200 or answer.json()["steps"] != 1}
    assert len(answers) == len(naps) and not wrong, wrong
    cluster.nodes[leader].start()
    cluster.wait_executed(leader)


def begun_by_a_call(cluster):
    """A call that no client sent has an id, too: any gateway tells of it, and lets clients wait for its end."""
    started = client.call(cluster.gateway_addresses[0], ERRANDS, "Start", {"name": "begun", "timeUs": "2000000"}).json()
    for address in cluster.gateway_addresses:
        state = client.request(address, f"/v1/tx/{started['id']}").json()
        assert state["state"] == "waiting" and state["id"] == started["id"] and state["waitsFor"].startswith("until "), state
    ended = client.request(cluster.gateway_addresses[1], f"/v1/tx/{started['id']}", headers={"Prefer": "wait=60"}, timeout=90).json()
    assert ended["state"] == "executed" and ended["result"] == {"name": "begun", "item": "", "steps": 1}, ended


def not_listed(cluster, services):
    """What no gateway has in its file waits, and operators are told on what; what the file says anew holds without a restart."""
    text = services.read_text()
    services.write_text("# nothing\n")
    other = cluster.gateway_addresses[0]
    wait_until(lambda: all(client.metrics(address)["maroon_outside_services"] == 0 for address in cluster.gateway_addresses), 60,
               "the gateways have read the file")
    sent = client.call(other, ERRANDS, "Fetch", {"name": "lost", "wish": "tea"}, headers={"Prefer": "respond-async"}).json()
    wait_until(lambda: "whose outside-file has the service and its url: errand.v1.Shelf" in ctl(cluster, "status"), 60, "an alarm")
    assert "Shelf/Get, which no gateway may call" in ctl(cluster, "task", "list"), ctl(cluster, "task", "list")
    assert "which no gateway may call: add it with its url" in ctl(cluster, "task", "show", sent["id"])
    services.write_text(text)
    ended = client.request(other, f"/v1/tx/{sent['id']}", headers={"Prefer": "wait=60"}, timeout=90).json()
    assert ended["state"] == "executed" and ended["result"]["name"] == "lost", ended
    wait_until(lambda: "ALARM" not in ctl(cluster, "status"), 60, "the alarm ends")


def given_up(cluster, shelf):
    """Nobody ever hears what became of an outside call: the operator gives it up, and then the undo step, too."""
    message = {"name": "regret for ever", "wish": "silent-undo"}
    sent = client.call(cluster.gateway_addresses[0], ERRANDS, "Regret", message, headers={"Prefer": "respond-async"}).json()
    wait_until(lambda: shelf.keys("silent-undo"), 60, "the service is asked to undo it")
    shown = ctl(cluster, "task", "show", sent["id"])
    assert f"maroonctl task skip {sent['id']}" in shown, shown
    assert "skipped" in ctl(cluster, "task", "skip", sent["id"], "--yes")
    ended = client.request(cluster.gateway_addresses[1], f"/v1/tx/{sent['id']}", headers={"Prefer": "wait=60"}, timeout=90).json()
    assert ended["state"] == "executed" and ended["code"] == "aborted", ended
    shown = ctl(cluster, "task", "show", sent["id"])
    assert "skipped     1 by an operator" in shown, shown


def retried(cluster, shelf):
    """An undo step is refused again and again, and the pauses between double to minutes. An operator who says `retry` waits for none."""
    message = {"name": "regret in vain", "wish": "stubborn"}
    sent = client.call(cluster.gateway_addresses[0], ERRANDS, "Regret", message, headers={"Prefer": "respond-async"}).json()
    wait_until(lambda: shelf.keys("stubborn"), 60, "the service is asked to undo it")
    wait_until(lambda: "nothing to retry" in ctl(cluster, "task", "retry", sent["id"]), 60, "it is undone")
    ended = client.request(cluster.gateway_addresses[1], f"/v1/tx/{sent['id']}").json()
    assert ended["state"] == "executed" and ended["code"] == "aborted" and len(shelf.keys("stubborn")) >= STUBBORN, ended


def application_flags(cluster):
    """Commands that execute the log need the modules that the nodes have in their key `applications`."""
    return ("--applications", cluster.workdir / "errand/errand.wasm") if LEGACY else ()


def history(cluster):
    address = cluster.gateway_addresses[0]
    sent = client.call(address, ERRANDS, "Fetch", {"name": "past", "wish": "tea"}, headers={"Prefer": "respond-async"}).json()
    client.request(address, f"/v1/tx/{sent['id']}", headers={"Prefer": "wait=60"}, timeout=90)
    command = [c.absolute(c.CTL), "--admin", cluster.admin(cluster.leader()), "task", "show", sent["id"], "--history"]
    told = ctl(cluster, *command[3:], *application_flags(cluster))
    for line in ("starts", "waits for errand.v1.Shelf/Get", "calls errand.v1.Shelf/Get", "ends: ok"):
        assert line in told, told
    if LEGACY:
        refused = subprocess.run(command, check=False, capture_output=True, text=True)
        assert refused.returncode == 1 and "give --applications as the nodes have it" in refused.stderr, refused


def ctl(cluster, *words):
    """What it prints, from the node that leads."""
    return maroonctl.run(*words, admin=cluster.admin(cluster.leader())).stdout


def holds(path, words):
    return path.is_file() and words.encode() in path.read_bytes()


def secret_is_nowhere(cluster, own):
    """In no journal, snapshot, dump, log or metric. What the same answers said besides is there."""
    leader = cluster.leader()
    seq = int(cluster.status(leader)["execSeq"])
    ctl(cluster, "dump", "now")
    wait_until(lambda: int(cluster.status(leader)["dumps"]["latestSeq"]) >= seq, 60, "the dump is there", alive=cluster.nodes)
    state = ctl(cluster, "dump", "cat", "--json", *application_flags(cluster), "--store-url",
                f"dir:{cluster.workdir / 'store'}")
    assert MARK in state and SECRET not in state
    files = [path for path in pathlib.Path(cluster.workdir).rglob("*") if path != own]
    assert any(holds(path, MARK) for path in files), "the journals have the answers"
    found = [path for path in files if holds(path, SECRET)]
    assert not found, found
    for address in cluster.gateway_addresses:
        assert SECRET not in client.request(address, "/metrics").body.decode()


def outside(cluster):
    shelf, secret, services = begin(cluster, deployed=not LEGACY)
    each_way(cluster, shelf)
    undone(cluster, shelf)
    killed(cluster, shelf)
    leader_killed(cluster)
    begun_by_a_call(cluster)
    not_listed(cluster, services)
    given_up(cluster, shelf)
    retried(cluster, shelf)
    history(cluster)
    cluster.wait_equal()
    secret_is_nowhere(cluster, secret)


if __name__ == "__main__":
    scenario.application(outside)
