"""Extreme values of every field type, and their forms in JSON and protobuf. It shares no code with the product.

A value is a Python integer, float, string or bytes. An enum value is its number, a Timestamp or Duration is a number of nanoseconds,
and the well-known types in DOCUMENTS have their JSON form."""
import base64
import datetime
import math
import struct

from ..value_model import RANGES, WRAPPERS

SECOND = 10**9
EPOCH = datetime.datetime(1970, 1, 1)
FIRST_TIME, LAST_TIME, LONGEST = -62135596800 * SECOND, 253402300800 * SECOND - 1, 315576000000 * SECOND
BOUND_BYTES = 12

SCALARS = [*RANGES, "bool", "float", "double", "string", "bytes"]
PLAIN = [*SCALARS, "Color"]
TIMES = ["Timestamp", "Duration"]
DOCUMENTS = {
    "Empty": [{}], "FieldMask": ["", "a,b.cD"],
    "Any": [{}, {"@type": "type.googleapis.com/google.protobuf.Int64Value", "value": str(-2**63)}],
    "Struct": [{}, {"": {"😀": "a\0b"}, "__proto__": 1.5, "10": [None, 5e-324], "9": True}],
    "ListValue": [[], [None, [], "1", 2.0**53 + 2, -1.7976931348623157e308]], "Value": ["", "1", 0.0, False, [], {}, 0.1]}
WELL_KNOWN = [*TIMES, *WRAPPERS, *DOCUMENTS]

INTEGERS = [0, 1, -1, 100, 2**31 - 1, -2**31, 2**31, -2**31 - 1, 2**32 - 1, 2**32, 2**53 - 1, 2**53 + 1, -2**53 - 1, 2**63 - 1, -2**63,
            2**63, 2**64 - 1]
REALS = [0.0, -0.0, math.nan, math.inf, -math.inf, 0.1, -1.5, 2.0**31, 2.0**32, 2.0**63, 1e21, 1e-7]


def to_float(number):
    return struct.unpack("f", struct.pack("f", number))[0]


EXTREMES = {
    **{kind: [number for number in INTEGERS if number in numbers] for kind, numbers in RANGES.items()}, **DOCUMENTS,
    "bool": [False, True], "Color": [0, 1, 2, -1, 7, 2**31 - 1, -2**31],
    "float": [to_float(number) for number in (*REALS, 1e-45, -1.1754942e-38, 3.4028235e38, -3.4028235e38, 2.0**24 - 1)],
    "double": [*REALS, 5e-324, -2.225073858507201e-308, 1.7976931348623157e308, -1.7976931348623157e308, 2.0**53 - 1, 2.0**53 + 2],
    "string": ["", "\0", "a\0b", "😀", "\U0010ffff", "\uffff", "\ufeffa", "é\u2028", "\"\\'", "a\r\nb", " a ", "007", "null", "NaN",
               "x" * BOUND_BYTES, "😀" * 3, "長" * 30],
    "bytes": [b"", b"\0", b"\0\0", b"a\0", b"\xff", b"\x80\xfb\xff", b"\xff" * BOUND_BYTES, bytes(range(0, 256, 5))],
    "Timestamp": [0, 1, -1, FIRST_TIME, FIRST_TIME + 1, LAST_TIME, 2**31 * SECOND, 2**32 * SECOND + 1000, -2**31 * SECOND - 10**6,
                  2**63, -2**63 - 1, 1772616600123456789],
    "Duration": [0, 1, -1, -SECOND - 1, 1500 * 10**6, -999999999, 2**31 * SECOND, 2**53 + 1, 2**63, LONGEST, -LONGEST, LONGEST - 1]}
ZEROS = {kind: EXTREMES[kind][0] for kind in PLAIN}


def draw(kind, random):
    """A random value. Times are odd, so that none is halfway between two microseconds."""
    if kind in RANGES:
        return random.randrange(RANGES[kind].start, RANGES[kind].stop) >> random.randrange(32)
    if kind in ("float", "double"):
        return struct.unpack(kind[0], random.randbytes(struct.calcsize(kind[0])))[0]
    if kind == "string":
        return "".join(chr(random.randrange(*random.choice([(1, 128), (128, 0xd800), (0xe000, 0x110000)]))) for _ in range(3))
    if kind == "bytes":
        return random.randbytes(random.randrange(BOUND_BYTES))
    if kind == "Timestamp":
        return random.randrange(FIRST_TIME, LAST_TIME) | 1
    if kind == "Duration":
        return random.randrange(-LONGEST, LONGEST) >> random.randrange(60) | 1
    return random.choice(EXTREMES[kind])


def fraction(nanos):
    digits = f"{nanos:09}"
    while digits.endswith("000"):
        digits = digits[:-3]
    return f".{digits}" if digits else ""


def to_json(kind, value):
    if kind in ("float", "double"):
        return {"nan": "NaN", "inf": "Infinity", "-inf": "-Infinity"}.get(repr(value), value)
    if kind == "bytes":
        return base64.b64encode(value).decode()
    if kind == "Timestamp":
        return f"{(EPOCH + datetime.timedelta(seconds=value // SECOND)).isoformat()}{fraction(value % SECOND)}Z"
    if kind == "Duration":
        return f"{'-' * (value < 0)}{abs(value) // SECOND}{fraction(abs(value) % SECOND)}s"
    return str(value) if kind.endswith("64") else value


def from_feed(kind, value):
    """The change feed writes a FieldMask and an Any as ordinary messages."""
    forms = {"FieldMask": [{"paths": []}, {"paths": ["a", "b.c_d"]}],
             "Any": [{"typeUrl": "", "value": ""},
                     {"typeUrl": DOCUMENTS["Any"][1]["@type"], "value": to_json("bytes", tagged(1, 0, varint(-2**63)))}]}.get(kind, [])
    return DOCUMENTS[kind][forms.index(value)] if value in forms else value


def sort_key(value):
    """The order of an index: unset comes first and NaN last, and text is compared as bytes."""
    if value is None:
        return (0,)
    if isinstance(value, float) and math.isnan(value):
        return (2,)
    return (1, value.encode() if isinstance(value, str) else value)


def varint(number):
    number %= 2**64
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def delimited(data):
    return 2, varint(len(data)) + data


def tagged(number, wire_type, data):
    return varint(number << 3 | wire_type) + data


def to_wire(kind, value):
    """Returns the wire type and the bytes of a value of PLAIN or TIMES."""
    if kind in TIMES:
        seconds = value // SECOND if kind == "Timestamp" or value >= 0 else -(-value // SECOND)
        return delimited(tagged(1, 0, varint(seconds)) + tagged(2, 0, varint(value - seconds * SECOND)))
    if kind in ("string", "bytes"):
        return delimited(value.encode() if kind == "string" else value)
    form = {"float": "f", "double": "d", "fixed32": "I", "fixed64": "Q", "sfixed32": "i", "sfixed64": "q"}.get(kind)
    if form:
        return 5 if struct.calcsize(form) == 4 else 1, struct.pack(f"<{form}", value)
    return 0, varint(value << 1 ^ value >> 63 if kind.startswith("sint") else value)
