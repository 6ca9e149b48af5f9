/* sql: runs one read-only statement on a runtime's tables, and writes the result as a stream
 * (docs/reference/sql.md).
 *
 * Threads: one in the whole process, between epochs. SQLite runs without locks, and its memory limit
 * is global. A server must therefore call these functions in a child process.
 * Errors: a status and a message, which may quote the statement or a row. */
#ifndef MAROON_SQL_H
#define MAROON_SQL_H

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define SQL_ERROR_BYTES 2048
#define SQL_STATEMENT_MAX_BYTES (1 << 20)
#define SQL_HEAP_MAX_MIB 256

/* Over HTTP, this byte separates a truncated result from the error message. No result contains it. */
#define SQL_FAILURE_MARK '\xff'

struct runtime;

enum sql_format {
    SQL_FORMAT_TABLE,
    SQL_FORMAT_CSV,
    SQL_FORMAT_POSTGRES_CSV, /* without apostrophes for spreadsheets; blobs as bytea */
    SQL_FORMAT_OBJECTS,      /* a JSON array with one object per row */
    SQL_FORMAT_JSONL,
    SQL_FORMAT_ENVELOPE /* a JSON object with the columns, and the rows as arrays */
};

enum sql_status {
    SQL_OK,
    SQL_INVALID,    /* the statement or a parameter is invalid, or the statement failed */
    SQL_OVER_LIMIT, /* of memory or temporary space */
    SQL_WRITE_FAILED
};

struct sql_query {
    const struct runtime *runtime;
    uint64_t time_us; /* of the runtime's epoch */
    const char *sql;  /* NUL-terminated */
    json_t *params;   /* as in docs/reference/reader-api.md; may be NULL */
    enum sql_format format;
    const char *members; /* JSON members with which an envelope starts, each followed by a comma */
    uint64_t max_rows;   /* of an envelope; 0: all */
    /* Receives the result in pieces. Unless it returns false, the last piece ends with a whole row. */
    bool (*write)(void *user, const char *bytes, size_t length_bytes);
    void *user;
};

enum sql_status sql_run(const struct sql_query *query, char ret_error[SQL_ERROR_BYTES]);

/* Writes the response of GET /v1/tables. It ignores `sql`, `params`, `format` and `max_rows`. */
enum sql_status sql_describe(const struct sql_query *query, char ret_error[SQL_ERROR_BYTES]);

#endif
