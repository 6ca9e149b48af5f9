/* The operator who changes the membership, and the part that control planes and etcd play in it. */
#include "tests/sim/sim.h"

#include <stdlib.h>
#include <string.h>

#define START_RETRY_NS (5 * SIM_MS)

static bool changing(const struct sim *sim) {
    return sim->config.faults >> SIM_FAULT_MEMBERS & 1;
}

static uint8_t machines(const struct sim *sim) {
    return (uint8_t)((1u << sim_nodes(sim)) - 1);
}

uint8_t sim_members_pick(struct sim_random *random, uint8_t nodes) {
    for (uint64_t skip = sim_random_below(random, wire_nodes_count(nodes)); skip; skip--)
        nodes &= (uint8_t)(nodes - 1);
    return (uint8_t)__builtin_ctz(nodes);
}

/* Up to `count` of these nodes. */
static uint8_t pick_some(struct sim_random *random, uint8_t nodes, uint32_t count) {
    uint8_t picked = 0;
    for (; count && nodes & ~picked; count--)
        picked |= wire_node_bit(sim_members_pick(random, nodes & (uint8_t)~picked));
    return picked;
}

/* ---- founding ---- */

/* The restored state ends with a joint record, whose incarnations are above all of ours. */
static void restore_other_cluster(struct sim *sim) {
    const struct replica_config *c = &sim->config.replica;
    struct wire_members record = wire_members_genesis(~c->cluster_id, WIRE_NODES_MAX, 4);
    record.generation = 5;
    record.next_voters = wire_node_bit(WIRE_NODES_MAX - 1);
    record.next_quorum = 1;
    for (uint32_t i = 0; i < WIRE_NODES_MAX; i++)
        record.incarnations[i] = UINT32_MAX;
    struct wire_control control = {WIRE_CONTROL_MEMBERS, WIRE_RANGE_NONE, sizeof record};
    struct wire_epoch_head head = {
        .seq = 1, .term = 1, .logical_time_us = sim->start_wall_us - 1000000, .control_count = 1};
    uint8_t bytes[sizeof head + sizeof control + sizeof record];
    memcpy(bytes, &head, sizeof head);
    memcpy(bytes + sizeof head, &control, sizeof control);
    memcpy(bytes + sizeof head + sizeof control, &record, sizeof record);
    sim_check_restored(sim, bytes, sizeof bytes);
    SIM_COUNT(sim, members_restored);
}

void sim_members_init(struct sim *sim) {
    const struct replica_config *c = &sim->config.replica;
    sim->members.committed = wire_members_genesis(c->cluster_id, c->node_count, c->quorum);
    sim->arbiter.store.members = sim->members.committed;
    for (uint32_t i = c->node_count; i < sim_nodes(sim); i++)
        sim->nodes[i].absent = true;
    if (sim->config.members.restored)
        restore_other_cluster(sim);
}

void sim_members_found(struct sim *sim, struct sim_node *node) {
    if (!sim->checks.origin || node->incarnation != node->listed || node->life != 1)
        return;
    if (sim->config.replica.durable)
        sim_journal_snapshot(&node->journal, sim->checks.origin);
    else
        sim_node_restore(sim, node, sim->checks.origin);
}

/* ---- machines ---- */

/* The process ends, and its data directory is emptied. */
static void switch_off(struct sim *sim, struct sim_node *node) {
    SIM_TRACE(sim, sim_name(node->index), "SWITCHED OFF");
    sim_node_crash(sim, node, true);
    node->life++; /* cancels the restart */
    node->absent = true;
}

