#include "common/timestamp.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#include "common/io.h"
#include "proto/date.h"

#define DIGITS "0123456789"
#define LETTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
#define DAY_S 86400
#define SECOND_NS 1000000000
#define MILLISECOND_NS 1000000
#define FIRST_S INT64_C(-62135596800) /* 0001-01-01T00:00:00Z */
#define LAST_S INT64_C(253402300799)  /* 9999-12-31T23:59:59Z */

/* ---- words ---- */

/* Reads up to `most` digits, and returns their number. */
static int read_digits(const char **at, int most, int *ret_value) {
    int count = 0;
    for (*ret_value = 0; count < most && **at >= '0' && **at <= '9'; count++)
        *ret_value = *ret_value * 10 + (*(*at)++ - '0');
    return count;
}

static bool skip(const char **at, const char *word) {
    if (strncasecmp(*at, word, strlen(word)) != 0)
        return false;
    *at += strlen(word);
    return true;
}

/* Locales put no-break spaces before "PM". */
static void skip_spaces(const char **at) {
    do
        *at += strspn(*at, " \t\r\n");
    while (skip(at, "\xc2\xa0") || skip(at, "\xe2\x80\xaf"));
}

/* Reads at least three letters of a name. Returns its position from 1, or 0. */
static int read_name(const char **at, const char *const *names, int count) {
    const size_t letters = strspn(*at, LETTERS);
    for (int i = 0; letters >= 3 && i < count; i++)
        if (strncasecmp(*at, names[i], letters) == 0) {
            *at += letters;
            return i + 1;
        }
    return 0;
}

/* ---- zones ---- */

/* Reads "Z", "UTC", "+01", "+0100", "GMT+01:00" or "+00:53:28". */
static bool read_offset(const char **at, int32_t *ret_offset_s) {
    int hours = 0, minutes = 0, seconds = 0;
    *ret_offset_s = 0;
    if (skip(at, "Z"))
        return true;
    const bool is_named = skip(at, "UTC") || skip(at, "GMT");
    const bool is_west = skip(at, "-");
    if (!is_west && !skip(at, "+"))
        return is_named;

    if (read_digits(at, 2, &hours) != 2)
        return false;
    const bool has_minutes = skip(at, ":") || strspn(*at, DIGITS) > 0;
    if (has_minutes && read_digits(at, 2, &minutes) != 2)
        return false;
    if (skip(at, ":") && read_digits(at, 2, &seconds) != 2)
        return false;
    *ret_offset_s = (hours * 3600 + minutes * 60 + seconds) * (is_west ? -1 : 1);
    return hours < 24 && minutes < 60 && seconds < 60;
}

bool timestamp_zone_read(const char *text, struct timestamp_zone *ret_zone) {
    struct timestamp_zone zone = {.kind = TIMESTAMP_ZONE_OFFSET};
    const char *rest = text;
    if (!read_offset(&rest, &zone.offset_s) || *rest) {
        /* The C library would take an unknown name for UTC, so this checks the zone's file. */
        char magic[4];
        zone = (struct timestamp_zone){.kind = TIMESTAMP_ZONE_NAMED};
        const int length = snprintf(zone.path, sizeof zone.path, ":" TIMESTAMP_ZONES "%s", text);
        if ((size_t)length >= sizeof zone.path ||
            io_read_file(zone.path + 1, magic, sizeof magic) != sizeof magic ||
            memcmp(magic, "TZif", sizeof magic) != 0)
            return false;
    }
    *ret_zone = zone;
    return true;
}

static long offset_at(int64_t seconds) {
    const time_t time = seconds;
    struct tm parts;
    return localtime_r(&time, &parts) ? parts.tm_gmtoff : 0;
}

/* Turns a local time into UTC. Around a change of the clocks, it has no or two offsets. */
static enum timestamp_result apply_zone(const struct timestamp_zone *zone, int64_t *seconds) {
    if (zone->kind == TIMESTAMP_ZONE_UNKNOWN)
        return TIMESTAMP_NO_ZONE;
    if (zone->kind == TIMESTAMP_ZONE_OFFSET) {
        *seconds -= zone->offset_s;
        return TIMESTAMP_OK;
    }

