/* The shell around one replica: what stages, journal, runtime and control plane do in a real node,
 * as small as it can be. */
#include "tests/sim/sim.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define INBOX_ROOM 256
#define STRETCH_POLL_NS 100000 /* for room: a real loop is never idle then */

/* ---- clocks ---- */

uint64_t sim_node_mono_ns(const struct sim *sim, const struct sim_node *node) {
    return node->mono_start_ns + (sim->now_ns - node->boot_ns) / 1000000 * node->ppm +
           (sim->now_ns - node->boot_ns) % 1000000 * node->ppm / 1000000;
}

uint64_t sim_node_wall_us(const struct sim *sim, const struct sim_node *node) {
    return (uint64_t)((int64_t)(sim->start_wall_us + sim->now_ns / 1000) + node->wall_offset_us);
}

/* When the node's monotonic clock will show `mono_ns`, not earlier. */
static uint64_t global_ns(const struct sim *sim, const struct sim_node *node, uint64_t mono_ns) {
    uint64_t mono_now = sim_node_mono_ns(sim, node);
    if (mono_ns <= mono_now)
        return sim->now_ns;
    uint64_t ahead = mono_ns - mono_now;
    if (ahead > 3600 * SIM_SECOND)
        return SIM_NEVER;
    return sim->now_ns + ahead / node->ppm * 1000000 + ahead % node->ppm * 1000000 / node->ppm + 2;
}

/* ---- life ---- */

void sim_node_create(struct sim *sim, struct sim_node *node) {
    struct sim_random *random = &sim->random[SIM_STREAM_NODE];
    node->life = 1;
    node->ppm = 1000000;
    if (sim->config.faults >> SIM_FAULT_CLOCK & 1)
        node->ppm = sim_random_between(random, 999500, 1000500);
    sim->tally[SIM_TALLY_clock_skew] += node->ppm != 1000000;
    node->wall_offset_us = (int64_t)sim_random_below(random, 400000) - 200000;
    if (sim->config.faults >> SIM_FAULT_TIME & 1)
        node->wall_offset_us = 0;
    node->slots = calloc(SIM_SLOTS(sim), sizeof *node->slots);
    node->free_slots = malloc(SIM_SLOTS(sim) * sizeof *node->free_slots);
    node->slot_bytes = malloc((size_t)SIM_SLOTS(sim) * SIM_BODY_BYTES_MAX);
    node->inbox = malloc(INBOX_ROOM * sizeof *node->inbox);
    node->inbox_mask = INBOX_ROOM - 1;
    node->runtime = sim_runtime_new(sim->config.calls);
    node->memory_bytes = replica_size(&sim->config.replica);
    if (!node->memory_bytes)
        sim_fail(sim, "config", "replica_size refuses the config");
    node->memory = aligned_alloc(64, (node->memory_bytes + 63) / 64 * 64);
    if (!node->slots || !node->free_slots || !node->slot_bytes || !node->inbox || !node->memory)
        abort();
    sim_journal_init(&node->journal);
    if (sim->config.storage.is_real)
        sim_storage_create(sim, node);
}

static void inbox_clear(struct sim_node *node) {
    while (node->inbox_count) {
        free(node->inbox[node->inbox_head].data);
        node->inbox_head = (node->inbox_head + 1) & node->inbox_mask;
        node->inbox_count--;
    }
}

static void rooms_free(struct sim_node *node) {
    while (node->room_count)
        free(node->rooms[--node->room_count]);
}

void sim_node_destroy(struct sim_node *node) {
    if (!node->slots)
        return;
    inbox_clear(node);
    sim_journal_free(&node->journal);
    sim_storage_destroy(node->storage);
    free(node->slots);
    free(node->free_slots);
    free(node->slot_bytes);
    free(node->inbox);
    sim_runtime_free(node->runtime);
    free(node->memory);
    rooms_free(node);
    free(node->stretch);
    free(node->reader);
    sim_trail_free(node);
}

