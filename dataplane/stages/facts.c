#include "common/epoch_tap.h"
#include "dataplane/stages/internal.h"

#define RANGES_FULL_AGAIN_NS UINT64_C(600000000000)
#define PEER_THERE_NS UINT64_C(300000000000) /* it is silent while it loads a large snapshot */
#define FACTS_INTERVAL_NS 10000000u
#define LEADER_SILENT_US 2000000 /* after which a non-voter reports no leader */

static void store(_Atomic uint64_t *counter, uint64_t value) {
    atomic_store_explicit(counter, value, memory_order_relaxed);
}

static enum mailbox_node_role role_of(const struct replica_facts *f) {
    if (f->lost) /* "more memories are lost than n-k": nobody can say what was promised */
        return MAILBOX_ROLE_LOST;
    switch (f->role) {
    case REPLICA_ROLE_LEARNER: return MAILBOX_ROLE_LEARNER;
    case REPLICA_ROLE_FOLLOWER:
    case REPLICA_ROLE_PREPARING: return MAILBOX_ROLE_FOLLOWER;
    case REPLICA_ROLE_LEADER: return MAILBOX_ROLE_LEADER;
    case REPLICA_ROLE_NEEDS_BOOTSTRAP: return MAILBOX_ROLE_NEEDS_BOOTSTRAP;
    case REPLICA_ROLE_QUARANTINED: return MAILBOX_ROLE_QUARANTINED;
    case REPLICA_ROLE_STOPPED: return MAILBOX_ROLE_LOST;
    }
    return MAILBOX_ROLE_STARTING;
}

static void packets(const struct port *port, uint64_t *rx, uint64_t *tx) {
    struct net_counters c;
    net_endpoint_counters(port->endpoint, &c);
    *rx += c.rx_packets;
    *tx += c.tx_packets;
}

static void counters(struct stage *s, const struct replica_facts *f) {
    store(&s->status->epochs_committed, f->epochs_committed);
    store(&s->status->takeovers, f->takeovers);
    store(&s->status->divergence, f->divergence);
    store(&s->status->fetch_requests, f->fetch_requests);
    store(&s->status->fetched_bodies, f->fetched_bodies);
    store(&s->status->body_slots_used, f->slots_used);
    store(&s->status->body_slots_total, s->bodies.count);
    uint64_t rx[WIRE_STAGE_COUNT] = {0}, tx[WIRE_STAGE_COUNT] = {0};
    for (uint32_t i = 0; i < s->ingress_count; i++) {
        uint64_t before = rx[WIRE_STAGE_INGRESS];
        packets(&s->ingress[i].port, &rx[WIRE_STAGE_INGRESS], &tx[WIRE_STAGE_INGRESS]);
        store(&s->status->queue_packets[i], rx[WIRE_STAGE_INGRESS] - before);
    }
    packets(&s->gossip.port, &rx[WIRE_STAGE_GOSSIP], &tx[WIRE_STAGE_GOSSIP]);
    packets(&s->fetch.port, &rx[WIRE_STAGE_FETCH], &tx[WIRE_STAGE_FETCH]);
    for (uint32_t i = 0; i < WIRE_STAGE_COUNT; i++) {
        store(&s->status->rx_packets[i], rx[i]);
        store(&s->status->tx_packets[i], tx[i]);
    }
}

/* A restart would erase the state of a node in memory, so that node waits for its port indefinitely. */
static void port_health(struct stage *s) {
    struct net_link link;
    net_link(s->setup.net, &link);
    atomic_store_explicit(&s->status->link_lost, link.lost, memory_order_relaxed);
    store(&s->status->link_losses, link.losses);
    atomic_store_explicit(&s->status->port_dead, link.port_state != NET_PORT_WORKING,
                          memory_order_relaxed);
    store(&s->status->port_deaths, link.port_death_count);
    s->gossip.facts.is_port_down = net_link_is_down(&link);
    if (link.port_state == NET_PORT_FAILED && s->gossip.storage)
        stage_fail(s, MRN_ERR_UNAVAILABLE, "the network port is dead, and resets do not revive it");
}

