#include "controlplane/admin/admin_loss_legacy.h"

#include <inttypes.h>

#include "common/log.h"

#define FORGIVING_LEVEL_MAX 9 /* releases that know no higher level accept a loss node by node */

/* A node that misses the published epoch knows it only after it has won an election. */
enum MHD_Result admin_loss_legacy_accept(struct admin *admin, struct admin_request *request) {
    const struct mailbox_down message = {.kind = MAILBOX_DOWN_ACCEPT_LOSS};
    struct mailbox_facts facts;
    if (arbiter_genesis(admin->setup.arbiter)->protocol_version > FORGIVING_LEVEL_MAX)
        return admin_reply_message(request->connection, MHD_HTTP_CONFLICT,
                                   "at this level, accepting a loss is a restore: run `maroonctl "
                                   "accept-loss` of the nodes' release");
    mailbox_facts_read(mailbox_status(admin->setup.mailbox), &facts);
    mrn_log_warning("loss_accepted",
                    "held_seq=%" PRIu64 " bound_seq=%" PRIu64 " missing_seq=%" PRIu64,
                    facts.acknowledged_seq, facts.damage.bound_seq, facts.damage.missing_seq);
    admin->setup.send_down(admin->setup.context, &message);
    return admin_reply_message(request->connection, MHD_HTTP_ACCEPTED, "the loss is accepted");
}
