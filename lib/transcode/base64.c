#include "transcode/base64.h"

#include <string.h>
#ifdef __SSE4_1__
#    include <smmintrin.h>

/* Returns `value` in each byte that is above `limit`, and 0 in the others. */
static inline __m128i if_above(__m128i bytes, char limit, char value) {
    return _mm_cmpgt_epi8(bytes, _mm_set1_epi8(limit)) & _mm_set1_epi8(value);
}

/* Maps values from 0 to 63 to the standard alphabet. */
static inline __m128i to_alphabet(__m128i values) {
    const __m128i offsets = _mm_setr_epi8('A', -10, -10, -10, -10, -10, -10, -10, -10, -10, -10,
                                          '+' - 68, '/' - 69, 0, 0, 0);
    const __m128i offset = _mm_shuffle_epi8(offsets, _mm_subs_epu8(values, _mm_set1_epi8(51)));
    return _mm_add_epi8(_mm_add_epi8(values, if_above(values, 25, 'a' - 'Z' - 1)), offset);
}

/* Encodes 12 bytes as 16 characters. */
static inline void encode_block(const uint8_t *data, char *to) {
    int last;
    memcpy(&last, data + 8, sizeof last);
    const __m128i pairs =
        _mm_shuffle_epi8(_mm_insert_epi32(_mm_loadl_epi64((const void *)data), last, 2),
                         _mm_setr_epi8(1, 0, 2, 1, 4, 3, 5, 4, 7, 6, 8, 7, 10, 9, 11, 10));
    /* The multiplications shift each six bits into a byte of their own. */
    const __m128i even =
        _mm_mulhi_epu16(pairs & _mm_set1_epi32(0x0fc0fc00), _mm_set1_epi32(0x04000040));
    const __m128i odd =
        _mm_mullo_epi16(pairs & _mm_set1_epi32(0x003f03f0), _mm_set1_epi32(0x01000010));
    _mm_storeu_si128((void *)to, to_alphabet(even | odd));
}

/* Decodes 16 characters if all are in the standard alphabet. It writes 16 bytes, of which 12 count. */
static inline bool decode_block(const uint8_t *at, uint8_t *to, bool *ret_has_symbol) {
    const __m128i text = _mm_loadu_si128((const void *)at);
    const __m128i offsets = _mm_setr_epi8(0, 63 - '/', 62 - '+', 52 - '0', -'A', -'A', 26 - 'a',
                                          26 - 'a', 0, 0, 0, 0, 0, 0, 0, 0);
    /* The high nibble selects the offset; '/' takes the one before that of '+'. */
    const __m128i row = _mm_add_epi8(_mm_srli_epi16(text, 4) & _mm_set1_epi8(15),
                                     _mm_cmpeq_epi8(text, _mm_set1_epi8('/')));
    const __m128i values = _mm_add_epi8(text, _mm_shuffle_epi8(offsets, row)) & _mm_set1_epi8(63);
    const __m128i groups = _mm_madd_epi16(_mm_maddubs_epi16(values, _mm_set1_epi16(0x0140)),
                                          _mm_set1_epi32(0x00011000));
    _mm_storeu_si128((void *)to, _mm_shuffle_epi8(groups, _mm_setr_epi8(2, 1, 0, 6, 5, 4, 10, 9, 8,
                                                                        14, 13, 12, 0, 0, 0, 0)));
    *ret_has_symbol = _mm_movemask_epi8(if_above(values, 61, -1));
    return _mm_movemask_epi8(_mm_cmpeq_epi8(to_alphabet(values), text)) == 0xffff;
}
#endif

static void encode_group(uint32_t bits, char *to) {
    static const char ALPHABET[] =
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    for (int i = 0; i < 4; i++)
        to[i] = ALPHABET[bits >> (18 - 6 * i) & 63];
}

