"""Runs seeded random jobs through queues under faults, and checks the limits after every epoch. See README.md."""
import argparse
import collections
import dataclasses
import itertools
import os
import pathlib
import random
import sys
import tempfile

from repairs import name_id
from runtime import Runtime, decode, encode, fields, items

JOBS, PROVIDER, TASKS = "queued.v1.Jobs", "queued.v1.Provider", "maroon.v1.Tasks"
SECOND = 1_000_000
CARRY_US = SECOND // 10
OK, EXHAUSTED, CODES = 0, 8, 17
CANCEL, PAUSE, RESUME, MOVE, RECONCILE, REPAIR = 1, 3, 4, 5, 8, 9  # enum Change
ANSWERED = 1  # enum Outcome
STRICT = 50705  # the number of the option
STATE_BYTES = 1  # the number of the setting
UNDOING, PAUSED, ENDED = 2, 3, 4  # enum Stage
METHODS = ("Outer", "Plain", "Inner", "Paced")
OUTER, PLAIN, INNER, PACED, SHARED = range(5)
Limits = collections.namedtuple("Limits", "concurrency interval_us backlog total", defaults=(10000, 1 << 32))
LIMITS = {1: {OUTER: Limits(1, 0, 4, 7), INNER: Limits(2, SECOND // 5, 5), PACED: Limits(0, SECOND // 2)},  # by version
          2: {OUTER: Limits(3, 0, 3), INNER: Limits(1, 0, 8), PACED: Limits(0, 3 * SECOND)}}
ROUTES = [[OUTER], [OUTER], [INNER], [PACED], [PACED], [OUTER, INNER], [OUTER, PLAIN, INNER, PACED], [PLAIN, OUTER], [PLAIN, INNER]] * 2
ROUTES += [[OUTER, OUTER], [OUTER, INNER, OUTER], [INNER, PLAIN, OUTER], [OUTER, PLAIN, OUTER]]  # these could deadlock
# An unknown field whose tag or length takes six bytes. The decoder accepts it, so it must not hide the key.
PADDED = b"", bytes.fromhex("f8808080800000"), bytes.fromhex("7a81808080800000")


@dataclasses.dataclass
class Call:
    route: list  # the methods of its ancestors, and then its own
    tenant: int
    accepted_us: int
    delay_us: int = 0
    has_bug: bool = False
    started: bool = False
    paused: bool = False
    ending: bool = False
    quiet_us: int = 0  # since when it has not been paused
    ancestors: tuple = ()  # their ids, in the order of the route

    @property
    def key(self):
        return self.route[-1], self.tenant

    @property
    def is_ready(self):
        return not (self.started or self.paused or self.ending or self.delay_us)


class World:
    def __init__(self, runtime, seed, is_strict=False):
        self.runtime, self.random, self.is_strict = runtime, random.Random(seed), is_strict
        self.now_us, self.version, self.events, self.all_paused = SECOND, 1, 0, False
        self.calls, self.jobs = {}, {}  # the living calls by id; (route, tenant) by job
        self.starts = collections.defaultdict(list)  # by key: the times of the starts since the last deployment
        self.serial, self.dumped, self.seen = itertools.count(10, 10), None, collections.Counter()
        runtime.command("create", 0)
        self.epoch()

    def run(self):
        faults = [self.cancel, self.pause, self.pause, self.resume, self.resume, self.move, self.repair, self.repair,
                  self.pause_all, self.deploy, self.crash, self.outage, self.dump, self.restore]
        for action in self.random.choices([self.submit] * 5 + [self.burst] * 2 + self.random.sample(faults, 9), k=70):
            action()
            self.advance(self.random.choice((1, 1000, 50_000, SECOND // 3, SECOND)))
        if self.all_paused:
            self.pause_all()
        for _ in range(100):
            for call in [call for call, state in self.calls.items() if state.paused]:
                self.random.choice((self.resume, self.repair, self.cancel))(call)
            self.reconcile_failures()
            self.advance(20 * SECOND)
            if not self.calls and not self.runtime.command("rows")[0][0]:
                return
        raise AssertionError(f"calls never end, or their rows stay: {self.calls}")

    # ---- epochs ----

    def epoch(self, *command, accept=lambda results: None):
        self.now_us += 1
        results = self.runtime.command(*command or ("epoch", self.now_us))
        accept(results)
        started, children = [], []
        while page := items(self.runtime.read(JOBS, "Trace", {1: self.events})):
            self.events += len(page)
            for event in page:
                if event[3]:
                    children.append(self.adopt(event[2] + 1, event[4]))
                elif not self.calls[event[4]].started:  # it may start again in its slot
                    self.calls[event[4]].started = True
                    started.append(self.calls[event[4]])
        for call, code, _ in results:
            if code < CODES and self.calls.pop(call, None):
                self.seen["refused child"] += code == EXHAUSTED
        for child in children:
            if child in self.calls and not self.calls[child].started and self.is_held(child):
                del self.calls[child]
                self.seen["held refusal"] += 1
        self.read_stages()
        for call in started:
            self.check_start(call)
        if self.runtime.due_us > self.now_us and not self.all_paused:
            self.check_progress()

    def adopt(self, job, parent):
        route, tenant = self.jobs[job]
        queues = [method for method in route if method != PLAIN]
        assert queues == sorted(set(queues)), f"a child call along {route} was accepted, although it could deadlock"
        child = max(decode(value)[1] for field, value in fields(self.runtime.read(TASKS, "Show", {1: parent})) if field == 11)
        self.calls[child] = Call(route, tenant, self.now_us, ancestors=(*self.calls[parent].ancestors, parent))
        return child

    def is_held(self, call):
        """A full queue fails a child at once. After a restore, that failure waits for reconciliation outside the queue."""
        lines = items(self.runtime.read(TASKS, "List", {3: UNDOING}))
        return any(line[1] == call and line[4] == b"reconciliation (held)" for line in lines)

    def read_stages(self):
        page = {3: 0}
        for call in self.calls.values():
            call.quiet_us = self.now_us if call.paused else call.quiet_us
            call.paused = False
        while True:
            data = self.runtime.read(TASKS, "List", {1: page[3], 3: PAUSED})
            for line in items(data):
                call = self.calls[line[1]]
                call.paused = True
                if self.is_strict and call.key[0] == OUTER and not call.started and b"TRAP_UNREACHABLE" in line[4]:
                    call.started = True  # a bug in its first step keeps the only slot
                    self.seen["kept slot"] += 1
            if not (page := decode(data))[3]:
                break

    def advance(self, duration_us):
        end_us = self.now_us + duration_us
        while self.now_us < end_us or self.runtime.due_us <= self.now_us + 1:
            self.now_us = max(self.now_us, min(end_us, self.runtime.due_us - 1 + self.random.choice((0, 0, 2000))))
            self.epoch()

    # ---- checks ----

    def of_key(self, key):
        return [call for call in self.calls.values() if call.key == key]

    def used_slots(self, key):
        """A call that has ended keeps its slot until its descendants have ended too."""
        holders = {holder for holder, call in self.calls.items() if call.started and call.key == key}
        return len(holders | {holder for call in self.calls.values() for holder, method in zip(call.ancestors, call.route)
                              if (method, call.tenant) == key})

    def free_slots(self, key):
        return max(0, LIMITS[self.version][key[0]].concurrency - self.used_slots(key))

    def check_start(self, call):
        assert self.now_us >= call.accepted_us + call.delay_us, f"{call} started before its delay ended"
        if not (limits := LIMITS[self.version].get(call.key[0])):
            return
        self.seen["start"] += 1
        running = self.used_slots(call.key)
        assert not limits.concurrency or running <= limits.concurrency, f"{running} calls of {call.key} run at once"
        for count, then_us in enumerate(reversed(self.starts[call.key]), 1):
            assert self.now_us - then_us >= count * limits.interval_us - CARRY_US, f"{call.key} exceeds its rate"
        self.starts[call.key].append(self.now_us)
        for other in self.of_key(call.key):
            assert not (other.is_ready and other.accepted_us < call.accepted_us + call.delay_us and other.quiet_us < self.now_us), \
                f"{call} overtook {other}"

    def check_progress(self):
        for call in self.calls.values():
            limits = LIMITS[self.version].get(call.key[0])
            if limits and call.is_ready and (not limits.concurrency or self.free_slots(call.key)):
                assert self.runtime.due_us <= self.now_us + limits.interval_us, f"{call} waits although a slot is free"

    # ---- clients ----

    def submit(self, route=None, tenant=None):
        route, tenant = route or self.random.choice(ROUTES), self.random.randrange(3) if tenant is None else tenant
        self.advance(0)
        job, spawns = next(self.serial), self.random.random() < 0.5
        delay_ms = self.random.choice((0, 0, 1, 2500)) if spawns else 0
        self.jobs.update({job + depth: (route[:depth + 1], tenant) for depth in range(len(route))})
        key, limits = (route[0], tenant), LIMITS[self.version].get(route[0])
        queued = [call for call in self.calls.values() if call.key[0] == route[0] and not call.started]
        is_full = bool(limits) and (sum(call.key == key for call in queued) >= limits.backlog + self.free_slots(key) or
                                    len(queued) >= limits.total + self.free_slots(key))
        request = {1: job, 2: tenant, 3: route, 4: self.random.choice((0, 1, 400, 3000)), 5: delay_ms,
                   6: int(self.random.random() < 0.15), 7: int(self.random.random() < 0.1), 8: int(self.random.random() < 0.3)}
        padded = PADDED[job // 10 % len(PADDED)] + encode(request)
        sent = self.runtime.command("submit", 0, JOBS, "Spawn" if spawns else METHODS[route[0]], padded.hex())[-1][0]

        def accept(results):
            code, data = next(result[1:] for result in results if result[0] == sent)
            assert (code == EXHAUSTED) == is_full, f"the code is {code} with {len(queued)} calls queued for {key[0]}"
            self.seen["refused"] += is_full
            if not is_full:
                self.calls[decode(data)[4] if spawns else sent] = Call(route[:1], tenant, self.now_us, delay_ms * 1000, bool(request[7]))
        self.epoch(accept=accept)

    def burst(self):
        route, tenant = self.random.choice(ROUTES), self.random.randrange(3)
        for _ in range(self.random.randint(2, 7)):
            self.submit(route, tenant)

    # ---- operators and failures ----

    def change(self, change, call=0, target=0):
        self.runtime.submit(TASKS, "Change", {1: change, 2: call, 4: target})
        self.epoch()

    def any_call(self, wanted=lambda call: True):
        return self.random.choice([call for call, state in self.calls.items() if wanted(state)] or [0])

    def end_descendants(self, call):
        """After a restore, canceled calls stay listed until they are reconciled."""
        for state in self.calls.values():
            state.ending |= call in state.ancestors

    def cancel(self, call=0):
        if (call := call or self.any_call()) in self.calls:
            self.calls[call].ending = True
            self.end_descendants(call)
            self.change(CANCEL, call)

    def pause(self):
        if call := self.any_call():
            self.change(PAUSE, call)

    def resume(self, call=0):
        if call := call or self.any_call(lambda call: call.paused):
            self.change(RESUME, call)

    def move(self):
        if call := self.any_call(lambda call: len(call.route) == 1 and not call.delay_us and not call.has_bug):
            self.calls[call].quiet_us = self.now_us + 1
            self.end_descendants(call)
            self.change(MOVE, call)

    def repair(self, call=0):
        if call := call or self.any_call(lambda call: call.paused or self.random.random() < 0.2):
            self.change(REPAIR, call, self.random.choice((0, name_id(JOBS) << 32 | name_id("Plain"))))

    def reconcile_failures(self):
        for line in items(self.runtime.read(TASKS, "List", {3: UNDOING})):
            if line[4] == b"reconciliation (held)":
                self.seen["held failure"] += 1
                self.change(RECONCILE, line[1])

    def pause_all(self):
        self.all_paused = not self.all_paused
        for call in self.calls.values():  # those that were resumed meanwhile return to the line only now
            call.quiet_us = call.quiet_us and self.now_us + 1
        self.change(PAUSE if self.all_paused else RESUME)

    def deploy(self):
        self.version = 3 - self.version
        self.starts.clear()
        self.epoch("deploy", self.version)

    def crash(self):
        self.runtime.command("crash")

    def outage(self):
        self.now_us += self.random.choice((5, 100)) * SECOND

    def dump(self):
        self.runtime.command("dump")
        self.dumped = {call: dataclasses.replace(state) for call, state in self.calls.items()}, self.events, self.version, self.all_paused

    def restore(self):
        if not self.dumped:
            return
        self.runtime.restore(next(self.serial))
        (self.calls, self.events, self.version, self.all_paused), self.dumped = self.dumped, None
        self.all_paused |= bool(self.calls)
        self.starts.clear()
        self.epoch()


def check_rate_after_outage(runtime, jobs, route=(PACED,)):
    """No gateway claims for 15 s, in which 30 jobs start at 2/s. Their requests then share the turns with new starts."""
    runtime.command("create", 0)
    calls = [runtime.submit(JOBS, "Paced", {1: job, 3: list(route), 9: 1}) for job in range(jobs)]
    sent = []  # (time, whether the job started during the outage)
    for now_us in range(SECOND, (19 + jobs // 2) * SECOND, SECOND // 20):
        claim = runtime.submit(TASKS, "Claim", {1: 1, 2: 16 if now_us >= 16 * SECOND else 0, 4: [name_id(PROVIDER)], 5: 1, 9: 1})
        for ask in items(next(data for call, _, data in runtime.command("epoch", now_us) if call == claim)):
            asked = decode(runtime.read(TASKS, "Asked", {1: ask[1]}))
            assert asked[26], "Ask.has_queue_key is not set"
            sent.append((now_us, asked[2] in calls[:30]))
            runtime.submit(TASKS, "Answer", {1: ask[1], 2: 1, 3: ANSWERED})

    assert len(sent) == jobs, f"turns go unused: only {len(sent)} of {jobs} requests were sent"
    for (first, (from_us, _)), (last, (to_us, _)) in itertools.combinations(enumerate(sent), 2):
        assert last - first <= 2 * (to_us - from_us + CARRY_US) / SECOND + 3, f"the requests exceed the rate: {sent[first:last + 1]}"
    assert jobs == 30 or 9 <= sum(is_old for _, is_old in sent[4:24]) <= 11, f"requests and starts do not alternate: {sent}"


def check_default_backlog(runtime):
    """Delayed calls and those of other keys do not count."""
    def accepted(count, tenant, delay_ms=0):
        calls = {runtime.submit(JOBS, "Spawn", {2: tenant, 3: [PACED], 5: delay_ms}) for _ in range(count)}
        return sum(call in calls and code == OK for call, code, _ in runtime.command("epoch", next(times_us)))
    times_us = itertools.count(SECOND)
    runtime.command("create", 0)
    runtime.command("set", STATE_BYTES << 48 | 64 << 20)
    assert accepted(5, 1, delay_ms=60_000) == 5
    assert sum(accepted(1001, 1) for _ in range(10)) == 1 + 10000
    assert accepted(1, 2) == 1


def check_module_rules(runtime, is_rebuilt):
    """Only a rebuilt module inherits older calls, keeps its slot for a child, and cannot leave it then."""
    runtime.command("create", 0)
    first = runtime.submit(JOBS, "Outer", {4: 10_000, 10: 2})
    second = runtime.submit(JOBS, "Outer", {1: 7})
    rekeyed = runtime.submit(JOBS, "Outer", {2: 2, 4: 10_000, 10: 1, 11: 4})
    ended = {call for now_us in range(SECOND, SECOND + 20) for call, code, _ in runtime.command("epoch", now_us) if code == OK}
    lines = {line[1]: line for line in items(runtime.read(TASKS, "List", {}))}
    inherited = [event[2] for event in items(runtime.read(JOBS, "Trace", {})) if event[4] == first]
    assert first in ended and inherited == [2 if is_rebuilt else 0], inherited
    if not is_rebuilt:
        assert {second, rekeyed} <= ended and first not in lines, lines
        return

    assert second not in ended and lines[rekeyed][3] == PAUSED and lines[first][3] == ENDED, lines
    child = int(lines[first][4].split()[2])
    assert lines[first][4] == f"child call {child} {JOBS}/Plain".encode(), lines
    runtime.submit(TASKS, "Change", {1: CANCEL, 2: child})
    assert (second, OK) in [result[:2] for now_us in range(2 * SECOND, 2 * SECOND + 20) for result in runtime.command("epoch", now_us)]


def check_rules_across_upgrade(runtime):
    """The calls of a rebuilt module that began at level 9 keep its rules."""
    runtime.command("create", 9)
    calls = {runtime.submit(JOBS, "Outer", job) for job in ({1: 6, 4: 500}, {4: 10_000, 10: 2}, {1: 7}, {4: 10_000, 10: 1, 11: 4})}
    runtime.command("epoch", SECOND)
    runtime.command("raise", 10)
    ended = {call for now_us in range(2 * SECOND, 2 * SECOND + 40) for call, code, _ in runtime.command("epoch", now_us) if code == OK}
    assert calls <= ended, (calls, ended)
    assert sorted(event[2] for event in items(runtime.read(JOBS, "Trace", {})) if event[4] in calls) == [0, 2, 6, 7]


def strict_copies(modules, folder):
    """Returns copies of the modules in which (maroon.strict) is true."""
    option = encode({STRICT: 1})
    copies = [pathlib.Path(folder, f"strict_{module.name}") for module in modules]
    for module, copy in zip(modules, copies):
        copy.write_bytes(module.read_bytes().replace(option[:-1] + b"\0", option))
    return copies


def check_strict(runtime, level, applies):
    """A bug in a job's first step stops its key's line, and only one of two calls can use a row that both have read."""
    def ended(start_us):
        return [call for now_us in range(start_us, start_us + 20) for call, code, _ in runtime.command("epoch", now_us) if code == OK]
    runtime.command("create", level)
    winner, loser = (runtime.submit(JOBS, "Plain", {4: sleep_ms, 13: 1}) for sleep_ms in (1, 2))
    assert ended(SECOND) + ended(2 * SECOND) == ([winner] if applies else [winner, loser])
    assert [line[1] for line in items(runtime.read(TASKS, "List", {3: PAUSED}))] == ([loser] if applies else [])

    runtime.command("create", level)
    runtime.submit(JOBS, "Spawn", {3: [OUTER], 7: 1})
    behind, other = runtime.submit(JOBS, "Outer", {}), runtime.submit(JOBS, "Outer", {2: 2})
    assert {behind, other} & set(ended(SECOND)) == ({other} if applies else {behind, other})


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=pathlib.Path)
    parser.add_argument("--seeds", type=int, default=40)
    parser.add_argument("--first", type=int, default=1)
    parser.add_argument("--mutant", help="a planted bug of queues, from lib/common/mutants.def")
    options = parser.parse_args()
    os.environ["PLANTED_BUG"] = options.mutant or "none"
    folder, seen = options.build / "tests/durable", collections.Counter()
    with tempfile.TemporaryDirectory() as cache:
        driver = folder / ("driver-mutant" if options.mutant else "driver")
        modules = [folder / f"queued/queued_{version}.wasm" for version in (1, 2)]
        runtime, strict = Runtime(driver, cache, *modules), Runtime(driver, cache, *strict_copies(modules, cache))
        for seed in range(options.first, options.first + options.seeds):
            world = World(strict, seed, is_strict=True) if seed % 3 == 0 else World(runtime, seed)
            try:
                world.run()
            except AssertionError as error:
                sys.exit(f"{error}\nreplay: python3 {__file__} {options.build} --first {seed} --seeds 1")
            seen += world.seen
        for jobs in (30, 70):
            check_rate_after_outage(runtime, jobs)
        check_rate_after_outage(runtime, 30, (PACED, PLAIN, SHARED))
        check_default_backlog(runtime)
        check_module_rules(runtime, is_rebuilt=True)
        check_rules_across_upgrade(runtime)
        check_strict(runtime, 10, applies=False)
        check_strict(strict, 9, applies=False)
        check_strict(strict, 10, applies=True)
        strict.close()
        runtime.close()

        older = pathlib.Path(cache, "older.wasm")
        older.write_bytes((folder / "queued/queued_1.wasm").read_bytes().replace(b"rules_10", b"rules_09"))
        runtime = Runtime(driver, cache, older, folder / "queued/queued_2.wasm")
        check_module_rules(runtime, is_rebuilt=False)
        runtime.close()
    print(f"{options.seeds} seeds: {dict(seen)}")


if __name__ == "__main__":
    main()
