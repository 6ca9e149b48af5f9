#include "proto/packet_cipher.h"

#include <assert.h>
#include <endian.h>
#include <pthread.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#ifdef MAROON_IPSEC_MB
#    define NO_COMPAT_IMB_API_053
#    include <intel-ipsec-mb.h>
#endif

#define NONCE_BYTES 12

enum library { LIBSODIUM, IPSEC_MB };

static_assert(sizeof(crypto_aead_aes256gcm_state) <= PACKET_CIPHER_STATE_BYTES, "the key fits");

#ifdef MAROON_IPSEC_MB
static_assert(sizeof(struct gcm_key_data) <= PACKET_CIPHER_STATE_BYTES, "the key fits");

/* Copied from a manager, which selects them for this CPU. They need no manager themselves. */
static struct {
    aes_gcm_pre_t expand; /* NULL: the library cannot run here */
    aes_gcm_enc_dec_t encrypt, decrypt;
} gcm;

static void select_gcm(void) {
    IMB_MGR *manager = packet_cipher_has_aes() ? alloc_mb_mgr(0) : NULL;
    if (manager == NULL)
        return;
    /* Without VAES, AVX-512 gains little, and such processors lower their clock when it is used. */
    if ((manager->features & IMB_CPUFLAGS_AVX2) == IMB_CPUFLAGS_AVX2 &&
        !(manager->features & IMB_FEATURE_VAES))
        init_mb_mgr_avx2(manager);
    else
        init_mb_mgr_auto(manager, NULL);
    if (imb_get_errno(manager) == 0) {
        gcm.expand = manager->gcm256_pre;
        gcm.encrypt = manager->gcm256_enc;
        gcm.decrypt = manager->gcm256_dec;
    }
    free_mb_mgr(manager);
}
#endif

static enum library aes_library(void) {
#ifdef MAROON_IPSEC_MB
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    const char *wanted = getenv("MAROON_AES_LIBRARY");
    pthread_once(&once, select_gcm);
    if (gcm.expand != NULL && (wanted == NULL || strcmp(wanted, "libsodium") != 0))
        return IPSEC_MB;
#endif
    return LIBSODIUM;
}

bool packet_cipher_has_aes(void) {
    return crypto_aead_aes256gcm_is_available() != 0;
}

const char *packet_suite_name(enum packet_suite suite) {
    return suite == PACKET_AES_256_GCM ? "aes-256-gcm" : "chacha20-poly1305";
}

const char *packet_cipher_aes_library(void) {
    return aes_library() == IPSEC_MB ? "intel-ipsec-mb" : "libsodium";
}

void packet_cipher_init(struct packet_cipher *ret_cipher, enum packet_suite suite,
                        const uint8_t key[PACKET_KEY_BYTES]) {
    assert(suite == PACKET_CHACHA20_POLY1305 ||
           (suite == PACKET_AES_256_GCM && packet_cipher_has_aes()));
    ret_cipher->suite = (uint8_t)suite;
    ret_cipher->library = suite == PACKET_AES_256_GCM ? (uint8_t)aes_library() : LIBSODIUM;
#ifdef MAROON_IPSEC_MB
    if (ret_cipher->library == IPSEC_MB) {
        gcm.expand(key, (struct gcm_key_data *)ret_cipher->state);
        return;
    }
#endif
    if (suite == PACKET_AES_256_GCM)
        crypto_aead_aes256gcm_beforenm((crypto_aead_aes256gcm_state *)ret_cipher->state, key);
    else
        memcpy(ret_cipher->state, key, PACKET_KEY_BYTES);
}

/* intel-ipsec-mb may read 16 bytes of the nonce. */
struct nonce {
    uint8_t bytes[16];
};

static struct nonce nonce_of(uint64_t packet_number) {
    struct nonce nonce = {{0}};
    uint64_t little_endian = htole64(packet_number);
    memcpy(nonce.bytes + NONCE_BYTES - sizeof little_endian, &little_endian, sizeof little_endian);
    return nonce;
}

void packet_cipher_encrypt(const struct packet_cipher *cipher, uint64_t packet_number,
                           const uint8_t associated[PACKET_ASSOCIATED_BYTES], uint8_t *bytes,
                           size_t length_bytes, uint8_t ret_tag[PACKET_TAG_BYTES]) {
    struct nonce nonce = nonce_of(packet_number);
#ifdef MAROON_IPSEC_MB
    if (cipher->library == IPSEC_MB) {
        struct gcm_context_data context;
        gcm.encrypt((const struct gcm_key_data *)cipher->state, &context, bytes, bytes,
                    length_bytes, nonce.bytes, associated, PACKET_ASSOCIATED_BYTES, ret_tag,
                    PACKET_TAG_BYTES);
        return;
    }
#endif
    if (cipher->suite == PACKET_AES_256_GCM)
        crypto_aead_aes256gcm_encrypt_detached_afternm(
            bytes, ret_tag, NULL, bytes, length_bytes, associated, PACKET_ASSOCIATED_BYTES, NULL,
            nonce.bytes, (const crypto_aead_aes256gcm_state *)cipher->state);
    else
        crypto_aead_chacha20poly1305_ietf_encrypt_detached(
            bytes, ret_tag, NULL, bytes, length_bytes, associated, PACKET_ASSOCIATED_BYTES, NULL,
            nonce.bytes, cipher->state);
}

bool packet_cipher_decrypt(const struct packet_cipher *cipher, uint64_t packet_number,
                           const uint8_t associated[PACKET_ASSOCIATED_BYTES], uint8_t *bytes,
                           size_t length_bytes, const uint8_t tag[PACKET_TAG_BYTES]) {
    struct nonce nonce = nonce_of(packet_number);
#ifdef MAROON_IPSEC_MB
    if (cipher->library == IPSEC_MB) {
        struct gcm_context_data context;
        uint8_t computed[PACKET_TAG_BYTES];
        gcm.decrypt((const struct gcm_key_data *)cipher->state, &context, bytes, bytes,
                    length_bytes, nonce.bytes, associated, PACKET_ASSOCIATED_BYTES, computed,
                    PACKET_TAG_BYTES);
        return crypto_verify_16(computed, tag) == 0;
    }
#endif
    if (cipher->suite == PACKET_AES_256_GCM)
        return crypto_aead_aes256gcm_decrypt_detached_afternm(
                   bytes, NULL, bytes, length_bytes, tag, associated, PACKET_ASSOCIATED_BYTES,
                   nonce.bytes, (const crypto_aead_aes256gcm_state *)cipher->state) == 0;
    return crypto_aead_chacha20poly1305_ietf_decrypt_detached(bytes, NULL, bytes, length_bytes, tag,
                                                              associated, PACKET_ASSOCIATED_BYTES,
                                                              nonce.bytes, cipher->state) == 0;
}
