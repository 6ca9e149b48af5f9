/* admin_loss_legacy: POST /v1/accept-loss, which scripts and older releases of maroonctl send to each node.
 *
 * Below level 10, the node only stops waiting. From level 10, that could reuse the keys and ids of lost calls, so
 * the nodes run the steps of controlplane/loss.h by themselves. No node gives another a command. Each one polls the
 * statuses of all members, and derives its own next step:
 *
 *   accepted --all nodes that respond have the request, and the loss is real--> stop --> ... --> restart
 *       \--a minute has passed, or the cluster serves--> nothing has changed
 *
 * The attempt's id is derived from the processes that take part, so nodes with different views never cooperate.
 * Any doubt ends in a restart, which is safe at any time.
 *
 * Threads: the loop's. */
#ifndef MAROON_ADMIN_LOSS_LEGACY_H
#define MAROON_ADMIN_LOSS_LEGACY_H

#include "controlplane/admin/admin_request.h"

admin_handler admin_loss_legacy_accept;

void admin_loss_legacy_stop(struct admin *admin);

#endif
