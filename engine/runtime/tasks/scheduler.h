/* scheduler: a turn is one sortable number that says when a durable call next needs attention.
 * Its top bits are one of these kinds:
 *
 *   woken    a counter: the call runs after those that were woken earlier
 *   time     logical time: a sleep, or a delayed start
 *   service  service time, which ignores jumps of logical time: the timeout of a wait
 *   forget   service time: when the result of a finished call is deleted
 *
 * All functions are pure. */
#ifndef MAROON_RUNTIME_TASKS_SCHEDULER_H
#define MAROON_RUNTIME_TASKS_SCHEDULER_H

#include <stdbool.h>
#include <stdint.h>

enum turn_kind { TURN_WOKEN, TURN_TIME, TURN_SERVICE, TURN_FORGET };

#define TURN_SHIFT 62
#define TURN_AT_MAX ((UINT64_C(1) << TURN_SHIFT) - 2)
#define TURN_NEVER UINT64_MAX
/* A flag of TURN_FORGET: the call has an idempotency key. Results without one are deleted early
 * when the state fills up. */
#define TURN_KEYED (UINT64_C(1) << 61)
/* Another, from level 9 on: the time is that of the call's end, so a change of the span applies to it. */
#define TURN_ENDED (UINT64_C(1) << 60)
/* A flag of TURN_WOKEN: the call waits for room (room.h). */
#define TURN_PARKED (UINT64_C(1) << 61)

struct turn {
    uint64_t at, id;
};

static inline bool turn_is_parked(uint64_t turn) {
    return (turn & ~(TURN_PARKED - 1)) == TURN_PARKED;
}

static inline uint64_t turn_make(enum turn_kind kind, uint64_t at) {
    return (uint64_t)kind << TURN_SHIFT | (at < TURN_AT_MAX ? at : TURN_AT_MAX);
}
static inline enum turn_kind turn_kind(uint64_t turn) {
    return (enum turn_kind)(turn >> TURN_SHIFT);
}
static inline uint64_t turn_at(uint64_t turn) {
    return turn & ((UINT64_C(1) << TURN_SHIFT) - 1);
}

#endif
