#include "sql/types.h"

#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/timestamp.h"

/* Lengths of the prefixes of "2026-03-04T09:30:00". */
enum { YEAR_BYTES = 4, MONTH_BYTES = 7, DATE_BYTES = 10, MINUTE_BYTES = 16, SECOND_BYTES = 19 };

#define NS_PER_S 1000000000
#define DURATION_MAX_S 315576000000.0
#define EXACT_NS_MAX_S 9000000 /* below this, a double holds a number of nanoseconds exactly */

/* A declared type that contains "INT" would give uint64 an affinity, which rounds its large values. */
const struct sql_type_names sql_types[SQL_EXPRESSION] = {
    [SQL_BOOL] = {"bool", "BOOL_INT", "BINARY"},
    [SQL_INT32] = {"int32", "INT32", "BINARY"},
    [SQL_UINT32] = {"uint32", "UINT32", "BINARY"},
    [SQL_INT64] = {"int64", "INT64", "BINARY"},
    [SQL_UINT64] = {"uint64", "U64_BLOB", "BINARY"},
    [SQL_FLOAT] = {"float", "FLOAT", "BINARY"},
    [SQL_DOUBLE] = {"double", "DOUBLE", "BINARY"},
    [SQL_STRING] = {"string", "TEXT", "BINARY"},
    [SQL_BYTES] = {"bytes", "BLOB", "BINARY"},
    [SQL_ENUM] = {"enum", "ENUM_TEXT", "BINARY"},
    [SQL_TIMESTAMP] = {"timestamp", "TIMESTAMP_TEXT", "timestamp"},
    [SQL_DURATION] = {"duration", "DURATION_REAL", "BINARY"},
    [SQL_JSON] = {"json", "JSON_TEXT", "BINARY"}};

enum sql_type sql_type_of_declared(const char *declared) {
    for (enum sql_type type = SQL_BOOL; declared != NULL && type < SQL_EXPRESSION; type++)
        if (strcmp(declared, sql_types[type].declared) == 0)
            return type;
    return SQL_EXPRESSION;
}

/* ---- uint64 ---- */

bool sql_uint64_parse(const char *text, size_t length_bytes, uint64_t *ret_value) {
    uint64_t value = 0;
    for (size_t i = 0; i < length_bytes; i++)
        if (text[i] < '0' || text[i] > '9' || __builtin_mul_overflow(value, 10, &value) ||
            __builtin_add_overflow(value, text[i] - '0', &value))
            return false;
    *ret_value = value;
    return length_bytes > 0;
}

bool sql_uint64_is_large(const char *text, size_t length_bytes, uint64_t *ret_value) {
    return length_bytes == SQL_UINT64_DIGITS && sql_uint64_parse(text, length_bytes, ret_value) &&
           *ret_value > INT64_MAX;
}

void sql_uint64_write_large(uint64_t value, char ret_text[SQL_UINT64_DIGITS + 1]) {
    snprintf(ret_text, SQL_UINT64_DIGITS + 1, "%020" PRIu64, value);
}

void sql_result_large_uint64(sqlite3_context *context, uint64_t value) {
    char text[SQL_UINT64_DIGITS + 1];
    sql_uint64_write_large(value, text);
    sqlite3_result_text(context, text, SQL_UINT64_DIGITS, SQLITE_TRANSIENT);
}

static void uint64_function(sqlite3_context *context, int count, sqlite3_value **arguments) {
    const char *text = (const char *)sqlite3_value_text(arguments[0]);
    uint64_t value;
    (void)count;
    if (text == NULL)
        return;
    if (sql_uint64_parse(text, (size_t)sqlite3_value_bytes(arguments[0]), &value))
        sql_result_uint64(context, value);
    else
        sqlite3_result_error(context, "uint64() takes the digits of a number below 2^64", -1);
}

/* Turns the text that a gateway writes for a 64-bit integer into its SQL form, and keeps other values. */
static void unquote_function(sqlite3_context *context, int count, sqlite3_value **arguments) {
    const char *text = sqlite3_value_type(arguments[0]) == SQLITE_TEXT
                           ? (const char *)sqlite3_value_text(arguments[0])
                           : NULL;
    const size_t length_bytes = text != NULL ? (size_t)sqlite3_value_bytes(arguments[0]) : 0;
    const bool is_negative = length_bytes > 0 && *text == '-';
    uint64_t value;
    (void)count;
    if (text == NULL || !sql_uint64_parse(text + is_negative, length_bytes - is_negative, &value) ||
        (text[is_negative] == '0' && length_bytes > 1) || (is_negative && value - 1 > INT64_MAX))
        sqlite3_result_value(context, arguments[0]);
    else if (is_negative)
        sqlite3_result_int64(context, (int64_t)-value);
    else
        sql_result_uint64(context, value);
}

