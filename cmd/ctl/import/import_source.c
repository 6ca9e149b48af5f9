#include "ctl/import/import_source.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/csv_guard.h"
#include "ctl/ctl.h"
#include "proto/utf8.h"
#include "transcode/json_read.h"

#define COLUMNS_MAX 1990 /* SQLite allows 2,000 */

struct cell {
    size_t offset, length_bytes; /* in scan.texts */
    bool is_set, quoted, is_null;
    unsigned subtype;
};

struct table {
    sqlite3_vtab base;
    struct import_source *source;
};

struct import_scan {
    sqlite3_vtab_cursor base;
    struct import_source *source;
    struct import_scan *next;
    struct import_splitter *splitter;
    const char *at; /* the reader's position, which all scans share */
    uint64_t next_line, rows;
    /* The current row. */
    uint64_t line; /* 0: there is none */
    struct cell *cells;
    size_t cell_count;
    struct buffer texts;
    bool has_text, has_extra_text;
    char problem[IMPORT_PROBLEM_BYTES]; /* of a malformed row, until the query reads a cell of it */
};

static void set_cell(struct import_scan *scan, size_t column, const struct import_text *text) {
    scan->cells[column] = (struct cell){.offset = scan->texts.length_bytes,
                                        .length_bytes = text->length_bytes,
                                        .is_set = true,
                                        .quoted = text->quoted,
                                        .is_null = text->is_null};
    buffer_add(&scan->texts, text->bytes, text->length_bytes);
    buffer_add(&scan->texts, "", 1);
}

static void clear_cells(struct import_scan *scan) {
    memset(scan->cells, 0, scan->source->header.column_count * sizeof *scan->cells);
    scan->problem[0] = '\0';
}

static void clear_row(struct import_scan *scan) {
    clear_cells(scan);
    scan->line = scan->cell_count = scan->texts.length_bytes = 0;
    scan->has_text = scan->has_extra_text = false;
}

/* ---- CSV ---- */

static void on_cell(void *user, const struct import_text *text) {
    struct import_scan *scan = user;
    const size_t column = scan->cell_count++;
    const bool has_text = import_is_postgres(scan->source->reader->rules) ||
                          import_blank_bytes(text->bytes, text->length_bytes) < text->length_bytes;
    scan->has_text |= has_text || (text->quoted && !scan->source->header.quoted);
    if (column < scan->source->header.column_count)
        set_cell(scan, column, text);
    else
        scan->has_extra_text |= has_text;
}

static bool repeats_header(const struct import_scan *scan, size_t named) {
    for (size_t i = 0; i < named; i++) {
        const struct import_column *column = &scan->source->header.columns[i];
        if (!column->is_unnamed &&
            !import_names_alike(scan->texts.text + scan->cells[i].offset,
                                scan->cells[i].length_bytes, column->sql_name))
            return false;
    }
    return named > 1 && !scan->source->header.columns[0].is_unnamed;
}

static void on_row_end(void *user, uint64_t first_line) {
    struct import_scan *scan = user;
    const size_t named = import_header_width(&scan->source->header);
    if (scan->line != 0) /* the second half of a CRLF */
        return;
    if (!scan->has_text) {
        clear_row(scan);
        return;
    }
    scan->line = first_line;
    if (scan->cell_count < named || scan->has_extra_text)
        snprintf(scan->problem, sizeof scan->problem,
                 "the row has %zu cell%s, and the header has %zu", scan->cell_count,
                 scan->cell_count == 1 ? "" : "s", named);
    else if (repeats_header(scan, named))
        snprintf(scan->problem, sizeof scan->problem, "the header is repeated");
}

