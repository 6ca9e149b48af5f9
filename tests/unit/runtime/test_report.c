/* What the runtime reports: counters, failures that no client receives, and the level that logging needs.
 * test_runtime_report TRIPS.wasm TRIPS_LOGGING.wasm */
#include <stdio.h>

#include "agency.h"
#include "runtime/reporting.h"
#include "runtime/tasks/tasks.h"

#define GATEWAY 11
#define BOOK "trips.v1.Trips/Book"

static const char *logging_path;
static struct runtime_reporting sinks;
static struct app_log_cursor log_cursor, failure_cursor;

static int open_sinks(void **state) {
    (void)state;
    sinks = (struct runtime_reporting){app_log_create(APP_LOG_BYTES), app_log_create(APP_LOG_BYTES),
                                       call_stats_create()};
    log_cursor = failure_cursor = (struct app_log_cursor){0};
    return 0;
}

static int close_sinks(void **state) {
    (void)state;
    app_log_destroy(sinks.log);
    app_log_destroy(sinks.failures);
    free(sinks.stats);
    return 0;
}

static struct feed *begin(void) {
    struct runtime_config config = small_config();
    struct feed *feed = agency_feed(&config);
    runtime_report_to(feed->runtime, &sinks);
    return feed;
}

static void write_line(void *out, const struct app_log_line *line) {
    fprintf(out, "%s %s %s", app_log_kind_name(line->kind), line->method, line->text);
    fprintf(out, line->suppressed > 0 ? " +%u\n" : "\n", line->suppressed);
}

static void assert_lines(const struct app_log *log, struct app_log_cursor *cursor,
                         const char *expected) {
    char text[4096] = "";
    FILE *out = fmemopen(text, sizeof text, "w");
    assert_int_equal(app_log_read(log, cursor, write_line, out), 0);
    assert_int_equal(fclose(out), 0);
    assert_string_equal(text, expected);
}

static void assert_logged(const char *expected) {
    assert_lines(sinks.log, &log_cursor, expected);
}

static uint64_t count_of(const char *name, enum mrn_code code) {
    for (uint32_t i = 0; i < call_stats_count(sinks.stats); i++)
        if (strcmp(call_stats_at(sinks.stats, i)->name, name) == 0)
            return call_stats_at(sinks.stats, i)->by_code[code];
    return 0;
}

static void refuse_next(struct feed *feed) {
    static struct maroon_answer_request request;
    request = (struct maroon_answer_request){.ask = agency_take(feed, GATEWAY).id,
                                             .gateway = GATEWAY,
                                             .outcome = MAROON_OUTCOME_ANSWERED,
                                             .code = MRN_CODE_PERMISSION_DENIED,
                                             .message = "card blocked"};
    assert_false(agency_answer(feed, &request));
}

static void raise_to(struct feed *feed, uint32_t level) {
    while (runtime_level(feed->runtime) < level) {
        feed->controls[feed->control_count++] = (struct wire_control){
            WIRE_CONTROL_LEVEL, WIRE_RANGE_NONE, runtime_level(feed->runtime) + 1};
        feed_run(feed);
    }
}

/* ---- counters ---- */

static void transactions_are_counted(void **state) {
    struct feed *feed = begin();
    (void)state;
    for (uint32_t i = 0; i < 3; i++)
        (void)feed_deposit(feed, 1, 5);
    (void)feed_withdraw(feed, 1, 100);
    feed->key[0] = 1; /* this one takes the general path */
    (void)feed_deposit(feed, 1, 5);
    feed_run(feed);
    assert_int_equal(count_of("bank.v1.Bank/Deposit", MRN_CODE_OK), 4);
    assert_int_equal(count_of("bank.v1.Bank/Withdraw", feed_code(feed, 3)), 1);
    assert_int_equal(count_of("bank.v1.Bank/Withdraw", MRN_CODE_OK), 0);
    assert_logged("");
    feed_free(feed);
}

static void clients_cannot_create_series(void **state) {
    struct feed *feed = begin();
    (void)state;
    for (uint32_t i = 0; i < 50; i++) {
        char name[16];
        snprintf(name, sizeof name, "Method%u", i);
        (void)feed_call(feed, "bank.v1.Bank", name, "", 0);
    }
    feed_run(feed);
    assert_int_equal(count_of("unknown", MRN_CODE_UNIMPLEMENTED), 50);
    assert_int_equal(call_stats_count(sinks.stats), CALL_STATS_FIRST_METHOD);
    feed_free(feed);
}