void transcode_base64_encode(const uint8_t *data, size_t length_bytes, char *to) {
#ifdef __SSE4_1__
    for (; length_bytes >= 12; length_bytes -= 12, data += 12, to += 16)
        encode_block(data, to);
#endif
    for (; length_bytes >= 3; length_bytes -= 3, data += 3, to += 4)
        encode_group((uint32_t)(data[0] << 16 | data[1] << 8 | data[2]), to);
    if (!length_bytes)
        return;
    encode_group((uint32_t)(data[0] << 16 | (length_bytes == 2 ? data[1] << 8 : 0)), to);
    to[length_bytes + 1] = to[3] = '=';
}

/* An entry of DIGITS has a character's value, and flags for the alphabets that lack it. The flags
 * stay clear of a group's 24 bits. */
enum { NOT_STANDARD = 1 << 24, NOT_URL_SAFE = 1 << 25, INVALID = NOT_STANDARD | NOT_URL_SAFE };
#define DIGIT(c)                                    \
    ((c) >= 'A' && (c) <= 'Z'   ? (c) - 'A'         \
     : (c) >= 'a' && (c) <= 'z' ? (c) - 'a' + 26    \
     : (c) >= '0' && (c) <= '9' ? (c) - '0' + 52    \
     : (c) == '+'               ? 62 | NOT_URL_SAFE \
     : (c) == '/'               ? 63 | NOT_URL_SAFE \
     : (c) == '-'               ? 62 | NOT_STANDARD \
     : (c) == '_'               ? 63 | NOT_STANDARD \
                                : INVALID)
#define DIGITS_4(c) DIGIT(c), DIGIT((c) + 1), DIGIT((c) + 2), DIGIT((c) + 3)
#define DIGITS_16(c) DIGITS_4(c), DIGITS_4((c) + 4), DIGITS_4((c) + 8), DIGITS_4((c) + 12)
#define DIGITS_64(c) DIGITS_16(c), DIGITS_16((c) + 16), DIGITS_16((c) + 32), DIGITS_16((c) + 48)
static const int32_t DIGITS[256] = {DIGITS_64(0), DIGITS_64(64), DIGITS_64(128), DIGITS_64(192)};

static inline uint32_t decode_group(const uint8_t *at, int count, uint32_t *flags) {
    uint32_t bits = 0;
    for (int i = 0; i < count; i++) {
        *flags |= (uint32_t)DIGITS[at[i]];
        bits |= (uint32_t)DIGITS[at[i]] << (18 - 6 * i);
    }
    return bits;
}

bool transcode_base64_decode(const char *text, size_t length_bytes, uint8_t *to,
                             size_t *ret_bytes) {
    const uint8_t *at = (const uint8_t *)text;
    size_t left = length_bytes;
    uint32_t flags = 0;
    while (left && length_bytes - left < 2 && text[left - 1] == '=')
        left--;
    if ((left < length_bytes && length_bytes % 4) || left % 4 == 1)
        return false;
    *ret_bytes = left * 3 / 4;
#ifdef __SSE4_1__
    for (bool has_symbol; left >= 16 && decode_block(at, to, &has_symbol);
         left -= 16, at += 16, to += 12)
        flags |= has_symbol ? NOT_URL_SAFE : 0;
#endif
    for (; left >= 4; left -= 4, at += 4) {
        const uint32_t bits = decode_group(at, 4, &flags);
        *to++ = (uint8_t)(bits >> 16);
        *to++ = (uint8_t)(bits >> 8);
        *to++ = (uint8_t)bits;
    }
    if (left) {
        /* For compatibility, a partial group may end in '+' or '/' in either alphabet. */
        const uint8_t last = at[left - 1];
        uint32_t last_flags = 0;
        const uint32_t bits = decode_group(at, (int)left, &last_flags);
        (void)decode_group(at, (int)left - 1, &flags);
        if (last != '+' && last != '/')
            flags |= last_flags;
        to[0] = (uint8_t)(bits >> 16);
        to[1] = (uint8_t)(bits >> 8);
    }
    return (flags & INVALID) != INVALID;
}
