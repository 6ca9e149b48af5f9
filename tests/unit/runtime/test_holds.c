/* Held external calls, doubt, `task resolve` and the selection of calls, at levels 7 and 8. */
#include <stdio.h>

#include "agency.h"
#include "runtime/tasks/tasks.h"

enum { ONE = 11, TWO = 22 }; /* gateways */

#define HOLD "unusable: 70000 bytes"
#define MISFIT "\22\21aaaaaaaaaaaaaaaaa" /* Receipt.text with one byte too many */
#define DAY (86400 * SECOND)

static const struct trips_step PAYS[] = {{TRIPS_STEP_PAY, 5}, {0}};
static const struct trips_step SAGA[] = {
    {TRIPS_STEP_UNDO, 3}, {TRIPS_STEP_PAY, 5}, {TRIPS_STEP_RETURN, 0}, {0}};

static void raise_to(struct feed *feed, uint32_t level) {
    while (runtime_level(feed->runtime) < level) {
        feed->controls[feed->control_count++] = (struct wire_control){
            WIRE_CONTROL_LEVEL, WIRE_RANGE_NONE, runtime_level(feed->runtime) + 1};
        feed_run(feed);
    }
}

static struct feed *begin(uint32_t level) {
    struct runtime_config config = small_config();
    struct feed *feed = agency_feed(&config);
    raise_to(feed, level);
    return feed;
}

/* In steps that count as time of service. */
static void pass(struct feed *feed, uint64_t time_us) {
    for (uint64_t step_us; time_us > 0; time_us -= step_us) {
        step_us = time_us < 25 * SECOND ? time_us : 25 * SECOND;
        agency_later(feed, step_us);
    }
}

static struct maroon_answer_request *answer_of(uint64_t ask, uint64_t gateway,
                                               enum maroon_outcome outcome, const char *message) {
    static struct maroon_answer_request request;
    request = (struct maroon_answer_request){.ask = ask, .gateway = gateway, .outcome = outcome};
    request.code = outcome == MAROON_OUTCOME_ANSWERED ? MRN_CODE_OK : MRN_CODE_UNAVAILABLE;
    snprintf(request.message, sizeof request.message, "%s", message);
    return &request;
}

static void report(struct feed *feed, uint64_t ask, uint64_t gateway, enum maroon_outcome outcome,
                   const char *message) {
    assert_false(agency_answer(feed, answer_of(ask, gateway, outcome, message)));
}

static void report_misfit(struct feed *feed, uint64_t ask, uint64_t gateway) {
    struct maroon_answer_request *request = answer_of(ask, gateway, MAROON_OUTCOME_ANSWERED, "");
    request->response_bytes = sizeof MISFIT - 1;
    memcpy(request->response, MISFIT, sizeof MISFIT - 1);
    assert_false(agency_answer(feed, request));
}

/* As the admin port and gateways read it. Valid until the next call. */
static const struct maroon_ask *look(struct feed *feed, uint64_t ask) {
    static struct maroon_ask response;
    agency_read(feed, "Asked", &(struct maroon_ask_key){.id = ask}, &response);
    return &response;
}

static uint64_t hold_next(struct feed *feed) {
    uint64_t ask = agency_take(feed, ONE).id;
    report(feed, ask, ONE, MAROON_OUTCOME_UNKNOWN, HOLD);
    return ask;
}

static uint64_t held_count(struct feed *feed) {
    struct runtime_calls_facts facts;
    runtime_calls_facts(feed->runtime, &facts);
    return facts.held;
}

static const struct kept *resolve(struct feed *feed, uint64_t task, const char *key, uint32_t code,
                                  const char *response) {
    struct maroon_change_request request = {.change = MAROON_CHANGE_RESOLVE,
                                            .id = task,
                                            .has_resolution = true,
                                            .resolution = {.code = code, .message = "by hand"}};
    snprintf(request.resolution.key, sizeof request.resolution.key, "%.64s", key);
    request.resolution.response_bytes = (uint32_t)strlen(response);
    memcpy(request.resolution.response, response, strlen(response));
    return agency_call(feed, "Change", &request);
}

static void assert_reason(uint32_t code, const void *stored, size_t length_bytes,
                          const char *part) {
    struct reason_message message;
    assert_true(reason_format(code, stored, length_bytes, &message));
    if (strstr(message.text, part) == NULL)
        fail_msg("no \"%s\" in: %s", part, message.text);
}

/* ---- holds ---- */

