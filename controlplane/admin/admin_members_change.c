#include "controlplane/admin/admin_members_change.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/decimal.h"
#include "common/log.h"
#include "config/config.h"
#include "controlplane/admin/admin_usage.h"
#include "controlplane/arbiter/arbiter_values.h"
#include "controlplane/arbiter/budget.h"
#include "controlplane/membership.h"

#define TIMEOUT_MS 10000

/* A request that waits for the replica or for etcd. */
struct admin_change {
    struct admin_change *next;
    struct admin *admin;
    struct admin_request *request;
    struct loop_timer timer;
    uint64_t nonce;
    uint64_t final_generation; /* of the change's last record */
    char zone[WIRE_ZONE_BYTES];
};

struct refusal {
    const char *reason; /* NULL: the request is not refused */
    uint8_t nodes;
    char message[CONTROL_WHY_BYTES];
};

#define REFUSE(refusal, why, about, ...)                    \
    ((refusal)->reason = (why), (refusal)->nodes = (about), \
     (void)snprintf((refusal)->message, sizeof(refusal)->message, __VA_ARGS__))

static char *dump(json_t *root) {
    char *text = json_dumps(root, JSON_COMPACT);
    json_decref(root);
    return text;
}

static char *refusal_json(const struct admin *admin, const struct refusal *refusal) {
    struct mailbox_facts facts;
    mailbox_facts_read(mailbox_status(admin->setup.mailbox), &facts);
    bool has_leader = facts.role != MAILBOX_ROLE_STARTING && facts.leader != MAILBOX_NODE_NONE;
    return dump(json_pack("{ss so so so}", "reason", refusal->reason, "message",
                          admin_text(refusal->message), "nodes",
                          arbiter_json_of_nodes(refusal->nodes), "leader",
                          has_leader ? json_integer(facts.leader) : json_null()));
}

static enum MHD_Result reply_refusal(struct admin_request *request, const struct refusal *refusal) {
    return admin_reply(request->connection, MHD_HTTP_CONFLICT, "application/json",
                       refusal_json(request->admin, refusal));
}

/* ---- waiting ---- */

static void finish(struct admin_change *change, unsigned status, char *body) {
    struct admin_change **link = &change->admin->changes;
    while (*link != change)
        link = &(*link)->next;
    *link = change->next;
    loop_timer_clear(change->admin->loop, &change->timer);
    admin_request_done(change->request, status, body);
    free(change);
}

static void give_up(void *context) {
    struct admin_change *change = context;
    struct etcd *etcd = arbiter_etcd_client(change->admin->setup.arbiter);
    if (etcd)
        etcd_forget(etcd, change);
    finish(change, MHD_HTTP_SERVICE_UNAVAILABLE,
           admin_message_json("the outcome is unknown: check /v1/members, then retry"));
}

static struct admin_change *start_waiting(struct admin *admin, struct admin_request *request) {
    struct admin_change *change = calloc(1, sizeof *change);
    if (!change)
        return NULL;
    *change = (struct admin_change){
        .next = admin->changes, .admin = admin, .request = request, .nonce = arbiter_random()};
    admin->changes = change;
    loop_timer_set(admin->loop, &change->timer, TIMEOUT_MS, give_up, change);
    return change;
}

void admin_members_stop(struct admin *admin) {
    for (struct admin_change *change = admin->changes, *next; change; change = next) {
        next = change->next;
        give_up(change);
    }
}

/* ---- refusals ---- */

static void explain(enum wire_members_verdict verdict, uint8_t nodes, struct refusal *refusal) {
    char text[MEMBERSHIP_TEXT_BYTES];
    membership_text(nodes, text);
    switch (verdict) {
    case WIRE_MEMBERS_ACCEPTED: return;
    case WIRE_MEMBERS_NOT_LEADER:
        REFUSE(refusal, "not_leader", 0,
               "this node is not the leader: send the request to the leader");
        return;
    case WIRE_MEMBERS_LEVEL:
        REFUSE(refusal, "level", 0,
               "membership changes need level 8: upgrade all nodes, then run maroonctl upgrade");
        return;
    case WIRE_MEMBERS_BUSY:
        REFUSE(refusal, "busy", 0,
               "another change, a failover or a level upgrade is in progress: retry");
        return;
    case WIRE_MEMBERS_CONFLICT:
        REFUSE(refusal, "conflict", 0,
               "the request does not name the current generation: list the members, then retry");
        return;
    case WIRE_MEMBERS_INVALID:
        REFUSE(refusal, "invalid", 0,
               "the change is invalid: change either the members or the voters and quorum, keep "
               "every voter a member, and use a quorum of more than half and at most all of the "
               "voters");
        return;
    case WIRE_MEMBERS_IS_LEADER:
        REFUSE(refusal, "is_leader", nodes,
               "node %s is the leader and cannot remove itself: run maroonctl leader --handover "
               "first",
               text);
        return;
    case WIRE_MEMBERS_UNRECOVERED:
        REFUSE(refusal, "unrecovered", nodes,
               "node %s has not recovered yet: start it, and wait until it has caught up", text);
        return;
    case WIRE_MEMBERS_DIVERGED:
        REFUSE(refusal, "diverged", nodes,
               "the results of node %s differ from the leader's: restart it with an empty data-dir",
               text);
        return;
    case WIRE_MEMBERS_LAGS:
        REFUSE(refusal, "lags", nodes,
               "node %s is more than a second behind the leader: wait until it has caught up",
               text);
        return;
    case WIRE_MEMBERS_SILENT:
        REFUSE(refusal, "silent", nodes,
               "too few of the old or the new voters are responding: start or reconnect node %s",
               text);
        return;
    }
}

