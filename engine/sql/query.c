/* Opens a read-only database of virtual tables, runs one statement, and explains its errors. */
#include <assert.h>
#include <ctype.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "sql/catalog.h"
#include "sql/comparisons.h"
#include "sql/output.h"
#include "sql/params.h"
#include "sql/sql.h"

#define VALUE_MAX_BYTES (16 << 20)
#define LIST_RESERVE_BYTES 200 /* of a message, for what follows a list */
#define READ_ONLY "SQL is read-only: the statement must be a SELECT, VALUES, WITH or EXPLAIN"

struct session {
    const struct sql_query *query;
    struct sql_catalog *catalog;
    sqlite3 *db;
    sqlite3_stmt *statement;
    sqlite3_stmt *original; /* if `statement` is a rewritten one: it has the column names */
    bool denied;
    char *error;
};

static void append(char *error, const char *format, ...) __attribute__((format(printf, 2, 3)));

static void append(char *error, const char *format, ...) {
    const size_t used = strlen(error);
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(error + used, SQL_ERROR_BYTES - used, format, arguments);
    va_end(arguments);
}

static enum sql_status refuse(struct session *session, const char *message) {
    append(session->error, "%s", message);
    return SQL_INVALID;
}

/* ---- the database ---- */

static int authorize(void *user, int action, const char *first, const char *second,
                     const char *database, const char *trigger) {
    struct session *session = user;
    (void)database, (void)trigger;
    if (action == SQLITE_SELECT || action == SQLITE_READ || action == SQLITE_RECURSIVE)
        return SQLITE_OK;
    if (action == SQLITE_FUNCTION && sqlite3_stricmp(second, "load_extension") != 0 &&
        sqlite3_stricmp(second, "fts3_tokenizer") != 0)
        return SQLITE_OK;
    /* SQLite prepares such writes, and never runs them, when it connects a virtual table. */
    if ((action == SQLITE_UPDATE || action == SQLITE_INSERT) && strcmp(first, "sqlite_master") == 0)
        return SQLITE_IGNORE;
    session->denied = true;
    return SQLITE_DENY;
}

static int open_database(struct session *session) {
    static const char *kept_modules[] = {"json_each", "json_tree", NULL};
    (void)sqlite3_config(SQLITE_CONFIG_SINGLETHREAD);
    (void)sqlite3_hard_heap_limit64((int64_t)SQL_HEAP_MAX_MIB << 20);
    int code = sqlite3_open_v2(":memory:", &session->db, SQLITE_OPEN_READONLY, NULL);
    sqlite3 *db = session->db;
    if (code != SQLITE_OK)
        return code;
    (void)sqlite3_db_config(db, SQLITE_DBCONFIG_DEFENSIVE, 1, NULL);
    (void)sqlite3_db_config(db, SQLITE_DBCONFIG_ENABLE_LOAD_EXTENSION, 0, NULL);
    /* Otherwise a misspelled "column" would silently be a string. */
    (void)sqlite3_db_config(db, SQLITE_DBCONFIG_DQS_DML, 0, NULL);
    (void)sqlite3_limit(db, SQLITE_LIMIT_ATTACHED, 0);
    (void)sqlite3_limit(db, SQLITE_LIMIT_LENGTH, VALUE_MAX_BYTES);
    (void)sqlite3_drop_modules(db, kept_modules);
    code = sqlite3_exec(db, "PRAGMA temp_store = FILE", NULL, NULL, NULL);
    if (code == SQLITE_OK)
        code = sql_types_register(db);
    for (uint32_t i = 0; code == SQLITE_OK && i < session->catalog->count; i++) {
        struct sql_table *table = &session->catalog->tables[i];
        code = sqlite3_create_module(
            db, table->name, table->system != NULL ? &sql_system_module : &sql_rows_module, table);
    }
    return code == SQLITE_OK ? sqlite3_set_authorizer(db, authorize, session) : code;
}

/* ---- errors ---- */

