/* Fields of every sort as protobuf's JSON has them: maps, presence, text with any character. */
#include "tests/unit/gateway/transcode_cases.h"

#include "tests/unit/gateway/presence.pb-c.h"
#include "tests/unit/gateway/shapes.pb-c.h"
#include "transcode/names.h"

#define MAPS(names, numbers, flags, sums)                                                    \
    "{\"byName\":" names ",\"byNumber\":" numbers ",\"byFlag\":" flags ",\"sumsOfAB\":" sums \
    ",\"pairs\":[]}"

static void maps_are_objects(void **state) {
    (void)state;
    TRANSCODE_CASES(&shapes__v1__maps__descriptor, {"{}", MAPS("{}", "{}", "{}", "{}")},
                    {"{\"byName\":{\"b\":1,\"a\":0,\"\":1e1}}",
                     MAPS("{\"b\":\"1\",\"a\":\"0\",\"\":\"10\"}", "{}", "{}", "{}")},
                    {"{\"by_number\":{\"-9223372036854775808\":\"COLOUR_RED\",\"0\":5}}",
                     MAPS("{}", "{\"-9223372036854775808\":\"COLOUR_RED\",\"0\":5}", "{}", "{}")},
                    {"{\"byFlag\":{\"true\":\"y\",\"false\":\"\"}}",
                     MAPS("{}", "{}", "{\"true\":\"y\",\"false\":\"\"}", "{}")},
                    {"{\"sumsOfAB\":{\"x\":{\"aBC\":3},\"y\":{}}}",
                     MAPS("{}", "{}", "{}",
                          "{\"x\":{\"firstSum\":\"0\",\"second\":\"0\",\"aBC\":\"3\"},"
                          "\"y\":{\"firstSum\":\"0\",\"second\":\"0\",\"aBC\":\"0\"}}")},
                    {"{\"byName\":null}", MAPS("{}", "{}", "{}", "{}")},
                    {"{\"pairs\":[{\"key\":\"a\",\"value\":1}]}",
                     "{\"byName\":{},\"byNumber\":{},\"byFlag\":{},\"sumsOfAB\":{},"
                     "\"pairs\":[{\"key\":\"a\",\"value\":1}]}"},
                    {"{\"byName\":{\"a\":1,\"a\":1}}", "!duplicate"},
                    {"{\"byName\":{\"a\":null}}", "!null"}, {"{\"byName\":[]}", "!object"},
                    {"{\"byName\":{\"a\":-1}}", "!whole number"},
                    {"{\"byNumber\":{\"x\":1}}", "!whole number"},
                    {"{\"byNumber\":{\"01\":1}}", "!whole number"},
                    {"{\"byNumber\":{\"1.0\":1}}", "!whole number"},
                    {"{\"byNumber\":{\"\":1}}", "!whole number"},
                    {"{\"byNumber\":{\"9223372036854775808\":1}}", "!whole number"},
                    {"{\"byFlag\":{\"TRUE\":\"\"}}", "!true"}, {"{\"pairs\":{\"a\":1}}", "!array"});
}

/* The same key twice in protobuf's bytes: the last one counts, and JSON has it once. */
static void keys_stand_once(void **state) {
    (void)state;
    static const char bytes[] = "\x0a\x05\x0a\x01"
                                "a\x10\x01"
                                "\x0a\x05\x0a\x01"
                                "b\x10\x02"
                                "\x0a\x05\x0a\x01"
                                "a\x10\x03"
                                "\x22\x03\x0a\x01s"; /* and an entry without its message */
    char *json;
    assert_int_equal(gateway_transcode_out(&shapes__v1__maps__descriptor, (const uint8_t *)bytes,
                                           sizeof bytes - 1, &json),
                     0);
    assert_string_equal(json, MAPS("{\"b\":\"2\",\"a\":\"3\"}", "{}", "{}",
                                   "{\"s\":{\"firstSum\":\"0\",\"second\":\"0\",\"aBC\":\"0\"}}"));
    free(json);
}

static char *json_of(const char *const pieces[], size_t count) {
    const ProtobufCMessageDescriptor *type = &shapes__v1__choice__descriptor;
    char why[TRANSCODE_TEXT_BYTES], *json;
    uint8_t whole[1000];
    size_t whole_bytes = 0;
    for (size_t i = 0; i < count; i++) {
        uint8_t *bytes;
        size_t length_bytes;
        if (gateway_transcode_in(type, pieces[i], strlen(pieces[i]), &bytes, &length_bytes, why))
            fail_msg("%s: %s", pieces[i], why);
        assert_true(whole_bytes + length_bytes <= sizeof whole);
        memcpy(whole + whole_bytes, bytes, length_bytes);
        whole_bytes += length_bytes;
        free(bytes);
    }
    assert_int_equal(gateway_transcode_out(type, whole, whole_bytes, &json), 0);
    return json;
}

