/* Reads and writes protobuf fields without a schema, and builds byte strings.
 *
 * Pure, any thread.
 * Ownership: a field points into its input. The caller frees a buffer's `bytes`.
 * Errors: a buffer that runs out of memory sets `failed` and ignores further writes. */
#ifndef MAROON_GRPC_PROTOBUF_H
#define MAROON_GRPC_PROTOBUF_H

#include <stddef.h>

#include "common/buffer.h"
#include "schema/varint.h"

struct pb_field {
    uint64_t number;
    bool delimited;     /* a string, bytes or a message */
    uint64_t value;     /* of a varint */
    struct bytes bytes; /* the content, if `delimited`; otherwise empty */
    struct bytes whole; /* with its tag */
};

static inline size_t pb_length(struct bytes bytes) {
    return (size_t)(bytes.end - bytes.at);
}

/* `at` may be NULL if the length is 0. */
struct bytes pb_bytes(const void *at, size_t length_bytes);
struct bytes pb_text(const char *text);
bool pb_equal(struct bytes a, struct bytes b);

/* Takes the next field. Returns false at the end, and before a malformed field: then `in` is not empty. */
bool pb_next(struct bytes *in, struct pb_field *ret_field);
/* Takes the next delimited field of this number. */
bool pb_next_of(struct bytes *in, uint32_t number, struct bytes *ret_bytes);
/* Returns the last field of this number, or an empty one. */
struct pb_field pb_find(struct bytes message, uint32_t number);
bool pb_is_valid(struct bytes message);

static inline struct bytes buffer_bytes(const struct buffer *buffer) {
    return pb_bytes(buffer->bytes, buffer->length_bytes);
}

static inline void buffer_add_bytes(struct buffer *out, struct bytes bytes) {
    buffer_add(out, bytes.at, pb_length(bytes));
}

/* Standard base64 without padding, followed by a zero byte that the length does not count. */
void buffer_add_base64(struct buffer *out, struct bytes bytes);

void pb_put_number(struct buffer *out, uint32_t number, uint64_t value);
void pb_put_bytes(struct buffer *out, uint32_t number, struct bytes bytes);
/* Writes `message` as a field, and frees it. */
void pb_put_message(struct buffer *out, uint32_t number, struct buffer *message);

#endif
