/* Nodes, which execute reads as dataplane/stages/reads.c does. */
#include <string.h>

#include "tests/sim/reads/world.h"

#define VARIANTS 65521

const uint8_t *response_of(const struct request *request, uint64_t epoch_seq) {
    static uint64_t words[(RESPONSE_MAX_BYTES + VARIANTS) / sizeof(uint64_t) + 1];
    if (!words[0])
        for (size_t i = 0; i < sizeof words / sizeof *words; i++)
            words[i] = sim_random_mix(i + 1);
    return (const uint8_t *)words + sim_random_mix(request->id + (epoch_seq << 32)) % VARIANTS;
}

static void send(void *context, uint32_t gateway, enum wire_kind kind, uint8_t flags,
                 const void *payload, uint32_t payload_bytes, const void *tail,
                 uint32_t tail_bytes) {
    (void)gateway;
    network_send(true, (uint8_t)((struct node *)context - world.nodes), kind, flags, payload,
                 payload_bytes, tail, tail_bytes);
}

void node_restart(struct node *node) {
    read_table_free(&node->table);
    if (read_table_init(&node->table, send, node))
        fail("memory", "out of memory");
    node->first = node->end = 0;
    node->running = NULL;
    node->busy_until_us = 0;
}

static void take_pull(struct node *node, const struct wire_frame *frame) {
    const struct wire_read_pull *pull = (const void *)frame->payload;
    const struct read *read = &node->table.slots[pull->slot];
    const bool is_another = read->head.nonce != pull->nonce && node_has(node, read->head.nonce);
    read_table_pull(&node->table, world.now_us, 0, frame);
    if (is_another && !node_has(node, read->head.nonce))
        fail("cancelled", "a late READ_PULL cancelled the next read in slot %u", pull->slot);
}

void node_receive(struct node *node, const struct wire_frame *frame) {
    if (world.now_us < node->down_until_us)
        return;
    if (frame->kind == WIRE_READ_PULL) {
        take_pull(node, frame);
        return;
    }
    struct read *read = read_table_open(&node->table, world.now_us, 0, frame);
    if (read)
        node->queue[node->end++ % READ_TABLE_READS] = read;
}

static struct request request_of(const struct read *read) {
    struct request request = {0}; /* of a probe */
    memcpy(&request, read->bytes, read->length_bytes);
    return request;
}

static void answer(struct node *node, struct read *read) {
    const struct request request = request_of(read);
    const uint8_t *bytes = response_of(&request, node->epoch_seq);
    struct wire_read_result head = {.nonce = read->head.nonce,
                                    .epoch_seq = node->epoch_seq,
                                    .total_bytes = request.response_bytes};
    if (head.total_bytes > WIRE_READ_PUSHED_BYTES) {
        if (!read_table_keep(&node->table, read, &head, bytes))
            fail("memory", "out of memory");
        read_table_offer(&node->table, read);
        return;
    }
    do {
        uint32_t piece_bytes = wire_read_piece_bytes(&head);
        send(node, 0, WIRE_READ_RESULT, 0, &head, sizeof head, bytes + head.offset_bytes,
             piece_bytes);
        head.offset_bytes += piece_bytes;
    } while (head.offset_bytes < head.total_bytes);
    read_table_close(&node->table, read);
}

static void execute(struct node *node) {
    while (world.now_us >= node->busy_until_us) {
        if (node->running)
            answer(node, node->running);
        node->running = NULL;
        if (node->first == node->end)
            return;
        if (!read_table_has_room(&node->table)) {
            world.tallies[TALLY_node_full]++;
            return;
        }
        struct read *read = node->queue[node->first++ % READ_TABLE_READS];
        const struct request request = request_of(read);
        if (atomic_load(&read->cancelled)) {
            read_table_offer(&node->table, read);
            world.tallies[TALLY_read_skipped]++;
            continue;
        }
        if (read->pulls && read->head.nonce)
            check_start(&request);
        node->running = read;
        node->epoch_seq = world.now_us;
        node->busy_until_us = world.now_us + request.duration_us;
    }
}

void node_step(struct node *node) {
    const bool executes = world.now_us >= node->stalled_until_us;
    if (executes)
        execute(node);
    if (read_table_is_due(&node->table, world.now_us))
        read_table_report(&node->table, world.now_us, executes);
}

bool node_has(const struct node *node, uint64_t nonce) {
    const struct read *read;
    TAILQ_FOREACH(read, &node->table.open, link) {
        if (read->head.nonce == nonce && read->pulls && !atomic_load(&read->cancelled) &&
            (read->is_kept || world.now_us >= node->stalled_until_us))
            return true;
    }
    return false;
}
