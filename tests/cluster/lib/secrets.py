"""The keys of the secure random values, which no output may show."""
import re

# The control entry of an order of 42 bytes, and the head of WIRE_ORDER_SECRET.
SECRET = re.compile(rb"\x05.{8}\x2a\0{7}\x0a\0.{8}(.{32})", re.DOTALL)


def in_journal(data_dir):
    return {key for path in (data_dir / "journal").iterdir() for key in SECRET.findall(path.read_bytes())}
