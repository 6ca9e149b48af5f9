#include "dataplane/replica/internal.h"
#include "proto/minmax.h"

/* ---- promises ---- */

void replica_lead_step_down(struct replica *r) {
    if (r->role != REPLICA_ROLE_LEADER && r->role != REPLICA_ROLE_PREPARING)
        return;
    r->role = REPLICA_ROLE_FOLLOWER;
    r->lead.first_seq = 0;
    r->adoption.running = false;
    r->lead.control_count = 0;
    r->lead.setting = 0;
    r->lead.order_count = 0;
    r->change.wanted.members = 0;
    for (uint32_t i = 0; i < r->range_count; i++)
        r->ranges[i].open_waiting = r->ranges[i].seal_waiting = false;
    if (r->epoch_fetch.purpose == FETCH_ADOPT)
        r->epoch_fetch.purpose = FETCH_NOTHING;
    r->leader = REPLICA_NODE_NONE;
}

/* Promises `term` to `winner`: nothing of an older term is taken part in from here on. */
void replica_lead_raise_promise(struct replica *r, uint64_t term, uint8_t winner, uint64_t token) {
    assert(term > r->promised_term && !r->amnesiac); /* I11 */
    assert(winner == REPLICA_NODE_NONE || winner < peers_count(r));
    if (!MUTANT(leads_on))
        replica_lead_step_down(r);
    replica_timeout_deposed(r);
    r->leader_heard_ns = r->now_ns; /* whoever it is, it has its turn */
    r->promised_term = term;
    r->promised_winner = winner;
    r->promised_token = token;
    r->promise_due = false;
    assert(r->promised_term >= replica_log_term(r, r->last_seq)); /* I5 */
    if (!MUTANT(matched_kept))
        r->matched = r->commit_seq; /* "commit_seq whenever promised_term changes" */
    r->ack.sent = r->follower_commit.leader_holds = 0;
    r->leader = REPLICA_NODE_NONE;
    replica_lead_append_promise(r);
    r->promise_position = r->append_position; /* nothing waits for a record of the same promise */
}

void replica_lead_append_promise(struct replica *r) {
    static const struct replica_damage none;
    if (!r->config.durable || MUTANT(promise_unjournalled))
        return;
    struct replica_action *a = replica_action_new(r, REPLICA_ACTION_APPEND_PROMISE);
    a->term = r->promised_term;
    a->token = r->promised_token;
    a->peer = r->promised_winner;
    a->tail = (const uint8_t *)(MUTANT(repair_forgotten_in_crash) ? &none : &r->repair.damage);
    a->position = r->append_position++;
}

static bool promise_stable(const struct replica *r) {
    return !r->config.durable || MUTANT(promise_volatile) ||
           r->promise_position <= r->stable_position;
}

/* ---- campaign ---- */

static void campaign(struct replica *r, bool at_once) {
    assert(!r->amnesiac && !r->election.campaigning);
    assert(!replica_quarantined(r) && !r->stopped);
    struct replica_action *a = replica_action_new(r, REPLICA_ACTION_CAMPAIGN);
    a->revision = r->election.key_revision;
    a->outcome = at_once;
    replica_timeout_takeover(r);
    r->election.campaigning = true;
}

static void ping_all(struct replica *r) {
    struct wire_ping ping = {r->promised_term, r->now_ns};
    for (uint8_t i = 0; i < peers_count(r); i++)
        if (is_peer(r, i))
            replica_send_frame(r, i, WIRE_PING, 0, &ping, sizeof ping, NULL, 0);
}

/* "Only if k nodes (itself counted) told it within the last timeout that they hear no leader either."
 */
