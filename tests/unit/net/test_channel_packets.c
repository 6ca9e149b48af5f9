/* Encrypted packets: what is accepted, what is dropped without a trace, and what is never sent. */
#include "tests/unit/net/channel_world.h"

#include <sodium.h>

#include "common/poison.h"
#include "dataplane/net/channel_private.h"

static struct side *a, *b; /* the client and the server */
static struct packet packet, changed;

static void two_nodes(void) {
    a = add_node(0, WIRE_STAGE_GOSSIP, SECURITY_REQUIRED);
    b = add_node(1, WIRE_STAGE_GOSSIP, SECURITY_REQUIRED);
}

static void node_and_gateway(void) {
    b = add_node(0, WIRE_STAGE_INGRESS, SECURITY_REQUIRED);
    a = add_gateway(SECURITY_REQUIRED);
}

/* A digest of everything but counters, rate limits and queued responses. */
static uint64_t state_of(const struct side *side) {
    const struct net_sessions *s = side->table;
    const struct net_channels *all = s->channels;
    uint64_t digest = wire_hash_packet(0, s->peers, s->peer_max * sizeof *s->peers);
    digest = wire_hash_packet(digest, s->paths, sizeof s->paths);
    digest = wire_hash_packet(digest, all->bindings, s->peer_max * sizeof *all->bindings);
    digest = wire_hash_packet(digest, all->links, sizeof all->links);
    digest = wire_hash_packet(digest, all->handshakes, sizeof all->handshakes);
    unpoison(all->pool, all->pool_used * sizeof *all->pool);
    return wire_hash_packet(digest, all->pool, all->pool_used * sizeof *all->pool);
}

static void assert_no_effect(struct side *to, const struct packet *p, enum wire_drop expected) {
    uint64_t before = state_of(to);
    assert_int_equal(deliver(to, p), expected);
    assert_int_equal(state_of(to), before);
}

static uint64_t number_of(const struct packet *p) {
    return ((const struct wire_packet_header *)p->bytes)->packet_number;
}

static void a_flipped_bit_or_a_cut_changes_nothing(void **state) {
    (void)state;
    two_nodes();
    for (world.suite = PACKET_CHACHA20_POLY1305; world.suite > !packet_cipher_has_aes();
         world.suite--) {
        start_pair(a, b);
        assert_int_equal(net_channel_facts(b->table, peer_of(b, a)).suite, world.suite);
        assert_true(data_packet(a, b, 24, &packet));
        assert_null(memmem(packet.bytes, packet.length_bytes, "mmmm", 4));
        uint64_t before = state_of(b);
        for (uint32_t bit = 0; bit < 8 * packet.length_bytes; bit++) {
            changed = packet;
            changed.bytes[bit / 8] ^= (uint8_t)(1 << bit % 8);
            assert_int_not_equal(deliver(b, &changed), WIRE_DROP_NONE);
        }
        for (changed = packet; --changed.length_bytes > 0;)
            assert_int_not_equal(deliver(b, &changed), WIRE_DROP_NONE);
        assert_int_equal(state_of(b), before);
        assert_int_equal(deliver(b, &packet), WIRE_DROP_NONE);
        assert_int_not_equal(state_of(b), before);
    }
}

static void replayed_reflected_and_misdirected_packets_change_nothing(void **state) {
    (void)state;
    two_nodes();
    start_pair(a, b);
    assert_true(data_packet(b, a, 24, &changed));
    uint32_t key_of_a = key_of(&changed);
    assert_true(data_packet(a, b, 24, &packet));

    changed = packet;
    changed.from.port++;
    assert_no_effect(b, &changed, WIRE_DROP_KEY_UNKNOWN);
    changed = packet;
    ((struct wire_packet_header *)changed.bytes)->stage = WIRE_STAGE_FETCH;
    assert_no_effect(b, &changed, WIRE_DROP_FRAME_ROLE);

    assert_int_equal(deliver(b, &packet), WIRE_DROP_NONE);
    world.now_us += 1000;
    assert_no_effect(b, &packet, WIRE_DROP_REPLAY);

    for (uint32_t i = 0; i < 20; i++) /* a number that `a` has not received */
        assert_true(data_packet(a, b, 24, &changed));
    changed.from = b->address;
    assert_no_effect(a, &changed, WIRE_DROP_KEY_UNKNOWN);
    memcpy(changed.bytes + 32, &key_of_a, sizeof key_of_a);
    assert_no_effect(a, &changed, WIRE_DROP_TAG);
    assert_true(reaches(a, b) && reaches(b, a));
}

