/* budget: sizes a cluster from the memory and the disks of its nodes.
 *
 * The memory budget is not a setting itself: it only determines state-bytes, idempotency-bytes and
 * idempotency-keys. An explicit budget is divided between the first two, and so is `auto` if keys are kept
 * in memory. Otherwise `auto` gives most of the memory to rows, and half of the disk to keys.
 *
 * Pure. Arrays of members have WIRE_NODES_MAX entries. */
#ifndef MAROON_BUDGET_H
#define MAROON_BUDGET_H

#include "controlplane/arbiter/arbiter.h"

#define BUDGET_PART_MIN_BYTES (UINT64_C(64) << 20) /* the default of both settings */

/* Returns the memory of one node: its share of its host's RAM or of its cgroup's limit, whichever is
 * less. 0: unknown. If registered nodes share their memory, another
 * `unregistered_count` nodes are assumed to share it too. */
uint64_t budget_node_bytes(const struct arbiter_member *members, uint32_t index,
                           uint32_t unregistered_count);

/* Returns the least of these for all registered nodes, or 0 if none is known. */
uint64_t budget_smallest_node_bytes(const struct arbiter_member *members);

/* Returns the budget that `auto` stands for on a node with this much memory. */
uint64_t budget_of_memory(uint64_t node_bytes);

struct budget_limits {
    uint64_t state_bytes, key_bytes, key_count;
};

/* Returns the memory that a node of this level needs to hold this much. */
uint64_t budget_memory_needed(uint32_t level, struct budget_limits limits);
#define BUDGET_PROCESS_BYTES (UINT64_C(256) << 20) /* the part of that besides state and keys */

/* Sets what `auto` stands for from FEATURE_KEY_FILES on. `state_bytes` is 0, unless that setting is fixed.
 * Returns false if a registered node has no disk, or does not know its size. */
bool budget_auto(const struct arbiter_member *members, uint32_t unregistered_count,
                 uint64_t state_bytes, struct budget_limits *ret_limits);

/* Returns the value of state-bytes or idempotency-bytes: half of the budget, or less if the other
 * one is fixed at `other_bytes` (0: it is not). Never less than BUDGET_PART_MIN_BYTES. */
uint64_t budget_part_bytes(uint64_t budget_bytes, uint64_t other_bytes);

/* Fills genesis->initial_settings for a cluster that starts empty, once the rest of it is set. */
void budget_plan_cluster(const struct control_config *config, const struct arbiter_member *members,
                         struct arbiter_genesis *genesis);

#endif
