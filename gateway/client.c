/* The library's thread: the core over a port of the net. Calls are in client_calls.c. */
#include "common/clock.h"
#include "dataplane/net/channels.h"
#include "gateway/client_internal.h"

#include <sched.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include <maroon/error.h>

#define FACTS_INTERVAL_US 10000
#define TURN_US 100                /* of work, then others on this core have theirs */
#define IDLE_PASSES_BEFORE_YIELD 1 /* a node may share it, and have what we wait for */
#define REPLY_DUE_US 20000         /* a later reply is not urgent, or will never come */
#define LOOKS_PER_PASS 16
#define IDLE_PASSES_BEFORE_SLEEP 256
#define SLEEP_US 10000
#define SLEEP_OUTSTANDING_US 1000
#define DRAIN_BURSTS_MAX 256 /* more packets than a socket holds */
#define CALLS_PER_US 8       /* looking for timeouts takes at most a small share of the time */
#define LEAVE_US 1000000     /* most that giving the range back takes */
#define AWAY_US 1000000      /* silent for so long */
#define FAILOVER_US 3000000  /* without a leader for longer, the gateway is not ready */

_Static_assert((int)WIRE_DROP_COUNT <= MRN_GATEWAY_DROPS_MAX, "a place for every reason");

uint64_t gateway_clock_us(void) {
    return clock_read_us(CLOCK_MONOTONIC);
}

/* ---- what the core wants ---- */

static void core_send(void *context, uint8_t node, enum wire_kind kind, uint8_t flags,
                      const void *payload, uint32_t payload_bytes, const void *tail,
                      uint32_t tail_bytes) {
    struct mrn_gateway *g = context;
    if (!g->search.has_chosen)
        return;
    if (kind == WIRE_RANGE_RENEW)
        gateway_limits_say(g, node);
    outbox_frame(&g->port.outbox, g->peers[node], g->now_us, kind, flags, payload, payload_bytes,
                 tail, tail_bytes);
}

static void core_done(void *context, const struct gateway_core_done *done) {
    gateway_calls_done(context, done);
}

static void core_state(void *context, const struct gateway_core_state *state) {
    gateway_calls_state(context, state);
}

static void core_event(void *context, const struct gateway_core_event *event) {
    gateway_calls_event(context, event);
}

static void core_ranges(void *context, uint64_t owner, const uint64_t ranges[2]) {
    struct mrn_gateway *g = context;
    if (owner != g->owner)
        net_session_set_owner(g->port.sessions, randombytes_random() | 1, owner);
    g->owner = owner;
    net_session_set_ranges(g->port.sessions, ranges);
}

/* ---- the thread ---- */

/* Drops whatever was learned from, or addressed to, the previous cluster. */
static void follow_cluster(struct mrn_gateway *g) {
    const uint64_t now = net_session_configuration(g->port.sessions);
    const uint64_t before = atomic_load_explicit(&g->configuration_id, memory_order_relaxed);
    if (now == before || now == 0 || !g->search.has_chosen)
        return;
    atomic_store(&g->configuration_id, now);
    if (before == 0)
        return;
    gateway_calls_tasks_change_cluster(g);
    gateway_reads_forget(&g->reads);
    gateway_watches_forget(&g->watches);
    gateway_core_change_cluster(g->core);
}

static void take_frame(void *context, struct net_received *received,
                       const struct wire_frame *frame) {
    struct mrn_gateway *g = context;
    const uint8_t node = (uint8_t)(received->peer - g->peers[0]); /* all its peers are nodes */
    enum wire_drop drop = WIRE_DROP_NONE;
    follow_cluster(g);
    if (frame->kind == WIRE_DIRECTORY)
        drop = gateway_members_take(g, node, frame);
    else if (!g->search.has_chosen)
        return;
    else if (frame->kind == WIRE_LIMITS)
        gateway_limits_take(g, node, frame);
    else if (!(g->members.member_slots >> node & 1))
        drop = WIRE_DROP_STALE;
    else if (frame->kind == WIRE_READ_RESULT || frame->kind == WIRE_READ_PENDING)
        drop = gateway_reads_frame(&g->reads, g->now_us, node, g->leader, frame);
    else if (frame->kind == WIRE_RESULT && frame->flags & WIRE_RESULT_LEASE) {
        gateway_calls_reads_listen(g, node, frame);
        gateway_calls_leased(g, frame);
    } else {
        gateway_calls_reads_listen(g, node, frame);
        if (frame->kind == WIRE_RESULT && g->tasks.count &&
            gateway_tasks_frame(&g->tasks, g->now_us, frame))
            return;
        /* The end of a durable call has overtaken its acceptance. As the transaction's result, a
         * failure would seem to have had no effect, so the core must ask for the real one. */
        if (frame->kind == WIRE_RESULT && frame->flags & WIRE_RESULT_ENDED && g->is_connection)
            return;
        drop = gateway_core_frame(g->core, g->now_us, node, frame);
    }
    if (drop != WIRE_DROP_NONE)
        port_drop(&g->port, drop);
}

