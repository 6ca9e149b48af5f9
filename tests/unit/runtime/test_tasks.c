/* Durable calls: what they wait for, when they go on, and how they end. */
#include "runtime/exec/read.h"
#include "runtime/tasks/tasks.h"
#include "steps_cluster.h"

static void test_one_that_does_not_wait_is_ordinary(void **state) {
    (void)state;
    struct cluster c = cluster_begin();
    const struct step steps[] = {{STEP_MARK, 1, 0}, {STEP_COUNT, 0, 0}, {0}};
    uint64_t id = steps_call(c.feed, "Run", steps);
    feed_run(c.feed);
    assert_false(feed_result(c.feed, id)->ended);
    assert_int_equal(cluster_number(feed_result(c.feed, id), 1), 1);
    assert_int_equal(cluster_marks(&c), 1);
    cluster_end(&c);
}

static void test_a_sleep_ends_when_it_is_due(void **state) {
    (void)state;
    struct cluster c = cluster_begin();
    const struct step steps[] = {
        {STEP_MARK, 1, 0}, {STEP_SLEEP, SECOND, 0}, {STEP_MARK, 2, 0}, {STEP_COUNT, 0, 0}, {0}};
    uint64_t id = cluster_begun(&c, steps);
    uint64_t due_us = c.feed->time_us + SECOND;
    assert_int_equal(runtime_due_us(c.feed->runtime), due_us);
    cluster_later(&c, SECOND - 1);
    assert_int_equal(c.feed->result_count, 0);
    cluster_later(&c, 1);
    assert_int_equal(cluster_number(cluster_ended(&c, id), 1), 1);
    assert_int_equal(cluster_marks(&c), 2);
    assert_true(runtime_due_us(c.feed->runtime) > c.feed->time_us);
    cluster_end(&c);
}

static void test_a_row_wakes(void **state) {
    (void)state;
    struct cluster c = cluster_begin();
    const struct step waits[] = {{STEP_WATCH, 7, 0}, {STEP_WATCH, 8, 0}, {STEP_WAIT, 0, 0}, {0}};
    const struct step other[] = {{STEP_ADD, 6, 1}, {0}}, eight[] = {{STEP_ADD, 8, 1}, {0}};
    uint64_t id = cluster_begun(&c, waits);
    steps_call(c.feed, "Once", other);
    feed_run(c.feed);
    assert_int_equal(c.feed->result_count, 1);
    steps_call(c.feed, "Once", eight);
    feed_run(c.feed);
    assert_int_equal(cluster_number(cluster_ended(&c, id), 2), 1); /* the second of them */
    steps_call(c.feed, "Once", eight);
    feed_run(c.feed);
    assert_int_equal(c.feed->result_count, 1);
    cluster_end(&c);
}

/* With the same values, but it is another row: numbers of changes are never used twice. */
static void test_a_row_that_is_made_again_has_changed(void **state) {
    (void)state;
    struct cluster c = cluster_begin();
    const struct step make[] = {{STEP_ADD, 7, 1}, {0}};
    const struct step again[] = {{STEP_WATCH, 7, 0}, {STEP_DELETE, 7, 0}, {STEP_ADD, 7, 1},
                                 {STEP_WAIT, 0, 0},  {STEP_MARK, 1, 0},   {0}};
    steps_call(c.feed, "Once", make);
    feed_run(c.feed);
    uint64_t id = steps_call(c.feed, "Run", again);
    feed_run(c.feed);
    assert_int_equal(feed_result(c.feed, id)->code, MRN_CODE_OK); /* it had not to wait */
    assert_int_equal(cluster_marks(&c), 1);
    cluster_end(&c);
}

static void test_a_limit_ends_a_wait(void **state) {
    (void)state;
    struct cluster c = cluster_begin();
    const struct step waits[] = {{STEP_WATCH, 7, 0}, {STEP_WAIT, SECOND, 0}, {0}};
    uint64_t id = cluster_begun(&c, waits);
    cluster_later(&c, SECOND);
    assert_int_equal(cluster_number(cluster_ended(&c, id), 2), UINT32_MAX);
    cluster_end(&c);
}

static void test_waiters_go_on_in_the_order_in_which_they_came(void **state) {
    (void)state;
    enum { WAITERS = 600 };
    struct cluster c = cluster_begin();
    const struct step waits[] = {
        {STEP_WATCH, 7, 0}, {STEP_WAIT, 0, 0}, {STEP_ADD, 7, 1}, {STEP_MARK, 1, 0}, {0}};
    const struct step change[] = {{STEP_ADD, 7, 1}, {0}}, other[] = {{STEP_ADD, 8, 1}, {0}};
    uint64_t first = c.feed->next_id, next = first;
    for (int i = 0; i < WAITERS; i++)
        steps_call(c.feed, "Run", waits);
    feed_run(c.feed);
    steps_call(c.feed, "Once", change);
    feed_run(c.feed);
    for (int epochs = 0; next < first + WAITERS; epochs++) {
        assert_true(epochs < 5); /* in portions, between which others are served */
        for (uint32_t i = 0; i < c.feed->result_count; i++)
            if (c.feed->results[i].ended)
                assert_int_equal(c.feed->results[i].id, next++);
        assert_true(next == first + WAITERS || runtime_due_us(c.feed->runtime) <= c.feed->time_us);
        uint64_t id = steps_call(c.feed, "Once", other);
        feed_run(c.feed);
        assert_int_equal(feed_result(c.feed, id)->code, MRN_CODE_OK);
    }
    assert_int_equal(cluster_marks(&c), WAITERS);
    cluster_end(&c);
}

