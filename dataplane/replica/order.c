#include "dataplane/replica/internal.h"
#include "proto/minmax.h"

#define DUE_LOOK_US UINT64_C(1000000) /* what is further away is looked at again by then */
#define DUE_IDLE_NS UINT64_C(10000000000)
#define SECRET_LASTS_NS UINT64_C(3600000000000)
#define EPOCH_INTERVAL_MIN_NS 10000u /* assumed of the busiest leader */

/* ---- follower ---- */

static void take_commit(struct replica *r, uint64_t leader_commit) {
    uint64_t seq = min_of(leader_commit, MUTANT(commit_unmatched) ? r->last_seq : r->matched);
    assert(seq <= r->last_seq);
    if (seq > r->commit_seq)
        replica_log_commit(r, seq);
}

static void aside_keep(struct replica *r, const uint8_t *bytes, uint32_t length) {
    const struct wire_epoch_head *head = (const void *)bytes;
    if (head->seq <= r->last_seq || head->seq > r->last_seq + r->config.epochs_in_flight)
        return;
    struct aside *a = &r->asides[head->seq % r->config.epochs_in_flight];
    a->seq = head->seq;
    a->term = r->promised_term;
    a->length_bytes = length;
    memcpy(a->bytes, bytes, length);
}

enum taken { TAKEN = 0, TAKEN_AGAIN, TAKEN_NOT };

/* "Taking part" of protocol.md §4, one epoch of promised_term's leader. */
static enum taken take(struct replica *r, const uint8_t *bytes, uint32_t length) {
    const struct wire_epoch_head *head = (const void *)bytes;
    uint64_t seq = head->seq;
    assert(r->role == REPLICA_ROLE_FOLLOWER && !r->amnesiac);
    if (seq <= r->base_seq)
        return TAKEN; /* committed and executed here */
    if (seq <= r->last_seq) {
        const struct epoch *e = epoch_at(r, seq);
        if (e->length_bytes == length && !memcmp(e->bytes, bytes, length)) {
            if (MUTANT(repeat_cuts) && seq >= r->commit_seq)
                replica_log_truncate(r, seq + 1);
            r->matched = max_of(r->matched, seq);
            return TAKEN;
        }
    }
    /* "it lacks s-1, or its s-1 has another hash: nothing is cut" */
    if ((MUTANT(gap_cuts) && seq > r->last_seq + 1) ||
        (MUTANT(mismatch_cuts) && seq <= r->last_seq + 1 &&
         memcmp(head->previous_hash, replica_log_hash(r, seq - 1)->bytes,
                sizeof head->previous_hash)))
        replica_log_truncate(r, r->commit_seq + 1);
    if (seq > r->last_seq + 1 || (!MUTANT(previous_hash_unchecked) &&
                                  memcmp(head->previous_hash, replica_log_hash(r, seq - 1)->bytes,
                                         sizeof head->previous_hash)))
        return TAKEN_AGAIN;
    if (seq <= r->last_seq) { /* "its own s differs: s and all above are replaced" */
        if (seq <= r->learned_seq)
            return TAKEN_NOT; /* committed by a later term than ours, which we do not know yet */
        if (seq <= r->commit_seq) {
            replica_fail_stop(r, "the leader proposes another epoch where one is committed here");
            return TAKEN_NOT;
        }
        replica_log_truncate(r, seq);
    }
    switch (replica_log_append(r, bytes, length)) {
    case LOG_OK: break;
    case LOG_FULL: return TAKEN_NOT;
    case LOG_IMPOSSIBLE:
        replica_fail_stop(r, "an epoch does not continue the log");
        return TAKEN_NOT;
    }
    assert(r->last_seq == seq);
    r->matched = seq;
    return TAKEN;
}

/* A frame of the leader of `term`: false when the term is old, which is answered. */
static bool leader_frame(struct replica *r, uint8_t peer, uint64_t term) {
    if (term < r->promised_term && !MUTANT(accept_old_term)) {
        struct wire_ack ack = {r->promised_term, 0, r->commit_seq};
        replica_send_frame(r, peer, WIRE_ACK, 0, &ack, sizeof ack, NULL, 0);
        replica_dropped(r, WIRE_DROP_STALE);
        return false;
    }
    if (term > r->promised_term && !MUTANT(accept_without_raise))
        replica_lead_raise_promise(r, term, peer, 0);
    if (r->role == REPLICA_ROLE_LEADER || r->role == REPLICA_ROLE_PREPARING) {
        replica_dropped(r, WIRE_DROP_FRAME_VALUE); /* a second winner of our own term cannot be */
        return false;
    }
    assert(term == r->promised_term || MUTANT(accept_old_term) || MUTANT(accept_without_raise));
    replica_lead_heard(r, peer, term);
    return true;
}

