/* The rows of a CSV or TSV file, or of a query: which cells are empty, what spreadsheets did to the others, and which
 * have two readings. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/csv_guard.h"
#include "ctl/ctl.h"
#include "ctl/import/import_reader.h"
#include "proto/utf8.h"

#define ERRORS_PER_COLUMN 3 /* that are reported */

struct raw_cell {
    size_t offset, length_bytes; /* in csv.texts */
    size_t encoded_end;          /* in csv.encoded */
    bool quoted, is_null;
    enum import_origin origin;
};

/* The first cell whose reading depends on the rest of the file. */
struct doubt {
    uint64_t line; /* 0: there is none */
    size_t column;
    char value[IMPORT_QUOTED_BYTES];
    bool has_evidence; /* some cell shows how the file is written */
};

struct import_cells {
    struct import_reader *reader;
    struct import_rules number_rules; /* for the numbers of a query */
    struct import_header header;      /* its columns are borrowed */
    enum import_format format;        /* also if it was detected */
    /* The current row. */
    bool has_text, has_quoted_key, has_extra_text;
    uint64_t line;
    struct raw_cell *cells; /* one for each column */
    size_t cell_count;
    struct buffer texts, encoded;
    /* The file. */
    uint64_t unguarded, line_breaks, formulas;
    struct doubt grouped; /* a float such as 1.234; evidence: an unmistakable decimal point */
    struct doubt
        postgres;      /* a cell that PostgreSQL means differently; evidence: one of its forms */
    struct doubt *hex; /* for each column; evidence: unmistakable Base64 */
};

static char *text_of(const struct import_cells *csv, size_t column) {
    return (char *)csv->texts.bytes + csv->cells[column].offset;
}

static bool refuse(struct import_cells *csv, size_t column, const char *problem) {
    char value[IMPORT_QUOTED_BYTES];
    struct import_column *about = &csv->header.columns[column];
    if (about->errors >= ERRORS_PER_COLUMN) {
        csv->reader->errors++;
        csv->reader->error_line = csv->line;
        return false;
    }
    about->errors++;
    import_error(csv->reader, csv->line, "column %zu (%s): %s %s", column + 1, about->name,
                 import_quote(text_of(csv, column), csv->cells[column].length_bytes, value),
                 problem);
    return false;
}

static void add_doubt(const struct import_cells *csv, struct doubt *doubt, size_t column,
                      bool is_doubtful, bool is_evidence) {
    doubt->has_evidence |= is_evidence;
    if (!is_doubtful || doubt->line != 0)
        return;
    doubt->line = csv->line;
    doubt->column = column;
    (void)import_quote(text_of(csv, column), csv->cells[column].length_bytes, doubt->value);
}

/* ---- a cell ---- */

/* Whether there are backslashes, and COPY's text format could have written each of them. */
static bool has_escapes(const char *text) {
    const char *at = strchr(text, '\\');
    const bool has_backslash = at != NULL;
    while (at && at[1] && strchr("\\bfnrtv", at[1]))
        at = strchr(at + 2, '\\');
    return has_backslash && !at;
}

const char *import_format_problem(const struct import_rules *rules,
                                  const struct import_header *header, enum import_format format,
                                  const struct import_text *cell, bool is_text) {
    const bool is_tsv = format == IMPORT_FORMAT_TSV;
    if (rules->format != IMPORT_FORMAT_DETECT || header->quoted)
        return NULL;
    if (is_tsv && *cell->bytes == '"')
        return "starts with a double quote, which could be text or enclose the cell; pass --format "
               "csv if cells are quoted, and otherwise --format tsv or --format postgres-text";
    if (cell->quoted && cell->is_null && cell->length_bytes > 0 && is_text)
        return "matches --null, but is in quotes; pass --format postgres-csv to keep it as "
               "text, or --format csv";
    if (cell->quoted || cell->is_null)
        return NULL;
    if (!strcmp(cell->bytes, "\\N"))
        return is_tsv
                   ? "could be text or NULL; pass --format postgres-text or --null '\\N' for NULL, "
                     "or --format tsv for text"
                   : "could be text or NULL; pass --null '\\N' for NULL, or --format csv for text";
    const bool may_escape = is_tsv || header->delimiter == '|' || header->column_count == 1;
    if (!may_escape || !has_escapes(cell->bytes))
        return NULL;
    return is_tsv ? "has backslashes that could be escapes or text; pass --format "
                    "postgres-text or --format tsv"
                  : "has backslashes that could be escapes or text; pass --format "
                    "postgres-text or --format csv";
}

