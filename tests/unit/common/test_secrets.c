/* The rule for secrets: test_secrets CASES. The worker's masker has to pass the same cases. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "common/config_lines.h"
#include "common/log.h"
#include "common/secrets.h"

static void test_shared_cases(void **state) {
    char text[8192], why[CONFIG_LINES_WHY_BYTES];
    unsigned number = 0;
    assert_int_equal(config_lines_load(*state, text, sizeof text - 1, why), 0);
    for (char *rest = text, *line; (line = config_lines_next(&rest, &number));) {
        const char *kind = strsep(&line, "\t");
        if (strcmp(kind, "text") == 0) {
            const char *input = strsep(&line, "\t");
            char masked[256];
            snprintf(masked, sizeof masked, "%s", input);
            secrets_hide_credentials(masked);
            assert_string_equal(masked, line ? line : input);
            continue;
        }
        for (const char *name; (name = strsep(&line, "\t"));)
            if (secrets_is_name(name) != (strcmp(kind, "secret") == 0))
                fail_msg("%s should be %s", name, kind);
    }
}

static void test_the_log_hides_credentials(void **state) {
    (void)state;
    assert_string_equal(mrn_log_quote("https://a:b@idp.example/?token=c"),
                        "\"https://***@idp.example/?token=*\"");
}

int main(int argc, char **argv) {
    const struct CMUnitTest tests[] = {cmocka_unit_test_prestate(test_shared_cases, argv[argc - 1]),
                                       cmocka_unit_test(test_the_log_hides_credentials)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
