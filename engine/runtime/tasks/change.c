/* What operators do with durable calls. */
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "runtime/exec/module.h"
#include "runtime/tasks/children.h"
#include "runtime/tasks/cleanup.h"
#include "runtime/tasks/ids.h"
#include "runtime/tasks/observe.h"
#include "runtime/tasks/omitted.h"
#include "runtime/tasks/repair/blocked.h"
#include "runtime/tasks/repair/checkpoints.h"
#include "runtime/tasks/repair/rehearsal.h"
#include "runtime/tasks/repair/repair.h"
#include "runtime/tasks/restored.h"
#include "runtime/tasks/tasks.h"

#define CHANGED_MAX 100 /* calls, in one transaction */
#define LOOKED_AT_MAX 1000

bool tasks_woken(const struct maroon_task *task) {
    return turn_kind(call_unpaused(module_current->runtime, task).turn) == TURN_WOKEN;
}

bool tasks_is_compensating(const struct maroon_task *task) {
    return call_unpaused(module_current->runtime, task).stage == MAROON_STAGE_UNDOING;
}

/* The wait keeps an event that came before the change. */
void tasks_wake_paused(struct runtime *runtime, struct maroon_task *task, uint32_t place) {
    if (tasks_woken(task) && runtime_has(runtime, FEATURE_TIMELY_WAKES))
        place = tasks_first_change(
            runtime, task, turn_at(call_unpaused(module_current->runtime, task).turn), task->woken);
    tasks_unwatch(task);
    call_wake(runtime, task, place);
}

static void set_aside(void *user) {
    struct runtime *runtime = module_current->context->runtime;
    struct maroon_task task;
    if (maroon_task_get(*(const uint64_t *)user, &task))
        call_set_aside(runtime, &task);
}

void tasks_set_aside(struct runtime *runtime, uint64_t id) {
    if (!runtime->deployment->task_stuck)
        return;
    runtime->deployment->task_stuck = false;
    bool done = tasks_try(runtime, set_aside, &id);
    assert(done || runtime->state.failed);
    (void)done;
}

/* Any call whose method would run again can be canceled. */
static bool may_cancel(const struct runtime *runtime, const struct maroon_task *task) {
    return !tasks_is_ending(task) ||
           (task->result == TASKS_MOVED && !call_get(task, CALL_IS_MOVE_CANCELED) &&
            runtime_has(runtime, FEATURE_DECISIONS));
}

/* A child that an operator paused stays paused, and fails when it is resumed. */
bool tasks_cancel_child(struct runtime *runtime, struct maroon_task *task, uint32_t code) {
    if (!may_cancel(runtime, task))
        return false;
    if (call_state_of(task) == CALL_BLOCKED)
        call_unblock(runtime, task);
    call_cancel(runtime, task, code);
    return true;
}

/* A child that its parent waits for must stay in the parent's version. Moving the parent cancels it.
 * After a checkpoint, a call would run all its compensations, and then only its last part. */
static bool may_move(const struct runtime *runtime, const struct maroon_task *task, bool named) {
    struct maroon_child link;
    bool linked = tasks_child_link(runtime, task->id, &link) && link.state != CHILD_RELEASED;
    if (linked && named)
        module_stop_reason(REASON_MOVE_CHILD, NULL, "%" PRIu64 "|%" PRIu64, task->id, link.parent);
    const bool advanced = tasks_checkpoint_of(runtime, task).advanced != 0;
    if (advanced && named)
        module_stop_reason(REASON_MOVE_CHECKPOINT, NULL, "%" PRIu64, task->id);
    return !linked && !advanced;
}

static bool cancel(struct runtime *runtime, struct maroon_task *task) {
    if (!may_cancel(runtime, task))
        return false;
    if (call_is_paused(task))
        call_resume(runtime, task);
    call_cancel(runtime, task, MRN_CODE_CANCELED);
    return true;
}

static bool can_restart(struct runtime *runtime, const struct maroon_task *task, bool named,
                        uint64_t *work) {
    const struct rehearsal rehearsal = rehearsal_run(runtime, task);
    *work += rehearsal.work;
    if (rehearsal.obstacle[0] != '\0' && named)
        module_stop_reason(REASON_MOVE_RESTART, NULL, "%" PRIu64 "|%s", task->id,
                           rehearsal.obstacle);
    return rehearsal.obstacle[0] == '\0';
}

/* A restart would repeat the work of such a call in the same code. */
static bool runs_in_active_version(const struct runtime *runtime, const struct maroon_task *task) {
    return !call_is_paused(task) &&
           (call_version(task) == 0 ||
            runtime_version_record(runtime, call_version(task) - 1)->status ==
                RUNTIME_VERSION_ACTIVE);
}

