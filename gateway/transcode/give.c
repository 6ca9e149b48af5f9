#include "gateway/transcode/give.h"

#include <inttypes.h>
#include <math.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#define WHOLE_MAX 9007199254740992.0 /* 2^53: a double holds all whole numbers up to it */

static void give_whole(struct give *g, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

static void give_whole(struct give *g, const char *format, ...) {
    char text[32];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    json_write_text(&g->out, text);
}

static void give_enum(struct give *g, const ProtobufCEnumDescriptor *type, int value) {
    const ProtobufCEnumValue *v = protobuf_c_enum_descriptor_get_value(type, value);
    if (v)
        json_write_string(&g->out, v->name, strlen(v->name));
    else
        give_whole(g, "%d", value);
}

/* An entry of a map may lack its message: it is one without fields. */
static void give_missing(struct give *g, const struct plan_type *type) {
    static const uint8_t none[1];
    ProtobufCMessage *message = protobuf_c_message_unpack(&type->shape, NULL, 0, none);
    if (message)
        give_message(g, message);
    g->out.failed |= !message;
    protobuf_c_message_free_unpacked(message, NULL);
}

void give_value(struct give *g, const ProtobufCFieldDescriptor *f, const struct plan_field *field,
                const void *at) {
    const ProtobufCBinaryData *data = at;
    const ProtobufCMessage *message;
    switch (plan_json_type(f, field)) {
    case PROTOBUF_C_TYPE_UINT32:
    case PROTOBUF_C_TYPE_FIXED32: give_whole(g, "%" PRIu32, *(const uint32_t *)at); return;
    case PROTOBUF_C_TYPE_UINT64:
    case PROTOBUF_C_TYPE_FIXED64:
        give_whole(g, g->bare_integers ? "%" PRIu64 : "\"%" PRIu64 "\"", *(const uint64_t *)at);
        return;
    case PROTOBUF_C_TYPE_INT32:
    case PROTOBUF_C_TYPE_SINT32:
    case PROTOBUF_C_TYPE_SFIXED32: give_whole(g, "%" PRId32, *(const int32_t *)at); return;
    case PROTOBUF_C_TYPE_INT64:
    case PROTOBUF_C_TYPE_SINT64:
    case PROTOBUF_C_TYPE_SFIXED64:
        give_whole(g, g->bare_integers ? "%" PRId64 : "\"%" PRId64 "\"", *(const int64_t *)at);
        return;
    case PROTOBUF_C_TYPE_BOOL:
        json_write_text(&g->out, *(const protobuf_c_boolean *)at ? "true" : "false");
        return;
    case PROTOBUF_C_TYPE_ENUM:
        if (field->is_null)
            json_write_text(&g->out, "null");
        else
            give_enum(g, f->descriptor, *(const int *)at);
        return;
    case PROTOBUF_C_TYPE_FLOAT: json_write_float(&g->out, *(const float *)at); return;
    case PROTOBUF_C_TYPE_DOUBLE: json_write_double(&g->out, *(const double *)at); return;
    case PROTOBUF_C_TYPE_STRING: break; /* a plan has none */
    case PROTOBUF_C_TYPE_BYTES:
        if (field->is_text)
            json_write_string(&g->out, (const char *)data->data, data->len);
        else
            json_write_base64(&g->out, data->data, data->len);
        return;
    case PROTOBUF_C_TYPE_MESSAGE:
        if ((message = *(const ProtobufCMessage *const *)at))
            give_message(g, message);
        else
            give_missing(g, field->type);
        return;
    }
    g->out.failed = true;
}

void give_field(struct give *g, const ProtobufCMessage *message, unsigned index) {
    const ProtobufCFieldDescriptor *f = &message->descriptor->fields[index];
    const struct plan_field *field = &plan_type_of(message)->fields[index];
    const uint8_t *at = plan_member(message, index);
    if (field->is_map) {
        give_map(g, message, index);
        return;
    }
    if (f->label != PROTOBUF_C_LABEL_REPEATED) {
        give_value(g, f, field, at);
        return;
    }
    size_t count = *(const size_t *)((const uint8_t *)message + f->quantifier_offset);
    const uint8_t *items = *(const uint8_t *const *)at;
    json_write_text(&g->out, "[");
    for (size_t i = 0; i < count && !g->out.failed; i++) {
        if (i)
            json_write_text(&g->out, ",");
        give_value(g, f, field, items + i * plan_value_bytes(f->type));
    }
    json_write_text(&g->out, "]");
}

bool give_is_absent(const ProtobufCMessage *message, const ProtobufCFieldDescriptor *f) {
    const uint8_t *base = (const uint8_t *)message;
    uint32_t presence = *(const uint32_t *)(base + f->quantifier_offset);
    if (f->label == PROTOBUF_C_LABEL_REPEATED)
        return false;
    if (f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF)
        return presence != f->id;
    if (f->type == PROTOBUF_C_TYPE_MESSAGE)
        return !*(const void *const *)(base + f->offset);
    return f->label == PROTOBUF_C_LABEL_OPTIONAL && !presence;
}

void give_only(struct give *g, const ProtobufCMessage *message, uint32_t number) {
    const struct plan_type *type = plan_type_of(message);
    const ProtobufCFieldDescriptor *f =
        protobuf_c_message_descriptor_get_field(&type->shape, number);
    unsigned index = f ? (unsigned)(f - type->shape.fields) : 0;
    if (f && !give_is_absent(message, f))
        give_field(g, message, index);
    else if (f && type->fields[index].type && type->fields[index].type->kind == PLAN_MESSAGE)
        give_missing(g, type->fields[index].type);
    else
        json_write_text(&g->out, "null");
}

void give_members(struct give *g, const ProtobufCMessage *message, bool first) {
    const struct plan_type *type = plan_type_of(message);
    for (unsigned i = 0; i < type->shape.n_fields && !g->out.failed; i++) {
        if (give_is_absent(message, &type->shape.fields[i]))
            continue;
        const char *name = g->name_of ? g->name_of(g, message, i) : type->fields[i].json_name;
        if (!name)
            continue;
        json_write_text(&g->out, first ? "\"" : ",\"");
        json_write_text(&g->out, name);
        json_write_text(&g->out, "\":");
        give_field(g, message, i);
        first = false;
    }
}

/* A Value holds no NaN or infinity, and whole numbers as they came. */
static void give_any_value(struct give *g, const ProtobufCMessage *message) {
    unsigned index = 0;
    while (index < message->descriptor->n_fields &&
           give_is_absent(message, &message->descriptor->fields[index]))
        index++;
    double number = index == 1 ? *(const double *)plan_member(message, 1) : 0;
    if (index == message->descriptor->n_fields)
        json_write_text(&g->out, "null");
    else if (index != 1)
        give_field(g, message, index);
    else if (fabs(number) <= WHOLE_MAX && number == trunc(number))
        give_whole(g, "%.0f", number);
    else if (isfinite(number))
        json_write_double(&g->out, number);
    else
        g->out.failed = true;
}

void give_message(struct give *g, const ProtobufCMessage *message) {
    int level = plan_type_of(message)->kind != PLAN_VALUE;
    g->depth += level;
    switch (plan_type_of(message)->kind) {
    case PLAN_MESSAGE:
        json_write_text(&g->out, "{");
        give_members(g, message, true);
        json_write_text(&g->out, "}");
        break;
    case PLAN_BARE: give_field(g, message, 0); break;
    case PLAN_VALUE: give_any_value(g, message); break;
    case PLAN_TIMESTAMP:
    case PLAN_DURATION:
    case PLAN_FIELD_MASK:
    case PLAN_ANY: give_known(g, message); break;
    }
    g->depth -= level;
}