static void drops(struct stage *s) {
    uint64_t total[WIRE_DROP_COUNT] = {0};
    for (uint32_t i = 0; i < s->ingress_count; i++)
        port_drops(&s->ingress[i].port, total);
    port_drops(&s->gossip.port, total);
    port_drops(&s->fetch.port, total);
    for (uint32_t d = 0; d < WIRE_DROP_COUNT; d++)
        store(&s->status->rx_dropped[d], total[d]);
}

/* The journal's buckets are bounds in us, the page's are powers of two in ns. */
static void journal(struct stage *s) {
    const struct config *config = s->setup.config;
    struct journal_counters c;
    if (!s->gossip.storage)
        return;
    journal_read_counters(storage_journal(s->gossip.storage), &c);
    if (!s->gossip.snapshot_asked)
        storage_adapt(s->gossip.storage, atomic_load(&s->snapshot_bytes.truncating),
                      atomic_load(&s->snapshot_bytes.full), c.room_bytes);
    atomic_store(&s->status->storage.free_bytes, c.free_bytes);
    store(&s->status->storage.journal_needed_bytes,
          config->retain_bytes + config->snapshot_bytes + 6 * config->segment_bytes);
    store(&s->status->storage.snapshot_bytes, atomic_load(&s->snapshot_bytes.full));
    struct mailbox_histogram *h = &s->status->log_sync;
    store(&s->status->log_bytes, c.retained_bytes);
    store(&s->status->log_reserved_bytes, c.reserved_bytes);
    store(&s->status->log_cut_seq, storage_cut_seq(s->gossip.storage));
    store(&s->status->storage.scrub_passes, c.scrub_passes);
    store(&h->count, c.sync_count);
    store(&h->sum_ns, c.sync_sum_ns);
    uint64_t buckets[MAILBOX_HISTOGRAM_BUCKETS] = {0};
    for (uint32_t i = 0; i < JOURNAL_HISTOGRAM_BUCKETS; i++) {
        uint64_t us = journal_bucket_us(i);
        uint32_t bits = us >= UINT64_MAX / 1000 ? MAILBOX_HISTOGRAM_BUCKETS - 1
                                                : 64u - (uint32_t)__builtin_clzll(us * 1000 | 1);
        buckets[bits] += c.sync_buckets[i];
    }
    for (uint32_t i = 0; i < MAILBOX_HISTOGRAM_BUCKETS; i++)
        store(&h->buckets[i], buckets[i]);
}

static void damage(struct stage *s, const struct replica_facts *f) {
    struct storage *storage = s->gossip.storage;
    struct mailbox_damage *told = &s->status->storage.journal;
    struct mailbox_facts *m = &s->gossip.facts;
    m->damage.bound_seq = f->damage.bound_seq;
    m->damage.is_torn = f->damage.torn_term != 0;
    m->damage.missing_seq = f->missing_seq;
    if (!storage)
        return;
    if (atomic_exchange(&s->status->storage.hole_met, false))
        journal_hurry_scrub(storage_journal(storage));
    storage_check(storage, s->gossip.worker->now_ns);
    const struct storage_counters counters = storage_counters(storage);
    const bool is_under_repair = storage_is_under_repair(storage);
    const bool was_under_repair =
        atomic_exchange(&s->status->storage.under_repair, is_under_repair);
    struct mailbox_up up = {
        .kind = MAILBOX_UP_DAMAGE, .error = MRN_ERR_CORRUPT, .seq = f->last_seq};
    if (atomic_exchange(&told->found, counters.damage_count) < counters.damage_count &&
        !was_under_repair)
        (void)mailbox_offer_up(s->setup.mailbox, &up);
    up.error = 0;
    if (atomic_exchange(&told->repaired, counters.repair_count) < counters.repair_count ||
        (was_under_repair && !is_under_repair))
        (void)mailbox_offer_up(s->setup.mailbox, &up);
}