static void a_hold_lasts_until_retry(void **state) {
    struct feed *feed = begin(8);
    (void)state;
    uint64_t id = agency_book(feed, PAYS), ask = hold_next(feed);
    assert_true(look(feed, ask)->held);
    assert_string_equal(look(feed, ask)->message, HOLD);
    assert_string_equal(agency_show(feed, id).line.waits_for, "trips.v1.Payments/Pay (held)");
    assert_int_equal(held_count(feed), 1);
    pass(feed, 7200 * SECOND); /* longer than any backoff */
    agency_change(feed, id, MAROON_CHANGE_PAUSE);
    agency_change(feed, id, MAROON_CHANGE_RESUME);
    report(feed, ask, ONE, MAROON_OUTCOME_UNKNOWN, "late");
    report(feed, ask, 0, MAROON_OUTCOME_NOT_DONE, "from no gateway");
    assert_int_equal(agency_waiting(feed), 0);
    assert_int_equal(agency_claimed(feed, TWO), 0);

    agency_change(feed, id, MAROON_CHANGE_RETRY);
    assert_int_equal(held_count(feed), 0);
    struct maroon_ask again = agency_take(feed, TWO);
    assert_true(again.id == ask && again.released && again.in_doubt && !again.held);
    assert_string_equal(again.message, "");
    report(feed, ask, TWO, MAROON_OUTCOME_LEFT, "");
    assert_true(agency_take(feed, TWO).released); /* nothing was sent yet */
    report(feed, ask, TWO, MAROON_OUTCOME_UNKNOWN, "timeout");
    assert_false(look(feed, ask)->released);
    assert_false(agency_pay(feed, ask, TWO, 7));
    assert_int_equal(agency_done_of(agency_settle(feed, id)).sum, 7);
    feed_free(feed);
}

static void a_lost_lease_uses_up_the_release(void **state) {
    struct feed *feed = begin(8);
    (void)state;
    uint64_t id = agency_book(feed, PAYS);
    (void)hold_next(feed);
    agency_change(feed, id, MAROON_CHANGE_RETRY);
    assert_true(agency_take(feed, ONE).released);
    pass(feed, 11 * SECOND);
    assert_false(agency_take(feed, TWO).released);
    feed_free(feed);
}

static void a_misfit_is_held(void **state) {
    struct feed *feed = begin(8);
    (void)state;
    uint64_t id = agency_book(feed, SAGA), ask = agency_take(feed, ONE).id;
    report_misfit(feed, ask, ONE);
    (void)agency_settle(feed, 0);
    assert_int_equal(agency_look(feed, id).stage, MAROON_STAGE_WAITING);
    assert_int_equal(agency_marks(feed), 0);
    const struct maroon_ask *held = look(feed, ask);
    assert_true(held->held && held->in_doubt && held->held_us != 0);
    assert_reason(MRN_CODE_UNKNOWN, held->message, strlen(held->message),
                  "Receipt.text has 17 bytes, more than 16");
    assert_false(agency_pay(feed, ask, TWO, 7)); /* a usable response ends the hold */
    assert_int_equal(agency_settle(feed, id)->code, MRN_CODE_OK);
    assert_int_equal(held_count(feed), 0);
    feed_free(feed);
}

static void a_response_without_memory_is_held(void **state) {
    static const struct trips_step STEPS[] = {{TRIPS_STEP_FETCH, 5}, {TRIPS_STEP_RETURN, 0}, {0}};
    struct runtime_config config = small_config();
    config.max_transaction_bytes = 16384;
    struct feed *feed = agency_feed(&config);
    (void)state;
    raise_to(feed, 8);
    (void)agency_book(feed, STEPS);
    uint64_t ask = agency_take(feed, ONE).id;
    assert_false(agency_pay(feed, ask, ONE, 1));
    const struct maroon_ask *held = look(feed, ask);
    assert_true(held->held);
    assert_reason(MRN_CODE_UNKNOWN, held->message, strlen(held->message), "max-transaction-bytes");
    feed_free(feed);
}

static void a_read_is_never_held(void **state) {
    static const struct trips_step STEPS[] = {{TRIPS_STEP_PEEK, 5}, {TRIPS_STEP_RETURN, 0}, {0}};
    struct feed *feed = begin(8);
    (void)state;
    uint64_t id = agency_book(feed, STEPS);
    report_misfit(feed, agency_take(feed, ONE).id, ONE);
    assert_int_equal(agency_settle(feed, id)->code, MRN_CODE_RESOURCE_EXHAUSTED);
    feed_free(feed);
}

