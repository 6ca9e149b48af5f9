#include "transcode/unpack.h"

#include <stdlib.h>
#include <string.h>

#include "common/buffer.h"
#include "common/text.h"

static bool varint(const uint8_t **at, const uint8_t *end, uint64_t *ret) {
    *ret = 0;
    for (unsigned shift = 0; shift < 70 && *at < end; shift += 7) {
        uint8_t byte = *(*at)++;
        *ret |= (uint64_t)(byte & 127) << (shift < 64 ? shift : 63);
        if (byte < 128)
            return true;
    }
    return false;
}

/* The field's number in the type; n_fields: none. */
static unsigned find_index(const struct plan_type *type, uint64_t number) {
    const ProtobufCFieldDescriptor *f =
        number <= UINT32_MAX
            ? protobuf_c_message_descriptor_get_field(&type->shape, (unsigned)number)
            : NULL;
    return f ? (unsigned)(f - type->shape.fields) : type->shape.n_fields;
}

/* A message, no list of them. */
static bool is_one(const struct plan_type *type, unsigned index) {
    return type->fields[index].type && type->shape.fields[index].label != PROTOBUF_C_LABEL_REPEATED;
}

/* The library's unpack recurses as deep as the bytes say, and takes numbers that no field can have.
 * What is broken otherwise it finds itself.
 * ret_again: set if a field that is one message may come again. */
static bool is_allowed(const struct plan_type *type, const uint8_t *at, const uint8_t *end,
                       int depth, bool *ret_again) {
    uint64_t tag, length, seen = 0; /* fields, a bit for each 64th */
    if (depth > UNPACK_DEPTH_MAX)
        return false;
    while (at < end && varint(&at, end, &tag)) {
        if (tag > UINT32_MAX) /* 29 bits are the field's number */
            return false;
        if ((tag & 7) == 0) {
            if (!varint(&at, end, &length))
                return true;
            continue;
        }
        length = (tag & 7) == 1 ? 8 : 4;
        if ((tag & 7) == 2 && !varint(&at, end, &length))
            return true;
        if (((tag & 7) != 1 && (tag & 7) != 2 && (tag & 7) != 5) || length > (uint64_t)(end - at))
            return true;
        unsigned index = (tag & 7) == 2 ? find_index(type, tag >> 3) : type->shape.n_fields;
        if (index < type->shape.n_fields && type->fields[index].type) {
            const struct plan_field *field = &type->fields[index];
            int level = !field->is_map && field->type->kind != PLAN_VALUE;
            uint64_t bit = is_one(type, index) ? UINT64_C(1) << index % 64 : 0;
            *ret_again |= (seen & bit) != 0;
            seen |= bit;
            if (!is_allowed(field->type, at, at + length, depth + level, ret_again))
                return false;
        }
        at += length;
    }
    return true;
}

bool unpack_knows(const struct plan_type *type, const uint8_t *bytes, size_t length_bytes) {
    const uint8_t *at = bytes, *end = length_bytes ? bytes + length_bytes : bytes;
    uint64_t tag, length;
    while (at < end && varint(&at, end, &tag)) {
        unsigned index = find_index(type, tag >> 3);
        if (index == type->shape.n_fields)
            return false;
        length = (tag & 7) == 1 ? 8 : (tag & 7) == 5 ? 4 : 0;
        if ((tag & 7) == 0 && !varint(&at, end, &length))
            break;
        if ((tag & 7) == 0)
            continue;
        if (((tag & 7) == PB_DELIMITED && !varint(&at, end, &length)) ||
            length > (uint64_t)(end - at))
            break;
        if ((tag & 7) == PB_DELIMITED &&
            type->fields[index].type && /* NOLINTNEXTLINE(misc-no-recursion) */
            !unpack_knows(type->fields[index].type, at, length))
            return false;
        at += length;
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
        else if (field && field->is_text &&
                 !text_is_utf8((const char *)in.value.data, in.value.bits))
            invalid = type->shape.fields[index].name;
    }
    return invalid;
}

/* ---- messages in several pieces ---- */

/* A message field that occurs several times stands for all its pieces merged. protobuf-c does that for
 * some types only, so it gets a copy in which each such field occurs once. */

