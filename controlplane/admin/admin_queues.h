/* admin_queues: the queues of durable methods in the status, the metrics and the alarms.
 *
 * Threads: the control plane's. The figures come from the status page, and lag by a moment. */
#ifndef MAROON_ADMIN_QUEUES_H
#define MAROON_ADMIN_QUEUES_H

#include <jansson.h>
#include <stdio.h>

#include "common/alarms.h"
#include "common/mailbox.h"

/* Returns a new array, which the caller owns. */
json_t *admin_queues_json(const struct mailbox_status *status);
void admin_queues_metrics(const struct mailbox_status *status, FILE *out);
void admin_queues_alarms(const struct mailbox_status *status, struct alarms *alarms);

#endif
