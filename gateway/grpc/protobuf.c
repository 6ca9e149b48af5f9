#include "gateway/grpc/protobuf.h"

#include <sodium.h>
#include <stdlib.h>

enum { TYPE_VARINT = 0, TYPE_FIXED_64 = 1, TYPE_DELIMITED = 2, TYPE_FIXED_32 = 5 };

struct bytes pb_bytes(const void *at, size_t length_bytes) {
    const uint8_t *start = at ? at : "";
    return (struct bytes){start, start + length_bytes};
}

struct bytes pb_text(const char *text) {
    return pb_bytes(text, strlen(text));
}

bool pb_equal(struct bytes a, struct bytes b) {
    return pb_length(a) == pb_length(b) && !memcmp(a.at, b.at, pb_length(a));
}

/* ---- reading ---- */

bool pb_next(struct bytes *in, struct pb_field *ret_field) {
    struct bytes rest = *in;
    uint64_t tag, value = 0, length_bytes = 0;
    if (!varint_take(&rest, &tag) || !(tag >> 3))
        return false;
    bool valid = true;
    switch (tag & 7) {
    case TYPE_VARINT: valid = varint_take(&rest, &value); break;
    case TYPE_DELIMITED: valid = varint_take(&rest, &length_bytes); break;
    case TYPE_FIXED_64: length_bytes = 8; break;
    case TYPE_FIXED_32: length_bytes = 4; break;
    default: valid = false; /* groups, and types that do not exist */
    }
    if (!valid || length_bytes > pb_length(rest))
        return false;
    bool delimited = (tag & 7) == TYPE_DELIMITED;
    *ret_field = (struct pb_field){.number = tag >> 3,
                                   .delimited = delimited,
                                   .value = value,
                                   .bytes = pb_bytes(rest.at, delimited ? length_bytes : 0),
                                   .whole = {in->at, rest.at + length_bytes}};
    in->at = ret_field->whole.end;
    return true;
}

bool pb_next_of(struct bytes *in, uint32_t number, struct bytes *ret_bytes) {
    for (struct pb_field field; pb_next(in, &field);)
        if (field.number == number && field.delimited) {
            *ret_bytes = field.bytes;
            return true;
        }
    return false;
}

struct pb_field pb_find(struct bytes message, uint32_t number) {
    struct pb_field found = {.bytes = pb_text(""), .whole = pb_text("")};
    for (struct pb_field field; pb_next(&message, &field);)
        if (field.number == number)
            found = field;
    return found;
}

bool pb_is_valid(struct bytes message) {
    for (struct pb_field field; pb_next(&message, &field);)
        continue;
    return !pb_length(message);
}

/* ---- writing ---- */

void buffer_add_base64(struct buffer *out, struct bytes bytes) {
    const int variant = sodium_base64_VARIANT_ORIGINAL_NO_PADDING;
    size_t text_bytes = sodium_base64_encoded_len(pb_length(bytes), variant);
    if (!buffer_reserve(out, text_bytes))
        return;
    sodium_bin2base64(out->text + out->length_bytes, text_bytes, bytes.at, pb_length(bytes),
                      variant);
    out->length_bytes += text_bytes - 1;
}

static void put_varint(struct buffer *out, uint64_t value) {
    uint8_t bytes[10];
    size_t length = 0;
    for (; value >= 128; value >>= 7)
        bytes[length++] = (uint8_t)(value | 128);
    bytes[length++] = (uint8_t)value;
    buffer_add(out, bytes, length);
}

void pb_put_number(struct buffer *out, uint32_t number, uint64_t value) {
    put_varint(out, (uint64_t)number << 3 | TYPE_VARINT);
    put_varint(out, value);
}

void pb_put_bytes(struct buffer *out, uint32_t number, struct bytes bytes) {
    put_varint(out, (uint64_t)number << 3 | TYPE_DELIMITED);
    put_varint(out, pb_length(bytes));
    buffer_add_bytes(out, bytes);
}

void pb_put_message(struct buffer *out, uint32_t number, struct buffer *message) {
    out->failed |= message->failed;
    pb_put_bytes(out, number, buffer_bytes(message));
    free(message->bytes);
    *message = (struct buffer){0};
}
