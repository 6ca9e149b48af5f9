#include "schema/clock.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "proto/date.h"

#define MINUTE_US UINT64_C(60000000)
#define HOUR_MINUTES 60
#define DAY_MINUTES 1440
#define DAYS_MAX 15000 /* 29 February is a Sunday each 28 years, or after 40 */
#define NEVER (UINT64_C(1) << 62)
#define ALL_HOURS ((UINT32_C(1) << 24) - 1)

static const uint8_t MONTH_DAYS[] = {31, 29, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};

/* ---- the line ---- */

struct field {
    uint32_t least, most;
    const char *names; /* three letters each, the first one is `least` */
    const char *wrong;
};

static const struct field FIELDS[] = {
    {0, 59, "", "the minute must be 0 to 59"},
    {0, 23, "", "the hour must be 0 to 23"},
    {1, 31, "", "the day of the month must be 1 to 31"},
    {1, 12, "janfebmaraprmayjunjulaugsepoctnovdec", "the month must be 1 to 12, or jan to dec"},
    {0, 7, "sunmontuewedthufrisat", "the day of the week must be 0 to 7, or sun to sat"},
};
enum { MINUTE, HOUR, DAY, MONTH, WEEKDAY, FIELD_COUNT };

/* A number or a name; false: neither. */
static bool take_value(const char **at, const struct field *field, uint32_t *ret_value) {
    uint32_t value = 0, digits = 0;
    for (uint32_t i = 0; field->names[3 * (size_t)i] != '\0'; i++)
        if (strncasecmp(*at, field->names + 3 * (size_t)i, 3) == 0) {
            *at += 3;
            *ret_value = field->least + i;
            return true;
        }
    for (; **at >= '0' && **at <= '9' && digits < 3; digits++)
        value = 10 * value + (uint32_t)(*(*at)++ - '0');
    *ret_value = value;
    return digits > 0;
}

/* "5", "1-5", "*", and each of them but the first with "/2". */
static bool take_range(const char **at, const struct field *field, uint64_t *values) {
    uint32_t from = field->least, to = field->most, step = 1;
    bool many = true;
    if (**at == '*') {
        ++*at;
        to -= field == &FIELDS[WEEKDAY]; /* 7 is 0 */
    } else {
        if (!take_value(at, field, &from))
            return false;
        to = from;
        many = **at == '-';
        if (many && (++*at, !take_value(at, field, &to)))
            return false;
    }
    if (**at == '/') {
        const struct field plain = {.names = ""};
        ++*at;
        if (!many || !take_value(at, &plain, &step) || step == 0)
            return false;
    }
    if (from < field->least || to > field->most || from > to)
        return false;
    for (uint32_t value = from; value <= to; value += step)
        *values |= UINT64_C(1) << value;
    return true;
}

static bool take_field(const char **at, const struct field *field, uint64_t *ret_values) {
    *ret_values = 0;
    do
        if (!take_range(at, field, ret_values))
            return false;
    while (**at == ',' && ++*at);
    return **at == ' ' || **at == '\t' || **at == '\0';
}

/* Whether any month has one of the days. */
static bool can_be(const struct schema_clock *clock) {
    if (clock->any_day || !clock->any_weekday)
        return true;
    for (uint32_t month = 0; month < 12; month++)
        if ((clock->months >> (month + 1) & 1) != 0 &&
            (clock->days & ((UINT64_C(2) << MONTH_DAYS[month]) - 1)) != 0)
            return true;
    return false;
}

const char *schema_clock_parse(const char *line, struct schema_clock *ret_clock) {
    static const char *const SHORT[][2] = {{"@hourly", "0 * * * *"},
                                           {"@daily", "0 0 * * *"},
                                           {"@weekly", "0 0 * * 0"},
                                           {"@monthly", "0 0 1 * *"},
                                           {"@yearly", "0 0 1 1 *"}};
    uint64_t values[FIELD_COUNT];
    bool any[FIELD_COUNT];
    for (size_t i = 0; i < sizeof SHORT / sizeof SHORT[0]; i++)
        if (strcmp(line, SHORT[i][0]) == 0)
            line = SHORT[i][1];
    for (uint32_t i = 0; i < FIELD_COUNT; i++) {
        line += strspn(line, " \t");
        if (*line == '\0')
            return "it needs five fields: minute, hour, day of the month, month, day of the week";
        any[i] = *line == '*';
        if (!take_field(&line, &FIELDS[i], &values[i]))
            return FIELDS[i].wrong;
    }
    if (line[strspn(line, " \t")] != '\0')
        return "it has more than five fields";
    if ((values[WEEKDAY] & 1 << 7) != 0)
        values[WEEKDAY] |= 1;
    *ret_clock = (struct schema_clock){.minutes = values[MINUTE],
                                       .hours = (uint32_t)values[HOUR],
                                       .days = (uint32_t)values[DAY],
                                       .months = (uint32_t)values[MONTH],
                                       .weekdays = (uint32_t)values[WEEKDAY],
                                       .any_day = any[DAY],
                                       .any_weekday = any[WEEKDAY]};
    return can_be(ret_clock) ? NULL : "no month has such a day";
}

