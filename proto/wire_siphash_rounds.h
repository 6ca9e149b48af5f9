/* SipHash-2-4 with a 128-bit result (Aumasson and Bernstein 2012, and its 128-bit variant) of one
 * body: shared by wire_hash.c and wire_siphash_many.c. */
#ifndef MAROON_WIRE_SIPHASH_ROUNDS_H
#define MAROON_WIRE_SIPHASH_ROUNDS_H

#include <string.h>

#include "proto/wire_hash.h"

#define SIP_V0 UINT64_C(0x736f6d6570736575)
#define SIP_V1 (UINT64_C(0x646f72616e646f6d) ^ 0xee)
#define SIP_V2 UINT64_C(0x6c7967656e657261)
#define SIP_V3 UINT64_C(0x7465646279746573)
#define SIP_LOW 0xee  /* into v2, before the rounds that end in the lower half */
#define SIP_HIGH 0xdd /* into v1, before those that end in the upper one */

struct sip {
    uint64_t v0, v1, v2, v3;
};

static inline uint64_t sip_load(const void *at) {
    uint64_t word;
    memcpy(&word, at, sizeof word);
    return word;
}

static inline uint64_t sip_rotate(uint64_t x, unsigned bits) {
    return x << bits | x >> (64 - bits);
}

static inline void sip_round(struct sip *s) {
    s->v0 += s->v1;
    s->v1 = sip_rotate(s->v1, 13) ^ s->v0;
    s->v0 = sip_rotate(s->v0, 32);
    s->v2 += s->v3;
    s->v3 = sip_rotate(s->v3, 16) ^ s->v2;
    s->v0 += s->v3;
    s->v3 = sip_rotate(s->v3, 21) ^ s->v0;
    s->v2 += s->v1;
    s->v1 = sip_rotate(s->v1, 17) ^ s->v2;
    s->v2 = sip_rotate(s->v2, 32);
}

static inline void sip_word(struct sip *s, uint64_t word) {
    s->v3 ^= word;
    sip_round(s);
    sip_round(s);
    s->v0 ^= word;
}

/* The last word, of what is left of a body after its whole words. */
static inline uint64_t sip_last(const uint8_t *at, size_t left, size_t length_bytes) {
    uint64_t last = (uint64_t)(length_bytes + 16) << 56;
    uint32_t half;
    if (length_bytes >= sizeof last) /* with bytes before them, which are shifted out */
        return last | sip_load(at + left - sizeof last) >> 8 >> 8 * (sizeof last - 1 - left);
    if (left == sizeof half) { /* a result that is its code alone */
        memcpy(&half, at, sizeof half);
        return last | half;
    }
    for (size_t i = 0; i < left; i++)
        last |= (uint64_t)at[i] << (8 * i);
    return last;
}

/* From byte `done` of the body on, to the end. */
static inline struct wire_digest sip_finish(struct sip s, const uint8_t *bytes, size_t done,
                                            size_t length_bytes) {
    const uint8_t *at = bytes + done;
    size_t left = length_bytes - done;
    for (; left >= 8; left -= 8, at += 8)
        sip_word(&s, sip_load(at));
    sip_word(&s, sip_last(at, left, length_bytes));
    struct wire_digest digest;
    s.v2 ^= SIP_LOW;
    for (int i = 0; i < 4; i++)
        sip_round(&s);
    digest.low = s.v0 ^ s.v1 ^ s.v2 ^ s.v3;
    s.v1 ^= SIP_HIGH;
    for (int i = 0; i < 4; i++)
        sip_round(&s);
    digest.high = s.v0 ^ s.v1 ^ s.v2 ^ s.v3;
    return digest;
}

#endif