static void refuse_embedded(struct refusal *refusal) {
    REFUSE(refusal, "embedded", 0,
           "the embedded arbiter supports only one node: restart this node with etcd-endpoints "
           "and arbiter-import = on first");
}

static bool changes_voters(const struct wire_members *now,
                           const struct wire_members_change *change) {
    return change->voters != now->voters || change->quorum != now->quorum;
}

/* Repeats the replica's first checks, so that the guards see only valid changes of `members`. */
static enum wire_members_verdict precheck(const struct mailbox_facts *facts,
                                          const struct wire_members_change *change) {
    const struct wire_members *now = &facts->members;
    struct wire_members result = {.generation = now->generation + 1,
                                  .members = change->members,
                                  .voters = change->voters,
                                  .quorum = change->quorum};
    if (facts->role != MAILBOX_ROLE_LEADER)
        return WIRE_MEMBERS_NOT_LEADER;
    if (change->generation != now->generation)
        return WIRE_MEMBERS_CONFLICT;
    if (wire_members_joint(now))
        return WIRE_MEMBERS_BUSY;
    return wire_members_valid(&result) &&
                   changes_voters(now, change) != (change->members != now->members)
               ? WIRE_MEMBERS_ACCEPTED
               : WIRE_MEMBERS_INVALID;
}

/* An earlier removal that etcd stores or reports late would otherwise evict a member or a voter. */
static void guard_admission(const struct admin_setup *setup, const struct wire_members *now,
                            const struct wire_members_change *change, struct refusal *refusal) {
    uint8_t admitted =
        (uint8_t)((change->members & ~now->members) | (change->voters & ~now->voters));
    if (admitted && arbiter_listing_is_outdated(setup->arbiter, now))
        REFUSE(refusal, "busy", admitted,
               "etcd has not recorded the previous change (generation %" PRIu64
               ") yet: check that etcd responds, then retry",
               now->generation);
}

static void guard_voters(const struct admin_setup *setup, const struct wire_members_change *change,
                         struct refusal *refusal) {
    const struct arbiter_member *registrations = arbiter_members(setup->arbiter);
    uint8_t crowded = membership_crowded(registrations, change->voters, change->quorum);
    uint8_t count = wire_nodes_count(change->voters);
    char nodes[MEMBERSHIP_TEXT_BYTES];
    const char *zone = crowded ? registrations[__builtin_ctz(crowded)].zone : "";
    if (crowded)
        REFUSE(refusal, "zones", crowded,
               "losing %s%s (node%s %s) would leave %u of %u voters, fewer than the quorum of %u: "
               "use at least three voters in at least three zones, or use --force",
               zone[0] ? "zone " : "the voters without a zone", zone,
               wire_nodes_count(crowded) == 1 ? "" : "s", membership_text(crowded, nodes),
               count - wire_nodes_count(crowded), count, change->quorum);
    else if (membership_is_fragile(setup->config, change->voters, change->quorum))
        REFUSE(refusal, count == 2 ? "two_voters" : "quorum_of_all", change->voters,
               "with durability = memory and a quorum of all %u voters, restarting any of them "
               "stops the cluster "
               "permanently: use at least three voters and a quorum below their number, or use "
               "--force",
               count);
}

