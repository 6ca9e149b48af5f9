/* The packet cipher against published vectors, and against GnuTLS as an independent implementation. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>
#include <gnutls/crypto.h>
#include <sodium.h>

#include "proto/packet_cipher.h"

#define LONGEST_BYTES 9000

struct variant {
    enum packet_suite suite;
    const char *library;
};

static const struct variant VARIANTS[] = {
    {PACKET_CHACHA20_POLY1305, ""}, {PACKET_AES_256_GCM, "libsodium"}, {PACKET_AES_256_GCM, ""}};

static size_t variant_count(void) {
    return packet_cipher_has_aes() ? sizeof VARIANTS / sizeof *VARIANTS : 1;
}

static void open_variant(struct packet_cipher *ret_cipher, size_t variant, const uint8_t *key) {
    setenv("MAROON_AES_LIBRARY", VARIANTS[variant].library, 1);
    if (*VARIANTS[variant].library)
        assert_string_equal(packet_cipher_aes_library(), VARIANTS[variant].library);
    packet_cipher_init(ret_cipher, VARIANTS[variant].suite, key);
}

static size_t from_hex(uint8_t *ret_bytes, const char *hex) {
    size_t count = 0;
    assert_int_equal(sodium_hex2bin(ret_bytes, strlen(hex), hex, strlen(hex), NULL, &count, NULL),
                     0);
    return count;
}

/* Writes the ciphertext and then the tag. */
static void reference(enum packet_suite suite, uint8_t *key, const uint8_t *nonce,
                      const uint8_t *associated, size_t associated_bytes, const uint8_t *plain,
                      size_t length_bytes, uint8_t *ret_sealed) {
    gnutls_aead_cipher_hd_t handle;
    size_t sealed_bytes = length_bytes + PACKET_TAG_BYTES;
    assert_int_equal(gnutls_aead_cipher_init(&handle,
                                             suite == PACKET_AES_256_GCM
                                                 ? GNUTLS_CIPHER_AES_256_GCM
                                                 : GNUTLS_CIPHER_CHACHA20_POLY1305,
                                             &(gnutls_datum_t){key, PACKET_KEY_BYTES}),
                     0);
    assert_int_equal(gnutls_aead_cipher_encrypt(handle, nonce, 12, associated, associated_bytes,
                                                PACKET_TAG_BYTES, plain, length_bytes, ret_sealed,
                                                &sealed_bytes),
                     0);
    gnutls_aead_cipher_deinit(handle);
}

/* The published vectors with a tag have nonces and associated data that no packet has, so they check
 * the reference: test case 16 of the GCM specification (McGrew and Viega), and RFC 8439, section 2.8.2. */
static void test_reference_matches_published_vectors(void **state) {
    static const char SUNSCREEN[] =
        "Ladies and Gentlemen of the class of '99: If I could offer you "
        "only one tip for the future, sunscreen would be it.";
    uint8_t key[32], nonce[12], associated[20], plain[60], sealed[160], tag[16];
    (void)state;
    from_hex(key, "feffe9928665731c6d6a8f9467308308feffe9928665731c6d6a8f9467308308");
    from_hex(nonce, "cafebabefacedbaddecaf888");
    from_hex(associated, "feedfacedeadbeeffeedfacedeadbeefabaddad2");
    from_hex(plain, "d9313225f88406e5a55909c5aff5269a86a7a9531534f7da2e4c303d8a318a72"
                    "1c3c0c95956809532fcf0e2449a6b525b16aedf5aa0de657ba637b39");
    from_hex(tag, "76fc6ece0f4e1768cddf8853bb2d551b");
    reference(PACKET_AES_256_GCM, key, nonce, associated, 20, plain, sizeof plain, sealed);
    assert_memory_equal(sealed + sizeof plain, tag, sizeof tag);

    from_hex(key, "808182838485868788898a8b8c8d8e8f909192939495969798999a9b9c9d9e9f");
    from_hex(nonce, "070000004041424344454647");
    from_hex(associated, "50515253c0c1c2c3c4c5c6c7");
    from_hex(tag, "1ae10b594f09e26a7e902ecbd0600691");
    reference(PACKET_CHACHA20_POLY1305, key, nonce, associated, 12, (const uint8_t *)SUNSCREEN,
              strlen(SUNSCREEN), sealed);
    assert_memory_equal(sealed + strlen(SUNSCREEN), tag, sizeof tag);
}

