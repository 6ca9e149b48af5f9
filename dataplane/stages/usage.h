/* usage: how much of each cluster limit is in use and when it will be full, for the status page.
 *
 * Forecasts run on service time, so an outage does not distort them. They are not part of the
 * state: a node that restarts has to observe another hour.
 *
 * Threads: the runtime's, between epochs. A zeroed struct is ready for use. */
#ifndef MAROON_STAGES_USAGE_H
#define MAROON_STAGES_USAGE_H

#include "common/forecast.h"
#include "common/mailbox.h"
#include "runtime/capacity.h"

struct usage {
    struct forecast limits[WIRE_SETTINGS_COUNT]; /* by the setting's index */
    struct forecast key_byte_seconds;            /* its rate is where the key store levels off */
    struct {
        uint32_t lasting;
        struct forecast rows;
    } tables[RUNTIME_CAPACITY_TABLES]; /* by number */
};

/* Updates the forecasts and the status page. `now_ns` is CLOCK_MONOTONIC. */
void usage_publish(struct usage *usage, const struct runtime *runtime, uint64_t now_ns,
                   struct mailbox_status *status);

#endif
