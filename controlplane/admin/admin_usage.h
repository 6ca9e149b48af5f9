/* The usage of the cluster's limits in /v1/status, in /metrics and as alarms.
 *
 * Threads: the loop's. Everything comes from the status page and the nodes' registrations. */
#ifndef MAROON_ADMIN_USAGE_H
#define MAROON_ADMIN_USAGE_H

#include "controlplane/admin/admin.h"

/* Returns a new object with the members `limits` and `stateBytes`. */
json_t *admin_usage_json(const struct admin_setup *setup);
void admin_usage_metrics(const struct admin_setup *setup, FILE *out);
void admin_usage_alarms(const struct admin_setup *setup, struct alarms *alarms);

/* The memory that a node needs for the current state and idempotency keys. */
uint64_t admin_usage_memory_bytes(const struct admin_setup *setup);

/* Whether this node's disk is too small for its journal, its snapshots and this idempotency-bytes, and why. */
bool admin_usage_disk_refuses(const struct admin_setup *setup, uint64_t key_bytes,
                              char ret_why[CONTROL_WHY_BYTES]);

#endif
