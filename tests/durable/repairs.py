"""Plants bugs at every step of a transfer, repairs the calls under faults, and checks the books and the provider's ledger."""
import argparse
import collections
import functools
import os
import pathlib
import sys
import tempfile

from offers import TASKS
from runtime import Runtime, decode, fields, items
from world import CANCELED, FAILED_PRECONDITION, OK, PLAYS, RESUME, SECOND, UNAVAILABLE, World

MOVE, REPAIR = 5, 9  # enum Change
POSSIBLE, CURRENT, COMMITTED, LEGACY, ENDING = range(1, 6)  # enum Repair
RECORDED, UNFIXED = 8, 12
OUT_OF_RANGE = 11
PAYMENT, TIP, FEE, NOTICE, COMMISSION, REFUND = range(1, 7)
RUN_STARTS, SITES = 0, 14
AMOUNT, INSTALLMENTS = 100, 3


def name_id(name):
    """wire_name_id"""
    return functools.reduce(lambda value, byte: (value ^ byte) * 16777619 % 2**32, name.encode(), 2166136261)


class Transfers(World):
    """`programs` has each transfer's Plan. Version 2 has no bugs, and is deployed once."""

    def __init__(self, runtime, seed):
        super().__init__(runtime, seed, 0)
        self.seed, self.rounds, self.restored, self.canceled = seed, 0, False, False
        faults = [self.crash, self.outage, self.pause, self.resume, self.repair, self.move, self.prune, self.replace_gateway, self.wait]
        faults += [self.cancel] * (seed % 3 == 0) + [self.dump, self.restore] * (seed % 4 == 0)
        before = [self.start] * 6 + self.random.choices(faults, k=12)
        self.random.shuffle(before)
        self.plan = before + [self.drain] * (seed % 2) + [self.deploy] + self.random.choices(faults + [self.repair] * 3, k=12)

    def start(self):
        number, chance = len(self.programs), self.random.random
        bugs = 1 << (self.seed * 6 + number) % SITES | (chance() < 0.3) << self.random.randrange(1, SITES)
        self.programs.append({1: number, 2: bugs, 3: self.random.randrange(3), 4: chance() < 0.5, 5: chance() < 0.1, 6: chance() < 0.3})
        self.roots[self.send("Run", self.programs[-1])] = number

    def touch(self):
        pass

    def wait(self):
        self.advance(10 * SECOND)

    def cancel(self):
        self.canceled = True
        return super().cancel()

    def restore(self):
        self.restored |= bool(self.dumped)
        return super().restore()

    def deploy(self):
        if self.version == 1:
            super().deploy()

    def prune(self):
        results = []
        if self.version == 2:
            self.epoch()
            self.callbacks[0] = lambda code, _: results.append(code)
            self.epoch("prune")
        return results == [OK]

    def lines(self):
        return items(self.runtime.read(TASKS, "List", {}))

    def order(self, request):
        """Returns the code, and the number of changed calls."""
        results = []
        self.submit(TASKS, "Change", request, lambda code, data: results.append((code, 0 if code else decode(data)[1])))
        self.epoch()
        return results[0]

    def resume(self):
        """Without a fix, the call repeats its failed step."""
        for line in self.lines():
            if line[10]:
                self.order({1: RESUME, 2: line[1]})

    def move(self):
        for line in self.lines():
            if line[1] in self.roots and self.books(self.roots[line[1]])[4]:
                code, count = self.order({1: MOVE, 2: line[1]})
                assert count == 0, "a call was moved after a checkpoint"
                self.seen["move refused"] += code == FAILED_PRECONDITION

    def repair(self):
        """A call that can neither move nor restart is in Run or in Count, which its books tell apart."""
        self.seen["repaired"] += self.order({1: REPAIR})[1]
        for line in self.lines():
            if line[11] == ENDING:
                assert self.order({1: REPAIR, 2: line[1], 4: name_id(PLAYS) << 32 | name_id("Count")})[1] == 0, "it was ending"
                self.seen["ending"] += 1
            elif line[10] and line[11] in (COMMITTED, RECORDED, UNFIXED) and line in self.lines():
                target = "Count" if self.books(self.roots[line[1]])[4] else "Settle"
                assert self.order({1: REPAIR, 2: line[1], 4: name_id(PLAYS) << 32 | name_id(target)}) == (OK, 1)
                self.seen[f"repaired at {target}"] += 1

    def drain(self):
        """A call that a bug has paused keeps sending its requests."""
        for _ in range(100):
            if self.all_paused:
                self.change(RESUME)
            super().attend()
            self.advance(20 * SECOND)
            shown = [self.runtime.read(TASKS, "Show", {1: line[1]}) for line in self.lines() if line[10]]
            if all(field != 4 for facts in shown for field, _ in fields(facts)):
                return
        raise AssertionError("a paused call's request is never sent")

    def fetch(self, ask, gateway=0):
        found = decode(self.runtime.read(TASKS, "Asked", {1: ask}))
        request = decode(found[9]) if found[22] else None
        has_moved = request and request[2] == REFUND and found[23] == 2 and self.seen["repaired"]  # compensations move with their call
        assert not request or found[23] == request[3] or has_moved, f"a request is described by another version: {found}"
        return super().fetch(ask, gateway)

    def attend(self):
        super().attend()
        self.rounds += 1
        if self.rounds > len(self.plan):  # the faults are over
            self.deploy()
            self.repair()

    def books(self, number):
        return decode(self.runtime.read(PLAYS, "Look", {1: number}))

    def check(self, call, number):
        plan, books, ledger = self.programs[number], self.books(number), self.provider.ledger
        history = [record for record in self.history if record.program == number]
        codes = [record.value for record in self.history if record.what == "ended" and record.call == call]
        assert len(codes) == 1, f"its results are {codes}"
        for op in range(PAYMENT, REFUND + 1):
            assert len(ledger[number, op]) <= 1, f"operation {op} was done as {ledger[number, op]}"
        if plan[2] >> RUN_STARTS & 1 and codes != [OK] and not history:  # its client gets the error
            assert not any(books[field] for field in range(2, 7)), books
            return
        allowed = {FAILED_PRECONDITION if plan[5] else OUT_OF_RANGE if plan[6] else OK}
        allowed |= {CANCELED} if self.canceled else set()
        allowed |= {UNAVAILABLE} if any(record.what == "unreachable" for record in history) else set()
        assert codes[0] in allowed, f"it ended with {codes[0]}"
        self.seen["succeeded" if codes == [OK] else "compensated"] += 1
        if codes == [OK]:
            assert [books[field] for field in (2, 3, 4, 6)] == [AMOUNT, AMOUNT, INSTALLMENTS, 0], books
            assert self.canceled or books[5] == 1, books
            assert all(ledger[number, op] for op in (PAYMENT, FEE, COMMISSION)) and (self.restored or not ledger[number, REFUND])
            assert any(record.op == TIP for record in history), "the tip was never sent"
            return
        assert (books[2], books[3]) == (0, 0) and books[4] <= INSTALLMENTS and books[6] <= 1, books
        assert self.restored or len(ledger[number, REFUND]) == books[6], "the refund is missing"
        refund = next((at for at, record in enumerate(history) if record.op == REFUND), len(history))
        done = {record.op for record in history[:refund] if record.what == "processed"}
        assert all(record.op in done or record.op == REFUND for record in history[refund:]), "the refund overtook a payment"


