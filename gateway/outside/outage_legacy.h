/* outage_legacy: outages of a service below level 10.
 *
 * A Claim cannot leave a method out there, so an outage slows the whole service to one call, the *probe*. From
 * level 10 on, pace.h slows only the method.
 *
 * Threads: the loop's. */
#ifndef MAROON_OUTSIDE_OUTAGE_LEGACY_H
#define MAROON_OUTSIDE_OUTAGE_LEGACY_H

#include "gateway/outside/outcome.h"

struct outside_call;

struct outage_legacy {
    struct outcome_outage outage;
    struct outside_call *probe; /* NULL unless `outage.probing` */
};

/* The call was claimed. It becomes the probe if its service needs one. */
void outage_legacy_begin(struct outside_call *call);
/* The call makes no further attempt under this claim. */
void outage_legacy_end(struct outside_call *call);
/* Counts an attempt. One that is still paced shows that the cluster is at level 10, and ends the outage. */
void outage_legacy_count(struct outside_call *call, const struct outcome_verdict *verdict);
/* Returns how long the call must wait for its attempt. The probe is claimed ahead of its time, because the nodes
 * raise an alarm about a service whose calls no gateway has. */
uint64_t outage_legacy_delay_ms(const struct outside_call *call);

static inline bool outage_legacy_is_on(const struct outage_legacy *legacy) {
    return legacy->outage.probing;
}

/* Returns how many more calls the service may have. A probe does not wait for earlier requests. */
static inline uint32_t outage_legacy_room(const struct outage_legacy *legacy, uint32_t room) {
    return legacy->outage.probing ? room && !legacy->probe : room;
}

#endif
