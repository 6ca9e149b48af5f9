/* From level 9 on, an external call reserves room for its response only while it is claimed. */
#include "agency.h"
#include "runtime/capacity.h"
#include "runtime/tasks/tasks.h"

#define MIB (UINT64_C(1) << 20)

enum { ONE = 11, TWO = 22 }; /* gateways */

static const struct trips_step FETCH[] = {{TRIPS_STEP_FETCH, 1}, {0}}; /* reserves 64 KiB */

static struct feed *begin(uint32_t level, uint64_t state_bytes) {
    struct runtime_config config = small_config();
    struct feed *feed = agency_feed(&config);
    orders_raise_level(feed, level);
    assert_int_equal(runtime_setting(feed->runtime, WIRE_SETTING_state_bytes, state_bytes), 0);
    return feed;
}

static uint64_t claimed_bytes(const struct feed *feed) {
    return tasks_head(feed->runtime)->claimed_bytes;
}

static void answer(struct feed *feed, uint64_t ask, uint64_t gateway, enum maroon_outcome outcome) {
    static struct maroon_answer_request request;
    request = (struct maroon_answer_request){.ask = ask, .gateway = gateway, .outcome = outcome};
    assert_false(agency_answer(feed, &request));
}

static void test_every_end_of_a_claim_releases_its_room(void **state) {
    struct feed *feed = begin(level_of(FEATURE_ADMISSION), MIB);
    const uint64_t room_bytes = pieces_room(TASKS_RESERVED_MAX_BYTES);
    (void)state;
    uint64_t id = agency_book(feed, FETCH);
    assert_true(tasks_head(feed->runtime)->reserved_bytes < 4096);
    uint64_t ask = agency_take(feed, ONE).id;
    assert_int_equal(claimed_bytes(feed), room_bytes);
    answer(feed, ask, ONE, MAROON_OUTCOME_LEFT);
    assert_int_equal(claimed_bytes(feed), 0);
    (void)agency_take(feed, ONE);
    answer(feed, ask, ONE, MAROON_OUTCOME_UNKNOWN);
    assert_int_equal(claimed_bytes(feed), 0);
    agency_later(feed, 2 * SECOND);
    (void)agency_take(feed, ONE);
    agency_later(feed, 11 * SECOND); /* the lease ends */
    (void)agency_take(feed, TWO);
    assert_int_equal(claimed_bytes(feed), room_bytes);
    answer(feed, ask, TWO, MAROON_OUTCOME_ANSWERED);
    assert_int_equal(agency_settle(feed, id)->code, MRN_CODE_OK);
    id = agency_book(feed, FETCH);
    (void)agency_take(feed, ONE);
    agency_change(feed, id, MAROON_CHANGE_CANCEL);
    assert_int_equal(tasks_head(feed->runtime)->reserved_bytes, 0);
    feed_free(feed);
}

static void test_a_call_of_level_8_keeps_its_reservation(void **state) {
    struct feed *feed = begin(level_of(FEATURE_ADMISSION) - 1, MIB);
    (void)state;
    uint64_t id = agency_book(feed, FETCH);
    const uint64_t reserved_bytes = tasks_head(feed->runtime)->reserved_bytes;
    orders_raise_level(feed, level_of(FEATURE_ADMISSION));
    uint64_t ask = agency_take(feed, ONE).id;
    assert_int_equal(tasks_head(feed->runtime)->reserved_bytes, reserved_bytes);
    answer(feed, ask, ONE, MAROON_OUTCOME_ANSWERED);
    assert_int_equal(agency_settle(feed, id)->code, MRN_CODE_OK);
    assert_int_equal(tasks_head(feed->runtime)->reserved_bytes, 0);
    feed_free(feed);
}

static void test_claims_wait_for_room(void **state) {
    struct feed *feed = begin(level_of(FEATURE_ADMISSION), 64 * MIB);
    struct runtime_capacity capacity;
    (void)state;
    for (uint32_t i = 1; i <= 15000; i++) {
        (void)agency_submit(feed, FETCH);
        if (i % 1000 == 0)
            assert_int_equal(feed_try(feed), 0);
    }
    assert_int_equal(tasks_head(feed->runtime)->living, 15000);
    uint64_t first = agency_take(feed, ONE).id;
    while (agency_claimed(feed, ONE) > 0)
        ;
    runtime_capacity(feed->runtime, &capacity);
    assert_in_range(capacity.state_used_bytes, 87 * MIB, 88 * MIB);
    assert_int_equal(agency_waiting(feed), 0);
    answer(feed, first, ONE, MAROON_OUTCOME_ANSWERED);
    assert_int_equal(agency_claimed(feed, ONE), 1);
    feed_free(feed);
}

static void test_expired_leases_do_not_block_a_line(void **state) {
    struct feed *feed = begin(level_of(FEATURE_LINES), 4 * MIB);
    struct maroon_claim_request request = {
        .gateway = TWO, .max = 10, .line = 1, .services_count = 1};
    (void)state;
    for (uint32_t i = 0; i < 800; i++)
        (void)agency_submit(feed, FETCH);
    assert_int_equal(feed_try(feed), 0);
    const struct maroon_ask first = agency_take(feed, ONE);
    request.services[0] = wire_name_id(first.service, strlen(first.service));
    while (agency_claimed(feed, ONE) > 0)
        ;
    assert_true(claimed_bytes(feed) < UINT64_C(700) * TASKS_RESERVED_MAX_BYTES);

    agency_later(feed, 11 * SECOND);
    (void)agency_claim(feed, &request); /* one claim sorts only 500 calls */
    assert_int_equal(agency_claim(feed, &request).asks_count, 10);
    feed_free(feed);
}

static void test_a_skip_releases_the_request_of_an_ended_call(void **state) {
    static const struct trips_step STEPS[] = {{TRIPS_STEP_SLEEP, 1}, {TRIPS_STEP_ASK, 1}, {0}};
    struct feed *feed = begin(level_of(FEATURE_SETTLED_WRITES), MIB);
    (void)state;
    const uint64_t id = agency_book(feed, STEPS);
    agency_later(feed, 2 * SECOND);
    assert_int_equal(tasks_head(feed->runtime)->living, 0);

    const uint64_t ask = agency_take(feed, ONE).id;
    assert_int_equal(agency_change_step(feed, id, MAROON_CHANGE_SKIP, ask), 1);
    assert_int_equal(claimed_bytes(feed), 0);
    feed_free(feed);
}

int main(int argc, char **argv) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_every_end_of_a_claim_releases_its_room),
        cmocka_unit_test(test_a_call_of_level_8_keeps_its_reservation),
        cmocka_unit_test(test_claims_wait_for_room),
        cmocka_unit_test(test_expired_leases_do_not_block_a_line),
        cmocka_unit_test(test_a_skip_releases_the_request_of_an_ended_call),
    };
    assert_true(argc > 1);
    agency_open(argv[1], argv[1]);
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    agency_close();
    return failed;
}
