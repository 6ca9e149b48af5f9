"""Runs programs in the real runtime, among simulated clients, gateways, operators and a provider, and records what they see."""
import collections
import heapq
import itertools
import random

import programs
from offers import PROVIDER_ID, TASKS, Gateway
from runtime import decode, items

PLAYS = "plays.v1.Plays"
SECOND = 1_000_000
OK, CANCELED, FAILED_PRECONDITION, UNAVAILABLE, CODES = 0, 1, 9, 14, 17
LEASE = 255  # the code with which driver.c prints one
UNKNOWN, ANSWERED, NOT_DONE, LEFT = range(4)  # enum Outcome
CANCEL, RETRY, PAUSE, RESUME, RESOLVE, RECONCILE = 1, 2, 3, 4, 7, 8  # enum Change
PHASES = ("started", "finished", "undone", "touched")

# `what` is one of PHASES, or:
#   ended              the client can see the result `value` of `call`
#   sent, processed    the provider has received or processed a request; `value` is its key or its result code
#   unreachable        a gateway could not connect to the provider
#   deployed, outage   `value` is the version, or the length in microseconds
#   canceled, paused, resumed   by an operator; `call` 0 stands for all calls
Record = collections.namedtuple("Record", "what program op value version call time_us", defaults=(None, None, 0, 0, 0, 0))
Request = collections.namedtuple("Request", "ask call method key program op gateway")


class Provider:
    """Does the work once for each key, some time after the request arrives, even if the gateway has given up."""

    def __init__(self, world):
        self.world = world
        self.results, self.waiting = {}, {}  # by key
        self.uses = collections.defaultdict(set)  # by key: (program, op)
        self.ledger = collections.defaultdict(list)  # by (program, op): the keys under which the work was done

    def receive(self, request, respond):
        self.world.record("sent", request.program, request.op, request.key)
        self.uses[request.key].add((request.program, request.op))
        if request.key not in self.waiting:
            self.world.later(self.world.random.choice((0.01, 0.01, 1, 15)), self.process, request)
        self.waiting.setdefault(request.key, (request, []))[1].append(respond)

    def process(self, request):
        if request.key not in self.results:
            refuses = self.world.random.random() < 0.2 if request.method == b"Refund" else request.method != b"Pay"
            self.results[request.key] = FAILED_PRECONDITION if refuses else OK
            self.ledger[request.program, request.op] += [] if refuses else [request.key]
        self.world.record("processed", request.program, request.op, self.results[request.key])
        for respond in self.waiting.pop(request.key)[1]:
            respond(self.results[request.key])


