/* The HANDSHAKE parser and the secured receive path under libFuzzer.
 *
 * The input is a script for two real session tables (tests/sim/channels/world.h). The fuzzer decides
 * when their packets arrive, changes recorded packets, and writes frames of its own, in plaintext or
 * with the keys of either side. Recorded packets supply valid cookies and key numbers, so inputs reach
 * reassembly and the frames behind authentication. All checks of the simulator apply. */
#include <stdio.h>

#include "tests/sim/channels/world.h"

#define RECORDED_MAX 64
#define OPERATIONS_MAX 48
#define LATENCY_US 100

static_assert(OPERATIONS_MAX <= WORLD_REVOKED_MAX, "each operation may revoke a name");

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct {
    const uint8_t *at, *end;
} input;

static struct {
    struct packet recorded[RECORDED_MAX]; /* a ring */
    uint32_t count, released;
    bool holding;
    bool must_recover; /* nothing has happened that could block the pair permanently */
} network;

/* Both yield zeros after the end of the input. */
static uint8_t take(void) {
    return input.at < input.end ? *input.at++ : 0;
}

static void take_bytes(uint8_t *bytes, size_t length_bytes) {
    size_t left = (size_t)(input.end - input.at);
    size_t taken = length_bytes < left ? length_bytes : left;
    memcpy(bytes, input.at, taken);
    memset(bytes + taken, 0, length_bytes - taken);
    input.at += taken;
}

static uint32_t take_below(uint32_t bound) {
    uint32_t low = take();
    return (bound > 256 ? low | (uint32_t)take() << 8 : low) % bound;
}

static void transmit(const struct packet *packet) {
    if (network.holding)
        network.recorded[network.count++ % RECORDED_MAX] = *packet;
    else
        world_deliver(packet, LATENCY_US);
}

/* Counts back from the newest packet. */
static struct packet take_recorded(void) {
    uint32_t back = take_below(network.count < RECORDED_MAX ? network.count : RECORDED_MAX);
    struct packet packet = network.recorded[(network.count - 1 - back) % RECORDED_MAX];
    packet.injected = true;
    return packet;
}

static void inject(const struct packet *packet) {
    world_deliver(packet, 0);
    world_run(1);
}

/* ---- operations ---- */

static void release(void) {
    if (network.count - network.released > RECORDED_MAX)
        network.released = network.count - RECORDED_MAX;
    while (network.released < network.count)
        world_deliver(&network.recorded[network.released++ % RECORDED_MAX], LATENCY_US);
    world_run(MS);
}

static void lose(void) {
    network.released += network.released < network.count;
}

static void pass_time(void) {
    world.now_us += UINT64_C(1) << take_below(30);
    world_run(world.config.tick_us);
}

static void replay(void) {
    struct packet packet = take_recorded();
    uint8_t how = take();
    struct net_address source = packet.source;
    if (how & 1) {
        packet.source = packet.destination;
        packet.destination = source;
    }
    packet.source.port = (uint16_t)(packet.source.port + (how >> 6));
    inject(&packet);
}

static void change(void) {
    const struct packet genuine = take_recorded();
    struct packet packet = genuine;
    uint8_t how = take();
    for (int i = 0; i <= (how & 3); i++) {
        uint32_t at = take_below(packet.length_bytes);
        packet.bytes[at] ^= take();
    }
    if (how & 4)
        packet.length_bytes = take_below(packet.length_bytes);
    if (!(how & 8))
        forge_checksum(&packet);
    if (packet.length_bytes != genuine.length_bytes ||
        memcmp(packet.bytes, genuine.bytes, packet.length_bytes) != 0) {
        packet.sent = 0;
        packet.authentic = false;
    }
    inject(&packet);
}

/* A step with the cookie and key numbers of a recorded one, in either direction. */
static void write_step(void) {
    static const uint8_t piece[WIRE_HANDSHAKE_PIECE_BYTES];
    struct packet packet = take_recorded();
    struct net_address source = packet.source;
    struct wire_handshake step = {0};
    if (packet_handshake(&packet))
        step = *packet_handshake(&packet);
    uint8_t how = take();
    step.step = (uint8_t)take_below(WIRE_STEP_INVITE + 2);
    step.piece = how & 3;
    step.pieces = (uint8_t)(1 + (how >> 2 & 3));
    step.reason = step.step == WIRE_STEP_REFUSED ? take() : 0;
    if (how & 16) {
        packet.source = packet.destination;
        packet.destination = source;
    }
    uint32_t piece_bytes = how & 32 ? sizeof piece : how & 64 ? take_below(sizeof piece) : 0;
    forge_step(&packet, ((struct wire_packet_header *)packet.bytes)->stage, &step, piece,
               piece_bytes);
    inject(&packet);
}