static bool nobody_hears(struct replica *r, bool *ret_better) {
    uint8_t silent = wire_node_bit(r->config.index);
    *ret_better = false;
    uint64_t term = replica_log_term(r, r->acked_seq);
    for (uint32_t i = 0; i < peers_count(r); i++) {
        const struct peer *p = &r->peers[i];
        if (!is_peer(r, i) || !is_voter(r, i) || !p->pong_ns ||
            r->now_ns - p->pong_ns > r->timeout.election_ns)
            continue;
        if (p->ping_ns < r->timeout.stood_ns) /* it may have been true then */
            continue;
        if (!p->pong_hears_leader)
            silent |= wire_node_bit(i);
        if (p->pong_last_term > term ||
            (p->pong_last_term == term && p->pong_last_seq > r->acked_seq))
            *ret_better = true;
    }
    return wire_members_is_quorum(&r->members.now, silent);
}

static void follower_tick(struct replica *r) {
    if (r->amnesiac || replica_quarantined(r) || r->role != REPLICA_ROLE_FOLLOWER ||
        r->election.campaigning || !r->election.key_known || replica_lead_hears(r) ||
        !is_voter(r, r->config.index) || (replica_damaged(r) && !replica_repair_may_campaign(r)) ||
        (r->published.is_missing && r->now_ns < r->published.retry_at_ns))
        return;
    if (!r->silence.silent_ns)
        r->silence.silent_ns = r->now_ns;
    if (r->now_ns - r->leader_heard_ns < replica_timeout_delay_ns(r))
        return;
    bool better;
    if (!nobody_hears(r, &better) || replica_recovery_lost(r))
        return;
    if (!r->silence.alone_ns)
        r->silence.alone_ns = r->now_ns;
    if (better && !r->election.extra_waited) {
        r->election.extra_waited = true;
        r->election.extra_until_ns = r->now_ns + 2 * r->timeout.turn_ns;
    }
    if (r->now_ns >= r->election.extra_until_ns)
        campaign(r, false);
}

void replica_lead_key(struct replica *r, uint64_t revision, uint64_t term, uint8_t node,
                      bool ours) {
    /* A volume that was rolled back may have lost its promise to the key's holder (§16). */
    if (!r->election.key_known && r->config.durable && r->promised_term &&
        r->promised_term + 1 < term && !r->amnesiac)
        replica_lead_raise_promise(r, term - 1, REPLICA_NODE_NONE, 0);
    r->election.key_known = true;
    r->election.key_revision = node == REPLICA_NODE_NONE ? 0 : revision;
    r->election.key_ours = ours;
    if (node != REPLICA_NODE_NONE && r->last_leader == REPLICA_NODE_NONE && node < WIRE_NODES_MAX &&
        !ours && r->promised_term == 0)
        r->leader_heard_ns = r->now_ns; /* somebody has just taken it: give it its turn */
}

static void own_promise(struct replica *r) {
    assert(promise_stable(r) && r->promised_term >= replica_log_term(r, r->acked_seq)); /* I5 */
    struct promise *p = &r->peers[r->config.index].promise;
    p->given = true;
    p->incarnation = r->config.incarnation;
    p->last_seq = r->acked_seq;
    p->last_term = replica_log_term(r, r->acked_seq);
    p->last_hash = *replica_log_hash(r, r->acked_seq);
    p->commit_seq = r->commit_seq;
    p->members = *replica_members_at(r, r->acked_seq);
    p->flags = replica_repair_promise(r, &p->damage);
    for (uint32_t i = 0; i < WIRE_NODES_MAX; i++)
        p->incarnations[i] = r->peers[i].incarnation;
}

void replica_lead_campaign_result(struct replica *r, uint64_t revision, uint64_t term,
                                  uint64_t token, bool won, bool late) {
    if (!late)
        r->election.campaigning = MUTANT(loser_gives_up) && !won;
    if (!won) { /* "a loser resets its timer" */
        r->leader_heard_ns = r->now_ns;
        r->silence.silent_ns = r->silence.alone_ns = 0;
        return;
    }
    r->election.key_known = true;
    r->election.key_revision = r->election.own_revision = revision;
    bool again = MUTANT(term_resumed) && term == r->promised_term;
    if (r->amnesiac || replica_quarantined(r) || (term <= r->promised_term && !again) ||
        r->stopped) { /* won, but promised higher: give it back */
        replica_action_new(r, REPLICA_ACTION_RESIGN)->revision = revision;
        return;
    }
    if (!again)
        replica_lead_raise_promise(r, term, r->config.index, token);
    r->role = REPLICA_ROLE_PREPARING;
    r->leader = r->config.index;
    r->election.won_ns = r->takeover.won_ns = r->now_ns;
    r->takeover.term = term;
    r->takeover.heard_ns = r->silence.heard_ns; /* also after CAMPAIGN, as in a hand-over */
    r->election.prepare_ns = REPEAT_MIN_NS;
    r->election.prepare_at_ns = r->now_ns;
    r->election.progress = 1;
    r->adoption.running = false;
    for (uint32_t i = 0; i < peers_count(r); i++)
        r->peers[i].promise.given = false;
}

