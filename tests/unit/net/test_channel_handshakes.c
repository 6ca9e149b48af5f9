/* Handshakes in `required` mode: restarts, loss, cookies, limits, refusals, rekeying and moves. */
#include "tests/unit/net/channel_world.h"

#include <stdatomic.h>
#include <unistd.h>

static struct side *a, *b; /* the client and the server */
static struct packet packet;

static void two_nodes(enum wire_stage stage) {
    a = add_node(0, stage, SECURITY_REQUIRED);
    b = add_node(1, stage, SECURITY_REQUIRED);
}

static void node_and_gateway(void) {
    b = add_node(0, WIRE_STAGE_INGRESS, SECURITY_REQUIRED);
    a = add_gateway(SECURITY_REQUIRED);
}

static const struct net_channel_counters *counters(const struct side *side) {
    return net_channel_counters(side->table);
}

static void a_pause_of_the_gateway_fails_no_handshake(void **state) {
    for (uint32_t steps = 1; steps <= 4; steps++) {
        node_and_gateway();
        side_start(b);
        side_start(a);
        for (uint32_t i = 0; i < steps; i++)
            step();
        world.now_us += 60 * SECOND_US;
        assert_in_range(connect_us(a, b), 0, SECOND_US / 10);
        assert_int_equal(counters(a)->handshakes_failed, 0);
        assert_int_equal(world_teardown(state), 0);
        assert_int_equal(world_setup(state), 0);
    }
}

static void a_gateway_that_rarely_polls_finishes_its_handshake(void **state) {
    (void)state;
    node_and_gateway();
    side_start(b);
    side_start(a);
    for (uint32_t i = 0; i < 12; i++) {
        step();
        world.now_us += 3 * SECOND_US / 2;
    }
    assert_true(reaches(a, b) && reaches(b, a));
    assert_int_equal(a->starts, 1);
}

static void silent_nodes_reconnect_at_once_after_a_restart(void **state) {
    (void)state;
    two_nodes(WIRE_STAGE_FETCH);
    start_pair(a, b);
    for (uint32_t i = 0; i < 4; i++) {
        struct side *restarted = i % 2 ? a : b;
        side_stop(restarted);
        run(3 * SECOND_US);
        side_start(restarted);
        run(QUICK_US); /* without any data */
        assert_true(reaches(a, b) && reaches(b, a));
    }
    /* The client has backed off when the server starts. */
    side_stop(b);
    side_start(a);
    run(8 * SECOND_US);
    assert_false(net_session_may_send(a->table, peer_of(a, b), world.now_us));
    assert_false(net_channels_busy(a->table));
    assert_int_equal(counters(a)->handshakes_failed, 0);
    run(SECOND_US / 2);
    side_start(b);
    run(QUICK_US);
    assert_true(reaches(a, b) && reaches(b, a));
    assert_int_equal(a->plaintext_count + b->plaintext_count, 0);
}

static void a_gateway_follows_restarts_queues_addresses_and_owners(void **state) {
    (void)state;
    node_and_gateway();
    start_pair(a, b);
    side_start(b);
    assert_in_range(connect_us(a, b), 1, QUICK_US);

    run(SECOND_US);
    world.started_count--; /* another queue: the same session, but no keys */
    b->config.packet_number = UINT64_C(1) << 60;
    b->security.seed[31] = 1;
    side_start(b);
    assert_in_range(connect_us(a, b), 1, QUICK_US);

    run(SECOND_US);
    uint32_t generation = peer_of(b, a)->generation;
    a->address.port++;
    assert_in_range(connect_us(a, b), 1, QUICK_US);
    assert_int_equal(peer_of(b, a)->generation, generation);

    uint32_t starts = a->starts;
    net_session_set_owner(a->table, a->config.session = 4711, 9);
    assert_in_range(connect_us(a, b), 1, 3 * STEP_US);
    assert_int_equal(a->starts, starts);

    side_stop(b);
    side_start(a);
    for (uint32_t i = 0; i < 300; i++, run(NET_HELLO_MIN_US))
        assert_false(reaches(a, b));
    side_start(b);
    assert_in_range(connect_us(a, b), 1, NET_HELLO_MIN_US + QUICK_US);
    assert_int_equal(a->plaintext_count + b->plaintext_count, 0);
}

