/* adoption: gives a call the version and the memory of a playback that has succeeded (playback.h).
 *
 * It changes no application row, external key, queue slot, deadline or pause. Open external calls stay pinned to
 * the version that made them (checkpoints.h). Compensations move with the call, so that the old version can be
 * pruned. Children keep their own versions.
 *
 * Threads, determinism: as the runtime, within module_system. */
#ifndef MAROON_RUNTIME_TASKS_REPAIR_ADOPTION_H
#define MAROON_RUNTIME_TASKS_REPAIR_ADOPTION_H

#include "runtime/tasks/repair/playback.h"

bool adoption_fits(const struct runtime *runtime, const struct maroon_task *task,
                   const struct playback_result *played);

/* The caller stores the call. O(its memory, watches, external calls, children and compensations). */
void adoption_apply(struct runtime *runtime, struct maroon_task *task, struct history_list history,
                    const struct method_entry *target, const struct playback_result *played);

#endif
