#include "proto/wire_digest.h"

#include <assert.h>
#include <string.h>

#if defined(__x86_64__)
#    include <immintrin.h>
#endif

#define HALF (WIRE_FOLD_BLOCK_WORDS / 2)

/* What is hashed in a body's place. It has the flag, so no body that is hashed as it is has these
 * bytes. */
struct fold {
    uint8_t header[offsetof(struct wire_body_header, low_water)];
    uint32_t length_bytes;
    uint64_t sums[WIRE_FOLD_PASSES];
};
static_assert(sizeof(struct fold) == 48, "without holes");

/* Of no bytes: neither a body nor a result is that short. */
void wire_body_key_make(const struct wire_digest_key *key, struct wire_body_key *ret_key) {
    ret_key->key = *key;
    for (size_t i = 0; i < sizeof ret_key->words / sizeof(struct wire_digest); i++) {
        struct wire_digest drawn = wire_hash_body(key, i, "", 0);
        memcpy((uint8_t *)ret_key->words + i * sizeof drawn, &drawn, sizeof drawn);
    }
}

bool wire_body_is_folded(const void *bytes, size_t length_bytes) {
    struct wire_body_header header;
    if (length_bytes < sizeof header)
        return false;
    memcpy(&header, bytes, sizeof header);
    return header.flags & WIRE_BODY_FOLDED;
}

void wire_fold_narrow(const struct wire_body_key *key, const void *bytes, size_t length_bytes,
                      uint64_t ret_sums[WIRE_FOLD_PASSES]) {
    memset(ret_sums, 0, WIRE_FOLD_PASSES * sizeof *ret_sums);
    for (size_t at = 0, block = 0; at < length_bytes; at += WIRE_FOLD_BLOCK_BYTES, block++) {
        uint32_t words[WIRE_FOLD_BLOCK_WORDS] = {0};
        size_t left = length_bytes - at;
        memcpy(words, (const uint8_t *)bytes + at, left < sizeof words ? left : sizeof words);
        for (size_t pass = 0; pass < WIRE_FOLD_PASSES; pass++) {
            const uint32_t *k = key->words[block + pass];
            for (size_t i = 0; i < HALF; i++)
                ret_sums[pass] += (uint64_t)(words[i] + k[i]) * (words[HALF + i] + k[HALF + i]);
        }
    }
}

#if defined(__x86_64__)
#    define WIDE __attribute__((target("avx2")))

WIDE static inline __m256i load(const void *at) {
    return _mm256_loadu_si256(at);
}

/* The products of a block's halves under the words of the key from `k` on, added to `sum`. */
WIDE static inline __m256i add_block(__m256i sum, __m256i first, __m256i second,
                                     const uint32_t *k) {
    __m256i a = _mm256_add_epi32(first, load(k)), b = _mm256_add_epi32(second, load(k + HALF));
    __m256i odd = _mm256_mul_epu32(_mm256_srli_epi64(a, 32), _mm256_srli_epi64(b, 32));
    return _mm256_add_epi64(sum, _mm256_add_epi64(_mm256_mul_epu32(a, b), odd));
}

WIDE static void fold_wide(const struct wire_body_key *key, const uint8_t *bytes,
                           size_t length_bytes, uint64_t ret_sums[WIRE_FOLD_PASSES]) {
    uint8_t last[WIRE_FOLD_BLOCK_BYTES] = {0};
    const size_t whole = length_bytes / sizeof last, left = length_bytes % sizeof last;
    memcpy(last, bytes + whole * sizeof last, left);
    __m256i s0 = _mm256_setzero_si256(), s1 = s0, s2 = s0, s3 = s0;
    for (size_t block = 0; block < whole + (left != 0); block++) {
        const uint8_t *at = block < whole ? bytes + block * sizeof last : last;
        __m256i first = load(at), second = load(at + sizeof first);
        s0 = add_block(s0, first, second, key->words[block]);
        s1 = add_block(s1, first, second, key->words[block + 1]);
        s2 = add_block(s2, first, second, key->words[block + 2]);
        s3 = add_block(s3, first, second, key->words[block + 3]);
    }
    __m256i s01 = _mm256_add_epi64(_mm256_unpacklo_epi64(s0, s1), _mm256_unpackhi_epi64(s0, s1));
    __m256i s23 = _mm256_add_epi64(_mm256_unpacklo_epi64(s2, s3), _mm256_unpackhi_epi64(s2, s3));
    _mm256_storeu_si256((void *)ret_sums,
                        _mm256_add_epi64(_mm256_permute2x128_si256(s01, s23, 0x20),
                                         _mm256_permute2x128_si256(s01, s23, 0x31)));
}
#endif

static void fold_sums(const struct wire_body_key *key, const void *bytes, size_t length_bytes,
                      uint64_t ret_sums[WIRE_FOLD_PASSES]) {
#if defined(__x86_64__)
    if (__builtin_cpu_supports("avx2")) {
        fold_wide(key, bytes, length_bytes, ret_sums);
        return;
    }
#endif
    wire_fold_narrow(key, bytes, length_bytes, ret_sums);
}

/* What is hashed of the body: itself, or its fold in `room`. */
static inline struct wire_body_bytes hashed(const struct wire_body_key *key,
                                            struct wire_body_bytes body, struct fold *room) {
    if (!wire_body_is_folded(body.bytes, body.length_bytes))
        return body;
    assert(body.length_bytes <= WIRE_BODY_MAX_BYTES);
    memcpy(room->header, body.bytes, sizeof room->header);
    room->length_bytes = (uint32_t)body.length_bytes;
    fold_sums(key, body.bytes, body.length_bytes, room->sums);
    return (struct wire_body_bytes){body.id, room, sizeof *room};
}

struct wire_digest wire_digest_body(const struct wire_body_key *key, uint64_t id, const void *bytes,
                                    size_t length_bytes) {
    struct fold room;
    struct wire_body_bytes body =
        hashed(key, (struct wire_body_bytes){id, bytes, length_bytes}, &room);
    return wire_hash_body(&key->key, id, body.bytes, body.length_bytes);
}

void wire_digest_bodies(const struct wire_body_key *key, const struct wire_body_bytes *bodies,
                        uint32_t count, struct wire_digest *ret_digests) {
    struct fold rooms[WIRE_DIGEST_BODIES_MAX];
    struct wire_body_bytes each[WIRE_DIGEST_BODIES_MAX];
    uint32_t plain = 0;
    assert(count <= WIRE_DIGEST_BODIES_MAX);
    while (plain < count && !wire_body_is_folded(bodies[plain].bytes, bodies[plain].length_bytes))
        plain++;
    for (uint32_t i = 0; plain < count && i < count; i++)
        each[i] = hashed(key, bodies[i], &rooms[i]);
    wire_hash_bodies(&key->key, plain < count ? each : bodies, count, ret_digests);
}
