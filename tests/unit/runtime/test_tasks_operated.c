/* Durable calls as operators and gateways see them, and when the state goes elsewhere. */
#include <stdio.h>

#include "proto/call_ids.h"
#include "proto/tasks.pb-c.h"
#include "runtime/exec/read.h"
#include "runtime/tasks/restored.h"
#include "steps_cluster.h"

/* Calls a method of maroon.v1.Tasks, and gives its response as this type. */
static void *ask(struct cluster *c, const char *method, const ProtobufCMessage *request,
                 const ProtobufCMessageDescriptor *type) {
    c->feed->system = true;
    uint64_t id = feed_message(c->feed, "maroon.v1.Tasks", method, request);
    feed_run(c->feed);
    const struct kept *result = feed_result(c->feed, id);
    if (result->code != MRN_CODE_OK)
        fail_msg("%s: %.*s", method, (int)result->length_bytes, (const char *)result->bytes);
    void *response = protobuf_c_message_unpack(type, NULL, result->length_bytes, result->bytes);
    assert_non_null(response);
    return response;
}

static Maroon__V1__TaskState *look(struct cluster *c, uint64_t id) {
    Maroon__V1__TaskKey request = MAROON__V1__TASK_KEY__INIT;
    request.id = id;
    return ask(c, "Look", &request.base, &maroon__v1__task_state__descriptor);
}

static uint64_t change_one(struct cluster *c, Maroon__V1__Change what, uint64_t id) {
    Maroon__V1__ChangeRequest request = MAROON__V1__CHANGE_REQUEST__INIT;
    request.change = what;
    request.id = id;
    Maroon__V1__ChangeResponse *response =
        ask(c, "Change", &request.base, &maroon__v1__change_response__descriptor);
    uint64_t count = response->count;
    protobuf_c_message_free_unpacked(&response->base, NULL);
    return count;
}

static void assert_stage(struct cluster *c, uint64_t id, Maroon__V1__Stage stage) {
    Maroon__V1__TaskState *state = look(c, id);
    assert_int_equal(state->stage, stage);
    protobuf_c_message_free_unpacked(&state->base, NULL);
}

static void test_look_says_where_a_call_stands(void **state) {
    (void)state;
    struct cluster c = cluster_begin();
    const struct step steps[] = {{STEP_COUNT, 0, 0}, {STEP_SLEEP, 10 * SECOND, 0}, {0}};
    const struct step fails[] = {
        {STEP_SLEEP, 10 * SECOND, 0}, {STEP_FAIL, MRN_CODE_OUT_OF_RANGE, 0}, {0}};
    uint64_t id = cluster_begun(&c, steps), other = cluster_begun(&c, fails);
    assert_stage(&c, id, MAROON__V1__STAGE__STAGE_WAITING);
    assert_stage(&c, id + 1000, MAROON__V1__STAGE__STAGE_UNKNOWN);
    cluster_later(&c, 10 * SECOND);
    Maroon__V1__TaskState *ended = look(&c, id);
    assert_int_equal(ended->stage, MAROON__V1__STAGE__STAGE_ENDED);
    assert_int_equal(ended->code, MRN_CODE_OK);
    assert_int_equal(steps_number(ended->response.data, ended->response.len, 1), 1);
    assert_int_equal(ended->method_key,
                     wire_method_key(wire_name_id("steps.v1.Script", 15), wire_name_id("Run", 3)));
    protobuf_c_message_free_unpacked(&ended->base, NULL);
    ended = look(&c, other);
    assert_int_equal(ended->code, MRN_CODE_OUT_OF_RANGE);
    assert_string_equal(ended->message, "as it was told");
    protobuf_c_message_free_unpacked(&ended->base, NULL);
    cluster_end(&c);
}

static Maroon__V1__ListResponse *list(struct cluster *c, uint64_t after, const char *method) {
    Maroon__V1__ListRequest request = MAROON__V1__LIST_REQUEST__INIT;
    request.after = after;
    request.method = (char *)method;
    return ask(c, "List", &request.base, &maroon__v1__list_response__descriptor);
}

