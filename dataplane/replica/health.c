/* Everything is sampled on a timer, and durations are sums of the intervals between samples. An
 * interval counts for at most SAMPLE_MAX_NS, so a pause of this process is not blamed on its disk. */
#include "dataplane/replica/internal.h"
#include "proto/minmax.h"

#define MS UINT64_C(1000000)
#define SAMPLE_NS (50 * MS)
#define SAMPLE_MAX_NS (200 * MS)
#define ETCD_SILENT_NS (3000 * MS) /* the control plane reads etcd every second */
#define PEER_SILENT_NS (1000 * MS)
#define PATIENCE_MAX_NS (5000 * MS)
#define REPEAT_NS (500 * MS) /* a successor needs an etcd transaction and a sync */
#define FASTER 4             /* a better disk is so many times faster */

static const struct {
    uint64_t limit_ns;    /* a longer wait is a fault */
    uint64_t patience_ns; /* a successor must have done better for so long */
} rules[HANDOVER_REASONS] = {
    [HANDOVER_DISK] = {500 * MS, 1000 * MS},
    [HANDOVER_EXECUTION] = {1000 * MS, 1000 * MS},
    /* Nodes notice the start and the end of an outage up to 3.5 s apart. */
    [HANDOVER_ETCD] = {6000 * MS, 5000 * MS},
    [HANDOVER_JOURNAL] = {500 * MS, 1000 * MS},
};

/* ---- waits ---- */

/* Times how long `reached` takes to get to `target`, and then starts on the target of that moment. */
static void wait_sample(struct wait *wait, uint64_t reached, uint64_t target, uint64_t elapsed_ns) {
    if (reached >= min_of(wait->target, target))
        *wait = (struct wait){.target = target};
    else
        wait->ns += elapsed_ns;
}

/* Measures how long `value` has not advanced while progress is expected. */
static void stall_sample(struct wait *wait, uint64_t value, bool should_grow, uint64_t elapsed_ns) {
    wait_sample(wait, value, value + should_grow, elapsed_ns);
}

static bool suffers(const struct replica *r, enum handover_reason reason) {
    return r->health.own[reason].ns > rules[reason].limit_ns;
}

/* Only records that a promise or an acknowledgement waits for: others may be written late. */
static uint64_t awaited_position(const struct replica *r) {
    uint64_t position = r->acked_seq < r->held_seq ? epoch_at(r, r->held_seq)->need_position : 0;
    return r->config.durable ? max_of(position, r->promise_position) : 0;
}

static bool commit_expected(const struct replica *r, uint64_t commit_seq) {
    if (r->role == REPLICA_ROLE_LEADER) /* with a stalled journal, it may be refusing bodies */
        return r->last_seq > commit_seq || r->waiting.count || suffers(r, HANDOVER_DISK);
    return r->last_seq > commit_seq ||
           (is_peer(r, r->leader) && r->peers[r->leader].pong_flags & WIRE_PONG_STALLED);
}

static void sample_self(struct replica *r, uint64_t elapsed_ns) {
    struct wait *own = r->health.own;
    wait_sample(&own[HANDOVER_DISK], r->stable_position, awaited_position(r), elapsed_ns);
    stall_sample(&own[HANDOVER_EXECUTION], r->exec_seq, r->delivered_seq > r->exec_seq,
                 r->health.runs_long_call && !MUTANT(health_long_call_blamed) ? 0 : elapsed_ns);
    stall_sample(&own[HANDOVER_ETCD], r->health.etcd_ns, true, elapsed_ns);
    own[HANDOVER_JOURNAL].ns =
        r->health.is_journal_full ? own[HANDOVER_JOURNAL].ns + elapsed_ns : 0;

    bool leads = r->role == REPLICA_ROLE_LEADER;
    bool silent = !leads && r->now_ns - r->silence.heard_ns > r->timeout.election_ns;
    stall_sample(&r->health.leader, r->silence.heard_ns, silent, elapsed_ns);

    uint64_t commit_seq = r->commit_seq; /* a follower that only lags sees its peers commit */
    for (uint32_t i = 0; i < peers_count(r) && !leads; i++)
        if (is_peer(r, i))
            commit_seq = max_of(commit_seq, r->peers[i].commit_seq);
    stall_sample(&r->health.commit, commit_seq,
                 commit_expected(r, commit_seq) && !MUTANT(health_stall_unreported), elapsed_ns);
    r->health.stalled =
        leads && r->health.commit.ns >= REPLICA_STALLED_NS && level_has(r->level, FEATURE_HEALTH);
}

static bool lacks_etcd(const struct replica *r) {
    return r->now_ns - r->health.etcd_ns > ETCD_SILENT_NS;
}

