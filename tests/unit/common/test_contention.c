/* When a polling thread decides that its core is contended. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/contention.h"

#define US UINT64_C(1000)
#define MS (1000 * US)
#define START_NS (5000 * MS)

/* Yields for `yield_ns` in every period in which the thread polls. Returns for how long it blocked instead. */
static uint64_t run(struct contention *c, uint64_t *now_ns, uint64_t duration_ns, uint64_t yield_ns,
                    uint64_t period_ns) {
    uint64_t blocked_ns = 0;
    for (uint64_t end_ns = *now_ns + duration_ns; *now_ns < end_ns; *now_ns += period_ns)
        if (contention_is_high(c, *now_ns))
            blocked_ns += period_ns;
        else
            contention_record(c, *now_ns, *now_ns + yield_ns);
    return blocked_ns;
}

static void test_other_pollers_and_rare_work_are_no_contention(void **state) {
    (void)state;
    struct contention c = {0};
    uint64_t now_ns = START_NS;
    assert_int_equal(run(&c, &now_ns, 1000 * MS, 18 * US, 20 * US), 0);
    assert_int_equal(run(&c, &now_ns, 1000 * MS, 500 * US, 5 * MS), 0);
}

static void test_a_busy_neighbor_ends_polling_until_it_stops(void **state) {
    (void)state;
    struct contention c = {0};
    uint64_t now_ns = START_NS;
    assert_in_range(run(&c, &now_ns, 10000 * MS, 200 * US, 400 * US), 9800 * MS, 10000 * MS);
    assert_in_range(run(&c, &now_ns, 2000 * MS, US, 20 * US), 0, CONTENTION_HOLD_MAX_NS);
    contention_record(&c, now_ns, now_ns + 5 * MS); /* a single burst starts over */
    now_ns += 5 * MS;
    assert_int_equal(run(&c, &now_ns, 1000 * MS, US, 20 * US), CONTENTION_WINDOW_NS);
}

static void test_a_thread_keeps_blocking_while_it_waits_for_a_core(void **state) {
    (void)state;
    struct contention c = {0};
    contention_record(&c, START_NS - 5 * MS, START_NS);
    contention_renew(&c, START_NS + 10 * MS, 3 * MS);
    assert_true(contention_is_high(&c, START_NS + 29 * MS));
    contention_renew(&c, START_NS + 30 * MS, MS);
    assert_false(contention_is_high(&c, START_NS + 30 * MS));
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_other_pollers_and_rare_work_are_no_contention),
        cmocka_unit_test(test_a_busy_neighbor_ends_polling_until_it_stops),
        cmocka_unit_test(test_a_thread_keeps_blocking_while_it_waits_for_a_core),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
