#include "common/contention.h"

#include <sched.h>

#include "common/clock.h"

#define AWAY_MAX_NS (CONTENTION_WINDOW_NS / 5)
#define LASTING_NS (3 * CONTENTION_WINDOW_NS) /* contention that returns so soon has not ended */

void contention_record(struct contention *c, uint64_t start_ns, uint64_t end_ns) {
    if (end_ns - start_ns < CONTENTION_LONG_YIELD_NS || contention_is_high(c, start_ns))
        return;
    if (start_ns >= c->window_end_ns) {
        c->window_end_ns = start_ns + CONTENTION_WINDOW_NS;
        c->away_ns = 0;
    }
    c->away_ns += end_ns - start_ns;
    if (c->away_ns < AWAY_MAX_NS)
        return;
    if (!c->hold_ns || start_ns - c->until_ns >= LASTING_NS)
        c->hold_ns = CONTENTION_WINDOW_NS;
    else if (c->hold_ns < CONTENTION_HOLD_MAX_NS)
        c->hold_ns *= 2;
    c->until_ns = end_ns + c->hold_ns;
}

uint64_t contention_yield(struct contention *c, uint64_t now_ns) {
    sched_yield();
    uint64_t end_ns = clock_read_ns(CLOCK_MONOTONIC);
    contention_record(c, now_ns, end_ns);
    return end_ns;
}
