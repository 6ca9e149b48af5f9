/* span: an array in address space of its own, which becomes longer at its end.
 *
 *   at ... usable ... | reserved, cannot be touched |
 *
 * It is made of zeros, and resident as it is used. What is reserved costs address space only; a
 * system that promises no more memory than it has (vm.overcommit_memory = 2) counts what is usable.
 *
 * Threads: one at a time.
 * Errors: NO_MEMORY, the span is then as it was. */
#ifndef MAROON_RUNTIME_SPAN_H
#define MAROON_RUNTIME_SPAN_H

#include <stdbool.h>
#include <stdint.h>

struct span {
    void *at;
    uint64_t length_bytes;   /* usable */
    uint64_t reserved_bytes; /* of address space, from `at` on */
};

/* `reserve_bytes`: how long it may become without a move; as much of it as can be had. */
int runtime_span_open(struct span *span, uint64_t length_bytes, uint64_t reserve_bytes);
void runtime_span_close(struct span *span);

/* More becomes usable, where it is; never less. */
int runtime_span_extend(struct span *span, uint64_t length_bytes);
/* Gives up to so many bytes at its end back to the system. False: nothing is left of it. */
bool runtime_span_cut(struct span *span, uint64_t length_bytes);
/* More can become usable. Moves it when the room behind it is too short: 3 ms for each GiB that is
 * resident. */
int runtime_span_reserve(struct span *span, uint64_t reserve_bytes);

/* What is about to be used, all of it: by pages of this size where the system has them. It may say no. */
#define SPAN_LARGE_BYTES (UINT64_C(2) << 20)
void runtime_span_large(void *at, uint64_t length_bytes);

#endif
