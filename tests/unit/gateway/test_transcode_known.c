/* Messages whose JSON has a form of its own: times, wrappers, structs, masks, Any. */
#include <stdio.h>

#include "tests/unit/gateway/transcode_cases.h"
#include "transcode/fingerprint.h"
#include "transcode/plan.h"

#include "tests/unit/gateway/presence.pb-c.h"
#include "tests/unit/gateway/shapes.pb-c.h"

static const ProtobufCMessageDescriptor *const known = &shapes__v1__known__descriptor;

#define SAME(text) {text, text}

static void times(void **state) {
    (void)state;
    TRANSCODE_CASES(
        known, SAME("{\"at\":\"1970-01-01T00:00:00Z\"}"), SAME("{\"at\":\"0001-01-01T00:00:00Z\"}"),
        SAME("{\"at\":\"9999-12-31T23:59:59.999999999Z\"}"),
        SAME("{\"at\":\"1969-12-31T23:59:59.500Z\"}"),
        {"{\"at\":\"2024-02-29T12:00:00.1200+05:30\"}", "{\"at\":\"2024-02-29T06:30:00.120Z\"}"},
        {"{\"at\":\"2024-02-29T23:00:00.000001-02:00\"}",
         "{\"at\":\"2024-03-01T01:00:00.000001Z\"}"},
        SAME("{\"at\":\"2000-02-29T00:00:00Z\"}"), SAME("{\"at\":\"2000-12-31T23:59:59Z\"}"),
        {"{\"at\":\"2100-02-29T00:00:00Z\"}", "!time like"},
        {"{\"at\":\"2024-13-01T00:00:00Z\"}", "!time like"},
        {"{\"at\":\"2023-02-29T00:00:00Z\"}", "!time like"},
        {"{\"at\":\"2024-02-29T00:00:00\"}", "!time like"},
        {"{\"at\":\"2024-02-29 00:00:00Z\"}", "!time like"},
        {"{\"at\":\"2024-02-29T24:00:00Z\"}", "!time like"},
        {"{\"at\":\"2024-02-29T00:00:00.Z\"}", "!time like"},
        {"{\"at\":\"2024-02-29T00:00:00.0000000001Z\"}", "!time like"},
        {"{\"at\":\"0001-01-01T00:00:00+00:01\"}", "!time like"},
        {"{\"at\":\"2024-02-29T00:00:00Z\\u0000\"}", "!time like"},
        {"{\"at\":1709164800}", "!time like"}, {"{\"at\":{\"seconds\":1}}", "!time like"},
        SAME("{\"took\":\"0s\"}"), SAME("{\"took\":\"-0.500s\"}"),
        SAME("{\"took\":\"315576000000.999999999s\"}"),
        {"{\"took\":\"1.50s\"}", "{\"took\":\"1.500s\"}"}, {"{\"took\":\"1\"}", "!duration"},
        {"{\"took\":\"s\"}", "!duration"}, {"{\"took\":\"+1s\"}", "!duration"},
        {"{\"took\":\"1.s\"}", "!duration"}, {"{\"took\":\"315576000001s\"}", "!duration"},
        {"{\"took\":\"99999999999999999999999999s\"}", "!duration"});
}

/* What no text can say is refused, not made up. */
static void times_out_of_range_are_not_given(void **state) {
    (void)state;
    static const struct {
        const char *name;
        uint8_t field;
        int64_t seconds;
        int32_t nanos;
    } bad[] = {{"before year 1", 1, -62135596801, 0},
               {"after year 9999", 1, 253402300800, 0},
               {"nanos below 0", 1, 5, -1},
               {"nanos of a second", 1, 5, 1000000000},
               {"longer than may be", 2, 315576000001, 0},
               {"signs that differ", 2, 1, -1}};
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        Google__Protobuf__Timestamp time = GOOGLE__PROTOBUF__TIMESTAMP__INIT;
        time.seconds = bad[i].seconds;
        time.nanos = bad[i].nanos;
        uint8_t bytes[40];
        size_t length = google__protobuf__timestamp__pack(&time, bytes + 2);
        bytes[0] = (uint8_t)(bad[i].field << 3 | 2);
        bytes[1] = (uint8_t)length;
        char *json;
        if (!gateway_transcode_out(known, bytes, length + 2, &json))
            fail_msg("%s: %s", bad[i].name, json);
    }
}

