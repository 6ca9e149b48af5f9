/* The rows of a CSV file. libcsv splits them; it is fed one line at a time, to count the lines. */
#include <csv.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/csv_guard.h"
#include "common/text.h"
#include "ctl/ctl.h"
#include "ctl/import_reader.h"

#define ERRORS_PER_COLUMN 3 /* that are reported */
#define PARSER_BLOCK_BYTES 65536

struct raw_cell {
    size_t offset, length_bytes; /* in csv.texts */
    size_t encoded_end;          /* in csv.encoded */
    bool quoted_empty;
};

struct csv {
    struct import_reader *reader;
    struct import_header header;
    /* The current row. */
    bool in_row, has_text, has_quoted_key, has_extra_text;
    uint64_t line;
    const char *start;
    struct raw_cell *cells; /* one for each column */
    size_t cell_count;
    struct import_buffer texts, encoded;
    /* The file. */
    uint64_t unguarded, line_breaks, formulas;
    bool has_decimal_point;
    struct {
        uint64_t line;
        size_t column;
        char value[IMPORT_QUOTED_BYTES];
    } grouped; /* the first float such as 1.234 */
};

static char *text_of(const struct csv *csv, size_t column) {
    return (char *)csv->texts.bytes + csv->cells[column].offset;
}

static bool refuse(struct csv *csv, size_t column, const char *problem) {
    char value[IMPORT_QUOTED_BYTES];
    struct import_column *about = &csv->header.columns[column];
    if (about->errors >= ERRORS_PER_COLUMN) {
        csv->reader->errors++;
        return false;
    }
    about->errors++;
    import_error(csv->reader, csv->line, "column %zu (%s): %s %s", column + 1, about->name,
                 import_quote(text_of(csv, column), csv->cells[column].length_bytes, value),
                 problem);
    return false;
}

/* ---- a cell ---- */

/* A file whose lines were converted to CRLF has had the line breaks in its cells converted too. */
static void restore_line_breaks(struct csv *csv, size_t column) {
    char *text = text_of(csv, column);
    size_t *length_bytes = &csv->cells[column].length_bytes, kept = 0;
    if (!memchr(text, '\r', *length_bytes))
        return;
    for (size_t i = 0; i <= *length_bytes; i++)
        if (text[i] != '\r' || text[i + 1] != '\n')
            text[kept++] = text[i];
    csv->line_breaks += *length_bytes - (kept - 1);
    *length_bytes = kept - 1;
}

