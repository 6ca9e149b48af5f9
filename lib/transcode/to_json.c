#include "transcode/to_json.h"

#include <math.h>
#include <string.h>

#include "schema/descriptors.h"
#include "transcode/transcode.h"

#define WHOLE_MAX 9007199254740992.0 /* 2^53: a double holds all whole numbers up to it */

static void give_signed(struct give *g, int64_t value, bool quoted) {
    json_write_integer(&g->out, value < 0 ? 0 - (uint64_t)value : (uint64_t)value, value < 0,
                       quoted);
}

static void give_enum(struct give *g, const ProtobufCEnumDescriptor *type, int value) {
    const ProtobufCEnumValue *v = protobuf_c_enum_descriptor_get_value(type, value);
    if (v)
        json_write_string(&g->out, v->name, strlen(v->name));
    else
        give_signed(g, value, false);
}

__attribute__((always_inline)) static inline void give_value(struct give *g,
                                                             const ProtobufCFieldDescriptor *f,
                                                             const struct plan_field *field,
                                                             struct pb_value value) {
    const uint32_t low = (uint32_t)value.bits;
    switch (plan_json_type(f, field)) {
    case PROTOBUF_C_TYPE_UINT32:
    case PROTOBUF_C_TYPE_FIXED32: json_write_integer(&g->out, low, false, false); return;
    case PROTOBUF_C_TYPE_UINT64:
    case PROTOBUF_C_TYPE_FIXED64:
        json_write_integer(&g->out, value.bits, false, !g->bare_integers);
        return;
    case PROTOBUF_C_TYPE_INT32:
    case PROTOBUF_C_TYPE_SFIXED32: give_signed(g, (int32_t)low, false); return;
    case PROTOBUF_C_TYPE_SINT32: give_signed(g, (int64_t)pb_unzigzag(low), false); return;
    case PROTOBUF_C_TYPE_INT64:
    case PROTOBUF_C_TYPE_SFIXED64: give_signed(g, (int64_t)value.bits, !g->bare_integers); return;
    case PROTOBUF_C_TYPE_SINT64:
        give_signed(g, (int64_t)pb_unzigzag(value.bits), !g->bare_integers);
        return;
    case PROTOBUF_C_TYPE_BOOL: buffer_add_text(&g->out, low ? "true" : "false"); return;
    case PROTOBUF_C_TYPE_ENUM:
        if (field->is_null)
            buffer_add_text(&g->out, "null");
        else
            give_enum(g, f->descriptor, (int32_t)low);
        return;
    case PROTOBUF_C_TYPE_FLOAT:
        json_write_float(&g->out, (union pb_scalar){.u32 = low}.f32);
        return;
    case PROTOBUF_C_TYPE_DOUBLE:
        json_write_double(&g->out, (union pb_scalar){value.bits}.f64);
        return;
    case PROTOBUF_C_TYPE_STRING: break; /* a plan has none */
    case PROTOBUF_C_TYPE_BYTES:
        if (field->is_text)
            json_write_string(&g->out, (const char *)value.data, value.bits);
        else
            json_write_base64(&g->out, value.data, value.bits);
        return;
    case PROTOBUF_C_TYPE_MESSAGE:
        if (!value.bits && field->type->required_count) /* it is absent, and has no default */
            break;
        give_message(g, field->type, value);
        return;
    }
    g->out.failed = true;
}

__attribute__((noinline)) static void give_array(struct give *g, const ProtobufCFieldDescriptor *f,
                                                 const struct plan_field *field,
                                                 struct pb_reader *in) {
    size_t count = 0;
    for (; in->number && in->number == f->id && !g->out.failed; (void)pb_next(in)) {
        if (in->wire_type == field->wire_type) {
            buffer_add(&g->out, count++ ? "," : "[", 1);
            give_value(g, f, field, in->value);
            continue;
        }
        struct bytes packed = pb_bytes(in->value);
        for (struct pb_value value; pb_read_value(&packed, field->wire_type, &value);) {
            buffer_add(&g->out, count++ ? "," : "[", 1);
            give_value(g, f, field, value);
        }
    }
    buffer_add_text(&g->out, count ? "]" : "[]");
}

__attribute__((always_inline)) static inline void
write_field(struct give *g, const struct plan_type *type, unsigned index, struct pb_reader *in) {
    const ProtobufCFieldDescriptor *f = &type->shape.fields[index];
    const struct plan_field *field = &type->fields[index];
    if (field->is_map)
        give_map(g, field->type, f->id, in);
    else if (f->label == PROTOBUF_C_LABEL_REPEATED)
        give_array(g, f, field, in);
    else {
        const bool present = in->number == f->id;
        give_value(g, f, field, present ? in->value : (struct pb_value){0});
        if (present)
            (void)pb_next(in);
    }
}