static void ranges(struct stage *s, struct mailbox_facts *m, uint32_t count) {
    m->range_count = count;
    struct replica_range_facts g;
    uint32_t place = 0;
    for (uint32_t i = 0;
         i < MAILBOX_FACTS_RANGES_MAX && replica_range_next(s->gossip.replica, &place, &g); i++) {
        m->ranges[i].range = g.range;
        m->ranges[i].owner = g.owner;
        m->ranges[i].received = g.received;
        m->ranges[i].committed = g.committed;
        m->ranges[i].executed = g.executed;
    }
}

/* Above it dumps or peers need the journal (protocol.md §2). */
static void journal_trim(struct stage *s, const struct replica_facts *f) {
    if (!s->gossip.storage)
        return;
    uint64_t floor = s->setup.config->store_url[0] ? s->gossip.dumped_seq : UINT64_MAX;
    for (uint32_t i = 0; i < WIRE_NODES_MAX; i++)
        if (wire_nodes_have(f->peers, i) && f->peer_exec_seq[i] < floor)
            floor = f->peer_exec_seq[i];
    uint64_t reader_floor = atomic_load(&mailbox_epoch_tap(s->setup.mailbox)->retain_after);
    floor = reader_floor < floor ? reader_floor : floor;
    store(&s->status->log_floor_seq, floor);
    storage_trim(s->gossip.storage, floor, s->gossip.worker->now_ns);
}

/* One writer. */
static void histogram_add(struct mailbox_histogram *h, uint64_t ns) {
    uint32_t bits = ns ? 64u - (uint32_t)__builtin_clzll(ns) : 0;
    bits = bits < MAILBOX_HISTOGRAM_BUCKETS ? bits : MAILBOX_HISTOGRAM_BUCKETS - 1;
    store(&h->buckets[bits], atomic_load_explicit(&h->buckets[bits], memory_order_relaxed) + 1);
    store(&h->sum_ns, atomic_load_explicit(&h->sum_ns, memory_order_relaxed) + ns);
    store(&h->count, atomic_load_explicit(&h->count, memory_order_relaxed) + 1);
}

static uint64_t us_since(uint64_t start_ns, uint64_t at_ns) {
    return at_ns > start_ns ? (at_ns - start_ns) / 1000 : 0;
}

/* The first epoch of a term led here is committed. */
static void takeover(struct stage *s) {
    struct replica_takeover t;
    replica_takeover(s->gossip.replica, &t);
    uint64_t start_ns = t.heard_ns ? t.heard_ns : t.campaign_ns;
    struct mailbox_up up = {.kind = MAILBOX_UP_TAKEOVER,
                            .takeover = {.term = t.term,
                                         .heard_at_us = start_ns / 1000,
                                         .silent_us = us_since(start_ns, t.silent_ns),
                                         .alone_us = us_since(start_ns, t.alone_ns),
                                         .campaign_us = us_since(start_ns, t.campaign_ns),
                                         .won_us = us_since(start_ns, t.won_ns),
                                         .promised_us = us_since(start_ns, t.promised_ns),
                                         .established_us = us_since(start_ns, t.established_ns),
                                         .committed_us = us_since(start_ns, t.committed_ns),
                                         .paused_us = t.paused_ns / 1000,
                                         .election_timeout_us = t.election_timeout_ns / 1000,
                                         .floor_us = t.floor_ns / 1000,
                                         .rtt_us = t.rtt_ns / 1000,
                                         .etcd_us = t.etcd_ns / 1000,
                                         .gap_us = t.gap_ns / 1000,
                                         .longest_gap_us = t.longest_gap_ns / 1000,
                                         .distance = t.distance}};
    if (t.heard_ns)
        histogram_add(&s->status->takeover_gap, t.committed_ns - t.heard_ns);
    s->gossip.facts.takeover = up.takeover;
    (void)mailbox_offer_up(s->setup.mailbox, &up); /* for the log; no matter when it is lost */
}

