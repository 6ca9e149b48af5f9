#include "plays.h"

#ifndef VERSION
#    define VERSION 1
#endif
#define OPS_MAX 200
#define MILLISECOND (MRN_SECOND / 1000)

/* The value of a race. */
enum { WON_TIMEOUT, WON_CELL, WON_CALL };

struct run {
    struct mrn_task *task;
    const struct plays_plan *plan;
    uint32_t places[OPS_MAX];
};

static uint64_t latest_begun;

static void record(uint32_t program, uint32_t op, enum plays_phase phase, uint32_t value) {
    struct plays_event event = {.number = (uint32_t)plays_event_count(),
                                .program = program,
                                .op = op,
                                .phase = phase,
                                .value = value,
                                .version = VERSION,
                                .call = mrn_id(),
                                .begun = latest_begun,
                                .time_us = mrn_time_us()};
    plays_event_insert(&event);
}

static void touch(struct plays_cell *cell) {
    cell->touches++;
    plays_cell_save(cell);
    record(cell->program, cell->number, PLAYS_PHASE_TOUCHED, 0);
}

static uint32_t race(struct mrn_task *task, struct plays_cell *cell, uint64_t limit_us) {
    uint32_t watch = plays_cell_watch(task, cell), winner = mrn_wait_any(task, limit_us);
    return winner == MRN_WAIT_OVER ? WON_TIMEOUT : winner == watch ? WON_CELL : WON_CALL;
}

static uint32_t join(struct run *run, size_t op) {
    struct plays_nothing nothing;
    return run->plan->ops[op].kind == PLAYS_KIND_CHILD
               ? plays_run_answer(run->task, run->places[op], &nothing)
               : provider_pay_answer(run->task, run->places[op], &nothing);
}

#ifndef MRN_SEMANTICS_1
enum { ON_END = 7, EXPIRED = 1000 }; /* cleanup.py */

/* Returns the id of the routine's call, or 0 if the trace does not have it yet. */
static uint64_t call_of(const struct plays_plan *plan, uint32_t start) {
    struct plays_event event;
    for (uint32_t number = 0; plays_event_get(number, &event); number++) {
        if (event.program != plan->program || event.phase == PLAYS_PHASE_TOUCHED)
            continue;
        if (event.op == start)
            return event.call;
        if (event.phase == PLAYS_PHASE_FINISHED && plan->ops[event.op].kind == PLAYS_KIND_BEGIN &&
            plan->ops[event.op].a == start)
            return event.begun;
    }
    return 0;
}

/* Returns false if the operation is not one of semantics 2. */
static bool perform_cleanup(struct run *run, uint32_t op, uint32_t *ret_value) {
    const struct plays_op *it = &run->plan->ops[op];
    struct plays_effect effect = {.program = run->plan->program, .op = op};
    *ret_value = 0;
    if (it->kind == PLAYS_KIND_CANCEL) {
        *ret_value = mrn_cancel(call_of(run->plan, it->a));
    } else if (it->kind == PLAYS_KIND_UNDO && it->a == ON_END) {
        effect.time_us = mrn_time_us() + it->b * MILLISECOND;
        plays_undo_on_end(run->task, &effect);
    } else if (it->kind == PLAYS_KIND_REFUND && it->a == ON_END) {
        provider_refund_on_end(run->task, &effect);
    } else if (it->kind == PLAYS_KIND_JOIN && it->b >= 2) {
        mrn_timeout(run->task, run->places[it->a], (it->b / 2 - 1) * MILLISECOND);
        record(effect.program, EXPIRED + it->a, PLAYS_PHASE_TOUCHED, 0);
        *ret_value = join(run, it->a);
    } else {
        return false;
    }
    return true;
}
#endif

