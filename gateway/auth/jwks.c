#include "gateway/auth/jwks.h"

#include <jansson.h>
#include <sodium.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define EXPONENT_MAX_BYTES 8 /* a longer one would make each check slow */

static const struct curve {
    const char *name, *algorithm;
    cjose_jwk_ec_curve id;
    size_t coordinate_bytes;
} curves[] = {{"P-256", "ES256", CJOSE_JWK_EC_P_256, 32},
              {"P-384", "ES384", CJOSE_JWK_EC_P_384, 48},
              {"P-521", "ES512", CJOSE_JWK_EC_P_521, 66}};

struct number { /* big-endian, without leading zeros */
    uint8_t bytes[JWKS_RSA_MAX_BITS / 8 + 1];
    size_t length;
};

static const char *text_of(const json_t *object, const char *name) {
    const char *text = json_string_value(json_object_get(object, name));
    return text ? text : "";
}

static bool read_number(const json_t *jwk, const char *name, struct number *ret_number) {
    const char *text = text_of(jwk, name);
    size_t length = 0, zeros = 0;
    if (sodium_base642bin(ret_number->bytes, sizeof ret_number->bytes, text, strcspn(text, "="),
                          NULL, &length, NULL, sodium_base64_VARIANT_URLSAFE_NO_PADDING))
        return false;
    while (zeros < length && !ret_number->bytes[zeros])
        zeros++;
    ret_number->length = length - zeros;
    memmove(ret_number->bytes, ret_number->bytes + zeros, ret_number->length);
    return ret_number->length > 0;
}

static void read_rsa(const json_t *jwk, struct jwks_key *key) {
    struct number n, e;
    if (*key->algorithm == 'E' || !read_number(jwk, "n", &n) || !read_number(jwk, "e", &e))
        return;
    size_t bits = 8 * n.length - (size_t)(__builtin_clz(n.bytes[0]) - 24);
    if (bits < JWKS_RSA_MIN_BITS || bits > JWKS_RSA_MAX_BITS || e.length > EXPONENT_MAX_BYTES ||
        (e.length == 1 && e.bytes[0] < 3))
        return;
    const cjose_jwk_rsa_keyspec spec = {
        .e = e.bytes, .elen = e.length, .n = n.bytes, .nlen = n.length};
    key->key = cjose_jwk_create_RSA_spec(&spec, NULL);
    key->signature_bytes = n.length;
}

static void read_ec(const json_t *jwk, struct jwks_key *key) {
    struct number x, y;
    if (!read_number(jwk, "x", &x) || !read_number(jwk, "y", &y))
        return;
    for (size_t i = 0; i < sizeof curves / sizeof *curves; i++) {
        const struct curve *curve = &curves[i];
        if (strcmp(curve->name, text_of(jwk, "crv")) != 0 ||
            (*key->algorithm && strcmp(key->algorithm, curve->algorithm) != 0))
            continue;
        const cjose_jwk_ec_keyspec spec = {
            .crv = curve->id, .x = x.bytes, .xlen = x.length, .y = y.bytes, .ylen = y.length};
        key->key = cjose_jwk_create_EC_spec(&spec, NULL);
        key->signature_bytes = 2 * curve->coordinate_bytes;
        snprintf(key->algorithm, sizeof key->algorithm, "%s", curve->algorithm);
    }
}

static bool is_for_signatures(const json_t *jwk) {
    const json_t *operations = json_object_get(jwk, "key_ops");
    bool verifies = !operations;
    for (size_t i = 0; i < json_array_size(operations); i++) {
        const char *operation = json_string_value(json_array_get(operations, i));
        verifies |= operation && !strcmp(operation, "verify");
    }
    return verifies && (!json_object_get(jwk, "use") || !strcmp(text_of(jwk, "use"), "sig"));
}

static void free_key(struct jwks_key *key) {
    cjose_jwk_release(key->key);
    free(key->id);
    free(key->issuer);
}

static bool read_key(const json_t *jwk, struct jwks_key *ret_key) {
    const char *algorithm = text_of(jwk, "alg"), *type = text_of(jwk, "kty");
    const char *id = json_string_value(json_object_get(jwk, "kid"));
    const char *issuer = json_string_value(json_object_get(jwk, "issuer"));
    *ret_key = (struct jwks_key){0};
    if (!is_for_signatures(jwk) || (*algorithm && !jwks_is_algorithm(algorithm)))
        return false;
    snprintf(ret_key->algorithm, sizeof ret_key->algorithm, "%.5s", algorithm);
    if (!strcmp(type, "RSA"))
        read_rsa(jwk, ret_key);
    else if (!strcmp(type, "EC"))
        read_ec(jwk, ret_key);
    if (!ret_key->key)
        return false;
    if ((!id || (ret_key->id = strdup(id))) && (!issuer || (ret_key->issuer = strdup(issuer))))
        return true;
    free_key(ret_key);
    return false;
}

static void add_to_hash(struct jwks *set, const json_t *jwk) {
    static const char *const names[] = {"kid", "alg", "kty", "crv", "n", "e", "x", "y", "issuer"};
    crypto_hash_sha256_state state;
    uint8_t hash[sizeof set->hash];
    crypto_hash_sha256_init(&state);
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        const char *text = text_of(jwk, names[i]);
        crypto_hash_sha256_update(&state, (const uint8_t *)text, strlen(text) + 1);
    }
    crypto_hash_sha256_final(&state, hash);
    sodium_add(set->hash, hash, sizeof hash);
}

struct jwks *jwks_parse(const char *text, size_t length_bytes) {
    json_t *document = json_loadb(text, length_bytes, 0, NULL);
    const json_t *keys = json_object_get(document, "keys");
    struct jwks *set = json_is_array(keys) ? calloc(1, sizeof *set) : NULL;
    for (size_t i = 0; set && i < json_array_size(keys); i++) {
        const json_t *jwk = json_array_get(keys, i);
        if (set->count < JWKS_KEYS_MAX && read_key(jwk, &set->keys[set->count])) {
            add_to_hash(set, jwk);
            set->count++;
        } else
            set->skipped++;
    }
    json_decref(document);
    return jwks_hold(set);
}

struct jwks *jwks_hold(struct jwks *set) {
    if (set)
        atomic_fetch_add(&set->holders, 1);
    return set;
}

void jwks_release(struct jwks *set) {
    if (!set || atomic_fetch_sub(&set->holders, 1) > 1)
        return;
    for (uint32_t i = 0; i < set->count; i++)
        free_key(&set->keys[i]);
    free(set);
}

bool jwks_is_algorithm(const char *algorithm) {
    return strlen(algorithm) == 5 && strchr("RPE", algorithm[0]) && algorithm[1] == 'S' &&
           (!strcmp(algorithm + 2, "256") || !strcmp(algorithm + 2, "384") ||
            !strcmp(algorithm + 2, "512"));
}

const struct jwks_key *jwks_find(const struct jwks *set, const char *id, const char *algorithm,
                                 bool *ret_known) {
    const struct jwks_key *found = NULL;
    *ret_known = !id;
    for (const struct jwks_key *key = set->keys; key < set->keys + set->count; key++) {
        if (id && (!key->id || strcmp(key->id, id) != 0))
            continue;
        *ret_known = true;
        if (*key->algorithm ? strcmp(key->algorithm, algorithm) != 0 : *algorithm == 'E')
            continue;
        if (found)
            return id ? found : NULL;
        found = key;
    }
    return found;
}
