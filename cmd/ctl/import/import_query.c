#include "ctl/import/import_query.h"

#include <inttypes.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/text.h"
#include "ctl/ctl.h"
#include "transcode/plan.h"

struct run {
    struct import_source *source;
    sqlite3_stmt *statement;
    struct import_header result;
    int line_column; /* of the result; -1: there is none */
    struct import_cells *cells;
    struct buffer text;
};

/* ---- the database ---- */

static int authorize(void *user, int action, const char *first, const char *second,
                     const char *database, const char *trigger) {
    struct import_source *source = user;
    (void)database, (void)trigger;
    if (action == SQLITE_SELECT || action == SQLITE_READ)
        return SQLITE_OK;
    /* SQLite prepares such writes, and never runs them, when it connects a virtual table. */
    if ((action == SQLITE_UPDATE || action == SQLITE_INSERT) && strcmp(first, "sqlite_master") == 0)
        return SQLITE_IGNORE;
    const char *reason = action == SQLITE_FUNCTION ? import_strict_function(second) : NULL;
    if (action == SQLITE_FUNCTION && !reason)
        return SQLITE_OK;
    if (reason && source->reader->errors == 0)
        import_error(source->reader, 0, "--query: %.60s() %s", second, reason);
    return SQLITE_DENY;
}

sqlite3 *import_query_open(struct import_source *source) {
    static const char *kept_modules[] = {"json_each", "json_tree", NULL};
    sqlite3 *db = NULL;
    if (sqlite3_open_v2(":memory:", &db, SQLITE_OPEN_READONLY | SQLITE_OPEN_NOMUTEX, NULL) !=
        SQLITE_OK)
        return ctl_must(NULL);
    (void)sqlite3_db_config(db, SQLITE_DBCONFIG_DEFENSIVE, 1, NULL);
    /* Otherwise a misspelled "column" would silently be a string. */
    (void)sqlite3_db_config(db, SQLITE_DBCONFIG_DQS_DML, 0, NULL);
    (void)sqlite3_limit(db, SQLITE_LIMIT_ATTACHED, 0);
    (void)sqlite3_limit(db, SQLITE_LIMIT_LENGTH, 2 * IMPORT_RECORD_MAX_BYTES);
    (void)sqlite3_drop_modules(db, kept_modules);
    const bool is_ready =
        sqlite3_exec(db, "PRAGMA temp_store = FILE", NULL, NULL, NULL) == SQLITE_OK &&
        import_source_register(source, db) == SQLITE_OK &&
        import_functions_register(source, db) == SQLITE_OK &&
        sqlite3_set_authorizer(db, authorize, source) == SQLITE_OK;
    return ctl_must(is_ready ? db : NULL);
}

/* ---- the statement ---- */

static void refuse_syntax(const struct import_source *source, sqlite3 *db) {
    char names[IMPORT_PROBLEM_BYTES] = "";
    for (size_t i = 0; i < source->header.column_count; i++) {
        char name[IMPORT_QUOTED_BYTES + 2];
        snprintf(name, sizeof name, "[%s]", source->header.columns[i].sql_name);
        import_list_append(names, name);
    }
    import_error(source->reader, 0, "--query: %.200s. The table `file` has the columns %s",
                 sqlite3_errmsg(db), names);
}

static bool prepare(struct run *run, sqlite3 *db, const char *sql) {
    struct import_reader *reader = run->source->reader;
    sqlite3_stmt *second = NULL;
    const char *rest = "";
    const int code = sqlite3_prepare_v2(db, sql, -1, &run->statement, &rest);
    if (reader->errors > 0) /* the authorizer has refused a function */
        return false;
    if (code != SQLITE_OK && code != SQLITE_AUTH) {
        refuse_syntax(run->source, db);
        return false;
    }

    const bool is_one_select =
        run->statement && sqlite3_stmt_readonly(run->statement) &&
        !sqlite3_stmt_isexplain(run->statement) && sqlite3_column_count(run->statement) > 0 &&
        sqlite3_prepare_v2(db, rest, -1, &second, NULL) == SQLITE_OK && !second;
    (void)sqlite3_finalize(second);
    const char *reason = is_one_select ? NULL : "it must be one SELECT, without recursion";
    if (is_one_select && !reader->is_partial)
        reason = import_strict_query(run->source, sqlite3_sql(run->statement));
    if (reason)
        import_error(reader, 0, "--query: %s", reason);
    return !reason;
}

static bool bind_result(struct run *run) {
    const struct import_source *source = run->source;
    struct import_reader *reader = source->reader;
    const int count = sqlite3_column_count(run->statement);
    run->result = source->header;
    run->result.crlf = false;
    run->result.column_count = 0;
    run->result.columns = ctl_must(calloc((size_t)count, sizeof *run->result.columns));
    for (int i = 0; i < count; i++) {
        const char *name = ctl_must((void *)(uintptr_t)sqlite3_column_name(run->statement, i));
        const size_t original = import_source_find(source, name);
        const bool is_field = import_find_field(reader->table->type, name, strlen(name)) != NULL;
        const bool is_line = !is_field && original == 0 &&
                             (strcasecmp(name, "line") == 0 || strcasecmp(name, "rowid") == 0);
        /* `SELECT *` returns the empty columns that spreadsheets add. */
        const bool is_unnamed =
            !is_field && original > 0 && source->header.columns[original - 1].is_unnamed;
        if (is_line)
            run->line_column = i;
        run->result.columns[i].ignored = is_line;
        import_header_add_result(reader, &run->result, name, !is_line && !is_unnamed);
    }
    if (!reader->is_partial && reader->errors == 0)
        import_header_check_fields(reader, &run->result, 0);
    return reader->errors == 0;
}

