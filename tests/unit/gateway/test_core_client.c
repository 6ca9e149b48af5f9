/* What the core promises to a client's connection: order, deadlines, pauses and the release of ranges. */
#include "tests/unit/gateway/fixture.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>
#include <maroon/code.h>
#include <maroon/error.h>

#define R 5
#define ID(offset) wire_tx_id(R, offset)
#define HOUR_US UINT64_C(3600000000)

static void deny(struct world *w, uint64_t range) {
    struct wire_not_owner answer = {range, 0, 1};
    world_frame(w, 0, WIRE_NOT_OWNER, &answer, sizeof answer);
}

static void tick_at_deadline(struct world *w) {
    const uint64_t at_us = gateway_core_deadline_us(w->core);
    assert_true(at_us != UINT64_MAX);
    world_pause(w, at_us > w->now_us ? at_us - w->now_us : 0);
}

static bool was_closed(const struct world *w, uint64_t range) {
    for (uint32_t i = 0; i < w->sent_count; i++)
        if (w->sent[i].kind == WIRE_RANGE_CLOSE && w->sent[i].range == range)
            return true;
    return false;
}

/* The submission whose body was last sent under this id. */
static uint8_t user_of(const struct world *w, uint64_t id) {
    for (uint32_t i = w->sent_count; i > 0; i--)
        if (w->sent[i - 1].kind == WIRE_TX && w->sent[i - 1].id == id)
            return w->sent[i - 1].first_byte;
    return 0;
}

static void a_second_seal_keeps_the_order_of_what_waits(void **state) {
    struct world *w = *state;
    world_grant(w, R, 0);
    for (uintptr_t user = 1; user <= 4; user++)
        world_submit(w, 1, user);
    world_tick(w, 1);
    world_sealed(w, R, 0);
    world_grant(w, 6, WIRE_RANGE_OFFSETS - 2); /* room for two of them */
    world_grant(w, 7, 0);
    world_tick(w, 1);
    assert_int_equal(user_of(w, wire_tx_id(7, 0)), 0);

    world_sealed(w, 6, WIRE_RANGE_OFFSETS - 1);
    world_tick(w, 1);
    for (uint32_t i = 0; i < 3; i++)
        assert_int_equal(user_of(w, wire_tx_id(7, i)), 2 + i);
}

static void the_seal_of_a_restore_proves_nothing(void **state) {
    struct world *w = *state;
    world_grant(w, R, 0);
    world_submit(w, 1, 1);
    world_tick(w, 1);
    world_submit(w, 1, 2); /* not sent yet */
    gateway_core_change_cluster(w->core);
    assert_int_equal(world_sealed(w, R, 0), WIRE_DROP_STALE);
    assert_true(w->done_count == 1 && w->done[0].user == 1);
    assert_int_equal(w->done[0].code, GATEWAY_CORE_DOUBT);

    world_grant(w, 9, 0);
    assert_int_equal(world_submit(w, 1, 3), 0);
    world_tick(w, 1);
    assert_int_equal(user_of(w, wire_tx_id(9, 0)), 2);
    assert_int_equal(user_of(w, wire_tx_id(9, 1)), 3);
}

static void a_restore_also_ends_the_calls_of_a_sealed_range(void **state) {
    struct world *w = *state;
    world_grant(w, R, 0);
    world_submit(w, 1, 1);
    world_tick(w, 1);
    world_sealed(w, R, 1);
    gateway_core_change_cluster(w->core);
    assert_true(w->done_count == 1 && w->done[0].code == GATEWAY_CORE_DOUBT);
    assert_int_equal(world_facts(w).outstanding_parts, 0);
}

static void a_new_range_is_announced_until_the_leader_knows_it(void **state) {
    struct world *w = *state;
    world_grant(w, R, 0);
    tick_at_deadline(w);
    assert_true(gateway_core_deadline_us(w->core) <= w->now_us + 10000);
    world_vector(w, 0, 1, R, 0, 0, 64);
    tick_at_deadline(w);
    assert_int_equal(gateway_core_deadline_us(w->core), w->now_us + 1000000);
    world_submit(w, 1, 1);
    assert_true(gateway_core_deadline_us(w->core) <= w->now_us);
}

