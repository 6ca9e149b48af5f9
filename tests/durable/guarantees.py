"""Checks a history against docs/concepts/guarantees.md and durable-execution.md. Each check quotes the sentences that it covers, and
yields a message for each violation by one call."""
from programs import ON_END, WAITS, Kind
from world import CANCELED, OK, PHASES

WON_TIMEOUT, WON_CELL = 0, 1
CHECKS = []
OTHER_CAUSES = []  # functions that return whether a call may have failed for another reason


def check(function):
    CHECKS.append(function)
    return function


class Call:
    """What the history has on one routine. Positions are indexes into the history."""

    def __init__(self, world, number, start, family):
        self.history, self.provider, self.number, self.start, self.family = world.history, world.provider, number, start, family
        self.program, self.seen = world.programs[number], world.seen
        self.ops = self.program.ops
        self.records = [(at, record) for at, record in enumerate(self.history)
                        if record.program == number and record.what != "touched" and self.program.routine_of[record.op] == start]
        self.steps = [(at, record) for at, record in self.records if record.what in ("started", "finished")]
        self.started = {record.op: at for at, record in self.steps if record.what == "started"}
        self.id = self.steps[0][1].call if self.steps else None
        self.ends = [(at, record.value) for at, record in enumerate(self.history) if record.what == "ended" and record.call == self.id]
        self.succeeded = any(self.ops[op].kind == Kind.RETURN for op in self.started)
        self.compensations = [(at, record) for at, record in self.records
                              if self.ops[record.op].kind in (Kind.UNDO, Kind.REFUND) and (at, record) not in self.steps]

    def finished(self, *kinds):
        """Yields each such operation, with the history from its start to its finish."""
        for at, record in self.steps:
            if record.what == "finished" and self.ops[record.op].kind in kinds:
                yield self.ops[record.op], self.history[self.started[record.op]:at + 1]

    def touches(self, op, span):
        return [record for record in span if (record.what, record.program, record.op) == ("touched", self.number, op.a)]

    def descendants(self):
        return [call for call in self.family.values() if self.start in self.program.ancestors(call.start)]

    def starter(self):
        """Returns the call and the operation that start this call."""
        op = self.program.starter[self.start]
        return self.family[self.program.routine_of[op]], op

    def has_timeout(self, op):
        """Whether the call that this operation started is collected with a timeout."""
        return any(other.kind == Kind.JOIN and other.a == op and other.b > 1 for other in self.ops)

    def work(self, op):
        return self.provider.ledger[self.number, op]


