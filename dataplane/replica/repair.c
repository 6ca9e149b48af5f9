/* Damaged storage (protocol.md §16). A node that may have lost what it acknowledged does not vouch for
 * its absence, and gets it back from a leader or from any journal that has it. */
#include "dataplane/replica/internal.h"
#include "proto/minmax.h"

#define RETRY_TIMEOUTS 10    /* greatest election timeouts, after the first fruitless round */
#define PATIENCE_TIMEOUTS 80 /* from this delay on, a source that fails counts as searched */
#define RETRY_MAX_NS UINT64_C(60000000000)

/* ---- how damage ends ---- */

static void set_damage(struct replica *r, struct replica_damage damage) {
    if (!damage.bound_seq && !damage.torn_term)
        damage = (struct replica_damage){0};
    r->repair.damage = damage;
    replica_lead_append_promise(r);
}

static void settle(struct replica *r) {
    struct replica_damage damage = r->repair.damage;
    const uint64_t seq = MUTANT(repair_ends_unheld) ? r->last_seq : r->acked_seq;
    const uint64_t term = replica_log_term(r, seq);
    if (damage.torn_term && term + MUTANT(repair_torn_ends_in_term) > damage.torn_term)
        damage.torn_term = 0;
    if (!log_before(term, seq, damage.bound_term, damage.bound_seq))
        damage.bound_term = damage.bound_seq = 0;
    if (r->repair.goal_seq && (!log_before(term, seq, r->repair.goal_term, r->repair.goal_seq) ||
                               MUTANT(repair_ends_with_leader)))
        damage = (struct replica_damage){0};
    if (damage.torn_term != r->repair.damage.torn_term ||
        damage.bound_seq != r->repair.damage.bound_seq)
        set_damage(r, damage);
}

static bool has_leader(const struct replica *r) {
    return is_peer(r, r->leader) && replica_lead_hears(r);
}

/* The incarnation is that of the earlier processes, so the nonce must differ from all of theirs. */
static void ask_leader(struct replica *r) {
    if (!r->repair.nonce)
        r->repair.nonce = replica_mix(r->wall_us) ^ r->now_ns;
    const struct wire_recover recover = {r->config.incarnation, r->repair.nonce};
    replica_send_frame(r, r->leader, WIRE_RECOVER, 0, &recover, sizeof recover, NULL, 0);
    r->repair.ask_at_ns = r->now_ns + r->timeout.election_ns;
}

/* The leader's log includes whatever this node acknowledged that can ever be committed. */
void replica_repair_recovered_frame(struct replica *r, const struct replica_event_frame *frame) {
    const struct wire_recovered *recovered = (const void *)frame->payload;
    if (!r->repair.nonce || recovered->nonce != r->repair.nonce ||
        recovered->asker_incarnation != r->config.incarnation ||
        !(frame->flags & WIRE_RECOVERED_LEADS) || recovered->promised_term != r->promised_term ||
        r->repair.goal_term == r->promised_term) {
        replica_dropped(r, WIRE_DROP_STALE);
        return;
    }
    r->repair.goal_term = recovered->last_term;
    r->repair.goal_seq = recovered->last_seq;
}

/* ---- salvage ---- */

/* With k = 1, the lost write may be the record that made other members voters, unless they have never
 * started. */
static uint8_t all_witnesses(const struct replica *r, const struct wire_members *members) {
    const uint8_t registered = r->members.registered;
    const uint8_t started = wire_nodes_have(registered, r->config.index) ? registered : UINT8_MAX;
    return wire_members_voting(members) | (members->quorum == 1 ? members->members & started : 0);
}

static uint8_t live_nodes(const struct replica *r) {
    uint8_t nodes = wire_node_bit(r->config.index);
    for (uint32_t i = 0; i < peers_count(r); i++)
        if (is_peer(r, i) && r->peers[i].heard_ns &&
            r->now_ns - r->peers[i].heard_ns < PEER_RECENT_NS)
            nodes |= wire_node_bit(i);
    return nodes;
}

static uint64_t progress(const struct replica *r) {
    return r->last_seq + r->acked_seq + r->commit_seq + r->exec_seq + r->counts.changed +
           replica_log_term(r, r->last_seq);
}