/* ---- PREPARE, PROMISE ---- */

static void send_promise(struct replica *r, uint8_t peer, uint64_t term, uint64_t token,
                         bool refused) {
    assert(refused || (term == r->promised_term && promise_stable(r)));
    assert(!r->amnesiac); /* it may have promised more */
    struct wire_promise promise = {
        .term = term,
        .token = token,
        .promised_term = r->promised_term,
        .last_term = replica_log_term(r, r->acked_seq), /* "the last epoch it could acknowledge" */
        .last_seq = r->acked_seq,
        .commit_seq = r->commit_seq,
        .wall_clock_us = r->wall_us,
    };
    memcpy(promise.last_hash, replica_log_hash(r, r->acked_seq)->bytes, sizeof promise.last_hash);
    for (uint32_t i = 0; i < WIRE_NODES_MAX; i++)
        promise.incarnations[i] =
            i == r->config.index ? r->config.incarnation : r->peers[i].incarnation;
    struct wire_damaged_promise whole = {.promise = promise};
    const uint8_t flags =
        replica_repair_promise(r, &whole.damage) | (refused ? WIRE_PROMISE_REFUSED : 0);
    replica_members_send(r, peer, WIRE_PROMISE, flags, &whole, wire_promise_bytes(flags),
                         r->acked_seq);
}

void replica_lead_prepare_frame(struct replica *r, const struct replica_event_frame *frame) {
    const struct wire_prepare *prepare = (const void *)frame->payload;
    if (r->amnesiac || r->stopped ||
        (MUTANT(members_nonvoter_never_promises) && !is_voter(r, r->config.index)))
        return;
    uint64_t term = prepare->term, token = prepare->token;
    if (term > r->promised_term)
        replica_lead_raise_promise(r, term, frame->peer, token);
    else if (term < r->promised_term || r->promised_winner != frame->peer ||
             r->promised_token != token) {
        send_promise(r, frame->peer, term, token, true);
        return;
    }
    r->leader_heard_ns = r->now_ns;
    r->promise_due = true;
}

static bool outdated(const struct replica *r, uint8_t sender) {
    if (MUTANT(incarnations_ignored))
        return false;
    uint64_t incarnation = r->peers[sender].promise.incarnation;
    for (uint32_t i = 0; i < peers_count(r); i++)
        if (r->peers[i].promise.given && r->peers[i].promise.incarnations[sender] > incarnation &&
            !MUTANT(incarnations_local))
            return true;
    return sender != r->config.index && r->peers[sender].incarnation > incarnation;
}