static void shell_clear(struct sim *sim, struct sim_node *node) {
    uint32_t slots = SIM_SLOTS(sim);
    node->free_count = slots;
    for (uint32_t i = 0; i < slots; i++) {
        node->free_slots[i] = slots - 1 - i;
        node->slots[i].owned = false;
    }
    for (uint32_t to = 0; to < SIM_ENDPOINTS; to++)
        for (uint32_t stage = 0; stage < WIRE_STAGE_COUNT; stage++)
            node->writers[to][stage].bytes = NULL;
    memset(node->packet_numbers, 0, sizeof node->packet_numbers);
    memset(node->gateway_owner, 0, sizeof node->gateway_owner);
    memset(&node->seen, 0, sizeof node->seen);
    node->executing = node->snapshot_asked = false;
    free(node->stretch);
    free(node->reader);
    node->stretch = NULL;
    node->reader = NULL;
    sim_trail_free(node);
    node->giver = REPLICA_NODE_NONE;
    node->stretched_seq = SIM_NEVER;
    node->idle_passes = 0;
    node->crash_in_steps = 0;
    node->forgets = false;
    node->answers = 0;
    node->pass_at_ns = SIM_NEVER;
    node->pass_token++;
}

void sim_node_wake(struct sim *sim, struct sim_node *node, uint64_t at_ns) {
    if (at_ns == SIM_NEVER || at_ns >= node->pass_at_ns)
        return;
    node->pass_at_ns = at_ns;
    sim_at(sim, at_ns, SIM_EVENT_PASS, node->index, node->life, ++node->pass_token, NULL);
}

void sim_node_push(struct sim *sim, struct sim_node *node, enum sim_item_kind kind, void *data,
                   const struct replica_event *event) {
    if (node->inbox_count > node->inbox_mask) {
        uint32_t room = 2 * (node->inbox_mask + 1);
        struct sim_item *inbox = malloc(room * sizeof *inbox);
        if (!inbox)
            abort();
        for (uint32_t i = 0; i < node->inbox_count; i++)
            inbox[i] = node->inbox[(node->inbox_head + i) & node->inbox_mask];
        free(node->inbox);
        node->inbox = inbox;
        node->inbox_head = 0;
        node->inbox_mask = room - 1;
    }
    uint32_t at = (node->inbox_head + node->inbox_count++) & node->inbox_mask;
    node->inbox[at] = (struct sim_item){.kind = kind, .data = data, .event = *event};
    sim_node_wake(sim, node,
                  sim->now_ns +
                      sim_random_below(&sim->random[SIM_STREAM_NODE], sim->config.poll_ns + 1));
}

/* ---- frames of gateways ---- */

static void hello(struct sim_node *node, uint8_t gateway, uint32_t life,
                  const struct wire_hello *hello) {
    node->gateway_life[gateway] = life;
    node->gateway_owner[gateway] = hello->incarnation;
    memcpy(node->gateway_range[gateway], hello->ranges, sizeof node->gateway_range[gateway]);
}

/* "Introduce yourself": this process has not heard a HELLO of the gateway. */
static void introduce(struct sim *sim, struct sim_node *node, uint8_t gateway) {
    struct wire_hello hello = {.session = node->life,
                               .role = WIRE_ROLE_NODE,
                               .index = node->index,
                               .incarnation = node->incarnation,
                               .ranges = {WIRE_RANGE_NONE, WIRE_RANGE_NONE}};
    if (sim_random_chance(&sim->random[SIM_STREAM_NODE], 100000)) /* not for every packet */
        sim_node_to_gateway(sim, node, gateway, WIRE_HELLO, &hello, sizeof hello);
}

static void gateway_body(struct sim *sim, struct sim_node *node, uint8_t gateway,
                         const struct wire_frame *frame) {
    struct wire_tx tx;
    memcpy(&tx, frame->payload, sizeof tx);
    struct replica_event event = {.kind = REPLICA_EVENT_BODY};
    if (!sim_node_holds(node, gateway, wire_tx_range(tx.id))) { /* before memory is taken */
        struct wire_not_owner answer = {wire_tx_range(tx.id), 0, 0};
        sim->drops[WIRE_DROP_RANGE_UNKNOWN]++;
        sim_node_to_gateway(sim, node, gateway, WIRE_NOT_OWNER, &answer, sizeof answer);
        return;
    }
    if (sim_health_is_journal_full(sim, node->index) ||
        !sim_node_store(sim, node, tx.id, frame->payload + sizeof tx,
                        frame->length_bytes - (uint32_t)sizeof tx, &event.body))
        return;
    if (MUTANT(shell_resend_executed) && sim_runtime_result(node->runtime, tx.id))
        sim_runtime_again(node->runtime, frame->payload + sizeof tx);
    event.body.gateway = gateway;
    event.body.owner = node->gateway_owner[gateway];
    event.body.alone = frame->flags & WIRE_TX_ALONE;
    sim_node_step(sim, node, &event);
}

