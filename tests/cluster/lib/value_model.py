"""Random schemas, changes to them, and rows, with the meaning that the manual gives them. It shares no code with the product.

As in protobuf, a message is a dictionary by field number that lacks unset fields, and zeros that were written without presence.
Integers and enum values are numbers, and other scalars have their JSON form."""
import base64
import copy
import dataclasses
import itertools
import json
import struct

RANGES = {f"{name}{bits}": range(-2**(bits - 1), 2**(bits - 1)) if name in ("int", "sint", "sfixed") else range(2**bits)
          for name in ("int", "sint", "sfixed", "uint", "fixed") for bits in (32, 64)}
INTEGERS = [0, 0, 1, -1, 9, 10, 2**31 - 1, -2**31, 2**32 - 1, 2**53 + 1, 2**63 - 1, -2**63, 2**63, 2**64 - 1]
ZEROS = {**dict.fromkeys(RANGES, 0), "bool": False, "Color": 0, "float": 0.0, "double": 0.0, "string": "", "bytes": ""}
WRAPPERS = {f"{name}Value": name.lower() for name in ("Int32", "UInt32", "Int64", "UInt64", "Bool", "Float", "Double", "String", "Bytes")}
DURATION_URL = "type.googleapis.com/google.protobuf.Duration"
REALS = [0.0, 0.1, 1.234, -1.5, 1e21, "NaN", "Infinity", "-Infinity"]
VALUES = {
    "bool": [False, True], "float": [*REALS, 3.4028235e38, 1e-45, 16777216.0],
    "double": [*REALS, 0.1 + 0.2, 5e-324, 1.7976931348623157e308, 2.0**63],
    "string": ["", "", " ", " a ", "NULL", "null", "\\N", "\\.", "\\", "a\\tb", "\\u0000", '"', '"a"', "'007", "007", "=1+1", "1.2E+17",
               "t", "#N/A", "a,b;c|\t", "a\r\nb\r", "\n", "{a}", "[1]", "é😀\u202e", "\ufeff", "\x1a\b\x01", "9" * 19, "x" * 29, "é" * 200],
    "bytes": [base64.b64encode(data).decode() for data in (b"", b"\0", bytes(3), b"q\xa7\xde", b"\xfb\xff", b"\\x41", b"'1",
                                                           bytes(range(256)))],
    "Timestamp": ["1970-01-01T00:00:00Z", "1969-12-31T23:59:59.999999Z", "0001-01-02T00:00:00Z", "9999-12-30T23:59:59.999Z",
                  "1582-10-10T12:00:00Z", "2026-10-25T00:30:00.250Z"],
    "Duration": ["0s", "-0.000001s", "1.500s", "-90061.250s", "259200s", "315575999999.999999s", "-315576000000s"],
    "Empty": [{}], "FieldMask": ["", "a,b.cD"], "Any": [{}, {"@type": DURATION_URL, "value": "1s"}],
    "Struct": [{}, {"fields": [1.5, None], "": {"a#1": "\\"}}], "ListValue": [[], [None, [], "1"]], "Value": ["", "1", 0, False, [], {}]}
# Each tier of rows adds values that one route cannot carry.
PORTABLE, NOT_POSTGRES, NOT_GATEWAY = range(3)
EXTRA_VALUES = {
    NOT_POSTGRES: {"float": [-0.0], "double": [-0.0], "string": ["\0", "a\0b"], "Duration": ["315575999999.999999999s"],
                   "Timestamp": ["0001-01-01T00:00:00Z", "9999-12-31T23:59:59.999999999Z"]},
    NOT_GATEWAY: {"Any": [{"typeUrl": "example.com/Unknown", "value": "CAE="}], "FieldMask": [{"paths": ["No path"]}],
                  "Timestamp": [{"seconds": "999999999999", "nanos": 0}], "Duration": [{"seconds": "1", "nanos": -1}]}}
