/* Which failed calls the library marks as refused for lack of room. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "gateway/client_internal.h"
#include <maroon/code.h>

static bool is_marked(const char *prefix, enum reason reason, uint32_t code) {
    char stored[REASON_STORED_BYTES], text[2 * REASON_STORED_BYTES];
    struct reason_message message;
    reason_print(stored, reason, "1|2");
    snprintf(text, sizeof text, "%s%s", prefix, stored);
    struct mrn_gateway_answer answer = {
        .code = code, .bytes = (const uint8_t *)text, .length_bytes = strlen(text)};
    static struct mrn_gateway gateway;
    gateway_format_message(&gateway, &answer, &message);
    return answer.no_room;
}

/* A method's own error is stored under its key, even if it quotes or relays a refusal. */
static void test_only_the_runtime_refuses(void **state) {
    (void)state;
    const enum reason refusals[] = {REASON_NO_ROOM_FOR_ROWS, REASON_NO_ROOM_FOR_CALL,
                                    REASON_NO_ROOM_FOR_KEY, REASON_KEY_SHARE};
    for (size_t i = 0; i < sizeof refusals / sizeof refusals[0]; i++) {
        assert_true(is_marked("", refusals[i], MRN_CODE_RESOURCE_EXHAUSTED));
        assert_false(is_marked(REASON_QUOTE, refusals[i], MRN_CODE_RESOURCE_EXHAUSTED));
        assert_false(is_marked(REASON_RELAY, refusals[i], MRN_CODE_RESOURCE_EXHAUSTED));
        assert_false(is_marked("sold out: ", refusals[i], MRN_CODE_RESOURCE_EXHAUSTED));
    }
    assert_false(is_marked("", REASON_TABLE_FULL, MRN_CODE_RESOURCE_EXHAUSTED));
    assert_false(is_marked("", REASON_INDEX_GONE, MRN_CODE_FAILED_PRECONDITION));
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_only_the_runtime_refuses)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
