"""Sends seeded requests with own and foreign partition keys, in odd encodings, to one partition. See README.md."""
import argparse
import collections
import itertools
import os
import pathlib
import random
import re
import sys
import tempfile

from runtime import Runtime, decode, encode, varint

LEDGER = "tenants.v1.Ledger"
OK, UNIMPLEMENTED, BEGUN = 0, 12, 17
PARTITION, PARTITIONS, INITIAL = 11, 12, 0x8000  # proto/wire_settings.h
KEYS = [b"", b"a", b"p", b"p.", b"p2", b"P2.a", b"p2a.", b"p0.a", b"p00.a", b"p02.a", b"p16.a", b"p99.a", b"p100.a", b"p-1.a", b"ap2.a",
        b"p1.p2.a", b"p2.", b"p12", b"p12a"]
REFUSAL = b"[maroon:160 WRONG_PARTITION] "


def partition_of(key):
    prefix = re.match(rb"p([1-9]?[0-9])\.", key)
    return int(prefix[1]) if prefix else 0


class World:
    def __init__(self, runtime, seed):
        self.runtime, self.random = runtime, random.Random(seed)
        self.partition = self.random.choice([0, 0, 1, 2, 12, 15])
        self.now_us, self.version, self.total, self.serial = 0, 1, 0, itertools.count(10)
        self.stored, self.seen = {}, collections.Counter()  # by idempotency key: (method, request, named partition)
        self.methods = ["Add", "Add", "AddByHeader", "Open", "Enqueue"]
        runtime.command("create", 0)
        if self.partition:
            self.set(PARTITION | INITIAL, self.partition)
        self.epoch()

    def set(self, number, value):
        self.runtime.command("set", number << 48 | value)

    def epoch(self):
        self.now_us += 1000
        return {call: (code, data) for call, code, data in self.runtime.command("epoch", 1_000_000 + self.now_us)}

    def padded(self, number):
        """A varint that may be longer than necessary."""
        data, more = varint(number), self.random.choice([0, 0, 0, 1, 5])
        return data[:-1] + bytes([data[-1] | 128]) + b"\x80" * (more - 1) + b"\0" if more else data

    def request(self, method):
        """Returns the bytes, and the partition that the last occurrence of the key names."""
        pieces, named, choice = [], 0, self.random.choice
        for _ in range(choice([0, 1, 1, 1, 2, 3])):
            named = choice([self.partition, self.partition, self.random.randrange(17)])
            if method == "Open":
                pieces.append(self.padded(8) + varint(named + choice([0, 0, 1 << 32])))
            else:
                key = choice([b"p%d.a" % named, b"p%d.b" % named, choice(KEYS)])
                named = partition_of(key)
                pieces.append(self.padded(10) + self.padded(len(key)) + key)
        decoys = [encode({1: b"p3.a"} if method == "Open" else {1: 3}), b"\x0dp3.a", b"\x09\x0a\x04p3.a\x08\x03",
                  encode({3: {1: b"p3.a"}}), encode({2: b"\x0a\x04p3.a" * 1000})]  # the last one needs several parts
        for decoy in self.random.sample(decoys, choice([0, 0, 0, 1, 2])):
            pieces.insert(self.random.randint(0, len(pieces)), decoy)
        return b"".join(pieces), named

    def check(self, request, named, code, data):
        """Returns whether the method ran."""
        if self.version == 2 and named != self.partition:
            assert (code, data.rpartition(b"|")[0]) == (UNIMPLEMENTED, REFUSAL + b"%d|%d" % (named, self.partition)), \
                f"partition {self.partition} does not refuse a key of partition {named}: {code} {data} for {request[:80]}"
            self.seen["refused"] += 1
            return False
        assert code == BEGUN or (code == OK and partition_of(decode(data)[1] or b"") == named), \
            f"the result is {code} {data} for {request[:80]}"
        self.seen["served"] += 1
        return True

    def transactions(self):
        sent, method = [], None
        for _ in range(self.random.randint(1, 8)):
            if not method or self.random.random() < 0.3:
                method = self.random.choice(self.methods)
            key = self.random.choice([0, 0, 0, self.random.randint(1, 30)])
            if key and key in (other[0] for other in sent):
                continue
            call = self.stored.get(key) or (method, *self.request(method))
            self.runtime.command("key", key)
            sent.append((key, call, self.runtime.command("submit", 0, LEDGER, call[0], call[1].hex())[-1][0]))
        results = self.epoch()
        for key, call, call_id in sent:
            if self.check(*call[1:], *results[call_id]) and key not in self.stored:
                self.total += 1
                if key:
                    self.stored[key] = call  # a refusal leaves the key free for another request
        assert decode(self.runtime.read(LEDGER, "Total", {}))[2] == self.total, "a refused call has had an effect"

    def read(self):
        request, named = self.request("Get")
        self.check(request, named, *self.runtime.command("read", 0, LEDGER, "Get", request.hex())[0][1:])

    def damaged_read(self):
        """Whatever the decoder accepts must belong to this partition."""
        request = bytearray(self.request("Get")[0][:60] + b"\0")
        request[self.random.randrange(len(request))] = self.random.choice([0, 8, 10, 128, ord("3"), self.random.randrange(256)])
        _, code, data = self.runtime.command("read", 0, LEDGER, "Get", request[:-1].hex())[0]
        assert code or self.version == 1 or partition_of(decode(data)[1] or b"") == self.partition, f"a foreign key is read: {request}"

    def fault(self):
        kind = self.random.choice(["deploy", "crash", "restore", "set"])
        if kind == "deploy":
            self.version = 3 - self.version
            self.runtime.command("deploy", self.version)
        elif kind == "restore":
            self.runtime.command("dump")
            self.runtime.restore(next(self.serial))
            self.methods = self.methods[:4]  # a restore pauses the queues
        elif kind == "set":
            self.set(self.random.choice([PARTITION, PARTITIONS, PARTITION | INITIAL * bool(self.partition)]), self.random.randint(1, 15))
        else:
            self.runtime.command("crash")
        self.now_us += 1000
        self.epoch()

    def run(self):
        for _ in range(80):
            self.random.choices([self.transactions, self.read, self.damaged_read, self.fault], [3, 2, 3, 1])[0]()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=pathlib.Path)
    parser.add_argument("--seeds", type=int, default=30)
    parser.add_argument("--first", type=int, default=1)
    parser.add_argument("--mutant", help="a planted bug of partitions, from lib/common/mutants.def")
    options = parser.parse_args()
    os.environ["PLANTED_BUG"] = options.mutant or "none"
    folder, seen = options.build / "tests/durable", collections.Counter()
    with tempfile.TemporaryDirectory() as cache:
        driver = folder / ("driver-mutant" if options.mutant else "driver")
        runtime = Runtime(driver, cache, folder / "tenants/tenants_1.wasm", folder / "tenants/tenants_2.wasm")
        for seed in range(options.first, options.first + options.seeds):
            world = World(runtime, seed)
            try:
                world.run()
            except AssertionError as error:
                sys.exit(f"{error}\nreplay: python3 {__file__} {options.build} --first {seed} --seeds 1")
            seen += world.seen
        runtime.close()
    print(f"{options.seeds} seeds: {dict(seen)}")


if __name__ == "__main__":
    main()
