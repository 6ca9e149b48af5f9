/* timestamp: reads the dates and times that people give to maroon, in flags, files and queries.
 *
 * It accepts RFC 3339, every form in which maroon prints a time, and the forms in
 * docs/reference/csv.md. It refuses impossible dates and trailing text. It never guesses the order of
 * day and month, the century, the zone or the unit of a number: these come from the rules.
 *
 * Threads: any, unless the zone has a name. Using such a zone sets the process's TZ. */
#ifndef MAROON_COMMON_TIMESTAMP_H
#define MAROON_COMMON_TIMESTAMP_H

#include <stdbool.h>
#include <stdint.h>

#define TIMESTAMP_ZONES "/usr/share/zoneinfo/"

/* From the year 1 to 9999. */
struct timestamp {
    int64_t seconds; /* since 1970, in UTC */
    int32_t nanos;   /* never negative */
};

enum timestamp_zone_kind { TIMESTAMP_ZONE_UNKNOWN, TIMESTAMP_ZONE_OFFSET, TIMESTAMP_ZONE_NAMED };

struct timestamp_zone {
    enum timestamp_zone_kind kind;
    int32_t offset_s; /* east of UTC */
    char path[96];    /* of a named zone, as a value for TZ */
};

enum timestamp_form {
    TIMESTAMP_ANY, /* a date that has only one reading */
    TIMESTAMP_DMY,
    TIMESTAMP_MDY,
    TIMESTAMP_YMD,
    TIMESTAMP_UNIX_S,
    TIMESTAMP_UNIX_MS,
    TIMESTAMP_UNIX_US,
    TIMESTAMP_UNIX_NS,
    TIMESTAMP_DAYS_1900, /* a spreadsheet's local days, rounded to milliseconds */
    TIMESTAMP_DAYS_1904
};

/* What the caller knows about the text. Zeros: nothing. */
struct timestamp_rules {
    enum timestamp_form form;
    struct timestamp_zone zone; /* of a time that has none */
    int first_year;             /* of the hundred that two digits stand for */
    bool allows_packed;         /* a date may lack separators, as in 20260304 */
};

enum timestamp_result {
    TIMESTAMP_OK,
    TIMESTAMP_INVALID,
    TIMESTAMP_OUT_OF_RANGE,
    TIMESTAMP_IS_NUMBER,
    TIMESTAMP_SHORT_YEAR,
    TIMESTAMP_DAY_FIRST, /* and the rules don't say so */
    TIMESTAMP_MONTH_FIRST,
    TIMESTAMP_NO_ORDER,
    TIMESTAMP_NO_ZONE,
    TIMESTAMP_SKIPPED, /* by a change of the clocks */
    TIMESTAMP_REPEATED
};

/* Sets *ret_time only on success. */
enum timestamp_result timestamp_read(const char *text, const struct timestamp_rules *rules,
                                     struct timestamp *ret_time);

/* The reason, as the rest of a sentence that starts with the text. */
const char *timestamp_problem(enum timestamp_result result);

/* Reads "UTC", an offset such as "+01:00", or the name of a file in TIMESTAMP_ZONES. */
bool timestamp_zone_read(const char *text, struct timestamp_zone *ret_zone);

#endif