    const char *current = getenv("TZ");
    if (!current || strcmp(current, zone->path) != 0) {
        if (setenv("TZ", zone->path, 1) != 0)
            return TIMESTAMP_NO_ZONE;
        tzset();
    }
    const long before_s = offset_at(*seconds - DAY_S), after_s = offset_at(*seconds + DAY_S);
    const bool is_before = offset_at(*seconds - before_s) == before_s;
    const bool is_after = after_s != before_s && offset_at(*seconds - after_s) == after_s;
    if (is_before == is_after)
        return is_before ? TIMESTAMP_REPEATED : TIMESTAMP_SKIPPED;
    *seconds -= is_before ? before_s : after_s;
    return TIMESTAMP_OK;
}

/* ---- the date ---- */

struct part {
    int value;
    int digits; /* 0: the name of a month */
};

static bool read_separated_parts(const char **at, struct part parts[3]) {
    static const char *const MONTHS[] = {"January",   "February", "March",    "April",
                                         "May",       "June",     "July",     "August",
                                         "September", "October",  "November", "December"};
    for (int i = 0; i < 3; i++) {
        const size_t gap = i > 0 ? strspn(*at, "-/., ") : 0;
        if (i > 0 && gap == 0)
            return false;
        *at += gap;
        /* In "2026-03-0409:30", the hour follows the day directly. */
        const bool runs_on = i == 2 && parts[0].digits == 4 && (*at)[strspn(*at, DIGITS)] == ':';
        parts[i].digits = read_digits(at, runs_on ? 2 : 4, &parts[i].value);
        if (parts[i].digits == 0)
            parts[i].value = read_name(at, MONTHS, 12);
        if (parts[i].digits == 0 && parts[i].value == 0)
            return false;
    }
    return true;
}

static void read_packed_parts(const char **at, bool has_year_first, struct part parts[3]) {
    const int year_digits = strspn(*at, DIGITS) == 6 ? 2 : 4;
    for (int i = 0; i < 3; i++) {
        const bool is_year = i == (has_year_first ? 0 : 2);
        parts[i].digits = read_digits(at, is_year ? year_digits : 2, &parts[i].value);
    }
}

static enum timestamp_result check_order(const struct part pair[2], enum timestamp_form form) {
    if (form != TIMESTAMP_DMY && pair[0].value > 12 && pair[1].value <= 12)
        return TIMESTAMP_DAY_FIRST;
    if (form != TIMESTAMP_MDY && pair[1].value > 12 && pair[0].value <= 12)
        return TIMESTAMP_MONTH_FIRST;
    return form == TIMESTAMP_DMY || form == TIMESTAMP_MDY ? TIMESTAMP_OK : TIMESTAMP_NO_ORDER;
}

/* Sets the number of days since 1970. */
static enum timestamp_result count_days(const struct part parts[3],
                                        const struct timestamp_rules *rules, int64_t *ret_days) {
    const bool is_short = parts[0].digits != 4 && parts[2].digits != 4;
    const bool has_year_first = is_short ? rules->form == TIMESTAMP_YMD : parts[0].digits == 4;
    const struct part *year_part = &parts[has_year_first ? 0 : 2];
    const struct part *pair = &parts[has_year_first ? 1 : 0];
    int year = year_part->value;
    if (is_short && (rules->first_year == 0 || rules->form == TIMESTAMP_ANY))
        return TIMESTAMP_SHORT_YEAR;
    if (is_short && year_part->digits != 2)
        return TIMESTAMP_INVALID;
    if (is_short)
        year = rules->first_year + (year + 100 - rules->first_year % 100) % 100;

    bool has_month_first = pair[0].digits == 0;
    if (pair[0].digits > 0 && pair[1].digits > 0) {
        const enum timestamp_result order =
            has_year_first ? TIMESTAMP_OK : check_order(pair, rules->form);
        if (order != TIMESTAMP_OK)
            return order;
        has_month_first = has_year_first || rules->form == TIMESTAMP_MDY;
    }
    const struct part month = pair[has_month_first ? 0 : 1], day = pair[has_month_first ? 1 : 0];
    const bool exists = day.digits > 0 && date_to_days(year, month.value, day.value, ret_days);
    return exists ? TIMESTAMP_OK : TIMESTAMP_INVALID;
}

/* ---- the time of day ---- */

static bool read_fraction(const char **at, int32_t *ret_nanos) {
    int nanos = 0;
    const int digits = read_digits(at, 9, &nanos);
    for (int i = digits; i < 9; i++)
        nanos *= 10;
    *ret_nanos = nanos;
    return digits > 0;
}