static void reordering_within_the_window_is_accepted(void **state) {
    (void)state;
    enum { COUNT = NET_REPLAY_WINDOW_PACKETS + 1, BYTES = 68 };
    static uint8_t held[COUNT][BYTES];
    two_nodes();
    start_pair(a, b);
    for (uint32_t round = 0; round < 3; round++) { /* the bitmap wraps */
        for (uint32_t i = 0; i < COUNT; i++) {
            assert_true(data_packet(a, b, 24, &packet));
            memcpy(held[i], packet.bytes, BYTES);
        }
        assert_int_equal(packet.length_bytes, BYTES);
        for (uint32_t i = COUNT; i-- > 0;) {
            memcpy(packet.bytes, held[i], BYTES);
            assert_int_equal(deliver(b, &packet), i ? WIRE_DROP_NONE : WIRE_DROP_REPLAY);
            assert_int_equal(deliver(b, &packet), WIRE_DROP_REPLAY);
        }
    }
}

/* Made from the specification, not by this code: a HELLO of node 0, then data. */
static const struct {
    enum packet_suite suite;
    const char *hello, *data;
} recorded[] = {
    {PACKET_CHACHA20_POLY1305,
     "6d72040100000000010000000000001089ffc85406ce26925e8ef3b217f19fc24433221100000000"
     "bebeb3207d55fa48a0d4b61c8342b4acc6774a20fa698abdaf38a8b8cd3d13cf401355ec1c866039"
     "c2f25f8a901859558647c7cfc33473f0072c5dcc8e41a74d56d2b47e120ab810",
     "6d7204016712000002000000000000108da860e492bcfafde6f4543b9dcd81e04433221100000000"
     "b0b75b4f5a0f33c0d4ca4d940ecbbcbf892d1090a035d4826a150e77"},
    {PACKET_AES_256_GCM,
     "6d7204010000000001000000000000101acd661ee78085f5b9e7db77656a6f5c4433221100000000"
     "5c0832a71f3bc3193518109dc16192f926d2bb904c90d0204353457e896b8c172590934279156738"
     "8886683c46cd53d16de5e8a856ccda50e29926962173f51371ffbd0a32877f6a",
     "6d7204016712000002000000000000106c23916705884d65d4ad897d85735c004433221100000000"
     "ccc141acb6bf58ad94ce6280458adf401a8f01b47c126842da7d2a8e"},
};

static enum wire_drop deliver_hex(const char *hex) {
    size_t length_bytes;
    assert_int_equal(sodium_hex2bin(packet.bytes, sizeof packet.bytes, hex, strlen(hex), NULL,
                                    &length_bytes, NULL),
                     0);
    packet.length_bytes = (uint32_t)length_bytes;
    packet.from = a->address;
    return deliver(b, &packet);
}

static void recorded_packets_open(void **state) {
    (void)state;
    static struct handshake_event done;
    two_nodes();
    for (uint32_t i = 0; i < (packet_cipher_has_aes() ? 2u : 1u); i++) {
        struct channel_handshake handshake = {.server = true,
                                              .serial = 1,
                                              .own_key = 0x11223344,
                                              .peer_key = 1,
                                              .address = a->address};
        done.suite = (uint8_t)recorded[i].suite;
        done.peer = a->identity;
        for (uint8_t k = 0; k < PACKET_KEY_BYTES; k++)
            done.client_key[k] = k;
        side_start(b);
        net_channels_pass(b->table, world.now_us);
        channel_open(b->table, &handshake, &done);
        assert_int_equal(deliver_hex(recorded[i].hello), WIRE_DROP_NONE);
        assert_int_equal(deliver_hex(recorded[i].data), WIRE_DROP_NONE);
        assert_int_equal(b->data_count, i + 1);
        assert_int_equal(b->heard->session, 4711);

        struct packet_cipher cipher; /* the server sends with the other key */
        uint8_t associated[PACKET_ASSOCIATED_BYTES];
        assert_true(data_packet(b, a, 24, &packet));
        memcpy(associated, packet.bytes, 16);
        memcpy(associated + 16, packet.bytes + 32, 8);
        packet_cipher_init(&cipher, recorded[i].suite, done.server_key);
        assert_true(packet_cipher_decrypt(&cipher, number_of(&packet), associated,
                                          packet.bytes + 40, packet.length_bytes - 40,
                                          packet.bytes + 16));
    }
}