# The feed writes these as ordinary messages.
FEED_FORMS = {"FieldMask": [{"paths": []}, {"paths": ["a", "b.c_d"]}],
              "Any": [{"typeUrl": "", "value": ""}, {"typeUrl": DURATION_URL, "value": "CAE="}]}
WELL_KNOWN = [*WRAPPERS, *(name for name in VALUES if name not in ZEROS)]
# Part and Flat are stored in the row, and Flat has a fixed size. Item is recursive, and is stored as protobuf.
NESTED = {"Row": [("single", "Part"), ("oneof", "Flat"), ("repeated", "Flat"), ("repeated", "Item"), ("map", "Item")],
          "Part": [("single", "Flat"), ("repeated", "Item")], "Item": [("single", "Item"), ("map", "Item")], "Flat": []}
KEYS = (1, 2)


def differences(got, wanted, path):
    if isinstance(got, list) and isinstance(wanted, list):
        got, wanted = dict(enumerate(got)), dict(enumerate(wanted))
    if isinstance(got, dict) and isinstance(wanted, dict):
        return [line for key in {**got, **wanted} for line in differences(got.get(key), wanted.get(key), f"{path}/{key}")]
    return [] if got == wanted else [f"{path}: {got!r:.200} instead of {wanted!r:.200}"]


@dataclasses.dataclass
class Field:
    name: str
    type: str
    label: str = "single"  # or optional, oneof, repeated, map
    key: str = ""  # of a map
    max_bytes: int = 0
    max_count: int = 0
    was_enum: bool = False  # it keeps 32 bits, or the feed would show numbers in place of names

    @property
    def json_name(self):
        return self.name.replace("_x", "X")

    @property
    def scalar(self):
        return WRAPPERS.get(self.type, self.type)

    @property
    def default(self):
        """None if the field has presence."""
        return {"repeated": [], "map": {}, "single": ZEROS.get(self.type)}.get(self.label)

    def elements(self, value):
        return value if self.label == "repeated" else value.values() if self.label == "map" else [value]

    def apply(self, function, value):
        if self.label == "map":
            return {key: function(self, item) for key, item in value.items()}
        return [function(self, item) for item in value] if self.label == "repeated" else function(self, value)

    def declaration(self, number):
        name = f"google.protobuf.{self.type}" if self.type in WELL_KNOWN else self.type
        name = {"map": f"map<{self.key}, {name}>", "single": name, "oneof": name}.get(self.label, f"{self.label} {name}")
        bounds = ", ".join(f"(maroon.{bound}) = {getattr(self, bound)}" for bound in ("max_bytes", "max_count") if getattr(self, bound))
        return f"  {name} {self.name} = {number}{f' [{bounds}]' if bounds else ''};\n"