static bool check_format(struct import_cells *csv, size_t column) {
    const struct import_column *about = &csv->header.columns[column];
    const struct raw_cell *cell = &csv->cells[column];
    const struct import_text text = {text_of(csv, column), cell->length_bytes, cell->quoted,
                                     cell->is_null, cell->origin};
    /* In a column that is not imported, only a quote matters, because it may join cells. */
    if (cell->origin != IMPORT_ORIGIN_FILE ||
        (!about->field && (*text.bytes != '"' || csv->format != IMPORT_FORMAT_TSV)))
        return true;
    const char *problem =
        import_format_problem(csv->reader->rules, &csv->header, csv->format, &text,
                              about->field && import_field_is_text(about->type));
    return !problem || refuse(csv, column, problem);
}

size_t import_restore_line_breaks(char *text, size_t length_bytes) {
    size_t kept = 0;
    if (!memchr(text, '\r', length_bytes))
        return length_bytes;
    for (size_t i = 0; i <= length_bytes; i++)
        if (text[i] != '\r' || text[i + 1] != '\n')
            text[kept++] = text[i];
    return kept - 1;
}

/* Refuses a value of a query that only looks like one of the field's type. */
static bool check_origin(struct import_cells *csv, size_t column) {
    const ProtobufCFieldDescriptor *field = csv->header.columns[column].type;
    const enum import_origin origin = csv->cells[column].origin;
    const bool is_number = origin == IMPORT_ORIGIN_INTEGER || origin == IMPORT_ORIGIN_REAL;
    if (origin == IMPORT_ORIGIN_REAL && import_field_kind(field) != IMPORT_KIND_REAL)
        return refuse(csv, column,
                      "is a floating-point number, which may have been rounded or have overflowed; "
                      "compute with to_integer(), or extract JSON with ->");
    if (origin == IMPORT_ORIGIN_BLOB && !import_field_is_bytes(field))
        return refuse(csv, column, "is a blob, but the field does not hold bytes");
    return !is_number || !import_field_is_bytes(field) ||
           refuse(csv, column, "is a number, but the field holds bytes");
}

/* Sets *ret_empty if the cell leaves its field alone. */
static bool check_empty(struct import_cells *csv, size_t column, bool *ret_empty) {
    const struct import_column *about = &csv->header.columns[column];
    const struct import_rules *rules = csv->reader->rules;
    const struct raw_cell *cell = &csv->cells[column];
    const char *text = text_of(csv, column);
    const bool is_text = about->field && import_field_is_text(about->type);
    const bool is_null = cell->is_null && !(cell->quoted && import_is_postgres(rules));
    const bool is_blank =
        is_text ? cell->length_bytes == 0 : strspn(text, " ") == cell->length_bytes;
    /* Where NULL has a marker, an empty cell is empty text. */
    *ret_empty = is_null || (is_blank && !(is_text && rules->null && import_is_exact(rules)));
    add_doubt(csv, &csv->postgres, column,
              is_text && is_blank && !is_null && !cell->quoted &&
                  about->field->has_offset != SCHEMA_NOWHERE &&
                  (rules->null || csv->format == IMPORT_FORMAT_TSV),
              is_null && !strcmp(text, "\\N"));
    if (cell->quoted && is_blank && is_text) {
        const bool ambiguous = csv->header.quoted && rules->quoted_empty == IMPORT_EMPTY_UNKNOWN;
        if (ambiguous && about->field->has_offset != SCHEMA_NOWHERE)
            return refuse(csv, column,
                          "could be empty text or an unset field, because this file quotes every "
                          "cell; pass --quoted-empty text or --quoted-empty unset");
        *ret_empty = ambiguous || rules->quoted_empty == IMPORT_EMPTY_UNSET;
    }
    if (*ret_empty && about->is_key)
        return refuse(csv, column, "is empty, but the field is part of the table's key");
    if (!*ret_empty && !about->field) {
        char problem[IMPORT_PROBLEM_BYTES];
        snprintf(problem, sizeof problem,
                 "is in a column without a name; name the column, or pass --ignore-columns %zu",
                 column + 1);
        return refuse(csv, column, problem);
    }
    return true;
}

