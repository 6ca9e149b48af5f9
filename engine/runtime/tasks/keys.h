/* The idempotency keys of external calls.
 *
 * A key is "CLUSTER-CALL-NUMBER". A restored call must repeat the keys that the old cluster used,
 * although its events may arrive in another order. So from level 9 on, a call numbers only its
 * external calls and external compensations, in the order in which its code names them. Each method
 * has its own keys, and the retry of a refused compensation appends a counter.
 *
 * A call that began below level 9 uses the place of the external call, which also counts its row
 * waits and child calls. So does a call whose counter has run out, with an offset.
 *
 * Threads, determinism: as the runtime. */
#ifndef MAROON_RUNTIME_TASKS_KEYS_H
#define MAROON_RUNTIME_TASKS_KEYS_H

#include "runtime/tasks/tasks.h"

/* Outside.method and OnFailure.outside_place have the counter above the method's position, in the
 * same bits as Task.children. */
static inline uint32_t tasks_external_method(const struct maroon_outside *ask) {
    return ask->method & ~TASKS_KEY_MASK;
}

/* Returns Task.children for a new call. */
static inline uint64_t tasks_first_key(const struct runtime *runtime) {
    return (uint64_t)runtime_has(runtime, FEATURE_INHERITED_DOUBT) << TASKS_KEY_SHIFT;
}

/* Returns Outside.method for the call's next external call or compensation. */
static inline uint32_t tasks_take_key(struct maroon_task *task, uint32_t method) {
    uint32_t counter = (uint32_t)task->children & TASKS_KEY_MASK;
    assert((method & TASKS_KEY_MASK) == 0);
    if (counter != 0 && counter != TASKS_KEY_MASK)
        task->children += UINT64_C(1) << TASKS_KEY_SHIFT;
    return counter | method;
}

/* Returns Outside.undoes for the next attempt of a compensation. */
static inline uint32_t tasks_compensation_attempt(const struct maroon_on_failure *undo) {
    return 1 + ((undo->outside_place & TASKS_KEY_MASK) != 0 ? undo->attempts - (uint32_t)undo->later
                                                            : 0);
}

#endif
