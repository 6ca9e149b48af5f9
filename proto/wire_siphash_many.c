/* wire_hash_body of many bodies, four or eight at a time, each in a lane of 256-bit vectors. Processors without
 * such vectors take them one by one. Tests compare the two. */
#include "proto/wire_siphash_rounds.h"

#define LANES 4
#define GROUPS_MAX 2
#define BLOCK_BYTES 32 /* a vector of one body */

#if defined(__x86_64__)
#    define WIDE __attribute__((target("avx2")))
#    define have_wide() __builtin_cpu_supports("avx2")
#else
#    define WIDE
#    define have_wide() 0
#endif

typedef uint64_t lanes __attribute__((vector_size(8 * LANES)));
typedef uint32_t halves __attribute__((vector_size(8 * LANES)));
typedef uint16_t quarters __attribute__((vector_size(8 * LANES)));

#define ROTATE(x, bits) ((x) << (bits) | (x) >> (64 - (bits)))
#define ROTATE_32(x) \
    ((lanes)__builtin_shufflevector((halves)(x), (halves)(x), 1, 0, 3, 2, 5, 4, 7, 6))
#define ROTATE_16(x)                                                                             \
    ((lanes)__builtin_shufflevector((quarters)(x), (quarters)(x), 3, 0, 1, 2, 7, 4, 5, 6, 11, 8, \
                                    9, 10, 15, 12, 13, 14))
#define INLINE WIDE static inline __attribute__((always_inline))
#define EACH_GROUP _Pragma("GCC unroll 2") for (int g = 0; g < groups; g++)

struct group { /* of LANES bodies */
    lanes v0, v1, v2, v3;
};

/* Each step of a round waits for the one before, so a second group costs little time. */
INLINE void rounds(struct group *s, int groups, int count) {
    _Pragma("GCC unroll 4") for (int i = 0; i < count; i++) EACH_GROUP {
        s[g].v0 += s[g].v1;
        s[g].v1 = ROTATE(s[g].v1, 13) ^ s[g].v0;
        s[g].v0 = ROTATE_32(s[g].v0);
        s[g].v2 += s[g].v3;
        s[g].v3 = ROTATE_16(s[g].v3) ^ s[g].v2;
        s[g].v0 += s[g].v3;
        s[g].v3 = ROTATE(s[g].v3, 21) ^ s[g].v0;
        s[g].v2 += s[g].v1;
        s[g].v1 = ROTATE(s[g].v1, 17) ^ s[g].v2;
        s[g].v2 = ROTATE_32(s[g].v2);
    }
}

INLINE void take_word(struct group *s, int groups, const lanes *words) {
    EACH_GROUP s[g].v3 ^= words[g];
    rounds(s, groups, 2);
    EACH_GROUP s[g].v0 ^= words[g];
}

/* Word `nth` of each body's block goes to ret_words[nth][group]. */
INLINE void transpose(const struct wire_body_bytes *b, size_t at, int g,
                      lanes ret_words[LANES][GROUPS_MAX]) {
    lanes x[LANES];
    for (int i = 0; i < LANES; i++)
        memcpy(&x[i], (const uint8_t *)b[g * LANES + i].bytes + at, BLOCK_BYTES);
    lanes even0 = __builtin_shufflevector(x[0], x[1], 0, 4, 2, 6);
    lanes odd0 = __builtin_shufflevector(x[0], x[1], 1, 5, 3, 7);
    lanes even1 = __builtin_shufflevector(x[2], x[3], 0, 4, 2, 6);
    lanes odd1 = __builtin_shufflevector(x[2], x[3], 1, 5, 3, 7);
    ret_words[0][g] = __builtin_shufflevector(even0, even1, 0, 1, 4, 5);
    ret_words[1][g] = __builtin_shufflevector(odd0, odd1, 0, 1, 4, 5);
    ret_words[2][g] = __builtin_shufflevector(even0, even1, 2, 3, 6, 7);
    ret_words[3][g] = __builtin_shufflevector(odd0, odd1, 2, 3, 6, 7);
}

/* A word of each body, as `of` gives it. */
#define EACH_LANE(of) \
    ((lanes){of(b[g * LANES]), of(b[g * LANES + 1]), of(b[g * LANES + 2]), of(b[g * LANES + 3])})
#define TAKE(of)                            \
    do {                                    \
        lanes each[GROUPS_MAX];             \
        EACH_GROUP each[g] = EACH_LANE(of); \
        take_word(s, groups, each);         \
    } while (0)
