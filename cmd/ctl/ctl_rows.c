#include "ctl/ctl_rows.h"

#include <inttypes.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "ctl/ctl.h"
#include "schema/codec/bytes.h"
#include "sql/row_json.h"

#define KEY_TEXT_BYTES 4096

/* A number, mapped so that unsigned comparison orders it. */
static uint64_t ordered(const struct schema_field *field, const uint8_t *row) {
    uint64_t value = 0;
    memcpy(&value, row + field->offset, field->value_bytes);
    if (field->kind == SCHEMA_INT32 || field->kind == SCHEMA_INT64 || field->kind == SCHEMA_ENUM)
        value ^= UINT64_C(1) << (8 * field->value_bytes - 1);
    return value;
}

/* Unused bytes are zeros, so the length decides only if all bytes are equal. */
static int compare_bytes(const struct schema_field *field, const uint8_t *a, const uint8_t *b) {
    int order = memcmp(a + field->offset, b + field->offset, field->value_bytes);
    uint32_t a_bytes = bytes_length(field, a), b_bytes = bytes_length(field, b);
    return order ? order : (a_bytes > b_bytes) - (a_bytes < b_bytes);
}

static int compare_rows(const void *left, const void *right, void *context) {
    static const struct schema_field WORD = {.kind = SCHEMA_UINT64, .value_bytes = 8};
    const struct stored_table *table = context;
    const struct schema_table *schema = table->stored;
    uint64_t buffers[2][STORED_ROW_WORDS];
    const uint8_t *a = stored_at(table, *(const uint32_t *)left, buffers[0]);
    const uint8_t *b = stored_at(table, *(const uint32_t *)right, buffers[1]);
    if (!schema && table->key_bytes != WORD.value_bytes)
        return memcmp(a, b, table->key_bytes);
    int order = 0;
    for (uint32_t i = 0; !order && i < (schema ? schema->key_count : 1); i++) {
        const struct schema_field *field = schema ? schema->key[i] : &WORD;
        if (field->kind == SCHEMA_TEXT)
            order = memcmp(a + field->offset, b + field->offset, field->value_bytes);
        else if (field->kind == SCHEMA_BYTES)
            order = compare_bytes(field, a, b);
        else
            order =
                (ordered(field, a) > ordered(field, b)) - (ordered(field, a) < ordered(field, b));
    }
    return order;
}

static void number_or_hex(const uint8_t *bytes, uint32_t count, char *text, size_t room) {
    uint64_t value;
    if (count == sizeof value) {
        memcpy(&value, bytes, sizeof value);
        snprintf(text, room, "%" PRIu64, value);
        return;
    }
    sodium_bin2hex(text, room, bytes, count);
}

void ctl_rows_visit_table(const struct stored_table *table, ctl_row_callback callback, void *user) {
    const uint32_t count = (uint32_t)stored_row_count(table);
    if (count == 0)
        return;
    struct row_json *printer = table->stored ? ctl_must(row_json_open(table)) : NULL;
    uint32_t *positions = ctl_must(malloc(count * sizeof positions[0]));
    for (uint32_t i = 0; i < count; i++)
        positions[i] = i;
    qsort_r(positions, count, sizeof positions[0], compare_rows, (void *)table);
    for (uint32_t i = 0; i < count; i++) {
        char key[KEY_TEXT_BYTES], hex[2 * MRN_TABLE_VALUE_MAX_BYTES + 1];
        uint64_t buffer[STORED_ROW_WORDS];
        const uint8_t *row = stored_at(table, positions[i], buffer);
        char *json = printer ? row_json_row(printer, row) : NULL;
        if (printer)
            schema_key_text(table->stored, row, key, sizeof key);
        else
            number_or_hex(row, table->key_bytes, key, sizeof key);
        if (!json)
            number_or_hex(row + table->key_bytes, table->row_bytes - table->key_bytes, hex,
                          sizeof hex);
        callback(user, &(struct ctl_row){table, key, json ? json : hex, json != NULL, i == 0});
        free(json);
    }
    free(positions);
    row_json_close(printer);
}

void ctl_rows_visit(const struct runtime *runtime, ctl_row_callback callback, void *user) {
    struct stored_table tables[STORED_TABLES_MAX];
    const uint32_t count = stored_tables(runtime, tables);
    for (uint32_t i = 0; i < count; i++) {
        ctl_rows_visit_table(&tables[i], callback, user);
        bool is_last = i + 1 == count || tables[i + 1].changes != tables[i].changes;
        if (!tables[i].stored || !is_last)
            continue;
        const struct stored_table counter = stored_change_counter(&tables[i]);
        ctl_rows_visit_table(&counter, callback, user);
    }
}