static void wrappers_are_bare(void **state) {
    (void)state;
    TRANSCODE_CASES(known, SAME("{\"wide\":\"0\",\"text\":\"\",\"data\":\"\"}"),
                    {"{\"wide\":1e3,\"text\":null}", "{\"wide\":\"1000\"}"},
                    SAME("{\"nothing\":{}}"), {"{\"nothing\":{\"a\":1}}", "!unknown"},
                    {"{\"wide\":{\"value\":1}}", "!whole number"},
                    SAME("{\"other\":{\"other\":\"x\"}}")); /* the name alone is not enough */
    TRANSCODE_CASES(&google__protobuf__string_value__descriptor, SAME("\"a\""), {"null", "!string"},
                    {"{}", "!string"});
}

static void imports_round_no_integer(void **state) {
    struct plan_owner owner = {.raw_known = true};
    ProtobufCMessageDescriptor stored = *known;
    (void)state;
    stored.reserved1 = &owner;
    TRANSCODE_CASES(&stored, SAME("{\"anything\":[0,-10,0.1,9007199254740992]}"),
                    {"{\"anything\":100000000000000000000000}", "{\"anything\":1e+23}"},
                    {"{\"object\":{\"n\":-9007199254740993}}", "!would round"});
    plan_owner_end(&owner);
}

static void structs_hold_any_json(void **state) {
    (void)state;
    TRANSCODE_CASES(
        known, SAME("{\"object\":{\"a\":null,\"b\":[1,-2.5,\"x\",true,[],{}],\"c\":{\"d\":{}}}}"),
        SAME("{\"anything\":null}"), SAME("{\"anything\":\"\\u00001\"}"),
        SAME("{\"list\":[null,{\"a\":0}]}"), {"{\"anything\":1e2}", "{\"anything\":100}"},
        {"{\"object\":[]}", "!object"}, {"{\"list\":{}}", "!array"},
        {"{\"anything\":1e999}", "!64 bits"}, {"{\"object\":{\"a\":1,\"a\":2}}", "!duplicate"});
    for (int depth = 30; depth <= 100; depth += 70) { /* as deep as other messages may be */
        char open[101] = "", close[101] = "", text[240];
        memset(open, '[', (size_t)depth);
        memset(close, ']', (size_t)depth);
        snprintf(text, sizeof text, "{\"anything\":%s1%s}", open, close);
        char *result = transcode_there_and_back(known, text, strlen(text));
        if (depth == 30)
            assert_string_equal(result, text);
        else
            assert_non_null(strstr(result, "too deep"));
        free(result);
    }
}

static void masks_are_names(void **state) {
    (void)state;
    TRANSCODE_CASES(known, SAME("{\"mask\":\"\"}"), SAME("{\"mask\":\"amount,user.displayName\"}"),
                    {"{\"mask\":\"user_name\"}", "!names"}, {"{\"mask\":\"a,\"}", "!names"},
                    SAME("{\"mask\":\"*\"}"), {"{\"mask\":\"a*\"}", "!names"},
                    {"{\"mask\":\"a b\"}", "!names"}, {"{\"mask\":[\"a\"]}", "!names"});
    static const char *const paths[] = {"fooBar", "foo__bar", "foo_", "foo_3"};
    for (size_t i = 0; i < 4; i++) { /* would be read as another path */
        uint8_t bytes[20] = {3 << 3 | 2, (uint8_t)(strlen(paths[i]) + 2), 1 << 3 | 2,
                             (uint8_t)strlen(paths[i])};
        memcpy(bytes + 4, paths[i], strlen(paths[i]));
        char *json;
        assert_int_equal(gateway_transcode_out(known, bytes, strlen(paths[i]) + 4, &json),
                         MRN_ERR_MALFORMED);
    }
}