void replica_order_propose_frame(struct replica *r, const struct replica_event_frame *frame) {
    const struct wire_propose *propose = (const void *)frame->payload;
    const uint8_t *bytes = frame->payload + sizeof *propose;
    uint32_t length = frame->length_bytes - (uint32_t)sizeof *propose;
    const struct wire_epoch_head *head = (const void *)bytes;
    if (head->configuration_id != r->config.configuration_id || head->term > propose->term) {
        replica_dropped(r, WIRE_DROP_FRAME_VALUE);
        return;
    }
    r->peers[frame->peer].commit_seq =
        max_of(r->peers[frame->peer].commit_seq, propose->commit_seq);
    if (r->amnesiac) {
        if (propose->term >= r->promised_term)
            replica_lead_heard(r, frame->peer, propose->term);
        return;
    }
    if (!leader_frame(r, frame->peer, propose->term))
        return;
    bool is_new = head->seq > r->matched;
    enum taken taken = take(r, bytes, length);
    if (taken == TAKEN_AGAIN && head->seq == r->commit_seq + 1 &&
        propose->commit_seq >= r->commit_seq) {
        replica_repair_stop_abandoned(r);
    } else if (taken == TAKEN_AGAIN) {
        /* our predecessor differs, and the leader has executed and released its own */
        if (head->seq <= r->last_seq + 1 && head->seq == r->gone.below &&
            r->gone.term == r->promised_term)
            replica_recovery_want_snapshot(r, frame->peer);
        aside_keep(r, bytes, length);
        r->ack.again_due = true;
    }
    while (taken == TAKEN && r->last_seq < r->base_seq + r->config.log_epochs) {
        struct aside *a = &r->asides[(r->last_seq + 1) % r->config.epochs_in_flight];
        if (a->seq != r->last_seq + 1 || a->term != r->promised_term || r->matched != r->last_seq)
            break;
        a->seq = 0;
        if (take(r, a->bytes, a->length_bytes) != TAKEN)
            break;
        r->ack.again_due = false;
    }
    if (r->stopped)
        return;
    take_commit(r, propose->commit_seq);
    replica_follower_commit_heard(r, head->seq, frame->flags);
    /* An answer before the sync would say nothing, and hold it up. A repeat gets one. */
    r->ack.due |= !r->config.durable || !is_new || taken != TAKEN;
}

void replica_order_heartbeat_frame(struct replica *r, const struct replica_event_frame *frame) {
    const struct wire_heartbeat *beat = (const void *)frame->payload;
    r->peers[frame->peer].commit_seq = max_of(r->peers[frame->peer].commit_seq, beat->commit_seq);
    if (r->amnesiac) {
        if (beat->term >= r->promised_term)
            replica_lead_heard(r, frame->peer, beat->term);
        return;
    }
    bool preparing = frame->flags & WIRE_HEARTBEAT_PREPARING;
    uint64_t heard_before = r->leader_heard_ns;
    if (!leader_frame(r, frame->peer, beat->term))
        return;
    if (preparing) {
        if (beat->progress == r->ack.progress)
            r->leader_heard_ns = heard_before;
        r->ack.progress = beat->progress;
        return;
    }
    if (beat->last_seq > r->matched)
        r->ack.again_due = true; /* throttled: proposals under way may still come */
    /* The leader has released its whole log, so no proposal can confirm or replace our tail. */
    if (beat->last_seq > r->matched && beat->last_seq < r->gone.below &&
        r->gone.term == r->promised_term)
        replica_recovery_want_snapshot(r, frame->peer);
    take_commit(r, beat->commit_seq);
    r->ack.due = true;
}

/* A throttled follower slows the cluster only if the quorum needs it. It still acknowledges what others
 * have committed, or the leader would stop sending to it. It never delays a new leader's first commit. */
static uint64_t throttle_limit_seq(const struct replica *r) {
    const bool holds = r->health.is_throttled && !MUTANT(throttled_follower_acks) &&
                       replica_log_term(r, r->commit_seq) == r->promised_term;
    return holds ? max_of(r->ack.sent, r->commit_seq) : UINT64_MAX;
}

