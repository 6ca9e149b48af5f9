/* The standby has the stages only during a long call, and never together with the execution thread. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <poll.h>
#include <unistd.h>

#include "common/clock.h"
#include "dataplane/net/net.h"
#include "dataplane/stages/standby.h"

static struct standby standby;
static struct sleeper sleeper;
static _Atomic uint32_t users, overlaps, takeovers;

void net_thread_short_turns(void) {}

static uint64_t now_ns(void) {
    return clock_read_ns(CLOCK_MONOTONIC);
}

static void enter_stages(void) {
    overlaps += atomic_fetch_add(&users, 1) != 0;
}

static void use_stages(uint32_t duration_us) {
    enter_stages();
    usleep(duration_us);
    users--;
}

/* It sleeps without a timeout, so a lost wake-up hangs the test. */
static void stand_in(void *context) {
    (void)context;
    if (!standby_is_needed(&standby, now_ns()))
        return;
    enter_stages();
    takeovers++;
    for (bool needed = true; needed;) {
        sleeper_begin(&sleeper);
        needed = standby_is_needed(&standby, now_ns());
        sleeper_end(&sleeper, needed && poll(&(struct pollfd){sleeper.fd, POLLIN, 0}, 1, -1) > 0);
    }
    usleep(200); /* the rest of a pass */
    users--;
}

static void run_until_taken_over(uint32_t before) {
    while (takeovers == before)
        usleep(100);
}

static int start(void **state) {
    (void)state;
    standby = (struct standby){0};
    takeovers = 0;
    return sleeper_open(&sleeper) || standby_start(&standby, &sleeper, stand_in, NULL);
}

static int stop(void **state) {
    (void)state;
    standby_stop(&standby);
    sleeper_close(&sleeper);
    return overlaps != 0;
}

/* The timer expires at any point: while the stages are lent, held or owned. */
static void test_every_long_call_is_covered(void **state) {
    (void)state;
    for (uint32_t i = 0; i < 40; i++) {
        standby_lend(&standby);
        assert_true(standby_hold(&standby));
        use_stages(i % 5 * 1000);
        for (uint32_t call = 0; call < i % 3; call++) {
            const uint32_t before = takeovers;
            standby_release(&standby);
            run_until_taken_over(before);
            assert_true(standby_hold(&standby));
            use_stages(100);
        }
        standby_release(&standby);
        standby_reclaim(&standby);
        assert_false(standby_hold(&standby));
        use_stages(i % 4 * 1200);
        if (i % 8 < 4)
            standby_idle(&standby, now_ns());
    }
    assert_true(takeovers >= 39);
}

static void test_a_hung_call_is_not_covered(void **state) {
    (void)state;
    standby_lend(&standby);
    const uint64_t call_ns = atomic_load(&standby.call_ns);
    assert_int_equal(standby_long_call_ns(&standby, call_ns - 1), 0);
    assert_int_equal(standby_long_call_ns(&standby, call_ns + STANDBY_CALL_LONG_NS - 1), 0);
    assert_int_equal(standby_long_call_ns(&standby, call_ns + STANDBY_CALL_MAX_NS), 0);
    const _Atomic uint32_t work_limit = UINT32_MAX;
    const struct standby metered = {.call_ns = call_ns, .work_limit = &work_limit};
    const uint64_t max_ns = STANDBY_CALL_MAX_NS + UINT32_MAX * STANDBY_WORK_UNIT_MAX_NS;
    assert_int_equal(standby_long_call_ns(&metered, call_ns + max_ns - 1), max_ns - 1);
    assert_int_equal(standby_long_call_ns(&metered, call_ns + max_ns), 0);
    run_until_taken_over(0);
    atomic_store(&standby.call_ns, now_ns() - STANDBY_CALL_MAX_NS);
    sleeper_wake(&sleeper);
    while (atomic_load(&standby.state) != STANDBY_LENT)
        usleep(100);
    standby_reclaim(&standby);
    standby_next_call(&standby, now_ns() - STANDBY_CALL_LONG_NS); /* nothing is lent */
    assert_int_equal(standby_long_call_ns(&standby, now_ns()), 0);
}

static void test_a_waiting_call_is_never_hung(void **state) {
    (void)state;
    const uint64_t long_ago_ns = now_ns() - STANDBY_CALL_MAX_NS;
    standby_lend(&standby);
    standby_wait_begin(&standby);
    atomic_store(&standby.call_ns, long_ago_ns);
    assert_true(standby_long_call_ns(&standby, now_ns()) >= STANDBY_CALL_MAX_NS);
    standby_wait_end(&standby);
    assert_false(standby_is_waiting(&standby));
    assert_true(atomic_load(&standby.call_ns) >= long_ago_ns + STANDBY_CALL_MAX_NS);
    standby_reclaim(&standby);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_every_long_call_is_covered, start, stop),
        cmocka_unit_test_setup_teardown(test_a_hung_call_is_not_covered, start, stop),
        cmocka_unit_test_setup_teardown(test_a_waiting_call_is_never_hung, start, stop)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