static void gateway_query(struct sim *sim, struct sim_node *node, uint8_t gateway,
                          const struct wire_frame *frame) {
    struct wire_tx_query query;
    memcpy(&query, frame->payload, sizeof query);
    struct replica_event event = {.kind = REPLICA_EVENT_QUERY};
    event.query.id = query.id;
    event.query.owner = query.owner_mark;
    event.query.gateway = gateway;
    event.query.offset_bytes = query.offset_bytes;
    event.query.length_bytes = query.length_bytes;
    sim_node_step(sim, node, &event);
}

static void gateway_renew(struct sim *sim, struct sim_node *node, uint8_t gateway,
                          const struct wire_frame *frame) {
    struct wire_range_renew renew;
    memcpy(&renew, frame->payload, sizeof renew);
    struct replica_event event = {.kind = REPLICA_EVENT_RANGE_HELLO};
    event.range_hello.range = renew.range;
    event.range_hello.owner = renew.owner;
    event.range_hello.gateway = gateway;
    sim_node_step(sim, node, &event);
    if (node->seen.facts.role == REPLICA_ROLE_LEADER) /* one in the arbiter is enough */
        sim_control_renew(sim, node, renew.range, renew.owner);
}

static void gateway_close(struct sim *sim, struct sim_node *node, uint8_t gateway,
                          const struct wire_frame *frame) {
    struct wire_range_close close;
    memcpy(&close, frame->payload, sizeof close);
    struct replica_event event = {.kind = REPLICA_EVENT_RANGE_LEFT};
    event.range_hello.range = close.range;
    event.range_hello.owner = close.owner;
    event.range_hello.gateway = gateway;
    sim_node_step(sim, node, &event);
    struct sim_request request = {
        .kind = SIM_REQUEST_CLOSE, .owner = close.owner, .range = close.range};
    if (sim->config.clients.are_on) /* in other seeds, the lease ends by itself */
        sim_arbiter_ask(sim, node, &request);
}

static void gateway_range(struct sim *sim, struct sim_node *node, uint8_t gateway,
                          const struct wire_frame *frame) {
    struct wire_range_request r;
    memcpy(&r, frame->payload, sizeof r);
    struct sim_request request = {.kind = SIM_REQUEST_GRANT,
                                  .gateway = gateway,
                                  .nonce = r.nonce,
                                  .owner = r.owner,
                                  .range = r.range};
    if (r.range != WIRE_RANGE_NONE)
        request.life = replica_range_end(node->replica, r.range, &request.end);
    sim_arbiter_ask(sim, node, &request);
}

/* HELLO names the owner, behind a request for a range; another's session is over. */
static void gateway_frame(struct sim *sim, struct sim_node *node, const struct sim_packet *packet,
                          const struct wire_frame *frame) {
    uint8_t gateway = (uint8_t)(packet->from - WIRE_NODES_MAX);
    if (frame->kind == WIRE_HELLO) {
        struct wire_hello h;
        memcpy(&h, frame->payload, sizeof h);
        hello(node, gateway, packet->life, &h);
    } else if (!sim_level_serves(node)) {
        sim->drops[WIRE_DROP_VERSION]++;
    } else if (frame->kind == WIRE_RANGE_REQUEST) {
        if (node->seen.facts.role != REPLICA_ROLE_QUARANTINED) /* another node answers */
            gateway_range(sim, node, gateway, frame);
    } else if (node->gateway_owner[gateway] != packet->incarnation) {
        sim->drops[WIRE_DROP_SESSION_UNKNOWN]++;
        introduce(sim, node, gateway);
    } else if (frame->kind == WIRE_TX) {
        gateway_body(sim, node, gateway, frame);
    } else if (frame->kind == WIRE_TX_QUERY) {
        gateway_query(sim, node, gateway, frame);
    } else if (frame->kind == WIRE_RANGE_RENEW) {
        gateway_renew(sim, node, gateway, frame);
    } else if (frame->kind == WIRE_RANGE_CLOSE) {
        gateway_close(sim, node, gateway, frame);
    }
}