/* ---- a row ---- */

static bool holds_any_json(const struct import_table *table, const struct import_column *column) {
    const struct plan_type *row = &plan_of(table->type)->types[0];
    const struct plan_type *type = row->fields[plan_field_index(row, column->type->id)].type;
    return type && type->kind == PLAN_VALUE && column->type->label != PROTOBUF_C_LABEL_REPEATED;
}

/* Writes a value as the cell that has the same meaning. */
static struct import_text cell_of(struct run *run, int position) {
    const struct import_column *column = &run->result.columns[position];
    sqlite3_value *value = sqlite3_column_value(run->statement, position);
    const int storage = sqlite3_value_type(value);
    const unsigned subtype = sqlite3_value_subtype(value);
    struct import_text cell = {.bytes = "", .origin = IMPORT_ORIGIN_TEXT};
    if (storage == SQLITE_NULL) {
        cell.is_null = true;
    } else if (storage == SQLITE_FLOAT) {
        char *text = buffer_reserve(&run->text, IMPORT_NUMBER_BYTES);
        (void)import_real_write(sqlite3_value_double(value), text);
        cell = (struct import_text){text, strlen(text), .origin = IMPORT_ORIGIN_REAL};
    } else if (storage == SQLITE_BLOB) {
        const size_t bytes = (size_t)sqlite3_value_bytes(value);
        char *text = buffer_reserve(&run->text, 2 * bytes + 3);
        text[0] = '\\';
        text[1] = 'x';
        (void)sodium_bin2hex(text + 2, 2 * bytes + 1, sqlite3_value_blob(value), bytes);
        cell = (struct import_text){text, 2 * bytes + 2, .origin = IMPORT_ORIGIN_BLOB};
    } else {
        cell.bytes = ctl_must((void *)(uintptr_t)sqlite3_value_text(value));
        cell.length_bytes = (size_t)sqlite3_value_bytes(value);
        cell.quoted = true;
        if (storage == SQLITE_INTEGER)
            cell.origin = IMPORT_ORIGIN_INTEGER;
        else if (subtype == IMPORT_SUBTYPE_GUARDED)
            cell.origin = IMPORT_ORIGIN_GUARDED;
    }

    /* A Value holds JSON, in which the string "1" is not the number 1. */
    if (subtype == IMPORT_SUBTYPE_STRING && column->type &&
        holds_any_json(run->source->reader->table, column)) {
        char *text = buffer_reserve(&run->text, TEXT_ESCAPED_MAX(cell.length_bytes) + 2);
        cell.length_bytes = text_escape(text + 1, cell.bytes, cell.length_bytes) + 2;
        text[0] = text[cell.length_bytes - 1] = '"';
        cell.bytes = text;
    }
    return cell;
}

static uint64_t line_of_row(const struct run *run) {
    if (run->line_column < 0)
        return import_source_line(run->source);
    const bool is_integer = sqlite3_column_type(run->statement, run->line_column) == SQLITE_INTEGER;
    const int64_t line = is_integer ? sqlite3_column_int64(run->statement, run->line_column) : 0;
    return line > 0 ? (uint64_t)line : 0;
}

/* Returns the number of rows. */
static uint64_t read_rows(struct run *run, sqlite3 *db) {
    struct import_reader *reader = run->source->reader;
    uint64_t rows = 0, errors_before = reader->errors;
    int code;
    while ((code = sqlite3_step(run->statement)) == SQLITE_ROW) {
        const uint64_t line = line_of_row(run);
        if (line == 0 && reader->errors == 0)
            import_error(reader, 0,
                         "--query: the rows of a query that sorts, groups or has a window must "
                         "name their line, "
                         "for messages; add `rowid` or `min(rowid) AS rowid` to the result");
        if (line == 0)
            return rows;
        /* A value that has been refused is NULL here, which would only cause more errors. */
        const bool is_refused = reader->errors > errors_before && reader->error_line == line;
        if (!is_refused) {
            for (size_t i = 0; i < run->result.column_count; i++) {
                const struct import_text cell = cell_of(run, (int)i);
                import_cells_add(run->cells, &cell);
            }
            import_cells_end_row(run->cells, line);
        }
        errors_before = reader->errors;
        rows++;
    }
    if (code != SQLITE_DONE)
        import_error(reader, import_source_line(run->source), "--query: %.300s",
                     sqlite3_errmsg(db));
    return rows;
}

void import_query_run(struct import_source *source, sqlite3 *db, const char *sql,
                      bool *ret_refused) {
    struct import_reader *reader = source->reader;
    struct run run = {.source = source, .line_column = -1};
    if (prepare(&run, db, sql) && bind_result(&run)) {
        run.cells = import_cells_open(reader, &run.result, source->format);
        const uint64_t rows = read_rows(&run, db);
        import_cells_close(run.cells);
        if (rows != source->rows_read && reader->errors == 0)
            import_note(reader,
                        "rows that the query read: %" PRIu64 "; rows that it returned: %" PRIu64,
                        source->rows_read, rows);
        for (size_t i = 0; ret_refused && i < run.result.column_count; i++)
            ret_refused[i] = run.result.columns[i].errors > 0;
    }
    (void)sqlite3_finalize(run.statement);
    free(run.result.columns);
    free(run.text.bytes);
}

void import_query_read(struct import_reader *reader, bool is_json) {
    struct import_source source;
    if (import_source_open(reader, is_json, &source)) {
        sqlite3 *db = import_query_open(&source);
        import_query_run(&source, db, reader->rules->query, NULL);
        (void)sqlite3_close(db);
    }
    import_source_close(&source);
}