void replica_order_tick_follower(struct replica *r) {
    if (r->amnesiac || r->leader == REPLICA_NODE_NONE || r->leader == r->config.index)
        return;
    if (r->config.durable && r->promise_position > r->stable_position && !MUTANT(promise_volatile))
        return; /* the promise under which we would acknowledge */
    uint64_t seq = min_of(MUTANT(ack_unheld) ? r->last_seq : r->acked_seq,
                          MUTANT(ack_unmatched) ? r->last_seq : r->matched);
    seq = min_of(seq, throttle_limit_seq(r));
    replica_follower_commit_advance(r, seq);
    bool again = r->ack.again_due && r->now_ns >= r->ack.again_at_ns;
    if (!r->ack.due && !again && seq <= r->ack.sent)
        return;
    if (again) {
        r->ack.again_due = false;
        /* A full log drops the resent epochs, but must still learn when they are gone. */
        bool is_full = r->matched >= r->base_seq + r->config.log_epochs;
        uint64_t wait_ns = is_full ? r->timeout.election_ns : 2 * replica_hop_ns(r);
        r->ack.again_at_ns = r->now_ns + max_of(wait_ns, REPEAT_MIN_NS);
    }
    struct wire_ack ack = {r->promised_term, seq, r->commit_seq};
    replica_send_frame(r, r->leader, WIRE_ACK, again ? WIRE_ACK_AGAIN : 0, &ack, sizeof ack, NULL,
                       0);
    assert(seq <= r->last_seq && r->role != REPLICA_ROLE_LEADER);
    r->ack.due = false;
    r->ack.sent = seq;
}

/* ---- leader ---- */

bool replica_control_waiting(struct replica *r, uint8_t kind, uint64_t range, uint64_t value) {
    assert(r->role == REPLICA_ROLE_LEADER);
    if (r->lead.control_count == CONTROLS_WAITING_MAX)
        return false;
    r->lead.controls[(r->lead.control_head + r->lead.control_count++) % CONTROLS_WAITING_MAX] =
        (struct wire_control){kind, range, value};
    return true;
}

void replica_order_ack_frame(struct replica *r, const struct replica_event_frame *frame) {
    const struct wire_ack *ack = (const void *)frame->payload;
    struct peer *p = &r->peers[frame->peer];
    if (ack->term > r->promised_term) {
        if (!r->amnesiac)
            replica_lead_raise_promise(r, ack->term, REPLICA_NODE_NONE, 0);
        return;
    }
    if (r->role != REPLICA_ROLE_LEADER ||
        (ack->term != r->promised_term && !MUTANT(old_acks_counted))) {
        replica_dropped(r, WIRE_DROP_STALE);
        return;
    }
    if (ack->commit_seq > r->last_seq) { /* it has committed another log than ours */
        replica_dropped(r, WIRE_DROP_STALE);
        return;
    }
    p->answered_ns = r->now_ns;
    uint64_t seq = min_of(ack->seq, r->last_seq);
    assert(p->acked <= r->last_seq || MUTANT(old_acks_kept));
    if (seq > p->acked) {
        p->acked = seq;
        p->repeat_ns = repeat_first_ns(r, p);
        p->repeat_at_ns = r->now_ns + p->repeat_ns;
    }
    if (frame->flags & WIRE_ACK_AGAIN) {
        /* also what it once acknowledged: after a restart it does not know that to be ours */
        p->sent = min_of(p->sent, max_of(ack->commit_seq, ack->seq));
        p->again = true;
    }
}

void replica_order_peer_reset(struct replica *r, struct peer *p) {
    p->sent = r->commit_seq;
    p->held_back = 0;
    p->repeat_ns = repeat_first_ns(r, p);
    p->repeat_at_ns = r->now_ns + p->repeat_ns;
}

/* What `quorum` of these voters acknowledged in our term. */
static uint64_t voters_acked(const struct replica *r, uint32_t voters, uint32_t quorum) {
    uint64_t acked[WIRE_NODES_MAX];
    uint32_t count = 0;
    if (MUTANT(members_nonvoter_counted))
        voters |= r->members.now.members;
    if (MUTANT(members_leader_counts_itself))
        voters |= wire_node_bit(r->config.index);
    for (; voters; voters &= voters - 1) {
        uint32_t i = (uint32_t)__builtin_ctz(voters);
        uint64_t seq = i == r->config.index ? r->acked_seq : r->peers[i].acked;
        if (MUTANT(old_acks_kept))
            seq = min_of(seq, r->last_seq);
        uint32_t at = count++;
        for (; at > 0 && acked[at - 1] < seq; at--)
            acked[at] = acked[at - 1];
        acked[at] = seq;
    }
    assert(quorum >= 1 && quorum <= count);
    return acked[(quorum - 1) / (MUTANT(quorum_wrong) ? 2 : 1)];
}

