"""Records a level for released.py: the commands of the models in this folder, and of scenarios for the application in features/.

    record.py BUILD LEVEL FOLDER

tests/released/record.sh runs it. Each scenario asserts that it has reached what it is meant to record."""
import collections
import enum
import hashlib
import io
import itertools
import lzma
import pathlib
import random
import struct
import sys
import tarfile
import tempfile

import cleanup
import queues
import released
import repairs
from offers import TASKS
from repairs import name_id
from runtime import Runtime, decode, encode, items
from world import ANSWERED, CANCEL, CODES, NOT_DONE, OK, SECOND, UNAVAILABLE, UNKNOWN, World

FEATURES = "features.v1.Features"
Kind = enum.IntEnum("Kind", "NOTHING WRITE DELETE RESPOND RANDOM SECURE_RANDOM CONFIG SCAN COUNT SPIN BEGIN CANCEL STOP TRAP FAIL_HTTP ABI "
                    "SLEEP ON_END PAY TIMEOUT CONTINUE FORWARD", start=0)
Setting = enum.IntEnum("Setting", {"STATE_BYTES": 1, "KEYS": 3, "KEY_BYTES": 4, "SPAN_S": 5, "DUMP_KEEP": 9, "MAX_WORK": 10,
                                   "PARTITION": 11, "PARTITIONS": 12})
INITIAL = 0x8000  # WIRE_SETTING_INITIAL
ACTIVATE, PRUNE, REMOVE, CONFIRM_JUMP, REWIND, CONFIGURE, SECRET = 3, 4, 6, 7, 8, 9, 10  # enum wire_order_kind
SYSTEM, CALLER = 2, 8  # WIRE_BODY_*
INVALID_ARGUMENT, DEADLINE_EXCEEDED, EXHAUSTED, UNIMPLEMENTED = 3, 4, 8, 12
MARCH_27, OCTOBER_23 = 1774569600 * SECOND, 1792713600 * SECOND  # of 2026, two days before the clocks change


class Recorder(Runtime):
    """Keeps the commands that change the state, and adds `hashes` after every `interval` epochs."""

    def __init__(self, driver, cache, modules, level, interval):
        super().__init__(driver, cache, *modules)
        self.modules, self.level, self.interval = [path.read_bytes() for path in modules], level, interval
        self.lines, self.epochs = [], 0

    def command(self, name, number=0, *words):
        if name == "create":
            self.mark(self.epochs)
            number = number or self.level
        if name not in ("read", "rows"):
            self.lines.append(" ".join((name, str(number), *words)))
        self.epochs += name == "epoch"
        if name == "epoch" and self.interval and self.epochs % self.interval == 0:
            self.mark(self.epochs)
        return super().command(name, number, *words)

    def mark(self, label):
        if self.lines:
            self.lines.append(f"hashes 0 {label}")

    def save(self, path):
        self.mark("end")
        with lzma.open(path, "w", preset=9 | lzma.PRESET_EXTREME) as file, tarfile.open(fileobj=file, mode="w") as archive:
            for name, data in zip(released.FILES, (*self.modules, "".join(line + "\n" for line in self.lines).encode())):
                entry = tarfile.TarInfo(name)
                entry.size = len(data)
                archive.addfile(entry, io.BytesIO(data))


# ---- the models ----

def plays(runtime):
    for seed in range(1, 7):
        World(runtime, seed, 0).run()
    for seed in range(7, 11):
        World(runtime, seed, runtime.level - 1, upgrades=True).run()


def cleanups(runtime):
    for seed in range(1, 7):
        cleanup.CleanupWorld(runtime, seed, 0).run()


def repaired(runtime):
    seen = sum((repairs.check_transfers(runtime, seed) for seed in range(1, 5)), collections.Counter())
    assert seen["repaired"] and seen["compensated"], seen


def queued(runtime):
    seen = collections.Counter()
    for seed in range(1, 5):
        world = queues.World(runtime, seed)
        world.run()
        seen += world.seen
    assert seen["refused"], seen


# ---- scenarios for features/ ----

def code_of(module):
    return hashlib.blake2b(module, digest_size=32).digest()


