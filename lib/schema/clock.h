/* clock: parses and evaluates the schedule of (maroon.every). It is a cron expression: minute,
 * hour, day of the month, month and day of the week, in UTC without leap seconds.
 *
 *     "0 3 * * *"                  at 3:00 each day
 *     "0-59/10 8-17 * * mon-fri"   each tenth minute in working hours
 *
 * If both day fields are given, either may match. "@hourly", "@daily", "@weekly", "@monthly" and
 * "@yearly" mean the first minute of each period.
 *
 * Purity: memory only. Any thread. */
#ifndef MAROON_SCHEMA_CLOCK_H
#define MAROON_SCHEMA_CLOCK_H

#include <stdbool.h>
#include <stdint.h>

struct schema_clock { /* bit n: the value n matches */
    uint64_t minutes;
    uint32_t hours, days, months, weekdays;
    bool any_day, any_weekday; /* "*": the other one decides */
};

/* Returns NULL, or why the expression is invalid. */
const char *schema_clock_parse(const char *line, struct schema_clock *ret_clock);

/* Returns the first matching time after `after_us`, in microseconds since 1970. */
uint64_t schema_clock_next(const struct schema_clock *clock, uint64_t after_us);

struct schema_date {
    uint32_t year, month, day; /* month and day from 1 on */
};
/* Converts days since 1970 to a date. */
struct schema_date schema_date(uint64_t day);

#endif