/* What a woken call changes wakes others in the same epoch. Two that wake each other do not stop the rest. */
static void test_calls_that_wake_each_other_leave_room(void **state) {
    (void)state;
    enum { ROUNDS = 2000 };
    struct cluster c = cluster_begin();
    const struct step wakes[] = {{STEP_WATCH, 1, 0}, {STEP_WAIT, 0, 0},        {STEP_ADD, 1, 1},
                                 {STEP_COUNT, 0, 0}, {STEP_REPEAT, 0, ROUNDS}, {0}};
    const struct step waits[] = {{STEP_WATCH, 3, 0}, {STEP_WAIT, 0, 0}, {0}};
    const struct step change[] = {{STEP_ADD, 1, 1}, {0}}, other[] = {{STEP_ADD, 3, 1}, {0}};
    uint64_t first = cluster_begun(&c, wakes);
    cluster_begun(&c, wakes);
    steps_call(c.feed, "Once", change);
    feed_run(c.feed);
    for (int i = 0; i < 2; i++) { /* more than an epoch takes */
        assert_int_equal(c.feed->result_count, i == 0);
        assert_int_equal(runtime_due_us(c.feed->runtime), c.feed->time_us);
        uint64_t id = cluster_begun(&c, waits);
        steps_call(c.feed, "Once", other);
        feed_run(c.feed);
        cluster_ended(&c, id);
        feed_run(c.feed);
    }
    while (c.feed->result_count == 0)
        feed_run(c.feed);
    assert_int_equal(cluster_number(cluster_ended(&c, first), 1), ROUNDS);
    cluster_end(&c);
}

static void test_what_a_woken_call_begins_has_its_turn_behind_it(void **state) {
    (void)state;
    struct cluster c = cluster_begin();
    const struct step steps[] = {{STEP_WATCH, 1, 0}, {STEP_WAIT, 0, 0}, {STEP_BEGIN, 0, 1}, {0}};
    const struct step change[] = {{STEP_ADD, 1, 1}, {0}};
    uint64_t id = cluster_begun(&c, steps);
    steps_call(c.feed, "Once", change);
    feed_run(c.feed);
    assert_int_equal(c.feed->result_count, 3);
    assert_int_equal(c.feed->results[1].id, id);
    assert_true(c.feed->results[2].ended);
    cluster_end(&c);
}

/* ---- steps that nothing but their end separates ---- */

static void test_a_step_ends_and_the_next_begins_at_once(void **state) {
    (void)state;
    struct cluster c = cluster_begin();
    const struct step fails[] = {{STEP_MARK, 1, 0},
                                 {STEP_SLEEP, 0, 0},
                                 {STEP_MARK, 2, 0},
                                 {STEP_MARK, 2, 0},
                                 {STEP_FAIL, MRN_CODE_ABORTED, 0},
                                 {0}};
    uint64_t id = cluster_begun(&c, fails);
    assert_int_equal(c.feed->result_count, 2);
    assert_true(c.feed->results[1].id == id && c.feed->results[1].ended);
    assert_int_equal(c.feed->results[1].code, MRN_CODE_ABORTED);
    assert_int_equal(cluster_marks(&c), 1); /* of the step that was done */
    cluster_end(&c);
}

/* As if each had been a transaction: what the last one did before it failed is undone, and no more. */
static void test_steps_in_one_turn_are_transactions(void **state) {
    (void)state;
    struct cluster c = cluster_begin();
    const struct step fails[] = {{STEP_SLEEP, 0, 0}, {STEP_MARK, 1, 0},
                                 {STEP_ADD, 1, 1},   {STEP_SLEEP, 0, 0},
                                 {STEP_UNDO, 2, 0},  {STEP_MARK, 1, 0},
                                 {STEP_SLEEP, 0, 0}, {STEP_MARK, 1, 0},
                                 {STEP_SLEEP, 0, 0}, {STEP_MARK, 1, 0},
                                 {STEP_UNDO, 3, 0},  {STEP_ADD, 1, 1},
                                 {STEP_STOP, 1, 0},  {0}};
    const struct step find[] = {{STEP_FIRST, 1, 0}, {0}};
    cluster_begun(&c, fails);
    assert_int_equal(cluster_marks(&c), 3 + 1); /* by its undo step */
    uint64_t found = steps_call(c.feed, "Once", find);
    feed_run(c.feed);
    assert_int_equal(cluster_number(feed_result(c.feed, found), 1), 1);
    cluster_end(&c);
}

/* Each step has the memory of a transaction, however many were before it. */
static void test_steps_in_one_turn_have_memory(void **state) {
    (void)state;
    struct runtime_config config = small_config();
    config.max_transaction_bytes = 2000;
    struct cluster c = cluster_begin_with(config);
    const struct step steps[] = {{STEP_SLEEP, 0, 0},
                                 {STEP_BEGIN, 0, 1},
                                 {STEP_BEGIN, 0, 1},
                                 {STEP_COUNT, 0, 0},
                                 {STEP_REPEAT, 0, 90},
                                 {STEP_SLEEP, SECOND, 0},
                                 {0}};
    uint64_t id = cluster_begun(&c, steps);
    cluster_later(&c, SECOND);
    assert_int_equal(cluster_number(cluster_ended(&c, id), 1), 90);
    assert_int_equal(cluster_marks(&c), 180);
    cluster_end(&c);
}

