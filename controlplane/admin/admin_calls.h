/* admin_calls: what the admin port reports about application calls on this node (docs/how-to/log.md).
 *
 *   GET /v1/logs?after=SEQUENCE&application=NAME&reads=1     log lines, oldest first
 *   /metrics                                                 calls by method and code; failures
 *   /v1/status, /v1/tasks/clock                              scheduled methods that fail
 *
 * Threads: the control plane's. Nothing here makes the execute stage wait. */
#ifndef MAROON_ADMIN_CALLS_H
#define MAROON_ADMIN_CALLS_H

#include "controlplane/admin/admin_deploy.h"

/* Returns the HTTP status. The caller frees *ret_body, which is NULL without memory. */
unsigned admin_calls_logs(const struct admin_setup *setup, admin_argument argument, void *context,
                          char **ret_body);

void admin_calls_metrics(const struct admin_setup *setup, FILE *out);

void admin_calls_alarms(const struct admin_setup *setup, struct alarms *alarms);

/* Adds "failures" to each scheduled method in the array and, unless that is 0, "failedCode" and
 * "failedCall". */
void admin_calls_schedules(const struct call_stats *stats, json_t *methods);

#endif