@check
def steps_commit_once(call):
    """A committed step takes effect once. A waiting call survives every failure that the rows survive."""
    for count, (_, record) in enumerate(call.steps):
        if (record.op, record.what, record.call) != (call.start + count // 2, PHASES[count % 2], call.id):
            yield f"{record} is out of sequence"
    if call.steps and [code == OK for _, code in call.ends] != [call.succeeded]:
        yield f"its results are {call.ends}"


@check
def failed_steps_roll_back(call):
    """If the call fails, its current step is rolled back. A call is sent when the step commits, and never if the step fails."""
    if call.steps and not call.succeeded and (call.steps[-1][1].what != "started" or call.ops[max(call.started)].kind not in WAITS):
        yield f"{call.steps[-1][1]} committed"
    yield from (f"{record} has no committed step" for at, record in call.records if call.started.get(record.op, at + 1) > at)


@check
def failures_have_a_cause(call):
    """A call fails if it returns an error, traps or violates a constraint, or if an operator or a failing parent cancels it. Nobody
    cancels a background call, and the children of a parent that succeeds keep running."""
    if call.succeeded or not call.steps and (not call.start or call.starter()[1] not in call.starter()[0].started):
        return
    known = {record.call for record in call.history if record.what == "started"}
    canceled = any(record.what == "canceled" and (record.call == call.id if call.steps else record.call not in known)
                   for record in call.history)
    rest = [op for at, op in enumerate(call.ops) if call.program.routine_of[at] == call.start and at >= max(call.started, default=0)]
    relays = any(op.kind == Kind.JOIN and op.b for op in rest)
    fails = any(op.kind in (Kind.FAIL, Kind.UPDATE) for op in rest) and CANCELED not in (code for _, code in call.ends)
    canceled = canceled or any(cause(call) for cause in OTHER_CAUSES)
    if not (canceled or relays or fails) and all(call.family[start].succeeded for start in call.program.ancestors(call.start)):
        yield f"it ended with {call.ends}"


@check
def children_start_after_the_commit(call):
    """A child starts once, and only if the step that started it commits. A delayed call does not start early."""
    if call.start and call.steps:
        parent, op = call.starter()
        if op not in parent.started or call.steps[0][1].time_us < call.history[parent.started[op]].time_us + 1000 * call.ops[op].b:
            yield "it started too early"


@check
def outcomes_are_true(call):
    """The parent gets the child's response, or its error after the child's compensations. A method gets an error from an external call
    only if the work was not done."""
    for op, span in call.finished(Kind.JOIN):
        code = span[-1].value
        if call.ops[op.a].kind == Kind.PAY:
            true = (code == OK) == bool(call.work(op.a))
        else:
            child, joined = call.family[call.ops[op.a].a], call.history.index(span[-1])
            true = (code == OK) == child.succeeded and all(result == code for _, result in child.ends) and \
                all(at < joined for at, record in child.steps + settled_compensations(child))
        if not true:
            yield f"operation {op.a} did not end with code {code}"


@check
def updates_are_not_lost(call):
    """Saving a copy of a row that has changed since it was read fails the call."""
    yield from (f"{span[-1]} overwrote a change" for op, span in call.finished(Kind.UPDATE) if len(call.touches(op, span)) != 1)


@check
def timers_are_not_early(call):
    """A timer never fires early. An outage of more than 30 s does not count toward the timeout of a wait."""
    for op, span in call.finished(Kind.SLEEP, Kind.WAIT, Kind.UNTIL, Kind.RACE):
        outages_us = sum(record.value for record in span if record.what == "outage" and op.kind != Kind.SLEEP)
        if span[-1].value == WON_TIMEOUT and span[-1].time_us - span[0].time_us - outages_us < 1000 * op.b:
            yield f"{span[-1]} is early"


@check
def waits_report_changes(call):
    """A wait times out only if its row has not changed, and reports a change only if it has."""
    for op, span in call.finished(Kind.WAIT, Kind.RACE):
        if span[-1].value == (WON_TIMEOUT if call.touches(op, span) else WON_CELL):
            yield f"{span[-1]} follows the changes {call.touches(op, span)}"


def settled_compensations(call):
    """Returns the first success of each compensation."""
    first = {}
    for at, record in call.compensations:
        if record.what == "undone" or (record.what, record.value) == ("processed", OK):
            first.setdefault(record.op, (at, record))
    return list(first.values())


@check
def compensations_run_newest_first(call):
    """A call that fails runs the compensations of its committed steps, newest first. Each is retried until it succeeds, after a
    definite error under a new key, and blocks the remaining ones. Its writes commit once. The client gets the error after the last.
    Cleanups also run on success, before the result is delivered."""
    wanted = [op for op in reversed(call.started)
              if call.ops[op].kind in (Kind.UNDO, Kind.REFUND) and (not call.succeeded or call.ops[op].a == ON_END)]
    settled = settled_compensations(call)
    undone = [record.op for _, record in call.compensations if record.what == "undone"]
    unwanted = any(record.op not in wanted for _, record in call.compensations)
    if [record.op for _, record in settled] != wanted or len(set(undone)) != len(undone) or unwanted:
        yield f"it ran {call.compensations} instead of {wanted}"
    for done, compensation in settled:
        if any(at < done and record.op < compensation.op for at, record in call.compensations) or any(at < done for at, _ in call.ends):
            yield f"{compensation} was overtaken"


@check
def compensations_follow_actions(call):
    """Compensations run once the call's children and their descendants have ended, and every external call that any of them may have
    sent has an outcome."""
    for begun, compensation in call.compensations[:not call.succeeded]:
        for other in [call] + call.descendants():
            processed = set()
            for at, record in other.records:
                repeated = record.what not in PHASES and record.op in processed
                if at > begun and not repeated and (at, record) not in call.compensations:
                    yield f"{compensation} overtook {record}"
                if record.what == "processed" and (record.value == OK or call.ops[record.op].kind == Kind.PAY):
                    processed.add(record.op)


@check
def work_is_done_once(call):
    """Every attempt carries the same key, and no other call does. A restore repeats no work unless an operator allows it."""
    for op in call.started:
        keys = {record.value for _, record in call.records if (record.what, record.op) == ("sent", op)}
        shared = any(len(call.provider.uses[key]) > 1 for key in keys)
        if len(call.work(op)) > 1 or shared or call.ops[op].kind == Kind.PAY and len(keys) > 1:
            yield f"operation {op} was sent as {keys}, and done as {call.work(op)}"


@check
def unawaited_calls_are_sent(call):
    """The external calls of a call that succeeds are made, whether or not it awaits them."""
    tried = {record.op for _, record in call.records if record.what in ("processed", "unreachable")}
    yield from (f"operation {op} was dropped" for op in set(call.started) - tried
                if call.succeeded and call.ops[op].kind == Kind.PAY and not call.has_timeout(op))


@check
def versions_are_kept(call):
    """A call keeps the version that it started with, and a child runs in its parent's. Compensations and background calls use the
    version that is active when they run."""
    def active(at):
        return next((record.value for record in reversed(call.history[:at]) if record.what == "deployed"), 1)
    eldest = call.family[min(call.program.ancestors(call.start), default=call.start)]
    own = eldest.steps and active(eldest.steps[0][0])
    for at, record in call.records:
        if record.version and record.version != (active(at) if record.what == "undone" else own):
            yield f"{record} ran in the wrong version"


@check
def paused_calls_stand_by(call):
    """A paused call takes no step and sends nothing. After a restore, all calls start paused."""
    own = {at for at, record in call.records if record.what != "processed"}
    paused = set()
    for at, record in enumerate(call.history[:max(own, default=0) + 1]):
        if record.what == "paused" and record.call in (0, call.id) and (not record.call or all(at < end for end, _ in call.ends)):
            paused.add(record.call)
        elif record.what == "resumed" and not record.call:
            paused.clear()
        elif record.what in ("resumed", "canceled"):
            paused.discard(record.call)
        elif paused and at in own and (call.start or record.time_us > call.steps[0][1].time_us):  # a client's transaction still runs
            yield f"{record} happened during a pause"


def violations(world):
    """Returns the first violation of each check, by its name."""
    found = {}
    for number in world.roots.values():
        program, family = world.programs[number], {}
        family.update((start, Call(world, number, start, family)) for start in sorted(set(program.routine_of)))
        for call in family.values():
            world.seen.update(calls=bool(call.steps), compensated=bool(call.compensations))
            for function in CHECKS:
                for message in function(call):
                    found.setdefault(function.__name__, f"program {number}, routine {call.start}: {message}\n{program}")
    return found