@dataclasses.dataclass
class Version:
    messages: dict
    colors: dict

    def proto(self):
        text = "".join(f'import "google/protobuf/{name}.proto";\n'
                       for name in ("any", "duration", "empty", "field_mask", "struct", "timestamp", "wrappers"))
        text += "enum Color {" + "".join(f" {name} = {number};" for number, name in self.colors.items()) + " }\n"
        for name, fields in self.messages.items():
            text += f"message {name} {{\n" + ('  option (maroon.table) = {key: ["id", "part"]};\n' if name == "Row" else "")
            text += "".join(field.declaration(number) for number, field in fields.items() if field.label != "oneof")
            members = "".join(field.declaration(number) for number, field in fields.items() if field.label == "oneof")
            text += (f"  oneof choice {{\n{members}  }}\n" if members else "") + "}\n"
        return text

    def element_fits(self, field, value):
        if field.type in NESTED:
            return self.fits(value, field.type)
        if field.max_bytes:
            data = value.encode() if field.type == "string" else base64.b64decode(value)
            return len(data) <= field.max_bytes and "\0" not in value
        kind = "int32" if field.type == "Color" else field.scalar
        return kind not in RANGES or value in RANGES[kind]

    def fits(self, message, name="Row"):
        """After a rollback, a row can be too wide."""
        return all(self.element_fits(field, value) and (not field.max_count or len(message[number]) <= field.max_count)
                   for number, field in self.messages[name].items() if number in message for value in field.elements(message[number]))

    def fits_layout(self, row):
        """As fits, without the values that are stored as protobuf. A prune narrows a table only if this holds for all rows."""
        def is_in_row(field):
            is_bounded = field.max_count and (field.max_bytes or field.type != "string") and field.type != "bytes"
            return field.label not in ("repeated", "map") or is_bounded
        return Version({name: {number: field for number, field in fields.items() if is_in_row(field)}
                        for name, fields in self.messages.items()}, self.colors).fits(row)

    def to_json(self, message, name="Row"):
        def element(field, value):
            if field.type in NESTED:
                return self.to_json(value, field.type)
            return self.colors.get(value, value) if field.type == "Color" else str(value) if field.scalar.endswith("64") else value
        return {field.json_name: field.apply(element, value) for number, field in self.messages[name].items()
                if (value := message.get(number, field.default)) is not None}

    def meaning(self, document, name="Row"):
        """Makes JSON comparable: removes hidden fields, and unifies the spellings of numbers."""
        def element(field, value):
            if field.type in NESTED:
                return self.meaning(value, field.type)
            if field.scalar in ("float", "double"):
                return repr(struct.unpack(field.scalar[0], struct.pack(field.scalar[0], float(value)))[0])
            if value in FEED_FORMS.get(field.type, ()):
                value = VALUES[field.type][FEED_FORMS[field.type].index(value)]
            return str(value) if field.scalar in (*RANGES, "Color") else json.dumps(value, sort_keys=True)
        fields = {key: field for field in self.messages[name].values() for key in (field.name, field.json_name)}
        return {fields[key].name: fields[key].apply(element, value) for key, value in document.items()
                if "#" not in key and value is not None}

    def prune(self, message, name="Row"):
        """A prune forgets that a zero was set, if the field is no longer optional. It does not rewrite protobuf."""
        for number, field in self.messages[name].items():
            if number in message and repr(message[number]) == repr(field.default):
                del message[number]
            elif number in message and field.type in ("Part", "Flat"):
                for value in field.elements(message[number]):
                    self.prune(value, field.type)