bool sim_members_may_start(struct sim *sim, struct sim_node *node) {
    const struct sim_arbiter_store *store = &sim->arbiter.store;
    if (!changing(sim))
        return true;
    if (node->incarnation ? node->incarnation == store->removed[node->index]
                          : !wire_nodes_have(store->members.members, node->index)) {
        switch_off(sim, node);
        return false;
    }
    /* The runbook forbids starting an empty node while a restored etcd lacks `members`. */
    bool never_restored = node->storage && sim->config.replica.node_count > 1;
    bool forbidden = !node->incarnation && !store->members.generation &&
                     sim->members.committed.generation && !never_restored;
    if (forbidden || !sim_arbiter_reachable(sim, node)) {
        sim_at(sim, sim->now_ns + START_RETRY_NS, SIM_EVENT_START, node->index, node->life, 0,
               NULL);
        return false;
    }
    node->grown |= store->members.generation != 0;
    return true;
}

void sim_members_started(struct sim *sim, struct sim_node *node) {
    struct replica_event event = {.kind = REPLICA_EVENT_INCARNATIONS};
    if (!changing(sim))
        return;
    memcpy(event.incarnations.newest, sim->arbiter.store.newest, sizeof event.incarnations.newest);
    event.incarnations.removed = sim_arbiter_removed(sim);
    sim_node_step(sim, node, &event);
}

/* ---- etcd ---- */

static void mark_removed(struct sim *sim, uint8_t index) {
    struct sim_arbiter_store *store = &sim->arbiter.store;
    uint64_t incarnation = store->newest[index];
    if (incarnation > sim->members.marked[index]) {
        if (wire_nodes_have(sim->members.committed.members, index))
            sim_fail(sim, "removed node", "etcd marks the member n%u as removed", index);
        sim->members.marked[index] = incarnation;
    }
    store->removed[index] = incarnation;
}

void sim_members_publish(struct sim *sim, const struct wire_members *record) {
    struct sim_arbiter_store *store = &sim->arbiter.store;
    if (record->generation > store->members.generation) {
        store->members = *record;
        store->revision++;
        for (uint8_t i = 0; i < sim_nodes(sim); i++)
            if (!wire_nodes_have(record->members, i) && store->newest[i] <= record->incarnations[i])
                mark_removed(sim, i);
    }
    for (uint8_t i = 0; i < sim_nodes(sim); i++) {
        struct sim_node *node = &sim->nodes[i];
        if (!node->absent || !wire_nodes_have(store->members.members, i))
            continue;
        node->absent = false;
        sim_at(sim, sim->now_ns + sim_random_exponential(&sim->random[SIM_FAULT_MEMBERS], SIM_MS),
               SIM_EVENT_START, i, node->life, 0, NULL);
    }
}

bool sim_members_read(struct sim *sim, struct sim_node *node, const struct sim_request *request) {
    if (!changing(sim))
        return true;
    if (wire_nodes_have(request->removed, node->index) &&
        request->newest[node->index] == node->incarnation) {
        SIM_COUNT(sim, members_exited);
        switch_off(sim, node);
        return false;
    }
    struct replica_event event = {.kind = REPLICA_EVENT_PREFERRED, .nodes = sim->members.preferred};
    sim_node_push(sim, node, SIM_ITEM_EVENT, NULL, &event);
    return true;
}

/* ---- how much state may be lost (protocol.md §10.2) ---- */

static bool set_tolerates(uint8_t voters, uint8_t quorum, uint8_t lost) {
    uint8_t count = wire_nodes_count(lost & voters);
    return count <= wire_nodes_count(voters) - quorum && count < quorum;
}

static bool set_may_lose(uint8_t voters, uint8_t quorum, uint8_t lost, uint8_t node) {
    return !wire_nodes_have(voters, node) ||
           set_tolerates(voters, quorum, lost | wire_node_bit(node));
}

bool sim_members_tolerate(const struct sim *sim, uint8_t lost, uint8_t node) {
    const struct sim_members *m = &sim->members;
    for (uint32_t i = 0; i < m->requested_count; i++)
        if (!set_may_lose(m->requested[i].voters, m->requested[i].quorum, lost, node))
            return false;
    return set_may_lose(m->committed.voters, m->committed.quorum, lost, node) &&
           set_may_lose(m->committed.next_voters, m->committed.next_quorum, lost, node);
}

