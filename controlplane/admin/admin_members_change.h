/* The routes that change the membership or move the leader: POST /v1/members, /v1/handover and
 * /v1/leader-zone. The replica decides whether a change is safe. The guards that `force` overrides
 * are here.
 *
 * POST /v1/members changes either the members, or the voters and the quorum. Its body describes the whole
 * result, and names the generation that the caller last saw:
 *
 *   {"generation":"3","members":[0,1,2,3],"voters":[0,1,2],"quorum":2,"force":false}
 *
 * 202 returns the new generation, which a failover may lose until `committedGeneration` reaches it. 409 has
 * a `reason`, a `message`, the `nodes` concerned and the `leader`. After 503, the outcome is unknown.
 *
 * Threads: the loop's. */
#ifndef MAROON_ADMIN_MEMBERS_CHANGE_H
#define MAROON_ADMIN_MEMBERS_CHANGE_H

#include "controlplane/admin/admin_request.h"

admin_handler admin_members_change, admin_handover, admin_leader_zone;

/* Responds to the request that a MAILBOX_UP_MEMBERS_VERDICT is for. `admin` may be NULL. */
void admin_members_verdict(struct admin *admin, const struct mailbox_up *message);

/* Responds with status 503 to every request that is still waiting. */
void admin_members_stop(struct admin *admin);

#endif
