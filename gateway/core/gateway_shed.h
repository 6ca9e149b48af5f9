/* gateway_shed: decides which requests a queue drops, so that later ones are served in time.
 *
 * Shedding starts when the oldest request has waited `after_us`. From then until the queue is
 * empty, every request that has waited more than a tenth of that is dropped.
 *
 * A shorter burst or failover drops nothing. A backlog must be shed, because at 80% load it
 * would take four times as long to drain as it took to build. This is controlled delay (CoDel:
 * Nichols and Jacobson, 2012) as servers use it.
 *
 * Pure. Threads: the queue's. */
#ifndef MAROON_GATEWAY_SHED_H
#define MAROON_GATEWAY_SHED_H

#include <stdbool.h>
#include <stdint.h>

#define GATEWAY_SHED_PARTS 10

struct gateway_shed {
    uint64_t after_us; /* 0: never */
    bool shedding;
};

/* Whether to drop the oldest request, which has waited `waited_us`. */
static inline bool gateway_shed_is_late(struct gateway_shed *shed, uint64_t waited_us) {
    shed->shedding = shed->after_us && (shed->shedding || waited_us >= shed->after_us);
    return shed->shedding && waited_us > shed->after_us / GATEWAY_SHED_PARTS;
}

/* Call when the queue has become empty by admitting its requests. */
static inline void gateway_shed_drained(struct gateway_shed *shed) {
    shed->shedding = false;
}

#endif
