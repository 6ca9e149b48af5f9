#include "capture/values.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/secrets.h"
#include "common/text.h"
#include "schema/well_known.h"
#include "transcode/known.h"
#include "transcode/pb.h"

#define DEPTH_MAX 1024 /* above SCHEMA_DEPTH_MAX messages in each of SCHEMA_SPAN_DEPTH_MAX spans */

enum kind {
    KIND_BOOL,
    KIND_INT32,
    KIND_UINT32,
    KIND_ENUM,
    KIND_INT64,
    KIND_UINT64,
    KIND_FLOAT,
    KIND_DOUBLE,
    KIND_STRING, /* from here on, values have a length */
    KIND_BYTES,
    KIND_TIMESTAMP,
    KIND_DURATION,
    KIND_MESSAGE,
    KIND_MAP
};
static const char *const KIND_NAMES[] = {"bool",      "int32",    "uint32",  "enum",   "int64",
                                         "uint64",    "float",    "double",  "string", "bytes",
                                         "timestamp", "duration", "message", "map"};

enum form {
    FORM_OBJECT,
    FORM_BARE, /* the value of its only field: wrappers, Struct and ListValue */
    FORM_VALUE /* google.protobuf.Value */
};

struct field {
    uint32_t number;
    enum kind kind;
    unsigned wire; /* of one value */
    bool zigzag, repeated, optional, in_key, secret;
    const char *name;
    size_t name_bytes;
    const json_t *values;
    const struct value_type *message;
};

struct value_type {
    enum form form;
    size_t field_count;
    struct field *fields; /* by number */
};

struct value_types {
    size_t count;
    struct value_type types[];
};

/* ---- types ---- */

static const char *string_of(const json_t *object, const char *key) {
    const char *text = json_string_value(json_object_get(object, key));
    return text ? text : "";
}

static bool load_field(const struct value_types *types, const json_t *from, const json_t *key,
                       struct field *to) {
    const char *encoding = string_of(from, "encoding");
    size_t kind = 0;
    while (kind <= KIND_MAP && strcmp(KIND_NAMES[kind], string_of(from, "type")) != 0)
        kind++;
    if (kind > KIND_MAP)
        return false;
    *to = (struct field){.number = (uint32_t)json_integer_value(json_object_get(from, "number")),
                         .kind = (enum kind)kind,
                         .wire = kind >= KIND_STRING ? PB_DELIMITED : PB_VARINT,
                         .zigzag = strcmp(encoding, "zigzag") == 0,
                         .repeated = json_is_true(json_object_get(from, "repeated")),
                         .optional = json_is_true(json_object_get(from, "optional")),
                         .name = string_of(from, "jsonName"),
                         .values = json_object_get(from, "values")};
    to->name_bytes = strlen(to->name);
    to->secret =
        json_is_true(json_object_get(from, "secret")) || secrets_is_name(string_of(from, "name"));
    if (kind == KIND_FLOAT || kind == KIND_DOUBLE || strcmp(encoding, "fixed") == 0)
        to->wire = kind < KIND_INT64 || kind == KIND_FLOAT ? PB_FIXED32 : PB_FIXED64;
    for (size_t i = 0; i < json_array_size(key); i++)
        to->in_key |= json_integer_value(json_array_get(key, i)) == to->number;
    to->message =
        value_types_at(types, (size_t)json_integer_value(json_object_get(from, "message")));
    return kind < KIND_MESSAGE || to->message != NULL;
}

static enum form form_of(const char *name, size_t field_count) {
    const enum well_known known = well_known_of(name);
    if (known == WELL_KNOWN_VALUE)
        return FORM_VALUE;
    const bool bare =
        known == WELL_KNOWN_WRAPPER || known == WELL_KNOWN_STRUCT || known == WELL_KNOWN_LIST_VALUE;
    return bare && field_count == 1 ? FORM_BARE : FORM_OBJECT;
}

struct value_types *value_types_open(const json_t *messages, const json_t *tables) {
    size_t message_count = json_array_size(messages);
    size_t count = message_count + json_array_size(tables);
    struct value_types *types = calloc(1, sizeof *types + count * sizeof types->types[0]);
    bool good = types != NULL;
    if (good)
        types->count = count;
    for (size_t i = 0; good && i < count; i++) {
        const json_t *from = i < message_count ? json_array_get(messages, i)
                                               : json_array_get(tables, i - message_count);
        const json_t *fields = json_object_get(from, "fields");
        struct value_type *type = &types->types[i];
        type->field_count = json_array_size(fields);
        type->form =
            i < message_count ? form_of(string_of(from, "name"), type->field_count) : FORM_OBJECT;
        type->fields = calloc(type->field_count + 1, sizeof *type->fields);
        good = type->fields != NULL;
        for (size_t f = 0; good && f < type->field_count; f++)
            good = load_field(types, json_array_get(fields, f), json_object_get(from, "key"),
                              &type->fields[f]);
    }
    if (good)
        return types;
    value_types_close(types);
    return NULL;
}