/* Undoes what a spreadsheet or an export did to the text. */
static void result_csv(const struct import_scan *scan, size_t column, sqlite3_context *context) {
    const struct import_source *source = scan->source;
    const struct import_rules *rules = source->reader->rules;
    const struct cell *cell = &scan->cells[column];
    const char *text = scan->texts.text + cell->offset;
    const char *problem =
        import_format_problem(rules, &source->header, source->format,
                              &(struct import_text){.bytes = text,
                                                    .length_bytes = cell->length_bytes,
                                                    .quoted = cell->quoted,
                                                    .is_null = cell->is_null},
                              true);
    if (!problem && !utf8_is_valid(text, cell->length_bytes))
        problem = IMPORT_NOT_UTF8;
    if (problem) {
        char value[IMPORT_QUOTED_BYTES];
        import_error(source->reader, scan->line, "column %zu (%s): %s %s", column + 1,
                     source->header.columns[column].name,
                     import_quote(text, cell->length_bytes, value), problem);
        return;
    }

    /* Where NULL has a marker, an empty cell is empty text. */
    const bool may_be_empty_text = cell->quoted ? rules->quoted_empty != IMPORT_EMPTY_UNSET
                                                : rules->null && import_is_exact(rules);
    if ((cell->is_null && !(cell->quoted && import_is_postgres(rules))) ||
        (cell->length_bytes == 0 && !may_be_empty_text))
        return;
    char *copy = ctl_must(malloc(cell->length_bytes + 1));
    const bool is_guarded =
        !rules->verbatim && *text == CSV_GUARD && csv_text_needs_guard(text, cell->length_bytes);
    size_t length_bytes = cell->length_bytes - (is_guarded ? 1 : 0);
    memcpy(copy, is_guarded ? text + 1 : text, length_bytes + 1);
    if (source->header.crlf && !rules->verbatim)
        length_bytes = import_restore_line_breaks(copy, length_bytes);
    sqlite3_result_text64(context, copy, length_bytes, free, SQLITE_UTF8);
    if (is_guarded)
        sqlite3_result_subtype(context, IMPORT_SUBTYPE_GUARDED);
}

/* ---- JSON lines ---- */

/* In valid JSON, returns the first of `stops` that is outside strings, objects and arrays. */
static const char *find_outside(const char *at, const char *stops) {
    for (int depth = 0; depth > 0 || !strchr(stops, *at); at++) {
        if (*at == '{' || *at == '[')
            depth++;
        else if (*at == '}' || *at == ']')
            depth--;
        else if (*at == '"')
            for (at++; *at != '"'; at++)
                at += *at == '\\' ? 1 : 0;
    }
    return at;
}

/* Strings come from the tree. All other values keep the text that they have in the line. */
static void set_members(struct import_scan *scan, json_t *object, const char *line) {
    const char *null = scan->source->reader->rules->null, *name;
    const char *at = find_outside(line, "{") + 1;
    json_t *value;
    json_object_foreach(object, name, value) {
        const char *start = find_outside(at, ":") + 1;
        start += strspn(start, " \t");
        at = find_outside(start, ",} \t");
        struct import_text text = {.bytes = start, .length_bytes = (size_t)(at - start)};
        const bool is_string = *start == '"';
        if (is_string)
            text.bytes = json_read_string(value, &text.length_bytes);
        /* --null null means JSON's own word, and no string. */
        const bool matches_null = null && strcmp(null, "null") != 0 &&
                                  strlen(null) == text.length_bytes &&
                                  memcmp(null, text.bytes, text.length_bytes) == 0;
        const json_t *position = json_object_get(scan->source->positions, name);
        if (json_is_null(value) || matches_null || !position)
            continue;
        const size_t column = (size_t)json_integer_value(position);
        set_cell(scan, column, &text);
        scan->cells[column].subtype = is_string ? IMPORT_SUBTYPE_STRING : IMPORT_SUBTYPE_JSON;
    }
}

static bool read_json_line(struct import_scan *scan) {
    struct import_reader *reader = scan->source->reader;
    const char *text = reader->at;
    if (reader->at == reader->end)
        return false;
    const size_t length_bytes = import_next_line(reader);
    if (import_blank_bytes(text, length_bytes) == length_bytes)
        return true;
    scan->line = reader->line - 1;
    json_t *object = import_json_parse(text, length_bytes, scan->problem);
    if (object)
        set_members(scan, object, text);
    json_decref(object);
    return true;
}

