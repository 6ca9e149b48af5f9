/* The hash by which waiting calls, and the readers' stored indexes, find a row. It must not change.
 *
 * Threads, determinism: as the runtime. */
#ifndef MAROON_RUNTIME_TASKS_WAKE_H
#define MAROON_RUNTIME_TASKS_WAKE_H

#include "runtime/tasks/tasks.h"

/* As tasks_row_hash, but also outside a method. */
uint64_t tasks_row_hash_in(const struct runtime *runtime, const struct row_table *table,
                           const void *stored);

#endif
