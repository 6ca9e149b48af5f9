/* UTF-8 validation, against an encoder. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "proto/utf8.h"

/* Encodes any value in the given length, even an overlong form. */
static void encode(uint32_t value, size_t length, uint8_t *out) {
    static const uint8_t LEADS[] = {0, 0, 0xc0, 0xe0, 0xf0};
    for (size_t i = length - 1; i > 0; i--, value >>= 6)
        out[i] = (uint8_t)(0x80 | (value & 0x3f));
    out[0] = (uint8_t)(LEADS[length] | value);
}

static void only_the_shortest_form_of_a_scalar_value_is_valid(void **state) {
    static const uint32_t ENDS[] = {0, 0x80, 0x800, 0x10000, 0x200000};
    (void)state;
    for (size_t length = 1; length <= 4; length++) {
        for (uint32_t value = 0; value < ENDS[length]; value++) {
            uint8_t text[4];
            encode(value, length, text);
            const bool is_surrogate = value >= 0xd800 && value <= 0xdfff;
            const bool is_valid = value >= ENDS[length - 1] && value <= 0x10ffff && !is_surrogate;
            assert_int_equal(utf8_is_valid(text, length), is_valid);
            for (size_t left = length; left >= 2; left--)
                assert_int_equal(utf8_character_bytes(text, left), is_valid ? length : 0);
        }
    }
}

static void a_damaged_character_is_found_at_any_position(void **state) {
    static const uint32_t VALUES[] = {0, 0, 0xe9, 0x20ac, 0x1f600};
    (void)state;
    for (size_t length = 2; length <= 4; length++) {
        for (size_t at = 0; at <= 20; at++) {
            uint8_t text[24] = {};
            encode(VALUES[length], length, text + at);
            assert_true(utf8_is_valid(text, sizeof text));
            assert_int_equal(utf8_character_bytes(text + at, 1), length);
            for (size_t i = 0; i < length; i++) {
                assert_int_equal(utf8_is_valid(text, at + i), i == 0);
                for (const char *wrong = "a\xf8\xff"; *wrong != '\0'; wrong++) {
                    text[at + i] = (uint8_t)*wrong;
                    assert_false(utf8_is_valid(text, sizeof text));
                }
                encode(VALUES[length], length, text + at);
            }
        }
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_the_shortest_form_of_a_scalar_value_is_valid),
        cmocka_unit_test(a_damaged_character_is_found_at_any_position),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
