/* When the quorum is two, a follower that holds an epoch which its leader also holds knows that
 * the epoch is committed (protocol.md §4). That follower, the teller, can send the results to
 * the gateway itself, so a lone transaction takes three network hops instead of four. */
#include "dataplane/replica/internal.h"
#include "proto/minmax.h"

#define LOOK_NS 100000000u
#define LATER_NS 150000u /* shorter than a follower's delay before it fetches an epoch */
#define LATER_EPOCHS 8

/* ---- leader ---- */

/* Samples exec_seq. A peer that has not reached the previous sample is not keeping up. */
static void look_at_executed(struct replica *r) {
    if (r->now_ns - r->follower_commit.looked_ns < LOOK_NS)
        return;
    r->follower_commit.looked_ns = r->now_ns;
    r->follower_commit.executed_before = r->follower_commit.executed;
    r->follower_commit.executed = r->exec_seq;
}

static bool keeps_up(const struct replica *r, uint8_t peer, uint64_t seq) {
    bool votes = wire_nodes_have(r->members.now.voters, peer) || MUTANT(members_nonvoter_tells);
    return is_peer(r, peer) && votes && r->peers[peer].acked + 1 >= seq &&
           r->peers[peer].exec_seq >= r->follower_commit.executed_before &&
           !(r->differing >> peer & 1);
}

/* Chooses the follower with the lowest round-trip time, but keeps the previous one unless
 * another is at least 25% faster. */
static uint8_t choose(const struct replica *r, uint64_t seq) {
    uint8_t best = r->follower_commit.teller;
    if (best != REPLICA_NODE_NONE && !keeps_up(r, best, seq))
        best = REPLICA_NODE_NONE;
    for (uint8_t i = 0; i < peers_count(r); i++)
        if (keeps_up(r, i, seq) &&
            (best == REPLICA_NODE_NONE || r->peers[i].rtt_ns < r->peers[best].rtt_ns / 4 * 3))
            best = i;
    return best;
}

/* Whether the leader and one more voter are a quorum for this epoch. */
static bool two_suffice(const struct replica *r, const struct epoch *e) {
    const struct wire_members *members = &r->members.now;
    return members->quorum == 2 && wire_nodes_have(members->voters, r->config.index) &&
           (!wire_members_joint(members) || MUTANT(members_tell_while_joint)) &&
           (r->lead.first_seq || r->commit_seq + 1 == e->seq);
}

/* Not used in disk mode, where the leader's sync runs in parallel with the followers' and they
 * cannot know that it has finished. Not used under load either, when every node is busy. */
void replica_follower_commit_proposed(struct replica *r, struct epoch *e) {
    bool held = r->acked_seq + 1 == e->seq; /* so the leader holds this epoch too */
    look_at_executed(r);
    bool lone = (e->alone && e->alone == e->body_count) ||
                (MUTANT(members_tell_while_joint) && wire_members_joint(&r->members.now));
    if (!r->config.durable && held && lone && level_has(r->level, FEATURE_FOLLOWER_COMMIT) &&
        two_suffice(r, e))
        e->teller = r->follower_commit.teller = choose(r, e->seq);
}

/* A long read on the leader would delay all results. The leader still sends them later, in case this
 * follower is busy too. */
static bool answers_for_leader(const struct replica *r, uint8_t peer) {
    uint8_t best = REPLICA_NODE_NONE;
    if (!r->health.runs_long_call || !level_has(r->level, FEATURE_HEALTH) ||
        MUTANT(health_long_call_delays))
        return false;
    for (uint8_t i = 0; i < peers_count(r); i++)
        if (is_peer(r, i) && is_voter(r, i) && !(r->differing >> i & 1) &&
            (best == REPLICA_NODE_NONE || r->peers[i].exec_seq > r->peers[best].exec_seq))
            best = i;
    return best == peer;
}

uint8_t replica_follower_commit_flags(const struct replica *r, uint8_t peer,
                                      const struct epoch *e) {
    if (e->teller == REPLICA_NODE_NONE)
        return answers_for_leader(r, peer) ? WIRE_PROPOSE_ANSWER : 0;
    return e->teller == peer && e->term == r->promised_term ? WIRE_PROPOSE_TELL : 0;
}

/* No client waits for the follower that is not the teller, so it receives and acknowledges
 * several epochs in one packet. An epoch that opens or seals a range is not delayed, because
 * bodies are sent with the range's owner. The delay also ends before the next heartbeat, which
 * would announce epochs that the follower lacks. */
uint64_t replica_follower_commit_delay_ns(const struct replica *r, uint8_t peer) {
    const struct peer *p = &r->peers[peer];
    if (p->again || p->sent >= r->last_seq || p->sent < r->base_seq ||
        r->last_seq - p->acked > min_of(LATER_EPOCHS, r->config.epochs_in_flight))
        return 0;
    for (uint64_t seq = r->last_seq; seq > p->sent; seq--) {
        const struct epoch *e = epoch_at(r, seq);
        if (e->teller == REPLICA_NODE_NONE || e->teller == peer || e->term != r->promised_term ||
            head_of(e)->control_count)
            return 0;
    }
    return min_of(epoch_at(r, p->sent + 1)->proposed_ns + LATER_NS, r->lead.heartbeat_ns);
}

/* ---- follower ---- */

void replica_follower_commit_heard(struct replica *r, uint64_t seq, uint8_t flags) {
    if (!(flags & (WIRE_PROPOSE_TELL | WIRE_PROPOSE_ANSWER)) || seq > r->matched ||
        seq <= r->base_seq)
        return;
    if (flags & WIRE_PROPOSE_TELL)
        r->follower_commit.leader_holds = max_of(r->follower_commit.leader_holds, seq);
    epoch_at(r, seq)->teller = r->config.index;
}

void replica_follower_commit_forget(struct replica *r, uint32_t peer) {
    if (peer == r->last_leader)
        r->follower_commit.leader_holds = 0;
}

void replica_follower_commit_advance(struct replica *r, uint64_t acknowledged) {
    uint64_t seq =
        min_of(r->follower_commit.leader_holds, MUTANT(second_alone) ? r->matched : acknowledged);
    if (seq > r->commit_seq)
        replica_log_commit(r, seq);
}
