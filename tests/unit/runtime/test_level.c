/* The step to the next level: an epoch like any other, seen in the state, its hash and its snapshots. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdlib.h>
#include <string.h>

#include "maroon/error.h"
#include "runtime/snapshot/snapshot_format.h"
#include "support.h"

struct file {
    uint8_t bytes[8 << 20];
    size_t length_bytes;
};

static int file_write(void *user, const void *bytes, size_t length_bytes) {
    struct file *file = user;
    assert_true(length_bytes <= sizeof file->bytes - file->length_bytes);
    memcpy(file->bytes + file->length_bytes, bytes, length_bytes);
    file->length_bytes += length_bytes;
    return 0;
}

static int64_t file_read(void *user, uint64_t at_bytes, void *bytes, size_t room_bytes) {
    const struct file *file = user;
    size_t left = at_bytes < file->length_bytes ? file->length_bytes - at_bytes : 0;
    size_t count = left < room_bytes ? left : room_bytes;
    memcpy(bytes, file->bytes + (left ? at_bytes : 0), count);
    return (int64_t)count;
}

static int step(struct feed *feed, uint64_t level) {
    feed->controls[feed->control_count++] =
        (struct wire_control){WIRE_CONTROL_LEVEL, WIRE_RANGE_NONE, level};
    return feed_try(feed);
}

static void test_a_step_is_part_of_the_state(void **state) {
    (void)state;
    struct runtime_config config = small_config();
    struct feed *feed = feed_new(&config), *other = feed_new(&config);
    struct file *file = calloc(1, sizeof *file);
    struct runtime_snapshot_info info;
    assert_non_null(file);
    assert_int_equal(runtime_level(feed->runtime), 3);
    feed_open(feed, 1, 7);
    feed->next_id = wire_tx_id(1, 0);
    feed_deposit(feed, 5, 100);
    feed_run(feed);
    assert_int_equal(step(feed, 4), 0);
    assert_int_equal(runtime_level(feed->runtime), 4);
    assert_int_equal(feed_ask_balance(feed, 5), 100);

    assert_int_equal(runtime_snapshot_write(feed->runtime, file_write, file, &info), 0);
    assert_int_equal(((struct snapshot_head *)(void *)file->bytes)->format_version, 4);
    struct runtime_source source = {file_read, file, file->length_bytes};
    assert_int_equal(runtime_restore(other->runtime, &source, NULL, &info), 0);
    assert_int_equal(info.level, 4);
    assert_int_equal(runtime_level(other->runtime), 4);
    assert_same_hash(runtime_state_hash(other->runtime), runtime_state_hash(feed->runtime));
    free(file);
    feed_free(feed);
    feed_free(other);
}

static void test_steps_follow_each_other_as_far_as_they_are_known(void **state) {
    (void)state;
    struct runtime_config config = small_config();
    struct feed *feed = feed_new(&config);
    assert_int_equal(step(feed, WIRE_LEVEL_FIRST + 2), MRN_ERR_MISMATCH);
    feed_free(feed);
    feed = feed_new(&config);
    for (uint32_t level = WIRE_LEVEL_FIRST + 1; level <= wire_level_newest; level++)
        assert_int_equal(step(feed, level), 0);
    assert_int_equal(runtime_level(feed->runtime), wire_level_newest);
    assert_int_equal(step(feed, wire_level_newest + 1), MRN_ERR_UNSUPPORTED);
    feed_free(feed);
}

static enum wire_drop check(struct wire_control control, uint32_t control_count) {
    uint8_t bytes[WIRE_EPOCH_MAX_BYTES] = {0};
    const struct wire_epoch_head head = {
        .seq = 1, .term = 1, .control_count = (uint8_t)control_count};
    memcpy(bytes, &head, sizeof head);
    for (uint32_t i = 0; i < control_count; i++)
        memcpy(bytes + sizeof head + i * sizeof control, &control, sizeof control);
    return wire_epoch_check(bytes, wire_epoch_bytes(control_count, 0));
}

/* From that level on, an epoch of its own, with a value that is within bounds. */
static void test_a_setting_is_an_epoch(void **state) {
    (void)state;
    struct wire_control control = {WIRE_CONTROL_SETTING, WIRE_RANGE_NONE,
                                   wire_setting_pack(WIRE_SETTING_results_kept, 77)};
    assert_int_equal(check(control, 1), WIRE_DROP_NONE);
    assert_int_equal(check(control, 2), WIRE_DROP_FRAME_VALUE);
    const uint64_t wrong[] = {wire_setting_pack(WIRE_SETTING_results_kept, 0), 77,
                              wire_setting_pack(WIRE_SETTING_results_kept, (1 << 20) + 1),
                              UINT64_MAX};
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++)
        assert_int_equal(check((struct wire_control){control.kind, control.range, wrong[i]}, 1),
                         WIRE_DROP_FRAME_VALUE);

    struct runtime_config config = small_config();
    config.results_kept = 16;
    struct feed *feed = feed_new(&config);
    feed->controls[feed->control_count++] = control;
    assert_int_equal(feed_try(feed), MRN_ERR_INVALID); /* of a level that has none */
    feed_free(feed);
    feed = feed_new(&config);
    assert_int_equal(step(feed, 4), 0);
    feed->controls[feed->control_count++] = control;
    assert_int_equal(feed_try(feed), 0);
    struct wire_setting_fact fact;
    runtime_setting_fact(feed->runtime, WIRE_SETTING_results_kept, &fact);
    assert_int_equal(fact.value, 77);
    feed_free(feed);
}

static uint64_t propose(struct feed *feed, uint32_t number, uint64_t value) {
    struct wire_setting_fact fact;
    feed->controls[feed->control_count++] = (struct wire_control){
        WIRE_CONTROL_SETTING, WIRE_RANGE_NONE, wire_setting_pack(number, value)};
    assert_int_equal(feed_try(feed), 0);
    runtime_setting_fact(feed->runtime, number & ~WIRE_SETTING_INITIAL, &fact);
    return fact.value;
}

static void test_an_initial_value_never_replaces_one_that_was_set(void **state) {
    (void)state;
    const uint32_t keep = WIRE_SETTING_DUMP_KEEP, span = WIRE_SETTING_idempotency_span_s;
    struct runtime_config config = small_config();
    struct feed *feed = feed_new(&config);
    for (uint32_t level = WIRE_LEVEL_FIRST + 1; level < level_of(FEATURE_MEMORY_BUDGET); level++)
        assert_int_equal(step(feed, level), 0);
    assert_int_equal(propose(feed, keep, 3), 0);
    assert_int_equal(step(feed, level_of(FEATURE_MEMORY_BUDGET)), 0);
    assert_int_equal(propose(feed, keep | WIRE_SETTING_INITIAL, 100), 100);
    assert_int_equal(propose(feed, keep, 0), 0);
    assert_int_equal(propose(feed, keep | WIRE_SETTING_INITIAL, 100), 0);
    assert_int_equal(propose(feed, span, 5), 5);
    assert_int_equal(propose(feed, span | WIRE_SETTING_INITIAL, 100), 5);
    feed_free(feed);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_step_is_part_of_the_state),
        cmocka_unit_test(test_a_setting_is_an_epoch),
        cmocka_unit_test(test_an_initial_value_never_replaces_one_that_was_set),
        cmocka_unit_test(test_steps_follow_each_other_as_far_as_they_are_known),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