/* A member may be missing from any line, so this reads them all. Scans report the invalid lines. */
static bool find_members(struct import_source *source) {
    struct import_reader *reader = source->reader, rest = {.at = reader->at, .end = reader->end};
    struct import_header *header = &source->header;
    bool used[CTL_LIST_BYTES] = {false};
    header->delimiter = ',';
    header->columns = ctl_must(calloc(COLUMNS_MAX + 1, sizeof *header->columns));
    source->positions = ctl_must(json_object());
    while (rest.at < rest.end && header->column_count <= COLUMNS_MAX) {
        char problem[IMPORT_PROBLEM_BYTES];
        const char *text = rest.at, *name;
        json_t *object = import_json_parse(text, import_next_line(&rest), problem), *value;
        json_object_foreach(object, name, value) {
            if (json_object_get(source->positions, name) || header->column_count > COLUMNS_MAX)
                continue;
            (void)json_object_set_new(source->positions, name,
                                      json_integer((json_int_t)header->column_count));
            header->columns[header->column_count].ignored = import_json_ignores(reader, name, used);
            import_header_add_name(header, name, strlen(name));
        }
        json_decref(object);
    }
    return import_json_check_flags(reader) && import_json_check_ignored(reader, used);
}

/* ---- the table ---- */

static int table_connect(sqlite3 *db, void *user, int count, const char *const *arguments,
                         sqlite3_vtab **ret_table, char **ret_error) {
    struct import_source *source = user;
    sqlite3_str *sql = sqlite3_str_new(db);
    (void)count, (void)arguments, (void)ret_error;
    sqlite3_str_appendall(sql, "CREATE TABLE file(");
    for (size_t i = 0; i < source->header.column_count; i++)
        sqlite3_str_appendf(sql, "\"%w\" TEXT%s,", source->header.columns[i].sql_name,
                            source->header.columns[i].ignored ? " HIDDEN" : "");
    /* If the file has its own column `line`, only the rowid has the line. */
    sqlite3_str_appendf(sql, "\"%s\" INTEGER HIDDEN)",
                        import_source_find(source, "line") ? "" : "line");
    char *text = ctl_must(sqlite3_str_finish(sql));
    const int code = sqlite3_declare_vtab(db, text);
    sqlite3_free(text);
    if (code != SQLITE_OK)
        return code;

    struct table *table = ctl_must(calloc(1, sizeof *table));
    table->source = source;
    *ret_table = &table->base;
    return SQLITE_OK;
}

static int table_disconnect(sqlite3_vtab *table) {
    free(table);
    return SQLITE_OK;
}

/* Rows are in the order of their lines, so sorting by `line` costs nothing. */
static int table_plan(sqlite3_vtab *table, sqlite3_index_info *plan) {
    const size_t line_column = ((struct table *)table)->source->header.column_count;
    if (plan->nOrderBy == 1 && !plan->aOrderBy[0].desc)
        plan->orderByConsumed =
            plan->aOrderBy[0].iColumn < 0 || (size_t)plan->aOrderBy[0].iColumn == line_column;
    return SQLITE_OK;
}

static int scan_open(sqlite3_vtab *table, sqlite3_vtab_cursor **ret_cursor) {
    struct import_scan *scan = ctl_must(calloc(1, sizeof *scan)), **link;
    scan->source = ((struct table *)table)->source;
    scan->cells = ctl_must(calloc(scan->source->header.column_count + 1, sizeof *scan->cells));
    for (link = &scan->source->scans; *link;)
        link = &(*link)->next;
    *link = scan;
    *ret_cursor = &scan->base;
    return SQLITE_OK;
}

static int scan_close(sqlite3_vtab_cursor *cursor) {
    struct import_scan *scan = (struct import_scan *)cursor, **link;
    for (link = &scan->source->scans; *link != scan;)
        link = &(*link)->next;
    *link = scan->next;
    import_split_close(scan->splitter);
    free(scan->cells);
    free(scan->texts.bytes);
    free(scan);
    return SQLITE_OK;
}

static int scan_next(sqlite3_vtab_cursor *cursor) {
    struct import_scan *scan = (struct import_scan *)cursor;
    struct import_source *source = scan->source;
    struct import_reader *reader = source->reader;
    clear_row(scan);
    if (reader->errors > source->errors_max ||
        (source->rows_max > 0 && scan->rows == source->rows_max))
        return SQLITE_OK;

    reader->at = scan->at;
    reader->line = scan->next_line;
    for (bool has_more = true; has_more && scan->line == 0;)
        has_more = source->is_json ? read_json_line(scan) : import_split_next(scan->splitter);
    scan->at = reader->at;
    scan->next_line = reader->line;
    if (scan->line != 0)
        scan->rows++;
    if (scan->rows > source->rows_read)
        source->rows_read = scan->rows;
    return SQLITE_OK;
}