static void sizes_do_not_change_and_probes_are_encrypted(void **state) {
    (void)state;
    node_and_gateway();
    a->config.payload_bytes = b->config.payload_bytes = WIRE_PACKET_LONGEST_BYTES;
    start_pair(a, b);
    assert_true(data_packet(a, b, sizeof(struct wire_tx) + WIRE_BODY_SENT_BYTES, &packet));
    assert_in_range(packet.length_bytes + 28, 1270, 1280);
    assert_true(data_packet(a, b, 1208, &packet));
    assert_int_equal(packet.length_bytes + 28, 1280);

    a->probes = true;
    run(100000);
    assert_in_range(net_session_path(a->table, peer_of(a, b)).takes_bytes, 8900, 9000);
    assert_true(data_packet(a, b, 8800, &packet));
    assert_int_equal(deliver(b, &packet), WIRE_DROP_NONE);
    assert_true(data_packet(b, a, 8800, &packet));
    assert_int_equal(deliver(a, &packet), WIRE_DROP_NONE);
    assert_int_equal(a->plaintext_count + b->plaintext_count, 0);
}

static void plaintext_is_refused_but_a_ping_is_answered(void **state) {
    (void)state;
    two_nodes();
    start_pair(a, b);
    struct wire_hello hello = {.session = 5,
                               .role = WIRE_ROLE_NODE,
                               .stage = WIRE_STAGE_GOSSIP,
                               .incarnation = 99,
                               .configuration_id = b->config.configuration_id};
    forge(a->address, b, 0, WIRE_HELLO, &hello, sizeof hello, &packet);
    assert_no_effect(b, &packet, WIRE_DROP_PLAINTEXT);
    assert_int_equal(net_session_last_refusal(b->table)->drop, WIRE_DROP_PLAINTEXT);
    struct wire_pong pong = {.nonce = 1};
    forge(a->address, b, 0, WIRE_PONG, &pong, sizeof pong, &packet);
    assert_no_effect(b, &packet, WIRE_DROP_PLAINTEXT);

    struct wire_ping ping = {.nonce = 7};
    forge(a->address, b, 0, WIRE_PING, &ping, sizeof ping, &packet);
    assert_no_effect(b, &packet, WIRE_DROP_NONE);
    step();
    assert_int_equal(b->plaintext_count, 1);

    forge(a->address, b, a->config.session, WIRE_PING, &ping, sizeof ping, &packet);
    assert_int_equal(deliver(b, &packet), WIRE_DROP_PLAINTEXT);
}

static void packet_numbers_rise_across_keys(void **state) {
    (void)state;
    two_nodes();
    a->config.packet_number = UINT64_C(3) << 60;
    a->security.rekey_us = b->security.rekey_us = 5000;
    start_pair(a, b);
    uint64_t last[2] = {a->config.packet_number, 0};
    for (uint32_t i = 0; i < 2000; i++, step()) {
        assert_true(data_packet(world.sides + i % 2, world.sides + (i + 1) % 2, 24, &packet));
        assert_true(number_of(&packet) > last[i % 2]);
        last[i % 2] = number_of(&packet);
        assert_int_equal(deliver(world.sides + (i + 1) % 2, &packet), WIRE_DROP_NONE);
    }
    assert_true(net_channel_counters(a->table)->handshakes > 8);
}

static enum identity_refusal revoke_gateway(void *context, const struct peer_identity *identity,
                                            struct net_address address) {
    (void)context;
    (void)address;
    return strcmp(identity->name, "gateway") == 0 ? IDENTITY_REVOKED : IDENTITY_ACCEPTED;
}

