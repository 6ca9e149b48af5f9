#include "sql/output.h"

#include <float.h>
#include <inttypes.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "common/csv_guard.h"
#include "common/text.h"
#include "proto/utf8.h"
#include "sql/json_integers.h"
#include "sql/types.h"
#include "transcode/json_read.h"
#include "transcode/json_write.h"

#define FLUSH_BYTES (64 << 10)
#define ESCAPE_CHUNK_BYTES 4096
#define UTF8_MAX_BYTES 4
#define JSON_EXACT_MAX (INT64_C(1) << 53)
/* A table's columns are as wide as its first rows need, but a long cell does not widen them further. */
#define SAMPLE_ROWS 1000
#define SAMPLE_BYTES (1 << 20)
#define WIDTH_MAX 64

struct output_column {
    enum sql_type type;
    char *json_name; /* quoted */
    size_t width;
    bool is_numeric;
};

struct output {
    const struct sql_query *query;
    sqlite3_stmt *statement, *named;
    struct output_column *columns;
    int column_count;
    uint64_t row_count;
    struct buffer pending; /* not written yet */
    struct buffer scratch; /* the text of a number or of Base64 */
    struct buffer cells;   /* of a table's rows, each followed by a NUL, until they are aligned */
    bool has_widths, within_row, write_failed;
};

#define APPEND(to, literal) buffer_add((to), (literal), sizeof(literal) - 1)

static void flush(struct output *output) {
    struct buffer *pending = &output->pending;
    if (!pending->failed && !output->write_failed && pending->length_bytes > 0)
        output->write_failed =
            !output->query->write(output->query->user, pending->text, pending->length_bytes);
    pending->length_bytes = 0;
}

static enum sql_status status_of(const struct output *output) {
    if (output->pending.failed || output->scratch.failed || output->cells.failed)
        return SQL_OVER_LIMIT;
    return output->write_failed ? SQL_WRITE_FAILED : SQL_OK;
}

/* ---- cells ---- */

enum cell_kind {
    CELL_NULL,
    CELL_NUMBER,
    CELL_QUOTED_NUMBER, /* a string in JSON */
    CELL_BOOL,
    CELL_TEXT,
    CELL_BYTES /* not empty */
};

struct cell {
    enum cell_kind kind;
    const char *text; /* valid until the next cell is read */
    size_t length_bytes;
};

static struct cell scratch_cell(const struct output *output, enum cell_kind kind, bool is_quoted) {
    if (output->scratch.failed)
        return (struct cell){CELL_NULL, "", 0};
    return (struct cell){kind, output->scratch.text + is_quoted,
                         output->scratch.length_bytes - 2 * (size_t)is_quoted};
}

static struct cell integer_cell(struct output *output, enum sql_type type, int64_t value) {
    char digits[SQL_UINT64_DIGITS + 1], *end = digits + sizeof digits, *at = end;
    uint64_t rest = value < 0 ? -(uint64_t)value : (uint64_t)value;
    const bool is_quoted = type == SQL_INT64 || type == SQL_UINT64 || rest >= JSON_EXACT_MAX;
    do
        *--at = (char)('0' + rest % 10);
    while ((rest /= 10) != 0);
    if (value < 0)
        *--at = '-';
    buffer_add(&output->scratch, at, (size_t)(end - at));
    if (type == SQL_BOOL && (value == 0 || value == 1))
        return scratch_cell(output, CELL_BOOL, false);
    return scratch_cell(output, is_quoted ? CELL_QUOTED_NUMBER : CELL_NUMBER, false);
}

/* A subnormal number has fewer digits than json_write_double starts with. */
static void write_subnormal(struct buffer *to, double value, bool is_float) {
    char text[32];
    for (int digits = 1; digits <= DBL_DECIMAL_DIG; digits++) {
        snprintf(text, sizeof text, "%.*g", digits, value);
        if ((is_float ? (double)strtof(text, NULL) : strtod(text, NULL)) == value)
            break;
    }
    buffer_add_text(to, text);
}

