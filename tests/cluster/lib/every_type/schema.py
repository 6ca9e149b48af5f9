"""The two versions of the application `kinds`, and the meaning that the manual gives to their messages.

As in protobuf, a message is a dictionary by field number. It lacks unset fields, and zeros that were written without presence. The
same dictionary therefore describes a row in both versions."""
import collections
import copy
import dataclasses
import functools
import json

from ..value_model import RANGES, WRAPPERS
from . import values
from .values import BOUND_BYTES, DOCUMENTS, PLAIN, TIMES, WELL_KNOWN, ZEROS

NUMBERS = [kind for kind in PLAIN if kind not in ("string", "bytes")]
MAP_KEYS = [*RANGES, "bool", "string"]
KEYS = [*MAP_KEYS, "bytes", "Color"]
# The fields that have an index, in the order in which the method Order scans them.
INDEXED = {"Keyed": [f"one_{kind.lower()}" for kind in KEYS],
           "Single": ["one_float", "one_double", "one_timestamp", "one_duration", "maybe_sint64", "maybe_double", "pick_sfixed32"]}
ID, UNTIL = 1, 2  # the first two fields of each table


@functools.cache
def camel_case(name):
    first, *others = name.split("_")
    return first + "".join(word.capitalize() for word in others)


@dataclasses.dataclass
class Field:
    name: str
    type: str
    label: str = "single"  # or optional, oneof, repeated, map
    key: str = ""  # of a map
    max_bytes: int = 0
    max_count: int = 0
    is_packed: bool = True

    @property
    def scalar(self):
        return WRAPPERS.get(self.type, self.type)

    @property
    def json_name(self):
        return camel_case(self.name)

    @property
    def default(self):
        """None if the field has presence."""
        return {"repeated": [], "map": {}, "single": ZEROS.get(self.type)}.get(self.label)

    def apply(self, function, value, convert_key=lambda key: key):
        if self.label == "map":
            return {convert_key(key): function(self, item) for key, item in value.items()}
        return [function(self, item) for item in value] if self.label == "repeated" else function(self, value)

    def declaration(self, number):
        name = f"google.protobuf.{self.type}" if self.type in WELL_KNOWN else self.type
        name = {"map": f"map<{self.key}, {name}>", "single": name, "oneof": name}.get(self.label, f"{self.label} {name}")
        options = [f"(maroon.{bound}) = {getattr(self, bound)}" for bound in ("max_bytes", "max_count") if getattr(self, bound)]
        options += [] if self.is_packed else ["packed = false"]
        return f"  {name} {self.name} = {number}{' [' + ', '.join(options) + ']' if options else ''};\n"


def family(prefix, kinds, label="single", bounded=False, **options):
    return [Field(f"{prefix}_{kind.lower()}", kind, label, max_bytes=BOUND_BYTES * (bounded and kind in ("string", "bytes")), **options)
            for kind in kinds]


def numbered(*groups):
    """The numbers are spread out, so that tags have one, two and three bytes."""
    fields = [field for group in groups for field in group]
    return {index if index < 20 else index * 29: field for index, field in enumerate(fields, 1)}


def maps():
    kinds = [*reversed(PLAIN), *TIMES]
    return [Field(f"map_{kind.lower()}", kind, "map", MAP_KEYS[index % len(MAP_KEYS)]) for index, kind in enumerate(kinds)]


def singular():
    return [*family("one", PLAIN + WELL_KNOWN), *family("short", ["string", "bytes"], bounded=True), *family("maybe", PLAIN, "optional"),
            *family("pick", [*PLAIN, *TIMES, "Flat"], "oneof")]


def plural():
    return [*family("list", [*PLAIN, *TIMES, "Int64Value", "Value"], "repeated"), *maps(),
            *family("loose", NUMBERS, "repeated", is_packed=False), *family("few", PLAIN, "repeated", bounded=True, max_count=2)]


def row_head():
    return [Field("id", "uint32"), Field("until", "Timestamp")]


def holder(**types):
    """A field for each argument. A type in a list is repeated."""
    return numbered([Field(name, kind) if isinstance(kind, str) else Field(name, kind[0], "repeated") for name, kind in types.items()])


