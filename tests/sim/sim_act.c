/* What a replica asks its shell for: frames, places for bodies, the journal, the arbiter. */
#include "tests/sim/sim.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "proto/retired.h"

/* ---- sending ---- */

static struct wire_writer *writer(struct sim_node *node, uint8_t to, uint8_t stage) {
    struct wire_writer *w = &node->writers[to][stage];
    if (!w->bytes)
        wire_writer_begin(w, node->writer_bytes[to][stage], WIRE_PACKET_MAX_BYTES, stage,
                          node->life);
    return w;
}

static void packet_end(struct sim *sim, struct sim_node *node, uint8_t to, uint8_t stage) {
    struct wire_writer *w = &node->writers[to][stage];
    uint64_t number = ++node->packet_numbers[stage];
    uint32_t length = wire_writer_end(w, number, sim->config.replica.configuration_id);
    sim_network_send(sim, node->index, to, stage, node->life, node->incarnation, number,
                     node->writer_bytes[to][stage], length);
    w->bytes = NULL;
}

static uint8_t *frame_room(struct sim *sim, struct sim_node *node, uint8_t to, uint8_t stage,
                           enum wire_kind kind, uint8_t flags, uint32_t length_bytes) {
    uint8_t *at = wire_writer_frame(writer(node, to, stage), kind, flags, length_bytes);
    if (at)
        return at;
    packet_end(sim, node, to, stage);
    at = wire_writer_frame(writer(node, to, stage), kind, flags, length_bytes);
    if (!at)
        sim_fail(sim, "action contract", "a %s frame of %u bytes fits no packet",
                 wire_kind_name((uint8_t)kind), length_bytes);
    return at;
}

void sim_node_flush(struct sim *sim, struct sim_node *node) {
    for (uint8_t to = 0; to < SIM_ENDPOINTS; to++)
        for (uint8_t stage = 0; stage < WIRE_STAGE_COUNT; stage++)
            if (node->writers[to][stage].bytes && !wire_writer_empty(&node->writers[to][stage]))
                packet_end(sim, node, to, stage);
}

static void to_gateway(struct sim *sim, struct sim_node *node, uint8_t gateway, enum wire_kind kind,
                       uint8_t flags, const void *payload, uint32_t length_bytes) {
    uint8_t to = (uint8_t)(WIRE_NODES_MAX + gateway);
    if (node->gateway_owner[gateway] &&
        node->gateway_life[gateway] != sim->gateways[gateway].life && kind != WIRE_HELLO &&
        kind != WIRE_RANGE_GRANT)
        return; /* to the session of a process that is gone: another one is at its address */
    memcpy(frame_room(sim, node, to, WIRE_STAGE_INGRESS, kind, flags, length_bytes), payload,
           length_bytes);
    if (sim->trace) {
        char text[512];
        sim_trace(sim, sim_name(node->index), "  -> %s %s", sim_name(to),
                  sim_frame_text(text, sizeof text, (uint8_t)kind, flags, payload, length_bytes));
    }
}

void sim_node_to_gateway(struct sim *sim, struct sim_node *node, uint8_t gateway,
                         enum wire_kind kind, const void *payload, uint32_t length_bytes) {
    to_gateway(sim, node, gateway, kind, 0, payload, length_bytes);
}

void sim_node_send_result(struct sim *sim, struct sim_node *node, uint8_t gateway, uint64_t owner,
                          const struct sim_result *result) {
    struct {
        struct wire_result head;
        struct sim_result body;
    } frame = {.head = {.id = result->id,
                        .epoch_seq = result->seq,
                        .logical_time_us = result->logical_time_us,
                        .code = (uint8_t)result->code,
                        .total_bytes = sizeof frame.body,
                        .owner_mark = retired_mark(owner) & RETIRED_MARK_MAX},
               .body = *result};
    uint8_t bytes[sizeof(struct wire_result) + sizeof(struct sim_result)];
    memcpy(bytes, &frame.head, sizeof frame.head);
    memcpy(bytes + sizeof frame.head, &frame.body, sizeof frame.body);
    sim_node_to_gateway(sim, node, gateway, WIRE_RESULT, bytes, sizeof bytes);
}

