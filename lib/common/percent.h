/* Percent-encoding (RFC 3986).
 *
 * Pure, any thread, no errors. */
#ifndef MAROON_COMMON_PERCENT_H
#define MAROON_COMMON_PERCENT_H

#include <stddef.h>

static inline int percent_digit(char c) {
    if (c >= '0' && c <= '9')
        return c - '0';
    return (c | 0x20) >= 'a' && (c | 0x20) <= 'f' ? (c | 0x20) - 'a' + 10 : -1;
}

/* Writes at most length_bytes and a terminating zero to `out`, which may be `text`, and returns the length. A '%' without two
 * hexadecimal digits stays as it is. The result may contain zero bytes. */
static inline size_t percent_decode(char *out, const char *text, size_t length_bytes) {
    size_t end = 0;
    for (size_t at = 0; at < length_bytes; at++) {
        int high = text[at] == '%' && at + 2 < length_bytes ? percent_digit(text[at + 1]) : -1;
        int low = high >= 0 ? percent_digit(text[at + 2]) : -1;
        if (low < 0) {
            out[end++] = text[at];
            continue;
        }
        out[end++] = (char)(high * 16 + low);
        at += 2;
    }
    out[end] = 0;
    return end;
}

#endif