static void established(struct replica *r) {
    assert(r->role == REPLICA_ROLE_PREPARING && r->adoption.running);
    assert(r->promised_winner == r->config.index && promise_stable(r)); /* the term is ours */
    assert(r->commit_seq <= r->adoption.seq && r->adoption.seq <= r->last_seq);
    if (!replica_repair_has_published(r)) {
        r->adoption.running = false; /* another promise may bring it */
        return;
    }
    if (r->last_seq > r->adoption.seq)
        replica_log_truncate(r, r->adoption.seq + 1);            /* "cuts what lies above" */
    assert(replica_log_term(r, r->last_seq) < r->promised_term); /* nobody led this term before */
    r->adoption.running = false;
    r->role = REPLICA_ROLE_LEADER;
    r->takeover.established_ns = r->now_ns;
    r->leader = r->last_leader = r->config.index;
    r->lead.first_seq = 0;
    r->matched = r->last_seq;
    r->counts.takeovers++;
    r->lead.control_count = 0;
    r->lead.setting = 0;
    r->lead.order_count = 0;
    r->lead.heartbeat_ns = r->now_ns;
    r->election.able_seq = r->held_seq;
    r->election.able_ns = r->now_ns;
    replica_clock_start(r);
    for (uint32_t i = 0; i < peers_count(r); i++) {
        struct peer *p = &r->peers[i];
        p->acked = MUTANT(old_acks_kept) ? p->acked : 0;
        replica_order_peer_reset(r, p);
        p->keeps_up_ns = 0;
        p->answered_ns = r->now_ns;
    }
    for (uint32_t i = 0; i < r->range_count; i++)
        replica_range_mark(r, &r->ranges[i]); /* who waits is known again */
}

static bool promises_suffice(const struct replica *r, const struct promise *best, uint8_t valid) {
    struct wire_members members = MUTANT(members_promises_own_log) ? r->members.now : best->members;
    if (MUTANT(promises_too_few))
        members.quorum--;
    if (MUTANT(members_promises_old_only))
        members.next_quorum = 0;
    if (MUTANT(members_promises_new_only) && wire_members_joint(&members))
        members.quorum = 0;
    return wire_members_is_quorum(&members, valid);
}

/* Whoever reports a newer membership also reports the incarnations that it was made with. */
static void learn_incarnations(struct replica *r) {
    uint64_t newest[WIRE_NODES_MAX] = {0};
    for (uint32_t i = 0; i < peers_count(r) && !MUTANT(incarnations_local); i++)
        for (uint32_t j = 0; j < WIRE_NODES_MAX && r->peers[i].promise.given; j++)
            newest[j] = max_of(newest[j], r->peers[i].promise.incarnations[j]);
    for (uint8_t j = 0; j < WIRE_NODES_MAX; j++)
        replica_peer_restarted(r, j, newest[j]);
}

static void adopt_or_establish(struct replica *r) {
    uint8_t best = REPLICA_NODE_NONE, valid = 0;
    assert(r->role == REPLICA_ROLE_PREPARING && !r->adoption.running);
    for (uint8_t i = 0; i < peers_count(r); i++) {
        const struct promise *p = &r->peers[i].promise;
        if (!p->given || outdated(r, i))
            continue;
        valid |= wire_node_bit(i);
        const struct promise *b = best == REPLICA_NODE_NONE ? NULL : &r->peers[best].promise;
        bool greater =
            !b || (p->last_term > b->last_term && !MUTANT(longest_log)) ||
            ((p->last_term == b->last_term || MUTANT(longest_log)) && p->last_seq > b->last_seq);
        if (greater ||
            (p->last_term == b->last_term && p->last_seq == b->last_seq && i == r->config.index))
            best = i;
    }
    if (best == REPLICA_NODE_NONE || !r->peers[r->config.index].promise.given ||
        !promises_suffice(r, &r->peers[best].promise, valid) ||
        !replica_repair_vouched(r, &r->peers[best].promise, valid) ||
        !replica_repair_may_adopt(r, r->peers[best].promise.last_term,
                                  r->peers[best].promise.last_seq))
        return;
    learn_incarnations(r);
    if (MUTANT(adoption_skipped))
        best = r->config.index;
    const struct promise *b = &r->peers[best].promise;
    r->adoption.source = best;
    r->adoption.seq = b->last_seq;
    r->adoption.hash = b->last_hash;
    r->adoption.from = 0;
    r->matched = r->commit_seq; /* an earlier attempt may have followed another log */
    r->adoption.running = true;
    r->election.progress++;
    r->takeover.promised_ns = r->now_ns;
    bool have = b->last_seq >= r->base_seq && b->last_seq <= r->last_seq &&
                !memcmp(replica_log_hash(r, b->last_seq), &b->last_hash, sizeof b->last_hash);
    if (have)
        established(r);
    else if (b->last_seq < r->commit_seq)
        replica_fail_stop(r, "a quorum's best log ends below what is committed here");
    else {
        if (MUTANT(adoption_cuts_first))
            replica_log_truncate(r, r->commit_seq + 1);
        replica_fetch_epochs(r, FETCH_ADOPT, best, b->last_seq + 1);
    }
}

