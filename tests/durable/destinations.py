"""Three real runtimes call each other through simulated gateways, over a network that loses, delays and misroutes requests. One partition
joins late, with a key store that is too small, and later hangs. Each credit and each compensation must take effect exactly once."""
import argparse
import collections
import hashlib
import itertools
import os
import pathlib
import random
import sys
import tempfile

from offers import TASKS
from repairs import name_id
from runtime import Runtime, decode, items
from world import ANSWERED, CODES, FAILED_PRECONDITION, NOT_DONE, OK, SECOND, UNAVAILABLE, UNKNOWN

RELAY, PEER = "relay.v1.Relay", "relay.v1.Peer"
INVALID_ARGUMENT, RESOURCE_EXHAUSTED, ABORTED, UNIMPLEMENTED = 3, 8, 10, 12
KEYS, SPAN, PARTITION, PARTITIONS, INITIAL = 3, 5, 11, 12, 0x8000  # settings
COUNT, HUNG, AT_ONCE = 3, 2, 2
Entry = collections.namedtuple("Entry", "id partition refused reversible")


def message_of(entry):
    return dict(enumerate(entry, 1))


class Partition:
    """A cluster and its gateway."""

    def __init__(self, world, number, runtime):
        self.world, self.number, self.runtime = world, number, runtime
        self.callbacks, self.results = {}, {}  # by the id of a transaction
        self.gateway, self.calls = next(world.serial), {}  # by external call: the partition of its queue
        runtime.command("genesis", world.random.getrandbits(63))
        runtime.command("create", 0)
        self.set(PARTITION | INITIAL, number)
        self.set(SPAN, 86400)
        self.set(PARTITIONS, max(2, number + 1))

    def set(self, setting, value):
        self.runtime.command("set", setting << 48 | value)

    def epoch(self):
        callbacks, self.callbacks = self.callbacks, {}
        self.world.now_us += 1
        for call, code, data in self.runtime.command("epoch", self.world.now_us):
            if call in callbacks:
                callbacks[call](code, data)
            elif code < CODES:
                self.results[call] = code

    def poll(self):
        self.runtime.submit(TASKS, "Claim", {1: self.gateway, 3: list(self.calls)})
        assert not decode(self.runtime.read(TASKS, "Waiting", {1: [name_id(PEER)]}))[1], "an older gateway could claim a call"
        for target in range(COUNT):
            queue, room = name_id(f"{PEER}@{target}"), AT_ONCE - list(self.calls.values()).count(target)
            if room > 0 and decode(self.runtime.read(TASKS, "Waiting", {1: [queue]}))[1]:
                claim = self.runtime.submit(TASKS, "Claim", {1: self.gateway, 2: room, 4: [queue], 5: 1})
                self.callbacks[claim] = lambda _, data, target=target: [self.attempt(ask[1], target) for ask in items(data)]

    def answer(self, ask, gateway, outcome, code):
        if gateway == self.gateway:
            self.calls.pop(ask, None)
            self.runtime.submit(TASKS, "Answer", {1: ask, 2: gateway, 3: outcome, 4: code, 9: SECOND})

    def attempt(self, ask, target):
        """The gateway forgets its doubts after each attempt, so the nodes must remember them."""
        world, gateway, found = self.world, self.gateway, decode(self.runtime.read(TASKS, "Asked", {1: ask}))
        entry, method, key = decode(found[9]), found[4].decode(), found[5]
        assert entry[2] == target == found[25] - 1, f"a call to partition {entry[2]} waits in the queue of {target}"
        assert world.uses.setdefault(key, (method, entry[1])) == (method, entry[1]), f"two requests have the key {key}"
        world.senders[found[2]].add(self.number)
        self.calls[ask] = target
        fate = world.random.choice(["answered"] * 5 + ["no connection", "timeout", "misrouted"])
        world.seen[fate + " in doubt" * found[15]] += 1

        def respond(code, _):
            world.seen["keys full"] += code == RESOURCE_EXHAUSTED
            assert (code == UNIMPLEMENTED) == (fate == "misrouted"), f"a request that was {fate} gets the code {code}"
            if code in (UNIMPLEMENTED, RESOURCE_EXHAUSTED):
                self.answer(ask, gateway, NOT_DONE, UNAVAILABLE)
            elif fate == "answered":
                self.answer(ask, gateway, ANSWERED, code)

        if fate == "no connection":
            self.answer(ask, gateway, NOT_DONE, UNAVAILABLE)
            return
        if fate == "timeout":
            self.answer(ask, gateway, UNKNOWN, UNAVAILABLE)
        receiver = world.partitions[(target + (fate == "misrouted")) % COUNT]
        delay_us = world.random.randrange(8 * SECOND if fate == "timeout" else SECOND)
        world.network.append((world.now_us + delay_us, target, lambda: receiver.receive(method, dict(entry), key, respond)))

    def receive(self, method, message, key, respond):
        self.runtime.command("key", int.from_bytes(hashlib.sha256(key).digest()[:8], "little"))
        self.callbacks[self.runtime.submit(RELAY, method, message)] = respond

    def history(self, entry):
        """Asks in the name of this partition, so that it also finds an entry that does not belong here."""
        return decode(self.runtime.read(RELAY, "Look", {1: entry.id, 2: self.number}))[5]


