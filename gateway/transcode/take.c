#include "gateway/transcode/take.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/transcode/transcode.h"
#include "gateway/transcode/unpack.h"
#include <maroon/error.h>

#define QUOTED_MAX 40

/* Where a text of at most `max` bytes ends that cuts no character. */
static int cut(const char *text, size_t bytes, size_t max) {
    if (bytes > max)
        for (bytes = max; bytes && ((unsigned char)text[bytes] & 0xc0) == 0x80;)
            bytes--;
    return (int)bytes;
}

int take_refuse(struct take *t, const char *field, const char *why, const json_t *value) {
    char room[JSON_READ_NUMBER_BYTES], shown[QUOTED_MAX + 16] = "";
    size_t bytes = 0;
    const char *text = json_read_string(value, &bytes), *mark = text ? "\"" : "";
    if (!text && (text = json_read_number(value, room)))
        bytes = strlen(text);
    if (text && !t->lenient)
        snprintf(shown, sizeof shown, ", not %s%.*s%s%s", mark, cut(text, bytes, QUOTED_MAX), text,
                 bytes > QUOTED_MAX ? "..." : "", mark);
    snprintf(t->error, TRANSCODE_TEXT_BYTES, "field \"%.*s\": %s%s", cut(field, strlen(field), 80),
             field, why, shown);
    return MRN_ERR_MALFORMED;
}

/* ---- fields ---- */

/* One value into `at`, which has its size. */
static int take_value(struct take *t, const ProtobufCFieldDescriptor *f,
                      const struct plan_field *field, json_t *value, void *at) {
    return field->type ? take_message(t, field->type, f->name, value, at)
                       : take_scalar(t, f, field, value, at);
}

/* Is null a value of the field, and not its absence? */
static bool has_null(const struct plan_field *field) {
    return field->is_null || (field->type && field->type->kind == PLAN_VALUE);
}

static bool is_skipped_null(const struct take *t, const struct plan_field *field,
                            const json_t *value) {
    return t->lenient && json_is_null(value) && !has_null(field);
}

static int take_array(struct take *t, ProtobufCMessage *message, unsigned index, json_t *array) {
    const ProtobufCFieldDescriptor *f = &message->descriptor->fields[index];
    const struct plan_field *field = &plan_type_of(message)->fields[index];
    size_t size = plan_value_bytes(f->type), length = json_array_size(array);
    if (!json_is_array(array))
        return take_refuse(t, f->name, "must be an array", array);
    uint8_t *items = calloc(length ? length : 1, size);
    if (!items)
        return MRN_ERR_NO_MEMORY;
    *(void **)plan_member(message, index) = items;
    size_t *count = (size_t *)((uint8_t *)message + f->quantifier_offset);
    for (size_t i = 0; i < length; i++) {
        json_t *value = json_array_get(array, i);
        if (take_is_newer(t, f, value) || is_skipped_null(t, field, value))
            continue;
        uint8_t *item = items + (*count)++ * size; /* what is counted is freed with the message */
        int error = json_is_null(value) && !has_null(field)
                        ? take_refuse(t, f->name, "null is no element", NULL)
                        : take_value(t, f, field, value, item);
        if (error)
            return error;
    }
    return 0;
}

/* The key's text into the entry: as it would be a value, but for numbers in one form only. */
static int take_key(struct take *t, ProtobufCMessage *entry, const char *name, const char *key) {
    const ProtobufCFieldDescriptor *f = &entry->descriptor->fields[0];
    const struct plan_field *field = &plan_type_of(entry)->fields[0];
    bool is_bool = f->type == PROTOBUF_C_TYPE_BOOL, yes = !strcmp(key, "true");
    if (is_bool ? !yes && strcmp(key, "false") != 0
                : !field->is_text && (key[strspn(key, "-0123456789")] || !strcmp(key, "-0") ||
                                      (key[*key == '-'] == '0' && strlen(key) > 1)))
        return take_refuse(
            t, name, is_bool ? "keys must be \"true\" or \"false\"" : "keys must be whole numbers",
            NULL);
    json_t *value = is_bool ? json_boolean(yes) : json_read_key(key);
    int error = value ? take_field(t, entry, 0, value) : MRN_ERR_NO_MEMORY;
    json_decref(value);
    return error;
}

