/* The order in which voters campaign after a leader fails (protocol.md §6). */
#include "dataplane/replica/internal.h"

/* Nodes that joined later follow the founding nodes, in the order of their indexes. */
static uint32_t place_of(const struct replica *r, uint8_t node) {
    for (uint8_t i = 0; i < r->config.node_count; i++)
        if (r->config.ring[i] == node)
            return i;
    return node;
}

/* Lower ranks campaign first: the preferred zone, then the others, then the last leader. */
static uint32_t rank_of(const struct replica *r, uint8_t node, uint8_t last_leader) {
    if (node == last_leader)
        return 2 * WIRE_NODES_MAX;
    uint32_t start = last_leader < WIRE_NODES_MAX ? place_of(r, last_leader) : 0;
    return (place_of(r, node) + WIRE_NODES_MAX - start) % WIRE_NODES_MAX +
           (wire_nodes_have(r->members.preferred, node) ? 0 : WIRE_NODES_MAX);
}

void replica_ring_update(struct replica *r) {
    for (uint8_t last = 0; last <= WIRE_NODES_MAX; last++) {
        uint8_t distance = 1;
        for (uint8_t i = 0; i < WIRE_NODES_MAX; i++)
            if (is_voter(r, i) && rank_of(r, i, last) < rank_of(r, r->config.index, last))
                distance++;
        r->members.distance[last] = distance;
    }
}