/* ---- float ---- */

/* Keeps a value that is no number, or that would become zero or infinite. */
static void float_function(sqlite3_context *context, int count, sqlite3_value **arguments) {
    sqlite3_value *copy = sqlite3_value_dup(arguments[0]);
    const int storage = copy != NULL ? sqlite3_value_numeric_type(copy) : SQLITE_NULL;
    const bool is_number = storage == SQLITE_INTEGER || storage == SQLITE_FLOAT;
    const float rounded = is_number ? (float)sqlite3_value_double(copy) : 0;
    (void)count;
    if (copy == NULL)
        sqlite3_result_error_nomem(context);
    else if (fpclassify(rounded) == FP_ZERO || isinf(rounded))
        sqlite3_result_value(context, copy);
    else
        sqlite3_result_double(context, (double)rounded);
    sqlite3_value_free(copy);
}

/* ---- sum ---- */

struct sum {
    __int128 integers;
    double reals;
    int64_t count, real_count;
} __attribute__((packed, aligned(8))); /* SQLite aligns its allocations to 8 bytes */

__attribute__((noinline)) static void sum_other(sqlite3_context *context, struct sum *sum,
                                                sqlite3_value *value, int sign) {
    uint64_t large;
    if (sqlite3_value_type(value) == SQLITE_TEXT) {
        const char *text = (const char *)sqlite3_value_text(value);
        if (text != NULL && sql_uint64_is_large(text, (size_t)sqlite3_value_bytes(value), &large)) {
            sqlite3_result_error(context,
                                 "sum() cannot add a uint64 of 2^63 or more exactly; use total() "
                                 "for a rounded result",
                                 -1);
            return;
        }
    }
    if (sqlite3_value_numeric_type(value) == SQLITE_INTEGER) {
        sum->integers += (__int128)sign * sqlite3_value_int64(value);
    } else {
        sum->reals += sign * sqlite3_value_double(value);
        sum->real_count += sign;
    }
}

static inline void sum_add(sqlite3_context *context, sqlite3_value *value, int sign) {
    struct sum *sum = sqlite3_aggregate_context(context, sizeof *sum);
    const int type = sqlite3_value_type(value);
    if (sum == NULL || type == SQLITE_NULL)
        return;
    sum->count += sign;
    if (type == SQLITE_INTEGER)
        sum->integers += (__int128)sign * sqlite3_value_int64(value);
    else
        sum_other(context, sum, value, sign);
}

static void sum_step(sqlite3_context *context, int count, sqlite3_value **arguments) {
    (void)count;
    sum_add(context, arguments[0], 1);
}

static void sum_inverse(sqlite3_context *context, int count, sqlite3_value **arguments) {
    (void)count;
    sum_add(context, arguments[0], -1);
}

static void sum_value(sqlite3_context *context) {
    const struct sum *sum = sqlite3_aggregate_context(context, 0);
    if (sum == NULL || sum->count == 0)
        return;
    if (sum->real_count > 0)
        sqlite3_result_double(context, sum->reals + (double)sum->integers);
    else if (sum->integers == (int64_t)sum->integers)
        sqlite3_result_int64(context, (int64_t)sum->integers);
    else
        sqlite3_result_error(context,
                             "the result of sum() exceeds 64 signed bits; use total() for a "
                             "rounded result",
                             -1);
}

/* ---- times ---- */

static bool write_timestamp(struct known_time time, char text[KNOWN_TIME_BYTES]) {
    if (!known_timestamp_write(time, text))
        return false;
    size_t end = strlen(text) - 1; /* without the Z */
    while (end > SECOND_BYTES && text[end - 1] == '0')
        end--;
    text[end] = '\0';
    text[DATE_BYTES] = ' ';
    return true;
}

/* Rounds correctly, so the result equals the number that a statement writes with the same digits. */
static double seconds_of(struct known_time time) {
    char text[KNOWN_TIME_BYTES];
    if (time.seconds > -EXACT_NS_MAX_S && time.seconds < EXACT_NS_MAX_S)
        return (double)(time.seconds * NS_PER_S + time.nanos) / NS_PER_S;
    return known_duration_write(time, text) ? strtod(text, NULL) : (double)time.seconds;
}

