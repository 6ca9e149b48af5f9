/* Encodes one CSV cell as a protobuf field. */
#include <math.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "ctl/ctl.h"
#include "ctl/import/import_reader.h"
#include "schema/well_known.h"
#include "transcode/number.h"
#include "transcode/pb.h"
#include "transcode/plan.h"

bool import_cell_refuse(struct import_cell *cell, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(cell->problem, sizeof cell->problem, format, arguments);
    va_end(arguments);
    return false;
}

/* ---- protobuf ---- */

static bool add_number(struct buffer *out, uint32_t field, uint64_t value) {
    pb_put_number(out, field, value);
    return true;
}

/* `value` has 4 or 8 bytes, little-endian. */
static bool add_fixed(struct buffer *out, uint32_t field, const void *value, size_t bytes) {
    pb_put_tag(out, field, bytes == 4 ? PB_FIXED32 : PB_FIXED64);
    buffer_add(out, value, bytes);
    return true;
}

static bool add_bytes(struct buffer *out, uint32_t field, const void *bytes, size_t count) {
    pb_put_bytes(out, field, bytes_of(bytes, count));
    return true;
}

/* Turns the bytes from `start` on, fewer than 128, into a message field. */
static bool wrap(struct buffer *out, size_t start, uint32_t field) {
    uint8_t inner[128];
    const size_t count = out->length_bytes - start;
    memcpy(inner, out->bytes + start, count);
    out->length_bytes = start;
    return add_bytes(out, field, inner, count);
}

/* ---- types ---- */

/* For a wrapper such as Int64Value, the field that it wraps. Otherwise the field itself. */
static const ProtobufCFieldDescriptor *unwrapped(const ProtobufCFieldDescriptor *field) {
    const ProtobufCMessageDescriptor *type = field->descriptor;
    return well_known_of_field(field) == WELL_KNOWN_WRAPPER && type->n_fields == 1
               ? &type->fields[0]
               : field;
}

bool import_field_is_text(const ProtobufCFieldDescriptor *field) {
    const ProtobufCType type = unwrapped(field)->type;
    return field->label != PROTOBUF_C_LABEL_REPEATED &&
           (type == PROTOBUF_C_TYPE_STRING || type == PROTOBUF_C_TYPE_BYTES);
}

bool import_field_is_bytes(const ProtobufCFieldDescriptor *field) {
    return unwrapped(field)->type == PROTOBUF_C_TYPE_BYTES;
}

enum import_kind import_field_kind(const ProtobufCFieldDescriptor *field) {
    const ProtobufCType type = unwrapped(field)->type;
    if (field->label == PROTOBUF_C_LABEL_REPEATED)
        return IMPORT_KIND_OTHER;
    if (well_known_of_field(field) == WELL_KNOWN_TIMESTAMP)
        return IMPORT_KIND_TIMESTAMP;
    if (type == PROTOBUF_C_TYPE_FLOAT || type == PROTOBUF_C_TYPE_DOUBLE)
        return IMPORT_KIND_REAL;
    if (type == PROTOBUF_C_TYPE_BOOL)
        return IMPORT_KIND_BOOL;
    if (type == PROTOBUF_C_TYPE_STRING)
        return IMPORT_KIND_STRING;
    const bool is_integer = type != PROTOBUF_C_TYPE_ENUM && type != PROTOBUF_C_TYPE_BYTES &&
                            type != PROTOBUF_C_TYPE_MESSAGE;
    return is_integer ? IMPORT_KIND_INTEGER : IMPORT_KIND_OTHER;
}

/* ---- values: `text` has no surrounding spaces ---- */

static bool read_unsigned(struct import_cell *cell, const char *text, uint64_t max,
                          uint64_t *ret_value) {
    char number[IMPORT_NUMBER_BYTES];
    return import_number_read(cell, text, true, number) &&
           (number_unsigned(number, max, ret_value) ||
            import_cell_refuse(cell, "is not a whole number from 0 to %llu",
                               (unsigned long long)max));
}

