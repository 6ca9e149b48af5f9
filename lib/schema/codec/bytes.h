/* bytes: helpers shared by the protobuf encoder and decoder. */
#ifndef MAROON_SCHEMA_CODEC_BYTES_H
#define MAROON_SCHEMA_CODEC_BYTES_H

#include <string.h>
#ifdef __SSE2__
#    include <emmintrin.h>
#endif

#include "schema/schema.h"
#include "schema/struct_copy.h"

enum { WIRE_VARINT = 0, WIRE_FIXED64 = 1, WIRE_DELIMITED = 2, WIRE_FIXED32 = 5 };

static inline uint32_t wire_of(const struct schema_field *field) {
    if (field->coding == SCHEMA_DELIMITED)
        return WIRE_DELIMITED;
    if (field->coding == SCHEMA_FIXED)
        return field->value_bytes == 8 ? WIRE_FIXED64 : WIRE_FIXED32;
    return WIRE_VARINT;
}

/* Whether the bytes are UTF-8 without U+0000, which would end a C string. */
bool bytes_are_text(const uint8_t *at, size_t length_bytes);

/* Whether all bytes are from 1 to 127. */
static inline bool bytes_are_ascii(const uint8_t *at, size_t length_bytes) {
    const uint64_t ones = UINT64_C(0x0101010101010101);
    uint64_t seen = 0, word;
    if (length_bytes < sizeof word) {
        for (size_t i = 0; i < length_bytes; i++)
            if ((int8_t)at[i] <= 0)
                return false;
        return true;
    }
    const uint8_t *last = at + length_bytes - sizeof word;
    for (; at < last; at += sizeof word) {
        word = struct_load(at, 0);
        seen |= word | (word - ones);
    }
    word = struct_load(last, 0);
    return ((seen | word | (word - ones)) & ones << 7) == 0;
}

/* The bits of a float or double, with every NaN replaced by the positive quiet one. */
static inline uint64_t bytes_one_nan(enum schema_kind kind, uint64_t bits) {
    if (kind == SCHEMA_FLOAT)
        return (bits & 0x7fffffff) > 0x7f800000 ? 0x7fc00000 : bits & UINT32_MAX;
    return (bits & INT64_MAX) > UINT64_C(0x7ff0000000000000) ? UINT64_C(0x7ff8000000000000) : bits;
}

/* The result of bytes_text, which copies a C string and pads it with zeros. */
struct bytes_text {
    uint32_t length_bytes;
    bool ascii;
};
struct bytes_text bytes_text_rest(uint8_t *to, const uint8_t *from, uint32_t at, uint32_t end,
                                  uint64_t seen);

#ifdef __SSE2__
/* bytes_text in blocks of 16 bytes, of which the last may overlap the one before it. */
static inline struct bytes_text bytes_text_blocks(uint8_t *to, const uint8_t *from,
                                                  size_t room_bytes) {
    static const uint64_t KEEP[4] = {UINT64_MAX, UINT64_MAX, 0, 0};
    const __m128i zeros = _mm_setzero_si128();
    const size_t last = room_bytes - sizeof zeros;
    __m128i seen = zeros, block;
    size_t at = 0;
    uint32_t ends;
    _mm_storeu_si128((void *)(to + last), zeros);
    for (;; at = at + sizeof block < last ? at + sizeof block : last) {
        block = _mm_loadu_si128((const void *)(from + at));
        ends = (uint32_t)_mm_movemask_epi8(_mm_cmpeq_epi8(block, zeros));
        if (ends != 0 || at == last)
            break;
        _mm_storeu_si128((void *)(to + at), block);
        seen |= block;
    }
    const uint32_t kept_bytes = (uint32_t)__builtin_ctz(ends | 1U << sizeof block);
    block &= _mm_loadu_si128((const void *)((const uint8_t *)KEEP + sizeof block - kept_bytes));
    _mm_storeu_si128((void *)(to + at), block);
    for (size_t rest = at + sizeof block; rest < last; rest += sizeof block) {
        _mm_storeu_si128((void *)(to + rest), zeros);
        __asm__("" : "+r"(rest)); /* otherwise compilers call memset */
    }
    return (struct bytes_text){(uint32_t)at + kept_bytes, _mm_movemask_epi8(seen | block) == 0};
}
#endif

static inline struct bytes_text bytes_text(uint8_t *to, const uint8_t *from, uint32_t room_bytes) {
#ifdef __SSE2__
    if (room_bytes >= sizeof(__m128i))
        return bytes_text_blocks(to, from, room_bytes);
#endif
    const uint64_t ones = UINT64_C(0x0101010101010101), highs = UINT64_C(0x8080808080808080);
    uint64_t seen = 0, word;
    uint32_t at = 0;
    for (; at + sizeof word <= room_bytes; at += (uint32_t)sizeof word) {
        memcpy(&word, from + at, sizeof word);
        uint64_t ends = (word - ones) & ~word & highs;
        if (ends != 0) { /* the lowest bit is that of the first zero */
            word &= ((ends & -ends) >> 7) - 1;
            memcpy(to + at, &word, sizeof word);
            uint32_t length_bytes = at + (uint32_t)__builtin_ctzll(ends) / 8;
            at += (uint32_t)sizeof word;
            struct_clear_words(to + at, room_bytes - at);
            for (at += (room_bytes - at) / 8 * 8; at < room_bytes; at++)
                to[at] = 0;
            return (struct bytes_text){length_bytes, ((seen | word) & highs) == 0};
        }
        memcpy(to + at, &word, sizeof word);
        seen |= word;
    }
    return at == room_bytes ? (struct bytes_text){at, (seen & highs) == 0}
                            : bytes_text_rest(to, from, at, room_bytes, seen & highs);
}
static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "words are read from their lowest byte");

/* Formats a message into `error`. Always returns false. */
bool bytes_say(char error[SCHEMA_ERROR_BYTES], const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* The length of a bounded bytes field in `row`, cut to the bound. */
static inline uint32_t bytes_length(const struct schema_field *field, const uint8_t *row) {
    uint32_t length;
    memcpy(&length, row + field->length_offset, sizeof length);
    return length < field->max_bytes ? length : field->max_bytes;
}

#endif
