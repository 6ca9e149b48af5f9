/* pages: who gets the pages behind the region's first layout.
 *
 * Pages are taken and given back in runs of 2^order pages. A run comes from those that were given
 * back, or the region becomes longer. All of it is state: where the next run lies follows from what
 * was taken and given back before. A run that is taken consists of zeros; so must one that is given
 * back, but for its first 4 bytes, which are then the link to the next free run.
 *
 * Threads: as the state. No write of this can be undone by runtime_state_undo: a run that was taken
 * in a transaction stays taken. */
#ifndef MAROON_RUNTIME_PAGES_H
#define MAROON_RUNTIME_PAGES_H

#include "runtime/state/state.h"

#define PAGES_ORDERS 32

struct pages_head {              /* in the state */
    uint32_t page_count;         /* of the region */
    uint32_t page_limit;         /* the region does not become longer */
    uint32_t free[PAGES_ORDERS]; /* first free run of each order; 0: none */
};

/* Pages in a run for so many bytes, as an order. */
static inline uint32_t runtime_pages_order(uint64_t length_bytes) {
    uint64_t pages = (length_bytes + STATE_PAGE_BYTES - 1) >> STATE_PAGE_SHIFT;
    return pages <= 1 ? 0 : 64 - (uint32_t)__builtin_clzll(pages - 1);
}

/* First page of a run, 0 when the region would get too long. `head_offset`: of the pages_head. */
uint32_t runtime_pages_take(struct state *state, uint64_t head_offset, uint32_t order);
void runtime_pages_give_back(struct state *state, uint64_t head_offset, uint32_t page,
                             uint32_t order);

#endif
