/* Building, validating and matching callers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "proto/caller.h"
#include <maroon/error.h>

#define BYTES(text) text, sizeof text - 1

static void test_building(void **state) {
    static const char expected[] = "acme:ann\0staff\0audit\0\0org\0\0team\0staff";
    struct mrn_gateway_caller caller = {0};
    (void)state;
    assert_int_equal(mrn_gateway_caller_add_role(&caller, "staff"), MRN_ERR_INVALID);
    assert_int_equal(mrn_gateway_caller_init(&caller, ""), MRN_ERR_INVALID);
    assert_int_equal(mrn_gateway_caller_init(&caller, "acme:ann"), 0);
    assert_int_equal(mrn_gateway_caller_add_claim(&caller, "org", ""), 0);
    assert_int_equal(mrn_gateway_caller_add_role(&caller, "staff"), 0);
    assert_int_equal(mrn_gateway_caller_add_claim(&caller, "team", "staff"), 0);
    assert_int_equal(mrn_gateway_caller_add_role(&caller, "audit"), 0);
    assert_int_equal(mrn_gateway_caller_add_role(&caller, "staff"), 0);
    assert_int_equal(mrn_gateway_caller_add_role(&caller, ""), MRN_ERR_INVALID);
    assert_int_equal(mrn_gateway_caller_add_role(&caller, "\xff"), MRN_ERR_INVALID);
    assert_int_equal(mrn_gateway_caller_add_claim(&caller, "org", "8"), MRN_ERR_INVALID);
    assert_int_equal(caller.length_bytes, sizeof expected);
    assert_memory_equal(caller.bytes, expected, sizeof expected);
    assert_true(caller_is_valid(expected, sizeof expected));
    assert_string_equal(caller_claim(expected, sizeof expected, "org"), "");
    assert_string_equal(caller_claim(expected, sizeof expected, "team"), "staff");
    assert_null(caller_claim(expected, sizeof expected, "staff"));
    assert_false(caller_has_role(expected, sizeof expected, "team"));
}

static void test_limits(void **state) {
    struct mrn_gateway_caller caller;
    char text[MRN_CALLER_MAX_BYTES] = "";
    (void)state;
    memset(text, 'x', MRN_CALLER_ID_MAX_BYTES + 1);
    assert_int_equal(mrn_gateway_caller_init(&caller, text), MRN_ERR_TOO_LARGE);
    assert_int_equal(mrn_gateway_caller_init(&caller, text + 1), 0);
    memset(text, 'x', MRN_CALLER_MAX_BYTES - caller.length_bytes);
    assert_int_equal(mrn_gateway_caller_add_role(&caller, text), MRN_ERR_TOO_LARGE);
    assert_int_equal(mrn_gateway_caller_add_claim(&caller, "c", text + 2), MRN_ERR_TOO_LARGE);
    assert_int_equal(mrn_gateway_caller_add_role(&caller, text + 1), 0);
    assert_int_equal(caller.length_bytes, MRN_CALLER_MAX_BYTES);
    assert_true(caller_is_valid(caller.bytes, caller.length_bytes));
}

static void test_invalid_encodings(void **state) {
    (void)state;
    assert_true(caller_is_valid(BYTES("\xf0\x9f\x90\x98\xc3\xa9\0\0")));
    assert_false(caller_is_valid(BYTES("\0\0")));
    assert_false(caller_is_valid(BYTES("ann\0")));
    assert_false(caller_is_valid(BYTES("ann\0staff\0")));
    assert_false(caller_is_valid(BYTES("ann\0\0org\0")));
    assert_false(caller_is_valid(BYTES("ann\0\0\0value\0")));
    assert_false(caller_is_valid(BYTES("ann\0\0org\0x")));
    assert_false(caller_is_valid(BYTES("\xc0\x80\0\0")));     /* overlong */
    assert_false(caller_is_valid(BYTES("\xed\xa0\x80\0\0"))); /* a surrogate */
    assert_false(caller_is_valid(BYTES("ann\0\0c\0\xf0\0")));
}

static void test_rules(void **state) {
    (void)state;
    assert_true(caller_matches_rule(BYTES(""), "anyone"));
    assert_false(caller_matches_rule(BYTES(""), "authenticated"));
    assert_true(caller_matches_rule(BYTES("ann\0\0"), "authenticated"));
    assert_false(caller_matches_rule(BYTES("ann\0\0"), "ann"));
    assert_false(caller_matches_rule(BYTES("ann\0\0"), ""));
    assert_true(caller_matches_rule(BYTES("ann\0a\0staff\0\0"), "staff"));
    assert_true(caller_matches_rule(BYTES("webhook:pay\0\0"), "webhook:pay"));
    assert_false(caller_matches_rule(BYTES("webhook:pay\0\0"), "authenticated"));
    assert_false(caller_matches_rule(BYTES("ann\0webhook:pay\0\0"), "webhook:pay"));
}

/* Each input fills its allocation, so that a sanitizer sees any read beyond it. */
static void test_arbitrary_prefixes(void **state) {
    static const uint8_t alphabet[] = {0, 0, 'a', 0xf0, 0x90};
    uint32_t valid_count = 0;
    uint64_t random = 1;
    (void)state;
    for (uint32_t i = 0; i < 100000; i++) {
        uint32_t room_bytes = 1 + i % 12, length_bytes;
        uint8_t *bytes = malloc(room_bytes);
        const char *caller;
        assert_non_null(bytes);
        for (uint32_t at = 0; at < room_bytes; at++) {
            random = random * UINT64_C(6364136223846793005) + 1;
            bytes[at] = at == 0 ? (uint8_t)((random >> 33) % 12)
                                : alphabet[(random >> 33) % sizeof alphabet];
        }
        uint32_t prefix_bytes = caller_read_prefix(bytes, room_bytes, &caller, &length_bytes);
        assert_true(prefix_bytes <= room_bytes);
        if (prefix_bytes > 0) {
            valid_count++;
            assert_string_not_equal(caller_id(caller, length_bytes), "");
            assert_false(caller_has_role(caller, length_bytes, "b"));
            assert_null(caller_claim(caller, length_bytes, "b"));
        }
        free(bytes);
    }
    assert_true(valid_count > 10);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_building),           cmocka_unit_test(test_limits),
        cmocka_unit_test(test_invalid_encodings),  cmocka_unit_test(test_rules),
        cmocka_unit_test(test_arbitrary_prefixes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
