/* database: one blocking connection to PostgreSQL.
 *
 * Threads: one.
 * Errors: the first one is kept, and all later calls do nothing. So a caller may run several statements
 * and check once. After an error it closes the connection, which rolls the transaction back. */
#ifndef MAROON_SINK_DATABASE_H
#define MAROON_SINK_DATABASE_H

#include <libpq-fe.h>
#include <stdbool.h>

#include "common/buffer.h"

struct database {
    PGconn *connection;
    bool is_pooled;  /* the next transaction may run in another session, and others use this one */
    char error[600]; /* empty if there was none; never contains the password */
};

/* Returns why `to` is not a usable connection string, without quoting it, or NULL. */
const char *database_check_target(const char *to);

void database_open(struct database *database, const char *to);
void database_close(struct database *database);

static inline bool database_failed(const struct database *database) {
    return database->error[0] != '\0';
}

void database_fail(struct database *database, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Runs statements that are separated by semicolons. */
void database_run(struct database *database, const char *sql);

/* Begins a transaction with the sink's settings. All statements need one, because behind a pooler no
 * setting may outlast it. */
void database_begin(struct database *database);

/* As database_run, but it fails instead of waiting long for a lock: all queries of a table queue up
 * behind an ALTER TABLE that waits. */
void database_run_ddl(struct database *database, const char *sql);

/* Runs one statement. `parameters` ends with NULL. The caller clears the result, which is NULL after an error. */
PGresult *database_query(struct database *database, const char *sql, const char *const *parameters);

/* The same, but returns whether the statement returned a row. */
bool database_has_row(struct database *database, const char *sql, const char *const *parameters);

/* Runs COPY ... FROM STDIN with the data. */
void database_copy(struct database *database, const char *sql, const struct buffer *data);

/* Appends to a statement. In the format, %I is a quoted identifier, %L a string literal, and %s trusted SQL.
 * Each takes a string. */
void sql_add(struct buffer *sql, const char *format, ...);

#endif
