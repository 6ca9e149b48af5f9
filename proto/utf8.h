/* Validation of UTF-8. Overlong forms, surrogates and values above U+10FFFF are invalid; U+0000 is valid.
 *
 * Transactions depend on these results, so they must never change.
 *
 * Pure. Threads: any. */
#ifndef MAROON_UTF8_H
#define MAROON_UTF8_H

#include <stddef.h>
#include <stdint.h>
#include <string.h>

static inline bool utf8_is_continuation(uint8_t byte) {
    return (byte & 0xc0) == 0x80;
}

/* Returns the length of the character that starts the text, which must not be empty, or 0 if it is
 * invalid. A length above `left_bytes` means that the text ends within the character. */
static inline size_t utf8_character_bytes(const void *text, size_t left_bytes) {
    const uint8_t *at = text;
    const uint8_t lead = *at;
    if (lead < 0x80)
        return 1;
    if (lead < 0xe0)
        return lead >= 0xc2 && (left_bytes < 2 || utf8_is_continuation(at[1])) ? 2 : 0;
    if (lead > 0xf4 || (left_bytes > 1 && !utf8_is_continuation(at[1])) ||
        (left_bytes > 2 && !utf8_is_continuation(at[2])))
        return 0;
    if (lead > 0xe0 && lead < 0xed)
        return 3;
    /* The second byte reveals an overlong form, a surrogate, or too high a value. */
    if (left_bytes > 1 && ((lead == 0xe0 && at[1] < 0xa0) || (lead == 0xed && at[1] > 0x9f) ||
                           (lead == 0xf0 && at[1] < 0x90) || (lead == 0xf4 && at[1] > 0x8f)))
        return 0;
    if (lead < 0xf0)
        return 3;
    return left_bytes < 4 || utf8_is_continuation(at[3]) ? 4 : 0;
}

static inline bool utf8_is_valid(const void *text, size_t length_bytes) {
    const uint8_t *at = text, *end = at + length_bytes;
    while (at < end) {
        uint64_t word;
        for (; (size_t)(end - at) >= sizeof word; at += sizeof word) {
            memcpy(&word, at, sizeof word);
            if (word & UINT64_C(0x8080808080808080))
                break;
        }
        while (at < end && *at < 0x80)
            at++;
        while (at < end && *at >= 0x80) {
            const size_t step = utf8_character_bytes(at, (size_t)(end - at));
            if (step == 0 || step > (size_t)(end - at))
                return false;
            at += step;
        }
    }
    return true;
}

#endif
