#include "sink/database.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/log.h"

#define SERVER_VERSION_MIN 150000
#define COPY_PIECE_BYTES ((size_t)256 << 10)

const char *database_check_target(const char *to) {
    /* libpq's own message would quote the string, and with it the password. */
    PQconninfoOption *options = PQconninfoParse(to, NULL);
    if (options == NULL)
        return "it is not a connection string such as 'host=db dbname=analytics', "
               "'service=analytics' or 'postgresql://db/analytics'";
    /* An unescaped @ or / moves a part of a URI's password into a value that errors do quote. */
    bool is_uri = strncmp(to, "postgres", 8) == 0, is_split = false;
    for (const PQconninfoOption *option = options; option->keyword != NULL; option++) {
        const char *name = option->keyword, *value = option->val;
        if (value == NULL || value[0] == '\0')
            continue;
        if (strcmp(name, "port") == 0)
            is_split |= value[strspn(value, "0123456789, ")] != '\0';
        else if (is_uri && (strcmp(name, "host") == 0 || strcmp(name, "dbname") == 0))
            is_split |= strchr(value + 1, '@') != NULL;
    }
    PQconninfoFree(options);
    return is_split ? "its host, port or database is malformed; in a URI, percent-encode each @ "
                      "and / of the password"
                    : NULL;
}

void database_fail(struct database *database, const char *format, ...) {
    if (database_failed(database))
        return;
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(database->error, sizeof database->error, format, arguments);
    va_end(arguments);
    size_t length = 0; /* libpq's messages have several lines */
    for (const char *at = database->error; *at != '\0'; at++)
        if (*at != '\t' && !(*at == '\n' && at[1] == '\0'))
            database->error[length++] = (char)(*at == '\n' ? ' ' : *at);
    database->error[length] = '\0';
}

static const char *remedy(const char *state) {
    if (strcmp(state, "42501") == 0)
        return "; the role needs TEMPORARY on the database and CREATE on the schema, and must own "
               "the sink's tables";
    if (strcmp(state, "42P01") == 0 || strcmp(state, "42703") == 0)
        return "; undo the change to the sink's table, or drop the table and run once with "
               "--resync";
    if (strcmp(state, "0A000") == 0)
        return "; drop the view, and create it again after the sink has widened the column";
    if (strcmp(state, "55P03") == 0)
        return "; a long transaction uses a table that the sink must alter: wait for it, or find "
               "it "
               "in pg_stat_activity and end it";
    if (strncmp(state, "23", 2) == 0)
        return "; drop the constraint or unique index: the sink supports only the primary key";
    return "";
}

/* Returns the result, or clears it and records the error. */
static PGresult *checked(struct database *database, PGresult *result) {
    ExecStatusType status = PQresultStatus(result);
    if (status == PGRES_COMMAND_OK || status == PGRES_TUPLES_OK || status == PGRES_COPY_IN)
        return result;
    const char *state = PQresultErrorField(result, PG_DIAG_SQLSTATE);
    const char *message = PQresultErrorField(result, PG_DIAG_MESSAGE_PRIMARY);
    const char *detail = PQresultErrorField(result, PG_DIAG_MESSAGE_DETAIL);
    if (state == NULL || message == NULL)
        database_fail(database, "PostgreSQL: %s", PQerrorMessage(database->connection));
    else if (detail != NULL && strcmp(state, "0A000") == 0) /* other details may quote rows */
        database_fail(database, "PostgreSQL: %.200s: %.200s%s", message, detail, remedy(state));
    else
        database_fail(database, "PostgreSQL: %.400s%s", message, remedy(state));
    PQclear(result);
    return NULL;
}

static void log_notice(void *context, const PGresult *result) {
    (void)context;
    const char *message = PQresultErrorField(result, PG_DIAG_MESSAGE_PRIMARY);
    mrn_log_warning("postgres_notice", "message=%s", mrn_log_quote(message != NULL ? message : ""));
}

