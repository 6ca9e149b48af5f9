#include "dataplane/replica/internal.h"
#include "proto/minmax.h"

const struct wire_hash *replica_log_hash(struct replica *r, uint64_t seq) {
    if (seq == r->base_seq)
        return &r->base_hash;
    struct epoch *e = epoch_at(r, seq);
    if (!e->hash_known) {
        e->hash = wire_hash_blake2b(e->bytes, e->length_bytes);
        e->hash_known = true;
    }
    return &e->hash;
}

uint64_t replica_log_term(const struct replica *r, uint64_t seq) {
    return seq == r->base_seq ? r->base_term : epoch_at(r, seq)->term;
}

uint64_t replica_log_time(const struct replica *r, uint64_t seq) {
    return seq == r->base_seq ? r->base_time_us : head_of(epoch_at(r, seq))->logical_time_us;
}

/* ---- append and cut: what the log's tail says of each range ---- */

static bool seal_fits(const struct replica *r, const struct range *g, uint64_t value) {
    if (value & WIRE_SEAL_FOR_GOOD && !level_has(r->level, FEATURE_PERMANENT_SEAL))
        return false;
    return wire_seal_end(value) == g->logged || MUTANT(seal_at_committed);
}

/* Would this epoch continue the log and its ranges? Everything is checked before anything changes. */
static enum log_outcome continues(struct replica *r, const uint8_t *bytes) {
    const struct wire_epoch_head *head = (const void *)bytes;
    const struct wire_control *controls = wire_epoch_controls(bytes);
    const struct wire_interval *intervals = wire_epoch_intervals(bytes);
    const struct wire_control *of_cluster = wire_epoch_of_cluster(bytes);
    if (head->term < replica_log_term(r, r->last_seq) ||
        (head->logical_time_us <= replica_log_time(r, r->last_seq) &&
         wire_epoch_order_kind(bytes) != WIRE_ORDER_REWIND))
        return LOG_IMPOSSIBLE;
    const struct wire_members *record = wire_epoch_members(bytes);
    if (record) {
        bool follows = wire_members_follows(&r->members.now, record) || MUTANT(members_no_joint) ||
                       MUTANT(members_kept_after_truncation) || MUTANT(members_lost_in_snapshot);
        return level_has(r->level, FEATURE_MEMBERSHIP) && follows ? LOG_OK : LOG_IMPOSSIBLE;
    }
    if (of_cluster) {
        uint32_t level = wire_epoch_level(bytes);
        enum level_feature needed = of_cluster->kind == WIRE_CONTROL_ORDER
                                        ? wire_order_feature(wire_epoch_order_kind(bytes))
                                        : FEATURE_SETTINGS;
        bool follows = level ? level == r->level + 1 : level_has(r->level, needed);
        return follows || MUTANT(order_unfenced) ? LOG_OK : LOG_IMPOSSIBLE;
    }
    for (uint32_t i = 0; i < head->control_count; i++) {
        struct range *g = replica_range_get_for_log(r, controls[i].range);
        if (!g)
            return LOG_FULL;
        if (controls[i].kind == WIRE_CONTROL_OPEN
                ? g->state == RANGE_OPEN
                : g->state != RANGE_OPEN || !seal_fits(r, g, controls[i].value))
            return LOG_IMPOSSIBLE;
    }
    for (uint32_t i = 0; i < head->control_count; i++)
        if (!replica_range_find(r, controls[i].range)) /* made room for a later one */
            return LOG_FULL;
    for (uint32_t i = 0; i < head->interval_count; i++) {
        struct range *g = replica_range_find(r, wire_tx_range(intervals[i].first_id));
        if (!g || g->logged != wire_tx_offset(intervals[i].first_id))
            return LOG_IMPOSSIBLE;
    }
    return LOG_OK;
}

/* A step, a setting or a MEMBERS record. */
static bool changes_rules(const uint8_t *epoch) {
    const struct wire_control *control = wire_epoch_of_cluster(epoch);
    return control && control->kind != WIRE_CONTROL_ORDER;
}

/* `bytes`: the epoch's, where they were read before: to load again what was just copied waits until
 * all stores before it have left the core. */
