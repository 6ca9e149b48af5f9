/* Reads dates and times as people and spreadsheets write them. The order of day and month, and the time
 * zone, are never guessed. */
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#include "ctl/import/import_reader.h"

#define DAY_S 86400
#define LETTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
#define EXAMPLE "2026-03-04T09:30:00Z"

struct fields {
    int year, month, day, hour, minute, second;
    char fraction[12]; /* "" or ".250" */
};

/* Reads up to `most` digits, and returns their number. */
static int read_digits(const char **at, int most, int *ret_value) {
    int count = 0;
    for (*ret_value = 0; count < most && **at >= '0' && **at <= '9'; count++)
        *ret_value = *ret_value * 10 + (*(*at)++ - '0');
    return count;
}

static bool skip(const char **at, const char *word) {
    const bool found = !strncasecmp(*at, word, strlen(word));
    *at += found ? strlen(word) : 0;
    return found;
}

static void skip_spaces(const char **at) {
    while (skip(at, " ") || skip(at, "\xc2\xa0") || skip(at, "\xe2\x80\xaf"))
        ;
}

bool import_offset_read(const char *text, int32_t *ret_offset_s) {
    int hours = 0, minutes = 0, seconds = 0;
    const bool named = skip(&text, "Z") || skip(&text, "UTC") || skip(&text, "GMT");
    const char sign = *text;
    *ret_offset_s = 0;
    if (sign != '+' && sign != '-')
        return named && sign == '\0';
    text++;
    if (read_digits(&text, 2, &hours) != 2)
        return false;
    if ((skip(&text, ":") || *text) && read_digits(&text, 2, &minutes) != 2)
        return false;
    if (skip(&text, ":") && read_digits(&text, 2, &seconds) != 2)
        return false;
    *ret_offset_s = (hours * 3600 + minutes * 60 + seconds) * (sign == '-' ? -1 : 1);
    return !*text && hours < 24 && minutes < 60 && seconds < 60;
}

/* ---- the date ---- */

struct part {
    int value;
    int digits; /* 0: the name of a month */
};

static bool read_part(const char **at, struct part *ret_part) {
    static const char *const MONTHS[] = {"January",   "February", "March",    "April",
                                         "May",       "June",     "July",     "August",
                                         "September", "October",  "November", "December"};
    ret_part->digits = read_digits(at, 4, &ret_part->value);
    const size_t letters = ret_part->digits ? 0 : strspn(*at, LETTERS);
    for (int i = 0; letters >= 3 && i < 12; i++)
        if (!strncasecmp(*at, MONTHS[i], letters))
            ret_part->value = i + 1;
    *at += letters;
    return ret_part->digits > 0 || ret_part->value > 0;
}

static bool refuse_form(struct import_cell *cell) {
    return import_cell_refuse(
        cell, "is not a valid date and time, such as " EXAMPLE "%s",
        import_is_postgres(cell->rules) ? "; export with DateStyle ISO and TimeZone UTC" : "");
}

static bool read_date(struct import_cell *cell, const char **at, struct fields *ret) {
    struct part parts[3];
    for (int i = 0; i < 3; i++) {
        const size_t gap = i > 0 ? strspn(*at, "-/., ") : 0;
        *at += gap;
        if ((i > 0 && gap == 0) || !read_part(at, &parts[i]))
            return refuse_form(cell);
    }
    const bool year_first = parts[0].digits == 4;
    if (!year_first && parts[2].digits != 4)
        return import_cell_refuse(cell, "has no year of four digits; write dates as 2026-03-04");
    const enum import_date_order order = cell->rules->date_order;
    const struct part *pair = &parts[year_first];
    const bool named = pair[0].digits == 0 || pair[1].digits == 0;
    const bool is_numeric = !year_first && !named;
    if (is_numeric && order != IMPORT_DATES_DMY && pair[0].value > 12 && pair[1].value <= 12)
        return import_cell_refuse(cell, "has the day first; pass --date-order dmy");
    if (is_numeric && order != IMPORT_DATES_MDY && pair[1].value > 12 && pair[0].value <= 12)
        return import_cell_refuse(cell, "has the month first; pass --date-order mdy");
    if (is_numeric && order == IMPORT_DATES_UNKNOWN)
        return import_cell_refuse(
            cell,
            "could have the day or the month first; pass --date-order dmy or --date-order mdy");
    const bool month_first = named ? pair[0].digits == 0 : year_first || order == IMPORT_DATES_MDY;
    ret->year = parts[year_first ? 0 : 2].value;
    ret->month = pair[!month_first].value;
    ret->day = pair[month_first].value;
    return pair[month_first].digits > 0 || refuse_form(cell);
}

