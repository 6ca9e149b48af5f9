/* Repair: an operator makes a durable call continue in the active version (level 9).
 *
 * From level 10 on, a call *moves* if the active version reproduces its history (playback.h, adoption.h).
 *
 * Otherwise it may *restart*. A call is restartable (CALL_IS_RESTARTABLE) from its start or checkpoint until it commits
 * a write, a call, a cancellation or a compensation. Starting it there again repeats no work, but could miss a change
 * of a watched row, so those rows must be unchanged.
 *
 * Any other paused call needs a method that the operator names: a forced checkpoint.
 *
 * Threads, determinism: as the runtime. */
#ifndef MAROON_RUNTIME_TASKS_REPAIR_H
#define MAROON_RUNTIME_TASKS_REPAIR_H

#include "runtime/tasks/tasks.h"

/* A batch or a dry run ends after this much work, which takes a few milliseconds. */
#define REPAIR_BATCH_WORK UINT64_C(20000000)

/* Returns what a repair without a target would do with the call, as far as that is known without running any code.
 * Within module_system. */
enum maroon_repair tasks_repair_verdict(const struct runtime *runtime,
                                        const struct maroon_task *task);

/* As tasks_repair_verdict, for a read that is not hashed. Level 10 misreads some values (history.h), and its results
 * are frozen. So this returns REPAIR_MISREAD for a call that has such a value, and the admin API refuses the repair. */
enum maroon_repair tasks_repair_advice(struct runtime *runtime, const struct maroon_task *task);

/* Within a method of maroon.v1.Tasks: the dry run of one call. Makes line->repair final, and replaces line->waits_for by
 * the first difference, if there is one. Returns its work. */
uint64_t tasks_repair_preview(struct runtime *runtime, const struct maroon_task *task,
                              struct maroon_task_line *line);

/* One batch of CHANGE_REPAIR, within a method of maroon.v1.Tasks. It skips the calls that cannot be
 * repaired, and fails if a call cannot continue in the target. */
enum mrn_code tasks_repair(const struct maroon_change_request *request,
                           struct maroon_change_response *response);

#endif
