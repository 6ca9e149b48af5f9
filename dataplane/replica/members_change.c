/* The leader's part in a membership change (protocol.md §15): it checks a request, proposes the
 * records, and transfers leadership when it is no voter or not in the preferred zone. */
#include "dataplane/replica/internal.h"
#include "proto/minmax.h"

#define LAG_MAX_NS UINT64_C(1000000000)
#define SAMPLE_INTERVAL_NS UINT64_C(100000000)
#define KEEPS_UP_NS UINT64_C(10000000000)
#define PREFERENCE_INTERVAL_NS UINT64_C(60000000000)

/* ---- how far peers lag ---- */

uint64_t replica_members_lag_ns(const struct replica *r, uint8_t peer) {
    uint64_t seq = r->peers[peer].exec_seq;
    if (seq >= r->exec_seq)
        return 0;
    if (seq >= r->base_seq)
        return r->now_ns - epoch_at(r, seq + 1)->proposed_ns;
    uint64_t lag_ns = UINT64_MAX;
    for (uint32_t i = 0; i < LAG_SAMPLES; i++) {
        const struct lag_sample *sample = &r->change.samples[i];
        if (sample->at_ns && sample->exec_seq <= seq)
            lag_ns = min_of(lag_ns, r->now_ns - sample->at_ns);
    }
    return lag_ns;
}

/* An acknowledgement proves nothing once its sender has been removed or has gone silent. */
static enum wire_members_verdict readiness(const struct replica *r, uint8_t peer) {
    const struct peer *p = &r->peers[peer];
    if (!p->acked || p->incarnation < p->accepted_from || r->now_ns - p->answered_ns > LAG_MAX_NS)
        return WIRE_MEMBERS_UNRECOVERED;
    if (wire_nodes_have(r->differing, peer))
        return WIRE_MEMBERS_DIVERGED;
    return replica_members_lag_ns(r, peer) > LAG_MAX_NS ? WIRE_MEMBERS_LAGS : WIRE_MEMBERS_ACCEPTED;
}

/* An amnesiac answers PINGs too, but cannot be part of a quorum. */
uint8_t replica_members_responsive(const struct replica *r) {
    uint8_t nodes = wire_node_bit(r->config.index);
    for (uint8_t i = 0; i < peers_count(r); i++) {
        const struct peer *p = &r->peers[i];
        if (is_peer(r, i) && p->acked &&
            r->now_ns - p->answered_ns <= r->timeout.election_ns + p->rtt_ns)
            nodes |= wire_node_bit(i);
    }
    return nodes;
}

/* ---- requests ---- */

static struct wire_members record_of(const struct replica *r,
                                     const struct wire_members_change *change) {
    struct wire_members record = r->members.now;
    record.generation++;
    record.members = change->members;
    if (change->voters != record.voters || change->quorum != record.quorum) {
        record.next_voters = change->voters;
        record.next_quorum = change->quorum;
    }
    return record;
}

/* Sets *ret_nodes to the nodes that a refusal is about. */
static enum wire_members_verdict
check_voters(const struct replica *r, const struct wire_members *joint, uint8_t *ret_nodes) {
    for (uint8_t i = 0; i < WIRE_NODES_MAX; i++) {
        bool promoted = is_peer(r, i) && wire_nodes_have(joint->next_voters & ~joint->voters, i);
        if (promoted && readiness(r, i) != WIRE_MEMBERS_ACCEPTED) {
            *ret_nodes = wire_node_bit(i);
            return readiness(r, i);
        }
    }
    uint8_t responsive = replica_members_responsive(r);
    if (wire_members_is_quorum(joint, responsive))
        return WIRE_MEMBERS_ACCEPTED;
    *ret_nodes = wire_members_voting(joint) & (uint8_t)~responsive;
    return WIRE_MEMBERS_SILENT;
}