/* False: the message has no room for more items. */
static bool append_item(char *error, bool is_first, const char *name) {
    const bool fits = strlen(error) + strlen(name) + LIST_RESERVE_BYTES < SQL_ERROR_BYTES;
    append(error, "%s%s", is_first ? "" : ", ", fits ? name : "...");
    return fits;
}

static void list_tables(const struct session *session) {
    append(session->error, "; the tables are ");
    for (uint32_t i = 0; i < session->catalog->count; i++)
        if (!append_item(session->error, i == 0, session->catalog->tables[i].name))
            return;
}

static void list_columns(const struct session *session) {
    for (uint32_t t = 0; t < session->catalog->count; t++) {
        const struct sql_table *table = &session->catalog->tables[t];
        if (!table->is_queried)
            continue;
        append(session->error, "; %s has the columns ", table->name);
        for (uint32_t i = 0; i < table->column_count; i++)
            if (!append_item(session->error, i == 0, table->columns[i].name))
                return;
    }
}

/* Other commands call a table "shop.Order". Returns whether the statement has such a name. */
static bool suggest_sql_name(const struct session *session) {
    for (uint32_t i = 0; i < session->catalog->stored_count; i++) {
        const struct sql_table *table = &session->catalog->tables[i];
        char dotted[2 * SCHEMA_NAME_BYTES];
        snprintf(dotted, sizeof dotted, "%s.%s", table->stored.application, table->stored.name);
        const char *found = strcasestr(session->query->sql, dotted);
        if (found == NULL || isalnum((unsigned char)found[strlen(dotted)]))
            continue;
        append(session->error, "; in SQL, %s is called %s", dotted, table->name);
        return true;
    }
    return false;
}

