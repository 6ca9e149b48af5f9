/* Keeps a restored cluster from repeating external work (level 9).
 *
 * The cluster that was dumped may have run on. A call in the dump, a *restored* call, repeats its
 * external calls under the same keys (keys.h), so services can deduplicate them. But the calls that
 * it starts get new ids, and therefore new keys. Those calls are *unreconciled*, as are the calls that
 * they start, and a scheduled run that was due before the restored cluster was resumed. Their external
 * writes are held until an operator has compared them with the service's records.
 *
 * A restored call becomes unreconciled itself, with new keys, if it makes an external call after a
 * *race*: a wait that several events could end. They may have come in another order in the old cluster,
 * which would then have used the same key for another request.
 *
 * An unreconciled call stores its *origin*, the restored call that it descends from, in a piece of the
 * kind PIECE_ORIGIN. Reconciling a call also reconciles all calls of which it is the origin.
 *
 * Threads, determinism: as the runtime. Functions run within module_system or module_enter, unless
 * stated otherwise. */
#ifndef MAROON_RUNTIME_TASKS_RESTORED_H
#define MAROON_RUNTIME_TASKS_RESTORED_H

#include "runtime/tasks/tasks.h"

static inline bool tasks_reconciles(const struct runtime *runtime) {
    return runtime_has(runtime, FEATURE_INHERITED_DOUBT) && !tasks_is_legacy(runtime);
}

static inline bool tasks_is_unreconciled(const struct maroon_task *task) {
    return call_get(task, CALL_IS_UNRECONCILED);
}

/* Returns the origin for the calls that `task` starts; 0: they need no reconciliation. Anywhere. */
uint64_t tasks_origin(const struct runtime *runtime, const struct maroon_task *task);
/* Marks a new call, whose row is still to be stored. */
void tasks_origin_store(struct maroon_task *task, uint64_t origin);
void tasks_origin_delete(struct maroon_task *task);

/* Within the method: records whether the step's wait, which is not a sleep of zero, is a race. */
void tasks_note_race(const struct runtime *runtime, struct task_step *step);
/* Within the method, if the step has an origin: it requests an external call or compensation. */
void tasks_rekey_after_race(struct runtime *runtime, struct task_step *step);

/* Holds a new external call of an unreconciled call, unless it is a read. */
void tasks_hold_unreconciled(const struct maroon_task *task, struct maroon_outside *ask);
/* Anywhere. */
bool tasks_awaits_reconciliation(const struct maroon_outside *ask);

/* One batch of CHANGE_RECONCILE. */
void tasks_reconcile(const struct maroon_change_request *request,
                     struct maroon_change_response *response);

#endif
