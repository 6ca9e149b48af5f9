/* The ids of durable calls, at the ends of their range. */
#include "runtime/tasks/ids.h"
#include "steps_cluster.h"

struct walked {
    struct runtime *runtime;
    uint64_t from, ids[8];
    uint32_t count;
};

static void walk_calls(void *user) {
    struct walked *walked = user;
    struct tasks_walk walk = tasks_walk_from(walked->runtime, walked->from);
    for (struct maroon_task task; walked->count < 8 && tasks_walk_next(&walk, &task);)
        walked->ids[walked->count++] = task.id;
}

static void test_ids_fit_in_int64_from_level_10(void **state) {
    (void)state;
    struct cluster c = cluster_begin();
    const struct step sleeps[] = {{STEP_SLEEP, SECOND, 0}, {0}};
    const struct step begins[] = {{STEP_BEGIN, SECOND, 5}, {0}};
    orders_raise_level(c.feed, 9);
    const uint64_t client = cluster_begun(&c, sleeps);
    feed_open(c.feed, wire_tx_range(CALL_IDS_FIRST), 7);
    c.feed->next_id = CALL_IDS_FIRST;
    steps_call(c.feed, "Once", begins);
    const uint64_t pinned = cluster_begun(&c, sleeps); /* the id that the counter reaches next */

    orders_raise_level(c.feed, 10);
    steps_call(c.feed, "Once", begins);
    const uint64_t refused = steps_call(c.feed, "Run", sleeps);
    feed_run(c.feed);
    assert_int_equal(feed_result(c.feed, refused)->code, MRN_CODE_FAILED_PRECONDITION);

    const uint64_t ids[] = {client, CALL_IDS_LEGACY_FIRST, pinned, CALL_IDS_FIRST + 2};
    for (uint32_t first = 0; first < 4; first++) {
        struct walked walked = {.runtime = c.feed->runtime, .from = ids[first]};
        assert_true(tasks_try(walked.runtime, walk_calls, &walked));
        assert_int_equal(walked.count, 4 - first);
        assert_memory_equal(walked.ids, &ids[first], walked.count * sizeof ids[0]);
    }

    cluster_later(&c, 2 * SECOND);
    for (uint32_t i = 0; i < 4; i++)
        assert_int_equal(cluster_ended(&c, ids[i])->code, MRN_CODE_OK);
    cluster_end(&c);
}

/* Older gateways give out id 0. At level 9, that call blocks the deletion of later results. */
static void test_call_zero_is_deleted(void **state) {
    (void)state;
    const struct step sleeps[] = {{STEP_SLEEP, SECOND, 0}, {0}};
    for (uint32_t level = 8; level <= 10; level++) {
        struct runtime_config config = small_config();
        config.idempotency_span_us = 20 * SECOND;
        struct cluster c = cluster_begin_with(config);
        struct maroon_task task;
        orders_raise_level(c.feed, level);
        feed_open(c.feed, 0, 7);
        c.feed->next_id = 0;
        for (uint64_t id = 0; id < 4; id++) {
            if (level == 10)
                cluster_set_key(&c, (uint8_t)(1 + id), 1);
            assert_int_equal(cluster_begun(&c, sleeps), id);
        }
        for (uint32_t i = 0; i < 60; i++)
            cluster_later(&c, SECOND);
        for (uint64_t id = 0; id < 4; id++)
            assert_int_equal(tasks_read(c.feed->runtime, id, &task), level == 9);

        orders_raise_level(c.feed, 10);
        cluster_later(&c, SECOND);
        for (uint64_t id = 0; id < 4; id++)
            assert_false(tasks_read(c.feed->runtime, id, &task));
        cluster_end(&c);
    }
}

int main(int argc, char **argv) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_ids_fit_in_int64_from_level_10),
        cmocka_unit_test(test_call_zero_is_deleted),
    };
    assert_true(argc > 1);
    cluster_schema = argv[1];
    return cmocka_run_group_tests(tests, NULL, NULL);
}