/* ---- failures ---- */

static void a_durable_call_is_logged_when_it_fails_and_counted_when_it_ends(void **state) {
    static const struct trips_step STEPS[] = {
        {TRIPS_STEP_UNDO, 3}, {TRIPS_STEP_SLEEP, 5}, {TRIPS_STEP_FAIL, MRN_CODE_ABORTED}, {0}};
    struct feed *feed = begin();
    (void)state;
    agency_block(feed, 3, true);
    uint64_t id = agency_book(feed, STEPS);
    agency_later(feed, 5);
    (void)agency_settle(feed, 0);
    assert_logged("durable " BOOK " durable call failed: aborted: as it was told\n"
                  "compensation " BOOK " compensation trips.v1.Trips/Release failed and will be "
                  "retried: unavailable: it is blocked\n");
    assert_int_equal(count_of(BOOK, MRN_CODE_ABORTED) + count_of(BOOK, MRN_CODE_OK), 0);
    agency_block(feed, 3, false);
    agency_later(feed, 2 * SECOND);
    assert_int_equal(agency_settle(feed, id)->code, MRN_CODE_ABORTED);
    assert_logged("");
    assert_int_equal(count_of(BOOK, MRN_CODE_ABORTED), 1);
    assert_int_equal(count_of("trips.v1.Trips/Release", MRN_CODE_UNAVAILABLE), 1);
    assert_int_equal(count_of("trips.v1.Trips/Release", MRN_CODE_OK), 1);
    feed_free(feed);
}

static void an_external_compensation_fails(void **state) {
    static const struct trips_step STEPS[] = {{TRIPS_STEP_REFUND, 3}, {TRIPS_STEP_SLEEP, 50}, {0}};
    struct feed *feed = begin();
    (void)state;
    agency_change(feed, agency_book(feed, STEPS), MAROON_CHANGE_CANCEL);
    (void)agency_settle(feed, 0);
    assert_logged("durable " BOOK " durable call failed: canceled: an operator canceled it\n");
    refuse_next(feed);
    assert_logged("compensation " BOOK " compensation trips.v1.Payments/Refund failed and will be "
                  "retried: permission_denied: card blocked\n");
    feed_free(feed);
}

static void an_external_call_fails_after_its_caller_has_ended(void **state) {
    static const struct trips_step STEPS[] = {
        {TRIPS_STEP_PAY, 4}, {TRIPS_STEP_ASK, 5}, {TRIPS_STEP_SLEEP, 5}, {0}};
    struct feed *feed = begin();
    (void)state;
    uint64_t id = agency_book(feed, STEPS);
    refuse_next(feed); /* the method receives this one */
    agency_later(feed, SECOND);
    assert_int_equal(agency_settle(feed, id)->code, MRN_CODE_OK);
    assert_logged("");
    refuse_next(feed);
    assert_logged("external " BOOK " external call trips.v1.Payments/Pay failed, and its caller no "
                  "longer waits for it: permission_denied: card blocked\n");
    feed_free(feed);
}

static void the_nodes_log_gets_one_failure_per_method_in_ten_seconds(void **state) {
    static const struct trips_step STEPS[] = {
        {TRIPS_STEP_SLEEP, 5}, {TRIPS_STEP_FAIL, MRN_CODE_ABORTED}, {0}};
    struct feed *feed = begin();
    (void)state;
    for (uint32_t i = 0; i < 5; i++) {
        (void)agency_book(feed, STEPS);
        agency_later(feed, 3 * SECOND);
    }
    assert_int_equal(app_log_newest(sinks.log), 5);
    assert_int_equal(sinks.stats->by_kind[APP_LOG_DURABLE], 5);
    assert_lines(sinks.failures, &failure_cursor,
                 "durable " BOOK " durable call failed: aborted: as it was told\n"
                 "durable " BOOK " durable call failed: aborted: as it was told +3\n");
    feed_free(feed);
}

/* ---- mrn_log ---- */