/* What the widest path takes, when none takes packets of full size; else 0. A node that is away takes
 * nothing, whatever its path did. */
static uint32_t narrow_paths(const struct mrn_gateway *g) {
    uint32_t widest = 0;
    for (uint32_t i = 0; i < g->members.slot_count; i++) {
        const struct net_peer *node = g->peers[i];
        if (!wire_nodes_have(g->members.voter_slots, i) || !node->heard_us ||
            g->now_us - node->heard_us >= AWAY_US)
            continue;
        uint32_t bytes = net_session_path(g->port.sessions, node).takes_bytes;
        if (!bytes || bytes >= WIRE_IP_SENT_BYTES)
            return 0;
        widest = bytes > widest ? bytes : widest;
    }
    return widest;
}

/* The core remembers the last leader until it hears another, which it never does if the new one is
 * not among its nodes. */
static bool hears_leader(const struct mrn_gateway *g, const struct gateway_core_facts *c) {
    return c->leader != 255 && !g->leader_resigned &&
           g->now_us - g->peers[c->leader]->heard_us < AWAY_US;
}

/* A leader speaks only to a gateway that has a range, but a refused range also shows a working cluster. */
static bool is_led(struct mrn_gateway *g, const struct gateway_core_facts *c) {
    const bool is_refused =
        c->range_outcome == WIRE_RANGE_TAKEN || c->range_outcome == WIRE_RANGE_EXHAUSTED;
    if (c->range == WIRE_RANGE_NONE && is_refused)
        return c->nodes_heard > 0;
    return hears_leader(g, c) && !gateway_commits_stopped(g);
}

static uint64_t measure_leaderless(struct mrn_gateway *g, const struct gateway_core_facts *c) {
    if (hears_leader(g, c) || !c->nodes_heard || !g->leader_seen_us)
        g->leader_seen_us = g->attended_us;
    uint64_t leaderless_us = g->attended_us - g->leader_seen_us;
    atomic_store_explicit(&g->leaderless_us, leaderless_us, memory_order_relaxed);
    return leaderless_us;
}

uint64_t gateway_leaderless_us(struct mrn_gateway *g) {
    return atomic_load_explicit(&g->leaderless_us, memory_order_relaxed);
}

bool gateway_commits_stopped(struct mrn_gateway *g) {
    return atomic_load_explicit(&g->commits_stopped, memory_order_relaxed);
}

static void find_refusal(struct mrn_gateway *g, const struct gateway_core_facts *c) {
    uint32_t refusal = IDENTITY_ACCEPTED;
    for (uint32_t i = 0; !c->nodes_heard && !refusal && i < g->members.slot_count; i++)
        refusal = net_channel_facts(g->port.sessions, g->peers[i]).refusal;
    /* Without an identity on both sides no handshake begins, and the table refuses the packets. */
    const struct net_session_refusal *last = net_session_last_refusal(g->port.sessions);
    if (c->nodes_heard)
        g->refusals_before_silence = last->count;
    else if (!refusal && last->count != g->refusals_before_silence &&
             (last->drop == WIRE_DROP_SEAL || last->drop == WIRE_DROP_PLAINTEXT))
        refusal = IDENTITY_NO_CERTIFICATE;
    atomic_store_explicit(&g->refusal, refusal, memory_order_relaxed);
}

uint32_t gateway_refusal(struct mrn_gateway *g) {
    return atomic_load_explicit(&g->refusal, memory_order_relaxed);
}

/* Before anything is sent, so that a successor gets nothing that was meant for the previous cluster. */
static void find_cluster(struct mrn_gateway *g) {
    struct gateway_core_facts c;
    gateway_core_facts(g->core, g->now_us, &c);
    if (g->search.has_chosen)
        gateway_cluster_check(g, c.nodes_heard > 0, is_led(g, &c));
    else
        gateway_cluster_choose(g);
}

