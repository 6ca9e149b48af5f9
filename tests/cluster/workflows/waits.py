"""Durable calls through a cluster: all nodes are killed at any moment, nodes are replaced in turn, and everything is off while calls
are due. Each call goes on, once, never before its time; ordinary calls are answered beside a crowd that is overdue. What operators do
to many calls at once: maroonctl task."""
import concurrent.futures
import json
import random
import threading
import time

from lib import cluster as c
from lib import apps, http, scenario
from lib.process import wait_until

WAITS = "waits.v1.Waits"
CROWD = 3000
PORTION = 250  # begun by one call


def call(cluster, method, message, timeout=120, headers=None):
    answer = http.call(cluster.gateway_addresses[0], WAITS, method, message, timeout, headers)
    assert answer.status in (200, 202), (method, message, answer)
    return answer.json()


def begin(cluster, method, plan):
    return call(cluster, method, plan, headers={"prefer": "respond-async"})["id"]


def sums(cluster):
    """Of all calls' rows."""
    total, after = {"calls": 0, "ended": 0, "moreThanOnce": 0, "early": 0}, "0"
    while True:
        page = call(cluster, "Sum", {"id": after})
        for name in total:
            total[name] += int(page[name])
        after = page["after"]
        if after == "0":
            return total


def goes_on(cluster, call_id):
    """The gateway says so as soon as it says anything."""
    answer = http.request(cluster.gateway_addresses[0], f"/v1/tx/{call_id}")
    assert answer.status == 503 or answer.json()["state"] == "waiting", answer
    return answer.status != 503


def state(cluster, call_id):
    """Whoever is ready to wait hears nothing of nodes that are away for a while, nor of a gateway that has to learn a version."""
    answer = http.request(cluster.gateway_addresses[0], f"/v1/tx/{call_id}", headers={"Prefer": "wait=60"}, timeout=90)
    assert answer.status == 200, answer
    return answer.json()


def wait_ended(cluster, count):
    """All that began came to its end, each once."""
    wait_until(lambda: sums(cluster)["ended"] == count, 120, f"{count} calls have ended", alive=cluster.nodes)
    found = sums(cluster)
    assert found == {"calls": count, "ended": count, "moreThanOnce": 0, "early": 0}, found
    cluster.wait_equal()


def killed_at_any_moment(cluster, chance):
    """Sleeps and watchers, steps of which run all the time; then node after node."""
    for number in range(100):
        begin(cluster, "Sleep", {"steps": "60", "sleepUs": str(chance.randrange(1000, 150000))})
        if number % 4 == 0:
            begin(cluster, "Watch", {"steps": "8", "mark": f"m{number % 3}"})
    one = begin(cluster, "Watch", {"steps": "1", "mark": "end"})
    ended = begin(cluster, "Watch", {"steps": "1", "mark": "begin"})
    call(cluster, "Set", {"name": "begin", "value": "1"})

    def ask():
        assert state(cluster, ended)["state"] == "executed"
        wait_until(lambda: goes_on(cluster, one), 60, "the gateway knows where a call stands")
    for round_ in range(3):
        time.sleep(chance.random())
        cluster.restart(meanwhile=ask)
        for mark in range(3):
            call(cluster, "Set", {"name": f"m{mark}", "value": str(round_ + 1)})
    for index in range(3):
        cluster.restart(index)
        for mark in range(3):
            call(cluster, "Set", {"name": f"m{mark}", "value": "1"})
    call(cluster, "Set", {"name": "end", "value": "1"})
    wait_ended(cluster, 127)


class Caller(threading.Thread):
    """Ordinary calls, one after the other: when each was answered."""

    def __init__(self, cluster):
        super().__init__()
        self.cluster, self.answered, self.longest, self.ended, self.error = cluster, [], 0.0, False, None

    def run(self):
        while not self.ended and not self.error:
            began = time.monotonic()
            try:
                call(self.cluster, "Set", {"name": "calls", "value": "1"})
            except (OSError, AssertionError) as error:
                self.error = error
            self.answered.append(time.monotonic())
            self.longest = max(self.longest, self.answered[-1] - began)


