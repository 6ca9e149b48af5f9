#include "controlplane/arbiter/budget.h"

#define MIB (UINT64_C(1) << 20)
#define SYSTEM_BYTES (1024 * MIB) /* left to the kernel and other processes */
#define PROCESS_BYTES (256 * MIB) /* of a node, besides its state and keys */
#define BUDGET_PERCENT 40

/* 0 stands for an unknown size. */
static uint64_t smaller(uint64_t a, uint64_t b) {
    return !a || (b && b < a) ? b : a;
}

uint64_t budget_node_bytes(const struct arbiter_member *members, uint32_t index,
                           uint32_t unregistered_count) {
    uint64_t node_bytes = 0;
    for (uint32_t kind = 0; kind < CONTROL_POOLS; kind++) {
        const struct control_pool *pool = &members[index].memory.pools[kind];
        uint32_t others = 0;
        for (uint32_t i = 0; i < WIRE_NODES_MAX; i++)
            others += i != index && pool->id && arbiter_is_registered(&members[i]) &&
                      members[i].memory.pools[kind].id == pool->id;
        if (others)
            others += unregistered_count;
        node_bytes = smaller(node_bytes, pool->bytes / (1 + others));
    }
    return node_bytes;
}

uint64_t budget_smallest_node_bytes(const struct arbiter_member *members) {
    uint64_t smallest = 0;
    for (uint32_t i = 0; i < WIRE_NODES_MAX; i++)
        if (arbiter_is_registered(&members[i]))
            smallest = smaller(smallest, budget_node_bytes(members, i, 0));
    return smallest;
}

uint64_t budget_of_memory(uint64_t node_bytes) {
    uint64_t usable_bytes = node_bytes > SYSTEM_BYTES ? node_bytes - SYSTEM_BYTES : 0;
    uint64_t budget_bytes = usable_bytes / 100 * BUDGET_PERCENT;
    return budget_bytes > 2 * BUDGET_PART_MIN_BYTES ? budget_bytes : 2 * BUDGET_PART_MIN_BYTES;
}

uint64_t budget_memory_needed(uint64_t data_bytes) {
    return 2 * data_bytes + PROCESS_BYTES;
}

uint64_t budget_part_bytes(uint64_t budget_bytes, uint64_t other_bytes) {
    uint64_t greatest = wire_setting_of_number(WIRE_SETTING_state_bytes)->greatest;
    uint64_t part_bytes = budget_bytes / 2;
    if (other_bytes > part_bytes)
        part_bytes = budget_bytes > other_bytes ? budget_bytes - other_bytes : 0;
    part_bytes = part_bytes < greatest ? part_bytes / MIB * MIB : greatest;
    return part_bytes > BUDGET_PART_MIN_BYTES ? part_bytes : BUDGET_PART_MIN_BYTES;
}

static uint64_t founders_budget(const struct arbiter_member *members, uint32_t node_count) {
    uint32_t unregistered_count = 0;
    uint64_t budget_bytes = 0;
    for (uint32_t i = 0; i < node_count; i++)
        unregistered_count += !arbiter_is_registered(&members[i]);
    for (uint32_t i = 0; i < node_count; i++) {
        if (!arbiter_is_registered(&members[i]))
            continue;
        uint64_t configured_bytes = members[i].memory.budget_bytes;
        uint64_t node_bytes = budget_node_bytes(members, i, unregistered_count);
        budget_bytes = smaller(budget_bytes,
                               configured_bytes ? configured_bytes : budget_of_memory(node_bytes));
    }
    return budget_bytes;
}

static void plan_default(const struct control_config *config, enum wire_setting setting,
                         uint64_t value, struct arbiter_genesis *genesis) {
    uint32_t index = wire_setting_index(setting);
    if (config->is_default[index])
        genesis->initial_settings[index] = value;
}

static uint64_t fixed_bytes(const struct control_config *config, enum wire_setting setting,
                            uint64_t configured_bytes) {
    return config->is_default[wire_setting_index(setting)] ? 0 : configured_bytes;
}

void budget_plan_cluster(const struct control_config *config, const struct arbiter_member *members,
                         struct arbiter_genesis *genesis) {
    if (!level_has(genesis->protocol_version, FEATURE_MEMORY_BUDGET))
        return;
    const struct control_limits *limits = &genesis->limits;
    uint64_t budget_bytes = founders_budget(members, genesis->node_count);
    uint64_t state_bytes = fixed_bytes(config, WIRE_SETTING_state_bytes, limits->state_bytes);
    uint64_t key_bytes =
        fixed_bytes(config, WIRE_SETTING_idempotency_bytes, limits->idempotency_bytes);
    plan_default(config, WIRE_SETTING_state_bytes, budget_part_bytes(budget_bytes, key_bytes),
                 genesis);
    plan_default(config, WIRE_SETTING_idempotency_bytes,
                 budget_part_bytes(budget_bytes, state_bytes), genesis);
    plan_default(config, WIRE_SETTING_idempotency_keys,
                 wire_setting_of_number(WIRE_SETTING_idempotency_keys)->greatest, genesis);
    genesis->initial_settings[wire_setting_index(WIRE_SETTING_DUMP_KEEP)] = config->dump_keep;
    genesis->initial_settings[wire_setting_index(WIRE_SETTING_PARTITION)] = config->partition;
}
