/* A full state at level 9: new work is refused, and accepted work waits. */
#include "runtime/capacity.h"
#include "runtime/exec/read.h"
#include "runtime/tasks/tasks.h"
#include "steps_cluster.h"

#define MIB (UINT64_C(1) << 20)
#define HEADROOM_BYTES (16 * MIB)
#define HOUR (3600 * SECOND)

static struct cluster begin(uint64_t state_bytes) {
    struct runtime_config config = small_config();
    struct cluster c = cluster_begin_with(config);
    orders_raise_level(c.feed, level_of(FEATURE_ADMISSION));
    assert_int_equal(runtime_setting(c.feed->runtime, WIRE_SETTING_state_bytes, state_bytes), 0);
    assert_int_equal(c.feed->runtime->rules.state_bytes, state_bytes);
    return c;
}

static struct runtime_capacity usage(const struct cluster *c) {
    struct runtime_capacity capacity;
    runtime_capacity(c->feed->runtime, &capacity);
    return capacity;
}

static const struct kept *call(struct cluster *c, const char *method, const struct step *steps) {
    uint64_t id = steps_call(c->feed, method, steps);
    feed_run(c->feed);
    return feed_result(c->feed, id);
}

static uint32_t reason_of(const struct kept *result) {
    return reason_number(result->bytes, result->length_bytes);
}

/* Adds marks until one more does not fit. */
static void fill_with_rows(struct cluster *c) {
    for (uint64_t count = 2048; count > 0; count /= 2) {
        const struct step steps[] = {
            {STEP_MARK, 1, 0}, {STEP_COUNT, 0, 0}, {STEP_REPEAT, 0, count}, {0}};
        while (call(c, "Once", steps)->code == MRN_CODE_OK)
            ;
    }
}

static void submit_calls(struct cluster *c, uint32_t count, const struct step *steps) {
    for (uint32_t i = 1; i <= count; i++) {
        steps_call(c->feed, "Run", steps);
        if (i % 1000 != 0 && i != count)
            continue;
        assert_int_equal(feed_try(c->feed), 0);
        for (uint32_t r = 0; r < c->feed->result_count; r++)
            assert_int_equal(feed_code(c->feed, r), WIRE_CODE_BEGUN);
    }
}

struct outcome {
    uint64_t succeeded, failed, most_parked, most_bytes;
};

/* Runs the epochs that are due within `time_us`. */
static struct outcome run_for(struct cluster *c, uint64_t time_us) {
    struct outcome outcome = {0};
    const uint64_t end_us = c->feed->time_us + time_us;
    for (uint64_t due_us; (due_us = runtime_due_us(c->feed->runtime)) <= end_us;) {
        c->feed->time_us = due_us > c->feed->time_us ? due_us - 1 : c->feed->time_us;
        assert_int_equal(feed_try(c->feed), 0);
        for (uint32_t i = 0; i < c->feed->result_count; i++) {
            outcome.succeeded += feed_code(c->feed, i) == MRN_CODE_OK;
            outcome.failed += feed_code(c->feed, i) != MRN_CODE_OK;
        }
        struct runtime_capacity now = usage(c);
        if (now.parked_calls > outcome.most_parked)
            outcome.most_parked = now.parked_calls;
        if (now.state_used_bytes > outcome.most_bytes)
            outcome.most_bytes = now.state_used_bytes;
    }
    assert_null(runtime_check(c->feed->runtime));
    return outcome;
}

/* Takes all of the first headroom, for a day, and parks the calls that do not fit. */
static void fill_headroom(struct cluster *c) {
    const struct step steps[] = {
        {STEP_SLEEP, SECOND, 0}, {STEP_FILL, 60000, 0}, {STEP_SLEEP, 24 * HOUR, 0}, {0}};
    submit_calls(c, 300, steps);
    assert_true(run_for(c, 2 * SECOND).most_parked > 0);
}

static void test_new_work_is_refused(void **state) {
    const struct step sleeps[] = {{STEP_SLEEP, HOUR, 0}, {0}},
                      starts[] = {{STEP_BEGIN, HOUR, 1}, {0}}, marks[] = {{STEP_MARK, 1, 0}, {0}};
    struct cluster c = begin(MIB);
    const struct kept *result;
    (void)state;
    while ((result = call(&c, "Run", sleeps))->code == WIRE_CODE_BEGUN)
        ;
    assert_int_equal(reason_of(result), REASON_NO_ROOM_FOR_CALL);
    assert_in_range(usage(&c).state_used_bytes, MIB * 89 / 100, MIB * 90 / 100 + 1);
    assert_int_equal(reason_of(call(&c, "Once", starts)), REASON_NO_ROOM_FOR_CALL);
    assert_int_equal(call(&c, "Run", marks)->code, MRN_CODE_OK); /* it does not wait */
    fill_with_rows(&c);
    assert_in_range(usage(&c).state_used_bytes, MIB - 100, MIB);
    c.feed->key[0] = 1;
    assert_int_equal(reason_of(call(&c, "Once", marks)), REASON_NO_ROOM_FOR_ROWS);
    assert_int_equal(runtime_setting(c.feed->runtime, WIRE_SETTING_state_bytes, 2 * MIB), 0);
    c.feed->key[0] = 1; /* the refusal was not stored */
    assert_int_equal(call(&c, "Once", marks)->code, MRN_CODE_OK);
    cluster_end(&c);
}