class Site:
    """A new cluster with version 1."""

    def __init__(self, runtime):
        self.runtime, self.random, self.now_us = runtime, random.Random(1), 1000 * SECOND
        self.nonces, self.code = itertools.count(1 << 32), code_of(runtime.modules[0])
        self.codes = collections.Counter()  # of all results
        runtime.command("create", 0)

    def epoch(self, after_us=1):
        """Returns {id: (code, bytes)}."""
        self.now_us += after_us
        results = {call: (code, data) for call, code, data in self.runtime.command("epoch", self.now_us)}
        self.codes.update(code for code, _ in results.values())
        return results

    def wait(self, seconds):
        for _ in range(seconds):
            self.epoch(SECOND)

    def send(self, method, kind, row=0, count=0, account=b"", key=0, caller=b""):
        request = encode({1: int(kind), 2: row, 3: count, 4: account})
        if key:
            self.runtime.command("key", key)
        if caller:
            self.runtime.command("flags", CALLER)
            request = struct.pack("<H", len(caller) + 2) + caller + b"\0\0" + request
        return self.runtime.command("submit", 0, FEATURES, method, request.hex())[0][0]

    def call(self, *arguments, **options):
        """Returns the code of a call that has an epoch to itself."""
        sent = self.send(*arguments, **options)
        return self.epoch()[sent][0]

    def set(self, setting, value):
        self.runtime.command("set", setting << 48 | value)
        self.epoch()

    def order(self, kind, rest=b"", after_us=1):
        """Returns the code of its outcome, if it has one."""
        self.now_us += after_us
        outcomes = self.runtime.command("order", self.now_us, (struct.pack("<HQ", kind, next(self.nonces)) + rest).hex())
        return outcomes[0][1] if outcomes else None

    def activate(self, code):
        assert self.order(ACTIVATE, code + self.code) == OK
        self.code = code

    def configure(self, message, *unset):
        numbers = [*message, *unset]
        return self.order(CONFIGURE, self.code + struct.pack(f"<H{len(numbers)}I", len(numbers), *numbers) + encode(message))

    def serve(self, services, outcomes=((ANSWERED, OK),)):
        """Claims and answers external calls, and returns their number."""
        sent = self.runtime.submit(TASKS, "Claim", {1: 7, 2: 100, 4: list(map(name_id, services)), 5: 1, 8: 1})
        code, data = self.epoch()[sent]
        asks = items(data) if code == OK else []
        for ask in asks:
            outcome, code = self.random.choice(outcomes)
            self.runtime.submit(TASKS, "Answer", {1: ask[1], 2: 7, 3: outcome, 4: code, 5: b"as planned" * bool(code)})
        self.epoch()
        return len(asks)


PARTNERS = [f"features.v1.Partner@{partition}" for partition in range(3)]


def keys(runtime):
    """Two spans, results of durable calls, the share of a caller, and limits that change while they are reached."""
    site = Site(runtime)
    site.set(Setting.KEY_BYTES, 65536)
    for turn in range(120):
        if turn % 15 == 14:
            site.set(*site.random.choice(((Setting.KEYS, 60), (Setting.KEYS, 1000), (Setting.KEY_BYTES, 65536), (Setting.KEY_BYTES, 200000),
                                          (Setting.SPAN_S, 3), (Setting.SPAN_S, 20))))
        if turn % 40 == 39:
            runtime.command("crash")
        for _ in range(site.random.randrange(12)):
            key = site.random.randint(1, 200)
            site.send(("Do", "Brief", "Run")[key % 3], Kind.RESPOND, count=key * 40 if key % 2 else key, key=key,
                      caller=(b"", b"ada", b"bob", b"bob")[key % 4])
        site.epoch(site.random.choice((1000, 1000, SECOND)))
    assert site.codes[EXHAUSTED] > 10, site.codes


