/* clock: parses and evaluates the schedule of (maroon.every). It is a cron expression: minute,
 * hour, day of the month, month and day of the week, in UTC or a time zone, without leap seconds.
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
#include <stddef.h>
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

/* ---- time zones: (maroon.zone) ---- */

#define SCHEMA_ZONE_NAME_BYTES 48
#define SCHEMA_ZONE_PERIODS_MAX 1024

/* From a minute since 1970 on, local time is `offset_minutes` ahead of UTC. Little-endian. */
struct __attribute__((packed)) schema_zone_period {
    uint32_t start_minute;
    int16_t offset_minutes;
};

/* The generator embeds the periods in the schema, so no node reads a zone file. The first period starts at
 * minute 0, and the last one never ends. All zeros: UTC. */
struct schema_zone {
    char name[SCHEMA_ZONE_NAME_BYTES];
    const struct schema_zone_period *periods;
    uint32_t period_count;
};

/* Keeps the pointer to `periods`. Anything that the generator would not write yields UTC. */
struct schema_zone schema_zone_read(const void *name, size_t name_bytes, const void *periods,
                                    size_t periods_bytes);

/* Identifies the zone's periods. It is stored in the state, and is 0 only without a zone. */
uint64_t schema_zone_hash(const struct schema_zone *zone);

/* As schema_clock_next, for an expression in local time. Times that a transition skips run when the gap
 * ends. Times that it repeats run only the first time, unless every hour matches. */
uint64_t schema_zone_next(const struct schema_zone *zone, const struct schema_clock *clock,
                          uint64_t after_us);

#endif