static void test_a_transaction_without_net_growth_commits(void **state) {
    const struct step two[] = {{STEP_ADD, 1, 1}, {STEP_ADD, 2, 1}, {STEP_DELETE, 2, 0}, {0}},
                      waits[] = {{STEP_WATCH, 1, 0}, {STEP_WAIT, 0, 0}, {0}},
                      changes[] = {{STEP_ADD, 1, 1}, {0}},
                      replaces[] = {{STEP_ADD, 3, 1}, {STEP_DELETE, 1, 0}, {0}};
    struct cluster c = begin(MIB);
    (void)state;
    assert_int_equal(call(&c, "Once", two)->code, MRN_CODE_OK);
    uint64_t id = cluster_begun(&c, waits);
    fill_headroom(&c);
    assert_int_equal(call(&c, "Once", changes)->code, MRN_CODE_OK); /* and wakes the call */
    assert_int_equal(cluster_ended(&c, id)->code, MRN_CODE_OK);
    assert_int_equal(call(&c, "Once", replaces)->code, MRN_CODE_OK);
    cluster_end(&c);
}

static void test_accepted_calls_take_turns(void **state) {
    const struct step steps[] = {
        {STEP_SLEEP, SECOND, 0}, {STEP_FILL, 50000, 0}, {STEP_SLEEP, SECOND, 0}, {0}};
    struct cluster c = begin(64 * MIB);
    (void)state;
    submit_calls(&c, 10000, steps);
    struct outcome outcome = run_for(&c, 50 * SECOND);
    assert_int_equal(outcome.succeeded, 10000);
    assert_true(outcome.most_parked > 5000);
    assert_true(outcome.most_bytes <= 64 * MIB + HEADROOM_BYTES + 60000);
    cluster_end(&c);
}

/* The calls that have grown once hold all the room, and must grow again. */
static void test_calls_that_wait_for_each_other_finish(void **state) {
    const struct step steps[] = {{STEP_SLEEP, SECOND, 0}, {STEP_FILL, 20000, 0},
                                 {STEP_SLEEP, SECOND, 0}, {STEP_FILL, 60000, 0},
                                 {STEP_SLEEP, SECOND, 0}, {0}};
    struct cluster c = begin(4 * MIB);
    (void)state;
    submit_calls(&c, 1200, steps);
    struct outcome outcome = run_for(&c, HOUR);
    assert_int_equal(outcome.succeeded, 1200);
    assert_true(outcome.most_bytes <= 4 * MIB + 2 * HEADROOM_BYTES);
    cluster_end(&c);
}

static void test_a_parked_call_keeps_the_result_of_its_wait(void **state) {
    const struct step make[] = {{STEP_ADD, 8, 1}, {0}};
    const struct step grows[] = {{STEP_WATCH, 7, 0},
                                 {STEP_WATCH, 8, 0},
                                 {STEP_WAIT, 0, 0},
                                 {STEP_MARK, 1, 0},
                                 {STEP_COUNT, 0, 0},
                                 {STEP_REPEAT, 3, 2000},
                                 {0}};
    struct cluster c = begin(MIB);
    (void)state;
    assert_int_equal(call(&c, "Once", make)->code, MRN_CODE_OK);
    uint64_t id = cluster_begun(&c, grows);
    fill_headroom(&c);
    uint64_t parked = usage(&c).parked_calls;
    assert_int_equal(call(&c, "Once", make)->code, MRN_CODE_OK);
    assert_int_equal(usage(&c).parked_calls, parked + 1);
    assert_int_equal(cluster_marks(&c), 0);

    struct feed *original = c.feed, *restored = cluster_feed(&c);
    orders_copy(original, restored);
    struct feed *both[] = {original, restored};
    for (int i = 0; i < 2; i++) {
        c.feed = both[i];
        assert_int_equal(runtime_setting(c.feed->runtime, WIRE_SETTING_state_bytes, 64 * MIB), 0);
        assert_true(runtime_due_us(c.feed->runtime) <= c.feed->time_us);
        feed_run(c.feed);
        assert_int_equal(cluster_number(cluster_ended(&c, id), 2), 1);
        assert_int_equal(usage(&c).parked_calls, 0);
    }
    assert_same_hash(runtime_state_hash(original->runtime), runtime_state_hash(restored->runtime));
    assert_int_equal(cluster_marks(&c), 2000);
    feed_free(original);
    cluster_end(&c);
}