/* ---- the operator ---- */

/* The control plane adds or promotes no node before it has read the previous change, and all earlier
 * marks, back from etcd. */
static bool may_admit(const struct sim *sim, const struct sim_node *node) {
    for (uint8_t i = 0; i < sim_nodes(sim); i++)
        if (wire_nodes_have(sim_arbiter_removed(sim), i) &&
            node->seen.removed[i] < sim->arbiter.store.removed[i])
            return false;
    return sim->arbiter.store.members.generation >= sim->members.committed.generation;
}

void sim_members_request(struct sim *sim, struct sim_node *node,
                         struct wire_members_change change) {
    struct sim_members *m = &sim->members;
    bool of_voters = change.voters != m->committed.voters || change.quorum != m->committed.quorum;
    if (!node->up || node->paused_until_ns > sim->now_ns ||
        (of_voters && !set_tolerates(change.voters, change.quorum, sim_forgetful_nodes(sim))))
        return;
    uint8_t added = change.members & (uint8_t)~m->committed.members;
    bool admits = added || (change.voters & ~m->committed.voters);
    if ((m->requested_count == SIM_REQUESTED_MAX && of_voters) || (admits && !may_admit(sim, node)))
        return;
    struct replica_event event = {.kind = REPLICA_EVENT_MEMBERS, .members = {change, sim->steps}};
    sim_node_step(sim, node, &event);
    const struct replica_action *verdict = &sim->actions->items[0];
    if (sim->actions->count != 1 || verdict->kind != REPLICA_ACTION_MEMBERS_VERDICT ||
        verdict->token != event.members.nonce)
        sim_fail(sim, "action contract", "n%u returns no verdict on a change", node->index);
    SIM_TRACE(sim, sim_name(node->index), "CHANGE to members %#x voters %#x k %u: verdict %u",
              change.members, change.voters, change.quorum, verdict->outcome);
    if (verdict->outcome != WIRE_MEMBERS_ACCEPTED) {
        SIM_COUNT(sim, members_refused);
        return;
    }
    if (of_voters)
        m->requested[m->requested_count++] = change;
    for (uint8_t i = 0; i < sim_nodes(sim); i++)
        sim->tally[SIM_TALLY_members_reused] += wire_nodes_have(added, i) && m->removed[i];
    sim_node_push(sim, node, SIM_ITEM_EVENT, NULL,
                  &(struct replica_event){.kind = REPLICA_EVENT_TICK});
}

static struct wire_members_change unchanged(const struct sim *sim) {
    const struct wire_members *now = &sim->members.committed;
    return (struct wire_members_change){now->generation, now->members, now->voters, now->quorum};
}

bool sim_members_steer(struct sim *sim, uint8_t voters) {
    const struct wire_members *now = &sim->members.committed;
    struct wire_members_change change = unchanged(sim);
    uint8_t leader = sim_newest_leader(sim);
    if (now->members != machines(sim)) {
        change.members = machines(sim);
    } else if (now->voters != voters || wire_members_joint(now)) {
        change.voters = voters;
        change.quorum = wire_nodes_majority(voters);
    } else {
        return true;
    }
    if (leader != REPLICA_NODE_NONE)
        sim_members_request(sim, &sim->nodes[leader], change);
    return false;
}

