#include "dataplane/replica/internal.h"
#include "proto/minmax.h"

/* How long a silence means that no leader is there, and how long each node in the ring has its turn
 * (protocol.md §6). Both decide only when somebody tries: who leads is decided by etcd and
 * promises. */

/* ---- our own loop ---- */

/* All nodes do the same work, often on similar or shared machines. So while our own loop is delayed again
 * and again, theirs probably are too, and not at the same moments. The usual gap cannot cover that: it
 * follows only after several long gaps, and the longest are a multiple of it.
 *
 * The strain is a leaky bucket of pauses, which fills if they take over a tenth of the time. One pause adds at
 * most an election timeout, so rare ones have no effect, however long they are. */
#define STRAIN_PER_PAUSE 2
#define STRAIN_DRAIN 5 /* the strain falls by 1 ns in so many */

static uint64_t strain_ns(const struct replica *r) {
    return (max_of(r->timeout.strained_until_ns, r->now_ns) - r->now_ns) / STRAIN_DRAIN;
}

static void strain_add(struct replica *r, uint64_t pause_ns) {
    const uint64_t added_ns = min_of(STRAIN_PER_PAUSE * pause_ns, r->timeout.election_ns);
    const uint64_t total_ns = min_of(strain_ns(r) + added_ns, r->config.timeout_max_ns);
    r->timeout.strained_until_ns = r->now_ns + STRAIN_DRAIN * total_ns;
}

/* A pass begins. So much later than was asked for we stood still: that silence is ours, not the
 * leader's, and not our followers'. */
void replica_timeout_pass(struct replica *r) {
    uint64_t late = r->due_ns && r->now_ns > r->due_ns ? r->now_ns - r->due_ns : 0;
    r->due_ns = 0;
    if (late < r->config.heartbeat_interval_ns / LATE_LEAST)
        return;
    r->leader_heard_ns = min_of(r->now_ns, r->leader_heard_ns + late);
    r->election.able_ns = min_of(r->now_ns, r->election.able_ns + late);
    r->silence.paused_ns += late;
    r->timeout.late_ns += late;
    r->timeout.late_at_ns = r->now_ns;
    strain_add(r, late);
    if (late >= r->timeout.election_ns / 2)
        r->timeout.stood_ns = r->now_ns;
    for (uint32_t i = 0; i < peers_count(r); i++)
        r->peers[i].answered_ns = min_of(r->now_ns, r->peers[i].answered_ns + late);
}

/* It ends: until when the next one was promised. */
void replica_timeout_pass_end(struct replica *r) {
    uint64_t due_ns = r->config.pass_interval_ns ? r->now_ns + r->config.pass_interval_ns
                                                 : replica_next_deadline_ns(r);
    r->due_ns = max_of(r->now_ns, due_ns); /* overdue: at once, and no pause of ours until now */
}

void replica_sleeps(struct replica *r, uint64_t until_ns) {
    r->due_ns = max_of(r->due_ns, until_ns);
}

/* ---- the leader's gaps ---- */

static void gaps_add(struct gaps *gaps, uint64_t gap_ns) {
    uint32_t at = GAPS_KEPT - 1;
    if (gap_ns <= gaps->longest_ns[at])
        return;
    for (; at > 0 && gaps->longest_ns[at - 1] < gap_ns; at--)
        gaps->longest_ns[at] = gaps->longest_ns[at - 1];
    gaps->longest_ns[at] = gap_ns;
}

/* The gap that all but GAPS_KEPT - 1 of the two windows keep to. */
static uint64_t gap_usual(const struct replica *r) {
    struct gaps all = r->timeout.gaps_now;
    for (uint32_t i = 0; i < GAPS_KEPT; i++)
        gaps_add(&all, r->timeout.gaps_before.longest_ns[i]);
    return all.longest_ns[GAPS_KEPT - 1];
}

static void gap_note(struct replica *r, uint64_t term) {
    if (r->now_ns - r->timeout.window_ns > GAP_WINDOW_NS) {
        r->timeout.gaps_before = r->timeout.gaps_now;
        memset(&r->timeout.gaps_now, 0, sizeof r->timeout.gaps_now);
        r->timeout.window_ns = r->now_ns;
    }
    uint64_t own_ns =
        r->now_ns - r->timeout.late_ns; /* does not go on while our loop stands still */
    assert(r->timeout.frame_ns <= own_ns);
    if (term == r->timeout.frame_term && r->timeout.frame_ns)
        gaps_add(&r->timeout.gaps_now, own_ns - r->timeout.frame_ns);
    r->timeout.frame_term = term;
    r->timeout.frame_ns = own_ns;
}

