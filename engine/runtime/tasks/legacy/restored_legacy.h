/* restored_legacy: the rules for a cluster that was restored and resumed at level 9. They also apply after an
 * upgrade, until its calls are reconciled or it is restored again.
 *
 * A restored call sends its own writes, in doubt and under the keys that the old cluster used. Only calls with
 * new keys are held: those that it starts, and a scheduled run that was due before the resume.
 *
 * A restored call gets new keys itself if it makes an external call after a *race*: a wait that several events
 * could end. They may have come in another order in the old cluster, which would then have used the same key for
 * another request.
 *
 * Threads, determinism: as the runtime. */
#ifndef MAROON_RUNTIME_TASKS_LEGACY_RESTORED_LEGACY_H
#define MAROON_RUNTIME_TASKS_LEGACY_RESTORED_LEGACY_H

#include "runtime/tasks/tasks.h"

/* Within the method: records whether the step's wait, which is not a sleep of zero, is a race. */
void tasks_note_race(const struct runtime *runtime, struct task_step *step);
/* Within the method, if the step has an origin: it requests an external call or compensation. */
void tasks_rekey_after_race(struct runtime *runtime, struct task_step *step);

/* Whether the schedule's next run was due before the restored cluster was resumed. Anywhere. */
bool tasks_legacy_run_is_overdue(const struct runtime *runtime, const struct maroon_task *schedule);

/* Whether a restore below level 9 may be the reason why all calls are paused. Anywhere. */
bool tasks_legacy_restore_is_pending(const struct runtime *runtime);

#endif
