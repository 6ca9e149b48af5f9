/* budget: sizes a cluster from the memory of its nodes.
 *
 * The memory budget is the sum of state-bytes and idempotency-bytes. It is not a setting itself: it
 * only determines those two. A node needs about twice as much, because a snapshot can copy both.
 *
 * Pure. Arrays of members have WIRE_NODES_MAX entries. */
#ifndef MAROON_BUDGET_H
#define MAROON_BUDGET_H

#include "controlplane/arbiter/arbiter.h"

#define BUDGET_PART_MIN_BYTES (UINT64_C(64) << 20) /* the default of both settings */

/* Returns the memory of one node: its share of its host's RAM or of its cgroup's limit, whichever is
 * less. 0: unknown, as for an older release. If registered nodes share their memory, another
 * `unregistered_count` nodes are assumed to share it too. */
uint64_t budget_node_bytes(const struct arbiter_member *members, uint32_t index,
                           uint32_t unregistered_count);

/* Returns the least of these for all registered nodes, or 0 if none is known. */
uint64_t budget_smallest_node_bytes(const struct arbiter_member *members);

/* Returns the budget that `auto` stands for on a node with this much memory. */
uint64_t budget_of_memory(uint64_t node_bytes);

/* Returns the memory that a node needs to hold this much state and keys. */
uint64_t budget_memory_needed(uint64_t data_bytes);

/* Returns the value of state-bytes or idempotency-bytes: half of the budget, or less if the other
 * one is fixed at `other_bytes` (0: it is not). Never less than BUDGET_PART_MIN_BYTES. */
uint64_t budget_part_bytes(uint64_t budget_bytes, uint64_t other_bytes);

/* Fills genesis->initial_settings for a cluster that starts empty, once the rest of it is set. */
void budget_plan_cluster(const struct control_config *config, const struct arbiter_member *members,
                         struct arbiter_genesis *genesis);

#endif