/* ---- frames of nodes ---- */

static void peer_frame(struct sim *sim, struct sim_node *node, const struct sim_packet *packet,
                       const struct wire_frame *frame) {
    struct replica_event event = {.kind = REPLICA_EVENT_FRAME};
    if (frame->kind == WIRE_BODY) {
        struct wire_body body;
        memcpy(&body, frame->payload, sizeof body);
        event.kind = REPLICA_EVENT_BODY;
        if (sim_health_is_journal_full(sim, node->index) ||
            !sim_node_store(sim, node, body.id, frame->payload + sizeof body,
                            frame->length_bytes - (uint32_t)sizeof body, &event.body))
            return;
        event.body.owner = body.owner;
        event.body.peer = packet->from;
    } else {
        event.frame = (struct replica_event_frame){.peer = packet->from,
                                                   .kind = frame->kind,
                                                   .flags = frame->flags,
                                                   .length_bytes = frame->length_bytes,
                                                   .payload = frame->payload,
                                                   .incarnation = packet->incarnation,
                                                   .packet_number = packet->number,
                                                   .stage = packet->stage};
    }
    sim_node_step(sim, node, &event);
}

static void packet_item(struct sim *sim, struct sim_node *node, const struct sim_packet *packet) {
    struct wire_packet_header header;
    struct wire_cursor cursor;
    enum wire_drop drop = wire_packet_open(packet->bytes, packet->length_bytes,
                                           sim->config.replica.configuration_id, &header, &cursor);
    if (drop != WIRE_DROP_NONE)
        sim_fail(sim, "packet", "an undamaged packet from %s was dropped: %s",
                 sim_name(packet->from), wire_drop_label(drop));
    struct wire_frame frame;
    int more;
    while ((more = wire_frame_next(&cursor, &frame, &drop)) != 0 && node->up) {
        if (more < 0)
            sim_fail(sim, "packet", "%s sent a frame that is dropped: %s", sim_name(packet->from),
                     wire_drop_label(drop));
        if (sim->trace) {
            char text[512];
            sim_trace(sim, sim_name(node->index), "%s: %s", sim_name(packet->from),
                      sim_frame_text(text, sizeof text, frame.kind, frame.flags, frame.payload,
                                     frame.length_bytes));
        }
        if (packet->from >= WIRE_NODES_MAX)
            gateway_frame(sim, node, packet, &frame);
        else
            peer_frame(sim, node, packet, &frame);
    }
}

/* ---- execution ---- */

static void execute_next(struct sim *sim, struct sim_node *node) {
    if (node->executing || node->delivered_seq <= node->runtime->exec_seq ||
        sim_storage_restoring(node))
        return;
    node->executing = true;
    struct sim_random *random = &sim->random[SIM_STREAM_NODE];
    bool slow = node->slow_until_ns > sim->now_ns && sim_faulty(sim, SIM_FAULT_SLOW);
    uint64_t mean = slow ? sim->config.execute_slow_ns : sim->config.execute_ns;
    sim->tally[SIM_TALLY_slow] += slow;
    sim_at(sim, sim->now_ns + sim_random_exponential(random, mean), SIM_EVENT_EXECUTE, node->index,
           node->life, 0, NULL);
}

struct executing {
    struct sim *sim;
    struct sim_node *node;
    bool tells;
};

