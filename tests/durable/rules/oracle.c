#include "oracle.h"

#include "clock.h"
#include "history.h"
#include "proto/minmax.h"
#include <maroon/code.h>

#define PROMPT_MS (2 * CLOCK_POLL_MS + 100) /* for what happens "at once" */
#define LINE_WAIT_MS 2000
#define UNREPEATABLE_MAX 16

#define EACH_ROUTINE(r) for (int r = 0; r < (int)scenario.routine_count; r++)
#define EACH_OP(n) for (int n = 0; n < (int)scenario.routine_count * STRIDE; n++)
#define EACH_OP_OF(n, r) for (int n = STRIDE * (r); n < STRIDE * ((r) + 1); n++)

#define X(name, frozen, description) description,
const char *const VIOLATION_TEXTS[] = {VIOLATIONS(X)};
#undef X
#define X(name, frozen, description) | (uint64_t)((frozen) == OFTEN) << (name)
const uint64_t FREQUENT_VIOLATIONS = 0 VIOLATIONS(X);
#undef X
#define X(name, frozen, description) | (uint64_t)((frozen) != NEVER) << (name)
const uint64_t FROZEN_VIOLATIONS = 0 VIOLATIONS(X);
#undef X

static const struct call_history *const calls = history.calls;
static const struct op_history *const ops = history.ops;
static uint64_t found;

/* `caused_ms` tells whether level 9 is to blame. */
static void report_since(uint32_t caused_ms, enum violation violation, int op) {
    if (caused_ms < history.upgraded_ms)
        return;
    found |= UINT64_C(1) << violation;
    trace("VIOLATION in routine %d, op %d: %s", op / STRIDE, op, VIOLATION_TEXTS[violation]);
}

static void report(enum violation violation, int op) {
    report_since(UINT32_MAX, violation, op);
}

/* ---- terms ---- */

static bool is_write(int n) {
    return is_request(&scenario.ops[n]) && TARGETS[scenario.ops[n].target].writes;
}

static bool has_failed(int r) {
    return calls[r].accepted_ms && calls[r].code != MRN_CODE_OK;
}

static bool has_thrown(int r) {
    const Fact fact = calls[r].last.fact;
    return (fact == FACT__THROWS || fact == FACT__RETHROWS) && !calls[r].blocked;
}

/* A move runs the compensations that the call has by then. */
static bool precedes_move(int n) {
    return ops[n].performed_ms < calls[n / STRIDE].moved_ms;
}

static bool is_within(int r, int ancestor) {
    return r >= 0 && (r == ancestor || is_within(parent_of(r), ancestor));
}

/* Returns the earliest time at which a timeout of this call can have passed, or 0. */
static uint32_t deadline_ms(int n) {
    EACH_OP_OF(m, n / STRIDE) {
        const struct operation *op = &scenario.ops[m];
        if (op->kind == KIND__AWAIT && op->object == n % STRIDE && op->ms && ops[m].ran_ms)
            return ops[n].performed_ms + op->ms;
    }
    return 0;
}

/* Returns when the call's own error or its cancellation made it fail, or 0. */
static uint32_t decided_ms(int r) {
    if (calls[r].canceled_ms)
        return calls[r].canceled_ms;
    return has_failed(r) && has_thrown(r) ? calls[r].last.at_ms : 0;
}

/* Returns a time until which the call was certainly still running. */
static uint32_t alive_ms(int r) {
    const uint32_t own_ms = decided_ms(r);
    return own_ms ? own_ms : max_of(calls[r].last.at_ms, calls[r].accepted_ms);
}

/* The same for the call and all its ancestors. */
static uint32_t family_alive_ms(int r) {
    uint32_t first_ms = UINT32_MAX;
    for (; r >= 0; r = parent_of(r))
        if (has_failed(r))
            first_ms = min_of(first_ms, alive_ms(r));
    return first_ms;
}

static bool has_failed_ancestor(int r) {
    return family_alive_ms(parent_of(r)) != UINT32_MAX;
}

