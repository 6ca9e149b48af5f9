/* Finds the characters of a JSON string that need no escape. Pure. */
#ifndef MAROON_TRANSCODE_JSON_SCAN_H
#define MAROON_TRANSCODE_JSON_SCAN_H

#include <stdint.h>
#include <string.h>
#ifdef __SSE2__
#    include <emmintrin.h>
#endif

#include "proto/utf8.h"

#define JSON_SCAN_BLOCK_BYTES 16 /* shorter text is scanned byte by byte */

/* Skips ASCII characters other than controls, the quote and the backslash. */
static inline const char *json_scan_ascii(const char *at, const char *end) {
#ifdef __SSE2__
    if (end - at >= 16)
        for (;; at = end - at >= 32 ? at + 16 : end - 16) { /* the last block may overlap */
            const __m128i block = _mm_loadu_si128((const void *)at);
            const int matches = _mm_movemask_epi8(_mm_cmplt_epi8(block, _mm_set1_epi8(' ')) |
                                                  _mm_cmpeq_epi8(block, _mm_set1_epi8('"')) |
                                                  _mm_cmpeq_epi8(block, _mm_set1_epi8('\\')));
            if (matches)
                return at + __builtin_ctz((unsigned)matches);
            if (end - at == 16)
                return end;
        }
#endif
    while (at < end && (signed char)*at >= ' ' && *at != '"' && *at != '\\')
        at++;
    return at;
}

/* Returns the length of the non-ASCII character at `at`, or 0 if it is not valid UTF-8. */
static inline size_t json_scan_character(const char *at, const char *end) {
    const size_t length = utf8_character_bytes(at, (size_t)(end - at));
    return length <= (size_t)(end - at) ? length : 0;
}

/* Returns the length of the text before the first control character, quote, backslash or invalid UTF-8. */
static inline size_t json_scan_literal(const char *text, const char *end) {
    for (const char *at = text;;) {
        const char *run = at = json_scan_ascii(at, end);
        for (size_t length;
             at < end && (signed char)*at < 0 && (length = json_scan_character(at, end));)
            at += length;
        if (at == run)
            return (size_t)(at - text);
    }
}

#endif