static void draw_voters(struct sim *sim, struct sim_random *random, uint8_t leader,
                        struct wire_members_change *change) {
    static const uint8_t sizes[] = {1, 1, 2, 3, 3, 3, 3, 3, 4, 5, 5, 7};
    const struct sim_members_config *config = &sim->config.members;
    uint8_t eligible = change->members & (uint8_t)~config->distant;
    if (sim_random_chance(random, 800000))
        eligible &= (uint8_t)~sim_forgetful_nodes(sim);
    uint8_t others = eligible & (uint8_t)~change->voters;
    uint32_t size = sizes[sim_random_below(random, sizeof sizes)];
    size = size < config->voters_min ? config->voters_min : size;
    bool disjoint = wire_nodes_count(others) >= size && sim_random_chance(random, 400000);
    uint8_t voters = config->plan == SIM_MEMBERS_OVERLAP
                         ? wire_node_bit(leader) | pick_some(random, others, 2)
                         : pick_some(random, disjoint ? others : eligible, size);
    if (wire_nodes_count(voters) < config->voters_min)
        return;
    change->voters = voters;
    change->quorum = wire_nodes_majority(voters);
    if (config->plan == SIM_MEMBERS_RANDOM && sim_random_chance(random, 200000))
        change->quorum = (uint8_t)sim_random_u32(random, change->quorum, wire_nodes_count(voters));
}

static void request_any(struct sim *sim, struct sim_random *random, uint8_t leader) {
    struct wire_members_change change = unchanged(sim);
    uint8_t outside = machines(sim) & (uint8_t)~change.members;
    uint8_t non_voters = change.members & (uint8_t)~change.voters;
    if (outside && sim_random_chance(random, non_voters ? 300000 : 900000))
        change.members |= pick_some(random, outside, sim_random_u32(random, 1, 6));
    else if (non_voters && sim_random_chance(random, 120000))
        change.members &= (uint8_t)~pick_some(random, non_voters, sim_random_u32(random, 1, 2));
    else
        draw_voters(sim, random, leader, &change);
    if (sim_random_chance(random, 100000)) /* perhaps a follower, or a deposed leader */
        leader = sim_members_pick(random, machines(sim));
    sim_members_request(sim, &sim->nodes[leader], change);
}

void sim_fault_members(struct sim *sim, struct sim_random *random) {
    uint8_t leader = sim_newest_leader(sim);
    if (sim->config.members.plan == SIM_MEMBERS_PROMISE) {
        sim_fault_stale_promise(sim, random);
        return;
    }
    if (sim_random_chance(random, 50000))
        sim->members.preferred = pick_some(random, machines(sim), sim_random_u32(random, 0, 3));
    if (leader != REPLICA_NODE_NONE)
        request_any(sim, random, leader);
    sim_at(sim, sim->now_ns + sim_random_exponential(random, sim->config.members.change_gap_ns),
           SIM_EVENT_FAULT, 0, 0, SIM_FAULT_MEMBERS, NULL);
}

/* ---- after the last fault ---- */

static bool zone_leads(struct sim *sim, uint8_t leader) {
    struct sim_members *m = &sim->members;
    uint8_t able = m->committed.voters & (uint8_t)~sim_forgetful_nodes(sim);
    if (!sim->config.members.awaits_zone || wire_nodes_count(able) < 2)
        return true;
    if (!m->zone_chosen) {
        m->zone_chosen = true;
        m->preferred =
            pick_some(&sim->random[SIM_FAULT_MEMBERS], able & (uint8_t)~wire_node_bit(leader), 1);
    }
    if (!wire_nodes_have(m->preferred, leader))
        return false;
    SIM_COUNT(sim, members_zone);
    return true;
}

bool sim_members_settled(struct sim *sim) {
    struct sim_members *m = &sim->members;
    uint8_t leader = sim_newest_leader(sim);
    if (!changing(sim))
        return true;
    if (leader == REPLICA_NODE_NONE || wire_members_joint(&m->committed) ||
        !wire_nodes_have(m->committed.voters, leader))
        return false;
    if (!m->final_generation)
        m->final_generation = m->committed.generation + 2;
    if (m->committed.generation < m->final_generation) {
        request_any(sim, &sim->random[SIM_FAULT_MEMBERS], leader);
        return false;
    }
    for (uint8_t i = 0; i < sim_nodes(sim); i++)
        if (wire_nodes_have(m->committed.members & (uint8_t)~sim_forgetful_nodes(sim), i) &&
            sim->nodes[i].seen.facts.members.generation != m->committed.generation)
            return false;
    return zone_leads(sim, leader);
}