/* Returns 1 after reading a minute or a second, 0 if none follows, and -1 if it is invalid. */
static int read_sixtieths(const char **at, bool is_packed, int *ret_value) {
    if (skip(at, ":")) {
        skip_spaces(at);
        return read_digits(at, 2, ret_value) > 0 && *ret_value < 60 ? 1 : -1;
    }
    if (!is_packed || strspn(*at, DIGITS) == 0)
        return 0;
    return read_digits(at, 2, ret_value) == 2 && *ret_value < 60 ? 1 : -1;
}

/* Adds the time of day, which may be absent. */
static bool read_clock(const char **at, bool is_packed, struct timestamp *time) {
    const char *start = *at;
    int hour = 0, minute = 0, second = 0;
    (void)(skip(at, "T") || skip(at, ","));
    skip_spaces(at);
    if (read_digits(at, 2, &hour) == 0) {
        *at = start;
        return true;
    }
    if (read_sixtieths(at, is_packed, &minute) != 1)
        return false;
    const int seconds_read = read_sixtieths(at, is_packed, &second);
    const bool has_fraction = seconds_read == 1 && (skip(at, ".") || skip(at, ","));
    if (seconds_read < 0 || (has_fraction && !read_fraction(at, &time->nanos)))
        return false;

    skip_spaces(at);
    const bool is_afternoon = skip(at, "PM");
    if (is_afternoon || skip(at, "AM")) {
        if (hour < 1 || hour > 12)
            return false;
        hour = hour % 12 + (is_afternoon ? 12 : 0);
    }
    time->seconds += hour * 3600 + minute * 60 + second;
    return hour < 24;
}

/* ---- the forms ---- */

static enum timestamp_result read_calendar(const char *at, const struct timestamp_rules *rules,
                                           bool is_packed, struct timestamp *time) {
    static const char *const WEEKDAYS[] = {"Monday", "Tuesday",  "Wednesday", "Thursday",
                                           "Friday", "Saturday", "Sunday"};
    struct part parts[3];
    int64_t days = 0;
    const int weekday = read_name(&at, WEEKDAYS, 7);
    if (weekday > 0)
        at += strspn(at, ", ");
    if (is_packed)
        read_packed_parts(&at, rules->form != TIMESTAMP_DMY && rules->form != TIMESTAMP_MDY, parts);
    else if (!read_separated_parts(&at, parts))
        return TIMESTAMP_INVALID;
    /* Further digits would belong to the last part, unless a colon shows that they are an hour. */
    if (!is_packed && strspn(at, DIGITS) > 0 && parts[0].digits != 4)
        return TIMESTAMP_INVALID;
    const enum timestamp_result date = count_days(parts, rules, &days);
    if (date != TIMESTAMP_OK)
        return date;
    if (weekday > 0 && weekday != (days - DATE_FIRST_DAY) % 7 + 1)
        return TIMESTAMP_INVALID;

    time->seconds = days * DAY_S;
    if (!read_clock(&at, is_packed, time))
        return TIMESTAMP_INVALID;
    skip_spaces(&at);
    if (!*at)
        return apply_zone(&rules->zone, &time->seconds);
    int32_t offset_s = 0;
    if (!read_offset(&at, &offset_s))
        return TIMESTAMP_INVALID;
    time->seconds -= offset_s;
    skip_spaces(&at);
    return *at ? TIMESTAMP_INVALID : TIMESTAMP_OK;
}