/* Such a promise improves as its sender repairs itself. */
static bool is_damaged(const struct promise *p) {
    return p->flags & WIRE_PROMISE_DAMAGED;
}

void replica_lead_promise_frame(struct replica *r, const struct replica_event_frame *frame) {
    const struct wire_promise *promise = (const void *)frame->payload;
    if (promise->promised_term > r->promised_term && !r->amnesiac) {
        bool held = r->role == REPLICA_ROLE_PREPARING || r->role == REPLICA_ROLE_LEADER;
        replica_lead_raise_promise(r, promise->promised_term, REPLICA_NODE_NONE, 0);
        if (held)
            replica_action_new(r, REPLICA_ACTION_RESIGN)->revision = r->election.own_revision;
        return;
    }
    replica_clock_promise(r, frame->peer, promise);
    if (r->role == REPLICA_ROLE_LEADER && promise->term == r->promised_term)
        return;
    if (r->role != REPLICA_ROLE_PREPARING || promise->term != r->promised_term ||
        promise->token != r->promised_token || (frame->flags & WIRE_PROMISE_REFUSED)) {
        replica_dropped(r, WIRE_DROP_STALE);
        return;
    }
    struct promise *p = &r->peers[frame->peer].promise;
    bool news = !p->given || p->incarnation != frame->incarnation || is_damaged(p);
    p->given = true;
    p->incarnation = frame->incarnation;
    p->last_term = promise->last_term;
    p->last_seq = promise->last_seq;
    memcpy(p->last_hash.bytes, promise->last_hash, sizeof p->last_hash);
    p->commit_seq = promise->commit_seq;
    memcpy(p->incarnations, promise->incarnations, sizeof p->incarnations);
    p->members = replica_members_of_frame(r, frame, wire_promise_bytes(frame->flags));
    p->flags = frame->flags;
    p->damage = frame->flags & WIRE_PROMISE_DAMAGED
                    ? ((const struct wire_damaged_promise *)promise)->damage
                    : (struct wire_damage){0};
    r->peers[frame->peer].answered_ns = r->now_ns;
    if (news && !r->adoption.running)
        adopt_or_establish(r);
}

/* The next epoch of the log that is adopted, in order, starting at our commit_seq + 1. */
void replica_lead_adopted_epoch(struct replica *r, const uint8_t *bytes, uint32_t length) {
    const struct wire_epoch_head *head = (const void *)bytes;
    uint64_t seq = head->seq;
    if (r->role != REPLICA_ROLE_PREPARING || !r->adoption.running ||
        seq != max_of(r->matched + 1, r->adoption.from) || seq > r->adoption.seq)
        return;
    if (head->term >= r->promised_term || /* ours: nobody else has an epoch of it */
        memcmp(head->previous_hash, replica_log_hash(r, seq - 1)->bytes,
               sizeof head->previous_hash))
        return;
    bool same = false;
    if (seq <= r->last_seq) {
        const struct epoch *e = epoch_at(r, seq);
        same = e->length_bytes == length && !memcmp(e->bytes, bytes, length);
    }
    if (!same) {
        if (replica_repair_cuts_published(r, seq))
            return;
        if (seq <= r->last_seq)
            replica_log_truncate(r, seq);
        enum log_outcome outcome = replica_log_append(r, bytes, length);
        if (outcome == LOG_IMPOSSIBLE)
            replica_fail_stop(r, "an adopted epoch does not continue the log");
        if (outcome != LOG_OK)
            return;
    }
    assert(seq <= r->last_seq);
    r->matched = seq;
    r->election.progress++;
    if (seq != r->adoption.seq)
        return;
    if (memcmp(replica_log_hash(r, seq), &r->adoption.hash, sizeof r->adoption.hash))
        replica_fail_stop(r, "the adopted log does not end as it was promised");
    else
        established(r);
}