static void publish(struct mrn_gateway *g) {
    struct gateway_core_facts c;
    struct net_counters n;
    struct mrn_gateway_members members;
    gateway_members_poll(g);
    gateway_core_facts(g->core, g->now_us, &c);
    net_endpoint_counters(g->port.endpoint, &n);
    find_refusal(g, &c);
    if (measure_leaderless(g, &c) >= FAILOVER_US)
        c.leader = 255;
    c.leader = gateway_members_list(g, c.leader, &members);
    const uint64_t configuration_id =
        g->search.has_chosen ? net_session_configuration(g->port.sessions) : 0;
    struct mrn_gateway_facts f = {.range = c.range,
                                  .next_range = c.next_range,
                                  .owner = g->owner,
                                  .configuration_id = configuration_id,
                                  .offset = c.offset,
                                  .committed = c.committed,
                                  .limit = c.limit,
                                  .outstanding = c.outstanding_parts,
                                  .waiting = g->waiting.count,
                                  .nodes_heard = c.nodes_heard,
                                  .node_count = members.count,
                                  .leader = c.leader,
                                  .ready = c.range != WIRE_RANGE_NONE && c.leader != 255 &&
                                           c.nodes_heard > 0 && !gateway_commits_stopped(g),
                                  .range_outcome = c.range_outcome,
                                  .range_held_by = c.range_held_by,
                                  .submitted = c.submitted,
                                  .answered = c.answered,
                                  .resent = c.resent,
                                  .window_full = c.window_full,
                                  .sealed = c.sealed,
                                  .lost = c.lost,
                                  .doubt = c.doubt,
                                  .queries = c.queries,
                                  .rx_packets = n.rx_packets,
                                  .tx_packets = n.tx_packets,
                                  .latency_count = g->latency_count,
                                  .latency_sum_us = g->latency_sum_us};
    memcpy(f.latency, g->latency, sizeof f.latency);
    port_drops(&g->port, f.rx_dropped);
    const struct net_session_refusal *refusal = net_session_last_refusal(g->port.sessions);
    if (refusal->drop == WIRE_DROP_CONFIGURATION &&
        refusal->own_configuration_id == f.configuration_id) {
        f.refused_configuration_id = refusal->hello.configuration_id;
        f.refused_ipv4 = refusal->address.ipv4;
        f.refused_port = refusal->address.port;
    }
    if (c.resent != g->resent_seen)
        net_session_doubt_paths(g->port.sessions, g->now_us);
    g->resent_seen = c.resent;
    gateway_core_narrow(g->core, narrow_paths(g));
    gateway_lock(g);
    g->facts = f;
    if (refusal->drop == WIRE_DROP_PLAINTEXT || refusal->drop == WIRE_DROP_SEAL)
        g->plaintext_refusal = (struct gateway_plaintext_refusal){
            refusal->count, refusal->address.ipv4, refusal->address.port};
    g->members_told = members;
    g->undelivered = (struct mrn_gateway_undelivered){c.undelivered, c.undelivered_bytes};
    g->waiting_count = g->waiting.count;
    g->watch_stats = gateway_calls_watch_stats(g);
    gateway_unlock(g);
}

/* What could be sent now. */
static void measure_room(struct mrn_gateway *g, const struct gateway_core_facts *c) {
    uint32_t open = c->limit > c->offset ? c->limit - c->offset : 0;
    uint32_t most = atomic_load_explicit(&g->outstanding_max, memory_order_relaxed);
    uint32_t places = most > c->outstanding_parts ? most - c->outstanding_parts : 0;
    uint32_t room = c->range == WIRE_RANGE_NONE ? 0 : open < places ? open : places;
    room = room > g->waiting.count && !g->pacer.draining ? room - g->waiting.count : 0;
    atomic_store_explicit(&g->room, room, memory_order_relaxed);
}

static bool has_news(struct mrn_gateway *g, const struct gateway_guest *guest) {
    pthread_mutex_lock(&g->mutex);
    bool news = g->incoming.first || g->closing;
    pthread_mutex_unlock(&g->mutex);
    return news || (guest && guest->has_work());
}

/* A look takes less than a pass, and a node on this core may have what we wait for. Returns their number. A guest
 * has to look for itself. */
