/* The gateway's watches under libFuzzer. The input is a series of steps, each of which lets time pass
 * and delivers a READ_RESULT. Its head is built from a few bytes, so that most frames are valid and
 * reach the code that assembles answers and parses their lists. */
#include <stdlib.h>

#include "gateway/core/gateway_watches.h"

#define NODES 3
#define WATCHES 4

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct gateway_reads reads;
static struct gateway_watches watches;
static struct watched_read watched[WATCHES];
static uint64_t now_us, epochs[WATCHES];

static void on_send(void *context, uint8_t node, enum wire_kind kind, uint8_t flags,
                    const void *payload, uint32_t payload_bytes, const void *tail,
                    uint32_t tail_bytes) {
    (void)context, (void)flags, (void)payload, (void)tail;
    if (node >= NODES || kind != WIRE_READ || payload_bytes + tail_bytes > WIRE_PACKET_SENT_BYTES)
        abort();
}

static void on_done(void *context, struct gateway_read *read,
                    const struct gateway_reads_done *done) {
    gateway_watches_done(context, now_us, read, done);
}

static uint8_t *on_room(void *context, struct gateway_read *read, uint32_t length_bytes) {
    return gateway_watches_room(context, read, length_bytes);
}

static void on_answer(void *context, struct watched_read *watch,
                      const struct gateway_watches_answer *answer) {
    volatile uint32_t sum = 0;
    (void)context;
    if (answer->error)
        return;
    if (answer->epoch_seq < epochs[watch - watched])
        abort();
    epochs[watch - watched] = answer->epoch_seq;
    for (uint32_t i = 0; i < answer->length_bytes; i++)
        sum = sum + answer->bytes[i];
}

struct step {
    uint8_t node : 2, reads_ago : 3, ticks : 3;
    uint8_t outcome : 2, untracked : 1, has_before : 1, has_after : 1, code : 3;
    uint8_t epoch_seq, length_bytes; /* so many bytes of the answer follow */
};

/* The frame is allocated with its exact length, and checked as a packet's would be. */
static void receive(const struct step *step) {
    const uint32_t piece_bytes = step->length_bytes;
    const struct wire_read_result result = {
        .nonce = reads.counter - step->reads_ago,
        .epoch_seq = step->epoch_seq,
        .code = step->code,
        .outcome = step->outcome,
        .tracked = !step->untracked,
        .total_bytes = piece_bytes * (1u + step->has_before + step->has_after),
        .offset_bytes = piece_bytes * step->has_before};
    const struct wire_frame_header header = {WIRE_READ_RESULT, 0,
                                             (uint16_t)(sizeof result + piece_bytes)};
    uint8_t *bytes = malloc(sizeof header + header.length_bytes);
    if (!bytes)
        return;
    uint8_t *piece = mempcpy(mempcpy(bytes, &header, sizeof header), &result, sizeof result);
    struct wire_cursor cursor = {bytes, mempcpy(piece, step + 1, piece_bytes)};
    struct wire_frame frame;
    enum wire_drop drop;
    if (wire_frame_next(&cursor, &frame, &drop) > 0)
        (void)gateway_reads_frame(&reads, now_us, (uint8_t)(step->node % NODES), 0, &frame);
    free(bytes);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    const struct gateway_reads_shell reads_shell = {&watches, on_send, on_done, on_room};
    const struct gateway_watches_shell watches_shell = {NULL, on_answer, {calloc, free}};
    gateway_reads_init(&reads, &reads_shell, NODES);
    gateway_watches_init(&watches, &watches_shell, &reads);
    for (uint32_t i = 0; i < NODES; i++)
        reads.nodes[i].able = true;
    for (uint32_t i = 0; i < WATCHES; i++) {
        watched[i] = (struct watched_read){.caller_key = i % 2};
        epochs[i] = 0;
        if (gateway_watches_open(&watches, &watched[i]))
            abort();
    }
    now_us = 1;
    for (size_t at = 0; at + sizeof(struct step) <= size;) {
        const struct step *step = (const struct step *)(data + at);
        at += sizeof *step + step->length_bytes;
        if (at > size)
            break;
        now_us += step->ticks * UINT64_C(10000);
        gateway_watches_tick(&watches, now_us, 0);
        gateway_reads_tick(&reads, now_us, 0);
        receive(step);
    }
    for (uint32_t i = 0; i < WATCHES; i++)
        gateway_watches_close(&watches, &watched[i]);
    return 0;
}