/* What a quorum under the newest record acknowledged in our term. */
static uint64_t quorum_acked(const struct replica *r) {
    const struct wire_members *members = &r->members.now;
    uint64_t seq = voters_acked(r, members->voters, members->quorum);
    if (!wire_members_joint(members) || MUTANT(members_acks_old_only))
        return seq;
    uint64_t next_seq = voters_acked(r, members->next_voters, members->next_quorum);
    return MUTANT(members_acks_new_only) ? next_seq : min_of(seq, next_seq);
}

/* Commits the highest epoch of our own term that k replicas acknowledged, and with it everything
 * before it. */
void replica_order_quorum(struct replica *r) {
    if (!r->lead.first_seq && !MUTANT(old_term_counted))
        return;
    uint64_t seq = quorum_acked(r);
    assert(r->role == REPLICA_ROLE_LEADER && seq <= r->last_seq);
    if ((seq >= r->lead.first_seq || MUTANT(old_term_counted)) && seq > r->commit_seq) {
        assert(replica_log_term(r, seq) == r->promised_term); /* I12 */
        replica_log_commit(r, seq);
        if (!r->takeover.committed_ns)
            r->takeover.committed_ns = r->now_ns;
        uint64_t notice_ns =
            max_of(r->config.vector_interval_ns, r->config.durable ? COMMIT_NOTICE_DURABLE_NS : 0);
        r->lead.heartbeat_ns = min_of(r->lead.heartbeat_ns, r->now_ns + notice_ns);
    }
}

/* What a step or a setting changes of ranges is known here when it is executed. */
static bool controls_due(const struct replica *r) {
    return r->lead.control_count && r->of_cluster_seq <= r->exec_seq;
}

/* Moves waiting controls into the epoch; a SEAL's end is what the log itself names (protocol.md
 * §8). */
static uint32_t cut_controls(struct replica *r, struct wire_control *controls) {
    uint32_t count = 0;
    while (controls_due(r) && count < WIRE_EPOCH_CONTROLS_MAX) {
        struct wire_control c = r->lead.controls[r->lead.control_head];
        struct range *g = replica_range_find(r, c.range);
        bool twice = false; /* one control per range and epoch */
        for (uint32_t i = 0; i < count; i++)
            twice |= controls[i].range == c.range;
        if (twice)
            break;
        r->lead.control_head = (r->lead.control_head + 1) % CONTROLS_WAITING_MAX;
        r->lead.control_count--;
        if (!g)
            continue;
        assert(c.kind == WIRE_CONTROL_OPEN || c.kind == WIRE_CONTROL_SEAL);
        if (c.kind == WIRE_CONTROL_OPEN) {
            g->open_waiting = false;
            if (g->state == RANGE_OPEN || (g->state == RANGE_SEALED && !g->sealed_executed) ||
                !replica_range_openable(r, g))
                continue;
        } else {
            g->seal_waiting = false;
            if (g->state != RANGE_OPEN)
                continue;
            c.value =
                level_has(r->level, FEATURE_PERMANENT_SEAL) ? c.value & WIRE_SEAL_FOR_GOOD : 0;
            c.value |= MUTANT(seal_at_committed) ? g->committed : g->logged;
        }
        controls[count++] = c;
    }
    return count;
}

static bool has_control(const struct wire_control *controls, uint32_t count, uint64_t range) {
    for (uint32_t i = 0; i < count; i++)
        if (controls[i].range == range)
            return true;
    return false;
}

/* Ends at the last whole transaction within `limit` bodies; 0 when the first one is longer. */
static uint32_t whole_transactions(struct replica *r, struct range *g, uint32_t limit) {
    uint32_t available = g->complete - g->logged;
    if (available <= limit || MUTANT(transaction_split))
        return min_of(available, limit);
    uint32_t offset = g->logged, end = g->logged;
    while (offset < g->logged + limit) { /* walk transactions by their first parts */
        uint16_t parts;
        if (!replica_body_parts(r, g, offset, &parts))
            break;
        uint64_t next = (uint64_t)offset + 1 + parts;
        if (next > WIRE_RANGE_OFFSETS)
            next = (uint64_t)offset + 1;
        if (next > g->logged + (uint64_t)limit)
            break;
        offset = end = (uint32_t)next;
    }
    assert(end - g->logged <= limit);
    return end - g->logged;
}

