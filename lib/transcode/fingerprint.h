/* fingerprint: the form of a request by which a keyed retry is recognized.
 *
 * Threads: any. Ownership: the caller frees the result. */
#ifndef MAROON_TRANSCODE_FINGERPRINT_H
#define MAROON_TRANSCODE_FINGERPRINT_H

#include <stddef.h>
#include <stdint.h>

#include <protobuf-c/protobuf-c.h>

/* Copies canonical bytes (transcode.h) without what can differ between two attempts with the same JSON:
 * it sorts every map and Struct by key, and drops zeros from `optional` fields, which a deployment may
 * have made optional since the first attempt. That includes the contents of an Any of a known type.
 * Sets *length_bytes to the copy's length. NULL: no memory. */
uint8_t *transcode_fingerprint(const ProtobufCMessageDescriptor *type, const uint8_t *bytes,
                               size_t *length_bytes);

#endif
