/* key new: makes an API key for a gateway's auth-file. */
#include <sodium.h>
#include <stdio.h>
#include <string.h>

#include "ctl/ctl.h"
#include "gateway/auth/names.h"

#define KEY_PREFIX "mrn_" /* lets secret scanners recognize a key */
#define KEY_RANDOM_BYTES 32

int ctl_key_new(const struct ctl_options *options) {
    const char *name = options->words[2];
    uint8_t random[KEY_RANDOM_BYTES], hash[crypto_hash_sha256_BYTES];
    char key[sizeof KEY_PREFIX + 2 * sizeof random] = KEY_PREFIX, hex[2 * sizeof hash + 1];
    if (!auth_is_name(name, AUTH_NAME_MAX_BYTES)) {
        fprintf(stderr, "maroonctl: \"%s\" cannot name a key; use 1 to %d " AUTH_NAME_RULE "\n",
                name, AUTH_NAME_MAX_BYTES);
        return 2;
    }
    randombytes_buf(random, sizeof random);
    sodium_bin2hex(key + strlen(KEY_PREFIX), sizeof key - strlen(KEY_PREFIX), random,
                   sizeof random);
    crypto_hash_sha256(hash, (const uint8_t *)key, strlen(key));
    sodium_bin2hex(hex, sizeof hex, hash, sizeof hash);
    if (options->json) {
        printf("{\"name\":\"%s\",\"key\":\"%s\",\"sha256\":\"%s\"}\n", name, key, hex);
        return 0;
    }
    printf("Give this key to the client. It is not stored, and cannot be shown again:\n\n%s\n\n"
           "Add this section to the auth-file of each gateway, and list the key's roles:\n\n"
           "[key %s]\nsha256 = %s\nroles =\n",
           key, name, hex);
    return 0;
}