static bool check_oneof(struct import_cells *csv, size_t column) {
    const struct import_column *columns = csv->header.columns;
    for (size_t i = 0; columns[column].field->choice != 0 && i < column; i++) {
        if (!columns[i].field || columns[i].field->choice != columns[column].field->choice ||
            csv->cells[i].encoded_end == (i > 0 ? csv->cells[i - 1].encoded_end : 0))
            continue;
        char problem[IMPORT_PROBLEM_BYTES];
        snprintf(problem, sizeof problem,
                 "and column %zu (%s) are members of the same oneof; leave one of them empty",
                 i + 1, columns[i].name);
        return refuse(csv, column, problem);
    }
    return true;
}

static bool encode_cell(struct import_cells *csv, size_t column) {
    const struct import_column *about = &csv->header.columns[column];
    const struct import_rules *rules = csv->reader->rules;
    struct import_cell cell; /* not zeroed: `problem` is large, and this runs for every cell */
    bool empty = true;
    if (!check_format(csv, column) || (!about->ignored && !check_empty(csv, column, &empty)))
        return false;
    if (empty)
        return true;
    struct raw_cell *raw = &csv->cells[column];
    if (raw->origin != IMPORT_ORIGIN_FILE && !check_origin(csv, column))
        return false;
    if (csv->header.crlf && !rules->verbatim) {
        const size_t kept_bytes =
            import_restore_line_breaks(text_of(csv, column), raw->length_bytes);
        csv->line_breaks += raw->length_bytes - kept_bytes;
        raw->length_bytes = kept_bytes;
    }
    const bool is_number =
        raw->origin == IMPORT_ORIGIN_INTEGER || raw->origin == IMPORT_ORIGIN_REAL;
    cell.rules = is_number ? &csv->number_rules : rules;
    cell.reader = csv->reader;
    cell.line = csv->line;
    cell.row_type = csv->reader->table->type;
    cell.text = text_of(csv, column);
    cell.length_bytes = csv->cells[column].length_bytes;
    cell.may_be_grouped = cell.has_decimal_point = cell.may_be_hex = cell.is_base64 =
        cell.is_postgres = false;
    if (!utf8_is_valid(cell.text, cell.length_bytes))
        return refuse(csv, column, IMPORT_NOT_UTF8);
    const bool is_text = import_field_is_text(about->type);
    const bool is_bytes = is_text && import_field_is_bytes(about->type);
    /* No spreadsheet has changed a JSON string, or a cell that still had its apostrophe. */
    const bool is_intact = raw->origin == IMPORT_ORIGIN_GUARDED ||
                           (csv->format == IMPORT_FORMAT_JSONL && is_text && !is_bytes);
    if (!(is_text && (rules->verbatim || is_intact)) &&
        csv_is_error_value(cell.text, cell.length_bytes))
        return refuse(csv, column,
                      is_text
                          ? "is a spreadsheet's error value; correct the cell, pass it to --null "
                            "to leave the field empty, or pass --verbatim to keep it as text"
                          : "is a spreadsheet's error value; correct the cell, or pass it to "
                            "--null to leave the field empty");
    csv->formulas += is_text && *cell.text == '=' && !rules->verbatim && !is_intact;
    /* A query has already removed the apostrophes of text. */
    const bool has_guard = *cell.text == CSV_GUARD && !import_is_exact(rules) &&
                           (!is_text || (is_bytes && rules->bytes != IMPORT_BYTES_ESCAPE) ||
                            (raw->origin == IMPORT_ORIGIN_FILE && !rules->verbatim &&
                             csv_text_needs_guard(cell.text, cell.length_bytes)));
    if (has_guard) {
        cell.text++;
        cell.length_bytes--;
    }
    cell.guarded = has_guard || is_intact;
    const bool lost_guard = is_text && (has_guard || raw->origin == IMPORT_ORIGIN_GUARDED);
    csv->unguarded += lost_guard && !is_bytes;
    if (!import_cell_encode(&cell, about->type, &csv->encoded))
        return refuse(csv, column, cell.problem);
    add_doubt(csv, &csv->grouped, column, cell.may_be_grouped,
              cell.has_decimal_point && !is_number);
    add_doubt(csv, &csv->hex[column], column, cell.may_be_hex, cell.is_base64);
    add_doubt(csv, &csv->postgres, column, lost_guard,
              cell.is_postgres && raw->origin != IMPORT_ORIGIN_BLOB);
    return check_oneof(csv, column);
}