/* Returns the operation's value. */
static uint32_t perform(struct run *run, uint32_t op, enum plays_kind kind, uint32_t a,
                        uint64_t b_us) {
    struct mrn_task *task = run->task;
    struct plays_effect effect = {.program = run->plan->program, .op = op};
    struct plays_plan other = *run->plan;
    struct plays_cell cell;
#ifndef MRN_SEMANTICS_1
    uint32_t value;
    if (perform_cleanup(run, op, &value))
        return value;
#endif
    other.start = a;
    plays_cell_get(effect.program, a, &cell);
    switch (kind) {
    case PLAYS_KIND_SLEEP: mrn_sleep(task, b_us); break;
    case PLAYS_KIND_WAIT: return plays_cell_wait(task, &cell, b_us);
    case PLAYS_KIND_UNTIL:
        while (cell.touches < 2 && plays_cell_wait(task, &cell, b_us))
            continue;
        return cell.touches >= 2;
    case PLAYS_KIND_TOUCH: touch(&cell); break;
    case PLAYS_KIND_UPDATE:
        mrn_sleep(task, b_us);
        touch(&cell);
        break;
    case PLAYS_KIND_PAY:
        run->places[op] = a == 2   ? provider_misroute_ask(task, &effect)
                          : a == 1 ? provider_decline_ask(task, &effect)
                                   : provider_pay_ask(task, &effect);
        break;
    case PLAYS_KIND_CHILD: run->places[op] = plays_run_ask(task, &other); break;
    case PLAYS_KIND_BEGIN: latest_begun = plays_run_later(b_us, &other); break;
    case PLAYS_KIND_JOIN: return join(run, a);
    case PLAYS_KIND_RACE: return race(task, &cell, b_us);
    case PLAYS_KIND_UNDO:
        effect.time_us = mrn_time_us() + b_us;
        plays_undo_on_failure(task, &effect);
        break;
    case PLAYS_KIND_REFUND: provider_refund_on_failure(task, &effect); break;
    default: break;
    }
    return 0;
}

enum mrn_code plays_run(struct mrn_task *task, const struct plays_plan *plan,
                        struct plays_nothing *response) {
    struct run run = {.task = task, .plan = plan};
    (void)response;
    for (uint32_t op = plan->start;; op++) {
        enum plays_kind kind = plan->ops[op].kind;
        uint32_t a = plan->ops[op].a, b = plan->ops[op].b;
        record(plan->program, op, PLAYS_PHASE_STARTED, 0);
        if (kind == PLAYS_KIND_RETURN)
            return MRN_CODE_OK;
        if (kind == PLAYS_KIND_FAIL && a)
            __builtin_trap();
        if (kind == PLAYS_KIND_FAIL)
            return mrn_fail(MRN_CODE_OUT_OF_RANGE, "as planned");
        uint32_t value = perform(&run, op, kind, a, b * MILLISECOND);
        if (kind == PLAYS_KIND_JOIN && (b & 1) &&
            value != MRN_CODE_OK) /* a timeout stays the parent's own */
            return value == MRN_CODE_DEADLINE_EXCEEDED ? MRN_CODE_ABORTED : (enum mrn_code)value;
        record(plan->program, op, PLAYS_PHASE_FINISHED, value);
    }
}

enum mrn_code plays_undo(const struct plays_effect *effect, struct plays_nothing *response) {
    (void)response;
    record(effect->program, effect->op, PLAYS_PHASE_UNDONE, 0);
    return mrn_time_us() < effect->time_us ? mrn_fail(MRN_CODE_UNAVAILABLE, "not yet")
                                           : MRN_CODE_OK;
}

enum mrn_code plays_touch(const struct plays_effect *effect, struct plays_nothing *response) {
    struct plays_cell cell;
    (void)response;
    plays_cell_get(effect->program, effect->op, &cell);
    touch(&cell);
    return MRN_CODE_OK;
}

enum mrn_code plays_trace(const struct plays_event *from, struct plays_events *page) {
    while (page->events_count < 100 &&
           plays_event_get(from->number + page->events_count, &page->events[page->events_count]))
        page->events_count++;
    return MRN_CODE_OK;
}
