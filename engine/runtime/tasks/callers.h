/* The caller of a durable call. It is stored in pieces of the kind PIECE_CALLER, behind the owner token
 * of the gateway that submitted the call, and deleted with the call's row. An anonymous call has no
 * such pieces.
 *
 * Threads, determinism: as the runtime. */
#ifndef MAROON_RUNTIME_TASKS_CALLERS_H
#define MAROON_RUNTIME_TASKS_CALLERS_H

#include "runtime/tasks/tasks.h"

static inline uint32_t tasks_caller_bytes(const struct maroon_task *task) {
    return call_get(task, CALL_CALLER_BYTES);
}

/* Returns the length of the call's pieces of the kind PIECE_CALLER. */
static inline uint32_t tasks_caller_stored_bytes(const struct maroon_task *task) {
    uint32_t caller_bytes = tasks_caller_bytes(task);
    return caller_bytes > 0 ? (uint32_t)sizeof(uint64_t) + caller_bytes : 0;
}

/* Within module_system or module_enter: gives a new call the context's caller, which must not be
 * anonymous. The task's row is still to be stored. */
void tasks_caller_store(struct runtime *runtime, struct maroon_task *task);

/* The following three functions require a call that has a caller. */

/* Makes it the context's caller. */
void tasks_caller_load(struct runtime *runtime, const struct maroon_task *task);
void tasks_caller_id(const struct runtime *runtime, const struct maroon_task *task,
                     char ret_id[MRN_CALLER_ID_MAX_BYTES + 1]);
/* Returns the owner token of the gateway that submitted the call; 0: none did. */
uint64_t tasks_caller_gateway(const struct runtime *runtime, const struct maroon_task *task);

/* Within a method of maroon.v1.Tasks: whether its caller may see the call. */
bool tasks_is_visible(const struct runtime *runtime, const struct maroon_task *task);

/* For a state from outside: whether the call is anonymous or has a valid caller. */
bool tasks_caller_is_valid(const struct runtime *runtime, const struct maroon_task *task);

#endif