static uint32_t lost_number, packet_count;

static bool loses_one(const struct packet *p) {
    (void)p;
    return packet_count++ == lost_number;
}

static void any_one_packet_may_be_lost(void **state) {
    (void)state;
    node_and_gateway();
    world.flight_bytes = WIRE_FLIGHT_MAX_BYTES - 1;
    world.loses = loses_one;
    for (lost_number = 0; lost_number < 22; lost_number++) {
        packet_count = world.packet_count = a->starts = b->starts = 0;
        side_start(a);
        side_start(b);
        assert_in_range(connect_us(a, b), 1, 3 * NET_HELLO_MIN_US + QUICK_US);
        assert_int_equal(a->starts + b->starts, 2); /* resends come from the cache */
    }
}

static void reversed_and_duplicated_pieces_make_one_handshake(void **state) {
    (void)state;
    two_nodes(WIRE_STAGE_GOSSIP);
    world.flight_bytes = 3 * WIRE_HANDSHAKE_PIECE_BYTES;
    side_start(a);
    side_start(b);
    for (uint32_t steps = 0; steps < QUICK_US / STEP_US; steps++, step())
        for (uint32_t i = world.packet_count; i-- > 0;)
            deliver(net_address_equal(world.packets[i].to, a->address) ? a : b, &world.packets[i]);
    assert_true(reaches(a, b) && reaches(b, a));
    assert_int_equal(a->starts + b->starts, 2);
}

static void the_server_may_restart_at_any_step(void **state) {
    (void)state;
    node_and_gateway();
    for (uint32_t steps = 0; steps < 10; steps++) {
        side_start(a);
        side_start(b);
        for (uint32_t i = 0; i < steps; i++)
            step();
        side_start(b);
        assert_in_range(connect_us(a, b), 1, 3 * NET_HELLO_MIN_US);
    }
}

/* ---- cookies and limits ---- */

struct client_hello {
    struct wire_handshake step;
    uint8_t flight[8];
};

static enum wire_drop offer(struct net_address from, const struct client_hello *hello) {
    forge(from, b, 0, WIRE_HANDSHAKE, hello, sizeof *hello, &packet);
    return deliver(b, &packet);
}

static struct client_hello with_cookie(struct net_address from) {
    struct client_hello hello = {
        .step = {.step = WIRE_STEP_CLIENT_HELLO, .pieces = 1, .client_key = 5}};
    uint32_t pending = counters(b)->pending;
    assert_int_equal(offer(from, &hello), WIRE_DROP_NONE);
    assert_int_equal(counters(b)->pending, pending);
    step();
    for (const struct packet *p = world.packets; p < world.packets + world.packet_count; p++)
        if (net_address_equal(p->to, from) && step_of(p)->step == WIRE_STEP_COOKIE) {
            assert_true(p->length_bytes < packet.length_bytes);
            memcpy(hello.step.cookie, step_of(p)->cookie, WIRE_COOKIE_BYTES);
        }
    return hello;
}

static enum wire_drop start_from(uint32_t ipv4, uint32_t port) {
    struct net_address from = {.ipv4 = ipv4, .port = (uint16_t)port};
    struct client_hello hello = with_cookie(from);
    return offer(from, &hello);
}