static bool share_queue(int r, int other) {
    const struct routine *a = &scenario.routines[r], *b = &scenario.routines[other];
    return a->target == b->target && (a->key == b->key || a->target == TARGET__RUN);
}

/* ---- 1: every accepted call ends once, and no refused call has effects ---- */

static void check_acceptance(int r) {
    const struct call_history *call = &calls[r];
    if (call->accepted_ms && call->ends != 1)
        report(UNFINISHED, r * STRIDE);
    if (!call->accepted_ms && call->started_ms)
        report(PHANTOM, r * STRIDE);
    if (call->ends && (call->code == MRN_CODE_OK) != (call->returned_ms != 0))
        report(WRONG_RESULT, r * STRIDE);
    EACH_OP_OF(n, r) {
        if (ops[n].request.tried_ms && !ops[n].performed_ms)
            report(PHANTOM, n);
    }
}

/* ---- 2: only a decision fails a call, and no method runs during a pause ---- */

static bool is_decision(int n, uint32_t code, uint32_t at_ms) {
    const struct operation *op = &scenario.ops[n];
    if (!is_request(op))
        return op->kind == KIND__FAIL || has_failed(op->object);
    if (ops[n].settled_ms)
        return code == MRN_CODE_UNAVAILABLE;
    if (code == MRN_CODE_DEADLINE_EXCEEDED)
        return deadline_ms(n) && deadline_ms(n) <= at_ms;
    if (code == MRN_CODE_UNAVAILABLE)
        return TARGETS[op->target].impatient && at_ms >= ops[n].performed_ms + WAIT_FOR_MS;
    return code == MRN_CODE_FAILED_PRECONDITION &&
           (ops[n].request.refused_ms || ops[n].request.denied);
}

static bool had_full_backlog(int r) {
    uint32_t count = 0;
    EACH_ROUTINE(other) {
        count += other != r && share_queue(r, other) && calls[other].accepted_ms &&
                 calls[other].accepted_ms <= calls[r].accepted_ms &&
                 calls[other].ended_ms >= calls[r].accepted_ms;
    }
    return scenario.routines[r].target == TARGET__SERIAL && count >= SERIAL_BACKLOG;
}

static bool was_stopped(int r) {
    if (calls[r].code == MRN_CODE_CANCELED)
        return calls[r].canceled_ms || has_failed_ancestor(r);
    if (parent_of(r) < 0)
        return false;
    if (calls[r].code == MRN_CODE_DEADLINE_EXCEEDED)
        return deadline_ms(scenario.routines[r].origin) != 0;
    return calls[r].code == MRN_CODE_RESOURCE_EXHAUSTED && !calls[r].last.at_ms &&
           had_full_backlog(r);
}

static void check_decision(int r) {
    const struct call_history *call = &calls[r];
    const struct note *last = &call->last;
    const int n = (int)last->op;
    if (call->ran_paused_ms)
        report_since(call->repaired_ms ? call->repaired_ms : UINT32_MAX, RAN_PAUSED, r * STRIDE);
    if (call->blocked_without_bug_ms)
        report(PAUSED_WITHOUT_BUG, r * STRIDE);
    if (call->canceled_ms && (last->at_ms > call->canceled_ms || call->returned_ms))
        report(RAN_CANCELED, n);
    if (!has_failed(r) || was_stopped(r))
        return;

    if (has_thrown(r) && is_decision(n, last->value, last->at_ms))
        return;
    if (has_thrown(r) && !is_write(n))
        report_since(ops[n].request.last_tried_ms - PROMPT_MS, FAILED_BY_FAULT, n);
    else if (last->at_ms && scenario.ops[n].kind == KIND__BUG)
        report_since(last->at_ms, FAILED_BY_BUG, n);
    else
        report(UNDECIDED, r * STRIDE);
}

/* ---- 3: sent writes settle first, and nothing else is waited for ---- */

