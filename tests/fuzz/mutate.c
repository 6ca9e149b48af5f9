#include "tests/fuzz/mutate.h"

#include <string.h>

#include "proto/wire_directory.h"
#include "proto/wire_orders.h"
#include "proto/wire_security.h"
#include "proto/wire_watch.h"

uint64_t mutate_random(struct mutator *m) { /* splitmix64 (Steele, Lea, Flood, 2014) */
    uint64_t z = m->random += UINT64_C(0x9e3779b97f4a7c15);
    z = (z ^ z >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
    z = (z ^ z >> 27) * UINT64_C(0x94d049bb133111eb);
    return z ^ z >> 31;
}

static void fill(struct mutator *m, void *bytes, size_t length) {
    uint8_t *at = bytes;
    for (size_t i = 0; i < length; i += 8) {
        uint64_t eight = mutate_random(m);
        memcpy(at + i, &eight, length - i < 8 ? length - i : 8);
    }
}

uint32_t mutate_hello(struct mutate_endpoint *e, uint8_t *packet) {
    struct wire_writer writer;
    wire_writer_begin(&writer, packet, WIRE_PACKET_MAX_BYTES, e->stage, 0);
    struct wire_hello *frame = wire_writer_frame(
        &writer, WIRE_HELLO, WIRE_HELLO_WANT_REPLY | WIRE_HELLO_LEVEL_10, sizeof *frame);
    *frame = (struct wire_hello){.session = e->session,
                                 .role = WIRE_ROLE_GATEWAY,
                                 .incarnation = e->owner,
                                 .process_token = e->owner,
                                 .configuration_id = e->configuration_id,
                                 .ranges = {e->range, WIRE_RANGE_NONE}};
    return wire_writer_end(&writer, ++e->packet_number, 0);
}

#define RECORD_EPOCH_BYTES (wire_epoch_bytes(1, 0) + (uint32_t)sizeof(struct wire_members))

/* One epoch in eight has the length of a MEMBERS epoch. */
static uint32_t epoch_bytes(struct mutator *m) {
    uint64_t shape = mutate_random(m);
    return shape % 8 ? wire_epoch_bytes(shape >> 8 & 3, shape >> 16 & 7) : RECORD_EPOCH_BYTES;
}

static uint32_t perhaps_with_record(struct mutator *m, size_t fixed_bytes) {
    return (uint32_t)(fixed_bytes + mutate_random(m) % 2 * sizeof(struct wire_members));
}

/* Payload lengths of frames without a variable part, and a valid start of those with one. */
static uint32_t payload_bytes(struct mutator *m, enum wire_kind kind) {
    switch (kind) {
    case WIRE_HELLO: return sizeof(struct wire_hello);
    case WIRE_TX:
        return (uint32_t)(sizeof(struct wire_tx) + sizeof(struct wire_body_header) +
                          mutate_random(m) % 1000);
    case WIRE_BODY:
        return (uint32_t)(sizeof(struct wire_body) + sizeof(struct wire_body_header) +
                          mutate_random(m) % 1000);
    case WIRE_VECTOR:
        return (uint32_t)(sizeof(struct wire_vector) +
                          mutate_random(m) % 8 * sizeof(struct wire_vector_entry));
    case WIRE_FETCH: return sizeof(struct wire_fetch);
    case WIRE_GONE: return sizeof(struct wire_gone);
    case WIRE_NOT_YET: return sizeof(struct wire_not_yet);
    case WIRE_PREPARE: return sizeof(struct wire_prepare);
    case WIRE_PROMISE: return perhaps_with_record(m, sizeof(struct wire_promise));
    case WIRE_PROPOSE: return (uint32_t)sizeof(struct wire_propose) + epoch_bytes(m);
    case WIRE_ACK: return sizeof(struct wire_ack);
    case WIRE_HEARTBEAT: return sizeof(struct wire_heartbeat);
    case WIRE_EPOCH_FETCH: return sizeof(struct wire_epoch_fetch);
    case WIRE_EPOCH: return (uint32_t)sizeof(struct wire_epoch_answer) + epoch_bytes(m);
    case WIRE_EPOCH_GONE: return sizeof(struct wire_epoch_gone);
    case WIRE_HANDOVER: return sizeof(struct wire_handover);
    case WIRE_RECOVER: return sizeof(struct wire_recover);
    case WIRE_RECOVERED: return perhaps_with_record(m, sizeof(struct wire_recovered));
    case WIRE_RESULT: return (uint32_t)(sizeof(struct wire_result) + mutate_random(m) % 100);
    case WIRE_SEALED: return sizeof(struct wire_sealed);
    case WIRE_NOT_OWNER: return sizeof(struct wire_not_owner);
    case WIRE_TX_QUERY: return sizeof(struct wire_tx_query);
    case WIRE_TX_STATE: return sizeof(struct wire_tx_state);
    case WIRE_RANGE_REQUEST: return sizeof(struct wire_range_request);
    case WIRE_RANGE_GRANT: return sizeof(struct wire_range_grant);
    case WIRE_RANGE_RENEW: return sizeof(struct wire_range_renew);
    case WIRE_RANGE_CLOSE: return sizeof(struct wire_range_close);
    case WIRE_LIMITS: return sizeof(struct wire_limits);
    case WIRE_DIRECTORY: return sizeof(struct wire_directory);
    case WIRE_READ_PENDING: return sizeof(struct wire_read_pending);
    case WIRE_READ_PULL: return sizeof(struct wire_read_pull);
    case WIRE_PING: return sizeof(struct wire_ping);
    case WIRE_PONG: return sizeof(struct wire_pong);
    case WIRE_TX_QUERY_AS: return sizeof(struct wire_tx_query_as);
    case WIRE_HANDSHAKE:
        return (uint32_t)(sizeof(struct wire_handshake) + mutate_random(m) % 2 * 230);
    case WIRE_TRUST: return sizeof(struct wire_trust);
    case WIRE_REVOKED: return (uint32_t)(sizeof(struct wire_revoked) + mutate_random(m) % 100);
    case WIRE_READ_AS:
    case WIRE_READ: return (uint32_t)(sizeof(struct wire_read) + mutate_random(m) % 1000);
    case WIRE_READ_RESULT:
        return (uint32_t)(sizeof(struct wire_read_result) + mutate_random(m) % 100);
    }
    return 8;
}

static const enum wire_kind kinds[] = {
#define WIRE_FRAME(name, value, sentence) WIRE_##name,
#include "proto/wire_frames.def"
#undef WIRE_FRAME
};

/* Half of the numbers are small: those reach further than random 64-bit ones. */
static void fill_fields(struct mutator *m, uint8_t *payload, uint32_t length) {
    fill(m, payload, length);
    if ((mutate_random(m) & 1) == 0)
        for (uint32_t i = 0; i < length; i++)
            if (i % 8 != 0)
                payload[i] = 0;
}

/* Most bodies are for the range that is ours and come in order, some again, some too early; half
 * are whole calls, the others claim parts that may not follow. */
static void aim(struct mutator *m, struct mutate_endpoint *e, uint8_t *payload) {
    struct wire_tx tx;
    uint64_t dice = mutate_random(m) % 16;
    if (dice == 0)
        return;
    uint32_t offset = dice < 13 ? e->offset++ : e->offset + (uint32_t)dice - 14;
    tx.id = wire_tx_id(e->range, offset % WIRE_RANGE_OFFSETS);
    memcpy(payload, &tx, sizeof tx);
    struct wire_body_header header;
    memcpy(&header, payload + sizeof tx, sizeof header);
    uint64_t form = mutate_random(m);
    header.parts_following = form & 1 ? 0 : (uint16_t)(form >> 8 & 3);
    header.flags = form & 2 ? 0 : header.flags;
    header.low_water = form & 4 ? 0 : header.low_water;
    memcpy(payload + sizeof tx, &header, sizeof header);
}

/* A quarter of the epochs are an order, half of which say how long they are. */
static void aim_order(struct mutator *m, uint8_t *epoch, uint32_t length) {
    struct wire_epoch_head head = {.seq = 1, .term = 1, .control_count = 1};
    struct wire_control control = {WIRE_CONTROL_ORDER, WIRE_RANGE_NONE, mutate_random(m)};
    const struct wire_order_head order = {(uint16_t)(mutate_random(m) % 6), 1};
    if (mutate_random(m) % 4 != 0 || length < sizeof head + sizeof control + sizeof order)
        return;
    if (mutate_random(m) & 1)
        control.value = length - sizeof head - sizeof control;
    memcpy(epoch, &head, sizeof head);
    memcpy(epoch + sizeof head, &control, sizeof control);
    memcpy(epoch + sizeof head + sizeof control, &order, sizeof order);
}

/* Writes a record that is valid, except that half of them have one random byte. */
static void aim_record(struct mutator *m, uint8_t *at) {
    uint64_t sets = mutate_random(m);
    struct wire_members record = {.generation = 1 + mutate_random(m) % 4,
                                  .voters = (uint8_t)(sets & WIRE_NODES_ALL) | 1,
                                  .next_voters =
                                      (uint8_t)(sets & 1 ? sets >> 8 & WIRE_NODES_ALL : 0)};
    record.members = wire_members_voting(&record) | (uint8_t)(sets >> 16 & WIRE_NODES_ALL);
    record.quorum = wire_nodes_majority(record.voters);
    record.next_quorum = record.next_voters ? wire_nodes_majority(record.next_voters) : 0;
    memcpy(at, &record, sizeof record);
    if (mutate_random(m) & 1)
        fill(m, at + mutate_random(m) % offsetof(struct wire_members, incarnations), 1);
}

static void aim_epoch(struct mutator *m, uint8_t *epoch, uint32_t length) {
    const struct wire_epoch_head head = {.seq = 2, .term = 1, .control_count = 1};
    const struct wire_control control = {WIRE_CONTROL_MEMBERS, WIRE_RANGE_NONE,
                                         sizeof(struct wire_members)};
    if (length != RECORD_EPOCH_BYTES) {
        aim_order(m, epoch, length);
        return;
    }
    memcpy(epoch, &head, sizeof head);
    memcpy(epoch + sizeof head, &control, sizeof control);
    aim_record(m, epoch + sizeof head + sizeof control);
}

/* Half of the reads ask for changes. The frame's random flags decide whether they are tracked. */
static void aim_changes(struct mutator *m, uint8_t *payload) {
    const struct wire_read read = {mutate_random(m), 0, WIRE_WATCH_SERVICE, WIRE_WATCH_CHANGES};
    if (mutate_random(m) & 1)
        memcpy(payload, &read, sizeof read);
}

/* In either version. */
static void begin(struct mutator *m, const struct mutate_endpoint *e, struct wire_writer *writer,
                  uint8_t *packet, uint32_t session) {
    if (session && mutate_random(m) & 1)
        wire_writer_begin_4(writer, packet, WIRE_PACKET_MAX_BYTES, e->stage, session,
                            (uint16_t)mutate_random(m));
    else
        wire_writer_begin(writer, packet, WIRE_PACKET_MAX_BYTES, e->stage, session);
}

/* A packet of random frames that are valid in kind and length. Asking for a range is left out of
 * it: a grant would be real work, and this is about refusals. */
static uint32_t frames(struct mutator *m, struct mutate_endpoint *e, uint8_t *packet,
                       uint32_t session) {
    struct wire_writer writer;
    begin(m, e, &writer, packet, session);
    uint32_t count = 1 + (uint32_t)(mutate_random(m) % 4);
    for (uint32_t i = 0; i < count; i++) {
        enum wire_kind kind = kinds[mutate_random(m) % (sizeof kinds / sizeof kinds[0])];
        if (e->range != WIRE_RANGE_NONE && mutate_random(m) % 4 == 0)
            kind = WIRE_TX;
        if (kind == WIRE_RANGE_REQUEST || (kind == WIRE_HELLO && session != 0))
            kind = WIRE_TX;
        if (session == 0)
            kind = WIRE_HELLO;
        uint32_t length = payload_bytes(m, kind);
        uint8_t *payload = wire_writer_frame(&writer, kind, (uint8_t)mutate_random(m), length);
        if (payload == NULL)
            break;
        fill_fields(m, payload, length);
        if (kind == WIRE_TX && e->range != WIRE_RANGE_NONE)
            aim(m, e, payload);
        if (kind == WIRE_READ)
            aim_changes(m, payload);
        if (kind == WIRE_PROPOSE || kind == WIRE_EPOCH)
            aim_epoch(m, payload + sizeof(struct wire_propose),
                      length - (uint32_t)sizeof(struct wire_propose));
        if ((kind == WIRE_PROMISE && length > sizeof(struct wire_promise)) ||
            (kind == WIRE_RECOVERED && length > sizeof(struct wire_recovered)))
            aim_record(m, payload + length - sizeof(struct wire_members));
        if (kind == WIRE_DIRECTORY)
            aim_record(m, payload + offsetof(struct wire_directory, members));
    }
    return wire_writer_end(&writer, ++e->packet_number, e->configuration_id);
}

/* One frame whose header is then changed, with a checksum that is right afterwards. */
static uint32_t spoilt_frame(struct mutator *m, struct mutate_endpoint *e, uint8_t *packet,
                             bool kind) {
    struct wire_writer writer;
    begin(m, e, &writer, packet, e->session);
    uint8_t *payload = wire_writer_frame(&writer, WIRE_PING, 0, sizeof(struct wire_ping));
    fill(m, payload, sizeof(struct wire_ping));
    struct wire_frame_header *header = (struct wire_frame_header *)(payload - sizeof *header);
    if (kind)
        header->kind = (uint8_t)(100 + mutate_random(m) % 100);
    else
        header->length_bytes = (uint16_t)(mutate_random(m) % 2000);
    return wire_writer_end(&writer, ++e->packet_number, e->configuration_id);
}

uint32_t mutate_packet(struct mutator *m, struct mutate_endpoint *e, bool hellos, uint8_t *packet) {
    enum mutation mutation = (enum mutation)(mutate_random(m) % MUTATION_COUNT);
    uint32_t session = mutate_random(m) % 8 == 0 || e->configuration_id == 0 ? 0 : e->session;
    uint32_t length = 0, offset = e->offset;
    if (!hellos)
        session = e->session;
    switch (mutation) {
    case NOISE:
        length = (uint32_t)(mutate_random(m) % WIRE_PACKET_MAX_BYTES);
        fill(m, packet, length);
        break;
    case FLIP:
        length = frames(m, e, packet, session);
        for (uint64_t flips = 1 + mutate_random(m) % 4; flips > 0; flips--)
            packet[mutate_random(m) % length] ^= (uint8_t)(1u << mutate_random(m) % 8);
        break;
    case CUT: length = (uint32_t)(mutate_random(m) % frames(m, e, packet, session)); break;
    case FIELD: length = frames(m, e, packet, session); break;
    case LENGTH: length = spoilt_frame(m, e, packet, false); break;
    case KIND: length = spoilt_frame(m, e, packet, true); break;
    case SESSION: length = frames(m, e, packet, (uint32_t)mutate_random(m) | 1); break;
    case SEAL:
        length = frames(m, e, packet, (uint32_t)mutate_random(m) | 1);
        packet[2] = WIRE_PACKET_VERSION_NEWEST;
        packet[24 + mutate_random(m) % 12] |= (uint8_t)(1 + mutate_random(m) % 255);
        break;
    case VERSION:
        length = frames(m, e, packet, session);
        packet[mutate_random(m) % 3] ^= (uint8_t)(1 + mutate_random(m) % 255);
        break;
    case MUTATION_COUNT: break;
    }
    if (mutation != FIELD) /* its bodies never arrive */
        e->offset = offset;
    return length;
}