static int scan_start(sqlite3_vtab_cursor *cursor, int plan, const char *plan_text, int count,
                      sqlite3_value **arguments) {
    struct import_scan *scan = (struct import_scan *)cursor;
    struct import_source *source = scan->source;
    (void)plan, (void)plan_text, (void)count, (void)arguments;
    if (!source->is_json) {
        import_split_close(scan->splitter);
        scan->splitter =
            import_split_open(source->reader, &source->header,
                              (struct import_split){source->format, on_cell, on_row_end, scan});
    }
    scan->at = source->start;
    scan->next_line = source->start_line;
    scan->rows = 0;
    return scan_next(cursor);
}

static int scan_has_ended(sqlite3_vtab_cursor *cursor) {
    return ((struct import_scan *)cursor)->line == 0;
}

static int scan_rowid(sqlite3_vtab_cursor *cursor, sqlite3_int64 *ret_rowid) {
    *ret_rowid = (sqlite3_int64)((struct import_scan *)cursor)->line;
    return SQLITE_OK;
}

static int scan_column(sqlite3_vtab_cursor *cursor, sqlite3_context *context, int position) {
    struct import_scan *scan = (struct import_scan *)cursor;
    const struct import_source *source = scan->source;
    const struct cell *cell = &scan->cells[position];
    if ((size_t)position == source->header.column_count) {
        sqlite3_result_int64(context, (sqlite3_int64)scan->line);
    } else if (scan->problem[0]) {
        import_error(source->reader, scan->line,
                     "%s; correct the line, or skip it with WHERE rowid <> %llu", scan->problem,
                     (unsigned long long)scan->line);
        clear_cells(scan);
    } else if (cell->is_set && source->is_json) {
        sqlite3_result_text64(context, scan->texts.text + cell->offset, cell->length_bytes,
                              SQLITE_TRANSIENT, SQLITE_UTF8);
        sqlite3_result_subtype(context, cell->subtype);
    } else if (cell->is_set) {
        result_csv(scan, (size_t)position, context);
    }
    return SQLITE_OK;
}

/* ---- the source ---- */

int import_source_register(struct import_source *source, sqlite3 *db) {
    static const sqlite3_module MODULE = {.xConnect = table_connect,
                                          .xBestIndex = table_plan,
                                          .xDisconnect = table_disconnect,
                                          .xOpen = scan_open,
                                          .xClose = scan_close,
                                          .xFilter = scan_start,
                                          .xNext = scan_next,
                                          .xEof = scan_has_ended,
                                          .xColumn = scan_column,
                                          .xRowid = scan_rowid};
    return sqlite3_create_module(db, "file", &MODULE, source);
}

uint64_t import_source_line(const struct import_source *source) {
    for (const struct import_scan *scan = source->scans; scan; scan = scan->next)
        if (scan->line != 0)
            return scan->line;
    return 0;
}

size_t import_source_find(const struct import_source *source, const char *name) {
    for (size_t i = 0; i < source->header.column_count; i++)
        if (strcasecmp(source->header.columns[i].sql_name, name) == 0)
            return i + 1;
    return 0;
}

bool import_source_open(struct import_reader *reader, bool is_json,
                        struct import_source *ret_source) {
    *ret_source = (struct import_source){.reader = reader,
                                         .is_json = is_json,
                                         .format = IMPORT_FORMAT_JSONL,
                                         .errors_max = UINT64_MAX};
    if (!(is_json ? find_members(ret_source) : import_header_read(reader, &ret_source->header)))
        return false;
    if (ret_source->header.column_count > COLUMNS_MAX) {
        import_error(reader, 0, "the file has more than %d columns, which a query cannot read",
                     COLUMNS_MAX);
        return false;
    }
    if (!is_json)
        ret_source->format = import_split_format(reader, &ret_source->header);
    ret_source->start = reader->at;
    ret_source->start_line = reader->line;
    return true;
}

void import_source_close(struct import_source *source) {
    json_decref(source->positions);
    free(source->header.columns);
}
