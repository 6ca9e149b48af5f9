/* Helpers for the byte strings in gRPC and Connect messages. Pure, any thread. */
#ifndef MAROON_GRPC_BYTES_H
#define MAROON_GRPC_BYTES_H

#include <sodium.h>

#include "transcode/pb.h"

static inline struct bytes pb_text(const char *text) {
    return bytes_of(text, strlen(text));
}

static inline bool pb_equal(struct bytes a, struct bytes b) {
    return pb_length(a) == pb_length(b) && !memcmp(a.at, b.at, pb_length(a));
}

static inline struct bytes pb_last_bytes(struct bytes message, uint32_t number) {
    return pb_bytes(pb_last(message, number));
}

static inline void buffer_add_bytes(struct buffer *out, struct bytes bytes) {
    buffer_add(out, bytes.at, pb_length(bytes));
}

/* Standard base64 without padding, followed by a NUL that the length does not count. */
static inline void buffer_add_base64(struct buffer *out, struct bytes bytes) {
    const int variant = sodium_base64_VARIANT_ORIGINAL_NO_PADDING;
    size_t text_bytes = sodium_base64_encoded_len(pb_length(bytes), variant);
    char *to = buffer_reserve(out, text_bytes);
    if (to)
        out->length_bytes +=
            strlen(sodium_bin2base64(to, text_bytes, bytes.at, pb_length(bytes), variant));
}

#endif
