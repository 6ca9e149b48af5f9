/* The lookahead and the readahead find the rows that calls use, and change no result.
 *
 *   test_runtime_prefetch basket.wasm */
#include "support.h"

#include <stdio.h>

#include "runtime/internal.h"

enum { BASKETS = 1024, LINES = 8, REQUEST_BYTES = 256, NOTE_BYTES = 300 };
static const char SERVICE[] = "basket.v1.Basket";

/* Baskets whose numbers are BASKETS apart have the same products. */
static size_t write_request(uint8_t *bytes, uint32_t basket) {
    uint8_t *at = bytes + feed_put_number(bytes, 1, basket);
    for (uint32_t i = 0; i < LINES; i++) {
        int length = snprintf((char *)at + 4, 21, "product-%u", basket % BASKETS * LINES + i);
        memcpy(at, (uint8_t[]){2 << 3 | 2, (uint8_t)(length + 2), 1 << 3 | 2, (uint8_t)length}, 4);
        at += 4 + length;
    }
    return (size_t)(at - bytes);
}

/* One epoch of calls for consecutive baskets, each of which must return `sold`. */
static void run(struct feed *feed, const char *method, uint32_t first, uint32_t count,
                uint8_t sold) {
    uint8_t bytes[REQUEST_BYTES];
    for (uint32_t i = 0; i < count; i++)
        feed_call(feed, SERVICE, method, bytes, write_request(bytes, first + i));
    feed_run(feed);
    for (uint32_t i = 0; i < count; i++) {
        assert_int_equal(feed_code(feed, i), MRN_CODE_OK);
        assert_int_equal(feed->results[i].length_bytes > 0 ? feed->results[i].bytes[1] : 0, sold);
    }
}

static int setup(void **state) {
    struct runtime_config config;
    runtime_config_defaults(&config);
    config.applications = applications_list(&config.application_count);
    struct feed *feed = feed_new(&config);
    feed_open(feed, 0, 1);
    run(feed, "Fill", 0, BASKETS, LINES);
    *state = feed;
    return 0;
}

static int teardown(void **state) {
    feed_free(*state);
    return 0;
}

static void keys_are_predicted_from_nested_messages(void **state) {
    struct feed *feed = *state;
    assert_int_equal(feed->runtime->lookahead.found_count, 0); /* all rows were new */
    feed->pauses = 3;
    run(feed, "Fill", BASKETS, 100, 2 * LINES);
    assert_int_equal(feed->runtime->lookahead.found_count, 100 * LINES);
}

static void rules_that_stop_holding_are_dropped(void **state) {
    struct feed *feed = *state;
    assert_true(feed->runtime->lookahead.rule_count > 0);
    for (uint32_t i = 0; i < 3000; i++)
        feed_call(feed, SERVICE, "Fill", "", 0);
    feed_run(feed);
    assert_int_equal(feed->runtime->lookahead.rule_count, 0);
}

static void malformed_requests_give_the_same_state_without_rules(void **state) {
    void *other;
    setup(&other);
    struct feed *feeds[] = {*state, other};
    memset(&feeds[1]->runtime->lookahead, 0, sizeof(struct lookahead));
    for (uint32_t f = 0; f < 2; f++) {
        for (uint32_t i = 0; i < 2000; i++) {
            uint8_t bytes[REQUEST_BYTES];
            size_t length_bytes = write_request(bytes, BASKETS + i);
            bytes[i % length_bytes] = (uint8_t)(i * 37);
            feed_call(feeds[f], SERVICE, "Fill", bytes, length_bytes - i % 3);
        }
        feed_run(feeds[f]);
    }
    assert_true(feeds[0]->runtime->lookahead.found_count > 0);
    assert_same_hash(runtime_state_hash(feeds[0]->runtime), runtime_state_hash(feeds[1]->runtime));
    teardown(&other);
}

static void references_of_sequential_rows_are_prefetched(void **state) {
    struct feed *feed = *state;
    run(feed, "Sum", 0, 100, LINES);
    assert_true(feed->runtime->rows.readahead.found_count >= UINT64_C(99) * LINES);
}

static void deletes_move_rows_during_sequential_reads(void **state) {
    run(*state, "Sum", BASKETS - 10, 9, LINES);
    run(*state, "Clear", BASKETS - 1, 1, LINES);
    run(*state, "Clear", 0, 100, LINES);
    run(*state, "Sum", 0, 100, 0);
    run(*state, "Sum", 100, BASKETS - 101, LINES);
}

static void a_change_to_any_byte_of_a_string_is_validated(void **state) {
    uint8_t bytes[REQUEST_BYTES];
    run(*state, "Spoil", 1, NOTE_BYTES, 0);
    feed_call(*state, SERVICE, "Spoil", bytes, write_request(bytes, 0));
    feed_run(*state);
    assert_int_equal(feed_code(*state, 0), MRN_CODE_INTERNAL);
}

int main(int argument_count, char **arguments) {
    char error[APPLICATIONS_ERROR_BYTES] = "usage: test_runtime_prefetch basket.wasm";
    if (argument_count != 2 || !applications_choose(arguments[1], error) ||
        !applications_prepare(NULL, error)) {
        fprintf(stderr, "%s\n", error);
        return 2;
    }
#define TEST(function) cmocka_unit_test_setup_teardown(function, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(keys_are_predicted_from_nested_messages),
        TEST(rules_that_stop_holding_are_dropped),
        TEST(malformed_requests_give_the_same_state_without_rules),
        TEST(references_of_sequential_rows_are_prefetched),
        TEST(deletes_move_rows_during_sequential_reads),
        TEST(a_change_to_any_byte_of_a_string_is_validated),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
