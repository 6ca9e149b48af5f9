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
    word = (word & UINT64_C(0x007f007f007f007f)) | (word & UINT64_C(0x7f007f007f007f00)) >> 1;
    word = (word & UINT64_C(0x00003fff00003fff)) | (word & UINT64_C(0x3fff00003fff0000)) >> 2;
    return (word & UINT64_C(0x0fffffff)) | (word & UINT64_C(0x0fffffff00000000)) >> 4;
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
