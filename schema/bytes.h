/* bytes: what reading and writing protobuf's bytes share. */
#ifndef MAROON_SCHEMA_BYTES_H
#define MAROON_SCHEMA_BYTES_H

#include <string.h>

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

/* Whether it is UTF-8 without U+0000: where C's text ends. */
bool bytes_are_text(const uint8_t *at, size_t length_bytes);

/* The same, and U+0000 is allowed. */
bool bytes_are_utf8(const uint8_t *at, size_t length_bytes);

/* The bits of a float or double, with every NaN replaced by the positive quiet one. */
static inline uint64_t bytes_one_nan(enum schema_kind kind, uint64_t bits) {
    if (kind == SCHEMA_FLOAT)
        return (bits & 0x7fffffff) > 0x7f800000 ? 0x7fc00000 : bits & UINT32_MAX;
    return (bits & INT64_MAX) > UINT64_C(0x7ff0000000000000) ? UINT64_C(0x7ff8000000000000) : bits;
}

/* Of C's text in so many bytes; zeros are put behind it. */
struct bytes_text {
    uint32_t length_bytes;
    bool ascii;
};
struct bytes_text bytes_text_rest(uint8_t *to, const uint8_t *from, uint32_t at, uint32_t end,
                                  uint64_t seen);

static inline struct bytes_text bytes_text(uint8_t *to, const uint8_t *from, uint32_t room_bytes) {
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

/* Into `error`; false, for who returns it. */
bool bytes_say(char error[SCHEMA_ERROR_BYTES], const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* The length of a bounded bytes field in `row`, cut to the bound. */
static inline uint32_t bytes_length(const struct schema_field *field, const uint8_t *row) {
    uint32_t length;
    memcpy(&length, row + field->length_offset, sizeof length);
    return length < field->max_bytes ? length : field->max_bytes;
}

#endif
