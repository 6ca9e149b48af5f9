/* Gives each caller its own idempotency keys.
 *
 * Nodes store an anonymous call under the hash of the key that its client chose, and any other call under the hash of a
 * `struct caller_key`. No client can produce that: it is longer than a key of the C API, and ends with a zero byte,
 * which no HTTP header contains.
 *
 * Pure, any thread. */
#ifndef MAROON_PROTO_CALLER_KEY_H
#define MAROON_PROTO_CALLER_KEY_H

#include <stdint.h>
#include <string.h>

#include <maroon/caller.h>

struct caller_key {
    uint8_t key[16]; /* the hash of the client's key */
    char id[MRN_CALLER_ID_MAX_BYTES + 1];
};

static inline struct caller_key caller_key_make(const uint8_t key[16], const char *id) {
    struct caller_key scoped = {{0}, {0}};
    memcpy(scoped.key, key, sizeof scoped.key);
    memcpy(scoped.id, id, strlen(id));
    return scoped;
}

#endif