void value_types_close(struct value_types *types) {
    for (size_t i = 0; types && i < types->count; i++)
        free(types->types[i].fields);
    free(types);
}

const struct value_type *value_types_at(const struct value_types *types, size_t index) {
    return index < types->count ? &types->types[index] : NULL;
}

/* ---- reading protobuf ---- */

struct input {
    struct bytes rest;
    bool damaged;
};

/* Takes the next value of this field, and skips fields with lower numbers. False: there is none. */
static bool take_field(struct input *in, uint32_t number, struct pb_reader *ret_item) {
    while (in->rest.at != in->rest.end && !in->damaged) {
        *ret_item = (struct pb_reader){.rest = in->rest};
        in->damaged = !pb_next(ret_item);
        if (in->damaged || ret_item->number > number)
            break;
        in->rest = ret_item->rest;
        if (ret_item->number == number)
            return true;
    }
    *ret_item = (struct pb_reader){0};
    return false;
}

/* ---- fields that become optional ---- */

#define COMPARED_MAX 256

/* The pairs of types that are still to compare follow those that were compared. */
struct comparison {
    const struct value_type *before[COMPARED_MAX], *after[COMPARED_MAX];
    size_t count;
};

static const struct field *find_field(const struct value_type *type, uint32_t number) {
    for (size_t i = 0; i < type->field_count; i++)
        if (type->fields[i].number == number)
            return &type->fields[i];
    return NULL;
}

static bool are_messages(const struct field *a, const struct field *b) {
    return a->kind >= KIND_MESSAGE && b->kind >= KIND_MESSAGE;
}

/* False: the queue is full. */
static bool enqueue(struct comparison *pairs, const struct value_type *before,
                    const struct value_type *after) {
    for (size_t i = 0; i < pairs->count; i++)
        if (pairs->before[i] == before && pairs->after[i] == after)
            return true;
    if (pairs->count == COMPARED_MAX)
        return false;
    pairs->before[pairs->count] = before;
    pairs->after[pairs->count++] = after;
    return true;
}

bool value_may_gain_presence(const struct value_type *before, const struct value_type *after) {
    struct comparison pairs = {{before}, {after}, 1};
    for (size_t p = 0; p < pairs.count; p++) {
        for (size_t i = 0; i < pairs.after[p]->field_count; i++) {
            const struct field *field = &pairs.after[p]->fields[i];
            const struct field *old = find_field(pairs.before[p], field->number);
            if (old && (are_messages(old, field) ? !enqueue(&pairs, old->message, field->message)
                                                 : field->optional && !old->optional))
                return true;
        }
    }
    return false;
}

/* Clients compare by value, so -0.0 counts. */
static bool is_zero(const struct field *field, const struct pb_reader *item) {
    if (item->wire_type == PB_DELIMITED)
        return item->value.bits == 0;
    return item->value.bits << (field->kind == KIND_FLOAT ? 33 : field->kind == KIND_DOUBLE) == 0;
}

/* NOLINTNEXTLINE(misc-no-recursion): as deep as a stored value */
bool value_has_set_zero(const struct value_type *before, const struct value_type *after,
                        const uint8_t *bytes, size_t length_bytes) {
    struct input in = {{bytes, bytes + length_bytes}, false};
    for (size_t i = 0; i < after->field_count; i++) {
        const struct field *field = &after->fields[i], *old = find_field(before, field->number);
        for (struct pb_reader item; old && take_field(&in, field->number, &item);)
            if (are_messages(old, field)
                    ? value_has_set_zero(old->message, field->message, pb_bytes(item.value).at,
                                         pb_length(pb_bytes(item.value)))
                    : field->optional && !old->optional && is_zero(field, &item))
                return true;
    }
    return false;
}

/* ---- writing JSON ---- */

