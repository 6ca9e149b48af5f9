#include "common/call_stats.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/text.h"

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

/* ---- metrics ---- */

#define LABEL_BYTES (2 * APP_LOG_NAME_MAX_BYTES + 1)

static const char *label_of(const struct method_stats *method, char ret_label[LABEL_BYTES]) {
    char name[sizeof method->name], *end = ret_label;
    memcpy(name, method->name, sizeof name);
    for (const char *at = text_clean_string(name); *at != '\0'; at++) {
        if (*at == '"' || *at == '\\')
            *end++ = '\\';
        *end++ = *at;
    }
    *end = '\0';
    return ret_label;
}

void call_stats_begin_series(struct metric metric, const struct method_stats *method) {
    char label[LABEL_BYTES];
    fprintf(metric.out, "maroon_%s{method=\"%s\"", metric.name, label_of(method, label));
}

void call_stats_write_codes(struct metric metric, const struct call_stats *stats) {
    for (uint32_t i = 0; i < call_stats_count(stats); i++) {
        const struct method_stats *method = call_stats_at(stats, i);
        for (uint32_t code = 0; code < MRN_CODE_COUNT; code++) {
            uint64_t count = atomic_load(&method->by_code[code]);
            if (count == 0)
                continue;
            call_stats_begin_series(metric, method);
            fprintf(metric.out, ",code=\"%s\"} %" PRIu64 "\n", mrn_code_text(code), count);
        }
    }
}

static void write_histogram(struct metric metric, const struct method_stats *method, double tick_s,
                            uint32_t first, uint32_t last) {
    char label[LABEL_BYTES];
    uint64_t count = 0;
    (void)label_of(method, label);
    for (uint32_t bit = 0; bit < 64; bit++) {
        count += atomic_load(&method->by_duration[bit]);
        const uint32_t bound_us = (uint32_t)(UINT64_C(1) << bit >> (CALL_STATS_US_BITS - 1));
        if (bound_us < UINT32_C(1) << first || bound_us > UINT32_C(1) << last)
            continue;
        fprintf(metric.out, "maroon_%s_bucket{method=\"%s\",le=\"%u.%06u\"} %" PRIu64 "\n",
                metric.name, label, bound_us / 1000000, bound_us % 1000000, count);
    }
    fprintf(metric.out, "maroon_%s_bucket{method=\"%s\",le=\"+Inf\"} %" PRIu64 "\n", metric.name,
            label, count);
    fprintf(metric.out, "maroon_%s_sum{method=\"%s\"} %.9f\n", metric.name, label,
            (double)atomic_load(&method->ticks) * tick_s);
    fprintf(metric.out, "maroon_%s_count{method=\"%s\"} %" PRIu64 "\n", metric.name, label, count);
}

void call_stats_write_durations(struct metric metric, const struct call_stats *stats,
                                uint32_t first, uint32_t last) {
    const double tick_s = (double)stats->scale / (double)(UINT64_C(1000000) << CALL_STATS_US_BITS);
    assert(first <= last && last < 64 - CALL_STATS_US_BITS);
    for (uint32_t i = 0; i < call_stats_count(stats); i++) {
        const struct method_stats *method = call_stats_at(stats, i);
        if (i >= CALL_STATS_FIRST_METHOD || atomic_load(&method->ticks) != 0)
            write_histogram(metric, method, tick_s, first, last);
    }
}
