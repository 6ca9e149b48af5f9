/* varint: decodes protobuf varints, eight bytes at a time. Pure; any thread. */
#ifndef MAROON_SCHEMA_CODEC_VARINT_H
#define MAROON_SCHEMA_CODEC_VARINT_H

#include <stdbool.h>
#include <stdint.h>
#include <string.h>

struct bytes {
    const uint8_t *at, *end;
};

/* Packs the low 7 bits of each byte together. */
static inline uint64_t varint_squeeze(uint64_t word) {
    word &= UINT64_C(0x7f7f7f7f7f7f7f7f);
    word -= (word & UINT64_C(0xff00ff00ff00ff00)) >> 1;
    word -= 3 * ((word & UINT64_C(0xffff0000ffff0000)) >> 2);
    return (uint32_t)word + (word >> 32 << 28);
}

/* Spreads the low 28 bits over four bytes, 7 in each. */
static inline uint32_t varint_spread(uint32_t number) {
    number = (number & 0x3fff) | (number & 0x0fffc000) << 2;
    return number + (number & 0x3f803f80);
}

#define VARINT_QUICK_BYTES 9

/* Needs VARINT_QUICK_BYTES of input. Returns the end of the varint, or NULL if it is longer than
 * that. */
static inline const uint8_t *varint_quickly(const uint8_t *at, uint64_t *ret_number) {
    uint64_t word;
    memcpy(&word, at, sizeof word);
    uint64_t ends = ~word & UINT64_C(0x8080808080808080);
    if (ends != 0) { /* the lowest bit is that of the last byte */
        *ret_number = varint_squeeze(word & (ends ^ (ends - 1)));
        return at + (uint32_t)__builtin_ctzll(ends) / 8 + 1;
    }
    *ret_number = varint_squeeze(word) | (uint64_t)at[sizeof word] << 7 * sizeof word;
    return at[sizeof word] < 128 ? at + VARINT_QUICK_BYTES : NULL;
}

/* Decodes byte by byte. Returns NULL if the varint is truncated or exceeds ten bytes. */
static inline const uint8_t *varint_slowly(const uint8_t *at, const uint8_t *end,
                                           uint64_t *ret_number) {
    uint64_t number = 0;
    for (uint32_t shift = 0; at < end && shift < 64; shift += 7) {
        number |= (uint64_t)(*at & 127) << shift;
        if (*at++ < 128) {
            *ret_number = number;
            return at;
        }
    }
    return NULL;
}

/* Returns false if the varint is truncated or exceeds ten bytes. */
static inline bool varint_take(struct bytes *in, uint64_t *ret_number) {
    if (in->at < in->end && *in->at < 128) {
        *ret_number = *in->at++;
        return true;
    }
    const uint8_t *next =
        in->end - in->at >= VARINT_QUICK_BYTES ? varint_quickly(in->at, ret_number) : NULL;
    if (next == NULL)
        next = varint_slowly(in->at, in->end, ret_number);
    if (next != NULL)
        in->at = next;
    return next != NULL;
}

/* Returns the number of bytes written, at most ten. */
static inline size_t pb_write_varint(uint8_t *to, uint64_t number) {
    size_t count = 0;
    for (; number > 127; number >>= 7)
        to[count++] = (uint8_t)(number | 128);
    to[count++] = (uint8_t)number;
    return count;
}

#endif
