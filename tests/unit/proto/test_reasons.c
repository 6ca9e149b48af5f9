/* Stored reasons and their texts. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include <maroon/code.h>

#include "proto/reasons.h"

static char stored[REASON_STORED_BYTES];
static struct reason_message shown;

__attribute__((format(printf, 2, 3))) static uint32_t store(enum reason reason, const char *format,
                                                            ...) {
    va_list arguments;
    va_start(arguments, format);
    uint32_t code = reason_store(stored, reason, format, arguments);
    va_end(arguments);
    return code;
}

static bool format(uint32_t code, const char *message) {
    return reason_format(code, message, strlen(message), &shown);
}

static void the_last_argument_may_contain_anything(void **state) {
    (void)state;
    uint32_t code = store(REASON_TABLE_FULL, "%d|%s", 1000, "Order name \"a|{0}\"");
    assert_int_equal(code, MRN_CODE_RESOURCE_EXHAUSTED);
    assert_string_equal(stored, "[maroon:6 TABLE_FULL] 1000|Order name \"a|{0}\"");
    assert_true(format(code, stored));
    assert_true(shown.permanent);
    assert_string_equal(shown.text, "Order name \"a|{0}\" has no room: the table is full: max_rows "
                                    "is 1000; delete rows, or raise max_rows");
    assert_int_equal(shown.length_bytes, strlen(shown.text));
}

/* Each prefix is formatted from a buffer of its exact size, so ASan sees a read past the end. */
static void every_reason_survives_being_cut(void **state) {
    static const enum reason ALL[] = {
#define REASON(name, number, code, permanent, text) REASON_##name,
#include "proto/reasons.def"
#undef REASON
    };
    char long_argument[2000] = "";
    (void)state;
    memset(long_argument, 'x', sizeof long_argument - 1);
    for (size_t i = 0; i < sizeof ALL / sizeof ALL[0]; i++) {
        uint32_t code = store(ALL[i], "1|2|3|%s", long_argument);
        size_t tag_bytes = (size_t)(strchr(stored, ']') - stored) + 2;
        for (size_t length_bytes = 1; length_bytes <= strlen(stored); length_bytes++) {
            char *exact = malloc(length_bytes);
            assert_non_null(exact);
            memcpy(exact, stored, length_bytes);
            bool formatted = reason_format(code, exact, length_bytes, &shown);
            free(exact);
            assert_int_equal(formatted, length_bytes >= tag_bytes);
            assert_true(!formatted || strchr(shown.text, '{') == NULL);
        }
        assert_true(shown.length_bytes < sizeof shown.text - 1); /* nothing was lost */
    }
}

static void other_messages_stay_as_they_are(void **state) {
    (void)state;
    assert_false(reason_format(MRN_CODE_INTERNAL, NULL, 0, &shown));
    assert_false(reason_format(MRN_CODE_RESOURCE_EXHAUSTED, NULL, 0, &shown));
    assert_false(format(MRN_CODE_RESOURCE_EXHAUSTED, "your quota is used up"));
    assert_false(format(MRN_CODE_INTERNAL, "[maroon:9999 OF_A_LATER_BUILD] 1"));
    assert_false(format(MRN_CODE_INTERNAL, "[maroon:1 TABLE_FULL] 1"));
    assert_false(format(MRN_CODE_OK, "[maroon:1 WORK_LIMIT] 1")); /* a response */
    assert_false(format(MRN_CODE_ABORTED, "the call takes too long"));
}

static void a_quoted_message_is_only_unquoted(void **state) {
    (void)state;
    assert_true(format(MRN_CODE_RESOURCE_EXHAUSTED, REASON_QUOTE "[maroon:1 WORK_LIMIT] 5"));
    assert_string_equal(shown.text, "[maroon:1 WORK_LIMIT] 5");
    assert_false(shown.permanent);
    assert_true(format(MRN_CODE_RESOURCE_EXHAUSTED, REASON_QUOTE "the call takes too long"));
    assert_string_equal(shown.text, "the call takes too long");
    assert_false(shown.permanent);
}

static void old_limit_errors_gain_detail(void **state) {
    (void)state;
    assert_true(format(MRN_CODE_RESOURCE_EXHAUSTED, "the call changes too much at once"));
    assert_true(shown.permanent);
    assert_string_equal(shown.text, "the call changes too much at once: the limit is 1048576 bytes "
                                    "per call or step; split the work into several calls or steps");
    assert_true(format(MRN_CODE_RESOURCE_EXHAUSTED, "Order id 1 has no room: the table is full"));
    assert_non_null(strstr(shown.text, "max_rows"));
    /* A retry helps once older keys expire. */
    assert_false(format(MRN_CODE_RESOURCE_EXHAUSTED,
                        "the results remembered under idempotency keys fill idempotency-bytes"));
}

static void marks_are_read_and_removed(void **state) {
    (void)state;
    static const char OWN[] = "[maroon:0 HTTP] 422 {\"a\": 1}\ntaken";
    static const char LIMIT[] = "[maroon:0 DETAIL 17] [maroon:6 TABLE_FULL] 10|Order id 1";
    struct reason_mark mark = reason_mark_of(OWN, strlen(OWN));
    assert_true(mark.kind == REASON_HTTP && mark.status == 422 && mark.body_bytes == 8);
    assert_true(format(MRN_CODE_ALREADY_EXISTS, OWN));
    assert_string_equal(shown.text, "taken");
    for (size_t cut = 0; cut < mark.length_bytes; cut++)
        assert_int_equal(reason_mark_of(OWN, cut).kind, REASON_UNMARKED);
    assert_int_equal(reason_mark_of("[maroon:0 HTTP] 200 \n", 21).kind, REASON_UNMARKED);

    mark = reason_mark_of(LIMIT, strlen(LIMIT));
    assert_true(mark.kind == REASON_DETAIL && mark.call == 17);
    assert_int_equal(reason_number(LIMIT, strlen(LIMIT)), REASON_TABLE_FULL);
    assert_true(format(MRN_CODE_RESOURCE_EXHAUSTED, LIMIT) && shown.permanent);
    assert_memory_equal(shown.text, "Order id 1 has no room", 22);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_last_argument_may_contain_anything),
        cmocka_unit_test(every_reason_survives_being_cut),
        cmocka_unit_test(other_messages_stay_as_they_are),
        cmocka_unit_test(a_quoted_message_is_only_unquoted),
        cmocka_unit_test(marks_are_read_and_removed),
        cmocka_unit_test(old_limit_errors_gain_detail),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
