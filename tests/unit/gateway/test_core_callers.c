/* Callers in the gateway core. One gateway serves many callers, so a frame that was meant for one of
 * them, or for the gateway itself, must not answer the query of another. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "proto/retired.h"
#include "tests/unit/gateway/fixture.h"

#define RANGE 5
#define ID ((uint64_t)RANGE << WIRE_RANGE_SHIFT)
#define AUTHORIZED (WIRE_RESULT_HAS_CALLER | WIRE_RESULT_AUTHORIZED)

static const struct mrn_gateway_caller ann = {sizeof "ann\0", "ann\0"},
                                       bob = {sizeof "bob\0", "bob\0"};

static void submit(struct world *w, uint32_t length_bytes) {
    static const uint8_t payload[2 * WIRE_BODY_SENT_BYTES];
    uint64_t id;
    world_grant(w, RANGE, 0);
    world_vector(w, 0, 1, RANGE, 0, 0, 100);
    assert_int_equal(gateway_core_submit_traced(w->core, w->now_us, &ann, NULL, 0, 1, 2, payload,
                                                length_bytes, NULL, NULL, NULL, &id),
                     0);
    world_tick(w, 1);
}

/* Returns the query's nonce. */
static uint64_t query(struct world *w, const struct mrn_gateway_caller *caller) {
    gateway_core_query_as(w->core, w->now_us, caller, ID, OWNER);
    assert_int_equal(w->sent[w->sent_count - 1].kind, caller ? WIRE_TX_QUERY_AS : WIRE_TX_QUERY);
    return w->sent[w->sent_count - 1].nonce;
}

static void give_piece(struct world *w, uint8_t flags, uint64_t nonce, uint32_t total_bytes,
                       uint32_t offset_bytes) {
    uint8_t bytes[sizeof(struct wire_result) + 1] = {0};
    struct wire_result result = {.id = ID,
                                 .epoch_seq = 3,
                                 .logical_time_us = nonce,
                                 .owner_mark = OWNER,
                                 .total_bytes = total_bytes,
                                 .offset_bytes = offset_bytes};
    memcpy(bytes, &result, sizeof result);
    (void)gateway_core_frame(w->core, w->now_us, 0,
                             &(struct wire_frame){WIRE_RESULT, flags, sizeof bytes, bytes});
}

static void give(struct world *w, uint8_t flags, uint64_t nonce) {
    give_piece(w, flags, nonce, 1, 0);
}

static void withhold(struct world *w, uint64_t nonce) {
    struct wire_tx_state state = {ID, nonce, WIRE_TX_EXPIRED, OWNER};
    struct wire_frame frame = {WIRE_TX_STATE, WIRE_TX_STATE_WITHHELD, sizeof state,
                               (const uint8_t *)&state};
    (void)gateway_core_frame(w->core, w->now_us, 0, &frame);
}

static void test_the_caller_takes_room_in_the_first_part(void **state) {
    struct world *w = *state;
    submit(w, WIRE_BODY_SENT_BYTES - (uint32_t)sizeof(struct wire_body_header) -
                  caller_prefix_bytes(&ann) + 1);
    assert_int_equal(world_count(w, WIRE_TX), 2 * 3);
    for (uint32_t i = 0; i < w->sent_count; i++)
        if (w->sent[i].kind == WIRE_TX)
            assert_int_equal(w->sent[i].body.flags, w->sent[i].id == ID ? WIRE_BODY_CALLER : 0);
}

/* Returns the flags of the first part, of a traced transaction that must have this many parts. */
static uint16_t submit_traced(struct world *w, uint32_t length_bytes, uint32_t part_count) {
    static const uint8_t payload[2 * WIRE_BODY_SENT_BYTES];
    static const struct wire_trace_context trace = {.ids = {{1}, {2}}};
    const uint32_t before = w->sent_count, sent_before = world_count(w, WIRE_TX);
    uint16_t flags = 0;
    uint64_t id;
    assert_int_equal(gateway_core_submit_traced(w->core, w->now_us, NULL, &trace, 0, 1, 2, payload,
                                                length_bytes, NULL, NULL, NULL, &id),
                     0);
    world_tick(w, 1);
    assert_int_equal(world_count(w, WIRE_TX) - sent_before, 3 * part_count);
    for (uint32_t i = before; i < w->sent_count; i++)
        if (w->sent[i].kind == WIRE_TX && w->sent[i].id == id)
            flags = w->sent[i].body.flags;
    return flags;
}