static uint64_t lost_term(const struct replica *r) {
    return max_of(r->repair.damage.torn_term, r->repair.damage.bound_term);
}

/* The nodes that can acknowledge nothing more in the terms of the lost log. Only their journals are
 * final. */
static uint8_t fenced_nodes(const struct replica *r) {
    uint8_t nodes = 0;
    for (uint32_t i = 0; i < peers_count(r); i++) {
        const uint64_t term = i == r->config.index ? r->promised_term : r->peers[i].pong_term;
        if (term > lost_term(r) || r->peers[i].pong_amnesiac || !r->peer_mask ||
            MUTANT(repair_searched_unfenced))
            nodes |= wire_node_bit(i);
    }
    return nodes;
}

/* Epochs that a salvage may complete with another node's records. */
static bool has_fragments(const struct replica *r) {
    return r->repair.damage.has_unread || r->last_seq > r->acked_seq;
}

/* An election that does not end may be waiting for this node's search. */
static bool needs_salvage(const struct replica *r) {
    return r->repair.damage.bound_seq || r->repair.damage.has_unread ||
           (r->repair.fenced_ns && r->now_ns - r->repair.fenced_ns >= 2 * r->timeout.election_ns);
}

static uint8_t sources_left(const struct replica *r) {
    return live_nodes(r) &
           (uint8_t)~(r->repair.tried_fenced | (r->repair.tried & ~fenced_nodes(r)));
}

static bool has_searched(const struct replica *r) {
    const uint8_t witnesses = all_witnesses(r, &r->members.now);
    return ((r->repair.searched & witnesses) == witnesses && progress(r) == r->repair.progress) ||
           MUTANT(repair_waived_unsearched);
}

/* Without all voters, only an undamaged node's election can succeed. A winner does not salvage. */
bool replica_repair_may_campaign(const struct replica *r) {
    const uint8_t witnesses = all_witnesses(r, &r->members.now);
    return (live_nodes(r) & witnesses) == witnesses && (!needs_salvage(r) || !sources_left(r));
}

static void ask_source(struct replica *r, uint8_t sources) {
    r->repair.source = wire_nodes_have(sources, r->config.index) ? r->config.index
                                                                 : (uint8_t)__builtin_ctz(sources);
    r->repair.is_salvaging = true;
    r->repair.source_is_fenced = wire_nodes_have(fenced_nodes(r), r->repair.source);
    struct replica_action *a = replica_action_new(r, REPLICA_ACTION_SALVAGE);
    a->peer = r->repair.source;
    a->seq = r->exec_seq;
    a->tail = replica_log_hash(r, r->exec_seq)->bytes;
    a->tail_bytes = sizeof(struct wire_hash);
}

void replica_repair_salvaged(struct replica *r, bool has_failed) {
    const uint8_t source = wire_node_bit(r->repair.source);
    r->repair.is_salvaging = false;
    r->repair.tried |= source;
    if (!r->repair.source_is_fenced)
        return;
    r->repair.tried_fenced |= source;
    if ((!has_failed && r->role == REPLICA_ROLE_FOLLOWER && progress(r) == r->repair.progress) ||
        r->repair.retry_ns >= min_of(PATIENCE_TIMEOUTS * r->config.timeout_max_ns, RETRY_MAX_NS))
        r->repair.searched |= source;
}

static void end_round(struct replica *r) {
    if (!r->repair.retry_at_ns) {
        r->repair.retry_ns =
            min_of(max_of(2 * r->repair.retry_ns, RETRY_TIMEOUTS * r->config.timeout_max_ns),
                   RETRY_MAX_NS);
        r->repair.retry_at_ns = r->now_ns + r->repair.retry_ns;
    } else if (r->now_ns >= r->repair.retry_at_ns) {
        r->repair.tried = r->repair.tried_fenced = 0;
        r->repair.retry_at_ns = 0;
    }
    if (r->repair.damage.bound_seq || has_fragments(r))
        replica_recovery_want_snapshot(r, REPLICA_NODE_NONE);
}