/* Returns when the call's first compensation or cleanup was tried, or 0. */
static uint32_t first_undo_ms(int r) {
    uint32_t first_ms = 0;
    EACH_OP_OF(n, r) {
        if (!precedes_move(n))
            keep_first(&first_ms, ops[n].compensation.tried_ms);
    }
    return first_ms;
}

static void check_cleanups_follow_writes(int r) {
    const uint32_t cleaning_ms = first_undo_ms(r);
    EACH_OP_OF(n, r) {
        if (cleaning_ms && is_write(n) && ops[n].request.landed_ms > cleaning_ms)
            report_since(calls[r].returned_ms, WRITE_AFTER_CLEANUP, n);
    }
}

static void check_writes_settle(int r) {
    const uint32_t undoing_ms = first_undo_ms(r);
    EACH_OP(n) {
        if (!is_within(n / STRIDE, r))
            continue;
        const uint32_t landed_ms = max_of(is_write(n) ? ops[n].request.landed_ms : 0,
                                          n / STRIDE != r ? ops[n].compensation.landed_ms : 0);
        if (landed_ms > calls[r].ended_ms)
            report_since(family_alive_ms(n / STRIDE), WRITE_AFTER_FAILURE, n);
        if (undoing_ms && landed_ms > undoing_ms)
            report(WRITE_AFTER_UNDO, n);
    }
}

static void check_slot(int r) {
    uint32_t released_ms = calls[r].ended_ms;
    EACH_OP_OF(n, r) {
        if (is_write(n))
            released_ms = max_of(released_ms, ops[n].request.landed_ms);
    }
    uint32_t family_ms = 0;
    EACH_OP(n) {
        if (n / STRIDE != r && is_within(n / STRIDE, r))
            family_ms = max_of(max_of(family_ms, calls[n / STRIDE].ended_ms),
                               is_write(n) ? ops[n].request.landed_ms : 0);
    }
    EACH_ROUTINE(next) {
        const uint32_t started_ms = calls[next].started_ms;
        if (!share_queue(r, next) || started_ms <= calls[r].started_ms)
            continue;
        if (started_ms < released_ms)
            report_since(alive_ms(r), SLOT_SHARED, r * STRIDE);
        else if (started_ms < family_ms)
            report_since(calls[r].accepted_ms, SLOT_OUTLIVED, r * STRIDE);
    }
}

/* Whether the call's last step awaits its only call, which is a write that lands, or a child that does the same. */
/* NOLINTNEXTLINE(misc-no-recursion): programs are shallow */
static bool awaits_only_write(int r) {
    const struct call_history *call = &calls[r];
    const struct operation *last = &scenario.ops[call->last.op];
    const int awaited = r * STRIDE + last->object;
    if (!call->last.at_ms || call->last.fact != FACT__RUNS || last->kind != KIND__AWAIT ||
        last->ms || call->blocked || call->paused_ms || call->repaired_ms || call->canceled_ms)
        return false;
    EACH_OP_OF(n, r) {
        if (scenario.ops[n].kind == KIND__CALL && n != awaited && ops[n].performed_ms)
            return false;
    }
    if (!is_request(&scenario.ops[awaited]))
        return ops[awaited].performed_ms && awaits_only_write(scenario.ops[awaited].object);
    return is_write(awaited) && ops[awaited].request.landings && !ops[awaited].received_ms;
}

static void check_timeout(int r) {
    if (calls[r].code == MRN_CODE_DEADLINE_EXCEEDED && awaits_only_write(r))
        report_since(calls[r].accepted_ms, WRITE_TIMED_OUT, r * STRIDE);
}

/* Returns when the last write that the call's end must wait for got its outcome. UINT32_MAX: only the
 * node knows, or an operator has interfered. */