static void guard_memory(const struct admin_setup *setup, uint8_t promoted,
                         struct refusal *refusal) {
    uint64_t needed_bytes = admin_usage_memory_bytes(setup);
    for (uint32_t i = 0; i < WIRE_NODES_MAX; i++) {
        uint64_t node_bytes = budget_node_bytes(arbiter_members(setup->arbiter), i, 0);
        if (wire_nodes_have(promoted, i) && node_bytes && node_bytes < needed_bytes)
            REFUSE(refusal, "memory", wire_node_bit(i),
                   "node %" PRIu32 " has %" PRIu64
                   " MiB of memory, but the cluster's data needs %" PRIu64
                   " MiB: restart it with more memory, or use --force",
                   i, node_bytes >> 20, needed_bytes >> 20);
    }
}

/* ---- POST /v1/members ---- */

static bool parse_change(const struct admin_request *request,
                         struct wire_members_change *ret_change, bool *ret_force) {
    json_t *root = admin_request_json(request), *generation, *members, *voters;
    json_int_t quorum = 0;
    uint64_t number = 0;
    int force = 0;
    bool valid = root &&
                 !json_unpack(root, "{so so so sI s?b !}", "generation", &generation, "members",
                              &members, "voters", &voters, "quorum", &quorum, "force", &force) &&
                 !arbiter_json_u64(root, "generation", UINT64_MAX, &number) &&
                 !arbiter_nodes_of_json(members, &ret_change->members) &&
                 !arbiter_nodes_of_json(voters, &ret_change->voters) && quorum >= 0 &&
                 quorum <= WIRE_NODES_MAX;
    json_decref(root);
    ret_change->generation = number;
    ret_change->quorum = (uint8_t)quorum;
    *ret_force = force;
    return valid;
}

static void log_request(const struct wire_members_change *change, bool force) {
    char members[MEMBERSHIP_TEXT_BYTES], voters[MEMBERSHIP_TEXT_BYTES];
    mrn_log_info("members_requested",
                 "generation=%" PRIu64 " members=%s voters=%s quorum=%u force=%d",
                 change->generation, membership_text(change->members, members),
                 membership_text(change->voters, voters), change->quorum, force);
}

enum MHD_Result admin_members_change(struct admin *admin, struct admin_request *request) {
    struct mailbox_down message = {.kind = MAILBOX_DOWN_MEMBERS};
    struct refusal refusal = {0};
    struct mailbox_facts facts;
    bool force;
    if (request->answered)
        return admin_reply_later(request);
    if (!parse_change(request, &message.change, &force))
        return admin_reply_message(
            request->connection, MHD_HTTP_BAD_REQUEST,
            "the body must be a JSON object with generation, members and voters (arrays of "
            "distinct indexes from 0 to 6), quorum (at most 7), and optionally force (a boolean)");
    mailbox_facts_read(mailbox_status(admin->setup.mailbox), &facts);
    bool joint = changes_voters(&facts.members, &message.change);
    if (!arbiter_etcd_client(admin->setup.arbiter))
        refuse_embedded(&refusal);
    else
        explain(precheck(&facts, &message.change), 0, &refusal);
    if (!refusal.reason)
        guard_admission(&admin->setup, &facts.members, &message.change, &refusal);
    if (!refusal.reason && joint && !force)
        guard_voters(&admin->setup, &message.change, &refusal);
    if (!refusal.reason && !force)
        guard_memory(&admin->setup, (uint8_t)(message.change.voters & ~facts.members.voters),
                     &refusal);
    if (refusal.reason)
        return reply_refusal(request, &refusal);
    struct admin_change *change = start_waiting(admin, request);
    if (!change)
        return admin_reply(request->connection, MHD_HTTP_OK, "application/json", NULL);
    change->final_generation = message.change.generation + (joint ? 2 : 1);
    message.nonce = change->nonce;
    log_request(&message.change, force);
    admin->setup.send_down(admin->setup.context, &message);
    return admin_reply_later(request);
}

void admin_members_verdict(struct admin *admin, const struct mailbox_up *message) {
    struct admin_change *change = admin ? admin->changes : NULL;
    struct refusal refusal = {0};
    while (change && change->nonce != message->nonce)
        change = change->next;
    if (!change)
        return;
    explain(message->verdict, message->peer, &refusal);
    if (refusal.reason)
        finish(change, MHD_HTTP_CONFLICT, refusal_json(admin, &refusal));
    else
        finish(
            change, MHD_HTTP_ACCEPTED,
            dump(json_pack("{so}", "generation", arbiter_json_number(change->final_generation))));
}

/* ---- POST /v1/handover ---- */

