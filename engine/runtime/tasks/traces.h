/* The trace context of durable calls. A traced transaction passes its context to the call that it becomes,
 * and a call to those that it starts without a delay. Methods cannot see it.
 *
 * A call keeps the context in a piece until it is forgotten. An external call has a copy, because it may
 * outlive its durable call, or belong to one that was never stored.
 *
 * Endless work must not make an endless trace. A call therefore leaves its trace after TRACE_STEPS_MAX
 * steps, and a trace follows TRACE_HOPS_MAX checkpoints and started calls in a row.
 *
 * Threads, determinism: as the runtime. */
#ifndef MAROON_RUNTIME_TASKS_TRACES_H
#define MAROON_RUNTIME_TASKS_TRACES_H

#include "runtime/tasks/tasks.h"

#define TRACE_STEPS_MAX 1000
#define TRACE_HOPS_MAX 16

static inline bool tasks_is_traced(const struct maroon_task *task) {
    return call_get(task, CALL_IS_TRACED);
}

/* ---- within module_system or module_enter ---- */

/* These three require a traced context, and a row that is still to be stored. They are for the call that a
 * transaction becomes, for a call that is started, and for an external call. */
void tasks_trace_adopt(struct runtime *runtime, struct maroon_task *task);
void tasks_trace_inherit(struct runtime *runtime, struct maroon_task *task);
void tasks_trace_external(const struct runtime *runtime, const struct maroon_outside *external);

/* Counts a checkpoint of the running call, whose context must be traced. */
void tasks_trace_checkpoint(struct runtime *runtime, const struct maroon_task *task);

void tasks_trace_delete(const struct maroon_task *task);
void tasks_trace_delete_external(const struct maroon_outside *external);

/* ---- anywhere ---- */

/* Return the length of the stored context, or 0 without one. */
uint32_t tasks_trace_bytes(const struct runtime *runtime, const struct maroon_task *task);
uint32_t tasks_trace_external_bytes(const struct runtime *runtime,
                                    const struct maroon_outside *external);

/* Sets Ask.trace if the external call is traced. */
void tasks_trace_show(const struct runtime *runtime, const struct maroon_outside *external,
                      struct maroon_ask *response);

/* Starts the turn of a traced call, and makes the context traced unless the call has left its trace. */
void tasks_trace_begin_turn(struct runtime *runtime, const struct maroon_task *task);
/* Ends a turn with a traced context, and reports its spans. */
void tasks_trace_end_turn(struct runtime *runtime);

/* Reports an attempt of the call's newest compensation. `external` is NULL unless it is an external call. */
void tasks_trace_compensation(const struct runtime *runtime, const struct maroon_task *task,
                              const struct maroon_on_failure *compensation,
                              const struct maroon_outside *external, uint32_t code);

#endif
