/* Migration: `permissive` mode with peers in every mode, failed handshakes, and rollback. */
#include "tests/unit/net/channel_world.h"

static struct side *a, *b; /* the client and the server */
static struct packet packet;

static void add_pair(bool with_gateway, enum security_mode client, enum security_mode server) {
    world_teardown(NULL);
    world_setup(NULL);
    b = add_node(1, with_gateway ? WIRE_STAGE_INGRESS : WIRE_STAGE_FETCH, server);
    a = with_gateway ? add_gateway(client) : add_node(0, WIRE_STAGE_FETCH, client);
}

static void assert_connected(bool encrypted) {
    assert_int_equal(is_encrypted(a, b), encrypted);
    assert_int_equal(is_encrypted(b, a), encrypted);
    for (uint32_t i = 0; i < 2; i++) {
        struct side *from = i ? a : b, *to = i ? b : a;
        assert_true(data_packet(from, to, 24, &packet));
        assert_int_equal(key_of(&packet) != 0, encrypted);
        assert_int_equal(deliver(to, &packet), WIRE_DROP_NONE);
        assert_int_equal(net_channel_facts(to->table, to->heard).plaintext_us,
                         encrypted ? 0 : world.now_us);
    }
}

static void restart_as(struct side *side, enum security_mode mode) {
    side->security.mode = mode;
    side_start(side);
    assert_in_range(connect_us(a, b), 1, QUICK_US);
    run(SECOND_US);
}

static void a_pair_migrates_and_rolls_back_in_either_order(void **state) {
    (void)state;
    for (uint32_t i = 0; i < 4; i++) {
        add_pair(i % 2, SECURITY_OFF, SECURITY_OFF);
        struct side *first = i / 2 ? a : b, *second = i / 2 ? b : a;
        start_pair(a, b);
        restart_as(first, SECURITY_PERMISSIVE);
        assert_connected(false);
        assert_int_equal(first->starts + first->steps_sent[WIRE_STEP_INVITE], 0);
        assert_false(net_channel_facts(first->table, peer_of(first, second)).securable);
        restart_as(second, SECURITY_PERMISSIVE);
        assert_connected(true);
        restart_as(first, SECURITY_REQUIRED);
        assert_connected(true);
        restart_as(second, SECURITY_REQUIRED);
        assert_connected(true);

        restart_as(first, SECURITY_PERMISSIVE);
        assert_connected(true);
        restart_as(second, SECURITY_PERMISSIVE);
        assert_connected(true);
        restart_as(first, SECURITY_OFF);
        assert_connected(false);
        restart_as(second, SECURITY_OFF);
        assert_connected(false);
    }
}

static void off_and_required_do_not_connect_and_both_record_why(void **state) {
    (void)state;
    for (uint32_t i = 0; i < 2; i++) {
        add_pair(false, i ? SECURITY_OFF : SECURITY_REQUIRED, i ? SECURITY_REQUIRED : SECURITY_OFF);
        struct side *off = i ? a : b, *required = i ? b : a;
        side_start(a);
        side_start(b);
        run(SECOND_US);
        assert_false(reaches(a, b) || reaches(b, a));
        assert_int_equal(required->plaintext_count, 0);
        assert_int_equal(net_session_last_refusal(required->table)->drop, WIRE_DROP_PLAINTEXT);
        assert_int_equal(net_session_last_refusal(off->table)->drop, WIRE_DROP_SEAL);
    }
}

static void a_pair_whose_handshake_fails_stays_on_plaintext(void **state) {
    (void)state;
    for (uint32_t i = 0; i < 4; i++) {
        add_pair(i % 2, SECURITY_PERMISSIVE, SECURITY_PERMISSIVE);
        struct side *refuser = i / 2 ? a : b;
        refuser->refuses = IDENTITY_EXPIRED;
        start_pair(a, b);
        for (uint32_t k = 0; k < 12; k++, run(SECOND_US))
            assert_connected(false);
        assert_in_range(a->starts, 2, 14);
        assert_int_equal(net_channel_facts(a->table, peer_of(a, b)).refusal, IDENTITY_EXPIRED);
        assert_int_equal(net_channel_facts(b->table, peer_of(b, a)).refusal, IDENTITY_EXPIRED);
        refuser->refuses = IDENTITY_ACCEPTED;
        run(HANDSHAKE_TIMEOUT_US + QUICK_US);
        assert_connected(true);
    }
}

static void a_gateway_finds_a_node_that_came_back_without_a_working_identity(void **state) {
    (void)state;
    add_pair(true, SECURITY_PERMISSIVE, SECURITY_PERMISSIVE);
    start_pair(a, b);
    a->plaintext_count = 0;
    run(5 * SECOND_US); /* an idle gateway stays quiet */
    assert_int_equal(a->plaintext_count, 0);
    b->refuses = IDENTITY_WRONG_CA;
    side_start(b);
    assert_in_range(connect_us(a, b), 1, 2 * SECOND_US);
    assert_connected(false);
}

static bool loses_all(const struct packet *p) {
    (void)p;
    return true;
}

