/* span: an array that grows at its end, within its own reserved address space.
 *
 *   at ... usable ... | reserved, inaccessible |
 *
 * Memory starts as zeros, and becomes resident on first use. The reservation costs only address
 * space: strict overcommit (vm.overcommit_memory = 2) counts just the usable part.
 *
 * Threads: one at a time.
 * Errors: NO_MEMORY, which leaves the span unchanged. */
#ifndef MAROON_RUNTIME_SPAN_H
#define MAROON_RUNTIME_SPAN_H

#include <stdbool.h>
#include <stdint.h>

struct span {
    void *at;
    uint64_t length_bytes;   /* usable */
    uint64_t reserved_bytes; /* of address space, from `at` on */
};

/* Reserves as much of `reserve_bytes` as possible, so that the span can grow without moving. */
int runtime_span_open(struct span *span, uint64_t length_bytes, uint64_t reserve_bytes);
void runtime_span_close(struct span *span);

/* Extends the usable part in place. Never shrinks it. */
int runtime_span_extend(struct span *span, uint64_t length_bytes);
/* Releases up to `length_bytes` from the end. Returns false if nothing remains. */
bool runtime_span_cut(struct span *span, uint64_t length_bytes);
/* Enlarges the reservation. This may move the span, which takes 3 ms per resident GiB. */
int runtime_span_reserve(struct span *span, uint64_t reserve_bytes);

/* Requests huge pages for a range that is about to be used in full. The kernel may decline. */
#define SPAN_LARGE_BYTES (UINT64_C(2) << 20)
void runtime_span_large(void *at, uint64_t length_bytes);
/* Forbids huge pages in a page-aligned range, and splits the one at its start. */
void runtime_span_small(void *at, uint64_t length_bytes);
/* Releases the memory of the whole system pages within a range. They then read as zeros. */
void runtime_span_discard(void *at, uint64_t length_bytes);

#endif