static void test_list_has_pages_and_says_what_calls_wait_for(void **state) {
    (void)state;
    enum { CALLS = 250 };
    struct cluster c = cluster_begin();
    const struct step sleeps[] = {{STEP_SLEEP, 3600 * SECOND, 0}, {0}};
    const struct step waits[] = {{STEP_WATCH, 17, 0}, {STEP_WAIT, 0, 0}, {0}};
    uint64_t first = cluster_begun(&c, waits);
    for (int i = 1; i < CALLS; i++)
        steps_call(c.feed, "Run", sleeps);
    feed_run(c.feed);
    uint64_t after = 0, count = 0;
    do {
        Maroon__V1__ListResponse *page = list(&c, after, "steps.v1.Script/");
        assert_int_equal(page->count, CALLS);
        for (size_t i = 0; i < page->n_tasks; i++, count++) {
            const Maroon__V1__TaskLine *line = page->tasks[i];
            assert_int_equal(line->id, first + count);
            assert_string_equal(line->method, "steps.v1.Script/Run");
            assert_string_equal(line->waits_for,
                                count == 0 ? "Row id 17" : "until 1970-01-01 01:00:00");
            assert_int_equal(line->version, 1);
            assert_int_equal(line->steps, 1);
        }
        after = page->after;
        protobuf_c_message_free_unpacked(&page->base, NULL);
    } while (after != 0);
    assert_int_equal(count, CALLS);
    Maroon__V1__ListResponse *none = list(&c, 0, "shop.v1.Shop/");
    assert_int_equal(none->n_tasks, 0);
    protobuf_c_message_free_unpacked(&none->base, NULL);
    cluster_end(&c);
}

static void test_a_call_is_canceled(void **state) {
    (void)state;
    struct cluster c = cluster_begin();
    const struct step steps[] = {{STEP_WATCH, 17, 0}, {STEP_WAIT, 0, 0}, {STEP_MARK, 1, 0}, {0}};
    uint64_t id = cluster_begun(&c, steps);
    assert_int_equal(change_one(&c, MAROON__V1__CHANGE__CHANGE_CANCEL, id), 1);
    assert_int_equal(cluster_ended(&c, id)->code, MRN_CODE_CANCELED);
    assert_int_equal(change_one(&c, MAROON__V1__CHANGE__CHANGE_CANCEL, id), 0);
    assert_int_equal(cluster_marks(&c), 0);
    cluster_end(&c);
}

static void test_a_paused_call_misses_nothing(void **state) {
    (void)state;
    struct cluster c = cluster_begin();
    const struct step sleeps[] = {{STEP_SLEEP, SECOND, 0}, {0}};
    const struct step waits[] = {{STEP_WATCH, 17, 0}, {STEP_WAIT, 0, 0}, {0}};
    const struct step change[] = {{STEP_ADD, 17, 1}, {0}};
    uint64_t sleep = cluster_begun(&c, sleeps), wait = cluster_begun(&c, waits);
    assert_int_equal(change_one(&c, MAROON__V1__CHANGE__CHANGE_PAUSE, sleep), 1);
    assert_int_equal(change_one(&c, MAROON__V1__CHANGE__CHANGE_PAUSE, wait), 1);
    assert_stage(&c, wait, MAROON__V1__STAGE__STAGE_PAUSED);
    steps_call(c.feed, "Once", change);
    cluster_later(&c, 2 * SECOND);
    assert_int_equal(c.feed->result_count, 1);
    assert_int_equal(change_one(&c, MAROON__V1__CHANGE__CHANGE_RESUME, wait), 1);
    cluster_ended(&c, wait);
    assert_int_equal(change_one(&c, MAROON__V1__CHANGE__CHANGE_RESUME, sleep), 1);
    feed_run(c.feed);
    cluster_ended(&c, sleep);
    cluster_end(&c);
}

static uint64_t steps_in_epoch(struct cluster *c) {
    uint64_t before = c->feed->step_count;
    feed_run(c->feed);
    return c->feed->step_count - before;
}

