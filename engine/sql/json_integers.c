#include "sql/json_integers.h"

#include <string.h>

#include "schema/well_known.h"
#include "sql/types.h"
#include "transcode/camel.h"

/* `at` is at the opening quote. */
static const char *after_string(const char *at) {
    for (at++; *at != '"' && *at != '\0'; at++)
        at += *at == '\\' && at[1] != '\0';
    return at + (*at == '"');
}

static const char *copy(struct buffer *out, const char *from, const char *end) {
    buffer_add(out, from, (size_t)(end - from));
    return end;
}

static const ProtobufCMessageDescriptor *message_of(const ProtobufCFieldDescriptor *field) {
    return field != NULL && field->type == PROTOBUF_C_TYPE_MESSAGE ? field->descriptor : NULL;
}

static bool has_64_bits(const ProtobufCFieldDescriptor *field) {
    const ProtobufCMessageDescriptor *message = message_of(field);
    if (message != NULL && message->n_fields == 1 &&
        well_known_of(message->name) == WELL_KNOWN_WRAPPER)
        field = &message->fields[0];
    return field != NULL &&
           (field->type == PROTOBUF_C_TYPE_INT64 || field->type == PROTOBUF_C_TYPE_SINT64 ||
            field->type == PROTOBUF_C_TYPE_SFIXED64 || field->type == PROTOBUF_C_TYPE_UINT64 ||
            field->type == PROTOBUF_C_TYPE_FIXED64);
}

/* `key` is at the opening quote. NULL if the member is no field, as in a Struct. */
static const ProtobufCFieldDescriptor *find_member(const ProtobufCMessageDescriptor *message,
                                                   const char *key) {
    for (unsigned i = 0; message != NULL && i < message->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &message->fields[i];
        const char *own = field->reserved2, *name = field->name; /* schema/descriptors.h */
        for (const char *at = key + 1;; at++) {
            const int wanted = own != NULL ? *own++ : camel_next(&name);
            if (wanted == '\0' && *at == '"')
                return field;
            if (wanted == '\0' || wanted != *at)
                break;
        }
    }
    return NULL;
}

static void write_integer(struct buffer *out, const char *digits, size_t count) {
    char large[SQL_UINT64_DIGITS + 1];
    uint64_t value;
    buffer_add_text(out, " ");
    if (sql_uint64_parse(digits, count, &value) && value > INT64_MAX) {
        sql_uint64_write_large(value, large);
        json_write_string(out, large, SQL_UINT64_DIGITS);
    } else {
        buffer_add(out, digits, count);
    }
}

/* Converts one value, and returns its end. `field` is NULL if the type is unknown. */
/* NOLINTNEXTLINE(misc-no-recursion): as deep as the transcoder writes */
static const char *convert(const ProtobufCFieldDescriptor *field, bool is_element, const char *at,
                           struct buffer *out) {
    if (*at == '"' && has_64_bits(field)) {
        write_integer(out, at + 1, strcspn(at + 1, "\""));
        return after_string(at);
    }
    if (*at != '[' && *at != '{')
        return copy(out, at, *at == '"' ? after_string(at) : at + strcspn(at, ",]}"));
    const ProtobufCMessageDescriptor *message = message_of(field);
    const bool is_list = *at == '[';
    const bool is_map = message != NULL && field->label == PROTOBUF_C_LABEL_REPEATED && !is_element;
    for (at = copy(out, at, at + 1); *at != ']' && *at != '}';) {
        const ProtobufCFieldDescriptor *inner = field;
        if (!is_list) {
            inner = is_map ? protobuf_c_message_descriptor_get_field(message, 2)
                           : find_member(message, at);
            at = copy(out, at, after_string(at) + 1);
        }
        at = convert(inner, is_list, at, out);
        at = copy(out, at, at + (*at == ','));
    }
    return copy(out, at, at + 1);
}

void json_integers_to_sql(const ProtobufCFieldDescriptor *field, const char *json,
                          struct buffer *out) {
    (void)convert(field, false, json, out);
}

/* Returns the end of the integer whose space is at `at`, or NULL if there is none. */
static const char *restore_integer(const char *at, struct buffer *out) {
    const bool is_quoted = at[1] == '"';
    const char *digits = at + 1 + is_quoted;
    const size_t count = strspn(digits, "-0123456789");
    uint64_t value;
    if (is_quoted ? digits[count] != '"' || !sql_uint64_is_large(digits, count, &value)
                  : count == 0 || strspn(digits + count, ",]}") == 0)
        return NULL;
    const bool is_padded = is_quoted && *digits == '0';
    json_write_string(out, digits + is_padded, count - is_padded);
    return digits + count + is_quoted;
}

void json_integers_from_sql(const char *text, size_t length_bytes, struct buffer *out) {
    for (const char *at = text, *end; at < text + length_bytes; at = end) {
        end = *at == ' ' && at > text && strchr(":,[", at[-1]) ? restore_integer(at, out) : NULL;
        if (end == NULL)
            end = copy(out, at, *at == '"' ? after_string(at) : at + 1 + strcspn(at + 1, " \""));
    }
}
