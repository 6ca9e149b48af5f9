/* Dates, against the C library. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <time.h>

#include <cmocka.h>

#include "proto/date.h"

static void every_date_converts_in_both_directions(void **state) {
    (void)state;
    int64_t next = DATE_FIRST_DAY;
    for (int year = 0; year <= 9999; year++) {
        for (int month = 0; month <= 13; month++) {
            for (int day = 0; day <= 32; day++) {
                int64_t days;
                if (!date_to_days(year, month, day, &days))
                    continue;
                assert_int_equal(days, next++);
                struct tm parts;
                assert_non_null(gmtime_r(&(time_t){days * 86400}, &parts));
                assert_true(parts.tm_year + 1900 == year && parts.tm_mon + 1 == month &&
                            parts.tm_mday == day);
                const struct date date = date_from_days(days);
                assert_true((int)date.year == year && (int)date.month == month &&
                            (int)date.day == day);
            }
        }
    }
    assert_int_equal(date_from_days(next).year, 10000);
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(every_date_converts_in_both_directions)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