static struct cell real_cell(struct output *output, enum sql_type type, double value) {
    const bool is_float = type == SQL_FLOAT && (double)(float)value == value;
    if ((is_float ? fpclassify((float)value) : fpclassify(value)) == FP_SUBNORMAL)
        write_subnormal(&output->scratch, value, is_float);
    else if (is_float)
        json_write_float(&output->scratch, (float)value);
    else
        json_write_double(&output->scratch, value);
    return scratch_cell(output, isfinite(value) ? CELL_NUMBER : CELL_QUOTED_NUMBER,
                        !isfinite(value));
}

static struct cell bytea_cell(struct output *output, const uint8_t *bytes, size_t length_bytes) {
    static const char DIGITS[] = "0123456789abcdef";
    APPEND(&output->scratch, "\\x");
    for (size_t i = 0; i < length_bytes; i++)
        buffer_add(&output->scratch, (const char[]){DIGITS[bytes[i] >> 4], DIGITS[bytes[i] & 15]},
                   2);
    return scratch_cell(output, CELL_BYTES, false);
}

static struct cell read_cell(struct output *output, int index) {
    sqlite3_value *value = sqlite3_column_value(output->statement, index);
    const enum sql_type type = output->columns[index].type;
    const int storage = sqlite3_value_type(value);
    uint64_t large;
    output->scratch.length_bytes = 0;
    if (storage == SQLITE_NULL)
        return (struct cell){CELL_NULL, "", 0};
    char time[KNOWN_TIME_BYTES];
    if ((type == SQL_TIMESTAMP || type == SQL_DURATION) && sql_time_export(type, value, time)) {
        buffer_add_text(&output->scratch, time);
        return scratch_cell(output, CELL_TEXT, false);
    }
    if (storage == SQLITE_INTEGER)
        return integer_cell(output, type, sqlite3_value_int64(value));
    if (storage == SQLITE_FLOAT)
        return real_cell(output, type, sqlite3_value_double(value));
    const char *text = storage == SQLITE_BLOB ? sqlite3_value_blob(value)
                                              : (const void *)sqlite3_value_text(value);
    const size_t length_bytes = (size_t)sqlite3_value_bytes(value);
    if (text == NULL) { /* an empty blob, or no memory */
        output->scratch.failed |= storage == SQLITE_TEXT || length_bytes > 0;
        return (struct cell){CELL_TEXT, "", 0};
    }
    if (storage == SQLITE_BLOB && output->query->format == SQL_FORMAT_POSTGRES_CSV)
        return bytea_cell(output, (const uint8_t *)text, length_bytes);
    if (storage == SQLITE_BLOB) {
        json_write_base64(&output->scratch, text, length_bytes);
        return scratch_cell(output, CELL_BYTES, true);
    }
    if (type == SQL_JSON && memchr(text, ' ', length_bytes) != NULL) {
        json_integers_from_sql(text, length_bytes, &output->scratch);
        return scratch_cell(output, CELL_TEXT, false);
    }
    if (type == SQL_UINT64 && sql_uint64_is_large(text, length_bytes, &large))
        return (struct cell){CELL_QUOTED_NUMBER, text + (*text == '0'),
                             length_bytes - (*text == '0')};
    return (struct cell){CELL_TEXT, text, length_bytes};
}

/* The length of a prefix that fits a chunk and does not end within a character. */
static size_t chunk_bytes(const char *text, size_t length_bytes) {
    size_t end = ESCAPE_CHUNK_BYTES;
    if (length_bytes <= end)
        return length_bytes;
    while (end > ESCAPE_CHUNK_BYTES - UTF8_MAX_BYTES && (text[end] & 0xc0) == 0x80)
        end--;
    return end;
}

