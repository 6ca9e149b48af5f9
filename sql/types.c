#include "sql/types.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* Lengths of the prefixes of "2026-03-04T09:30:00". */
enum { DATE_BYTES = 10, MINUTE_BYTES = 16, SECOND_BYTES = 19 };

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
    [SQL_DURATION] = {"duration", "DURATION_TEXT", "duration"},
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

static bool write_time(enum sql_type type, struct known_time time, char text[KNOWN_TIME_BYTES]) {
    return (type == SQL_TIMESTAMP ? known_timestamp_write : known_duration_write)(time, text);
}

void sql_result_time(sqlite3_context *context, enum sql_type type, struct known_time time) {
    char text[2 * KNOWN_TIME_BYTES];
    if (!write_time(type, time, text))
        snprintf(text, sizeof text, "{\"seconds\":\"%" PRId64 "\",\"nanos\":%" PRId32 "}",
                 time.seconds, time.nanos);
    sqlite3_result_text(context, text, -1, SQLITE_TRANSIENT);
}

/* Also accepts the forms of SQLite's date functions, which are in UTC. */
static bool read_time(enum sql_type type, const char *text, size_t length_bytes,
                      struct known_time *ret_time) {
    char full[2 * KNOWN_TIME_BYTES] = "0000-00-00T00:00:00";
    if (length_bytes > KNOWN_TIME_BYTES || memchr(text, '\0', length_bytes) != NULL)
        return false;
    memcpy(full, text, length_bytes);
    if (type == SQL_DURATION) {
        full[length_bytes] = '\0';
        return known_duration_read(full, ret_time);
    }
    if (length_bytes != DATE_BYTES && length_bytes != MINUTE_BYTES && length_bytes < SECOND_BYTES)
        return false;
    if (full[DATE_BYTES] == ' ')
        full[DATE_BYTES] = 'T';
    if (strpbrk(full + SECOND_BYTES, "Zz+-") == NULL)
        full[strlen(full)] = 'Z';
    return known_timestamp_read(full, ret_time);
}

static int compare_bytes(const char *a, size_t a_bytes, const char *b, size_t b_bytes) {
    const int order = memcmp(a, b, a_bytes < b_bytes ? a_bytes : b_bytes);
    return order != 0 ? order : (a_bytes > b_bytes) - (a_bytes < b_bytes);
}

/* Text that sorts bytewise: the time in UTC without the Z and without trailing zeros of its fraction.
 * Text that is no time stays as it is, so '2026-03' sorts before all times in March. */
static const char *timestamp_key(const char *text, size_t *length_bytes,
                                 char buffer[KNOWN_TIME_BYTES]) {
    struct known_time time;
    size_t end = *length_bytes;
    if (end <= SECOND_BYTES || text[DATE_BYTES] != 'T' || text[end - 1] != 'Z') {
        if (!read_time(SQL_TIMESTAMP, text, end, &time) || !known_timestamp_write(time, buffer))
            return text;
        text = buffer;
        end = strlen(buffer);
    }
    end--;
    while (end > SECOND_BYTES && (text[end - 1] == '0' || text[end - 1] == '.'))
        end--;
    *length_bytes = end;
    return text;
}

static int compare_timestamps(void *user, int a_length, const void *a, int b_length,
                              const void *b) {
    char buffers[2][KNOWN_TIME_BYTES];
    size_t a_bytes = (size_t)a_length, b_bytes = (size_t)b_length;
    const char *a_key = timestamp_key(a, &a_bytes, buffers[0]);
    const char *b_key = timestamp_key(b, &b_bytes, buffers[1]);
    (void)user;
    return compare_bytes(a_key, a_bytes, b_key, b_bytes);
}

/* Text that is no duration sorts last. */
static int compare_durations(void *user, int a_length, const void *a, int b_length, const void *b) {
    struct known_time x, y;
    const bool a_valid = read_time(SQL_DURATION, a, (size_t)a_length, &x);
    const bool b_valid = read_time(SQL_DURATION, b, (size_t)b_length, &y);
    (void)user;
    if (a_valid != b_valid)
        return a_valid ? -1 : 1;
    if (!a_valid)
        return compare_bytes(a, (size_t)a_length, b, (size_t)b_length);
    if (x.seconds != y.seconds)
        return x.seconds < y.seconds ? -1 : 1;
    return (x.nanos > y.nanos) - (x.nanos < y.nanos);
}

bool sql_time_parse(enum sql_type type, const char *text, size_t length_bytes,
                    struct known_time *ret_time) {
    char written[KNOWN_TIME_BYTES];
    if (!read_time(type, text, length_bytes, ret_time) || !write_time(type, *ret_time, written))
        return false;
    return type == SQL_DURATION ||
           compare_timestamps(NULL, (int)length_bytes, text, (int)strlen(written), written) == 0;
}

int sql_types_register(sqlite3 *db) {
    const int flags = SQLITE_UTF8 | SQLITE_DETERMINISTIC | SQLITE_INNOCUOUS;
    int code = sqlite3_create_function(db, "uint64", 1, flags, NULL, uint64_function, NULL, NULL);
    if (code == SQLITE_OK)
        code = sqlite3_create_window_function(db, "sum", 1, flags, NULL, sum_step, sum_value,
                                              sum_value, sum_inverse, NULL);
    if (code == SQLITE_OK)
        code = sqlite3_create_collation(db, sql_types[SQL_TIMESTAMP].collation, SQLITE_UTF8, NULL,
                                        compare_timestamps);
    if (code == SQLITE_OK)
        code = sqlite3_create_collation(db, sql_types[SQL_DURATION].collation, SQLITE_UTF8, NULL,
                                        compare_durations);
    return code;
}
