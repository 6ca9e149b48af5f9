#include "sink/values.h"

#include <sodium.h>
#include <string.h>

#include "transcode/json_write.h"

#define LAST_MICROSECOND "9999-12-31T23:59:59.999999"

enum value_type value_element_type_of(const json_t *field) {
    static const struct {
        const char *name;
        enum value_type type;
    } types[] = {
        {"int32", VALUE_INTEGER},     {"uint32", VALUE_BIGINT}, {"int64", VALUE_BIGINT},
        {"uint64", VALUE_NUMERIC},    {"enum", VALUE_ENUM},     {"bool", VALUE_BOOL},
        {"float", VALUE_FLOAT},       {"double", VALUE_DOUBLE}, {"string", VALUE_STRING},
        {"bytes", VALUE_BYTES},       {"message", VALUE_JSON},  {"timestamp", VALUE_TIMESTAMP},
        {"duration", VALUE_DURATION}, {"map", VALUE_JSON},
    };
    for (size_t i = 0; i < sizeof types / sizeof *types; i++)
        if (strcmp(member_text(field, "type"), types[i].name) == 0)
            return types[i].type;
    return VALUE_UNKNOWN;
}

enum value_type value_type_of(const json_t *field) {
    return member_flag(field, "repeated") ? VALUE_JSON : value_element_type_of(field);
}

const char *value_sql_type(enum value_type type) {
    switch (type) {
    case VALUE_INTEGER: return "integer";
    case VALUE_BIGINT: return "bigint";
    case VALUE_NUMERIC: return "numeric(20)";
    case VALUE_BOOL: return "boolean";
    case VALUE_FLOAT: return "real";
    case VALUE_DOUBLE: return "double precision";
    case VALUE_ENUM:
    case VALUE_STRING: return "text";
    case VALUE_BYTES: return "bytea";
    case VALUE_TIMESTAMP: return "timestamptz";
    case VALUE_DURATION: return "interval";
    case VALUE_JSON:
    case VALUE_UNKNOWN: break;
    }
    return "jsonb";
}

json_t *member_find(const json_t *array, const char *name, const json_t *value) {
    for (size_t i = 0; i < json_array_size(array); i++)
        if (json_equal(json_object_get(json_array_get(array, i), name), value))
            return json_array_get(array, i);
    return NULL;
}

static void add_escaped(struct buffer *out, const char *text, size_t length) {
    char *to = buffer_reserve(out, 3 * length);
    for (size_t i = 0; i < length; i++) {
        char c = text[i];
        if (c == '\\' || c == '\n' || c == '\r' || c == '\t')
            *to++ = '\\';
        if (c == '\0')
            to = stpcpy(to, "\ufffd");
        else
            *to++ = (char)(c == '\n' ? 'n' : c == '\r' ? 'r' : c == '\t' ? 't' : c);
    }
    out->length_bytes = (size_t)(to - out->text);
}

/* jsonb refuses \u0000. */
static enum value_result copy_json(const struct token *value, struct buffer *scratch,
                                   struct buffer *out) {
    enum value_result result = VALUE_EXACT;
    json_write_tokens(scratch, value);
    for (size_t i = 0; i + 6 <= scratch->length_bytes; i++) {
        if (scratch->text[i] != '\\')
            continue;
        if (memcmp(&scratch->text[++i], "u0000", 5) == 0) {
            memcpy(&scratch->text[i], (const char[]){'u', 'f', 'f', 'f', 'd'}, 5);
            result = VALUE_ALTERED;
        }
    }
    add_escaped(out, scratch->text, scratch->length_bytes);
    return result;
}

static enum value_result copy_bytes(const struct token *base64, struct buffer *scratch,
                                    struct buffer *out) {
    size_t count;
    unsigned char *bytes = buffer_reserve(scratch, base64->length_bytes);
    if (sodium_base642bin(bytes, base64->length_bytes, base64->text, base64->length_bytes, NULL,
                          &count, NULL, sodium_base64_VARIANT_ORIGINAL) != 0)
        return VALUE_MALFORMED;
    buffer_add_text(out, "\\\\x");
    sodium_bin2hex(buffer_reserve(out, 2 * count), 2 * count + 1, bytes, count);
    out->length_bytes += 2 * count;
    return VALUE_EXACT;
}

enum value_result value_copy(enum value_type type, const struct token *value,
                             struct buffer *scratch, struct buffer *out) {
    scratch->length_bytes = 0;
    bool is_time = type == VALUE_TIMESTAMP || type == VALUE_DURATION;
    if (value == NULL || (is_time && value->kind != TOKEN_STRING)) {
        buffer_add_text(out, "\\N");
        return value == NULL ? VALUE_EXACT : VALUE_ALTERED;
    }
    if (type == VALUE_JSON)
        return copy_json(value, scratch, out);
    if (value->kind != TOKEN_STRING) {
        json_write_tokens(out, value);
        return value->kind == TOKEN_ARRAY || value->kind == TOKEN_OBJECT ? VALUE_MALFORMED
                                                                         : VALUE_EXACT;
    }
    /* PostgreSQL would round up to the year 10000, which many clients cannot read. */
    if (type == VALUE_TIMESTAMP &&
        strncmp(value->text, LAST_MICROSECOND, strlen(LAST_MICROSECOND)) == 0) {
        buffer_add_text(out, LAST_MICROSECOND "Z");
        return VALUE_EXACT;
    }
    if (type == VALUE_BYTES)
        return copy_bytes(value, scratch, out);
    add_escaped(out, value->text, value->length_bytes);
    return value->has_nul ? VALUE_ALTERED : VALUE_EXACT;
}