/* The length of the character at `text`, or 0 if that is not UTF-8. */
static size_t character_bytes(const char *text, size_t length_bytes) {
    for (size_t count = 1; count <= UTF8_MAX_BYTES && count <= length_bytes; count++)
        if (utf8_is_valid(text, count))
            return count;
    return 0;
}

#define REPLACEMENT_CHARACTER "\xef\xbf\xbd"

/* ---- JSON ---- */

/* Escapes control characters and bidirectional controls. `is_string`: also quotes and backslashes. */
static void append_json_text(struct buffer *to, const char *text, size_t length_bytes,
                             bool is_string) {
    for (size_t at = 0, step; at < length_bytes; at += step) {
        const char *next = text + at;
        for (step = 0; at + step < length_bytes && next[step] >= ' ' && next[step] <= '~'; step++)
            if (is_string && (next[step] == '"' || next[step] == '\\'))
                break;
        if (step > 0) {
            buffer_add(to, next, step);
            continue;
        }
        char escaped[TEXT_ESCAPED_MAX(UTF8_MAX_BYTES)];
        size_t used;
        step = character_bytes(next, length_bytes - at);
        if (step == 0) {
            APPEND(to, REPLACEMENT_CHARACTER);
            step = 1;
        } else if (*next == '"' || *next == '\\') {
            buffer_add(to, (const char[]){'\\', *next}, 2);
        } else if (*next == '\n' || *next == '\t') {
            buffer_add_text(to, *next == '\n' ? "\\n" : "\\t");
        } else {
            buffer_add(to, escaped, text_escape_controls(escaped, next, step, &used));
        }
    }
}

static void append_json_string(struct buffer *to, const char *text, size_t length_bytes) {
    APPEND(to, "\"");
    append_json_text(to, text, length_bytes, true);
    APPEND(to, "\"");
}

/* A compound select can put any text into a JSON column. */
static bool is_compact_json(struct cell cell) {
    for (size_t i = 0; i < cell.length_bytes; i++)
        if ((unsigned char)cell.text[i] < ' ')
            return false;
    char error[1];
    json_t *parsed = json_read(cell.text, cell.length_bytes, error, sizeof error);
    const bool is_valid = parsed != NULL;
    json_decref(parsed);
    return is_valid;
}

static void append_json_cell(struct buffer *to, struct cell cell, enum sql_type type) {
    /* A time that is out of range is an object. */
    const bool is_json =
        type == SQL_JSON || ((type == SQL_TIMESTAMP || type == SQL_DURATION) && *cell.text == '{');
    if (cell.kind == CELL_NULL)
        APPEND(to, "null");
    else if (cell.kind == CELL_BOOL)
        buffer_add_text(to, *cell.text == '1' ? "true" : "false");
    else if (cell.kind == CELL_NUMBER || (is_json && is_compact_json(cell)))
        append_json_text(to, cell.text, cell.length_bytes, false);
    else
        append_json_string(to, cell.text, cell.length_bytes);
}

static void begin_envelope(struct output *output) {
    struct buffer *to = &output->pending;
    APPEND(to, "{");
    buffer_add_text(to, output->query->members);
    APPEND(to, "\n\"columns\":[");
    for (int i = 0; i < output->column_count; i++) {
        const enum sql_type type = output->columns[i].type;
        buffer_add_text(to, i > 0 ? ",{\"name\":" : "{\"name\":");
        buffer_add_text(to, output->columns[i].json_name);
        APPEND(to, ",\"type\":");
        if (type == SQL_EXPRESSION)
            APPEND(to, "null");
        else
            append_json_string(to, sql_types[type].name, strlen(sql_types[type].name));
        APPEND(to, "}");
    }
    APPEND(to, "],\"rows\":[");
}

/* A row of long values is written in pieces. */
static void flush_within_row(struct output *output) {
    if (output->pending.length_bytes < 2 * FLUSH_BYTES)
        return;
    flush(output);
    output->within_row = true;
}

