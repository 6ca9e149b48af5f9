/* values: writes protobuf as JSON, by the types of a description (capture/describe.h).
 *
 * The gateway's transcoder refuses values that a row can hold, such as a Timestamp out of range. A feed
 * cannot skip a row, so every stored value has a form here (docs/reference/change-feed.md).
 *
 * Threads: one for each set of types.
 * Ownership: types refer to the JSON from which they were made, which must outlive them. */
#ifndef MAROON_CAPTURE_VALUES_H
#define MAROON_CAPTURE_VALUES_H

#include <jansson.h>
#include <stdint.h>

#include "transcode/json_write.h"

struct value_type;
struct value_types;

/* The types of a description's "messages", followed by those of `tables`, which may be NULL.
 * NULL: no memory, or an invalid description. */
struct value_types *value_types_open(const json_t *messages, const json_t *tables);
void value_types_close(struct value_types *types); /* accepts NULL */

/* NULL if there is no such type. */
const struct value_type *value_types_at(const struct value_types *types, size_t index);

enum value_masking {
    VALUE_MASK_NOTHING,
    VALUE_MASK_SECRETS, /* secret fields and map entries (common/secrets.h) */
    VALUE_MASK_ALL      /* all strings, bytes and nested messages that are not empty */
};

/* The encoding must have its fields in the order of their numbers. Unknown fields are skipped. With
 * `key_only`, so are those outside a table's key. False: the bytes are not of this type, and `out` has
 * an incomplete value. */
bool value_write(struct buffer *out, const struct value_type *type, const uint8_t *bytes,
                 size_t length_bytes, bool key_only, enum value_masking masking);

/* False if no field, at any depth, is optional in `after` but not in `before`. */
bool value_may_gain_presence(const struct value_type *before, const struct value_type *after);

/* Whether such a field is set to zero or empty in the encoding. */
bool value_has_set_zero(const struct value_type *before, const struct value_type *after,
                        const uint8_t *bytes, size_t length_bytes);

/* A JSON string. Invalid UTF-8 becomes U+FFFD. */
void value_write_string(struct buffer *out, const void *text, size_t length_bytes);

/* Writes `before`, then the number, in quotes if `quoted`. */
void value_write_number(struct buffer *out, const char *before, uint64_t number, bool quoted);

#endif