class World:
    def __init__(self, runtimes, seed):
        self.random, self.serial, self.now_us = random.Random(seed), itertools.count(1), SECOND
        self.network, self.hung = [], None  # requests: when each arrives, where it should, and the function that delivers it
        self.uses, self.senders, self.seen = {}, collections.defaultdict(set), collections.Counter()
        self.runs = []
        self.partitions = [Partition(self, number, runtime) for number, runtime in enumerate(runtimes)]

    def tick(self):
        self.now_us += SECOND // 2
        due = [request for request in self.network if request[0] <= self.now_us and request[1] != self.hung]
        self.network = [request for request in self.network if request not in due]
        for _, _, deliver in due:
            deliver()
        for partition in self.partitions:
            partition.poll()
            partition.epoch()

    def start(self, targets):
        chance = self.random.random
        first, second = (Entry(next(self.serial), self.random.choice(targets), chance() < 0.1, chance() < 0.6) for _ in range(2))
        home, fails = self.random.choice(self.partitions[:2]), chance() < 0.3
        call = home.runtime.submit(RELAY, "Run", {1: message_of(first), 2: message_of(second), 3: fails, 4: home.number})
        self.runs.append((home, call, first, second, fails))
        return self.runs[-1]

    def fault(self):
        partition = self.random.choice(self.partitions)
        if self.random.random() < 0.5:
            partition.gateway, partition.calls = next(self.serial), {}
        else:
            partition.epoch()  # a snapshot has no pending transactions
            partition.runtime.command("crash")

    def play(self, count, targets, faults=0.15):
        runs = []
        for _ in range(count):
            runs.append(self.start(targets))
            self.tick()
            if self.random.random() < faults:
                self.fault()
        return runs

    def finish(self, runs, what):
        for _ in range(1000):
            if all(call in home.results for home, call, *_ in runs):
                return
            self.tick()
        raise AssertionError(what)

    def run(self):
        early = self.play(6, [0, 1, 2])
        self.finish(early, "a call to a partition that does not exist never ends")
        for run in early:
            self.check(*run, known=2)
        for partition in self.partitions:
            partition.set(PARTITIONS, COUNT)
        self.partitions[2].set(KEYS, 16)
        for number in range(12):
            self.partitions[2].receive("Credit", {2: 2}, bytes([number]), lambda *_: None)
        self.runs.clear()
        self.play(20, [0, 1, 2, 2, 2, 2, 9])
        self.hung = HUNG
        self.play(8, [HUNG])
        self.finish(self.play(6, [0, 1]), "a hung partition delays the calls to others")
        self.hung = None
        self.partitions[2].set(KEYS, 1000)
        self.finish(self.runs, "a call never ends")
        while self.network:
            self.tick()
        for run in self.runs:
            self.check(*run, known=COUNT)
        self.seen["repeated ids"] += sum(len(senders) > 1 for senders in self.senders.values())

    def check(self, home, call, first, second, fails, known):
        """An error must be true: the credit that reports it has not taken effect, and never will."""
        code = home.results[call]
        histories = tuple(self.partitions[entry.partition].history(entry) if entry.partition < COUNT else 0 for entry in (first, second))
        allowed = set()

        def add_failures(entry, place):
            if entry.partition >= known:
                allowed.add((INVALID_ARGUMENT, place(0)))
                return False
            allowed.update((error, place(2 * entry.reversible)) for error in [UNAVAILABLE] + [FAILED_PRECONDITION] * entry.refused)
            return not entry.refused

        undone = 12 if first.reversible else 1
        if add_failures(first, lambda history: (history, 0)) and add_failures(second, lambda history: (undone, history)):
            allowed.add((ABORTED, (undone, 1)) if fails else (OK, (1, 1)))
        assert (code, histories) in allowed, f"{first} and {second} ended with code {code} and the histories {histories}"
        assert not any(other.history(entry) for entry in (first, second) for other in self.partitions if other.number != entry.partition)
        self.seen[f"code {code}"] += 1


def check_removal(runtimes):
    """A call that has outlived its caller keeps its application from being removed."""
    world = World(runtimes, 0)
    first = world.partitions[0]
    first.runtime.submit(RELAY, "Post", {1: message_of(Entry(1, 1, False, False))})
    first.epoch()
    assert first.runtime.command("remove", 0, "relay")[0][1] == FAILED_PRECONDITION, "the application is removed under its call"


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=pathlib.Path)
    parser.add_argument("--seeds", type=int, default=10)
    parser.add_argument("--first", type=int, default=1)
    parser.add_argument("--mutant", help="a planted bug of the runtime, from lib/common/mutants.def")
    options = parser.parse_args()
    os.environ["PLANTED_BUG"] = options.mutant or "none"
    folder, seen = options.build / "tests/durable", collections.Counter()
    with tempfile.TemporaryDirectory() as cache:
        driver, module = folder / ("driver-mutant" if options.mutant else "driver"), folder / "relay/relay.wasm"
        runtimes = [Runtime(driver, cache, module, module) for _ in range(COUNT)]
        for seed in range(options.first, options.first + options.seeds):
            world = World(runtimes, seed)
            try:
                world.run()
            except AssertionError as error:
                sys.exit(f"{error}\nreplay: python3 {__file__} {options.build} --first {seed} --seeds 1")
            seen += world.seen
        check_removal(runtimes)
        for runtime in runtimes:
            runtime.close()
    print(f"{options.seeds} seeds: {dict(seen)}")
    assert options.seeds < 10 or all(seen[case] for case in ("misrouted in doubt", "keys full", "repeated ids")), "a case is never reached"


if __name__ == "__main__":
    main()