static void test_steps_of_several_calls_take_turns(void **state) {
    (void)state;
    struct cluster c = cluster_begin();
    const struct step many[] = {{STEP_SLEEP, 0, 0}, {STEP_COUNT, 0, 0}, {STEP_REPEAT, 0, 900}, {0}};
    const struct step one[] = {{STEP_SLEEP, 0, 0}, {0}};
    uint64_t first = steps_call(c.feed, "Run", many), second = steps_call(c.feed, "Run", one);
    feed_run(c.feed);
    assert_int_equal(c.feed->result_count, 4);
    assert_int_equal(c.feed->results[2].id, second);
    assert_int_equal(c.feed->results[3].id, first);
    assert_int_equal(cluster_number(&c.feed->results[3], 1), 900);
    cluster_end(&c);
}

/* Others are served in each epoch. */
static void test_an_endless_row_of_steps_leaves_room(void **state) {
    (void)state;
    struct cluster c = cluster_begin();
    const struct step endless[] = {{STEP_ADD, 1, 1}, {STEP_SLEEP, 0, 0}, {STEP_REPEAT, 0, 1}, {0}};
    const struct step three[] = {{STEP_SLEEP, 0, 0}, {STEP_COUNT, 0, 0}, {STEP_REPEAT, 0, 3}, {0}};
    const struct step add[] = {{STEP_ADD, 2, 1}, {0}};
    cluster_begun(&c, endless);
    for (int i = 0; i < 5; i++) {
        assert_int_equal(runtime_due_us(c.feed->runtime), c.feed->time_us);
        uint64_t other = steps_call(c.feed, "Run", three), once = steps_call(c.feed, "Once", add);
        feed_run(c.feed);
        assert_int_equal(feed_result(c.feed, once)->code, MRN_CODE_OK);
        assert_int_equal(c.feed->results[2].id, other);
        assert_true(c.feed->results[2].ended);
    }
    cluster_end(&c);
}

/* It waits again for a row that another one, woken with it, changes behind it. */
static void test_no_change_is_missed_between_two_waits(void **state) {
    (void)state;
    struct cluster c = cluster_begin();
    const struct step twice[] = {{STEP_WATCH, 1, 0}, {STEP_WAIT, 0, 0}, {STEP_WATCH, 1, 0},
                                 {STEP_WAIT, 0, 0},  {STEP_MARK, 1, 0}, {0}};
    const struct step once[] = {{STEP_WATCH, 1, 0}, {STEP_WAIT, 0, 0}, {STEP_ADD, 1, 1}, {0}};
    const struct step change[] = {{STEP_ADD, 1, 1}, {0}};
    uint64_t first = cluster_begun(&c, twice), second = cluster_begun(&c, once);
    steps_call(c.feed, "Once", change);
    feed_run(c.feed);
    assert_int_equal(c.feed->result_count, 3);
    assert_int_equal(c.feed->results[1].id, second);
    cluster_ended(&c, first);
    assert_int_equal(cluster_marks(&c), 1);
    cluster_end(&c);
}

static uint64_t joined(struct cluster *c, const struct step *steps) {
    uint64_t id = steps_call(c->feed, "Run", steps), told;
    feed_run(c->feed);
    const struct kept *result = feed_result(c->feed, id);
    assert_int_equal(result->code, WIRE_CODE_BEGUN);
    memcpy(&told, result->bytes, sizeof told);
    return told;
}

static void test_a_key_joins_while_the_call_lives_and_after(void **state) {
    (void)state;
    struct runtime_config config = small_config();
    config.idempotency_span_us = 20 * SECOND;
    struct cluster c = cluster_begin_with(config);
    const struct step steps[] = {{STEP_MARK, 1, 0}, {STEP_SLEEP, 100 * SECOND, 0}, {0}};
    cluster_set_key(&c, 1, 1);
    uint64_t id = cluster_begun(&c, steps);
    for (int i = 0; i < 4; i++) { /* longer than keys are remembered */
        cluster_later(&c, 24 * SECOND);
        cluster_set_key(&c, 1, 1);
        assert_int_equal(joined(&c, steps), id);
    }
    cluster_set_key(&c, 1, 2);
    uint64_t other = steps_call(c.feed, "Run", steps);
    cluster_later(&c, 4 * SECOND);
    assert_int_equal(feed_result(c.feed, other)->code, MRN_CODE_FAILED_PRECONDITION);
    cluster_ended(&c, id);
    cluster_later(&c, 19 * SECOND);
    cluster_set_key(&c, 1, 1);
    assert_int_equal(joined(&c, steps), id);
    cluster_later(&c, 2 * SECOND);
    cluster_set_key(&c, 1, 1);
    assert_int_not_equal(joined(&c, steps), id);
    assert_int_equal(cluster_marks(&c), 2);
    cluster_end(&c);
}

static void test_a_large_answer_is_refused(void **state) {
    (void)state;
    struct cluster c = cluster_begin();
    const struct step fits[] = {{STEP_SLEEP, SECOND, 0}, {STEP_COUNT, 61000, 0}, {0}};
    const struct step large[] = {{STEP_SLEEP, SECOND, 0}, {STEP_COUNT, 62000, 0}, {0}};
    uint64_t one = steps_call(c.feed, "Write", fits), two = steps_call(c.feed, "Write", large);
    feed_run(c.feed);
    cluster_later(&c, SECOND);
    assert_int_equal(cluster_ended(&c, one)->code, MRN_CODE_OK);
    assert_true(cluster_ended(&c, one)->length_bytes > 61000);
    assert_int_equal(cluster_ended(&c, two)->code, MRN_CODE_RESOURCE_EXHAUSTED);
    cluster_end(&c);
}