static void send_state(struct sim *sim, struct sim_node *node, uint8_t gateway, uint64_t owner,
                       uint64_t id, uint32_t outcome, uint8_t flags) {
    struct wire_tx_state state = {id, 0, (uint8_t)outcome, retired_mark(owner) & RETIRED_MARK_MAX};
    to_gateway(sim, node, gateway, WIRE_TX_STATE, flags, &state, sizeof state);
}

/* ---- bodies ---- */

uint8_t *sim_node_slot_bytes(struct sim_node *node, uint32_t slot) {
    return node->slot_bytes + (size_t)slot * SIM_BODY_BYTES_MAX;
}

struct sim_slot *sim_node_slot(struct sim *sim, struct sim_node *node, uint32_t slot, uint64_t id,
                               const char *what) {
    if (slot >= SIM_SLOTS(sim) || !node->slots[slot].owned)
        sim_fail(sim, "action contract", "n%u: %s names slot %u, which is not the replica's",
                 node->index, what, slot);
    if (node->slots[slot].id != id)
        sim_fail(sim, "action contract", "n%u: %s of id %llx names slot %u, which holds %llx",
                 node->index, what, (unsigned long long)id, slot,
                 (unsigned long long)node->slots[slot].id);
    return &node->slots[slot];
}

/* Stores a body; false when the store is full. */
bool sim_node_store(struct sim *sim, struct sim_node *node, uint64_t id, const uint8_t *bytes,
                    uint32_t length_bytes, struct replica_event_body *ret_body) {
    if (!node->free_count) {
        sim->drops[WIRE_DROP_BODY_POOL]++;
        return false;
    }
    uint32_t slot = node->free_slots[--node->free_count];
    struct sim_slot *s = &node->slots[slot];
    assert(!s->owned && length_bytes <= SIM_BODY_BYTES_MAX);
    memcpy(sim_node_slot_bytes(node, slot), bytes, length_bytes);
    const struct wire_body_header *header = (const void *)bytes;
    *s = (struct sim_slot){
        .id = id,
        .given_step = sim->steps + 1,
        .digest = wire_digest_body(&sim->body_key, id, bytes, length_bytes),
        .length_bytes = length_bytes,
        .parts_following = header->parts_following,
        .owned = true,
    };
    *ret_body = (struct replica_event_body){.id = id,
                                            .digest = s->digest,
                                            .slot = slot,
                                            .parts_following = s->parts_following,
                                            .peer = REPLICA_NODE_NONE};
    return true;
}

static void free_slot(struct sim *sim, struct sim_node *node, uint32_t slot) {
    if (slot >= SIM_SLOTS(sim) || !node->slots[slot].owned)
        sim_fail(sim, "action contract", "n%u frees slot %u, which is not the replica's",
                 node->index, slot);
    sim_check_freed(sim, node, &node->slots[slot]);
    node->slots[slot].owned = false;
    if (node->storage)
        sim_storage_freed(node, slot);
    memset(sim_node_slot_bytes(node, slot), 0xdd, node->slots[slot].length_bytes);
    node->free_slots[node->free_count++] = slot;
}

/* ---- one step of the replica, and what it asks for ---- */

static void act_send(struct sim *sim, struct sim_node *node, const struct replica_action *a) {
    if (a->peer >= sim_nodes(sim) || a->peer == node->index || a->stage >= WIRE_STAGE_COUNT)
        sim_fail(sim, "action contract", "n%u sends to node %u, stage %u", node->index, a->peer,
                 a->stage);
    uint32_t length = a->inline_bytes + a->tail_bytes;
    uint8_t *at = frame_room(sim, node, a->peer, a->stage, a->frame_kind, a->frame_flags, length);
    memcpy(at, a->payload, a->inline_bytes);
    if (a->tail_bytes)
        memcpy(at + a->inline_bytes, a->tail, a->tail_bytes);
    if (sim->trace) {
        char text[512];
        sim_trace(sim, sim_name(node->index), "  -> n%u %s", a->peer,
                  sim_frame_text(text, sizeof text, a->frame_kind, a->frame_flags, at, length));
    }
    sim_fault_sent(sim, node, a);
    sim_check_sent(sim, node, a);
}

