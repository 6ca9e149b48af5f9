/* How late durable calls are reported to be, when more steps are due than an epoch runs. */
#include "steps_cluster.h"

/* Runs epochs that are a second apart until no step is ready. Returns the greatest lateness. */
static uint64_t drain_backlog(struct cluster *c) {
    struct runtime_lateness_probe probe = {0};
    uint64_t most_us = 0;
    while (runtime_due_us(c->feed->runtime) <= c->feed->time_us) {
        const uint64_t late_us = runtime_calls_late_us(c->feed->runtime, &probe);
        most_us = late_us > most_us ? late_us : most_us;
        cluster_later(c, SECOND);
    }
    assert_int_equal(runtime_calls_late_us(c->feed->runtime, &probe), 0);
    return most_us;
}

static void test_a_backlog_of_any_kind_is_late(void **state) {
    (void)state;
    enum { CALLS = 2000 }; /* eight epochs' worth */
    const struct step kinds[][3] = {
        {{STEP_SLEEP, 1, 0}}, {{STEP_WATCH, 7, 0}, {STEP_WAIT, 0, 0}}, {{STEP_BEGIN, 0, 1}}};
    const struct step change[] = {{STEP_ADD, 7, 1}, {0}};
    for (size_t kind = 0; kind < sizeof kinds / sizeof kinds[0]; kind++) {
        struct cluster c = cluster_begin();
        for (int i = 0; i < CALLS; i++)
            steps_call(c.feed, "Run", kinds[kind]);
        steps_call(c.feed, "Once", change);
        feed_run(c.feed);
        cluster_later(&c, SECOND);
        assert_in_range(drain_backlog(&c), 4 * SECOND, 8 * SECOND);
        cluster_end(&c);
    }
}

static void test_a_line_that_moves_is_not_late(void **state) {
    (void)state;
    struct cluster c = cluster_begin();
    const struct step wakes[] = {{STEP_WATCH, 1, 0}, {STEP_WAIT, 0, 0},      {STEP_ADD, 1, 1},
                                 {STEP_COUNT, 0, 0}, {STEP_REPEAT, 0, 1000}, {0}};
    const struct step change[] = {{STEP_ADD, 1, 1}, {0}};
    cluster_begun(&c, wakes);
    cluster_begun(&c, wakes);
    steps_call(c.feed, "Once", change);
    feed_run(c.feed);
    assert_int_equal(drain_backlog(&c), SECOND);
    cluster_end(&c);
}

int main(int argc, char **argv) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_backlog_of_any_kind_is_late),
        cmocka_unit_test(test_a_line_that_moves_is_not_late),
    };
    assert_true(argc > 1);
    cluster_schema = argv[1];
    return cmocka_run_group_tests(tests, NULL, NULL);
}