static void apply(struct replica *r, struct epoch *e, const uint8_t *bytes) {
    const struct wire_epoch_head *head = (const void *)bytes;
    const struct wire_control *controls = wire_epoch_controls(bytes);
    const struct wire_interval *intervals = wire_epoch_intervals(bytes);
    e->body_count = 0;
    if (wire_epoch_of_cluster(bytes)) { /* it has nothing else */
        r->level += wire_epoch_level(bytes) != 0;
        if (changes_rules(bytes))
            r->of_cluster_seq = e->seq;
        if (wire_epoch_members(bytes))
            replica_members_append(r, e);
        return;
    }
    for (uint32_t i = 0; i < head->control_count; i++) {
        struct range *g = replica_range_find(r, controls[i].range);
        assert((controls[i].kind == WIRE_CONTROL_OPEN) == (g->state != RANGE_OPEN)); /* I7 */
        e->before[i] = (struct before){g->owner, g->state};
        if (controls[i].kind == WIRE_CONTROL_OPEN) {
            g->state = RANGE_OPEN;
            g->owner = controls[i].value;
            g->open_waiting = g->sealed_executed = g->for_good = false;
            if (g->hello_owner != g->owner) /* what is above is another's */
                replica_range_purge(r, g);
        } else {
            g->state = RANGE_SEALED;
            g->for_good = (controls[i].value & WIRE_SEAL_FOR_GOOD) != 0;
            g->seal_waiting = false;
        }
        replica_range_mark(r, g);
    }
    for (uint32_t i = 0; i < head->interval_count; i++) {
        struct range *g = replica_range_find(r, wire_tx_range(intervals[i].first_id));
        assert(g->logged == wire_tx_offset(intervals[i].first_id)); /* adjacent: §10.5 */
        g->logged = wire_tx_offset(intervals[i].first_id) + intervals[i].count;
        g->named = max_of(g->named, g->logged);
        e->body_count += intervals[i].count;
        if (g->received < g->logged)
            replica_fetch_want(r, g, r->now_ns + replica_fetch_wait_ns(r));
    }
}

void replica_log_apply_above_base(struct replica *r) {
    bool loading = r->loading;
    assert(r->base_seq == r->exec_seq); /* the ranges are as the snapshot has them */
    r->loading = true;                  /* no purge: the bodies above are what these epochs name */
    for (uint64_t seq = r->base_seq + 1; seq <= r->last_seq; seq++) {
        struct epoch *e = epoch_at(r, seq);
        apply(r, e, e->bytes);
        const struct wire_interval *intervals = wire_epoch_intervals(e->bytes);
        for (uint32_t i = 0; seq <= r->commit_seq && i < head_of(e)->interval_count; i++) {
            struct range *g = replica_range_find(r, wire_tx_range(intervals[i].first_id));
            g->committed = wire_tx_offset(intervals[i].first_id) + intervals[i].count;
        }
    }
    r->loading = loading;
}

static void undo(struct replica *r, const struct epoch *e) {
    const struct wire_control *controls = wire_epoch_controls(e->bytes);
    const struct wire_interval *intervals = wire_epoch_intervals(e->bytes);
    if (wire_epoch_of_cluster(e->bytes)) {
        if (!MUTANT(level_cut_kept))
            r->level -= wire_epoch_level(e->bytes) != 0;
        if (changes_rules(e->bytes))
            r->of_cluster_seq = r->commit_seq; /* one before it was committed */
        if (wire_epoch_members(e->bytes))
            replica_members_undo(r, e);
        return;
    }
    for (uint32_t i = 0; i < head_of(e)->interval_count; i++) {
        struct range *g = replica_range_find(r, wire_tx_range(intervals[i].first_id));
        assert(g->logged == wire_tx_offset(intervals[i].first_id) + intervals[i].count);
        g->logged = wire_tx_offset(intervals[i].first_id);
        assert_range(g);
        g->named = min_of(g->named, g->logged);
        /* Bodies that peers gave us on its word, whosever they were: no digest tells any more. */
        if (e->seq > r->held_seq)
            replica_range_purge(r, g);
        replica_range_mark(r, g);
    }
    for (uint32_t i = head_of(e)->control_count; i-- > 0;) {
        struct range *g = replica_range_find(r, controls[i].range);
        assert((controls[i].kind == WIRE_CONTROL_OPEN) == (g->state == RANGE_OPEN)); /* I7 */
        if (controls[i].kind == WIRE_CONTROL_OPEN && g->hello_owner != g->owner)
            replica_range_purge(r, g);
        g->state = e->before[i].state;
        g->for_good = false;
        g->owner = e->before[i].owner;
        g->sealed_executed = g->state == RANGE_SEALED; /* an OPEN follows an executed SEAL only */
        replica_range_mark(r, g);
    }
}

/* The record just appended says what is committed. */
static void noted(struct replica *r) {
    assert(r->config.durable && r->note.newest <= r->commit_seq);
    r->note.newest = r->commit_seq;
    r->note.newest_position = r->append_position;
    r->note.newest_ns = r->now_ns;
}