static void compensations_wait_for_a_hold(void **state) {
    (void)state;
    for (int skips = 0; skips < 2; skips++) {
        struct feed *feed = begin(8);
        uint64_t id = agency_book(feed, SAGA), ask = hold_next(feed);
        agency_change(feed, id, MAROON_CHANGE_CANCEL);
        pass(feed, 100 * SECOND);
        assert_int_equal(agency_look(feed, id).stage, MAROON_STAGE_UNDOING);
        assert_int_equal(agency_claimed(feed, ONE), 0);
        assert_int_equal(agency_marks(feed), 0);
        if (skips)
            assert_int_equal(agency_change_step(feed, id, MAROON_CHANGE_SKIP, ask), 1);
        else
            assert_int_equal(resolve(feed, id, look(feed, ask)->key, 0, "")->code, MRN_CODE_OK);
        assert_int_equal(agency_settle(feed, id)->code, MRN_CODE_CANCELED);
        assert_int_equal(agency_marks(feed), 3);
        assert_int_equal(held_count(feed), 0);
        feed_free(feed);
    }
}

/* A method need not wait for what it asks, and its own record is forgotten after a while. */
static void a_hold_outlives_its_call(void **state) {
    static const struct trips_step STEPS[] = {{TRIPS_STEP_ASK, 5}, {TRIPS_STEP_SLEEP, 5}, {0}};
    struct feed *feed = begin(8);
    (void)state;
    uint64_t id = agency_book(feed, STEPS), ask = hold_next(feed);
    agency_later(feed, 5);
    while (agency_look(feed, id).stage != MAROON_STAGE_UNKNOWN)
        pass(feed, 25 * SECOND);
    assert_int_equal(agency_show(feed, id).asks[0].id, ask);
    assert_int_equal(agency_try_change(feed, id, MAROON_CHANGE_CANCEL), 0);
    agency_change(feed, id, MAROON_CHANGE_RETRY);
    assert_int_equal(hold_next(feed), ask);
    assert_int_equal(resolve(feed, id, look(feed, ask)->key, 0, "")->code, MRN_CODE_OK);
    assert_int_equal(held_count(feed), 0);
    assert_int_equal(agency_call(feed, "Show", &(struct maroon_task_key){.id = id})->code,
                     MRN_CODE_NOT_FOUND);
    feed_free(feed);
}

static void holds_are_listed_in_pages(void **state) {
    enum { CALLS = 250 };
    (void)state;
    for (uint32_t level = 7; level <= 8; level++) {
        struct feed *feed = begin(level);
        struct maroon_holds_request request = {0};
        struct maroon_holds_response response;
        uint32_t listed = 0;
        for (uint32_t i = 0; i < CALLS; i++) {
            (void)agency_book(feed, PAYS);
            (void)hold_next(feed);
        }
        (void)agency_book(feed, PAYS); /* which is not held */
        do {
            agency_read(feed, "Holds", &request, &response);
            listed += response.asks_count;
            request.after = response.after;
        } while (response.after != 0);
        assert_int_equal(listed, CALLS);
        assert_int_equal(held_count(feed), CALLS);
        feed_free(feed);
    }
}

/* ---- doubt ---- */

static void a_call_that_never_started_is_not_in_doubt(void **state) {
    static const struct trips_step STEPS[] = {{TRIPS_STEP_PAY, 5}, {TRIPS_STEP_RETURN, 0}, {0}};
    struct feed *feed = begin(8);
    (void)state;
    uint64_t id = agency_book(feed, STEPS);
    struct maroon_ask ask = agency_take(feed, ONE);
    assert_true(ask.level == 8 && agency_waits(feed).level == 8 && !ask.in_doubt);
    struct maroon_answer_request *request = answer_of(ask.id, ONE, MAROON_OUTCOME_LEFT, "429");
    request->retry_after_us = 600 * SECOND;
    request->attempts = 2;
    assert_false(agency_answer(feed, request));
    assert_false(agency_answer(feed, request)); /* sent twice, counted once */
    assert_string_equal(look(feed, ask.id)->message, "429");
    pass(feed, 599 * SECOND);
    assert_int_equal(agency_claimed(feed, TWO), 0);
    pass(feed, 2 * SECOND);
    uint64_t before_us = feed->time_us;
    ask = agency_take(feed, ONE);
    assert_true(!ask.in_doubt && ask.attempts == 2 && ask.first_claimed_us >= before_us);

    request->retry_after_us = UINT64_MAX;
    assert_false(agency_answer(feed, request));
    assert_true(look(feed, ask.id)->lease_us <= feed->time_us + DAY);
    agency_change(feed, id, MAROON_CHANGE_RETRY);
    assert_int_equal(agency_take(feed, TWO).attempts, 4);
    report(feed, ask.id, TWO, MAROON_OUTCOME_NOT_DONE, "no connection");
    assert_int_equal(agency_settle(feed, id)->code, MRN_CODE_UNAVAILABLE);
    feed_free(feed);
}