static bool read_signed(struct import_cell *cell, const char *text, int64_t max,
                        int64_t *ret_value) {
    char number[IMPORT_NUMBER_BYTES];
    return import_number_read(cell, text, true, number) &&
           (number_signed(number, -max - 1, max, ret_value) ||
            import_cell_refuse(cell, "is not a whole number from %lld to %lld",
                               (long long)(-max - 1), (long long)max));
}

static bool is_word(const char *text, const char *word, const char *other) {
    return !strcasecmp(text, word) || !strcasecmp(text, other);
}

static bool encode_real(struct import_cell *cell, const char *text,
                        const ProtobufCFieldDescriptor *field, struct buffer *out) {
    char number[IMPORT_NUMBER_BYTES];
    const bool named = !strcasecmp(text, "nan") ||
                       is_word(text + (*text == '-' || *text == '+'), "inf", "infinity");
    if (!named && !import_number_read(cell, text, false, number))
        return false;
    const char *digits = named ? text : number;
    const bool single = field->type == PROTOBUF_C_TYPE_FLOAT;
    const float narrow = single ? strtof(digits, NULL) : 0;
    const double value = single ? (double)narrow : strtod(digits, NULL);
    const bool underflows =
        fpclassify(value) == FP_ZERO && strcspn(digits, "123456789") < strcspn(digits, "e");
    if (!named && (isinf(value) || underflows))
        return import_cell_refuse(cell, "is outside the range of a %s",
                                  single ? "float" : "double");
    return single ? add_fixed(out, field->id, &narrow, sizeof narrow)
                  : add_fixed(out, field->id, &value, sizeof value);
}

static bool encode_bool(struct import_cell *cell, const char *text, uint32_t field,
                        struct buffer *out) {
    const bool value = is_word(text, "1", "t") || is_word(text, "true", "yes");
    if (!value && !is_word(text, "0", "f") && !is_word(text, "false", "no"))
        return import_cell_refuse(cell, "is not true, false, t, f, yes, no, 1 or 0");
    cell->is_postgres |= !strcmp(text, "t") || !strcmp(text, "f");
    return add_number(out, field, value);
}

static bool encode_time(struct import_cell *cell, const char *text,
                        const ProtobufCFieldDescriptor *field, struct buffer *out) {
    struct known_time time = {0};
    const size_t start = out->length_bytes;
    const bool is_timestamp = well_known_of_field(field) == WELL_KNOWN_TIMESTAMP;
    if (!(is_timestamp ? import_time_read : import_duration_read)(cell, text, &time))
        return false;
    return add_number(out, 1, (uint64_t)time.seconds) &&
           add_number(out, 2, (uint64_t)(int64_t)time.nanos) && wrap(out, start, field->id);
}