enum log_outcome replica_log_append(struct replica *r, const uint8_t *bytes, uint32_t length) {
    const struct wire_epoch_head *head = (const void *)bytes;
    assert(head->seq == r->last_seq + 1 && length <= WIRE_EPOCH_MAX_BYTES);
    if (r->last_seq - r->base_seq >= r->config.log_epochs)
        return LOG_FULL;
    enum log_outcome outcome = continues(r, bytes);
    if (outcome != LOG_OK)
        return outcome;
    r->last_seq++;
    struct epoch *e = epoch_at(r, r->last_seq);
    e->seq = head->seq;
    e->term = head->term;
    e->length_bytes = length;
    e->hash_known = e->executed = e->repairing = false;
    e->checked = e->alone = 0;
    e->teller = REPLICA_NODE_NONE;
    e->need_position = UINT64_MAX;
    e->proposed_ns = r->now_ns;
    memcpy(e->bytes, bytes, length);
    apply(r, e, bytes);
    assert(e->term <= r->promised_term || r->amnesiac || r->loading); /* I5 */
    if (r->config.durable) {
        struct replica_action *a = replica_action_new(r, REPLICA_ACTION_APPEND_EPOCH);
        a->seq = r->commit_seq;
        a->position = r->append_position++;
        a->tail = e->bytes;
        a->tail_bytes = length;
        noted(r);
    }
    return LOG_OK;
}

void replica_log_truncate(struct replica *r, uint64_t from_seq) {
    assert(from_seq > r->commit_seq);       /* §10.1 */
    assert(r->role != REPLICA_ROLE_LEADER); /* I12 */
    while (r->last_seq >= from_seq) {
        undo(r, epoch_at(r, r->last_seq));
        r->last_seq--;
    }
    r->held_seq = min_of(r->held_seq, r->last_seq);
    r->acked_seq = min_of(r->acked_seq, r->last_seq);
    r->matched = min_of(r->matched, r->last_seq);
    assert_log(r);
    assert_level(r);
}

/* ---- held and acknowledgeable ---- */

/* The digest is wrong: one of our bodies is not the one that was ordered. Fetch the epoch's bodies
 * anew. */
static void repair_want(struct replica *r, struct epoch *e) {
    if (!e->repairing) {
        e->repairing = true;
        r->counts.differences++;
    }
    if (MUTANT(repair_forgotten))
        return;
    const struct wire_interval *intervals = wire_epoch_intervals(e->bytes);
    for (uint32_t i = 0; i < head_of(e)->interval_count; i++) {
        struct range *g = replica_range_find(r, wire_tx_range(intervals[i].first_id));
        if (!g->behind)
            replica_fetch_want(r, g, r->now_ns + replica_hop_ns(r));
    }
}

bool replica_epoch_names(const struct epoch *e, uint64_t id) {
    const struct wire_interval *intervals = wire_epoch_intervals(e->bytes);
    for (uint32_t i = 0; i < head_of(e)->interval_count; i++)
        if (id >= intervals[i].first_id && id - intervals[i].first_id < intervals[i].count)
            return true;
    return false;
}

static bool digest_right(struct replica *r, const struct epoch *e) {
    struct wire_digest sum = {0, 0};
    const struct wire_interval *intervals = wire_epoch_intervals(e->bytes);
    for (uint32_t i = 0; i < head_of(e)->interval_count; i++)
        if (!replica_interval_digest(r, &intervals[i], &sum))
            return false;
    return sum.low == head_of(e)->digest_low && sum.high == head_of(e)->digest_high;
}

static bool becomes_held(struct replica *r, struct epoch *e) {
    const struct wire_interval *intervals = wire_epoch_intervals(e->bytes);
    for (; e->checked < head_of(e)->interval_count; e->checked++) {
        const struct wire_interval *v = &intervals[e->checked];
        struct range *g = replica_range_find(r, wire_tx_range(v->first_id));
        if (g->received < wire_tx_offset(v->first_id) + v->count)
            return false;
    }
    if (e->repairing && e->wrong_at == r->counts.changed)
        return false;
    if (!digest_right(r, e) && !MUTANT(digest_unchecked) &&
        !(MUTANT(digest_unchecked_adopting) && e->term != r->promised_term)) {
        repair_want(r, e);
        e->wrong_at = r->counts.changed;
        return false;
    }
    e->repairing = false;
    e->need_position =
        r->append_position; /* its record and its last body were appended before now */
    return true;
}

void replica_log_advance(struct replica *r) {
    while (r->held_seq < r->last_seq && becomes_held(r, epoch_at(r, r->held_seq + 1)))
        r->held_seq++;
    while (r->acked_seq < r->held_seq &&
           (!r->config.durable || MUTANT(ack_unstable) ||
            epoch_at(r, r->acked_seq + 1)->need_position <= r->stable_position))
        r->acked_seq++;
    assert_log(r);
}

