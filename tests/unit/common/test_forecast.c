#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "common/forecast.h"

#define HOUR_S 3600
#define LIMIT 1000000

static void observe(struct forecast *forecast, uint64_t time_s, uint64_t value) {
    forecast_observe(forecast, time_s * 1000000, value);
}

static void test_steady_growth_counts_after_an_hour(void **state) {
    (void)state;
    struct forecast forecast = {0};
    for (uint64_t s = 0; s < HOUR_S; s++)
        observe(&forecast, s, 10 * s);
    assert_true(forecast_full_in_s(&forecast, 36000, LIMIT) == FORECAST_NEVER);
    observe(&forecast, HOUR_S, 36000);
    assert_int_equal(forecast_full_in_s(&forecast, 36000, LIMIT), 96400);
    assert_int_equal(forecast_full_in_s(&forecast, LIMIT + 1, LIMIT), 0);
    observe(&forecast, 0, 0);
    assert_true(forecast_full_in_s(&forecast, 0, LIMIT) == FORECAST_NEVER);
}

static void test_a_burst_never_counts(void **state) {
    (void)state;
    for (uint64_t start_s = 0; start_s < 2 * HOUR_S; start_s += 50) {
        struct forecast forecast = {0};
        for (uint64_t s = 0, value = 0; s < 4 * HOUR_S; s += 10) {
            value += s >= start_s && s < start_s + 600 ? 5000 : 1;
            observe(&forecast, s, value);
            assert_true(forecast_rate(&forecast) < 0.11);
        }
    }
}

static void test_counters_may_wrap_and_usage_may_shrink(void **state) {
    (void)state;
    struct forecast wrapping = {0}, shrinking = {0};
    for (uint64_t s = 0; s <= HOUR_S; s++) {
        observe(&wrapping, s, UINT64_MAX - 1000 + s);
        observe(&shrinking, s, LIMIT - s);
    }
    assert_int_equal(forecast_full_in_s(&wrapping, 0, 50), 50);
    assert_true(forecast_full_in_s(&shrinking, LIMIT - 1, LIMIT) == FORECAST_NEVER);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_steady_growth_counts_after_an_hour),
        cmocka_unit_test(test_a_burst_never_counts),
        cmocka_unit_test(test_counters_may_wrap_and_usage_may_shrink),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