/* The file as agency.c has it for version 1. */
static struct version logging_version(void) {
    static const uint8_t SECTION[] = {0, 2, 1, 'b'};
    static uint8_t file[1 << 19];
    FILE *in = fopen(logging_path, "rb");
    assert_non_null(in);
    size_t file_bytes = fread(file, 1, sizeof file - sizeof SECTION, in);
    assert_int_equal(fclose(in), 0);
    memcpy(file + file_bytes, SECTION, sizeof SECTION);
    file_bytes += sizeof SECTION;
    return (struct version){.file = file,
                            .file_bytes = (uint32_t)file_bytes,
                            .code = wire_hash_blake2b(file, file_bytes)};
}

static struct version active_version(const struct feed *feed) {
    struct runtime_version code;
    uint32_t index = 0;
    while (!runtime_version_at(feed->runtime, index, &code) ||
           code.status != RUNTIME_VERSION_ACTIVE)
        index++;
    return (struct version){.code = code.hash};
}

/* The machine code is there all the time: only the level decides. */
static void a_module_that_logs_is_refused_until_the_level_allows_it(void **state) {
    struct feed *feed = begin();
    const struct version before = active_version(feed), logging = logging_version();
    (void)state;
    orders_upload(feed, &logging);
    while (!level_has(runtime_level(feed->runtime), FEATURE_LOGGING)) {
        struct runtime_order_outcome outcome = orders_activate(feed, &logging, &before);
        assert_int_equal(outcome.code, MRN_CODE_INVALID_ARGUMENT);
        assert_string_equal(outcome.text, "the file is no application that this cluster can run: "
                                          "`maroonctl app build` makes one, or says why not");
        raise_to(feed, runtime_level(feed->runtime) + 1);
    }
    assert_int_equal(orders_activate(feed, &logging, &before).code, MRN_CODE_OK);
    assert_int_equal(agency_say(feed, 1), 1);
    assert_logged("message trips.v1.Trips/Say message 1\n");
    feed_free(feed);
}

static struct wire_hash hash_after_logging(const struct runtime_reporting *reporting) {
    static const struct trips_step STEPS[] = {
        {TRIPS_STEP_SAY, 1}, {TRIPS_STEP_SLEEP, 5}, {TRIPS_STEP_SAY, 1}, {TRIPS_STEP_LOOP, 0}, {0}};
    orders_nonce = 0;
    struct feed *feed = begin();
    runtime_report_to(feed->runtime, reporting);
    raise_to(feed, level_of(FEATURE_LOGGING));
    agency_next_version(feed);
    for (uint32_t i = 0; i < 100; i++)
        (void)agency_submit_say(feed, 1);
    (void)agency_book(feed, STEPS);
    agency_later(feed, 5);
    struct wire_hash hash = runtime_state_hash(feed->runtime);
    feed_free(feed);
    return hash;
}

static void the_state_does_not_depend_on_what_is_kept(void **state) {
    struct app_log *small = app_log_create(4096);
    (void)state;
    struct wire_hash kept = hash_after_logging(&sinks);
    assert_true(app_log_newest(sinks.log) > 102);
    assert_same_hash(kept, hash_after_logging(&(struct runtime_reporting){.log = small}));
    assert_same_hash(kept, hash_after_logging(&(struct runtime_reporting){0}));
    app_log_destroy(small);
}

int main(int argc, char **argv) {
#define TEST(name) cmocka_unit_test_setup_teardown(name, open_sinks, close_sinks)
    const struct CMUnitTest tests[] = {
        TEST(transactions_are_counted),
        TEST(clients_cannot_create_series),
        TEST(a_durable_call_is_logged_when_it_fails_and_counted_when_it_ends),
        TEST(an_external_compensation_fails),
        TEST(an_external_call_fails_after_its_caller_has_ended),
        TEST(the_nodes_log_gets_one_failure_per_method_in_ten_seconds),
        TEST(a_module_that_logs_is_refused_until_the_level_allows_it),
        TEST(the_state_does_not_depend_on_what_is_kept)};
    if (argc != 3)
        return 2;
    logging_path = argv[2];
    agency_open(argv[1], argv[2]);
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    agency_close();
    return failed;
}