/* Reads a count of units since the start of 1970, 1900 or 1904. */
static enum timestamp_result read_count(const char *at, enum timestamp_form form,
                                        const struct timestamp_zone *zone, struct timestamp *time) {
    static const struct {
        int64_t unit_ns, first_day;
    } FORMS[] = {[TIMESTAMP_UNIX_S] = {SECOND_NS, 0},
                 [TIMESTAMP_UNIX_MS] = {MILLISECOND_NS, 0},
                 [TIMESTAMP_UNIX_US] = {1000, 0},
                 [TIMESTAMP_UNIX_NS] = {1, 0},
                 [TIMESTAMP_DAYS_1900] = {(int64_t)DAY_S * SECOND_NS, -25569},
                 [TIMESTAMP_DAYS_1904] = {(int64_t)DAY_S * SECOND_NS, -24107}};
    const bool counts_days = form >= TIMESTAMP_DAYS_1900;
    const bool is_negative = !counts_days && skip(&at, "-");
    __extension__ __int128 count = 0, divisor = 1, total_ns = 0;
    const size_t whole_digits = strspn(at, DIGITS);
    const bool has_fraction = at[whole_digits] == '.' || (counts_days && at[whole_digits] == ',');
    const size_t decimals = has_fraction ? strspn(at + whole_digits + 1, DIGITS) : 0;
    if (whole_digits == 0 || (has_fraction && decimals == 0))
        return TIMESTAMP_INVALID;
    if (whole_digits + decimals > 23) /* so that the product below fits */
        return TIMESTAMP_OUT_OF_RANGE;

    for (size_t i = 0; i < whole_digits; i++)
        count = count * 10 + (*at++ - '0');
    at += has_fraction ? 1 : 0;
    for (size_t i = 0; i < decimals; i++, divisor *= 10)
        count = count * 10 + (*at++ - '0');
    skip_spaces(&at);
    if (form == TIMESTAMP_UNIX_US)
        (void)skip(&at, "us");
    total_ns = count * FORMS[form].unit_ns / divisor;
    if (*at || (!counts_days && total_ns * divisor != count * FORMS[form].unit_ns))
        return TIMESTAMP_INVALID;
    /* Spreadsheets disagree about the days before March 1900. */
    if (total_ns / SECOND_NS > LAST_S - FIRST_S ||
        (form == TIMESTAMP_DAYS_1900 && count / divisor < 61))
        return TIMESTAMP_OUT_OF_RANGE;

    if (counts_days)
        total_ns = (total_ns + MILLISECOND_NS / 2) / MILLISECOND_NS * MILLISECOND_NS;
    time->seconds = (int64_t)(total_ns / SECOND_NS) + FORMS[form].first_day * DAY_S;
    time->nanos = (int32_t)(total_ns % SECOND_NS);
    if (is_negative && time->nanos > 0)
        *time = (struct timestamp){-time->seconds - 1, SECOND_NS - time->nanos};
    else if (is_negative)
        time->seconds = -time->seconds;
    return counts_days ? apply_zone(zone, &time->seconds) : TIMESTAMP_OK;
}

static enum timestamp_result read_any(const char *text, const struct timestamp_rules *rules,
                                      struct timestamp *time) {
    const size_t digits = strspn(text, DIGITS);
    const char *rest = text + digits;
    if (rules->form >= TIMESTAMP_UNIX_S)
        return read_count(text, rules->form, &rules->zone, time);
    if (digits > 0 && strcmp(rest, " us") == 0)
        return read_count(text, TIMESTAMP_UNIX_US, NULL, time);
    if (strcasecmp(text, "infinity") == 0 || strcasecmp(text, "-infinity") == 0 ||
        strstr(text, " BC"))
        return TIMESTAMP_OUT_OF_RANGE;
    if (rules->allows_packed && (digits == 6 || digits == 8 || digits == 12 || digits == 14))
        return read_calendar(text, rules, true, time);

    if (digits > 0 && (*rest == '.' || *rest == ','))
        rest += 1 + strspn(rest + 1, DIGITS);
    return digits > 0 && !*rest ? TIMESTAMP_IS_NUMBER : read_calendar(text, rules, false, time);
}

enum timestamp_result timestamp_read(const char *text, const struct timestamp_rules *rules,
                                     struct timestamp *ret_time) {
    struct timestamp time = {0};
    skip_spaces(&text);
    const enum timestamp_result result = read_any(text, rules, &time);
    if (result != TIMESTAMP_OK)
        return result;
    if (time.seconds < FIRST_S || time.seconds > LAST_S)
        return TIMESTAMP_OUT_OF_RANGE;
    *ret_time = time;
    return TIMESTAMP_OK;
}

const char *timestamp_problem(enum timestamp_result result) {
    switch (result) {
    case TIMESTAMP_OK: break;
    case TIMESTAMP_INVALID: return "is not a valid date and time";
    case TIMESTAMP_OUT_OF_RANGE: return "is outside the years 1 to 9999";
    case TIMESTAMP_IS_NUMBER: return "is a number for a date, and its unit is not known";
    case TIMESTAMP_SHORT_YEAR: return "has no year of four digits";
    case TIMESTAMP_DAY_FIRST: return "has the day first";
    case TIMESTAMP_MONTH_FIRST: return "has the month first";
    case TIMESTAMP_NO_ORDER: return "could have the day or the month first";
    case TIMESTAMP_NO_ZONE: return "has no time zone";
    case TIMESTAMP_SKIPPED: return "does not exist in its zone, because the clocks changed";
    case TIMESTAMP_REPEATED: return "occurred twice in its zone, because the clocks changed";
    }
    return "is valid";
}