#define END(body) sip_load((const uint8_t *)(body).bytes + least - 8)
#define LEAST(body) least
#define ID(body) (body).id
#define LENGTH(body) (body).length_bytes
#define WHOLE(body) sip_load((const uint8_t *)(body).bytes + at)
#define LAST(body) \
    sip_last((const uint8_t *)(body).bytes + at, (body).length_bytes - at, (body).length_bytes)

INLINE void hash_groups(const struct wire_digest_key *key, const struct wire_body_bytes *b,
                        int groups, struct wire_digest *ret_digests) {
    uint64_t k0 = sip_load(key->bytes), k1 = sip_load(key->bytes + 8);
    const lanes zero = {0};
    struct group s[GROUPS_MAX];
    lanes low[GROUPS_MAX], words[LANES][GROUPS_MAX];
    EACH_GROUP s[g] = (struct group){(SIP_V0 ^ k0) + zero, (SIP_V1 ^ k1) + zero,
                                     (SIP_V2 ^ k0) + zero, (SIP_V3 ^ k1) + zero};
    size_t least = b[0].length_bytes, differ = 0, at = 0;
    for (int i = 1; i < groups * LANES; i++)
        differ |= b[i].length_bytes ^ b[0].length_bytes;
    for (int i = 1; differ != 0 && i < groups * LANES; i++)
        least = b[i].length_bytes < least ? b[i].length_bytes : least;
    TAKE(ID);
    if (differ == 0)
        TAKE(LEAST);
    else
        TAKE(LENGTH);
    for (; at + BLOCK_BYTES <= least; at += BLOCK_BYTES) {
        EACH_GROUP transpose(b, at, g, words);
        for (int i = 0; i < LANES; i++)
            take_word(s, groups, words[i]);
    }
    if (differ >= 8) { /* in their number of words */
        EACH_GROUP for (int i = 0; i < LANES; i++) ret_digests[g * LANES + i] =
            sip_finish((struct sip){s[g].v0[i], s[g].v1[i], s[g].v2[i], s[g].v3[i]},
                       b[g * LANES + i].bytes, at, b[g * LANES + i].length_bytes);
        return;
    }
    for (; at + 8 <= least; at += 8)
        TAKE(WHOLE);
    if (differ == 0 && least >= 8) { /* as sip_last */
        EACH_GROUP words[0][g] = EACH_LANE(END) >> 8 >> 8 * (7 - least % 8) | (least + 16) << 56;
        take_word(s, groups, words[0]);
    } else
        TAKE(LAST);
    EACH_GROUP s[g].v2 ^= SIP_LOW;
    rounds(s, groups, 4);
    EACH_GROUP {
        low[g] = s[g].v0 ^ s[g].v1 ^ s[g].v2 ^ s[g].v3;
        s[g].v1 ^= SIP_HIGH;
    }
    rounds(s, groups, 4);
    EACH_GROUP {
        lanes high = s[g].v0 ^ s[g].v1 ^ s[g].v2 ^ s[g].v3;
        lanes digests[2] = {__builtin_shufflevector(low[g], high, 0, 4, 1, 5),
                            __builtin_shufflevector(low[g], high, 2, 6, 3, 7)};
        memcpy(ret_digests + g * LANES, digests, sizeof digests);
    }
}

WIDE static void hash_four(const struct wire_digest_key *key, const struct wire_body_bytes *bodies,
                           struct wire_digest *ret_digests) {
    hash_groups(key, bodies, 1, ret_digests);
}

WIDE static void hash_eight(const struct wire_digest_key *key, const struct wire_body_bytes *bodies,
                            struct wire_digest *ret_digests) {
    hash_groups(key, bodies, 2, ret_digests);
}

void wire_hash_bodies(const struct wire_digest_key *key, const struct wire_body_bytes *bodies,
                      uint32_t count, struct wire_digest *ret_digests) {
    uint32_t done = 0;
    for (; count - done >= 2 * LANES && have_wide(); done += 2 * LANES)
        hash_eight(key, bodies + done, ret_digests + done);
    for (; count - done >= LANES && have_wide(); done += LANES)
        hash_four(key, bodies + done, ret_digests + done);
    if (count - done == 3 && have_wide()) { /* two take less one by one */
        const struct wire_body_bytes *b = bodies + done, four[LANES] = {b[0], b[1], b[2], b[0]};
        struct wire_digest digests[LANES];
        hash_four(key, four, digests);
        memcpy(ret_digests + done, digests, 3 * sizeof *digests);
        return;
    }
    for (; done < count; done++)
        ret_digests[done] =
            wire_hash_body(key, bodies[done].id, bodies[done].bytes, bodies[done].length_bytes);
}
