#include "controlplane/admin/admin_members.h"

#include "common/clock.h"
#include "controlplane/arbiter/arbiter_values.h"
#include "controlplane/membership.h"

#define JOINT_ALARM_MS 10000
#define UNSTARTED_ALARM_MS 60000

static const char *role_of(const struct wire_members *members, uint8_t index) {
    bool votes = wire_nodes_have(members->voters, index);
    if (wire_members_joint(members) && votes != wire_nodes_have(members->next_voters, index))
        return votes ? "demoting" : "promoting";
    return votes ? "voter" : "non-voter";
}

static const char *own_state(enum mailbox_node_role role) {
    if (role == MAILBOX_ROLE_QUARANTINED)
        return "diverged";
    return role == MAILBOX_ROLE_LEADER || role == MAILBOX_ROLE_FOLLOWER ? "ok" : "recovering";
}

static const char *peer_state(const struct arbiter_member *registration,
                              const struct mailbox_facts *facts, uint8_t index) {
    if (!arbiter_is_registered(registration))
        return "not-started";
    if (wire_nodes_have(facts->differing, index))
        return "diverged";
    if (facts->peer_silence_us[index] > ADMIN_SILENT_US)
        return "silent";
    return wire_nodes_have(facts->amnesiacs, index) ? "recovering" : "ok";
}

static json_t *member_json(const struct admin_setup *setup, const struct mailbox_facts *facts,
                           const struct wire_members *members, uint8_t index) {
    static const struct arbiter_member none;
    const struct arbiter_member *registration = &arbiter_members(setup->arbiter)[index];
    if (!arbiter_is_registered(registration))
        registration = &none;
    bool self = index == setup->config->node_index;
    uint64_t executed = self ? facts->exec_seq : facts->peer_exec_seq[index];
    uint64_t newest = facts->exec_seq;
    if (facts->leader < WIRE_NODES_MAX && facts->peer_exec_seq[facts->leader] > newest)
        newest = facts->peer_exec_seq[facts->leader];
    uint64_t lag_ns = self ? 0 : facts->peer_lag_ns[index];
    bool lag_known =
        facts->role == MAILBOX_ROLE_LEADER && registration != &none && lag_ns != UINT64_MAX;
    return json_pack("{si ss so so so ss so so}", "index", index, "role", role_of(members, index),
                     "zone", admin_text(registration->zone), "address",
                     admin_text(registration->address), "admin", admin_text(registration->admin),
                     "state",
                     self ? own_state(facts->role) : peer_state(registration, facts, index),
                     "lagEpochs", arbiter_json_number(newest > executed ? newest - executed : 0),
                     "lagUs", lag_known ? arbiter_json_number(lag_ns / 1000) : json_null());
}

json_t *admin_members_json(const struct admin_setup *setup, const struct mailbox_facts *facts) {
    struct wire_members members = membership_newest(setup->arbiter, facts);
    uint64_t committed = arbiter_listed(setup->arbiter).generation;
    if (facts->committed_members.generation > committed)
        committed = facts->committed_members.generation;
    bool has_leader = facts->role != MAILBOX_ROLE_STARTING && facts->leader != MAILBOX_NODE_NONE;
    json_t *array = json_array();
    for (uint8_t i = 0; i < WIRE_NODES_MAX; i++)
        if (wire_nodes_have(members.members, i) &&
            json_array_append_new(array, member_json(setup, facts, &members, i))) {
            json_decref(array);
            return NULL;
        }
    return json_pack("{so so sb si si so si so so}", "generation",
                     arbiter_json_number(members.generation), "committedGeneration",
                     arbiter_json_number(committed), "joint", wire_members_joint(&members),
                     "quorum", members.quorum, "nextQuorum", members.next_quorum, "leader",
                     has_leader ? json_integer(facts->leader) : json_null(), "self",
                     setup->config->node_index, "preferredZone",
                     admin_text(arbiter_leader_zone(setup->arbiter)), "members", array);
}

enum MHD_Result admin_members_get(struct admin *admin, struct admin_request *request) {
    struct mailbox_facts facts;
    mailbox_facts_read(mailbox_status(admin->setup.mailbox), &facts);
    json_t *root = admin_members_json(&admin->setup, &facts);
    char *body = json_dumps(root, JSON_COMPACT);
    json_decref(root);
    return admin_reply(request->connection, MHD_HTTP_OK, "application/json", body);
}

/* ---- alarms ---- */

static bool has_lasted(uint64_t since_ms, uint64_t duration_ms) {
    return since_ms && clock_now_ms() - since_ms >= duration_ms;
}

void admin_members_alarms(const struct admin_setup *setup, const struct mailbox_facts *facts,
                          struct alarms *alarms) {
    const struct membership *membership = setup->membership;
    struct wire_members members = membership_newest(setup->arbiter, facts);
    char nodes[MEMBERSHIP_TEXT_BYTES];
    uint8_t unstarted = 0;
    for (uint32_t i = 0; membership && i < WIRE_NODES_MAX; i++)
        if (has_lasted(membership->unstarted_since_ms[i], UNSTARTED_ALARM_MS))
            unstarted |= wire_node_bit(i);
    uint8_t crowded =
        membership_crowded(arbiter_members(setup->arbiter), members.voters, members.quorum);
    if (membership && has_lasted(membership->joint_since_ms, JOINT_ALARM_MS))
        ALARM_RAISE(alarms, membership_joint,
                    membership_text(wire_members_voting(&members), nodes));
    if (unstarted)
        ALARM_RAISE(alarms, member_not_started, membership_text(unstarted, nodes));
    if (crowded)
        ALARM_RAISE(alarms, zone_placement, membership_text(crowded, nodes));
    if (membership_is_fragile(setup->config, members.voters, members.quorum))
        ALARM_RAISE(alarms, no_restart_tolerated, membership_text(members.voters, nodes));
}