/* Protobuf's bytes of several messages behind each other are those of one that has all of it. */
static void pieces_are_one_message(void **state) {
    (void)state;
    static const char *const CASES[][4] = {
        {"{\"beside\":{\"small\":1,\"tiny\":3,\"numbers\":[1],\"left\":4}}",
         "{\"beside\":{\"small\":2,\"text\":\"x\",\"numbers\":[2,3]}}", "{}",
         "{\"beside\":{\"small\":2,\"tiny\":3,\"text\":\"x\",\"numbers\":[1,2,3],\"left\":4}}"},
        {"{\"beside\":{\"child\":{\"child\":{\"small\":1}}}}",
         "{\"beside\":{\"child\":{\"child\":{\"tiny\":2}}}}",
         "{\"beside\":{\"child\":{\"flag\":true}}}",
         "{\"beside\":{\"child\":{\"flag\":true,\"child\":{\"small\":1,\"tiny\":2}}}}"},
        {"{\"shape\":{\"small\":1}}", "{\"shape\":{\"tiny\":2}}", "{}",
         "{\"shape\":{\"small\":1,\"tiny\":2}}"},
        {"{\"shape\":{\"small\":1}}", "{\"number\":5}", "{\"shape\":{\"tiny\":2}}",
         "{\"shape\":{\"tiny\":2}}"},
        {"{\"shape\":{\"small\":1}}", "{\"shape\":{}}", "{\"number\":5}", "{\"number\":5}"},
        {"{\"maps\":{\"byName\":{\"a\":1}}}", "{\"maps\":{\"byName\":{\"b\":2}}}",
         "{\"beside\":{}}", "{\"maps\":{\"byName\":{\"a\":1,\"b\":2}},\"beside\":{}}"}};
    for (size_t i = 0; i < sizeof CASES / sizeof CASES[0]; i++) {
        char *joined = json_of(CASES[i], 3), *whole = json_of(&CASES[i][3], 1);
        assert_string_equal(joined, whole);
        free(joined);
        free(whole);
    }
}

static void what_is_absent_stays_absent(void **state) {
    (void)state;
    TRANSCODE_CASES(&presence__v1__order__descriptor,
                    {"{\"id\":1}", "{\"id\":\"1\",\"counts\":{}}"},
                    {"{\"id\":1,\"amount\":5,\"paid\":false}",
                     "{\"id\":\"1\",\"amount\":\"5\",\"paid\":false,\"counts\":{}}"},
                    {"{\"id\":0,\"amount\":0,\"note\":\"\",\"counts\":{\"a\":0}}",
                     "{\"id\":\"0\",\"amount\":\"0\",\"note\":\"\",\"counts\":{\"a\":0}}"},
                    {"{\"id\":1,\"amount\":null}", "{\"id\":\"1\",\"counts\":{}}"},
                    {"{\"id\":1,\"next\":{\"id\":2}}",
                     "{\"id\":\"1\",\"next\":{\"id\":\"2\",\"counts\":{}},\"counts\":{}}"},
                    {"{\"amount\":1}", "!\"id\": is required"},
                    {"{\"id\":1,\"next\":{}}", "!\"id\": is required"});
    uint8_t *bytes;
    size_t length;
    char why[TRANSCODE_TEXT_BYTES];
    static const char json[] = "{\"id\":1,\"amount\":5}";
    assert_int_equal(gateway_transcode_in(&presence__v1__order__descriptor, json, sizeof json - 1,
                                          &bytes, &length, why),
                     0);
    Presence__V1__Order *order = presence__v1__order__unpack(NULL, length, bytes);
    assert_true(order->has_amount && order->amount == 5 && !order->has_paid);
    assert_string_equal(order->note, "none");
    presence__v1__order__free_unpacked(order, NULL);
    free(bytes);
}

