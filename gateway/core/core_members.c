/* The nodes that the core sends to, and those that it counts. */
#include "gateway/core/internal.h"
#include "proto/minmax.h"

#include <assert.h>

uint8_t gateway_members_after(uint8_t nodes, uint8_t node) {
    assert(nodes & WIRE_NODES_ALL);
    do
        node = (uint8_t)((node + 1) % WIRE_NODES_MAX);
    while (!wire_nodes_have(nodes, node));
    return node;
}

void gateway_core_reset_node(struct gateway_core *c, uint8_t node) {
    const uint32_t others = ~(uint32_t)wire_node_bit(node);
    assert(node < WIRE_NODES_MAX);
    c->heard_us[node] = 0;
    c->query.answered &= others;
    c->next_denial.nodes &= others;
    for (uint32_t i = 0; i < c->segment_count; i++) {
        segment_at(c, i)->received[node] = 0;
        segment_at(c, i)->denial.nodes &= others;
    }
    if (c->leader == node)
        c->leader = 255;
    if (c->passer == node)
        c->passer = 255;
    if (wire_nodes_have(c->members, node))
        c->renew_at_us = 0;
}

void gateway_core_node_began(struct gateway_core *c, uint8_t node) {
    assert(node < WIRE_NODES_MAX);
    /* Sessions begin together. Requests to several nodes would compete in etcd. */
    const bool request_was_lost = node == c->ask_node || !wire_nodes_have(c->began, c->ask_node);
    c->began |= wire_node_bit(node);
    c->renew_at_us = 0;
    if (c->close_at_us != UINT64_MAX)
        gateway_ranges_close(c, min_of(c->close_wait_us, CLOSE_AGAIN_US));
    if (!request_was_lost)
        return;
    c->ask_node = node;
    c->ask_node_began = true;
    c->ask_at_us = 0;
    c->ask_wait_us = RANGE_ASK_NEXT_NODE_US / 2;
}

void gateway_core_set_members(struct gateway_core *c, uint8_t members, uint8_t voters) {
    assert(voters && !(voters & ~members) && !(members & ~WIRE_NODES_ALL));
    const uint8_t before = c->members;
    c->voters = voters;
    if (members == before)
        return;
    c->members = members;
    c->first_member = gateway_members_after(members, WIRE_NODES_MAX - 1);
    for (uint8_t node = 0; node < WIRE_NODES_MAX; node++) {
        c->next_member[node] = gateway_members_after(members, node);
        if (wire_nodes_have(members ^ before, node))
            gateway_core_reset_node(c, node);
    }
}
