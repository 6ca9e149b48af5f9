/* clock: reads the system's clocks. Header-only, so a module can use it without linking common.
 *
 * Threads: any. Errors: none; reading a valid clock cannot fail. */
#ifndef MAROON_SERVER_CLOCK_H
#define MAROON_SERVER_CLOCK_H

#include <stdint.h>
#include <time.h>

static inline struct timespec clock_read(clockid_t clock) {
    struct timespec now;
    clock_gettime(clock, &now);
    return now;
}

static inline uint64_t clock_read_ns(clockid_t clock) {
    struct timespec now = clock_read(clock);
    return (uint64_t)now.tv_sec * 1000000000 + (uint64_t)now.tv_nsec;
}

static inline uint64_t clock_read_us(clockid_t clock) {
    struct timespec now = clock_read(clock);
    return (uint64_t)now.tv_sec * 1000000 + (uint64_t)now.tv_nsec / 1000;
}

/* A cheap monotonic clock that lags by a few milliseconds. */
static inline uint64_t clock_now_ms(void) {
    struct timespec now = clock_read(CLOCK_MONOTONIC_COARSE);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

/* Returns the CLOCK_MONOTONIC time at which a wait of `timeout_us` that starts now ends. */
static inline struct timespec clock_deadline(uint64_t timeout_us) {
    struct timespec until = clock_read(CLOCK_MONOTONIC);
    until.tv_sec += (time_t)(timeout_us / 1000000);
    until.tv_nsec += (long)(timeout_us % 1000000 * 1000);
    if (until.tv_nsec >= 1000000000) {
        until.tv_sec++;
        until.tv_nsec -= 1000000000;
    }
    return until;
}

#endif
