/* The membership in the log, the peers that follow from it, and their incarnations
 * (protocol.md §15). The newest record applies as soon as it is appended. */
#include "dataplane/replica/internal.h"
#include "proto/minmax.h"

/* ---- peers ---- */

void replica_peer_restarted(struct replica *r, uint8_t peer, uint64_t incarnation) {
    struct peer *p = &r->peers[peer];
    if (peer == r->config.index || incarnation <= p->incarnation || MUTANT(incarnations_ignored))
        return;
    p->incarnation = incarnation;
    p->acked = p->commit_seq = p->exec_seq = p->acknowledged_seq = 0;
    p->vector_packet = p->pong_ns = p->result_seq = 0;
    p->answered_ns = p->keeps_up_ns = 0;
    p->pong_amnesiac = p->promise.given = p->answer.given = false;
    p->sent = r->commit_seq;
    replica_follower_commit_forget(r, peer);
    if (r->timeout.deposed == peer)
        r->timeout.deposed = REPLICA_NODE_NONE;
    r->differing &= (uint8_t)~wire_node_bit(peer);
    for (uint32_t i = 0; i < r->range_count; i++)
        range_peers(r, &r->ranges[i])[peer] = 0;
}

static void learn_incarnations(struct replica *r, const struct wire_members *record) {
    for (uint8_t i = 0; i < WIRE_NODES_MAX; i++)
        replica_peer_restarted(r, i, record->incarnations[i]);
}

/* The log may be stale, so a registered node is a peer even if the log does not list it. */
static void update_peers(struct replica *r) {
    uint8_t peers =
        (r->members.now.members | r->members.registered) & (uint8_t)~wire_node_bit(r->config.index);
    for (uint8_t i = 0; i < WIRE_NODES_MAX; i++) {
        if (wire_nodes_have(peers & (uint8_t)~r->peer_mask, i))
            replica_order_peer_reset(r, &r->peers[i]);
        if (wire_nodes_have(peers, i) || i == r->config.index)
            r->node_limit = (uint8_t)max_of(r->node_limit, i + 1u);
        /* A restore of etcd can erase a mark before its node has read it. If the index is a member
         * again, no leader writes that mark again, so the node would never exit. */
        if (wire_nodes_have(r->members.now.members & r->members.registered, i))
            r->peers[i].accepted_from = 0;
    }
    r->peer_mask = peers;
    replica_ring_update(r);
}

void replica_members_registered(struct replica *r, const uint64_t *newest, uint8_t removed) {
    r->members.registered = 0;
    for (uint8_t i = 0; i < WIRE_NODES_MAX; i++) {
        replica_peer_restarted(r, i, newest[i]);
        if (wire_nodes_have(removed, i) && !MUTANT(members_removed_deposes))
            r->peers[i].accepted_from = max_of(r->peers[i].accepted_from, newest[i] + 1);
        else if (newest[i])
            r->members.registered |= wire_node_bit(i);
    }
    update_peers(r);
}

/* ---- records in the log ---- */

const struct wire_members *replica_members_at(const struct replica *r, uint64_t seq) {
    uint64_t at = r->members.seq;
    while (at > seq && at > r->base_seq)
        at = epoch_at(r, at)->previous_members_seq;
    return at > r->base_seq ? wire_epoch_members(epoch_at(r, at)->bytes) : &r->members.base;
}

uint64_t replica_members_id(const struct replica *r, uint64_t seq) {
    return seq >= r->members.seq ? r->members.id : wire_members_id(replica_members_at(r, seq));
}

static void set_membership(struct replica *r, const struct wire_members *members) {
    r->members.now = *members;
    r->members.id = wire_members_id(members);
    update_peers(r);
}

void replica_members_append(struct replica *r, struct epoch *e) {
    e->previous_members_seq = r->members.seq;
    r->members.seq = e->seq;
    learn_incarnations(r, wire_epoch_members(e->bytes));
    set_membership(r, wire_epoch_members(e->bytes));
}

void replica_members_undo(struct replica *r, const struct epoch *e) {
    assert(r->members.seq == e->seq);
    r->members.seq = e->previous_members_seq;
    if (!MUTANT(members_kept_after_truncation))
        set_membership(r, replica_members_at(r, e->seq - 1));
}

/* A restored cluster starts with the state of another, whose incarnations mean nothing here. */
void replica_members_reset(struct replica *r, const struct wire_members *record) {
    const struct replica_config *c = &r->config;
    bool ours = record && record->generation && record->cluster_id == c->cluster_id;
    r->members.base = ours && !MUTANT(members_lost_in_snapshot)
                          ? *record
                          : wire_members_genesis(c->cluster_id, c->node_count, c->quorum);
    r->members.seq = 0;
    if (ours || (record && MUTANT(members_incarnations_restored)))
        learn_incarnations(r, record);
    set_membership(r, &r->members.base);
}

/* ---- records in frames ---- */

void replica_members_send(struct replica *r, uint8_t peer, enum wire_kind kind, uint8_t flags,
                          const void *payload, size_t length, uint64_t seq) {
    r->members.sent = *replica_members_at(r, seq);
    replica_send_frame(r, peer, kind, flags, payload, length, &r->members.sent,
                       r->members.sent.generation ? sizeof r->members.sent : 0);
}

struct wire_members replica_members_of_frame(const struct replica *r,
                                             const struct replica_event_frame *frame,
                                             size_t fixed_bytes) {
    const struct replica_config *c = &r->config;
    if (frame->length_bytes == fixed_bytes)
        return wire_members_genesis(c->cluster_id, c->node_count, c->quorum);
    return *(const struct wire_members *)(frame->payload + fixed_bytes);
}

/* ---- reading ---- */

bool replica_alone(const struct replica *r) {
    return !r->peer_mask;
}
