/* The encoding of a caller (include/maroon/caller.h), as it travels in transactions and reads, is stored with durable
 * calls, and reaches modules. It is a sequence of zero-terminated UTF-8 strings:
 *
 *   id, role..., "", (claim name, claim value)...
 *
 * An anonymous caller has no bytes at all.
 *
 * Threads: any; the functions are pure.
 * Ownership: results point into the encoding.
 * Errors: only caller_is_valid and caller_read_prefix accept arbitrary bytes. */
#ifndef MAROON_PROTO_CALLER_H
#define MAROON_PROTO_CALLER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <maroon/caller.h>

#define CALLER_WEBHOOK_PREFIX "webhook:"
#define CALLER_ROLE_OPERATOR "operator" /* sees the results and durable calls of every caller */
#define CALLER_DIGEST_BYTES 16
#define CALLER_PREFIX_MAX_BYTES (sizeof(uint16_t) + MRN_CALLER_MAX_BYTES)

bool caller_is_valid(const char *bytes, size_t length_bytes);

/* Returns "" for an anonymous caller. */
const char *caller_id(const char *bytes, size_t length_bytes);
bool caller_has_role(const char *bytes, size_t length_bytes, const char *role);
/* Returns NULL if the caller has no such claim. */
const char *caller_claim(const char *bytes, size_t length_bytes, const char *name);

/* Whether one value of the option `maroon.allow` admits the caller: "anyone", "authenticated" (every caller except a
 * webhook), "webhook:NAME" (the caller with that id), or a role. */
bool caller_matches_rule(const char *bytes, size_t length_bytes, const char *rule);

/* The first bytes of the BLAKE2b-256 hash of an id. */
void caller_digest(const char *id, uint8_t ret_digest[CALLER_DIGEST_BYTES]);

/* In a body with WIRE_BODY_CALLER and in a READ_AS, the request follows a prefix: the length of the
 * encoded caller in two bytes, then the caller. An anonymous caller, or NULL, has no prefix. */
static inline uint32_t caller_prefix_bytes(const struct mrn_gateway_caller *caller) {
    return caller != NULL && caller->length_bytes > 0
               ? (uint32_t)sizeof caller->length_bytes + caller->length_bytes
               : 0;
}
/* Writes the prefix, and returns its length. */
uint32_t caller_write_prefix(const struct mrn_gateway_caller *caller, uint8_t *to);
/* Returns the length of the prefix at `from`, or 0 if it is cut off, invalid or anonymous. */
uint32_t caller_read_prefix(const uint8_t *from, size_t room_bytes, const char **ret_bytes,
                            uint32_t *ret_length_bytes);

#endif
