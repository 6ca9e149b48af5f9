#include "sql/params.h"

#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "sql/types.h"
#include "transcode/number.h"

static int bind_uint64(sqlite3_stmt *statement, int position, uint64_t value) {
    char text[SQL_UINT64_DIGITS + 1];
    if (value <= INT64_MAX)
        return sqlite3_bind_int64(statement, position, (int64_t)value);
    sql_uint64_write_large(value, text);
    return sqlite3_bind_text(statement, position, text, SQL_UINT64_DIGITS, SQLITE_TRANSIENT);
}

static int bind_base64(sqlite3_stmt *statement, int position, const char *text) {
    size_t length_bytes = strlen(text);
    uint8_t *bytes = malloc(length_bytes + 1);
    if (bytes == NULL)
        return SQLITE_NOMEM;
    if (sodium_base642bin(bytes, length_bytes, text, length_bytes, NULL, &length_bytes, NULL,
                          sodium_base64_VARIANT_ORIGINAL) == 0)
        return sqlite3_bind_blob(statement, position, bytes, (int)length_bytes, free);
    free(bytes);
    return SQLITE_MISMATCH;
}

/* {"uint64": "17"} and the like. */
static int bind_typed(sqlite3_stmt *statement, int position, const json_t *value) {
    const char *text;
    uint64_t unsigned_value;
    int64_t signed_value;
    if (json_object_size(value) != 1)
        return SQLITE_MISMATCH;
    if ((text = json_string_value(json_object_get(value, "uint64"))) != NULL &&
        number_unsigned(text, UINT64_MAX, &unsigned_value))
        return bind_uint64(statement, position, unsigned_value);
    if ((text = json_string_value(json_object_get(value, "int64"))) != NULL &&
        number_signed(text, INT64_MIN, INT64_MAX, &signed_value))
        return sqlite3_bind_int64(statement, position, signed_value);
    if ((text = json_string_value(json_object_get(value, "bytes"))) != NULL)
        return bind_base64(statement, position, text);
    return SQLITE_MISMATCH;
}

static int bind_value(sqlite3_stmt *statement, int position, const json_t *value) {
    if (json_is_null(value))
        return sqlite3_bind_null(statement, position);
    if (json_is_boolean(value))
        return sqlite3_bind_int(statement, position, json_is_true(value));
    if (json_is_integer(value))
        return sqlite3_bind_int64(statement, position, json_integer_value(value));
    if (json_is_real(value))
        return sqlite3_bind_double(statement, position, json_real_value(value));
    if (json_is_string(value))
        return sqlite3_bind_text(statement, position, json_string_value(value),
                                 (int)json_string_length(value), SQLITE_STATIC);
    return bind_typed(statement, position, value);
}

const json_t *params_value(sqlite3_stmt *statement, const json_t *params, int position) {
    const char *name =
        json_is_object(params) ? sqlite3_bind_parameter_name(statement, position) : NULL;
    return name != NULL ? json_object_get(params, name + 1)
                        : json_array_get(params, (size_t)position - 1);
}

bool params_bind(sqlite3_stmt *statement, const json_t *params, char ret_error[SQL_ERROR_BYTES]) {
    const int count = sqlite3_bind_parameter_count(statement);
    const size_t given =
        json_is_object(params) ? json_object_size(params) : json_array_size(params);
    for (int position = 1; position <= count; position++) {
        const json_t *value = params_value(statement, params, position);
        const int code = value != NULL ? bind_value(statement, position, value) : SQLITE_RANGE;
        if (code == SQLITE_OK)
            continue;
        const char *name = sqlite3_bind_parameter_name(statement, position);
        snprintf(ret_error, SQL_ERROR_BYTES, "parameter %d (%.100s) %s", position,
                 name != NULL ? name : "?",
                 value == NULL ? "has no value"
                               : "must be null, a boolean, a number, a string, or an object with "
                                 "a valid string as its only member int64, uint64 or bytes");
        return false;
    }
    if (given <= (size_t)count)
        return true;
    snprintf(ret_error, SQL_ERROR_BYTES,
             "too many parameters: the statement has %d, and the request has %zu", count, given);
    return false;
}