void database_open(struct database *database, const char *to) {
    /* `to` overrides the settings before it. */
    const char *const names[] = {
        "fallback_application_name", "connect_timeout", "keepalives_idle", "keepalives_interval",
        "tcp_user_timeout",          "dbname",          "client_encoding", NULL};
    const char *const values[] = {"maroon-sink", "10", "10", "5", "60000", to, "UTF8", NULL};
    *database = (struct database){.connection = PQconnectdbParams(names, values, 1)};
    if (PQstatus(database->connection) != CONNECTION_OK) {
        database_fail(database, "PostgreSQL: %s", PQerrorMessage(database->connection));
        return;
    }
    PQsetNoticeReceiver(database->connection, log_notice, NULL);
    const char *encoding = PQparameterStatus(database->connection, "server_encoding");
    if (encoding != NULL && strcmp(encoding, "UTF8") != 0)
        database_fail(database, "the database has the encoding %s; create one with ENCODING 'UTF8'",
                      encoding);
    if (PQserverVersion(database->connection) < SERVER_VERSION_MIN)
        database_fail(database, "the server is PostgreSQL %d; the sink needs %d or later",
                      PQserverVersion(database->connection) / 10000, SERVER_VERSION_MIN / 10000);
    /* A pooler announces a process id of its own. */
    PGresult *result =
        database_query(database, "SELECT pg_catalog.pg_backend_pid()", (const char *[]){NULL});
    database->is_pooled = PQntuples(result) == 1 && strtol(PQgetvalue(result, 0, 0), NULL, 10) !=
                                                        PQbackendPID(database->connection);
    PQclear(result);
}

/* The idle timeout frees the cursor row for a second sink if this one hangs or is cut off. */
void database_begin(struct database *database) {
    database_run(database, "BEGIN ISOLATION LEVEL READ COMMITTED;"
                           "SET LOCAL search_path = pg_catalog, pg_temp;"
                           "SET LOCAL client_min_messages = warning;"
                           "SET LOCAL statement_timeout = 0;"
                           "SET LOCAL idle_in_transaction_session_timeout = '30s';"
                           "SET LOCAL jit = off");
}

/* The timeout exceeds the default deadlock_timeout, after which autovacuum gives up its lock. */
void database_run_ddl(struct database *database, const char *sql) {
    database_run(database, "SET LOCAL lock_timeout = '2s'");
    database_run(database, sql);
    database_run(database, "SET LOCAL lock_timeout TO DEFAULT");
}

void database_close(struct database *database) {
    PQfinish(database->connection);
    database->connection = NULL;
}

void database_run(struct database *database, const char *sql) {
    if (!database_failed(database) && sql[0] != '\0')
        PQclear(checked(database, PQexec(database->connection, sql)));
}

PGresult *database_query(struct database *database, const char *sql,
                         const char *const *parameters) {
    if (database_failed(database))
        return NULL;
    int count = 0;
    while (parameters[count] != NULL)
        count++;
    return checked(database,
                   PQexecParams(database->connection, sql, count, NULL, parameters, NULL, NULL, 0));
}

bool database_has_row(struct database *database, const char *sql, const char *const *parameters) {
    PGresult *result = database_query(database, sql, parameters);
    bool found = PQntuples(result) > 0;
    PQclear(result);
    return found;
}

void database_copy(struct database *database, const char *sql, const struct buffer *data) {
    database_run(database, sql);
    if (database_failed(database))
        return;
    bool sent = true;
    for (size_t at = 0; sent && at < data->length_bytes; at += COPY_PIECE_BYTES) {
        size_t count =
            data->length_bytes - at < COPY_PIECE_BYTES ? data->length_bytes - at : COPY_PIECE_BYTES;
        sent = PQputCopyData(database->connection, data->text + at, (int)count) == 1;
    }
    if (!sent || PQputCopyEnd(database->connection, NULL) != 1) {
        database_fail(database, "PostgreSQL: %s", PQerrorMessage(database->connection));
        return;
    }
    for (PGresult *result; (result = PQgetResult(database->connection)) != NULL;)
        PQclear(checked(database, result));
}

/* E'' has the same meaning under every setting, and the connection's encoding is always UTF-8. */
static void add_quoted(struct buffer *sql, const char *text, char quote) {
    buffer_add_text(sql, quote == '"' ? "\"" : "E'");
    for (const char *at = text; *at != '\0'; at++) {
        if (*at == quote || (*at == '\\' && quote == '\''))
            buffer_add(sql, at, 1);
        buffer_add(sql, at, 1);
    }
    buffer_add(sql, &quote, 1);
}

void sql_add(struct buffer *sql, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    for (const char *mark; (mark = strchr(format, '%')) != NULL; format = mark + 2) {
        buffer_add(sql, format, (size_t)(mark - format));
        const char *text = va_arg(arguments, const char *);
        if (mark[1] == 's')
            buffer_add_text(sql, text);
        else
            add_quoted(sql, text, mark[1] == 'I' ? '"' : '\'');
    }
    va_end(arguments);
    buffer_add_text(sql, format);
}
