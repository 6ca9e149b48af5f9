/* Simulated time, in milliseconds. It also implements common/loop.h for the gateways. */
#ifndef MAROON_TESTS_RULES_CLOCK_H
#define MAROON_TESTS_RULES_CLOCK_H

#include <stddef.h>

#include "common/loop.h"

#define CLOCK_START_MS 10000 /* so 0 can mean "never" */
#define CLOCK_POLL_MS 200

struct loop {
    bool dead; /* its timers no longer fire */
    /* This timer is rounded up to CLOCK_POLL_MS, or polling would take most of the test's time. */
    const struct loop_timer *poll_timer;
};

extern uint32_t now_ms;
extern bool clock_traces;

/* `loop` may be NULL, also for loop_timer_set. Timers that are due together keep their order. */
void clock_after(struct loop *loop, uint32_t delay_ms, loop_timer_handler handler, void *context);
void clock_run_until(uint32_t end_ms);

/* Prints a line with the time if `clock_traces` is set. */
void trace(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* Returns zeroed memory, or aborts. Each seed has its own process, so it need not be freed. */
void *allocate(size_t size_bytes);

#endif