/* Below level 10, a move also ends an operator's pause. */
static bool move(struct runtime *runtime, struct maroon_task *task, bool named, uint64_t *work) {
    if (!named && runs_in_active_version(runtime, task) &&
        runtime_has(runtime, FEATURE_NARROW_MOVES))
        return false;
    if (tasks_is_ending(task) || !may_move(runtime, task, named) ||
        !can_restart(runtime, task, named, work))
        return false;
    if (call_is_paused(task) && !runtime_has(runtime, FEATURE_DECISIONS))
        call_resume(runtime, task);
    else if (call_state_of(task) == CALL_BLOCKED)
        call_unblock(runtime, task);
    call_move(runtime, task);
    return true;
}

static bool retry(struct runtime *runtime, struct maroon_task *task,
                  const struct maroon_change_request *request) {
    bool released = !tasks_is_legacy(runtime) && tasks_holds_release(task, request);
    if (request->resolution.key[0] != '\0' && runtime_has(runtime, FEATURE_MARKED_CALLS))
        return released;
    if (call_state_of(task) != CALL_COMPENSATING)
        return tasks_externals_retry(task) || released;
    call_wake(runtime, task, 0);
    return true;
}

static bool pause(struct runtime *runtime, struct maroon_task *task) {
    const bool is_only_blocked =
        call_state_of(task) == CALL_BLOCKED && !call_get(task, CALL_IS_ALSO_PAUSED);
    if (is_only_blocked && runtime_has(runtime, FEATURE_DECISIONS))
        call_pause_blocked(runtime, task, true);
    else if (!call_is_paused(task))
        call_pause(runtime, task, NULL, task->turn);
    else
        return false;
    return true;
}

/* A step that failed with a fault cannot run again until that external call has another outcome. */
static bool resume(struct runtime *runtime, struct maroon_task *task) {
    if (!call_is_paused(task))
        return false;

    if (tasks_retried_fault(runtime, task) != 0) {
        call_pause_blocked(runtime, task, false);
        (void)tasks_externals_retry(task);
    } else {
        call_resume(runtime, task);
    }
    return true;
}

/* False: there was nothing to change. Adds the fuel of the methods that it runs to `work`. */
static bool apply(struct runtime *runtime, struct maroon_task *task,
                  const struct maroon_change_request *request, uint64_t *work) {
    enum maroon_change what = request->change;
    if (call_has_ended(task) &&
        what != MAROON_CHANGE_SKIP) /* external calls that it did not wait for may be open */
        return what == MAROON_CHANGE_RETRY && !tasks_is_legacy(runtime) &&
               retry(runtime, task, request);
    switch (what) {
    case MAROON_CHANGE_NONE:
    case MAROON_CHANGE_RECONCILE:
    case MAROON_CHANGE_REPAIR:
    case MAROON_CHANGE_RELEASE:
    case MAROON_CHANGE_RESOLVE: return false;
    case MAROON_CHANGE_CANCEL: return cancel(runtime, task);
    case MAROON_CHANGE_MOVE: return move(runtime, task, request->id != 0, work);
    case MAROON_CHANGE_RETRY: return retry(runtime, task, request);
    case MAROON_CHANGE_PAUSE: return pause(runtime, task);
    case MAROON_CHANGE_RESUME: return resume(runtime, task);
    case MAROON_CHANGE_SKIP: return tasks_compensation_skip(runtime, task, request->step);
    }
    return false;
}

static void observe_change(const struct runtime *runtime, uint64_t id, enum maroon_change what) {
    tasks_observe(runtime, (struct runtime_event){.kind = RUNTIME_EVENT_OPERATOR,
                                                  .call = id,
                                                  .number = (uint32_t)what});
}

static bool change(struct runtime *runtime, struct maroon_task *task,
                   const struct maroon_change_request *request, uint64_t *work) {
    bool changed = apply(runtime, task, request, work);
    if (changed)
        observe_change(runtime, task->id, request->change);
    return changed;
}

/* All of them, at once: also those that begin later. */
static bool change_all(struct runtime *runtime, const struct maroon_change_request *request,
                       struct maroon_change_response *response) {
    bool pauses = request->change == MAROON_CHANGE_PAUSE;
    if ((!pauses && request->change != MAROON_CHANGE_RESUME) || !tasks_selects_all(request))
        return false;
    if (tasks_head(runtime)->paused == pauses)
        return pauses; /* else those that were paused one by one */
    tasks_head_write(runtime)->paused = pauses;
    if (tasks_head(runtime)->resumed_us == UINT64_MAX)
        tasks_head_write(runtime)->resumed_us = region(runtime)->logical_time_us;
    response->count = tasks_head(runtime)->living;
    return true;
}

/* Returns false if there is no such call. Its external calls can outlive its record, and `retry` and
 * `resolve` still reach them. */