static void append_json_row(struct output *output) {
    struct buffer *to = &output->pending;
    const enum sql_format format = output->query->format;
    if (format != SQL_FORMAT_JSONL)
        buffer_add_text(to, output->row_count > 0 ? ",\n" : "\n");
    buffer_add_text(to, format == SQL_FORMAT_ENVELOPE ? "[" : "{");
    for (int i = 0; i < output->column_count; i++) {
        if (i > 0)
            APPEND(to, ",");
        if (format != SQL_FORMAT_ENVELOPE) {
            buffer_add_text(to, output->columns[i].json_name);
            APPEND(to, ":");
        }
        append_json_cell(to, read_cell(output, i), output->columns[i].type);
        flush_within_row(output);
    }
    buffer_add_text(to, format == SQL_FORMAT_ENVELOPE ? "]" : "}");
    if (format == SQL_FORMAT_JSONL)
        APPEND(to, "\n");
}

/* ---- CSV ---- */

static bool csv_needs_quotes(struct cell cell) {
    if (cell.length_bytes == 0 || cell.text[0] == ' ' || cell.text[cell.length_bytes - 1] == ' ')
        return true;
    for (size_t i = 0; i < cell.length_bytes; i++) {
        const char c = cell.text[i];
        if (c == ',' || c == ';' || c == '"' || c == '\t' || c == '\r' || c == '\n' || c == '\\')
            return true;
    }
    return false;
}

static void append_csv_text(struct buffer *to, const char *text, size_t length_bytes) {
    for (size_t at = 0, step; at < length_bytes; at += step) {
        const char *next = text + at;
        for (step = 0; at + step < length_bytes && (next[step] & 0x80) == 0 && next[step] != '"';)
            step++;
        if (step == 0)
            step = character_bytes(next, length_bytes - at);
        buffer_add(to, next, step);
        if (*next == '"')
            APPEND(to, "\"");
        if (step == 0) {
            APPEND(to, REPLACEMENT_CHARACTER);
            step = 1;
        }
    }
}

static bool csv_needs_guard(struct cell cell) {
    if (cell.kind != CELL_TEXT && cell.kind != CELL_BYTES)
        return csv_number_needs_guard(cell.text, cell.length_bytes);
    return csv_text_needs_guard(cell.text, cell.length_bytes) ||
           (cell.kind == CELL_BYTES && csv_looks_like_hex(cell.text, cell.length_bytes));
}

static void append_csv_cell(struct buffer *to, struct cell cell, bool guards) {
    if (cell.kind == CELL_NULL)
        return;
    const bool is_quoted = cell.kind == CELL_TEXT && csv_needs_quotes(cell);
    if (is_quoted)
        APPEND(to, "\"");
    if (guards && csv_needs_guard(cell))
        buffer_add(to, &(char){CSV_GUARD}, 1);
    append_csv_text(to, cell.text, cell.length_bytes);
    if (is_quoted)
        APPEND(to, "\"");
}

static struct cell name_cell(struct output *output, int index) {
    const char *name = sqlite3_column_name(output->named, index);
    return (struct cell){CELL_TEXT, name != NULL ? name : "", name != NULL ? strlen(name) : 0};
}

typedef struct cell cell_source(struct output *output, int index);

static void append_csv_row(struct output *output, cell_source *source) {
    for (int i = 0; i < output->column_count; i++) {
        if (i > 0)
            APPEND(&output->pending, ",");
        append_csv_cell(&output->pending, source(output, i),
                        output->query->format == SQL_FORMAT_CSV);
        flush_within_row(output);
    }
    APPEND(&output->pending, "\n");
}

/* ---- aligned text ---- */