static void test_a_trace_adds_no_part_to_the_largest_request(void **state) {
    struct world *w = *state;
    const uint32_t room = WIRE_BODY_SENT_BYTES - (uint32_t)sizeof(struct wire_body_header);
    world_grant(w, RANGE, 0);
    world_vector(w, 0, 1, RANGE, 0, 0, 100);
    gateway_core_allow(w->core, 2 * room, 100);
    assert_int_equal(submit_traced(w, room, 2), WIRE_BODY_TRACE);
    assert_int_equal(submit_traced(w, 2 * room - sizeof(struct wire_trace), 2), WIRE_BODY_TRACE);
    assert_int_equal(submit_traced(w, 2 * room, 2), 0);
}

static void test_a_query_leaves_the_transaction_alone(void **state) {
    struct world *w = *state;
    submit(w, 10);
    withhold(w, query(w, &bob));
    assert_true(w->state_count == 1 && w->state.withheld);
    give(w, AUTHORIZED, query(w, &ann));
    assert_true(w->state_count == 2 && w->state.outcome == WIRE_TX_EXECUTED && w->state.has_caller);
    assert_int_equal(w->done_count, 0);
    give(w, WIRE_RESULT_HAS_CALLER, 99);
    assert_true(w->done_count == 1 && w->done[0].code == 0);
}

static void test_answers_for_others_do_not_count(void **state) {
    struct world *w = *state;
    uint64_t anns = query(w, &ann), bobs = query(w, &bob);
    give(w, AUTHORIZED, anns);
    give(w, WIRE_RESULT_HAS_CALLER,
         bobs); /* for the range's owner, at a time that looks like a nonce */
    assert_int_equal(w->state_count, 0);
    anns = query(w, &ann);
    withhold(w, bobs);
    withhold(w, 0);
    assert_int_equal(w->state_count, 0);
    give(w, AUTHORIZED, anns);
    assert_true(w->state_count == 1 && w->state.length_bytes == 1);
}

static void test_an_anonymous_query_at_the_owner(void **state) {
    struct world *w = *state;
    (void)query(w, NULL);
    give(w, WIRE_RESULT_HAS_CALLER, 99);
    assert_true(w->state.withheld && w->state.outcome == WIRE_TX_EXPIRED && !w->state.length_bytes);
    (void)query(w, &ann);
    give(w, 0, 99);
    assert_true(w->state_count == 2 && !w->state.withheld && !w->state.has_caller);
}

static void test_pieces_are_not_inherited(void **state) {
    struct world *w = *state;
    uint64_t anns = query(w, &ann);
    give_piece(w, AUTHORIZED, anns, 2, 0);
    world_tick(w, 10000);
    assert_int_equal(world_last(w, WIRE_TX_QUERY_AS)->offset, 1);
    (void)query(w, &bob);
    assert_int_equal(world_last(w, WIRE_TX_QUERY_AS)->offset, 0);
    give_piece(w, AUTHORIZED, anns, 2, 1);
    assert_int_equal(w->state_count, 0);
}

#define WORLD_TEST(name) cmocka_unit_test_setup_teardown(name, world_make, world_free)

int main(void) {
    const struct CMUnitTest tests[] = {
        WORLD_TEST(test_the_caller_takes_room_in_the_first_part),
        WORLD_TEST(test_a_trace_adds_no_part_to_the_largest_request),
        WORLD_TEST(test_a_query_leaves_the_transaction_alone),
        WORLD_TEST(test_answers_for_others_do_not_count),
        WORLD_TEST(test_an_anonymous_query_at_the_owner),
        WORLD_TEST(test_pieces_are_not_inherited),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
