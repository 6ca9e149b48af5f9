#include "text.h"

#include <string.h>

#include "engine.h"

#define HIGH_BITS UINT64_C(0x8080808080808080)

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

JSValue text_decode_lossy(const uint8_t *bytes, uint32_t length_bytes, bool *ret_valid) {
    uint32_t ascii_bytes = ascii_prefix(bytes, length_bytes), rest = 0;
    if (ascii_bytes < length_bytes)
        rest = mrn_text_convert(MRN_UTF8_TO_UTF16, bytes + ascii_bytes, length_bytes - ascii_bytes,
                                NULL, 0);
    uint32_t count = ascii_bytes + (rest & MRN_TEXT_COUNT_MASK);
    bool wide = (rest & MRN_TEXT_WIDE) != 0;
    void *units;
    *ret_valid = (rest & MRN_TEXT_REPLACED) == 0;
    JSValue string = qjs_new_string(ctx, count, wide, &units);
    if (JS_IsException(string))
        return string;
    if (rest == 0)
        memcpy(units, bytes, length_bytes);
    else
        (void)mrn_text_convert(wide ? MRN_UTF8_TO_UTF16 : MRN_UTF8_TO_LATIN1, bytes, length_bytes,
                               units, count);
    return string;
}

JSValue text_decode(const uint8_t *bytes, uint32_t length_bytes) {
    bool valid;
    return text_decode_lossy(bytes, length_bytes, &valid);
}

uint32_t text_max_bytes(const struct qjs_string *string) {
    if (string->wide)
        return 3 * string->count;
    return 2 * string->count - ascii_prefix(string->units, string->count);
}

uint32_t text_encode(const struct qjs_string *string, uint32_t max_bytes, uint8_t *ret_bytes) {
    if (max_bytes == string->count) {
        memcpy(ret_bytes, string->units, max_bytes);
        return max_bytes;
    }
    return mrn_text_convert(string->wide ? MRN_UTF16_TO_UTF8 : MRN_LATIN1_TO_UTF8, string->units,
                            string->count, ret_bytes, max_bytes) &
           MRN_TEXT_COUNT_MASK;
}

uint8_t *text_to_utf8(JSValueConst value, uint32_t max_units, uint32_t *ret_length_bytes) {
    struct qjs_string string;
    JSValue flat = JS_ToString(ctx, value);
    if (JS_IsException(flat))
        return NULL;
    qjs_string_of(flat, &string);
    string.count = string.count < max_units ? string.count : max_units;
    uint32_t max_bytes = text_max_bytes(&string);
    uint8_t *bytes = js_malloc(ctx, max_bytes + 1);
    if (bytes != NULL)
        *ret_length_bytes = text_encode(&string, max_bytes, bytes);
    JS_FreeValue(ctx, flat);
    return bytes;
}
