#include "reader/nodes_view.h"

#include <stdio.h>
#include <string.h>

void nodes_view_init(struct nodes_view *ret_view, const char *admin) {
    *ret_view = (struct nodes_view){0};
    for (uint32_t i = 0; i < WIRE_NODES_MAX; i++) {
        char address[CONFIG_ENTRY_BYTES];
        config_list_entry(admin, i, address);
        if (strcmp(address, "none") != 0)
            memcpy(ret_view->slot[ret_view->configured++].address, address, sizeof address);
    }
    ret_view->count = ret_view->configured + WIRE_NODES_MAX;
    for (uint32_t i = 0; i < ret_view->count; i++)
        ret_view->slot[i].index = -1;
}

static bool is_leader(const struct node_state *node) {
    return !strcmp(node->role, "leader");
}

static bool takes_part(const struct nodes_view *view, uint32_t slot) {
    const struct node_state *node = &view->node[slot];
    return view->slot[slot].listed && node->reachable &&
           (is_leader(node) || !strcmp(node->role, "follower"));
}

bool nodes_view_is_usable(const struct nodes_view *view, uint32_t slot) {
    return takes_part(view, slot) && view->node[slot].cluster_id == view->cluster_id;
}

const char *nodes_view_address(const struct nodes_view *view, uint32_t place) {
    for (uint32_t i = 0; i < view->count; i++)
        if (view->slot[i].listed && place-- == 0)
            return view->slot[i].address;
    return NULL;
}

/* ---- matching slots with members ---- */

/* The member that a configured address leads to, or last led to. -1: none is known. */
static int member_at(const struct nodes_view *view, uint32_t slot) {
    const struct membership *membership = &view->membership;
    const struct node_state *node = &view->node[slot];
    int index = view->slot[slot].index;
    if (node->reachable && node->cluster_id != membership->cluster_id)
        return -1;
    if (node->reachable && index >= 0)
        return index;
    for (int i = 0; i < WIRE_NODES_MAX; i++)
        if (!strcmp(membership->admin[i], view->slot[slot].address))
            return i;
    return index;
}

/* The configured slot for this member, preferably one that responds. -1: there is none. */
static int configured_slot(const struct nodes_view *view, int index) {
    int found = -1;
    for (uint32_t i = 0; i < view->configured; i++)
        if (member_at(view, i) == index &&
            (found < 0 || view->node[i].reachable > view->node[found].reachable))
            found = (int)i;
    return found;
}

static void set_address(struct nodes_view *view, uint32_t slot, const char *address) {
    if (!strcmp(view->slot[slot].address, address))
        return;
    view->slot[slot] = (struct node_slot){.index = -1};
    view->node[slot] = (struct node_state){0};
    snprintf(view->slot[slot].address, sizeof view->slot[slot].address, "%s", address);
}

/* Whether a configured address is, or responds as, the member's registered one. */
static bool is_covered(const struct nodes_view *view, int configured, const char *registered) {
    if (configured >= 0 && view->node[configured].reachable)
        return true;
    for (uint32_t i = 0; i < view->configured; i++)
        if (!strcmp(view->slot[i].address, registered))
            return true;
    return false;
}

static void list_member(struct nodes_view *view, int index) {
    const struct membership *membership = &view->membership;
    const char *registered = membership->admin[index];
    bool is_member = membership->members >> index & 1;
    uint32_t own = view->configured + (uint32_t)index;
    int configured = is_member ? configured_slot(view, index) : -1;
    bool contacts = is_member && !is_covered(view, configured, registered);
    set_address(view, own, contacts ? registered : "");
    bool lists_own = view->slot[own].address[0] && (configured < 0 || view->node[own].reachable);
    view->slot[own].listed = lists_own;
    if (!lists_own && configured < 0)
        return;
    struct node_slot *slot = &view->slot[lists_own ? own : (uint32_t)configured];
    slot->listed = true;
    slot->member = index;
    slot->voter = membership->voters >> index & 1;
}

/* A configured address that leads to no member stays listed while it responds, because it may belong to a
 * restored cluster. If it is silent, it is taken for a removed node, unless the members have never
 * changed. */
static void list_slots(struct nodes_view *view) {
    for (uint32_t i = 0; i < view->configured; i++) {
        bool may_be_node = view->node[i].reachable || !view->membership.generation;
        view->slot[i].listed = member_at(view, i) < 0 && may_be_node;
        view->slot[i].member = -1;
        view->slot[i].voter = true;
    }
    for (int index = 0; index < WIRE_NODES_MAX; index++)
        list_member(view, index);
    if (!nodes_view_address(view, 0))
        view->slot[0].listed = true;
}

/* ---- the cluster ---- */

/* Whether the known cluster last had a member at the slot's address. */
static bool had_member(const struct nodes_view *view, uint32_t slot) {
    const struct membership *membership = &view->membership;
    int index = view->slot[slot].index;
    for (int i = 0; i < WIRE_NODES_MAX; i++)
        if (!strcmp(membership->admin[i], view->slot[slot].address))
            return true;
    if (index < 0)
        return !membership->generation;
    bool responded_elsewhere = view->slot[view->configured + (uint32_t)index].index >= 0;
    return (membership->members >> index & 1) && !responded_elsewhere;
}

bool nodes_view_is_unrelated(const struct nodes_view *view, uint32_t slot,
                             const struct node_state *node) {
    const struct membership *known = &view->membership;
    return known->cluster_id && node->cluster_id != known->cluster_id &&
           !wire_lineage_succeeds(known->lineage, node->lineage, had_member(view, slot));
}

/* In a tie, the previous cluster stays. */
static uint64_t majority_cluster(const struct nodes_view *view) {
    uint64_t best = 0;
    uint32_t best_score = 0;
    for (uint32_t i = 0; i < view->count; i++) {
        uint64_t id = view->node[i].cluster_id;
        uint32_t score = id == view->cluster_id;
        for (uint32_t j = 0; j < view->count; j++)
            score += takes_part(view, j) && view->node[j].cluster_id == id ? 2 : 0;
        if (takes_part(view, i) && score > best_score) {
            best = id;
            best_score = score;
        }
    }
    return best;
}

void nodes_view_update(struct nodes_view *view) {
    list_slots(view);
    view->cluster_id = majority_cluster(view);
    view->newest_epoch = view->level = view->reachable = 0;
    view->has_leader = false;
    for (uint32_t i = 0; i < view->count; i++) {
        const struct node_state *node = &view->node[i];
        view->reachable += view->slot[i].listed && node->reachable;
        if (!nodes_view_is_usable(view, i))
            continue;
        view->has_leader |= is_leader(node);
        view->level = node->level > view->level ? node->level : view->level;
        if (node->newest_epoch > view->newest_epoch)
            view->newest_epoch = node->newest_epoch;
    }
}

/* Within a generation, nodes may disagree about addresses for a while, so the leader decides. */
bool nodes_view_take_membership(struct nodes_view *view, uint32_t slot,
                                const struct membership *membership) {
    const struct membership *known = &view->membership;
    bool decides = is_leader(&view->node[slot]) || !view->has_leader;
    bool is_newer = membership->cluster_id != known->cluster_id ||
                    membership->generation > known->generation ||
                    (membership->generation == known->generation && decides);
    bool is_ours =
        membership->cluster_id == (view->cluster_id ? view->cluster_id : known->cluster_id);
    if (!is_ours || !is_newer || membership_equal(membership, known))
        return false;
    view->membership = *membership;
    return true;
}
