#include "gateway/auth/cache.h"

#include <assert.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>

static struct auth_identity *sets[CACHE_SETS][CACHE_WAYS];

static struct auth_identity **set_of(const uint8_t token_hash[CACHE_HASH_BYTES]) {
    uint32_t number;
    memcpy(&number, token_hash, sizeof number);
    return sets[number % CACHE_SETS];
}

void auth_identity_release(struct auth_identity *identity) {
    assert(identity == NULL || identity->holders > 0);
    if (identity && !--identity->holders)
        free(identity);
}

struct auth_identity *cache_find(const uint8_t token_hash[CACHE_HASH_BYTES], uint64_t generation,
                                 uint64_t now_s) {
    struct auth_identity **set = set_of(token_hash);
    for (unsigned i = 0; i < CACHE_WAYS; i++) {
        struct auth_identity *identity = set[i];
        if (!identity)
            continue;
        if (identity->generation != generation || now_s >= identity->expires_s) {
            auth_identity_release(identity);
            set[i] = NULL;
        } else if (!crypto_verify_32(identity->token_hash, token_hash)) {
            identity->used_s = now_s;
            identity->holders++;
            return identity;
        }
    }
    return NULL;
}

void cache_add(struct auth_identity *identity, uint64_t now_s) {
    struct auth_identity **set = set_of(identity->token_hash), **slot = set;
    for (unsigned i = 1; *slot && i < CACHE_WAYS; i++)
        if (!set[i] || set[i]->used_s < (*slot)->used_s)
            slot = &set[i];
    auth_identity_release(*slot);
    identity->used_s = now_s;
    identity->holders++;
    *slot = identity;
}