/* Of how many bodies the next epoch may be. A new leader's first stands above epochs that are not
 * committed: whoever is to acknowledge it must have place for the bodies of all of them at once. */
static uint32_t bodies_room(const struct replica *r) {
    uint32_t named = 0, room = replica_slots_room(r);
    for (uint64_t seq = r->commit_seq + 1; !r->lead.first_seq && seq <= r->last_seq; seq++)
        named += epoch_at(r, seq)->body_count;
    return min_of(r->config.epoch_cap, room - min_of(room, named));
}

static uint32_t cut_intervals(struct replica *r, const struct wire_control *controls,
                              uint32_t control_count, struct wire_interval *intervals,
                              struct wire_digest *digest) {
    uint32_t count = 0, room = replica_clock_holds_work(r) ? 0 : bodies_room(r);
    uint32_t turns = room ? min_of(r->waiting.count, WIRE_EPOCH_INTERVALS_MAX) : 0;
    uint32_t share = turns ? max_of(1, room / turns) : 0;
    for (uint32_t turn = 0; turn < turns; turn++) {
        struct range *g = &r->ranges[replica_queue_pop(&r->waiting)];
        g->waiting = false;
        if (g->state != RANGE_OPEN || g->complete <= g->logged)
            continue;
        uint32_t limit = min_of(room, turn + 1 == turns ? room : max_of(share, 1));
        uint32_t bodies =
            has_control(controls, control_count, g->range) ? 0 : whole_transactions(r, g, limit);
        if (!bodies && limit < room) /* a long transaction may take more than its share */
            bodies =
                has_control(controls, control_count, g->range) ? 0 : whole_transactions(r, g, room);
        if (bodies) {
            struct wire_interval v = {wire_tx_id(g->range, g->logged), (uint16_t)bodies};
            uint32_t at = count++;
            for (; at > 0 && intervals[at - 1].first_id > v.first_id; at--)
                intervals[at] = intervals[at - 1];
            intervals[at] = v;
            bool held = replica_interval_digest(r, &v, digest);
            assert(held); /* I6 */
            assert(bodies <= room && count <= WIRE_EPOCH_INTERVALS_MAX);
            room -= bodies;
        }
        if (g->complete > g->logged + bodies)
            replica_queue_push(&r->waiting, range_place(r, g), &g->waiting);
        if (!room)
            break;
    }
    return count;
}

/* Orders change neither the rules nor the ranges, so others may stand behind one that is not committed.
 * They take turns with transactions, which would wait for all pieces of a long code otherwise. */
static bool order_due(const struct replica *r) {
    bool others = (r->waiting.count && !replica_clock_holds_work(r)) || controls_due(r);
    return r->lead.order_count &&
           (level_has(r->level, FEATURE_DEPLOYMENTS) || MUTANT(order_unfenced)) &&
           !(others && r->lead.order_seq == r->last_seq);
}

/* What is due of the cluster as a whole, in an epoch of its own: a kind of control, 0: nothing. Not the
 * first epoch of a term: so one step at most is ordered and not committed. */
static inline uint8_t due_of_cluster(const struct replica *r) {
    if (!r->lead.first_seq)
        return 0;
    if (replica_members_due(r))
        return WIRE_CONTROL_MEMBERS;
    if ((r->level_wanted > r->level || MUTANT(level_unfenced)) && r->level < wire_level_newest)
        return WIRE_CONTROL_LEVEL;
    if (r->lead.setting && level_has(r->level, FEATURE_SETTINGS))
        return WIRE_CONTROL_SETTING;
    return order_due(r) ? WIRE_CONTROL_ORDER : 0;
}