void stage_facts_pace(struct stage *s) {
    struct gossip *g = &s->gossip;
    uint64_t now_ns = g->worker->now_ns;
    struct replica_pace f;
    replica_pace(g->replica, &f);
    if (!f.leads || !g->pace.led || f.term != g->pace.term)
        g->pace.last_seq = g->pace.commit_seq = f.last_seq; /* what was adopted is not timed */
    for (; g->pace.last_seq < f.last_seq; g->pace.last_seq++)
        g->pace.proposed_ns[(g->pace.last_seq + 1) % 64] = now_ns;
    for (; g->pace.commit_seq < f.commit_seq; g->pace.commit_seq++)
        histogram_add(&s->status->epoch_latency,
                      now_ns - g->pace.proposed_ns[(g->pace.commit_seq + 1) % 64]);
    if (!f.leads && f.frame_ns > g->pace.heard_ns && g->pace.heard_ns && f.term == g->pace.term)
        histogram_add(&s->status->leader_gap, f.frame_ns - g->pace.heard_ns);
    if (f.takeover_ns != g->pace.takeover_ns && f.takeover_ns)
        takeover(s);
    g->pace.takeover_ns = f.takeover_ns;
    g->pace.heard_ns = f.frame_ns;
    g->pace.term = f.term;
    g->pace.led = f.leads;
}

void stage_facts_epoch(struct stage *s) {
    struct mailbox_epoch *epoch = mailbox_epoch(s->setup.mailbox);
    struct replica_facts f;
    struct replica_range_facts range;
    replica_facts(s->gossip.replica, &f);
    epoch->seq = f.exec_seq;
    epoch->term = f.exec_term;
    epoch->logical_time_us = f.logical_time_us;
    epoch->hash = f.exec_hash;
    epoch->result_hash = f.result_hash;
    epoch->range_count = epoch->listed = 0;
    for (uint32_t place = 0; replica_range_next(s->gossip.replica, &place, &range);) {
        if (!range.open)
            continue;
        epoch->range_count++;
        if (epoch->listed == MAILBOX_EPOCH_RANGES_MAX)
            continue;
        epoch->ranges[epoch->listed].range = range.range;
        epoch->ranges[epoch->listed].executed = range.executed;
        epoch->listed++;
    }
}

/* Said loudly, once. */
static void differences(struct stage *s, const struct replica_facts *f) {
    struct mailbox_facts *m = &s->gossip.facts;
    struct mailbox_up up = {.kind = MAILBOX_UP_DIFFERS, .seq = f->exec_seq};
    for (uint8_t i = 0; i < WIRE_NODES_MAX; i++) {
        up.peer = i;
        if (f->differing & ~m->differing & 1u << i)
            mailbox_send_up(s->setup.mailbox, &up);
    }
    if (f->quarantined_seq && !m->quarantined_seq) {
        up.peer = MAILBOX_NODE_NONE;
        up.seq = f->quarantined_seq;
        mailbox_send_up(s->setup.mailbox, &up);
    }
    m->differing = f->differing;
    m->quarantined_seq = f->quarantined_seq;
}

static void health(struct stage *s, const struct replica_facts *f, struct mailbox_facts *m) {
    m->leader_wait_ns = f->leader_wait_ns;
    m->commit_wait_ns = f->commit_wait_ns;
    m->journal_wait_ns = f->journal_wait_ns;
    m->waits_for_key_file = stage_keys_stall_execution(s);
    atomic_store(&s->status->key_files.has_unwritten, key_files_are_pending(s->execute.key_files));
    m->lags_by_long_call = /* `m` still has the positions of the last time */
        s->gossip.worker->now_ns < atomic_load_explicit(&s->catch_up_ns, memory_order_relaxed) &&
        (m->lags_by_long_call || m->commit_seq <= m->exec_seq + MAILBOX_READY_LAG_EPOCHS);
    for (uint32_t reason = 0; reason < HANDOVER_REASONS; reason++) {
        if (m->handovers[reason] == f->handovers[reason])
            continue;
        struct mailbox_up up = {.kind = MAILBOX_UP_HANDOVER, .end = reason};
        if (!mailbox_offer_up(s->setup.mailbox, &up))
            m->handovers[reason] = f->handovers[reason];
    }
}