static uint32_t settled_ms(int r) {
    uint32_t last_ms = 0;
    EACH_OP(n) {
        const struct op_history *op = &ops[n];
        if (has_failed(r) ? !is_within(n / STRIDE, r) : n / STRIDE != r)
            continue;
        if (calls[n / STRIDE].paused_ms || op->compensation.in_doubt)
            return UINT32_MAX;
        last_ms = max_of(last_ms, op->compensation.answered_ms ? op->compensation.landed_ms : 0);
        if (!is_write(n) ||
            !(has_failed(r) ? op->request.tried_ms : op->performed_ms && first_undo_ms(r)))
            continue;
        if (op->request.held_ms || !op->request.tried_ms)
            return UINT32_MAX;
        last_ms = max_of(last_ms, max_of(op->request.answered_ms, op->request.last_tried_ms));
    }
    return last_ms;
}

static void check_promptness(int r) {
    const struct call_history *call = &calls[r];
    const uint32_t over_ms = call->returned_ms ? call->returned_ms : decided_ms(r);
    if (!over_ms || call->paused_ms ||
        history_is_disturbed(ANY_DISTURBANCE, call->accepted_ms, call->ended_ms))
        return;
    if (call->ends && call->ended_ms - PROMPT_MS > max_of(over_ms, settled_ms(r)))
        report_since(call->accepted_ms, END_DELAYED, r * STRIDE);

    EACH_OP(n) {
        const struct entry *request = &ops[n].request;
        if (!has_failed(r) || !is_within(n / STRIDE, r))
            continue;
        bool was_paused = false;
        for (int at = n / STRIDE; at != r; at = parent_of(at))
            was_paused |= calls[at].paused_ms != 0;
        if (ops[n].ran_ms > over_ms + PROMPT_MS && !was_paused)
            report_since(call->accepted_ms, RAN_ORPHANED, n);

        /* A descendant that has succeeded keeps its writes, and its reads until its cleanups have run. */
        const uint32_t dropped_ms =
            max_of(over_ms, calls[n / STRIDE].returned_ms ? calls[n / STRIDE].ended_ms : 0);
        if (request->last_tried_ms > dropped_ms + PROMPT_MS && !was_paused &&
            !(is_write(n) && (request->in_doubt || calls[n / STRIDE].returned_ms)))
            report_since(call->accepted_ms, SENT_AFTER_FAILURE, n);
        if (call->canceled_ms && n / STRIDE == r && request->killed_before_ms > over_ms &&
            !request->released_ms)
            report_since(request->tried_ms - PROMPT_MS, POISON_RETRIED, n);
    }
}

/* ---- 4: nothing is dropped silently ---- */

static bool is_true_outcome(int n) {
    const struct op_history *op = &ops[n];
    const uint32_t child = scenario.ops[n].object;
    if (!is_request(&scenario.ops[n]))
        return calls[child].ended_ms <= op->received_ms &&
               (op->code ? has_failed((int)child) : !calls[child].code && op->receipt == child);
    if (!op->code)
        return op->request.landings && op->receipt == op->request.payment;
    if (is_write(n))
        return !op->request.landings && is_decision(n, op->code, op->received_ms);
    return op->request.in_doubt || is_decision(n, op->code, op->received_ms);
}

/* A read may be dropped before its refusal reaches the node. */
static bool has_error(int n) {
    const struct entry *request = &ops[n].request;
    const uint32_t known_ms = request->answered_ms + PROMPT_MS;
    if (is_write(n))
        return request->refused_ms || request->denied;
    return request->refused_ms && request->answered_ms && !deadline_ms(n) &&
           known_ms < alive_ms(n / STRIDE) &&
           !history_is_disturbed(ANY_DISTURBANCE, request->tried_ms, known_ms);
}