static void change(struct cluster *c, uint64_t id, enum maroon_change what) {
    uint8_t request[32];
    size_t length_bytes = feed_put_number(request, 1, what);
    length_bytes += feed_put_number(request + length_bytes, 2, id);
    c->feed->system = true;
    uint64_t sent = feed_call(c->feed, "maroon.v1.Tasks", "Change", request, length_bytes);
    feed_run(c->feed);
    assert_int_equal(cluster_number(feed_result(c->feed, sent), 1), 1);
}

static void test_calls_stay_parked_until_an_operator_acts(void **state) {
    struct cluster c = begin(MIB);
    (void)state;
    const uint64_t last = c.feed->next_id + 299;
    fill_headroom(&c);
    const uint64_t steps = c.feed->step_count, parked = usage(&c).parked_calls;
    assert_int_equal(run_for(&c, 150 * SECOND).failed, 0);
    assert_int_equal(c.feed->step_count, steps + 2); /* one favored call a minute, and no retries */
    change(&c, last, MAROON_CHANGE_PAUSE);
    assert_int_equal(usage(&c).parked_calls, parked - 3);
    change(&c, last, MAROON_CHANGE_RESUME);
    assert_int_equal(usage(&c).parked_calls, parked - 2);
    change(&c, last, MAROON_CHANGE_CANCEL);
    assert_int_equal(cluster_ended(&c, last)->code, MRN_CODE_CANCELED);
    assert_int_equal(usage(&c).parked_calls, parked - 3);
    cluster_end(&c);
}

static void test_compensations_and_schedules_run_in_a_full_state(void **state) {
    const struct step fails[] = {
        {STEP_UNDO, 5, 0}, {STEP_SLEEP, 10 * SECOND, 0}, {STEP_FAIL, MRN_CODE_ABORTED, 0}, {0}};
    struct cluster c = begin(MIB);
    (void)state;
    cluster_add(&c, steps_version_by_clock(cluster_schema, 3, "* * * * *"));
    orders_upload(c.feed, c.versions[2]);
    assert_int_equal(orders_activate(c.feed, c.versions[2], c.versions[0]).code, MRN_CODE_OK);
    (void)cluster_begun(&c, fails);
    fill_headroom(&c);
    struct outcome outcome = run_for(&c, 100 * SECOND);
    assert_int_equal(outcome.failed, 1);
    assert_int_equal(c.feed->runtime->counters.runs_left_out, 0);
    assert_int_equal(cluster_marks(&c), 1 + outcome.succeeded);
    cluster_end(&c);
}

/* The steps of one turn commit without saving the call, so none of them can be run again. */
static void test_inline_steps_are_never_repeated(void **state) {
    const struct step steps[] = {{STEP_SLEEP, SECOND, 0},
                                 {STEP_MARK, 1, 0},
                                 {STEP_SLEEP, 0, 0},
                                 {STEP_MARK, 2, 0},
                                 {STEP_FILL, 60000, 0},
                                 {STEP_SLEEP, SECOND, 0},
                                 {0}};
    struct cluster c = begin(MIB);
    (void)state;
    submit_calls(&c, 400, steps);
    struct outcome outcome = run_for(&c, 50 * SECOND);
    assert_int_equal(outcome.succeeded, 400);
    assert_true(outcome.most_parked > 0 && outcome.most_bytes <= MIB + HEADROOM_BYTES + 70000);
    assert_int_equal(cluster_marks(&c), 800);
    cluster_end(&c);
}

/* ---- finished calls ---- */

static struct runtime_result read_call(struct cluster *c, const char *method, uint64_t id,
                                       uint32_t offset_bytes) {
    uint8_t request[32];
    struct runtime_result result;
    size_t length_bytes = feed_put_number(request, 1, id);
    if (offset_bytes > 0)
        length_bytes += feed_put_number(request + length_bytes, 3, offset_bytes);
    assert_int_equal(runtime_read(c->feed->runtime, wire_name_id("maroon.v1.Tasks", 15),
                                  wire_name_id(method, strlen(method)), request,
                                  (uint32_t)length_bytes, &result),
                     0);
    return result;
}

static uint64_t keyed(struct cluster *c, uint32_t key, const struct step *steps) {
    uint64_t id;
    memcpy(c->feed->key, &key, sizeof key);
    const struct kept *result = call(c, "Write", steps);
    assert_int_equal(result->code, WIRE_CODE_BEGUN);
    memcpy(&id, result->bytes, sizeof id);
    return id;
}

