#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "tests/sim/watches/world.h"

#define SETTLE_US (30 * SECOND)
#define LEADER 0

/* ---- the network ---- */

struct packet {
    TAILQ_ENTRY(packet) link;
    uint64_t at_us;
    bool to_gateway;
    uint8_t node;
    struct wire_frame frame;
    uint8_t payload[];
};

static TAILQ_HEAD(packet_queue, packet) packets = TAILQ_HEAD_INITIALIZER(packets);

static void enqueue(struct packet *packet) {
    struct packet *before = TAILQ_LAST(&packets, packet_queue);
    while (before && before->at_us > packet->at_us)
        before = TAILQ_PREV(before, packet_queue, link);
    if (before)
        TAILQ_INSERT_AFTER(&packets, before, packet, link);
    else
        TAILQ_INSERT_HEAD(&packets, packet, link);
}

/* A faulty network also holds some packets back, so that later ones overtake them. */
void network_send(bool to_gateway, uint8_t node, enum wire_kind kind, uint8_t flags,
                  const void *payload, uint32_t payload_bytes, const void *tail,
                  uint32_t tail_bytes) {
    uint32_t copies = 1;
    if (sim_random_chance(&world.random, world.loss_ppm)) {
        copies = below(4) == 0 ? 2 : 0;
        world.tallies[copies ? TALLY_packet_duplicated : TALLY_packet_lost]++;
    }
    while (copies-- > 0) {
        struct packet *packet = malloc(sizeof *packet + payload_bytes + tail_bytes);
        if (!packet)
            fail("memory", "out of memory");
        bool late = sim_random_chance(&world.random, world.loss_ppm);
        *packet =
            (struct packet){.at_us = world.now_us + world.latency_us + (late ? below(100 * MS) : 0),
                            .to_gateway = to_gateway,
                            .node = node,
                            .frame = {(uint8_t)kind, flags, (uint16_t)(payload_bytes + tail_bytes),
                                      packet->payload}};
        memcpy(packet->payload, payload, payload_bytes);
        if (tail_bytes)
            memcpy(packet->payload + payload_bytes, tail, tail_bytes);
        enqueue(packet);
    }
}

static void deliver(void) {
    for (struct packet *packet;
         (packet = TAILQ_FIRST(&packets)) && packet->at_us <= world.now_us;) {
        TAILQ_REMOVE(&packets, packet, link);
        if (packet->to_gateway)
            (void)gateway_reads_frame(&world.reads, world.now_us, packet->node, LEADER,
                                      &packet->frame);
        else
            cluster_receive(packet->node, &packet->frame);
        free(packet);
    }
}

/* ---- the gateway's shells ---- */

static int64_t allocations;

static void *counted_calloc(size_t count, size_t bytes) {
    allocations++;
    return calloc(count, bytes);
}

static void counted_free(void *memory) {
    allocations -= memory != NULL;
    free(memory);
}

static void on_send(void *context, uint8_t node, enum wire_kind kind, uint8_t flags,
                    const void *payload, uint32_t payload_bytes, const void *tail,
                    uint32_t tail_bytes) {
    (void)context;
    if (((const struct wire_read *)payload)->nonce) /* not a probe of a silent node */
        world.frames_sent++;
    network_send(false, node, kind, flags, payload, payload_bytes, tail, tail_bytes);
}

static void on_done(void *context, struct gateway_read *read,
                    const struct gateway_reads_done *done) {
    gateway_watches_done(context, world.now_us, read, done);
}

static uint8_t *on_room(void *context, struct gateway_read *read, uint32_t length_bytes) {
    return gateway_watches_room(context, read, length_bytes);
}

uint64_t response_hash(uint32_t code, const uint8_t *bytes, uint32_t length_bytes) {
    return wire_hash_packet(code, bytes, length_bytes);
}

