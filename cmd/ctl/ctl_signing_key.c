#include "ctl/ctl_signing_key.h"

#include <errno.h>
#include <gnutls/abstract.h>
#include <jansson.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "ctl/ctl.h"

#define NUMBER_BYTES 32 /* of P-256 */
#define ID_BYTES 9

static json_t *base64(const uint8_t *bytes, size_t length_bytes) {
    char text[2 * NUMBER_BYTES];
    return json_string(sodium_bin2base64(text, sizeof text, bytes, length_bytes,
                                         sodium_base64_VARIANT_URLSAFE_NO_PADDING));
}

/* Frees the number. A JSON Web Key has it at its full length. */
static json_t *take_number(gnutls_datum_t number) {
    uint8_t padded[NUMBER_BYTES] = {0};
    size_t length_bytes = number.size < sizeof padded ? number.size : sizeof padded;
    memcpy(padded + sizeof padded - length_bytes, number.data + number.size - length_bytes,
           length_bytes);
    gnutls_free(number.data);
    return base64(padded, sizeof padded);
}

static json_t *generate(void) {
    gnutls_privkey_t key;
    gnutls_datum_t x, y, d;
    uint8_t id[ID_BYTES];
    if (gnutls_privkey_init(&key) < 0)
        return NULL;
    bool made = gnutls_privkey_generate(key, GNUTLS_PK_ECDSA,
                                        GNUTLS_CURVE_TO_BITS(GNUTLS_ECC_CURVE_SECP256R1), 0) >= 0 &&
                gnutls_privkey_export_ecc_raw(key, NULL, &x, &y, &d) >= 0;
    gnutls_privkey_deinit(key);
    randombytes_buf(id, sizeof id);
    return made ? json_pack("{s:s, s:s, s:s, s:o, s:o, s:o, s:o}", "kty", "EC", "crv", "P-256",
                            "alg", "ES256", "kid", base64(id, sizeof id), "x", take_number(x), "y",
                            take_number(y), "d", take_number(d))
                : NULL;
}

/* Gateways reload the file, so it is replaced in one step. */
static bool publish(json_t *public_key, const char *path, bool keeps) {
    char *fresh = NULL;
    json_t *set =
        keeps && !access(path, F_OK) ? json_load_file(path, 0, NULL) : json_pack("{s:[]}", "keys");
    bool is_set = !json_array_append(json_object_get(set, "keys"), public_key);
    if (is_set && asprintf(&fresh, "%s.new", path) < 0)
        fresh = NULL;
    bool written = fresh && !json_dump_file(set, fresh, JSON_INDENT(2)) && !rename(fresh, path);
    if (!written)
        fprintf(stderr, "maroonctl: %s: %s\n", path,
                is_set ? strerror(errno) : "not a JSON Web Key Set; name one, or a new file");
    json_decref(set);
    free(fresh);
    return written;
}

char *ctl_signing_key_make(const char *jwks_path, bool keeps) {
    json_t *key = generate();
    char *text = key ? json_dumps(key, JSON_COMPACT) : NULL;
    if (!text)
        fputs("maroonctl: cannot generate a signing key\n", stderr);
    else if (json_object_del(key, "d") || !publish(key, jwks_path, keeps)) {
        free(text);
        text = NULL;
    }
    json_decref(key);
    return text;
}

int ctl_key_signing(const struct ctl_options *options) {
    char *key = ctl_signing_key_make(options->words[2], true);
    if (!key)
        return 1;
    printf("SIGNING_KEY=%s\n", key);
    free(key);
    return 0;
}
