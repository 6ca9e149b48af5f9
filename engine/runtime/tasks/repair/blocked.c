#include "runtime/tasks/repair/blocked.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>

#include "common/mutant.h"
#include "runtime/exec/module.h"
#include "runtime/exec/report.h"
#include "runtime/tasks/observe.h"
#include "runtime/tasks/repair/checkpoints.h"

#define FAULT_MARK_BYTES 64

/* Whether any table has rows in an older layout. `settled` alone would not do: a node that has just
 * restored its state has not set it yet. */
static bool rows_migrate(const struct runtime *runtime) {
    const struct deployment *deployment = runtime->deployment;
    for (uint32_t a = 0; !deployment->settled && a < RUNTIME_APPLICATIONS_MAX; a++)
        for (uint32_t i = 0; i < deployment->applications[a].rows.table_count; i++)
            if (deployment->applications[a].rows.tables[i].rows.count > 1)
                return true;
    return false;
}

bool tasks_may_block(const struct runtime *runtime, const struct row_application *application) {
    if (tasks_pauses_on_bugs(runtime, application->schema))
        return true;
    if (application->has_older_spans && runtime_has(runtime, FEATURE_DECISIONS))
        return true;
    return (application->narrow || rows_migrate(runtime)) &&
           runtime_has(runtime, FEATURE_BLOCKED_CALLS);
}

bool tasks_sends_while_blocked(const struct runtime *runtime, const struct maroon_task *task) {
    return call_state_of(task) == CALL_BLOCKED && !call_get(task, CALL_IS_ALSO_PAUSED) &&
           !MUTANT(workflow_blocked_call_sends_nothing) &&
           (tasks_has_checkpoint(task) ||
            tasks_pauses_on_bugs(runtime, tasks_schema_of(runtime, task)));
}

/* ---- faults ---- */

void tasks_note_deadline(struct task_step *step, uint32_t place, uint64_t time_us) {
    const struct runtime *runtime = module_current->runtime;
    const uint64_t now_us = region(runtime)->logical_time_us;
    const uint64_t left_us = time_us > now_us ? time_us - now_us : 0;
    step->deadline_place = place % TASKS_WAIT_PLACES;
    step->deadline_us = left_us < TURN_AT_MAX ? tasks_service_us(runtime) + left_us : 0;
}

uint64_t tasks_noted_deadline_us(const struct task_step *step, uint32_t place) {
    return step->deadline_place == place % TASKS_WAIT_PLACES ? step->deadline_us : 0;
}

enum mrn_code tasks_mark_fault(struct mrn_context *context, enum mrn_code code, uint64_t id,
                               uint64_t deadline_us) {
    char mark[FAULT_MARK_BYTES];
    const int mark_bytes = snprintf(
        mark, sizeof mark, MRN_MARK_FAULT_START " %" PRIu64 " %" PRIu64 "] ", id, deadline_us);
    return runtime_mark(context, code, mark, (size_t)mark_bytes);
}

/* The mark's `body` is not valid. */
static struct reason_mark blocking_mark(const struct runtime *runtime,
                                        const struct maroon_task *task) {
    char start[FAULT_MARK_BYTES] = "";
    if (call_state_of(task) == CALL_BLOCKED)
        pieces_read(runtime, task->id, PIECE_BLOCKED, 0, start, sizeof start);
    return reason_mark_of(start, sizeof start);
}

uint64_t tasks_fault_deadline_us(const struct runtime *runtime, const struct maroon_task *task) {
    return blocking_mark(runtime, task).deadline_us;
}

/* Finds the external call whose fault has blocked the call. */
static bool find_fault(const struct runtime *runtime, const struct maroon_task *task,
                       struct maroon_outside *ret_external) {
    if (call_state_of(task) != CALL_BLOCKED)
        return false;

    const struct reason_mark mark = blocking_mark(runtime, task);
    return mark.is_fault && maroon_outside_get(mark.call, ret_external) &&
           ret_external->task == task->id;
}

uint64_t tasks_retried_fault(const struct runtime *runtime, const struct maroon_task *task) {
    struct maroon_outside external;
    return find_fault(runtime, task, &external) && external_is_open(&external) ? external.id : 0;
}

/* ---- blocking ---- */

static bool is_decision(const struct runtime *runtime, enum mrn_code code) {
    /* The TypeScript SDK of ABI 3 returns this for an error that no code has awaited. */
    static const char UNHANDLED[] = "unhandled rejection: ";
    const struct mrn_context *context = &runtime->context;
    if (context->returned != code || !runtime_has(runtime, FEATURE_DECISIONS))
        return context->returned == code;

    const uint8_t *message = context->response + sizeof(uint32_t);
    const struct reason_mark mark = reason_mark_of(message, context->response_bytes);
    const bool is_unhandled =
        mark.kind == REASON_HIDDEN && code == MRN_CODE_INTERNAL &&
        context->response_bytes >= mark.length_bytes + strlen(UNHANDLED) &&
        memcmp(message + mark.length_bytes, UNHANDLED, strlen(UNHANDLED)) == 0;
    return (!mark.is_fault && !is_unhandled) || MUTANT(saga_fault_fails_call);
}