static uint32_t look_out(struct mrn_gateway *g, const struct gateway_guest *guest) {
    uint32_t looks = 0;
    uint64_t now_ns = clock_read_ns(CLOCK_MONOTONIC);
    do
        now_ns = contention_yield(&g->contention, now_ns);
    while (++looks < LOOKS_PER_PASS && !guest && !net_look(g->net, 0) && !has_news(g, NULL));
    return looks;
}

bool gateway_must_poll(const struct mrn_gateway *g, uint64_t now_us) {
    return g->expects && now_us - g->active_us < REPLY_DUE_US && net_needs_polling(g->net, 0);
}

/* Returns for how many passes it stood. While answers take long it sleeps a little rather than to look out: on a
 * core that is never idle the kernel sees no room for a node. */
static uint32_t sleep_until_news(struct mrn_gateway *g, const struct gateway_guest *guest,
                                 uint32_t passes) {
    if (g->config.busy || passes < IDLE_PASSES_BEFORE_YIELD)
        return 0;
    if (gateway_must_poll(g, g->now_us))
        return look_out(g, guest);
    uint32_t sleep_us = g->expects ? SLEEP_OUTSTANDING_US : SLEEP_US;
    if (g->expires_us < g->now_us + sleep_us)
        sleep_us = g->expires_us > g->now_us ? (uint32_t)(g->expires_us - g->now_us) : 0;
    if (passes < IDLE_PASSES_BEFORE_SLEEP && g->expects && !g->blocks) {
        sleep_us = g->reads.count ? 0 : gateway_core_patience_us(g->core);
        if (!sleep_us)
            return look_out(g, guest);
    }
    const int fds[] = {g->sleeper.fd, guest ? guest->fd : -1};
    bool woken = false;
    sleeper_begin(&g->sleeper);
    if (!has_news(g, guest) && !port_has_work(&g->port))
        woken = net_wait(g->net, 0, sleep_us, fds, 2);
    sleeper_end(&g->sleeper, woken);
    return 0;
}

static void leave(struct mrn_gateway *g) {
    struct gateway_core_facts c;
    gateway_core_facts(g->core, g->now_us, &c);
    uint64_t until_us = c.nodes_heard ? g->now_us + LEAVE_US : 0;
    while (g->now_us < until_us && gateway_core_leave(g->core, g->now_us)) {
        outbox_flush(&g->port.outbox, g->now_us);
        net_wait(g->net, 0, 1000, NULL, 0);
        g->now_us = gateway_clock_us();
        (void)port_receive(&g->port, g->now_us, take_frame, g);
    }
}

/* Returns the number of packets. */
static uint32_t receive(struct mrn_gateway *g, uint32_t bursts_max) {
    uint32_t packets = 0;
    g->has_backlog = true;
    for (uint32_t i = 0; i < bursts_max && g->has_backlog; i++) {
        const uint32_t count = port_receive(&g->port, g->now_us, take_frame, g);
        g->has_backlog = count == NET_BURST_COUNT;
        packets += count;
    }
    return packets;
}

static void expire(struct mrn_gateway *g) {
    gateway_calls_expire(g);
    const uint32_t calls =
        g->waiting.count + g->outstanding.count + g->queries.count + g->reading.count;
    if (g->expires_us < g->now_us + calls / CALLS_PER_US)
        g->expires_us = g->now_us + calls / CALLS_PER_US;
}

/* Ends the calls in flight, and gives a connection's key range back. */
static void release(struct mrn_gateway *g) {
    if (mrn_gateway_cluster(g) == 0) /* it has never had a session */
        return;
    gateway_core_release(g->core, g->now_us);
    for (;;) {
        gateway_core_tick(g->core, g->now_us);
        outbox_flush(&g->port.outbox, g->now_us);
        if (gateway_core_is_released(g->core))
            return;
        if (gateway_core_deadline_us(g->core) > g->now_us)
            net_wait(g->net, 0, SLEEP_OUTSTANDING_US, NULL, 0);
        g->now_us = gateway_clock_us();
        (void)receive(g, DRAIN_BURSTS_MAX);
    }
}

