"""Seeded random programs for the interpreter in plays/. plays.proto describes the operations.

A program is a tree of routines without loops or branches. Each routine is one call, and each operation runs at most once, so the
program's number and the operation's position identify every effect."""
import collections
import enum

Kind = enum.IntEnum("Kind", "RETURN FAIL SLEEP WAIT UNTIL TOUCH UPDATE PAY CHILD BEGIN JOIN RACE UNDO REFUND", start=0)
Op = collections.namedtuple("Op", "kind a b", defaults=(0, 0))
WAITS = (Kind.SLEEP, Kind.WAIT, Kind.UNTIL, Kind.UPDATE, Kind.JOIN, Kind.RACE)
CELLS = 2
ON_END = 7  # as `a` of UNDO and REFUND
OPS_MAX = 200
NEVER_MS = 3_600_000


class Program:
    def __init__(self, routine):
        """In `routine`, CHILD and BEGIN have a nested routine, and JOIN has a position in its own routine."""
        self.ops = []
        self.routine_of = []  # for each operation, the position at which its routine starts
        self.starter = {}  # for each routine but the first, the operation that starts it
        self._add(routine)

    def _add(self, routine):
        start = len(self.ops)
        self.ops += routine
        self.routine_of += [start] * len(routine)
        for at, op in enumerate(routine, start):
            if op.kind == Kind.JOIN:
                self.ops[at] = op._replace(a=start + op.a)
            elif op.kind in (Kind.CHILD, Kind.BEGIN):
                self.starter[len(self.ops)] = at
                self.ops[at] = op._replace(a=self._add(op.a))
        return start

    def ancestors(self, routine):
        """Yields the parent, its parent, and so on. A background call has none."""
        while routine and self.ops[self.starter[routine]].kind == Kind.CHILD:
            routine = self.routine_of[self.starter[routine]]
            yield routine

    def __str__(self):
        return "\n".join(f"{'>' if self.routine_of[at] == at else ' '}{at:4} {op.kind.name} {op.a} {op.b}"
                         for at, op in enumerate(self.ops))


def racy(random, depth=3):
    """Returns a routine in which anything may overlap."""
    ops, calls = [], []
    for _ in range(random.randint(1, 7)):
        kind = random.choice(list(Kind)[Kind.SLEEP:] + [Kind.PAY, Kind.CHILD, Kind.CHILD, Kind.JOIN, Kind.JOIN])
        time_ms = random.choice((0, 1, 300, 2000, 9000))
        if kind in (Kind.PAY, Kind.CHILD) and (depth or kind == Kind.PAY):
            ops += random.choice(([], [Op(Kind.REFUND)], [Op(Kind.UNDO)]))
            calls.append(len(ops))
            ops.append(Op(kind, racy(random, depth - 1) if kind == Kind.CHILD else int(random.random() < 0.2)))
        elif kind == Kind.BEGIN and depth:
            ops.append(Op(kind, racy(random, depth - 1), time_ms))
        elif kind == Kind.JOIN and calls:
            ops.append(Op(kind, calls.pop(random.randrange(len(calls))), random.randrange(2)))
        elif kind not in (Kind.CHILD, Kind.BEGIN, Kind.JOIN):
            ops.append(Op(kind, random.randrange(CELLS), time_ms))
    return ops + [Op(Kind.FAIL, int(random.random() < 0.2)) if random.random() < 0.35 else Op(Kind.RETURN)]


def steady(random, depth=2, cancelable=False):
    """Returns a routine whose outcome and requests do not depend on timing. `cancelable`: an ancestor may fail."""
    fails = random.random() < 0.4
    cancelable |= fails
    ops = []

    def call():
        if depth and random.random() < 0.6:
            return Op(Kind.CHILD, steady(random, depth - 1, cancelable))
        return Op(Kind.PAY, random.choice((0, 0, 0, 1, 2)))

    def cell():
        return random.randrange(CELLS, 1 << 31)  # nobody else uses it

    for _ in range(random.randint(0, 5)):
        at, own = len(ops), cell()
        ops += random.choice((
            lambda: [Op(random.choice((Kind.SLEEP, Kind.WAIT, Kind.UPDATE, Kind.RACE)), own, random.choice((1, 20)))],
            lambda: [Op(random.choice((Kind.UNDO, Kind.REFUND)))],
            lambda: [Op(Kind.REFUND), call(), Op(Kind.JOIN, at + 1, int(fails))],
            lambda: [Op(Kind.UNDO), call(), call(), Op(Kind.JOIN, at + 2), Op(Kind.JOIN, at + 1), Op(Kind.SLEEP)],
            lambda: [call(), Op(Kind.RACE, own, NEVER_MS), Op(Kind.JOIN, at), Op(Kind.SLEEP)],
            lambda: [Op(Kind.BEGIN, [Op(Kind.TOUCH, own), Op(Kind.PAY), Op(Kind.RETURN)], 5), Op(Kind.WAIT, own, NEVER_MS)],
        ))()
    if not fails:  # calls that nobody awaits
        return ops + [Op(Kind.PAY) if cancelable else call() for _ in range(random.randrange(3))] + [Op(Kind.RETURN)]
    if random.random() < 0.5:  # a child or grandchild that the failure cancels
        own = cell()
        child = [Op(Kind.REFUND), Op(Kind.TOUCH, own), Op(Kind.TOUCH, own), Op(Kind.SLEEP, 0, NEVER_MS), Op(Kind.RETURN)]
        ops += [Op(Kind.CHILD, random.choice((child, [Op(Kind.CHILD, child), Op(Kind.RETURN)]))), Op(Kind.UNTIL, own, NEVER_MS)]
    return ops + [Op(Kind.PAY)] * random.randrange(2) + [Op(Kind.FAIL, int(random.random() < 0.3))]


def generate(random, shape):
    while len((program := Program(shape(random))).ops) > OPS_MAX:
        pass
    return program