/* Puts it, and an order's bytes, into the epoch behind its head. Returns the number of the latter. */
static uint32_t cut_of_cluster(struct replica *r, uint8_t kind, uint8_t *epoch) {
    struct wire_control control = {kind, WIRE_RANGE_NONE, r->level + 1};
    struct order *order = &r->lead.orders[r->lead.order_head];
    uint32_t order_bytes = 0;
    if (kind == WIRE_CONTROL_SETTING) {
        control.value = r->lead.setting;
        r->lead.setting = 0;
    } else if (kind == WIRE_CONTROL_ORDER) {
        control.value = order_bytes = order->length_bytes;
        memcpy(epoch + sizeof(struct wire_epoch_head) + sizeof control, order->bytes, order_bytes);
        r->lead.order_head = (r->lead.order_head + 1) % ORDERS_WAITING_MAX;
        r->lead.order_count--;
        r->lead.order_seq = r->last_seq + 1;
    } else if (kind == WIRE_CONTROL_MEMBERS) {
        struct wire_members record = replica_members_next(r);
        control.value = order_bytes = sizeof record;
        memcpy(epoch + sizeof(struct wire_epoch_head) + sizeof control, &record, sizeof record);
    }
    memcpy(epoch + sizeof(struct wire_epoch_head), &control, sizeof control);
    return order_bytes;
}

/* From level 10 on, the order's nonce carries the wall clock, for the floor of ids (proto/call_ids.h). */
static void note_secret(struct replica *r, struct order *order) {
    r->secret.term = r->promised_term;
    r->secret.until_ns = r->now_ns + SECRET_LASTS_NS;
    r->secret.has_clock = level_has(r->level, FEATURE_SIGNED_IDS);
    if (!r->secret.has_clock)
        return;
    const uint64_t wall_us = replica_clock_wall_us(r);
    memcpy(order->bytes + offsetof(struct wire_order_head, nonce), &wall_us, sizeof wall_us);
}

void replica_order_order(struct replica *r, const uint8_t *bytes, uint32_t length_bytes) {
    if (r->role != REPLICA_ROLE_LEADER || r->lead.order_count == ORDERS_WAITING_MAX ||
        length_bytes > WIRE_ORDER_MAX_BYTES || !wire_order_allowed(bytes, length_bytes))
        return;
    const uint16_t kind = wire_order_kind(bytes);
    const enum level_feature needed = wire_order_feature(kind);
    if (needed != FEATURE_DEPLOYMENTS && !level_has(r->level, needed))
        return; /* order_due holds the others back until the level has deployments */
    struct order *order =
        &r->lead.orders[(r->lead.order_head + r->lead.order_count++) % ORDERS_WAITING_MAX];
    order->length_bytes = length_bytes;
    memcpy(order->bytes, bytes, length_bytes);
    if (kind == WIRE_ORDER_SECRET)
        note_secret(r, order);
}

bool replica_wants_secret(const struct replica *r) {
    return r->role == REPLICA_ROLE_LEADER &&
           (r->secret.term != r->promised_term || r->now_ns >= r->secret.until_ns ||
            r->secret.has_clock != level_has(r->level, FEATURE_SIGNED_IDS)) &&
           level_has(r->level, FEATURE_SECURE_RANDOM) && r->lead.order_count < ORDERS_WAITING_MAX;
}

void replica_order_setting(struct replica *r, uint64_t setting) {
    if (r->role == REPLICA_ROLE_LEADER && wire_setting_value_allowed(setting))
        r->lead.setting = setting;
}

static void propose(struct replica *r) {
    assert(r->role == REPLICA_ROLE_LEADER && !r->amnesiac && !replica_quarantined(r));
    assert(!r->lead.first_seq || r->of_cluster_seq <= r->commit_seq ||
           MUTANT(members_final_early)); /* I10 */
    struct wire_control controls[WIRE_EPOCH_CONTROLS_MAX];
    struct wire_interval intervals[WIRE_EPOCH_INTERVALS_MAX];
    uint8_t bytes[WIRE_EPOCH_MAX_BYTES];
    struct wire_digest digest = {0, 0};
    uint32_t control_count = 1, interval_count = 0, order_bytes = 0;
    uint8_t due = due_of_cluster(r);
    if (due) {
        order_bytes = cut_of_cluster(r, due, bytes);
    } else {
        control_count = cut_controls(r, controls);
        interval_count = cut_intervals(r, controls, control_count, intervals, &digest);
        memcpy(bytes + sizeof(struct wire_epoch_head), controls,
               control_count * sizeof controls[0]);
    }
    const uint8_t *order = bytes + wire_epoch_bytes(1, 0);
    struct wire_epoch_head head = {
        .seq = r->last_seq + 1,
        .term = r->promised_term,
        .configuration_id = r->config.configuration_id,
        .logical_time_us = due == WIRE_CONTROL_ORDER
                               ? replica_clock_command(r, wire_order_kind(order))
                               : replica_clock_read(r),
        .digest_low = digest.low,
        .digest_high = digest.high,
        .control_count = (uint8_t)control_count,
        .interval_count = (uint8_t)interval_count,
    };
    memcpy(head.previous_hash, replica_log_hash(r, r->last_seq)->bytes, sizeof head.previous_hash);
    uint32_t length = wire_epoch_bytes(control_count, interval_count) + order_bytes;
    memcpy(bytes, &head, sizeof head);
    memcpy(bytes + sizeof head + control_count * sizeof controls[0], intervals,
           interval_count * sizeof intervals[0]);
    enum log_outcome outcome = replica_log_append(r, bytes, length);
    assert(outcome == LOG_OK); /* room was checked, and it follows from our own ranges */
    replica_relay_proposed(r, epoch_at(r, r->last_seq));
    replica_follower_commit_proposed(r, epoch_at(r, r->last_seq));
    r->lead.proposed_ns = r->now_ns;
    if (!r->lead.first_seq)
        r->lead.first_seq = r->last_seq;
    r->matched = r->last_seq;
}