static void salvage(struct replica *r) {
    /* What the last source brought must be stable and executed before it is judged. */
    if (r->repair.is_salvaging || r->acked_seq < r->held_seq || r->exec_seq < r->delivered_seq)
        return;
    if (progress(r) != r->repair.progress) {
        r->repair.progress = progress(r);
        r->repair.tried = r->repair.tried_fenced = r->repair.searched = 0;
        r->repair.retry_at_ns = r->repair.retry_ns = 0;
    }
    const uint8_t sources = sources_left(r);
    if (sources)
        ask_source(r, sources);
    else
        end_round(r);
}

/* Any log may grow by an epoch that continues it, and may give way to a greater one: whatever can be
 * committed is in both. */
void replica_repair_append(struct replica *r, const uint8_t *bytes, uint32_t length,
                           uint64_t last_term, uint64_t last_seq) {
    const struct wire_epoch_head *head = (const void *)bytes;
    const uint64_t seq = head->seq;
    if (r->role != REPLICA_ROLE_FOLLOWER || replica_quarantined(r) ||
        head->configuration_id != r->config.configuration_id || seq <= r->commit_seq ||
        seq > r->last_seq + 1 ||
        memcmp(head->previous_hash, replica_log_hash(r, seq - 1)->bytes,
               sizeof head->previous_hash))
        return;
    if (seq <= r->last_seq) {
        const struct epoch *own = epoch_at(r, seq);
        if ((own->length_bytes == length && !memcmp(own->bytes, bytes, length)) ||
            !log_before(replica_log_term(r, r->last_seq), r->last_seq, last_term, last_seq))
            return;
        replica_log_truncate(r, seq);
    }
    if (r->promised_term < head->term)
        replica_lead_raise_promise(r, head->term, REPLICA_NODE_NONE, 0);
    if (replica_log_append(r, bytes, length) == LOG_IMPOSSIBLE)
        replica_fail_stop(r, "a salvaged epoch does not continue the log");
}

void replica_repair_tick(struct replica *r) {
    settle(r);
    if (!r->repair.fenced_ns && r->promised_term > lost_term(r))
        r->repair.fenced_ns = r->now_ns;
    if (!replica_damaged(r) || r->role != REPLICA_ROLE_FOLLOWER || replica_quarantined(r))
        return;
    if (has_leader(r) && r->repair.goal_term != r->promised_term &&
        r->now_ns >= r->repair.ask_at_ns)
        ask_leader(r);
    /* A leader sends what is missing, but it may lack the bodies of the epochs that it adopted. */
    const bool follows = has_leader(r) && r->repair.goal_term == r->promised_term &&
                         r->peers[r->leader].commit_seq >= r->repair.goal_seq;
    if (needs_salvage(r) && !follows && !MUTANT(repair_never_salvages) &&
        (r->now_ns - r->started_ns >= 2 * r->timeout.election_ns || !r->peer_mask))
        salvage(r);
}

/* ---- elections ---- */

uint8_t replica_repair_promise(const struct replica *r, struct wire_damage *ret_bound) {
    const struct replica_damage *damage = &r->repair.damage;
    *ret_bound = (struct wire_damage){damage->bound_term, damage->bound_seq};
    if (!replica_damaged(r))
        return has_fragments(r) && r->config.durable && level_has(r->level, FEATURE_STORAGE_REPAIR)
                   ? WIRE_PROMISE_FRAGMENTS
                   : 0;
    return (uint8_t)(WIRE_PROMISE_DAMAGED | (damage->torn_term ? WIRE_PROMISE_TORN : 0) |
                     (has_fragments(r) ? WIRE_PROMISE_FRAGMENTS : 0) |
                     (has_searched(r) ? 0 : WIRE_PROMISE_UNSEARCHED));
}

static bool is_below_bound(const struct promise *best, const struct promise *p) {
    return log_before(best->last_term, best->last_seq, p->damage.term, p->damage.seq) &&
           !MUTANT(repair_bound_ignored);
}

/* An amnesiac cannot promise before there is a leader, so its PONG counts instead. */
static bool is_empty_beyond(const struct replica *r, const struct peer *p,
                            const struct promise *best) {
    return p->pong_amnesiac && p->ping_ns >= r->election.won_ns &&
           p->commit_seq <= best->last_seq && !MUTANT(repair_awaits_amnesiac);
}