static void answer(void *context, const struct sim_result *result, const struct sim_body *body) {
    (void)body;
    struct executing *x = context;
    if (!x->tells)
        return; /* others answer when asked again */
    for (uint8_t g = 0; g < SIM_GATEWAYS_MAX; g++)
        if (x->node->gateway_owner[g] && sim_node_owned(x->node, g, wire_tx_range(result->id)) &&
            (x->node->gateway_range[g][0] == wire_tx_range(result->id) ||
             x->node->gateway_range[g][1] == wire_tx_range(result->id))) {
            x->sim->tally[SIM_TALLY_told] += x->node->seen.facts.role != REPLICA_ROLE_LEADER;
            sim_node_send_result(x->sim, x->node, g, x->node->gateway_owner[g], result);
        }
}

uint64_t sim_node_execute_one(struct sim *sim, struct sim_node *node, sim_runtime_fn *each,
                              void *context) {
    uint64_t seq = node->runtime->exec_seq + 1;
    const uint8_t *epoch;
    uint32_t epoch_bytes;
    struct wire_hash hash;
    uint32_t count =
        replica_delivery(node->replica, seq, &epoch, &epoch_bytes, &hash, sim->delivered);
    for (uint32_t i = 0; i < count; i++) {
        struct sim_slot *slot = sim_node_slot(sim, node, sim->delivered[i].slot,
                                              sim->delivered[i].id, "a delivered epoch");
        sim->bodies[i] = (struct sim_body){
            slot->id, sim_node_slot_bytes(node, sim->delivered[i].slot), slot->length_bytes};
    }
    uint64_t fired = node->runtime->timers.fired;
    sim_runtime_execute(node->runtime, epoch, &hash, sim->bodies, count, each, context);
    sim->tally[SIM_TALLY_timer] += node->runtime->timers.fired != fired;
    sim->tally[SIM_TALLY_level] += wire_epoch_level(epoch) != 0;
    const struct wire_control *control = wire_epoch_of_cluster(epoch);
    sim->tally[SIM_TALLY_setting] += control && control->kind == WIRE_CONTROL_SETTING;
    sim_orders_executed(sim, node, epoch);
    if (node->diverges) { /* the state, not the results: gateways must not be told wrong ones */
        node->diverges = false;
        SIM_COUNT(sim, diverged);
        node->runtime->chain[0] ^= 1;
    }
    sim_check_executed(sim, node);
    sim_trail_add(sim, node, epoch, count);
    return seq;
}

static uint64_t snapshot_seq(const struct sim_node *node) {
    return node->journal.snapshot ? node->journal.snapshot->exec_seq : 0;
}

void sim_node_execute(struct sim *sim, struct sim_node *node) {
    node->executing = false;
    if (node->delivered_seq <= node->runtime->exec_seq || sim_storage_restoring(node))
        return;
    uint8_t teller = node->tellers[(node->runtime->exec_seq + 1) % SIM_DELIVERED_MAX];
    bool tells = teller == REPLICA_NODE_NONE ? node->seen.facts.role == REPLICA_ROLE_LEADER
                                             : teller == node->index;
    struct executing context = {sim, node, tells};
    uint64_t seq = sim_node_execute_one(sim, node, answer, &context);
    if (sim->config.replica.durable && sim->config.snapshot_epochs && !node->storage &&
        node->seen.facts.role != REPLICA_ROLE_QUARANTINED &&
        seq >= snapshot_seq(node) + sim->config.snapshot_epochs)
        sim_journal_snapshot_begin(sim, node);
    sim_node_flush(sim, node);
    struct replica_event event = {.kind = REPLICA_EVENT_EXECUTED};
    event.executed.seq = seq;
    event.executed.result_hash = sim_runtime_hash(node->runtime);
    event.executed.keys_held = sim_runtime_keys_held(node->runtime);
    event.executed.due_us = sim_runtime_due_us(node->runtime);
    sim_node_push(sim, node, SIM_ITEM_EVENT, NULL, &event);
    execute_next(sim, node);
}

/* ---- the loop ---- */

static void item(struct sim *sim, struct sim_node *node, struct sim_item *it) {
    switch (it->kind) {
    case SIM_ITEM_PACKET: packet_item(sim, node, it->data); break;
    case SIM_ITEM_EVENT:
        /* a snapshot may have come in between: then the epoch was not executed but restored */
        if (it->event.kind == REPLICA_EVENT_EXECUTED &&
            it->event.executed.seq <= node->seen.facts.exec_seq)
            break;
        if (sim->trace && it->event.kind == REPLICA_EVENT_STABLE)
            sim_trace(sim, sim_name(node->index), "STABLE %llu",
                      (unsigned long long)it->event.stable.position);
        sim_node_step(sim, node, &it->event);
        break;
    case SIM_ITEM_SNAPSHOT: sim_node_take_snapshot(sim, node, it->data); break;
    }
    free(it->data);
}