/* "If what it needs is gone at its peers ... it hands over": to the one whose log it was. */
void replica_lead_adoption_failed(struct replica *r) {
    assert(r->role == REPLICA_ROLE_PREPARING);
    if (r->adoption.running && is_peer(r, r->adoption.source)) {
        struct wire_handover handover = {r->promised_term};
        replica_send_frame(r, r->adoption.source, WIRE_HANDOVER, 0, &handover, sizeof handover,
                           NULL, 0);
    } else {
        replica_action_new(r, REPLICA_ACTION_RESIGN)->revision = r->election.own_revision;
    }
    replica_lead_step_down(r);
    r->leader_heard_ns = r->now_ns;
}

static void preparing_tick(struct replica *r) {
    if (!promise_stable(r))
        return;
    if (!r->peers[r->config.index].promise.given ||
        (replica_damaged(r) && !r->adoption.running && r->now_ns >= r->election.prepare_at_ns)) {
        replica_log_advance(r);
        own_promise(r);
        adopt_or_establish(r);
        if (r->role != REPLICA_ROLE_PREPARING)
            return;
    }
    if (r->now_ns >= r->election.prepare_at_ns) {
        struct wire_prepare prepare = {r->promised_term, r->promised_token};
        for (uint8_t i = 0; i < peers_count(r); i++)
            if (is_peer(r, i) && (!r->peers[i].promise.given || is_damaged(&r->peers[i].promise)))
                replica_send_frame(r, i, WIRE_PREPARE, 0, &prepare, sizeof prepare, NULL, 0);
        r->election.prepare_at_ns = r->now_ns + r->election.prepare_ns;
        r->election.prepare_ns = min_of(r->election.prepare_ns * 2, r->timeout.election_ns);
    }
    if (r->now_ns >= r->lead.heartbeat_ns) {
        struct wire_heartbeat beat = {r->promised_term, r->last_seq, r->commit_seq,
                                      r->election.progress};
        for (uint8_t i = 0; i < peers_count(r); i++)
            if (is_peer(r, i) && r->peers[i].promise.given)
                replica_send_frame(r, i, WIRE_HEARTBEAT, WIRE_HEARTBEAT_PREPARING, &beat,
                                   sizeof beat, NULL, 0);
        r->lead.heartbeat_ns = r->now_ns + r->config.heartbeat_interval_ns;
    }
    /* No quorum for long, or the log cannot be had: let another try. */
    if (r->now_ns - r->election.won_ns > 20 * r->timeout.turn_ns + r->config.timeout_max_ns * 10)
        replica_lead_adoption_failed(r);
}

/* ---- PING, PONG ---- */

void replica_lead_ping_frame(struct replica *r, const struct replica_event_frame *frame) {
    const struct wire_ping *ping = (const void *)frame->payload;
    struct wire_pong pong = {
        .nonce = ping->nonce,
        .sent_ns = ping->sent_ns,
        .term = r->promised_term,
        .last_term = r->amnesiac ? 0 : replica_log_term(r, r->acked_seq),
        .last_seq = r->amnesiac ? 0 : r->acked_seq,
        .members_id = r->amnesiac ? 0 : replica_members_id(r, r->acked_seq),
        .clock.wall_us = level_has(r->level, FEATURE_GUARDED_TIME) ? r->wall_us : 0,
    };
    uint8_t flags = (uint8_t)((replica_lead_hears(r) ? WIRE_PONG_HEARS_LEADER : 0) |
                              (r->amnesiac ? WIRE_PONG_AMNESIAC : 0) |
                              (replica_damaged(r) ? WIRE_PONG_DAMAGED : 0));
    flags |= replica_health_pong_flags(r);
    replica_send_frame(r, frame->peer, WIRE_PONG, flags, &pong, sizeof pong, NULL, 0);
}

