/* Follows the cluster's membership: gives DIRECTORY frames to the session table, and tells the core
 * and the reads which of the table's records are members.
 *
 * A slot is the number of a node's record, and is what the core calls a node. It is unrelated to
 * the node's index. Until a DIRECTORY arrives, every seed counts as a voter. */
#include "gateway/client_internal.h"

#include <string.h>

#define RESPONDING_US 1500000 /* an idle member responds once a second */
#define POLL_US 1000000

static_assert(MRN_GATEWAY_ZONE_BYTES == WIRE_ZONE_BYTES, "zones are copied whole");

static bool responds(const struct mrn_gateway *g, const struct net_peer *node) {
    return node->heard_us && g->now_us - node->heard_us < RESPONDING_US;
}

/* Converts a set of indexes to a set of slots. */
static uint8_t slots_of(const struct mrn_gateway *g, uint8_t indexes) {
    uint8_t slots = 0;
    for (uint8_t slot = 0; slot < WIRE_NODES_MAX; slot++)
        if (g->peers[slot]->role && wire_nodes_have(indexes, g->peers[slot]->index))
            slots |= wire_node_bit(slot);
    return slots;
}

static void reset_if_reused(struct mrn_gateway *g, uint8_t slot) {
    const struct net_peer *node = g->peers[slot];
    struct member_slot *last = &g->members.slots[slot];
    bool other_index = last->index != NET_INDEX_UNKNOWN && last->index != node->index;
    bool other_store = last->incarnation && node->session && last->incarnation != node->incarnation;
    if (g->members.directory.known && (other_index || other_store)) {
        gateway_core_reset_node(g->core, slot);
        gateway_reads_reset_node(&g->reads, slot);
        last->incarnation = 0;
    }
    last->index = node->index;
    if (node->session)
        last->incarnation = node->incarnation;
}

void gateway_members_update(struct mrn_gateway *g) {
    struct members *m = &g->members;
    struct gateway_reads_members slots = {0};
    uint8_t used = 0;
    for (uint8_t slot = 0; slot < WIRE_NODES_MAX; slot++) {
        reset_if_reused(g, slot);
        if (g->peers[slot]->role) {
            used |= wire_node_bit(slot);
            m->slot_count = (uint8_t)(slot + 1);
        }
    }
    if (m->follows) {
        const char *zone = net_zone(g->net);
        slots.members = slots_of(g, m->directory.view.members.members);
        slots.voters = slots_of(g, wire_members_voting(&m->directory.view.members));
        slots.local = slots_of(g, gateway_directory_in_zone(&m->directory, zone));
        slots.prefers_local = zone[0] != '\0';
    }
    if (!slots.voters) /* no directory, or one without the address of any voter */
        slots = (struct gateway_reads_members){.members = used, .voters = used};
    m->member_slots = slots.members;
    m->voter_slots = slots.voters;
    gateway_core_set_members(g->core, slots.members, slots.voters);
    gateway_reads_set_members(&g->reads, &slots);
    if (!wire_nodes_have(slots.members, g->leader))
        g->leader = 255;
}

enum wire_drop gateway_members_take(struct mrn_gateway *g, uint8_t slot,
                                    const struct wire_frame *frame) {
    struct members *m = &g->members;
    const struct net_peer *from = g->peers[slot];
    if (from->index >= WIRE_NODES_MAX)
        return WIRE_DROP_STALE;
    uint8_t responding = 0;
    for (uint8_t i = 0; i < WIRE_NODES_MAX; i++)
        if (g->peers[i]->index < WIRE_NODES_MAX && responds(g, g->peers[i]))
            responding |= wire_node_bit(g->peers[i]->index);
    m->slots[slot].poll_at_us = g->now_us + RESPONDING_US;
    const struct gateway_directory_sender sender = {from->index, from->incarnation};
    if (!gateway_directory_merge(&m->directory, g->now_us, (const void *)frame->payload, sender,
                                 responding) &&
        m->follows)
        return WIRE_DROP_NONE;
    m->follows = true;
    net_session_set_directory(g->port.sessions, m->directory.view.nodes,
                              m->directory.view.members.members);
    gateway_members_update(g);
    return WIRE_DROP_NONE;
}

/* A node responds to LIMITS with DIRECTORY. Nodes that are not members are asked too, because the
 * view may have come from a node that lags. */
void gateway_members_poll(struct mrn_gateway *g) {
    struct members *m = &g->members;
    gateway_members_update(g);
    const bool asks = m->directory.known || !g->search.has_chosen;
    for (uint8_t slot = 0; asks && slot < m->slot_count; slot++) {
        if (!g->peers[slot]->session || g->now_us < m->slots[slot].poll_at_us)
            continue;
        m->slots[slot].poll_at_us = g->now_us + POLL_US;
        gateway_limits_say(g, slot);
    }
}

void gateway_members_open(struct mrn_gateway *g) {
    for (uint8_t slot = 0; slot < WIRE_NODES_MAX; slot++) {
        g->peers[slot] = net_session_peer(g->port.sessions, slot);
        g->members.slots[slot].index = NET_INDEX_UNKNOWN;
    }
    gateway_members_update(g);
}

/* ---- the list for other threads ---- */

static void describe(const struct mrn_gateway *g, const struct net_peer *node,
                     struct mrn_gateway_member *member) {
    member->ipv4 = node->address.ipv4;
    member->port = node->address.port;
    member->heard = responds(g, node);
    member->is_seed = net_session_at_configured(g->port.sessions, node);
    member->path_bytes = net_session_path(g->port.sessions, node).takes_bytes;
}

uint8_t gateway_members_list(const struct mrn_gateway *g, uint8_t leader_slot,
                             struct mrn_gateway_members *ret_members) {
    const struct members *m = &g->members;
    const struct wire_directory *view = &m->directory.view;
    uint8_t listed = m->follows ? view->members.members : m->member_slots, leader = 255;
    *ret_members = (struct mrn_gateway_members){
        .from_cluster = m->follows, .generation = m->follows ? view->members.generation : 0};
    for (uint8_t i = 0; i < WIRE_NODES_MAX; i++) {
        if (!wire_nodes_have(listed, i))
            continue;
        const struct net_peer *node =
            m->follows ? net_session_node(g->port.sessions, i) : g->peers[i];
        if (leader_slot != 255 && node == g->peers[leader_slot])
            leader = (uint8_t)ret_members->count;
        struct mrn_gateway_member *member = &ret_members->members[ret_members->count++];
        member->index = i;
        member->votes = !m->follows || wire_nodes_have(wire_members_voting(&view->members), i);
        if (m->follows)
            memcpy(member->zone, view->nodes[i].zone, sizeof member->zone);
        if (node && node->role)
            describe(g, node, member);
    }
    return leader;
}

void mrn_gateway_members(struct mrn_gateway *g, struct mrn_gateway_members *ret_members) {
    pthread_mutex_lock(&g->mutex);
    *ret_members = g->members_told;
    pthread_mutex_unlock(&g->mutex);
}
