/* varint: protobuf's numbers, read eight bytes at a time. Pure; any thread. */
#ifndef MAROON_SCHEMA_VARINT_H
#define MAROON_SCHEMA_VARINT_H

#include <stdbool.h>
#include <stdint.h>
#include <string.h>

struct bytes {
    const uint8_t *at, *end;
};

/* The lower 7 bits of each byte, side by side. */
static inline uint64_t varint_squeeze(uint64_t word) {
    word &= UINT64_C(0x7f7f7f7f7f7f7f7f);
    word -= (word & UINT64_C(0xff00ff00ff00ff00)) >> 1;
    word -= 3 * ((word & UINT64_C(0xffff0000ffff0000)) >> 2);
    return (uint32_t)word + (word >> 32 << 28);
}

/* The lower 28 bits, 7 in each byte. */
static inline uint32_t varint_spread(uint32_t number) {
    number = (number & 0x3fff) | (number & 0x0fffc000) << 2;
    return number + (number & 0x3f803f80);
}

/* False: the bytes end before it does, or it has more than ten. */
static inline bool varint_take(struct bytes *in, uint64_t *ret_number) {
    uint64_t number = 0, word;
    uint32_t shift = 0;
    if (in->at < in->end && *in->at < 128) {
        *ret_number = *in->at++;
        return true;
    }
    if ((size_t)(in->end - in->at) >= sizeof word) {
        memcpy(&word, in->at, sizeof word);
        uint64_t ends = ~word & UINT64_C(0x8080808080808080);
        if (ends != 0) { /* the lowest bit is that of the last byte */
            *ret_number = varint_squeeze(word & (ends ^ (ends - 1)));
            in->at += (uint32_t)__builtin_ctzll(ends) / 8 + 1;
            return true;
        }
        number = varint_squeeze(word);
        in->at += sizeof word;
        if (in->at < in->end && *in->at < 128) {
            *ret_number = number | (uint64_t)*in->at++ << 7 * sizeof word;
            return true;
        }
        shift = 7 * sizeof word;
    }
    for (; in->at < in->end && shift < 64; shift += 7) {
        uint8_t byte = *in->at++;
        number |= (uint64_t)(byte & 127) << shift;
        if (byte < 128) {
            *ret_number = number;
            return true;
        }
    }
    return false;
}

#endif
