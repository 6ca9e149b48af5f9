/* Tells a polling thread whether other threads need its core, so that it should block instead of polling.
 *
 *   polling --a fifth of a window was spent in long yields--> blocking --a hold time without waiting for a core--> polling
 *
 * A yield to another idle poller returns within microseconds, and such neighbors cost each other little. A long yield means that a
 * neighbor had real work. A thread that blocks does not yield, so at the end of each hold time it asks the kernel how long it has
 * waited for a core. The hold time doubles while the contention lasts, so a single burst of other work has only a short effect.
 *
 * Threads: one struct for each thread; it starts zeroed. Times are CLOCK_MONOTONIC.
 * Errors: without /proc/thread-self/schedstat, the thread polls again after each hold time. */
#ifndef MAROON_CONTENTION_H
#define MAROON_CONTENTION_H

#include <stdbool.h>
#include <stdint.h>

#define CONTENTION_LONG_YIELD_NS UINT64_C(100000)
#define CONTENTION_WINDOW_NS UINT64_C(10000000)
#define CONTENTION_HOLD_MAX_NS UINT64_C(640000000)

struct contention {
    uint64_t window_end_ns, away_ns;
    uint64_t hold_ns, until_ns;
    uint64_t run_delay_ns; /* the kernel's total at the start of the hold time */
};

/* Calls sched_yield and records it. Returns the time afterwards. */
uint64_t contention_yield(struct contention *contention, uint64_t now_ns);
/* Records a yield. Pure. */
void contention_record(struct contention *contention, uint64_t start_ns, uint64_t end_ns);

/* Starts another hold time if the thread has waited for a core for much of the last one. Pure. */
void contention_renew(struct contention *contention, uint64_t now_ns, uint64_t waited_ns);
/* Call it when contention_is_high differs from what the thread does. Returns whether the thread should block from now on. */
bool contention_decide(struct contention *contention, uint64_t now_ns);

static inline bool contention_is_high(const struct contention *contention, uint64_t now_ns) {
    return now_ns < contention->until_ns;
}

#endif