static bool encode_scalar(struct import_cell *cell, const char *text,
                          const ProtobufCFieldDescriptor *field, struct buffer *out) {
    const uint32_t id = field->id;
    uint64_t u = 0;
    int64_t i = 0;
    switch (field->type) {
    case PROTOBUF_C_TYPE_UINT32:
        return read_unsigned(cell, text, UINT32_MAX, &u) && add_number(out, id, u);
    case PROTOBUF_C_TYPE_UINT64:
        return read_unsigned(cell, text, UINT64_MAX, &u) && add_number(out, id, u);
    case PROTOBUF_C_TYPE_FIXED32:
        return read_unsigned(cell, text, UINT32_MAX, &u) && add_fixed(out, id, &u, 4);
    case PROTOBUF_C_TYPE_FIXED64:
        return read_unsigned(cell, text, UINT64_MAX, &u) && add_fixed(out, id, &u, 8);
    case PROTOBUF_C_TYPE_INT32:
        return read_signed(cell, text, INT32_MAX, &i) && add_number(out, id, (uint64_t)i);
    case PROTOBUF_C_TYPE_INT64:
        return read_signed(cell, text, INT64_MAX, &i) && add_number(out, id, (uint64_t)i);
    case PROTOBUF_C_TYPE_SFIXED32:
        return read_signed(cell, text, INT32_MAX, &i) && add_fixed(out, id, &i, 4);
    case PROTOBUF_C_TYPE_SFIXED64:
        return read_signed(cell, text, INT64_MAX, &i) && add_fixed(out, id, &i, 8);
    case PROTOBUF_C_TYPE_SINT32:
    case PROTOBUF_C_TYPE_SINT64:
        return read_signed(cell, text,
                           field->type == PROTOBUF_C_TYPE_SINT32 ? INT32_MAX : INT64_MAX, &i) &&
               add_number(out, id, (uint64_t)i << 1 ^ (i < 0 ? UINT64_MAX : 0));
    case PROTOBUF_C_TYPE_FLOAT:
    case PROTOBUF_C_TYPE_DOUBLE: return encode_real(cell, text, field, out);
    case PROTOBUF_C_TYPE_BOOL: return encode_bool(cell, text, id, out);
    case PROTOBUF_C_TYPE_ENUM:
        return import_enum_read(cell, text, field->descriptor, &i) &&
               add_number(out, id, (uint64_t)i);
    case PROTOBUF_C_TYPE_MESSAGE: return encode_time(cell, text, field, out);
    case PROTOBUF_C_TYPE_STRING:
    case PROTOBUF_C_TYPE_BYTES: break;
    }
    return false;
}

/* ---- text and bytes ---- */

/* Whether a spreadsheet may have made this of a long number: 1.23457E+17. */
static bool looks_rounded(const char *text) {
    if (*text < '1' || *text > '9')
        return false;
    text += 1 + (text[1] == '.' || text[1] == ',' ? 1 + strspn(text + 2, "0123456789") : 0);
    return text[0] == 'E' && text[1] == '+' && strspn(text + 2, "0123456789") == 2 && !text[4];
}

static bool add_text(struct buffer *out, const ProtobufCFieldDescriptor *field, const void *bytes,
                     size_t length_bytes) {
    if (unwrapped(field) == field)
        return add_bytes(out, field->id, bytes, length_bytes);
    struct buffer inner = {0};
    (void)add_bytes(&inner, 1, bytes, length_bytes);
    (void)add_bytes(out, field->id, inner.bytes, inner.length_bytes);
    free(inner.bytes);
    return true;
}

static bool encode_string(struct import_cell *cell, const ProtobufCFieldDescriptor *field,
                          struct buffer *out) {
    if (!cell->guarded && !cell->rules->exponents && !import_is_exact(cell->rules) &&
        looks_rounded(cell->text))
        return import_cell_refuse(cell, IMPORT_EXPONENT);
    return add_text(out, field, cell->text, cell->length_bytes);
}

static bool encode_bytes(struct import_cell *cell, const ProtobufCFieldDescriptor *field,
                         struct buffer *out) {
    struct buffer bytes = {0};
    const bool valid = import_bytes_read(cell, cell->text, cell->length_bytes, &bytes) &&
                       add_text(out, field, bytes.bytes, bytes.length_bytes);
    free(bytes.bytes);
    return valid;
}

/* ---- the cell ---- */

bool import_cell_trim(struct import_cell *cell, char ret_text[IMPORT_NUMBER_BYTES]) {
    const char *start = cell->text, *end = start + cell->length_bytes;
    while (start < end && (*start == ' ' || *start == '\t' || !strncmp(start, "\xc2\xa0", 2)))
        start += *start == '\xc2' ? 2 : 1;
    while (start < end && (end[-1] == ' ' || end[-1] == '\t' ||
                           (end - start > 1 && !strncmp(end - 2, "\xc2\xa0", 2))))
        end -= end[-1] == '\xa0' ? 2 : 1;
    const size_t length_bytes = (size_t)(end - start);
    if (length_bytes >= IMPORT_NUMBER_BYTES - 2 || memchr(start, '\0', length_bytes)) {
        (void)import_cell_refuse(cell, "is too long for this field, or contains a zero byte");
        return false;
    }
    memmove(ret_text, start, length_bytes);
    ret_text[length_bytes] = '\0';
    return true;
}

