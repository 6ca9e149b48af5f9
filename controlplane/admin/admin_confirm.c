#include "controlplane/admin/admin_confirm.h"

#include "controlplane/admin/admin_deploy.h"

enum MHD_Result admin_confirm_archive(struct admin *admin, struct admin_request *request) {
    uint64_t cluster_id, id, seq, owner = 0, takes_over = 0;
    unsigned status;
    char *body;
    if (!admin_request_number(request, "cluster", &cluster_id) ||
        !admin_request_number(request, "id", &id) || !admin_request_number(request, "epoch", &seq))
        return admin_reply_message(request->connection, MHD_HTTP_BAD_REQUEST,
                                   "cluster, id and epoch must be numbers");
    (void)admin_request_number(request, "owner", &owner);
    (void)admin_request_number(request, "take_over", &takes_over);
    /* After a restore, the same epochs have other entries. */
    if (cluster_id != admin->setup.identity->cluster_id)
        return admin_reply_message(request->connection, MHD_HTTP_GONE,
                                   "this node belongs to another cluster");
    const char *why = admin_orders_refused(&admin->setup, &status);
    if (why)
        return admin_reply_message(request->connection, status, why);

    const struct wire_order_owned_archive order = {
        {{.kind = owner ? WIRE_ORDER_OWNED_ARCHIVE : WIRE_ORDER_ARCHIVE}, id, seq},
        owner,
        takes_over != 0};
    status = admin_orders_give(&admin->setup, &order, owner ? sizeof order : sizeof order.archive,
                               &body);
    return admin_reply(request->connection, status, "application/json", body);
}