static bool starts_with(const char *text, const char *prefix) {
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

static enum sql_status over_memory_limit(struct session *session) {
    append(session->error, "the query needs more than %d MiB of memory", SQL_HEAP_MAX_MIB);
    return SQL_OVER_LIMIT;
}

static enum sql_status explain_failure(struct session *session, int code) {
    const char *message = sqlite3_errmsg(session->db);
    if (code == SQLITE_NOMEM)
        return over_memory_limit(session);
    if (code == SQLITE_FULL || code == SQLITE_IOERR || code == SQLITE_CANTOPEN) {
        append(session->error,
               "cannot write the query's temporary file (%s); check the space in TMPDIR, or sort "
               "fewer rows",
               message);
        return SQL_OVER_LIMIT;
    }
    if (session->denied || strstr(message, "may not be modified") != NULL)
        return refuse(session, READ_ONLY ", without pragmas or extensions");
    append(session->error, "%.500s", message);
    if (starts_with(message, "no such column"))
        list_columns(session);
    else if (starts_with(message, "no such table") && !suggest_sql_name(session))
        list_tables(session);
    else if (strstr(message, "syntax error") != NULL)
        (void)suggest_sql_name(session);
    return SQL_INVALID;
}

/* ---- the statement ---- */

static bool is_word_character(char c) {
    return isalnum((unsigned char)c) || c == '_' || c == '.' || (c & 0x80) != 0;
}

static const char *skip_past(const char *text, const char *end) {
    const char *found = strstr(text, end);
    return found != NULL ? found + strlen(end) : text + strlen(text);
}

/* SQLite reads an integer from 2^63 up as a real number, which silently equals no uint64. */
static enum sql_status check_literals(struct session *session) {
    char previous = ' ';
    for (const char *at = session->query->sql, *start; *at != '\0';) {
        uint64_t value;
        start = at++;
        if (strchr("'\"`[", *start) != NULL)
            at = skip_past(at, (const char[]){*start == '[' ? ']' : *start, '\0'});
        else if (starts_with(start, "--") || starts_with(start, "/*"))
            at = skip_past(at + 1, *start == '-' ? "\n" : "*/");
        while (is_word_character(*start) && is_word_character(*at))
            at++;
        const int length = (int)(at - start);
        if (previous != '-' && sql_uint64_parse(start, (size_t)length, &value) &&
            value > INT64_MAX) {
            append(session->error,
                   "%.*s is too large for an SQL integer; write uint64('%.*s'), or add .0 for a "
                   "rounded real number",
                   length, start, length, start);
            return SQL_INVALID;
        }
        if (!isspace((unsigned char)*start))
            previous = *start;
    }
    return SQL_OK;
}

static enum sql_status rewrite(struct session *session) {
    char *sql;
    const enum sql_status status = comparisons_rewrite(session->catalog, session->statement,
                                                       session->query, &sql, session->error);
    if (sql == NULL)
        return status == SQL_OVER_LIMIT ? over_memory_limit(session) : status;
    session->original = session->statement;
    const int code = sqlite3_prepare_v2(session->db, sql, -1, &session->statement, NULL);
    sqlite3_free(sql);
    return code == SQLITE_OK ? SQL_OK : explain_failure(session, code);
}

static enum sql_status prepare(struct session *session) {
    const char *rest;
    sqlite3_stmt *second = NULL;
    if (strlen(session->query->sql) > SQL_STATEMENT_MAX_BYTES)
        return refuse(session, "the statement is longer than 1 MiB");
    int code = sqlite3_prepare_v2(session->db, session->query->sql, -1, &session->statement, &rest);
    if (code != SQLITE_OK)
        return explain_failure(session, code);
    if (session->statement == NULL)
        return refuse(session, "the statement is empty; try: select * from maroon_tables");
    if (!sqlite3_stmt_readonly(session->statement) || sqlite3_column_count(session->statement) == 0)
        return refuse(session, READ_ONLY);
    code = sqlite3_prepare_v2(session->db, rest, -1, &second, NULL);
    const bool has_second = code != SQLITE_OK || second != NULL;
    (void)sqlite3_finalize(second);
    if (has_second)
        return refuse(session, "only one statement is allowed; remove what follows the semicolon");
    const enum sql_status status = rewrite(session);
    if (status != SQL_OK)
        return status;
    if (!params_bind(session->statement, session->query->params, session->error))
        return SQL_INVALID;
    return check_literals(session);
}

static enum sql_status write_rows(struct session *session, struct output *output) {
    const uint64_t max_rows = session->query->max_rows > 0 ? session->query->max_rows : UINT64_MAX;
    enum sql_status status = SQL_OK;
    int code = SQLITE_ROW;
    assert(sqlite3_stmt_readonly(session->statement)); /* even after the rewrite */
    for (uint64_t count = 0; status == SQL_OK; count++) {
        code = sqlite3_step(session->statement);
        if (code != SQLITE_ROW || count == max_rows)
            break;
        status = output_row(output);
    }
    if (code != SQLITE_ROW && code != SQLITE_DONE)
        return explain_failure(session, code);
    if (status == SQL_OK)
        status = output_finish(output, code == SQLITE_ROW);
    if (status == SQL_WRITE_FAILED)
        append(session->error, "cannot write the result");
    return status == SQL_OVER_LIMIT ? over_memory_limit(session) : status;
}

static enum sql_status run(struct session *session) {
    const int code = open_database(session);
    if (code != SQLITE_OK)
        return explain_failure(session, code);
    enum sql_status status = prepare(session);
    if (status != SQL_OK)
        return status;
    struct output *output =
        output_open(session->query, session->statement,
                    session->original != NULL ? session->original : session->statement);
    status = output != NULL ? write_rows(session, output) : over_memory_limit(session);
    output_close(output);
    return status;
}

enum sql_status sql_run(const struct sql_query *query, char ret_error[SQL_ERROR_BYTES]) {
    struct session session = {.query = query,
                              .catalog = sql_catalog_open(query->runtime, query->time_us),
                              .error = ret_error};
    ret_error[0] = '\0';
    const enum sql_status status =
        session.catalog != NULL ? run(&session) : over_memory_limit(&session);
    (void)sqlite3_finalize(session.statement);
    (void)sqlite3_finalize(session.original);
    const int closed = sqlite3_close(session.db);
    assert(closed == SQLITE_OK); /* no statement or cursor outlives the catalog */
    sql_catalog_close(session.catalog);
    return status;
}