/* The state does something by itself at a logical time. Who is going to execute an epoch of that
 * time does it there, and says then what is due next. */
static bool due_ahead(const struct replica *r) {
    return r->work_due_us != UINT64_MAX && level_has(r->level, FEATURE_DURABLE_CALLS) &&
           (r->exec_seq == r->last_seq || r->work_due_us > replica_log_time(r, r->last_seq));
}

static bool due_by_itself(const struct replica *r) {
    return due_ahead(r) && replica_clock_look(r) >= r->work_due_us;
}

uint64_t replica_due_ns(const struct replica *r) {
    if (r->role != REPLICA_ROLE_LEADER || !due_ahead(r))
        return UINT64_MAX;
    uint64_t time_us = replica_clock_look(r);
    if (time_us >= r->work_due_us || r->work_due_us - time_us > DUE_LOOK_US)
        return UINT64_MAX;
    return r->now_ns + (r->work_due_us - time_us) * 1000;
}

/* While something waits for a time, epochs show that the cluster is there, and time is time of
 * service: the state takes longer gaps for an outage. */
static bool idle_epoch_due(const struct replica *r) {
    uint64_t idle_ns = r->config.idle_epoch_ns;
    if (r->work_due_us != UINT64_MAX && level_has(r->level, FEATURE_DURABLE_CALLS))
        idle_ns = idle_ns ? min_of(idle_ns, DUE_IDLE_NS) : DUE_IDLE_NS;
    return idle_ns && r->now_ns - r->lead.proposed_ns >= idle_ns;
}

static bool may_propose(const struct replica *r) {
    if (r->last_seq - r->base_seq >= r->config.log_epochs)
        return false;
    /* The last quarter is for the first epochs of new terms. Leaders that come and go each leave
     * one there, so none begins one before a quorum is seen to be with it. */
    bool quarter = r->last_seq - r->base_seq >= r->config.log_epochs / 4 * 3;
    if (!r->lead.first_seq) /* one epoch of the own term at once */
        return !quarter || quorum_acked(r) >= r->last_seq;
    if (quarter)
        return false;
    if (r->commit_seq < r->lead.first_seq)
        return false; /* no second until that one is committed */
    if (r->health.is_throttled && !MUTANT(throttled_leader_proposes))
        return false;
    if (r->commit_seq < r->of_cluster_seq && !MUTANT(step_overtaken) &&
        !(MUTANT(members_final_early) && wire_members_joint(&r->members.now)))
        return false; /* nothing stands on rules that may be cut again */
    if (r->last_seq - r->commit_seq >= r->config.epochs_in_flight || replica_clock_waits(r))
        return false;
    if (replica_clock_holds_work(r))
        return controls_due(r) || due_of_cluster(r);
    return r->waiting.count || controls_due(r) || due_of_cluster(r) || due_by_itself(r) ||
           idle_epoch_due(r);
}

static void send_proposal(struct replica *r, uint8_t peer, uint64_t seq) {
    struct epoch *e = epoch_at(r, seq);
    struct wire_propose propose = {r->promised_term, r->commit_seq};
    replica_relay_bodies(r, peer, e);
    replica_send_frame(r, peer, WIRE_PROPOSE, replica_follower_commit_flags(r, peer, e), &propose,
                       sizeof propose, e->bytes, e->length_bytes);
}

