#include "controlplane/admin/admin_revoked.h"

#include <stdlib.h>
#include <string.h>

#include "controlplane/membership.h"
#include "controlplane/revocation/revoker.h"
#include "maroon/error.h"
#include "security/report.h"
#include "security/security.h"

#define BAD_NAME                                                                                 \
    "name must be 1 to 63 characters of a-z, 0-9, '.', '_' and '-', and start with a letter or " \
    "digit"

struct user {
    bool is_node;
    char text[32 + REPORT_ADDRESS_BYTES];
};

/* Whether this node, a peer that is connected to it or the caller has this name. */
static bool find_user(const struct admin_request *request, const char *name,
                      struct user *ret_user) {
    const struct control_config *config = request->admin->setup.config;
    struct identity *identity = security_identity(config->security);
    bool own = identity && strcmp(identity_facts(identity)->own.name, name) == 0;
    struct report_peer peer;
    char address[REPORT_ADDRESS_BYTES];
    identity_release(identity);
    *ret_user = (struct user){.is_node = own};
    if (own) {
        snprintf(ret_user->text, sizeof ret_user->text, "node %u", config->node_index);
    } else if (security_report_name_in_use(security_report(config->security), name, &peer)) {
        ret_user->is_node = peer.role == WIRE_ROLE_NODE;
        snprintf(ret_user->text, sizeof ret_user->text, "the %s at %s",
                 ret_user->is_node ? "node" : "gateway", report_peer_address(&peer, address));
    } else if (strcmp(request->caller.name, name) == 0) {
        snprintf(ret_user->text, sizeof ret_user->text, "the caller of this request");
    }
    return ret_user->text[0] != '\0';
}

/* What `maroonctl cert revoke` needs to know before and after it revokes a name. */
static json_t *describe_name(const struct admin_request *request, const char *name) {
    const struct admin_setup *setup = &request->admin->setup;
    const struct arbiter_member *members = arbiter_members(setup->arbiter);
    json_t *admins = json_array();
    struct user user;
    struct mailbox_facts facts;
    mailbox_facts_read(mailbox_status(setup->mailbox), &facts);
    uint8_t listed = membership_newest(setup->arbiter, &facts).members;
    for (uint8_t i = 0; listed >> i; i++) /* by index, with null where there is no member */
        (void)json_array_append_new(admins,
                                    !wire_nodes_have(listed, i)
                                        ? json_null()
                                        : admin_text(members[i].removed ? "" : members[i].admin));
    bool used = find_user(request, name, &user);
    json_t *object = json_pack(
        "{s:i, s:s, s:b, s:b, s:s?, s:b, s:b, s:o}", "node", setup->config->node_index, "mode",
        security_mode_name(security_mode(setup->config->security)), "revoked",
        revocations_contain(revoker_names(setup->revoker), name), "backedUp",
        revoker_backed_up(setup->revoker), "usedBy", used ? user.text : NULL, "usedByNode",
        user.is_node, "usedByCaller", strcmp(request->caller.name, name) == 0, "admins", admins);
    if (object)
        admin_number(object, "clusterId", setup->identity->cluster_id);
    return object;
}

/* A partial list would be worse than none, so this returns NULL if any name is left out. */
static json_t *list_names(const struct revoker *revoker) {
    const struct revocations *names = revoker_names(revoker);
    json_t *array = json_array();
    for (uint32_t i = 0; i < revocations_count(names); i++)
        if (json_array_append_new(array, json_string(revocations_name(names, i)))) {
            json_decref(array);
            return NULL;
        }
    return json_pack("{s:o, s:b}", "names", array, "backedUp", revoker_backed_up(revoker));
}

enum MHD_Result admin_revoked_get(struct admin *admin, struct admin_request *request) {
    const char *name = admin_request_argument(request, "name");
    if (name && !identity_name_is_valid(name))
        return admin_reply_message(request->connection, MHD_HTTP_BAD_REQUEST, BAD_NAME);
    json_t *object = name ? describe_name(request, name) : list_names(admin->setup.revoker);
    char *body = object ? json_dumps(object, JSON_COMPACT) : NULL;
    json_decref(object);
    return admin_reply(request->connection, MHD_HTTP_OK, "application/json", body);
}

static void on_revoked(void *request, int error, const char *text) {
    unsigned status = !error                  ? MHD_HTTP_OK
                      : error == MRN_ERR_FULL ? MHD_HTTP_CONFLICT
                                              : MHD_HTTP_SERVICE_UNAVAILABLE;
    admin_request_done(request, status, admin_message_json(error ? text : "revoked"));
}

enum MHD_Result admin_revoke(struct admin *admin, struct admin_request *request) {
    if (request->answered)
        return admin_reply_later(request);
    struct revoker *revoker = admin->setup.revoker;
    const char *name = admin_request_argument(request, "name");
    const char *force = admin_request_argument(request, "force");
    struct user user;
    if (!admin->setup.config->security)
        return admin_reply_message(request->connection, MHD_HTTP_CONFLICT,
                                   "security is off on this node, so it checks no certificates; "
                                   "set identity-file first");
    if (!name || !identity_name_is_valid(name))
        return admin_reply_message(request->connection, MHD_HTTP_BAD_REQUEST, BAD_NAME);
    if (force && strcmp(force, "1") != 0)
        return admin_reply_message(request->connection, MHD_HTTP_BAD_REQUEST,
                                   "force must be 1 or absent");
    if (!force && !revocations_contain(revoker_names(revoker), name) &&
        find_user(request, name, &user)) {
        char text[REVOKER_TEXT_BYTES];
        snprintf(text, sizeof text,
                 "\"%.63s\" is the name of %s; give it another identity first, or revoke with "
                 "--force (force=1)",
                 name, user.text);
        return admin_reply_message(request->connection, MHD_HTTP_CONFLICT, text);
    }
    revoker_revoke(revoker, name, on_revoked, request);
    return admin_reply_later(request);
}
