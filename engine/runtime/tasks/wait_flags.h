/* Flags of mrn_task_wait that only the TypeScript engine uses (docs/internals/abi.md).
 *
 * Engines of different releases pass different ones for the same method, so a playback compares none of them. */
#ifndef MAROON_RUNTIME_TASKS_WAIT_FLAGS_H
#define MAROON_RUNTIME_TASKS_WAIT_FLAGS_H

#include <stdbool.h>
#include <stdint.h>

enum { WAIT_CLOCK_LOW = 16, WAIT_CLOCK_HIGH = 32, WAIT_TICKS = 64 };

static inline bool tasks_reads_clock(uint64_t flags) {
    return flags & (WAIT_CLOCK_LOW | WAIT_CLOCK_HIGH);
}

#endif
