/* unpack: validates protobuf's bytes against a plan's type, and normalizes them.
 *
 * Threads: any. */
#ifndef MAROON_TRANSCODE_UNPACK_H
#define MAROON_TRANSCODE_UNPACK_H

#include "transcode/pb.h"
#include "transcode/plan.h"

/* The maximum nesting of messages, in JSON or protobuf. Value and map entries do not count, but
 * their contents do. */
#define UNPACK_DEPTH_MAX 32

/* Returns the canonical encoding, with unknown fields last; the caller frees it. NULL: not of this
 * type, deeper than UNPACK_DEPTH_MAX together with the `depth` messages around it, or no memory. */
uint8_t *unpack_canonical(const struct plan_type *type, const uint8_t *bytes, size_t length_bytes,
                          int depth, size_t *ret_length_bytes);

/* Validates a message, and makes sure that it is ordered: at every depth, fields come in order of their
 * numbers, and none overrides or merges with another. Encoders normally write that. If this one did
 * not, or wrote unknown fields, *message becomes a canonical copy. The caller frees *ret_copy, which is
 * that copy or NULL. Fails as unpack_canonical does. */
bool unpack_ordered(const struct plan_type *type, struct pb_value *message, int depth,
                    uint8_t **ret_copy);

/* Returns the name of the first string field that is not UTF-8, or NULL. The bytes must have passed
 * unpack_canonical. */
const char *unpack_invalid_text(const struct plan_type *type, const uint8_t *bytes,
                                size_t length_bytes);

/* Whether a valid message has no unknown fields, at any depth. */
bool unpack_knows(const struct plan_type *type, const uint8_t *bytes, size_t length_bytes);

#endif
