/* Reads protobuf's wire format, without a schema. A reader never reads past the end of its message, and
 * its values point into the message. Pure. */
#ifndef MAROON_SCHEMA_CODEC_PB_READER_H
#define MAROON_SCHEMA_CODEC_PB_READER_H

#include <endian.h>

#include "schema/codec/varint.h"

#define PB_VARINT_MAX_BYTES 10

enum { PB_VARINT = 0, PB_FIXED64 = 1, PB_DELIMITED = 2, PB_FIXED32 = 5 }; /* wire types */

/* A value as it is encoded. All zeros is the default value of every type. */
struct pb_value {
    uint64_t bits;       /* PB_DELIMITED: the length in bytes */
    const uint8_t *data; /* PB_DELIMITED only */
};

union pb_scalar {
    uint64_t u64;
    int64_t i64;
    uint32_t u32;
    double f64;
    float f32;
};

struct pb_reader {
    struct bytes rest;
    uint32_t number; /* of the current field; 0 after the last one */
    unsigned wire_type;
    struct pb_value value;
};

/* Empty if `at` is NULL. The result can always be passed to memcmp and the like. */
static inline struct bytes bytes_of(const void *at, size_t length_bytes) {
    const uint8_t *start = at ? at : "";
    return (struct bytes){start, at ? start + length_bytes : start};
}

/* Empty unless the value is delimited. */
static inline struct bytes pb_bytes(struct pb_value value) {
    return bytes_of(value.data, value.bits);
}

static inline size_t pb_length(struct bytes bytes) {
    /* NOLINTNEXTLINE(clang-analyzer-core.NullPointerArithm): both are null, or neither is */
    return (size_t)(bytes.end - bytes.at);
}

static inline uint64_t pb_unzigzag(uint64_t bits) {
    return bits >> 1 ^ (0 - (bits & 1));
}

/* As varint_take, but also fast for the ten bytes of a negative number. */
__attribute__((always_inline)) static inline bool pb_read_varint(struct bytes *in, uint64_t *ret) {
    const uint8_t *next = NULL;
    if (in->at == in->end)
        return false;
    *ret = *in->at;
    if (*ret < 128)
        next = in->at + 1;
    else if (in->end - in->at >= VARINT_QUICK_BYTES) {
        next = varint_quickly(in->at, ret);
        if (!next && in->end - in->at >= PB_VARINT_MAX_BYTES && in->at[9] < 128) {
            *ret = (*ret & INT64_MAX) | (uint64_t)in->at[9] << 63;
            next = in->at + PB_VARINT_MAX_BYTES;
        }
    } else
        next = varint_slowly(in->at, in->end, ret);
    if (next)
        in->at = next;
    return next != NULL;
}

/* Reads a tag or a length, which has at most 32 bits in 5 bytes. */
__attribute__((always_inline)) static inline bool pb_read_prefix(struct bytes *in, uint64_t *ret) {
    const uint8_t *start = in->at;
    if (start < in->end && *start < 128) {
        *ret = *in->at++;
        return true;
    }
    const uint8_t *next = varint_slowly(start, in->end, ret);
    in->at = next ? next : start;
    return next && next - start <= 5 && *ret <= UINT32_MAX;
}

/* Reads a value without a tag. Returns false if it is truncated or malformed. */
__attribute__((always_inline)) static inline bool
pb_read_value(struct bytes *in, unsigned wire_type, struct pb_value *ret) {
    *ret = (struct pb_value){0};
    if (wire_type == PB_VARINT)
        return pb_read_varint(in, &ret->bits);
    if (wire_type == PB_DELIMITED) {
        if (!pb_read_prefix(in, &ret->bits) || ret->bits > (uint64_t)(in->end - in->at))
            return false;
        ret->data = in->at;
        in->at += ret->bits;
        return true;
    }
    if (wire_type == PB_FIXED64 && in->end - in->at >= 8)
        memcpy(&ret->bits, in->at, 8);
    else if (wire_type == PB_FIXED32 && in->end - in->at >= 4)
        memcpy(&ret->bits, in->at, 4);
    else
        return false;
    ret->bits = le64toh(ret->bits);
    in->at += wire_type == PB_FIXED64 ? 8 : 4;
    return true;
}

/* Advances to the next field. Returns false at the end, or if the field is malformed. */
__attribute__((always_inline)) static inline bool pb_next(struct pb_reader *reader) {
    uint64_t tag;
    reader->number = 0;
    if (reader->rest.at == reader->rest.end || !pb_read_prefix(&reader->rest, &tag) ||
        !pb_read_value(&reader->rest, tag & 7, &reader->value))
        return false;
    reader->number = (uint32_t)(tag >> 3);
    reader->wire_type = tag & 7;
    return true;
}

/* Returns a reader at the first field with this number, or at the end. */
static inline struct pb_reader pb_find(struct pb_value message, uint32_t number) {
    struct pb_reader reader = {.rest = pb_bytes(message)};
    while (pb_next(&reader))
        if (reader.number == number)
            return reader;
    return (struct pb_reader){0};
}

/* Returns the value of the last field with this number, which overrides earlier ones, or the default. */
static inline struct pb_value pb_last(struct bytes message, uint32_t number) {
    struct pb_value found = {0};
    for (struct pb_reader reader = {.rest = message}; pb_next(&reader);)
        if (reader.number == number)
            found = reader.value;
    return found;
}

/* As pb_last, for a request that schema_decode reads too: that accepts tags and lengths which are
 * padded beyond five bytes, where pb_next stops. */
static inline struct pb_value pb_last_as_decoded(struct bytes in, uint32_t number,
                                                 unsigned wire_type) {
    struct pb_value found = {0}, value;
    for (uint64_t tag; pb_read_varint(&in, &tag);) {
        const bool is_delimited = (tag & 7) == PB_DELIMITED;
        if (!pb_read_value(&in, is_delimited ? PB_VARINT : tag & 7, &value) ||
            (is_delimited && value.bits > pb_length(in)))
            break;
        if (is_delimited) {
            value.data = in.at;
            in.at += value.bits;
        }
        if (tag == ((uint64_t)number << 3 | wire_type))
            found = value;
    }
    return found;
}

/* Takes the next delimited field with this number. */
static inline bool pb_next_of(struct bytes *in, uint32_t number, struct bytes *ret_bytes) {
    for (struct pb_reader reader = {.rest = *in}; pb_next(&reader);)
        if (reader.number == number && reader.wire_type == PB_DELIMITED) {
            *in = reader.rest;
            *ret_bytes = pb_bytes(reader.value);
            return true;
        }
    return false;
}

/* Checks the fields of the message itself, but not those of nested messages. */
static inline bool pb_is_valid(struct bytes message) {
    for (struct pb_reader reader = {.rest = message}; reader.rest.at != reader.rest.end;)
        if (!pb_next(&reader) || reader.number == 0)
            return false;
    return true;
}

#endif
