"""Adds cleanups, cancellations by code, and timeouts to the model's programs, and checks their guarantees."""
import enum

import guarantees
import programs
from guarantees import check
from offers import TASKS
from programs import ON_END, Kind, Op
from runtime import decode
from world import CANCELED, LEFT, OK, World

More = enum.IntEnum("More", {"CANCEL": 20})
DEADLINE_EXCEEDED = 4
IN_DOUBT = 15  # the field of Ask
EXPIRED = 1000  # plus an operation's position: the cell that is touched when its timeout has been handled


def routine(random, depth=3):
    """Like programs.racy, without the bugs that would pause a call."""
    ops, calls = [], []
    for _ in range(random.randint(1, 7)):
        kind = random.choice([Kind.SLEEP, Kind.WAIT, Kind.RACE, Kind.BEGIN, More.CANCEL] + [Kind.PAY, Kind.CHILD, Kind.JOIN] * 2)
        time_ms = random.choice((0, 1, 300, 2000, 9000))
        if kind == Kind.PAY or kind == Kind.CHILD and depth:
            ops += [Op(random.choice((Kind.UNDO, Kind.REFUND)), random.choice((0, ON_END)), random.choice((0, 0, time_ms)))
                    for _ in range(random.choice((0, 0, 1, 2)))]
            calls.append(len(ops))
            ops.append(Op(kind, routine(random, depth - 1) if kind == Kind.CHILD else int(random.random() < 0.2)))
            kind = random.choice((Kind.JOIN, None))
        if kind == Kind.JOIN and calls:
            ops.append(Op(kind, calls.pop(), 2 * random.choice((0, time_ms + 1, time_ms + 1)) + (random.random() < 0.3)))
        elif kind == Kind.BEGIN and depth:
            ops.append(Op(kind, routine(random, depth - 1), time_ms))
        elif kind in (Kind.SLEEP, Kind.WAIT, Kind.RACE, More.CANCEL):
            ops.append(Op(kind, random.randrange(programs.CELLS), time_ms))
    return ops + [Op(Kind.FAIL if random.random() < 0.25 else Kind.RETURN)]


class CleanupWorld(World):
    def generate(self):
        program = programs.generate(self.random, routine)
        for at, op in enumerate(program.ops):
            if op.kind == More.CANCEL:
                program.ops[at] = op._replace(a=self.random.choice(program.routine_of), b=0)
        return program

    def dump(self):
        """The dump has new calls, so that some of their requests are sent only afterwards."""
        for _ in range(3):
            self.start()
        self.epoch()
        super().dump()

    def answer(self, request, outcome, code=OK, message=b""):
        super().answer(request, outcome, code, message)
        if outcome == LEFT and self.is_overdue(request) and self.holders.get(request.ask) == request.gateway:
            self.later(0.001, self.later, 0.001, self.check_returned, request)

    def is_overdue(self, request):
        return any((record.what, record.program, record.op) == ("touched", request.program, EXPIRED + request.op)
                   for record in self.history)

    def check_returned(self, request):
        self.seen["returned after its timeout"] += 1
        found = decode(self.runtime.read(TASKS, "Asked", {1: request.ask}))
        assert not found or found[6] or found[IN_DOUBT], f"{request} was never sent, and has outlived its timeout"


def cancellations(call):
    """Yields the position, the result and the caller of each cancellation of this call once its id is known."""
    known = [at for at, _ in call.steps[:1]]
    if call.start and call.ops[call.starter()[1]].kind == Kind.BEGIN:
        known += [at for at, record in call.starter()[0].steps if (record.what, record.op) == ("finished", call.starter()[1])]
    for other in call.family.values():
        for at, record in other.steps:
            if record.what == "finished" and call.ops[record.op] == Op(More.CANCEL, call.start) and at > min(known, default=at):
                yield at, record.value, other


def is_stopped(call):
    """Whether the program itself may have ended this call."""
    return any(value for _, value, _ in cancellations(call)) or call.start and call.starter()[0].has_timeout(call.starter()[1])


guarantees.OTHER_CAUSES.append(is_stopped)


@check
def cancellations_take_effect(call):
    """cancel returns false for the call itself and for one that is ending. Otherwise that call takes no further step, and fails."""
    for at, canceled, canceler in cancellations(call):
        call.seen["canceled by code"] += canceled
        if canceled and (canceler is call or call.succeeded or any(code != CANCELED for _, code in call.ends)):
            yield f"it was canceled, and ended with {call.ends}"
        if canceler is not call and any(later > at for later, _ in call.steps):
            yield f"it continued after {call.history[at]}"


@check
def timeouts_hide_no_payment(call):
    """DeadlineExceeded comes after the timeout, and only once no write of the call or its descendants is in flight."""
    for op, span in call.finished(Kind.JOIN):
        if op.b < 2 or span[-1].value != DEADLINE_EXCEEDED:
            continue
        is_child = call.ops[op.a].kind == Kind.CHILD
        child = call.family[call.ops[op.a].a] if is_child else None
        family = [child] + child.descendants() if is_child else []
        call.seen["timed out child" if is_child else "timed out request"] += 1
        if span[-1].time_us - span[0].time_us < 1000 * (op.b // 2 - 1):
            yield f"{span[-1]} is early"
        records = [entry for other in family for entry in other.records] or [entry for entry in call.records if entry[1].op == op.a]
        joined, processed = call.history.index(span[-1]), set()
        for at, record in sorted(records):
            if at > joined and record.op not in processed:
                yield f"{record} followed {span[-1]}"
            if record.what == "processed":
                processed.add(record.op)