void replica_lead_pong_frame(struct replica *r, const struct replica_event_frame *frame) {
    const struct wire_pong *pong = (const void *)frame->payload;
    struct peer *p = &r->peers[frame->peer];
    uint64_t rtt = r->now_ns - pong->sent_ns;
    if (pong->sent_ns < r->started_ns ||
        pong->sent_ns > r->now_ns) { /* to a PING of an earlier process */
        replica_dropped(r, WIRE_DROP_STALE);
        return;
    }
    rtt = min_of(rtt, r->config.timeout_max_ns); /* time-outs follow from it */
    if (pong->sent_ns >=
        r->timeout.late_at_ns) /* else it lay here while our own loop stood still */
        p->rtt_ns = p->rtt_ns ? (7 * p->rtt_ns + rtt) / 8 : rtt;
    replica_timeout_lives(r, frame->peer);
    replica_clock_pong(r, frame->peer, pong);
    p->pong_ns = r->now_ns;
    p->ping_ns = pong->sent_ns;
    p->pong_hears_leader = frame->flags & WIRE_PONG_HEARS_LEADER;
    p->pong_amnesiac = frame->flags & WIRE_PONG_AMNESIAC;
    p->pong_flags = frame->flags;
    p->pong_term = pong->term;
    p->pong_last_term = pong->last_term;
    p->pong_last_seq = pong->last_seq;
    p->pong_members_id = pong->members_id;
    if (pong->term == r->promised_term)
        p->answered_ns = r->now_ns;
}

/* ---- hand-over ---- */

/* The one of these peers that has acknowledged most; REPLICA_NODE_NONE: none has anything. */
static uint8_t most_acknowledged(const struct replica *r, uint8_t nodes) {
    uint8_t best = REPLICA_NODE_NONE;
    for (uint8_t i = 0; i < peers_count(r); i++)
        if (wire_nodes_have(nodes & r->peer_mask, i) && r->peers[i].acked &&
            (best == REPLICA_NODE_NONE || r->peers[i].acked > r->peers[best].acked))
            best = i;
    return best;
}

bool replica_lead_handover(struct replica *r, uint8_t nodes) {
    if (r->role != REPLICA_ROLE_LEADER)
        return false;
    const struct wire_members *members = &r->members.now;
    uint8_t voters = wire_members_joint(members) ? members->next_voters : members->voters;
    if (nodes)
        voters &= nodes;
    uint8_t able = voters & replica_members_responsive(r) & (uint8_t)~r->differing;
    uint8_t fit = able & r->peer_mask & (uint8_t)~replica_health_unfit(r);
    able = fit ? fit : able;
    uint8_t best = most_acknowledged(r, able & r->members.preferred);
    if (best == REPLICA_NODE_NONE)
        best = most_acknowledged(r, able & r->peer_mask ? able : voters);
    if (best == REPLICA_NODE_NONE)
        return false;
    struct wire_handover handover = {r->promised_term};
    replica_send_frame(r, best, WIRE_HANDOVER, 0, &handover, sizeof handover, NULL, 0);
    return true;
}

void replica_lead_handover_frame(struct replica *r, const struct replica_event_frame *frame) {
    const struct wire_handover *handover = (const void *)frame->payload;
    if (r->amnesiac || replica_quarantined(r) || r->role != REPLICA_ROLE_FOLLOWER ||
        r->election.campaigning || !r->election.key_known || handover->term != r->promised_term) {
        replica_dropped(r, WIRE_DROP_STALE);
        return;
    }
    campaign(r, true); /* "takes the key at once without the PONG check" */
}

/* ---- TICK ---- */

/* "A leader without ACK or PONG of its term from k nodes for 4 timeouts stops." */
static void leader_contact(struct replica *r) {
    uint8_t answering = wire_node_bit(r->config.index);
    for (uint32_t i = 0; i < peers_count(r); i++)
        if (is_peer(r, i) && r->now_ns - r->peers[i].answered_ns < replica_timeout_contact_ns(r))
            answering |= wire_node_bit(i);
    if (wire_members_is_quorum(&r->members.now, answering))
        return;
    replica_health_contact_lost(r);
    replica_action_new(r, REPLICA_ACTION_RESIGN)->revision = r->election.own_revision;
    replica_lead_step_down(r);
    r->leader_heard_ns = r->now_ns;
}