static void next_pass(struct sim *sim, struct sim_node *node) {
    if (node->inbox_count) {
        sim_node_wake(sim, node, sim->now_ns + 1000);
        return;
    }
    uint64_t at = global_ns(sim, node, replica_next_deadline_ns(node->replica));
    if (node->stretch && at > sim->now_ns + STRETCH_POLL_NS)
        at = sim->now_ns + STRETCH_POLL_NS;
    if (at <= sim->now_ns) {
        at = sim->now_ns + 5000;
        if (++node->idle_passes > 100000)
            sim_fail(sim, "busy loop",
                     "n%u: deadline in the past for 100000 passes without an action", node->index);
    }
    sim_node_wake(sim, node, at);
}

static void tell_published(struct sim *sim, struct sim_node *node) {
    const struct sim_published *epoch = &node->control.published;
    struct replica_event event = {.kind = REPLICA_EVENT_PUBLISHED,
                                  .published = {epoch->term, epoch->seq, epoch->hash}};
    node->control.published_is_news = false;
    sim_node_step(sim, node, &event);
    if (sim->seed % 2) { /* as the newest dump, whose term is not known (controlplane/rollback.h) */
        event.published.term = 0;
        sim_node_step(sim, node, &event);
    }
}

void sim_node_pass(struct sim *sim, struct sim_node *node) {
    node->pass_at_ns = SIM_NEVER;
    sim->passes++;
    if (node->control.published_is_news)
        tell_published(sim, node);
    uint32_t count = node->inbox_count < sim->config.burst ? node->inbox_count : sim->config.burst;
    while (count-- && node->up) {
        struct sim_item it = node->inbox[node->inbox_head];
        node->inbox_head = (node->inbox_head + 1) & node->inbox_mask;
        node->inbox_count--;
        item(sim, node, &it);
        if (node->crash_in_steps && --node->crash_in_steps == 0 &&
            (sim->config.replica.durable || sim_loss_allowed(sim, node))) {
            SIM_COUNT(sim, crash_inside);
            sim_node_crash(sim, node, false);
            return;
        }
    }
    sim_stretch_poll(sim, node);
    struct replica_event tick = {.kind = REPLICA_EVENT_TICK};
    tick.tick.runs_long_call = sim_health_runs_long_call(sim, node->index);
    tick.tick.is_journal_full = sim_health_is_journal_full(sim, node->index);
    sim_health_pace(sim, node->index, &tick);
    sim_node_step(sim, node, &tick);
    sim_node_flush(sim, node);
    sim_fault_flushed(sim, node);
    sim_damage_ambush(sim);
    if (!node->up)
        return;
    if (node->storage)
        sim_storage_poll(sim, node);
    else
        sim_journal_pump(sim, node);
    if (!node->up)
        return;
    execute_next(sim, node);
    next_pass(sim, node);
}

/* ---- start and end of a process ---- */

/* Amnesiac: not in genesis, and no promise of this incarnation on the disk (recovery ends with
 * one). */
static bool amnesiac(const struct sim *sim, const struct sim_node *node) {
    if (node->incarnation == node->listed)
        return !sim->config.replica.durable && node->life != 1;
    if (node->storage)
        return !sim_storage_promised(node);
    return !(sim->config.replica.durable && node->journal.promised_stable);
}

