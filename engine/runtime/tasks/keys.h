/* The idempotency keys of external calls.
 *
 * A key is "CLUSTER-CALL-NUMBER". A restored call must repeat the keys that the old cluster used,
 * although its events may arrive in another order. So from level 9 on, a call numbers only its
 * external calls and external compensations, in the order in which its code names them. Each method
 * has its own keys, and the retry of a refused compensation appends a counter. A method is
 * identified by its position in the schema, or by its name if the call may change its version.
 *
 * A call that began below level 9 uses the place of the external call, which also counts its row
 * waits and child calls. So does a call whose counter has run out, with an offset. After a
 * checkpoint, the counter has 64 bits and each number is stored in a pin (checkpoints.h).
 *
 * Threads, determinism: as the runtime. */
#ifndef MAROON_RUNTIME_TASKS_KEYS_H
#define MAROON_RUNTIME_TASKS_KEYS_H

#include "runtime/tasks/blocked.h"
#include "runtime/tasks/checkpoints.h"

/* Flags in Outside.method and OnFailure.outside_place. */
#define TASKS_PINNED UINT32_C(0x8000)
#define TASKS_KEYED_BY_NAME UINT32_C(0x4000)
#define TASKS_ASK_TRACED UINT32_C(0x2000) /* traces.h; not for compensations */
static_assert(SCHEMA_METHODS_MAX < TASKS_ASK_TRACED, "positions fit below the flags");

/* Outside.method and OnFailure.outside_place have the counter above the method's position, in the
 * same bits as Task.children. */
static inline uint32_t tasks_external_method(const struct maroon_outside *ask) {
    return ask->method & ~(TASKS_KEY_MASK | TASKS_PINNED | TASKS_KEYED_BY_NAME | TASKS_ASK_TRACED);
}

/* These two take a word with a counter: Task.children, Outside.method or OnFailure.outside_place. */
static inline bool tasks_key_counts(uint32_t word) {
    return (word & TASKS_KEY_MASK) != 0 && (word & TASKS_KEY_MASK) != TASKS_KEY_MASK;
}
static inline uint64_t tasks_key_number(uint32_t word, uint32_t place) {
    const uint64_t counter = word >> TASKS_KEY_SHIFT;
    return tasks_key_counts(word) ? counter - 1 : counter + place;
}

/* Returns Task.children for a new call. */
static inline uint64_t tasks_first_key(const struct runtime *runtime) {
    return (uint64_t)runtime_has(runtime, FEATURE_INHERITED_DOUBT) << TASKS_KEY_SHIFT;
}

/* Returns Outside.method for the call's next external call or compensation. */
static inline uint32_t tasks_take_key(const struct runtime *runtime, struct maroon_task *task,
                                      uint64_t text, uint32_t method) {
    uint32_t counter = (uint32_t)task->children & TASKS_KEY_MASK;
    assert((method & TASKS_KEY_MASK) == 0);
    if (tasks_has_checkpoint(task))
        return tasks_pin_new(task, text, method) | TASKS_KEYED_BY_NAME;
    if (tasks_pauses_on_bugs(runtime, runtime->context.method->application->schema))
        method |= TASKS_KEYED_BY_NAME;
    if (tasks_key_counts(counter))
        task->children += UINT64_C(1) << TASKS_KEY_SHIFT;
    return counter | method;
}

/* Returns Outside.undoes for the next attempt of a compensation. */
static inline uint32_t tasks_compensation_attempt(const struct maroon_on_failure *undo) {
    return 1 + ((undo->outside_place & TASKS_KEY_MASK) != 0 ? undo->attempts - (uint32_t)undo->later
                                                            : 0);
}

#endif
