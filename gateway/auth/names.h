/* The names that an auth-file may use. maroonctl checks them too. */
#ifndef MAROON_AUTH_NAMES_H
#define MAROON_AUTH_NAMES_H

#include <stdbool.h>
#include <string.h>

/* An id of 63 bytes must have room for "ISSUER:#" and 43 characters of a hash. */
#define AUTH_ISSUER_NAME_MAX_BYTES 18
#define AUTH_NAME_MAX_BYTES 55 /* of a key or a webhook */
#define AUTH_NAME_RULE "letters, digits, '-', '_' and '.'"

static inline bool auth_is_name(const char *name, size_t max_bytes) {
    size_t length =
        strspn(name, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_.");
    return length && length <= max_bytes && !name[length];
}

#endif