void value_write_string(struct buffer *out, const void *text, size_t length_bytes) {
    const uint8_t *bytes = text;
    size_t plain = 0;
    while (plain < length_bytes && bytes[plain] >= ' ' && bytes[plain] < 0x7f &&
           bytes[plain] != '"' && bytes[plain] != '\\')
        plain++;
    buffer_add(out, "\"", 1);
    if (plain > 0)
        buffer_add(out, text, plain);
    if (plain < length_bytes) {
        char *escaped = malloc(TEXT_ESCAPED_MAX(length_bytes - plain));
        out->failed |= !escaped;
        if (escaped)
            buffer_add(out, escaped,
                       text_escape(escaped, (const char *)text + plain, length_bytes - plain));
        free(escaped);
    }
    buffer_add(out, "\"", 1);
}

void value_write_number(struct buffer *out, const char *before, uint64_t number, bool quoted) {
    buffer_add_text(out, before);
    json_write_integer(out, number, false, quoted);
}

static void write_signed(struct buffer *out, int64_t number, bool quoted) {
    json_write_integer(out, number < 0 ? 0 - (uint64_t)number : (uint64_t)number, number < 0,
                       quoted);
}

static void write_enum(struct buffer *out, const struct field *field, int32_t number) {
    char key[16];
    snprintf(key, sizeof key, "%" PRId32, number);
    const json_t *name = json_object_get(field->values, key);
    if (json_is_string(name))
        value_write_string(out, json_string_value(name), json_string_length(name));
    else
        buffer_add_text(out, key);
}

static bool write_time(struct buffer *out, enum kind kind, struct bytes bytes) {
    struct input in = {bytes, false};
    struct pb_reader seconds, nanos;
    char text[KNOWN_TIME_BYTES];
    (void)take_field(&in, 1, &seconds);
    (void)take_field(&in, 2, &nanos);
    const struct known_time time = {(int64_t)seconds.value.bits, (int32_t)nanos.value.bits};
    if (kind == KIND_TIMESTAMP ? known_timestamp_write(time, text)
                               : known_duration_write(time, text)) {
        value_write_string(out, text, strlen(text));
        return !in.damaged;
    }
    buffer_add_text(out, "{\"seconds\":");
    write_signed(out, time.seconds, true);
    buffer_add_text(out, ",\"nanos\":");
    write_signed(out, time.nanos, false);
    buffer_add_text(out, "}");
    return !in.damaged;
}

/* Numbers and times are no secrets, also inside a wrapper or a Struct. */
static bool can_be_hidden(const struct field *field) {
    return field->kind == KIND_STRING || field->kind == KIND_BYTES ||
           (field->kind == KIND_MESSAGE && field->message->form == FORM_OBJECT);
}

/* NOLINTBEGIN(misc-no-recursion): at most DEPTH_MAX deep */

static bool write_message(struct buffer *out, const struct value_type *type, struct bytes bytes,
                          bool key_only, enum value_masking masking, uint32_t depth);

/* The key of a map is always `quoted`. */
static bool write_item(struct buffer *out, const struct field *field, const struct pb_reader *item,
                       bool quoted, enum value_masking masking, uint32_t depth) {
    static const char *const BOOLS[][2] = {{"false", "true"}, {"\"false\"", "\"true\""}};
    uint64_t number = field->zigzag ? pb_unzigzag(item->value.bits) : item->value.bits;
    const struct bytes bytes = pb_bytes(item->value);
    if (masking == VALUE_MASK_ALL && pb_length(bytes) > 0 && can_be_hidden(field)) {
        buffer_add_text(out, "\"" SECRETS_HIDDEN "\"");
        return true;
    }

    float single;
    double wide;
    memcpy(&single, &number, sizeof single);
    memcpy(&wide, &number, sizeof wide);
    switch (field->kind) {
    case KIND_BOOL: buffer_add_text(out, BOOLS[quoted][number != 0]); break;
    case KIND_INT32: write_signed(out, (int32_t)number, quoted); break;
    case KIND_UINT32: json_write_integer(out, (uint32_t)number, false, quoted); break;
    case KIND_ENUM: write_enum(out, field, (int32_t)number); break;
    case KIND_INT64: write_signed(out, (int64_t)number, true); break;
    case KIND_UINT64: json_write_integer(out, number, false, true); break;
    case KIND_FLOAT: json_write_float(out, single); break;
    case KIND_DOUBLE: json_write_double(out, wide); break;
    case KIND_STRING: value_write_string(out, bytes.at, pb_length(bytes)); break;
    case KIND_BYTES: json_write_base64(out, bytes.at, pb_length(bytes)); break;
    case KIND_TIMESTAMP:
    case KIND_DURATION: return write_time(out, field->kind, bytes);
    case KIND_MESSAGE:
    case KIND_MAP: return write_message(out, field->message, bytes, false, masking, depth + 1);
    }
    return true;
}