/* Of the peers that are there. */
static bool one_is_behind(const struct replica_facts *f, uint64_t now_ns) {
    for (uint8_t i = 0; i < WIRE_NODES_MAX; i++)
        if (wire_nodes_have(f->peers, i) && f->peer_heard_ns[i] &&
            now_ns - f->peer_heard_ns[i] < PEER_THERE_NS && f->peer_exec_seq[i] < f->base_seq)
            return true;
    return false;
}

static void trail(struct stage *s) {
    uint64_t lost = atomic_load_explicit(&s->status->trails_lost, memory_order_acquire);
    struct mailbox_up up = {.kind = MAILBOX_UP_TRAIL_LOST,
                            .error = atomic_load_explicit(&s->trail_error, memory_order_relaxed)};
    if (lost != s->gossip.trails_told && !mailbox_send_up(s->setup.mailbox, &up))
        s->gossip.trails_told = lost;
}

/* A path that takes less than our interface, and one that does again. */
static void paths(struct stage *s, const struct replica_facts *f, struct mailbox_facts *m) {
    struct net_sessions *sessions = s->gossip.port.sessions;
    if (f->fetch_requests != s->gossip.fetches_seen)
        net_session_doubt_paths(sessions, s->gossip.worker->now_us);
    s->gossip.fetches_seen = f->fetch_requests;
    for (uint8_t i = 0; i < WIRE_NODES_MAX; i++) {
        const struct net_peer *peer = net_session_node(sessions, i);
        struct net_path path = peer ? net_session_path(sessions, peer) : (struct net_path){0};
        uint32_t before = m->peer_path_bytes[i];
        if (!path.takes_bytes || path.takes_bytes == before)
            continue;
        struct mailbox_up up = {
            .kind = MAILBOX_UP_PATH, .peer = i, .seq = path.takes_bytes, .end = path.tried_bytes};
        if ((!before && path.takes_bytes == path.tried_bytes) ||
            !mailbox_offer_up(s->setup.mailbox, &up))
            m->peer_path_bytes[i] = path.takes_bytes;
    }
}

/* A leader whose long bodies and epochs come and go no more holds up everybody. It hands over, once:
 * the next one may have no better paths. */
static void leave_if_cut_off(struct stage *s, const struct mailbox_facts *m) {
    uint8_t reached = 0;
    for (uint8_t i = 0; i < WIRE_NODES_MAX; i++)
        if (!m->peer_path_bytes[i] || m->peer_path_bytes[i] >= WIRE_IP_SENT_BYTES)
            reached |= wire_node_bit(i);
    bool cut_off = !wire_members_is_quorum(&m->members, reached);
    if (cut_off && !s->gossip.cut_off && m->role != MAILBOX_ROLE_LEADER)
        return; /* not yet, should it lead later */
    if (cut_off && !s->gossip.cut_off)
        stage_step(s, &(struct replica_event){.kind = REPLICA_EVENT_HANDOVER});
    s->gossip.cut_off = cut_off;
}

static void tell_ranges_full(struct stage *s, const struct replica_facts *f) {
    struct gossip *g = &s->gossip;
    uint64_t now_ns = g->worker->now_ns;
    bool sealed = f->ranges_retired + f->range_count >= f->ranges_retired_max;
    struct mailbox_up up = {.kind = MAILBOX_UP_RANGES_FULL,
                            .error = sealed ? MRN_ERR_NO_SPACE : MRN_ERR_FULL,
                            .seq = f->ranges_retired,
                            .end = f->range_count};
    if (!f->ranges_full || (g->ranges_full_ns && now_ns - g->ranges_full_ns < RANGES_FULL_AGAIN_NS))
        return;
    if (!mailbox_offer_up(s->setup.mailbox, &up))
        g->ranges_full_ns = now_ns;
}