static void text_has_any_character(void **state) {
    (void)state;
#define SHAPE(text, data)                                                              \
    "{\"bigCount\":\"0\",\"signedValue\":\"0\",\"small\":0,\"tiny\":0,\"flag\":false," \
    "\"colour\":\"COLOUR_NONE\",\"real\":0.0,\"text\":" text ",\"data\":" data         \
    ",\"numbers\":[],\"texts\":[]}"
    TRANSCODE_CASES(
        &shapes__v1__shape__descriptor,
        {"{\"text\":\"a\\u0000b\"}", SHAPE("\"a\\u0000b\"", "\"\"")},
        {"{\"text\":\"\\u0000\"}", SHAPE("\"\\u0000\"", "\"\"")},
        {"{\"text\":\"\\u00001.5\"}", SHAPE("\"\\u00001.5\"", "\"\"")},
        {"{\"text\":\"\\u0000\\u0000\",\"real\":0.0}", SHAPE("\"\\u0000\\u0000\"", "\"\"")},
        {"{\"data\":\"-_\"}", SHAPE("\"\"", "\"+w==\"")}, /* bits that fill no byte */
        {"{\"data\":\"AA\\u00e9\"}", "!base64"}, {"{\"data\":\"AA\\u0000\"}", "!base64"},
        {"{\"data\":\"AB=\"}", "!base64"}, {"{\"data\":\"A===\"}", "!base64"},
        {"{\"colour\":\"COLOUR_RED\\u0000\"}", "!enum"}, {"{\"real\":\"NaN\\u0000\"}", "!number"},
        {"{\"text\\u0000\":1}", "!is unknown"});
    /* Protobuf's bytes keep it, too. */
    static const uint8_t text[] = {8 << 3 | 2, 3, 'a', 0, 'b'};
    uint8_t *bytes;
    size_t length;
    char why[TRANSCODE_TEXT_BYTES];
    assert_int_equal(gateway_transcode_check(&shapes__v1__shape__descriptor, text, sizeof text,
                                             &bytes, &length, why),
                     0);
    assert_int_equal(length, sizeof text);
    assert_memory_equal(bytes, text, length);
    free(bytes);
}

static void numbers_are_as_short_as_they_may_be(void **state) {
    (void)state;
    TRANSCODE_CASES(&shapes__v1__numbers__descriptor,
                    {"{\"single\":0.1,\"real\":0.1}",
                     "{\"single\":0.1,\"real\":0.1,\"tiny\":0,\"wide\":\"0\"}"},
                    {"{\"single\":16777216,\"real\":0.30000000000000004}",
                     "{\"single\":16777216.0,\"real\":0.30000000000000004,\"tiny\":0,"
                     "\"wide\":\"0\"}"});
}

extern const unsigned char shapes_set[];
extern const size_t shapes_set_bytes;

static int read_names(void **state) {
    (void)state;
    return transcode_names_read(shapes_set, shapes_set_bytes);
}

static void a_damaged_descriptor_set_is_refused(void **state) {
    (void)state;
    unsigned char *copy = malloc(shapes_set_bytes);
    size_t refused = 0;
    for (size_t length = 1; length < shapes_set_bytes; length++) { /* its own block: for ASan */
        unsigned char *cut = memcpy(realloc(copy, length), shapes_set, length);
        refused += transcode_names_read(cut, length) == MRN_ERR_MALFORMED;
        copy = cut;
    }
    assert_true(refused > shapes_set_bytes - 10); /* an end between two files is one */
    free(copy);
}

static void names_are_as_the_proto_file_says(void **state) {
    (void)state;
    TRANSCODE_CASES(&shapes__v1__renamed__descriptor,
                    {"{\"@sum\":1,\"secondSum\":2}", "{\"@sum\":\"1\",\"secondSum\":\"2\"}"},
                    {"{\"first_sum\":1}", "{\"@sum\":\"1\",\"secondSum\":\"0\"}"},
                    {"{\"firstSum\":1}", "!unknown"});
    TRANSCODE_CASES(&shapes__v1__renamed__inner__descriptor, {"{\"a_b\":\"\"}", "{\"a_b\":\"\"}"},
                    {"{\"aB\":\"\"}", "!unknown"});
}

static void refusals_quote_the_value(void **state) {
    (void)state;
    TRANSCODE_CASES(&shapes__v1__shape__descriptor, {"{\"small\":0.5}", "!, not 0.5"},
                    {"{\"small\":\"five\"}", "!, not \"five\""},
                    {"{\"small\":\"0123456789012345678901234567890123456789\xe2\x82\xac\"}",
                     "!, not \"0123456789012345678901234567890123456789...\""},
                    {"{\"small\":\"012345678901234567890123456789012345678\xe2\x82\xac\"}",
                     "!, not \"012345678901234567890123456789012345678...\""});
}

