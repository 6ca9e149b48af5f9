/* Session tables that follow registered addresses, in each security mode. */
#include "tests/unit/net/channel_world.h"

#define FOUND_US (4 * SECOND_US) /* enough to notice silence and to try the other address */

static struct wire_directory_node directory[WIRE_NODES_MAX];
static enum security_mode mode;
static uint16_t port; /* of the stage under test */

static struct net_address host(uint32_t number) {
    return (struct net_address){.ipv4 = 0x0a000200 + number, .port = port};
}

static void register_at(const struct side *node, struct net_address address) {
    directory[node->config.index] = (struct wire_directory_node){
        .incarnation = node->config.incarnation,
        .ipv4 = address.ipv4,
        .port = (uint16_t)(address.port - node->config.stage * WIRE_STAGE_PORT_STEP)};
}

static void publish(uint8_t kept_nodes) {
    for (uint32_t i = 0; i < world.side_count; i++) {
        struct side *side = &world.sides[i];
        if (side->table &&
            (side->config.role == WIRE_ROLE_GATEWAY || side->config.stage != WIRE_STAGE_INGRESS))
            net_session_set_directory(side->table, directory, kept_nodes);
    }
}

static struct side *node(uint8_t index, enum wire_stage stage) {
    struct side *side = add_node(index, stage, mode);
    side->config.incarnation = 10;
    side->address.port = port = (uint16_t)(3000 + stage * WIRE_STAGE_PORT_STEP);
    register_at(side, side->address);
    return side;
}

/* Starts a process that has no configured peers. */
static void start_alone(struct side *side) {
    uint32_t count = world.side_count;
    world.side_count = 0;
    side_start(side);
    world.side_count = count;
}

static void restart_at(struct side *side, struct net_address address) {
    side->address = address;
    register_at(side, address);
    start_alone(side);
}

static struct side *seeded_gateway(struct net_address seed) {
    struct side *gateway = add_gateway(mode);
    start_alone(gateway);
    assert_non_null(net_session_add_node(gateway->table, NET_INDEX_UNKNOWN, seed));
    return gateway;
}

static void assert_connects(struct side *a, struct side *b) {
    assert_in_range(connect_us(a, b), 0, FOUND_US);
    run(FOUND_US);
    assert_true(reaches(a, b) && reaches(b, a));
    assert_int_equal(is_encrypted(a, b), mode != SECURITY_OFF);
}

static uint32_t record_count(struct side *side) {
    uint32_t count = 0;
    for (uint32_t i = 0; i < WIRE_NODES_MAX; i++)
        count += net_session_peer(side->table, i)->role == WIRE_ROLE_NODE;
    return count;
}

static void test_a_node_joins_leaves_and_its_index_is_reused(void **state) {
    (void)state;
    struct side *a = node(3, WIRE_STAGE_GOSSIP), *b = node(6, WIRE_STAGE_GOSSIP);
    start_alone(a);
    start_alone(b);
    publish(0);
    assert_connects(a, b);

    directory[6].incarnation = 0;
    publish(wire_node_bit(6)); /* etcd has lost a member's registration */
    assert_true(reaches(a, b) && reaches(b, a));
    publish(0);
    run(FOUND_US);
    assert_null(net_session_node(a->table, 6));
    assert_false(reaches(b, a));

    b->config.incarnation++;
    restart_at(b, host(1));
    publish(0);
    assert_connects(a, b);
    assert_int_equal(record_count(a), 1);
}

static void test_nodes_with_stale_configurations_swap_addresses(void **state) {
    (void)state;
    struct side *nodes[] = {node(0, WIRE_STAGE_FETCH), node(1, WIRE_STAGE_FETCH),
                            node(2, WIRE_STAGE_FETCH)};
    for (int i = 0; i < 3; i++)
        side_start(nodes[i]);
    publish(0);
    assert_connects(nodes[0], nodes[1]);
    side_start(nodes[1]);
    side_start(nodes[2]);
    struct net_address first = nodes[1]->address;
    register_at(nodes[1], nodes[1]->address = nodes[2]->address);
    register_at(nodes[2], nodes[2]->address = first);
    publish(0);
    for (int i = 0; i < 3; i++)
        assert_connects(nodes[i], nodes[(i + 1) % 3]);
}

static void test_all_nodes_move_at_once(void **state) {
    (void)state;
    struct side *a = node(0, WIRE_STAGE_GOSSIP), *b = node(1, WIRE_STAGE_GOSSIP);
    side_start(a);
    side_start(b);
    register_at(a, a->address = host(1));
    register_at(b, b->address = host(2));
    publish(0);
    assert_connects(a, b);
}

