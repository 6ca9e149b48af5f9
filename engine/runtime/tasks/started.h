/* started: how many of a version's calls depend on its code. Deployment plans use it.
 *
 * A background or queued call that has not started will run in the version that is active then (versions.c). All
 * other unfinished calls count as started, and so does each pin (checkpoints.h).
 *
 * The state has only the sum of both kinds, and there may be millions of calls. So a scan counts the started ones in
 * passes of many short steps, and each change that may add one is noted in between. The result is never too low, and
 * it is exact after a pass during which no call has run.
 *
 * Threads: as the runtime. Determinism: the counts are not part of the state, and must not change a result. */
#ifndef MAROON_RUNTIME_TASKS_STARTED_H
#define MAROON_RUNTIME_TASKS_STARTED_H

#include "runtime/tasks/tasks.h"

/* Notes one more started call of this version, as in Task.code. A rollback need not undo it. */
void tasks_started_add(const struct runtime *runtime, uint32_t version);
/* The same for this call's version, if the call has started. Children are noted when they get their link. */
void tasks_started_note(const struct runtime *runtime, const struct maroon_task *task);

/* Reads at most `rows_max` rows of each table. */
void tasks_started_advance(const struct runtime *runtime, uint32_t rows_max);

/* Returns how many calls of the module in this slot have certainly not started. */
uint32_t tasks_unstarted_count(const struct runtime *runtime, uint32_t slot);

#endif
