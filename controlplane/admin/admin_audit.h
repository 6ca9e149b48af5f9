/* admin_audit: the audit log of a secured node (docs/reference/admin-api.md has the format).
 *
 * Each record goes to the node's log at once, and to audit.log through audit_file.h. Every function
 * accepts NULL for `audit`, which stands for a node with security off, and then does nothing.
 * Threads: the loop's. */
#ifndef MAROON_ADMIN_AUDIT_H
#define MAROON_ADMIN_AUDIT_H

#include "controlplane/admin/admin_request.h"

/* The loop calls `progress` when admin_audit_is_written may have changed. NULL without memory. */
struct admin_audit *admin_audit_open(struct loop *loop, const char *directory,
                                     loop_timer_handler progress, void *context);
void admin_audit_close(struct admin_audit *audit);

/* Records that a change is about to start. Returns the position for which the change should wait, or 0
 * if it should not wait, as when the disk has stalled. */
uint64_t admin_audit_start(struct admin_audit *audit, struct admin_request *request,
                           const char *method, const char *path);
bool admin_audit_is_written(struct admin_audit *audit, uint64_t position);

/* Records the response to a change that was started, or else a data access. Repeats of an access are
 * counted, and written as one record later. */
void admin_audit_result(struct admin_audit *audit, struct admin_request *request,
                        const char *method, const char *path, unsigned status);

void admin_audit_refusal(struct admin_audit *audit, struct admin_request *request,
                         const char *method, const char *path, unsigned status, const char *reason);

void admin_audit_alarms(struct admin_audit *audit, struct alarms *alarms);

#endif