class Generator:
    def __init__(self, random):
        self.random, self.numbers = random, itertools.count(3)

    def name(self):
        return f"f_x{next(self.numbers)}"

    def add_field(self, version, message, label=None, kind=None):
        choice, is_flat = self.random.choice, message == "Flat"
        kind = kind or choice([*ZEROS, "Color", "Color", "string", "bytes", "Timestamp", "Duration", *([] if is_flat else WELL_KNOWN)])
        field = Field(self.name(), kind, label or choice(["single"] * 3 + ["optional", "oneof"] + ([] if is_flat else ["repeated", "map"])))
        field.was_enum = kind == "Color"
        if field.label == "map":
            field.key = choice(["string", "string", "bool", "int32", "sint64", "uint64"])
        elif kind in ("string", "bytes") and (is_flat or choice([False, True])):
            field.max_bytes = choice([8, 30])
        if field.label == "repeated" and (kind == "Flat" or (kind in ZEROS and choice([False, True]))):
            field.max_count = 2
        version.messages[message][next(self.numbers)] = field

    def first_version(self):
        version = Version({name: {} for name in NESTED}, {0: "COLOR_NONE", 1: "COLOR_RED", -1: "COLOR_DARK"})
        part = self.random.choice(["string", "Color", "bool", "int32", "uint32", "uint64"])
        version.messages["Row"] = {1: Field("id", "uint32"), 2: Field("part", part, max_bytes=30 if part == "string" else 0)}
        for kind in (*ZEROS, *WELL_KNOWN):
            self.add_field(version, "Row", kind=kind)
        for message, nested in NESTED.items():
            for label, kind in nested + [(None, None)] * 7:
                self.add_field(version, message, label, kind)
        return version

    def change(self, version):
        """Makes one change that deploy.md allows, or none."""
        choice = self.random.choice
        message = choice(["Row", *NESTED])
        fields = version.messages[message]
        # Half of the changes go to a few fields, which thus get long histories.
        number, field = choice(list(fields.items())[::choice([1, 4])])
        kind = choice(["add", "remove", "rename", "enum", "retype", "retype", *["widen", "optional"] * 4])
        if kind == "add":
            self.add_field(version, message)
        elif kind == "enum":
            value = choice([0, 1, 2, 7])
            version.colors[value] = f"COLOR_C{next(self.numbers)}"
            if value and choice([False, False, True]):
                del version.colors[value]
        elif kind == "widen":
            self.widen(field, message, number in KEYS)
        elif number in KEYS:
            return
        elif kind == "remove" and len(fields) > 3:
            del fields[number]
        elif kind == "retype":
            self.retype(field, message)
        elif kind == "rename":
            field.name = self.name()
        elif field.type in ZEROS:
            field.label = {"single": "optional", "optional": "single"}.get(field.label, field.label)

    def widen(self, field, message, is_key):
        is_single = field.label not in ("repeated", "map")
        if field.type in RANGES and not field.was_enum and ("fixed" not in field.type or (is_single and message != "Item")):
            field.type = field.type.replace("32", "64")
        elif field.max_bytes:
            field.max_bytes = 0 if is_single and message != "Flat" and not is_key and self.random.random() < 0.5 else 40
        elif field.max_count:
            field.max_count = 3

    def retype(self, field, message):
        """Narrows an integer, changes its encoding, or exchanges it with an enum."""
        families = [["int32", "int64"], ["sint32", "sint64"], ["uint32", "uint64"]]
        if field.label not in ("repeated", "map") and message != "Item":
            families = [["int32", "int64", "sint32", "sint64", "sfixed32", "sfixed64"], ["uint32", "uint64", "fixed32", "fixed64"]]
        if field.was_enum:
            families = [["Color", "Color", *(kind for kind in families[0] if "32" in kind)]]
        field.type = self.random.choice(next((family for family in families if field.type in family), [field.type]))

    def next_version(self, version):
        version = copy.deepcopy(version)
        for _ in range(40):
            self.change(version)
        return version

    def element(self, version, field, tier, depth):
        if field.type in NESTED:
            return self.message(version, tier, field.type, depth + 1)
        values = [0, 1, 2, 7, -1, -2**31] if field.type == "Color" else VALUES.get(field.scalar, INTEGERS)
        values = values + EXTRA_VALUES.get(tier, {}).get(field.scalar, []) * (len(values) // 3 + 1)
        return self.random.choice([value for value in values if version.element_fits(field, value)])

    def value(self, version, field, tier, depth):
        if field.label not in ("repeated", "map"):
            is_zero = field.type in ZEROS and self.random.random() < 0.2
            return ZEROS[field.type] if is_zero else self.element(version, field, tier, depth)
        items = [self.element(version, field, tier, depth) for _ in range(self.random.randint(0, field.max_count or 2))]
        if field.label == "repeated":
            return items
        keys = [self.element(version, Field("key", field.key), tier, depth) for _ in items]
        return {key if field.key == "string" else json.dumps(key): item for key, item in zip(keys, items)}

    def message(self, version, tier, name="Row", depth=0):
        fields = version.messages[name]
        member = self.random.choice([None, *(number for number, field in fields.items() if field.label == "oneof")])
        density = self.random.choice([0, 0.5, 0.9, 0.9, 1]) if depth < 3 else 0
        values = {number: self.value(version, field, tier, depth) for number, field in fields.items()
                  if (number == member and depth < 3 if field.label == "oneof" else self.random.random() < density)}
        return {number: value for number, value in values.items() if repr(value) != repr(fields[number].default)}
