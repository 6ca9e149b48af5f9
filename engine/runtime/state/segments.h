/* segments: an array in the state that grows without moving.
 *
 *   elements:  0 ........ first_count | 2^unit_shift | twice as many | twice as many ...
 *
 * The first segment is where the region's first layout put it and may have any length. The others
 * lie in runs of pages, whose numbers are listed in the state; struct segments is derived from that
 * list. The last segment can be given back when all of its elements are zeros.
 *
 * Threads and undo: as runtime/state/pages.h. */
#ifndef MAROON_RUNTIME_SEGMENTS_H
#define MAROON_RUNTIME_SEGMENTS_H

#include "runtime/state/pages.h"

#define SEGMENTS_MAX 32 /* behind the first */

struct segment_list {             /* in the state */
    uint32_t pages[SEGMENTS_MAX]; /* first page of each; 0: there is none */
};

struct segments {
    uint64_t offset; /* of element 0 */
    uint32_t first_count, element_bytes;
    uint32_t unit_shift, more_count;
    uint64_t list_offset, pages_offset; /* 0: does not grow */
    uint64_t zeroth[SEGMENTS_MAX];      /* where element 0 would lie, were it in that segment */
};

/* `first_count` elements from `offset` on, and no list. */
void runtime_segments_shape(struct segments *segments, uint64_t offset, uint32_t first_count,
                            uint32_t element_bytes);

/* Takes over what the list says. False: it cannot be one of this region. */
bool runtime_segments_load(struct segments *segments, const struct state *state,
                           uint64_t list_offset, uint64_t pages_offset);

/* Elements there is room for. */
uint64_t runtime_segments_room(const struct segments *segments);
/* Room without the last `count` of the segments behind the first. */
uint64_t runtime_segments_room_without(const struct segments *segments, uint32_t count);

/* One segment more; false: there is no room in the region, or it does not grow. */
bool runtime_segments_add(struct segments *segments, struct state *state);
void runtime_segments_give_back(struct segments *segments, struct state *state);

/* Pages of segment `nth` behind the first, as an order. */
uint32_t runtime_segments_order(const struct segments *segments, uint32_t nth);

/* Elements that lie one behind the other from this one on. */
uint64_t runtime_segments_run(const struct segments *segments, uint32_t element);

/* Which of the segments behind the first an element is in. */
static inline uint32_t runtime_segments_nth(const struct segments *segments, uint32_t element) {
    uint64_t units =
        (uint64_t)element - segments->first_count + (UINT64_C(1) << segments->unit_shift);
    return 63 - (uint32_t)__builtin_clzll(units) - segments->unit_shift;
}

static inline uint64_t runtime_segments_further(const struct segments *segments, uint32_t element) {
    return segments->zeroth[runtime_segments_nth(segments, element)] +
           (uint64_t)element * segments->element_bytes;
}

/* Offset of an element below the room. */
static inline uint64_t runtime_segments_at(const struct segments *segments, uint32_t element) {
    if (__builtin_expect(element < segments->first_count, 1))
        return segments->offset + (uint64_t)element * segments->element_bytes;
    return runtime_segments_further(segments, element);
}

#endif
