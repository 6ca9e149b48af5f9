/* growth: a state without a plan. Its tables grow into pages behind the first layout, and what was
 * fixed when the cluster was made is a setting: a number in the state that an epoch can change.
 *
 *   page 0:  header | heads of tables | struct growth        (zeros until the state grows)
 *   region:  first layout | lists of segments | runs of pages (runtime/state/pages.h)
 *
 * The state begins to grow at a step of its level. The step converts nothing: what lies in the first
 * layout stays there, as the first segment of each table.
 *
 * What a runtime derives from this (segments, rules, places of rings) is loaded anew whenever the
 * state is another one: runtime_growth_load.
 *
 * Threads: as the runtime. */
#ifndef MAROON_RUNTIME_GROWTH_H
#define MAROON_RUNTIME_GROWTH_H

#include "proto/wire_settings.h"
#include "runtime/runtime.h"
#include "runtime/state/pages.h"
#include "runtime/state/table.h"

#define SETTINGS_MAX 32
#define RUNTIME_ENTRIES_MAX (UINT32_MAX - 8) /* of a table */
#define RUNTIME_TABLE_PAGES_LEAST 16 /* that each table may take, whatever state-bytes says */

/* Values that rule now: of the config until the state grows, then of the state. */
struct runtime_rules {
#define WIRE_SETTING(number, field, name, least, greatest) uint64_t field;
#include "proto/wire_settings.def"
#undef WIRE_SETTING
};

/* Elements that counters number without end lie at counter % length. When the length changes, the
 * counters from then on have a ring of their own, and the old one goes with its last element. */
struct ring { /* in the state */
    uint64_t from, length;
    uint32_t page;    /* 0: where the first layout has it */
    uint32_t cleaned; /* pages, once its last element is gone */
};
struct ring_pair {
    struct ring rings[2]; /* the second has length 0 unless both are in use */
};

/* Ranges that can never be opened again, so that a cluster need not remember every range it has
 * had. The most recently sealed ones keep their end position, from which a gateway learns which
 * of its transactions were never executed. For older ones, the state records only that they have
 * expired. */
struct expired_ranges {    /* in the state */
    uint64_t below;        /* lower ranges that are neither open nor remembered have expired */
    uint64_t first, next;  /* counters */
    uint32_t page, length; /* ring of their numbers, in the order in which they were sealed */
};

struct growth { /* in the state */
    struct pages_head pages;
    uint32_t lists_page; /* first of the pages with the tables' segment_lists; 0: does not grow */
    uint32_t imported_ranges;        /* imported rows may have ids of the ranges below it */
    uint64_t settings[SETTINGS_MAX]; /* by number */
    struct ring_pair keys, key_bytes;
    struct expired_ranges expired;
};

/* The same rings with their places, derived. */
struct ring_places {
    uint64_t from; /* of the second; UINT64_MAX: there is one only */
    uint64_t offsets[2], lengths[2];
};

/* Where element `counter` of `element_bytes` lies. */
static inline uint64_t runtime_ring_at(const struct ring_places *places, uint64_t counter,
                                       uint32_t element_bytes) {
    uint32_t ring = counter >= places->from;
    return places->offsets[ring] + counter % places->lengths[ring] * element_bytes;
}
/* Elements from this one to the end of its ring. */
static inline uint64_t runtime_ring_run(const struct ring_places *places, uint64_t counter) {
    uint64_t length = places->lengths[counter >= places->from];
    return length - counter % length;
}

/* ---- growth.c ---- */

/* The state grows from here on. NO_MEMORY: the system refuses memory, or the region gets too long. */
int runtime_growth_begin(struct runtime *runtime);

/* What the rest relies on, in a state that may come from outside. */
bool runtime_growth_holds(const struct runtime *runtime);

/* Derives segments, rules and rings from the state as it is. CORRUPT: they cannot be of this state.
 */
int runtime_growth_load(struct runtime *runtime);

/* After an epoch: segments and rings that nothing needs any more are free for others. */
void runtime_growth_trim(struct runtime *runtime);

/* The region may become longer by so many pages than it is now. */
void runtime_growth_allow(struct runtime *runtime, uint64_t pages);

/* The same for this table, which may come to hold so many entries. */
void runtime_growth_allow_entries(struct runtime *runtime, const struct table *table,
                                  uint64_t entries);

/* Pages that segments may come to take when entries take `state_bytes`. */
uint64_t runtime_growth_pages(const struct runtime *runtime, uint64_t state_bytes);

/* What the applications' entries take. O(tables). */
uint64_t runtime_growth_used_bytes(const struct runtime *runtime);

/* NULL, or what is broken: every page behind the first layout is somebody's, and only his. */
const char *runtime_growth_check(const struct runtime *runtime);

/* ---- rings.c: of idempotency keys, and of their results' bytes ---- */

void runtime_rings_begin(struct runtime *runtime);
void runtime_rings_load(struct runtime *runtime);
void runtime_rings_trim(struct runtime *runtime);
/* Whether the last change of their lengths is still under way. */
bool runtime_rings_busy(const struct runtime *runtime, bool bytes);
/* Another length from the next counter on. NO_MEMORY as above. */
int runtime_rings_change(struct runtime *runtime, bool bytes, uint64_t length);
/* Whether they can be of this state. */
bool runtime_rings_hold(const struct runtime *runtime);
/* Calls back for each run of pages that they have. */
void runtime_rings_runs(const struct runtime *runtime,
                        void (*take)(void *user, uint32_t page, uint32_t order), void *user);

/* ---- expired_ranges.c: permanently sealed ranges ---- */

uint32_t runtime_expired_order(const struct runtime *runtime); /* of the ring's pages */
bool runtime_expired_begin(struct runtime *runtime);           /* false: the region has no room */
/* Adds a permanently sealed range. If the ring is full, the oldest range expires. */
void runtime_expired_add(struct runtime *runtime, uint64_t range);
/* Whether a range that is neither open nor remembered has expired. */
bool runtime_range_expired(const struct runtime *runtime, uint64_t range);
/* Calls back for each range in the ring, oldest first. */
void runtime_expired_each(const struct runtime *runtime, runtime_range_callback callback,
                          void *user);
/* Validates the ring of a state that may come from outside. */
bool runtime_expired_valid(const struct runtime *runtime);

#endif