static void test_ids_of_calls_are_no_gateways(void **state) {
    (void)state;
    struct cluster c = cluster_begin();
    const struct step steps[] = {{STEP_SLEEP, 1, 0}, {0}};
    feed_open(c.feed, WIRE_TASK_RANGE_FIRST, 7);
    c.feed->next_id = wire_tx_id(WIRE_TASK_RANGE_FIRST, 0);
    uint64_t id = steps_call(c.feed, "Run", steps);
    feed_run(c.feed);
    assert_int_equal(feed_result(c.feed, id)->code, MRN_CODE_FAILED_PRECONDITION);
    cluster_end(&c);
}

static void test_a_step_that_fails_leaves_nothing(void **state) {
    (void)state;
    struct cluster c = cluster_begin();
    const struct step fails[] = {{STEP_MARK, 1, 0},
                                 {STEP_SLEEP, SECOND, 0},
                                 {STEP_MARK, 2, 0},
                                 {STEP_FAIL, MRN_CODE_OUT_OF_RANGE, 0},
                                 {0}};
    const struct step stops[] = {
        {STEP_MARK, 1, 0}, {STEP_SLEEP, SECOND, 0}, {STEP_MARK, 2, 0}, {STEP_STOP, 1, 0}, {0}};
    uint64_t one = cluster_begun(&c, fails), two = cluster_begun(&c, stops);
    cluster_later(&c, SECOND);
    assert_int_equal(cluster_ended(&c, one)->code, MRN_CODE_OUT_OF_RANGE);
    assert_memory_equal(cluster_ended(&c, one)->bytes, "as it was told", 14);
    assert_int_equal(cluster_ended(&c, two)->code, MRN_CODE_ABORTED);
    assert_int_equal(cluster_marks(&c), 2);
    cluster_end(&c);
}

static void test_a_call_begins_others(void **state) {
    (void)state;
    struct cluster c = cluster_begin();
    const struct step steps[] = {
        {STEP_BEGIN, 0, 5}, {STEP_BEGIN, SECOND, 6}, {STEP_BEGIN, UINT64_MAX, 7}, {0}};
    const struct step fails[] = {{STEP_BEGIN, 0, 5}, {STEP_FAIL, MRN_CODE_ABORTED, 0}, {0}};
    steps_call(c.feed, "Once", steps);
    steps_call(c.feed, "Once", fails);
    feed_run(c.feed);
    assert_int_equal(c.feed->result_count, 3);
    assert_true(c.feed->results[2].ended);
    assert_int_equal(wire_tx_range(c.feed->results[2].id), WIRE_TASK_RANGE_FIRST);
    assert_int_equal(cluster_marks(&c), 1);
    cluster_later(&c, SECOND);
    assert_int_equal(cluster_marks(&c), 2);
    cluster_end(&c);
}

/* ---- versions ---- */

static uint64_t version_that_ends(struct cluster *c, uint64_t id) {
    return cluster_number(cluster_ended(c, id), 3);
}

static void test_a_call_goes_on_with_the_code_it_began_with(void **state) {
    (void)state;
    struct cluster c = cluster_begin();
    const struct step steps[] = {
        {STEP_ADD, 1, 1}, {STEP_SLEEP, SECOND, 0}, {STEP_ADD, 1, 1}, {STEP_MARK, 1, 0}, {0}};
    const struct step late[] = {{STEP_BEGIN, SECOND, 1}, {0}};
    uint64_t one = cluster_begun(&c, steps);
    steps_call(c.feed, "Once", late);
    feed_run(c.feed);
    orders_upload(c.feed, c.versions[1]);
    assert_int_equal(orders_activate(c.feed, c.versions[1], c.versions[0]).code, MRN_CODE_OK);
    uint64_t two = cluster_begun(&c, steps);
    struct runtime_order_outcome outcome = orders_prune(c.feed, "steps");
    assert_int_equal(outcome.code, MRN_CODE_FAILED_PRECONDITION);
    assert_non_null(strstr(outcome.text, "durable calls still go on with version 1"));
    cluster_later(&c, SECOND);
    assert_int_equal(version_that_ends(&c, one), 1);
    assert_int_equal(version_that_ends(&c, two), 2);
    assert_int_equal(c.feed->result_count, 3);
    assert_int_equal(orders_prune(c.feed, "steps").code, MRN_CODE_OK);
    cluster_end(&c);
}

/* It is due in the epoch that activates another version. */
static void test_a_new_version_and_a_call_in_one_epoch(void **state) {
    (void)state;
    struct cluster c = cluster_begin();
    const struct step steps[] = {{STEP_SLEEP, SECOND, 0}, {STEP_BEGIN, 0, 1}, {0}};
    uint64_t id = cluster_begun(&c, steps);
    orders_upload(c.feed, c.versions[1]);
    c.feed->time_us += SECOND;
    assert_int_equal(orders_activate(c.feed, c.versions[1], c.versions[0]).code, MRN_CODE_OK);
    assert_int_equal(version_that_ends(&c, id), 1);
    assert_int_equal(c.feed->result_count, 2);
    assert_int_equal(cluster_number(&c.feed->results[1], 3), 2); /* began in the new one */
    cluster_end(&c);
}