void give_field(struct give *g, const struct plan_type *type, unsigned index,
                struct pb_reader *in) {
    write_field(g, type, index, in);
}

void give_only(struct give *g, const struct plan_type *type, struct pb_value message,
               uint32_t number) {
    const ProtobufCFieldDescriptor *f =
        protobuf_c_message_descriptor_get_field(&type->shape, number);
    const unsigned index = f ? (unsigned)(f - type->shape.fields) : 0;
    const struct plan_field *field = &type->fields[index];
    struct pb_reader in = pb_find(message, number);
    if (f &&
        (in.number || !field->has_presence || (field->type && field->type->kind == PLAN_MESSAGE)))
        give_field(g, type, index, &in);
    else
        buffer_add_text(&g->out, "null");
}

static void give_name(struct give *g, const char *name, size_t name_bytes, bool first) {
    char *to = buffer_reserve(&g->out, name_bytes + 4);
    if (!to)
        return;
    g->out.length_bytes += name_bytes + 4 - first;
    if (!first)
        *to++ = ',';
    to[0] = to[name_bytes + 1] = '"';
    to[name_bytes + 2] = ':';
    memcpy(to + 1, name, name_bytes);
}

static const char *styled_name(const struct give *g, const struct plan_type *type,
                               struct pb_value message, unsigned index) {
    const ProtobufCFieldDescriptor *f = &type->shape.fields[index];
    if (g->name_of)
        return g->name_of(g, type, message, index);
    if (g->omits_headers && g->depth == 1 && descriptors_header(f))
        return NULL;
    return g->style & TRANSCODE_PROTO_NAMES ? f->name : type->fields[index].json_name;
}

void give_members(struct give *g, const struct plan_type *type, struct pb_value message,
                  bool first) {
    const bool styled = g->style || g->name_of;
    struct pb_reader in = {.rest = pb_bytes(message)};
    (void)pb_next(&in);
    for (unsigned i = 0; i < type->shape.n_fields && !g->out.failed; i++) {
        const struct plan_field *field = &type->fields[i];
        const bool unset = field->has_presence && in.number != type->shape.fields[i].id;
        if (unset && (!(g->style & TRANSCODE_NULLS) ||
                      type->shape.fields[i].flags & PROTOBUF_C_FIELD_FLAG_ONEOF))
            continue;
        const char *name = styled ? styled_name(g, type, message, i) : field->json_name;
        if (!name) {
            while (in.number == type->shape.fields[i].id && pb_next(&in))
                ;
            continue;
        }
        give_name(g, name, styled ? strlen(name) : field->json_name_bytes, first);
        if (unset)
            buffer_add_text(&g->out, "null");
        else
            write_field(g, type, i, &in);
        first = false;
    }
}

/* A Value holds no NaN or infinity, and whole numbers as they came. */
__attribute__((noinline)) static void give_any_value(struct give *g, const struct plan_type *type,
                                                     struct pb_value message) {
    enum { NUMBER_VALUE = 2 };
    struct pb_reader in = {.rest = pb_bytes(message)};
    (void)pb_next(&in);
    const double number = (union pb_scalar){in.value.bits}.f64;
    if (!in.number || in.number > type->shape.n_fields)
        buffer_add_text(&g->out, "null");
    else if (in.number != NUMBER_VALUE)
        give_field(g, type, in.number - 1, &in);
    else if (fabs(number) <= WHOLE_MAX && number == trunc(number))
        json_write_integer(&g->out, (uint64_t)fabs(number), signbit(number), false);
    else if (isfinite(number))
        json_write_double(&g->out, number);
    else
        g->out.failed = true;
}

__attribute__((noinline)) static void give_bare(struct give *g, const struct plan_type *type,
                                                struct pb_value message) {
    struct pb_reader in = pb_find(message, 1);
    give_field(g, type, 0, &in);
}

void give_message(struct give *g, const struct plan_type *type, struct pb_value message) {
    int level = type->kind != PLAN_VALUE;
    g->depth += level;
    switch (type->kind) {
    case PLAN_MESSAGE:
        buffer_add_text(&g->out, "{");
        give_members(g, type, message, true);
        buffer_add_text(&g->out, "}");
        break;
    case PLAN_BARE: give_bare(g, type, message); break;
    case PLAN_VALUE: give_any_value(g, type, message); break;
    case PLAN_TIMESTAMP:
    case PLAN_DURATION:
    case PLAN_FIELD_MASK:
    case PLAN_ANY: give_known(g, type, message); break;
    }
    g->depth -= level;
}