static void act_send_body(struct sim *sim, struct sim_node *node, const struct replica_action *a) {
    struct sim_slot *slot = sim_node_slot(sim, node, a->slot, a->id, "SEND_BODY");
    uint8_t *at = frame_room(sim, node, a->peer, a->stage, WIRE_BODY, 0,
                             (uint32_t)sizeof(struct wire_body) + slot->length_bytes);
    sim->tally[SIM_TALLY_passed] += a->stage == WIRE_STAGE_GOSSIP;
    struct wire_body body = {a->id, a->owner};
    memcpy(at, &body, sizeof body);
    memcpy(at + sizeof body, sim_node_slot_bytes(node, a->slot), slot->length_bytes);
    SIM_TRACE(sim, sim_name(node->index), "  -> n%u BODY %llx", a->peer, (unsigned long long)a->id);
}

static void act_deliver(struct sim *sim, struct sim_node *node, uint64_t seq, uint8_t teller) {
    if (seq != node->delivered_seq + 1)
        sim_fail(sim, "action contract", "n%u delivers epoch %llu after %llu", node->index,
                 (unsigned long long)seq, (unsigned long long)node->delivered_seq);
    node->delivered_seq = seq;
    node->tellers[seq % SIM_DELIVERED_MAX] = teller;
    sim->health.answered +=
        teller == node->index && sim_health_runs_long_call(sim, sim->health.leader);
    SIM_TRACE(sim, sim_name(node->index), "  DELIVER %llu", (unsigned long long)seq);
    sim_check_deliver(sim, node, seq);
}

bool sim_node_holds(const struct sim_node *node, uint8_t gateway, uint64_t range) {
    return node->gateway_range[gateway][0] == range || node->gateway_range[gateway][1] == range;
}

bool sim_node_owned(const struct sim_node *node, uint8_t gateway, uint64_t range) {
    const struct sim_runtime_range *r = sim_runtime_range(node->runtime, range);
    return r && r->owner == node->gateway_owner[gateway];
}

static void act_result_wanted(struct sim *sim, struct sim_node *node,
                              const struct replica_action *a) {
    if (a->gateway >= SIM_GATEWAYS_MAX)
        sim_fail(sim, "action contract", "n%u answers gateway %u", node->index, a->gateway);
    const struct sim_result *result = sim_runtime_result(node->runtime, a->id);
    if (node->seen.facts.role == REPLICA_ROLE_QUARANTINED)
        sim_fail(sim, "quarantine", "n%u is quarantined and answers", node->index);
    if (result && result->code == SIM_CODE_PART)
        return;
    const struct sim_runtime_range *range = sim_runtime_range(node->runtime, wire_tx_range(a->id));
    if (!range || wire_tx_offset(a->id) >= range->position)
        sim_fail(sim, "action contract", "n%u wants the result of %llx, which is not executed",
                 node->index, (unsigned long long)a->id);
    if (result && result->code != SIM_CODE_DEFERRED)
        sim_node_send_result(sim, node, (uint8_t)a->gateway, a->owner, result);
    else
        send_state(sim, node, (uint8_t)a->gateway, a->owner, a->id, WIRE_TX_EXPIRED,
                   result ? WIRE_TX_STATE_DEFERRED : 0);
}

