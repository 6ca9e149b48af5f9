/* journal_holes: which positions of a journal are lost, and which a replay skips.
 *
 * A hole is an interval of positions whose records cannot be read. A skip record declares that the
 * node no longer depends on an interval, which covers the holes in it. A replay ends at the first hole
 * that is not covered.
 *
 * Pure. A zeroed struct has neither holes nor skips, and equal structs are equal byte for byte. */
#ifndef MAROON_JOURNAL_HOLES_H
#define MAROON_JOURNAL_HOLES_H

#include <stdbool.h>
#include <stdint.h>

#define JOURNAL_HOLES_MAX 32

struct journal_interval {
    uint64_t from, to; /* positions; `to` is exclusive */
};

struct journal_holes {
    uint32_t hole_count, skip_count;
    struct journal_interval holes[JOURNAL_HOLES_MAX]; /* not covered; ascending */
    struct journal_interval skips[JOURNAL_HOLES_MAX];
};

/* Call both in the journal's order. If an array is full, more positions count as lost. */
void journal_holes_add(struct journal_holes *holes, struct journal_interval hole);
void journal_holes_skip(struct journal_holes *holes, struct journal_interval skip);

/* Whether a skip record covers the whole interval. */
bool journal_holes_covers(const struct journal_holes *holes, struct journal_interval interval);

/* Returns the position at which a replay ends, or UINT64_MAX. */
static inline uint64_t journal_holes_first(const struct journal_holes *holes) {
    return holes->hole_count ? holes->holes[0].from : UINT64_MAX;
}

#endif