static void the_first_node_with_a_session_is_asked_at_once(void **state) {
    struct world *w = *state;
    world_tick(w, 0);
    gateway_core_node_began(w->core, 2);
    world_tick(w, 0);
    gateway_core_node_began(w->core, 0);
    world_tick(w, 0);
    assert_int_equal(world_count(w, WIRE_RANGE_REQUEST), 2);
    assert_int_equal(world_last(w, WIRE_RANGE_REQUEST)->node, 2);

    const uint64_t began_us = w->now_us;
    while (world_last(w, WIRE_RANGE_REQUEST)->node == 2)
        tick_at_deadline(w);
    assert_in_range(w->now_us - began_us, 100000, 300000);
}

static void only_an_unsent_transaction_can_be_withdrawn(void **state) {
    struct world *w = *state;
    world_grant(w, R, 0);
    world_submit(w, 1, 1);
    world_tick(w, 1);
    world_submit(w, 1, 2);
    assert_false(gateway_core_withdraw(w->core, (void *)1));
    assert_true(gateway_core_withdraw(w->core, (void *)2));
    world_tick(w, 1);
    assert_true(world_last(w, WIRE_TX)->id == ID(1) && world_last(w, WIRE_TX)->body.method == 0);
    world_result(w, ID(1), MRN_CODE_UNIMPLEMENTED);
    assert_int_equal(w->done_count, 0);
    assert_true(world_facts(w).submitted == 2 && world_facts(w).answered == 1);
}

static void a_query_has_a_deadline(void **state) {
    struct world *w = *state;
    world_grant(w, R, 0);
    world_vector(w, 0, 1, R, 0, 0, 64);
    world_tick(w, 1);
    const uint64_t asked_us = w->now_us;
    gateway_core_query(w->core, w->now_us, wire_tx_id(99, 1), 0);
    world_state(w, 1, wire_tx_id(99, 1), WIRE_TX_PENDING);
    tick_at_deadline(w);
    assert_int_equal(w->state_count, 1);
    assert_true(w->now_us < asked_us + 100000);
}

static void a_pause_loses_no_range_and_gives_up_no_body(void **state) {
    struct world *w = *state;
    world_grant(w, R, 0);
    world_submit(w, 1, 1);
    world_submit(w, 1, 2);
    world_tick(w, 1);
    world_state(w, 1, ID(1), WIRE_TX_PENDING); /* the first body seems stuck */
    deny(w, R);

    w->now_us += HOUR_US;
    deny(w, R); /* it has waited in the socket */
    world_pause(w, HOUR_US);
    assert_int_equal(world_facts(w).lost + world_facts(w).undelivered, 0);
    world_result(w, ID(0), 0);
    world_result(w, ID(1), 0);
    assert_int_equal(w->done_count, 2);
}

/* Leaves a RANGE_CLOSE that is repeated only once a second. */
static void close_in_vain(struct world *w) {
    world_grant(w, R, 0);
    world_submit(w, 3000, 1);
    world_tick(w, 1);
    gateway_core_narrow(w->core, 600); /* the core gives up that transaction, and its range */
    for (int i = 0; i < 50; i++)
        world_tick(w, 100000);
}

static void a_new_session_repeats_a_close_at_once(void **state) {
    struct world *w = *state;
    close_in_vain(w);
    w->sent_count = 0;
    gateway_core_node_began(w->core, 1);
    world_tick(w, 0);
    assert_true(was_closed(w, R));
}

static void the_first_close_after_a_pause_is_repeated_soon(void **state) {
    struct world *w = *state;
    close_in_vain(w);
    world_pause(w, HOUR_US);
    w->sent_count = 0;
    world_tick(w, 50000);
    assert_true(was_closed(w, R));
}

static void the_answers_to_a_query_outlast_a_pause(void **state) {
    struct world *w = *state;
    gateway_core_query(w->core, w->now_us, wire_tx_id(99, 1), 0);
    w->now_us += HOUR_US;
    world_state(w, 1, wire_tx_id(99, 1), WIRE_TX_PENDING);
    world_tick(w, 0);
    assert_int_equal(w->state_count, 1);
}

static void a_release_gives_back_both_ranges(void **state) {
    struct world *w = *state;
    world_grant(w, R, WIRE_RANGE_OFFSETS - 9);
    world_grant(w, 6, 0);
    w->sent_count = 0;
    gateway_core_release(w->core, w->now_us);
    assert_int_equal(world_submit(w, 1, 1), MRN_ERR_UNAVAILABLE);
    tick_at_deadline(w);
    assert_true(was_closed(w, R) && was_closed(w, 6));
    world_sealed(w, R, WIRE_RANGE_OFFSETS - 9);
    tick_at_deadline(w);
    assert_false(gateway_core_is_released(w->core));
    world_sealed(w, 6, 0);
    world_tick(w, 0);
    assert_true(gateway_core_is_released(w->core));
    assert_int_equal(world_count(w, WIRE_RANGE_RENEW) + world_count(w, WIRE_RANGE_REQUEST), 0);
}

