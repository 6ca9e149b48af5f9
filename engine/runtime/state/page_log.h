/* page_log: a queue of bytes in the state, appended at one end and dropped at the other.
 *
 * It allocates runs of 16 pages. Each page starts with a link to the next one, so a position is just
 * an offset in the state. Lengths are padded to 8 bytes.
 *
 * Threads and undo: as runtime/state/pages.h. */
#ifndef MAROON_RUNTIME_PAGE_LOG_H
#define MAROON_RUNTIME_PAGE_LOG_H

#include "runtime/state/pages.h"

#define PAGE_LOG_ORDER 4

struct page_log {         /* in the state */
    uint64_t first, next; /* positions; both 0: the log is empty, and has no pages */
};

static inline uint64_t runtime_page_log_padded(uint64_t length_bytes) {
    return (length_bytes + 7) & ~UINT64_C(7);
}

/* Appends bytes, and returns their position. `pages_offset` locates the pages_head. If no page is
 * available, the state is marked as failed. */
uint64_t runtime_page_log_append(struct state *state, uint64_t pages_offset, struct page_log *log,
                                 const void *bytes, uint32_t length_bytes);

/* Copies bytes, or skips them if `ret_bytes` is NULL. Returns the position after them, without padding. */
uint64_t runtime_page_log_read(const struct state *state, uint64_t position, void *ret_bytes,
                               uint64_t length_bytes);

/* Drops everything before `position`, and frees the runs that become empty. */
void runtime_page_log_drop(struct state *state, uint64_t pages_offset, struct page_log *log,
                           uint64_t position);

/* Validates the links of an untrusted log, and sets its length. */
bool runtime_page_log_valid(const struct state *state, const struct page_log *log,
                            uint64_t *ret_length_bytes);

/* Calls `take` for each run of a valid log. */
void runtime_page_log_runs(const struct state *state, const struct page_log *log,
                           void (*take)(void *user, uint32_t page, uint32_t order), void *user);

#endif
