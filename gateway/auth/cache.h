/* Verified callers, and a cache of fixed size that finds them by the hash of their token.
 *
 * Threads: the loop's.
 * Ownership: the cache and each request hold a reference to an identity, which the last auth_identity_release frees. */
#ifndef MAROON_AUTH_CACHE_H
#define MAROON_AUTH_CACHE_H

#include <stdint.h>

#include <maroon/caller.h>

#include "gateway/auth/rates.h"

#define CACHE_HASH_BYTES 32
#define CACHE_SETS 8192
#define CACHE_WAYS 4

struct auth_identity {
    uint8_t token_hash[CACHE_HASH_BYTES];
    uint64_t generation; /* of the file and keys that verified it */
    uint64_t expires_s;  /* Unix time */
    uint64_t used_s;
    uint64_t rate_key;
    struct rate rate;
    uint32_t holders;
    struct mrn_gateway_caller caller;
};

void auth_identity_release(struct auth_identity *identity); /* accepts NULL */

/* Returns a new reference, or NULL if the token is not cached, has expired, or was verified in another generation. */
struct auth_identity *cache_find(const uint8_t token_hash[CACHE_HASH_BYTES], uint64_t generation,
                                 uint64_t now_s);
/* Replaces the least recently used entry of its set. */
void cache_add(struct auth_identity *identity, uint64_t now_s);

#endif
