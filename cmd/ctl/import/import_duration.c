/* Reads a duration as protobuf writes it, or as a PostgreSQL interval in any IntervalStyle:
 * "-1 days +02:03:04.5", "@ 1 day 2 hours ago", "P1DT2H3M4.5S" or "-1 2:03:04". A day has 24 hours. */
#include <string.h>

#include "ctl/import/import_reader.h"

#define NS_PER_S 1000000000
#define DAY_S 86400
#define DURATION_MAX_S INT64_C(315576000000)
#define DIGITS_MAX 12

struct interval {
    __int128 total_ns;
    const char *at;
    bool has_months;
};

static bool skip(struct interval *interval, const char *word) {
    const bool found = !strncmp(interval->at, word, strlen(word));
    interval->at += found ? strlen(word) : 0;
    return found;
}

static bool is_digit(char c) {
    return c >= '0' && c <= '9';
}

static int read_sign(struct interval *interval, int otherwise) {
    if (skip(interval, "-"))
        return -1;
    return skip(interval, "+") ? 1 : otherwise;
}

/* Returns an unsigned decimal in billionths, or -1. */
static __int128 read_amount(struct interval *interval) {
    const size_t digits = strspn(interval->at, "0123456789");
    __int128 amount = 0;
    if (digits == 0 || digits > DIGITS_MAX)
        return -1;
    while (is_digit(*interval->at))
        amount = amount * 10 + (*interval->at++ - '0');
    amount *= NS_PER_S;
    if (skip(interval, "."))
        for (int64_t unit = NS_PER_S / 10; unit > 0 && is_digit(*interval->at); unit /= 10)
            amount += (__int128)unit * (*interval->at++ - '0');
    return amount;
}

struct unit {
    const char *name;
    int seconds; /* 0: it has no fixed length */
};

/* Reads one of the units from *units on, and advances past it: each may occur once, in order. */
static bool add_unit(struct interval *interval, const struct unit **units, __int128 amount) {
    for (const struct unit *unit = *units; unit->name; unit++) {
        if (!skip(interval, unit->name))
            continue;
        interval->has_months |= unit->seconds == 0 && amount != 0;
        interval->total_ns += amount * unit->seconds;
        *units = unit + 1;
        return true;
    }
    return false;
}

static bool read_iso(struct interval *interval) {
    static const struct unit DATE[] = {{"Y", 0}, {"M", 0}, {"W", 7 * DAY_S}, {"D", DAY_S}, {0}};
    static const struct unit TIME[] = {{"H", 3600}, {"M", 60}, {"S", 1}, {0}};
    const struct unit *units = DATE;
    do {
        if (skip(interval, "T"))
            units = TIME;
        const int sign = read_sign(interval, 1);
        const __int128 amount = read_amount(interval);
        if (amount < 0 || !add_unit(interval, &units, sign * amount))
            return false;
    } while (*interval->at);
    return true;
}

/* Reads the minutes and seconds. Both are required, because 1:30 has two readings. */
static bool add_clock(struct interval *interval, int sign, __int128 amount) {
    for (int i = 0; i < 2; i++) {
        const __int128 part =
            amount % NS_PER_S == 0 && skip(interval, ":") ? read_amount(interval) : -1;
        if (part < 0 || part / NS_PER_S >= 60)
            return false;
        amount = amount * 60 + part;
    }
    interval->total_ns += sign * amount;
    return *interval->at == '\0';
}

static bool read_words(struct interval *interval) {
    static const struct unit UNITS[] = {
        {" year", 0}, {" mon", 0}, {" day", DAY_S}, {" hour", 3600}, {" min", 60},
        {" sec", 1},  {0}};
    const struct unit *units = UNITS;
    do {
        int sign = read_sign(interval, 1);
        __int128 amount = read_amount(interval);
        if (amount < 0)
            return false;
        if (*interval->at == ':')
            return add_clock(interval, sign, amount);
        if (!add_unit(interval, &units, sign * amount)) {
            /* In the SQL standard, days have no unit, and their sign applies to the time too. */
            if (units != UNITS || !skip(interval, " "))
                return false;
            interval->total_ns = sign * amount * DAY_S;
            sign = read_sign(interval, sign);
            amount = read_amount(interval);
            return amount >= 0 && add_clock(interval, sign, amount);
        }
        (void)skip(interval, "s");
        (void)skip(interval, ",");
    } while (strcmp(interval->at, " ago") != 0 && skip(interval, " "));
    if (skip(interval, " ago"))
        interval->total_ns = -interval->total_ns;
    return *interval->at == '\0';
}

bool import_duration_read(struct import_cell *cell, const char *text, struct known_time *ret_time) {
    struct interval interval = {.at = text};
    if (known_duration_read(text, ret_time))
        return true;
    (void)(skip(&interval, "@ ") || skip(&interval, "+0-0 "));
    const bool valid = !strcmp(interval.at, "0") ||
                       (skip(&interval, "P") ? read_iso(&interval) : read_words(&interval));
    const __int128 seconds = interval.total_ns / NS_PER_S;
    if (interval.has_months)
        return import_cell_refuse(
            cell, "has months or years, whose length varies; write it in days or seconds");
    if (!valid || seconds > DURATION_MAX_S || seconds < -DURATION_MAX_S)
        return import_cell_refuse(
            cell, "is not a duration of up to 10,000 years, such as 1.5s, 01:30:00 or 2 days");
    *ret_time = (struct known_time){(int64_t)seconds, (int32_t)(interval.total_ns % NS_PER_S)};
    return true;
}