static void a_lost_lease_leaves_doubt(void **state) {
    struct feed *feed = begin(8);
    (void)state;
    uint64_t id = agency_book(feed, PAYS);
    pass(feed, 60 * SECOND);
    struct maroon_ask first = agency_take(feed, ONE);
    assert_true(first.first_claimed_us >= first.begun_us + 60 * SECOND);
    pass(feed, 11 * SECOND);
    struct maroon_ask second = agency_take(feed, TWO);
    assert_true(second.in_doubt);
    assert_int_equal(second.first_claimed_us, first.first_claimed_us);
    report(feed, first.id, TWO, MAROON_OUTCOME_NOT_DONE, "404");
    assert_int_equal(agency_look(feed, id).stage, MAROON_STAGE_WAITING);
    assert_true(look(feed, first.id)->in_doubt);
    feed_free(feed);
}

/* The old cluster may have sent both calls after the dump was taken. */
static void a_restore_leaves_doubt(void **state) {
    static const struct trips_step STEPS[] = {{TRIPS_STEP_PAY, 5}, {TRIPS_STEP_PAY, 6}, {0}};
    struct feed *feed = begin(8);
    struct wire_hash genesis;
    (void)state;
    uint64_t id = agency_book(feed, STEPS);
    memset(&genesis, 9, sizeof genesis);
    assert_int_equal(runtime_found(feed->runtime, 78, &genesis), 0);
    feed_open(feed, 5, 1);
    feed->next_id = wire_tx_id(5, 0);
    pass(feed, 60 * SECOND);
    agency_change(feed, 0, MAROON_CHANGE_RESUME);
    for (int i = 0; i < 2; i++) {
        struct maroon_ask ask = agency_take(feed, ONE);
        assert_true(ask.in_doubt && ask.first_claimed_us == ask.begun_us);
        report(feed, ask.id, ONE, MAROON_OUTCOME_NOT_DONE, "no connection");
        assert_int_equal(look(feed, ask.id)->unknown, 1);
        assert_false(agency_pay(feed, ask.id, ONE, 1));
    }
    assert_int_equal(agency_done_of(agency_settle(feed, id)).sum, 2);
    (void)agency_book(feed, PAYS);
    assert_false(agency_take(feed, ONE).in_doubt);
    feed_free(feed);
}

/* ---- resolve ---- */

static void resolve_checks_its_input(void **state) {
    struct feed *feed = begin(8);
    (void)state;
    uint64_t id = agency_book(feed, PAYS), other = agency_book(feed, PAYS);
    struct maroon_ask ask = agency_take(feed, ONE);
    assert_int_equal(resolve(feed, id, ask.key, 0, "\10\7")->code, MRN_CODE_FAILED_PRECONDITION);
    report(feed, ask.id, ONE, MAROON_OUTCOME_UNKNOWN, HOLD);
    assert_int_equal(resolve(feed, other, ask.key, 0, "\10\7")->code, MRN_CODE_NOT_FOUND);
    assert_int_equal(resolve(feed, 0, ask.key, 0, "\10\7")->code, MRN_CODE_NOT_FOUND);
    assert_int_equal(resolve(feed, id, "", 0, "\10\7")->code, MRN_CODE_NOT_FOUND);
    assert_int_equal(resolve(feed, id, ask.key, 99, "")->code, MRN_CODE_INVALID_ARGUMENT);
    const struct kept *result = resolve(feed, id, ask.key, 0, MISFIT);
    assert_reason(result->code, result->bytes, result->length_bytes, "Receipt.text has 17 bytes");
    assert_string_equal(look(feed, ask.id)->message, HOLD);

    assert_int_equal(resolve(feed, id, ask.key, 0, "\10\7")->code, MRN_CODE_OK);
    assert_int_equal(agency_done_of(agency_settle(feed, id)).sum, 7);
    assert_int_equal(resolve(feed, id, ask.key, 0, "\10\7")->code, MRN_CODE_NOT_FOUND);
    feed_free(feed);
}

