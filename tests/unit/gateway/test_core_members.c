/* The gateway core while the members change, and the view that it merges from DIRECTORY frames. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "gateway/core/gateway_directory.h"
#include "tests/unit/gateway/fixture.h"

#define RANGE 5

/* The nodes that got a frame of this kind. */
static uint8_t receivers(const struct world *w, enum wire_kind kind) {
    uint8_t nodes = 0;
    for (uint32_t i = 0; i < w->sent_count; i++)
        if (w->sent[i].kind == kind)
            nodes |= wire_node_bit(w->sent[i].node);
    return nodes;
}

/* Voters 0, 1 and 2, of which 0 leads, and non-voters 4, 5 and 6. */
static struct world *with_non_voters(void **state) {
    struct world *w = *state;
    gateway_core_set_members(w->core, 0x77, 0x07);
    for (int i = 0; i < 8; i++)
        world_tick(w, 200000);
    assert_int_equal(receivers(w, WIRE_RANGE_REQUEST), 0x07);
    assert_int_equal(world_grant(w, RANGE, 0), WIRE_DROP_NONE);
    world_vector(w, 0, 1, RANGE, 0, 0, 64);
    world_tick(w, 1);
    assert_int_equal(receivers(w, WIRE_RANGE_RENEW), 0x77);
    w->sent_count = 0;
    return w;
}

static void submit(struct world *w) {
    assert_int_equal(world_submit(w, 10, 1), 0);
    world_tick(w, 1);
}

static void test_non_voters_get_bodies_but_no_resends(void **state) {
    struct world *w = with_non_voters(state);
    submit(w);
    assert_int_equal(receivers(w, WIRE_TX), 0x77);
    w->sent_count = 0;
    for (int i = 0; i < 100; i++)
        world_tick(w, 1000);
    assert_int_equal(receivers(w, WIRE_TX), 0x07);
    assert_int_equal(receivers(w, WIRE_TX_QUERY), 0x07);
}

static void test_a_query_does_not_wait_for_non_voters(void **state) {
    struct world *w = with_non_voters(state);
    const uint64_t id = wire_tx_id(RANGE + 1, 0);
    gateway_core_query(w->core, w->now_us, id, 0);
    for (uint8_t node = 0; node < 3; node++) {
        assert_int_equal(w->state_count, 0);
        world_state(w, node, id, WIRE_TX_UNKNOWN);
    }
    assert_int_equal(w->state_count, 1);
}

static void deny_for_long(struct world *w, uint8_t nodes) {
    const struct wire_not_owner denial = {.range = RANGE};
    for (int second = 0; second < 5; second++) {
        for (uint8_t node = 0; node < WIRE_NODES_MAX; node++)
            if (wire_nodes_have(nodes, node))
                world_frame(w, node, WIRE_NOT_OWNER, &denial, sizeof denial);
        world_tick(w, 1000000);
    }
}

static void test_only_voters_can_take_a_range_away(void **state) {
    struct world *w = with_non_voters(state);
    deny_for_long(w, 0x72);
    assert_int_equal(world_facts(w).lost, 0);
    deny_for_long(w, 0x06);
    assert_int_equal(world_facts(w).lost, 1);
}

static void test_a_call_survives_the_replacement_of_all_nodes(void **state) {
    struct world *w = with_non_voters(state);
    submit(w);
    const uint64_t id = world_last(w, WIRE_TX)->id;
    gateway_core_set_members(w->core, 0x78, 0x38);
    assert_true(world_facts(w).leader == 255 && world_facts(w).nodes_heard == 0);
    w->sent_count = 0;
    world_tick(w, 10000);
    assert_int_equal(receivers(w, WIRE_RANGE_RENEW), 0x78);
    assert_int_equal(receivers(w, WIRE_TX), 0x38);
    world_vector(w, w->leader = 6, 2, RANGE, 0, 0, 64); /* its promotion is not known here yet */
    world_tick(w, 100000);
    assert_int_equal(receivers(w, WIRE_TX), 0x78);
    world_result(w, id, 0);
    assert_true(w->done_count == 1 && w->done[0].code == 0);
}