static void check_successor(const struct admin *admin, const struct mailbox_facts *facts,
                            uint8_t index, struct refusal *refusal) {
    uint8_t node = wire_node_bit(index);
    if (index == admin->setup.config->node_index)
        REFUSE(refusal, "is_leader", node, "node %u is already the leader", index);
    else if (!wire_nodes_have(facts->members.voters, index))
        REFUSE(refusal, "invalid", node,
               "node %u is not a voter: choose a voter, or run maroonctl member promote first",
               index);
    else if (wire_nodes_have(facts->differing, index))
        explain(WIRE_MEMBERS_DIVERGED, node, refusal);
    else if (facts->peer_silence_us[index] > ADMIN_SILENT_US)
        REFUSE(refusal, "silent", node,
               "node %u is not responding: start it, or choose another voter", index);
    else if (wire_nodes_have(facts->amnesiacs, index))
        explain(WIRE_MEMBERS_UNRECOVERED, node, refusal);
}

enum MHD_Result admin_handover(struct admin *admin, struct admin_request *request) {
    const char *to = admin_request_argument(request, "to");
    struct mailbox_down message = {.kind = MAILBOX_DOWN_HANDOVER};
    struct refusal refusal = {0};
    struct mailbox_facts facts;
    uint64_t index = 0;
    if (to && (!decimal_read(to, &index) || index >= WIRE_NODES_MAX))
        return admin_reply_message(request->connection, MHD_HTTP_BAD_REQUEST,
                                   "to must be a node index from 0 to 6");
    mailbox_facts_read(mailbox_status(admin->setup.mailbox), &facts);
    if (facts.role != MAILBOX_ROLE_LEADER)
        REFUSE(&refusal, "not_leader", 0, "this node does not lead");
    else if (to)
        check_successor(admin, &facts, (uint8_t)index, &refusal);
    if (refusal.reason)
        return reply_refusal(request, &refusal);
    message.nodes = to ? wire_node_bit((uint32_t)index) : 0;
    admin->setup.send_down(admin->setup.context, &message);
    return admin_reply_message(request->connection, MHD_HTTP_ACCEPTED, "asked to hand over");
}

/* ---- POST /v1/leader-zone ---- */

static void zone_written(void *context, const struct etcd_answer *answer);

/* The write names the revision that it replaces, so it cannot undo a later request if it is late. */
static void write_zone(struct admin_change *change, uint64_t revision) {
    if (arbiter_prefer_zone(change->admin->setup.arbiter, change->zone, revision, zone_written,
                            change))
        finish(change, MHD_HTTP_INTERNAL_SERVER_ERROR, NULL);
}

static void zone_written(void *context, const struct etcd_answer *answer) {
    if (!answer->error && !answer->succeeded) {
        bool exists = answer->response_count && answer->responses[0].kv_count;
        write_zone(context, exists ? answer->responses[0].kvs[0].mod_revision : 0);
        return;
    }
    char text[64 + ETCD_MESSAGE_MAX] = "the preference is stored";
    if (answer->error)
        snprintf(text, sizeof text, "etcd did not confirm the preference; retry: %s",
                 answer->message);
    finish(context, answer->error ? MHD_HTTP_SERVICE_UNAVAILABLE : MHD_HTTP_OK,
           admin_message_json(text));
}

static bool parse_zone(const struct admin_request *request, char ret_zone[WIRE_ZONE_BYTES]) {
    json_t *root = admin_request_json(request);
    const char *zone;
    bool valid = root && !json_unpack(root, "{ss !}", "zone", &zone) && config_zone_is_valid(zone);
    if (valid)
        snprintf(ret_zone, WIRE_ZONE_BYTES, "%s", zone);
    json_decref(root);
    return valid;
}

enum MHD_Result admin_leader_zone(struct admin *admin, struct admin_request *request) {
    struct refusal refusal = {0};
    char zone[WIRE_ZONE_BYTES];
    if (request->answered)
        return admin_reply_later(request);
    if (!parse_zone(request, zone))
        return admin_reply_message(request->connection, MHD_HTTP_BAD_REQUEST,
                                   "the body must be {\"zone\":\"NAME\"}, with a name of at most "
                                   "31 letters, digits, '-', '_' and '.'; \"\" clears it");
    if (!arbiter_etcd_client(admin->setup.arbiter)) {
        refuse_embedded(&refusal);
        return reply_refusal(request, &refusal);
    }
    struct admin_change *change = start_waiting(admin, request);
    if (!change)
        return admin_reply(request->connection, MHD_HTTP_OK, "application/json", NULL);
    mrn_log_info("leader_zone_requested", "zone=%s", mrn_log_quote(zone));
    snprintf(change->zone, sizeof change->zone, "%s", zone);
    write_zone(change, 0);
    return admin_reply_later(request);
}
