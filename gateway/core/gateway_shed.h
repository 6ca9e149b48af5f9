/* gateway_shed: which requests a queue gives up, so that those behind them are in time again.
 *
 *   keeps all --the oldest has waited after_us--> sheds all that have waited a tenth of that --is empty--> keeps all
 *
 * A burst or a change of leader that is over sooner passes untouched. A backlog does not: at 80 % load it would stay for four times
 * as long as it took to build. This is controlled delay (CoDel: Nichols and Jacobson, 2012) as servers use it.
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

/* Is the oldest one, which has waited so long, to be given up? */
static inline bool gateway_shed_is_late(struct gateway_shed *shed, uint64_t waited_us) {
    shed->shedding = shed->after_us && (shed->shedding || waited_us >= shed->after_us);
    return shed->shedding && waited_us > shed->after_us / GATEWAY_SHED_PARTS;
}

/* The queue has become empty because there was room for all that it had. */
static inline void gateway_shed_drained(struct gateway_shed *shed) {
    shed->shedding = false;
}

#endif