/* The leader of the term that ends now has been silent for so long. If it is heard of again it was
 * there, and this was a gap as well. */
void replica_timeout_deposed(struct replica *r) {
    r->timeout.deposed = r->timeout.frame_ns ? r->last_leader : REPLICA_NODE_NONE;
    r->timeout.deposed_gap_ns = r->now_ns - r->timeout.late_ns - r->timeout.frame_ns;
    r->timeout.frame_ns = 0;
}

void replica_timeout_lives(struct replica *r, uint8_t peer) {
    if (peer != r->timeout.deposed)
        return;
    gaps_add(&r->timeout.gaps_now, r->timeout.deposed_gap_ns);
    r->timeout.deposed = REPLICA_NODE_NONE;
}

void replica_lead_heard(struct replica *r, uint8_t peer, uint64_t term) {
    gap_note(r, term);
    r->leader_heard_ns = r->silence.heard_ns = r->now_ns;
    r->silence.silent_ns = r->silence.alone_ns = r->silence.paused_ns = 0;
    r->leader = r->last_leader = peer;
    r->election.extra_waited = false;
}

/* ---- the timeout ---- */

static uint64_t slowest_rtt_ns(const struct replica *r) {
    uint64_t rtt = 0;
    for (uint32_t i = 0; i < peers_count(r); i++)
        if (is_peer(r, i) && is_voter(r, i) && r->peers[i].heard_ns &&
            r->now_ns - r->peers[i].heard_ns < PEER_RECENT_NS)
            rtt = max_of(rtt, r->peers[i].rtt_ns);
    return rtt;
}

void replica_timeout_update(struct replica *r) {
    assert(r->leader_heard_ns <= r->now_ns); /* a silence is what lies between */
    uint64_t timeout_ns = max_of(r->config.timeout_floor_ns, 2 * slowest_rtt_ns(r));
    timeout_ns = max_of(timeout_ns, gap_usual(r) * 3 / 2);
    r->timeout.election_ns = min_of(timeout_ns, r->config.timeout_max_ns);
    r->timeout.turn_ns = max_of(r->timeout.election_ns, 2 * r->timeout.etcd_latency_ns);

    /* A follower's pauses have already extended its wait, so they count toward the grace. */
    const uint64_t paused_ns = r->role == REPLICA_ROLE_FOLLOWER ? r->silence.paused_ns : 0;
    const uint64_t granted_ns = r->timeout.election_ns + paused_ns;
    r->timeout.grace_ns = max_of(strain_ns(r), granted_ns) - granted_ns;
}

uint64_t replica_timeout_delay_ns(const struct replica *r) {
    uint32_t turns = replica_lead_distance(r) - 1u;
    if (replica_health_campaigns_last(r))
        turns += WIRE_NODES_MAX;
    return r->timeout.election_ns + r->timeout.grace_ns + turns * r->timeout.turn_ns;
}

/* How long a leader waits for a response or a body before it gives up. */
uint64_t replica_timeout_contact_ns(const struct replica *r) {
    return 4 * r->timeout.turn_ns + r->timeout.grace_ns;
}

bool replica_lead_hears(const struct replica *r) {
    return r->role == REPLICA_ROLE_LEADER ||
           r->now_ns - r->leader_heard_ns < r->timeout.election_ns + r->timeout.grace_ns;
}

/* What the delay is made of, for the record of a take-over that begins. */
void replica_timeout_takeover(struct replica *r) {
    struct replica_takeover *t = &r->takeover;
    memset(t, 0, sizeof *t);
    t->silent_ns = r->silence.silent_ns;
    t->alone_ns = r->silence.alone_ns;
    t->paused_ns = r->silence.paused_ns;
    t->campaign_ns = r->now_ns;
    t->election_timeout_ns = r->timeout.election_ns;
    t->floor_ns = r->config.timeout_floor_ns;
    t->rtt_ns = slowest_rtt_ns(r);
    t->etcd_ns = r->timeout.etcd_latency_ns;
    t->gap_ns = gap_usual(r);
    t->longest_gap_ns =
        max_of(r->timeout.gaps_now.longest_ns[0], r->timeout.gaps_before.longest_ns[0]);
    t->distance = replica_lead_distance(r);
}