/* ---- commit, deliver, release ---- */

void replica_log_commit(struct replica *r, uint64_t seq) {
    assert(seq <= r->last_seq);
    while (r->commit_seq < seq) {
        struct epoch *e = epoch_at(r, ++r->commit_seq);
        assert(e->seq == r->commit_seq && !e->executed);
        const struct wire_interval *intervals = wire_epoch_intervals(e->bytes);
        for (uint32_t i = 0; i < head_of(e)->interval_count; i++) {
            struct range *g = replica_range_find(r, wire_tx_range(intervals[i].first_id));
            assert(g->committed == wire_tx_offset(intervals[i].first_id));
            g->committed += intervals[i].count;
            assert_range(g);
            replica_range_mark(r, g);
        }
        r->counts.epochs++;
        r->counts.bodies += e->body_count;
        r->vector.news = true;
    }
    r->matched = max_of(r->matched, r->commit_seq);
}

/* What is committed as far as a stable record says: a replay knows no more, and must not need more
 * room than there was here. */
static void noted_advance(struct replica *r) {
    if (r->note.waited_position <= r->stable_position) {
        r->note.stable = max_of(r->note.stable, r->note.waited);
        r->note.waited = r->note.newest;
        r->note.waited_position = r->note.newest_position;
    }
    if (r->note.waited_position <= r->stable_position)
        r->note.stable = max_of(r->note.stable, r->note.waited);
    assert(r->note.stable <= r->commit_seq); /* §10.1: what was noted as committed stays so */
}

void replica_log_executed(struct replica *r, uint64_t seq, const struct wire_hash *result) {
    assert(seq == r->exec_seq + 1 && seq <= r->delivered_seq);
    struct epoch *e = epoch_at(r, seq);
    assert(e->seq == seq && !e->executed); /* once: §10.3 */
    e->executed = true;
    e->result_hash = *result;
    r->exec_seq = seq;
    r->vector.news = true;
    const struct wire_control *controls = wire_epoch_controls(e->bytes);
    bool of_cluster = wire_epoch_of_cluster(e->bytes) != NULL;
    r->exec_level += wire_epoch_level(e->bytes) != 0;
    for (uint32_t i = 0; !of_cluster && i < head_of(e)->control_count; i++) {
        struct range *g = replica_range_find(r, controls[i].range);
        if (controls[i].kind == WIRE_CONTROL_OPEN) {
            g->previous_owner = g->executed_owner;
            g->open_at = g->executed;
            g->executed_owner = controls[i].value;
            continue;
        }
        if (g->state == RANGE_SEALED && g->owner == g->executed_owner) { /* not a later holding's */
            g->sealed_executed = true;
            if (g->hello_owner == g->owner)
                g->hello_owner = 0;
            replica_range_purge(r, g);
        }
        struct replica_action *a = replica_action_new(r, REPLICA_ACTION_RANGE_SEALED);
        a->range = g->range;
        a->owner = g->executed_owner;
        a->end = (uint32_t)wire_seal_end(controls[i].value);
        a->outcome = (controls[i].value & WIRE_SEAL_FOR_GOOD) != 0;
    }
    const struct wire_interval *intervals = wire_epoch_intervals(e->bytes);
    for (uint32_t i = 0; i < head_of(e)->interval_count; i++) {
        struct range *g = replica_range_find(r, wire_tx_range(intervals[i].first_id));
        assert(g->executed == wire_tx_offset(intervals[i].first_id));
        g->executed += intervals[i].count;
        assert_range(g);
    }
    assert_level(r);
    replica_divergence_executed(r);
}

static bool log_short(const struct replica *r) {
    return r->last_seq - r->base_seq > r->config.log_epochs / 2 ||
           r->slots_used > replica_slots_room(r) / 4 * 3 || replica_ranges_short(r);
}

/* Bodies that keep others out wait for a record that notes them as committed, and no epoch comes:
 * perhaps for want of those others. */
uint64_t replica_log_note_ns(const struct replica *r) {
    bool due = r->config.durable && r->base_seq < r->exec_seq && r->note.newest < r->exec_seq &&
               log_short(r) && !r->stopped && !MUTANT(commit_unnoted);
    return due ? r->note.newest_ns + NOTE_WAIT_NS : UINT64_MAX;
}