static void open_packet(struct side *from, struct side *to, struct wire_writer *writer) {
    net_session_packet_begin(from->table, peer_of(from, to), writer, packet.bytes, 200);
    memset(wire_writer_frame(writer, WIRE_TX, 0, 24), 'm', 24);
    packet.from = from->address;
}

static void an_open_packet_takes_the_new_channel_or_is_not_sent(void **state) {
    (void)state;
    struct wire_writer writer;
    node_and_gateway();
    start_pair(a, b);
    open_packet(b, a, &writer);
    net_channels_renew(a->table, world.now_us);
    run(NET_OLD_KEY_US + 2 * SECOND_US);
    assert_int_equal(net_channel_counters(a->table)->channels, 1);
    packet.length_bytes = net_session_packet_end(b->table, &writer);
    assert_int_equal(deliver(a, &packet), WIRE_DROP_NONE);

    struct net_peer *peer = peer_of(b, a);
    uint32_t generation = peer->generation;
    open_packet(b, a, &writer);
    net_channels_recheck(b->table, world.now_us, revoke_gateway, NULL);
    assert_int_equal(net_session_packet_end(b->table, &writer), 0);
    assert_int_not_equal(peer->generation, generation);
    assert_null(net_channel_facts(b->table, peer).identity);
    assert_false(net_session_may_send(b->table, peer, world.now_us));
    assert_false(reaches(a, b));
    run(300);
    assert_int_equal(net_channel_counters(a->table)->refusal, IDENTITY_REVOKED);
}

static void a_session_belongs_to_one_identity(void **state) {
    (void)state;
    node_and_gateway();
    struct side *thief = add_gateway(SECURITY_REQUIRED);
    strcpy(thief->identity.name, "other");
    start_pair(a, b);
    side_start(thief);
    connect_us(thief, b);
    struct net_peer *peer = peer_of(b, a);

    thief->table->own.process_token = a->config.process_token;
    net_session_set_owner(thief->table, a->config.session, 5);
    run(1000);
    assert_int_equal(net_session_last_refusal(b->table)->drop, WIRE_DROP_IDENTITY);
    assert_false(reaches(thief, b));
    assert_true(net_address_equal(peer->address, a->address));
    assert_string_equal(net_channel_facts(b->table, peer).identity->name, "gateway");

    /* The process itself may change its certificate's name, and survives the old name's revocation. */
    uint32_t generation = peer->generation;
    strcpy(a->identity.name, "renamed");
    net_channels_renew(a->table, world.now_us);
    run(SECOND_US / 10);
    net_channels_recheck(b->table, world.now_us, revoke_gateway, NULL);
    assert_true(reaches(a, b) && reaches(b, a));
    assert_string_equal(net_channel_facts(b->table, peer).identity->name, "renamed");
    assert_int_equal(peer->generation, generation);
    run(SECOND_US / 10);
    assert_int_equal(b->steps_sent[WIRE_STEP_REFUSED], 1);
    assert_int_equal(net_channel_counters(a->table)->refusals_received, 0);
}

static void a_gateway_cannot_claim_to_be_a_node(void **state) {
    (void)state;
    node_and_gateway();
    start_pair(a, b);
    net_session_set_ranges(a->table, a->config.ranges);
    a->table->own.role = WIRE_ROLE_NODE;
    a->table->own.index = 1;
    run(1000);
    assert_int_equal(net_session_last_refusal(b->table)->drop, WIRE_DROP_IDENTITY);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        WORLD_TEST(a_flipped_bit_or_a_cut_changes_nothing),
        WORLD_TEST(replayed_reflected_and_misdirected_packets_change_nothing),
        WORLD_TEST(reordering_within_the_window_is_accepted),
        WORLD_TEST(recorded_packets_open),
        WORLD_TEST(sizes_do_not_change_and_probes_are_encrypted),
        WORLD_TEST(plaintext_is_refused_but_a_ping_is_answered),
        WORLD_TEST(packet_numbers_rise_across_keys),
        WORLD_TEST(an_open_packet_takes_the_new_channel_or_is_not_sent),
        WORLD_TEST(a_session_belongs_to_one_identity),
        WORLD_TEST(a_gateway_cannot_claim_to_be_a_node),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
