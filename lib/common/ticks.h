/* ticks: the processor's time stamp counter, whose frequency is rte_get_tsc_hz(). It is for code that
 * cannot afford clock_gettime, and does not link DPDK.
 *
 * Threads: any. Errors: none. */
#ifndef MAROON_TICKS_H
#define MAROON_TICKS_H

#include <stdint.h>

static inline uint64_t ticks_now(void) {
#ifdef __x86_64__
    return __builtin_ia32_rdtsc();
#else
    uint64_t ticks;
    __asm__ volatile("mrs %0, cntvct_el0" : "=r"(ticks));
    return ticks;
#endif
}

#endif