static void a_cookie_fits_one_address_and_key_for_a_limited_time(void **state) {
    (void)state;
    node_and_gateway();
    side_start(b);
    struct net_address from = a->address;
    struct client_hello hello = with_cookie(from), other = hello;
    other.step.client_key++;
    assert_int_equal(offer(from, &other), WIRE_DROP_COOKIE);
    assert_int_equal(offer((struct net_address){.ipv4 = from.ipv4 + 1, .port = from.port}, &hello),
                     WIRE_DROP_COOKIE);
    assert_int_equal(offer((struct net_address){.ipv4 = from.ipv4, .port = 1}, &hello),
                     WIRE_DROP_COOKIE);
    assert_int_equal(counters(b)->pending, 0);
    world.now_us += NET_COOKIE_SECRET_US;
    assert_int_equal(offer(from, &hello), WIRE_DROP_NONE);
    assert_int_equal(counters(b)->pending, 1);
    world.now_us += NET_COOKIE_SECRET_US;
    step();
    uint32_t cookies = b->steps_sent[WIRE_STEP_COOKIE];
    for (uint32_t i = 0; i < NET_COOKIES_PER_PASS; i++)
        assert_int_equal(offer(from, &hello), WIRE_DROP_COOKIE);
    assert_int_equal(offer(from, &hello), WIRE_DROP_HANDSHAKE_LIMIT);
    step();
    assert_int_equal(b->steps_sent[WIRE_STEP_COOKIE], cookies + 1);
    assert_int_equal(counters(b)->pending, 0);
}

static void pending_handshakes_are_limited(void **state) {
    (void)state;
    node_and_gateway();
    side_start(b);
    for (uint32_t ip = 0; ip < HANDSHAKES_PENDING_MAX / HANDSHAKES_PER_ADDRESS_MAX; ip++)
        for (uint32_t i = 0; i <= HANDSHAKES_PER_ADDRESS_MAX; i++)
            assert_int_equal(start_from(0x0b000001 + ip, 100 + i), i < HANDSHAKES_PER_ADDRESS_MAX
                                                                       ? WIRE_DROP_NONE
                                                                       : WIRE_DROP_HANDSHAKE_LIMIT);
    /* Other addresses displace all but one handshake of each. */
    uint32_t displaced =
        HANDSHAKES_PENDING_MAX - HANDSHAKES_PENDING_MAX / HANDSHAKES_PER_ADDRESS_MAX;
    for (uint32_t ip = 0; ip < displaced; ip++) {
        assert_int_equal(start_from(0x0c000001 + ip, 100), WIRE_DROP_NONE);
        assert_int_equal(start_from(0x0c000001 + ip, 101), WIRE_DROP_HANDSHAKE_LIMIT);
    }
    assert_int_equal(start_from(0x0d000001, 100), WIRE_DROP_HANDSHAKE_LIMIT);
    assert_int_equal(counters(b)->pending, HANDSHAKES_PENDING_MAX);
    run(HANDSHAKE_TIMEOUT_US);
    assert_int_equal(counters(b)->pending, 0);
    assert_int_equal(b->steps_sent[WIRE_STEP_SERVER_FLIGHT],
                     HANDSHAKES_PENDING_MAX + displaced); /* no resends */
    side_start(a);
    assert_in_range(connect_us(a, b), 1, QUICK_US);
}

static void the_engine_gets_members_first_and_then_the_oldest(void **state) {
    (void)state;
    two_nodes(WIRE_STAGE_GOSSIP);
    side_start(b);
    const struct net_address from[] = {
        {.ipv4 = 0x0b000001, .port = 1}, {.ipv4 = 0x0b000002, .port = 1}, a->address};
    struct client_hello hellos[3];
    for (uint32_t i = 0; i < 3; i++)
        hellos[i] = with_cookie(from[i]);
    start_from(0x0c000001, 1); /* holds the first slot until it times out */
    run(HANDSHAKE_TIMEOUT_US - SECOND_US);
    assert_int_equal(offer(from[0], &hellos[0]), WIRE_DROP_NONE);
    net_channels_pass(b->table, world.now_us += 2 * SECOND_US);
    for (uint32_t i = 1; i < 3; i++)
        assert_int_equal(offer(from[i], &hellos[i]), WIRE_DROP_NONE);
    static struct handshake_request request;
    for (uint32_t i = 0; i < 3; i++) {
        do
            assert_true(net_channels_request_next(b->table, &request));
        while (request.kind == HANDSHAKE_CANCEL);
        assert_int_equal(request.ipv4, from[(i + 2) % 3].ipv4);
    }
}