static void test_a_reused_slot_holds_no_bodies(void **state) {
    struct world *w = with_non_voters(state);
    submit(w);
    for (uint8_t node = 0; node < 3; node++)
        world_vector(w, node, 1, RANGE, 1, 0, 64);
    gateway_core_reset_node(w->core, 2);
    w->sent_count = 0;
    world_tick(w, 10000);
    assert_int_equal(receivers(w, WIRE_TX), 0x04);
}

/* ---- the directory ---- */

static struct wire_directory frame_of(uint64_t cluster_id, uint64_t generation) {
    struct wire_directory frame = {.members = wire_members_genesis(cluster_id, 3, 2)};
    frame.members.generation = generation;
    for (uint8_t i = 0; i < 3; i++)
        frame.nodes[i] = (struct wire_directory_node){.incarnation = 10, .ipv4 = i, .port = 3000};
    return frame;
}

static bool merge(struct gateway_directory *d, uint64_t now_us, const struct wire_directory *frame,
                  uint8_t sender, uint8_t responding) {
    return gateway_directory_merge(d, now_us, frame, (struct gateway_directory_sender){sender, 10},
                                   responding);
}

static void test_the_highest_generation_of_the_cluster_wins(void **state) {
    (void)state;
    struct gateway_directory d = {0};
    struct wire_directory old = frame_of(1, 2), next = frame_of(1, 3), restored = frame_of(2, 0);
    next.members.members |= 0x08;
    restored.nodes[1].incarnation = 1;
    assert_true(merge(&d, 0, &old, 0, 0) && merge(&d, 0, &next, 1, 0));
    assert_false(merge(&d, 0, &old, 0, 0));
    assert_int_equal(d.view.members.members, 0x0f);
    assert_true(merge(&d, 0, &restored, 0, 0));
    assert_memory_equal(&d.view, &restored, sizeof restored);
}

static void test_addresses_do_not_flap_between_two_views(void **state) {
    (void)state;
    struct gateway_directory d = {0};
    struct wire_directory stale = frame_of(1, 0), moved = stale;
    moved.nodes[2].port++;
    assert_true(merge(&d, 0, &stale, 0, 7));
    assert_false(merge(&d, 0, &stale, 1, 7));
    assert_true(merge(&d, 0, &moved, 1, 7));
    for (uint64_t now_us = 0; now_us < 10000000; now_us += 500000)
        assert_false(merge(&d, now_us, &stale, 0, 7) || merge(&d, now_us, &moved, 1, 7));

    /* While the node is silent, either view may be right. */
    assert_true(merge(&d, 10000000, &stale, 0, 3));
    assert_false(merge(&d, 10000001, &stale, 0, 3));
    assert_true(merge(&d, 10000002, &moved, 2, 7));
    assert_int_equal(d.view.nodes[2].port, 3001);
}

static void test_only_a_non_member_loses_its_registration(void **state) {
    (void)state;
    struct gateway_directory d = {0};
    struct wire_directory frame = frame_of(1, 0);
    assert_true(merge(&d, 0, &frame, 0, 7));
    frame.nodes[2] = (struct wire_directory_node){0};
    assert_false(merge(&d, 0, &frame, 0, 7));
    frame.members.generation++;
    frame.members.members = frame.members.voters = 0x03;
    assert_true(merge(&d, GATEWAY_DIRECTORY_RETRY_US, &frame, 0, 3));
    assert_int_equal(d.view.nodes[2].incarnation, 0);
}

#define WORLD_TEST(test) cmocka_unit_test_setup_teardown(test, world_make, world_free)

int main(void) {
    const struct CMUnitTest tests[] = {
        WORLD_TEST(test_non_voters_get_bodies_but_no_resends),
        WORLD_TEST(test_a_query_does_not_wait_for_non_voters),
        WORLD_TEST(test_only_voters_can_take_a_range_away),
        WORLD_TEST(test_a_call_survives_the_replacement_of_all_nodes),
        WORLD_TEST(test_a_reused_slot_holds_no_bodies),
        cmocka_unit_test(test_the_highest_generation_of_the_cluster_wins),
        cmocka_unit_test(test_addresses_do_not_flap_between_two_views),
        cmocka_unit_test(test_only_a_non_member_loses_its_registration),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