/* ---- the time ---- */

static bool fits_day(const struct schema_clock *clock, uint64_t day) {
    const struct date date = date_from_days((int64_t)day);
    bool in_month = (clock->days >> date.day & 1) != 0;
    bool in_week = (clock->weekdays >> (day + 4) % 7 & 1) != 0; /* 1 January 1970: a Thursday */
    if ((clock->months >> date.month & 1) == 0)
        return false;
    return clock->any_day || clock->any_weekday ? in_month && in_week : in_month || in_week;
}

/* The first matching minute since 1970, from `minute` on; NEVER if there is none. */
static uint64_t first_match(const struct schema_clock *clock, uint64_t minute) {
    uint64_t day = minute / DAY_MINUTES, end = day + DAYS_MAX;
    for (uint32_t from = (uint32_t)(minute % DAY_MINUTES); day < end; day++, from = 0) {
        if (!fits_day(clock, day))
            continue;
        for (uint32_t i = from; i < DAY_MINUTES; i++)
            if ((clock->hours >> i / HOUR_MINUTES & 1) != 0 &&
                (clock->minutes >> i % HOUR_MINUTES & 1) != 0)
                return day * DAY_MINUTES + i;
    }
    return NEVER;
}

uint64_t schema_clock_next(const struct schema_clock *clock, uint64_t after_us) {
    const uint64_t minute = first_match(clock, after_us / MINUTE_US + 1);
    return minute == NEVER ? UINT64_MAX : minute * MINUTE_US;
}

/* ---- time zones ---- */

struct schema_zone schema_zone_read(const void *name, size_t name_bytes, const void *periods,
                                    size_t periods_bytes) {
    const struct schema_zone_period *list = periods;
    const size_t count = periods_bytes / sizeof *list;
    struct schema_zone zone = {.periods = list, .period_count = (uint32_t)count};
    bool valid = name_bytes > 0 && name_bytes < sizeof zone.name && count > 0 &&
                 count <= SCHEMA_ZONE_PERIODS_MAX && list[0].start_minute == 0;
    for (size_t i = 0; valid && i < count; i++)
        valid = abs(list[i].offset_minutes) < DAY_MINUTES &&
                (i == 0 || list[i].start_minute > list[i - 1].start_minute);
    for (size_t i = 0; valid && i < name_bytes; i++) {
        zone.name[i] = ((const char *)name)[i];
        valid = zone.name[i] > ' ' && zone.name[i] <= '~';
    }
    return valid ? zone : (struct schema_zone){0};
}

uint64_t schema_zone_hash(const struct schema_zone *zone) {
    const uint8_t *bytes = (const uint8_t *)zone->periods;
    uint64_t hash = UINT64_C(0xcbf29ce484222325); /* FNV-1a */
    for (size_t i = 0; i < zone->period_count * sizeof *zone->periods; i++)
        hash = (hash ^ bytes[i]) * UINT64_C(0x100000001b3);
    return zone->period_count > 0 ? hash | 1 : 0;
}

static int64_t first_local_match(const struct schema_clock *clock, int64_t local_minute) {
    return (int64_t)first_match(clock, local_minute > 0 ? (uint64_t)local_minute : 0);
}

/* The first run from `minute` on, if the period with this index never ended. */
static int64_t first_run(const struct schema_zone *zone, uint32_t index,
                         const struct schema_clock *clock, int64_t minute) {
    const int64_t start = zone->periods[index].start_minute;
    const int64_t offset = zone->periods[index].offset_minutes;
    /* The local time at which the previous period ended. */
    const int64_t reached = start + zone->periods[index > 0 ? index - 1 : 0].offset_minutes;
    if (minute <= start && first_local_match(clock, reached) < start + offset)
        return start;
    int64_t from = (minute > start ? minute : start) + offset;
    if (from < reached && clock->hours != ALL_HOURS)
        from = reached;
    return first_local_match(clock, from) - offset;
}

uint64_t schema_zone_next(const struct schema_zone *zone, const struct schema_clock *clock,
                          uint64_t after_us) {
    const int64_t minute = (int64_t)(after_us / MINUTE_US + 1);
    for (uint32_t i = 0; i < zone->period_count; i++) {
        const int64_t end =
            i + 1 < zone->period_count ? zone->periods[i + 1].start_minute : INT64_MAX;
        const int64_t run = minute < end ? first_run(zone, i, clock, minute) : end;
        if (run < end)
            return (uint64_t)run > UINT64_MAX / MINUTE_US ? UINT64_MAX : (uint64_t)run * MINUTE_US;
    }
    return schema_clock_next(clock, after_us);
}
