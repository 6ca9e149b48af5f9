/* An operator orders what the replica only passes on (proto/wire_orders.h): pieces of an application's
 * code, several at once, to whoever leads or not. What a piece says follows from its nonce, so each
 * node that executes it can tell whether it is whole. */
#include <stdlib.h>
#include <string.h>

#include "proto/wire_orders.h"
#include "tests/sim/sim.h"

#define AT_ONCE_MAX 24 /* more than the replica has room for */

static uint8_t byte_of(uint64_t nonce, uint32_t place) {
    return (uint8_t)sim_random_mix(nonce + place);
}

static void order(struct sim *sim, struct sim_node *node, struct sim_random *random) {
    uint32_t length = sim_random_u32(random, sizeof(struct wire_order_piece) + 1,
                                     sim_random_chance(random, 500000) ? 60 : WIRE_ORDER_MAX_BYTES);
    struct replica_event event = {.kind = REPLICA_EVENT_ORDER};
    struct wire_order_piece piece = {.head = {WIRE_ORDER_PIECE, sim_random_next(random)}};
    uint8_t *bytes = malloc(length);
    if (!bytes)
        abort();
    memcpy(bytes, &piece, sizeof piece);
    for (uint32_t i = sizeof piece; i < length; i++)
        bytes[i] = byte_of(piece.head.nonce, i);
    event.order.bytes = bytes;
    event.order.length_bytes = length;
    sim_node_push(sim, node, SIM_ITEM_EVENT, bytes, &event); /* which frees them */
}

void sim_fault_orders(struct sim *sim, struct sim_random *random) {
    uint32_t count = sim_random_u32(random, 1, AT_ONCE_MAX);
    for (uint32_t i = 0; i < sim_nodes(sim); i++)
        for (uint32_t n = 0; sim->nodes[i].up && n < count; n++)
            order(sim, &sim->nodes[i], random);
}

void sim_orders_executed(struct sim *sim, const struct sim_node *node, const uint8_t *epoch) {
    uint32_t length;
    const uint8_t *bytes = wire_epoch_order(epoch, &length);
    struct wire_order_piece piece;
    if (!bytes || wire_order_sets_time(wire_order_kind(bytes)))
        return;
    SIM_COUNT(sim, order);
    memcpy(&piece, bytes, sizeof piece);
    for (uint32_t i = sizeof piece; i < length; i++)
        if (bytes[i] != byte_of(piece.head.nonce, i))
            sim_fail(sim, "order", "n%u executes an order that nobody gave: byte %u of %u",
                     node->index, i, length);
}
