/* pages: allocates the pages after the region's initial layout.
 *
 * Pages are allocated and freed in runs of 2^order. A run comes from a free list, or else
 * extends the region. The allocator is part of the state, so it is deterministic. A new run is
 * zeroed, and a run must be zeroed again before it is freed. Its first 4 bytes then link to the
 * next free run.
 *
 * Threads: as the state. runtime_state_undo does not roll back these writes: a run stays
 * allocated even if its transaction fails. */
#ifndef MAROON_RUNTIME_PAGES_H
#define MAROON_RUNTIME_PAGES_H

#include "runtime/state/state.h"

#define PAGES_ORDERS 32

struct pages_head {              /* in the state */
    uint32_t page_count;         /* of the region */
    uint32_t page_limit;         /* the maximum of page_count */
    uint32_t free[PAGES_ORDERS]; /* first free run of each order; 0: none */
};

/* Returns the order of the smallest run that holds `length_bytes`. */
static inline uint32_t runtime_pages_order(uint64_t length_bytes) {
    uint64_t pages = (length_bytes + STATE_PAGE_BYTES - 1) >> STATE_PAGE_SHIFT;
    return pages <= 1 ? 0 : 64 - (uint32_t)__builtin_clzll(pages - 1);
}

/* Allocates a run and returns its first page, or 0 if the region would exceed its limit.
 * `head_offset` locates the pages_head. */
uint32_t runtime_pages_take(struct state *state, uint64_t head_offset, uint32_t order);
void runtime_pages_give_back(struct state *state, uint64_t head_offset, uint32_t page,
                             uint32_t order);

#endif