/* ---- the time ---- */

/* The time of day may be absent. */
static bool read_clock(const char **at, struct fields *ret) {
    const char *start = *at;
    (void)(skip(at, "T") || skip(at, ","));
    skip_spaces(at);
    if (*at == start || read_digits(at, 2, &ret->hour) == 0) {
        *at = start;
        return true;
    }
    if (!skip(at, ":") || read_digits(at, 2, &ret->minute) != 2)
        return false;
    const bool has_seconds = skip(at, ":");
    if (has_seconds && read_digits(at, 2, &ret->second) != 2)
        return false;
    if (has_seconds && (skip(at, ".") || skip(at, ","))) {
        const size_t digits = strspn(*at, "0123456789");
        if (digits > 9)
            return false;
        snprintf(ret->fraction, sizeof ret->fraction, ".%.*s", (int)digits, *at);
        *at += digits;
    }
    skip_spaces(at);
    const bool afternoon = skip(at, "PM");
    if (!afternoon && !skip(at, "AM"))
        return true;
    const bool valid = ret->hour >= 1 && ret->hour <= 12;
    ret->hour = ret->hour % 12 + (afternoon ? 12 : 0);
    return valid;
}

static long local_offset_s(int64_t seconds) {
    const time_t time = seconds;
    struct tm parts;
    return localtime_r(&time, &parts) ? parts.tm_gmtoff : 0;
}

/* `seconds` is the local time, read as UTC. Around a change of the clocks, it has no or two offsets. */
static bool find_local_offset(struct import_cell *cell, int64_t seconds, int32_t *ret_offset_s) {
    const long before_s = local_offset_s(seconds - DAY_S),
               after_s = local_offset_s(seconds + DAY_S);
    const bool is_before = local_offset_s(seconds - before_s) == before_s;
    const bool is_after = after_s != before_s && local_offset_s(seconds - after_s) == after_s;
    *ret_offset_s = (int32_t)(is_before ? before_s : after_s);
    return is_before != is_after ||
           import_cell_refuse(cell,
                              "%s in the zone of --time-zone, because the clocks changed; add its "
                              "offset, such as +01:00",
                              is_before ? "occurred twice" : "does not exist");
}

/* Whether this may be a spreadsheet's count of days, such as 46085 or 46085.25. */
static bool is_serial_date(const char *text) {
    return strspn(text, "0123456789") == 5 &&
           (text[5] == '\0' ||
            (strchr(".,", text[5]) && text[6 + strspn(text + 6, "0123456789")] == '\0'));
}

bool import_time_read(struct import_cell *cell, const char *text, struct known_time *ret_time) {
    char utc[96];
    struct fields f = {0};
    int32_t offset_s = cell->rules->zone_offset_s;
    if (known_timestamp_read(text, ret_time))
        return true;
    if (!strcasecmp(text + (*text == '-'), "infinity") || strstr(text, " BC"))
        return import_cell_refuse(
            cell, "is outside the years 1 to 9999; export another time or NULL in its place");
    if (is_serial_date(text))
        return import_cell_refuse(cell, "looks like a spreadsheet's number for a date; format the "
                                        "column as a date, and save the file again");
    if (!read_date(cell, &text, &f))
        return false;
    if (!read_clock(&text, &f))
        return refuse_form(cell);
    skip_spaces(&text);
    snprintf(utc, sizeof utc, "%04d-%02d-%02dT%02d:%02d:%02d%sZ", f.year, f.month, f.day, f.hour,
             f.minute, f.second, f.fraction);
    if (!known_timestamp_read(utc, ret_time) || (*text && !import_offset_read(text, &offset_s)))
        return refuse_form(cell);
    if (!*text && cell->rules->zone == IMPORT_ZONE_UNKNOWN)
        return import_cell_refuse(
            cell, "has no time zone; pass --time-zone with UTC, an offset, or a name such as "
                  "Europe/Oslo");
    if (!*text && cell->rules->zone == IMPORT_ZONE_LOCAL &&
        !find_local_offset(cell, ret_time->seconds, &offset_s))
        return false;
    ret_time->seconds -= offset_s;
    return known_timestamp_write(*ret_time, utc) || refuse_form(cell); /* the years 1 to 9999 */
}
