/* Writes protobuf's wire format, without a schema. schema/codec/pb_reader.h reads it. Pure. */
#ifndef MAROON_TRANSCODE_PB_H
#define MAROON_TRANSCODE_PB_H

#include "common/buffer.h"
#include "schema/codec/pb_reader.h"

static inline struct bytes buffer_bytes(const struct buffer *buffer) {
    return bytes_of(buffer->bytes, buffer->length_bytes);
}

static inline void pb_put_varint(struct buffer *out, uint64_t value) {
    uint8_t *to = buffer_reserve(out, PB_VARINT_MAX_BYTES);
    if (to)
        out->length_bytes += pb_write_varint(to, value);
}

static inline void pb_put_tag(struct buffer *out, uint32_t number, unsigned wire_type) {
    pb_put_varint(out, (uint64_t)number << 3 | wire_type);
}

static inline void pb_put_number(struct buffer *out, uint32_t number, uint64_t value) {
    pb_put_tag(out, number, PB_VARINT);
    pb_put_varint(out, value);
}

static inline void pb_put_bytes(struct buffer *out, uint32_t number, struct bytes bytes) {
    pb_put_tag(out, number, PB_DELIMITED);
    pb_put_varint(out, pb_length(bytes));
    buffer_add(out, bytes.at, pb_length(bytes));
}

/* Writes `message` as a field, and frees it. */
static inline void pb_put_message(struct buffer *out, uint32_t number, struct buffer *message) {
    out->failed |= message->failed;
    pb_put_bytes(out, number, buffer_bytes(message));
    buffer_free(message);
}

#endif
