"""Talks to driver.c. Messages are dictionaries from field numbers to values."""
import collections
import os
import subprocess


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def encode(message):
    data = b""
    for field, value in message.items():
        if isinstance(value, int):
            data += varint(field << 3) + varint(value)
        elif isinstance(value, list):
            data += b"".join(encode({field: item}) for item in value)
        else:
            value = encode(value) if isinstance(value, dict) else value
            data += varint(field << 3 | 2) + varint(len(value)) + value
    return data


def fields(data):
    """Yields the number and the value of each field."""
    at = 0

    def number():
        nonlocal at
        value = shift = 0
        while True:
            value |= (data[at] & 127) << shift
            at, shift = at + 1, shift + 7
            if data[at - 1] < 128:
                return value
    while at < len(data):
        tag, value = number(), number()
        if tag & 7 == 2:
            value, at = data[at:at + value], at + value
        yield tag >> 3, value


def decode(data):
    return collections.defaultdict(int, fields(data or b""))


def items(data):
    """Returns the messages in the repeated field 1."""
    return [decode(value) for field, value in fields(data) if field == 1]


class Runtime:
    def __init__(self, *command):
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
                                        env={**os.environ, "CMOCKA_TEST_ABORT": "1"})  # prints a failed assertion
        self.due_us = 0

    def command(self, name, number=0, *words):
        """Returns a list of (id, code, bytes)."""
        self.process.stdin.write(" ".join((name, str(number), *words)) + "\n")
        self.process.stdin.flush()
        results = []
        while len(line := self.process.stdout.readline().split(" ")) == 3:
            results.append((int(line[0]), int(line[1]), bytes.fromhex(line[2])))
        assert line[0].strip().isdigit(), f"the runtime stopped: {' '.join(line)}"
        self.due_us = int(line[0])
        return results

    def restore(self, serial):
        """The driver hashes the numbers of clusters and of epochs alike, so they must differ, as real hashes do."""
        self.command("restore", 1_000_000 + serial)

    def submit(self, service, method, message, call=0):
        """Adds a transaction to the next epoch, and returns its id. With an id of the caller's own, it returns the next one."""
        return self.command("submit", call, service, method, encode(message).hex())[-1][0]

    def read(self, service, method, message):
        """Returns the response, or None after an error."""
        _, code, data = self.command("read", 0, service, method, encode(message).hex())[0]
        return None if code else data

    def close(self):
        self.process.stdin.close()
        assert self.process.wait() == 0
