/* sorted: a form of a message that does not depend on the order of its map entries.
 *
 * Threads: any. Ownership: the caller frees the result. */
#ifndef MAROON_TRANSCODE_SORTED_H
#define MAROON_TRANSCODE_SORTED_H

#include <stddef.h>
#include <stdint.h>

#include <protobuf-c/protobuf-c.h>

/* Copies canonical bytes (transcode.h), and sorts the entries of every map and Struct by key, also
 * within an Any of a known type. The length and the meaning stay the same. NULL: no memory. */
uint8_t *transcode_sorted(const ProtobufCMessageDescriptor *type, const uint8_t *bytes,
                          size_t length_bytes);

#endif
