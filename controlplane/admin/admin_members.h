/* The cluster's members as the admin port shows them: GET /v1/members and the alarms.
 * admin_members_change.h has the routes that change them.
 *
 * Threads: the loop's. */
#ifndef MAROON_ADMIN_MEMBERS_H
#define MAROON_ADMIN_MEMBERS_H

#include "controlplane/admin/admin_request.h"

admin_handler admin_members_get;

/* The body of GET /v1/members. The caller owns the reference; NULL without memory. */
json_t *admin_members_json(const struct admin_setup *setup, const struct mailbox_facts *facts);

void admin_members_alarms(const struct admin_setup *setup, const struct mailbox_facts *facts,
                          struct alarms *alarms);

#endif