static bool add(struct buffer *to, const void *bytes, size_t length_bytes) {
    buffer_add(to, bytes, length_bytes);
    return !to->failed;
}

static bool add_varint(struct buffer *to, uint64_t number) {
    uint8_t bytes[PB_VARINT_MAX_BYTES];
    return add(to, bytes, pb_write_varint(bytes, number));
}

static bool join(const struct plan_type *type, const uint8_t *at, const uint8_t *end,
                 struct buffer *to);

static bool add_message(const struct plan_type *type, unsigned index, const uint8_t *at,
                        const uint8_t *end, struct buffer *to) {
    struct buffer joined = {0};
    uint64_t tag = (uint64_t)type->shape.fields[index].id << 3 | PB_DELIMITED;
    bool added = join(type->fields[index].type, at, end, &joined) && /* NOLINT(misc-no-recursion) */
                 add_varint(to, tag) && add_varint(to, joined.length_bytes) &&
                 add(to, joined.bytes, joined.length_bytes);
    free(joined.bytes);
    return added;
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

/* One field, from `from` on: its tag is read. False: no memory, or the bytes are broken. */
static bool join_field(const struct plan_type *type, const uint8_t *from, uint64_t tag,
                       const uint8_t **at, const uint8_t *end, struct buffer *pieces,
                       struct buffer *to) {
    uint64_t length = (tag & 7) == 1 ? 8 : (tag & 7) == 5 ? 4 : 0;
    if ((tag & 7) > 5 || (tag & 7) == 3 || (tag & 7) == 4 ||
        ((tag & 7) == 0 && !varint(at, end, &(uint64_t){0})) ||
        ((tag & 7) == PB_DELIMITED && !varint(at, end, &length)) || length > (uint64_t)(end - *at))
        return false;
    const uint8_t *value = *at;
    *at += length;
    unsigned index = find_index(type, tag >> 3);
    if (index == type->shape.n_fields)
        return add(to, from, (size_t)(*at - from));
    drop_others(type, index, pieces);
    if ((tag & 7) != PB_DELIMITED || !type->fields[index].type)
        return add(to, from, (size_t)(*at - from));
    if (!is_one(type, index)) /* NOLINTNEXTLINE(misc-no-recursion) */
        return add_message(type, index, value, *at, to);
    return add(&pieces[index], value, length);
}

static bool join(const struct plan_type *type, const uint8_t *at, const uint8_t *end,
                 struct buffer *to) {
    unsigned count = type->shape.n_fields;
    struct buffer *pieces = calloc(count + 1, sizeof *pieces);
    bool good = pieces != NULL;
    uint64_t tag;
    while (good && at < end) {
        const uint8_t *from = at;
        good = varint(&at, end, &tag) && /* NOLINTNEXTLINE(misc-no-recursion) */
               join_field(type, from, tag, &at, end, pieces, to);
    }
    for (unsigned i = 0; pieces && i < count; i++) {
        const struct bytes piece =
            pb_bytes((struct pb_value){pieces[i].length_bytes, pieces[i].bytes});
        if (good && pieces[i].bytes) /* NOLINTNEXTLINE(misc-no-recursion) */
            good = add_message(type, i, piece.at, piece.end, to);
        free(pieces[i].bytes);
    }
    free(pieces);
    return good;
}

static ProtobufCMessage *unpack_joined(const struct plan_type *type, const uint8_t *bytes,
                                       size_t length_bytes) {
    struct buffer whole = {0};
    ProtobufCMessage *message = NULL;
    if (join(type, bytes, bytes + length_bytes, &whole))
        message = protobuf_c_message_unpack(&type->shape, NULL, whole.length_bytes, whole.bytes);
    free(whole.bytes);
    return message;
}

static ProtobufCMessage *unpack_message(const struct plan_type *type, const uint8_t *bytes,
                                        size_t length_bytes, int depth) {
    static const uint8_t none[1];
    bool again = false;
    bytes = length_bytes ? bytes : none;
    if (!is_allowed(type, bytes, bytes + length_bytes, depth + 1, &again))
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
