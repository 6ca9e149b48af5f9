/* The throttle in a model of a node: a load, a snapshot with a known duration, and a resource. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "dataplane/stages/throttle.h"
#include "proto/minmax.h"

#define MIB (UINT64_C(1) << 20)
#define MS UINT64_C(1000000)
#define START_NS (5000 * MS)

struct model {
    enum throttle_resource resource;
    uint64_t used_bytes, limit_bytes, offered_bytes_per_ms;
    uint64_t duration_ms;
    uint64_t silent_ms;     /* at its end, without progress */
    uint64_t waiting_bytes; /* the most that clients keep in flight */
    uint64_t ceiling_bytes; /* where the resource stops growing; 0: nowhere */
};

struct outcome {
    uint64_t used_bytes, held_ms, longest_hold_ms;
    uint64_t least_bytes, most_bytes; /* admitted in one tenth of the snapshot */
    bool was_overrun;
};

static struct outcome run(struct model model) {
    struct throttle throttle = {0};
    struct throttle_inputs inputs = {0};
    struct outcome outcome = {.used_bytes = model.used_bytes, .least_bytes = UINT64_MAX};
    uint64_t hold_ms = 0, queued_bytes = 0, before_bytes = model.used_bytes;
    inputs.resources[model.resource].limit_bytes = model.limit_bytes;
    for (uint64_t ms = 1; ms <= model.duration_ms; ms++) {
        const double progress = (double)ms / (double)(model.duration_ms - model.silent_ms);
        inputs.remaining_ns = throttle_remaining_ns(ms * MS, progress, false);
        inputs.resources[model.resource].used_bytes = outcome.used_bytes;
        (void)throttle_poll(&throttle, &inputs, START_NS + ms * MS);
        outcome.was_overrun |= throttle_is_overrun(&throttle, START_NS + ms * MS);

        queued_bytes = min_of(queued_bytes + model.offered_bytes_per_ms, model.waiting_bytes);
        hold_ms = throttle.is_holding ? hold_ms + 1 : 0;
        outcome.held_ms += throttle.is_holding;
        outcome.longest_hold_ms = max_of(outcome.longest_hold_ms, hold_ms);
        if (!throttle.is_holding) {
            outcome.used_bytes += queued_bytes;
            if (model.ceiling_bytes)
                outcome.used_bytes = min_of(outcome.used_bytes, model.ceiling_bytes);
            queued_bytes = 0;
        }
        if (ms % (model.duration_ms / 10) == 0) {
            outcome.least_bytes = min_of(outcome.least_bytes, outcome.used_bytes - before_bytes);
            outcome.most_bytes = max_of(outcome.most_bytes, outcome.used_bytes - before_bytes);
            before_bytes = outcome.used_bytes;
        }
    }

    inputs.remaining_ns = 0;
    (void)throttle_poll(&throttle, &inputs, START_NS + model.duration_ms * MS);
    assert_false(throttle.is_holding);
    return outcome;
}

/* Without a throttle, it would be full after 6 s. */
static const struct model overloaded = {.used_bytes = 256 * MIB,
                                        .limit_bytes = 320 * MIB,
                                        .offered_bytes_per_ms = 10000,
                                        .duration_ms = 60000,
                                        .waiting_bytes = 32768};

static void test_the_room_lasts_and_is_spent_evenly(void **state) {
    (void)state;
    for (enum throttle_resource resource = 0; resource < THROTTLE_RESOURCES; resource++)
        for (uint64_t duration_ms = 10000; duration_ms <= 160000; duration_ms *= 2) {
            struct model model = overloaded;
            model.resource = resource;
            model.duration_ms = duration_ms;
            const struct outcome outcome = run(model);
            assert_in_range(outcome.used_bytes, 304 * MIB, model.limit_bytes - MIB);
            assert_in_range(outcome.most_bytes, outcome.least_bytes, 3 * outcome.least_bytes);
            assert_false(outcome.was_overrun);
        }
}

static void test_the_room_outlasts_an_end_without_progress(void **state) {
    (void)state;
    struct model model = overloaded;
    model.silent_ms = model.duration_ms / 5;
    const struct outcome outcome = run(model);
    assert_true(outcome.used_bytes < model.limit_bytes);
    assert_true(outcome.longest_hold_ms * MS <= THROTTLE_HOLD_MAX_NS);
}

static void test_a_load_that_fits_is_not_held(void **state) {
    (void)state;
    struct model model = overloaded;
    model.offered_bytes_per_ms = 500;
    assert_int_equal(run(model).held_ms, 0);

    model = overloaded; /* any pace, within the lower half */
    model.limit_bytes = 2048 * MIB;
    assert_int_equal(run(model).held_ms, 0);

    model.limit_bytes = 0;
    assert_int_equal(run(model).held_ms, 0);
}

static void test_holds_stay_short_when_they_cannot_help(void **state) {
    (void)state;
    struct model model = overloaded;
    model.offered_bytes_per_ms = model.waiting_bytes = MIB;
    const struct outcome outcome = run(model);
    assert_int_equal(outcome.longest_hold_ms * MS, THROTTLE_HOLD_MAX_NS);
    assert_true(outcome.least_bytes > 0);
    assert_true(outcome.was_overrun);
}

/* Copies grow fastest at first, and then level off, because each page is copied only once. */
static void test_a_burst_with_room_to_spare_is_no_overrun(void **state) {
    (void)state;
    struct model model = overloaded;
    model.resource = THROTTLE_COPIES;
    model.limit_bytes = 800 * MIB;
    model.used_bytes = 400 * MIB;
    model.duration_ms = 10000;
    model.offered_bytes_per_ms = MIB;
    model.waiting_bytes = 32 * MIB;
    model.ceiling_bytes = 550 * MIB;
    struct outcome outcome = run(model);
    assert_true(outcome.held_ms >= 1000);
    assert_false(outcome.was_overrun);

    model.ceiling_bytes = 700 * MIB;
    assert_true(run(model).was_overrun);
}

static void test_a_queued_snapshot_adds_a_whole_duration(void **state) {
    (void)state;
    assert_int_equal(throttle_remaining_ns(1000 * MS, 0.25, true) -
                         throttle_remaining_ns(1000 * MS, 0.25, false),
                     4000 * MS);
    assert_true(throttle_remaining_ns(0, 0, false) > 0);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_room_lasts_and_is_spent_evenly),
        cmocka_unit_test(test_the_room_outlasts_an_end_without_progress),
        cmocka_unit_test(test_a_load_that_fits_is_not_held),
        cmocka_unit_test(test_holds_stay_short_when_they_cannot_help),
        cmocka_unit_test(test_a_burst_with_room_to_spare_is_no_overrun),
        cmocka_unit_test(test_a_queued_snapshot_adds_a_whole_duration),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