static void a_refusal_by_hand_compensates(void **state) {
    static const struct trips_step STEPS[] = {
        {TRIPS_STEP_REFUND, 5}, {TRIPS_STEP_PAY, 5}, {TRIPS_STEP_RETURN, 0}, {0}};
    struct feed *feed = begin(8);
    char key[sizeof((struct maroon_ask *)0)->key];
    (void)state;
    uint64_t id = agency_book(feed, STEPS);
    assert_int_equal(
        resolve(feed, id, look(feed, hold_next(feed))->key, MRN_CODE_ABORTED, "")->code,
        MRN_CODE_OK);
    (void)agency_settle(feed, 0);
    const struct maroon_ask *refund = look(feed, hold_next(feed));
    assert_true(refund->undoes);
    memcpy(key, refund->key, sizeof key);
    assert_int_equal(resolve(feed, id, key, MRN_CODE_NOT_FOUND, "")->code, MRN_CODE_OK);
    pass(feed, 2 * SECOND); /* a compensation that was refused is repeated under a new key */
    refund = look(feed, hold_next(feed));
    assert_string_not_equal(refund->key, key);
    assert_int_equal(resolve(feed, id, refund->key, 0, "")->code, MRN_CODE_OK);
    assert_int_equal(agency_settle(feed, id)->code, MRN_CODE_ABORTED);
    feed_free(feed);
}

/* ---- level 7, and the step ---- */

static void level_7_sees_nothing_new(void **state) {
    struct feed *feed = begin(7);
    (void)state;
    uint64_t id = agency_book(feed, SAGA);
    struct maroon_ask ask = agency_take(feed, ONE);
    struct maroon_answer_request *request = answer_of(ask.id, ONE, MAROON_OUTCOME_LEFT, "429");
    request->retry_after_us = 600 * SECOND;
    assert_false(agency_answer(feed, request));
    assert_int_equal(hold_next(feed), ask.id); /* at once */
    assert_true(look(feed, ask.id)->held && look(feed, ask.id)->level == 0);
    assert_int_equal(agency_waits(feed).level, 0);
    ask = agency_asked(feed, ask.id); /* by the log, so it is hashed */
    assert_true(!ask.held && !ask.in_doubt);
    assert_string_equal(agency_show(feed, id).line.waits_for, "trips.v1.Payments/Pay");
    assert_int_equal(agency_show(feed, id).undo_total, 0);
    assert_int_equal(agency_call(feed, "Holds", &(struct maroon_holds_request){0})->code,
                     MRN_CODE_UNIMPLEMENTED);
    assert_int_equal(resolve(feed, id, ask.key, 0, "")->code, MRN_CODE_INVALID_ARGUMENT);
    pass(feed, 2 * SECOND);
    assert_string_equal(agency_take(feed, TWO).message, HOLD);
    report_misfit(feed, ask.id, TWO);
    assert_int_equal(agency_settle(feed, id)->code, MRN_CODE_RESOURCE_EXHAUSTED);
    assert_int_equal(held_count(feed), 0);
    feed_free(feed);
}

static void holds_survive_the_step_and_a_snapshot(void **state) {
    struct runtime_config config = small_config();
    struct feed *feed = begin(7);
    (void)state;
    uint64_t id = agency_book(feed, PAYS), claimed = hold_next(feed);
    pass(feed, 2 * SECOND);
    assert_int_equal(agency_take(feed, TWO).id, claimed); /* to return it unsent */
    (void)agency_book(feed, PAYS);
    uint64_t returned = hold_next(feed);
    (void)agency_book(feed, PAYS);
    uint64_t unknown = agency_take(feed, ONE).id;
    report(feed, unknown, ONE, MAROON_OUTCOME_UNKNOWN, "timeout, not unusable: ");
    raise_to(feed, 8);
    report(feed, claimed, TWO, MAROON_OUTCOME_UNKNOWN, HOLD);

    struct feed *copy = agency_feed(&config);
    orders_copy(feed, copy);
    feed_free(feed);
    pass(copy, 60 * SECOND);
    assert_int_equal(held_count(copy), 2);
    assert_true(look(copy, claimed)->held && look(copy, returned)->held);
    struct maroon_ask ask = agency_take(copy, ONE);
    assert_true(ask.id == unknown && ask.in_doubt && ask.first_claimed_us == ask.begun_us);
    assert_int_equal(agency_claimed(copy, ONE), 0);
    assert_int_equal(resolve(copy, id, look(copy, claimed)->key, 0, "\10\7")->code, MRN_CODE_OK);
    assert_int_equal(agency_done_of(agency_settle(copy, id)).sum, 7);
    feed_free(copy);
}