static void test_the_configured_address_is_kept_behind_nat(void **state) {
    (void)state;
    struct side *a = node(0, WIRE_STAGE_GOSSIP), *b = node(1, WIRE_STAGE_GOSSIP);
    register_at(a, host(1));
    register_at(b, host(2));
    start_pair(a, b);
    publish(0);
    assert_true(reaches(a, b) && reaches(b, a));
    assert_connects(a, b);
    side_stop(b);
    run(FOUND_US);
    register_at(b, host(3));
    side_start(b);
    publish(0);
    assert_connects(a, b);
}

static void test_a_replaced_incarnation_does_not_keep_the_configured_address(void **state) {
    (void)state;
    struct side *a = node(0, WIRE_STAGE_GOSSIP), *old = node(1, WIRE_STAGE_GOSSIP);
    register_at(old, host(1));
    start_pair(a, old);
    publish(0);
    struct side *next = node(1, WIRE_STAGE_GOSSIP);
    next->config.incarnation++;
    restart_at(next, host(2));
    publish(0);
    assert_connects(a, next);
    assert_false(reaches(old, a));
}

static void test_a_gateway_outlives_its_seed_and_returns_to_it(void **state) {
    (void)state;
    struct side *seed = node(2, WIRE_STAGE_INGRESS), *other = node(5, WIRE_STAGE_INGRESS);
    const struct net_address seed_address = seed->address;
    struct side *gateway = seeded_gateway(seed_address);
    side_start(seed);
    side_start(other);
    assert_connects(gateway, seed);
    publish(0);
    assert_connects(gateway, other);

    side_stop(seed);
    directory[2].incarnation = 0;
    publish(0);
    run(FOUND_US);
    assert_false(net_session_at_configured(gateway->table, peer_of(gateway, other)));
    restart_at(other, seed_address); /* nobody is left to report that */
    run(FOUND_US);
    net_session_set_configuration(gateway->table, 0);
    assert_connects(gateway, other);
    publish(0);
    assert_connects(gateway, other);
    assert_true(net_session_at_configured(gateway->table, peer_of(gateway, other)));
    assert_int_equal(record_count(gateway), 1);
}

static void test_a_gateway_finds_nodes_that_swapped_addresses(void **state) {
    (void)state;
    struct side *a = node(0, WIRE_STAGE_INGRESS), *b = node(1, WIRE_STAGE_INGRESS);
    const struct net_address first = a->address;
    struct side *gateway = seeded_gateway(first);
    side_start(a);
    side_start(b);
    publish(0);
    assert_connects(gateway, b);
    restart_at(a, b->address);
    restart_at(b, first);
    (void)reaches(gateway, a);
    const uint64_t ranges[2] = {1, WIRE_RANGE_NONE};
    net_session_set_ranges(gateway->table, ranges); /* sends HELLOs */
    run(FOUND_US);
    assert_true(reaches(gateway, a) || reaches(gateway, b));
    publish(0);
    assert_connects(gateway, a);
    assert_connects(gateway, b);
}

static void test_a_seed_behind_nat_that_starts_late_is_merged(void **state) {
    (void)state;
    struct side *late = node(4, WIRE_STAGE_INGRESS);
    struct side *gateway = seeded_gateway(late->address);
    register_at(late, host(1));
    publish(0);
    assert_int_equal(record_count(gateway), 2);
    const struct net_peer *member = net_session_node(gateway->table, 4);
    side_start(late);
    assert_connects(gateway, late);
    assert_ptr_equal(peer_of(gateway, late), member);
    assert_int_equal(record_count(gateway), 1);
}

static void test_members_displace_seven_dead_seeds(void **state) {
    (void)state;
    struct side *gateway = seeded_gateway(host(0)), *nodes[WIRE_NODES_MAX];
    for (uint8_t i = 0; i < WIRE_NODES_MAX; i++) {
        (void)net_session_add_node(gateway->table, NET_INDEX_UNKNOWN, host(i));
        side_start(nodes[i] = node(i, WIRE_STAGE_INGRESS));
    }
    publish(0);
    for (uint8_t i = 0; i < WIRE_NODES_MAX; i++)
        assert_connects(gateway, nodes[i]);
}

static void test_only_a_seed_may_introduce_another_cluster(void **state) {
    (void)state;
    struct side *seed = node(0, WIRE_STAGE_INGRESS), *other = node(1, WIRE_STAGE_INGRESS);
    struct side *gateway = seeded_gateway(seed->address);
    side_start(seed);
    side_start(other);
    publish(0);
    assert_connects(gateway, other);
    side_stop(seed);
    other->config.configuration_id++; /* an unrelated cluster has reused the address */
    side_start(other);
    for (int i = 0; i < 2; i++) {
        net_session_set_configuration(gateway->table, 0);
        run(FOUND_US);
        assert_int_equal(net_session_configuration(gateway->table), 0);
    }
    seed->config.configuration_id += 2;
    side_start(seed);
    assert_connects(gateway, seed);
}