static void act_progress(struct sim *sim, struct sim_node *node, const struct replica_action *a) {
    if (a->gateway >= SIM_GATEWAYS_MAX)
        sim_fail(sim, "action contract", "n%u tells gateway %u", node->index, a->gateway);
    struct {
        struct wire_vector vector;
        struct wire_vector_entry entry;
    } v;
    memset(&v, 0, sizeof v);
    struct replica_facts facts;
    replica_facts(node->replica, &facts);
    v.vector.commit_seq = facts.commit_seq;
    v.vector.exec_seq = facts.exec_seq;
    v.vector.window = a->window;
    v.vector.is_leader = facts.role == REPLICA_ROLE_LEADER;
    v.vector.passes_on = (uint8_t)a->outcome;
    v.vector.count = 1;
    v.entry = (struct wire_vector_entry){a->range, a->received, a->committed};
    /* As if an import had reserved the range while it was in use. */
    const bool reserved = level_has(facts.level, FEATURE_IMPORTED_IDS) && a->owner % 5 == 0 &&
                          a->range < 8 && a->committed > a->owner % 61;
    to_gateway(sim, node, (uint8_t)a->gateway, WIRE_VECTOR,
               a->frame_flags | (reserved ? WIRE_VECTOR_RESERVED : 0), &v, sizeof v);
}

static void act_gateway(struct sim *sim, struct sim_node *node, const struct replica_action *a) {
    if (a->gateway >= SIM_GATEWAYS_MAX)
        sim_fail(sim, "action contract", "n%u answers gateway %u", node->index, a->gateway);
    if (a->kind == REPLICA_ACTION_TX_STATE) {
        send_state(sim, node, (uint8_t)a->gateway, a->owner, a->id, a->outcome, 0);
    } else if (a->kind == REPLICA_ACTION_SEALED) {
        struct wire_sealed sealed = {a->range, a->end, retired_mark(a->owner)};
        sim_check_sealed(sim, a->range, a->owner, a->end);
        sim_node_to_gateway(sim, node, (uint8_t)a->gateway, WIRE_SEALED, &sealed, sizeof sealed);
    } else {
        struct wire_not_owner not_owner = {a->range, a->owner, replica_leads(node->replica)};
        sim_node_to_gateway(sim, node, (uint8_t)a->gateway, WIRE_NOT_OWNER, &not_owner,
                            sizeof not_owner);
    }
}

static void ask_range(struct sim *sim, struct sim_node *node, const struct replica_action *a,
                      enum sim_request_kind kind) {
    struct sim_request request = {
        .kind = kind, .range = a->range, .owner = a->owner, .end = a->end};
    sim_arbiter_ask(sim, node, &request);
}

static void act_resign(struct sim *sim, struct sim_node *node, uint64_t revision) {
    struct sim_request request = {.kind = SIM_REQUEST_RESIGN, .revision = revision};
    SIM_TRACE(sim, sim_name(node->index), "  RESIGN revision %llu", (unsigned long long)revision);
    sim_arbiter_ask(sim, node, &request);
}

static void act_need_snapshot(struct sim *sim, struct sim_node *node,
                              const struct replica_action *a) {
    SIM_TRACE(sim, sim_name(node->index), "  NEED_SNAPSHOT after %llu from %s",
              (unsigned long long)a->seq, sim_name(a->peer));
    if (node->snapshot_asked)
        return;
    node->snapshot_asked = true;
    sim_at(sim, sim->now_ns + sim_random_exponential(&sim->random[SIM_STREAM_NODE], SIM_MS),
           SIM_EVENT_SNAPSHOT, node->index, node->life, a->seq << 8 | a->peer, NULL);
}