/* Code that is offered takes the place of older code, but not of what calls need. */
static void test_code_stays_while_a_call_needs_it(void **state) {
    (void)state;
    struct runtime_config config = small_config();
    config.state_bytes = 4 << 20;
    struct cluster c = cluster_begin_with(config);
    struct version *third = steps_version(cluster_schema, 3),
                   *other = steps_version(cluster_schema, 4);
    const struct step steps[] = {{STEP_SLEEP, 3600 * SECOND, 0}, {0}};
    uint64_t id = cluster_begun(&c, steps), filled = 0;
    cluster_add(&c, third);
    orders_upload(c.feed, c.versions[1]);
    assert_int_equal(orders_activate(c.feed, c.versions[1], c.versions[0]).code, MRN_CODE_OK);
    orders_upload(c.feed, third);
    assert_int_equal(orders_activate(c.feed, third, c.versions[1]).code, MRN_CODE_OK);
    do {
        for (uint32_t i = 0; i < 1000; i++) {
            const struct step fill[] = {{STEP_ADD, filled++, 1}, {0}};
            steps_call(c.feed, "Once", fill);
        }
        assert_int_equal(feed_try(c.feed), 0);
    } while (feed_code(c.feed, 999) == MRN_CODE_OK);
    assert_int_equal(orders_offer(c.feed, other).code, MRN_CODE_RESOURCE_EXHAUSTED);
    cluster_later(&c, 3600 * SECOND);
    assert_int_equal(version_that_ends(&c, id), 1);
    version_free(other);
    cluster_end(&c);
}

static void test_an_epoch_waits_for_older_code_too(void **state) {
    (void)state;
    struct cluster c = cluster_begin();
    const struct step steps[] = {{STEP_SLEEP, SECOND, 0}, {0}};
    uint64_t id = cluster_begun(&c, steps);
    orders_upload(c.feed, c.versions[1]);
    c.versions[0]->ready = false;
    assert_int_equal(orders_activate(c.feed, c.versions[1], c.versions[0]).code, MRN_CODE_OK);
    c.feed->time_us += SECOND;
    assert_int_equal(feed_try(c.feed), MRN_ERR_AGAIN);
    struct runtime_result result;
    assert_int_equal(runtime_read(c.feed->runtime, wire_name_id("maroon.v1.Tasks", 15),
                                  wire_name_id("Look", 4), "", 0, &result),
                     MRN_ERR_AGAIN); /* other nodes may have it */
    c.versions[0]->ready = true;
    c.feed->seq--;
    feed_run(c.feed);
    assert_int_equal(version_that_ends(&c, id), 1);
    cluster_end(&c);
}

/* Rows lie otherwise, and indexes have other places: who waits is not woken by that, and older code finds
 * what it knows. */
static void test_older_code_sees_rows_of_today(void **state) {
    (void)state;
    struct cluster c = cluster_begin();
    struct version *wide = steps_version_wide(cluster_schema, 3);
    const struct step steps[] = {{STEP_WATCH, 7, 0}, {STEP_WAIT, 0, 0}, {STEP_FIRST, 5, 0}, {0}};
    const struct step absent[] = {{STEP_WATCH, 8, 0}, {STEP_WAIT, 0, 0}, {0}};
    const struct step rows[] = {{STEP_ADD, 7, 4}, {STEP_ADD, 3, 9}, {0}};
    const struct step change[] = {{STEP_ADD, 7, 1}, {STEP_ADD, 8, 1}, {0}};
    cluster_add(&c, wide);
    steps_call(c.feed, "Once", rows);
    uint64_t id = cluster_begun(&c, steps), other = cluster_begun(&c, absent);
    orders_upload(c.feed, wide);
    assert_int_equal(orders_activate(c.feed, wide, c.versions[0]).code, MRN_CODE_OK);
    for (int i = 0; i < 3; i++) {
        feed_run(c.feed); /* rows move */
        assert_int_equal(c.feed->result_count, 0);
    }
    steps_call(c.feed, "Once", change);
    feed_run(c.feed);
    assert_int_equal(cluster_number(cluster_ended(&c, id), 1), 7);
    assert_int_equal(cluster_number(cluster_ended(&c, id), 3), 1);
    cluster_ended(&c, other);
    cluster_end(&c);
}

/* A value that older code cannot hold ends the call, and is not cut. */
static void test_older_code_gets_no_part_of_a_value(void **state) {
    (void)state;
    static const char WHY[] =
        "Row id 7 has more in value than this version of the application takes";
    const uint64_t large = UINT64_C(1) << 40;
    struct cluster c = cluster_begin();
    struct version *narrow = steps_version_narrow(cluster_schema, 3);
    const struct step steps[] = {{STEP_WATCH, 7, 0}, {STEP_WAIT, 0, 0}, {STEP_ADD, 7, 1}, {0}};
    const struct step change[] = {{STEP_ADD, 7, large}, {0}};
    const struct step find[] = {{STEP_FIRST, large, 0}, {0}};
    cluster_add(&c, narrow);
    orders_upload(c.feed, narrow);
    assert_int_equal(orders_activate(c.feed, narrow, c.versions[0]).code, MRN_CODE_OK);
    uint64_t id = cluster_begun(&c, steps);
    assert_int_equal(orders_activate(c.feed, c.versions[0], narrow).code, MRN_CODE_OK);
    steps_call(c.feed, "Once", change);
    feed_run(c.feed);
    const struct kept *result = cluster_ended(&c, id);
    assert_int_equal(result->code, MRN_CODE_FAILED_PRECONDITION);
    assert_int_equal(result->length_bytes, sizeof WHY - 1);
    assert_memory_equal(result->bytes, WHY, sizeof WHY - 1);
    uint64_t found = steps_call(c.feed, "Once", find);
    feed_run(c.feed);
    assert_int_equal(cluster_number(feed_result(c.feed, found), 1), 7);
    cluster_end(&c);
}

/* ---- time off ---- */

