#include "common/call_stats.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static_assert(CALL_STATS_BUCKETS >= 2 * CALL_STATS_METHODS_MAX, "probes end at an empty bucket");

#define IDS_SUFFIX_BYTES sizeof "~0123456789abcdef"

struct call_stats *call_stats_create(void) {
    struct call_stats *stats = calloc(1, sizeof *stats);
    if (stats == NULL)
        return NULL;
    memcpy(stats->methods[CALL_STATS_UNKNOWN].name, "unknown", sizeof "unknown");
    memcpy(stats->methods[CALL_STATS_OTHER].name, "other", sizeof "other");
    atomic_store(&stats->count, CALL_STATS_FIRST_METHOD);
    return stats;
}

struct method_stats *call_stats_add(struct call_stats *stats, uint64_t ids, const char *name) {
    uint32_t count = atomic_load_explicit(&stats->count, memory_order_relaxed);
    if (count == CALL_STATS_FIRST_METHOD + CALL_STATS_METHODS_MAX)
        return &stats->methods[CALL_STATS_OTHER];
    struct method_stats *method = &stats->methods[count];
    method->ids = ids;
    snprintf(method->name, sizeof method->name, "%s", name);
    /* Truncated names could be equal, and Prometheus rejects duplicate series. */
    if (strlen(name) >= APP_LOG_NAME_MAX_BYTES)
        snprintf(method->name + sizeof method->name - IDS_SUFFIX_BYTES, IDS_SUFFIX_BYTES,
                 "~%016" PRIx64, ids);
    uint32_t at = call_stats_bucket(ids);
    while (stats->buckets[at] != NULL)
        at = (at + 1) & (CALL_STATS_BUCKETS - 1);
    stats->buckets[at] = method;
    atomic_store_explicit(&stats->count, count + 1, memory_order_release);
    return method;
}
