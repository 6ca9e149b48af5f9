#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/transcode/number.h"
#include "gateway/transcode/take.h"
#include "gateway/transcode/transcode.h"
#include <maroon/error.h>
#include <sodium.h>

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

static int take_text(const char *text, size_t bytes, ProtobufCBinaryData *ret) {
    uint8_t *copy = malloc(bytes + 1);
    if (!copy)
        return MRN_ERR_NO_MEMORY;
    memcpy(copy, text, bytes + 1);
    *ret = (ProtobufCBinaryData){bytes, copy};
    return 0;
}

/* The last characters, fewer than four: bits of theirs that fill no byte say nothing, but the
 * decoder wants them to be zero. */
static bool decode_tail(const char *text, size_t length, int variant, uint8_t *to, size_t *ret) {
    static const char alphabet[] =
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    char tail[4] = "";
    memcpy(tail, text, length);
    char *last = tail + (length ? length - 1 : 0);
    const char *place = strchr(alphabet, *last == '-' ? '+' : *last == '_' ? '/' : *last);
    if (length && place)
        *last = alphabet[(size_t)(place - alphabet) & (length == 2 ? 0x30u : 0x3cu)];
    return !sodium_base642bin(to, 3, tail, length, NULL, ret, NULL, variant);
}

/* Standard or URL-safe, padded or not. */
static bool take_base64(const char *text, size_t length, ProtobufCBinaryData *ret) {
    size_t core = length, head_bytes = 0, tail_bytes = 0;
    while (core && length - core < 2 && text[core - 1] == '=')
        core--;
    if (core < length && length % 4)
        return false;
    int variant = memchr(text, '-', core) || memchr(text, '_', core)
                      ? sodium_base64_VARIANT_URLSAFE_NO_PADDING
                      : sodium_base64_VARIANT_ORIGINAL_NO_PADDING;
    size_t head = core & ~(size_t)3;
    uint8_t *bytes = malloc(core / 4 * 3 + 3);
    if (!bytes)
        return false;
    if (sodium_base642bin(bytes, head / 4 * 3, text, head, NULL, &head_bytes, NULL, variant) ||
        !decode_tail(text + head, core - head, variant, bytes + head_bytes, &tail_bytes)) {
        free(bytes);
        return false;
    }
    *ret = (ProtobufCBinaryData){head_bytes + tail_bytes, bytes};
    return true;
}

bool take_is_newer(const struct take *t, const ProtobufCFieldDescriptor *f, const json_t *value) {
    size_t bytes;
    const char *name =
        t->lenient && f->type == PROTOBUF_C_TYPE_ENUM ? json_read_string(value, &bytes) : NULL;
    return name && !protobuf_c_enum_descriptor_get_value_by_name(f->descriptor, name);
}

static bool take_enum(const ProtobufCEnumDescriptor *type, const char *name, const char *number,
                      int *ret) {
    if (name) {
        const ProtobufCEnumValue *v = protobuf_c_enum_descriptor_get_value_by_name(type, name);
        if (v)
            *ret = v->value;
        return v != NULL;
    }
    int64_t value;
    if (!number || !number_signed(number, INT32_MIN, INT32_MAX, &value))
        return false;
    *ret = (int)value;
    return true;
}

/* Lists as many values as the error has room for. */
static int refuse_enum(struct take *t, const ProtobufCFieldDescriptor *f, const json_t *value) {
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
                const json_t *value, void *at) {
    uint64_t u;
    int64_t i;
    double d;
    size_t bytes;
    char room[JSON_READ_NUMBER_BYTES];
    const char *text = json_read_string(value, &bytes), *number = json_read_number(value, room);
    const char *word = text && strlen(text) == bytes ? text : NULL; /* has no U+0000 */
    switch (plan_json_type(f, field)) {
    case PROTOBUF_C_TYPE_UINT32:
    case PROTOBUF_C_TYPE_FIXED32:
        if (!number || !number_unsigned(number, UINT32_MAX, &u))
            return take_refuse(t, f->name, "must be a whole number from 0 to 4294967295", value);
        *(uint32_t *)at = (uint32_t)u;
        return 0;
    case PROTOBUF_C_TYPE_UINT64:
    case PROTOBUF_C_TYPE_FIXED64:
        if (!number || !number_unsigned(number, UINT64_MAX, at))
            return take_refuse(t, f->name, "must be a whole number from 0 to 18446744073709551615",
                               value);
        return 0;
    case PROTOBUF_C_TYPE_INT32:
    case PROTOBUF_C_TYPE_SINT32:
    case PROTOBUF_C_TYPE_SFIXED32:
        if (!number || !number_signed(number, INT32_MIN, INT32_MAX, &i))
            return take_refuse(t, f->name, "must be a whole number of 32 bits", value);
        *(int32_t *)at = (int32_t)i;
        return 0;
    case PROTOBUF_C_TYPE_INT64:
    case PROTOBUF_C_TYPE_SINT64:
    case PROTOBUF_C_TYPE_SFIXED64:
        if (!number || !number_signed(number, INT64_MIN, INT64_MAX, at))
            return take_refuse(t, f->name, "must be a whole number of 64 bits", value);
        return 0;
    case PROTOBUF_C_TYPE_BOOL:
        if (!json_is_boolean(value))
            return take_refuse(t, f->name, "must be true or false", value);
        *(protobuf_c_boolean *)at = json_is_true(value);
        return 0;
    case PROTOBUF_C_TYPE_ENUM:
        if (field->is_null && json_is_null(value))
            return 0;
        return take_enum(f->descriptor, word, text ? NULL : number, at) ? 0
                                                                        : refuse_enum(t, f, value);
    case PROTOBUF_C_TYPE_FLOAT:
        if (take_named(word, &d))
            *(float *)at = (float)d;
        else if (!number || !number_float(number, at))
            return take_refuse(t, f->name, "must be a number that fits 32 bits", value);
        return 0;
    case PROTOBUF_C_TYPE_DOUBLE:
        return take_named(word, at) || (number && number_double(number, at))
                   ? 0
                   : take_refuse(t, f->name, "must be a number that fits 64 bits", value);
    case PROTOBUF_C_TYPE_STRING:
    case PROTOBUF_C_TYPE_BYTES:
        if (field->is_text && !text && number && t->lenient)
            return take_text(number, strlen(number), at);
        if (field->is_text)
            return text ? take_text(text, bytes, at)
                        : take_refuse(t, f->name, "must be a string", value);
        return text && take_base64(text, bytes, at)
                   ? 0
                   : take_refuse(t, f->name, "must be a string in base64", value);
    case PROTOBUF_C_TYPE_MESSAGE: break;
    }
    return take_refuse(t, f->name, "has a type this gateway does not know", NULL);
}
