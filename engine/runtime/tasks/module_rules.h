/* Rules that depend on the module as well as on the level.
 *
 * A program can rely on four rules of level 9: it inherits only the calls of the previous method, its slot does
 * not wait for descendants, a checkpoint enters no queue, and a wait that is already over does not commit. A module
 * therefore keeps them until it is rebuilt. A rebuilt module that also runs at level 9 keeps them for the calls that
 * began there, which have no salt.
 *
 * Threads, determinism: as the runtime. */
#ifndef MAROON_RUNTIME_TASKS_MODULE_RULES_H
#define MAROON_RUNTIME_TASKS_MODULE_RULES_H

#include "runtime/tasks/tasks.h"
#include "wasm/level.h"

/* `code` is the module's slot + 1, or 0 for a built-in application. */
static inline bool tasks_keeps_level_9(const struct runtime *runtime,
                                       const struct maroon_task *task, uint32_t code) {
    if (code == 0)
        return false;
    const struct blob *file = &runtime_version_record(runtime, code - 1)->file;
    return !wasm_expects_level_10(runtime_blob_at(runtime, file), file->length_bytes,
                                  call_get(task, CALL_IS_SALTED));
}

#endif
