/* maroon/format.h against the C library's vsnprintf. */
#include <float.h>
#include <limits.h>
#include <math.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include <maroon/format.h>

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

static int ours(char *buffer, size_t room_bytes, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    int length = mrn_vformat(buffer, room_bytes, format, arguments);
    va_end(arguments);
    return length;
}

/* Also the bytes behind the output must be equal: neither may touch them. */
static void compare(size_t room_bytes, const char *format, ...) {
    char expected[1200], actual[1200];
    va_list arguments, copy;
    memset(expected, '~', sizeof expected);
    memset(actual, '~', sizeof actual);
    va_start(arguments, format);
    va_copy(copy, arguments);
    int expected_length = vsnprintf(expected, room_bytes, format, arguments);
    int length = mrn_vformat(actual, room_bytes, format, copy);
    va_end(copy);
    va_end(arguments);
    if (length != expected_length || memcmp(expected, actual, sizeof actual) != 0)
        fail_msg("\"%s\" in %zu bytes: %d \"%.100s\", expected %d \"%.100s\"", format, room_bytes,
                 length, actual, expected_length, expected);
}

/* Calls back with each combination of flags, width and precision, such as "<%-+5.3". */
static void for_each_spec(void (*check)(const char *spec)) {
    static const char FLAGS[] = "-+ #0";
    static const char *const WIDTHS[] = {"", "1", "7", "25"};
    static const char *const PRECISIONS[] = {"", ".", ".0", ".1", ".6", ".23"};
    for (uint32_t set = 0; set < 32; set++) {
        char flags[6] = "", spec[32];
        for (uint32_t i = 0; i < 5; i++)
            if (set >> i & 1)
                flags[strlen(flags)] = FLAGS[i];
        for (size_t i = 0; i < COUNT(WIDTHS) * COUNT(PRECISIONS); i++) {
            snprintf(spec, sizeof spec, "<%%%s%s%s", flags, WIDTHS[i % COUNT(WIDTHS)],
                     PRECISIONS[i / COUNT(WIDTHS)]);
            check(spec);
        }
    }
}

static void check_integers(const char *spec) {
    static const char *const LENGTHS[] = {"hh", "h", "", "l", "ll", "j", "z", "t"};
    static const int64_t VALUES[] = {0,       1,          -1,        8,        127,
                                     128,     -129,       65535,     -32768,   INT_MAX,
                                     INT_MIN, UINT32_MAX, INT64_MAX, INT64_MIN};
    for (size_t i = 0; i < COUNT(LENGTHS); i++)
        for (const char *conversion = "diuoxX"; *conversion != '\0'; conversion++) {
            char format[48];
            snprintf(format, sizeof format, "%s%s%c>%%d", spec, LENGTHS[i], *conversion);
            for (size_t k = 0; k < COUNT(VALUES); k++) {
                if (i < 3)
                    compare(100, format, (int)VALUES[k], 42);
                else
                    compare(100, format, VALUES[k], 42);
            }
        }
}

static void check_strings(const char *spec) {
    static const char *const VALUES[] = {"", "a", "seven c", "longer than any width that is tested",
                                         NULL};
    char format[48];
    snprintf(format, sizeof format, "%ss>", spec);
    for (size_t i = 0; i < COUNT(VALUES); i++)
        compare(100, format, VALUES[i]);
    snprintf(format, sizeof format, "%sc>", spec);
    compare(100, format, 'x');
    compare(100, format, 0);
}

static void check_reals(const char *spec) {
    static const double VALUES[] = {
        0,      -0.0, 0.5, 1.5,  2.5,    -0.05,   0.95,   9.9996,   123.456,          0.00001,
        0.0001, 1e5,  1e6, 1e21, 1e-100, DBL_MAX, 5e-324, -1.0 / 3, (double)INFINITY, (double)NAN};
    for (const char *conversion = "fFeEgG"; *conversion != '\0'; conversion++) {
        char format[48];
        snprintf(format, sizeof format, "%s%c>%%d", spec, *conversion);
        for (size_t i = 0; i < COUNT(VALUES); i++)
            compare(400, format, VALUES[i], 42);
    }
}

static void reals(void **state) {
    uint64_t bits = 1;
    (void)state;
    for_each_spec(check_reals);
    compare(1200, "%.1100lf", 0x1.fffffffffffffp-1022); /* the most digits that a double has */
    for (int i = 0; i < 20000; i++) {
        double value;
        bits = bits * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
        memcpy(&value, &bits, sizeof value);
        if (i % 2 == 0) /* many of these are ties */
            value = (double)(bits >> 44) / 1024;
        compare(1200, "%.*f %.*e %.*g", i % 13, value, i % 19, value, i % 21, value);
    }
}

static void integers(void **state) {
    (void)state;
    for_each_spec(check_integers);
}

static void strings_and_pointers(void **state) {
    for_each_spec(check_strings);
    compare(100, "%p %20p %-20p| %p %8p 100%%", (void *)state, (void *)state, (void *)state, NULL,
            NULL);
    char *unterminated = malloc(3); /* so that ASan sees a read behind it */
    assert_non_null(unterminated);
    memset(unterminated, 'u', 3);
    compare(100, "%.3s", unterminated);
    free(unterminated);
}

static void stars(void **state) {
    (void)state;
    for (int width = -9; width <= 9; width++)
        for (int precision = -2; precision <= 6; precision++)
            compare(100, "%*.*d|%0*.*x|%*.*s|", width, precision, -12, width, precision, 255, width,
                    precision, "text");
}

static void every_buffer_size(void **state) {
    (void)state;
    for (size_t room_bytes = 0; room_bytes < 60; room_bytes++)
        compare(room_bytes, "id %-8d %08.3x %10s%c end", -17, 255, "name", '!');
    assert_int_equal(ours(NULL, 0, "%d", 12345), 5);
}

static void output_longer_than_an_int(void **state) {
    char buffer[8];
    (void)state;
    assert_int_equal(ours(buffer, sizeof buffer, "%2147483647d", 1), INT_MAX);
    assert_string_equal(buffer, "       ");
    assert_int_equal(ours(buffer, sizeof buffer, "x%2147483647d", 1), -1);
    assert_int_equal(ours(buffer, sizeof buffer, "%99999999999999999999999d", 1), -1);
    assert_int_equal(ours(buffer, sizeof buffer, "%*d", INT_MIN, 1), -1);
}

/* No later argument is read: %s would take the wrong one. */
static void unsupported_conversions(void **state) {
    char buffer[64];
    int untouched = 7;
    (void)state;
    (void)ours(buffer, sizeof buffer, "%d %5.2Lf %s %%", 1, 2.5L, "three");
    assert_string_equal(buffer, "1 %5.2Lf %s %%");
    (void)ours(buffer, sizeof buffer, "a%n", &untouched);
    assert_string_equal(buffer, "a%n");
    assert_int_equal(untouched, 7);
    (void)ours(buffer, sizeof buffer, "100%");
    assert_string_equal(buffer, "100%");
    (void)ours(buffer, sizeof buffer, "%-5.3l");
    assert_string_equal(buffer, "%-5.3l");
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(integers),
                                       cmocka_unit_test(reals),
                                       cmocka_unit_test(strings_and_pointers),
                                       cmocka_unit_test(stars),
                                       cmocka_unit_test(every_buffer_size),
                                       cmocka_unit_test(output_longer_than_an_int),
                                       cmocka_unit_test(unsupported_conversions)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
