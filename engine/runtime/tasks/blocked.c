#include "runtime/tasks/blocked.h"

#include <assert.h>

#include "common/mutant.h"
#include "runtime/exec/module.h"
#include "runtime/exec/report.h"
#include "runtime/tasks/checkpoints.h"
#include "runtime/tasks/observe.h"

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
    return (application->narrow || rows_migrate(runtime)) &&
           runtime_has(runtime, FEATURE_BLOCKED_CALLS);
}

bool tasks_sends_while_blocked(const struct runtime *runtime, const struct maroon_task *task) {
    return call_state_of(task) == CALL_BLOCKED && !MUTANT(workflow_blocked_call_sends_nothing) &&
           (tasks_has_checkpoint(task) ||
            tasks_pauses_on_bugs(runtime, tasks_schema_of(runtime, task)));
}

/* A call that has committed nothing may fail if somebody starts it again: its client or its schedule. */
static bool pauses_for_bug(const struct runtime *runtime, const struct maroon_task *task,
                           const struct schema *schema, enum mrn_code code) {
    if (schema == NULL)
        return tasks_has_checkpoint(task);
    if (!tasks_pauses_on_bugs(runtime, schema) || runtime->context.returned == code ||
        MUTANT(workflow_bug_compensates))
        return false;
    return task->steps > 0 || (wire_tx_range(task->id) >= WIRE_TASK_RANGE_FIRST &&
                               !report_is_scheduled_run(runtime, task));
}

static bool is_caused_by_deployment(const struct runtime *runtime, uint32_t reason) {
    if (reason == REASON_ROW_STATE_FULL || reason == REASON_STATE_FULL ||
        reason == REASON_NO_ROOM_TO_WAIT)
        return rows_migrate(runtime); /* growing rows have taken the room */
    return reason == REASON_VALUE_TOO_WIDE || reason == REASON_INDEX_GONE ||
           reason == REASON_REQUEST_TOO_WIDE;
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
}

bool tasks_block(struct runtime *runtime, const struct task_step *step, const struct schema *schema,
                 enum mrn_code code) {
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
