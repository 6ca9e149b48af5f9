/* admin_loss: the routes through which `maroonctl restore` and `accept-loss` run the steps of controlplane/loss.h.
 *
 *   POST /v1/loss?attempt=N&step=stop
 *                           step=restore&processes=TOKEN,...&dump=SEQ    SEQ 0: from the node's log
 *                           step=restore&processes=...&empty=NODES&backup=1[&cluster=ID][&epoch=SEQ|&time=US][&force=1]
 *                           step=fetch&from=NODE&configuration=ID[&address=ADMIN]     the address of an empty source
 *                           step=install
 *                           step=restart                                 ends any attempt
 *   GET  /v1/loss/state     the snapshot that `restore` has written
 *   GET  /v1/loss/omitted   the external writes that it leaves out
 *
 * A step runs in the background, and repeating its request has no effect.
 *
 * Threads: the loop's. */
#ifndef MAROON_ADMIN_LOSS_H
#define MAROON_ADMIN_LOSS_H

#include "controlplane/admin/admin_request.h"
#include "controlplane/loss.h"

enum MHD_Result admin_loss_step(struct admin *admin, struct admin_request *request);
enum MHD_Result admin_loss_state(struct admin *admin, struct admin_request *request);
enum MHD_Result admin_loss_omitted(struct admin *admin, struct admin_request *request);

/* The members that a restored cluster gets. */
struct wire_members admin_loss_members(const struct admin_setup *setup);

/* Returns the attempt's last step and its outcome, or null if the node has not been stopped. */
json_t *admin_loss_json(const struct admin_setup *setup);

#endif
