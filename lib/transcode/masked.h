/* masked: JSON for operators, without the values of secret fields (common/secrets.h).
 *
 * Threads: any. Ownership: the caller frees the returned text. */
#ifndef MAROON_TRANSCODE_MASKED_H
#define MAROON_TRANSCODE_MASKED_H

#include <jansson.h>
#include <protobuf-c/protobuf-c.h>
#include <stdbool.h>

/* Counters and empty values are no secrets. */
bool masked_may_be_secret(const json_t *value);

/* Masks the members with secret names, at any depth. Returns whether it has changed anything. */
bool masked_hide_members(json_t *json);

/* Returns a masked copy of `text`, or NULL if it is not JSON or memory is short. `type` describes the
 * message, so that fields that are bound to secret headers are masked too; it may be NULL. */
char *masked_json(const char *text, const ProtobufCMessageDescriptor *type);

#endif
