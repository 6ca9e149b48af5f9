#include "gateway/server/buffers.h"

#include "common/clock.h"
#include "gateway/server/limits.h"
#include "gateway/server/shares.h"

#define CONNECTION_PARTS 8

static struct {
    uint64_t limit_bytes, used_bytes;
    uint64_t kind_bytes[CHARGE_PINNED + 1];
    TAILQ_HEAD(, charge) evictable; /* oldest first */
    struct charge *oversized;       /* not in the list, and not counted */
} all = {.evictable = TAILQ_HEAD_INITIALIZER(all.evictable)};

void buffers_start(uint64_t limit_bytes) {
    all.limit_bytes = limit_bytes;
}

void buffers_release(struct charge *charge) {
    if (!charge->bytes)
        return;
    if (charge == all.oversized)
        all.oversized = NULL;
    else {
        if (charge->kind != CHARGE_PINNED)
            TAILQ_REMOVE(&all.evictable, charge, link);
        all.used_bytes -= charge->bytes;
        all.kind_bytes[charge->kind] -= charge->bytes;
        shares_remove(SHARES_BYTES, charge->holder, charge->bytes);
    }
    charge->bytes = 0;
    charge->kind = CHARGE_TRANSFER;
}

static bool is_oversized(size_t bytes) {
    return bytes > all.limit_bytes / 2;
}

/* The charge must be released. */
static void set(struct charge *charge, uint16_t holder, size_t bytes, enum charge_kind kind) {
    if (!bytes)
        return;
    charge->bytes = bytes;
    charge->kind = kind;
    charge->holder = holder;
    if (kind != CHARGE_PINNED)
        charge->since_ms = clock_now_ms();
    if (is_oversized(bytes) && !all.oversized) {
        all.oversized = charge;
        return;
    }
    if (kind != CHARGE_PINNED)
        TAILQ_INSERT_TAIL(&all.evictable, charge, link);
    all.used_bytes += bytes;
    all.kind_bytes[kind] += bytes;
    shares_add(SHARES_BYTES, holder, bytes);
}

static bool evict_if_older(struct charge *charge, uint64_t age_ms) {
    if (charge->kind == CHARGE_PINNED || clock_now_ms() - charge->since_ms < age_ms)
        return false;
    limits_reached(LIMITS_BUFFERS, all.limit_bytes);
    buffers_release(charge);
    charge->evict(charge);
    return true;
}

/* Returns whether the total has fallen to `target_bytes`. */
static bool shrink(uint64_t target_bytes, uint64_t age_ms, const struct charge *spared) {
    while (all.used_bytes > target_bytes) {
        struct charge *oldest = TAILQ_FIRST(&all.evictable);
        if (oldest && oldest == spared)
            oldest = TAILQ_NEXT(oldest, link);
        if (!oldest || !evict_if_older(oldest, age_ms))
            return false;
    }
    return true;
}

/* A holder at its share evicts only its own stalled bodies. The bytes must fit the limit. */
static bool fit_share(uint16_t holder, size_t bytes) {
    struct charge *next = TAILQ_FIRST(&all.evictable);
    while (!shares_allow(SHARES_BYTES, holder, bytes, all.limit_bytes - all.used_bytes - bytes)) {
        struct charge *own = next;
        while (own && own->holder != holder)
            own = TAILQ_NEXT(own, link);
        if (!own)
            return false;
        next = TAILQ_NEXT(own, link);
        if (!evict_if_older(own, BUFFERS_STALLED_MS))
            return false;
    }
    return true;
}

/* Only pinned bodies compete with it, since all others can be evicted. */
static enum buffers_verdict admit_small(uint16_t holder, size_t bytes) {
    uint64_t limit_bytes = all.limit_bytes + BUFFERS_SLACK_BYTES / 2;
    uint64_t pinned_bytes = all.kind_bytes[CHARGE_PINNED] + bytes;
    if (pinned_bytes > limit_bytes)
        return BUFFERS_FULL;
    return shares_allow(SHARES_BYTES, holder, bytes, limit_bytes - pinned_bytes)
               ? BUFFERS_OK
               : BUFFERS_OVER_SHARE;
}

static enum buffers_verdict admit(uint16_t holder, size_t bytes, enum charge_kind kind) {
    if (bytes <= BUFFERS_SMALL_BYTES)
        return admit_small(holder, bytes);
    if (is_oversized(bytes))
        return !all.oversized || evict_if_older(all.oversized, BUFFERS_STALLED_MS) ? BUFFERS_OK
                                                                                   : BUFFERS_FULL;
    if ((kind == CHARGE_LONG_JSON && all.kind_bytes[kind] + bytes > all.limit_bytes / 2) ||
        !shrink(all.limit_bytes - bytes, BUFFERS_STALLED_MS, NULL))
        return BUFFERS_FULL;
    return fit_share(holder, bytes) ? BUFFERS_OK : BUFFERS_OVER_SHARE;
}

enum buffers_verdict buffers_reserve(struct charge *charge, uint16_t holder, size_t bytes,
                                     enum charge_kind kind) {
    buffers_release(charge);
    enum buffers_verdict verdict = admit(holder, bytes, kind);
    if (verdict == BUFFERS_OK)
        set(charge, holder, bytes, kind);
    else
        limits_reached(LIMITS_BUFFERS, all.limit_bytes);
    return verdict;
}

void buffers_force(struct charge *charge, uint16_t holder, size_t bytes) {
    buffers_release(charge);
    set(charge, holder, bytes, CHARGE_TRANSFER);
    (void)shrink(all.limit_bytes + BUFFERS_SLACK_BYTES, 0, charge);
}

void buffers_tick(void) {
    (void)shrink(all.limit_bytes, BUFFERS_STALLED_MS, NULL);
}

uint64_t buffers_connection_bytes(void) {
    return all.limit_bytes / CONNECTION_PARTS;
}

uint64_t buffers_used_bytes(void) {
    return all.used_bytes + (all.oversized ? all.oversized->bytes : 0);
}