def check_transfers(runtime, seed):
    world = Transfers(runtime, seed)
    assert world.run() == 0, f"calls never end: {world.lines()}"
    assert world.prune(), "version 1 is still in use"
    assert all(len(uses) == 1 for uses in world.provider.uses.values()), "two requests share a key"
    for call, number in world.roots.items():
        try:
            world.check(call, number)
        except AssertionError as error:
            raise AssertionError(f"transfer {world.programs[number]}: {error}") from error
    return world.seen


def check_endless_call(runtime):
    """A call that keeps continuing needs no more rows or places, and leaves its first version."""
    world, rows = Transfers(runtime, 1), []
    world.attempt = lambda request: (world.provider.uses[request.key].add(request.op), world.answer(request, 1))
    world.send("Repeat", {7: 200})
    for second in range(150):
        world.advance(SECOND)
        rows.append(runtime.command("rows")[0][0])
        if second == 50:
            world.deploy()
    assert max(rows[100:]) <= max(rows[:50]), f"its rows grow: {rows}"
    assert world.prune() and len(world.lines()) == 1, "it has ended, or keeps version 1"
    assert len(world.provider.uses) > 90 and all(len(uses) == 1 for uses in world.provider.uses.values()), "its keys repeat"
    numbers = {key.rpartition(b"-")[2] for key in world.provider.uses}  # the prefixes differ only because the requests do
    assert len(numbers) == len(world.provider.uses), "equal requests would share a key"


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=pathlib.Path)
    parser.add_argument("--seeds", type=int, default=40)
    parser.add_argument("--first", type=int, default=1)
    parser.add_argument("--mutant", help="a planted bug of the runtime, from lib/common/mutants.def")
    options = parser.parse_args()
    os.environ["PLANTED_BUG"] = options.mutant or "none"
    folder, seen = options.build / "tests/durable", collections.Counter()
    with tempfile.TemporaryDirectory() as cache:
        driver = folder / ("driver-mutant" if options.mutant else "driver")
        runtime = Runtime(driver, cache, folder / "transfers_1.wasm", folder / "transfers_2.wasm")
        for seed in range(options.first, options.first + options.seeds):
            try:
                seen += check_transfers(runtime, seed)
            except AssertionError as error:
                sys.exit(f"{error}\nreplay: python3 {__file__} {options.build} --first {seed} --seeds 1")
        check_endless_call(runtime)
        runtime.close()
    print(f"{options.seeds} seeds: {dict(seen)}")


if __name__ == "__main__":
    main()