/* ---- a row ---- */

/* The row was not decoded: finds the cell that is the reason. */
static void blame_cell(struct import_cells *csv, const char *row_error) {
    char error[SCHEMA_ERROR_BYTES], problem[IMPORT_PROBLEM_BYTES];
    for (size_t i = 0, start = 0; i < csv->header.column_count; i++) {
        const size_t end = csv->cells[i].encoded_end;
        if (!import_row_decodes(csv->reader, csv->encoded.bytes + start, end - start, error)) {
            snprintf(problem, sizeof problem, "does not fit: %s", error);
            (void)refuse(csv, i, problem);
            return;
        }
        start = end;
    }
    import_error(csv->reader, csv->line, "%s", row_error);
}

static bool repeats_header(const struct import_cells *csv) {
    size_t named = 0;
    for (size_t i = 0; i < csv->header.column_count; i++) {
        const struct schema_field *field = csv->header.columns[i].field;
        if (field && !import_names_alike(text_of(csv, i), csv->cells[i].length_bytes, field->name))
            return false;
        named += field != NULL;
    }
    return named > 1;
}

static bool has_all_cells(struct import_cells *csv) {
    const size_t needed = import_header_width(&csv->header);
    if (csv->cell_count < needed || csv->has_extra_text) {
        import_error(csv->reader, csv->line, "the row has %zu cell%s, and the header has %zu%s",
                     csv->cell_count, csv->cell_count == 1 ? "" : "s", needed,
                     csv->has_extra_text
                         ? "; quote or escape a delimiter inside a cell, and check --format"
                         : "; add the missing cells, or delete the line");
        return false;
    }
    for (size_t i = csv->cell_count; i < csv->header.column_count; i++) {
        csv->cells[i] = (struct raw_cell){.offset = csv->texts.length_bytes};
        buffer_add(&csv->texts, "", 1);
    }
    return true;
}

static void encode_row(struct import_cells *csv) {
    char error[SCHEMA_ERROR_BYTES];
    bool valid = true;
    csv->encoded.length_bytes = 0;
    (void)buffer_reserve(&csv->encoded, 0);
    for (size_t i = 0; i < csv->header.column_count; i++) {
        valid &= encode_cell(csv, i);
        csv->cells[i].encoded_end = csv->encoded.length_bytes;
    }
    if (valid && !import_row_add(csv->reader, csv->line, csv->encoded.bytes,
                                 csv->encoded.length_bytes, error))
        blame_cell(csv, error);
}

static void read_row(struct import_cells *csv) {
    if (!has_all_cells(csv))
        return;
    if (csv->line == 1 && repeats_header(csv)) {
        import_error(csv->reader, csv->line, "the file has a header; remove --columns");
        return;
    }
    if (!import_is_postgres(csv->reader->rules) && repeats_header(csv)) {
        import_error(csv->reader, csv->line, "the header is repeated; delete this line");
        return;
    }
    encode_row(csv);
}

void import_cells_add(struct import_cells *csv, const struct import_text *text) {
    const size_t column = csv->cell_count++, offset = csv->texts.length_bytes;
    buffer_add(&csv->texts, text->bytes, text->length_bytes);
    buffer_add(&csv->texts, "", 1);
    /* PostgreSQL writes no blank rows or columns. */
    const bool has_text = import_is_postgres(csv->reader->rules) ||
                          strspn((char *)csv->texts.bytes + offset, " \t") < text->length_bytes;
    csv->has_text |= has_text;
    if (column >= csv->header.column_count) {
        csv->has_extra_text |= has_text;
        return;
    }
    csv->cells[column] =
        (struct raw_cell){offset, text->length_bytes, 0, text->quoted, text->is_null, text->origin};
    /* Only quotes can tell a key that is empty or blank from a blank row. */
    csv->has_quoted_key |= text->quoted && csv->header.columns[column].is_key;
}

