#include "text.h"

#include <string.h>

#include "engine.h"

#define HIGH_BITS UINT64_C(0x8080808080808080)
#define WIDE_HIGH_BITS UINT64_C(0xff80ff80ff80ff80)
#define REPLACEMENT 0xfffdU

static inline uint64_t word_at(const void *from, uint32_t index) {
    uint64_t word;
    memcpy(&word, (const char *)from + index * sizeof word, sizeof word);
    return word;
}

static uint32_t ascii_prefix(const uint8_t *bytes, uint32_t length_bytes) {
    const uint8_t *at = bytes, *end = bytes + length_bytes;
    while (end - at >= 32 &&
           ((word_at(at, 0) | word_at(at, 1) | word_at(at, 2) | word_at(at, 3)) & HIGH_BITS) == 0)
        at += 32;
    while (end - at >= 8 && (word_at(at, 0) & HIGH_BITS) == 0)
        at += 8;
    while (at < end && *at < 0x80)
        at++;
    return (uint32_t)(at - bytes);
}

/* ---- from UTF-8 ---- */

/* Returns the number of UTF-16 units, and whether a code point is above U+00FF. */
static uint32_t count_units(const uint8_t *bytes, uint32_t length_bytes, bool *ret_wide) {
    uint32_t count = length_bytes;
    uint64_t wide = 0;
    for (uint32_t at = 0; at < length_bytes; at += 8) {
        uint64_t word = 0;
        if (length_bytes - at >= 8)
            word = word_at(bytes + at, 0);
        else
            memcpy(&word, bytes + at, length_bytes - at);
        uint64_t high = word & HIGH_BITS, leads = high & word << 1;
        if (high == 0)
            continue;
        count -= (uint32_t)__builtin_popcountll(high ^ leads);                  /* 10xxxxxx */
        count += (uint32_t)__builtin_popcountll(leads & word << 2 & word << 3); /* 1111xxxx */
        wide |= leads & (word << 2 | word << 3 | word << 4 | word << 5);        /* from 0xc4 on */
    }
    *ret_wide = wide != 0;
    return count;
}

static void decode_narrow(const uint8_t *at, const uint8_t *end, uint8_t *to) {
    while (at < end) {
        if (end - at >= 8 && (word_at(at, 0) & HIGH_BITS) == 0) {
            memcpy(to, at, 8);
            at += 8;
            to += 8;
        } else if (*at < 0x80) {
            *to++ = *at++;
        } else {
            *to++ = (uint8_t)(at[0] << 6 | (at[1] & 0x3f));
            at += 2;
        }
    }
}

static inline void widen_four(uint64_t four, uint16_t *to) {
    four = (four | four << 16) & UINT64_C(0x0000ffff0000ffff);
    four = (four | four << 8) & UINT64_C(0x00ff00ff00ff00ff);
    memcpy(to, &four, sizeof four);
}

static void decode_wide(const uint8_t *at, const uint8_t *end, uint16_t *to) {
    while (at < end) {
        uint32_t first = *at;
        if (first >= 0xf0) {
            uint32_t above = ((first & 7) << 18 | (at[1] & 0x3fU) << 12 | (at[2] & 0x3fU) << 6 |
                              (at[3] & 0x3fU)) -
                             0x10000;
            *to++ = (uint16_t)(0xd800 | above >> 10);
            *to++ = (uint16_t)(0xdc00 | (above & 0x3ff));
            at += 4;
        } else if (first >= 0xe0) {
            *to++ = (uint16_t)(first << 12 | (at[1] & 0x3fU) << 6 | (at[2] & 0x3fU));
            at += 3;
        } else if (first >= 0x80) {
            *to++ = (uint16_t)((first & 0x1f) << 6 | (at[1] & 0x3fU));
            at += 2;
        } else if (end - at >= 8 && (word_at(at, 0) & HIGH_BITS) == 0) {
            widen_four((uint32_t)word_at(at, 0), to);
            widen_four(word_at(at, 0) >> 32, to + 4);
            at += 8;
            to += 8;
        } else {
            *to++ = *at++;
        }
    }
}

JSValue text_decode(const uint8_t *bytes, uint32_t length_bytes) {
    uint32_t count = ascii_prefix(bytes, length_bytes);
    bool wide = false;
    void *units;
    if (count < length_bytes)
        count += count_units(bytes + count, length_bytes - count, &wide);
    JSValue string = qjs_new_string(ctx, count, wide, &units);
    if (JS_IsException(string))
        return string;
    if (count == length_bytes)
        memcpy(units, bytes, length_bytes);
    else if (wide)
        decode_wide(bytes, bytes + length_bytes, units);
    else
        decode_narrow(bytes, bytes + length_bytes, units);
    return string;
}

/* Returns the length of the sequence that starts with a byte above 0x7f, or of its longest valid start. */
static uint32_t sequence_bytes(const uint8_t *at, const uint8_t *end, bool *ret_complete) {
    uint32_t first = *at, wanted = first >= 0xf0 ? 4 : first >= 0xe0 ? 3 : 2, length = 1;
    uint32_t lowest = first == 0xe0 ? 0xa0 : first == 0xf0 ? 0x90 : 0x80;
    uint32_t highest = first == 0xed ? 0x9f : first == 0xf4 ? 0x8f : 0xbf;
    while (first >= 0xc2 && first <= 0xf4 && length < wanted && at + length < end &&
           at[length] >= lowest && at[length] <= highest) {
        length++;
        lowest = 0x80;
        highest = 0xbf;
    }
    *ret_complete = length == wanted;
    return length;
}

