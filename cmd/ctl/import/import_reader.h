/* import_reader: what the sources behind import_file.h share. */
#ifndef MAROON_CTL_IMPORT_READER_H
#define MAROON_CTL_IMPORT_READER_H

#include <jansson.h>

#include "common/buffer.h"
#include "ctl/import/import_file.h"
#include "transcode/known.h"

#define IMPORT_PROBLEM_BYTES 600
#define IMPORT_QUOTED_BYTES 256
#define IMPORT_RECORD_MAX_BYTES (UINT32_C(32) << 20) /* of a row's text */

struct import_key;

struct import_reader {
    const struct import_table *table;
    const struct import_rules *rules;
    const struct import_sink *sink;
    const char *text, *at, *end; /* UTF-8 where it matters; `at` is the first unread byte */
    uint64_t line;               /* of `at` */
    uint64_t errors, reported;
    uint64_t error_line; /* of the last error */
    bool is_partial;     /* rows may lack fields and repeat keys; see import_readings.h */
    bool lacks_fields;   /* a JSON line does, and this has been reported */
    void *fields;
    struct buffer encoded;
    struct buffer tallies;   /* of the bytes fields in JSON; see import_json.c */
    struct import_key *keys; /* a hash set */
    size_t key_count, key_capacity;
    uint8_t hash_key[16];
};

static inline bool import_is_postgres(const struct import_rules *rules) {
    return rules->format == IMPORT_FORMAT_POSTGRES_CSV ||
           rules->format == IMPORT_FORMAT_POSTGRES_TEXT;
}

static inline bool import_has_no_quotes(enum import_format format) {
    return format == IMPORT_FORMAT_TSV || format == IMPORT_FORMAT_POSTGRES_TEXT;
}

/* Whether --format names a format that spreadsheets don't write, so that text is taken as it is. */
static inline bool import_is_exact(const struct import_rules *rules) {
    return import_is_postgres(rules) || rules->format == IMPORT_FORMAT_TSV;
}

/* ---- import_file.c ---- */

