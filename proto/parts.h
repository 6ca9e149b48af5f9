/* parts: sizes of the messages of durable and external calls, and the checksum of a response that a
 * gateway or an operator sends in parts (tasks.proto).
 *
 * Pure. Threads: any. */
#ifndef MAROON_PARTS_H
#define MAROON_PARTS_H

#include <string.h>

#include "proto/wire_hash.h"

#define PARTS_PART_BYTES UINT32_C(61440)        /* also the limit of a message below level 8 */
#define PARTS_MESSAGE_BYTES (UINT32_C(1) << 20) /* from level 8 on */

/* FEATURE_LONG_RESOLUTIONS: a Resolution.response that starts with this head is one part of a response that does not fit
 * an admin command. No protobuf message starts with a zero byte. The external call ends with the last part. */
struct parts_resolution {
    uint8_t zero;
    uint32_t total_bytes, offset_bytes;
    uint64_t checksum; /* of the whole response */
} __attribute__((packed));

static inline uint64_t parts_checksum(const void *bytes, size_t length_bytes) {
    struct wire_hash hash = wire_hash_blake2b(bytes, length_bytes);
    uint64_t checksum;
    memcpy(&checksum, hash.bytes, sizeof checksum);
    return checksum;
}

#endif