static void a_release_gives_back_a_grant_in_flight(void **state) {
    struct world *w = *state;
    world_tick(w, 0);
    gateway_core_release(w->core, w->now_us);
    world_tick(w, 0);
    struct wire_range_grant grant = {.nonce = world_last(w, WIRE_RANGE_REQUEST)->nonce,
                                     .owner = OWNER,
                                     .range = R,
                                     .outcome = WIRE_RANGE_GRANTED,
                                     .held_by = OWNER};
    world_frame(w, 0, WIRE_RANGE_GRANT, &grant, sizeof grant);
    tick_at_deadline(w);
    assert_true(was_closed(w, R));
}

static void a_core_that_never_asked_is_released_at_once(void **state) {
    struct world *w = *state;
    gateway_core_release(w->core, w->now_us);
    world_tick(w, 0);
    assert_true(gateway_core_is_released(w->core));
    assert_int_equal(w->sent_count, 0);
}

static void a_seal_decides_the_outstanding_transactions(void **state) {
    struct world *w = *state;
    world_grant(w, R, 0);
    for (uintptr_t user = 1; user <= 3; user++)
        world_submit(w, 1, user);
    gateway_core_release(w->core, w->now_us);
    world_tick(w, 1);
    world_result(w, ID(0), 0);
    assert_false(was_closed(w, R)); /* the seal would discard results that are on their way */
    while (!was_closed(w, R))
        tick_at_deadline(w);
    world_sealed(w, R, 2);
    world_tick(w, 1);
    assert_false(gateway_core_is_released(w->core));
    world_state(w, 0, ID(1), WIRE_TX_EXPIRED);
    world_tick(w, 0);

    assert_true(gateway_core_is_released(w->core));
    assert_int_equal(w->done_count, 3);
    assert_true(w->done[1].user == 2 && w->done[1].code == GATEWAY_CORE_EXPIRED);
    assert_true(w->done[2].user == 3 && w->done[2].code == MRN_CODE_ABORTED);
}

static void a_release_ends_without_the_nodes(void **state) {
    struct world *w = *state;
    world_grant(w, R, 0);
    world_submit(w, 1, 1);
    world_tick(w, 1);
    const uint64_t began_us = w->now_us;
    gateway_core_release(w->core, began_us);
    while (!gateway_core_is_released(w->core))
        tick_at_deadline(w);
    assert_true(w->now_us <= began_us + GATEWAY_CORE_RELEASE_US);
    assert_int_equal(w->done[0].code, GATEWAY_CORE_DOUBT);
    assert_int_equal(world_result(w, ID(0), 0), WIRE_DROP_STALE);
    assert_int_equal(w->done_count, 1);
}

static void the_result_of_a_kept_id_outlasts_the_release(void **state) {
    struct world *w = *state;
    world_grant(w, R, 0);
    world_submit(w, 1, 1);
    world_tick(w, 1);
    assert_true(gateway_core_keep_id(w->core, ID(0)));
    world_result(w, ID(0), 0);
    gateway_core_release(w->core, w->now_us);
    world_tick(w, 0);
    assert_true(gateway_core_is_released(w->core));
    assert_false(was_closed(w, R));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, world_make, world_free)

int main(void) {
    const struct CMUnitTest tests[] = {
        TEST(a_second_seal_keeps_the_order_of_what_waits),
        TEST(the_seal_of_a_restore_proves_nothing),
        TEST(a_restore_also_ends_the_calls_of_a_sealed_range),
        TEST(a_new_range_is_announced_until_the_leader_knows_it),
        TEST(the_first_node_with_a_session_is_asked_at_once),
        TEST(only_an_unsent_transaction_can_be_withdrawn),
        TEST(a_query_has_a_deadline),
        TEST(a_pause_loses_no_range_and_gives_up_no_body),
        TEST(a_new_session_repeats_a_close_at_once),
        TEST(the_first_close_after_a_pause_is_repeated_soon),
        TEST(the_answers_to_a_query_outlast_a_pause),
        TEST(a_release_gives_back_both_ranges),
        TEST(a_release_gives_back_a_grant_in_flight),
        TEST(a_core_that_never_asked_is_released_at_once),
        TEST(a_seal_decides_the_outstanding_transactions),
        TEST(a_release_ends_without_the_nodes),
        TEST(the_result_of_a_kept_id_outlasts_the_release),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
