/* Authenticated encryption of packets, in place: AES-256-GCM or ChaCha20-Poly1305 (RFC 8439).
 *
 * The nonce is four zero bytes and then the packet number, little-endian. The caller must never use a
 * number twice with one key. AES comes from intel-ipsec-mb if the build has it, and otherwise from
 * libsodium; both produce the same bytes. MAROON_AES_LIBRARY=libsodium in the environment selects
 * libsodium in any build, for comparisons.
 *
 * Threads: any, after sodium_init; one thread per struct packet_cipher. Nothing allocates or blocks. */
#ifndef MAROON_PACKET_CIPHER_H
#define MAROON_PACKET_CIPHER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define PACKET_KEY_BYTES 32
#define PACKET_TAG_BYTES 16
#define PACKET_ASSOCIATED_BYTES 24 /* bytes 0 to 15 and 32 to 39 of the header */
#define PACKET_CIPHER_STATE_BYTES 1344

enum packet_suite { PACKET_AES_256_GCM = 1, PACKET_CHACHA20_POLY1305 = 2 };

struct packet_cipher {
    _Alignas(64) uint8_t state[PACKET_CIPHER_STATE_BYTES]; /* the expanded key; may be copied */
    uint8_t suite, library;
};

/* Whether this CPU runs AES-256-GCM in hardware. Without that, only ChaCha20-Poly1305 may be used. */
bool packet_cipher_has_aes(void);

/* "aes-256-gcm" or "chacha20-poly1305". */
const char *packet_suite_name(enum packet_suite suite);

/* "intel-ipsec-mb" or "libsodium": what keys that are initialized now would use for AES. */
const char *packet_cipher_aes_library(void);

void packet_cipher_init(struct packet_cipher *ret_cipher, enum packet_suite suite,
                        const uint8_t key[PACKET_KEY_BYTES]);

void packet_cipher_encrypt(const struct packet_cipher *cipher, uint64_t packet_number,
                           const uint8_t associated[PACKET_ASSOCIATED_BYTES], uint8_t *bytes,
                           size_t length_bytes, uint8_t ret_tag[PACKET_TAG_BYTES]);

/* Returns whether the tag verifies. If it does not, `bytes` are undefined and must not be read. */
bool packet_cipher_decrypt(const struct packet_cipher *cipher, uint64_t packet_number,
                           const uint8_t associated[PACKET_ASSOCIATED_BYTES], uint8_t *bytes,
                           size_t length_bytes, const uint8_t tag[PACKET_TAG_BYTES]);

#endif