static void test_a_result_outlives_its_call(void **state) {
    const struct step kinds[][4] = {{{STEP_SLEEP, 1, 0}, {STEP_COUNT, 2000, 0}, {0}},
                                    {{STEP_SLEEP, 1, 0}, {STEP_COUNT, 70000, 0}, {0}},
                                    {{STEP_SLEEP, 1, 0}, {STEP_FAIL, MRN_CODE_ABORTED, 0}, {0}}};
    static uint8_t before[4096];
    (void)state;
    for (uint32_t kind = 0; kind < 3; kind++) {
        struct cluster c = begin(MIB);
        uint64_t id = keyed(&c, 1, kinds[kind]);
        feed_run(c.feed);
        struct runtime_result looked = read_call(&c, "Look", id, 0);
        const uint32_t before_bytes = looked.length_bytes;
        memcpy(before, looked.bytes, before_bytes);
        assert_true(usage(&c).finished_bytes > 0);
        fill_with_rows(&c);
        assert_int_equal(usage(&c).finished_bytes, 0);
        assert_int_equal(keyed(&c, 1, kinds[kind]), id);
        looked = read_call(&c, "Look", id, 0);
        assert_int_equal(looked.length_bytes, before_bytes);
        assert_memory_equal(looked.bytes, before, before_bytes);
        if (kind == 1) /* a tag, a length and four bytes */
            assert_int_equal(read_call(&c, "Part", id, 70000).length_bytes, 6);
        (void)run_for(&c, 25 * HOUR);
        assert_int_equal(usage(&c).keys_bytes, 0);
        looked = read_call(&c, "Look", id, 0);
        assert_int_equal(steps_number(looked.bytes, looked.length_bytes, 2), MAROON_STAGE_UNKNOWN);
        cluster_end(&c);
    }
}

static void test_a_shorter_span_applies_to_finished_calls(void **state) {
    const struct step steps[] = {{STEP_SLEEP, 1, 0}, {0}};
    struct cluster c = begin(64 * MIB);
    (void)state;
    (void)keyed(&c, 1, steps);
    feed_run(c.feed);
    submit_calls(&c, 1, steps);
    (void)run_for(&c, 100 * SECOND);
    assert_true(usage(&c).finished_bytes > 0);
    assert_int_equal(runtime_setting(c.feed->runtime, WIRE_SETTING_idempotency_span_s, 10), 0);
    (void)run_for(&c, SECOND);
    assert_int_equal(usage(&c).finished_bytes + usage(&c).keys_bytes, 0);
    cluster_end(&c);
}

static void test_the_last_step_waits_for_the_key_store(void **state) {
    const struct step steps[] = {{STEP_SLEEP, SECOND, 0}, {STEP_COUNT, 60000, 0}, {0}};
    struct cluster c = begin(4 * MIB);
    (void)state;
    assert_int_equal(runtime_setting(c.feed->runtime, WIRE_SETTING_idempotency_bytes, MIB), 0);
    assert_int_equal(runtime_setting(c.feed->runtime, WIRE_SETTING_idempotency_span_s, 40), 0);
    for (uint32_t key = 1; key <= 400; key++) {
        memcpy(c.feed->key, &key, sizeof key);
        steps_call(c.feed, "Write", steps);
    }
    feed_run(c.feed);
    struct outcome first = run_for(&c, 10 * SECOND);
    assert_true(first.most_parked > 100);
    assert_in_range(usage(&c).keys_bytes, HEADROOM_BYTES, MIB + HEADROOM_BYTES + 200);
    assert_int_equal(first.succeeded + run_for(&c, 100 * SECOND).succeeded, 400);
    cluster_end(&c);
}

int main(int argc, char **argv) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_new_work_is_refused),
        cmocka_unit_test(test_a_transaction_without_net_growth_commits),
        cmocka_unit_test(test_accepted_calls_take_turns),
        cmocka_unit_test(test_calls_that_wait_for_each_other_finish),
        cmocka_unit_test(test_a_parked_call_keeps_the_result_of_its_wait),
        cmocka_unit_test(test_calls_stay_parked_until_an_operator_acts),
        cmocka_unit_test(test_compensations_and_schedules_run_in_a_full_state),
        cmocka_unit_test(test_inline_steps_are_never_repeated),
        cmocka_unit_test(test_a_result_outlives_its_call),
        cmocka_unit_test(test_a_shorter_span_applies_to_finished_calls),
        cmocka_unit_test(test_the_last_step_waits_for_the_key_store),
    };
    assert_true(argc > 1);
    cluster_schema = argv[1];
    return cmocka_run_group_tests(tests, NULL, NULL);
}