def first_messages():
    """Flat has a fixed size. Item is recursive, and so is stored as protobuf. Every and Part are the same in both versions."""
    config = numbered(family("maybe", PLAIN, "optional"), family("one", WELL_KNOWN), family("list", PLAIN, "repeated"), maps(),
                      [Field("flat", "Flat"), Field("item", "Item")])
    return {
        "Flat": numbered(family("one", PLAIN + TIMES, bounded=True)),
        "Item": numbered(family("one", PLAIN + TIMES), family("maybe", ["sint32", "double"], "optional"), [Field("next", "Item")]),
        "Part": numbered(family("one", PLAIN + TIMES)),
        "Single": numbered(row_head(), singular(), [Field("flat", "Flat"), Field("item", "Item")]),
        "Plural": numbered(row_head(), plural(), [Field("few_flat", "Flat", "repeated", max_count=2), Field("items", "Item", "repeated"),
                                                  Field("named", "Item", "map", "sint64")]),
        "Keyed": numbered(row_head(), family("one", KEYS, bounded=True)),
        "Every": numbered([field for field in singular() if field.type != "Flat"], plural(), [Field("part", "Part")]),
        "Config": config,
        "Shown": config,  # the configuration itself cannot be part of a response
        "Parcel": numbered([Field("id", "uint32")], family("one", RANGES)),
        "Job": holder(id="uint32", every="Every"),
        "Note": holder(id="uint32", parts=["Every"]),
        "Rows": holder(id="uint32", single="Single", plural="Plural", keyed="Keyed"),
        "Report": holder(request="Every", rows="Rows", scanned=["Keyed"], config="Shown", external="Every", child="Every",
                         ids=["uint32"], texts=["string"])}


SERVICES = """
message Gate { option (maroon.table) = {key: "id"}; uint32 id = 1; }
service Mirror {
  option (maroon.external) = true;
  rpc Reflect(Job) returns (Job);
  rpc Undo(Job) returns (Gate);
  rpc Close(Job) returns (Gate);
  rpc Refund(Part) returns (Gate);
  rpc Weigh(Gate) returns (Parcel);
}
service Kinds {
  rpc Put(Rows) returns (Gate);
  rpc Get(Rows) returns (Rows) { option idempotency_level = NO_SIDE_EFFECTS; }
  rpc Touch(Rows) returns (Gate);
  rpc Order(Rows) returns (Report) { option idempotency_level = NO_SIDE_EFFECTS; }
  rpc Describe(Part) returns (Report) { option idempotency_level = NO_SIDE_EFFECTS; }
  rpc Settings(Gate) returns (Report) { option idempotency_level = NO_SIDE_EFFECTS; }
  rpc Echo(Job) returns (Job);
  rpc Record(Job) returns (Gate);
  rpc Recorded(Gate) returns (Note) { option idempotency_level = NO_SIDE_EFFECTS; }
  rpc Open(Gate) returns (Gate);
  rpc Remember(Job) returns (Report) { option (maroon.durable) = true; }
  rpc Relay(Job) returns (Report) { option (maroon.durable) = true; }
  rpc Finish(Job) returns (Report) { option (maroon.durable) = true; }
  rpc Fail(Job) returns (Report) { option (maroon.durable) = true; }
  rpc Store(Parcel) returns (Gate);
  rpc Hold(Parcel) returns (Parcel) { option (maroon.durable) = true; option (maroon.queue) = {concurrency: 1}; }
  rpc Carry(Parcel) returns (Gate) { option (maroon.durable) = true; }
  rpc Deliver(Parcel) returns (Gate) { option (maroon.durable) = true; }
  rpc VersionNUMBER(Gate) returns (Gate);
}
"""


