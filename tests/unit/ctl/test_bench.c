/* The templates and the schedule of `maroonctl bench`. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>
#include <jansson.h>

#include "ctl/bench/bench_schedule.h"
#include "ctl/bench/bench_template.h"
#include "schema/descriptors.h"
#include "transcode/plan.h"

#define NOW_US UINT64_C(1767225600123456)
#define RUN 2147483647
#define MS UINT64_C(1000000)

extern const unsigned char bench_set[];
extern const size_t bench_set_bytes;

static const ProtobufCMessageDescriptor *type;
static char error[TRANSCODE_TEXT_BYTES];
static struct buffer request;

/* For readability, the tests write JSON with single quotes. */
static const char *quoted(const char *text) {
    static char json[1024];
    snprintf(json, sizeof json, "%s", text);
    for (char *at = json; (at = strchr(at, '\''));)
        *at = '"';
    return json;
}

static struct bench_template *try_open(const char *text, uint64_t seed) {
    const char *json = quoted(text);
    return bench_template_open(type, json, strlen(json),
                               (struct bench_source){.random = seed, .now_us = NOW_US, .run = RUN},
                               error);
}

static struct bench_template *open_template(const char *text, uint64_t seed) {
    struct bench_template *template = try_open(text, seed);
    if (!template)
        fail_msg("%s: %s", text, error);
    return template;
}

/* The next request must be what the gateway makes of this JSON, to the byte. */
static void expect_next(struct bench_template *template, const char *expected) {
    uint8_t *bytes;
    size_t length_bytes;
    const char *json = quoted(expected);
    assert_null(bench_template_next(template, NOW_US, &request));
    assert_int_equal(gateway_transcode_in(type, json, strlen(json), &bytes, &length_bytes, error),
                     0);
    assert_int_equal(request.length_bytes, length_bytes);
    assert_memory_equal(request.bytes, bytes, length_bytes);
    free(bytes);
}

static json_t *next_json(struct bench_template *template) {
    char *text;
    assert_null(bench_template_next(template, NOW_US, &request));
    assert_int_equal(gateway_transcode_out(type, request.bytes, request.length_bytes, &text), 0);
    json_t *json = json_loads(text, 0, NULL);
    free(text);
    return json;
}

static void test_generators_encode_like_the_gateway(void **state) {
    (void)state;
    static const char *const CASES[][2] = {
        {"{'name':'ann','u32':7,'items':[{'flag':true}]}",
         "{'u32':7,'name':'ann','items':[{'flag':true}]}"},
        {"{'idLow':'$random(18446744073709551615, 18446744073709551615)','u32':'$sequence'}",
         "{'u32':1,'idLow':'18446744073709551615'}"},
        {"{'i32':'$sequence(-5)','s64':'$random(-9,-9)','f32':'$sequence(-2,2)'}",
         "{'i32':-5,'s64':-9,'f32':-2}"},
        {"{'u64':'$now','u32':'$now_s','id_low':'$now_ms','at':'$now'}",
         "{'u64':1767225600123456,'u32':1767225600,'idLow':1767225600123,"
         "'at':'2026-01-01T00:00:00.123456Z'}"},
        {"{'name':'$$user-$sequence(-3)@x','blob':'k$sequence'}",
         "{'name':'$user--3@x','blob':'azE='}"},
        {"{'price':'$sequence.5','u64':'$sequence(7)00','wait':'$sequence(3)s','side':'$sequence'}",
         "{'price':1.5,'u64':700,'wait':'3s','side':'SIDE_BUY'}"},
        {"{'numbers':[9,{'$repeat':3,'of':'$sequence'},8]}", "{'numbers':[9,1,2,3,8]}"},
        {"{'items':{'$repeat':2,'of':{'numbers':{'$repeat':2,'of':'$sequence'}}}}",
         "{'items':[{'numbers':[1,2]},{'numbers':[3,4]}]}"},
        {"{'counts':{'a$sequence':'$sequence(4)','b':2},'wrapped':'$sequence(6)'}",
         "{'counts':{'a1':4,'b':2},'wrapped':6}"},
        {"{'left':null,'right':{'$choice':[{'u32':'$sequence'}]}}", "{'right':{'u32':1}}"},
        {"{'u32':'$run','u64':'$run','i32':'$run','name':'a-$run'}",
         "{'u32':2147483647,'u64':2147483647,'i32':2147483647,'name':'a-2147483647'}"},
        {"{'$choice':[{'u32':3}]}", "{'u32':3}"}};
    for (size_t i = 0; i < sizeof CASES / sizeof *CASES; i++) {
        struct bench_template *template = open_template(CASES[i][0], 1);
        expect_next(template, CASES[i][1]);
        bench_template_close(template);
    }
}

