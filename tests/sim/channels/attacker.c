#include "tests/sim/channels/faults.h"

#define RECORDED_MAX 128

/* A uniform sample of all packets, so that some are very old. */
struct recording {
    uint32_t seen;
    struct packet packets[RECORDED_MAX];
};

static struct {
    struct sim_random random;
    enum attacker_power power;
    uint32_t race_rate; /* per million packets: an attack that overtakes the packet */
    struct recording steps, others;
    struct packet client_hello; /* the last genuine one */
} attacker;

static uint32_t below(uint32_t bound) {
    return (uint32_t)sim_random_below(&attacker.random, bound);
}

static uint8_t stage_of(const struct packet *packet) {
    return ((const struct wire_packet_header *)packet->bytes)->stage;
}

static struct endpoint *any_endpoint(void) {
    struct process *process = &world.processes[below(world.process_count)];
    return &process->endpoints[below(process->endpoint_count)];
}

static struct net_address address_of(const struct endpoint *endpoint) {
    return world_address(endpoint->process, endpoint->stage);
}

static void reverse(struct packet *packet) {
    struct net_address source = packet->source;
    packet->source = packet->destination;
    packet->destination = source;
}

static void mark_changed(struct packet *packet) {
    packet->sent = 0;
    packet->authentic = false;
}

/* Outside `required` mode a plaintext HELLO is trusted by design, so it may replace a session. */
static bool is_allowed(const struct packet *packet) {
    const struct endpoint *target = world_route(packet->source, packet->destination);
    return attacker.power == ATTACKER_INSIDER || !target ||
           target->process->mode == SECURITY_REQUIRED || packet_key_number(packet) ||
           packet->bytes[sizeof(struct wire_packet_header)] != WIRE_HELLO;
}

static void inject(struct packet *packet) {
    packet->injected = true;
    if (is_allowed(packet))
        world_deliver(packet, below(2) ? 0 : below((uint32_t)(3 * world.config.latency_us)));
}

/* ---- attacks that start from a genuine packet ---- */

static void replay(struct packet *packet) {
    COUNT(replayed);
    inject(packet);
}

static void replay_to_other_port(struct packet *packet) {
    const struct endpoint *target = any_endpoint();
    COUNT(replayed_to_other_port);
    packet->destination = address_of(target);
    if (stage_of(packet) != target->stage && below(2)) {
        if (world.sent[packet->sent].process->node)
            packet->source = world_address(world.sent[packet->sent].process, target->stage);
        ((struct wire_packet_header *)packet->bytes)->stage = target->stage;
        mark_changed(packet);
        forge_checksum(packet);
    }
    inject(packet);
}

static void replay_from_other_address(struct packet *packet) {
    COUNT(replayed_from_other_address);
    if (below(2))
        packet->source = address_of(any_endpoint());
    else
        packet->source.ipv4 = WORLD_VICTIM_NETWORK + 1 + below(4);
    inject(packet);
}

static void reflect(struct packet *packet) {
    const struct keys *keys = world.sent[packet->sent].keys;
    COUNT(reflected);
    reverse(packet);
    if (keys && below(2)) { /* the number of the reverse key is visible on the wire */
        ((struct wire_packet_seal *)(packet->bytes + sizeof(struct wire_packet_header)))->key =
            keys->own_key;
        mark_changed(packet);
    }
    inject(packet);
}

static void flip_bit(struct packet *packet) {
    uint32_t at = below(below(2) && packet->length_bytes > 56 ? 56 : packet->length_bytes);
    packet->bytes[at] ^= (uint8_t)(1u << below(8));
    mark_changed(packet);
    COUNT(bit_flipped);
    if (packet_handshake(packet)) {
        COUNT(flight_changed);
        forge_checksum(packet);
    }
    inject(packet);
}

static void forge_packet_number(struct packet *packet) {
    if (!packet_key_number(packet))
        return;
    COUNT(packet_number_forged);
    ((struct wire_packet_header *)packet->bytes)->packet_number += UINT64_C(1) << below(63);
    mark_changed(packet);
    inject(packet);
}

