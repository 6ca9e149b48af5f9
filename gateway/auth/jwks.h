/* An issuer's public keys, from a JSON Web Key Set (RFC 7517).
 *
 * Threads: a set is immutable, and any thread may hold or release it.
 * Ownership: a set is freed by its last jwks_release. */
#ifndef MAROON_AUTH_JWKS_H
#define MAROON_AUTH_JWKS_H

#include <cjose/jwk.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define JWKS_MAX_BYTES (256 * 1024)
#define JWKS_KEYS_MAX 100
#define JWKS_RSA_MIN_BITS 2048
#define JWKS_RSA_MAX_BITS 8192

struct jwks_key {
    cjose_jwk_t *key;
    char *issuer;      /* Entra limits a key to the tokens with this `iss`; may be NULL */
    char *id;          /* NULL if the key has no `kid` */
    char algorithm[6]; /* "": any RS or PS algorithm */
    size_t signature_bytes;
};

struct jwks {
    _Atomic uint32_t holders;
    uint32_t count;
    uint32_t skipped; /* keys that are not for signatures, are too weak, or have another type */
    uint8_t hash[32]; /* of the usable keys, in any order */
    struct jwks_key keys[JWKS_KEYS_MAX];
};

/* Returns NULL if the text is not a key set, or there is no memory. */
struct jwks *jwks_parse(const char *text, size_t length_bytes);
/* Both accept NULL. */
struct jwks *jwks_hold(struct jwks *set);
void jwks_release(struct jwks *set);

/* Whether this is one of RS, PS and ES with 256, 384 or 512. */
bool jwks_is_algorithm(const char *algorithm);

/* Returns the key with this id that fits the algorithm. Without an id, exactly one key must fit. *ret_known says whether the
 * set has the id at all. */
const struct jwks_key *jwks_find(const struct jwks *set, const char *id, const char *algorithm,
                                 bool *ret_known);

#endif