static int take_map(struct take *t, ProtobufCMessage *message, unsigned index, json_t *object) {
    const ProtobufCFieldDescriptor *f = &message->descriptor->fields[index];
    const struct plan_type *type = plan_type_of(message)->fields[index].type;
    if (!json_is_object(object))
        return take_refuse(t, f->name, "must be an object", object);
    size_t length = json_object_size(object);
    ProtobufCMessage **entries = calloc(length ? length : 1, sizeof(void *));
    if (!entries)
        return MRN_ERR_NO_MEMORY;
    *(void **)plan_member(message, index) = entries;
    size_t *count = (size_t *)((uint8_t *)message + f->quantifier_offset);
    const char *key;
    json_t *value;
    json_object_foreach(object, key, value) {
        if (take_is_newer(t, &type->shape.fields[1], value) ||
            is_skipped_null(t, &type->fields[1], value))
            continue;
        ProtobufCMessage *entry = calloc(1, type->shape.sizeof_message);
        if (!entry)
            return MRN_ERR_NO_MEMORY;
        entry->descriptor = &type->shape;
        entries[(*count)++] = entry;
        int error = take_key(t, entry, f->name, key);
        if (!error)
            error = json_is_null(value) && !has_null(&type->fields[1])
                        ? take_refuse(t, f->name, "null is no value of a map", NULL)
                        : take_field(t, entry, 1, value);
        if (error)
            return error;
    }
    return 0;
}

int take_field(struct take *t, ProtobufCMessage *message, unsigned index, json_t *value) {
    const ProtobufCFieldDescriptor *f = &message->descriptor->fields[index];
    const struct plan_field *field = &plan_type_of(message)->fields[index];
    if (f->label == PROTOBUF_C_LABEL_REPEATED)
        return field->is_map ? take_map(t, message, index, value)
                             : take_array(t, message, index, value);
    uint32_t *presence = (uint32_t *)((uint8_t *)message + f->quantifier_offset);
    bool is_oneof = f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF;
    if (is_oneof && *presence)
        return take_refuse(t, f->name, "another field of its oneof is given too", NULL);
    *presence = is_oneof ? f->id : 1;
    return take_value(t, f, field, value, plan_member(message, index));
}

/* ---- messages ---- */

static int take_object(struct take *t, const char *name, json_t *object, ProtobufCMessage *message,
                       bool *given) {
    const struct plan_type *type = plan_type_of(message);
    if (!json_is_object(object))
        return take_refuse(t, name, "must be an object", object);
    const char *key;
    json_t *value;
    json_object_foreach(object, key, value) {
        unsigned index = plan_field_find(type, key);
        if (index == type->shape.n_fields && t->lenient)
            continue;
        if (index == type->shape.n_fields)
            return take_refuse(t, key, "is unknown", NULL);
        const struct plan_field *field = &type->fields[index];
        bool repeated = type->shape.fields[index].label == PROTOBUF_C_LABEL_REPEATED;
        if (json_is_null(value) ? repeated || !has_null(field)
                                : take_is_newer(t, &type->shape.fields[index], value))
            continue;
        if (given[index])
            return take_refuse(t, key, "is given twice, in both spellings", NULL);
        given[index] = true;
        int error = take_field(t, message, index, value);
        if (error)
            return error;
    }
    for (unsigned i = 0; i < type->shape.n_fields; i++)
        if (type->shape.fields[i].label == PROTOBUF_C_LABEL_REQUIRED && !given[i])
            return take_refuse(t, type->shape.fields[i].name, "is required", NULL);
    return 0;
}

/* Which field of a Value holds it. */
static unsigned value_index(const json_t *value) {
    size_t bytes;
    return json_is_null(value)               ? 0
           : json_read_string(value, &bytes) ? 2
           : json_is_boolean(value)          ? 3
           : json_is_object(value)           ? 4
           : json_is_array(value)            ? 5
                                             : 1;
}

int take_message(struct take *t, const struct plan_type *type, const char *name, json_t *value,
                 ProtobufCMessage **ret) {
    if (t->depth >= UNPACK_DEPTH_MAX)
        return take_refuse(t, name, "is nested too deep", NULL);
    /* Behind the message: which fields were given. */
    ProtobufCMessage *message = calloc(1, type->shape.sizeof_message + type->shape.n_fields);
    if (!message)
        return MRN_ERR_NO_MEMORY;
    message->descriptor = &type->shape;
    message->descriptor = &type->shape;
    *ret = message;
    int error = 0, level = type->kind != PLAN_VALUE; /* the Struct or ListValue in it is one */
    t->depth += level;
    switch (type->kind) {
    case PLAN_MESSAGE:
        error = take_object(t, name, value, message, (bool *)message + type->shape.sizeof_message);
        break;
    case PLAN_BARE: error = take_field(t, message, 0, value); break;
    case PLAN_VALUE: error = take_field(t, message, value_index(value), value); break;
    case PLAN_TIMESTAMP:
    case PLAN_DURATION:
    case PLAN_FIELD_MASK:
    case PLAN_ANY: error = take_known(t, name, value, message); break;
    }
    t->depth -= level;
    return error;
}
