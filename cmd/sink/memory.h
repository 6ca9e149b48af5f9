/* memory: the sink's allocator, which main also gives to Jansson and to buffers.
 *
 * Threads: any.
 * Errors: none. Without memory the process exits, which loses nothing: PostgreSQL has the cursor. */
#ifndef MAROON_SINK_MEMORY_H
#define MAROON_SINK_MEMORY_H

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/log.h"

static inline void *sink_reallocate(void *memory, size_t bytes) {
    void *moved = realloc(memory, bytes > 0 ? bytes : 1);
    if (moved == NULL) {
        mrn_log_error("out_of_memory", "bytes=%zu", bytes);
        _exit(1);
    }
    return moved;
}

/* Returns zeroed memory. */
static inline void *sink_allocate(size_t bytes) {
    return memset(sink_reallocate(NULL, bytes), 0, bytes);
}

#endif