static void test_time_off_counts_for_sleeps_and_not_for_limits(void **state) {
    (void)state;
    struct cluster c = cluster_begin();
    const struct step sleeps[] = {{STEP_SLEEP, 100 * SECOND, 0}, {0}};
    const struct step waits[] = {{STEP_WATCH, 7, 0}, {STEP_WAIT, 100 * SECOND, 0}, {0}};
    uint64_t sleep = cluster_begun(&c, sleeps), wait = cluster_begun(&c, waits);
    cluster_later(&c, 3600 * SECOND);
    cluster_ended(&c, sleep);
    assert_int_equal(c.feed->result_count, 1);
    for (int i = 0; i < 3; i++) { /* the node asks for epochs in between */
        assert_int_equal(runtime_due_us(c.feed->runtime), c.feed->time_us + 25 * SECOND);
        cluster_later(&c, 25 * SECOND);
        assert_int_equal(c.feed->result_count, 0);
    }
    cluster_later(&c, 25 * SECOND);
    assert_int_equal(cluster_number(cluster_ended(&c, wait), 2), UINT32_MAX);
    cluster_end(&c);
}

/* Whoever was due first goes on first, and before the transactions of the epoch. */
static void test_what_is_overdue_goes_on_by_its_time(void **state) {
    (void)state;
    enum { CALLS = 3 };
    static const uint64_t due_s[CALLS] = {3, 1, 2};
    uint64_t ids[CALLS + 1];
    struct cluster c = cluster_begin();
    for (uint32_t i = 0; i < CALLS; i++) {
        const struct step steps[] = {{STEP_SLEEP, due_s[i] * SECOND, 0}, {STEP_MARK, 1, 0}, {0}};
        ids[due_s[i] - 1] = cluster_begun(&c, steps);
    }
    const struct step other[] = {{STEP_MARK, 1, 0}, {STEP_COUNT, 0, 0}, {0}};
    ids[CALLS] = steps_call(c.feed, "Once", other);
    cluster_later(&c, 3600 * SECOND);
    assert_int_equal(c.feed->result_count, CALLS + 1);
    for (uint32_t i = 0; i <= CALLS; i++)
        assert_int_equal(c.feed->results[i].id, ids[i]);
    cluster_end(&c);
}

static void test_time_off_forgets_no_key(void **state) {
    (void)state;
    struct runtime_config config = small_config();
    config.idempotency_span_us = 20 * SECOND;
    struct cluster c = cluster_begin_with(config);
    const struct step steps[] = {{STEP_MARK, 1, 0}, {0}};
    for (int i = 0; i < 2; i++) {
        cluster_set_key(&c, 1, 1);
        uint64_t id = steps_call(c.feed, "Once", steps);
        cluster_later(&c, 3600 * SECOND);
        assert_int_equal(feed_result(c.feed, id)->code, MRN_CODE_OK);
    }
    assert_int_equal(cluster_marks(&c), 1);
    cluster_end(&c);
}

/* ---- by the clock ---- */

static void test_the_clock_calls(void **state) {
    (void)state;
    const uint64_t minute_us = 60 * SECOND;
    struct cluster c = cluster_begin();
    struct version *daily = steps_version_by_clock(cluster_schema, 3, "* * * * *");
    cluster_add(&c, daily);
    orders_upload(c.feed, daily);
    assert_int_equal(orders_activate(c.feed, daily, c.versions[0]).code, MRN_CODE_OK);
    assert_int_equal(runtime_due_us(c.feed->runtime), minute_us);
    steps_clock_us = 0;
    for (uint64_t minute = 1; minute < 4; minute++) {
        c.feed->time_us = minute * minute_us - 1;
        feed_run(c.feed);
        assert_int_equal(c.feed->result_count, 1);
        assert_int_equal(cluster_marks(&c), minute);
    }
    cluster_later(&c, 30 * minute_us); /* off: one run makes up for all */
    assert_int_equal(c.feed->result_count, 1);
    assert_int_equal(cluster_marks(&c), 4);
    steps_clock_us = 150 * SECOND; /* longer than a minute */
    for (uint64_t minute = 34; minute < 40; minute++) {
        c.feed->time_us = minute * minute_us - 1;
        feed_run(c.feed);
    }
    assert_int_equal(cluster_marks(&c), 6);
    struct runtime_clock_method method;
    uint64_t now_us;
    assert_int_equal(runtime_clock_methods(c.feed->runtime, &method, 1, &now_us), 1);
    assert_true(now_us < method.next_us && method.next_us <= now_us + minute_us);
    assert_int_equal(method.next_us % minute_us, 0);
    assert_string_equal(method.every, "* * * * *");
    assert_non_null(strstr(method.name, "steps.v1.Script/"));
    assert_true(method.left_out == 4 && method.running != 0);
    struct runtime_facts facts;
    runtime_facts(c.feed->runtime, &facts);
    assert_int_equal(facts.runs_left_out, 4);
    assert_int_equal(orders_activate(c.feed, c.versions[0], daily).code, MRN_CODE_OK);
    for (uint64_t minute = 40; minute < 50; minute++) {
        c.feed->time_us = minute * minute_us - 1;
        feed_run(c.feed);
    }
    assert_int_equal(cluster_marks(&c), 6);
    assert_int_equal(runtime_clock_methods(c.feed->runtime, &method, 1, &now_us), 0);
    cluster_end(&c);
}

/* Returns the number of runs in these minutes. */
static uint64_t run_minutes(struct cluster *c, uint64_t first, uint64_t end) {
    const uint64_t before = cluster_marks(c);
    for (uint64_t minute = first; minute < end; minute++)
        cluster_later(c, minute * 60 * SECOND + SECOND - c->feed->time_us);
    return cluster_marks(c) - before;
}