/* An estimate that needs no locale: combining marks take no column, and CJK and emoji take two. */
static size_t display_width(const char *text) {
    size_t width = 0;
    for (const unsigned char *c = (const unsigned char *)text; *c != '\0'; c++) {
        const bool is_combining = *c == 0xcc || (*c == 0xcd && c[1] < 0xb0);
        const bool is_wide =
            (*c >= 0xe3 && *c <= 0xed) || *c == 0xf0 || (*c == 0xef && c[1] == 0xbc);
        if ((*c & 0xc0) != 0x80 && !is_combining)
            width += is_wide ? 2 : 1;
    }
    return width;
}

static void collect_table_row(struct output *output, cell_source *source) {
    for (int i = 0; i < output->column_count; i++) {
        struct output_column *column = &output->columns[i];
        const struct cell cell = source(output, i);
        const size_t start = output->cells.length_bytes;
        if (cell.kind == CELL_NULL)
            APPEND(&output->cells, "NULL");
        size_t plain_bytes = 0;
        while (plain_bytes < cell.length_bytes && cell.text[plain_bytes] >= ' ' &&
               cell.text[plain_bytes] <= '~')
            plain_bytes++;
        if (plain_bytes > 0)
            buffer_add(&output->cells, cell.text, plain_bytes);
        for (size_t at = plain_bytes, step; at < cell.length_bytes; at += step) {
            char visible[TEXT_VISIBLE_MAX(ESCAPE_CHUNK_BYTES)];
            step = chunk_bytes(cell.text + at, cell.length_bytes - at);
            buffer_add(&output->cells, visible, text_visible(visible, cell.text + at, step));
        }
        buffer_add(&output->cells, "", 1);
        if (output->has_widths || output->cells.failed)
            continue;
        const size_t width = display_width(output->cells.text + start);
        if (width > column->width)
            column->width = width < WIDTH_MAX ? width : WIDTH_MAX;
        column->is_numeric |= cell.kind == CELL_NUMBER || cell.kind == CELL_QUOTED_NUMBER;
    }
}

static void append_repeated(struct buffer *to, char c, size_t count) {
    char run[WIDTH_MAX];
    buffer_add(to, memset(run, c, count), count);
}

/* Returns the cells of the next row. */
static const char *append_aligned_row(struct output *output, const char *cells) {
    struct buffer *to = &output->pending;
    for (int i = 0; i < output->column_count; i++, cells += strlen(cells) + 1) {
        const struct output_column *column = &output->columns[i];
        const size_t width = display_width(cells);
        const size_t padding = width < column->width ? column->width - width : 0;
        if (i > 0)
            APPEND(to, "  ");
        append_repeated(to, ' ', column->is_numeric ? padding : 0);
        buffer_add_text(to, cells);
        append_repeated(to, ' ', column->is_numeric || i + 1 == output->column_count ? 0 : padding);
    }
    APPEND(to, "\n");
    return cells;
}

static void align_collected_rows(struct output *output) {
    if (output->cells.failed)
        return;
    const char *cells = output->cells.text, *end = cells + output->cells.length_bytes;
    if (!output->has_widths) {
        cells = append_aligned_row(output, cells);
        for (int i = 0; i < output->column_count; i++) {
            append_repeated(&output->pending, '-', output->columns[i].width);
            buffer_add_text(&output->pending, i + 1 < output->column_count ? "  " : "\n");
        }
    }
    while (cells < end)
        cells = append_aligned_row(output, cells);
    output->has_widths = true;
    output->cells.length_bytes = 0;
}

/* ---- the result ---- */

/* Returns the quoted name, or NULL. A repeated key of an object gets a suffix: "id", "id:2". `taken`
 * maps each name of the result to the number of columns that have had it so far. */