static void test_sequences_continue_and_wrap(void **state) {
    (void)state;
    struct bench_template *template =
        open_template("{'u32':'$sequence(5,6)','u64':'$sequence'}", 1);
    expect_next(template, "{'u32':5,'u64':1}");
    expect_next(template, "{'u32':6,'u64':2}");
    expect_next(template, "{'u32':5,'u64':3}");
    bench_template_close(template);
}

/* Marks the number in this field as seen. */
static void expect_new(const json_t *message, const char *field, bool *seen, size_t count) {
    const json_int_t number = json_integer_value(json_object_get(message, field));
    assert_in_range(number, 0, count - 1);
    assert_false(number > 0 && seen[number]);
    seen[number] = true;
}

static void test_alternatives_continue_one_sequence(void **state) {
    (void)state;
    struct bench_template *template = open_template(
        "{'f32':'$sequence','right':{'$choice':[{'u32':'$sequence','i32':'$sequence'},{},"
        "{'items':{'$repeat':3,'of':{'$choice':[{'u32':'$sequence'},{'u32':'$sequence'}]}}}]}}",
        1);
    bool seen[601] = {};
    size_t count = 0;
    for (int i = 1; i <= 200; i++) {
        json_t *json = next_json(template);
        const json_t *right = json_object_get(json, "right"),
                     *items = json_object_get(right, "items");
        const json_int_t own = json_integer_value(json_object_get(right, "u32"));
        assert_int_equal(json_integer_value(json_object_get(json, "f32")), i);
        assert_int_equal(json_integer_value(json_object_get(right, "i32")), own);
        count += (own > 0) + json_array_size(items);
        expect_new(right, "u32", seen, count + 1);
        for (size_t k = 0; k < json_array_size(items); k++)
            expect_new(json_array_get(items, k), "u32", seen, count + 1);
        json_decref(json);
    }
    assert_true(count > 200);
    bench_template_close(template);
}

static void test_a_request_stops_at_the_limit(void **state) {
    (void)state;
    struct bench_template *template =
        open_template("{'blob':'$bytes(3000000)$bytes(3000000)$bytes(3000000)','name':'$text("
                      "3000000)$text(3000000)$text(3000000)'}",
                      1);
    assert_non_null(strstr(bench_template_next(template, NOW_US, &request), "more than 4194304"));
    assert_true(request.length_bytes < (size_t)2 * BENCH_REQUEST_MAX_BYTES);
    bench_template_close(template);
}

static void test_random_values_cover_their_range(void **state) {
    (void)state;
    struct bench_template *template =
        open_template("{'i32':'$random(-2,2)','flag':{'$choice':[true,false]},'name':'$text(13)',"
                      "'blob':'$bytes(9)','f32':'$random'}",
                      7);
    unsigned numbers[5] = {0}, flags = 0;
    for (int i = 0; i < 5000; i++) {
        json_t *json = next_json(template);
        const json_int_t number = json_integer_value(json_object_get(json, "i32"));
        assert_in_range(number + 2, 0, 4);
        numbers[number + 2]++;
        flags += json_is_true(json_object_get(json, "flag"));
        assert_int_equal(json_string_length(json_object_get(json, "name")), 13);
        assert_int_equal(json_string_length(json_object_get(json, "blob")), 12);
        assert_true(json_integer_value(json_object_get(json, "f32")) >= 0);
        json_decref(json);
    }
    for (int i = 0; i < 5; i++)
        assert_in_range(numbers[i], 850, 1150);
    assert_in_range(flags, 2300, 2700);
    bench_template_close(template);
}