void import_cells_end_row(struct import_cells *csv, uint64_t line) {
    csv->line = line;
    encode_row(csv);
    csv->cell_count = csv->texts.length_bytes = 0;
}

static void on_cell(void *user, const struct import_text *text) {
    import_cells_add(user, text);
}

static void on_row_end(void *user, uint64_t first_line) {
    struct import_cells *csv = user;
    csv->line = first_line;
    if (csv->has_text || (csv->has_quoted_key && !csv->header.quoted))
        read_row(csv);
    csv->has_text = csv->has_quoted_key = csv->has_extra_text = false;
    csv->cell_count = csv->texts.length_bytes = 0;
}

/* ---- the file ---- */

static void report_doubt(struct import_cells *csv, const struct doubt *doubt, const char *before,
                         const char *after) {
    if (doubt->line == 0)
        return;
    csv->header.columns[doubt->column].errors++;
    import_error(csv->reader, doubt->line, "column %zu (%s): %s%s%s", doubt->column + 1,
                 csv->header.columns[doubt->column].name, before, doubt->value, after);
}

static void check_doubts(struct import_cells *csv) {
    /* Where commas do not separate the cells, they may be the decimal separator. */
    if (csv->header.delimiter != ',' && !csv->grouped.has_evidence)
        report_doubt(csv, &csv->grouped, "in ",
                     ", the point could separate decimals or thousands; pass --decimal point or "
                     "--decimal comma");
    if (csv->reader->rules->format == IMPORT_FORMAT_DETECT && csv->postgres.has_evidence)
        report_doubt(csv, &csv->postgres, "",
                     " has another meaning if PostgreSQL wrote the file, as it seems; pass "
                     "--format with postgres-csv, postgres-text, csv or tsv");
    for (size_t i = 0; i < csv->header.column_count; i++)
        if (!csv->hex[i].has_evidence)
            report_doubt(csv, &csv->hex[i], "", " " IMPORT_MAY_BE_HEX);
}

struct import_cells *import_cells_open(struct import_reader *reader,
                                       const struct import_header *header,
                                       enum import_format format) {
    struct import_cells *csv = ctl_must(malloc(sizeof *csv));
    *csv = (struct import_cells){
        .reader = reader, .number_rules = *reader->rules, .header = *header, .format = format};
    csv->number_rules.decimal = '.';
    csv->cells = ctl_must(calloc(header->column_count, sizeof *csv->cells));
    csv->hex = ctl_must(calloc(header->column_count, sizeof *csv->hex));
    return csv;
}

void import_cells_close(struct import_cells *csv) {
    const struct import_reader *reader = csv->reader;
    check_doubts(csv);
    if (csv->unguarded > 0 && reader->errors == 0)
        import_note(reader,
                    "cells that lose the apostrophe that protects them in a spreadsheet: %" PRIu64
                    " (--verbatim keeps it)",
                    csv->unguarded);
    if (csv->formulas > 0 && reader->errors == 0)
        import_note(
            reader,
            "cells that look like formulas, and are imported as text with their \"=\": %" PRIu64,
            csv->formulas);
    if (csv->line_breaks > 0 && reader->errors == 0)
        import_note(reader,
                    "line breaks within cells that change from CRLF to LF: %" PRIu64
                    " (--verbatim keeps them)",
                    csv->line_breaks);
    free(csv->cells);
    free(csv->hex);
    free(csv->texts.bytes);
    free(csv->encoded.bytes);
    free(csv);
}

void import_csv_read(struct import_reader *reader) {
    struct import_header header = {0};
    if (import_header_read(reader, &header)) {
        const enum import_format format = import_split_format(reader, &header);
        struct import_cells *csv = import_cells_open(reader, &header, format);
        struct import_splitter *splitter = import_split_open(
            reader, &header, (struct import_split){format, on_cell, on_row_end, csv});
        while (import_split_next(splitter))
            continue;
        import_split_close(splitter);
        import_cells_close(csv);
    }
    free(header.columns);
}