void sim_node_start(struct sim *sim, struct sim_node *node) {
    struct sim_random *random = &sim->random[SIM_STREAM_NODE];
    bool durable = sim->config.replica.durable;
    if (node->up || !sim_members_may_start(sim, node))
        return;
    if (node->incarnation == 0) { /* a new store needs a number first; asks until it gets one */
        node->starting = true;
        struct sim_request request = {.kind = SIM_REQUEST_REGISTER};
        sim_arbiter_ask(sim, node, &request);
        sim_at(sim, sim->now_ns + 20 * SIM_MS, SIM_EVENT_START, node->index, node->life, 0, NULL);
        return;
    }
    sim_level_started(sim, node);
    node->starting = false;
    node->wiped = false;
    node->up = true;
    if (node->storage && !sim_storage_open(sim, node))
        return;
    node->boot_ns = sim->now_ns;
    node->mono_start_ns = sim_random_between(random, SIM_SECOND, 1000 * SIM_SECOND);
    node->config = sim->config.replica;
    node->config.index = node->index;
    node->config.incarnation = node->incarnation;
    node->config.grown = node->grown;
    node->config.amnesiac = node->amnesiac_start = amnesiac(sim, node);
    node->recovered = !node->amnesiac_start;
    node->started_committed = sim->checks.committed;
    shell_clear(sim, node);
    sim_runtime_init(node->runtime, &node->config.genesis_hash);
    node->delivered_seq = 0;
    SIM_TRACE(sim, sim_name(node->index), "START life %u incarnation %llu%s", node->life,
              (unsigned long long)node->incarnation, node->amnesiac_start ? " amnesiac" : "");
    rooms_free(node);
    node->replica = replica_init(node->memory, &node->config, sim_node_mono_ns(sim, node));
    sim_check_started(sim, node);
    node->journal.base = node->journal.next;
    sim_members_found(sim, node);
    if (node->storage && !sim_storage_start(sim, node))
        return;
    if (durable && !node->storage)
        sim_replay(sim, node);
    sim_check_replayed(node);
    sim_members_started(sim, node);
    sim_node_flush(sim, node);
    sim_control_start(sim, node);
    next_pass(sim, node);
}

void sim_node_crash(struct sim *sim, struct sim_node *node, bool wipe) {
    wipe |= node->rotten; /* its start will refuse the journal */
    if (sim_node_differs(sim, node))
        sim->diverged_ns = sim->now_ns;
    SIM_TRACE(sim, sim_name(node->index), "CRASH%s", wipe ? ", disk lost" : "");
    SIM_COUNT(sim, crash);
    sim->tally[SIM_TALLY_bit_error] += node->rotten;
    sim->tally[SIM_TALLY_memory_lost] += !sim->config.replica.durable;
    node->up = node->starting = false;
    node->life++;
    node->diverges = false;
    inbox_clear(node);
    if (node->storage)
        sim_storage_crash(sim, node, wipe);
    if (sim->config.replica.durable)
        sim_journal_crash(sim, node);
    if (wipe) {
        SIM_COUNT(sim, disk_lost);
        sim_journal_wipe(&node->journal);
        node->wiped = true;
        node->rotten = false;
    }
    if (wipe || !sim->config.replica.durable) {
        node->incarnation = 0;
        node->visible_term = 0;
        node->recovered = node->grown = false;
    }
    bool soon = sim->config.faults >> SIM_FAULT_AMNESIA & 1 ||
                sim->config.faults >> SIM_FAULT_DEAD & 1 ||
                sim->config.members.plan != SIM_MEMBERS_RANDOM;
    struct sim_random *random = &sim->random[SIM_FAULT_CRASH];
    uint64_t down_ns = soon ? sim_random_exponential(random, SIM_MS)
                            : SIM_MS + sim_random_exponential(random, 15 * SIM_MS);
    sim_at(sim, sim->now_ns + down_ns, SIM_EVENT_START, node->index, node->life, 0, NULL);
}

void sim_node_pause(struct sim *sim, struct sim_node *node, uint64_t until_ns, bool control) {
    const struct replica_config *c = &sim->config.replica;
    uint64_t longest_ns = sim->config.lease_ns;
    longest_ns = longest_ns > 4 * c->timeout_max_ns ? longest_ns : 4 * c->timeout_max_ns;
    longest_ns = longest_ns > c->seal_after_ns ? longest_ns : c->seal_after_ns;
    sim->tally[SIM_TALLY_pause] += node->up;
    sim->tally[SIM_TALLY_pause_long] += node->up && until_ns > sim->now_ns + longest_ns;
    node->paused_until_ns = until_ns;
    node->control_paused = control;
}