/* Zero key and nonce: test case 14 of the GCM specification, and RFC 8439, appendix A.1, vector 2. */
static void test_ciphertext_matches_published_vectors(void **state) {
    static const uint8_t zeros[PACKET_KEY_BYTES];
    (void)state;
    for (size_t variant = 0; variant < variant_count(); variant++) {
        struct packet_cipher cipher;
        uint8_t bytes[16] = {0}, expected[16], tag[PACKET_TAG_BYTES];
        from_hex(expected, VARIANTS[variant].suite == PACKET_AES_256_GCM
                               ? "cea7403d4d606b6e074ec5d3baf39d18"
                               : "9f07e7be5551387a98ba977c732d080d");
        open_variant(&cipher, variant, zeros);
        packet_cipher_encrypt(&cipher, 0, zeros, bytes, sizeof bytes, tag);
        assert_memory_equal(bytes, expected, sizeof bytes);
    }
}

static void test_every_library_matches_the_reference(void **state) {
    static const uint8_t nonce[12] = {0, 0, 0, 0, 1, 2, 3, 4, 5, 6, 7, 0xf8};
    static const uint64_t number = UINT64_C(0xf807060504030201);
    static uint8_t plain[LONGEST_BYTES], bytes[LONGEST_BYTES + 1];
    static uint8_t expected[LONGEST_BYTES + PACKET_TAG_BYTES];
    uint8_t key[PACKET_KEY_BYTES], associated[PACKET_ASSOCIATED_BYTES], tag[PACKET_TAG_BYTES];
    (void)state;
    randombytes_buf(key, sizeof key);
    randombytes_buf(associated, sizeof associated);
    randombytes_buf(plain, sizeof plain);
    for (size_t variant = 0; variant < variant_count(); variant++) {
        struct packet_cipher cipher;
        open_variant(&cipher, variant, key);
        for (size_t length = 0; length <= LONGEST_BYTES; length += length < 1500 ? 1 : 125) {
            reference(VARIANTS[variant].suite, key, nonce, associated, sizeof associated, plain,
                      length, expected);
            memcpy(bytes + 1, plain, length); /* frames are not aligned */
            packet_cipher_encrypt(&cipher, number, associated, bytes + 1, length, tag);
            assert_memory_equal(bytes + 1, expected, length);
            assert_memory_equal(tag, expected + length, sizeof tag);
            assert_true(packet_cipher_decrypt(&cipher, number, associated, bytes + 1, length, tag));
            assert_memory_equal(bytes + 1, plain, length);
        }
    }
}

static void test_any_flipped_bit_is_refused(void **state) {
    static const uint8_t key[PACKET_KEY_BYTES] = {7};
    (void)state;
    for (size_t variant = 0; variant < variant_count(); variant++) {
        struct packet {
            uint64_t number;
            uint8_t associated[PACKET_ASSOCIATED_BYTES], bytes[40], tag[PACKET_TAG_BYTES];
        } sent = {.number = 9, .bytes = "a frame"};
        struct packet_cipher cipher;
        open_variant(&cipher, variant, key);
        packet_cipher_encrypt(&cipher, sent.number, sent.associated, sent.bytes, 40, sent.tag);
        for (size_t bit = 0; bit < 8 * sizeof sent; bit++) {
            struct packet got = sent;
            ((uint8_t *)&got)[bit / 8] ^= (uint8_t)(1u << bit % 8);
            assert_false(
                packet_cipher_decrypt(&cipher, got.number, got.associated, got.bytes, 40, got.tag));
        }
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_reference_matches_published_vectors),
                                       cmocka_unit_test(test_ciphertext_matches_published_vectors),
                                       cmocka_unit_test(test_every_library_matches_the_reference),
                                       cmocka_unit_test(test_any_flipped_bit_is_refused)};
    return sodium_init() < 0 ? 1 : cmocka_run_group_tests(tests, NULL, NULL);
}