static void forged_packets_do_not_use_up_the_responses_to_a_member(void **state) {
    (void)state;
    two_nodes(WIRE_STAGE_GOSSIP);
    side_start(a);
    side_start(b);
    struct client_hello forged = {
        .step = {.step = WIRE_STEP_CLIENT_HELLO, .pieces = 1, .client_key = 5}};
    struct wire_ping ping = {.nonce = 1};
    for (uint32_t steps = 0; steps < QUICK_US / STEP_US; steps++, step()) {
        offer(a->address, &forged);
        for (uint32_t i = 0; i < 100; i++) {
            forge((struct net_address){.ipv4 = 0x0b000000 + steps * 100 + i, .port = 1}, b, 0,
                  WIRE_PING, &ping, sizeof ping, &packet);
            deliver(b, &packet);
        }
    }
    assert_true(reaches(a, b) && reaches(b, a));
    assert_true(peer_of(a, b)->knows_us);

    /* b responds to a HELLO behind the PINGs. */
    net_session_set_ranges(a->table, a->config.ranges);
    for (uint32_t steps = 0; steps < 4; steps++, step())
        for (uint32_t i = 0; i < 100; i++) {
            forge((struct net_address){.ipv4 = 0x0c000000 + steps * 100 + i, .port = 1}, b, 0,
                  WIRE_PING, &ping, sizeof ping, &packet);
            deliver(b, &packet);
        }
    assert_true(peer_of(a, b)->knows_us);
}

static uint64_t offered_us[SIDES_MAX];

static bool loses_hellos_with_a_cookie(const struct packet *p) {
    static const uint8_t none[WIRE_COOKIE_BYTES];
    const struct wire_handshake *sent = step_of(p);
    if (!sent || sent->step != WIRE_STEP_CLIENT_HELLO || !memcmp(sent->cookie, none, sizeof none))
        return false;
    for (uint32_t i = 0; i < SIDES_MAX; i++)
        if (net_address_equal(world.sides[i].address, p->from))
            offered_us[i] = world.now_us;
    return true;
}

static void gateways_that_wait_for_a_slot_resend_at_different_times(void **state) {
    (void)state;
    node_and_gateway();
    while (world.side_count < SIDES_MAX)
        add_gateway(SECURITY_REQUIRED);
    world.loses = loses_hellos_with_a_cookie;
    for (uint32_t i = 0; i < SIDES_MAX; i++)
        side_start(&world.sides[i]);
    run(3 * SECOND_US);
    uint32_t together = 0;
    for (uint32_t i = 1; i < SIDES_MAX; i++)
        together += offered_us[i] == offered_us[1];
    assert_in_range(together, 1, HANDSHAKES_PER_ADDRESS_MAX);
}

static void a_silent_node_is_reported_once_per_outage(void **state) {
    (void)state;
    two_nodes(WIRE_STAGE_GOSSIP);
    side_start(a);
    run(HANDSHAKE_TIMEOUT_US - SECOND_US);
    assert_int_equal(counters(a)->silent_nodes, 0);
    for (uint32_t outage = 0; outage < 2; outage++) {
        run(HANDSHAKE_TIMEOUT_US + SECOND_US);
        assert_int_not_equal(counters(a)->silent_nodes, 0);
        assert_true(net_address_equal(net_channels_take_silent(a->table), b->address));
        run(2 * (uint64_t)HANDSHAKE_TIMEOUT_US);
        assert_int_equal(counters(a)->silent_nodes, 0);
        side_start(b);
        connect_us(a, b);
        side_stop(b);
        net_channels_renew(a->table, world.now_us);
    }
}