static void test_an_endless_row_of_steps_can_be_stopped(void **state) {
    (void)state;
    struct cluster c = cluster_begin();
    const struct step endless[] = {{STEP_ADD, 1, 1}, {STEP_SLEEP, 0, 0}, {STEP_REPEAT, 0, 1}, {0}};
    uint64_t id = cluster_begun(&c, endless);
    assert_true(steps_in_epoch(&c) >= 250);
    assert_int_equal(change_one(&c, MAROON__V1__CHANGE__CHANGE_PAUSE, id), 1);
    assert_int_equal(steps_in_epoch(&c), 0);
    assert_int_equal(change_one(&c, MAROON__V1__CHANGE__CHANGE_RESUME, id), 1);
    assert_true(steps_in_epoch(&c) >= 250);
    assert_int_equal(change_one(&c, MAROON__V1__CHANGE__CHANGE_CANCEL, id), 1);
    assert_int_equal(cluster_ended(&c, id)->code, MRN_CODE_CANCELED);
    assert_int_equal(steps_in_epoch(&c), 0);
    cluster_end(&c);
}

static void test_a_call_moves_to_the_active_version(void **state) {
    (void)state;
    struct cluster c = cluster_begin();
    const struct step steps[] = {{STEP_MARK, 1, 0}, {STEP_SLEEP, 10 * SECOND, 0}, {0}};
    uint64_t id = cluster_begun(&c, steps);
    orders_upload(c.feed, c.versions[1]);
    assert_int_equal(orders_activate(c.feed, c.versions[1], c.versions[0]).code, MRN_CODE_OK);
    assert_int_equal(change_one(&c, MAROON__V1__CHANGE__CHANGE_MOVE, id), 1);
    feed_run(c.feed); /* it ended, and begins again */
    assert_int_equal(cluster_marks(&c), 2);
    assert_int_equal(orders_prune(c.feed, "steps").code, MRN_CODE_OK);
    cluster_later(&c, 10 * SECOND);
    assert_int_equal(cluster_number(cluster_ended(&c, id), 3), 2);
    cluster_end(&c);
}

/* One order of those that `maroonctl task cancel` gives: calls behind `*after`, which it moves on, to 0 at the
 * end. Returns how many. */
static uint64_t cancel_portion(struct cluster *c, uint64_t *after) {
    Maroon__V1__ListRequest which = MAROON__V1__LIST_REQUEST__INIT;
    Maroon__V1__ChangeRequest request = MAROON__V1__CHANGE_REQUEST__INIT;
    uint8_t bytes[200];
    struct wire_order_call order = {{WIRE_ORDER_CALL, ++orders_nonce},
                                    wire_name_id("maroon.v1.Tasks", 15),
                                    wire_name_id("Change", 6)};
    which.after = *after;
    request.change = MAROON__V1__CHANGE__CHANGE_CANCEL;
    request.which = &which;
    memcpy(bytes, &order, sizeof order);
    size_t length_bytes =
        sizeof order + maroon__v1__change_request__pack(&request, bytes + sizeof order);
    assert_int_equal(orders_try(c->feed, bytes, (uint32_t)length_bytes), 0);
    struct runtime_order_outcome outcome;
    unsigned long long some, next;
    assert_true(runtime_order_outcome(c->feed->runtime, orders_nonce, &outcome));
    assert_int_equal(outcome.code, MRN_CODE_OK);
    assert_int_equal(sscanf(outcome.text, "{\"count\":\"%llu\",\"after\":\"%llu\"}", &some, &next),
                     2);
    *after = next;
    return some;
}

static uint32_t count_canceled(const struct cluster *c) {
    uint32_t count = 0;
    for (uint32_t i = 0; i < c->feed->result_count; i++)
        count += c->feed->results[i].code == MRN_CODE_CANCELED;
    return count;
}

static void begin_calls(struct cluster *c, uint32_t count, const struct step *steps) {
    for (uint32_t i = 0; i < count; i++)
        steps_call(c->feed, "Run", steps);
    assert_int_equal(feed_try(c->feed), 0);
    for (uint32_t i = 0; i < count; i++)
        assert_int_equal(feed_code(c->feed, i), WIRE_CODE_BEGUN);
    c->feed->low_water = wire_tx_offset(c->feed->next_id);
}