/* Returns whether something came or went. */
static bool pass(struct mrn_gateway *g) {
    const uint64_t previous_us = g->now_us;
    g->now_us = gateway_clock_us();
    const bool was_paused = g->now_us - previous_us >= AWAY_US;
    g->attended_us += was_paused ? AWAY_US : g->now_us - previous_us;
    const bool publishes = g->now_us - g->published_us > FACTS_INTERVAL_US;
    /* A connection knows when its calls are due, and need not look through them regularly. */
    const bool expires = g->now_us >= g->expires_us || (publishes && !g->is_connection);

    /* The result of a call that has timed out is dropped, unless its AWAIT has been taken. */
    if (g->is_connection)
        gateway_calls_take(g);

    /* A call whose result has arrived must not time out, however long the result has waited. */
    const bool may_be_late = was_paused || g->now_us >= g->expires_us;
    uint32_t work = receive(g, may_be_late ? DRAIN_BURSTS_MAX : 1);
    if (publishes || !g->search.has_chosen || g->search.may_move)
        find_cluster(g);
    follow_cluster(g);
    gateway_calls_take(g);
    uint32_t waited = g->waiting.count;
    gateway_calls_run(g, g->blocks && !expires);
    if (expires && g->is_connection) /* or it would send calls that timed out during a pause */
        expire(g);
    gateway_core_tick(g->core, g->now_us);
    gateway_calls_reads_run(g);
    outbox_flush(&g->port.outbox, g->now_us);
    if (expires && !g->is_connection)
        expire(g);
    if (publishes) {
        publish(g);
        g->published_us = g->now_us;
    }
    struct gateway_core_facts c;
    gateway_core_facts(g->core, g->now_us, &c);
    g->leader = c.leader;
    const bool expected = g->expects;
    g->expects = c.outstanding_parts || g->waiting.count || g->queries.count || g->reads.count ||
                 g->reads.queued_count;
    measure_room(g, &c);
    gateway_limits_tick(g, c.outstanding_parts);
    const bool is_active = work || g->waiting.count != waited;
    if (is_active || !expected)
        g->active_us = g->now_us;
    return is_active;
}

static void finish(struct mrn_gateway *g) {
    g->blocks = false; /* sends the calls that were waiting for a batch */
    (void)pass(g);
    if (g->is_connection)
        release(g);
    else
        leave(g);
}

static void *run(void *argument) {
    struct mrn_gateway *g = argument;
    uint32_t idle = 0;
    uint64_t turn_us = 0;
    bool closing = false;
    (void)net_thread_enter();
    while (!closing) {
        const struct gateway_guest *guest = atomic_load(&g->guest);
        bool served = guest && guest->run();
        idle = pass(g) || served || (guest && guest->has_work()) ? 0 : idle + 1;
        g->blocks = !g->config.busy &&
                    net_thread_blocks(g->net, &g->contention, g->now_us * 1000, g->blocks);
        if (!idle && !g->config.busy && !g->blocks && g->now_us - turn_us >= TURN_US) {
            /* the nodes may share this core */
            (void)contention_yield(&g->contention, clock_read_ns(CLOCK_MONOTONIC));
            turn_us = g->now_us;
        }
        idle += sleep_until_news(g, guest, idle);
        pthread_mutex_lock(&g->mutex);
        closing = g->closing;
        pthread_mutex_unlock(&g->mutex);
    }
    finish(g);
    net_thread_leave();
    return NULL;
}

/* ---- the interface ---- */

void gateway_host(struct mrn_gateway *g, const struct gateway_guest *guest) {
    atomic_store(&g->guest, guest);
    gateway_wake(g);
}

void gateway_wake(struct mrn_gateway *g) {
    sleeper_wake(&g->sleeper);
}

void gateway_pass(struct mrn_gateway *g) {
    (void)pass(g);
}

void mrn_gateway_facts(struct mrn_gateway *g, struct mrn_gateway_facts *ret_facts) {
    pthread_mutex_lock(&g->mutex);
    *ret_facts = g->facts;
    pthread_mutex_unlock(&g->mutex);
}

void mrn_gateway_undelivered(struct mrn_gateway *g,
                             struct mrn_gateway_undelivered *ret_undelivered) {
    pthread_mutex_lock(&g->mutex);
    *ret_undelivered = g->undelivered;
    pthread_mutex_unlock(&g->mutex);
}

struct gateway_plaintext_refusal gateway_plaintext_refusal(struct mrn_gateway *g) {
    pthread_mutex_lock(&g->mutex);
    struct gateway_plaintext_refusal refusal = g->plaintext_refusal;
    pthread_mutex_unlock(&g->mutex);
    return refusal;
}