class World:
    def __init__(self, runtime, seed, level, upgrades=False):
        self.runtime, self.random, self.first_level = runtime, random.Random(seed), level
        self.now_us = self.epoch_us = SECOND
        self.claimed_us = 0  # the last epoch with a Claim
        self.timers, self.serial = [], itertools.count(10)
        self.callbacks = {}  # by the id of a transaction in the next epoch
        self.provider = Provider(self)
        self.programs, self.history, self.roots = [], [], {}
        self.events, self.version, self.dumped = 0, 1, None
        self.seen = collections.Counter()
        self.gateways = {}  # those that make offers, by number, even after they have died
        self.senders = set()  # of them, those with a transaction in the next epoch
        self.holders = {}  # by external call: the gateway whose lease has not ended with an Answer
        self.changing = self.all_paused = False
        self.takes_traces, self.traces = not level, {}  # by program: the context with which it started
        runtime.command("create", level)
        if not level:
            self.add_gateways()
        self.epoch()
        faults = [self.touch] * 6 + [self.crash, self.deploy, self.outage, self.cancel, self.cancel, self.pause, self.pause_all]
        self.plan = [self.start] * 8 + self.random.choices(self.random.sample(faults, 7), k=25)
        self.plan += [self.upgrade] if upgrades else [self.dump, self.dump, self.restore, self.restore] * self.random.randrange(2)
        self.plan += [self.replace_gateway] * 3
        self.random.shuffle(self.plan)

    def record(self, what, program=None, op=None, value=0, call=0):
        self.history.append(Record(what, program, op, value, 0, call, self.now_us))

    def later(self, most_s, action, *arguments):
        heapq.heappush(self.timers, (self.now_us + self.random.randint(1, int(most_s * SECOND)), next(self.serial), action, arguments))

    # ---- epochs ----

    def submit(self, service, method, message, callback=None):
        call = self.runtime.submit(service, method, message)
        self.callbacks[call] = callback
        return call

    def epoch(self, *command):
        self.now_us = max(self.now_us, self.epoch_us + 1)
        if self.now_us - self.epoch_us > 30 * SECOND:
            self.record("outage", value=self.now_us - self.epoch_us)
        self.epoch_us = self.now_us
        while self.senders:
            self.senders.pop().heard_us = self.now_us
        results = self.runtime.command(*command or ("epoch", self.now_us))
        while page := items(self.runtime.read(PLAYS, "Trace", {1: self.events})):
            self.history += [Record(PHASES[e[4]], e[2], e[3], e[5], e[6], e[7], e[8]) for e in page]
            self.events += len(page)
        callbacks, self.callbacks = self.callbacks, {}
        for call, code, data in results:
            if code == LEASE:
                self.gateways[call].leased(data)
            elif callbacks.get(call):
                callbacks[call](code, data)
            elif code < CODES and (call in self.roots or call not in callbacks):
                self.record("ended", value=code, call=call)
        asks = {ask: decode(self.runtime.read(TASKS, "Asked", {1: ask})) for ask in self.holders}
        self.holders = {ask: found[6] for ask, found in asks.items() if found[6]}
        if any(gateway.stands() for gateway in self.gateways.values()) and all(asks[ask][7] > self.now_us for ask in self.holders):
            assert not decode(self.waiting())[1], "a call waits although an offer stands"

    def advance(self, duration_us):
        """Runs timers, gateways and epochs. Timers that are due together share an epoch."""
        end_us = self.now_us + duration_us
        while self.now_us < end_us or self.callbacks:
            if not self.callbacks:
                due_us = min(end_us, self.runtime.due_us, *(timer[0] for timer in self.timers[:1]))
                self.now_us = max(self.now_us, due_us + self.random.choice((0, 0, 2000)))
            while self.timers and self.timers[0][0] <= self.now_us:
                _, _, action, arguments = heapq.heappop(self.timers)
                action(*arguments)
            self.epoch()
            self.poll()

    def run(self):
        """Returns the number of rows that the runtime still has for durable calls, long after all should have ended."""
        for action in self.plan:
            self.seen[action.__name__] += action() is not False
            self.advance(self.random.choice((1, 1000, SECOND // 2, 2 * SECOND)))
            self.attend()
        for _ in range(1000):
            self.change(RESUME)
            self.attend()
            self.advance(20 * SECOND)
            if not self.timers and not (rows := self.runtime.command("rows")[0][0]):
                break
        return rows

    # ---- gateways ----

    def fetch(self, ask, gateway=0):
        if (data := self.runtime.read(TASKS, "Asked", {1: ask})) is None:
            return None
        found = decode(data)
        effect = decode(found[9])
        if found[24] != self.traces.get(effect[1], 0):
            delayed = found[2] not in self.roots and any(op.kind == programs.Kind.BEGIN for op in self.programs[effect[1]].ops)
            assert delayed and not found[24], f"external call {ask} has the trace {found[24]}"
        return Request(ask, found[2], found[4], found[5], effect[1], effect[2], gateway)

    def waiting(self):
        return self.runtime.read(TASKS, "Waiting", {1: [PROVIDER_ID]})

    def poll(self):
        if all(timer[2] != self.claim for timer in self.timers):
            waiting = self.waiting()
            missed = [gateway for gateway in self.living() if gateway.has_missed(waiting)]
            if missed or decode(waiting)[1]:
                self.later(self.random.choice((0.001, 0.5)), self.claim, self.random.choice(missed or [None, *self.living()]))

    def living(self):
        return [gateway for gateway in self.gateways.values() if gateway.alive]

    def add_gateways(self):
        while sum(not gateway.draining for gateway in self.living()) < 2:
            gateway = Gateway(self)
            self.gateways[gateway.number] = gateway

    def replace_gateway(self):
        """It dies, or drains."""
        if not self.gateways:
            return False
        gateway = self.random.choice(self.living())
        gateway.alive = gateway.draining = self.random.random() < 0.5
        if gateway.draining:
            gateway.claim()
        self.add_gateways()
        return True

    def release(self, ask, gateway):
        if self.holders.get(ask) == gateway:
            del self.holders[ask]

    def claim(self, offering):
        """Unless `offering` is a gateway with room, the Claim comes from an older gateway."""
        if offering and offering.alive and not offering.claiming and (offering.room() or offering.has_missed(self.waiting())):
            offering.claim()
            return
        gateway = next(self.serial)

        def claimed(code, data):
            assert code == OK, data
            self.claimed_us = self.epoch_us
            for request in filter(None, (self.fetch(ask[1], gateway) for ask in items(data))):
                self.holders[request.ask] = gateway
                self.attempt(request)
        self.submit(TASKS, "Claim", {1: gateway, 2: 100, 4: [PROVIDER_ID], 5: 1}, claimed)

    def answer(self, request, outcome, code=OK, message=b""):
        answer = {1: request.ask, 2: request.gateway, 3: outcome, 4: code, 5: message, 7: request.call}
        if request.gateway not in self.gateways:
            self.submit(TASKS, "Answer", answer, lambda *_: self.release(request.ask, request.gateway))
        elif self.gateways[request.gateway].alive:
            self.gateways[request.gateway].answer(answer)

    def attempt(self, request):
        fate = self.random.choice(["answered"] * 10 + ["no connection", "shutdown", "timeout", "crash", "unusable"])
        if fate in ("no connection", "shutdown"):
            if fate == "no connection":
                self.record("unreachable", request.program, request.op)
            self.later(1, self.answer, request, *((LEFT,) if fate == "shutdown" else (NOT_DONE, UNAVAILABLE)))
            return
        if fate == "crash" and request.gateway in self.gateways:
            self.gateways[request.gateway].calls.remove(request.ask)
        if fate in ("timeout", "unusable"):
            self.later(1, self.answer, request, UNKNOWN, OK, fate.encode() + b": as planned")
        self.provider.receive(request, lambda code: fate == "answered" and self.later(0.01, self.answer, request, ANSWERED, code))

    # ---- clients ----

    def send(self, method, message):
        return self.random.choice([self, *self.living()]).submit(PLAYS, method, message)

    def generate(self):
        return programs.generate(self.random, self.random.choice([programs.racy] * 4 + [programs.steady]))

    def start(self):
        number, program = len(self.programs), self.generate()
        self.programs.append(program)
        if self.takes_traces and number % 2:
            self.traces[number] = bytes([number]) * 24
            self.runtime.command("trace", number)
        self.roots[self.send("Run", {1: number, 3: [dict(enumerate(op, 1)) for op in program.ops]})] = number

    def touch(self):
        for number in range(len(self.programs))[-4:]:
            self.send("Touch", {1: number, 2: self.random.randrange(programs.CELLS)})

    # ---- operators ----

    def change(self, change, call=0, resolution=None):
        """The history gets a resume before it takes effect, and a pause afterwards."""
        if change in (CANCEL, RESUME):
            self.record("canceled" if change == CANCEL else "resumed", call=call)
        self.submit(TASKS, "Change", {1: change, 2: call, 5: resolution or {}})
        self.changing = True
        self.epoch()
        self.changing = False
        if not call and change in (PAUSE, RESUME):
            self.all_paused = change == PAUSE
        if change == PAUSE:
            self.record("paused", call=call)

    def any_call(self):
        calls = items(self.runtime.read(TASKS, "List", {}))
        return bool(calls) and self.random.choice(calls)[1]

    def cancel(self):
        return (call := self.any_call()) and self.change(CANCEL, call)

    def pause(self):
        if call := self.any_call():
            self.change(PAUSE, call)
            self.later(1, self.touch)
            self.later(12, self.change, RESUME, call)
        return call

    def pause_all(self):
        self.change(PAUSE)
        self.later(1, self.touch)
        self.later(12, self.change, RESUME)

    def attend(self):
        """Releases held calls as the manual says, after asking the provider."""
        for ask in items(self.runtime.read(TASKS, "Holds", {})):
            if (request := self.fetch(ask[1])) is None or request.key in self.provider.waiting:
                continue
            if self.provider.ledger[request.program, request.op]:
                self.seen["resolve"] += 1
                self.record("processed", request.program, request.op, OK)
                self.change(RESOLVE, request.call, {1: request.key})
            elif not self.lost_work(request.program):
                self.seen["reconcile"] += 1
                root = next(call for call, number in self.roots.items() if number == request.program)
                self.change(RECONCILE, self.random.choice((root, request.call)))
                if decode(self.runtime.read(TASKS, "Asked", {1: request.ask}) or b"")[19]:  # an ordinary hold remains
                    self.change(RETRY, request.call)
            elif not any(other and other.call == request.call and self.provider.ledger[other.program, other.op]
                         for other in (self.fetch(held[1]) for held in items(self.runtime.read(TASKS, "Holds", {})))):
                self.change(RETRY, request.call)
        self.reconcile_failures()

    def reconcile_failures(self):
        """Reconciling a call also releases the calls that it started, so the operator waits while one of those could repeat lost work."""
        lines = items(self.runtime.read(TASKS, "List", {}))
        held = [line[1] for line in lines if line[4] == b"reconciliation (held)"]
        if not held:
            return
        starts = {record.call: record for record in reversed(self.history) if record.what == "started"}
        running = [starts.get(line[1]) for line in lines if line[1] not in held]
        for call in held:
            start = starts.get(call)
            if not (start and self.lost_work(start.program)
                    and any(not other or other.program == start.program and other.op > start.op for other in running)):
                self.seen["held failure"] += 1
                self.change(RECONCILE, call)

    def lost_work(self, number):
        """Whether the provider has done work for this program that the cluster does not know about."""
        known = {record.op for record in self.history if record.what == "processed" and record.program == number and record.value == OK}
        return any(keys and program == number and op not in known for (program, op), keys in self.provider.ledger.items())

    def deploy(self):
        self.version = 3 - self.version
        self.record("deployed", value=self.version)
        self.epoch("deploy", self.version)

    def upgrade(self):
        self.takes_traces = True
        self.runtime.command("raise", self.first_level + 1)
        self.epoch()
        self.add_gateways()

    # ---- failures ----

    def crash(self):
        self.runtime.command("crash")

    def outage(self):
        self.now_us += self.random.choice((5, 100)) * SECOND

    def dump(self):
        self.runtime.command("dump")
        self.dumped = list(self.history), dict(self.roots), self.events, self.version, self.epoch_us, dict(self.holders)

    def restore(self):
        """The old cluster stops, and the provider finishes its requests. The gateways move to the new cluster without their calls."""
        if not self.dumped:
            return False
        for request, _ in list(self.provider.waiting.values()):
            self.provider.process(request)
        self.timers.clear()
        self.runtime.restore(next(self.serial))
        self.history, self.roots, self.events, self.version, self.epoch_us, self.holders = self.dumped
        self.all_paused = True
        for gateway in self.gateways.values():
            gateway.join()
        self.dumped = None
        if items(self.runtime.read(TASKS, "List", {})):
            self.record("paused")
        self.later(12, self.change, RESUME)
        return True
