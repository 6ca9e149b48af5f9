/* Repair: an operator makes a durable call continue in the active version (level 9).
 *
 * A call is *restartable* (CALL_IS_RESTARTABLE) from its start or checkpoint until it commits a write, a
 * call, a cancellation or a compensation. Starting it there again repeats no work, so a repair drops its
 * memory, unless it has watched a row. Any other paused call needs a method that the operator names: a forced checkpoint.
 *
 * Threads, determinism: as the runtime. */
#ifndef MAROON_RUNTIME_TASKS_REPAIR_H
#define MAROON_RUNTIME_TASKS_REPAIR_H

#include "runtime/tasks/tasks.h"

/* Returns what a repair without a target would do with the call. Within module_system. */
enum maroon_repair tasks_repair_verdict(const struct runtime *runtime,
                                        const struct maroon_task *task);

/* One batch of CHANGE_REPAIR, within a method of maroon.v1.Tasks. It skips the calls that cannot be
 * repaired, and fails if a call cannot continue in the target. */
enum mrn_code tasks_repair(const struct maroon_change_request *request,
                           struct maroon_change_response *response);

#endif
