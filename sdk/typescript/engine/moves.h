/* moves: maroon/scan_moves.h with memory from the JavaScript heap.
 *
 * Threads: one. Ownership: each record belongs to a cursor of scans.c. Errors: as in scan_moves.h. */
#ifndef MAROON_TYPESCRIPT_MOVES_H
#define MAROON_TYPESCRIPT_MOVES_H

#include <maroon/scan_moves.h>

#include "engine.h"

extern struct mrn_moves *scans_moves; /* the call's list */

static inline void *mrn_moves_alloc(size_t length_bytes) {
    return js_mallocz_rt(engine.runtime, length_bytes);
}

static inline void mrn_moves_free(void *memory, size_t length_bytes) {
    (void)length_bytes;
    js_free_rt(engine.runtime, memory);
}

#endif