static void strangers_cannot_lock_out_a_member(void **state) {
    (void)state;
    two_nodes(WIRE_STAGE_GOSSIP);
    side_start(b);
    for (uint32_t i = 0; i < 2 * HANDSHAKES_PENDING_MAX; i++)
        start_from(a->address.ipv4 + i / 10, 100 + i);
    side_start(a);
    assert_in_range(connect_us(a, b), 1, QUICK_US);
}

static void many_gateways_share_an_address(void **state) {
    (void)state;
    node_and_gateway();
    while (world.side_count < SIDES_MAX)
        add_gateway(SECURITY_REQUIRED);
    for (uint32_t i = 0; i < SIDES_MAX; i++)
        side_start(&world.sides[i]);
    run(SECOND_US / 10);
    for (uint32_t i = 1; i < SIDES_MAX; i++)
        assert_true(reaches(&world.sides[i], b) && reaches(b, &world.sides[i]));
    assert_true(net_session_drops(b->table)[WIRE_DROP_HANDSHAKE_LIMIT] > 0);
}

static void channels_without_a_session_are_evicted(void **state) {
    (void)state;
    node_and_gateway();
    struct side *late = add_gateway(SECURITY_REQUIRED);
    b->config.capacity = 1;
    late->config.capacity = 1;
    start_pair(a, b);
    for (uint32_t i = 0; i < 120; i++) {
        late->address.port++;
        side_start(late);
        run(QUICK_US);
    }
    assert_int_equal(counters(b)->handshakes, 121);
    assert_true(counters(b)->channels < 100);
    assert_true(reaches(a, b) && reaches(b, a));
    side_stop(late);
    run(NET_OLD_KEY_US + 2 * SECOND_US);
    assert_int_equal(counters(b)->channels, 1);

    world.now_us += NET_GATEWAY_TIMEOUT_DEFAULT_US; /* the silent gateway's record is free again */
    side_start(late);
    assert_in_range(connect_us(late, b), 1, QUICK_US);
    assert_false(reaches(a, b));
}

/* ---- INVITE and REFUSED ---- */

static void forged_steps_remove_no_keys(void **state) {
    (void)state;
    two_nodes(WIRE_STAGE_GOSSIP);
    start_pair(a, b);
    for (uint32_t i = 0; i < 2500; i++, world.now_us += 900, step()) {
        assert_true(data_packet(b, a, 24, &packet));
        struct wire_handshake forged = {.step = i % 2 ? WIRE_STEP_INVITE : WIRE_STEP_REFUSED,
                                        .pieces = 1,
                                        .client_key = key_of(&packet)};
        forge(b->address, a, 0, WIRE_HANDSHAKE, &forged, sizeof forged, &packet);
        deliver(a, &packet);
        forge(a->address, b, 0, WIRE_HANDSHAKE, &forged, sizeof forged, &packet);
        deliver(b, &packet);
        assert_true(reaches(a, b) && reaches(b, a));
    }
    assert_int_equal(a->starts, 1 + 3); /* in 2.5 s */
}

static void refusals_are_reported_and_retried_slowly(void **state) {
    (void)state;
    two_nodes(WIRE_STAGE_GOSSIP);
    for (uint32_t i = 0; i < 2; i++) {
        struct side *refuser = i ? a : b, *refused = i ? b : a;
        refuser->refuses = IDENTITY_WRONG_CA;
        a->starts = 0;
        side_start(a);
        side_start(b);
        run(8 * SECOND_US);
        assert_in_range(a->starts, 2, 10);
        assert_false(reaches(a, b) || reaches(b, a));
        assert_int_equal(counters(refused)->refusal, IDENTITY_WRONG_CA);
        assert_true(net_address_equal(counters(refused)->refused_by, refuser->address));
        assert_int_equal(net_channel_facts(a->table, peer_of(a, b)).refusal, IDENTITY_WRONG_CA);
        assert_int_equal(net_channel_facts(b->table, peer_of(b, a)).refusal, IDENTITY_WRONG_CA);

        refuser->refuses = IDENTITY_ACCEPTED;
        net_channels_renew(a->table, world.now_us);
        assert_in_range(connect_us(a, b), 1, NET_HELLO_MIN_US + QUICK_US);
        run(HANDSHAKE_TIMEOUT_US); /* abandoned handshakes end without a new alarm */
        assert_int_equal(net_channel_facts(a->table, peer_of(a, b)).refusal, IDENTITY_ACCEPTED);
        assert_int_equal(net_channel_facts(b->table, peer_of(b, a)).refusal, IDENTITY_ACCEPTED);
    }
}

