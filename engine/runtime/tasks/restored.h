/* restored: keeps a restored cluster from repeating external work.
 *
 * The old cluster may have run on after the restore point. So a restore *marks* every call and schedule, and the
 * calls that they start inherit the mark. Each write of a marked call is held until an operator settles it, or
 * reconciles the call, which clears the mark. That includes a write that was open at the restore point: the service
 * may have refused its key, and then have accepted the same work under another. Such a write stays in doubt, so even
 * after the reconciliation, gateways resend it only if that is safe.
 *
 * A marked call that fails may never reach a write that the old cluster has made for it, and then cannot compensate
 * that write. So its failure is held too, after its compensations.
 *
 * A restore visits no rows. It starts a new *era*, and calls, schedules and requests record the era in which they
 * were created or reconciled. A call that inherits the mark stores its *origin* in a piece of the kind
 * PIECE_ORIGIN: the restored call or scheduled run from which it descends. Reconciling a call also reconciles the
 * calls of which it is the origin.
 *
 * restored_legacy.h has the weaker rules for a cluster that was restored and resumed at level 9.
 *
 * Threads, determinism: as the runtime. Functions run within module_system or module_enter, unless
 * stated otherwise. */
#ifndef MAROON_RUNTIME_TASKS_RESTORED_H
#define MAROON_RUNTIME_TASKS_RESTORED_H

#include "runtime/tasks/tasks.h"

/* ---- anywhere ---- */

static inline bool tasks_reconciles(const struct runtime *runtime) {
    return runtime_has(runtime, FEATURE_INHERITED_DOUBT) && !tasks_is_legacy(runtime);
}

/* Whether the call has a stored origin. */
static inline bool tasks_is_unreconciled(const struct maroon_task *task) {
    return call_get(task, CALL_IS_UNRECONCILED);
}

/* From level 10 on, copies the cluster's identity from the runtime's configuration into the state. */
void tasks_cluster_store(struct runtime *runtime);
/* Starts an era. All calls must be paused. */
void tasks_mark_all(struct runtime *runtime);
/* At the step to level 10: applies its rule to a restore whose calls have not been resumed yet. */
void tasks_marks_adopt(struct runtime *runtime);
/* Never returns 0, which is the era of rows from below level 10. */
uint32_t tasks_era(const struct runtime *runtime);

/* Returns the origin for the calls that `task` starts; 0: it is not marked. */
uint64_t tasks_origin(const struct runtime *runtime, const struct maroon_task *task);
/* Whether the call's writes are held. */
bool tasks_holds_writes(const struct runtime *runtime, const struct maroon_task *task);
/* Whether the call must be reconciled before it ends with this result. */
bool tasks_holds_failure(const struct runtime *runtime, const struct maroon_task *task,
                         uint32_t code);

/* Whether the old cluster may have sent this request, with the same key. */
bool tasks_external_is_restored(const struct runtime *runtime,
                                const struct maroon_outside *external);
/* Whether reconciling its call releases the request. */
bool tasks_awaits_reconciliation(const struct runtime *runtime,
                                 const struct maroon_outside *external);

/* ---- within a transaction ---- */

/* Marks a new call, whose row is still to be stored. */
void tasks_origin_store(struct maroon_task *task, uint64_t origin);
void tasks_origin_delete(struct maroon_task *task);

/* For a request whose first claim may be lost: returns its creation, or the earlier time of a gateway's clock. */
uint64_t tasks_earliest_attempt_us(const struct runtime *runtime,
                                   const struct maroon_outside *external);
/* Moves a held request from before the restore into this era. It stays in doubt, and as old as it is. */
void tasks_external_restamp(const struct runtime *runtime, struct maroon_outside *external);
/* Records the era of a new request. Returns whether the request must be held once it is stored. */
bool tasks_external_stamp(const struct maroon_task *task, struct maroon_outside *external);
void tasks_hold_unreconciled(const struct maroon_task *task, struct maroon_outside *external);
/* Before a gateway gets the request: holds it if it is a marked call's write from before the restore. */
bool tasks_hold_restored(struct maroon_outside *external);

/* One batch of CHANGE_RECONCILE. */
enum mrn_code tasks_reconcile(const struct maroon_change_request *request,
                              struct maroon_change_response *response);

#endif