static void check_outcomes(int r) {
    const struct call_history *call = &calls[r];
    uint32_t checkpoint_ms = call->repaired_ms ? call->repaired_ms : UINT32_MAX;
    EACH_OP_OF(n, r) {
        if (scenario.ops[n].kind == KIND__CHECKPOINT)
            keep_first(&checkpoint_ms, ops[n].performed_ms);
    }
    if (call->miscounted_ms)
        report_since(call->accepted_ms, OUTCOME_LOST, r * STRIDE);

    EACH_OP_OF(n, r) {
        const struct op_history *op = &ops[n];
        if (op->received_ms && !call->miscounted_ms && !is_true_outcome(n))
            report(WRONG_OUTCOME, n);
        if (op->thrown_ms && !call->miscounted_ms && is_write(n) && op->request.landings)
            report(WRONG_OUTCOME, n);
        const bool is_received =
            op->received_ms || (has_thrown(r) && op->seen_ms == call->last.at_ms);
        if (has_error(n) && !is_received && !op->error_logged && call->ends)
            report_since(min_of(checkpoint_ms, alive_ms(r)), ERROR_LOST, n);
        if (op->woken_ms && op->performed_ms && !op->value && !call->forced_ms && !call->moved_ms)
            report_since(call->accepted_ms, EVENT_LOST, n);
    }
}

static bool is_due(int n) {
    const Kind kind = scenario.ops[n].kind;
    return scenario.ops[n].undo && ops[n].performed_ms &&
           (kind == KIND__ON_END || has_failed(n / STRIDE) || precedes_move(n)) &&
           (kind != KIND__CALL || ops[n].request.landings);
}

static void check_compensations(int r) {
    const struct call_history *call = &calls[r];
    const struct op_history *older = NULL;
    EACH_OP_OF(n, r) {
        const struct op_history *op = &ops[n];
        const struct entry *undo = &op->compensation;
        if (scenario.ops[n].undo && scenario.ops[n].kind != KIND__CALL && has_thrown(r) &&
            call->started_ms && op->ran_ms == call->last.at_ms && !op->performed_ms &&
            !call->rollback_logged)
            report_since(op->ran_ms, ROLLBACK_SILENT, n);
        if (undo->landings != is_due(n))
            report(UNDO_COUNT, n);
        if (!undo->landings || precedes_move(n))
            continue;

        if (undo->payment != op->request.payment)
            report(UNDO_PAYMENT, n);
        if (undo->tried_ms < call->last.at_ms || undo->landed_ms > call->ended_ms)
            report(UNDO_ORDER, n);
        if (older && (older->compensation.tried_ms < undo->landed_ms ||
                      (older->undo_event && older->undo_event < op->undo_event)))
            report(UNDO_ORDER, n);
        older = op;
    }
}

/* ---- 5: rates hold at the provider, and lines do not delay each other ---- */

/* Only the requests of the first step count: a program may put off the others until any time. */
static uint32_t reached_ms(int r) {
    uint32_t first_ms = 0;
    EACH_OP_OF(n, r) {
        if (ops[n].performed_ms == calls[r].started_ms)
            keep_first(&first_ms, ops[n].request.reached_ms);
    }
    return first_ms;
}

static void check_rate(int r) {
    uint32_t times_ms[ROUTINES_MAX], count = 0;
    const uint32_t from_ms = reached_ms(r);
    EACH_ROUTINE(other) {
        if (from_ms && share_queue(r, other) && reached_ms(other) >= from_ms &&
            calls[other].started_ms >= history.upgraded_ms)
            times_ms[count++] = reached_ms(other);
    }
    for (uint32_t i = 0; i < count; i++) {
        uint32_t arrivals = 0;
        for (uint32_t k = 0; k < count; k++)
            arrivals += times_ms[k] <= times_ms[i];
        const uint32_t by_rate = 1 + (times_ms[i] - from_ms) / PACED_INTERVAL_MS;
        if (arrivals > by_rate + 1 + 1000 / PACED_INTERVAL_MS) {
            report(RATE_EXCEEDED, r * STRIDE);
            return;
        }
    }
}

/* Returns the nearest call with a queue, which may lend its key to this one. */
static int queued_ancestor(int r) {
    while (scenario.routines[r].target == TARGET__RUN && parent_of(r) >= 0)
        r = parent_of(r);
    return r;
}

