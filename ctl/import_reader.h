/* import_reader: what the sources behind import_file.h share. */
#ifndef MAROON_CTL_IMPORT_READER_H
#define MAROON_CTL_IMPORT_READER_H

#include "ctl/import_file.h"
#include "gateway/transcode/known.h"

#define IMPORT_PROBLEM_BYTES 600
#define IMPORT_QUOTED_BYTES 256
#define IMPORT_RECORD_MAX_BYTES (UINT32_C(32) << 20) /* of a row's text */

struct import_buffer {
    uint8_t *bytes;
    size_t length_bytes, capacity_bytes;
};

struct import_key;

struct import_reader {
    const struct import_table *table;
    const struct import_rules *rules;
    const struct import_sink *sink;
    const char *text, *at, *end; /* UTF-8 where it matters; `at` is the first unread byte */
    uint64_t line;               /* of `at` */
    uint64_t errors, reported;
    bool lacks_fields; /* a JSON line does, and this has been reported */
    void *fields;
    struct import_buffer encoded;
    struct import_key *keys; /* a hash set */
    size_t key_count, key_capacity;
    uint8_t hash_key[16];
};

/* ---- import_file.c ---- */

/* Returns the end of the buffer, behind which there is room for `more_bytes`. */
uint8_t *import_buffer_reserve(struct import_buffer *buffer, size_t more_bytes);
void import_buffer_add(struct import_buffer *buffer, const void *bytes, size_t length_bytes);

/* A line of 0 stands for the whole file. */
void import_error(struct import_reader *reader, uint64_t line, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
void import_note(const struct import_reader *reader, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* The beginning of a text in double quotes, for a message. Returns `buffer`. */
const char *import_quote(const char *text, size_t length_bytes, char buffer[IMPORT_QUOTED_BYTES]);

/* Advances to the next line, and returns the length of this one without its LF, CRLF or CR. */
size_t import_next_line(struct import_reader *reader);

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
    const struct schema_field *field;     /* NULL: it has no name, or is ignored */
    const ProtobufCFieldDescriptor *type; /* of that field */
    bool ignored, is_key;
    uint32_t errors;
};

struct import_header {
    char delimiter;
    bool quoted, padded,
        crlf; /* its names are in quotes; have spaces around them; its line ending */
    struct import_column *columns;
    size_t column_count;
};

/* Finds the header, and advances past it. Returns false after reporting errors. The caller frees
 * `columns` in either case. */
bool import_header_read(struct import_reader *reader, struct import_header *ret_header);
/* Appends a name to a list with commas, which ends in "..." once it is full. */
void import_list_append(char list[IMPORT_PROBLEM_BYTES], const char *name);
/* Compares without case, and without ASCII characters other than letters and digits. */
bool import_names_alike(const char *a, size_t a_bytes, const char *b);

/* ---- import_csv.c ---- */

void import_csv_read(struct import_reader *reader);

/* ---- import_cell.c, import_number.c, import_time.c ---- */

/* A cell that is not empty, or is empty text. */
struct import_cell {
    const struct import_rules *rules;
    const ProtobufCMessageDescriptor *row_type;
    const char *text; /* ends with a zero, and may contain others */
    size_t length_bytes;
    bool guarded; /* its apostrophe was removed */
    /* Results. */
    bool may_be_grouped, has_decimal_point; /* a float such as 1.234; any other with a point */
    char problem[IMPORT_PROBLEM_BYTES];     /* continues a sentence that starts with the value */
};

/* Whether the field holds a string or bytes, for which "" differs from an empty cell. */
bool import_field_is_text(const ProtobufCFieldDescriptor *field);
/* Appends the field in protobuf's encoding. These functions return false with cell->problem. */
bool import_cell_encode(struct import_cell *cell, const ProtobufCFieldDescriptor *field,
                        struct import_buffer *out);
bool import_cell_refuse(struct import_cell *cell, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* `text` is the cell's, without surrounding spaces. */
#define IMPORT_NUMBER_BYTES 400
/* Rewrites a number in JSON's grammar. */
bool import_number_read(struct import_cell *cell, const char *text, bool is_integer,
                        char ret_number[IMPORT_NUMBER_BYTES]);
bool import_time_read(struct import_cell *cell, const char *text, struct known_time *ret_time);
/* Reads all of "Z", "UTC", "+01", "+0100" or "+01:00". */
bool import_offset_read(const char *text, int32_t *ret_offset_s);

#endif