/* A scheduled run may fail in its first step, because its schedule starts it again. Level 9 expects the same of
 * the client of a queued call. */
static bool is_accepted(const struct runtime *runtime, const struct maroon_task *task) {
    const bool keeps_queued =
        runtime_has(runtime, FEATURE_DECISIONS) && !MUTANT(saga_queued_call_fails);
    return task->steps > 0 || tally_get(task, TALLY_IS_RESTARTED) ||
           (!report_is_scheduled_run(runtime, task) &&
            (keeps_queued || wire_tx_range(task->id) >= WIRE_TASK_RANGE_FIRST));
}

static bool pauses_for_bug(const struct runtime *runtime, const struct maroon_task *task,
                           const struct schema *schema, enum mrn_code code) {
    if (schema == NULL)
        return tasks_has_checkpoint(task);
    return tasks_pauses_on_bugs(runtime, schema) && !is_decision(runtime, code) &&
           is_accepted(runtime, task) && !MUTANT(workflow_bug_compensates);
}

static bool is_caused_by_deployment(const struct runtime *runtime, uint32_t reason) {
    if (reason == REASON_ROW_STATE_FULL || reason == REASON_STATE_FULL ||
        reason == REASON_NO_ROOM_TO_WAIT)
        return rows_migrate(runtime); /* growing rows have taken the room */
    return reason == REASON_VALUE_TOO_WIDE || reason == REASON_INDEX_GONE ||
           reason == REASON_REQUEST_TOO_WIDE || reason == REASON_ELEMENT_CHANGED;
}

struct blocking {
    struct runtime *runtime;
    const struct task_step *step;
    char reason[RUNTIME_BLOCKED_BYTES];
};

/* The wait is over, so the call keeps its result and no longer watches any rows. */
static void block(void *user) {
    const struct blocking *b = user;
    struct maroon_task task = tasks_get(b->runtime, b->step->task.id);
    task.woken = b->step->woken;
    call_pause(b->runtime, &task, b->reason, call_turn_now(b->runtime));

    /* If an earlier step has received the fault, it is in the call's memory, and a response would not help. */
    struct maroon_outside external;
    if (find_fault(b->runtime, &task, &external) && external_get(&external, EXTERNAL_IS_FAULT) &&
        external_get(&external, EXTERNAL_IS_UNRECEIVED))
        external_retry_fault(&external);
}

bool tasks_block(struct runtime *runtime, const struct task_step *step, const struct schema *schema,
                 enum mrn_code code) {
    /* A method in C can return a fault's code after another error has replaced its message. */
    if (code == step->fault_code && runtime->context.response_bytes == 0)
        (void)tasks_mark_fault(&runtime->context, code, step->fault_id, step->fault_deadline_us);

    const uint8_t *message = runtime->context.response + sizeof(uint32_t);
    uint32_t length_bytes = runtime->context.response_bytes;
    if (!runtime_has(runtime, FEATURE_BLOCKED_CALLS) ||
        (!is_caused_by_deployment(runtime, reason_number(message, length_bytes)) &&
         !pauses_for_bug(runtime, &step->task, schema, code)))
        return false;
    assert(step->in_turn == 0); /* tasks_may_block */
    struct blocking blocking = {.runtime = runtime, .step = step};
    (void)tasks_copy_message(blocking.reason, sizeof blocking.reason, message, length_bytes);
    report_task_blocked(runtime, &step->task, code);
    tasks_observe(runtime, (struct runtime_event){.kind = RUNTIME_EVENT_FAILURE,
                                                  .call = step->task.id,
                                                  .code = (uint32_t)code,
                                                  .text = message,
                                                  .text_bytes = length_bytes});
    tasks_transact_turn(runtime, block, &blocking);
    return true;
}

void tasks_blocked_reason(const struct runtime *runtime, const struct maroon_task *task,
                          char ret_reason[RUNTIME_BLOCKED_BYTES]) {
    if (call_state_of(task) == CALL_BLOCKED)
        pieces_read(runtime, task->id, PIECE_BLOCKED, 0, ret_reason, RUNTIME_BLOCKED_BYTES);
}

bool tasks_first_blocked(const struct runtime *runtime, uint64_t *ret_id,
                         char ret_reason[RUNTIME_BLOCKED_BYTES]) {
    if (!call_first_blocked(runtime, ret_id))
        return false;
    pieces_read(runtime, *ret_id, PIECE_BLOCKED, 0, ret_reason, RUNTIME_BLOCKED_BYTES);
    return true;
}