static bool has_rival(int n, uint32_t from_ms, uint32_t to_ms) {
    const struct target *target = &TARGETS[scenario.ops[n].target];
    const int r = n / STRIDE, owner = queued_ancestor(r);
    uint32_t unrepeatable = 0;
    EACH_OP(m) {
        const uint32_t answered_ms = ops[m].request.answered_ms;
        if (m == n || !is_request(&scenario.ops[m]) || !ops[m].performed_ms ||
            ops[m].performed_ms > to_ms || (answered_ms && answered_ms < from_ms))
            continue;
        const bool shares_key =
            share_queue(r, m / STRIDE) || share_queue(owner, queued_ancestor(m / STRIDE));
        const bool shares_method = scenario.ops[m].target == scenario.ops[n].target;
        if (shares_key && (shares_method || scenario.routines[owner].target == TARGET__PACED))
            return true;
        unrepeatable += shares_method && target->writes && !target->keyed;
    }
    return unrepeatable >= UNREPEATABLE_MAX;
}

static void check_line(int n) {
    const uint32_t from_ms = ops[n].performed_ms, to_ms = from_ms + LINE_WAIT_MS;
    const uint32_t unhealthy_ms = history.unhealthy_ms[scenario.ops[n].target];
    if (ops[n].request.tried_ms >= to_ms && !(unhealthy_ms && unhealthy_ms < to_ms) &&
        !calls[n / STRIDE].paused_ms && !history_is_disturbed(ANY_DISTURBANCE, from_ms, to_ms) &&
        !has_rival(n, from_ms, to_ms))
        report_since(from_ms, LINE_STARVED, n);
}

/* ---- 6: a write happens once, and is held only in doubt ---- */

static bool is_dropped(int n) {
    return is_write(n) && ops[n].performed_ms && !ops[n].request.landings && !has_error(n) &&
           !ops[n].settled_ms && !deadline_ms(n) && !TARGETS[scenario.ops[n].target].impatient &&
           calls[n / STRIDE].returned_ms;
}

static void check_attempts(int n) {
    const struct entry *request = &ops[n].request;
    const uint32_t from_ms = ops[n].performed_ms;
    if (is_write(n) && request->landings > 1)
        report(WRITE_REPEATED, n);
    if (is_dropped(n))
        report(WRITE_DROPPED, n);

    const bool in_doubt =
        request->in_doubt || history_is_disturbed(GATEWAY_LOST, from_ms, request->held_ms);
    if ((request->held_ms && !(in_doubt && is_write(n))) || ops[n].compensation.held_ms)
        report_since(from_ms, HELD_WITHOUT_DOUBT, n);
}

/* A gateway that already has the write may still send it. */
static void check_takeover(int n) {
    const struct op_history *op = &ops[n];
    const struct entry *request = &op->request;
    const bool is_disturbed =
        history_is_disturbed(ANY_DISTURBANCE, op->performed_ms, op->unknown_ms + PROMPT_MS);
    if (!op->unknown_ms)
        return;
    if (!is_write(n) || (!request->tried_ms && !is_disturbed && !deadline_ms(n)))
        report(UNKNOWN_WITHOUT_DOUBT, n);
    if (request->last_tried_ms > op->unknown_ms + PROMPT_MS && !request->released_ms &&
        !is_disturbed)
        report(SENT_AFTER_TAKEOVER, n);
}

/* The wait at `n` must end by its timeout, unless the write is held. */
static void check_takeover_timeout(int n) {
    const struct operation *wait = &scenario.ops[n];
    const struct call_history *call = &calls[n / STRIDE];
    const struct op_history *write = &ops[n - n % STRIDE + wait->object];
    const uint32_t due_ms = ops[n].ran_ms + wait->ms + PROMPT_MS;
    const uint32_t ended_ms = write->unknown_ms ? write->unknown_ms : write->received_ms;
    if (wait->attempts && is_write(n - n % STRIDE + wait->object) && wait->ms && ops[n].ran_ms &&
        ended_ms > due_ms && !write->request.held_ms && !call->paused_ms && !call->repaired_ms &&
        !history_is_disturbed(ANY_DISTURBANCE, ops[n].ran_ms, ended_ms))
        report(TAKEOVER_LATE, n);
}

