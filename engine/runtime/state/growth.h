/* growth: lets the state grow on demand. Tables extend into pages after the initial layout, and
 * the limits that were fixed at bootstrap become settings: values in the state that an epoch can
 * change.
 *
 *   page 0:  header | table heads | struct growth        (zeros until growth is enabled)
 *   region:  initial layout | segment lists | runs of pages (runtime/state/pages.h)
 *
 * A level upgrade enables growth. It moves no data: each table's part of the initial layout
 * becomes its first segment.
 *
 * The runtime caches segments, settings and ring offsets. Whenever the state is replaced,
 * runtime_growth_load must rebuild them.
 *
 * Threads: as the runtime. */
#ifndef MAROON_RUNTIME_GROWTH_H
#define MAROON_RUNTIME_GROWTH_H

#include "proto/wire_settings.h"
#include "runtime/runtime.h"
#include "runtime/state/key_store.h"
#include "runtime/state/pages.h"
#include "runtime/state/table.h"

#define SETTINGS_MAX 32
#define RUNTIME_ENTRIES_MAX (UINT32_MAX - 8) /* per table */
#define RUNTIME_TABLE_PAGES_LEAST 16         /* allowed for each table, regardless of state-bytes */

/* The settings in effect: from the configuration until growth is enabled, then from the state. */
struct runtime_rules {
#define WIRE_SETTING(number, field, name, least, greatest) uint64_t field;
#include "proto/wire_settings.def"
#undef WIRE_SETTING
};

/* A ring stores each element at counter % length, where the counter only increases. Resizing
 * starts a second ring for new elements. The old ring is freed after its last element. */
struct ring { /* in the state */
    uint64_t from, length;
    uint32_t page;    /* 0: in the initial layout */
    uint32_t cleaned; /* pages zeroed since it became empty */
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
    uint32_t lists_page;      /* first page of the tables' segment lists; 0: growth is disabled */
    uint32_t imported_ranges; /* imported rows may have ids of the ranges below it */
    uint64_t settings[SETTINGS_MAX]; /* by number */
    struct ring_pair keys, key_bytes;
    struct expired_ranges expired;
    struct key_store_head key_store;
    struct sealed_head sealed_keys;
};

/* The offsets of a ring_pair, derived from the state. */
struct ring_places {
    uint64_t from; /* the second ring's first counter; UINT64_MAX: there is one ring */
    uint64_t offsets[2], lengths[2];
};

/* Returns the offset of element `counter`. */
static inline uint64_t runtime_ring_at(const struct ring_places *places, uint64_t counter,
                                       uint32_t element_bytes) {
    uint32_t ring = counter >= places->from;
    return places->offsets[ring] + counter % places->lengths[ring] * element_bytes;
}
/* Returns the number of elements from this one to the end of its ring. */
static inline uint64_t runtime_ring_run(const struct ring_places *places, uint64_t counter) {
    uint64_t length = places->lengths[counter >= places->from];
    return length - counter % length;
}

/* Returns the size of a headroom: the space above a limit that only accepted work may use. */
static inline uint64_t runtime_headroom_bytes(uint64_t limit_bytes) {
    const uint64_t least_bytes = UINT64_C(16) << 20;
    return limit_bytes / 8 > least_bytes ? limit_bytes / 8 : least_bytes;
}

/* ---- growth.c ---- */

/* Enables growth. Returns NO_MEMORY if allocation fails, or the region would exceed its limit. */
int runtime_growth_begin(struct runtime *runtime);

/* Validates struct growth in an untrusted state. */
bool runtime_growth_holds(const struct runtime *runtime);

/* Derives segments, settings and rings from the state. Returns CORRUPT if they are invalid. */
int runtime_growth_load(struct runtime *runtime);

/* After an epoch: frees unused segments and rings. */
void runtime_growth_trim(struct runtime *runtime);

/* Raises the page limit, if necessary, so that the region can grow by `pages`. */
void runtime_growth_allow(struct runtime *runtime, uint64_t pages);

/* From level 9 on: raises the page limit so far that no epoch can reach it. Not during an epoch's
 * transactions, because the state may move. */
void runtime_growth_stay_ahead(struct runtime *runtime);

/* Raises the page limit so that this table can grow to `entries`. */
void runtime_growth_allow_entries(struct runtime *runtime, const struct table *table,
                                  uint64_t entries);

/* Returns the maximum number of pages that segments need for `state_bytes` of entries. */
uint64_t runtime_growth_pages(const struct runtime *runtime, uint64_t state_bytes);

/* Returns the size of the applications' entries. O(tables). */
uint64_t runtime_growth_used_bytes(const struct runtime *runtime);

/* Checks that every page after the initial layout has exactly one owner. Returns NULL, or what
 * is broken. */
const char *runtime_growth_check(const struct runtime *runtime);

/* ---- rings.c: below level 9, idempotency keys and, with `bytes`, their results ---- */

void runtime_rings_begin(struct runtime *runtime);
void runtime_rings_load(struct runtime *runtime);
void runtime_rings_trim(struct runtime *runtime);
/* Whether the last resize is still in progress. */
bool runtime_rings_busy(const struct runtime *runtime, bool bytes);
/* Resizes the ring, starting at the next counter. Errors as for runtime_growth_begin. */
int runtime_rings_change(struct runtime *runtime, bool bytes, uint64_t length);
/* Validates the rings of an untrusted state. */
bool runtime_rings_hold(const struct runtime *runtime);
/* Calls `take` for each run of pages that the rings own. */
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
/* Validates the ring of an untrusted state. */
bool runtime_expired_valid(const struct runtime *runtime);

#endif