static void write_frame(struct wire_writer *writer, const struct endpoint *sender) {
    static const struct {
        uint8_t kind;
        uint32_t fixed_bytes;
    } shapes[] = {
        {WIRE_HELLO, sizeof(struct wire_hello)}, {WIRE_HANDSHAKE, sizeof(struct wire_handshake)},
        {WIRE_TRUST, sizeof(struct wire_trust)}, {WIRE_REVOKED, sizeof(struct wire_revoked)},
        {WIRE_PING, sizeof(struct wire_ping)},   {WIRE_PONG, sizeof(struct wire_pong)}};
    uint8_t how = take(), flags = take();
    uint32_t shape = (how & 7u) % (sizeof shapes / sizeof shapes[0]);
    uint8_t kind = how & 8 ? take() : shapes[shape].kind;
    uint32_t bytes = shapes[shape].fixed_bytes + (how & 16 ? take_below(1200) : 0);
    uint8_t *payload = wire_writer_frame(writer, (enum wire_kind)kind, flags, bytes);
    if (!payload)
        return;
    if (kind != WIRE_HELLO || bytes != sizeof(struct wire_hello)) {
        take_bytes(payload, bytes);
        return;
    }
    struct wire_hello hello = forge_hello(sender);
    uint32_t at = take_below(sizeof hello);
    memcpy(payload, &hello, sizeof hello);
    payload[at] ^= take();
}

static void write_packet(void) {
    uint8_t how = take();
    struct endpoint *sender = &world.processes[how & 1].endpoints[0];
    const struct endpoint *receiver = &world.processes[!(how & 1)].endpoints[0];
    struct keys *keys = how & 2 ? NULL : sender->keys;
    struct packet packet = {.source = world_address(sender->process, sender->stage),
                            .destination = world_address(receiver->process, receiver->stage)};
    struct wire_writer writer;
    forge_begin(&packet, &writer,
                keys || how & 4 ? WIRE_PACKET_VERSION_NEWEST : WIRE_PACKET_VERSION_FIRST,
                receiver->stage, how & 8 ? 0 : sender->session);
    for (int i = 0; i <= (how >> 4 & 3); i++)
        write_frame(&writer, sender);
    if (how & 64)
        writer.length_bytes -= take_below(writer.length_bytes - writer.header_bytes + 1);
    if (keys) {
        sender->process->lies = true;
        network.must_recover = false;
        forge_encrypted(&packet, &writer, keys);
    } else {
        forge_plaintext(&packet, &writer);
    }
    inject(&packet);
}

static void administer(void) {
    uint8_t how = take();
    struct process *process = &world.processes[how & 1];
    if (how & 2) {
        world_renew(process);
    } else if (how & 4) {
        network.must_recover = false;
        memcpy(world.revoked[world.revoked_count++], world.processes[!(how & 1)].identity.name,
               IDENTITY_NAME_BYTES);
        world_learn_revocations(process);
    } else {
        world_start(process);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    static void (*const operations[])(void) = {release,      lose,       pass_time,  replay,
                                               change,       write_step, write_step, write_packet,
                                               write_packet, administer};
    input.at = data;
    input.end = data + size;
    uint8_t setup = take();
    bool gateway = setup & 1, required = !(setup & 2);
    network.count = network.released = 0;
    network.holding = true;
    network.must_recover = required;
    snprintf(world.label, sizeof world.label, "this input");
    world_open(&(struct world_config){
        .nodes = gateway ? 1 : 2,
        .gateways = gateway ? 1 : 0,
        .queues = 1,
        .capacity = 2,
        .stages = 1u << (gateway ? WIRE_STAGE_INGRESS : WIRE_STAGE_GOSSIP),
        .mode = required ? SECURITY_REQUIRED : SECURITY_PERMISSIVE,
        .suite = PACKET_CHACHA20_POLY1305,
        .flight_max_bytes = WIRE_HANDSHAKE_PIECE_BYTES * (1u + (setup >> 2 & 3)),
        .probes = true,
        .tick_us = 50 * MS,
        .data_us = 200 * MS,
        .latency_us = LATENCY_US,
        .transmit = transmit});
    while (network.count == 0)
        world_run(world.config.tick_us);
    for (int round = 0; round < setup >> 4; round++)
        release();
    for (int i = 0; i < OPERATIONS_MAX && input.at < input.end; i++)
        operations[take_below(sizeof operations / sizeof operations[0])]();
    network.holding = false;
    if (network.must_recover)
        world_await_data();
    world_close();
    return 0;
}