static char *json_name_of(struct output *output, int index, json_t *taken) {
    struct buffer name = {0};
    const struct cell cell = name_cell(output, index);
    json_t *uses = json_object_get(taken, cell.text);
    json_int_t number = json_integer_value(uses) + 1;
    char *key = NULL;
    for (; number > 1 && output->query->format != SQL_FORMAT_ENVELOPE; number++) {
        sqlite3_free(key);
        key = sqlite3_mprintf("%s:%lld", cell.text, (long long)number);
        if (key == NULL)
            return NULL;
        if (json_object_get(taken, key) == NULL)
            break;
    }
    (void)json_integer_set(uses, number);
    const char *text = key != NULL ? key : cell.text;
    append_json_string(&name, text, strlen(text));
    sqlite3_free(key);
    return json_write_end(&name);
}

struct output *output_open(const struct sql_query *query, sqlite3_stmt *statement,
                           sqlite3_stmt *named) {
    const int count = sqlite3_column_count(statement);
    struct output *output = calloc(1, sizeof *output);
    if (output == NULL)
        return NULL;
    *output = (struct output){.query = query,
                              .statement = statement,
                              .named = named,
                              .columns = calloc((size_t)count, sizeof output->columns[0])};
    json_t *taken = json_object();
    bool is_ready = output->columns != NULL;
    for (int i = 0; is_ready && i < count; i++)
        is_ready =
            json_object_set_new_nocheck(taken, name_cell(output, i).text, json_integer(0)) == 0;
    for (int i = 0; is_ready && i < count; i++) {
        output->columns[i].type = sql_type_of_declared(sqlite3_column_decltype(statement, i));
        if ((output->columns[i].json_name = json_name_of(output, i, taken)) == NULL)
            break;
        output->column_count++;
    }
    json_decref(taken);
    if (output->column_count < count) {
        output_close(output);
        return NULL;
    }
    switch (query->format) {
    case SQL_FORMAT_TABLE: collect_table_row(output, name_cell); break;
    case SQL_FORMAT_CSV:
    case SQL_FORMAT_POSTGRES_CSV: append_csv_row(output, name_cell); break;
    case SQL_FORMAT_OBJECTS: APPEND(&output->pending, "["); break;
    case SQL_FORMAT_JSONL: break;
    case SQL_FORMAT_ENVELOPE: begin_envelope(output); break;
    }
    return output;
}

enum sql_status output_row(struct output *output) {
    if (output->query->format == SQL_FORMAT_CSV ||
        output->query->format == SQL_FORMAT_POSTGRES_CSV) {
        append_csv_row(output, read_cell);
    } else if (output->query->format != SQL_FORMAT_TABLE) {
        append_json_row(output);
    } else {
        collect_table_row(output, read_cell);
        if (output->row_count + 1 >= SAMPLE_ROWS || output->has_widths ||
            output->cells.length_bytes >= SAMPLE_BYTES)
            align_collected_rows(output);
    }
    output->row_count++;
    if (output->within_row || output->pending.length_bytes >= FLUSH_BYTES)
        flush(output);
    output->within_row = false;
    return status_of(output);
}

enum sql_status output_finish(struct output *output, bool more) {
    char end[80] = "";
    if (output->query->format == SQL_FORMAT_TABLE) {
        align_collected_rows(output);
        snprintf(end, sizeof end, "(%" PRIu64 " row%s)\n", output->row_count,
                 output->row_count == 1 ? "" : "s");
    } else if (output->query->format == SQL_FORMAT_OBJECTS) {
        snprintf(end, sizeof end, "%s]\n", output->row_count > 0 ? "\n" : "");
    } else if (output->query->format == SQL_FORMAT_ENVELOPE) {
        snprintf(end, sizeof end, "\n],\"rowCount\":%" PRIu64 ",\"more\":%s}\n", output->row_count,
                 more ? "true" : "false");
    }
    if (end[0] != '\0')
        buffer_add_text(&output->pending, end);
    flush(output);
    return status_of(output);
}

void output_close(struct output *output) {
    if (output == NULL)
        return;
    for (int i = 0; i < output->column_count; i++)
        free(output->columns[i].json_name);
    free(output->columns);
    free(output->pending.text);
    free(output->scratch.text);
    free(output->cells.text);
    free(output);
}