/* Any step, with the key numbers and the cookie that the packet reveals. */
static void forge_any_step(struct packet *packet) {
    static const uint8_t piece[WIRE_HANDSHAKE_PIECE_BYTES];
    const struct keys *keys = world.sent[packet->sent].keys;
    struct wire_handshake step = {0};
    if (packet_handshake(packet))
        step = *packet_handshake(packet);
    if (keys) {
        bool swap = below(2);
        step.client_key = swap ? keys->own_key : keys->peer_key;
        step.server_key = swap ? keys->peer_key : keys->own_key;
    }
    if (below(8) == 0)
        step.server_key = below(UINT32_MAX);
    step.step = (uint8_t)(below(2) ? WIRE_STEP_REFUSED + below(2) : 1 + below(4));
    bool flight = step.step != WIRE_STEP_COOKIE && step.step < WIRE_STEP_REFUSED;
    step.pieces = (uint8_t)(flight ? 1 + below(WIRE_HANDSHAKE_PIECES_MAX) : 1);
    step.piece = (uint8_t)below(step.pieces);
    step.reason = (uint8_t)(step.step == WIRE_STEP_REFUSED ? below(IDENTITY_REFUSAL_COUNT + 2) : 0);
    world.tallies[step.step == WIRE_STEP_INVITE    ? TALLY_invite_forged
                  : step.step == WIRE_STEP_REFUSED ? TALLY_refused_forged
                                                   : TALLY_step_forged]++;
    if (below(2))
        reverse(packet);
    forge_step(packet, stage_of(packet), &step, piece, flight ? sizeof piece : 0);
    inject(packet);
}

static void forge_plaintext_data(struct packet *packet) {
    struct wire_writer writer;
    uint32_t session = ((struct wire_packet_header *)packet->bytes)->session;
    if (!session)
        return;
    COUNT(plaintext_data_forged);
    forge_begin(packet, &writer, (uint8_t)(WIRE_PACKET_VERSION_FIRST + below(2)), stage_of(packet),
                session);
    check_write_data(&writer, WORLD_FORGED_ID);
    forge_plaintext(packet, &writer);
    inject(packet);
}

static void write_hello(struct wire_writer *writer, const struct wire_hello *hello, uint8_t flags) {
    memcpy(wire_writer_frame(writer, WIRE_HELLO, flags, sizeof *hello), hello, sizeof *hello);
}

static void forge_plaintext_hello(struct packet *packet) {
    const struct endpoint *sender = world_route(packet->destination, packet->source);
    struct wire_writer writer;
    if (!sender)
        return;
    struct wire_hello hello = forge_hello(sender);
    if (below(2))
        hello.session = 1 + below(1000);
    COUNT(plaintext_hello_forged);
    forge_begin(packet, &writer, WIRE_PACKET_VERSION_FIRST, stage_of(packet), 0);
    write_hello(&writer, &hello, (uint8_t)below(4));
    forge_plaintext(packet, &writer);
    inject(packet);
}

static bool has_encrypted_session(const struct endpoint *endpoint, uint32_t session) {
    for (uint32_t i = 0; endpoint && i < net_session_peer_max(endpoint->sessions); i++) {
        const struct net_peer *peer = net_session_peer(endpoint->sessions, i);
        if (peer->session == session && net_channel_facts(endpoint->sessions, peer).identity)
            return true;
    }
    return false;
}

/* A gateway uses its own channel to pose as a node, or to take over another gateway's session. It may
 * claim a session number that the table does not know yet, so that is not tried. */
static void misuse_gateway_key(struct packet *packet) {
    const struct sent *sent = &world.sent[packet->sent];
    const struct endpoint *other = any_endpoint();
    struct wire_hello hello = forge_hello(other);
    struct wire_writer writer;
    if (attacker.power != ATTACKER_INSIDER || !sent->keys || sent->process->node ||
        sent->token != sent->process->token || other->process == sent->process ||
        strcmp(other->process->identity.name, sent->process->identity.name) == 0)
        return;
    if (!other->process->node &&
        !has_encrypted_session(world_route(packet->source, packet->destination), other->session))
        return;
    bool data = !other->process->node && below(2);
    forge_begin(packet, &writer, WIRE_PACKET_VERSION_NEWEST, WIRE_STAGE_INGRESS,
                data ? other->session : 0);
    if (data)
        check_write_data(&writer, WORLD_FORGED_ID);
    else
        write_hello(&writer, &hello, WIRE_HELLO_WANT_REPLY);
    world.tallies[other->process->node ? TALLY_gateway_claimed_node_role
                                       : TALLY_gateway_used_other_session]++;
    forge_encrypted(packet, &writer, sent->keys);
    inject(packet);
}

