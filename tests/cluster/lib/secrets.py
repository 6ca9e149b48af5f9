"""The keys of the secure random values, which no output may show."""
import re

# The control entry of an order of 42 bytes, and the head of WIRE_ORDER_SECRET.
SECRET = re.compile(rb"\x05.{8}\x2a\0{7}\x0a\0(.{8})(.{32})", re.DOTALL)


def orders(data_dir):
    """Returns the leader's wall clock in seconds, by key. It is 0 below level 10."""
    return {key: int.from_bytes(nonce, "little") / 1e6
            for path in (data_dir / "journal").iterdir() for nonce, key in SECRET.findall(path.read_bytes())}


def in_journal(data_dir):
    return set(orders(data_dir))
