/* Dates of the Gregorian calendar, from the year 1 on, and their distance in days from 1970-01-01.
 *
 * Unlike timegm and gmtime_r, these functions take no lock, so a forked process may call them.
 * Transactions depend on their results, which must never change.
 *
 * Pure. Threads: any. */
#ifndef MAROON_DATE_H
#define MAROON_DATE_H

#include <stdint.h>

struct date {
    uint32_t year, month, day; /* each from 1 */
};

constexpr int64_t DATE_FIRST_DAY = -719162; /* 0001-01-01, a Monday */

/* Both conversions count from 0000-03-01, because the leap day is then the last of its year. */
constexpr uint64_t DATE_DAYS_BEFORE_1970 = 719468;

/* `days` is at least DATE_FIRST_DAY. */
static inline struct date date_from_days(int64_t days) {
    const uint64_t since = (uint64_t)days + DATE_DAYS_BEFORE_1970;
    const uint64_t era = since / 146097, of_era = since % 146097; /* an era has 400 years */
    const uint64_t year = (of_era - of_era / 1460 + of_era / 36524 - of_era / 146096) / 365;
    const uint64_t of_year = of_era - (365 * year + year / 4 - year / 100);
    const uint64_t month = (5 * of_year + 2) / 153; /* 0: March */
    const bool next_year = month >= 10;
    return (struct date){.year = (uint32_t)(400 * era + year + next_year),
                         .month = (uint32_t)(next_year ? month - 9 : month + 3),
                         .day = (uint32_t)(of_year - (153 * month + 2) / 5 + 1)};
}

/* Returns false if there is no such date. */
[[nodiscard]] static inline bool date_to_days(int year, int month, int day, int64_t *ret_days) {
    static constexpr uint8_t MONTH_DAYS[] = {31, 29, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};
    if (year < 1 || month < 1 || month > 12 || day < 1 || day > MONTH_DAYS[month - 1])
        return false;
    if (month == 2 && day == 29 && (year % 4 != 0 || (year % 100 == 0 && year % 400 != 0)))
        return false;
    const int64_t years = month > 2 ? year : year - 1;
    const int of_year = (153 * (month > 2 ? month - 3 : month + 9) + 2) / 5 + day - 1;
    *ret_days = 365 * years + years / 4 - years / 100 + years / 400 + of_year -
                (int64_t)DATE_DAYS_BEFORE_1970;
    return true;
}

#endif
