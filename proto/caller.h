/* The encoding of a caller (include/maroon/caller.h), as it travels in transactions and reads, is stored with durable
 * calls, and reaches modules. It is a sequence of zero-terminated UTF-8 strings:
 *
 *   id, role..., "", (claim name, claim value)...
 *
 * An anonymous caller has no bytes at all.
 *
 * Threads: any; the functions are pure.
 * Ownership: results point into the encoding.
 * Errors: only caller_is_valid accepts arbitrary bytes. */
#ifndef MAROON_PROTO_CALLER_H
#define MAROON_PROTO_CALLER_H

#include <stdbool.h>
#include <stddef.h>

#include <maroon/caller.h>

#define CALLER_WEBHOOK_PREFIX "webhook:"

bool caller_is_valid(const char *bytes, size_t length_bytes);

/* Returns "" for an anonymous caller. */
const char *caller_id(const char *bytes, size_t length_bytes);
bool caller_has_role(const char *bytes, size_t length_bytes, const char *role);
/* Returns NULL if the caller has no such claim. */
const char *caller_claim(const char *bytes, size_t length_bytes, const char *name);

/* Whether one value of the option `maroon.allow` admits the caller: "anyone", "authenticated" (every caller except a
 * webhook), "webhook:NAME" (the caller with that id), or a role. */
bool caller_matches_rule(const char *bytes, size_t length_bytes, const char *rule);

#endif