/* How many epochs a peer may leave unacknowledged. A distant one needs a round trip's worth. */
static uint64_t unacknowledged_max(const struct replica *r, const struct peer *p) {
    bool far = p->rtt_ns >= FAR_RTT_NS && p->acked && r->now_ns - p->answered_ns < 4 * p->rtt_ns;
    return 4 * r->config.epochs_in_flight + (far ? p->rtt_ns / EPOCH_INTERVAL_MIN_NS : 0);
}

/* New epochs go to everybody as they are made; to whom they are missing again after repeat_ns,
 * doubling up to an election timeout. */
static void send_proposals(struct replica *r, uint8_t peer) {
    struct peer *p = &r->peers[peer];
    bool due = r->now_ns >= p->repeat_at_ns;
    if (p->acked >= r->last_seq && !p->again)
        return;
    if (p->again)
        due = false;
    else if (p->sent >= r->last_seq && !due)
        return;
    if (due) {
        p->sent = min_of(p->sent, max_of(p->acked, r->base_seq));
        p->repeat_ns = min_of(p->repeat_ns * 2, max_of(r->timeout.election_ns, 2 * p->rtt_ns));
        p->repeat_at_ns = r->now_ns + max_of(p->repeat_ns, REPEAT_MIN_NS);
    }
    if (p->sent < r->base_seq) {
        struct wire_epoch_gone gone = {r->base_seq + 1};
        replica_send_frame(r, peer, WIRE_EPOCH_GONE, 0, &gone, sizeof gone, NULL, 0);
        p->sent = r->base_seq;
    }
    /* A peer that does not answer gets the newest only as often as the rest is repeated. */
    uint64_t limit = max_of(p->acked, r->base_seq) + unacknowledged_max(r, p);
    for (uint32_t i = 0; i < TICK_REPEATS_MAX && p->sent < r->last_seq && p->sent < limit; i++)
        send_proposal(r, peer, ++p->sent);
    if (p->sent >= limit)
        p->sent = r->last_seq;
    assert(p->sent <= r->last_seq);
    p->again &= p->sent < r->last_seq;
}

static void propose_to(struct replica *r, uint8_t peer) {
    struct peer *p = &r->peers[peer];
    if (r->now_ns < replica_follower_commit_delay_ns(r, peer)) {
        p->held_back = p->sent + 1;
        return;
    }
    if (p->held_back)
        p->repeat_at_ns = r->now_ns + max_of(p->repeat_ns, REPEAT_MIN_NS);
    send_proposals(r, peer);
    p->held_back = 0;
}

static void send_heartbeat(struct replica *r) {
    struct wire_heartbeat beat = {r->promised_term, r->last_seq, r->commit_seq, 0};
    for (uint8_t i = 0; i < peers_count(r); i++)
        if (is_peer(r, i))
            replica_send_frame(r, i, WIRE_HEARTBEAT, 0, &beat, sizeof beat, NULL, 0);
    r->lead.heartbeat_ns = r->now_ns + r->config.heartbeat_interval_ns;
}

/* A proposal says all that a heartbeat does; but who does not answer gets few of them. */
static void told_with_proposals(struct replica *r, uint64_t before) {
    for (uint8_t i = 0; i < peers_count(r); i++)
        if (is_peer(r, i) &&
            (r->peers[i].sent != before || r->peers[i].acked + r->config.epochs_in_flight < before))
            return;
    r->lead.heartbeat_ns = r->now_ns + r->config.heartbeat_interval_ns;
}

void replica_order_tick_leader(struct replica *r) {
    replica_order_quorum(r);
    uint64_t before = r->last_seq;
    for (uint32_t i = 0; i < TICK_PROPOSALS_MAX && may_propose(r); i++)
        propose(r);
    if (r->last_seq != before) {
        replica_log_advance(r);
        replica_order_quorum(r); /* k = 1 */
        for (uint8_t i = 0; i < peers_count(r); i++)
            if (is_peer(r, i) && r->peers[i].acked >= before)
                r->peers[i].repeat_at_ns = r->now_ns + max_of(r->peers[i].repeat_ns, REPEAT_MIN_NS);
        told_with_proposals(r, before);
    }
    uint8_t teller = r->follower_commit.teller; /* first: a client waits for it */
    if (is_peer(r, teller))
        propose_to(r, teller);
    for (uint8_t i = 0; i < peers_count(r); i++)
        if (is_peer(r, i) && i != teller)
            propose_to(r, i);
    if (r->now_ns >= r->lead.heartbeat_ns)
        send_heartbeat(r);
}