/* After the facts are written, because the control plane reads the membership there. */
static void tell_members(struct stage *s, const struct mailbox_facts *m) {
    struct gossip *g = &s->gossip;
    uint64_t led_term = m->role == MAILBOX_ROLE_LEADER ? m->term : g->members_told.led_term;
    if (m->committed_members.generation == g->members_told.generation &&
        led_term == g->members_told.led_term)
        return;
    if (mailbox_send_up(s->setup.mailbox, &(struct mailbox_up){.kind = MAILBOX_UP_MEMBERS}))
        return;
    g->members_told.generation = m->committed_members.generation;
    g->members_told.led_term = led_term;
}

void stage_facts_poll(struct stage *s) {
    struct gossip *g = &s->gossip;
    uint64_t now_ns = g->worker->now_ns;
    store(&s->status->heartbeat_ns, now_ns);
    if (now_ns < g->facts_at_ns)
        return;
    g->facts_at_ns = now_ns + FACTS_INTERVAL_NS;
    struct replica_facts f;
    replica_facts(s->gossip.replica, &f);
    counters(s, &f);
    port_health(s);
    drops(s);
    journal(s);
    damage(s, &f);
    journal_trim(s, &f);
    struct mailbox_facts *m = &g->facts;
    const struct control_identity *identity = s->setup.identity;
    differences(s, &f);
    health(s, &f, m);
    trail(s);
    atomic_store_explicit(&s->peer_behind, one_is_behind(&f, now_ns), memory_order_relaxed);
    m->role = role_of(&f);
    m->node_index = identity->node_index;
    m->node_count = wire_nodes_count(f.members.members);
    m->quorum = f.members.quorum;
    m->members = f.members;
    m->committed_members = f.committed_members;
    m->peers = f.peers;
    m->amnesiacs = f.amnesiacs;
    m->responsive = f.responsive;
    m->leader = f.leader;
    m->ring_position = identity->node_index;
    for (uint8_t i = 0; i < identity->node_count; i++)
        if (identity->ring[i] == identity->node_index)
            m->ring_position = i;
    m->incarnation = identity->incarnation;
    m->term = f.promised_term;
    m->commit_seq = f.commit_seq;
    m->exec_seq = f.exec_seq;
    m->last_seq = f.last_seq;
    m->acknowledged_seq = f.acknowledged_seq;
    m->leader_revision = f.leader_revision;
    m->logical_time_us = f.logical_time_us;
    m->time = f.time;
    m->level = f.level;
    atomic_store_explicit(&s->serves, level_is_served(f.level), memory_order_relaxed);
    m->commit_hash = f.commit_hash;
    m->exec_hash = f.exec_hash;
    m->result_hash = f.result_hash;
    m->takeover_delay_us = f.takeover_delay_ns / 1000;
    m->election_timeout_us = f.election_timeout_ns / 1000;
    for (uint32_t i = 0; i < WIRE_NODES_MAX; i++) {
        m->peer_incarnation[i] = f.peer_incarnation[i];
        m->peer_rtt_ns[i] = f.peer_rtt_ns[i];
        m->peer_commit_seq[i] = f.peer_commit_seq[i];
        m->peer_exec_seq[i] = f.peer_exec_seq[i];
        m->peer_lag_ns[i] = f.peer_lag_ns[i];
        m->peer_silence_us[i] =
            f.peer_heard_ns[i] ? (now_ns - f.peer_heard_ns[i]) / 1000 : UINT64_MAX;
    }
    /* A non-voter never campaigns, so the replica keeps naming a leader that is gone. */
    if (m->role == MAILBOX_ROLE_FOLLOWER && f.leader < WIRE_NODES_MAX &&
        !wire_nodes_have(wire_members_voting(&f.members), identity->node_index) &&
        m->peer_silence_us[f.leader] > LEADER_SILENT_US)
        m->leader = MAILBOX_NODE_NONE;
    paths(s, &f, m);
    leave_if_cut_off(s, m);
    ranges(s, m, f.range_count);
    m->ranges_retired = f.ranges_retired;
    g->range_floor = f.range_floor;
    g->ranges_full = m->ranges_full = f.ranges_full;
    tell_ranges_full(s, &f);
    mailbox_facts_write(s->status, m);
    tell_members(s, m);
    stage_directory_poll(s, m);
}