/* Sets *ret_empty if the cell leaves its field alone. */
static bool check_empty(struct csv *csv, size_t column, bool *ret_empty) {
    const struct import_column *about = &csv->header.columns[column];
    const struct import_rules *rules = csv->reader->rules;
    const struct raw_cell *cell = &csv->cells[column];
    const char *text = text_of(csv, column);
    const bool is_text = about->field && import_field_is_text(about->type);
    *ret_empty =
        (is_text ? cell->length_bytes == 0 : strspn(text, " ") == cell->length_bytes) ||
        (rules->null && cell->length_bytes == strlen(rules->null) && !strcmp(text, rules->null));
    if (cell->quoted_empty && is_text) {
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

static bool check_oneof(struct csv *csv, size_t column) {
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

static bool encode_cell(struct csv *csv, size_t column) {
    const struct import_column *about = &csv->header.columns[column];
    const struct import_rules *rules = csv->reader->rules;
    struct import_cell cell; /* not zeroed: `problem` is large, and this runs for every cell */
    bool empty = true;
    if (!about->ignored && !check_empty(csv, column, &empty))
        return false;
    if (empty)
        return true;
    if (csv->header.crlf && !rules->verbatim)
        restore_line_breaks(csv, column);
    cell.rules = rules;
    cell.row_type = csv->reader->table->type;
    cell.text = text_of(csv, column);
    cell.length_bytes = csv->cells[column].length_bytes;
    cell.may_be_grouped = cell.has_decimal_point = false;
    if (!text_is_utf8(cell.text, cell.length_bytes))
        return refuse(csv, column, IMPORT_NOT_UTF8);
    const bool is_text = import_field_is_text(about->type);
    if (!(is_text && rules->verbatim) && csv_is_error_value(cell.text, cell.length_bytes))
        return refuse(csv, column,
                      is_text
                          ? "is a spreadsheet's error value; correct the cell, pass it to --null "
                            "to leave the field empty, or pass --verbatim to keep it as text"
                          : "is a spreadsheet's error value; correct the cell, or pass it to "
                            "--null to leave the field empty");
    csv->formulas += is_text && *cell.text == '=' && !rules->verbatim;
    cell.guarded =
        *cell.text == CSV_GUARD &&
        (!is_text || (!rules->verbatim && csv_text_needs_guard(cell.text, cell.length_bytes)));
    cell.text += cell.guarded;
    cell.length_bytes -= cell.guarded;
    csv->unguarded += cell.guarded && is_text;
    if (!import_cell_encode(&cell, about->type, &csv->encoded))
        return refuse(csv, column, cell.problem);
    csv->has_decimal_point |= cell.has_decimal_point;
    if (cell.may_be_grouped && csv->grouped.line == 0) {
        csv->grouped.line = csv->line;
        csv->grouped.column = column;
        (void)import_quote(cell.text, cell.length_bytes, csv->grouped.value);
    }
    return check_oneof(csv, column);
}

/* ---- a row ---- */

/* The row was not decoded: finds the cell that is the reason. */
static void blame_cell(struct csv *csv, const char *row_error) {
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

static bool repeats_header(const struct csv *csv) {
    size_t named = 0;
    for (size_t i = 0; i < csv->header.column_count; i++) {
        const struct schema_field *field = csv->header.columns[i].field;
        if (field && !import_names_alike(text_of(csv, i), csv->cells[i].length_bytes, field->name))
            return false;
        named += field != NULL;
    }
    return named > 1;
}

/* Spreadsheets may write empty columns behind the last named one on some lines only. */
static bool has_all_cells(struct csv *csv) {
    size_t needed = csv->header.column_count;
    while (!csv->header.columns[needed - 1].field && !csv->header.columns[needed - 1].ignored)
        needed--;
    if (csv->cell_count < needed || csv->has_extra_text) {
        import_error(csv->reader, csv->line, "the row has %zu cell%s, and the header has %zu%s",
                     csv->cell_count, csv->cell_count == 1 ? "" : "s", needed,
                     csv->has_extra_text ? "; put a cell that contains the delimiter in quotes"
                                         : "; add the missing cells, or delete the line");
        return false;
    }
    for (size_t i = csv->cell_count; i < csv->header.column_count; i++) {
        csv->cells[i] = (struct raw_cell){.offset = csv->texts.length_bytes};
        import_buffer_add(&csv->texts, "", 1);
    }
    return true;
}

static void read_row(struct csv *csv) {
    char error[SCHEMA_ERROR_BYTES];
    bool valid = true;
    if (!has_all_cells(csv))
        return;
    if (repeats_header(csv)) {
        import_error(csv->reader, csv->line, "the header is repeated; delete this line");
        return;
    }
    csv->encoded.length_bytes = 0;
    (void)import_buffer_reserve(&csv->encoded, 0);
    for (size_t i = 0; i < csv->header.column_count; i++) {
        valid &= encode_cell(csv, i);
        csv->cells[i].encoded_end = csv->encoded.length_bytes;
    }
    if (valid && !import_row_add(csv->reader, csv->line, csv->encoded.bytes,
                                 csv->encoded.length_bytes, error))
        blame_cell(csv, error);
}

/* `bytes` is NULL for an empty cell without quotes. */
static void on_cell(void *bytes, size_t length_bytes, void *user) {
    struct csv *csv = user;
    const size_t column = csv->cell_count++;
    const bool has_text = bytes && strspn(bytes, " \t") < length_bytes;
    csv->has_text |= has_text;
    if (column >= csv->header.column_count) {
        csv->has_extra_text |= has_text;
        return;
    }
    csv->cells[column] =
        (struct raw_cell){csv->texts.length_bytes, length_bytes, 0, bytes && length_bytes == 0};
    /* Only quotes can tell a key that is empty or blank from a blank row. */
    csv->has_quoted_key |= bytes && !csv->has_text && csv->header.columns[column].is_key &&
                           memchr(csv->start, '"', (size_t)(csv->reader->at - csv->start));
    import_buffer_add(&csv->texts, bytes ? bytes : "", length_bytes + 1);
}

static void on_row_end(int terminator, void *user) {
    struct csv *csv = user;
    (void)terminator;
    if (csv->has_text || (csv->has_quoted_key && !csv->header.quoted))
        read_row(csv);
    csv->in_row = csv->has_text = csv->has_quoted_key = csv->has_extra_text = false;
    csv->cell_count = csv->texts.length_bytes = 0;
}

/* ---- the file ---- */

static int is_padding(unsigned char c) {
    return c == ' ';
}

static int is_never_padding(unsigned char c) {
    (void)c;
    return 0;
}

static void parse_rows(struct csv *csv, struct csv_parser *parser) {
    struct import_reader *reader = csv->reader;
    while (reader->at < reader->end) {
        const char *text = reader->at;
        if (!csv->in_row) {
            csv->in_row = true;
            csv->line = reader->line;
            csv->start = text;
        }
        (void)import_next_line(reader);
        const size_t length_bytes = (size_t)(reader->at - text);
        if ((size_t)(reader->at - csv->start) > IMPORT_RECORD_MAX_BYTES) {
            import_error(reader, csv->line,
                         "the row is longer than %u MiB; check that its quotes are closed",
                         IMPORT_RECORD_MAX_BYTES >> 20);
            return;
        }
        if (csv_parse(parser, text, length_bytes, on_cell, on_row_end, csv) != length_bytes) {
            if (csv_error(parser) != CSV_EPARSE)
                (void)ctl_must(NULL);
            import_error(reader, csv->line,
                         "column %zu: a double quote is out of place; enclose the whole cell in "
                         "double quotes, and double those inside it",
                         csv->cell_count + 1);
            return;
        }
    }
    if (csv_fini(parser, on_cell, on_row_end, csv) != 0)
        import_error(reader, csv->line, "column %zu: the cell's opening quote is never closed",
                     csv->cell_count + 1);
}

/* Where commas do not separate the cells, they may be the decimal separator. */
static void check_grouping(struct csv *csv) {
    if (csv->grouped.line != 0 && csv->header.delimiter != ',' && !csv->has_decimal_point)
        import_error(csv->reader, csv->grouped.line,
                     "column %zu (%s): in %s, the point could separate decimals or thousands; pass "
                     "--decimal point or --decimal comma",
                     csv->grouped.column + 1, csv->header.columns[csv->grouped.column].name,
                     csv->grouped.value);
}

void import_csv_read(struct import_reader *reader) {
    struct csv csv = {.reader = reader};
    struct csv_parser parser;
    if (import_header_read(reader, &csv.header)) {
        csv.cells = ctl_must(calloc(csv.header.column_count, sizeof *csv.cells));
        (void)csv_init(&parser, CSV_STRICT | CSV_STRICT_FINI | CSV_REPALL_NL | CSV_APPEND_NULL |
                                    CSV_EMPTY_IS_NULL);
        csv_set_delim(&parser, (unsigned char)csv.header.delimiter);
        csv_set_space_func(
            &parser, csv.header.padded && !reader->rules->verbatim ? is_padding : is_never_padding);
        csv_set_blk_size(&parser, PARSER_BLOCK_BYTES);
        parse_rows(&csv, &parser);
        csv_free(&parser);
        check_grouping(&csv);
    }
    if (csv.unguarded > 0 && reader->errors == 0)
        import_note(reader,
                    "cells that lose the apostrophe that protects them in a spreadsheet: %" PRIu64
                    " (--verbatim keeps it)",
                    csv.unguarded);
    if (csv.formulas > 0 && reader->errors == 0)
        import_note(
            reader,
            "cells that look like formulas, and are imported as text with their \"=\": %" PRIu64,
            csv.formulas);
    if (csv.line_breaks > 0 && reader->errors == 0)
        import_note(reader,
                    "line breaks within cells that change from CRLF to LF: %" PRIu64
                    " (--verbatim keeps them)",
                    csv.line_breaks);
    free(csv.header.columns);
    free(csv.cells);
    free(csv.texts.bytes);
    free(csv.encoded.bytes);
}
