/* import_file: turns a CSV, TSV or JSON lines file into validated rows of one table (docs/reference/csv.md).
 * It checks every value against the schema, and the keys and unique indexes across the file.
 *
 * Threads: one. Memory: about 32 bytes per row and unique key, and a copy of a file that is not UTF-8.
 * Errors: reported through the sink; exits when out of memory. */
#ifndef MAROON_CTL_IMPORT_FILE_H
#define MAROON_CTL_IMPORT_FILE_H

#include "common/timestamp.h"
#include "schema/schema.h"

#define IMPORT_MESSAGE_BYTES 1024

struct ctl_options;

struct import_table {
    const struct schema_table *schema;
    const ProtobufCMessageDescriptor *type; /* as a gateway makes it (schema/descriptors.h) */
    size_t row_max_bytes;                   /* of a row's protobuf encoding */
};

enum import_format {
    IMPORT_FORMAT_DETECT,
    IMPORT_FORMAT_CSV,
    IMPORT_FORMAT_JSONL,
    IMPORT_FORMAT_TSV,
    IMPORT_FORMAT_POSTGRES_CSV,
    IMPORT_FORMAT_POSTGRES_TEXT
};
enum import_bytes {
    IMPORT_BYTES_UNKNOWN,
    IMPORT_BYTES_BASE64,
    IMPORT_BYTES_HEX,
    IMPORT_BYTES_ESCAPE
};
enum import_enums { IMPORT_ENUMS_UNKNOWN, IMPORT_ENUMS_NAMES, IMPORT_ENUMS_NUMBERS };
enum import_empty { IMPORT_EMPTY_UNKNOWN, IMPORT_EMPTY_TEXT, IMPORT_EMPTY_UNSET };

/* What the flags say about the file. Zeros: no flags. */
struct import_rules {
    enum import_format format;
    const char *encoding; /* a name for iconv; NULL: Unicode */
    char delimiter;
    char decimal; /* '.' or ',' */
    struct timestamp_rules times;
    const char *zone_name; /* may be NULL */
    const char *query;     /* SQL that converts the rows; may be NULL */
    enum import_empty quoted_empty;
    enum import_bytes bytes;
    enum import_enums enums;
    const char *columns;  /* names separated by commas, in place of a header; may be NULL */
    const char *null;     /* cells with this text count as empty; may be NULL */
    const char *ignore;   /* names or numbers of columns, separated by commas; may be NULL */
    uint64_t header_line; /* 0: search for it */
    bool exponents, verbatim;
    bool needs_all_fields; /* rows are replaced, so a missing field would lose its values */
};

/* Returns false, with a message, for an invalid value. */
bool import_rules_read(const struct ctl_options *options, struct import_rules *ret_rules,
                       char ret_error[IMPORT_MESSAGE_BYTES]);

/* Valid during the callback. */
struct import_row {
    uint64_t line;        /* on which the row begins, from 1 */
    const uint8_t *bytes; /* canonical protobuf */
    uint32_t length_bytes;
    const void *fields;             /* the table's struct, with pointers in its spans */
    size_t read_bytes, total_bytes; /* of the text */
};

struct import_sink {
    void (*row)(void *user, const struct import_row *row);
    /* One line that is safe on a terminal. A note says what the reader assumed or skipped. */
    void (*message)(void *user, bool is_error, const char *text);
    void *user;
    /* After errors without a query: several lines with queries that would work. May be NULL. */
    void (*advice)(void *user, const char *text);
};

/* Returns the number of errors, of which only the first few are reported. If it is not 0, the rows
 * must be discarded. */
uint64_t import_file_read(const struct import_table *table, const struct import_rules *rules,
                          const char *bytes, size_t length_bytes, const struct import_sink *sink);

#endif
