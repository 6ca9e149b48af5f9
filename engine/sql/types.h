/* types: how the values of fields appear in SQLite (docs/reference/sql.md), and the functions and
 * collations that these forms need.
 *
 * Threads: any. */
#ifndef MAROON_SQL_TYPES_H
#define MAROON_SQL_TYPES_H

#include <sqlite3.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "transcode/known.h"

enum sql_type {
    SQL_BOOL,
    SQL_INT32,
    SQL_UINT32,
    SQL_INT64,
    SQL_UINT64,
    SQL_FLOAT,
    SQL_DOUBLE,
    SQL_STRING,
    SQL_BYTES,
    SQL_ENUM,
    SQL_TIMESTAMP,
    SQL_DURATION,
    SQL_JSON,
    SQL_EXPRESSION /* a result column that is not a table's column */
};

struct sql_type_names {
    const char *name;     /* for users */
    const char *declared; /* for SQLite, which derives the affinity from it */
    const char *collation;
};
extern const struct sql_type_names sql_types[SQL_EXPRESSION];

/* `declared` may be NULL. */
enum sql_type sql_type_of_declared(const char *declared);

/* Functions for comparisons.h. */
#define SQL_UNQUOTE "maroon_unquote"      /* '17' becomes 17 */
#define SQL_ROUND_TO_FLOAT "maroon_float" /* 19.99 becomes the float that is shown as 19.99 */

/* Adds uint64(), timestamp(), duration(), the checked sum() and the collation. Returns an SQLite result code. */
int sql_types_register(sqlite3 *db);

/* ---- uint64 ---- */

#define SQL_UINT64_DIGITS 20

/* Parses decimal digits, and nothing else. */
bool sql_uint64_parse(const char *text, size_t length_bytes, uint64_t *ret_value);
/* Whether the text is the SQL form of a value from 2^63 up. */
bool sql_uint64_is_large(const char *text, size_t length_bytes, uint64_t *ret_value);
void sql_uint64_write_large(uint64_t value, char ret_text[SQL_UINT64_DIGITS + 1]);
void sql_result_large_uint64(sqlite3_context *context, uint64_t value);

static inline void sql_result_uint64(sqlite3_context *context, uint64_t value) {
    if (value <= INT64_MAX)
        sqlite3_result_int64(context, (int64_t)value);
    else
        sql_result_large_uint64(context, value);
}

/* ---- times; `type` is SQL_TIMESTAMP or SQL_DURATION ---- */

/* A timestamp becomes text as datetime() returns it, with a fraction that has no trailing zeros, so it
 * sorts bytewise. A duration becomes its seconds. A value that is out of range becomes a JSON object. */
void sql_result_time(sqlite3_context *context, enum sql_type type, struct known_time time);
/* The same for a duration that goes straight to the output: text, if a real number would round it. */
void sql_result_exact_duration(sqlite3_context *context, struct known_time time);
/* Reads text as timestamp() or duration() does, but no numbers. */
bool sql_time_read(enum sql_type type, const char *text, size_t length_bytes,
                   struct known_time *ret_time);
/* The nearest duration, with as few digits as give the same seconds. False: out of range. */
bool sql_duration_of_seconds(double seconds, struct known_time *ret_time);
/* Writes the SQL form of a time as JSON has it. False: the value does not have that form. */
bool sql_time_export(enum sql_type type, sqlite3_value *value, char ret_text[KNOWN_TIME_BYTES]);

#endif