/* Plain numbers or not, whatever comes of a newer version is not left out unsaid. */
static void what_is_left_out_is_told(void **state) {
    (void)state;
    static const struct {
        const ProtobufCMessageDescriptor *type;
        uint8_t bytes[8];
        size_t length;
        int error;
    } cases[] = {{&shapes__v1__sums__descriptor, {1 << 3, 7}, 2, 0},
                 {&shapes__v1__sums__descriptor, {1 << 3, 7, 15 << 3, 1}, 4, MRN_ERR_MISMATCH},
                 {&shapes__v1__shape__descriptor, {3 << 3, 7}, 2, 0},
                 {&shapes__v1__shape__descriptor, {10 << 3 | 2, 2, 3 << 3, 7}, 4, 0},
                 {&shapes__v1__shape__descriptor,
                  {10 << 3 | 2, 4, 3 << 3, 7, 15 << 3, 1},
                  6,
                  MRN_ERR_MISMATCH}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        char *json = NULL;
        assert_int_equal(
            gateway_transcode_out_whole(cases[i].type, cases[i].bytes, cases[i].length, &json),
            cases[i].error);
        assert_true((json != NULL) == !cases[i].error);
        free(json);
        assert_int_equal(
            gateway_transcode_out(cases[i].type, cases[i].bytes, cases[i].length, &json), 0);
        free(json);
    }
}

/* What a service of somebody else answers may be newer than what is known of it here. */
static void what_is_newer_is_skipped(void **state) {
    (void)state;
    static const char json[] = "{\"text\":\"a\",\"new\":[{}],\"colour\":\"COLOUR_NEW\","
                               "\"child\":{\"new\":1,\"small\":7}}";
    static const uint8_t wanted[] = {8 << 3 | 2, 1, 'a', 10 << 3 | 2, 2, 3 << 3, 7};
    char text[TRANSCODE_TEXT_BYTES];
    uint8_t *bytes = NULL;
    size_t length;
    const ProtobufCMessageDescriptor *type = &shapes__v1__shape__descriptor;
    assert_int_equal(gateway_transcode_in(type, json, sizeof json - 1, &bytes, &length, text),
                     MRN_ERR_MALFORMED);
    assert_int_equal(gateway_transcode_lenient(type, json, sizeof json - 1, &bytes, &length, text),
                     0);
    assert_int_equal(length, sizeof wanted);
    assert_memory_equal(bytes, wanted, length);
    free(bytes);
    static const char wrong[] = "{\"small\":\"x\"}"; /* known, and no number */
    assert_int_equal(
        gateway_transcode_lenient(type, wrong, sizeof wrong - 1, &bytes, &length, text),
        MRN_ERR_MALFORMED);
}

/* It does not become the enum's first value either, wherever it stands. */
static void newer_names_of_enums_leave_no_value(void **state) {
    (void)state;
    static const char *const CASES[][2] = {
        {"{\"list\":[\"NEW\",\"COLOUR_RED\",\"NEW\",0]}",
         "{\"list\":[\"COLOUR_RED\",\"COLOUR_NONE\"],\"byName\":{}}"},
        {"{\"byName\":{\"a\":\"NEW\",\"b\":\"COLOUR_RED\"}}",
         "{\"list\":[],\"byName\":{\"b\":\"COLOUR_RED\"}}"},
        {"{\"first\":\"NEW\"}", "{\"list\":[],\"byName\":{}}"},
        {"{\"first\":\"NEW\",\"number\":5}", "{\"list\":[],\"byName\":{},\"number\":5}"}};
    const ProtobufCMessageDescriptor *type = &shapes__v1__colours__descriptor;
    for (size_t i = 0; i < sizeof CASES / sizeof CASES[0]; i++) {
        char text[TRANSCODE_TEXT_BYTES], *json;
        uint8_t *bytes;
        size_t length;
        if (gateway_transcode_lenient(type, CASES[i][0], strlen(CASES[i][0]), &bytes, &length,
                                      text))
            fail_msg("%s: %s", CASES[i][0], text);
        assert_int_equal(gateway_transcode_out(type, bytes, length, &json), 0);
        assert_string_equal(json, CASES[i][1]);
        free(bytes);
        free(json);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(maps_are_objects),
        cmocka_unit_test(keys_stand_once),
        cmocka_unit_test(pieces_are_one_message),
        cmocka_unit_test(what_is_absent_stays_absent),
        cmocka_unit_test(text_has_any_character),
        cmocka_unit_test(numbers_are_as_short_as_they_may_be),
        cmocka_unit_test(names_are_as_the_proto_file_says),
        cmocka_unit_test(refusals_quote_the_value),
        cmocka_unit_test(what_is_left_out_is_told),
        cmocka_unit_test(what_is_newer_is_skipped),
        cmocka_unit_test(newer_names_of_enums_leave_no_value),
        cmocka_unit_test(a_damaged_descriptor_set_is_refused),
    };
    return cmocka_run_group_tests(tests, read_names, NULL);
}
