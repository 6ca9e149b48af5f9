#include "runtime/tasks/legacy/restored_legacy.h"

#include <string.h>

#include "runtime/exec/module.h"
#include "runtime/tasks/children.h"
#include "runtime/tasks/restored.h"

/* A timeout is not a competitor, but a concurrent sleep is. After a restore, a wait for one event keeps
 * the mark, because that is how a method collects the winner of a race. */
void tasks_note_race(const struct runtime *runtime, struct task_step *step) {
    struct maroon_task *task = &step->task;
    if (call_get(task, CALL_IS_SALTED))
        return;

    bool any = tasks_waits_for_any(step->flags);
    uint32_t events = step->watch_count + task->asks + tasks_open_children(task) +
                      ((step->flags & MRN_WAIT_SLEEP) != 0);
    if (any && events > 1 && tasks_reconciles(runtime))
        call_set(task, CALL_HAS_RACED, true);
    else if (any || step->origin == 0)
        call_set(task, CALL_HAS_RACED, false);
}

void tasks_rekey_after_race(struct runtime *runtime, struct task_step *step) {
    if (!call_get(&step->task, CALL_HAS_RACED) || tasks_holds_writes(runtime, &step->task))
        return;
    const struct row_application *before = module_enter(tasks_application(runtime));
    call_set_first_cluster(&step->task, tasks_cluster(runtime));
    tasks_origin_store(&step->task, step->origin);
    (void)module_enter(before);
}

bool tasks_legacy_run_is_overdue(const struct runtime *runtime,
                                 const struct maroon_task *schedule) {
    return turn_at(schedule->turn) < tasks_head(runtime)->resumed_us;
}

/* Those levels do not record a restore, so this also holds if an operator has paused the calls later. */
bool tasks_legacy_restore_is_pending(const struct runtime *runtime) {
    const struct runtime_config *config = &runtime->config;
    return tasks_head(runtime)->paused != 0 && tasks_head(runtime)->restores == 0 &&
           memcmp(&config->origin_hash, &config->genesis_hash, sizeof config->origin_hash) != 0;
}