@dataclasses.dataclass(eq=False)
class Version:
    number: int
    messages: dict
    colors: dict
    options: dict  # of the tables
    names: dict = dataclasses.field(default_factory=dict)  # of renamed tables

    def name(self, message):
        return self.names.get(message, message)

    def find(self, message, name):
        return next((number, field) for number, field in self.messages[message].items() if field.name == name)

    def proto(self):
        text = 'syntax = "proto3";\npackage kinds.v1;\nimport "maroon/options.proto";\noption (maroon.semantics) = 2;\n'
        text += "option (maroon.strict) = true;\n"
        text += "".join(f'import "google/protobuf/{name}.proto";\n'
                        for name in ("any", "duration", "empty", "field_mask", "struct", "timestamp", "wrappers"))
        text += "enum Color {" + "".join(f" {name} = {number};" for number, name in self.colors.items()) + " }\n"
        for name, fields in self.messages.items():
            text += f"message {self.name(name)} {{\n"
            text += f"  option (maroon.table) = {{{self.options[name]}}};\n" if name in self.options else ""
            text += "  option (maroon.config) = true;\n" if name == "Config" else ""
            text += "".join(dataclasses.replace(field, type=self.name(field.type)).declaration(number)
                            for number, field in fields.items() if field.label != "oneof")
            members = "".join(field.declaration(number) for number, field in fields.items() if field.label == "oneof")
            text += (f"  oneof choice {{\n{members}  }}\n" if members else "") + "}\n"
        return text + SERVICES.replace("NUMBER", str(self.number))

    def element_to_json(self, field, value):
        if field.type in self.messages:
            return self.to_json(field.type, value)
        return self.colors.get(value, value) if field.type == "Color" else values.to_json(field.scalar, value)

    def field_to_json(self, field, value):
        return field.apply(self.element_to_json, value, lambda key: key if isinstance(key, str) else json.dumps(key))

    def to_json(self, name, message):
        return {field.json_name: self.field_to_json(field, message[number])
                for number, field in self.messages[name].items() if number in message}

    @functools.cache
    def members(self, name):
        """Returns the fields by both of their names, and the JSON of those that have a default."""
        fields = self.messages[name].values()
        return ({key: field for field in fields for key in (field.name, field.json_name)},
                {field.name: self.field_to_json(field, field.default) for field in fields if field.default is not None})

    def meaning(self, name, document):
        """Makes JSON comparable: drops hidden fields, adds defaults, and keeps apart what == confuses, such as 0 and -0, or 1 and true."""
        def element(field, value):
            if field.type in self.messages:
                return self.meaning(field.type, value)
            if field.scalar in ("float", "double"):
                return repr(values.to_float(float(value)) if field.scalar == "float" else float(value))
            if field.type in DOCUMENTS:
                value = values.from_feed(field.type, value)
                return json.dumps(json.loads(json.dumps(value), parse_int=float), sort_keys=True)
            return str(value) if field.scalar in RANGES or field.type == "Color" else ascii(value)

        fields, defaults = self.members(name)
        given = {fields[key].name: value for key, value in document.items() if "#" not in key and value is not None}
        return {key: fields[key].apply(element, value) for key, value in {**defaults, **given}.items()}

    def to_wire(self, name, message, packs):
        """packs(field) chooses how a list is written, because a parser must accept both ways. Fields of DOCUMENTS are left out."""
        def element(kind, value):
            if kind in self.messages:
                return values.delimited(self.to_wire(kind, value, packs))
            if kind in WRAPPERS:
                return values.delimited(values.tagged(1, *element(WRAPPERS[kind], value)))
            return values.to_wire(kind, value)

        def parts(field, value):
            if field.label == "map":
                return [values.delimited(values.tagged(1, *element(field.key, key)) + values.tagged(2, *element(field.type, item)))
                        for key, item in value.items()]
            items = [element(field.type, item) for item in (value if field.label == "repeated" else [value])]
            if field.label == "repeated" and field.type in NUMBERS and packs(field):
                return [values.delimited(b"".join(data for _, data in items))]
            return items

        return b"".join(values.tagged(number, *part) for number, field in self.messages[name].items()
                        if number in message and field.type not in DOCUMENTS for part in parts(field, message[number]))

    def with_zeros(self, name, message):
        """Adds the defaults of the fields without presence, at any depth."""
        def element(field, value):
            return self.with_zeros(field.type, value) if field.type in self.messages else value
        return {number: field.apply(element, value) for number, field in self.messages[name].items()
                if (value := message.get(number, field.default)) is not None}

    def convert(self, name, message, function):
        """Replaces each value that is not a message of the application, and each key of a map, by function(kind, value)."""
        def element(field, value):
            return self.convert(field.type, value, function) if field.type in self.messages else function(field.scalar, value)
        return {number: field.apply(element, message[number], lambda key, kind=field.key: function(kind, key))
                for number, field in self.messages[name].items() if number in message}


def first_version():
    def indexes(table):
        return "".join(f' index {{name: "by_{name}" fields: "{name}"}}' for name in INDEXED[table])

    archived = 'key: "id" expires: "until" archive: true'
    options = {"Single": archived + indexes("Single"), "Plural": archived, "Note": 'key: "id"', "Parcel": 'key: "id"',
               "Keyed": f'key: {json.dumps(INDEXED["Keyed"])} index {{name: "by_id" fields: "id"}}{indexes("Keyed")}'}
    colors = {0: "COLOR_NONE", 1: "COLOR_RED", 2: "COLOR_BLUE", -1: "COLOR_DARK", -2**31: "COLOR_LEAST"}
    return Version(1, first_messages(), colors, options)


# A field in the row may get any encoding of its signedness. Within protobuf, only a varint can become wider.
RECODED = {"int32": "sint64", "sint32": "sfixed32", "sfixed32": "int64", "int64": "sfixed64", "sint64": "int64", "sfixed64": "sint64",
           "uint32": "fixed64", "fixed32": "uint32", "uint64": "fixed64", "fixed64": "uint64"}
