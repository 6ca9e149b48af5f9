/* admin_loss: the routes through which `maroonctl accept-loss` runs the steps of controlplane/loss.h.
 *
 *   POST /v1/loss?attempt=N&step=stop
 *                           step=restore&processes=TOKEN,...&dump=SEQ    SEQ 0: from the node's log
 *                           step=fetch&from=NODE&configuration=ID
 *                           step=install
 *                           step=restart                                 ends any attempt
 *   GET  /v1/loss/state     the snapshot that `restore` has written
 *
 * A step runs in the background, and repeating its request has no effect.
 *
 * Threads: the loop's. */
#ifndef MAROON_ADMIN_LOSS_H
#define MAROON_ADMIN_LOSS_H

#include "controlplane/admin/admin_request.h"
#include "controlplane/loss.h"

struct loss_request {
    enum loss_step step;
    uint64_t attempt;
    uint64_t dump_seq;               /* of restore */
    const char *processes;           /* of restore */
    uint64_t from, configuration_id; /* of fetch */
};

/* Starts a step on this node. Returns NULL, or the reason for a refusal. */
const char *admin_loss_begin(const struct admin_setup *setup, const struct loss_request *request);

enum MHD_Result admin_loss_step(struct admin *admin, struct admin_request *request);
enum MHD_Result admin_loss_state(struct admin *admin, struct admin_request *request);

/* Returns the attempt's last step and its outcome, or null if the node has not been stopped. */
json_t *admin_loss_json(const struct admin_setup *setup);

#endif
