/* The exact bytes and text that conversion produces. Idempotency keys and clients depend on them. */
#include "tests/unit/gateway/transcode_cases.h"

#include <math.h>
#include <stdio.h>

#include <sodium.h>

#include "tests/unit/gateway/presence.pb-c.h"
#include "tests/unit/gateway/shapes.pb-c.h"
#include "transcode/base64.h"
#include "transcode/json_write.h"
#include "transcode/number.h"

#define BYTES(literal) (const uint8_t *)(literal), sizeof(literal) - 1
#define SCALARS (&shapes__v1__scalars__descriptor)
#define MAPS (&shapes__v1__maps__descriptor)
#define SUMS (&shapes__v1__sums__descriptor)
#define ORDER (&presence__v1__order__descriptor)

static void encodes(const ProtobufCMessageDescriptor *type, const char *json,
                    const uint8_t *expected, size_t expected_bytes) {
    char why[TRANSCODE_TEXT_BYTES];
    uint8_t *bytes;
    size_t length_bytes;
    assert_int_equal(gateway_transcode_in(type, json, strlen(json), &bytes, &length_bytes, why), 0);
    assert_int_equal(length_bytes, expected_bytes);
    assert_memory_equal(bytes, expected, expected_bytes);
    free(bytes);
}

/* `number` selects a field, or is 0. `expected` is NULL if the bytes are malformed. */
static void decodes(const ProtobufCMessageDescriptor *type, uint32_t number, const uint8_t *bytes,
                    size_t length_bytes, const char *expected) {
    char *json = NULL;
    assert_int_equal(gateway_transcode_out_styled(type, number, 0, bytes, length_bytes, &json),
                     expected ? 0 : MRN_ERR_MALFORMED);
    if (expected)
        assert_string_equal(json, expected);
    free(json);
}

static void the_encoding_is_canonical(void **state) {
    (void)state;
    encodes(SUMS, "{\"aBC\":3,\"first_sum\":\"1\",\"sec\\u006fnd\":3e2}",
            BYTES("\x08\x01\x10\xac\x02\x18\x03"));
    encodes(SCALARS, "{\"oneString\":\"\",\"oneDouble\":0,\"oneBool\":false,\"manyBool\":[]}",
            BYTES(""));
    encodes(SCALARS, "{\"oneFloat\":-0,\"oneSint32\":-2}", BYTES("\x10\x03\x5d\0\0\0\x80"));
    encodes(SCALARS, "{\"oneInt32\":-1}", BYTES("\x08\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01"));
    encodes(SCALARS, "{\"unpacked\":[0,1],\"manyInt32\":[0,1]}",
            BYTES("\xaa\x01\x02\0\x01\xc0\x02\0\xc0\x02\x02"));
    encodes(MAPS, "{\"byName\":{\"z\":0,\"\":1}}", BYTES("\x0a\x03\x0a\x01z\x0a\x02\x10\x01"));
    encodes(ORDER, "{\"paid\":false,\"id\":0}", BYTES("\x08\0\x20\0"));
}

static void lengths_grow_to_several_bytes(void **state) {
    (void)state;
    static char text[16400], json[16500];
    static uint8_t packed[16500];
    Shapes__V1__Shape outer = SHAPES__V1__SHAPE__INIT, inner = SHAPES__V1__SHAPE__INIT;
    outer.child = &inner;
    outer.flag = true;
    inner.text = text;
    for (size_t length = 120; length < sizeof text; length = length == 135 ? 16370 : length + 1) {
        memset(text, 'x', length);
        snprintf(json, sizeof json, "{\"child\":{\"text\":\"%s\"},\"flag\":true}", text);
        encodes(outer.base.descriptor, json, packed, shapes__v1__shape__pack(&outer, packed));
    }
}

static void unusual_encodings_are_normalized(void **state) {
    (void)state;
    decodes(SUMS, 0, NULL, 0, "{\"firstSum\":\"0\",\"second\":\"0\",\"aBC\":\"0\"}");
    decodes(SUMS, 0, BYTES("\x18\x03\x48\x09\x08\x01"),
            "{\"firstSum\":\"1\",\"second\":\"0\",\"aBC\":\"3\"}");
    decodes(SUMS, 1, BYTES("\x08\x01\x08\x02"), "\"2\"");
    decodes(SUMS, 1, BYTES("\x08\x01\x10"), NULL);
    decodes(SCALARS, 21, BYTES("\xa8\x01\x07\xaa\x01\x02\x08\x09"), "[7,8,9]");
    decodes(SCALARS, 13, BYTES("\x68\x80\x80\x80\x80\x10"), "true");
    decodes(&shapes__v1__shape__descriptor, 13, BYTES("\x68\x01\x72\0"), "null");
    decodes(ORDER, 5, BYTES("\x08\0\x2a\x02\x08\x01\x2a\x02\x20\x01"),
            "{\"id\":\"1\",\"paid\":true,\"counts\":{}}");
    decodes(ORDER, 0, BYTES("\x20\x01"), NULL);
    /* A field that continues in the next piece of its message could hide any depth of nesting. */
    decodes(ORDER, 5, BYTES("\x08\0\x2a\x01\x08\x2a\x01\x01"), NULL);
}

