/* The runtime's side of runtime/replay.h. Without an observer, a choice is one predictable branch.
 *
 * Threads: as the runtime. */
#ifndef MAROON_RUNTIME_CHOICE_H
#define MAROON_RUNTIME_CHOICE_H

#include "runtime/internal.h"
#include "runtime/replay.h"

static inline bool runtime_is_guided(const struct runtime *runtime) {
    return __builtin_expect(runtime->observer != NULL, 0) && runtime->observer->choose != NULL;
}

/* Returns `value`, or what the observer chooses instead. The arguments after it initialize a
 * struct runtime_choice, and are evaluated only for such an observer. `value` must have no side effects. */
#define RUNTIME_CHOOSE(runtime, value, ...)                                                        \
    (runtime_is_guided(runtime)                                                                    \
         ? (runtime)->observer->choose((runtime)->observer->user,                                  \
                                       &(struct runtime_choice){__VA_ARGS__, .proposed = (value)}) \
         : (value))

#endif
