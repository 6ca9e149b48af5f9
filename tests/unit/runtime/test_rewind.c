/* Durable and external calls after an operator has moved logical time back. */
#include "agency.h"
#include "runtime/tasks/tasks.h"

#define HOUR (3600 * SECOND)
#define YEAR (8760 * HOUR)
#define MANY 600 /* more than two epochs' share of the pass */

static const char *path;

static struct feed *begin(uint32_t level) {
    struct runtime_config config = small_config();
    struct feed *feed = agency_feed(&config);
    orders_raise_level(feed, level);
    return feed;
}

static int try_rewind(struct feed *feed, uint16_t kind, uint64_t by_us) {
    const struct wire_order_head order = {kind, ++orders_nonce};
    feed->time_us -= by_us + 1;
    return orders_try(feed, &order, sizeof order);
}

static void rewind_by(struct feed *feed, uint64_t by_us) {
    const uint64_t service_us = tasks_service_us(feed->runtime);
    assert_int_equal(try_rewind(feed, WIRE_ORDER_REWIND, by_us), 0);
    assert_int_equal(tasks_service_us(feed->runtime), service_us);
}

static uint64_t book_sleep(struct feed *feed, uint64_t time_us) {
    return agency_book(feed, (struct trips_step[]){{TRIPS_STEP_SLEEP, time_us}, {0}});
}

static void assert_sleeps(const struct feed *feed, uint64_t id, uint64_t left_us) {
    const struct maroon_task task = tasks_get(feed->runtime, id);
    assert_int_equal(turn_kind(task.turn), TURN_TIME);
    assert_in_range(turn_at(task.turn) - feed->time_us, left_us - SECOND, left_us + SECOND);
    assert_true(task.begun_us <= feed->time_us && task.changed_us <= feed->time_us);
}

static void only_a_rewind_of_level_9_goes_back(void **state) {
    (void)state;
    for (uint32_t level = 8; level <= 9; level++) {
        struct feed *feed = begin(level);
        agency_later(feed, YEAR);
        assert_int_equal(
            try_rewind(feed, level == 8 ? WIRE_ORDER_REWIND : WIRE_ORDER_CONFIRM_JUMP, HOUR),
            MRN_ERR_MISMATCH);
        feed_free(feed);
    }
}

static void sleeps_keep_their_remaining_time(void **state) {
    struct feed *feed = begin(9);
    uint64_t ids[MANY];
    (void)state;
    const uint64_t older = book_sleep(feed, 2 * YEAR);
    agency_later(feed, YEAR);
    for (uint32_t i = 0; i < MANY; i++)
        ids[i] = book_sleep(feed, 3 * HOUR);
    agency_change(feed, ids[1], MAROON_CHANGE_PAUSE);
    agency_later(feed, HOUR);
    rewind_by(feed, YEAR);
    assert_true(turn_at(tasks_get(feed->runtime, ids[MANY - 1]).turn) > feed->time_us + YEAR);
    const uint64_t newer = book_sleep(feed, 5 * HOUR);
    struct runtime_config config = small_config();
    struct feed *copy = agency_feed(&config);
    orders_copy(feed, copy); /* in the middle of the pass */
    feed_free(feed);
    (void)agency_settle(copy, 0);
    agency_change(copy, ids[1], MAROON_CHANGE_RESUME);
    for (uint32_t i = 0; i < MANY; i++)
        assert_sleeps(copy, ids[i], 2 * HOUR);
    assert_sleeps(copy, older, 2 * YEAR - HOUR);
    assert_sleeps(copy, newer, 5 * HOUR);
    feed_free(copy);
}

static void a_second_rewind_interrupts_the_pass(void **state) {
    struct feed *feed = begin(9);
    uint64_t ids[MANY];
    (void)state;
    agency_later(feed, 2 * YEAR);
    for (uint32_t i = 0; i < MANY; i++)
        ids[i] = book_sleep(feed, HOUR);
    rewind_by(feed, YEAR);
    rewind_by(feed, 5 * HOUR);
    (void)agency_settle(feed, 0);
    for (uint32_t i = 0; i < MANY; i++)
        assert_sleeps(feed, ids[i], HOUR);
    feed_free(feed);
}

/* Service time is then ahead of logical time. */
static void timeouts_and_leases_of_a_cluster_that_began_in_the_future(void **state) {
    struct feed *feed = begin(9);
    (void)state;
    for (uint32_t i = 0; i < 10; i++)
        agency_later(feed, 20 * SECOND);
    const uint64_t id = agency_book(
        feed, (struct trips_step[]){{TRIPS_STEP_ASK, 5}, {TRIPS_STEP_LIMIT, 5 * SECOND}, {0}});
    const uint64_t ask = agency_take(feed, 1).id;
    const uint64_t due_us = runtime_due_us(feed->runtime);
    agency_later(feed, SECOND);
    rewind_by(feed, 100 * SECOND);
    (void)agency_settle(feed, 0);
    assert_int_equal(runtime_due_us(feed->runtime), due_us - 100 * SECOND);
    const struct maroon_ask seen = agency_asked(feed, ask);
    assert_in_range(feed->time_us - seen.begun_us, SECOND, 2 * SECOND);
    assert_in_range(feed->time_us - seen.first_claimed_us, SECOND, 2 * SECOND);
    agency_later(feed, 4 * SECOND);
    (void)agency_settle(feed, id);
    feed_free(feed);
}

static int open_machine(void **state) {
    (void)state;
    agency_open(path, path);
    return 0;
}

static int close_machine(void **state) {
    (void)state;
    agency_close();
    return 0;
}

int main(int argc, char **argv) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_a_rewind_of_level_9_goes_back),
        cmocka_unit_test(sleeps_keep_their_remaining_time),
        cmocka_unit_test(a_second_rewind_interrupts_the_pass),
        cmocka_unit_test(timeouts_and_leases_of_a_cluster_that_began_in_the_future),
    };
    path = argc > 1 ? argv[1] : "";
    return cmocka_run_group_tests(tests, open_machine, close_machine);
}
