/* Nodes of two builds execute the same durable calls: what a level makes of them stays to the bit. After each
 * epoch, the result hash and the state hash must be as recorded.
 *
 *   test_runtime_released_tasks LEVEL SET FILE    compares with tests/released/level-LEVEL/tasks.txt
 *   test_runtime_released_tasks LEVEL SET         prints what this build makes
 *
 * SET: script.proto as it was when the file was recorded. */
#include <stdio.h>

#include "recorded.h"
#include "steps_cluster.h"

enum { EPOCHS = 300, ROWS = 6, STEPS = 8 };

static uint32_t level;

static struct step one(struct stream *s) {
    static const uint8_t KINDS[] = {STEP_ADD,   STEP_ADD,  STEP_MARK, STEP_SLEEP, STEP_SLEEP,
                                    STEP_WATCH, STEP_WAIT, STEP_WAIT, STEP_BEGIN, STEP_FAIL,
                                    STEP_STOP,  STEP_FILL, STEP_UNDO, STEP_DELETE};
    uint64_t kind = KINDS[below(s, sizeof KINDS)], row = below(s, ROWS), time = below(s, 60);
    switch (kind) {
    case STEP_SLEEP:
    case STEP_WAIT: return (struct step){kind, time * SECOND, 0};
    case STEP_BEGIN: return (struct step){kind, time * SECOND, row};
    case STEP_FAIL: return (struct step){kind, MRN_CODE_ABORTED, 0};
    case STEP_FILL: return (struct step){kind, time * 40, 0};
    default: return (struct step){kind, row, 1}; /* of a row */
    }
}

static void calls(struct feed *feed, struct stream *s) {
    for (uint64_t left = below(s, 6); left > 0; left--) {
        struct step steps[STEPS + 1] = {{0}};
        uint64_t count = 1 + below(s, STEPS), key = below(s, 50);
        for (uint64_t i = 0; i < count; i++)
            steps[i] = one(s);
        if (key < 20)
            feed->key[0] = feed->request_hash[0] = (uint8_t)(1 + key);
        (void)steps_call(feed, below(s, 5) == 0 ? "Once" : "Run", steps);
    }
}

/* Of all calls: to cancel, retry, pause, resume or move them. */
static void change(struct feed *feed, struct stream *s) {
    const uint8_t request[] = {1 << 3, (uint8_t)(1 + below(s, 5)), 3 << 3 | 2, 2, 4 << 3, 1};
    feed->system = true;
    (void)feed_call(feed, "maroon.v1.Tasks", "Change", request, sizeof request);
}

static void test_calls(void **state) {
    FILE *released = *state;
    struct runtime_config config = small_config();
    config.idempotency_span_us = 300 * SECOND;
    struct cluster c = cluster_begin_with(config);
    orders_raise_level(c.feed, level);
    struct stream s = {88172645463325252};
    uint32_t active = 0;
    for (uint32_t epoch = 1; epoch <= EPOCHS; epoch++) {
        uint64_t what = below(&s, 30);
        c.feed->time_us += (what == 0 ? 3600 : below(&s, 10)) * SECOND;
        if (what == 1) {
            orders_upload(c.feed, c.versions[!active]);
            assert_int_equal(orders_activate(c.feed, c.versions[!active], c.versions[active]).code,
                             MRN_CODE_OK);
            active = !active;
        }
        if (what < 5)
            change(c.feed, &s);
        else
            calls(c.feed, &s);
        feed_run(c.feed);
        recorded_compare(released, c.feed->runtime, epoch, c.feed->result_count);
    }
    cluster_end(&c);
}

int main(int argc, char **argv) {
    FILE *released = argc > 3 ? fopen(argv[3], "re") : NULL;
    if (argc < 3 || (argc > 3 && released == NULL))
        return 2;
    level = (uint32_t)strtoul(argv[1], NULL, 10);
    cluster_schema = argv[2];
    orders_nonce = 0;
    const struct CMUnitTest tests[] = {cmocka_unit_test_prestate(test_calls, released)};
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    if (released != NULL)
        fclose(released);
    return failed;
}