static void rewind_to_minute(struct cluster *c, uint64_t minute) {
    const struct wire_order_head order = {WIRE_ORDER_REWIND, ++orders_nonce};
    c->feed->time_us = minute * 60 * SECOND + 30 * SECOND;
    assert_int_equal(orders_try(c->feed, &order, sizeof order), 0);
}

static void test_a_rewind_repeats_no_run_from_level_10(void **state) {
    (void)state;
    const uint64_t year = 525600;
    steps_clock_us = 0;
    for (uint32_t level = 9; level <= 10; level++) {
        struct cluster c = cluster_begin();
        struct version *minutely = steps_version_by_clock(cluster_schema, 3, "* * * * *");
        cluster_add(&c, minutely);
        orders_upload(c.feed, minutely);
        assert_int_equal(orders_activate(c.feed, minutely, c.versions[0]).code, MRN_CODE_OK);
        orders_raise_level(c.feed, level);

        assert_int_equal(run_minutes(&c, 1, 20), 19);
        rewind_to_minute(&c, 15);
        assert_int_equal(run_minutes(&c, 16, 22), level == 9 ? 6 : 2);

        /* The clock is a year ahead, with an outage of five minutes. */
        assert_int_equal(run_minutes(&c, year, year + 20), 20);
        assert_int_equal(run_minutes(&c, year + 25, year + 30), 5);
        rewind_to_minute(&c, 52);
        assert_int_equal(run_minutes(&c, 53, 73), 20);
        assert_int_equal(run_minutes(&c, year - 1, year + 31), level == 9 ? 32 : 7);

        assert_int_equal(orders_activate(c.feed, c.versions[0], minutely).code, MRN_CODE_OK);
        assert_null(tasks_check(c.feed->runtime));
        cluster_end(&c);
    }
}

/* A copy made for a look does nothing by itself, also if nothing but the clock would begin it. */
static void test_the_clock_rests_in_a_new_cluster(void **state) {
    (void)state;
    const struct wire_hash genesis = {{7}};
    struct runtime_clock_method method;
    uint64_t now_us;
    struct cluster c = cluster_begin();
    struct version *daily = steps_version_by_clock(cluster_schema, 3, "* * * * *");
    cluster_add(&c, daily);
    orders_upload(c.feed, daily);
    assert_int_equal(orders_activate(c.feed, daily, c.versions[0]).code, MRN_CODE_OK);
    assert_int_equal(runtime_found(c.feed->runtime, 4711, &genesis), 0);
    feed_open(c.feed, 2, 7);
    feed_run(c.feed);
    c.feed->next_id = wire_tx_id(2, 0);
    steps_clock_us = 0;
    cluster_later(&c, 3600 * SECOND);
    assert_int_equal(cluster_marks(&c), 0);
    assert_int_equal(runtime_clock_methods(c.feed->runtime, &method, 1, &now_us), 1);
    assert_int_equal(method.next_us, 0);
    cluster_end(&c);
}

/* ---- doors ---- */

static void test_internal_methods_are_for_the_system(void **state) {
    (void)state;
    struct cluster c = cluster_begin();
    const struct step steps[] = {{STEP_MARK, 1, 0}, {0}};
    uint64_t client = steps_call(c.feed, "Inside", steps);
    c.feed->system = true;
    uint64_t system = steps_call(c.feed, "Inside", steps);
    uint64_t change = feed_call(c.feed, "maroon.v1.Tasks", "Change", "\10\1", 2);
    uint64_t look = feed_call(c.feed, "maroon.v1.Tasks", "Look", "\10\1", 2);
    feed_run(c.feed);
    assert_int_equal(feed_result(c.feed, client)->code, MRN_CODE_PERMISSION_DENIED);
    assert_int_equal(feed_result(c.feed, system)->code, MRN_CODE_OK);
    assert_int_equal(feed_result(c.feed, change)->code, MRN_CODE_PERMISSION_DENIED);
    assert_int_equal(feed_result(c.feed, look)->code, MRN_CODE_OK);
    cluster_end(&c);
}

static void test_a_read_begins_nothing(void **state) {
    (void)state;
    struct cluster c = cluster_begin();
    const uint8_t request[] = {2 << 3, 1};
    struct runtime_result result;
    struct runtime_calls_facts facts;
    assert_int_equal(runtime_read(c.feed->runtime, wire_name_id("steps.v1.Script", 15),
                                  wire_name_id("Marks", 5), request, sizeof request, &result),
                     0);
    assert_int_equal(result.code, MRN_CODE_INTERNAL);
    uint64_t id = feed_call(c.feed, "steps.v1.Script", "Marks", request, sizeof request);
    feed_run(c.feed);
    assert_int_equal(feed_result(c.feed, id)->code, MRN_CODE_INTERNAL);
    runtime_calls_facts(c.feed->runtime, &facts);
    assert_int_equal(facts.living, 0);
    cluster_end(&c);
}

/* ---- room ---- */

