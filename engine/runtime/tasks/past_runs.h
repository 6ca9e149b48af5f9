/* past_runs: the times for which a scheduled method has run, so that a clock rewind repeats no run.
 *
 * A run covers the period from its start until the schedule's next time. The periods are stored in place of a
 * call's memory. Their number is bounded by joining the two that are closest, so a jump of the clock stays a gap, in
 * which the schedule runs normally after a rewind. Nothing is recorded below level 10.
 *
 * Threads, determinism: as the runtime, within module_system. Errors: a full state stops the transaction. */
#ifndef MAROON_RUNTIME_TASKS_PAST_RUNS_H
#define MAROON_RUNTIME_TASKS_PAST_RUNS_H

#include "runtime/tasks/tasks.h"

struct run_period {
    uint64_t start_us, end_us;
};

bool past_runs_overlap(const struct runtime *runtime, const struct maroon_task *schedule,
                       struct run_period period);
/* The period must not overlap. The caller stores the row. */
void past_runs_add(const struct runtime *runtime, struct maroon_task *schedule,
                   struct run_period period);
void past_runs_delete(const struct maroon_task *schedule);

#endif