uint8_t replica_health_pong_flags(const struct replica *r) {
    bool no_etcd = lacks_etcd(r) && level_has(r->level, FEATURE_HEALTH);
    bool is_full = r->health.is_journal_full && !MUTANT(health_journal_unreported);
    return (uint8_t)((no_etcd ? WIRE_PONG_NO_ETCD : 0) | (is_full ? WIRE_PONG_JOURNAL_FULL : 0) |
                     (r->health.stalled ? WIRE_PONG_STALLED : 0) |
                     (r->health.snapshot_turn.claimed_ns ? WIRE_PONG_SNAPSHOT : 0));
}

bool replica_health_campaigns_last(const struct replica *r) {
    return (suffers(r, HANDOVER_DISK) || suffers(r, HANDOVER_JOURNAL)) &&
           !MUTANT(health_stalled_campaigns);
}

/* ---- a leader's view of its peers ---- */

/* A full journal still takes epochs without bodies, so only its node can tell that it is full. */
static uint8_t peers_with_room(const struct replica *r) {
    uint8_t nodes = 0;
    for (uint8_t i = 0; i < peers_count(r); i++)
        if (is_peer(r, i) && !(r->peers[i].pong_flags & WIRE_PONG_JOURNAL_FULL))
            nodes |= wire_node_bit(i);
    return nodes;
}

static bool does_better(const struct replica *r, uint8_t peer, enum handover_reason reason) {
    const struct peer *p = &r->peers[peer];
    if (!p->acked || r->now_ns - p->answered_ns > PEER_SILENT_NS)
        return false;
    switch (reason) {
    case HANDOVER_DISK:
        return FASTER * r->health.peers[peer].ack.ns <=
                   max_of(r->health.own[reason].ns, rules[reason].limit_ns) ||
               MUTANT(health_disk_uncompared);
    case HANDOVER_EXECUTION: return p->exec_seq > r->exec_seq || MUTANT(health_exec_uncompared);
    case HANDOVER_ETCD:
        return level_has(r->level, FEATURE_HEALTH) && p->pong_ns &&
               (!(p->pong_flags & WIRE_PONG_NO_ETCD) || MUTANT(health_etcd_uncompared));
    case HANDOVER_JOURNAL: { /* a successor commits bodies only if a quorum takes them */
        const uint8_t nodes = peers_with_room(r) & replica_members_responsive(r);
        return wire_nodes_have(nodes, peer) && wire_members_is_quorum(&r->members.now, nodes);
    }
    }
    return false;
}

static void sample_peer(struct replica *r, uint8_t peer, uint64_t elapsed_ns) {
    struct peer_health *h = &r->health.peers[peer];
    wait_sample(&h->ack, r->peers[peer].acked, r->last_seq, elapsed_ns);
    for (enum handover_reason reason = 0; reason < HANDOVER_REASONS; reason++)
        h->better_ns[reason] = does_better(r, peer, reason) ? h->better_ns[reason] + elapsed_ns : 0;
}

uint8_t replica_health_unfit(const struct replica *r) {
    uint64_t ack_max_ns =
        max_of(rules[HANDOVER_DISK].limit_ns, FASTER * r->health.own[HANDOVER_DISK].ns);
    const uint8_t faults = WIRE_PONG_NO_ETCD | WIRE_PONG_DAMAGED | WIRE_PONG_JOURNAL_FULL;
    uint8_t nodes = 0;
    for (uint8_t i = 0; i < peers_count(r) && !MUTANT(health_unfit_chosen); i++)
        if (is_peer(r, i) && (r->health.peers[i].ack.ns > ack_max_ns ||
                              replica_members_lag_ns(r, i) > rules[HANDOVER_EXECUTION].limit_ns ||
                              r->peers[i].pong_flags & faults))
            nodes |= wire_node_bit(i);
    return nodes;
}

/* ---- handing over ---- */

/* The nodes that a successor can expect promises from. A promise needs a disk, so if ours is stalled,
 * a peer must have acknowledged more than we have, and must not have stalled since. */
static uint8_t promisers(const struct replica *r) {
    uint8_t nodes = replica_members_responsive(r);
    for (uint8_t i = 0; i < peers_count(r) && suffers(r, HANDOVER_DISK); i++)
        if (i == r->config.index || r->peers[i].acked <= r->acked_seq ||
            r->health.peers[i].ack.ns > rules[HANDOVER_DISK].limit_ns)
            nodes &= (uint8_t)~wire_node_bit(i);
    return nodes;
}

