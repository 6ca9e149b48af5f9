/* Programs of two levels in one cluster. An operator replaces them node by node, back and forth, looks
 * at what the registrations say, and shuts the older program out: only then the leader may order the
 * steps (protocol.md §14). The older program is this one, told nothing of the fence; that it gets
 * what it does not know is a failure. Only the older program serves gateways below LEVEL_SERVED_MIN.
 * Real nodes wait until older ones have stopped, but a rollback can still mix them. */
#include "proto/wire_orders.h"
#include "proto/wire_settings.h"
#include "tests/sim/sim.h"

static void replace(struct sim *sim, struct sim_random *random) {
    struct sim_node *node = &sim->nodes[sim_random_below(random, sim_nodes(sim))];
    bool newest = sim_random_chance(random, 850000) || sim->level.forgotten;
    uint32_t program = newest ? wire_level_newest : sim->config.older_program;
    if (!node->up || node->program == program ||
        (!sim->config.replica.durable && !sim_loss_allowed(sim, node)))
        return;
    SIM_COUNT(sim, replaced_program);
    node->program = program;
    sim_node_crash(sim, node, false);
}

static void operator_looks(struct sim *sim) {
    struct sim_level *level = &sim->level;
    level->looked = true;
    level->all_know = wire_level_newest;
    level->changed = 0;
    for (uint32_t i = 0; i < sim_nodes(sim); i++)
        if (level->registered[i] < level->all_know)
            level->all_know = level->registered[i];
}

/* One transaction: the fence, if no registration has changed since the look. */
static void operator_writes(struct sim *sim) {
    struct sim_level *level = &sim->level;
    if (!level->looked || level->all_know == WIRE_LEVEL_FIRST || level->fence >= level->all_know)
        return;
    level->looked = false;
    if (level->changed && !MUTANT(shell_fence_blind)) {
        SIM_COUNT(sim, raced_program);
        return;
    }
    level->fence = level->all_know;
    SIM_TRACE(sim, "etc", "FENCE: programs of level %u only", level->fence);
}

/* Who has executed the step tells etcd again. Until then no older program may be started. */
static void operator_restores(struct sim *sim) {
    struct sim_level *level = &sim->level;
    if (!level->fence || level->forgotten)
        return;
    SIM_COUNT(sim, forgotten_fence);
    SIM_TRACE(sim, "etc", "restored from before the fence of level %u", level->fence);
    level->forgotten = true;
    level->fence = 0;
}

void sim_level_seen(struct sim *sim, const struct sim_node *node) {
    if (node->up && node->runtime->level > sim->level.fence)
        sim->level.fence = (uint32_t)node->runtime->level;
}

/* One of them leads, perhaps, and is of the level that has settings. */
static void operator_sets(struct sim *sim, struct sim_random *random) {
    struct sim_node *node = &sim->nodes[sim_random_below(random, sim_nodes(sim))];
    struct replica_event event = {.kind = REPLICA_EVENT_SETTING};
    event.setting.packed =
        sim_random_chance(random, 500000)
            ? wire_setting_pack(WIRE_SETTING_results_kept, 77)
            : wire_setting_pack(WIRE_SETTING_ranges_max, sim_random_between(random, 16, 100));
    if (node->up)
        sim_node_push(sim, node, SIM_ITEM_EVENT, NULL, &event);
}

void sim_fault_upgrade(struct sim *sim, struct sim_random *random) {
    for (uint32_t i = 0; sim->level.fence && i < sim_nodes(sim); i++)
        operator_sets(sim, random);
    uint64_t what = sim_random_below(random, 4);
    if (sim->level.fence && sim_random_chance(random, 100000))
        operator_restores(sim);
    if (what < 2)
        replace(sim, random);
    else if (what == 2)
        operator_looks(sim);
    else
        operator_writes(sim);
}

void sim_level_started(struct sim *sim, struct sim_node *node) {
    struct sim_level *level = &sim->level;
    if (!(sim->config.faults >> SIM_FAULT_UPGRADE & 1))
        return;
    if (!node->program)
        node->program = sim->config.older_program;
    if (node->program < level->fence || (node->program < wire_level_newest && level->forgotten)) {
        SIM_COUNT(sim, refused_program);
        node->program = wire_level_newest;
    }
    level->registered[node->index] = node->program;
    level->changed |= 1u << node->index;
}

bool sim_level_serves(const struct sim_node *node) {
    return node->program != wire_level_newest || level_is_served(node->seen.facts.level);
}

/* Calls can finish only after the upgrade, if a node runs the newest program. */
void sim_level_heal(struct sim *sim) {
    if (!(sim->config.faults >> SIM_FAULT_UPGRADE & 1))
        return;
    for (uint32_t i = 0; i < sim_nodes(sim); i++)
        sim->nodes[i].program = wire_level_newest;
    sim->level.fence = wire_level_newest;
}

static const uint8_t *epoch_of(const struct replica_event *event) {
    if (event->kind == REPLICA_EVENT_LEARN)
        return event->learn.bytes;
    if (event->kind == REPLICA_EVENT_REPLAY_EPOCH)
        return event->replay_epoch.bytes;
    if (event->kind == REPLICA_EVENT_FRAME && event->frame.kind == WIRE_PROPOSE)
        return event->frame.payload + sizeof(struct wire_propose);
    if (event->kind == REPLICA_EVENT_FRAME && event->frame.kind == WIRE_EPOCH)
        return event->frame.payload + sizeof(struct wire_epoch_answer);
    return NULL;
}

void sim_level_check(struct sim *sim, const struct sim_node *node,
                     const struct replica_event *event) {
    const uint8_t *epoch = node->program ? epoch_of(event) : NULL;
    uint32_t level = epoch ? wire_epoch_level(epoch) : 0, order_bytes;
    if (epoch && wire_epoch_order(epoch, &order_bytes))
        level = level_of(FEATURE_DEPLOYMENTS);
    if (node->program && event->kind == REPLICA_EVENT_RESTORED)
        level = event->restored.level;
    if (level > node->program)
        sim_fail(sim, "level", "n%u runs a program of level %u and gets what level %u has",
                 node->index, node->program, level);
}
