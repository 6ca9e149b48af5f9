/* The client's side of deferral: exact marks, their reports, and sending again in order. */
#include "tests/unit/gateway/fixture.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>
#include <maroon/code.h>
#include <maroon/error.h>

#define R 5
#define ID(offset) wire_tx_id(R, offset)
#define SECOND_US 1000000

/* Sends the transactions 1 to `count`, under the offsets from 0. */
static struct world *start(void **state, uintptr_t count) {
    struct world *w = *state;
    w->vector_flags = WIRE_VECTOR_DEFERS;
    world_grant(w, R, 0);
    for (uintptr_t user = 1; user <= count; user++)
        assert_int_equal(world_submit(w, 1, user), 0);
    world_tick(w, 1);
    return w;
}

static void defer(struct world *w, uint32_t offset) {
    w->state_flags = WIRE_TX_STATE_DEFERRED;
    world_state(w, 0, ID(offset), WIRE_TX_EXPIRED);
    w->state_flags = 0;
}

static struct sent sent_as(const struct world *w, uint64_t id) {
    for (uint32_t i = 0; i < w->sent_count; i++)
        if (w->sent[i].kind == WIRE_TX && w->sent[i].id == id)
            return w->sent[i];
    return (struct sent){0};
}

static void deferred_calls_are_sent_again_in_order(void **state) {
    struct world *w = start(state, 4);
    assert_int_equal(sent_as(w, ID(0)).body.flags, WIRE_BODY_DEFERRABLE);
    world_result(w, ID(0), 0);
    defer(w, 2);
    assert_int_equal(world_submit(w, 1, 5), MRN_ERR_FULL);

    world_vector(w, 0, 1, R, 4, 4, 64);
    world_tick(w, SECOND_US);
    assert_int_equal(sent_as(w, ID(4)).kind, 0); /* the second one has no answer */

    defer(w, 1);
    world_tick(w, SECOND_US);
    for (uint32_t i = 0; i < 3; i++)
        assert_int_equal(sent_as(w, ID(4 + i)).first_byte, 2 + i);
    assert_int_equal(sent_as(w, ID(4)).body.low_water, 4);

    defer(w, 1); /* a late copy */
    assert_int_equal(world_submit(w, 1, 5), 0);
    world_result(w, ID(4), 0);
    assert_true(w->done_count == 2 && w->done[1].user == 2);
}

static void a_range_resumes_only_without_a_gap(void **state) {
    struct world *w = start(state, 2);
    defer(w, 0);
    w->sent_count = 0;
    world_tick(w, SECOND_US);
    assert_true(sent_as(w, ID(1)).kind && !sent_as(w, ID(2)).kind);

    defer(w, 1);
    world_tick(w, SECOND_US);
    assert_int_equal(sent_as(w, ID(2)).first_byte, 1);
}

static void a_seal_does_not_hide_a_deferral(void **state) {
    struct world *w = start(state, 2);
    defer(w, 0);
    world_state(w, 0, ID(1), WIRE_TX_EXPIRED);
    world_sealed(w, R, 2);
    world_grant(w, 9, 0);
    world_tick(w, 1);
    assert_int_equal(w->done_count, 0);
    for (uint32_t i = 0; i < 2; i++)
        assert_int_equal(sent_as(w, wire_tx_id(9, i)).first_byte, 1 + i);
}

static void a_deferred_id_is_not_final_for_those_who_ask(void **state) {
    struct world *w = start(state, 0);
    const uint64_t id = wire_tx_id(8, 3);
    gateway_core_query(w->core, w->now_us, id, 0);
    w->other_id = id;
    w->state_flags = WIRE_TX_STATE_DEFERRED;
    for (uint8_t node = 0; node < 3; node++)
        world_state(w, node, id, WIRE_TX_EXPIRED);
    assert_true(w->state_count == 1 && w->state.outcome == WIRE_TX_UNKNOWN);
}

static void an_idle_client_reports_long_results_once(void **state) {
    struct world *w = start(state, 1);
    world_result(w, ID(0), 0);
    world_tick(w, SECOND_US);
    assert_int_equal(sent_as(w, ID(1)).kind, 0); /* a short one is not worth a transaction */

    world_submit(w, 1, 2);
    world_tick(w, 1);
    for (uint32_t at = 0; at < 5000; at += 1000)
        world_piece(w, ID(1), 5000, at, 1000);
    world_tick(w, SECOND_US);
    const struct sent report = sent_as(w, ID(2));
    assert_true(report.kind && report.body.method == 0 && report.body.low_water == 2);

    world_result(w, ID(2), 0);
    world_tick(w, SECOND_US);
    assert_true(w->done_count == 2 && !sent_as(w, ID(3)).kind);
}

static void a_report_counts_as_no_call(void **state) {
    struct world *w = start(state, 1);
    for (uint32_t at = 0; at < 5000; at += 1000)
        world_piece(w, ID(0), 5000, at, 1000);
    world_tick(w, SECOND_US);
    assert_int_equal(sent_as(w, ID(1)).kind, WIRE_TX);

    gateway_core_change_cluster(w->core);
    assert_int_equal(world_facts(w).submitted, 1);
    assert_int_equal(world_facts(w).answered, 1);
    assert_int_equal(world_facts(w).doubt, 0);
}

static void a_result_with_the_code_unknown_is_not_in_doubt(void **state) {
    struct world *w = start(state, 1);
    world_result(w, ID(0), MRN_CODE_UNKNOWN);
    assert_int_equal(world_facts(w).answered, 1);
    assert_int_equal(world_facts(w).doubt, 0);
}

static void a_successor_may_be_of_an_earlier_level(void **state) {
    struct world *w = start(state, 0);
    gateway_core_change_cluster(w->core);
    w->vector_flags = 0;
    world_grant(w, 9, 0);
    world_submit(w, 1, 1);
    world_tick(w, 1);
    assert_int_equal(world_last(w, WIRE_TX)->body.flags, 0);
}

#define WORLD_TEST(test) cmocka_unit_test_setup_teardown(test, world_make, world_free)

int main(void) {
    const struct CMUnitTest tests[] = {WORLD_TEST(deferred_calls_are_sent_again_in_order),
                                       WORLD_TEST(a_range_resumes_only_without_a_gap),
                                       WORLD_TEST(a_seal_does_not_hide_a_deferral),
                                       WORLD_TEST(a_deferred_id_is_not_final_for_those_who_ask),
                                       WORLD_TEST(an_idle_client_reports_long_results_once),
                                       WORLD_TEST(a_report_counts_as_no_call),
                                       WORLD_TEST(a_result_with_the_code_unknown_is_not_in_doubt),
                                       WORLD_TEST(a_successor_may_be_of_an_earlier_level)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
