/* The syntax of gRPC and gRPC-Web: message frames, grpc-timeout and grpc-message.
 *
 * Pure, any thread. The parsers accept any bytes. */
#ifndef MAROON_GRPC_FRAMING_H
#define MAROON_GRPC_FRAMING_H

#include "gateway/grpc/bytes.h"

#define GRPC_PREFIX_BYTES 5 /* flags, and the length in big-endian order */
#define GRPC_FLAG_COMPRESSED 0x01
#define GRPC_FLAG_TRAILERS 0x80 /* gRPC-Web, in responses */

/* A status travels twice, in grpc-message and in grpc-status-details-bin. Both must fit the 8 KiB of metadata that clients
 * accept by default. */
#define GRPC_MESSAGE_BYTES 1536
#define GRPC_ENCODED_MESSAGE_BYTES 3072

enum grpc_framing {
    GRPC_FRAME_WHOLE,
    GRPC_FRAME_NO_PREFIX,  /* fewer than GRPC_PREFIX_BYTES */
    GRPC_FRAME_INCOMPLETE, /* the prefix announces more bytes than there are */
    GRPC_FRAME_BAD_FLAGS
};

struct grpc_frame {
    uint8_t flags;
    uint32_t length_bytes; /* as announced */
    struct bytes message;  /* as much as there is */
};

/* Reads the first frame of a request. */
enum grpc_framing grpc_read_frame(struct bytes in, struct grpc_frame *ret_frame);
void grpc_write_prefix(uint8_t *out, uint8_t flags, size_t length_bytes);

/* Parses at most 8 digits and a unit. The result is rounded up, and is at least 1. */
bool grpc_parse_timeout(const char *text, uint64_t *ret_timeout_us);

struct grpc_message {
    char text[GRPC_MESSAGE_BYTES]; /* valid UTF-8, not terminated */
    size_t text_bytes;
    char encoded[GRPC_ENCODED_MESSAGE_BYTES + 1]; /* the same, percent-encoded and terminated */
};

/* Replaces invalid UTF-8 with U+FFFD, and cuts a long message between two characters. */
void grpc_encode_message(struct bytes message, struct grpc_message *ret_message);

#endif
