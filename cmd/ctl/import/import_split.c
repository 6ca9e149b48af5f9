/* Splits the text after the header into rows and cells. libcsv reads the formats that have quotes; it is
 * fed one line at a time, to count the lines. */
#include <csv.h>
#include <stdlib.h>
#include <string.h>

#include "ctl/ctl.h"
#include "ctl/import/import_reader.h"

#define PARSER_BLOCK_BYTES 65536

struct import_splitter {
    struct import_reader *reader;
    struct import_split split;
    struct csv_parser parser;
    bool has_ended;
    char delimiter;
    bool padded;
    size_t column_count;
    /* The current row. */
    const char *row_start, *cell_start; /* row_start is NULL between rows */
    uint64_t line;
    size_t cell_count;
    struct buffer unescaped;
};

static size_t count_byte(const char *text, size_t length_bytes, char c) {
    size_t count = 0;
    for (size_t i = 0; i < length_bytes; i++)
        count += text[i] == c;
    return count;
}

/* Only a quoted cell can hold a tab or a line break, which gives its line another number of cells. */
enum import_format import_split_format(const struct import_reader *reader,
                                       const struct import_header *header) {
    if (reader->rules->format != IMPORT_FORMAT_DETECT)
        return reader->rules->format;
    if (header->delimiter != '\t' || header->quoted || header->padded ||
        reader->rules->quoted_empty != IMPORT_EMPTY_UNKNOWN)
        return IMPORT_FORMAT_CSV;
    const size_t named = import_header_width(header);
    for (struct import_reader rest = {.at = reader->at, .end = reader->end}; rest.at < rest.end;) {
        const char *text = rest.at;
        size_t length_bytes = import_next_line(&rest);
        if (!memchr(text, '"', length_bytes))
            continue;
        const bool has_too_few = count_byte(text, length_bytes, '\t') + 1 < named;
        while (text[length_bytes - 1] == '\t')
            length_bytes--;
        if (has_too_few || count_byte(text, length_bytes, '\t') >= header->column_count)
            return IMPORT_FORMAT_CSV;
    }
    return IMPORT_FORMAT_TSV;
}

static struct import_text text_of(const struct import_splitter *splitter, const char *bytes,
                                  size_t length_bytes) {
    const char *null = splitter->reader->rules->null;
    return (struct import_text){.bytes = bytes,
                                .length_bytes = length_bytes,
                                .is_null = null && strlen(null) == length_bytes &&
                                           !memcmp(null, bytes, length_bytes)};
}

static void end_row(struct import_splitter *splitter) {
    splitter->split.row_end(splitter->split.user, splitter->line);
    splitter->row_start = NULL;
    splitter->cell_count = 0;
}

/* ---- without quotes ---- */

/* Reads up to `most` digits, and returns their number. */
static size_t read_code(const char *at, const char *end, size_t most, int base, char *ret_byte) {
    const char *allowed = base == 8 ? "01234567" : "0123456789abcdefABCDEF";
    char digits[4] = "";
    size_t count = 0;
    for (; count < most && at + count < end && at[count] && strchr(allowed, at[count]); count++)
        digits[count] = at[count];
    if (count > 0)
        *ret_byte = (char)strtol(digits, NULL, base);
    return count;
}

/* Replaces the escapes of COPY's text format. */
static void unescape(struct import_splitter *splitter, struct import_text *text) {
    static const char LETTERS[] = "bfnrtv", CONTROLS[] = "\b\f\n\r\t\v";
    const char *at = text->bytes, *end = at + text->length_bytes;
    char *to = buffer_reserve(&splitter->unescaped, text->length_bytes);
    for (text->bytes = to; at < end; to++) {
        *to = *at++;
        if (*to != '\\' || at == end)
            continue;
        *to = *at++;
        const char *letter = memchr(LETTERS, *to, sizeof LETTERS - 1);
        if (letter)
            *to = CONTROLS[letter - LETTERS];
        else if (*to == 'x')
            at += read_code(at, end, 2, 16, to);
        else if (*to >= '0' && *to <= '7')
            at += read_code(at - 1, end, 3, 8, to) - 1;
    }
    text->length_bytes = (size_t)(to - text->bytes);
}

static void split_plain(struct import_splitter *splitter, const char *at, const char *end) {
    const bool has_escapes = splitter->split.format == IMPORT_FORMAT_POSTGRES_TEXT;
    for (;; at++) {
        if (has_escapes && at < end && *at == '\\') {
            if (++at < end)
                continue;
            if (splitter->reader->at < splitter->reader->end)
                return; /* the cell continues on the next line */
        }
        if (at < end && *at != splitter->delimiter)
            continue;
        struct import_text text =
            text_of(splitter, splitter->cell_start, (size_t)(at - splitter->cell_start));
        if (has_escapes && !text.is_null)
            unescape(splitter, &text);
        splitter->split.cell(splitter->split.user, &text);
        if (at == end)
            break;
        splitter->cell_start = at + 1;
    }
    end_row(splitter);
}

/* ---- with quotes ---- */

