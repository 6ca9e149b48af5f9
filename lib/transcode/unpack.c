#include "transcode/unpack.h"

#include <stdlib.h>
#include <string.h>

#include "common/buffer.h"
#include "proto/utf8.h"

/* The field's number in the type; n_fields: none. */
static unsigned find_index(const struct plan_type *type, uint32_t number) {
    const ProtobufCFieldDescriptor *f =
        protobuf_c_message_descriptor_get_field(&type->shape, number);
    return f ? (unsigned)(f - type->shape.fields) : type->shape.n_fields;
}

/* A message, no list of them. */
static bool is_one(const struct plan_type *type, unsigned index) {
    return type->fields[index].type && type->shape.fields[index].label != PROTOBUF_C_LABEL_REPEATED;
}

/* Checks the framing and the depth, because protobuf-c recurses without a limit and accepts impossible
 * field numbers. Sets *ret_again if a message field may occur in several pieces. */
static bool is_allowed(const struct plan_type *type, struct bytes message, int depth,
                       bool *ret_again) {
    uint64_t seen = 0; /* a bit for each field; several may share one */
    if (depth > UNPACK_DEPTH_MAX)
        return false;
    for (struct pb_reader in = {.rest = message}; in.rest.at != in.rest.end;) {
        if (!pb_next(&in))
            return false;
        unsigned index =
            in.wire_type == PB_DELIMITED ? find_index(type, in.number) : type->shape.n_fields;
        if (index < type->shape.n_fields && type->fields[index].type) {
            const struct plan_field *field = &type->fields[index];
            int level = !field->is_map && field->type->kind != PLAN_VALUE;
            uint64_t bit = is_one(type, index) ? UINT64_C(1) << index % 64 : 0;
            *ret_again |= (seen & bit) != 0;
            seen |= bit;
            if (!is_allowed(field->type, pb_bytes(in.value), depth + level, ret_again))
                return false;
        }
    }
    return true;
}

bool unpack_knows(const struct plan_type *type, const uint8_t *bytes, size_t length_bytes) {
    for (struct pb_reader in = {.rest = bytes_of(bytes, length_bytes)}; pb_next(&in);) {
        unsigned index = find_index(type, in.number);
        if (index == type->shape.n_fields)
            return false;
        if (in.wire_type == PB_DELIMITED &&
            type->fields[index].type && /* NOLINTNEXTLINE(misc-no-recursion) */
            !unpack_knows(type->fields[index].type, in.value.data, in.value.bits))
            return false;
    }
    return true;
}

const char *unpack_invalid_text(const struct plan_type *type, const uint8_t *bytes,
                                size_t length_bytes) {
    struct pb_reader in = {.rest = {bytes, bytes + length_bytes}};
    const char *invalid = NULL;
    while (!invalid && pb_next(&in)) {
        unsigned index =
            in.wire_type == PB_DELIMITED ? find_index(type, in.number) : type->shape.n_fields;
        const struct plan_field *field = index < type->shape.n_fields ? &type->fields[index] : NULL;
        if (field && field->type) /* NOLINTNEXTLINE(misc-no-recursion) */
            invalid = unpack_invalid_text(field->type, in.value.data, in.value.bits);
        else if (field && field->is_text && !utf8_is_valid(in.value.data, in.value.bits))
            invalid = type->shape.fields[index].name;
    }
    return invalid;
}

/* ---- messages in several pieces ---- */

/* A message field that occurs several times stands for all its pieces merged. protobuf-c does that for
 * some types only, so it gets a copy in which each such field occurs once. */

static void join(const struct plan_type *type, struct bytes message, struct buffer *to);

static void add_message(const struct plan_type *type, unsigned index, struct bytes message,
                        struct buffer *to) {
    struct buffer joined = {0};
    join(type->fields[index].type, message, &joined); /* NOLINT(misc-no-recursion) */
    pb_put_message(to, type->shape.fields[index].id, &joined);
}

/* Of a oneof the last one counts. */
static void drop_others(const struct plan_type *type, unsigned index, struct buffer *pieces) {
    const ProtobufCFieldDescriptor *fields = type->shape.fields;
    for (unsigned i = 0;
         fields[index].flags & PROTOBUF_C_FIELD_FLAG_ONEOF && i < type->shape.n_fields; i++)
        if (i != index && fields[i].flags & PROTOBUF_C_FIELD_FLAG_ONEOF &&
            fields[i].quantifier_offset == fields[index].quantifier_offset)
            buffer_free(&pieces[i]);
}

