"""What is done to a cluster under load. A function here is a drill on any cluster that runs (deploy/drills/drill.py NAME) and a
test on one of its own (python3 tests/cluster drill NAME): the same judge looks at both (drill.py).

`run` is a drill.Drill: run.stack does things to nodes (stack.py), run.victim() chooses one, run.note() puts a moment into the
timeline, run.done_at is when it was done, and run.take_over(), run.back() and run.until() wait for what must come of it."""
import dataclasses
import time
import typing

DRILLS = {}


@dataclasses.dataclass
class Entry:
    action: typing.Callable
    words: str
    seconds: float
    takes_node: bool
    max_gap_ms: float
    no_failures: bool


def drill(words, seconds=1.0, takes_node=True, max_gap_ms=0, no_failures=False):
    """Makes a function the drill of its name. Defaults of its flags: `seconds` it stays so, limits of what clients may see."""
    def enter(action):
        DRILLS[action.__name__.replace("_", "-")] = Entry(action, words, seconds, takes_node, max_gap_ms, no_failures)
        return action
    return enter


def for_a_while(run, take, give, taken, given, was=None):
    """Takes a node from the others for --seconds, and gives it back; `was`: as what it comes back, when not as itself."""
    victim, leads = run.victim()
    run.done_at = since = time.monotonic()
    take(victim)
    try:
        run.note(taken.format(victim))
        if leads:
            run.take_over(victim, since)
        time.sleep(run.arguments.seconds)
    finally:
        since = time.monotonic()
        give(victim)
    run.note(given.format(victim))
    run.back(victim, since, was or ("leader" if leads else "follower"))


@drill("stops the leader where it stands, lets it go on after another has taken over")
def pause_leader(run):
    for_a_while(run, run.stack.pause, run.stack.resume, "node {} stands still", "node {} goes on")


@drill("kills a node and starts it again")
def kill_node(run):
    for_a_while(run, run.stack.kill, run.stack.start, "node {} was killed", "node {} is started", "gone")


@drill("cuts a node off from all others and heals the cut", seconds=2.0)
def partition(run):
    for_a_while(run, run.stack.isolate, lambda victim: run.stack.heal(), "node {} is cut off from all others, and from etcd",
                "the cut is healed")


@drill("stops and starts one node after the other", seconds=0.5, takes_node=False, max_gap_ms=500, no_failures=True)
def rolling_restart(run):
    """Followers first, the leader last: one change of leadership."""
    leader = run.until(lambda: run.leader(newer_than=run.began), 30, "a node leads")
    run.done_at = time.monotonic()
    for index in [i for i in range(run.stack.nodes) if i != leader] + [leader]:
        role = (run.watch.status(index) or {}).get("role", "?")
        run.note(f"node {index} ({role}) is stopped")
        run.stack.stop(index)
        run.note(f"node {index} has ended")
        since = time.monotonic()
        run.stack.start(index)
        run.back(index, since, "gone")
        time.sleep(run.arguments.seconds)