static void an_encrypted_session_never_returns_to_plaintext(void **state) {
    (void)state;
    for (uint32_t i = 0; i < 2; i++) {
        add_pair(i, SECURITY_PERMISSIVE, SECURITY_PERMISSIVE);
        start_pair(a, b);
        struct wire_hello hello = {.session = a->config.session,
                                   .role = a->config.role,
                                   .newest = WIRE_PACKET_VERSION_NEWEST,
                                   .stage = a->config.stage,
                                   .process_token = a->config.process_token,
                                   .configuration_id = b->config.configuration_id};
        forge(a->address, b, 0, WIRE_HELLO, &hello, sizeof hello, &packet);
        assert_int_equal(deliver(b, &packet), WIRE_DROP_PLAINTEXT);
        forge(a->address, b, a->config.session, WIRE_TX, "mmmm", 4, &packet);
        assert_int_equal(deliver(b, &packet), WIRE_DROP_PLAINTEXT);
        assert_connected(true);

        world.loses = loses_all;
        world.now_us += NET_KEY_LIMIT_US;
        run(2 * SECOND_US);
        assert_int_equal(deliver(b, &packet), WIRE_DROP_KEY_UNKNOWN);
        assert_false(data_packet(a, b, 24, &packet) || data_packet(b, a, 24, &packet));
    }
}

static void a_late_or_forged_plaintext_hello_is_corrected(void **state) {
    (void)state;
    add_pair(false, SECURITY_PERMISSIVE, SECURITY_PERMISSIVE);
    start_pair(a, b);
    struct wire_hello hello = {.session = 5,
                               .role = WIRE_ROLE_NODE,
                               .newest = WIRE_PACKET_VERSION_NEWEST,
                               .stage = WIRE_STAGE_FETCH,
                               .incarnation = 99,
                               .configuration_id = b->config.configuration_id};
    forge(a->address, b, 0, WIRE_HELLO, &hello, sizeof hello, &packet);
    assert_int_equal(deliver(b, &packet), WIRE_DROP_NONE);
    run(QUICK_US);
    assert_connected(true);
    assert_int_equal(a->starts, 1);
}

static void a_gateway_forgets_the_index_that_a_replayed_hello_gave_a_node(void **state) {
    (void)state;
    add_pair(true, SECURITY_PERMISSIVE, SECURITY_PERMISSIVE);
    side_start(a);
    side_start(b);
    struct wire_hello hello = {.session = 5,
                               .role = WIRE_ROLE_NODE,
                               .newest = WIRE_PACKET_VERSION_NEWEST,
                               .index = (uint8_t)(b->config.index + 1),
                               .configuration_id = b->config.configuration_id};
    peer_of(a, b)->index = NET_INDEX_UNKNOWN; /* as in a real gateway */
    struct wire_writer writer;
    wire_writer_begin(&writer, packet.bytes, sizeof packet.bytes, WIRE_STAGE_INGRESS, 0);
    memcpy(wire_writer_frame(&writer, WIRE_HELLO, WIRE_HELLO_SECURABLE, sizeof hello), &hello,
           sizeof hello);
    packet.length_bytes = wire_writer_end(&writer, 1, 0);
    packet.from = b->address;
    assert_int_equal(deliver(a, &packet), WIRE_DROP_NONE);
    run(SECOND_US);
    connect_us(a, b);
    assert_connected(true);
    assert_int_equal(peer_of(a, b)->index, b->config.index);
}

static void an_open_plaintext_packet_is_not_sent_in_plaintext_after_the_switch(void **state) {
    (void)state;
    struct wire_writer writer;
    add_pair(false, SECURITY_PERMISSIVE, SECURITY_PERMISSIVE);
    side_start(a);
    side_start(b);
    connect_us(a, b);
    assert_false(is_encrypted(a, b));
    net_session_packet_begin(a->table, peer_of(a, b), &writer, packet.bytes, 200);
    memset(wire_writer_frame(&writer, WIRE_TX, 0, 24), 'm', 24);
    run(QUICK_US);
    packet.length_bytes = net_session_packet_end(a->table, &writer);
    packet.from = a->address;
    assert_int_not_equal(key_of(&packet), 0);
    assert_int_equal(deliver(b, &packet), WIRE_DROP_NONE);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        WORLD_TEST(a_pair_migrates_and_rolls_back_in_either_order),
        WORLD_TEST(off_and_required_do_not_connect_and_both_record_why),
        WORLD_TEST(a_pair_whose_handshake_fails_stays_on_plaintext),
        WORLD_TEST(a_gateway_finds_a_node_that_came_back_without_a_working_identity),
        WORLD_TEST(an_encrypted_session_never_returns_to_plaintext),
        WORLD_TEST(a_late_or_forged_plaintext_hello_is_corrected),
        WORLD_TEST(a_gateway_forgets_the_index_that_a_replayed_hello_gave_a_node),
        WORLD_TEST(an_open_plaintext_packet_is_not_sent_in_plaintext_after_the_switch),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
