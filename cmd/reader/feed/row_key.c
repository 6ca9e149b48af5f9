#include "reader/feed/row_key.h"

#include <jansson.h>
#include <stdio.h>
#include <string.h>

#include "common/decimal.h"
#include "runtime/stored_calls.h"
#include "schema/descriptor.pb-c.h"
#include "transcode/base64.h"

static const struct stored_table *find_table(const struct capture *capture, const char *name) {
    uint32_t count;
    const struct stored_table *tables = capture_tables(capture, &count), *found = NULL;
    for (uint32_t i = 0; i < count; i++) {
        size_t length = strlen(tables[i].application);
        if (strncmp(name, tables[i].application, length) == 0 && name[length] == '.' &&
            strcmp(name + length + 1, tables[i].name) == 0 && (!found || found->hidden))
            found = &tables[i];
    }
    return found;
}

static bool read_name(const struct schema_field *field, const struct schema_field *active,
                      const char *text, uint64_t *ret_number) {
    if (field->kind == SCHEMA_BOOL) {
        *ret_number = strcmp(text, "true") == 0;
        return *ret_number || strcmp(text, "false") == 0;
    }
    const Schema__Enum *type =
        active && active->kind == SCHEMA_ENUM ? active->values->declared : NULL;
    for (size_t i = 0; type && i < type->n_value; i++)
        if (strcmp(type->value[i]->name, text) == 0) {
            *ret_number = (uint64_t)(int64_t)type->value[i]->number;
            return true;
        }
    return false;
}

static bool read_integer(const struct schema_field *field, const char *text, uint64_t *ret_number) {
    bool is_signed =
        field->kind == SCHEMA_INT32 || field->kind == SCHEMA_INT64 || field->kind == SCHEMA_ENUM;
    bool negative = is_signed && *text == '-';
    uint64_t most =
        field->kind == SCHEMA_BOOL ? 1 : UINT64_MAX >> (64 - 8 * field->value_bytes + is_signed);
    if (!decimal_read(text + negative, ret_number) || *ret_number > most + negative)
        return false;
    *ret_number = negative ? 0 - *ret_number : *ret_number;
    return true;
}

static bool read_field(const struct stored_table *table, const struct schema_field *field,
                       const char *text, uint8_t *key) {
    uint8_t bytes[2 * SCHEMA_LONG_KEY_MAX_BYTES];
    size_t length_bytes = strlen(text);
    uint64_t number;
    if (field->kind == SCHEMA_TEXT) {
        if (length_bytes <= field->max_bytes)
            memcpy(key + field->offset, text, length_bytes + 1);
        return length_bytes <= field->max_bytes;
    }
    if (field->kind == SCHEMA_BYTES) {
        if (length_bytes > sizeof bytes ||
            !transcode_base64_decode(text, length_bytes, bytes, &length_bytes) ||
            length_bytes > field->max_bytes)
            return false;
        memcpy(key + field->offset, bytes, length_bytes);
        memcpy(key + field->length_offset, &(uint32_t){(uint32_t)length_bytes}, sizeof(uint32_t));
        return true;
    }
    const struct schema_field *active =
        stored_active_field(table->active ? table->active->message : NULL, field);
    if (field->value_bytes > sizeof number ||
        (!read_integer(field, text, &number) && !read_name(field, active, text, &number)))
        return false;
    memcpy(key + field->offset, &number, field->value_bytes);
    return true;
}

static bool read_key(const struct stored_table *table, const char *text, uint8_t *key) {
    const struct schema_table *stored = table->stored;
    if (stored->key_count == 1)
        return read_field(table, stored->key[0], text, key);
    json_t *values = json_loads(text, 0, NULL);
    bool good = json_array_size(values) == stored->key_count;
    for (uint32_t i = 0; good && i < stored->key_count; i++) {
        const json_t *value = json_array_get(values, i);
        char digits[24];
        snprintf(digits, sizeof digits, "%" JSON_INTEGER_FORMAT, json_integer_value(value));
        const char *one = json_is_integer(value) ? digits : json_string_value(value);
        good = one && read_field(table, stored->key[i], one, key);
    }
    json_decref(values);
    return good;
}

bool row_key_hash(const struct capture *capture, const char *table, const char *key,
                  uint64_t *ret_hash, char ret_error[READER_ERROR_BYTES]) {
    const struct stored_table *found = find_table(capture, table);
    uint64_t stored[STORED_ROW_WORDS] = {0};
    if (!found) {
        snprintf(ret_error, READER_ERROR_BYTES,
                 "no table with a schema is named \"%.100s\"; use a name such as shop.Order",
                 table);
        return false;
    }
    if (!read_key(found, key, (uint8_t *)stored)) {
        snprintf(ret_error, READER_ERROR_BYTES, "\"%.100s\" is not a key of %.100s%s", key, table,
                 found->stored->key_count > 1 ? "; pass a JSON array with a value for each field"
                                              : "");
        return false;
    }
    *ret_hash = stored_row_hash(found, stored);
    return true;
}