/* libcsv does not report whether a cell had quotes, so this follows it through the text. */
static void on_cell(void *bytes, size_t length_bytes, void *user) {
    struct import_splitter *splitter = user;
    struct import_text text = text_of(splitter, length_bytes ? bytes : "", length_bytes);
    const char *at = splitter->cell_start, *end = splitter->reader->at;
    while (splitter->padded && at < end && *at == ' ' && *at != splitter->delimiter)
        at++;
    text.quoted = at < end && *at == '"';
    size_t raw_bytes =
        length_bytes + (text.quoted ? 2 + count_byte(text.bytes, length_bytes, '"') : 0);
    at = raw_bytes < (size_t)(end - at)
             ? memchr(at + raw_bytes, splitter->delimiter, (size_t)(end - at) - raw_bytes)
             : NULL;
    splitter->cell_start = at ? at + 1 : end;
    splitter->cell_count++;
    splitter->split.cell(splitter->split.user, &text);
}

/* Whether quotes have joined several lines that each look like a row. */
static bool joins_rows(const struct import_splitter *splitter) {
    struct import_reader row = {.at = splitter->row_start, .end = splitter->reader->at};
    if (!row.at || splitter->reader->line - splitter->line < 2)
        return false;
    while (row.at < row.end) {
        const char *text = row.at;
        const size_t length_bytes = import_next_line(&row);
        if (length_bytes > 0 &&
            count_byte(text, length_bytes, splitter->delimiter) + 1 != splitter->column_count)
            return false;
    }
    return true;
}

static void on_row_end(int terminator, void *user) {
    const struct import_splitter *splitter = user;
    (void)terminator;
    /* A file with commas always quotes. */
    if (splitter->reader->rules->format == IMPORT_FORMAT_DETECT && splitter->delimiter != ',' &&
        joins_rows(splitter))
        import_error(splitter->reader, splitter->line,
                     "double quotes join this line with others that look like rows; pass --format "
                     "csv if they are one row, or --format tsv if the quotes are text");
    end_row(user);
}

static int is_padding(unsigned char c) {
    return c == ' ';
}

static int is_never_padding(unsigned char c) {
    (void)c;
    return 0;
}

static void refuse_quote(const struct import_splitter *splitter, const char *problem) {
    import_error(splitter->reader, splitter->line,
                 "column %zu: %s. If the file does not quote its cells, pass --format tsv or "
                 "--format postgres-text",
                 splitter->cell_count + 1, problem);
}

/* ---- the lines ---- */

/* pg_dump ends a table's rows with this line. */
static bool is_end_marker(struct import_reader *reader, const char *text, size_t length_bytes) {
    const size_t rest_bytes = (size_t)(reader->end - reader->at);
    if (!import_is_postgres(reader->rules) || length_bytes != 2 || memcmp(text, "\\.", 2) != 0)
        return false;
    if (import_blank_bytes(reader->at, rest_bytes) < rest_bytes)
        import_error(reader, reader->line - 1,
                     "\\. ends the rows, but more text follows; delete one or the other");
    return true;
}

static bool split_line(struct import_splitter *splitter) {
    struct import_reader *reader = splitter->reader;
    struct csv_parser *parser = &splitter->parser;
    if (reader->at == reader->end) {
        if (csv_fini(parser, on_cell, on_row_end, splitter) != 0)
            refuse_quote(splitter, "the cell's opening quote is never closed");
        return false;
    }

    const char *text = reader->at;
    const size_t length_bytes = import_next_line(reader), whole_bytes = (size_t)(reader->at - text);
    if (!splitter->row_start) {
        splitter->row_start = splitter->cell_start = text;
        splitter->line = reader->line - 1;
        if (is_end_marker(reader, text, length_bytes))
            return false;
    }
    if ((size_t)(reader->at - splitter->row_start) > IMPORT_RECORD_MAX_BYTES) {
        import_error(reader, splitter->line,
                     "the row is longer than %u MiB; check that its quotes are closed",
                     IMPORT_RECORD_MAX_BYTES >> 20);
        return false;
    }
    /* libcsv reports no cell for an empty line. */
    if (import_has_no_quotes(splitter->split.format) ||
        (length_bytes == 0 && splitter->row_start == text)) {
        split_plain(splitter, text, text + length_bytes);
    } else if (csv_parse(parser, text, whole_bytes, on_cell, on_row_end, splitter) != whole_bytes) {
        if (csv_error(parser) != CSV_EPARSE)
            (void)ctl_must(NULL);
        refuse_quote(splitter, "a double quote is out of place; enclose the whole cell in "
                               "double quotes, and double those inside it");
        return false;
    }
    return true;
}

bool import_split_next(struct import_splitter *splitter) {
    if (!splitter->has_ended)
        splitter->has_ended = !split_line(splitter);
    return !splitter->has_ended;
}

struct import_splitter *import_split_open(struct import_reader *reader,
                                          const struct import_header *header,
                                          struct import_split split) {
    struct import_splitter *splitter = ctl_must(malloc(sizeof *splitter));
    *splitter = (struct import_splitter){.reader = reader,
                                         .split = split,
                                         .delimiter = header->delimiter,
                                         .column_count = header->column_count,
                                         .padded = header->padded && !reader->rules->verbatim};
    struct csv_parser *parser = &splitter->parser;
    (void)csv_init(parser, CSV_STRICT | CSV_STRICT_FINI | CSV_REPALL_NL);
    csv_set_delim(parser, (unsigned char)header->delimiter);
    csv_set_space_func(parser, splitter->padded ? is_padding : is_never_padding);
    csv_set_blk_size(parser, PARSER_BLOCK_BYTES);
    return splitter;
}

void import_split_close(struct import_splitter *splitter) {
    if (!splitter)
        return;
    csv_free(&splitter->parser);
    free(splitter->unescaped.bytes);
    free(splitter);
}
