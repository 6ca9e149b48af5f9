/* Times of cron lines: the system's calendar judges, minute by minute. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include <cmocka.h>

#include "schema/clock.h"

#define SECOND_US UINT64_C(1000000)
#define MINUTE_S 60

static uint64_t at_us(const char *date) {
    struct tm parts = {0};
    assert_non_null(strptime(date, "%Y-%m-%d %H:%M:%S", &parts));
    return (uint64_t)timegm(&parts) * SECOND_US;
}

static void check_next(const char *line, const char *after, const char *expected) {
    struct schema_clock clock;
    char text[32];
    assert_null(schema_clock_parse(line, &clock));
    time_t next = (time_t)(schema_clock_next(&clock, at_us(after)) / SECOND_US);
    strftime(text, sizeof text, "%Y-%m-%d %H:%M:%S", gmtime(&next));
    assert_string_equal(text, expected);
}

static void test_next(void **state) {
    (void)state;
    check_next("0 3 * * *", "2026-12-23 02:59:59", "2026-12-23 03:00:00");
    check_next("0 3 * * *", "2026-12-23 03:00:00", "2026-12-24 03:00:00");
    check_next("@monthly", "2026-12-23 03:00:00", "2027-01-01 00:00:00");
    check_next("59 23 29 2 *", "2096-03-01 00:00:00", "2104-02-29 23:59:00");
    check_next("0 0 29 2 */7", "2088-03-01 00:00:00", "2128-02-29 00:00:00");
    check_next("0 0 13 * fri", "2026-12-01 00:00:00", "2026-12-04 00:00:00"); /* either is enough */
    check_next("0 12 * * 7", "2026-12-23 00:00:00", "2026-12-27 12:00:00");
    check_next("7-59/20,3 8 * jan-mar *", "2026-12-23 00:00:00", "2027-01-01 08:03:00");
}

/* Each minute of two years: due by the calendar's words, or not. */
static void test_each_minute(void **state) {
    struct schema_clock clock;
    uint64_t next_us = at_us("2027-12-31 23:59:59"), end_us = at_us("2029-01-02 00:00:00");
    uint32_t count = 0;
    (void)state;
    assert_null(schema_clock_parse("*/7 5,17 1-10/3 2-12 *", &clock));
    time_t now = (time_t)(next_us / SECOND_US) + 1;
    next_us = schema_clock_next(&clock, next_us);
    for (; (uint64_t)now * SECOND_US < end_us; now += MINUTE_S) {
        struct tm parts;
        gmtime_r(&now, &parts);
        bool due = parts.tm_min % 7 == 0 && (parts.tm_hour == 5 || parts.tm_hour == 17) &&
                   parts.tm_mday <= 10 && parts.tm_mday % 3 == 1 && parts.tm_mon > 0;
        assert_int_equal(due, next_us == (uint64_t)now * SECOND_US);
        if (due)
            next_us = schema_clock_next(&clock, next_us);
        count += due;
    }
    assert_int_equal(count, 11 * 4 * 2 * 9);
}

static void test_what_is_none(void **state) {
    static const char *const WRONG[] = {"",
                                        "* * * *",
                                        "* * * * * *",
                                        "60 * * * *",
                                        "* 24 * * *",
                                        "* * 0 * *",
                                        "* * * 13 *",
                                        "* * * * 8",
                                        "5/2 * * * *",
                                        "*/0 * * * *",
                                        "5-3 * * * *",
                                        "1, * * * *",
                                        "-1 * * * *",
                                        "* * * jum *",
                                        "@never",
                                        "0 0 30 feb *",
                                        "0x1 * * * *",
                                        "99999999999 * * * *"};
    struct schema_clock clock;
    (void)state;
    for (size_t i = 0; i < sizeof WRONG / sizeof WRONG[0]; i++)
        if (schema_clock_parse(WRONG[i], &clock) == NULL)
            fail_msg("\"%s\" is taken", WRONG[i]);
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_next),
                                       cmocka_unit_test(test_each_minute),
                                       cmocka_unit_test(test_what_is_none)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