static void act(struct sim *sim, struct sim_node *node, const struct replica_action *a) {
    switch (a->kind) {
    case REPLICA_ACTION_SEND: act_send(sim, node, a); break;
    case REPLICA_ACTION_SEND_BODY: act_send_body(sim, node, a); break;
    case REPLICA_ACTION_APPEND_BODY:
        sim_node_slot(sim, node, a->slot, a->id, "APPEND_BODY");
        sim_journal_append(sim, node, a);
        break;
    case REPLICA_ACTION_APPEND_PROMISE:
    case REPLICA_ACTION_APPEND_DROP:
    case REPLICA_ACTION_APPEND_COMMIT:
    case REPLICA_ACTION_APPEND_EPOCH: sim_journal_append(sim, node, a); break;
    case REPLICA_ACTION_DELIVER: act_deliver(sim, node, a->seq, a->peer); break;
    case REPLICA_ACTION_FREE_SLOTS:
        for (uint32_t i = 0; i < a->slot_count; i++)
            free_slot(sim, node, a->slots[i]);
        break;
    case REPLICA_ACTION_RESULT_WANTED: act_result_wanted(sim, node, a); break;
    case REPLICA_ACTION_TX_STATE:
    case REPLICA_ACTION_SEALED:
    case REPLICA_ACTION_NOT_OWNER: act_gateway(sim, node, a); break;
    case REPLICA_ACTION_RANGE_PROGRESS: act_progress(sim, node, a); break;
    case REPLICA_ACTION_CAMPAIGN: sim_control_campaign(sim, node, a->revision); break;
    case REPLICA_ACTION_RESIGN: act_resign(sim, node, a->revision); break;
    case REPLICA_ACTION_RANGE_CHECK: ask_range(sim, node, a, SIM_REQUEST_CHECK); break;
    case REPLICA_ACTION_RANGE_SEALED:
        if (a->outcome != 1 || a->end) /* over for good, and no end is known */
            sim_check_told(sim, a->range, a->owner, a->end);
        ask_range(sim, node, a, SIM_REQUEST_SEALED);
        break;
    case REPLICA_ACTION_NEED_SNAPSHOT: act_need_snapshot(sim, node, a); break;
    case REPLICA_ACTION_SALVAGE: sim_salvage_ask(sim, node, a); break;
    case REPLICA_ACTION_MEMBERS_VERDICT: break; /* sim_members_request reads it */
    case REPLICA_ACTION_DROPPED:
        if (a->outcome >= WIRE_DROP_COUNT)
            sim_fail(sim, "action contract", "n%u drops for reason %u", node->index, a->outcome);
        sim->drops[a->outcome]++;
        SIM_TRACE(sim, sim_name(node->index), "  dropped: %s",
                  wire_drop_label((enum wire_drop)a->outcome));
        break;
    case REPLICA_ACTION_FAIL_STOP:
        sim_fail(sim, "fail-stop", "n%u: %s", node->index, a->reason ? a->reason : "?");
    }
}

/* What rules in the state, as a shell tells the replica before it hears of the epoch. */
void sim_node_room(struct sim_node *node) {
    uint32_t ranges_max =
        node->runtime->ranges_max ? (uint32_t)node->runtime->ranges_max : node->config.ranges_max;
    size_t bytes = replica_room_bytes(node->replica, ranges_max, node->config.retired_max);
    void *memory = bytes ? aligned_alloc(64, (bytes + 63) / 64 * 64) : NULL;
    if (bytes && (!memory || node->room_count == SIM_ROOMS))
        abort();
    if (bytes)
        node->rooms[node->room_count++] = memory;
    replica_make_room(node->replica, ranges_max, node->config.retired_max, memory);
}

void sim_node_step(struct sim *sim, struct sim_node *node, struct replica_event *event) {
    event->now_ns = sim_node_mono_ns(sim, node);
    event->wall_us = sim_node_wall_us(sim, node);
    sim->actions->count = 0;
    sim->steps++;
    sim_level_check(sim, node, event);
    if (event->kind == REPLICA_EVENT_EXECUTED) {
        uint32_t rooms = node->room_count;
        sim_node_room(node);
        sim->tally[SIM_TALLY_room] += node->room_count != rooms;
    }
    replica_step(node->replica, event, sim->actions);
    if (sim->actions->count > REPLICA_ACTIONS_MAX)
        sim_fail(sim, "action contract", "n%u: %u actions in one step", node->index,
                 sim->actions->count);
    sim_members_check_event(sim, node, event);
    for (uint32_t i = 0; i < sim->actions->count; i++)
        act(sim, node, &sim->actions->items[i]);
    node->idle_passes = sim->actions->count ? 0 : node->idle_passes;
    uint64_t last_seq = node->seen.facts.last_seq;
    sim_check_step(sim, node);
    sim_time_check(sim, node, last_seq);
}
