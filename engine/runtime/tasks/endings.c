/* Stores and reports the result of a durable call. */
#include <assert.h>
#include <string.h>

#include "runtime/exec/failure_body.h"
#include "runtime/exec/module.h"
#include "runtime/exec/report.h"
#include "runtime/tasks/callers.h"
#include "runtime/tasks/children.h"
#include "runtime/tasks/cleanup.h"
#include "runtime/tasks/finished.h"
#include "runtime/tasks/observe.h"
#include "runtime/tasks/repair/history.h"
#include "runtime/tasks/repair/seen_rows.h"
#include "runtime/tasks/restored.h"
#include "runtime/tasks/room.h"

struct ending {
    struct runtime *runtime;
    struct maroon_task *task;
    const void *bytes;
    uint32_t length_bytes;
    uint32_t code;
};

/* The response or the error replaces the call's request and memory. */
static void store_result(const struct ending *e) {
    struct maroon_task *task = e->task;
    uint32_t had_bytes = task->request_bytes + task->saved_bytes;
    history_delete(e->runtime, task);
    seen_rows_delete(e->runtime, task);
    if (e->code == TASKS_MOVED) {
        pieces_cut(task->id, PIECE_TASK, had_bytes, task->request_bytes);
        task->saved_bytes = 0;
        return;
    }
    pieces_cut(task->id, PIECE_TASK, had_bytes, e->length_bytes);
    pieces_write(task->id, PIECE_TASK, 0, e->bytes, e->length_bytes);
    task->request_bytes = 0;
    task->saved_bytes = e->length_bytes;
}

/* ---- success ---- */

static void store_success(void *user) {
    const struct ending *e = user;
    tasks_take_back(e->runtime, e->task);
    tasks_reserve(e->runtime, e->task, 0);
    tasks_compensations_delete(e->task);
    store_result(e);

    /* Its first step, or the first after a checkpoint, has run in the active version. */
    const uint32_t version = e->runtime->context.method->application->code;
    if (e->task->undos > 0 && version != call_version(e->task) &&
        tasks_has_rule(e->runtime, FEATURE_KEPT_OUTCOMES))
        tasks_change_version(e->runtime, e->task, version);

    if (e->task->undos > 0)
        call_compensate(e->runtime, e->task, MRN_CODE_OK);
    else
        call_end(e->runtime, e->task, MRN_CODE_OK);
    const struct schema_message *response = e->runtime->context.method->schema->response;
    bool unreserved =
        e->length_bytes > (response->spans ? TASKS_MESSAGE_MAX_BYTES : PARTS_PART_BYTES);
    if (unreserved || e->runtime->admits)
        tasks_check_room(e->runtime);
    if (tasks_has_key(e->task) && e->runtime->admits && e->runtime->deployment->step->stored)
        tasks_check_key_room(e->runtime, e->length_bytes);
}

static enum mrn_code check_long_response(struct mrn_context *context) {
    uint32_t most_bytes =
        tasks_has_large_calls(context->runtime) ? PARTS_MESSAGE_BYTES : PARTS_PART_BYTES;
    if (context->response_bytes <= most_bytes)
        return MRN_CODE_OK;
    return runtime_fail_reason(context, REASON_DURABLE_RESPONSE_LIMIT,
                               "the response is larger than 60 KiB, which a durable call may give",
                               "%u|%u", context->response_bytes, most_bytes);
}

static void store_finishing(void *user) {
    const struct ending *e = user;
    tasks_step_accept(e->runtime, e->runtime->deployment->step);
    e->task->steps = 1;
    store_success(user);
    if (tasks_observed(e->runtime))
        tasks_observe_wait(e->runtime, e->task);
}

enum mrn_code tasks_step_finish(struct mrn_context *context) {
    struct maroon_task *task = &context->step->task;
    if (task->undos == 0)
        return MRN_CODE_OK;
    struct ending ending = {context->runtime, task, context->response + sizeof(uint32_t),
                            context->response_bytes, MRN_CODE_OK};
    enum mrn_code code = check_long_response(context);
    if (code == MRN_CODE_OK)
        code = module_system(context, store_finishing, &ending);
    if (code != MRN_CODE_OK)
        return code;
    (void)mrn_respond_bytes(context, &context->id, sizeof context->id);
    context->waits = true;
    return (enum mrn_code)WIRE_CODE_BEGUN;
}

enum mrn_code tasks_succeed(struct mrn_context *context) {
    struct ending ending = {context->runtime, &context->step->task,
                            context->response + sizeof(uint32_t), context->response_bytes,
                            MRN_CODE_OK};
    const enum mrn_code code = check_long_response(context);
    return code == MRN_CODE_OK ? module_system(context, store_success, &ending) : code;
}

/* ---- failure ---- */

static void store_failure(void *user) {
    const struct ending *e = user;
    struct maroon_task *task = e->task;
    tasks_reserve(e->runtime, task, 0);
    store_result(e);
    if (tasks_open_children(task) > 0)
        tasks_children_cancel(e->runtime, task);

    bool waits = tasks_awaits_requests(task);
    if (tasks_has_rule(e->runtime, FEATURE_SETTLED_WRITES)) {
        tasks_externals_end(task, e->code);
        waits = task->undos > 0 || (waits && task->asks > 0);
    }
    if (waits || tasks_awaits_descendants(task) || tasks_holds_failure(e->runtime, task, e->code))
        call_compensate(e->runtime, task, e->code);
    else
        call_end(e->runtime, task, e->code);
}

