#include "gateway/core/read_pull.h"

#include "proto/wire.h"

#define WINDOW_PIECES 64

static void slide(struct read_pull *p) {
    for (; p->first < p->end && !(p->missing & 1); p->first++)
        p->missing >>= 1;
    for (; p->end < p->count && p->end - p->first < WINDOW_PIECES; p->end++)
        p->missing |= UINT64_C(1) << (p->end - p->first);
}

void read_pull_begin(struct read_pull *p, uint32_t total_bytes) {
    *p = (struct read_pull){.count = (total_bytes - 1) / WIRE_READ_PIECE_BYTES + 1};
    slide(p);
}

enum read_pull_step read_pull_take(struct read_pull *p, uint32_t piece) {
    if (piece < p->first || piece >= p->end || !(p->missing >> (piece - p->first) & 1))
        return READ_PULL_IGNORE;
    const uint64_t bit = UINT64_C(1) << (piece - p->first);
    p->missing &= ~bit;
    if (p->missing > bit)
        return READ_PULL_WAIT;
    slide(p);
    return p->missing ? READ_PULL_ASK : READ_PULL_DONE;
}
