/* call_stats: this node's call counters, by method and result code, since the process started.
 *
 * A method gets an entry at its first call and keeps it. After CALL_STATS_METHODS_MAX methods, further
 * ones share the entry "other". Calls that name no existing method share the entry "unknown", so clients
 * cannot create entries.
 *
 * Threads: one writer, which never waits, and any number of readers. Readers use call_stats_count and
 * call_stats_at, and read only an entry's name and its atomic fields. */
#ifndef MAROON_CALL_STATS_H
#define MAROON_CALL_STATS_H

#include <stdatomic.h>
#include <stdint.h>

#include <maroon/code.h>

#include "common/app_log.h"

#define CALL_STATS_METHODS_MAX 1000
#define CALL_STATS_BUCKETS 2048 /* a power of two */

enum { CALL_STATS_UNKNOWN, CALL_STATS_OTHER, CALL_STATS_FIRST_METHOD };

/* Limits how often one method's failures reach the node's own log. Private to the writer. */
struct call_stats_throttle {
    uint64_t next_us; /* logical time from which the next line may pass */
    uint32_t suppressed;
};

struct method_stats {
    uint64_t ids; /* service id << 32 | method id */
    _Atomic uint64_t by_code[MRN_CODE_COUNT];
    _Atomic uint64_t near_work_limit; /* calls and steps */
    struct {                          /* the latest runs of a scheduled method */
        _Atomic uint64_t failures;    /* consecutive; 0 if the last run succeeded */
        _Atomic uint64_t call_id;     /* of the last failed run */
        _Atomic uint32_t code;
    } schedule;
    struct call_stats_throttle throttles[APP_LOG_KIND_COUNT];
    char name[APP_LOG_NAME_MAX_BYTES + 1]; /* "shop.v1.Shop/Buy" */
};

struct call_stats {
    _Atomic uint64_t by_kind[APP_LOG_KIND_COUNT]; /* traps and failures that the runtime logged */
    _Atomic uint32_t count;
    struct method_stats *buckets[CALL_STATS_BUCKETS]; /* open addressing; private to the writer */
    struct method_stats methods[CALL_STATS_FIRST_METHOD + CALL_STATS_METHODS_MAX];
};

struct call_stats *call_stats_create(void); /* NULL without memory; release it with free */

/* ---- the writer ---- */

static inline uint32_t call_stats_bucket(uint64_t ids) {
    return (uint32_t)(ids ^ ids >> 32) & (CALL_STATS_BUCKETS - 1);
}

/* NULL if the method has no entry of its own. */
static inline struct method_stats *call_stats_find(const struct call_stats *stats, uint64_t ids) {
    uint32_t at = call_stats_bucket(ids);
    while (stats->buckets[at] != NULL && stats->buckets[at]->ids != ids)
        at = (at + 1) & (CALL_STATS_BUCKETS - 1);
    return stats->buckets[at];
}

/* For a method that call_stats_find did not find. Returns "other" if the table is full. */
struct method_stats *call_stats_add(struct call_stats *stats, uint64_t ids, const char *name);

/* With a single writer, a load and a store replace the slower atomic addition. */
static inline void call_stats_increment(_Atomic uint64_t *counter) {
    atomic_store_explicit(counter, atomic_load_explicit(counter, memory_order_relaxed) + 1,
                          memory_order_relaxed);
}

/* ---- readers ---- */

static inline uint32_t call_stats_count(const struct call_stats *stats) {
    return atomic_load_explicit(&stats->count, memory_order_acquire);
}

static inline const struct method_stats *call_stats_at(const struct call_stats *stats,
                                                       uint32_t index) {
    return &stats->methods[index];
}

#endif
