#include "tests/unit/net/channel_world.h"

#include <sodium.h>
#include <stdlib.h>

#define CONFIGURATION_ID 77

struct world world;

int world_setup(void **state) {
    (void)state;
    memset(&world, 0, offsetof(struct world, packets));
    world.packet_count = 0;
    world.now_us = 1000000;
    world.suite = PACKET_CHACHA20_POLY1305;
    world.flight_bytes = 900;
    return sodium_init() < 0;
}

int world_teardown(void **state) {
    (void)state;
    for (uint32_t i = 0; i < world.side_count; i++)
        side_stop(&world.sides[i]);
    return 0;
}

static struct side *add_side(uint8_t role, enum security_mode mode) {
    assert_true(world.side_count < SIDES_MAX);
    struct side *side = &world.sides[world.side_count++];
    side->config = (struct net_session_config){
        .role = role, .capacity = SIDES_MAX, .ranges = {WIRE_RANGE_NONE, WIRE_RANGE_NONE}};
    side->security.mode = mode;
    return side;
}

struct side *add_node(uint8_t index, enum wire_stage stage, enum security_mode mode) {
    struct side *side = add_side(WIRE_ROLE_NODE, mode);
    side->config.index = index;
    side->config.stage = (uint8_t)stage;
    side->config.configuration_id = CONFIGURATION_ID;
    side->identity = (struct peer_identity){.name = "node", .roles = IDENTITY_ROLE_NODE};
    side->address = (struct net_address){.ipv4 = 0x0a000001u + index, .port = 3000};
    return side;
}

struct side *add_gateway(enum security_mode mode) {
    struct side *side = add_side(WIRE_ROLE_GATEWAY, mode);
    side->identity = (struct peer_identity){.name = "gateway", .roles = IDENTITY_ROLE_GATEWAY};
    side->address =
        (struct net_address){.ipv4 = 0x0a000101, .port = (uint16_t)(5000 + world.side_count)};
    return side;
}

static void *allocate(size_t bytes) {
    bytes = (bytes + 63) & ~(size_t)63;
    void *memory = aligned_alloc(64, bytes);
    assert_non_null(memory);
    return memset(memory, 0, bytes);
}

void side_stop(struct side *side) {
    if (side->table) {
        net_sessions_check(side->table);
        net_channels_wipe(side->table);
    }
    free(side->table);
    free(side->channels);
    side->table = NULL;
    side->channels = NULL;
}

void side_start(struct side *side) {
    struct net_session_config *config = &side->config;
    side_stop(side);
    config->session = 1000 + ++world.started_count;
    config->process_token = 9000 + world.started_count;
    side->table = net_sessions_init(allocate(net_sessions_size(config->capacity)), config);
    if (side->security.mode != SECURITY_OFF) {
        memcpy(side->security.seed, &config->session, sizeof config->session);
        side->channels = allocate(net_channels_size(config->capacity));
        net_channels_init(side->table, side->channels, &side->security);
    }
    if (config->role == WIRE_ROLE_NODE && config->stage == WIRE_STAGE_INGRESS)
        return;
    for (const struct side *other = world.sides; other < world.sides + world.side_count; other++) {
        struct net_address address = other->address;
        if (config->names)
            address.ipv4 = net_names_stand_in(other->config.index);
        if (other != side && other->config.role == WIRE_ROLE_NODE)
            net_session_add_node(side->table, other->config.index, address);
    }
}

/* ---- the stub engine: a flight is the sender's identity and a pattern ---- */

static void stub_key(const struct handshake_request *request, uint8_t of_server,
                     uint8_t ret_key[PACKET_KEY_BYTES]) {
    uint32_t input[3] = {of_server, request->server ? request->peer_key : request->own_key,
                         request->server ? request->own_key : request->peer_key};
    crypto_generichash(ret_key, PACKET_KEY_BYTES, (const uint8_t *)input, sizeof input, NULL, 0);
}

static void serve(struct side *side, const struct handshake_request *request) {
    static struct handshake_event event;
    if (request->kind == HANDSHAKE_CANCEL)
        return;
    event = (struct handshake_event){.kind = HANDSHAKE_FLIGHT,
                                     .own_key = request->own_key,
                                     .suite = world.suite,
                                     .flight_bytes = world.flight_bytes};
    for (uint32_t i = 0; i < event.flight_bytes; i++)
        event.flight[i] = (uint8_t)(i % 251);
    bool intact = request->flight_bytes == event.flight_bytes &&
                  memcmp(request->flight + sizeof event.peer, event.flight + sizeof event.peer,
                         event.flight_bytes - sizeof event.peer) == 0;
    memcpy(event.flight, &side->identity, sizeof side->identity);
    side->starts += request->kind == HANDSHAKE_START;
    if (request->kind == HANDSHAKE_CONTINUE) {
        assert_true(intact);
        event.kind = side->refuses ? HANDSHAKE_FAILED : HANDSHAKE_DONE;
        event.refusal = side->refuses;
        memcpy(&event.peer, request->flight, sizeof event.peer);
        stub_key(request, 0, event.client_key);
        stub_key(request, 1, event.server_key);
    }
    net_channels_event(side->table, &event, world.now_us);
}

/* ---- the network ---- */

uint32_t key_of(const struct packet *packet) {
    const struct wire_packet_header *header = (const void *)packet->bytes;
    const struct wire_packet_seal *seal = (const void *)(header + 1);
    return header->version == WIRE_PACKET_VERSION_FIRST ? 0 : seal->key;
}

const struct wire_handshake *step_of(const struct packet *packet) {
    const struct wire_packet_header *header = (const void *)packet->bytes;
    const struct wire_frame_header *frame = (const void *)(header + 1);
    return header->version == WIRE_PACKET_VERSION_FIRST && frame->kind == WIRE_HANDSHAKE
               ? (const void *)(frame + 1)
               : NULL;
}