/* Who answers and has acknowledged more than we hold; REPLICA_NODE_NONE: nobody. */
static uint8_t abler_peer(const struct replica *r) {
    uint8_t best = REPLICA_NODE_NONE;
    uint64_t most = r->held_seq;
    for (uint8_t i = 0; i < peers_count(r); i++)
        if (is_peer(r, i) && r->peers[i].acked > most &&
            r->now_ns - r->peers[i].answered_ns < replica_timeout_contact_ns(r)) {
            best = i;
            most = r->peers[i].acked;
        }
    return best;
}

/* Bodies that adopted epochs name do not come here. "A follower could acknowledge all of it and it
 * can't": it hands over. When nobody who answers could, they are gone with the memory of him who
 * promised them, and never were committed: another term, whose promises leave those epochs out. It
 * begins when the key is gone; who leads meanwhile leads on. */
static void leader_able(struct replica *r) {
    uint64_t came = r->counts.changed - r->counts.replaced; /* of those that epochs name */
    if (r->held_seq > r->election.able_seq || r->held_seq == r->last_seq ||
        came != r->election.able_bodies) {
        r->election.able_seq = r->held_seq;
        r->election.able_bodies = came;
        r->election.able_ns = r->now_ns;
        return;
    }
    if (r->now_ns - r->election.able_ns <= replica_timeout_contact_ns(r))
        return;
    r->election.able_ns = r->now_ns; /* again, should it get lost */
    uint8_t abler = abler_peer(r);
    if (abler != REPLICA_NODE_NONE) {
        struct wire_handover handover = {r->promised_term};
        replica_send_frame(r, abler, WIRE_HANDOVER, 0, &handover, sizeof handover, NULL, 0);
    } else if (r->held_seq >= r->commit_seq &&
               r->election.key_revision == r->election.own_revision &&
               !MUTANT(bodies_gone_waited_for)) {
        replica_action_new(r, REPLICA_ACTION_RESIGN)->revision = r->election.own_revision;
    }
}

void replica_lead_tick(struct replica *r) {
    replica_timeout_update(r);
    if (r->promise_due && promise_stable(r)) {
        r->promise_due = false;
        if (r->promised_winner != r->config.index && r->promised_winner != REPLICA_NODE_NONE) {
            replica_log_advance(r);
            send_promise(r, r->promised_winner, r->promised_term, r->promised_token, false);
        }
    }
    if (r->now_ns >= r->election.next_ping_ns) {
        ping_all(r);
        replica_clock_tick(r);
        bool calm = r->role == REPLICA_ROLE_LEADER ||
                    r->now_ns - r->leader_heard_ns < r->timeout.election_ns / 2;
        r->election.next_ping_ns =
            r->now_ns + (calm ? min_of(PING_CALM_NS, 2 * r->timeout.election_ns)
                              : max_of(r->timeout.election_ns / 4, REPEAT_MIN_NS));
    } else if (r->role == REPLICA_ROLE_FOLLOWER &&
               r->now_ns - r->leader_heard_ns > r->timeout.election_ns / 2)
        r->election.next_ping_ns =
            min_of(r->election.next_ping_ns, r->now_ns + r->timeout.election_ns / 4);
    if (r->role == REPLICA_ROLE_PREPARING)
        preparing_tick(r);
    else if (r->role == REPLICA_ROLE_LEADER) {
        if (r->peer_mask) {
            replica_members_tick(r);
            leader_able(r);
            leader_contact(r);
        }
        if (r->role == REPLICA_ROLE_LEADER && r->election.key_known &&
            r->election.key_revision == 0 && !r->election.campaigning)
            campaign(r, true); /* the key is gone: take it again, as a new term */
    } else
        follower_tick(r);
}