static void note_commit(struct replica *r) {
    if (r->now_ns < replica_log_note_ns(r))
        return;
    struct replica_action *a = replica_action_new(r, REPLICA_ACTION_APPEND_COMMIT);
    a->seq = r->commit_seq;
    a->position = r->append_position++;
    noted(r);
}

void replica_log_replay_commit(struct replica *r, uint64_t commit_seq) {
    uint64_t seq = min_of(commit_seq, r->last_seq);
    if (seq > r->commit_seq && !MUTANT(replay_commits_nothing))
        replica_log_commit(r, seq);
}

/* Kept until executed here, and executed by all n or space is short (protocol.md §2: retain). */
static bool releasable(const struct replica *r, uint64_t seq) {
    if (seq > r->exec_seq || (seq > r->acked_seq && !MUTANT(released_early)))
        return false;
    if (r->config.durable && !r->loading && seq > r->note.stable && !MUTANT(released_unnoted))
        return false;
    if (log_short(r) || MUTANT(released_early))
        return true;
    if (r->loading)
        return false;
    for (uint32_t i = 0; i < peers_count(r); i++)
        if (is_peer(r, i) && (r->peers[i].exec_seq < seq || r->peers[i].acknowledged_seq < seq))
            return false;
    return true;
}

static void release(struct replica *r, uint32_t budget) {
    while (r->base_seq < r->exec_seq && releasable(r, r->base_seq + 1)) {
        struct epoch *e = epoch_at(r, r->base_seq + 1);
        assert(e->executed && e->seq == r->base_seq + 1); /* I2 */
        const struct wire_interval *intervals = wire_epoch_intervals(e->bytes);
        while (r->release.interval < head_of(e)->interval_count) {
            const struct wire_interval *v = &intervals[r->release.interval];
            struct range *g = replica_range_find(r, wire_tx_range(v->first_id));
            uint32_t count = min_of(v->count - r->release.offset, budget);
            replica_bodies_free(r, g, wire_tx_offset(v->first_id) + r->release.offset, count);
            budget -= count;
            r->release.offset += count;
            if (r->release.offset < v->count)
                return;
            g->released = wire_tx_offset(v->first_id) + v->count;
            assert_range(g);
            r->release.interval++;
            r->release.offset = 0;
        }
        const struct wire_hash *hash = replica_log_hash(r, r->base_seq + 1);
        r->base_hash = *hash;
        r->base_term = e->term;
        r->base_time_us = head_of(e)->logical_time_us;
        r->base_result_hash = e->result_hash;
        if (r->members.seq >= e->seq && wire_epoch_members(e->bytes))
            r->members.base = *wire_epoch_members(e->bytes);
        r->base_seq++;
        r->release.interval = 0;
        assert_log(r);
    }
}

static void deliver(struct replica *r) {
    replica_log_advance(r);
    /* A single node has no peer to hold what it executes: only what is stable here. */
    uint64_t limit = min_of(MUTANT(uncommitted_executed) ? r->last_seq : r->commit_seq,
                            r->members.now.quorum == 1 ? r->acked_seq : r->held_seq);
    if (replica_quarantined(r))
        return;
    while (r->delivered_seq < limit && r->delivered_seq - r->exec_seq < r->config.deliver_max) {
        struct replica_action *a = replica_action_new(r, REPLICA_ACTION_DELIVER);
        a->seq = ++r->delivered_seq;
        a->peer = epoch_at(r, a->seq)->teller;
    }
}

/* Nothing is sent while the journal is replayed: the room for actions is for what is freed. */
void replica_log_load(struct replica *r) {
    bool durable = r->config.durable;
    r->config.durable = false; /* every record that comes from the journal is stable */
    deliver(r);
    r->config.durable = durable;
    release(r, REPLICA_ACTIONS_MAX - r->actions->count);
}

/* The place of the next epoch was last written a whole log ago: it has left the caches. Its head,
 * and of its bytes what an epoch of one interval has. */
static void prefetch_next(const struct replica *r) {
    const struct epoch *e = &r->epochs[(r->last_seq + 1) & (r->config.log_epochs - 1)];
    for (size_t at = 0; at < offsetof(struct epoch, before); at += 64)
        __builtin_prefetch((const uint8_t *)e + at, 1);
    for (size_t at = 0; at < 128; at += 64)
        __builtin_prefetch(e->bytes + at, 1);
}

void replica_log_tick(struct replica *r) {
    deliver(r);
    noted_advance(r);
    release(r, TICK_EXECUTED_MAX);
    note_commit(r);
    prefetch_next(r);
    if (r->last_seq > r->base_seq && !epoch_at(r, r->last_seq)->hash_known && !r->actions->count)
        replica_log_hash(r, r->last_seq); /* nothing else to do: the next epoch needs it */
}