enum wire_drop deliver(struct side *to, const struct packet *packet) {
    struct net_received received;
    uint8_t *copy = malloc(packet->length_bytes); /* exact, for the address sanitizer */
    assert_non_null(copy);
    memcpy(copy, packet->bytes, packet->length_bytes);
    enum wire_drop drop = net_session_receive(to->table, copy, packet->length_bytes, packet->from,
                                              world.now_us, &received);
    if (drop == WIRE_DROP_NONE && !received.hello) {
        for (const uint8_t *at = received.cursor.at + sizeof(struct wire_frame_header);
             at < received.cursor.end; at++)
            assert_int_equal(*at, 'm');
        to->data_count++;
        to->heard = received.peer;
    }
    free(copy);
    return drop;
}

static void post(struct side *from, struct packet *packet) {
    packet->from = from->address;
    if (step_of(packet))
        from->steps_sent[step_of(packet)->step]++;
    else
        from->plaintext_count += !key_of(packet);
    if (!world.loses || !world.loses(packet))
        world.packet_count++;
    assert_true(world.packet_count < PACKETS_MAX);
}

static void send_due(struct side *side) {
    static struct handshake_request request;
    while (side->channels && net_channels_request_next(side->table, &request))
        serve(side, &request);
    for (;;) {
        struct packet *p = &world.packets[world.packet_count];
        uint32_t most_bytes =
            side->config.payload_bytes ? side->config.payload_bytes : NET_SESSION_PAYLOAD_BYTES;
        if (!net_session_hello_next(side->table, world.now_us, p->bytes, &p->length_bytes,
                                    &p->to) &&
            !(side->probes && net_session_probe_next(side->table, world.now_us, p->bytes,
                                                     most_bytes, &p->length_bytes, &p->to)))
            return;
        post(side, p);
    }
}

void step(void) {
    world.now_us += STEP_US;
    for (struct side *side = world.sides; side < world.sides + world.side_count; side++) {
        if (side->channels)
            net_channels_pass(side->table, world.now_us);
        for (uint32_t i = 0; side->table && i < world.packet_count; i++)
            if (net_address_equal(world.packets[i].to, side->address))
                deliver(side, &world.packets[i]);
    }
    world.packet_count = 0;
    for (struct side *side = world.sides; side < world.sides + world.side_count; side++)
        if (side->table)
            send_due(side);
}

void run(uint64_t duration_us) {
    uint64_t end_us = world.now_us + duration_us;
    for (step(); world.now_us < end_us; step())
        if (!world.packet_count && end_us - world.now_us > 5000)
            world.now_us += 2000;
}

struct net_peer *peer_of(struct side *side, const struct side *other) {
    for (uint32_t i = 0; i < net_session_peer_max(side->table); i++) {
        struct net_peer *peer = net_session_peer(side->table, i);
        if (peer->role == other->config.role &&
            (peer->role == WIRE_ROLE_NODE ? peer->index == other->config.index
                                          : peer->session == other->config.session))
            return peer;
    }
    return NULL;
}

bool data_packet(struct side *from, const struct side *to, uint32_t payload_bytes,
                 struct packet *ret_packet) {
    struct net_peer *peer = peer_of(from, to);
    struct wire_writer writer;
    if (!peer || !net_session_may_send(from->table, peer, world.now_us))
        return false;
    net_session_packet_begin(from->table, peer, &writer, ret_packet->bytes, peer->packet_bytes);
    void *payload = wire_writer_frame(&writer, WIRE_TX, 0, payload_bytes);
    assert_non_null(payload);
    memset(payload, 'm', payload_bytes);
    ret_packet->length_bytes = net_session_packet_end(from->table, &writer);
    assert_int_not_equal(ret_packet->length_bytes, 0);
    ret_packet->from = from->address;
    ret_packet->to = peer->address;
    from->plaintext_count += !key_of(ret_packet);
    return true;
}

void forge(struct net_address from, const struct side *to, uint32_t session, enum wire_kind kind,
           const void *payload, uint32_t payload_bytes, struct packet *ret_packet) {
    struct wire_writer writer;
    wire_writer_begin(&writer, ret_packet->bytes, sizeof ret_packet->bytes, to->config.stage,
                      session);
    const uint8_t flags = kind == WIRE_HELLO ? WIRE_HELLO_LEVEL_10 : 0;
    memcpy(wire_writer_frame(&writer, kind, flags, payload_bytes), payload, payload_bytes);
    ret_packet->length_bytes = wire_writer_end(&writer, 1, CONFIGURATION_ID);
    ret_packet->from = from;
    ret_packet->to = to->address;
}

bool reaches(struct side *from, struct side *to) {
    static struct packet packet;
    return data_packet(from, to, 24, &packet) && net_address_equal(packet.to, to->address) &&
           deliver(to, &packet) == WIRE_DROP_NONE;
}

bool is_encrypted(struct side *side, const struct side *other) {
    const struct net_peer *peer = peer_of(side, other);
    return peer && net_channel_facts(side->table, peer).identity;
}

void start_pair(struct side *a, struct side *b) {
    side_start(a);
    side_start(b);
    assert_in_range(connect_us(a, b), 1, QUICK_US);
    run(2 * (uint64_t)NET_HELLO_MIN_US);
}

uint64_t connect_us(struct side *a, struct side *b) {
    uint64_t start_us = world.now_us;
    for (;; step()) {
        bool forward = reaches(a, b);
        if (reaches(b, a) && forward)
            return world.now_us - start_us;
        assert_true(world.now_us - start_us < 20000000);
    }
}