WIDENED = {"int32": "int64", "sint32": "sint64", "uint32": "uint64"}


def change_field(message, field):
    is_in_row = message != "Item" and field.label not in ("repeated", "map")
    field.type = (RECODED if is_in_row else WIDENED).get(field.type, field.type)
    field.key = WIDENED.get(field.key, field.key)
    field.is_packed = field.label != "repeated" or field.type not in NUMBERS or not field.is_packed
    field.max_bytes *= 2
    field.max_count += bool(field.max_count) and field.type != "Flat"


def second_version():
    """Makes each change that docs/reference/schema-changes.md allows. A rollback makes the opposite ones, such as narrowing."""
    version = copy.deepcopy(first_version())
    version.number, version.names = 2, {"Plural": "Several"}
    for message in ("Flat", "Item", "Single", "Plural", "Keyed", "Config", "Parcel"):
        for number, field in version.messages[message].items():
            if field.name != "id":
                change_field(message, field)

    def change(message, name, /, **changes):
        number, field = version.find(message, name)
        version.messages[message][number] = dataclasses.replace(field, **changes)

    change("Single", "short_string", max_bytes=0)
    change("Single", "one_fixed32", label="optional")
    change("Single", "one_string", label="optional")
    change("Single", "maybe_sfixed64", label="single")
    change("Single", "maybe_float", label="single")
    change("Single", "maybe_color", type="sint32")
    change("Single", "one_sint64", name="renamed")
    change("Item", "one_sfixed64", label="optional")
    change("Item", "maybe_sint32", label="single", name="renamed")
    for message, name in (("Single", "one_fixed64"), ("Plural", "list_sint64"), ("Flat", "one_uint64"), ("Item", "one_fixed32")):
        del version.messages[message][version.find(message, name)[0]]
    for message in ("Flat", "Item", "Single", "Plural", "Config"):
        version.messages[message][5000] = Field("added", "sint64", "optional" if message == "Config" else "single")
    version.messages["Single"][5001] = Field("pick_added", "fixed32", "oneof")

    version.colors.update({1: "COLOR_CRIMSON", 7: "COLOR_GREEN"})
    del version.colors[2]
    version.options["Plural"] += ' was: "Plural"'
    version.options["Single"] += ' index {name: "by_renamed" fields: ["renamed", "short_bytes"]}'
    version.options["Keyed"] += ' expires: "until"'
    version.messages = {name: dict(reversed(fields.items())) for name, fields in version.messages.items()}
    return version


class Generator:
    """Makes messages. Over COUNT consecutive turns, each field that is not in a oneof gets every extreme value of its type."""
    COUNT = max(map(len, values.EXTREMES.values())) + 3

    def __init__(self, version, random, is_supported):
        self.version, self.random, self.is_supported = version, random, is_supported
        self.shifts = collections.defaultdict(lambda: random.randrange(self.COUNT))  # by message and field

    def element(self, kind, max_bytes, turn, depth):
        if kind in self.version.messages:
            return self.message(kind, turn, depth + 1)

        def fits(value):
            data = value.encode() if isinstance(value, str) else value
            is_within_bound = not max_bytes or (len(data) <= max_bytes and not (kind == "string" and b"\0" in data))
            return is_within_bound and self.is_supported(kind, value)

        kind = WRAPPERS.get(kind, kind)
        extremes = values.EXTREMES[kind]
        value = extremes[turn % self.COUNT] if turn % self.COUNT < len(extremes) else values.draw(kind, self.random)
        while not fits(value):
            value = values.draw(kind, self.random)
        return value

    def value(self, field, turn, depth):
        if field.label not in ("repeated", "map"):
            return self.element(field.type, field.max_bytes, turn, depth)
        turns = [turn, *self.random.sample(range(self.COUNT), self.random.randrange(field.max_count or 2))]
        items = [self.element(field.type, field.max_bytes, each, depth) for each in turns]
        return items if field.label == "repeated" else {self.element(field.key, 0, each, depth): item for each, item in zip(turns, items)}

    def message(self, name, turn, depth=0):
        """The turn None gives an empty message."""
        if turn is None:
            return {}
        fields = self.version.messages[name]
        members = [number for number, field in fields.items() if field.label == "oneof"]
        message = {}
        for number, field in fields.items():
            is_left_out = number in members and number != members[turn % len(members)]
            if not is_left_out and field.name != "until" and not (field.name == "next" and depth > 1):
                message[number] = self.value(field, turn + self.shifts[name, number], depth)
        return {number: value for number, value in message.items() if repr(value) != repr(fields[number].default)}