static void test_only_the_seed_repeats_values(void **state) {
    (void)state;
    static const char TEXT[] = "{'idLow':'$random'}";
    struct bench_template *templates[] = {open_template(TEXT, 1), open_template(TEXT, 1),
                                          open_template(TEXT, 2)};
    json_t *first = next_json(templates[0]), *second = next_json(templates[0]);
    json_t *same_seed = next_json(templates[1]), *other_seed = next_json(templates[2]);
    assert_true(json_equal(first, same_seed));
    assert_true(!json_equal(first, second));
    assert_true(!json_equal(first, other_seed));
    json_decref(json_pack("[oooo]", first, second, same_seed, other_seed));
    for (int i = 0; i < 3; i++)
        bench_template_close(templates[i]);
}

static void count_poll(void *count) {
    ++*(unsigned *)count;
}

static void test_a_full_batch_polls_meanwhile(void **state) {
    (void)state;
    unsigned polls = 0;
    struct bench_template *template =
        open_template("{'items':[{'$repeat':8189,'of':{'u32':'$sequence','idLow':'$random'}}]}", 1);
    bench_template_set_poll(template, count_poll, &polls);
    json_t *json = next_json(template);
    const json_t *items = json_object_get(json, "items");
    assert_int_equal(json_array_size(items), 8189);
    assert_int_equal(json_integer_value(json_object_get(json_array_get(items, 8188), "u32")), 8189);
    assert_true(polls > request.length_bytes / 4096);
    json_decref(json);
    bench_template_close(template);
}

static void test_bad_templates_name_the_field(void **state) {
    (void)state;
    static const char *const CASES[][2] = {
        {"{'u32':", "JSON"},
        {"[]", "must be an object"},
        {"{'u33':'$random'}", "'u33': is unknown"},
        {"{'items':[{'nope':1,'u32':'$run'}]}", "'nope': is unknown"},
        {"{'u32':'x','u64':'$random'}", "'u32': must be a whole number"},
        {"{'u32':'$rand'}", "'u32': has an unknown generator"},
        {"{'name':'5$'}", "'name': has an unknown generator"},
        {"{'u32':'$random(5)'}", "'u32': needs two bounds"},
        {"{'u32':'$random(1,2'}", "'u32': has invalid arguments"},
        {"{'u32':'$random(1,2,3)'}", "'u32': has invalid arguments"},
        {"{'u64':'$random(1,99999999999999999999999999999)'}", "'u64': has invalid arguments"},
        {"{'u32':'$random(9,1)'}", "'u32': has a first bound"},
        {"{'u32':'$random(-1,1)'}", "'u32': has a bound that does not fit"},
        {"{'u32':'$random(1,4294967296)'}", "'u32': has a bound that does not fit"},
        {"{'u32':'$now'}", "'u32': does not fit"},
        {"{'u32':'$run(1)'}", "'u32': takes no arguments"},
        {"{'u32':'$text(3)x'}", "'u32': must be a whole number"},
        {"{'flag':'$random(0,1)'}", "'flag': must be true or false"},
        {"{'name':'$bytes(4)'}", "'name': is not a bytes field"},
        {"{'name':'$text'}", "'name': needs a length"},
        {"{'name':'$text(4194305)'}", "'name': needs a length"},
        {"{'name':['$run']}", "'name': has a value of the wrong type"},
        {"{'side':{'$choice':['SIDE_BUY','BUY']}}", "'side': must be a value of its enum"},
        {"{'side':{'$choice':[]}}", "'side': needs a choice"},
        {"{'u32':{'$repeat':2,'of':1}}", "'u32': is not a list"},
        {"{'numbers':'$random'}", "'numbers': must be an array"},
        {"{'numbers':{'$repeat':0,'of':1}}", "'numbers': needs the form"},
        {"{'numbers':{'$repeat':2}}", "'numbers': needs the form"},
        {"{'extra':{'a':'$random'}}", "'extra': has a type that cannot contain generators"},
        {"{'idLow':'$run','id_low':1}", "'id_low': is given twice"},
        {"{'left':'$run','right':{}}", "'right': another field of its oneof"},
        {"{'items':{'$repeat':1000000,'of':{'items':{'$repeat':1000000,'of':{}}}}}",
         "more than 4194304 bytes"}};
    for (size_t i = 0; i < sizeof CASES / sizeof *CASES; i++) {
        struct bench_template *template = try_open(CASES[i][0], 1);
        const char *message = template ? bench_template_next(template, NOW_US, &request) : error;
        if (!message || !strstr(message, quoted(CASES[i][1])))
            fail_msg("%s: %s", CASES[i][0], message ? message : "accepted");
        bench_template_close(template);
    }
}