static void the_first_error_is_reported(void **state) {
    (void)state;
    TRANSCODE_CASES(SUMS, {"{\"aBC\":true,\"second\":true}", "!field \"a_b_c\""},
                    {"{\"unknown\":1,", "!not JSON"}, {"{\"second\":1,}", "!not JSON"},
                    {"{\"second\":01}", "!not JSON"}, {"{\"second\" 1}", "!not JSON"},
                    {"{\"second\":1 \"aBC\":1}", "!not JSON"}, {"{\"second\":\"1", "!not JSON"},
                    {"{}}", "!expected the end of the text (line 1, column 3)"},
                    {"{\"a\":\"\\n\",\n \"b\":1\n ]", "!expected ',' or '}' (line 3, column 2)"},
                    {"[1,", "!ends too early"}, {"{\"secon\":1}", "!is unknown"},
                    {"{\"second\":null,\"sec\\u006fnd\":1}", "!duplicate object key"});
}

static void duplicate_keys_are_found_in_objects_of_any_size(void **state) {
    (void)state;
    char json[4096] = "{\"byName\":{";
    size_t length = strlen(json);
    for (int count = 0; count < 300; count++) {
        length += (size_t)snprintf(json + length, sizeof json - length, "\"k%d\":1,", count);
        for (int repeat = 0; repeat < 2; repeat++) {
            snprintf(json + length, sizeof json - length, "\"k%d\":1}}",
                     repeat ? count / 2 : count + 1);
            char *result = transcode_there_and_back(MAPS, json, strlen(json));
            assert_int_equal(*result, repeat ? '!' : '{');
            free(result);
        }
    }
}

static void a_whole_uint64_value_keeps_its_released_form(void **state) {
    (void)state;
    TRANSCODE_CASES(&google__protobuf__uint64_value__descriptor, {"5", "{\"value\":\"5\"}"},
                    {"{\"value\":5}", "{\"value\":\"5\"}"}, {"true", "!must be a whole number"});
}

static void base64_is_that_of_libsodium(void **state) {
    (void)state;
    uint8_t data[200], back[300];
    char expected[300], text[300];
    for (size_t length = 1, back_bytes; length < sizeof data; length++) {
        for (size_t i = 0; i < length; i++)
            data[i] = (uint8_t)(i * 37 + length);
        sodium_bin2base64(expected, sizeof expected, data, length, sodium_base64_VARIANT_ORIGINAL);
        transcode_base64_encode(data, length, text);
        assert_memory_equal(text, expected, strlen(expected));
        if (length % 2)
            sodium_bin2base64(expected, sizeof expected, data, length,
                              sodium_base64_VARIANT_URLSAFE_NO_PADDING);
        assert_true(transcode_base64_decode(expected, strlen(expected), back, &back_bytes));
        assert_int_equal(back_bytes, length);
        assert_memory_equal(back, data, length);
        expected[length / 2] = "*,.:@[`{"[length % 8];
        assert_false(transcode_base64_decode(expected, strlen(expected), back, &back_bytes));
    }
}

static void check_real(double value, bool single) {
    char digits[40], expected[48];
    struct buffer out = {0};
    double real;
    float narrow;
    value = single ? (double)(float)value : value;
    if (!isfinite(value))
        return;
    for (int precision = single ? 6 : 15; precision <= 17; precision++) {
        snprintf(digits, sizeof digits, "%.*g", precision, value);
        assert_true(!number_double(digits, &real) || real == strtod(digits, NULL));
        assert_true(!number_float(digits, &narrow) || narrow == strtof(digits, NULL));
        if ((single ? (double)narrow : real) == value)
            break;
    }
    snprintf(expected, sizeof expected, "%s%s", digits, strpbrk(digits, ".e") ? "" : ".0");
    if (single)
        json_write_float(&out, (float)value);
    else
        json_write_double(&out, value);
    char *text = json_write_end(&out);
    assert_string_equal(text, expected);
    free(text);
}

static void reals_are_converted_as_libc_does(void **state) {
    (void)state;
    uint64_t random = 1;
    for (int single = 0; single < 2; single++) {
        for (int exponent = -1075; exponent < 1024; exponent++) {
            check_real(ldexp(-1, exponent), single);
            check_real(pow(10, exponent), single);
            check_real(nextafter(pow(10, exponent), 0), single);
        }
        for (int i = 0; i < 20000; i++) {
            random = random * UINT64_C(6364136223846793005) + 1;
            check_real(ldexp((double)(random >> i % 61), i % 251 - 130), single);
            check_real((double)(random >> i % 61) / pow(10, i % 23), single);
        }
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_encoding_is_canonical),
        cmocka_unit_test(lengths_grow_to_several_bytes),
        cmocka_unit_test(unusual_encodings_are_normalized),
        cmocka_unit_test(the_first_error_is_reported),
        cmocka_unit_test(duplicate_keys_are_found_in_objects_of_any_size),
        cmocka_unit_test(a_whole_uint64_value_keeps_its_released_form),
        cmocka_unit_test(base64_is_that_of_libsodium),
        cmocka_unit_test(reals_are_converted_as_libc_does),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