static void assert_sound(const struct cluster *c) {
    const char *broken = runtime_check(c->feed->runtime);
    if (broken != NULL)
        fail_msg("%s", broken);
}

static uint64_t rows_left(const struct cluster *c) {
    uint64_t count = 0;
    for (uint32_t table = 0; table <= TASKS_TABLE_ON_FAILURE; table++)
        count += runtime_generations_count(&tasks_table(c->feed->runtime, table)->rows);
    return count;
}

/* Also those that wait for a row, and those that have something to undo. */
static void test_an_order_cancels_a_hundred_thousand(void **state) {
    (void)state;
    enum { CALLS = 100000, AT_ONCE = 1000, UNDOES_ONE_OF = 10 };
    struct runtime_config config = small_config();
    config.state_bytes = 1 << 30;
    config.idempotency_span_us = 600 * SECOND;
    struct cluster c = cluster_begin_with(config);
    const struct step sleeps[] = {{STEP_SLEEP, 3600 * SECOND, 0}, {0}};
    const struct step waits[] = {{STEP_WATCH, 17, 0}, {STEP_WAIT, 0, 0}, {0}};
    const struct step undoes[] = {{STEP_UNDO, 1, 0}, {STEP_SLEEP, 3600 * SECOND, 0}, {0}};
    for (uint32_t i = 0; i < CALLS / AT_ONCE; i++)
        begin_calls(&c, AT_ONCE, i % UNDOES_ONE_OF == 0 ? undoes : i % 2 != 0 ? sleeps : waits);
    uint64_t after = 0, count = 0, canceled = 0, deposits = 0;
    do {
        uint64_t id = feed_deposit(c.feed, 1, 1);
        deposits++;
        count += cancel_portion(&c, &after);
        assert_int_equal(feed_result(c.feed, id)->code, MRN_CODE_OK);
        canceled += count_canceled(&c);
    } while (after != 0);
    assert_int_equal(count, CALLS);
    for (; runtime_due_us(c.feed->runtime) <= c.feed->time_us; canceled += count_canceled(&c))
        assert_int_equal(feed_try(c.feed), 0);
    assert_int_equal(canceled, CALLS);
    assert_int_equal(cluster_marks(&c), CALLS / UNDOES_ONE_OF);
    assert_int_equal(feed_ask_balance(c.feed, 1), deposits);
    for (uint32_t i = 0; i < 1000 && rows_left(&c) > 0; i++) { /* ends are remembered for a while */
        c.feed->time_us += 20 * SECOND;
        assert_int_equal(feed_try(c.feed), 0);
    }
    assert_int_equal(rows_left(&c), 0);
    assert_sound(&c);
    cluster_end(&c);
}

/* It makes calls go on in the epoch of the order itself, which waits for their code. */
static void test_an_order_waits_for_code(void **state) {
    (void)state;
    struct cluster c = cluster_begin();
    const struct step steps[] = {{STEP_SLEEP, SECOND, 0}, {0}};
    const struct wire_hash genesis = {{7}};
    uint64_t id = cluster_begun(&c, steps);
    struct feed *copy = cluster_feed(&c);
    orders_copy(c.feed, copy); /* which has not asked for the code yet */
    feed_free(c.feed);
    c.feed = copy;
    assert_int_equal(runtime_found(c.feed->runtime, 4711, &genesis), 0);
    c.versions[0]->ready = false;
    cluster_later(&c, 2 * SECOND);
    uint8_t bytes[sizeof(struct wire_order_call) + 2];
    const struct wire_order_call order = {{WIRE_ORDER_CALL, ++orders_nonce},
                                          wire_name_id("maroon.v1.Tasks", 15),
                                          wire_name_id("Change", 6)};
    memcpy(bytes, &order, sizeof order);
    bytes[sizeof order] = 1 << 3;
    bytes[sizeof order + 1] = MAROON__V1__CHANGE__CHANGE_RESUME; /* all */
    assert_int_equal(orders_try(c.feed, bytes, sizeof bytes), MRN_ERR_AGAIN);
    c.feed->seq--;
    c.versions[0]->ready = true;
    assert_int_equal(orders_run(c.feed, bytes, sizeof bytes).code, MRN_CODE_OK);
    cluster_ended(&c, id);
    cluster_end(&c);
}

