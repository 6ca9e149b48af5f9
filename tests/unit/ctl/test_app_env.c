/* The syntax of a project's .env file. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "ctl/app/app_env.h"

static const char *value_after(const char *text) {
    char path[] = "/tmp/maroon-env.XXXXXX";
    const int fd = mkstemp(path);
    assert_int_equal(write(fd, text, strlen(text)), strlen(text));
    close(fd);
    app_env_load(path);
    unlink(path);
    const char *value = getenv("A");
    return value ? value : "(unset)";
}

static void test_values(void **state) {
    (void)state;
    static const char *const CASES[][2] = {
        {"A=\"a\\nb\\r\\t\"", "a\nb\r\\t"},
        {"A='a\\nb'", "a\\nb"},
        {"A=\"a\r\n# b\r\n\r\nA=c\" # comment\r\n", "a\n# b\n\nA=c"},
        {"A=`it's \"b\"`", "it's \"b\""},
        {"A=\"{\"a\":1}\"", "{\"a\":1}"},
        {"A=\"C:\\\"\nB=\"b\"", "C:\\"},
        {"export\tA = a ; b=c # comment", "a ; b=c"},
        {"A: $B", "$B"},
        {"A=a#b", "a#b"},
        {"A=\nB=b", ""},
        {"A=first\rA=last", "last"},
        {"# B=\"\nA=a\n# \"", "a"},
        {"B=\"open\nA=\"a\"", "a"},
        {"A=\"", "(unset)"},
    };
    for (size_t i = 0; i < sizeof CASES / sizeof *CASES; i++) {
        unsetenv("A");
        assert_string_equal(value_after(CASES[i][0]), CASES[i][1]);
    }
    setenv("A", "shell", 1);
    assert_string_equal(value_after("A=file"), "shell");
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_values)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
