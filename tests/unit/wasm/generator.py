"""Generates valid WebAssembly modules, as text, that use every instruction a node accepts. A seed decides everything.

Each module exports run(i64) -> i64, whose result is a checksum of what it computed, its globals and its memory. Every call ends:
functions and loops draw on a global budget. A call traps now and then, in every way that the specification has."""
import random
import struct

from modules import HEAP_AT

TYPES = ("i32", "i64")
FLOATS = ("f32", "f64")  # in ABI 2
BITS = {"i32": 32, "i64": 64, "f32": 32, "f64": 64}
MEMORY_BYTES = 65536
HOT_BYTES = 1024  # most accesses stay below this, so that loads see earlier stores
BINARY = "add sub mul div_s div_u rem_s rem_u and or xor shl shr_s shr_u rotl rotr".split()
COMPARISONS = "eq ne lt_s lt_u gt_s gt_u le_s le_u ge_s ge_u".split()
# instruction: (operand types, result type)
OPERATORS = {
    **{f"{t}.{name}": ((t, t), t) for t in TYPES for name in BINARY},
    **{f"{t}.{name}": ((t, t), "i32") for t in TYPES for name in COMPARISONS},
    **{f"{t}.{name}": ((t,), t) for t in TYPES for name in ("clz", "ctz", "popcnt", "extend8_s", "extend16_s")},
    **{f"{t}.eqz": ((t,), "i32") for t in TYPES},
    "i64.extend32_s": (("i64",), "i64"), "i32.wrap_i64": (("i64",), "i32"),
    "i64.extend_i32_s": (("i32",), "i64"), "i64.extend_i32_u": (("i32",), "i64"),
}
FLOAT_OPERATORS = {
    **{f"{t}.{name}": ((t, t), t) for t in FLOATS for name in "add sub mul div min max copysign".split()},
    **{f"{t}.{name}": ((t, t), "i32") for t in FLOATS for name in "eq ne lt gt le ge".split()},
    **{f"{t}.{name}": ((t,), t) for t in FLOATS for name in "abs neg ceil floor trunc nearest sqrt".split()},
    **{f"{i}.{name}_{t}_{sign}": ((t,), i) for i in TYPES for t in FLOATS for name in ("trunc", "trunc_sat") for sign in "su"},
    **{f"{t}.convert_{i}_{sign}": ((i,), t) for i in TYPES for t in FLOATS for sign in "su"},
    **{f"{to}.reinterpret_{t}": ((t,), to) for pair in zip(TYPES, FLOATS) for t, to in (pair, pair[::-1])},
    "f32.demote_f64": (("f64",), "f32"), "f64.promote_f32": (("f32",), "f64"),
}
# For each type, its instructions and their sizes in bytes.
LOADS = {t: [(f"{t}.load", BITS[t] // 8)] + [(f"{t}.load{bits}_{sign}", bits // 8) for bits in (8, 16, 32) if bits < BITS[t]
                                             for sign in "su"] for t in TYPES}
STORES = {t: [(f"{t}.store", BITS[t] // 8)] + [(f"{t}.store{bits}", bits // 8) for bits in (8, 16, 32) if bits < BITS[t]] for t in TYPES}
LOADS.update({t: [(f"{t}.load", BITS[t] // 8)] for t in FLOATS})
STORES.update({t: [(f"{t}.store", BITS[t] // 8)] for t in FLOATS})

# Folds a value into the global $sum.
MIX = """(global $sum (mut i64) (i64.const 0))
(func $mix (param i64)
  (global.set $sum (i64.add (i64.mul (i64.rotl (global.get $sum) (i64.const 5)) (i64.const 1000003)) (local.get 0))))"""


def edges(t):
    top = 1 << BITS[t]
    values = {0, 1, 2, 7, 31, 32, 33, 63, 64, 0x7f, 0x80, 0x8000, 0x7fffffff, 0x80000000, 0xffffffff, 0x123456789abcdef0,
              top // 2 - 1, top // 2, top // 2 + 1, top - 128, top - 2, top - 1}
    return sorted({value % top for value in values})


def float_edges(t):
    """The bits of 31 values: zeros, ties, the limits of each integer type, the extremes, and NaNs with signs and payloads."""
    def bits(value):
        return int.from_bytes(struct.pack("<f" if t == "f32" else "<d", value), "little")
    infinity, sign = bits(float("inf")), 1 << BITS[t] - 1
    return [*map(bits, (0.0, -0.0, 0.5, -0.5, 1.0, -1.0, 1.5, 2.5, -3.5, 0.1, 2.0**31, -2.0**31, 2.0**32, 2.0**63, -2.0**63, 2.0**64)),
            *(bits(value) - 1 for value in (2.0**23, 2.0**31, 2.0**32, 2.0**52, 2.0**63, 2.0**64)), bits(-2.0**31) + 1, bits(-2.0**63) + 1,
            1, infinity - 1, infinity, infinity | sign, infinity + 1, infinity | infinity >> 1, 2 * sign - 1]


def float_literal(t, bits):
    value, = struct.unpack("<f" if t == "f32" else "<d", bits.to_bytes(BITS[t] // 8, "little"))
    if value == value:
        return value.hex()
    return "-" * (bits >> BITS[t] - 1) + f"nan:{bits % (1 << (23 if t == 'f32' else 52)):#x}"


def widened(t, text):
    """The bits of a value as an i64."""
    text = f"(i{BITS[t]}.reinterpret_{t} {text})" if t in FLOATS else text
    return text if BITS[t] == 64 else f"(i64.extend_i32_u {text})"


def applied(name, operands):
    """The interpreter keeps a NaN's payload when it changes a float's width. A multiplication removes the payload."""
    text = f"({name} {operands})"
    return f"({name[:3]}.mul {text} ({name[:3]}.const 1))" if name in ("f32.demote_f64", "f64.promote_f32") else text


def narrowed(t, text):
    text = text if BITS[t] == 64 else f"(i32.wrap_i64 {text})"
    return f"({t}.reinterpret_i{BITS[t]} {text})" if t in FLOATS else text


def operator_module(abi):
    """Every operator on every pair of edge values. An argument holds the operator and two offsets; returns (text, arguments)."""
    operators = {**OPERATORS, **FLOAT_OPERATORS} if abi == 2 else OPERATORS
    values = {"i32": edges("i64"), "i64": edges("i64"), **{t: float_edges(t) for t in FLOATS}}
    functions, data = [], []
    for name, (operands, result) in operators.items():
        loads = " ".join(f"({t}.load offset={256 * list(values).index(t)} (local.get {i}))" for i, t in enumerate(operands))
        functions.append(f"(func ${name} (param i32 i32) (result i64) {widened(result, applied(name, loads))})")
    for number, own in enumerate(values.values()):
        text = "".join(f"\\{byte:02x}" for value in own for byte in value.to_bytes(8, "little"))
        data.append(f'(data (i32.const {256 * number}) "{text}")')
    return f"""(memory 1 1) {' '.join(data)} {' '.join(functions)}
(table funcref (elem {' '.join(f'${name}' for name in operators)}))
(func $run (export "run") (param i64) (result i64) (local i32) (local.set 1 (i32.wrap_i64 (local.get 0)))
  (call_indirect (param i32 i32) (result i64) (i32.and (local.get 1) (i32.const 255))
    (i32.and (i32.shr_u (local.get 1) (i32.const 8)) (i32.const 255)) (i32.shr_u (local.get 1) (i32.const 16))))""", [
        number << 16 | 8 * second << 8 | 8 * first for number, (operands, _) in enumerate(operators.values())
        for first in range(len(values[operands[0]])) for second in range(len(values[operands[0]]) if len(operands) == 2 else 1)]


class Function:
    """Generates one body. Expressions leave one value; statements leave none."""

    def __init__(self, module, parameters, result):
        self.module, self.random, self.result = module, module.random, result
        self.parameter_count = len(parameters)
        self.variables = [*parameters, *self.module.types, *self.random.choices(self.module.types, k=self.random.randrange(6))]
        self.labels = [result]  # the type that a branch to each enclosing block carries, outermost first

    def chance(self, probability):
        return self.random.random() < probability

    def variable(self, t):
        return self.random.choice([i for i, own in enumerate(self.variables) if own == t])

    def nested(self, label, generate):
        self.labels.append(label)
        text = generate()
        self.labels.pop()
        return text

    def body(self, t, depth):
        statements = " ".join(self.statement(depth) for _ in range(self.random.randrange(3) + (t is None)))
        return f"{statements} {self.value(t, depth)}"

    def value(self, t, depth):
        return self.expression(t, depth) if t else ""

    def structured(self, t, depth):
        result, kind = f"(result {t})" if t else "", self.random.choice(("block", "block", "loop", "if", "if"))
        if kind == "block":
            return f"(block {result} {self.nested(t, lambda: self.body(t, depth))})"
        if kind == "loop":
            # "loop" is no type, so no other branch leads here, and this one ends with the budget.
            return f"(loop {result} " + self.nested("loop", lambda: (
                f"{self.body(None, depth)} (br_if 0 (i32.and (call $spend) (i32.ne (i32.const 0) (i32.rem_u (global.get $budget) "
                f"(i32.const 3))))) {self.value(t, depth)}")) + ")"
        condition = self.condition(depth)
        otherwise = f"(else {self.nested(t, lambda: self.body(t, depth))})" if t or self.chance(0.5) else ""
        return f"(if {result} {condition} (then {self.nested(t, lambda: self.body(t, depth))}) {otherwise})"

    def condition(self, depth):
        value = self.expression("i32", depth)
        return f"(i32.and {value} (i32.const {1 << self.random.randrange(4)}))" if self.chance(0.7) else value

    def targets(self, t):
        return [len(self.labels) - 1 - i for i, label in enumerate(self.labels) if label == t]

    def jump(self, depth):
        """Never falls through. Leaves operands behind, and is followed by unreachable code whose stack is polymorphic."""
        t = self.random.choice([label for label in self.labels if label != "loop"])
        kind = self.random.choices(("br", "br_table", "return", "unreachable"), (10, 10, 3, 2))[0]
        text = " ".join(self.expression(self.random.choice(self.module.types), 0) for _ in range(self.random.randrange(3)))
        if kind == "br":
            text += f" {self.value(t, depth)} br {self.random.choice(self.targets(t))}"
        elif kind == "br_table":
            targets = self.random.choices(self.targets(t), k=self.random.randrange(1, 7))
            index = self.expression("i32", depth)
            index = f"(i32.and {index} (i32.const 7))" if self.chance(0.8) else index
            text += f" {self.value(t, depth)} {index} br_table {' '.join(map(str, targets))}"
        else:
            text += f" {self.value(self.result, depth)} return" if kind == "return" else " unreachable"
        return text + self.random.choice(("", "", " i64.add drop", " select drop", f" {self.statement(min(depth, 1))}"))

    def address(self, depth, size):
        """An address and an offset. Some cross a 256-byte line or touch the end of memory; a few are out of bounds."""
        if self.chance(0.06):
            end = MEMORY_BYTES - size + self.random.choices((0, -1, 1, size, 2**32 - MEMORY_BYTES + size, 2**32), (20, 8, 1, 1, 1, 1))[0]
            offset = self.random.randint(max(0, end - 2**32 + 1), min(end, 2**32 - 1))
            return f"(i32.const {end - offset})", offset
        if self.chance(0.1):
            return f"(i32.const {256 - self.random.randrange(size + 1)})", 256 * self.random.randrange(3)
        return f"(i32.and {self.expression('i32', depth)} (i32.const {HOT_BYTES // 2 - 1}))", self.random.choice((0, 0, 1, 8, 255))

    def access(self, instructions, depth):
        name, size = self.random.choice(instructions)
        address, offset = self.address(depth, size)
        return f"{name} offset={offset} align={self.random.choice([align for align in (1, 2, 4, 8) if align <= size])} {address}"

    def bulk(self, depth):
        size = self.random.choice((0, 1, 7, 8, 9, 64, 255))

        def place():
            if self.chance(0.08):
                return f"(i32.const {MEMORY_BYTES - size + self.random.choices((0, 1, 2**32 - 1 - MEMORY_BYTES), (10, 1, 1))[0]})"
            return f"(i32.and {self.expression('i32', depth)} (i32.const {HOT_BYTES // 4 - 1}))"
        if self.chance(0.5):
            return f"(memory.copy {place()} {place()} (i32.const {size}))"
        return f"(memory.fill {place()} {self.expression('i32', depth)} (i32.const {size}))"

    def call(self, t, depth):
        module = self.module
        number = self.random.choice([i for i, (_, result) in enumerate(module.signatures) if result == t])
        parameters = module.signatures[number][0]
        arguments = " ".join(self.expression(p, depth if len(parameters) < 4 else 0) for p in parameters)
        if self.chance(0.6):
            return f"(call $f{number} {arguments})"
        slot = self.random.choice([i for i, entry in enumerate(module.table)
                                   if entry is not None and module.signatures[entry] == module.signatures[number]])
        if self.chance(0.04):  # may be empty, of another type, or out of bounds
            slot = self.random.choice((0, self.random.randrange(len(module.table)), len(module.table), 2**32 - 1))
        return f"(call_indirect (type $t{number}) {arguments} (i32.xor (global.get $zero) (i32.const {slot})))"

    def operands_across_call(self, depth):
        """Operands that stay on the stack while a call or wait runs, and are observed afterwards."""
        types = self.random.choices(self.module.types, k=self.random.randrange(1, 5))
        waits = self.module.wait_weight and self.chance(0.6)
        middle = f"(drop (call $wait {self.leaf('i64')} (i32.const 0)))" if waits else self.call(None, min(depth, 1))
        return " ".join([*map(self.leaf, types), middle, *(f"(call $mix {widened(t, '')})" for t in reversed(types))])

    def operator(self, t, depth):
        name = self.random.choice([name for name, (_, result) in self.module.operators.items() if result == t and
                                   (name[4:] not in COMPARISONS or self.chance(0.3)) and
                                   (not name[4:].startswith("trunc_f") or self.chance(0.05))])  # those mostly trap
        operands = [self.expression(own, depth) for own in self.module.operators[name][0]]
        if t in TYPES and name[4:7] in ("div", "rem") and self.chance(0.87):
            operands[1] = f"({t}.or {operands[1]} ({t}.const 1))"
        return applied(name, " ".join(operands))

    def select_type(self, t):
        return f"(result {t})" if self.module.abi == 2 and self.chance(0.5) else ""

    def leaf(self, t):
        kind = self.random.random()
        if kind < 0.55:
            return f"(local.get {self.variable(t)})"
        if kind < 0.7:
            return f"(global.get ${self.random.choice(('g', 'h', 'constant'))}_{t})"
        return f"({t}.const {self.module.number(t)})"

    def expression(self, t, depth):
        if depth == 0 or self.chance(0.1):
            return self.leaf(t)
        depth -= 1
        choices = [
            (10, lambda: self.operator(t, depth)),
            (3, lambda: f"({self.access(LOADS[t], depth)})"),
            (2, lambda: self.structured(t, depth)),
            (1.5, lambda: self.call(t, depth)),
            (1, lambda: f"(select {self.select_type(t)} {self.expression(t, depth)} {self.expression(t, depth)} {self.condition(depth)})"),
            (1, lambda: f"(local.tee {self.variable(t)} {self.expression(t, depth)})"),
            (0.5, lambda: f"(block (result {t}) {self.nested(t, lambda: self.jump(depth))})"),
        ]
        if self.targets(t):
            choices.append((0.7, lambda: f"(br_if {self.random.choice(self.targets(t))} {self.expression(t, depth)} "
                                         f"{self.condition(depth)})"))
        if t == "i32":
            choices.append((0.4, lambda: self.random.choice(("(memory.size)", f"(memory.grow {self.condition(depth)})"))))
            choices.append((self.module.wait_weight, lambda: f"(call $wait {self.expression('i64', depth)} (i32.const 0))"))
        return self.pick(choices)

    def statement(self, depth):
        t = self.random.choice(self.module.types)
        if depth == 0:
            return f"(local.set {self.variable(t)} {self.leaf(t)})"
        depth -= 1
        choices = [
            (4, lambda: f"(local.set {self.variable(t)} {self.expression(t, depth)})"),
            (3, lambda: f"(call $mix {widened(t, self.expression(t, depth))})"),
            (1, lambda: f"(global.set ${self.random.choice('gh')}_{t} {self.expression(t, depth)})"),
            (4, lambda: f"({self.access(STORES[t], depth)} {self.expression(t, depth)})"),
            (3, lambda: self.structured(None, depth)),
            (1, lambda: self.call(None, depth)),
            (1.5, lambda: self.operands_across_call(depth)),
            (1, lambda: self.bulk(depth)),
            (0.5, lambda: f"(drop {self.expression(t, depth)}) (nop)"),
            (0.7, lambda: f"(if {self.condition(depth)} (then {self.nested(None, lambda: self.jump(depth))}))"),
        ]
        if self.targets(None):
            choices.append((1, lambda: f"(br_if {self.random.choice(self.targets(None))} {self.condition(depth)})"))
        return self.pick(choices)

    def pick(self, choices):
        weights, makers = zip(*choices)
        return self.random.choices(makers, weights)[0]()

    def text(self):
        statements = " ".join(self.statement(4) for _ in range(6))
        return f"""(local {' '.join(self.variables[self.parameter_count:])})
  (if (i32.eqz (call $spend)) (then {self.value(self.result, 0)} (return)))
  {statements}
  {' '.join(f'(call $mix {widened(t, f"(local.get {i})")})' for i, t in enumerate(self.variables))} {self.value(self.result, 3)}"""


class Module:
    def __init__(self, seed, abi=1):
        self.abi = abi
        self.types, self.operators = (TYPES + FLOATS, {**OPERATORS, **FLOAT_OPERATORS}) if abi == 2 else (TYPES, OPERATORS)
        self.random = random.Random(seed)
        self.wait_weight = 0.6 * (seed % 2)  # functions that can wait are translated differently
        self.signatures = [(tuple(self.random.choices(self.types, k=self.random.choice((1, 1, 2, 3, 7, 12)))), result)
                           for result in (*self.types, None) * (2 if abi == 1 else 1)]
        self.signatures += self.random.choices(self.signatures, k=2)  # equal types with different indexes
        self.table = [None, *self.random.sample(range(len(self.signatures)), len(self.signatures)), None]

    def number(self, t):
        if t in FLOATS:
            return float_literal(t, self.random.choice(float_edges(t)) if self.random.random() < 0.7 else self.random.getrandbits(BITS[t]))
        return self.random.choice(edges(t)) if self.random.random() < 0.5 else self.random.getrandbits(BITS[t])

    def data(self, at, size):
        return f'(data (i32.const {at}) "' + "".join(f"\\{self.random.getrandbits(8):02x}" for _ in range(size)) + '")'

    def entry(self):
        """Calls the function that the argument selects, with arguments derived from it."""
        calls = []
        for number, (parameters, result) in enumerate(self.signatures):
            values = [f"(i64.rotl (i64.mul (local.get 0) (i64.const {self.number('i64') | 1})) (i64.const {i}))"
                      for i in range(len(parameters))]
            call = f"(call $f{number} {' '.join(narrowed(t, v) for t, v in zip(parameters, values))})"
            calls.append(f"(if (i64.eq (i64.rem_u (local.get 0) (i64.const {len(self.signatures)})) (i64.const {number})) "
                         f"(then {f'(call $mix {widened(result, call)})' if result else call}))")
        return f"""(func $run (export "run") (param i64) (result i64)
  (global.set $budget (i32.add (i32.const 2) (i32.wrap_i64 (i64.rem_u (local.get 0) (i64.const 37)))))
  {' '.join(calls)}
  {' '.join(f'(call $mix {widened(t, f"(global.get ${name}_{t})")})' for name in 'gh' for t in self.types)}
  (call $mix_memory (i32.const 0) (i32.const {HOT_BYTES}))
  (call $mix_memory (i32.const {MEMORY_BYTES - 256}) (i32.const {MEMORY_BYTES}))
  (global.get $sum))"""

    def text(self):
        assert HOT_BYTES < HEAP_AT
        parts = ['(import "maroon" "mrn_task_wait" (func $wait (param i64 i32) (result i32)))', "(memory 1 1)", MIX,
                 self.data(100, 500), self.data(550, 300), self.data(MEMORY_BYTES - 16, 16),
                 "(global $budget (mut i32) (i32.const 0)) (global $zero (mut i32) (i32.const 0))",
                 f"(table {len(self.table)} funcref) (elem (i32.const 2) $f0)",
                 f"(elem (i32.const 1) {' '.join(f'$f{number}' for number in self.table[1:-1])})",
                 """(func $spend (result i32) (global.set $budget (i32.sub (global.get $budget) (i32.const 1)))
  (i32.gt_s (global.get $budget) (i32.const 0)))
(func $mix_memory (param i32 i32) (loop (call $mix (i64.load (local.get 0)))
  (br_if 0 (i32.lt_u (local.tee 0 (i32.add (local.get 0) (i32.const 8))) (local.get 1)))))"""]
        for t in self.types:
            parts += [f"(global ${name}_{t} (mut {t}) ({t}.const {self.number(t)}))" for name in "gh"]
            parts.append(f"(global $constant_{t} {t} ({t}.const {self.number(t)}))")
        for number, (parameters, result) in enumerate(self.signatures):
            signature = f"(param {' '.join(parameters)}) " + (f"(result {result})" if result else "")
            parts.append(f"(type $t{number} (func {signature}))")
            parts.append(f"(func $f{number} (type $t{number}) {signature} {Function(self, parameters, result).text()})")
        return "\n".join([*parts, self.entry()])
