/* copy_bytes copies what memcpy does, and nothing around it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/copy.h"

enum { LONGEST_BYTES = 100, AROUND_BYTES = 40 };

static void test_every_length(void **state) {
    (void)state;
    uint8_t from[LONGEST_BYTES + 2 * AROUND_BYTES];
    for (size_t i = 0; i < sizeof from; i++)
        from[i] = (uint8_t)(i + 1);
    for (size_t length = 0; length <= LONGEST_BYTES; length++) {
        uint8_t to[sizeof from] = {0}, wanted[sizeof from] = {0};
        memcpy(wanted + AROUND_BYTES, from + AROUND_BYTES, length);
        copy_bytes(to + AROUND_BYTES, length != 0 ? from + AROUND_BYTES : NULL, length);
        assert_memory_equal(to, wanted, sizeof to);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_every_length)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
