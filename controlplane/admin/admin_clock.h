/* admin_clock: reports how logical time and the wall clocks differ, and submits the commands that
 * correct logical time (protocol.md §4).
 *
 *   POST /v1/clock/confirm?nonce=N    jump forward to the wall clocks
 *   POST /v1/clock/rewind?nonce=N     move back to them
 *
 * Both are admin commands, as in admin_deploy.h. Threads: the loop's. */
#ifndef MAROON_ADMIN_CLOCK_H
#define MAROON_ADMIN_CLOCK_H

#include "common/metrics.h"
#include "controlplane/admin/admin_request.h"

admin_handler admin_clock_confirm, admin_clock_rewind;

/* Precedes the command with this nonce that resumes all durable calls. If they were paused by a
 * restore, it confirms the jump to the present. */
void admin_clock_resume(const struct admin_setup *setup, uint64_t nonce);

/* `clock` of /v1/status, owned by the caller: null if too few clocks are known. */
json_t *admin_clock_json(const struct mailbox_facts *facts);
void admin_clock_alarms(const struct mailbox_facts *facts, struct alarms *alarms);
void admin_clock_metric(struct metric metric, int64_t offset_us);

#endif