/* With the steps of this turn, which are not all stored (inline_steps.c). */
static void read_again(const struct runtime *runtime, struct maroon_task *task) {
    const struct maroon_task *stepped = &runtime->deployment->step->task;
    bool there = tasks_read(runtime, stepped->id, task);
    assert(there);
    (void)there;
    task->steps = stepped->steps;
}

/* Room was kept for the call's message, but not for a long body. */
static bool has_room_to_fail(const struct runtime *runtime, const struct maroon_task *task) {
    const uint32_t length_bytes = runtime->context.response_bytes;
    if (length_bytes <= TASKS_MESSAGE_MAX_BYTES || !runtime_has(runtime, FEATURE_LARGE_FAILURES))
        return true;
    return runtime->state.budget_left_bytes >= (int64_t)pieces_room(length_bytes) &&
           (!tasks_has_key(task) || runtime_key_store_fits_call(runtime, length_bytes));
}

/* Earlier steps have committed, so the call must fail even if its message does not fit. */
void tasks_fail(struct runtime *runtime, enum mrn_code code) {
    struct mrn_context *context = &runtime->context;
    struct maroon_task task;
    read_again(runtime, &task);
    if (!has_room_to_fail(runtime, &task)) {
        static const char WHY[] = "the body of the failure is left out: there is no room for it; "
                                  "raise state-bytes or idempotency-bytes";
        report_task_failed(runtime, &task, code, WHY, sizeof WHY - 1);
        failure_body_drop(context);
    }

    char message[MRN_FAILURE_MAX_BYTES + 1];
    const uint8_t *stored = context->response + sizeof(uint32_t);
    const uint32_t max_bytes = TASKS_MESSAGE_MAX_BYTES +
                               failure_body_extra_bytes(runtime, stored, context->response_bytes);
    uint32_t length_bytes =
        tasks_copy_message(message, max_bytes + 1, stored, context->response_bytes);
    struct ending ending = {runtime, &task, message, length_bytes, (uint32_t)code};
    if (!call_is_canceled_by_code(&task))
        report_task_failed(runtime, &task, code, message, length_bytes);
    tasks_observe(runtime, (struct runtime_event){.kind = RUNTIME_EVENT_FAILURE,
                                                  .call = task.id,
                                                  .code = (uint32_t)code,
                                                  .text = message,
                                                  .text_bytes = length_bytes});
    if (tasks_try(runtime, store_failure, &ending))
        return;
    ending.length_bytes = 0;
    read_again(runtime, &task);
    tasks_transact_turn(runtime, store_failure, &ending);
}

/* ---- reporting ---- */

/* Leaves the result in the context's response. */
static void report_end(struct execution *execution, struct maroon_task task) {
    struct runtime *runtime = execution->runtime;
    struct mrn_context *context = &runtime->context;
    const uint64_t id = task.id;
    uint8_t *bytes = context->response + sizeof task.result;
    pieces_read(runtime, id, PIECE_TASK, 0, bytes, task.saved_bytes);
    memcpy(context->response, &task.result, sizeof task.result);
    execution->progress.digest = wire_digest_add(
        execution->progress.digest, wire_hash_body(&runtime->digest_key, id, context->response,
                                                   sizeof task.result + task.saved_bytes));
    execution->progress.transaction_count++;
    runtime->counters.by_code[task.result]++;
    report_task_ended(runtime, &task);
    if (tasks_holds_writes(runtime, &task))
        report_restored_ended(runtime, &task);
    if (execution->callback == NULL)
        return;
    uint64_t range_offset = runtime_range_place(runtime, wire_tx_range(id));
    const struct range_record *range = runtime_state_at(&runtime->state, range_offset);
    struct runtime_result result = {.id = id,
                                    .owner = range_offset != 0 ? range->owner : 0,
                                    .epoch_seq = execution->epoch->seq,
                                    .logical_time_us = execution->epoch->logical_time_us,
                                    .code = task.result,
                                    .method_key = wire_method_key(task.service, task.method),
                                    .length_bytes = task.saved_bytes,
                                    .bytes = bytes,
                                    .ended = true};
    if (tasks_caller_bytes(&task) > 0) {
        result.has_caller = true;
        if (result.owner != tasks_caller_gateway(runtime, &task))
            result.owner = 0; /* a pinned range has passed to another gateway */
    }
    execution->callback(execution->user, &result);
}

void tasks_report_end(struct execution *execution, uint64_t id) {
    struct runtime *runtime = execution->runtime;
    struct maroon_task task;
    if (!tasks_read(runtime, id, &task) || !call_has_ended(&task))
        return;
    report_end(execution, task);
    if (tasks_head(runtime)->favored == id)
        tasks_head_write(runtime)->favored_until_us = 0;
    tasks_store_key(runtime, &task, runtime->context.response + sizeof task.result);
}
