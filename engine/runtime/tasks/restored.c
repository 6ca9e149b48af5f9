#include "runtime/tasks/restored.h"

#include <inttypes.h>

#include "runtime/exec/module.h"
#include "runtime/tasks/children.h"
#include "runtime/tasks/cleanup.h"
#include "runtime/tasks/ids.h"
#include "runtime/tasks/observe.h"

#define ORIGIN_SELF UINT64_MAX /* a scheduled run is its own origin */
#define RECONCILED_MARKS 1023
#define BATCH_ROWS 1000

/* A call records after which restore it was reconciled, so the next one voids that. */
static uint32_t reconciled_mark(const struct runtime *runtime) {
    return (uint32_t)(tasks_head(runtime)->restores % RECONCILED_MARKS) + 1;
}

uint64_t tasks_origin(const struct runtime *runtime, const struct maroon_task *task) {
    uint64_t origin = 0;
    if (call_state_of(task) == CALL_SCHEDULE)
        return turn_at(task->turn) < tasks_head(runtime)->resumed_us ? ORIGIN_SELF : 0;
    if (tasks_is_unreconciled(task))
        pieces_read(runtime, task->id, PIECE_ORIGIN, 0, &origin, sizeof origin);
    else if (task->cluster != tasks_cluster(runtime) && tasks_reconciles(runtime) &&
             call_get(task, CALL_RECONCILED_MARK) != reconciled_mark(runtime))
        origin = task->id;
    return origin;
}

void tasks_origin_store(struct maroon_task *task, uint64_t origin) {
    origin = origin == ORIGIN_SELF ? task->id : origin;
    pieces_write(task->id, PIECE_ORIGIN, 0, &origin, sizeof origin);
    call_set(task, CALL_IS_UNRECONCILED, true);
}

void tasks_origin_delete(struct maroon_task *task) {
    if (tasks_is_unreconciled(task))
        pieces_cut(task->id, PIECE_ORIGIN, sizeof(uint64_t), 0);
    call_set(task, CALL_IS_UNRECONCILED, false);
}

/* A timeout is not a competitor, but a concurrent sleep is. After a restore, a wait for one event keeps
 * the mark, because that is how a method collects the winner of a race. */
void tasks_note_race(const struct runtime *runtime, struct task_step *step) {
    struct maroon_task *task = &step->task;
    bool any = tasks_waits_for_any(step->flags);
    uint32_t events = step->watch_count + task->asks + tasks_open_children(task) +
                      ((step->flags & MRN_WAIT_SLEEP) != 0);
    if (any && events > 1 && tasks_reconciles(runtime))
        call_set(task, CALL_HAS_RACED, true);
    else if (any || step->origin == 0)
        call_set(task, CALL_HAS_RACED, false);
}

void tasks_rekey_after_race(struct runtime *runtime, struct task_step *step) {
    if (!call_get(&step->task, CALL_HAS_RACED) || tasks_is_unreconciled(&step->task))
        return;
    const struct row_application *before = module_enter(tasks_application(runtime));
    step->task.cluster = tasks_cluster(runtime);
    tasks_origin_store(&step->task, step->origin);
    (void)module_enter(before);
}

void tasks_hold_unreconciled(const struct maroon_task *task, struct maroon_outside *ask) {
    char stored[REASON_STORED_BYTES];
    if (tasks_external_reads(task, ask))
        return;
    reason_print(stored, REASON_UNRECONCILED, "%" PRIu64,
                 tasks_origin(module_current->runtime, task));
    external_hold(ask, stored);
}

bool tasks_awaits_reconciliation(const struct maroon_outside *ask) {
    return external_state_of(ask) == EXTERNAL_HELD &&
           reason_number(ask->message, strlen(ask->message)) == REASON_UNRECONCILED;
}

/* The operator has found that the held requests were never sent. Returns the rows that it read. */
static uint32_t reconcile(struct runtime *runtime, struct maroon_task *task) {
    struct maroon_outside_scan scan = maroon_outside_by_task(task->id);
    struct maroon_outside ask;
    uint32_t rows = 0;
    for (; maroon_outside_next(&scan, &ask); rows++) {
        if (!tasks_awaits_reconciliation(&ask))
            continue;

        /* A failed call has kept the request only because a held one counts as sent. */
        external_release(&ask, false);
        if (external_get(&ask, EXTERNAL_IS_CANCELED) && task->result != MRN_CODE_OK &&
            !tasks_may_be_sent(&ask))
            tasks_external_settled(task, &ask);
    }
    tasks_origin_delete(task);
    call_set(task, CALL_RECONCILED_MARK, reconciled_mark(runtime));
    tasks_store(runtime, task);
    tasks_observe(runtime, (struct runtime_event){.kind = RUNTIME_EVENT_OPERATOR,
                                                  .call = task->id,
                                                  .number = MAROON_CHANGE_RECONCILE});
    return rows;
}

static bool is_selected(const struct runtime *runtime, const struct maroon_change_request *request,
                        uint64_t id) {
    struct maroon_list_request which = request->which;
    struct maroon_task task;
    which.ended = true;
    return request->id != 0 ? id == request->id
                            : tasks_read(runtime, id, &task) && tasks_fits(runtime, &which, &task);
}

/* The walk reaches a call after its origin, so one pass also finds those that start meanwhile. */
void tasks_reconcile(const struct maroon_change_request *request,
                     struct maroon_change_response *response) {
    struct runtime *runtime = module_current->runtime;
    uint64_t after = request->which.after;
    struct tasks_walk walk = tasks_walk_from(runtime, after != 0 ? after + 1 : request->id);
    struct maroon_task task;
    if (request->id == 0 && tasks_selects_all(request))
        tasks_head_write(runtime)->resumed_us = 0;
    for (uint32_t rows = 0; tasks_walk_next(&walk, &task); rows++) {
        if (rows >= BATCH_ROWS) {
            response->after = task.id - 1;
            return;
        }
        bool runs = call_state_of(&task) != CALL_SCHEDULE && !call_has_ended(&task);
        uint64_t origin = runs || tasks_is_unreconciled(&task) ? tasks_origin(runtime, &task) : 0;
        if (origin != 0 &&
            (is_selected(runtime, request, task.id) || is_selected(runtime, request, origin))) {
            rows += reconcile(runtime, &task);
            response->count++;
        }
    }
}
