/* A gateway's view of the cluster, merged from the DIRECTORY frames of all nodes (protocol.md §15).
 *
 * The membership with the highest generation wins. Registrations have no such order, because a node
 * keeps its incarnation when it moves. A different entry is therefore adopted only if
 *   - it has a higher incarnation,
 *   - the node itself reports it,
 *   - its sender previously reported the entry that it replaces, or
 *   - the node is silent, and then at most every GATEWAY_DIRECTORY_RETRY_US.
 *
 * Purity, threads: as gateway_core.h. A zeroed struct is an empty view. */
#ifndef MAROON_GATEWAY_DIRECTORY_H
#define MAROON_GATEWAY_DIRECTORY_H

#include "proto/wire_directory.h"

#define GATEWAY_DIRECTORY_RETRY_US 2000000

struct gateway_directory {
    bool known; /* a frame has arrived */
    struct wire_directory view;
    struct wire_directory_node reported[WIRE_NODES_MAX][WIRE_NODES_MAX]; /* last, by sender */
    uint64_t adopted_us[WIRE_NODES_MAX];
};

struct gateway_directory_sender {
    uint8_t index; /* below WIRE_NODES_MAX */
    uint64_t incarnation;
};

/* Merges a checked frame. `responding`: the indexes of nodes that were heard recently. A frame with
 * another cluster id replaces the view. Returns whether the view has changed. */
bool gateway_directory_merge(struct gateway_directory *directory, uint64_t now_us,
                             const struct wire_directory *frame,
                             struct gateway_directory_sender sender, uint8_t responding);

/* The indexes of the members in this zone; "" selects those without one. */
uint8_t gateway_directory_in_zone(const struct gateway_directory *directory, const char *zone);

#endif