static void node_ports_and_gateways_accept_only_nodes(void **state) {
    (void)state;
    two_nodes(WIRE_STAGE_GOSSIP);
    a->identity.roles = IDENTITY_ROLE_GATEWAY | IDENTITY_ROLE_ADMIN;
    side_start(a);
    side_start(b);
    run(QUICK_US);
    assert_int_equal(counters(b)->channels, 0);
    assert_int_equal(counters(a)->refusal, IDENTITY_WRONG_ROLE);

    side_stop(b);
    a->config.stage = WIRE_STAGE_INGRESS;
    struct side *gateway = add_gateway(SECURITY_REQUIRED);
    side_start(a);
    side_start(gateway);
    run(QUICK_US);
    assert_int_equal(counters(gateway)->channels, 0);
    assert_int_equal(counters(a)->refusal, IDENTITY_WRONG_ROLE);
}

/* ---- rekeying ---- */

static void an_idle_pair_rekeys_and_old_keys_expire(void **state) {
    (void)state;
    static struct packet late;
    two_nodes(WIRE_STAGE_FETCH);
    start_pair(a, b);
    assert_true(data_packet(a, b, 24, &packet) && data_packet(a, b, 24, &late));
    world.now_us += NET_REKEY_US - SECOND_US;
    run(SECOND_US / 2);
    assert_int_equal(a->starts, 1);
    run(SECOND_US / 2);
    assert_int_equal(a->starts, 2);
    run(NET_OLD_KEY_US - SECOND_US);
    assert_int_equal(deliver(b, &packet), WIRE_DROP_NONE);
    run(SECOND_US);
    assert_int_equal(deliver(b, &late), WIRE_DROP_KEY_UNKNOWN);
    run(SECOND_US);
    assert_int_equal(counters(a)->channels + counters(b)->channels, 2);
    assert_int_equal(a->starts, 2);
}

static bool loses_handshakes(const struct packet *p) {
    return step_of(p) != NULL;
}

static void keys_are_replaced_by_volume_and_end_at_their_limits(void **state) {
    (void)state;
    node_and_gateway();
    a->security.rekey_bytes = b->security.rekey_bytes = 10000;
    a->security.key_limit_bytes = b->security.key_limit_bytes = 40000;
    start_pair(a, b);
    for (uint32_t i = 0; i < 2000; i++, step())
        assert_true(reaches(a, b) && reaches(b, a));
    assert_in_range(a->starts, 10, 28);

    run(SECOND_US);
    world.loses = loses_handshakes;
    uint32_t sent = 0;
    while (data_packet(a, b, 956, &packet))
        assert_true(++sent <= 40);
    world.loses = NULL;
    connect_us(a, b);

    run(SECOND_US);
    world.loses = loses_handshakes;
    world.now_us += NET_KEY_LIMIT_US;
    assert_false(data_packet(a, b, 24, &packet) || data_packet(b, a, 24, &packet));
    assert_int_equal(a->plaintext_count + b->plaintext_count, 0);
}

