/* rewind: adjusts the state after an operator has moved logical time back (protocol.md §4).
 *
 * Service time does not move, so keys, timeouts, leases and retries need nothing. A background pass
 * moves back the logical times of calls that now lie in the future, and with them the ends of their
 * sleeps. It also gives each schedule its next time; past_runs.h keeps it from repeating a run. The
 * pass runs even while calls are paused.
 *
 * Threads, determinism: as the runtime. */
#ifndef MAROON_RUNTIME_TASKS_REWIND_H
#define MAROON_RUNTIME_TASKS_REWIND_H

#include "runtime/tasks/tasks.h"

/* Starts the pass, or starts it again. */
void tasks_rewind_begin(struct runtime *runtime, uint64_t from_us, uint64_t to_us);

static inline bool tasks_rewind_is_due(const struct tasks_head *head) {
    return head->rewound_us != 0;
}

/* Does an epoch's share of the pass. Requires tasks_rewind_is_due. */
void tasks_rewind_continue(struct runtime *runtime);

#endif
