/* nodes_differ: logs when a peer's `nodes` setting differs from this node's.
 *
 * Nodes identify each other by their position in `nodes`. A node with a different order, port or
 * address cannot reach some or all of its peers. Each node registers its list, so that both
 * sides can report the difference. A difference is not fatal, because it is normal while a cluster
 * moves to new addresses.
 *
 * Threads: the control plane's. */
#ifndef MAROON_NODES_DIFFER_H
#define MAROON_NODES_DIFFER_H

#include "controlplane/arbiter/arbiter.h"

struct nodes_differ {
    uint64_t seen[WIRE_NODES_MAX]; /* revision of the last registration checked */
};

/* Checks each new registration once, and logs the first difference with both values. */
void nodes_differ_look(struct nodes_differ *state, const struct control_config *config,
                       const struct arbiter_member members[WIRE_NODES_MAX]);

#endif