static void on_answer(void *context, struct watched_read *core,
                      const struct gateway_watches_answer *answer) {
    struct watch *watch = (struct watch *)core;
    (void)context;
    if (!watch->open || watch->error)
        fail("answers", "a watch that has ended got an answer");
    watch->error = answer->error;
    if (answer->error)
        return;
    if (answer->epoch_seq < watch->epoch_seq)
        fail("epochs", "a watch went back from epoch %" PRIu64 " to %" PRIu64, watch->epoch_seq,
             answer->epoch_seq);
    world.tallies[TALLY_write_during_first_read] +=
        !watch->answer_count && core->own.state == WATCH_DELAYED;
    if (watch->closes_in_callback) {
        watch_close(watch);
        world.tallies[TALLY_closed_in_callback]++;
    } else if (answer->epoch_seq < watch->wanted_seq) {
        gateway_watches_refresh(&world.watches, core, watch->wanted_seq);
    }
    watch->answer_count++;
    watch->epoch_seq = answer->epoch_seq;
    watch->response_hash = response_hash(answer->code, answer->bytes, answer->length_bytes);
}

void gateway_begin(void) {
    const struct gateway_reads_shell reads = {&world.watches, on_send, on_done, on_room};
    const struct gateway_watches_shell watches = {NULL, on_answer, {counted_calloc, counted_free}};
    gateway_reads_init(&world.reads, &reads, world.node_count);
    gateway_watches_init(&world.watches, &watches, &world.reads);
}

void gateway_step(void) {
    deliver();
    gateway_watches_tick(&world.watches, world.now_us, LEADER);
    gateway_reads_tick(&world.reads, world.now_us, LEADER);
}

void gateway_end(void) {
    const uint64_t frames_sent = world.frames_sent;
    world_run(300 * MS);
    if (world.frames_sent != frames_sent)
        fail("idle", "the gateway sends reads although nothing is watched");
    if (allocations != 0 || world.reads.count != 0 || world.reads.queued_count != 0)
        fail("idle", "%" PRId64 " allocations and %u reads are left", allocations,
             world.reads.count + world.reads.queued_count);
    for (struct packet *packet; (packet = TAILQ_FIRST(&packets)) != NULL; free(packet))
        TAILQ_REMOVE(&packets, packet, link);
}

/* ---- watches ---- */

void watch_open(struct watch *watch, struct request request, uint32_t caller) {
    char id[16];
    *watch = (struct watch){.request = request, .open = true, .epoch_seq = world.reads.newest_seq};
    snprintf(id, sizeof id, "user:%u", caller);
    if (caller && mrn_gateway_caller_init(&watch->caller, id))
        fail("open", "the caller is invalid");
    watch->core.caller_key = caller;
    watch->core.read = (struct gateway_read){.service = request.service,
                                             .method = request.method,
                                             .bytes = watch->request.bytes,
                                             .length_bytes = request.length_bytes,
                                             .caller = &watch->caller};
    if (gateway_watches_open(&world.watches, &watch->core))
        fail("open", "the gateway refuses a watch");
}

void watch_close(struct watch *watch) {
    if (watch->open)
        gateway_watches_close(&world.watches, &watch->core);
    watch->open = false;
}

static bool is_settled(const struct watch *watch) {
    if (watch->open && watch->error)
        fail("answers", "a watch ended with error %d", watch->error);
    return !watch->open ||
           (watch->answer_count && watch->epoch_seq >= watch->wanted_seq &&
            watch->response_hash == cluster_fresh_hash(&watch->request, &watch->caller));
}

void watches_settle(const struct watch *watches, uint32_t count) {
    const uint64_t until_us = world.now_us + SETTLE_US;
    for (uint32_t i = 0; i < count; i++)
        while (!is_settled(&watches[i])) {
            if (world.now_us > until_us)
                fail("stale",
                     "watch %u (kind %u) of epoch %" PRIu64
                     " differs from a read of epoch %" PRIu64,
                     i, watches[i].request.bytes[1], watches[i].epoch_seq,
                     runtime_exec_seq(world.reference));
            world_run(20 * MS);
        }
}