/* The longer a fault has lasted for all nodes, the further apart they may recover. */
static uint8_t successors(const struct replica *r, enum handover_reason reason) {
    uint64_t patience_ns =
        max_of(rules[reason].patience_ns, min_of(r->health.own[reason].ns / 2, PATIENCE_MAX_NS));
    if (MUTANT(health_impatient))
        patience_ns = 1;
    uint8_t able = promisers(r), better = 0;
    if (!wire_members_is_quorum(&r->members.now, able) && !MUTANT(health_quorum_unchecked))
        return 0;
    for (uint8_t i = 0; i < peers_count(r); i++)
        if (is_peer(r, i) && r->health.peers[i].better_ns[reason] >= patience_ns)
            better |= wire_node_bit(i);
    return better & able & (uint8_t)~(replica_health_unfit(r) | r->differing);
}

static bool overlooked(enum handover_reason reason) {
    return (MUTANT(health_disk_ignored) && reason == HANDOVER_DISK) ||
           (MUTANT(health_exec_ignored) && reason == HANDOVER_EXECUTION) ||
           (MUTANT(health_journal_ignored) && reason == HANDOVER_JOURNAL) ||
           (MUTANT(health_etcd_ignored) && reason == HANDOVER_ETCD);
}

static void hand_over_if_unable(struct replica *r) {
    for (enum handover_reason reason = 0; reason < HANDOVER_REASONS; reason++) {
        uint8_t nodes = suffers(r, reason) && !overlooked(reason) ? successors(r, reason) : 0;
        if (!nodes || !replica_lead_handover(r, nodes))
            continue;
        if (!r->health.handover_at_ns) /* the first attempt of this term */
            r->health.handovers[reason]++;
        r->health.handover_at_ns = r->now_ns + max_of(REPEAT_NS, r->timeout.turn_ns);
        return;
    }
}

static void leader_sample(struct replica *r, uint64_t elapsed_ns) {
    if (r->health.term != r->promised_term) {
        r->health.term = r->promised_term;
        r->health.handover_at_ns = 0;
        memset(r->health.peers, 0, sizeof r->health.peers);
    }
    for (uint8_t i = 0; i < peers_count(r); i++)
        if (is_peer(r, i))
            sample_peer(r, i, elapsed_ns);
    if (r->now_ns >= r->health.handover_at_ns)
        hand_over_if_unable(r);
}

/* ---- resuming a term ---- */

void replica_health_contact_lost(struct replica *r) {
    r->health.suspended = (struct suspended){.term = r->promised_term,
                                             .first_seq = r->lead.first_seq,
                                             .last_seq = r->last_seq,
                                             .at_ns = r->now_ns};
}

/* With the same promise and the same log, stepping down was no more than a pause. Only this process
 * has made epochs of its term, so the seq and term of the last one identify the log. */
static bool may_resume(const struct replica *r) {
    const struct suspended *s = &r->health.suspended;
    if (!s->first_seq || r->role != REPLICA_ROLE_FOLLOWER || replica_quarantined(r) ||
        !lacks_etcd(r) || MUTANT(health_never_resumes))
        return false;
    bool unchanged = r->promised_term == s->term && r->last_seq == s->last_seq &&
                     replica_log_term(r, r->last_seq) == s->term;
    if (!unchanged && !MUTANT(health_resumes_any_term))
        return false;
    uint8_t answering = wire_node_bit(r->config.index);
    for (uint8_t i = 0; i < peers_count(r); i++) {
        const struct peer *p = &r->peers[i];
        if (is_peer(r, i) && p->pong_ns && p->ping_ns > s->at_ns && !p->pong_amnesiac &&
            p->pong_term == r->promised_term)
            answering |= wire_node_bit(i);
    }
    return wire_members_is_quorum(&r->members.now, answering);
}

static void resume(struct replica *r) {
    r->role = REPLICA_ROLE_LEADER;
    r->leader = r->config.index;
    r->lead.first_seq = r->health.suspended.first_seq;
    r->health.suspended.first_seq = 0;
    r->election.able_ns = r->now_ns;
    for (uint32_t i = 0; i < r->range_count; i++)
        replica_range_mark(r, &r->ranges[i]); /* stepping down dropped their waiting controls */
}

void replica_health_sample(struct replica *r) {
    uint64_t elapsed_ns = min_of(r->now_ns - r->health.sampled_ns, SAMPLE_MAX_NS);
    r->health.sampled_ns = r->now_ns;
    r->health.sample_at_ns = r->now_ns + SAMPLE_NS;
    if (may_resume(r))
        resume(r);
    sample_self(r, elapsed_ns);
    if (r->role == REPLICA_ROLE_LEADER)
        leader_sample(r, elapsed_ns);
}
