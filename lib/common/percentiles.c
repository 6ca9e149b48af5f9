#include "common/percentiles.h"
#include "proto/minmax.h"

#include <string.h>

void percentiles_reset(struct percentiles *histogram) {
    memset(histogram, 0, sizeof *histogram);
}

/* A small value has a bucket of its own. Otherwise, the bits after the leading one select it. */
static uint32_t bucket_of(uint64_t value) {
    if (value < 2 * PERCENTILES_STEPS)
        return (uint32_t)value;
    const uint32_t shift = 63 - (uint32_t)__builtin_clzll(value) - PERCENTILES_STEP_BITS;
    return shift * PERCENTILES_STEPS + (uint32_t)(value >> shift);
}

static uint64_t greatest_in(uint32_t bucket) {
    if (bucket < 2 * PERCENTILES_STEPS)
        return bucket;
    const uint32_t shift = bucket / PERCENTILES_STEPS - 1;
    const uint64_t leading_bits = bucket % PERCENTILES_STEPS + PERCENTILES_STEPS;
    return ((leading_bits + 1) << shift) - 1;
}

static void widen(struct percentiles *histogram, uint64_t least, uint64_t greatest) {
    histogram->least = histogram->count ? min_of(histogram->least, least) : least;
    histogram->greatest = histogram->greatest > greatest ? histogram->greatest : greatest;
}

void percentiles_add(struct percentiles *histogram, uint64_t value) {
    histogram->buckets[bucket_of(value)]++;
    widen(histogram, value, value);
    histogram->count++;
    histogram->sum += value;
}

void percentiles_merge(struct percentiles *into, const struct percentiles *from) {
    if (from->count == 0)
        return;
    for (uint32_t i = 0; i < PERCENTILES_BUCKETS; i++)
        into->buckets[i] += from->buckets[i];
    widen(into, from->least, from->greatest);
    into->count += from->count;
    into->sum += from->sum;
}

uint64_t percentiles_at(const struct percentiles *histogram, double share) {
    const double rank = share * (double)histogram->count;
    uint64_t seen = 0;
    for (uint32_t i = 0; i < PERCENTILES_BUCKETS; i++) {
        seen += histogram->buckets[i];
        if (seen > 0 && (double)seen >= rank)
            return min_of(greatest_in(i), histogram->greatest);
    }
    return histogram->greatest;
}
