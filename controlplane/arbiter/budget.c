#include "controlplane/arbiter/budget.h"
#include "proto/minmax.h"

#define MIB (UINT64_C(1) << 20)
#define SYSTEM_BYTES (1024 * MIB) /* left to the kernel and other processes */
#define BUDGET_PERCENT 40
#define STATE_PERCENT 47
#define KEY_INDEX_PERCENT 30
#define JOURNAL_BYTES (1664 * MIB)   /* with the default settings */
#define KEYS_MIN (UINT64_C(1) << 20) /* the default of idempotency-keys */

/* 0 stands for an unknown size. */
static uint64_t smaller(uint64_t a, uint64_t b) {
    return !a || (b && b < a) ? b : a;
}

static uint64_t share_of(const struct arbiter_member *members, uint32_t index, uint32_t kind,
                         uint32_t unregistered_count) {
    const struct control_pool *pool = &members[index].memory.pools[kind];
    uint32_t others = 0;
    for (uint32_t i = 0; i < WIRE_NODES_MAX; i++)
        others += i != index && pool->id && arbiter_is_registered(&members[i]) &&
                  members[i].memory.pools[kind].id == pool->id;
    return pool->bytes / (1 + others + (others ? unregistered_count : 0));
}

uint64_t budget_node_bytes(const struct arbiter_member *members, uint32_t index,
                           uint32_t unregistered_count) {
    return smaller(share_of(members, index, CONTROL_POOL_HOST, unregistered_count),
                   share_of(members, index, CONTROL_POOL_CGROUP, unregistered_count));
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

/* Accepted work may use two headrooms of an eighth each, and a snapshot's copies take a third one. */
static uint64_t state_memory_bytes(uint64_t state_bytes) {
    return state_bytes / 8 * 11;
}

uint64_t budget_memory_needed(uint32_t level, struct budget_limits limits) {
    if (!level_has(level, FEATURE_KEY_FILES))
        return 2 * (limits.state_bytes + limits.key_bytes) + BUDGET_PROCESS_BYTES;
    return state_memory_bytes(limits.state_bytes) +
           wire_key_memory_bytes(limits.key_bytes, limits.key_count) + BUDGET_PROCESS_BYTES;
}

static uint64_t minus(uint64_t a, uint64_t b) {
    return a > b ? a - b : 0;
}

static uint64_t within_bounds(uint64_t bytes) {
    return budget_part_bytes(2 * bytes, 0);
}

bool budget_auto(const struct arbiter_member *members, uint32_t unregistered_count,
                 uint64_t state_bytes, struct budget_limits *ret_limits) {
    uint64_t node_bytes = 0, disk_bytes = 0;
    for (uint32_t i = 0; i < WIRE_NODES_MAX; i++) {
        if (!arbiter_is_registered(&members[i]))
            continue;
        if (!members[i].memory.pools[CONTROL_POOL_DISK].bytes)
            return false;
        node_bytes = smaller(node_bytes, budget_node_bytes(members, i, unregistered_count));
        disk_bytes =
            smaller(disk_bytes, share_of(members, i, CONTROL_POOL_DISK, unregistered_count));
    }

    const uint64_t usable_bytes = minus(node_bytes, SYSTEM_BYTES);
    state_bytes = state_bytes ? state_bytes : within_bounds(usable_bytes / 100 * STATE_PERCENT);
    const uint64_t index_bytes = min_of(usable_bytes / 100 * KEY_INDEX_PERCENT,
                                        minus(usable_bytes, state_memory_bytes(state_bytes)));
    const uint64_t key_count =
        min_of(index_bytes * 10 / WIRE_KEY_INDEX_TENTHS,
               wire_setting_of_number(WIRE_SETTING_idempotency_keys)->greatest);

    /* A disk that is too small for a full state still gets what keys would have in memory. */
    const uint64_t spare_bytes = minus(disk_bytes, JOURNAL_BYTES + state_bytes / 2 * 5);
    const uint64_t least_bytes = min_of(budget_of_memory(node_bytes) / 2, disk_bytes / 4);
    *ret_limits = (struct budget_limits){
        .state_bytes = state_bytes,
        .key_bytes = within_bounds(max_of(spare_bytes / 2, least_bytes)),
        .key_count = max_of(key_count, KEYS_MIN) - (key_count == WIRE_KEYS_UNCAPPED)};
    return true;
}

uint64_t budget_part_bytes(uint64_t budget_bytes, uint64_t other_bytes) {
    uint64_t greatest = wire_setting_of_number(WIRE_SETTING_state_bytes)->greatest;
    uint64_t part_bytes = budget_bytes / 2;
    if (other_bytes > part_bytes)
        part_bytes = budget_bytes > other_bytes ? budget_bytes - other_bytes : 0;
    part_bytes = part_bytes < greatest ? part_bytes / MIB * MIB : greatest;
    return part_bytes > BUDGET_PART_MIN_BYTES ? part_bytes : BUDGET_PART_MIN_BYTES;
}

static uint64_t founders_budget(const struct arbiter_member *members, uint32_t node_count,
                                uint32_t unregistered_count) {
    uint64_t budget_bytes = 0;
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
    uint32_t unregistered_count = 0;
    bool is_auto = true;
    for (uint32_t i = 0; i < genesis->node_count; i++) {
        unregistered_count += !arbiter_is_registered(&members[i]);
        is_auto &= !arbiter_is_registered(&members[i]) || !members[i].memory.budget_bytes;
    }

    uint64_t budget_bytes = founders_budget(members, genesis->node_count, unregistered_count);
    uint64_t state_bytes = fixed_bytes(config, WIRE_SETTING_state_bytes, limits->state_bytes);
    uint64_t key_bytes =
        fixed_bytes(config, WIRE_SETTING_idempotency_bytes, limits->idempotency_bytes);
    struct budget_limits planned = {budget_part_bytes(budget_bytes, key_bytes),
                                    budget_part_bytes(budget_bytes, state_bytes),
                                    WIRE_KEYS_UNCAPPED};
    if (is_auto && level_has(genesis->protocol_version, FEATURE_KEY_FILES))
        (void)budget_auto(members, unregistered_count, state_bytes, &planned);
    plan_default(config, WIRE_SETTING_state_bytes, planned.state_bytes, genesis);
    plan_default(config, WIRE_SETTING_idempotency_bytes, planned.key_bytes, genesis);
    plan_default(config, WIRE_SETTING_idempotency_keys, planned.key_count, genesis);
    genesis->initial_settings[wire_setting_index(WIRE_SETTING_DUMP_KEEP)] = config->dump_keep;
    genesis->initial_settings[wire_setting_index(WIRE_SETTING_PARTITION)] = config->partition;
}
