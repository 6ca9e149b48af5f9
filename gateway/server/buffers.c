#include "gateway/server/buffers.h"

#include "common/clock.h"
#include "gateway/server/limits.h"

#define SHARES 8

static struct {
    uint64_t limit_bytes, used_bytes, long_bytes;
    TAILQ_HEAD(, charge) charges; /* oldest first */
    struct charge *oversized;     /* not in the list, and not counted */
} all = {.charges = TAILQ_HEAD_INITIALIZER(all.charges)};

void buffers_start(uint64_t limit_bytes) {
    all.limit_bytes = limit_bytes;
}

void buffers_release(struct charge *charge) {
    if (!charge->bytes)
        return;
    if (charge == all.oversized)
        all.oversized = NULL;
    else {
        TAILQ_REMOVE(&all.charges, charge, link);
        all.used_bytes -= charge->bytes;
        all.long_bytes -= charge->is_long ? charge->bytes : 0;
    }
    charge->bytes = 0;
    charge->is_long = false;
}

static bool is_oversized(size_t bytes) {
    return bytes > all.limit_bytes / 2;
}

static void set(struct charge *charge, size_t bytes, bool is_long) {
    buffers_release(charge);
    if (!bytes)
        return;
    charge->bytes = bytes;
    charge->is_long = is_long;
    charge->since_ms = clock_now_ms();
    if (is_oversized(bytes) && !all.oversized) {
        all.oversized = charge;
        return;
    }
    TAILQ_INSERT_TAIL(&all.charges, charge, link);
    all.used_bytes += bytes;
    all.long_bytes += is_long ? bytes : 0;
}

static bool evict_if_older(struct charge *charge, uint64_t age_ms) {
    if (clock_now_ms() - charge->since_ms < age_ms)
        return false;
    limits_reached(LIMITS_BUFFERS, all.limit_bytes);
    buffers_release(charge);
    charge->evict(charge);
    return true;
}

/* Returns whether the total has fallen to `target_bytes`. */
static bool shrink(uint64_t target_bytes, uint64_t age_ms, const struct charge *spared) {
    while (all.used_bytes > target_bytes) {
        struct charge *oldest = TAILQ_FIRST(&all.charges);
        if (oldest && oldest == spared)
            oldest = TAILQ_NEXT(oldest, link);
        if (!oldest || !evict_if_older(oldest, age_ms))
            return false;
    }
    return true;
}

static bool find_space(const struct charge *charge, size_t bytes, bool is_long) {
    if (is_oversized(bytes))
        return !all.oversized || all.oversized == charge ||
               evict_if_older(all.oversized, BUFFERS_STALLED_MS);
    size_t counted_bytes = charge == all.oversized ? 0 : charge->bytes;
    if (is_long &&
        all.long_bytes - (charge->is_long ? counted_bytes : 0) + bytes > all.limit_bytes / 2)
        return false;
    return shrink(all.limit_bytes + counted_bytes - bytes, BUFFERS_STALLED_MS, charge);
}

bool buffers_reserve(struct charge *charge, size_t bytes, bool is_long) {
    if (!find_space(charge, bytes, is_long)) {
        limits_reached(LIMITS_BUFFERS, all.limit_bytes);
        return false;
    }
    set(charge, bytes, is_long);
    return true;
}

void buffers_force(struct charge *charge, size_t bytes) {
    set(charge, bytes, false);
    (void)shrink(all.limit_bytes + BUFFERS_SLACK_BYTES, 0, charge);
}

void buffers_tick(void) {
    (void)shrink(all.limit_bytes, BUFFERS_STALLED_MS, NULL);
}

uint64_t buffers_share_bytes(void) {
    return all.limit_bytes / SHARES;
}

uint64_t buffers_used_bytes(void) {
    return all.used_bytes + (all.oversized ? all.oversized->bytes : 0);
}