/* Only a wait in the step that starts the write limits all its attempts. */
static void check_attempt_limit(int n) {
    const struct operation *wait = &scenario.ops[n];
    const int write = n - n % STRIDE + wait->object;
    const struct entry *request = &ops[write].request;
    if (wait->attempts && write == n - 1 && is_write(write) &&
        ops[n].ran_ms == ops[write].performed_ms && request->starts > wait->attempts &&
        !request->released_ms)
        report(SENT_AFTER_TAKEOVER, write);
}

static void check_contradictions(int r) {
    bool is_due = false, is_possible = false;
    EACH_OP_OF(n, r) {
        is_due |= ops[n].is_contradicted &&
                  !history_is_disturbed(ANY_DISTURBANCE, ops[n].performed_ms, UINT32_MAX);
        is_possible |= ops[n].is_misjudged;
    }
    if (calls[r].contradiction_logged ? !is_possible : is_due)
        report(CONTRADICTION, r * STRIDE);
}

/* ---- restores: the ledger also has the lost histories, so its times say nothing about this one ---- */

static void check_restored(int n) {
    const struct op_history *op = &ops[n];
    const struct call_history *call = &calls[n / STRIDE];
    if (n % STRIDE == 0 && call->accepted_ms && call->ends != 1)
        report(UNFINISHED, n);
    const int root = root_of(n / STRIDE);
    if (history.is_retried[root]) { /* a move or a refused refund asks for a new key */
        const bool repeats = op->request.landings > 1 ||
                             (op->compensation.landings > 1 && !op->compensation.refused_ms);
        if (is_named(n) && repeats && !history.has_moved[root])
            report(NAMED_WRITE_REPEATS, n);
        return;
    }
    if ((is_write(n) && op->request.landings > 1) || op->compensation.landings > 1)
        report(RESTORE_REPEATS, n);
    if (is_write(n) && op->request.landings && op->request.is_unmatched && has_failed(n / STRIDE))
        report_since(call->accepted_ms, RESTORE_STRANDS, n);
    if (is_dropped(n))
        report(WRITE_DROPPED, n);
    if (is_write(n) && op->received_ms && !call->miscounted_ms &&
        (op->code ? op->request.landings != 0 : op->receipt != op->request.payment))
        report(WRONG_OUTCOME, n);

    /* An attached compensation is due only if this history has made its call. */
    const bool is_attached = scenario.ops[n].kind == KIND__CALL;
    if (call->ends && is_due(n) && !op->compensation.landings && (!is_attached || op->received_ms))
        report(UNDO_COUNT, n);
}

uint64_t oracle_check(void) {
    if (!history.settled)
        report(UNFINISHED, 0);
    if (history.reused_key_op) /* a restore can shift the keys of calls that began at level 9 */
        report_since(history.restores ? 0 : UINT32_MAX, KEY_REUSED, (int)history.reused_key_op - 1);
    if (history.restores) {
        EACH_OP(n) {
            check_restored(n);
        }
        return found;
    }

    EACH_ROUTINE(r) {
        check_acceptance(r);
        check_decision(r);
        if (has_failed(r))
            check_writes_settle(r);
        else
            check_cleanups_follow_writes(r);
        if (scenario.routines[r].target == TARGET__SERIAL && calls[r].started_ms)
            check_slot(r);
        check_timeout(r);
        check_promptness(r);
        check_outcomes(r);
        check_contradictions(r);
        if (calls[r].ends)
            check_compensations(r);
        if (scenario.routines[r].target == TARGET__PACED)
            check_rate(r);
    }
    EACH_OP(n) {
        check_line(n);
        check_attempts(n);
        check_takeover(n);
        check_takeover_timeout(n);
        check_attempt_limit(n);
    }
    return found;
}
