/* The leader relays bodies that only it received (protocol.md §3) just before the epoch that
 * names them, usually in the same packet. A follower then holds the epoch as soon as it arrives.
 * This is only an optimization: a follower fetches any body that it lacks. */
#include "dataplane/replica/internal.h"
#include "proto/minmax.h"

#define BODIES_MAX 128       /* larger epochs are not scanned */
#define FEW_BODIES 8         /* with more per epoch, the leader is too busy to relay */
#define CALM_NS 10000000u    /* after such an epoch, gateways send to all nodes for this long */
#define STEP_ACTIONS_MAX 512 /* leaves room for the step's other actions */

void replica_relay_proposed(struct replica *r, struct epoch *e) {
    const struct wire_interval *intervals = wire_epoch_intervals(e->bytes);
    if (e->body_count > FEW_BODIES)
        r->lead.many_ns = r->now_ns;
    if (e->body_count > BODIES_MAX)
        return;
    for (uint32_t i = 0; i < head_of(e)->interval_count; i++) {
        struct range *g = replica_range_find(r, wire_tx_range(intervals[i].first_id));
        uint32_t offset = wire_tx_offset(intervals[i].first_id);
        for (uint32_t end = offset + intervals[i].count; offset < end; offset++)
            e->alone += replica_body_alone(r, g, offset);
    }
}

/* Skips a committed epoch: other nodes have its bodies, and the range may have a new owner. Also
 * skips a peer that has responded since the proposal: it probably has the bodies and a slow
 * disk. Neither applies to an epoch that was delayed for this peer. */
void replica_relay_bodies(struct replica *r, uint8_t peer, const struct epoch *e) {
    const struct wire_interval *intervals = wire_epoch_intervals(e->bytes);
    const struct peer *p = &r->peers[peer];
    uint32_t left = e->alone;
    bool held_back = p->held_back && e->seq >= p->held_back;
    if (!held_back && (e->seq <= r->commit_seq || p->answered_ns > e->proposed_ns))
        return;
    for (uint32_t i = 0; left != 0 && i < head_of(e)->interval_count; i++) {
        struct range *g = replica_range_find(r, wire_tx_range(intervals[i].first_id));
        uint32_t offset = wire_tx_offset(intervals[i].first_id);
        for (uint32_t end = offset + intervals[i].count; left != 0 && offset < end; offset++) {
            uint32_t slot = replica_body_slot(r, g, offset, NULL);
            if (slot == REPLICA_SLOT_NONE || !replica_body_alone(r, g, offset) ||
                g->state != RANGE_OPEN || r->actions->count >= STEP_ACTIONS_MAX)
                continue;
            struct replica_action *a = replica_action_new(r, REPLICA_ACTION_SEND_BODY);
            a->peer = peer;
            a->stage = WIRE_STAGE_GOSSIP;
            a->id = wire_tx_id(g->range, offset);
            a->slot = slot;
            a->owner = g->owner; /* the peer has no epoch that names the owner yet */
            left--;
        }
    }
}

/* Relaying is not offered while commits lag, because the extra work would slow the leader
 * further. */
bool replica_relay_offered(const struct replica *r) {
    return r->role == REPLICA_ROLE_LEADER && level_has(r->level, FEATURE_BODY_RELAY) &&
           r->peer_mask && r->now_ns - r->lead.many_ns >= CALM_NS &&
           2 * (r->last_seq - r->commit_seq) <= max_of(r->config.epochs_in_flight, 2);
}