static bool write_entry(struct buffer *out, const struct value_type *entry, struct bytes bytes,
                        enum value_masking masking, uint32_t depth) {
    struct input in = {bytes, false};
    struct pb_reader key, value;
    if (entry->field_count != 2)
        return false;
    (void)take_field(&in, 1, &key);
    (void)take_field(&in, 2, &value);
    bool good =
        !in.damaged && write_item(out, &entry->fields[0], &key, true, VALUE_MASK_NOTHING, depth);
    buffer_add(out, ":", 1);
    const struct bytes name = pb_bytes(key.value);
    if (masking == VALUE_MASK_SECRETS && secrets_is_name_bytes(name.at, pb_length(name)))
        masking = VALUE_MASK_ALL;
    return good && write_item(out, &entry->fields[1], &value, false, masking, depth);
}

/* A list or a map. `item` is its first value if `present`. */
static bool write_collection(struct buffer *out, const struct field *field, struct input *in,
                             struct pb_reader item, bool present, enum value_masking masking,
                             uint32_t depth) {
    bool is_map = field->kind == KIND_MAP;
    size_t count = 0;
    buffer_add(out, is_map ? "{" : "[", 1);
    for (; present; present = take_field(in, field->number, &item)) {
        bool packed = item.wire_type == PB_DELIMITED && field->wire != PB_DELIMITED;
        struct bytes rest = pb_bytes(item.value);
        if (!packed && item.wire_type != field->wire)
            return false;
        for (bool more = !packed || rest.at != rest.end; more;
             more = packed && rest.at != rest.end) {
            if (packed && !pb_read_value(&rest, field->wire, &item.value))
                return false;
            if (count++ > 0)
                buffer_add(out, ",", 1);
            if (is_map ? !write_entry(out, field->message, pb_bytes(item.value), masking, depth)
                       : !write_item(out, field, &item, false, masking, depth))
                return false;
        }
    }
    buffer_add(out, is_map ? "}" : "]", 1);
    return true;
}

static bool write_message(struct buffer *out, const struct value_type *type, struct bytes bytes,
                          bool key_only, enum value_masking masking, uint32_t depth) {
    struct input in = {bytes, false};
    size_t count = 0;
    bool good = depth < DEPTH_MAX;
    if (type->form == FORM_OBJECT)
        buffer_add(out, "{", 1);
    for (size_t i = 0; good && i < type->field_count; i++) {
        const struct field *field = &type->fields[i];
        struct pb_reader item;
        bool present = take_field(&in, field->number, &item);
        if ((key_only && !field->in_key) ||
            (!present && field->optional && type->form != FORM_BARE) ||
            (type->form == FORM_VALUE && (field->number == 1 || count > 0)))
            continue;
        if (count++ > 0)
            buffer_add(out, ",", 1);
        if (type->form == FORM_OBJECT) {
            value_write_string(out, field->name, field->name_bytes);
            buffer_add(out, ":", 1);
        }
        const enum value_masking inner =
            masking == VALUE_MASK_SECRETS && field->secret ? VALUE_MASK_ALL : masking;
        if (field->repeated || field->kind == KIND_MAP)
            good = write_collection(out, field, &in, item, present, inner, depth);
        else
            good = (!present || item.wire_type == field->wire) &&
                   write_item(out, field, &item, false, inner, depth);
    }
    /* A Value's whole number has no fraction, as at a gateway: PostgreSQL cannot cast "3.0" to integer. */
    if (type->form == FORM_VALUE && count > 0 && !out->failed && out->length_bytes > 2 &&
        memcmp(out->text + out->length_bytes - 2, ".0", 2) == 0)
        out->length_bytes -= 2;
    if (type->form == FORM_OBJECT)
        buffer_add(out, "}", 1);
    else if (count == 0)
        buffer_add_text(out, "null");
    return good && !in.damaged;
}

/* NOLINTEND(misc-no-recursion) */

bool value_write(struct buffer *out, const struct value_type *type, const uint8_t *bytes,
                 size_t length_bytes, bool key_only, enum value_masking masking) {
    return write_message(out, type, (struct bytes){bytes, bytes + length_bytes}, key_only, masking,
                         0);
}