static void any_holds_types_of_the_request(void **state) {
    (void)state;
#define ANY(type, more) "{\"any\":{\"@type\":\"type.googleapis.com/" type "\"" more "}}"
    TRANSCODE_CASES(
        known, SAME("{\"any\":{}}"), SAME(ANY("google.protobuf.Empty", "")),
        SAME(ANY("google.protobuf.Duration", ",\"value\":\"1.500s\"")),
        SAME(ANY("google.protobuf.Any", ",\"value\":{\"@type\":\"x/google.protobuf.Empty\"}")),
        {"{\"any\":{\"second\":2,\"@type\":\"type.googleapis.com/shapes.v1.Sums\"}}",
         ANY("shapes.v1.Sums", ",\"firstSum\":\"0\",\"second\":\"2\",\"aBC\":\"0\"")},
        {ANY("shapes.v1.Shape", ""), "!a type that the application's schema declares"},
        {ANY("google.protobuf.Duration", ""), "!\"value\""},
        {ANY("google.protobuf.Duration", ",\"value\":\"1s\",\"a\":1"), "!\"value\""},
        {ANY("shapes.v1.Sums", ",\"third\":1"), "!unknown"},
        {"{\"any\":{\"@type\":\"\"}}", "!@type"}, {"{\"any\":{\"value\":\"\"}}", "!@type"},
        {"{\"any\":1}", "!@type"});
}

/* Fields that a newer client knows, in a message that has none here, and in one that is given twice. */
static void unknown_fields_of_an_empty_message_are_kept(void **state) {
    (void)state;
    static const uint8_t text[] = {11 << 3 | 2, 4, 1 << 3 | 2, 2, 'h', 'i'};
    uint8_t *bytes, twice[sizeof text + 2];
    size_t length;
    char why[TRANSCODE_TEXT_BYTES];
    assert_int_equal(gateway_transcode_check(known, text, sizeof text, &bytes, &length, why), 0);
    assert_int_equal(length, sizeof text);
    assert_memory_equal(bytes, text, length);
    free(bytes);
    memcpy(twice, text, sizeof text);
    memcpy(twice + sizeof text, "\x5a", 2);
    assert_int_equal(gateway_transcode_check(known, twice, sizeof twice, &bytes, &length, why), 0);
    free(bytes);
}

static void check_fingerprint(const ProtobufCMessageDescriptor *type, const char *json,
                              const char *wanted) {
    uint8_t *bytes;
    size_t length;
    char why[TRANSCODE_TEXT_BYTES], *back;
    assert_int_equal(gateway_transcode_in(type, json, strlen(json), &bytes, &length, why), 0);
    uint8_t *fingerprint = transcode_fingerprint(type, bytes, &length);
    assert_int_equal(gateway_transcode_out(type, fingerprint, length, &back), 0);
    assert_string_equal(back, wanted);
    free(back);
    free(fingerprint);
    free(bytes);
}

static void optional_zeros_are_dropped_at_any_depth(void **state) {
    (void)state;
    check_fingerprint(&presence__v1__order__descriptor,
                      "{\"id\":0,\"amount\":0,\"note\":\"n\",\"next\":{\"id\":1,\"note\":\"\","
                      "\"paid\":false},\"counts\":{\"b\":0,\"a\":1}}",
                      "{\"id\":\"0\",\"note\":\"n\",\"next\":{\"id\":\"1\",\"counts\":{}},"
                      "\"counts\":{\"a\":1,\"b\":0}}");
    check_fingerprint(known, "{\"list\":[0,false,\"\",null]}", "{\"list\":[0,false,\"\",null]}");
}

static void maps_are_sorted_at_any_depth(void **state) {
    (void)state;
    check_fingerprint(known, "{}", "{}");
    check_fingerprint(
        known,
        "{\"object\":{\"b\":[2,1,{\"y\":1,\"x\":2}],\"aa\":0,\"\":0,\"a\":0},\"text\":\"t\"}",
        "{\"object\":{\"\":0,\"a\":0,\"b\":[2,1,{\"x\":2,\"y\":1}],\"aa\":0},\"text\":\"t\"}");
    check_fingerprint(
        known, "{\"any\":{\"@type\":\"/google.protobuf.Struct\",\"value\":{\"b\":1,\"a\":2}}}",
        "{\"any\":{\"@type\":\"/google.protobuf.Struct\",\"value\":{\"a\":2,\"b\":1}}}");
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(times),
        cmocka_unit_test(times_out_of_range_are_not_given),
        cmocka_unit_test(wrappers_are_bare),
        cmocka_unit_test(imports_round_no_integer),
        cmocka_unit_test(structs_hold_any_json),
        cmocka_unit_test(masks_are_names),
        cmocka_unit_test(unknown_fields_of_an_empty_message_are_kept),
        cmocka_unit_test(any_holds_types_of_the_request),
        cmocka_unit_test(maps_are_sorted_at_any_depth),
        cmocka_unit_test(optional_zeros_are_dropped_at_any_depth),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