/* ---- The schedule ---- */

/* Takes all calls that are due, and returns their number. */
static uint64_t take_due(struct bench_schedule *schedule, uint64_t now_ns) {
    uint64_t count = 0;
    for (; bench_schedule_next_ns(schedule, now_ns) <= now_ns; count++)
        bench_schedule_take(schedule, bench_schedule_next_ns(schedule, now_ns));
    return count;
}

static void test_a_stall_does_not_move_the_schedule(void **state) {
    (void)state;
    const struct bench_plan plan = {.rate = 1000, .warm_up_ns = 10 * MS, .duration_ns = 2000 * MS};
    struct bench_schedule schedule;
    bench_schedule_start(&schedule, &plan, 5 * MS);
    assert_int_equal(take_due(&schedule, 5 * MS), 1);
    assert_int_equal(bench_schedule_backlog(&schedule, 6 * MS - 1), 0);

    assert_int_equal(bench_schedule_next_ns(&schedule, 1005 * MS), 6 * MS);
    assert_int_equal(bench_schedule_backlog(&schedule, 1005 * MS), 1000);
    assert_int_equal(take_due(&schedule, 1005 * MS), 1000);

    /* Calls that were due before the end remain due after it. */
    assert_int_equal(take_due(&schedule, 9000 * MS), 1009);
    assert_int_equal(schedule.measured, 2000);
    assert_int_equal(bench_schedule_next_ns(&schedule, 9000 * MS), BENCH_NEVER);
}

static void test_a_rate_does_not_drift(void **state) {
    (void)state;
    const uint64_t year_s = 365 * 86400;
    const struct bench_plan plan = {.rate = 9999991, .duration_ns = year_s * BENCH_SECOND_NS};
    struct bench_schedule schedule;
    bench_schedule_start(&schedule, &plan, 0);
    schedule.taken = (year_s - 1) * plan.rate;
    assert_int_equal(bench_schedule_next_ns(&schedule, 0), (year_s - 1) * BENCH_SECOND_NS);
}

static void test_a_count_excludes_the_warm_up(void **state) {
    (void)state;
    const struct bench_plan plan = {.warm_up_ns = 10, .duration_ns = MS, .count = 3};
    struct bench_schedule schedule;
    bench_schedule_start(&schedule, &plan, 100);
    assert_int_equal(bench_schedule_next_ns(&schedule, 105), 105);
    bench_schedule_take(&schedule, 105);
    assert_int_equal(take_due(&schedule, 110), 3);
}

static void test_stopping_keeps_overdue_calls(void **state) {
    (void)state;
    const struct bench_plan plan = {.rate = 1000, .duration_ns = 2000 * MS};
    struct bench_schedule schedule;
    bench_schedule_start(&schedule, &plan, 0);
    bench_schedule_stop(&schedule, 50 * MS);
    assert_int_equal(take_due(&schedule, 900 * MS), 50);
}

int main(void) {
    static struct plan_owner plans;
    struct descriptors *descriptors = descriptors_open(bench_set, bench_set_bytes, &plans);
    type = descriptors_message(descriptors, "bench.v1.Request");
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_generators_encode_like_the_gateway),
                                       cmocka_unit_test(test_sequences_continue_and_wrap),
                                       cmocka_unit_test(test_alternatives_continue_one_sequence),
                                       cmocka_unit_test(test_a_request_stops_at_the_limit),
                                       cmocka_unit_test(test_random_values_cover_their_range),
                                       cmocka_unit_test(test_only_the_seed_repeats_values),
                                       cmocka_unit_test(test_a_full_batch_polls_meanwhile),
                                       cmocka_unit_test(test_bad_templates_name_the_field),
                                       cmocka_unit_test(test_a_stall_does_not_move_the_schedule),
                                       cmocka_unit_test(test_a_rate_does_not_drift),
                                       cmocka_unit_test(test_a_count_excludes_the_warm_up),
                                       cmocka_unit_test(test_stopping_keeps_overdue_calls)};
    const int failed = cmocka_run_group_tests(tests, NULL, NULL);
    buffer_free(&request);
    plan_owner_end(&plans);
    descriptors_close(descriptors);
    return failed;
}
