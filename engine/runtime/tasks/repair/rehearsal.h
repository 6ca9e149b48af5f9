/* rehearsal: tries a move without effects, so that no call compensates and then cannot restart (level 10).
 *
 * It runs the compensations that are methods of the application, and then the first step in the active version, in a
 * transaction that it rolls back. Later steps depend on events, so of those it checks only that the compensations
 * delete the rows that the call has inserted under its id.
 *
 * Threads, determinism: as the runtime. */
#ifndef MAROON_RUNTIME_TASKS_REPAIR_REHEARSAL_H
#define MAROON_RUNTIME_TASKS_REPAIR_REHEARSAL_H

#include "runtime/tasks/tasks.h"

#define REHEARSAL_TEXT_BYTES 300

struct rehearsal {
    uint64_t work;                       /* in units of fuel */
    char obstacle[REHEARSAL_TEXT_BYTES]; /* empty: the call can move */
};

/* Within a method of maroon.v1.Tasks, whose earlier writes it commits. */
struct rehearsal rehearsal_run(struct runtime *runtime, const struct maroon_task *task);

#endif