def admission(runtime):
    """The state fills while steps and cleanups need room, and is then emptied and enlarged."""
    site = Site(runtime)
    site.set(Setting.STATE_BYTES, 4 << 20)
    for row in range(150):  # more than the headroom
        site.send("Run", (Kind.WRITE, Kind.ON_END, Kind.PAY)[row % 3], 1000 + row, 250_000)
    rows = itertools.count()
    refused = set()
    for length_bytes in (50_000, 3000):
        while site.call("Do", Kind.WRITE, next(rows), length_bytes) == OK:
            refused |= {site.call("Run", Kind.NOTHING), site.call("Do", Kind.BEGIN)}
    assert EXHAUSTED in refused
    site.wait(3)
    site.serve(PARTNERS)
    assert decode(runtime.read(TASKS, "List", {}))[2] > 0, "no step waits for room"
    runtime.command("crash")
    for row in range(next(rows)):
        assert site.call("Do", Kind.DELETE, row) == OK
    site.wait(3)
    site.set(Setting.STATE_BYTES, 64 << 20)
    site.wait(3)
    site.serve(PARTNERS)
    site.wait(2)
    assert decode(runtime.read(TASKS, "List", {}))[2] == 0


def mixture(runtime):
    """Rows, scans, random values, errors and durable calls, between admin commands."""
    site = Site(runtime)
    kinds = [kind for kind in Kind if kind != Kind.CANCEL] + [Kind.WRITE] * 6
    commands = (lambda: site.order(SECRET, site.random.randbytes(32)),
                lambda: site.configure({1: site.random.randrange(100), 2: b"m" * site.random.randrange(200)}),
                lambda: site.configure({}, site.random.randint(1, 3)),
                lambda: site.order(REWIND, after_us=-30 * SECOND),
                lambda: site.order(CONFIRM_JUMP, after_us=3600 * SECOND),
                lambda: site.order(PRUNE, b"features".ljust(64, b"\0")),
                lambda: site.set(Setting.DUMP_KEEP, site.random.randint(1, 9)),
                lambda: runtime.command("crash"))
    assert site.configure({1: 30}) == OK
    for turn in range(96):
        if turn == 20:
            site.activate(code_of(runtime.modules[1]))
        if turn == 60:
            runtime.command("flags", SYSTEM)
            sent = runtime.command("submit", 0, "maroon.Import", "Reserve", struct.pack("<IQ", 1, 5000).hex())[0][0]
            assert site.epoch()[sent][0] == OK
        if turn % 4 == 3:
            commands[turn // 4 % len(commands)]()
        for kind in site.random.choices(kinds, k=6):
            site.send("Run" if kind >= Kind.SLEEP else site.random.choice(("Do", "Do", "Run")), kind, site.random.randrange(60),
                      site.random.randrange(150))
        site.epoch(site.random.choice((1000, SECOND, 5 * SECOND)))
        site.serve(PARTNERS, ((ANSWERED, OK), (ANSWERED, OK), (ANSWERED, INVALID_ARGUMENT), (NOT_DONE, UNAVAILABLE), (UNKNOWN, OK)))
    assert site.codes[DEADLINE_EXCEEDED], site.codes
    for _ in range(10):
        runtime.submit(TASKS, "Change", {1: CANCEL})
        site.wait(10)
        site.serve(PARTNERS)
    assert site.order(REMOVE, b"features".ljust(64, b"\0")) == OK
    site.wait(2)


def work(runtime):
    site = Site(runtime)
    turns = (2_000_000, 11_000_000, 30_000_000)
    codes = [site.call(method, Kind.SPIN, count=count) for count in turns for method in ("Do", "Heavy")]
    assert codes == [OK, OK, EXHAUSTED, OK, EXHAUSTED, EXHAUSTED], codes
    site.set(Setting.MAX_WORK, 10_000_000)
    assert site.call("Heavy", Kind.SPIN, count=turns[0]) == EXHAUSTED


def versions(runtime):
    """More versions than level 8 allows, each kept by a call until it is deleted automatically."""
    site = Site(runtime)
    for number in range(70):
        site.now_us += 1000  # each piece takes a microsecond
        site.activate(runtime.command("upload", number)[0][2])
        site.send("Run", Kind.SLEEP, count=number)
        site.epoch()
    for after_s in [5] * 16 + [3600] * 3:
        site.epoch(after_s * SECOND)


def time_zones(runtime):
    site = Site(runtime)
    for start_us in (MARCH_27, OCTOBER_23):
        site.epoch(start_us - site.now_us)
        for _ in range(4 * 24):
            site.epoch(3600 * SECOND)
    sent = site.send("Do", Kind.COUNT)
    assert decode(site.epoch()[sent][1])[1] >= 8


def partitions(runtime):
    """The cluster is partition 1. A call that it starts itself may name any partition."""
    site = Site(runtime)
    site.set(Setting.PARTITION | INITIAL, 1)
    site.set(Setting.PARTITION, 2)
    served = collections.Counter()
    for count in (2, 3, 1):
        site.set(Setting.PARTITIONS, count)
        for key, account in enumerate((b"", b"ada", b"p0.ada", b"p1.ada", b"p2.ada", b"p01.ada", b"p99.ada", b"p1"), 1):
            code = site.call("Do", Kind.WRITE, key, account=account, key=key)
            assert account == b"p01.ada" or code == (OK if account == b"p1.ada" else UNIMPLEMENTED), (account, code)
            site.send("Run", Kind.PAY, key, account=account)
        assert [site.call("Do", Kind.NOTHING, account=account, key=99) for account in (b"p1.ada", b"p2.ada")] == [OK, UNIMPLEMENTED]
        for destination in range(4):
            site.send("Run", Kind.FORWARD, destination, account=b"p1.ada")
        site.wait(2)
        runtime.command("crash")
        for _ in range(3):
            served.update({partner: site.serve([partner], ((ANSWERED, OK), (NOT_DONE, UNAVAILABLE))) for partner in PARTNERS})
    assert all(served.values()) and site.codes[INVALID_ARGUMENT], (served, site.codes)


def features(runtime):
    for scenario in (keys, admission, mixture, work, versions, time_zones, partitions):
        scenario(runtime)
        runtime.mark(scenario.__name__)


def fuel(runtime):
    """Each line has the fuel of one call, whose label names the import. The lines for no import are there to compare."""
    site = Site(runtime)
    site.order(SECRET, bytes(range(32)))
    sleeper = site.send("Run", Kind.SLEEP, count=1000)
    site.wait(3)
    runtime.mark("start")
    for label, method, kind, row, count in (
            ("nothing", "Do", Kind.NOTHING, 0, 0), ("mrn_abi", "Do", Kind.ABI, 0, 0),
            *((f"mrn_call_secure_random/{count}", "Do", Kind.SECURE_RANDOM, 0, count) for count in (0, 1, 32, 10000)),
            ("mrn_task_cancel", "Do", Kind.CANCEL, sleeper, 0), ("mrn_task_cancel/unknown", "Do", Kind.CANCEL, 1, 0),
            ("nothing/durable", "Run", Kind.NOTHING, 0, 0), ("mrn_task_on_end", "Run", Kind.ON_END, 1, 10),
            ("mrn_task_expire", "Run", Kind.TIMEOUT, 0, 0),
            *((f"mrn_task_continue+mrn_task_inherited/{count}", "Run", Kind.CONTINUE, 0, count) for count in (0, 1, 7))):
        sent = site.send(method, kind, row, count)
        site.wait(5)
        site.serve(PARTNERS)
        site.wait(1)
        assert not any(line[1] == sent for line in items(runtime.read(TASKS, "List", {}))), f"{label} has not ended"
        runtime.mark(label)
    assert {code for code in site.codes if code < CODES} == {OK, 1, DEADLINE_EXCEEDED}, site.codes


def main(build, level, folder):
    built = pathlib.Path(build, "tests/durable")
    for scenario, name, modules, interval in (
            (plays, "plays", "plays_", 25), (cleanups, "cleanups", "semantics_2/plays_", 25), (repaired, "repairs", "transfers_", 25),
            (queued, "queues", "queued/queued_", 25), (features, "features", "features/features_", 10),
            (fuel, "fuel", "features/features_", 0)):
        archive = pathlib.Path(folder, f"{name}.tar.xz")
        with tempfile.TemporaryDirectory() as cache:
            runtime = Recorder(built / "driver", cache, [built / f"{modules}{version}.wasm" for version in (1, 2)], int(level), interval)
            scenario(runtime)
            runtime.close()
        runtime.save(archive)
        pathlib.Path(folder, f"{name}.txt").write_text("".join(line + "\n" for line in released.play(built / "driver", archive)))


if __name__ == "__main__":
    main(*sys.argv[1:])