bool sql_duration_of_seconds(double seconds, struct known_time *ret_time) {
    if (!(fabs(seconds) <= DURATION_MAX_S + 1))
        return false;
    const double whole = trunc(seconds);
    for (int64_t unit_ns = 1000000; unit_ns > 0; unit_ns /= 1000) {
        const int64_t nanos = llround((seconds - whole) * NS_PER_S / (double)unit_ns) * unit_ns;
        *ret_time =
            (struct known_time){(int64_t)whole + nanos / NS_PER_S, (int32_t)(nanos % NS_PER_S)};
        if (seconds_of(*ret_time) == seconds)
            break;
    }
    return true;
}

void sql_result_time(sqlite3_context *context, enum sql_type type, struct known_time time) {
    char text[2 * KNOWN_TIME_BYTES];
    if (!(type == SQL_TIMESTAMP ? write_timestamp : known_duration_write)(time, text)) {
        snprintf(text, sizeof text, "{\"seconds\":\"%" PRId64 "\",\"nanos\":%" PRId32 "}",
                 time.seconds, time.nanos);
    } else if (type == SQL_DURATION) {
        sqlite3_result_double(context, seconds_of(time));
        return;
    }
    sqlite3_result_text(context, text, -1, SQLITE_TRANSIENT);
}

void sql_result_exact_duration(sqlite3_context *context, struct known_time time) {
    char text[KNOWN_TIME_BYTES];
    struct known_time back;
    if (sql_duration_of_seconds(seconds_of(time), &back) &&
        (back.seconds != time.seconds || back.nanos != time.nanos) &&
        known_duration_write(time, text))
        sqlite3_result_text(context, text, -1, SQLITE_TRANSIENT);
    else
        sql_result_time(context, SQL_DURATION, time);
}

bool sql_time_read(enum sql_type type, const char *text, size_t length_bytes,
                   struct known_time *ret_time) {
    static const struct timestamp_rules IN_UTC = {.zone.kind = TIMESTAMP_ZONE_OFFSET};
    char full[KNOWN_TIME_BYTES + 1] = "0000-01-01";
    struct timestamp time;
    if (length_bytes > KNOWN_TIME_BYTES || memchr(text, '\0', length_bytes) != NULL)
        return false;
    memcpy(full, text, length_bytes);
    /* A year or a month stands for its first day. */
    const bool is_period = strspn(full, "0123456789") == YEAR_BYTES && full[YEAR_BYTES] == '-' &&
                           (length_bytes == YEAR_BYTES || length_bytes == MONTH_BYTES);
    if (type == SQL_DURATION || !is_period)
        full[length_bytes] = '\0';
    if (type == SQL_DURATION)
        return known_duration_read(full, ret_time);
    if (timestamp_read(full, &IN_UTC, &time) != TIMESTAMP_OK)
        return false;
    *ret_time = (struct known_time){time.seconds, time.nanos};
    return true;
}

static bool read_value(enum sql_type type, sqlite3_value *value, struct known_time *ret_time) {
    const char *text =
        sqlite3_value_type(value) == SQLITE_TEXT ? (const char *)sqlite3_value_text(value) : NULL;
    return text != NULL && sql_time_read(type, text, (size_t)sqlite3_value_bytes(value), ret_time);
}

bool sql_time_export(enum sql_type type, sqlite3_value *value, char ret_text[KNOWN_TIME_BYTES]) {
    struct known_time time;
    if (type == SQL_TIMESTAMP) /* a compound select can put other text into the column */
        return read_value(type, value, &time) && sqlite3_value_bytes(value) >= SECOND_BYTES &&
               known_timestamp_write(time, ret_text);
    const int storage = sqlite3_value_type(value);
    return (storage == SQLITE_FLOAT || storage == SQLITE_INTEGER) &&
           sql_duration_of_seconds(sqlite3_value_double(value), &time) &&
           known_duration_write(time, ret_text);
}

static void refuse_value(sqlite3_context *context, sqlite3_value *value, const char *expected) {
    const char *quote = sqlite3_value_type(value) == SQLITE_TEXT ? "'" : "";
    char *message = sqlite3_value_type(value) == SQLITE_BLOB
                        ? sqlite3_mprintf("a blob is not %s", expected)
                        : sqlite3_mprintf("%s%!.60s%s is not %s", quote, sqlite3_value_text(value),
                                          quote, expected);
    if (message != NULL)
        sqlite3_result_error(context, message, -1);
    else
        sqlite3_result_error_nomem(context);
    sqlite3_free(message);
}