/* A line of 0 stands for the whole file. */
void import_error(struct import_reader *reader, uint64_t line, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
void import_note(const struct import_reader *reader, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* The beginning of a text in double quotes, for a message. Returns `buffer`. */
const char *import_quote(const char *text, size_t length_bytes, char buffer[IMPORT_QUOTED_BYTES]);

/* Advances to the next line, and returns the length of this one without its LF, CRLF or CR. */
size_t import_next_line(struct import_reader *reader);
/* The number of spaces, tabs and line breaks at the start of the text. */
size_t import_blank_bytes(const char *text, size_t length_bytes);

#define IMPORT_NOT_UTF8 \
    "is not UTF-8; name the file's encoding with --encoding, such as --encoding windows-1252"
#define IMPORT_EXPONENT                                                                          \
    "has an exponent, so a spreadsheet has probably dropped digits; export the column as text, " \
    "or pass --exponents if the value is exact"

#define IMPORT_RESETS \
    "--replace would reset their values in existing rows; add them, or pass --reset-missing"

/* ---- import_rows.c ---- */

/* Decodes a row, or some of its fields, into reader->fields. Spans are not valid afterwards. */
bool import_row_decodes(struct import_reader *reader, const uint8_t *bytes, size_t length_bytes,
                        char ret_error[SCHEMA_ERROR_BYTES]);
/* Checks a row's protobuf encoding and its keys, and passes it to the sink. Returns false if it cannot
 * be decoded, which the caller reports; reports all other errors itself. */
bool import_row_add(struct import_reader *reader, uint64_t line, const uint8_t *bytes,
                    size_t length_bytes, char ret_error[SCHEMA_ERROR_BYTES]);

/* ---- import_header.c ---- */

struct import_column {
    char name[IMPORT_QUOTED_BYTES];       /* quoted, for messages */
    char sql_name[IMPORT_QUOTED_BYTES];   /* in the table of a query */
    const struct schema_field *field;     /* NULL: it has no name, or is ignored */
    const ProtobufCFieldDescriptor *type; /* of that field */
    bool ignored, is_key, is_unnamed;
    uint32_t errors;
};

struct import_header {
    uint64_t line; /* 0: the file has none */
    char delimiter;
    bool quoted, padded,
        crlf; /* its names are in quotes; have spaces around them; its line ending */
    struct import_column *columns;
    size_t column_count;
};

/* Finds the header, and advances past it. For a query, the columns get no fields. Returns false after
 * reporting errors. The caller frees `columns` in either case. */
bool import_header_read(struct import_reader *reader, struct import_header *ret_header);
/* These append a column, for which `columns` has room: one of a query's table, and one of its result. */
void import_header_add_name(struct import_header *header, const char *name, size_t name_bytes);
void import_header_add_result(struct import_reader *reader, struct import_header *header,
                              const char *name, bool is_field);
/* Reports the fields that have no column. */
void import_header_check_fields(struct import_reader *reader, const struct import_header *header,
                                uint64_t line);
/* The number of cells that each row needs. Spreadsheets may write empty columns behind the last named
 * one on some lines only. */
size_t import_header_width(const struct import_header *header);
/* Appends a name to a list with commas, which ends in "..." once it is full. */
void import_list_append(char list[IMPORT_PROBLEM_BYTES], const char *name);
/* Compares without case, and without ASCII characters other than letters and digits. */
bool import_names_alike(const char *a, size_t a_bytes, const char *b);
/* Stricter: only case, and a space, hyphen or underscore between two words, may differ. */
bool import_words_alike(const char *a, size_t a_bytes, const char *b);
/* Returns NULL unless the name is a field's own, or is like that of exactly one field. */
const ProtobufCFieldDescriptor *import_find_field(const ProtobufCMessageDescriptor *type,
                                                  const char *name, size_t name_bytes);
/* Copies the next item of a list with commas, which may be NULL. Returns false at its end. */
bool import_list_next(const char **list, char ret_item[IMPORT_QUOTED_BYTES]);
/* Whether an item of --ignore-columns names this column or member. */
bool import_item_names(const ProtobufCMessageDescriptor *type, const char *item, const char *name,
                       size_t name_bytes);

/* ---- import_split.c ---- */

enum import_origin {
    IMPORT_ORIGIN_FILE,
    /* The values of a query. */
    IMPORT_ORIGIN_TEXT,
    IMPORT_ORIGIN_GUARDED, /* text whose apostrophe has been removed */
    IMPORT_ORIGIN_INTEGER,
    IMPORT_ORIGIN_REAL,
    IMPORT_ORIGIN_BLOB /* as \xcafe */
};

/* Valid during the callback. */
struct import_text {
    const char *bytes; /* without quotes and escapes */
    size_t length_bytes;
    bool quoted;
    bool is_null; /* the file has the text of --null here, perhaps in quotes */
    enum import_origin origin;
};

struct import_split {
    enum import_format format;
    void (*cell)(void *user, const struct import_text *text);
    void (*row_end)(void *user, uint64_t first_line);
    void *user;
};

/* The format of the rows after the header: that of --format, or else CSV or TSV. */
enum import_format import_split_format(const struct import_reader *reader,
                                       const struct import_header *header);
struct import_splitter *import_split_open(struct import_reader *reader,
                                          const struct import_header *header,
                                          struct import_split split);
/* Reads the reader's next line, which completes at most one row that has cells. Returns false at the end,
 * or after an error that it reports. */
bool import_split_next(struct import_splitter *splitter);
void import_split_close(struct import_splitter *splitter); /* accepts NULL */

/* ---- import_csv.c ---- */

void import_csv_read(struct import_reader *reader);

/* Turns the cells of a query's result into rows. Closing reports what only the whole file shows. */
struct import_cells *import_cells_open(struct import_reader *reader,
                                       const struct import_header *header,
                                       enum import_format format);
void import_cells_add(struct import_cells *csv, const struct import_text *text);
void import_cells_end_row(struct import_cells *csv, uint64_t line);
void import_cells_close(struct import_cells *csv);

/* Without --format: why the possible formats read this cell differently, or NULL. The cell's text ends
 * with a zero. */
const char *import_format_problem(const struct import_rules *rules,
                                  const struct import_header *header, enum import_format format,
                                  const struct import_text *cell, bool is_text);
/* A file whose lines were converted to CRLF has had the line breaks in its cells converted too. Returns
 * the new length of the text, which ends with a zero. */
size_t import_restore_line_breaks(char *text, size_t length_bytes);

/* ---- import_query.c and import_advice.c ---- */

void import_query_read(struct import_reader *reader, bool is_json);
/* Gives the sink the queries that would convert the file, if it finds any. */
void import_advice_give(const struct import_reader *refused, bool is_json);

/* ---- import_cell.c, and a file for each kind of value ---- */

/* A cell that is not empty, or is empty text. */
struct import_cell {
    const struct import_rules *rules;
    const ProtobufCMessageDescriptor *row_type;
    struct import_reader *reader; /* NULL: the value is not part of a file */
    uint64_t line;
    const char *text; /* ends with a zero, and may contain others */
    size_t length_bytes;
    bool guarded; /* its apostrophe was removed */
    /* Results. */
    bool may_be_grouped, has_decimal_point; /* a float such as 1.234; any other with a point */
    bool may_be_hex, is_base64;         /* Base64 such as "cafe"; Base64 that can be nothing else */
    bool is_postgres;                   /* it has a form that is typical of PostgreSQL */
    char problem[IMPORT_PROBLEM_BYTES]; /* continues a sentence that starts with the value */
};

enum import_kind {
    IMPORT_KIND_OTHER,
    IMPORT_KIND_INTEGER,
    IMPORT_KIND_REAL,
    IMPORT_KIND_BOOL,
    IMPORT_KIND_STRING,
    IMPORT_KIND_TIMESTAMP
};

/* Of a field that is not repeated, or of the value that it wraps. */
enum import_kind import_field_kind(const ProtobufCFieldDescriptor *field);
/* Whether the field holds a string or bytes, for which "" differs from an empty cell. */
bool import_field_is_text(const ProtobufCFieldDescriptor *field);
bool import_field_is_bytes(const ProtobufCFieldDescriptor *field);
/* Appends the field in protobuf's encoding. These functions return false with cell->problem. */
bool import_cell_encode(struct import_cell *cell, const ProtobufCFieldDescriptor *field,
                        struct buffer *out);
bool import_cell_refuse(struct import_cell *cell, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

#define IMPORT_NUMBER_BYTES 400
/* Removes spaces, tabs and no-break spaces at both ends. `ret_text` may be the cell's own text. */
bool import_cell_trim(struct import_cell *cell, char ret_text[IMPORT_NUMBER_BYTES]);

/* Below, `text` is the cell's, without surrounding spaces. */

/* Rewrites a number in JSON's grammar. */
bool import_number_read(struct import_cell *cell, const char *text, bool is_integer,
                        char ret_number[IMPORT_NUMBER_BYTES]);
bool import_time_read(struct import_cell *cell, const char *text, struct known_time *ret_time);
bool import_duration_read(struct import_cell *cell, const char *text, struct known_time *ret_time);
bool import_enum_read(struct import_cell *cell, const char *text,
                      const ProtobufCEnumDescriptor *type, int64_t *ret_number);

#define IMPORT_MAY_BE_HEX "could be hexadecimal or Base64; pass --bytes hex or --bytes base64"
/* Whether valid Base64 can be nothing else. */
bool import_is_surely_base64(const char *text, size_t length_bytes);
/* Appends the bytes that `text` encodes. It ends with a zero. */
bool import_bytes_read(struct import_cell *cell, const char *text, size_t length_bytes,
                       struct buffer *out);

/* ---- import_json.c ---- */

void import_json_read(struct import_reader *reader);
/* Returns the object on a line, or NULL with the reason. */
json_t *import_json_parse(const char *text, size_t length_bytes,
                          char ret_problem[IMPORT_PROBLEM_BYTES]);
/* Whether --ignore-columns names a member. `used` has an entry for each of the flag's items. */
bool import_json_ignores(const struct import_reader *reader, const char *name, bool *used);
/* These return false after reporting an unused item, or a flag that has no meaning in JSON. */
bool import_json_check_ignored(struct import_reader *reader, const bool *used);
bool import_json_check_flags(struct import_reader *reader);
/* After the last row: reports the bytes fields in JSON that seem to hold hexadecimal. */
void import_json_check_bytes(struct import_reader *reader);
/* As import_cell_encode, for JSON. If `is_element`, the cell has one element of a repeated field. */
bool import_json_encode(struct import_cell *cell, const ProtobufCFieldDescriptor *field,
                        bool is_element, struct buffer *out);

#endif
