#include "controlplane/admin/admin_standby.h"

#include <string.h>

#include "controlplane/admin/admin_loss.h"
#include "controlplane/admin/admin_routes.h"
#include "controlplane/admin/admin_snapshots.h"
#include "controlplane/creation.h"

static const char *reason_to_wait(const struct admin_setup *setup) {
    const struct arbiter_health *health = arbiter_health(setup->arbiter);
    if (arbiter_is_stopped(setup->arbiter))
        return "a restore is in progress";
    if (health->waits_for_older)
        return "this node waits for the nodes of a release before 0.5.0 to stop";
    if (!health->is_empty)
        return health->unlisted ? "this node waits to be added to the cluster"
                                : "this node is starting";
    return arbiter_genesis(setup->arbiter)->cluster_id
               ? "this node's data-dir is empty, so it waits for a leader; check that its volume "
                 "is mounted, and if too many "
                 "disks are lost to elect a leader, run `maroonctl restore`"
               : setup->creation->obstacle;
}

static void add_status(json_t *page, const struct admin_setup *setup) {
    const struct control_config *config = setup->config;
    json_t *status = json_pack(
        "{s:b, s:i, s:i, s:b, s:o, s:o}", "empty", true, "node", config->node_index, "quorum",
        admin_loss_members(setup).quorum, "durable", config->durable, "admin",
        admin_text(config->admin_advertise[0] ? config->admin_advertise : config->admin_listen),
        "loss", admin_loss_json(setup));
    admin_number(status, "processToken", setup->identity->process_token);
    (void)json_object_update_new(page, status);
}

enum MHD_Result admin_standby_answer(struct admin *admin, struct admin_request *request) {
    const char *path = request->route->path;
    const bool is_empty = arbiter_health(admin->setup.arbiter)->is_empty;
    const bool is_for_restore = strncmp(path, LOSS_PATH, strlen(LOSS_PATH)) == 0 ||
                                (request->route->answer == admin_snapshots_key_file &&
                                 arbiter_is_stopped(admin->setup.arbiter));
    if (is_empty && is_for_restore)
        return request->route->answer(admin, request);

    json_t *page = json_pack("{s:s, s:o, s:s}", "status", "waiting", "message",
                             admin_text(reason_to_wait(&admin->setup)), "reason", "busy");
    if (is_empty && strcmp(path, "/v1/status") == 0)
        add_status(page, &admin->setup);
    char *text = json_dumps(page, JSON_COMPACT);
    json_decref(page);
    return admin_reply(request->connection,
                       strcmp(path, "/healthz") ? MHD_HTTP_SERVICE_UNAVAILABLE : MHD_HTTP_OK,
                       "application/json", text);
}
