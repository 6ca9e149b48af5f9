/* Blocked calls: a step that fails without a decision pauses its call.
 *
 *   step fails --roll back--> blocked, with the reason --resume--> the same step runs again
 *
 * From level 8 on, that applies to failures that a deployment causes. From level 9 on, it applies to bugs in a
 * version with (maroon.semantics) = 2: any failure other than an error that the method returns.
 *
 * From level 10 on, it also applies to a returned *fault*: the error of a read that has crashed, or of a request
 * that cannot be sent. Its mark names the external call. If the rollback has restored that call, the node retries
 * it, and unblocks the durable call once there is a response or a refusal. The mark also has the deadline of
 * the method's timeout, after which a failed attempt gives the outcome deadline_exceeded.
 *
 * The pieces of kind PIECE_BLOCKED hold the reason (proto/reasons.h).
 *
 * Threads, determinism: as the runtime. */
#ifndef MAROON_RUNTIME_TASKS_REPAIR_BLOCKED_H
#define MAROON_RUNTIME_TASKS_REPAIR_BLOCKED_H

#include "runtime/tasks/tasks.h"

/* `schema` may be NULL. */
static inline bool tasks_pauses_on_bugs(const struct runtime *runtime,
                                        const struct schema *schema) {
    return schema != NULL && schema->semantics >= 2 && runtime_has(runtime, FEATURE_REPAIR) &&
           !tasks_is_legacy(runtime);
}

/* Whether a step of this application can block its call. If so, the call's memory must be stored
 * after every step, or resuming it would repeat steps that are done (inline_steps.c). */
bool tasks_may_block(const struct runtime *runtime, const struct row_application *application);

/* The step has failed and has been undone; the context has its message. Pauses the call and returns
 * true if a deployment or a bug is the cause. `schema` is the version that ran, or NULL. Not in a
 * transaction. */
bool tasks_block(struct runtime *runtime, const struct task_step *step, const struct schema *schema,
                 enum mrn_code code);

/* Whether the call is blocked, and gateways keep sending its requests so that their keys do not expire. */
bool tasks_sends_while_blocked(const struct runtime *runtime, const struct maroon_task *task);

/* The step is about to read the outcome at `place`, whose timeout ends at this logical time. */
void tasks_note_deadline(struct task_step *step, uint32_t place, uint64_t time_us);
/* Returns that deadline in service time, or 0. */
uint64_t tasks_noted_deadline_us(const struct task_step *step, uint32_t place);

/* Marks the context's error as the fault of this external call. */
enum mrn_code tasks_mark_fault(struct mrn_context *context, enum mrn_code code, uint64_t id,
                               uint64_t deadline_us);
/* Within module_system: returns the external call that is retried to unblock the call, or 0. */
uint64_t tasks_retried_fault(const struct runtime *runtime, const struct maroon_task *task);
/* Returns the deadline of that external call in service time, or 0. */
uint64_t tasks_fault_deadline_us(const struct runtime *runtime, const struct maroon_task *task);

/* Writes the stored reason of a blocked call. For any other call it writes nothing. */
void tasks_blocked_reason(const struct runtime *runtime, const struct maroon_task *task,
                          char ret_reason[RUNTIME_BLOCKED_BYTES]);

/* Returns the lowest id of a blocked call and writes its reason, or returns false. O(log calls). */
bool tasks_first_blocked(const struct runtime *runtime, uint64_t *ret_id,
                         char ret_reason[RUNTIME_BLOCKED_BYTES]);

#endif