/* The message must have passed is_allowed. */
static void join(const struct plan_type *type, struct bytes message, struct buffer *to) {
    const unsigned count = type->shape.n_fields;
    struct buffer *pieces = calloc(count + 1, sizeof *pieces);
    struct pb_reader in = {.rest = message};
    to->failed |= !pieces;
    for (const uint8_t *start = message.at; pieces && pb_next(&in); start = in.rest.at) {
        const unsigned index = find_index(type, in.number);
        if (index < count)
            drop_others(type, index, pieces);
        if (index == count || in.wire_type != PB_DELIMITED || !type->fields[index].type)
            buffer_add(to, start, (size_t)(in.rest.at - start));
        else if (is_one(type, index))
            buffer_add(&pieces[index], in.value.data, in.value.bits);
        else /* NOLINTNEXTLINE(misc-no-recursion) */
            add_message(type, index, pb_bytes(in.value), to);
    }
    for (unsigned i = 0; pieces && i < count; i++) {
        to->failed |= pieces[i].failed;
        if (pieces[i].bytes) /* NOLINTNEXTLINE(misc-no-recursion) */
            add_message(type, i, buffer_bytes(&pieces[i]), to);
        free(pieces[i].bytes);
    }
    free(pieces);
}

static ProtobufCMessage *unpack_joined(const struct plan_type *type, const uint8_t *bytes,
                                       size_t length_bytes) {
    struct buffer whole = {0};
    ProtobufCMessage *message = NULL;
    join(type, bytes_of(bytes, length_bytes), &whole);
    if (!whole.failed)
        message = protobuf_c_message_unpack(&type->shape, NULL, whole.length_bytes, whole.bytes);
    free(whole.bytes);
    return message;
}

static ProtobufCMessage *unpack_message(const struct plan_type *type, const uint8_t *bytes,
                                        size_t length_bytes, int depth) {
    static const uint8_t none[1];
    bool again = false;
    bytes = length_bytes ? bytes : none;
    if (!is_allowed(type, bytes_of(bytes, length_bytes), depth + 1, &again))
        return NULL;
    return again ? unpack_joined(type, bytes, length_bytes)
                 : protobuf_c_message_unpack(&type->shape, NULL, length_bytes, bytes);
}

uint8_t *unpack_canonical(const struct plan_type *type, const uint8_t *bytes, size_t length_bytes,
                          int depth, size_t *ret_length_bytes) {
    ProtobufCMessage *message = unpack_message(type, bytes, length_bytes, depth);
    uint8_t *packed = message ? malloc(protobuf_c_message_get_packed_size(message) + 1) : NULL;
    if (packed)
        *ret_length_bytes = protobuf_c_message_pack(message, packed);
    protobuf_c_message_free_unpacked(message, NULL);
    return packed;
}

/* ---- messages that need no normalization ---- */

/* A bool must be 0 or 1. `end` follows its encoding, whose last byte may have bits beyond the 64th. */
static bool is_plain_scalar(const ProtobufCFieldDescriptor *f, struct pb_value value,
                            const uint8_t *end) {
    return f->type != PROTOBUF_C_TYPE_BOOL || (value.bits <= 1 && end[-1] == value.bits);
}

__attribute__((noinline)) static bool is_packed_run(const ProtobufCFieldDescriptor *f,
                                                    unsigned wire_type, struct pb_value run) {
    struct bytes in = pb_bytes(run);
    if (f->label != PROTOBUF_C_LABEL_REPEATED || in.at == in.end)
        return false;
    for (struct pb_value value; in.at < in.end;)
        if (!pb_read_value(&in, wire_type, &value) || !is_plain_scalar(f, value, in.at))
            return false;
    return true;
}

/* False is always safe: it leaves the decision to unpack_canonical. */
static bool is_ordered(const struct plan_type *type, struct pb_value message, int depth) {
    struct pb_reader in = {.rest = pb_bytes(message)};
    unsigned index = 0, required_count = 0;
    uint64_t oneofs = 0; /* a bit for each that is set; several may share one */
    if (depth > UNPACK_DEPTH_MAX)
        return false;
    while (in.rest.at != in.rest.end) {
        if (!pb_next(&in))
            return false;
        while (index < type->shape.n_fields && type->shape.fields[index].id != in.number)
            index++;
        if (index == type->shape.n_fields)
            return false;
        const ProtobufCFieldDescriptor *f = &type->shape.fields[index];
        const struct plan_field *field = &type->fields[index];
        if (f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) {
            const uint64_t bit = UINT64_C(1) << f->quantifier_offset / sizeof(size_t) % 64;
            if (oneofs & bit)
                return false;
            oneofs |= bit;
        }
        if (!(in.wire_type != field->wire_type ? is_packed_run(f, field->wire_type, in.value)
              : field->type                    ? is_ordered(field->type, in.value, depth + 1)
                                               : is_plain_scalar(f, in.value, in.rest.at)))
            return false;
        required_count += f->label == PROTOBUF_C_LABEL_REQUIRED;
        index += f->label != PROTOBUF_C_LABEL_REPEATED;
    }
    return required_count == type->required_count;
}

bool unpack_ordered(const struct plan_type *type, struct pb_value *message, int depth,
                    uint8_t **ret_copy) {
    size_t length_bytes = 0;
    *ret_copy = NULL;
    if (is_ordered(type, *message, depth + 1))
        return true;
    *ret_copy = unpack_canonical(type, message->data, message->bits, depth, &length_bytes);
    *message = (struct pb_value){length_bytes, *ret_copy};
    return *ret_copy != NULL;
}