/* Encodes a single value, or one element of a repeated field. */
static bool encode_value(struct import_cell *cell, const ProtobufCFieldDescriptor *field,
                         struct buffer *out) {
    char text[IMPORT_NUMBER_BYTES];
    const ProtobufCFieldDescriptor *inner = unwrapped(field);
    const bool is_time = well_known_is_time(well_known_of_field(field));
    if (inner->type == PROTOBUF_C_TYPE_MESSAGE && (!is_time || *cell->text == '{'))
        return import_json_encode(cell, field, field->label == PROTOBUF_C_LABEL_REPEATED, out);
    if (inner->type == PROTOBUF_C_TYPE_BYTES)
        return encode_bytes(cell, field, out);
    if (inner->type == PROTOBUF_C_TYPE_STRING)
        return encode_string(cell, field, out);
    if (!import_cell_trim(cell, text))
        return false;
    const size_t start = out->length_bytes;
    return encode_scalar(cell, text, inner, out) && (inner == field || wrap(out, start, field->id));
}

/* Copies an element of a PostgreSQL array, and advances to the comma or brace after it. */
static bool read_element(struct import_cell *cell, const char **from, char *to) {
    const char *at = *from + strspn(*from, " ");
    const bool quoted = *at == '"';
    size_t length = 0;
    for (at += quoted; !strchr(quoted ? "\"" : "\"{},\\", *at); at++) {
        at += *at == '\\' && at[1];
        to[length++] = *at;
    }
    while (!quoted && length > 0 && to[length - 1] == ' ')
        length--;
    to[length] = '\0';
    at += quoted && *at;
    *from = at + strspn(at, " ");
    if ((**from != ',' && **from != '}') || (!quoted && length == 0))
        return import_cell_refuse(cell, "is not an array of one dimension, such as [1,2] or {1,2}");
    return quoted || strcasecmp(to, "NULL") != 0 ||
           import_cell_refuse(cell, "has a NULL, which a repeated field cannot hold; export the "
                                    "column through array_remove()");
}

static bool encode_array(struct import_cell *cell, const ProtobufCFieldDescriptor *field,
                         struct buffer *out) {
    char quoted[IMPORT_QUOTED_BYTES], *text = ctl_must(malloc(cell->length_bytes));
    struct import_rules rules = *cell->rules;
    rules.format = IMPORT_FORMAT_POSTGRES_CSV;
    struct import_cell element = {.rules = &rules,
                                  .row_type = cell->row_type,
                                  .reader = cell->reader,
                                  .line = cell->line,
                                  .text = text};
    const char *at = cell->text + (cell->text[1] == '}');
    bool valid = true;
    while (valid && *at++ != '}') {
        valid = read_element(cell, &at, text);
        element.length_bytes = strlen(text);
        if (valid && !encode_value(&element, field, out))
            valid = import_cell_refuse(cell, "is not valid: %s %s",
                                       import_quote(text, element.length_bytes, quoted),
                                       element.problem);
    }
    free(text);
    cell->is_postgres = true;
    return valid && (at == cell->text + cell->length_bytes ||
                     import_cell_refuse(cell, "has text after the end of the array"));
}

static bool is_map(const ProtobufCMessageDescriptor *row_type, uint32_t number) {
    const struct plan *plan = plan_of(row_type);
    return plan && plan->types[0].fields[plan_field_index(&plan->types[0], number)].is_map;
}

bool import_cell_encode(struct import_cell *cell, const ProtobufCFieldDescriptor *field,
                        struct buffer *out) {
    if (field->label != PROTOBUF_C_LABEL_REPEATED)
        return encode_value(cell, field, out);
    return *cell->text == '{' && !is_map(cell->row_type, field->id)
               ? encode_array(cell, field, out)
               : import_json_encode(cell, field, false, out);
}