static bool change_one(struct runtime *runtime, const struct maroon_change_request *request,
                       struct maroon_change_response *response) {
    struct maroon_task task;
    uint64_t work = 0;
    if (request->change == MAROON_CHANGE_RESOLVE) {
        tasks_external_resolve(request->id, &request->resolution);
        response->count = 1;
        return true;
    }
    if (maroon_task_get(request->id, &task) && call_state_of(&task) != CALL_SCHEDULE) {
        response->count = change(runtime, &task, request, &work);
        return true;
    }
    task = (struct maroon_task){.id = request->id, .stage = MAROON_STAGE_ENDED};
    response->count = change(runtime, &task, request, &work);
    return response->count > 0;
}

enum mrn_code tasks_change(const struct maroon_change_request *request,
                           struct maroon_change_response *response) {
    struct runtime *runtime = module_current->context->runtime;
    struct maroon_task task;
    if (request->change == MAROON_CHANGE_RECONCILE && tasks_reconciles(runtime))
        return tasks_reconcile(request, response);
    if (request->change == MAROON_CHANGE_REPAIR && runtime_has(runtime, FEATURE_REPAIR) &&
        !tasks_is_legacy(runtime))
        return tasks_repair(request, response);
    if (request->change == MAROON_CHANGE_RELEASE && runtime_has(runtime, FEATURE_HELD_RETRIES))
        return tasks_omitted_release(request, response);
    enum maroon_change last = tasks_is_legacy(runtime) ? MAROON_CHANGE_SKIP : MAROON_CHANGE_RESOLVE;
    if (request->change == MAROON_CHANGE_NONE || request->change > last)
        return mrn_fail(module_current->context, MRN_CODE_INVALID_ARGUMENT,
                        "what is to be changed is missing");
    if (request->change == MAROON_CHANGE_SKIP && (request->id == 0 || request->step == 0))
        return mrn_fail(module_current->context, MRN_CODE_INVALID_ARGUMENT,
                        "which step of which call is to be given up is missing");
    if (request->id != 0 || request->change == MAROON_CHANGE_RESOLVE) {
        if (!change_one(runtime, request, response))
            return mrn_fail(module_current->context, MRN_CODE_NOT_FOUND,
                            "there is no such call, or its end is no longer remembered");
        return MRN_CODE_OK;
    }
    if (change_all(runtime, request, response))
        return MRN_CODE_OK;
    uint64_t work = 0;
    struct tasks_walk walk = tasks_walk_from(runtime, request->which.after + 1);
    for (uint32_t i = 0; tasks_walk_next(&walk, &task); i++) {
        if (i == LOOKED_AT_MAX || response->count == CHANGED_MAX || work >= REPAIR_BATCH_WORK) {
            response->after = task.id - 1;
            break;
        }
        if (tasks_fits(runtime, &request->which, &task))
            response->count += change(runtime, &task, request, &work);
    }
    return MRN_CODE_OK;
}

/* ---- as an order ---- */

bool tasks_order_transaction(struct runtime *runtime, const struct method_entry *method,
                             const struct runtime_epoch *epoch, uint32_t offset_bytes,
                             struct runtime_order_outcome *outcome) {
    struct mrn_context *context = &runtime->context;
    runtime_state_transaction_begin(&runtime->state);
    runtime_context_begin(context, method, 0, epoch->logical_time_us, 0);
    enum mrn_code code = runtime_handle(context, (const uint8_t *)epoch->order + offset_bytes,
                                        epoch->order_bytes - offset_bytes);
    runtime_transaction_end(runtime, code);
    if (code == MRN_CODE_OK)
        tasks_observe_kept(runtime);
    else
        runtime_order_refuse(outcome, code, "%.*s", (int)context->response_bytes,
                             context->response + sizeof(uint32_t));
    return code == MRN_CODE_OK;
}

void tasks_order(struct runtime *runtime, const struct runtime_epoch *epoch,
                 struct runtime_order_outcome *outcome) {
    struct wire_order_call order;
    struct mrn_context *context = &runtime->context;
    char error[SCHEMA_ERROR_BYTES];
    memcpy(&order, epoch->order, sizeof order);
    const struct method_entry *method = runtime_method_find(runtime, order.service, order.method);
    if (method == NULL || method->application != tasks_application(runtime) ||
        strcmp(method->schema->name, "Change") != 0) {
        runtime_order_refuse(outcome, MRN_CODE_UNIMPLEMENTED,
                             "an order calls maroon.v1.Tasks/Change, and nothing else");
        return;
    }
    if (!tasks_order_transaction(runtime, method, epoch, sizeof order, outcome))
        return;
    const uint8_t *bytes = context->response + sizeof(uint32_t);
    struct maroon_change_response response = {0};
    (void)schema_decode(method->schema->response, bytes, context->response_bytes, &response, error);
    snprintf(outcome->text, sizeof outcome->text, "{\"count\":\"%llu\",\"after\":\"%llu\"}",
             (unsigned long long)response.count, (unsigned long long)response.after);
}