static void timestamp_function(sqlite3_context *context, int count, sqlite3_value **arguments) {
    struct known_time time;
    (void)count;
    if (read_value(SQL_TIMESTAMP, arguments[0], &time))
        sql_result_time(context, SQL_TIMESTAMP, time);
    else if (sqlite3_value_type(arguments[0]) != SQLITE_NULL)
        refuse_value(context, arguments[0],
                     "a timestamp; write '2026-03-04', '2026-03-04 09:30:00', RFC 3339, or "
                     "datetime(SECONDS, 'unixepoch')");
}

static void duration_function(sqlite3_context *context, int count, sqlite3_value **arguments) {
    struct known_time time;
    (void)count;
    if (read_value(SQL_DURATION, arguments[0], &time)) {
        sql_result_time(context, SQL_DURATION, time);
        return;
    }
    sqlite3_value *copy = sqlite3_value_dup(arguments[0]);
    const int storage = copy != NULL ? sqlite3_value_numeric_type(copy) : SQLITE_NULL;
    if (copy == NULL)
        sqlite3_result_error_nomem(context);
    else if (storage == SQLITE_INTEGER || storage == SQLITE_FLOAT)
        sqlite3_result_double(context, sqlite3_value_double(copy));
    else if (storage != SQLITE_NULL)
        refuse_value(context, copy, "a duration; write a number of seconds, such as 90 or '1.5s'");
    sqlite3_value_free(copy);
}

/* The SQL form of a time, or the text itself if it is no time or has that form already. */
static const char *timestamp_key(const char *text, size_t *length_bytes,
                                 char buffer[KNOWN_TIME_BYTES]) {
    struct known_time time;
    size_t end = SECOND_BYTES + 1;
    while (end < *length_bytes && text[end] >= '0' && text[end] <= '9')
        end++;
    const bool has_form =
        *length_bytes >= SECOND_BYTES && text[DATE_BYTES] == ' ' && text[MINUTE_BYTES] == ':' &&
        (*length_bytes == SECOND_BYTES ||
         (text[SECOND_BYTES] == '.' && end == *length_bytes && text[end - 1] > '0'));
    if (has_form || !sql_time_read(SQL_TIMESTAMP, text, *length_bytes, &time) ||
        !write_timestamp(time, buffer))
        return text;
    *length_bytes = strlen(buffer);
    return buffer;
}

/* For the comparisons of a column that sql/comparisons.h does not recognize. */
static int compare_timestamps(void *user, int a_length, const void *a, int b_length,
                              const void *b) {
    char buffers[2][KNOWN_TIME_BYTES];
    size_t a_bytes = (size_t)a_length, b_bytes = (size_t)b_length;
    const char *a_key = timestamp_key(a, &a_bytes, buffers[0]);
    const char *b_key = timestamp_key(b, &b_bytes, buffers[1]);
    const int order = memcmp(a_key, b_key, a_bytes < b_bytes ? a_bytes : b_bytes);
    (void)user;
    return order != 0 ? order : (a_bytes > b_bytes) - (a_bytes < b_bytes);
}

int sql_types_register(sqlite3 *db) {
    const int flags = SQLITE_UTF8 | SQLITE_DETERMINISTIC | SQLITE_INNOCUOUS;
    int code = sqlite3_create_function(db, "uint64", 1, flags, NULL, uint64_function, NULL, NULL);
    if (code == SQLITE_OK)
        code =
            sqlite3_create_function(db, SQL_UNQUOTE, 1, flags, NULL, unquote_function, NULL, NULL);
    if (code == SQLITE_OK)
        code = sqlite3_create_function(db, SQL_ROUND_TO_FLOAT, 1, flags, NULL, float_function, NULL,
                                       NULL);
    if (code == SQLITE_OK)
        code = sqlite3_create_window_function(db, "sum", 1, flags, NULL, sum_step, sum_value,
                                              sum_value, sum_inverse, NULL);
    if (code == SQLITE_OK)
        code = sqlite3_create_collation(db, sql_types[SQL_TIMESTAMP].collation, SQLITE_UTF8, NULL,
                                        compare_timestamps);
    if (code == SQLITE_OK)
        code = sqlite3_create_function(db, "timestamp", 1, flags, NULL, timestamp_function, NULL,
                                       NULL);
    if (code == SQLITE_OK)
        code =
            sqlite3_create_function(db, "duration", 1, flags, NULL, duration_function, NULL, NULL);
    return code;
}