static void a_server_with_a_new_identity_invites_its_clients(void **state) {
    (void)state;
    for (uint32_t i = 0; i < 2; i++) {
        world_teardown(state);
        world_setup(state);
        if (i)
            two_nodes(WIRE_STAGE_FETCH);
        else
            node_and_gateway();
        start_pair(a, b);
        strcpy(b->identity.serial, "02");
        net_channels_renew(b->table, world.now_us);
        for (uint32_t k = 0; k < 300; k++, run(NET_HELLO_MIN_US))
            assert_true(reaches(a, b) && reaches(b, a));
        assert_string_equal(net_channel_facts(a->table, peer_of(a, b)).identity->serial, "02");
        assert_int_equal(a->starts, 2);
    }
}

/* ---- names ---- */

static _Atomic uint32_t dns[2];

static uint32_t resolve(const char *host, uint32_t *ret_ipv4, uint32_t max, const char **ret_why) {
    (void)max;
    *ret_why = NULL;
    *ret_ipv4 = dns[host[0] - '0'];
    return 1;
}

static void publish(struct side *side, struct net_names *names) {
    uint8_t index = side->config.index;
    dns[index] = side->address.ipv4;
    net_names_want(names, index);
    for (uint32_t waited_ms = 0; net_names_found(names, index) != side->address.ipv4; waited_ms++) {
        assert_true(waited_ms < 30000);
        usleep(1000);
    }
}

static void a_node_moves_with_its_name(void **state) {
    (void)state;
    struct net_names *names;
    two_nodes(WIRE_STAGE_GOSSIP);
    dns[0] = a->address.ipv4;
    dns[1] = b->address.ipv4;
    assert_int_equal(
        net_names_open(
            &(struct net_names_config){.count = 2, .hosts = {"0", "1"}, .resolve = resolve},
            &names),
        0);
    a->config.names = b->config.names = names;
    publish(a, names);
    publish(b, names);
    start_pair(a, b);
    for (uint32_t i = 0; i < 2; i++) {
        struct side *moved = i ? a : b;
        moved->address.ipv4 += 100;
        publish(moved, names);
        side_start(moved);
        assert_in_range(connect_us(a, b), 1, QUICK_US);
        run(SECOND_US / 10);
    }
    net_names_close(names);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        WORLD_TEST(a_pause_of_the_gateway_fails_no_handshake),
        WORLD_TEST(a_gateway_that_rarely_polls_finishes_its_handshake),
        WORLD_TEST(silent_nodes_reconnect_at_once_after_a_restart),
        WORLD_TEST(a_gateway_follows_restarts_queues_addresses_and_owners),
        WORLD_TEST(any_one_packet_may_be_lost),
        WORLD_TEST(reversed_and_duplicated_pieces_make_one_handshake),
        WORLD_TEST(the_server_may_restart_at_any_step),
        WORLD_TEST(a_cookie_fits_one_address_and_key_for_a_limited_time),
        WORLD_TEST(pending_handshakes_are_limited),
        WORLD_TEST(the_engine_gets_members_first_and_then_the_oldest),
        WORLD_TEST(forged_packets_do_not_use_up_the_responses_to_a_member),
        WORLD_TEST(gateways_that_wait_for_a_slot_resend_at_different_times),
        WORLD_TEST(a_silent_node_is_reported_once_per_outage),
        WORLD_TEST(strangers_cannot_lock_out_a_member),
        WORLD_TEST(many_gateways_share_an_address),
        WORLD_TEST(channels_without_a_session_are_evicted),
        WORLD_TEST(forged_steps_remove_no_keys),
        WORLD_TEST(refusals_are_reported_and_retried_slowly),
        WORLD_TEST(node_ports_and_gateways_accept_only_nodes),
        WORLD_TEST(an_idle_pair_rekeys_and_old_keys_expire),
        WORLD_TEST(keys_are_replaced_by_volume_and_end_at_their_limits),
        WORLD_TEST(a_server_with_a_new_identity_invites_its_clients),
        WORLD_TEST(a_node_moves_with_its_name),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