static void test_a_gateway_follows_only_a_successor(void **state) {
    enum fate { STAYS, REMOVED, MOVED };
    static const struct {
        uint64_t origin, founding; /* the first cluster has 1 and 1 */
        enum fate seed;
        bool follows;
    } cases[] = {
        {1, 2, STAYS, true},
        {1, 2, REMOVED, true},
        {2, 1, STAYS, true},
        {2, 2, STAYS, false},
        {2, 1, REMOVED, false},
        {2, 1, MOVED, false},
        {WIRE_RANGE_NONE, WIRE_RANGE_NONE, STAYS, true},
        {WIRE_RANGE_NONE, WIRE_RANGE_NONE, REMOVED, false},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct side *seed = node(0, WIRE_STAGE_INGRESS), *other = node(1, WIRE_STAGE_INGRESS);
        const struct net_address address = seed->address;
        struct side *gateway = seeded_gateway(address);
        seed->config.ranges[0] = seed->config.ranges[1] = 1;
        side_start(seed);
        side_start(other);
        assert_connects(gateway, seed);
        publish(0);
        if (cases[i].seed == REMOVED)
            directory[0].incarnation = 0;
        if (cases[i].seed == MOVED)
            restart_at(seed, host(1));
        publish(0);
        run(FOUND_US);
        side_stop(other);
        seed->config.configuration_id++;
        seed->config.ranges[0] = cases[i].origin;
        seed->config.ranges[1] = cases[i].founding;
        restart_at(seed, address);
        net_session_set_configuration(gateway->table, 0);
        run(FOUND_US);
        assert_int_equal(net_session_configuration(gateway->table) != 0, cases[i].follows);
        side_start(other);
        assert_connects(gateway, cases[i].follows ? seed : other);
        assert_int_equal(world_teardown(state), 0);
        assert_int_equal(world_setup(state), 0);
    }
}

static void test_a_gateway_sees_a_successor_beside_a_node_that_responds(void **state) {
    (void)state;
    static _Atomic bool has_leader = true;
    struct side *old = node(0, WIRE_STAGE_INGRESS), *restored = node(1, WIRE_STAGE_INGRESS);
    struct side *gateway = seeded_gateway(old->address);
    assert_non_null(net_session_add_node(gateway->table, NET_INDEX_UNKNOWN, restored->address));
    old->config.ranges[0] = old->config.ranges[1] = 1;
    restored->config.ranges[0] = restored->config.ranges[1] = 1;
    side_start(old);
    side_start(restored);
    publish(0);
    assert_connects(gateway, restored);

    restored->config.configuration_id++;
    restored->config.has_leader = &has_leader;
    side_start(restored);
    net_session_greet(gateway->table);
    run(FOUND_US);
    const struct net_cluster *cluster = net_session_seed(gateway->table, 1).cluster;
    assert_int_equal(cluster->configuration_id, restored->config.configuration_id);
    assert_true(cluster->is_successor && cluster->has_leader);
    assert_false(net_session_seed(gateway->table, 0).cluster->has_leader);
    assert_true(reaches(gateway, old));

    net_session_follow(gateway->table, cluster);
    assert_connects(gateway, restored);
    assert_false(reaches(old, gateway));
}

static int setup(void **state) {
    memset(directory, 0, sizeof directory);
    port = 3000;
    return world_setup(state);
}
#define TEST(test) cmocka_unit_test_setup_teardown(test, setup, world_teardown)

int main(void) {
    const struct CMUnitTest tests[] = {
        TEST(test_a_node_joins_leaves_and_its_index_is_reused),
        TEST(test_nodes_with_stale_configurations_swap_addresses),
        TEST(test_all_nodes_move_at_once),
        TEST(test_the_configured_address_is_kept_behind_nat),
        TEST(test_a_replaced_incarnation_does_not_keep_the_configured_address),
        TEST(test_a_gateway_outlives_its_seed_and_returns_to_it),
        TEST(test_a_gateway_finds_nodes_that_swapped_addresses),
        TEST(test_a_seed_behind_nat_that_starts_late_is_merged),
        TEST(test_members_displace_seven_dead_seeds),
        TEST(test_only_a_seed_may_introduce_another_cluster),
        TEST(test_a_gateway_follows_only_a_successor),
        TEST(test_a_gateway_sees_a_successor_beside_a_node_that_responds),
    };
    mode = SECURITY_OFF;
    int failed = cmocka_run_group_tests_name("off", tests, NULL, NULL);
    mode = SECURITY_REQUIRED;
    return failed + cmocka_run_group_tests_name("required", tests, NULL, NULL);
}
