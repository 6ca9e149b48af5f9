/* call_stats: a process's calls since it started, by method: their result codes and their durations. A
 * node records execution time, and a gateway the latency of requests.
 *
 * A method gets an entry by its first call and keeps it. After CALL_STATS_METHODS_MAX methods, further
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
#include "common/metrics.h"

#define CALL_STATS_METHODS_MAX 1000
#define CALL_STATS_BUCKETS 2048 /* a power of two */
#define CALL_STATS_US_BITS 32   /* of a scaled duration: the fraction of a microsecond */

enum { CALL_STATS_UNKNOWN, CALL_STATS_OTHER, CALL_STATS_FIRST_METHOD };

/* Limits how often one method's failures reach the node's own log. Private to the writer. */
struct call_stats_throttle {
    uint64_t next_us; /* logical time from which the next line may pass */
    uint32_t suppressed;
};

struct method_stats {
    uint64_t ids;           /* service id << 32 | method id */
    _Atomic uint64_t ticks; /* the sum of all durations */
    _Atomic uint64_t by_code[MRN_CODE_COUNT];
    _Atomic uint64_t by_duration[64]; /* by the highest bit of the scaled duration */
    _Atomic uint64_t reads;           /* the calls in by_code that no other node executed */
    _Atomic uint64_t near_work_limit; /* calls and steps */
    struct {                          /* the latest runs of a scheduled method */
        _Atomic uint64_t failures;    /* consecutive; 0 if the last run succeeded */
        _Atomic uint64_t call_id;     /* of the last failed run */
        _Atomic uint32_t code;
    } schedule;
    struct call_stats_throttle throttles[APP_LOG_KIND_COUNT];
    struct { /* the tables whose unchecked deletes were logged since this logical time */
        uint64_t since_us, tables;
    } unchecked;
    char name[APP_LOG_NAME_MAX_BYTES + 1]; /* "shop.v1.Shop/Buy" */
};

struct call_stats {
    _Atomic uint64_t scale; /* from ticks to a scaled duration */
    uint64_t since_ticks;   /* when the running call started; private to the writer */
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

/* With a single writer, a load and a store replace the slower atomic addition. Compilers do not merge
 * those into one instruction. */
static inline void call_stats_increase(_Atomic uint64_t *counter, uint64_t amount) {
#ifdef __x86_64__
    __asm__("addq %1, %0" : "+m"(*(uint64_t *)counter) : "er"(amount));
#else
    atomic_store_explicit(counter, atomic_load_explicit(counter, memory_order_relaxed) + amount,
                          memory_order_relaxed);
#endif
}

static inline void call_stats_increment(_Atomic uint64_t *counter) {
    call_stats_increase(counter, 1);
}

/* Sets the unit of durations, before the first is recorded. */
static inline void call_stats_set_clock(struct call_stats *stats, uint64_t ticks_per_s) {
    stats->scale = ticks_per_s ? (UINT64_C(1000000) << CALL_STATS_US_BITS) / ticks_per_s : 0;
}

/* Records `count` calls, at least one, that took `ticks` together. Each gets their mean. */
static inline void call_stats_time(const struct call_stats *stats, struct method_stats *method,
                                   uint64_t ticks, uint32_t count) {
    uint64_t scaled = ticks * atomic_load_explicit(&stats->scale, memory_order_relaxed) / count;
    call_stats_increase(&method->ticks, ticks);
    call_stats_increase(&method->by_duration[63 ^ __builtin_clzll(scaled | 1)], count);
}

/* ---- readers ---- */

static inline uint32_t call_stats_count(const struct call_stats *stats) {
    return atomic_load_explicit(&stats->count, memory_order_acquire);
}

static inline const struct method_stats *call_stats_at(const struct call_stats *stats,
                                                       uint32_t index) {
    return &stats->methods[index];
}

/* Writes a series up to the end of its method label. */
void call_stats_begin_series(struct metric metric, const struct method_stats *method);

/* Writes the calls of each method by result code. */
void call_stats_write_codes(struct metric metric, const struct call_stats *stats);

/* Writes each method's durations as a histogram, whose bounds are 2^first to 2^last microseconds. */
void call_stats_write_durations(struct metric metric, const struct call_stats *stats,
                                uint32_t first, uint32_t last);

#endif