static void attack(const struct packet *genuine) {
    static void (*const attacks[])(struct packet *) = {replay,
                                                       replay_to_other_port,
                                                       replay_from_other_address,
                                                       reflect,
                                                       flip_bit,
                                                       forge_packet_number,
                                                       forge_any_step,
                                                       forge_any_step,
                                                       forge_plaintext_data,
                                                       forge_plaintext_hello,
                                                       misuse_gateway_key};
    struct packet packet = *genuine;
    attacks[below(sizeof attacks / sizeof attacks[0])](&packet);
}

/* ---- floods: the attacker returns each cookie, and never completes the handshake ---- */

static void send_client_hello(struct net_address source, struct net_address destination,
                              const struct wire_handshake *cookie) {
    struct packet packet = attacker.client_hello;
    struct wire_handshake *step = packet_handshake(&packet);
    if (!step)
        return;
    packet.source = source;
    packet.destination = destination;
    step->client_key = cookie->client_key;
    memcpy(step->cookie, cookie->cookie, sizeof step->cookie);
    mark_changed(&packet);
    forge_checksum(&packet);
    inject(&packet);
}

static void flood(void) {
    uint32_t hosts = 1 + below(16);
    COUNT(client_hello_flood);
    for (uint32_t i = 0; i < 100; i++) {
        struct net_address source = {.ipv4 = WORLD_ATTACKER_NETWORK + 1 + below(hosts),
                                     .port = (uint16_t)(1 + below(60000))};
        send_client_hello(source, attacker.client_hello.destination,
                          &(struct wire_handshake){.client_key = 1 + below(UINT32_MAX)});
    }
}

/* ---- the interface ---- */

void attacker_observe(const struct packet *genuine) {
    struct packet packet = *genuine;
    const struct wire_handshake *step = packet_handshake(&packet);
    uint32_t network = packet.destination.ipv4 & WORLD_NETWORK_MASK;
    if (network == WORLD_ATTACKER_NETWORK && step && step->step == WIRE_STEP_COOKIE &&
        attacker.power != ATTACKER_ABSENT)
        send_client_hello(packet.destination, packet.source, step);
    if (network == WORLD_ATTACKER_NETWORK || network == WORLD_VICTIM_NETWORK)
        return;
    if (step && step->step == WIRE_STEP_CLIENT_HELLO)
        attacker.client_hello = packet;
    struct recording *recording = step ? &attacker.steps : &attacker.others;
    uint32_t slot = recording->seen < RECORDED_MAX ? recording->seen : below(recording->seen + 1);
    recording->seen++;
    if (slot < RECORDED_MAX)
        recording->packets[slot] = packet;
    if (attacker.power != ATTACKER_ABSENT &&
        sim_random_chance(&attacker.random, attacker.race_rate))
        attack(genuine);
}

void attacker_step(void) {
    const struct recording *recording = below(2) ? &attacker.steps : &attacker.others;
    if (attacker.power == ATTACKER_ABSENT || recording->seen == 0)
        return;
    if (below(1000) == 0)
        flood();
    attack(&recording
                ->packets[below(recording->seen < RECORDED_MAX ? recording->seen : RECORDED_MAX)]);
}

void attacker_set(enum attacker_power power) {
    static const uint32_t rates[] = {10000, 50000, 200000};
    attacker.power = power;
    attacker.race_rate = rates[below(3)];
}

void attacker_open(uint64_t seed) {
    sim_random_seed(&attacker.random, seed, 3);
    attacker.power = ATTACKER_ABSENT;
    attacker.steps.seen = attacker.others.seen = 0;
    attacker.client_hello.length_bytes = 0;
}