const char *mrn_gateway_drop_name(uint32_t reason) {
    return reason < WIRE_DROP_COUNT ? wire_drop_label((enum wire_drop)reason) : NULL;
}

static int open_port(struct mrn_gateway *g) {
    struct net_session_config c = {.role = WIRE_ROLE_GATEWAY,
                                   .stage = WIRE_STAGE_INGRESS,
                                   .incarnation = g->owner,
                                   .capacity = 16,
                                   .names = net_names(g->net),
                                   .ranges = {WIRE_RANGE_NONE, WIRE_RANGE_NONE}};
    c.session = randombytes_random() | 1;
    randombytes_buf(&c.process_token, sizeof c.process_token);
    int error = port_open(&g->port, g->net, 0, &c);
    port_wakes(&g->port, &g->sleeper);
    for (uint32_t i = 0; !error && i < g->config.node_count; i++) {
        struct net_address address = {.ipv4 = g->config.nodes[i].ipv4,
                                      .port = g->config.nodes[i].port};
        if (!net_session_add_node(g->port.sessions, NET_INDEX_UNKNOWN, address))
            error = MRN_ERR_INVALID;
    }
    return error;
}

static void free_all(struct mrn_gateway *g) {
    port_close(&g->port);
    pthread_mutex_destroy(&g->mutex);
    free(g->core_memory);
    sleeper_close(&g->sleeper);
    free(g);
}

int gateway_open_polled(const struct mrn_gateway_config *config, struct net *net,
                        bool is_connection, struct mrn_gateway **ret_gateway) {
    struct mrn_gateway *g = calloc(1, sizeof *g);
    if (!g || sodium_init() < 0) {
        free(g);
        return MRN_ERR_NO_MEMORY;
    }
    g->config = *config;
    g->net = net;
    g->is_polled = true;
    g->is_connection = is_connection;
    g->expires_us = UINT64_MAX;
    randombytes_buf(&g->owner, sizeof g->owner);
    g->owner |= 1;
    pthread_mutex_init(&g->mutex, NULL);
    gateway_schedule_open(g);
    gateway_calls_reads_open(g);
    gateway_calls_tasks_open(g);
    struct gateway_core_config c = {.owner = g->owner,
                                    .pinned_range = config->pinned_range,
                                    .node_count = (uint8_t)config->node_count,
                                    .parts_max = config->outstanding_max,
                                    .transaction_max_bytes = config->transaction_max_bytes,
                                    .result_max_bytes = gateway_limits_result_bytes()};
    struct gateway_core_shell shell = {g,          core_send,   core_done,
                                       core_state, core_ranges, core_event};
    size_t bytes = gateway_core_size(&c);
    g->core_config = c;
    gateway_limits_open(g);
    g->core_memory = bytes ? aligned_alloc(64, (bytes + 63) & ~(size_t)63) : NULL;
    int error = sleeper_open(&g->sleeper);
    if (!error)
        error = !bytes ? MRN_ERR_INVALID : !g->core_memory ? MRN_ERR_NO_MEMORY : open_port(g);
    if (error) {
        free_all(g);
        return error;
    }
    g->core = gateway_core_init(g->core_memory, &c, &shell, gateway_clock_us());
    gateway_members_open(g);
    *ret_gateway = g;
    return 0;
}

int gateway_start_thread(struct mrn_gateway *g) {
    g->is_polled = false;
    const int error = net_thread_create(g->net, &g->thread, run, g);
    if (error)
        g->is_polled = true;
    return error;
}

int mrn_gateway_open(const struct mrn_gateway_config *config, struct net *net,
                     struct mrn_gateway **ret_gateway) {
    struct mrn_gateway *g;
    int error = gateway_open_polled(config, net, false, &g);
    if (error)
        return error;
    error = gateway_start_thread(g);
    if (error) {
        free_all(g);
        return error;
    }
    *ret_gateway = g;
    return 0;
}

void mrn_gateway_stop(struct mrn_gateway *g) {
    pthread_mutex_lock(&g->mutex);
    bool stopped = g->closing;
    g->closing = true;
    pthread_mutex_unlock(&g->mutex);
    if (stopped)
        return;
    if (g->is_polled) {
        finish(g);
    } else {
        sleeper_wake(&g->sleeper);
        pthread_join(g->thread, NULL);
    }
    gateway_calls_end(g);
}

void mrn_gateway_close(struct mrn_gateway *g) {
    mrn_gateway_stop(g);
    free_all(g);
}
