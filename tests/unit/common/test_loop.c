/* The timers of a loop: many of them, set, moved and cleared in any order. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/loop.h"

#define TIMERS 5000
#define CHANGES 50000

static struct loop *loop;
static struct entry {
    struct loop_timer timer;
    bool expected;
} entries[TIMERS];
static uint32_t expected_count, changes_left = CHANGES;
static uint64_t last_due_ns;

static uint32_t draw(uint32_t bound) {
    static uint64_t state = 1;
    state = state * UINT64_C(6364136223846793005) + 1;
    return (uint32_t)(state >> 33) % bound;
}

static void fire(void *context);

static void change_any(void) {
    struct entry *entry = &entries[draw(TIMERS)];
    expected_count -= entry->expected;
    entry->expected = draw(4) != 0;
    expected_count += entry->expected;
    if (entry->expected)
        loop_timer_set(loop, &entry->timer, draw(20), fire, entry);
    else
        loop_timer_clear(loop, &entry->timer);
}

static void fire(void *context) {
    struct entry *entry = context;
    assert_true(entry->expected && !entry->timer.set);
    assert_in_range(entry->timer.due_ns, last_due_ns, loop_now_ns(loop));
    last_due_ns = entry->timer.due_ns;
    entry->expected = false;
    expected_count--;
    for (int i = 0; i < 3 && changes_left; i++, changes_left--)
        change_any();
}

static void test_each_timer_fires_once_and_in_order(void **state) {
    (void)state;
    loop = loop_create();
    for (uint32_t i = 0; i < 2 * TIMERS; i++)
        change_any();
    while (expected_count)
        loop_run_once(loop, 1000);
    assert_int_equal(changes_left, 0);
    loop_destroy(loop);
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_each_timer_fires_once_and_in_order)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