static void test_a_full_state_refuses_what_begins_and_ends_what_began(void **state) {
    (void)state;
    struct runtime_config config = small_config();
    config.state_bytes = 4 << 20;
    struct cluster c = cluster_begin_with(config);
    const struct step steps[] = {{STEP_SLEEP, 100 * SECOND, 0}, {0}};
    uint64_t first = c.feed->next_id, count = 0;
    uint32_t code = WIRE_CODE_BEGUN;
    while (code == WIRE_CODE_BEGUN) {
        for (int i = 0; i < 100; i++)
            steps_call(c.feed, "Run", steps);
        feed_run(c.feed);
        for (uint32_t i = 0; i < c.feed->result_count; i++)
            count += feed_code(c.feed, i) == WIRE_CODE_BEGUN;
        code = feed_code(c.feed, 99);
        assert_true(count < 10000);
    }
    assert_int_equal(code, MRN_CODE_RESOURCE_EXHAUSTED);
    const struct step fill[] = {{STEP_ADD, 1, 1}, {0}};
    uint64_t ends = 0;
    c.feed->time_us += 100 * SECOND;
    for (uint32_t filled = 0; ends < count; filled++) {
        struct step row[] = {fill[0], {0}};
        row[0].a = filled; /* others take whatever room there is */
        steps_call(c.feed, "Once", row);
        feed_run(c.feed);
        for (uint32_t i = 0; i < c.feed->result_count; i++)
            if (c.feed->results[i].ended) {
                assert_int_equal(c.feed->results[i].code, MRN_CODE_OK);
                assert_true(c.feed->results[i].id >= first);
                ends++;
            }
    }
    cluster_end(&c);
}

/* Ends are remembered for a day, and a state may be full of them before. */
static void test_ends_make_room(void **state) {
    (void)state;
    struct runtime_config config = small_config();
    config.state_bytes = 4 << 20;
    struct cluster c = cluster_begin_with(config);
    const struct step steps[] = {{STEP_SLEEP, SECOND, 0}, {0}};
    cluster_set_key(&c, 1, 1);
    uint64_t keyed = cluster_begun(&c, steps);
    for (uint32_t i = 0; i < 400; i++) {
        for (uint32_t k = 0; k < 200; k++)
            steps_call(c.feed, "Run", steps);
        cluster_later(&c, 10 * SECOND);
        for (uint32_t k = 0; k < c.feed->result_count; k++)
            assert_true(c.feed->results[k].ended || c.feed->results[k].code == WIRE_CODE_BEGUN);
    }
    cluster_set_key(&c, 1, 1);
    assert_int_equal(joined(&c, steps), keyed);
    cluster_end(&c);
}

static void test_too_much_memory_ends_the_call(void **state) {
    (void)state;
    struct cluster c = cluster_begin();
    const struct step steps[] = {{STEP_MARK, 1, 0}, {STEP_FILL, 70000, 0}, {STEP_SLEEP, 1, 0}, {0}};
    uint64_t id = steps_call(c.feed, "Run", steps);
    feed_run(c.feed);
    assert_int_equal(feed_result(c.feed, id)->code, MRN_CODE_RESOURCE_EXHAUSTED);
    assert_int_equal(cluster_marks(&c), 0);
    cluster_end(&c);
}

int main(int argc, char **argv) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_one_that_does_not_wait_is_ordinary),
        cmocka_unit_test(test_a_sleep_ends_when_it_is_due),
        cmocka_unit_test(test_a_row_wakes),
        cmocka_unit_test(test_a_row_that_is_made_again_has_changed),
        cmocka_unit_test(test_a_limit_ends_a_wait),
        cmocka_unit_test(test_waiters_go_on_in_the_order_in_which_they_came),
        cmocka_unit_test(test_calls_that_wake_each_other_leave_room),
        cmocka_unit_test(test_what_a_woken_call_begins_has_its_turn_behind_it),
        cmocka_unit_test(test_a_step_ends_and_the_next_begins_at_once),
        cmocka_unit_test(test_steps_in_one_turn_are_transactions),
        cmocka_unit_test(test_steps_in_one_turn_have_memory),
        cmocka_unit_test(test_steps_of_several_calls_take_turns),
        cmocka_unit_test(test_an_endless_row_of_steps_leaves_room),
        cmocka_unit_test(test_no_change_is_missed_between_two_waits),
        cmocka_unit_test(test_a_key_joins_while_the_call_lives_and_after),
        cmocka_unit_test(test_a_large_answer_is_refused),
        cmocka_unit_test(test_ids_of_calls_are_no_gateways),
        cmocka_unit_test(test_a_step_that_fails_leaves_nothing),
        cmocka_unit_test(test_a_call_begins_others),
        cmocka_unit_test(test_a_call_goes_on_with_the_code_it_began_with),
        cmocka_unit_test(test_a_new_version_and_a_call_in_one_epoch),
        cmocka_unit_test(test_code_stays_while_a_call_needs_it),
        cmocka_unit_test(test_an_epoch_waits_for_older_code_too),
        cmocka_unit_test(test_older_code_sees_rows_of_today),
        cmocka_unit_test(test_older_code_gets_no_part_of_a_value),
        cmocka_unit_test(test_time_off_counts_for_sleeps_and_not_for_limits),
        cmocka_unit_test(test_what_is_overdue_goes_on_by_its_time),
        cmocka_unit_test(test_time_off_forgets_no_key),
        cmocka_unit_test(test_the_clock_calls),
        cmocka_unit_test(test_a_rewind_repeats_no_run_from_level_10),
        cmocka_unit_test(test_the_clock_rests_in_a_new_cluster),
        cmocka_unit_test(test_internal_methods_are_for_the_system),
        cmocka_unit_test(test_a_read_begins_nothing),
        cmocka_unit_test(test_a_full_state_refuses_what_begins_and_ends_what_began),
        cmocka_unit_test(test_ends_make_room),
        cmocka_unit_test(test_too_much_memory_ends_the_call),
    };
    assert_true(argc > 1);
    cluster_schema = argv[1];
    return cmocka_run_group_tests(tests, NULL, NULL);
}
