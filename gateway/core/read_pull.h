/* read_pull: which pieces of a large response the gateway still needs (protocol.md §8).
 *
 * The window covers 64 pieces, from the first that is missing. One READ_PULL requests all its missing
 * pieces. When the last of them arrives, the others were probably lost, so the window moves and is
 * requested again at once.
 *
 * Pure. Threads: one. */
#ifndef MAROON_GATEWAY_READ_PULL_H
#define MAROON_GATEWAY_READ_PULL_H

#include <stdint.h>

struct read_pull {
    uint32_t first, end, count; /* the window is [first, end) of `count` pieces */
    uint64_t missing;           /* bit i stands for piece first + i */
};

enum read_pull_step {
    READ_PULL_IGNORE, /* a duplicate, or outside the window */
    READ_PULL_WAIT,   /* more pieces are on their way */
    READ_PULL_ASK,
    READ_PULL_DONE
};

void read_pull_begin(struct read_pull *pull, uint32_t total_bytes);

/* Records a piece, which the caller must store unless the result is READ_PULL_IGNORE. */
enum read_pull_step read_pull_take(struct read_pull *pull, uint32_t piece);

#endif