/* ---- elsewhere ---- */

static void test_a_restored_state_goes_on(void **state) {
    (void)state;
    struct cluster c = cluster_begin();
    const struct step steps[] = {
        {STEP_COUNT, 0, 0}, {STEP_SLEEP, SECOND, 0}, {STEP_COUNT, 0, 0}, {0}};
    uint64_t id = cluster_begun(&c, steps);
    struct feed *copy = cluster_feed(&c);
    orders_copy(c.feed, copy);
    feed_free(c.feed);
    c.feed = copy;
    cluster_later(&c, SECOND);
    assert_int_equal(cluster_number(cluster_ended(&c, id), 1), 2);
    cluster_end(&c);
}

/* A copy made for a look must not do anything by itself. */
static void test_a_new_cluster_waits_for_its_operator(void **state) {
    (void)state;
    struct cluster c = cluster_begin();
    const struct step steps[] = {{STEP_SLEEP, SECOND, 0}, {STEP_MARK, 1, 0}, {0}};
    const struct wire_hash genesis = {{7}};
    uint64_t id = cluster_begun(&c, steps);
    assert_int_equal(runtime_found(c.feed->runtime, 4711, &genesis), 0);
    feed_open(c.feed, 2, 7);
    feed_run(c.feed);
    c.feed->next_id = wire_tx_id(2, 0);
    cluster_later(&c, 2 * SECOND);
    assert_int_equal(c.feed->result_count, 0);
    assert_true(runtime_due_us(c.feed->runtime) > c.feed->time_us);
    change_one(&c, MAROON__V1__CHANGE__CHANGE_RESUME, 0);
    feed_run(c.feed);
    cluster_ended(&c, id);
    assert_int_equal(cluster_marks(&c), 1);
    cluster_end(&c);
}

/* ---- restores at level 10 ---- */

static struct cluster begin_with_schedule(uint32_t level) {
    struct cluster c = cluster_begin();
    struct version *minutely = steps_version_by_clock(cluster_schema, 3, "* * * * *");
    cluster_add(&c, minutely);
    orders_raise_level(c.feed, level);
    orders_upload(c.feed, minutely);
    assert_int_equal(orders_activate(c.feed, minutely, c.versions[0]).code, MRN_CODE_OK);
    steps_clock_us = 0;
    return c;
}

static void restore(struct cluster *c, uint8_t number) {
    assert_int_equal(runtime_found(c->feed->runtime, number, &(struct wire_hash){{number}}), 0);
    feed_open(c->feed, number, 7);
    feed_run(c->feed);
    c->feed->next_id = wire_tx_id(number, 0);
}

static bool holds_writes(const struct cluster *c, uint64_t id) {
    const struct maroon_task task = tasks_get(c->feed->runtime, id);
    return tasks_holds_writes(c->feed->runtime, &task);
}

static uint64_t next_run(struct cluster *c) {
    cluster_later(c, 60 * SECOND);
    assert_int_equal(c->feed->result_count, 1);
    return c->feed->results[0].id;
}

static void reconcile_method(struct cluster *c, char *method) {
    Maroon__V1__ChangeRequest request = MAROON__V1__CHANGE_REQUEST__INIT;
    Maroon__V1__ListRequest which = MAROON__V1__LIST_REQUEST__INIT;
    request.change = MAROON__V1__CHANGE__CHANGE_RECONCILE;
    request.which = &which;
    which.method = method;
    protobuf_c_message_free_unpacked(
        ask(c, "Change", &request.base, &maroon__v1__change_response__descriptor), NULL);
}

