/* Permanently sealed ranges: a ring of the most recent ones, and a bound below which all others
 * have expired. See struct expired_ranges in growth.h. */
#include "proto/retired.h"
#include "runtime/internal.h"

static uint64_t place_of(const struct expired_ranges *expired, uint64_t counter) {
    return ((uint64_t)expired->page << STATE_PAGE_SHIFT) +
           counter % expired->length * sizeof(uint64_t);
}

static uint64_t number_at(const struct runtime *runtime, uint64_t counter) {
    return *(const uint64_t *)runtime_state_at(&runtime->state,
                                               place_of(&region_growth(runtime)->expired, counter));
}

static uint32_t length_of(const struct runtime *runtime) {
    return retired_last(runtime->config.retired_max);
}

uint32_t runtime_expired_order(const struct runtime *runtime) {
    return runtime_pages_order(length_of(runtime) * sizeof(uint64_t));
}

bool runtime_expired_begin(struct runtime *runtime) {
    struct expired_ranges *expired = &region_growth_change(runtime)->expired;
    expired->length = length_of(runtime);
    expired->page =
        runtime_pages_take(&runtime->state, REGION_GROWTH_OFFSET, runtime_expired_order(runtime));
    return expired->page != 0;
}

static uint64_t above(const struct runtime *runtime, uint64_t below, uint64_t range) {
    if (runtime_has(runtime, FEATURE_RANGE_WRAPAROUND))
        return retired_above(below, range);
    return range >= below ? range + 1 : below;
}

static void forget(struct runtime *runtime, uint64_t range) {
    struct expired_ranges *expired = &region_growth_change(runtime)->expired;
    if (runtime_retired_forget(runtime, range))
        expired->below = above(runtime, expired->below, range);
}

void runtime_expired_add(struct runtime *runtime, uint64_t range) {
    struct expired_ranges *expired = &region_growth_change(runtime)->expired;
    if (expired->next - expired->first == expired->length)
        forget(runtime, number_at(runtime, expired->first++));
    *(uint64_t *)runtime_state_change(&runtime->state, place_of(expired, expired->next++),
                                      sizeof range) = range;
}

uint64_t runtime_ranges_over(const struct runtime *runtime) {
    return region_growth(runtime)->expired.below;
}

bool runtime_range_expired(const struct runtime *runtime, uint64_t range) {
    uint64_t below = runtime_ranges_over(runtime);
    return runtime_has(runtime, FEATURE_RANGE_WRAPAROUND) ? retired_older(below, range)
                                                          : range < below;
}

void runtime_expired_each(const struct runtime *runtime, runtime_range_callback callback,
                          void *user) {
    const struct expired_ranges *expired = &region_growth(runtime)->expired;
    struct runtime_range_facts facts;
    for (uint64_t counter = expired->first; counter < expired->next; counter++)
        if (runtime_range_find(runtime, number_at(runtime, counter), &facts) && facts.for_good)
            callback(user, &facts);
}

bool runtime_expired_valid(const struct runtime *runtime) {
    const struct expired_ranges *expired = &region_growth(runtime)->expired;
    uint64_t pages = UINT64_C(1) << runtime_expired_order(runtime);
    bool below =
        runtime_has(runtime, FEATURE_RANGE_WRAPAROUND) || expired->below <= WIRE_RANGE_COUNT;
    return below && expired->length == length_of(runtime) && expired->first <= expired->next &&
           expired->next - expired->first <= expired->length && expired->page != 0 &&
           expired->page + pages <= runtime->state.page_count;
}
