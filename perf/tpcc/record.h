/* tpcc_record: a row or a request as a list of named values, and its encodings.
 *
 * Fields are in the order of their numbers in examples/tpcc/tpcc.proto, which is also the order of the
 * columns and parameters in PostgreSQL. Text is alphanumeric, so no encoding escapes it.
 *
 * Threads: no shared state.
 * Ownership: names are borrowed, and values are copied.
 * Errors: none. Each encoder needs TPCC_ENCODED_MAX_BYTES, and returns the length. */
#ifndef MAROON_PERF_TPCC_RECORD_H
#define MAROON_PERF_TPCC_RECORD_H

#include <stdint.h>

#define TPCC_FIELDS_MAX 21
#define TPCC_LINES_MAX 15
#define TPCC_ENCODED_MAX_BYTES 1200

enum tpcc_line_field { TPCC_LINE_ITEM, TPCC_LINE_WAREHOUSE, TPCC_LINE_QUANTITY, TPCC_LINE_FIELDS };

struct tpcc_field {
    const char *name;
    const char *text; /* points into the record; NULL for a number */
    int64_t number;
};

struct tpcc_record {
    uint32_t field_count, line_count, text_bytes;
    struct tpcc_field fields[TPCC_FIELDS_MAX];
    uint32_t lines[TPCC_LINES_MAX][TPCC_LINE_FIELDS]; /* the last field of a New-Order request */
    char text[768];
};

/* Removes all fields and lines. */
void tpcc_record_clear(struct tpcc_record *record);

/* Append a field. */
void tpcc_record_number(struct tpcc_record *record, const char *name, int64_t number);
void tpcc_record_text(struct tpcc_record *record, const char *name, const char *text);

/* Encode the record as canonical protobuf, as a JSON object, or as a line of CSV. */
uint32_t tpcc_record_protobuf(const struct tpcc_record *record, uint8_t *ret_bytes);
uint32_t tpcc_record_json(const struct tpcc_record *record, char *ret_text);
uint32_t tpcc_record_csv(const struct tpcc_record *record, char *ret_text);

/* Encodes a protobuf message that has the record as its field `number`. */
uint32_t tpcc_record_nested(const struct tpcc_record *record, uint32_t number, uint8_t *ret_bytes);

/* Writes a number at `at` and returns its end. The driver shares its cores with the servers, and printf costs several times as much. */
char *tpcc_put_decimal(char *at, int64_t number);

#endif