static enum wire_members_verdict
check(const struct replica *r, const struct wire_members_change *change, uint8_t *ret_nodes) {
    const struct wire_members *now = &r->members.now;
    if (r->role != REPLICA_ROLE_LEADER)
        return WIRE_MEMBERS_NOT_LEADER;
    if (!level_has(r->level, FEATURE_MEMBERSHIP))
        return WIRE_MEMBERS_LEVEL;
    if (change->generation != now->generation)
        return WIRE_MEMBERS_CONFLICT;
    if (replica_members_due(r) || !r->lead.first_seq ||
        r->commit_seq < max_of(r->lead.first_seq, r->members.seq))
        return WIRE_MEMBERS_BUSY;
    struct wire_members record = record_of(r, change);
    if (!change->voters || !wire_members_valid(&record) || !wire_members_follows(now, &record) ||
        (!wire_members_joint(&record) && record.members == now->members))
        return WIRE_MEMBERS_INVALID;
    if (!wire_nodes_have(record.members, r->config.index)) {
        *ret_nodes = wire_node_bit(r->config.index);
        return WIRE_MEMBERS_IS_LEADER;
    }
    return wire_members_joint(&record) ? check_voters(r, &record, ret_nodes)
                                       : WIRE_MEMBERS_ACCEPTED;
}

void replica_members_request(struct replica *r, const struct wire_members_change *change,
                             uint64_t nonce) {
    uint8_t nodes = 0;
    enum wire_members_verdict verdict = check(r, change, &nodes);
    if (verdict == WIRE_MEMBERS_ACCEPTED)
        r->change.wanted = *change;
    struct replica_action *a = replica_action_new(r, REPLICA_ACTION_MEMBERS_VERDICT);
    a->outcome = verdict;
    a->peer = nodes;
    a->token = nonce;
}

struct wire_members replica_members_next(struct replica *r) {
    struct wire_members record = r->members.now;
    bool final = wire_members_joint(&record);
    if (final)
        record.generation++;
    else
        record = record_of(r, &r->change.wanted);
    if (final || (MUTANT(members_no_joint) && wire_members_joint(&record))) {
        record.voters = record.next_voters;
        record.quorum = record.next_quorum;
        record.next_voters = record.next_quorum = 0;
    }
    for (uint32_t i = 0; i < WIRE_NODES_MAX; i++)
        record.incarnations[i] = MUTANT(members_no_incarnations) ? 0 : r->peers[i].incarnation;
    r->change.wanted.members = 0;
    return record;
}

/* ---- moving the leader ---- */

/* The preferred voters that have kept up for long enough. */
static uint8_t preferred_and_ready(struct replica *r) {
    uint8_t candidates = r->members.preferred & r->members.now.voters & r->peer_mask, ready = 0;
    if (candidates)
        candidates &= (uint8_t)~replica_health_unfit(r);
    for (uint8_t i = 0; i < peers_count(r); i++) {
        struct peer *p = &r->peers[i];
        if (!wire_nodes_have(candidates, i) || readiness(r, i) != WIRE_MEMBERS_ACCEPTED)
            p->keeps_up_ns = 0;
        else if (!p->keeps_up_ns)
            p->keeps_up_ns = r->now_ns;
        else if (r->now_ns - p->keeps_up_ns >= KEEPS_UP_NS)
            ready |= wire_node_bit(i);
    }
    return ready;
}

static void follow_preference(struct replica *r) {
    uint8_t ready = preferred_and_ready(r);
    if (!ready || wire_nodes_have(r->members.preferred, r->config.index) ||
        replica_members_due(r) || r->now_ns < r->change.preference_at_ns)
        return;
    r->change.preference_at_ns = r->now_ns + PREFERENCE_INTERVAL_NS;
    replica_lead_handover(r, ready);
}

void replica_members_tick(struct replica *r) {
    if (!is_voter(r, r->config.index) && r->commit_seq >= r->members.seq &&
        r->now_ns >= r->change.handover_at_ns) {
        r->change.handover_at_ns = r->now_ns + r->timeout.turn_ns;
        replica_lead_handover(r, 0);
    }
    if (r->now_ns < r->change.sample_at_ns)
        return;
    r->change.sample_at_ns = r->now_ns + SAMPLE_INTERVAL_NS;
    r->change.samples[r->change.sample_count++ % LAG_SAMPLES] =
        (struct lag_sample){r->now_ns, r->exec_seq};
    follow_preference(r);
}