def due_while_off(cluster):
    """A crowd is overdue when the cluster comes back."""
    before = sums(cluster)["calls"]
    for _ in range(CROWD // PORTION):
        call(cluster, "Crowd", {"count": str(PORTION), "steps": "1", "sleepUs": "6000000"})
    wait_until(lambda: sums(cluster)["calls"] == before + CROWD, 60, "all calls sleep", alive=cluster.nodes)
    for node in cluster.nodes:
        node.kill()
    time.sleep(7)
    for node in cluster.nodes:
        node.start()
    caller = Caller(cluster)
    caller.start()
    wait_until(lambda: sums(cluster)["ended"] == before + CROWD, 120, "the crowd has ended", alive=cluster.nodes)
    caller.ended = True
    caller.join()
    wait_ended(cluster, before + CROWD)
    assert not caller.error and caller.answered, caller.error
    print(f"{len(caller.answered)} ordinary calls beside {CROWD} overdue ones, the longest took {caller.longest * 1000:.0f} ms", flush=True)


def operators(cluster):
    """Many calls at once, and one."""
    for _ in range(4):
        call(cluster, "Crowd", {"count": str(PORTION), "steps": "1", "sleepUs": "3600000000"})
    one = begin(cluster, "Watch", {"steps": "1", "mark": "never"})
    shown = json.loads(cluster.ctl("task", "show", one, "--json"))
    assert shown["stage"] == "waiting" and "Mark" in shown["waitsFor"], shown
    cluster.ctl("task", "pause", one)
    call(cluster, "Set", {"name": "never", "value": "1"})
    assert [line["id"] for line in json.loads(cluster.ctl("task", "list", "--stage", "paused", "--json"))] == [one]
    cluster.ctl("task", "resume", one)
    wait_until(lambda: json.loads(cluster.ctl("task", "show", one, "--json"))["stage"] == "ended", 60, "it went on")
    clock = next(line for line in cluster.ctl("task", "list").splitlines() if line.startswith(f"{WAITS}/Yearly"))
    assert "@yearly" in clock and "-01-01 00:00:00" in clock, clock
    cluster.ctl("task", "pause", "--all", "--yes")
    wait_until(lambda: any("calls are paused" in alarm for alarm in cluster.status(0)["alarms"]), 60, "an alarm says so")
    cluster.ctl("task", "resume", "--all", "--yes")
    history = cluster.ctl("task", "show", one, "--history")
    assert "starts" in history and "resumes after" in history and "ends: ok" in history and '"steps":"1"' in history, history
    print(history, flush=True)
    assert f"{4 * PORTION} calls" in cluster.ctl("task", "cancel", f"{WAITS}/Sleep", "--yes")
    wait_until(lambda: not json.loads(cluster.ctl("task", "list", "--json")), 60, "all have ended")
    cluster.wait_equal()


def replace(path, *changes):
    text = path.read_text()
    for old, new in changes:
        assert text.count(old) == 1, old
        text = text.replace(old, new)
    path.write_text(text)


def moved(cluster):
    """A call that waits begins again in the version that came after it, in which steps count a hundred. What it did stays. Fields of
    that version are taken and given from the first call on, also by the gateway that knew none of them when the call began."""
    with concurrent.futures.ThreadPoolExecutor() as pool:
        answer = pool.submit(call, cluster, "Watch", {"steps": "1", "mark": "moved"}, 300, {"connect-timeout-ms": "300000"})
        one = wait_until(lambda: json.loads(cluster.ctl("task", "list", "--json")), 60, "it waits")[0]["id"]

        def version():
            shown = json.loads(cluster.ctl("task", "show", one, "--json"))
            return shown["stage"] == "waiting" and shown["version"]
        first = version()
        folder = cluster.workdir / "waits"
        replace(folder / "waits.proto", ("uint64 late_us = 6;", "uint64 hundreds = 7;\n  uint64 late_us = 6;"),
                ("uint64 value = 2;", "uint64 value = 2;\n  uint64 moves = 3;"))
        replace(folder / "waits.c", ("call->steps++;", "call->steps += 100;\n    call->hundreds++;"),
                ("response->value += request->value;", "response->value += request->value;\n    response->moves += request->moves;"))
        print(cluster.ctl("app", "deploy", str(folder), "--yes"), flush=True)
        assert call(cluster, "Set", {"name": "other", "moves": "2"})["moves"] == "2"
        assert version() == first
        assert "done" in cluster.ctl("task", "move", one)
        wait_until(lambda: version() not in (False, first), 60, "it waits in the new version")
        call(cluster, "Set", {"name": "moved", "value": "1"})
        result = answer.result()
    assert (result["steps"], result["hundreds"]) == ("101", "1"), result
    ended = state(cluster, one)
    assert ended["state"] == "executed" and ended["result"] == result, ended
    cluster.wait_equal()


def waits(cluster):
    seed = random.randrange(1 << 30)
    print(f"seed {seed}", flush=True)
    cluster.start(nodes=3, gateways=1, etcd=1, node_keys=c.CALM)
    cluster.deploy(cluster.build_application(apps.SOURCES / "waits"))
    killed_at_any_moment(cluster, random.Random(seed))
    due_while_off(cluster)
    operators(cluster)
    moved(cluster)
    for index in range(3):
        status = cluster.status(index)
        assert not status["alarms"], status


if __name__ == "__main__":
    scenario.application(waits)