static void test_a_schedule_is_marked_until_it_is_reconciled(void **state) {
    (void)state;
    struct cluster c = begin_with_schedule(10);
    struct runtime_clock_method method;
    uint64_t now_us;
    assert_false(holds_writes(&c, next_run(&c)));
    assert_int_equal(runtime_clock_methods(c.feed->runtime, &method, 1, &now_us), 1);

    for (uint8_t number = 2; number < 4; number++) {
        restore(&c, number);
        change_one(&c, MAROON__V1__CHANGE__CHANGE_RESUME, 0);
        change_one(&c, MAROON__V1__CHANGE__CHANGE_RECONCILE, next_run(&c));
        reconcile_method(&c, "other.v1");
        assert_true(holds_writes(&c, next_run(&c)));
        reconcile_method(&c, number == 2 ? method.name : "");
        assert_false(holds_writes(&c, next_run(&c)));
    }
    cluster_end(&c);
}

static void test_an_older_dump_is_marked_if_it_resumes_after_the_upgrade(void **state) {
    (void)state;
    const struct step sleeps[] = {{STEP_SLEEP, 3600 * SECOND, 0}, {0}};
    for (uint32_t i = 0; i < 4; i++) {
        const bool upgrades_first = i % 2;
        struct cluster c = begin_with_schedule(8 + i / 2);
        const uint64_t id = cluster_begun(&c, sleeps);
        restore(&c, 2);
        if (upgrades_first)
            orders_raise_level(c.feed, 10);
        change_one(&c, MAROON__V1__CHANGE__CHANGE_RESUME, 0);
        orders_raise_level(c.feed, 10);

        assert_int_equal(holds_writes(&c, id), upgrades_first);
        assert_int_equal(holds_writes(&c, next_run(&c)), upgrades_first);
        assert_int_equal(change_one(&c, MAROON__V1__CHANGE__CHANGE_RECONCILE, id), 1);
        assert_false(holds_writes(&c, id));
        cluster_end(&c);
    }
}

/* Logical time stays behind after the restore of an old dump, so the secret's order has the wall clock. */
static void test_ids_rise_to_the_floor(void **state) {
    (void)state;
    const uint64_t day_us = 86400 * SECOND, start_us = CALL_IDS_FLOOR_FIRST_S * SECOND + day_us;
    const uint64_t ids_per_day = UINT64_C(4) * 86400 << 27;
    struct cluster c = begin_with_schedule(9);
    c.feed->time_us = start_us;
    orders_raise_level(c.feed, 10);
    assert_in_range(next_run(&c) - CALL_IDS_FIRST, ids_per_day, ids_per_day + 10);

    const uint64_t walls_us[] = {start_us + 9 * day_us, start_us, CALL_IDS_FLOOR_END_S * SECOND};
    for (uint32_t i = 0; i < 3; i++) {
        const struct wire_order_secret order = {{WIRE_ORDER_SECRET, walls_us[i]}, {1}};
        assert_int_equal(orders_try(c.feed, &order, sizeof order), 0);
        assert_int_equal(next_run(&c), CALL_IDS_FIRST + 10 * ids_per_day + i);
    }
    cluster_end(&c);
}

int main(int argc, char **argv) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_schedule_is_marked_until_it_is_reconciled),
        cmocka_unit_test(test_an_older_dump_is_marked_if_it_resumes_after_the_upgrade),
        cmocka_unit_test(test_ids_rise_to_the_floor),
        cmocka_unit_test(test_an_endless_row_of_steps_can_be_stopped),
        cmocka_unit_test(test_look_says_where_a_call_stands),
        cmocka_unit_test(test_list_has_pages_and_says_what_calls_wait_for),
        cmocka_unit_test(test_a_call_is_canceled),
        cmocka_unit_test(test_a_paused_call_misses_nothing),
        cmocka_unit_test(test_a_call_moves_to_the_active_version),
        cmocka_unit_test(test_an_order_cancels_a_hundred_thousand),
        cmocka_unit_test(test_an_order_waits_for_code),
        cmocka_unit_test(test_a_restored_state_goes_on),
        cmocka_unit_test(test_a_new_cluster_waits_for_its_operator),
    };
    assert_true(argc > 1);
    cluster_schema = argv[1];
    return cmocka_run_group_tests(tests, NULL, NULL);
}
