/* Reads a cell as a time, and names the flag that would settle an ambiguous one. */
#include "ctl/import/import_reader.h"

static const char *advice(const struct import_rules *rules, enum timestamp_result result) {
    switch (result) {
    case TIMESTAMP_OK: break;
    case TIMESTAMP_INVALID:
        return import_is_postgres(rules) ? "; export with DateStyle ISO and TimeZone UTC"
                                         : ", such as 2026-03-04T09:30:00Z";
    case TIMESTAMP_OUT_OF_RANGE: return "; export another time or NULL in its place";
    case TIMESTAMP_IS_NUMBER:
    case TIMESTAMP_SHORT_YEAR: return "; write dates as 2026-03-04";
    case TIMESTAMP_DAY_FIRST: return "; pass --date-order dmy";
    case TIMESTAMP_MONTH_FIRST: return "; pass --date-order mdy";
    case TIMESTAMP_NO_ORDER: return "; pass --date-order dmy or --date-order mdy";
    case TIMESTAMP_NO_ZONE:
        return "; pass --time-zone with UTC, an offset, or a name such as Europe/Oslo";
    case TIMESTAMP_SKIPPED:
    case TIMESTAMP_REPEATED: return "; add its offset, such as +01:00";
    }
    return "";
}

bool import_time_read(struct import_cell *cell, const char *text, struct known_time *ret_time) {
    struct timestamp time;
    const enum timestamp_result result = timestamp_read(text, &cell->rules->times, &time);
    if (result != TIMESTAMP_OK)
        return import_cell_refuse(cell, "%s%s", timestamp_problem(result),
                                  advice(cell->rules, result));
    *ret_time = (struct known_time){time.seconds, time.nanos};
    return true;
}
