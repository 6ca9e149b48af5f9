/* memory: the sink's allocator, which main also gives to Jansson and to buffers.
 *
 * Threads: any.
 * Errors: none. Without memory the process exits, which loses nothing: PostgreSQL has the cursor. */
#ifndef MAROON_SINK_MEMORY_H
#define MAROON_SINK_MEMORY_H

#include <stdlib.h>
#include <unistd.h>

#include "common/log.h"

static inline void *sink_must(void *memory, size_t bytes) {
    if (memory == NULL) {
        mrn_log_error("out_of_memory", "bytes=%zu", bytes);
        _exit(1);
    }
    return memory;
}

/* Returns zeroed memory. */
static inline void *sink_allocate(size_t bytes) {
    return sink_must(calloc(1, bytes > 0 ? bytes : 1), bytes);
}

static inline void *sink_reallocate(void *memory, size_t bytes) {
    return sink_must(realloc(memory, bytes), bytes);
}

#endif
