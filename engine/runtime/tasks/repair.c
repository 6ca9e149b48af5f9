#include "runtime/tasks/repair.h"

#include <inttypes.h>
#include <string.h>

#include "common/mutant.h"
#include "runtime/exec/module.h"
#include "runtime/tasks/blocked.h"
#include "runtime/tasks/checkpoints.h"
#include "runtime/tasks/children.h"
#include "runtime/tasks/ids.h"
#include "runtime/tasks/observe.h"

/* A batch ends when it has read or written about this many rows, which takes a few milliseconds. */
#define BATCH_ROWS 4000
#define ROWS_PER_CALL 10

static bool is_ending(const struct maroon_task *task) {
    return task->result != MRN_CODE_OK || tasks_is_compensating(task);
}

/* Whether the call's next step runs in the active version. */
static bool is_current(const struct runtime *runtime, const struct maroon_task *task) {
    struct maroon_child link;
    if (task->saved_bytes == 0 &&
        (tasks_has_checkpoint(task) || !tasks_child_link(runtime, task->id, &link)))
        return true;
    return task->code == 0 ||
           runtime_code_record(runtime, task->code - 1)->status == RUNTIME_CODE_ACTIVE;
}

/* Below level 10, a repair also ends an operator's pause. */
static bool ends_any_pause(const struct runtime *runtime, const struct maroon_task *task) {
    return call_is_paused(task) &&
           (!runtime_has(runtime, FEATURE_DECISIONS) || MUTANT(saga_repair_ends_pause));
}

enum maroon_repair tasks_repair_verdict(const struct runtime *runtime,
                                        const struct maroon_task *task) {
    if (!runtime_has(runtime, FEATURE_REPAIR) || tasks_is_legacy(runtime) || call_has_ended(task) ||
        call_state_of(task) == CALL_SCHEDULE)
        return MAROON_REPAIR_NONE;
    if (is_ending(task))
        return MAROON_REPAIR_ENDING;
    if (call_state_of(task) != CALL_BLOCKED && !ends_any_pause(runtime, task) &&
        is_current(runtime, task))
        return MAROON_REPAIR_CURRENT;
    if (task->saved_bytes > 0 && !call_get(task, CALL_IS_RESTARTABLE) &&
        !MUTANT(workflow_repair_repeats_work))
        return tasks_pauses_on_bugs(runtime, tasks_schema_of(runtime, task))
                   ? MAROON_REPAIR_COMMITTED
                   : MAROON_REPAIR_LEGACY;
    const struct checkpoint checkpoint = tasks_checkpoint_of(runtime, task);

    /* A restartable call has made no calls, so only watches have taken places. A restart would watch the row as
     * it is now, and miss the change that has woken the call. */
    if (task->saved_bytes > 0 && task->places > checkpoint.inherited &&
        runtime_has(runtime, FEATURE_DECISIONS) && !MUTANT(workflow_repair_repeats_work))
        return MAROON_REPAIR_WATCHED;
    return tasks_target(runtime, task, checkpoint.service, checkpoint.method) != NULL
               ? MAROON_REPAIR_POSSIBLE
               : MAROON_REPAIR_NO_TARGET;
}

/* A call without saved memory keeps its turn, which may be a delayed start. */
static void restart(struct runtime *runtime, struct maroon_task *task,
                    const struct method_entry *target,
                    const struct maroon_change_request *request) {
    const bool started = task->saved_bytes > 0;
    if (ends_any_pause(runtime, task))
        call_resume(runtime, task);
    else if (call_state_of(task) == CALL_BLOCKED)
        call_unblock(runtime, task);
    tasks_unwatch(task);
    pieces_cut(task->id, PIECE_TASK, task->request_bytes + task->saved_bytes, task->request_bytes);
    task->saved_bytes = 0;
    tasks_checkpoint(runtime, task, (uint32_t)(target->ids >> 32), (uint32_t)target->ids,
                     request->step != 0 ? CHECKPOINT_FORCED : CHECKPOINT_REPEATED);
    if (request->step != 0 && request->has_resolution)
        tasks_checkpoint_request(task, request->resolution.response,
                                 request->resolution.response_bytes);
    tasks_change_version(runtime, task, target->application->code);
    tasks_reserve(runtime, task, pieces_room(TASKS_MESSAGE_MAX_BYTES) + tasks_externals_room(task));
    task->changed_us = region(runtime)->logical_time_us;
    if (started)
        call_wake(runtime, task, 0);
    else
        tasks_store(runtime, task);
    tasks_observe(runtime, (struct runtime_event){.kind = RUNTIME_EVENT_OPERATOR,
                                                  .call = task->id,
                                                  .number = MAROON_CHANGE_REPAIR});
}

/* Returns the method in which the call continues, or NULL if it is to be skipped. */
static const struct method_entry *find_target(const struct runtime *runtime,
                                              const struct maroon_task *task, uint64_t named) {
    if (named == 0) {
        const struct checkpoint checkpoint = tasks_checkpoint_of(runtime, task);
        return tasks_repair_verdict(runtime, task) == MAROON_REPAIR_POSSIBLE
                   ? runtime_method_find(runtime, checkpoint.service, checkpoint.method)
                   : NULL;
    }
    if (!call_is_paused(task) || is_ending(task))
        return NULL;
    const struct method_entry *target =
        tasks_target(runtime, task, (uint32_t)(named >> 32), (uint32_t)named);
    if (target == NULL || !target->schema->durable)
        module_stop_reason(REASON_REPAIR_TARGET, NULL, "%" PRIu64, task->id);
    return target;
}

struct batch {
    const struct maroon_change_request *request;
    struct maroon_change_response *response;
};

/* Returns about how many rows it has written. */
static uint32_t repair(const struct batch *batch, struct maroon_task *task) {
    struct runtime *runtime = module_current->runtime;
    const struct method_entry *target = find_target(runtime, task, batch->request->step);
    if (target == NULL)
        return 0;
    const uint32_t rows =
        ROWS_PER_CALL + pieces_room(task->request_bytes + task->saved_bytes) / pieces_room(1) +
        task->watches + 3 * (task->asks + task->undos + tasks_open_children(task));
    restart(runtime, task, target, batch->request);
    batch->response->count++;
    return rows;
}

static void run_batch(void *user) {
    const struct batch *batch = user;
    const struct maroon_change_request *request = batch->request;
    struct maroon_task task;
    if (request->id != 0) {
        if (!maroon_task_get(request->id, &task) || call_state_of(&task) == CALL_SCHEDULE)
            module_stop(MRN_CODE_NOT_FOUND,
                        "there is no such call, or its end is no longer remembered");
        (void)repair(batch, &task);
        return;
    }
    struct tasks_walk walk = tasks_walk_from(module_current->runtime, request->which.after + 1);
    for (uint32_t rows = 0; tasks_walk_next(&walk, &task); rows += 4) {
        if (rows >= BATCH_ROWS) {
            batch->response->after = task.id - 1;
            return;
        }
        if (tasks_fits(module_current->runtime, &request->which, &task))
            rows += repair(batch, &task);
    }
}

/* One large call can exceed what a method may write, so the batch runs as the system. */
enum mrn_code tasks_repair(const struct maroon_change_request *request,
                           struct maroon_change_response *response) {
    struct batch batch = {request, response};
    return module_system(module_current->context, run_batch, &batch);
}
