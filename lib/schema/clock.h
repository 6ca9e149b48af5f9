/* clock: when a method with (maroon.every) is due. A line as cron has it: minute, hour, day of the
 * month, month, day of the week; in UTC, without leap seconds.
 *
 *     "0 3 * * *"                  at 3:00 each day
 *     "0-59/10 8-17 * * mon-fri"   each tenth minute in working hours
 *
 * With both days given, either of them is enough. "@hourly", "@daily", "@weekly", "@monthly" and
 * "@yearly" are short for the first minute of each.
 *
 * Purity: memory only. Any thread. */
#ifndef MAROON_SCHEMA_CLOCK_H
#define MAROON_SCHEMA_CLOCK_H

#include <stdbool.h>
#include <stdint.h>

struct schema_clock { /* bit n: the value n fits */
    uint64_t minutes;
    uint32_t hours, days, months, weekdays;
    bool any_day, any_weekday; /* "*": the other one decides */
};

/* NULL, or why the line is none. */
const char *schema_clock_parse(const char *line, struct schema_clock *ret_clock);

/* The first time after this one, in microseconds since 1970, that fits. */
uint64_t schema_clock_next(const struct schema_clock *clock, uint64_t after_us);

struct schema_date {
    uint32_t year, month, day; /* month and day from 1 on */
};
/* Of a day since 1970. */
struct schema_date schema_date(uint64_t day);

#endif