JSValue text_decode_lossy(const uint8_t *bytes, uint32_t length_bytes, bool *ret_valid) {
    const uint8_t *at = bytes, *end = bytes + length_bytes;
    *ret_valid = true;
    if (ascii_prefix(bytes, length_bytes) == length_bytes)
        return text_decode(bytes, length_bytes);
    uint8_t *repaired = js_malloc(ctx, 3 * length_bytes), *to = repaired;
    if (repaired == NULL)
        return JS_EXCEPTION;
    while (at < end) {
        bool complete = true;
        uint32_t run = *at < 0x80 ? ascii_prefix(at, (uint32_t)(end - at))
                                  : sequence_bytes(at, end, &complete);
        memcpy(to, complete ? (const void *)at : "\xef\xbf\xbd", complete ? run : 3);
        to += complete ? run : 3;
        at += run;
        *ret_valid &= complete;
    }
    JSValue string = text_decode(repaired, (uint32_t)(to - repaired));
    js_free(ctx, repaired);
    return string;
}

/* ---- to UTF-8 ---- */

uint32_t text_max_bytes(const struct qjs_string *string) {
    if (string->wide)
        return 3 * string->count;
    return 2 * string->count - ascii_prefix(string->units, string->count);
}

static inline uint8_t *put_code_point(uint8_t *to, uint32_t code) {
    if (code < 0x800) {
        *to++ = (uint8_t)(0xc0 | code >> 6);
    } else {
        if (code < 0x10000) {
            *to++ = (uint8_t)(0xe0 | code >> 12);
        } else {
            *to++ = (uint8_t)(0xf0 | code >> 18);
            *to++ = (uint8_t)(0x80 | (code >> 12 & 0x3f));
        }
        *to++ = (uint8_t)(0x80 | (code >> 6 & 0x3f));
    }
    *to++ = (uint8_t)(0x80 | (code & 0x3f));
    return to;
}

static uint8_t *encode_narrow(const uint8_t *at, const uint8_t *end, uint8_t *to) {
    while (at < end) {
        if (*at >= 0x80) {
            to = put_code_point(to, *at++);
            continue;
        }
        uint32_t run = ascii_prefix(at, (uint32_t)(end - at));
        memcpy(to, at, run);
        to += run;
        at += run;
    }
    return to;
}

static inline void narrow_four(uint64_t four, uint8_t *to) {
    four = (four | four >> 8) & UINT64_C(0x0000ffff0000ffff);
    uint32_t packed = (uint32_t)(four | four >> 16);
    memcpy(to, &packed, sizeof packed);
}

/* Copies the ASCII units at the start. Returns their number. */
static inline uint32_t narrow_ascii(const uint16_t *from, const uint16_t *end, uint8_t *to) {
    const uint16_t *at = from;
    for (; end - at >= 16; at += 16, to += 16) {
        uint64_t a = word_at(at, 0), b = word_at(at, 1), c = word_at(at, 2), d = word_at(at, 3);
        if (((a | b | c | d) & WIDE_HIGH_BITS) != 0)
            break;
        narrow_four(a, to);
        narrow_four(b, to + 4);
        narrow_four(c, to + 8);
        narrow_four(d, to + 12);
    }
    for (; end - at >= 4 && (word_at(at, 0) & WIDE_HIGH_BITS) == 0; at += 4, to += 4)
        narrow_four(word_at(at, 0), to);
    while (at < end && *at < 0x80)
        *to++ = (uint8_t)*at++;
    return (uint32_t)(at - from);
}

static uint8_t *encode_wide(const uint16_t *at, const uint16_t *end, uint8_t *to) {
    while (at < end) {
        uint32_t code = *at;
        if (code < 0x80) {
            uint32_t run = narrow_ascii(at, end, to);
            at += run;
            to += run;
            continue;
        }
        at++;
        if ((code & 0xf800) == 0xd800) {
            bool paired = code < 0xdc00 && at < end && (*at & 0xfc00) == 0xdc00;
            code = paired ? 0x10000 + ((code & 0x3ff) << 10 | (*at++ & 0x3ffU)) : REPLACEMENT;
        }
        to = put_code_point(to, code);
    }
    return to;
}

uint32_t text_encode(const struct qjs_string *string, uint32_t max_bytes, uint8_t *ret_bytes) {
    const uint8_t *narrow = string->units;
    const uint16_t *wide = string->units;
    if (max_bytes == string->count) {
        memcpy(ret_bytes, narrow, max_bytes);
        return max_bytes;
    }
    uint8_t *end = string->wide ? encode_wide(wide, wide + string->count, ret_bytes)
                                : encode_narrow(narrow, narrow + string->count, ret_bytes);
    return (uint32_t)(end - ret_bytes);
}