/* The best log may have grown since this node's search, and now reach its fragments. */
static bool has_missed_best(const struct promise *p, const struct promise *best) {
    return p->flags & WIRE_PROMISE_DAMAGED && p->flags & WIRE_PROMISE_FRAGMENTS &&
           log_before(p->last_term, p->last_seq, best->last_term, best->last_seq);
}

/* Whether every voter has shown that it has nothing beyond the best log, not even in fragments. */
static bool has_every_answer(const struct replica *r, const struct promise *best, uint8_t valid) {
    const uint8_t witnesses = all_witnesses(r, &best->members);
    uint8_t flags = 0;
    for (uint32_t i = 0; i < peers_count(r); i++) {
        const struct peer *p = &r->peers[i];
        if (!wire_nodes_have(witnesses, i))
            continue;
        if (wire_nodes_have(valid, i) ? has_missed_best(&p->promise, best)
                                      : !is_empty_beyond(r, p, best))
            return false;
        flags |= wire_nodes_have(valid, i) ? p->promise.flags : 0;
    }
    return !(flags & WIRE_PROMISE_FRAGMENTS) || !(flags & WIRE_PROMISE_UNSEARCHED);
}

bool replica_repair_vouched(const struct replica *r, const struct promise *best, uint8_t valid) {
    const bool waives = has_every_answer(r, best, valid) && !MUTANT(repair_never_waived);
    uint8_t vouching = 0;
    for (uint32_t i = 0; i < peers_count(r); i++) {
        const struct promise *p = &r->peers[i].promise;
        if (wire_nodes_have(valid, i) && !is_below_bound(best, p) &&
            (!(p->flags & WIRE_PROMISE_TORN) || waives || MUTANT(repair_torn_vouches)))
            vouching |= wire_node_bit(i);
    }
    return vouching == valid || replica_recovery_meets_quorums(&best->members, vouching);
}

/* ---- the published epoch ---- */

void replica_repair_stop_abandoned(struct replica *r) {
    replica_fail_stop(r, "this node has committed epochs that the cluster continued without; see "
                         "\"A disk is damaged\" in the runbooks");
}

/* A volume that was rolled back has lost its promises too. */
void replica_repair_published(struct replica *r, uint64_t term, uint64_t seq,
                              const struct wire_hash *hash) {
    if (!r->config.durable || MUTANT(published_ignored))
        return;
    if (seq && seq <= r->commit_seq && term > replica_log_term(r, r->commit_seq)) {
        replica_repair_stop_abandoned(r);
        return;
    }
    if (term > r->promised_term && !r->amnesiac)
        replica_lead_raise_promise(r, term, REPLICA_NODE_NONE, 0);
    r->published.term = term;
    r->published.seq = seq;
    r->published.hash = *hash;
    r->published.is_missing = false; /* another node leads, or etcd has changed */
}

static bool holds_published(struct replica *r) {
    const uint64_t seq = r->published.seq;
    return seq <= r->last_seq &&
           (seq < r->base_seq ||
            !memcmp(replica_log_hash(r, seq), &r->published.hash, sizeof r->published.hash));
}

/* A dump or a non-voter may have the epoch. Another election can wait. */
void replica_repair_seek_published(struct replica *r) {
    if (r->commit_seq >= r->published.seq && holds_published(r))
        r->published.is_missing = false;
    else if (r->role == REPLICA_ROLE_FOLLOWER)
        replica_recovery_want_snapshot(r, REPLICA_NODE_NONE);
    else
        r->published.retry_at_ns = r->now_ns + RETRY_TIMEOUTS * r->config.timeout_max_ns;
}

/* A later leader may have published meanwhile, which is no cause for alarm. */
static bool note(struct replica *r, bool is_present) {
    r->published.is_missing = !is_present && r->published.term < r->promised_term;
    return is_present;
}

bool replica_repair_may_adopt(struct replica *r, uint64_t last_term, uint64_t last_seq) {
    return !r->published.seq || (last_seq >= r->published.seq && last_term >= r->published.term) ||
           note(r, false);
}

bool replica_repair_has_published(struct replica *r) {
    return note(r, !r->published.seq || holds_published(r));
}

bool replica_repair_cuts_published(struct replica *r, uint64_t seq) {
    return seq <= r->published.seq && holds_published(r) && !note(r, false);
}