/* ---- which calls a name selects ---- */

static const struct selector {
    const char *text;
    bool selects, by_prefix, unknown;
} SELECTORS[] = {{"trips.v1.Trips/Book", true, true, false},
                 {"trips.v1.Trips/", true, true, false},
                 {"trips.v1.Trips", true, true, false},
                 {"trips.v1", true, true, false},
                 {"trips", true, true, false},
                 {"trips.v1.Trips/Boo", false, true, true},
                 {"trips.v1.Trip", false, true, true},
                 {"t", false, true, true},
                 {"trips.v1.Trips/Books", false, false, true},
                 {"Book", false, false, true},
                 {"trips.v1.Trips/Follow", false, false, false}};

static void check_selector(struct feed *feed, const struct selector *selector, uint64_t id) {
    static struct maroon_list_response list;
    struct maroon_change_request request = {.change = MAROON_CHANGE_PAUSE, .has_which = true};
    bool legacy = runtime_level(feed->runtime) < level_of(FEATURE_SYSTEM_TABLES);
    snprintf(request.which.method, sizeof request.which.method, "%s", selector->text);
    agency_read(feed, "List", &request.which, &list);
    assert_int_equal(list.tasks_count, selector->selects);
    assert_int_equal(list.unknown_method, selector->unknown);
    assert_int_equal(list.ambiguous, legacy && selector->selects != selector->by_prefix);
    assert_int_equal(agency_call(feed, "Change", &request)->code, MRN_CODE_OK);
    assert_int_equal(agency_try_change(feed, id, MAROON_CHANGE_RESUME),
                     legacy ? selector->by_prefix : selector->selects);
}

static void names_select_whole_parts(void **state) {
    (void)state;
    for (uint32_t level = 7; level <= 8; level++) {
        struct feed *feed = begin(level);
        uint64_t id = agency_book(feed, PAYS);
        for (size_t i = 0; i < sizeof SELECTORS / sizeof *SELECTORS; i++)
            check_selector(feed, &SELECTORS[i], id);
        feed_free(feed);
    }
}

static const char *path;

static int open_machine(void **state) {
    (void)state;
    agency_open(path, path);
    return 0;
}

static int close_machine(void **state) {
    (void)state;
    agency_close();
    return 0;
}

static void an_ask_names_its_durable_call(void **state) {
    (void)state;
    for (uint32_t level = 7; level <= 8; level++) {
        struct feed *feed = begin(level);
        (void)agency_book(feed, PAYS);
        struct maroon_ask ask = agency_take(feed, 1);
        assert_string_equal(ask.task_method, level == 8 ? "trips.v1.Trips/Book" : "");
        assert_int_equal(ask.task_version, level == 8);
        feed_free(feed);
    }
}

int main(int argc, char **argv) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_ask_names_its_durable_call),
        cmocka_unit_test(a_hold_lasts_until_retry),
        cmocka_unit_test(a_lost_lease_uses_up_the_release),
        cmocka_unit_test(a_misfit_is_held),
        cmocka_unit_test(a_response_without_memory_is_held),
        cmocka_unit_test(a_read_is_never_held),
        cmocka_unit_test(compensations_wait_for_a_hold),
        cmocka_unit_test(a_hold_outlives_its_call),
        cmocka_unit_test(holds_are_listed_in_pages),
        cmocka_unit_test(a_call_that_never_started_is_not_in_doubt),
        cmocka_unit_test(a_lost_lease_leaves_doubt),
        cmocka_unit_test(a_restore_leaves_doubt),
        cmocka_unit_test(resolve_checks_its_input),
        cmocka_unit_test(a_refusal_by_hand_compensates),
        cmocka_unit_test(level_7_sees_nothing_new),
        cmocka_unit_test(holds_survive_the_step_and_a_snapshot),
        cmocka_unit_test(names_select_whole_parts),
    };
    path = argc > 1 ? argv[1] : "";
    return cmocka_run_group_tests(tests, open_machine, close_machine);
}
