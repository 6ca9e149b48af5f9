#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "transcode/base64.h"
#include "transcode/from_json.h"
#include "transcode/number.h"
#include "transcode/transcode.h"
#include <maroon/error.h>

/* NaN and the infinities, which JSON has no numbers for. */
static bool take_named(const char *text, double *ret) {
    static const struct {
        const char *name;
        double value;
    } names[] = {{"NaN", (double)NAN}, {"Infinity", HUGE_VAL}, {"-Infinity", -HUGE_VAL}};
    for (size_t i = 0; text && i < sizeof names / sizeof names[0]; i++)
        if (!strcmp(text, names[i].name)) {
            *ret = names[i].value;
            return true;
        }
    return false;
}

static int take_text(struct take *t, const char *name, const struct token *value) {
    if (value->kind != TOKEN_STRING && !(t->lenient && value->kind == TOKEN_NUMBER))
        return take_refuse(t, name, "must be a string", value);
    pb_put_varint(&t->out, value->length_bytes);
    buffer_add(&t->out, value->text, value->length_bytes);
    return 0;
}

static int take_base64(struct take *t, const char *name, const struct token *value) {
    size_t start = take_begin_delimited(t), length_bytes;
    uint8_t *to = buffer_reserve(&t->out, value->length_bytes);
    if (!to)
        return MRN_ERR_NO_MEMORY;
    if (value->kind != TOKEN_STRING ||
        !transcode_base64_decode(value->text, value->length_bytes, to, &length_bytes))
        return take_refuse(t, name, "must be a string in base64", value);
    t->out.length_bytes += length_bytes;
    (void)take_end_delimited(t, start);
    return 0;
}

static bool take_enum(const ProtobufCEnumDescriptor *type, const struct token *value,
                      int64_t *ret) {
    if (!token_c_string(value))
        return value->kind == TOKEN_NUMBER && number_signed(value->text, INT32_MIN, INT32_MAX, ret);
    const ProtobufCEnumValue *v = protobuf_c_enum_descriptor_get_value_by_name(type, value->text);
    if (v)
        *ret = v->value;
    return v != NULL;
}

/* Lists as many values as the error has room for. */
__attribute__((noinline)) static int refuse_enum(struct take *t, const ProtobufCFieldDescriptor *f,
                                                 const struct token *value) {
    enum { FIELD_NAME_MAX_BYTES = 80, OTHER_TEXT_BYTES = 72 }; /* as take_refuse writes them */
    const ProtobufCEnumDescriptor *type = f->descriptor;
    char why[TRANSCODE_TEXT_BYTES];
    size_t room_bytes = sizeof why - OTHER_TEXT_BYTES - strnlen(f->name, FIELD_NAME_MAX_BYTES);
    char *end = stpcpy(why, "must be a value of its enum (");
    unsigned i = 0;
    for (; i < type->n_values && (size_t)(end - why) + strlen(type->values[i].name) < room_bytes;
         i++)
        end = stpcpy(stpcpy(end, type->values[i].name), i + 1 < type->n_values ? ", " : "");
    (void)stpcpy(end, i < type->n_values ? "...)" : ")");
    return take_refuse(t, f->name, why, value);
}

int take_scalar(struct take *t, const ProtobufCFieldDescriptor *f, const struct plan_field *field,
                const struct token *value) {
    union pb_scalar is = {0};
    const char *number = value->has_nul ? NULL : value->text; /* quoted or not */
    switch (plan_json_type(f, field)) {
    case PROTOBUF_C_TYPE_UINT32:
    case PROTOBUF_C_TYPE_FIXED32:
        if (!number || !number_unsigned(number, UINT32_MAX, &is.u64))
            return take_refuse(t, f->name, "must be a whole number from 0 to 4294967295", value);
        break;
    case PROTOBUF_C_TYPE_UINT64:
    case PROTOBUF_C_TYPE_FIXED64:
        if (!number || !number_unsigned(number, UINT64_MAX, &is.u64))
            return take_refuse(t, f->name, "must be a whole number from 0 to 18446744073709551615",
                               value);
        break;
    case PROTOBUF_C_TYPE_INT32:
    case PROTOBUF_C_TYPE_SINT32:
    case PROTOBUF_C_TYPE_SFIXED32:
        if (!number || !number_signed(number, INT32_MIN, INT32_MAX, &is.i64))
            return take_refuse(t, f->name, "must be a whole number of 32 bits", value);
        break;
    case PROTOBUF_C_TYPE_INT64:
    case PROTOBUF_C_TYPE_SINT64:
    case PROTOBUF_C_TYPE_SFIXED64:
        if (!number || !number_signed(number, INT64_MIN, INT64_MAX, &is.i64))
            return take_refuse(t, f->name, "must be a whole number of 64 bits", value);
        break;
    case PROTOBUF_C_TYPE_BOOL:
        if (value->kind != TOKEN_TRUE && value->kind != TOKEN_FALSE)
            return take_refuse(t, f->name, "must be true or false", value);
        is.u64 = value->kind == TOKEN_TRUE;
        break;
    case PROTOBUF_C_TYPE_ENUM:
        if (!(field->is_null && value->kind == TOKEN_NULL) &&
            !take_enum(f->descriptor, value, &is.i64))
            return refuse_enum(t, f, value);
        break;
    case PROTOBUF_C_TYPE_FLOAT:
        if (take_named(token_c_string(value), &is.f64))
            is = (union pb_scalar){.f32 = (float)is.f64};
        else if (!number || !number_float(number, &is.f32))
            return take_refuse(t, f->name, "must be a number that fits 32 bits", value);
        is = (union pb_scalar){.u64 = is.u32};
        break;
    case PROTOBUF_C_TYPE_DOUBLE:
        if (!(number && number_double(number, &is.f64)) &&
            !take_named(token_c_string(value), &is.f64))
            return take_refuse(t, f->name, "must be a number that fits 64 bits", value);
        break;
    case PROTOBUF_C_TYPE_STRING:
    case PROTOBUF_C_TYPE_BYTES:
        return field->is_text ? take_text(t, f->name, value) : take_base64(t, f->name, value);
    case PROTOBUF_C_TYPE_MESSAGE:
        return take_refuse(t, f->name, "has a type this gateway does not know", NULL);
    }
    const uint64_t fixed = htole64(is.u64);
    if (field->wire_type != PB_VARINT)
        buffer_add(&t->out, (const char *)&fixed, field->wire_type == PB_FIXED64 ? 8 : 4);
    else if (f->type == PROTOBUF_C_TYPE_SINT32 || f->type == PROTOBUF_C_TYPE_SINT64)
        pb_put_varint(&t->out, is.u64 << 1 ^ (0 - (is.u64 >> 63)));
    else
        pb_put_varint(&t->out, is.u64);
    return 0;
}
