/* Digests, with libmd, and base64. */
#include <sha1.h>
#include <sha2.h>

#include "engine.h"

/* ---- digests ---- */

#define DIGEST(NAME, CONTEXT)                               \
    {                                                       \
        CONTEXT state;                                      \
        NAME##Init(&state);                                 \
        for (size_t i = 0; i < COUNT(parts); i++)           \
            NAME##Update(&state, parts[i], parts_bytes[i]); \
        NAME##Final(digest, &state);                        \
        return decode_bytes(digest, NAME##_DIGEST_LENGTH);  \
    }

/* Hashes two arrays as one, which is what HMAC needs. */
static JSValue native_digest(NATIVE_PARAMETERS) {
    uint8_t digest[SHA512_DIGEST_LENGTH];
    const uint8_t *parts[2];
    uint32_t parts_bytes[2];
    for (size_t i = 0; i < COUNT(parts); i++) {
        if (qjs_class_of(argv[1 + i]) != QJS_BYTES)
            return JS_ThrowTypeError(ctx, "expected a Uint8Array");
        parts[i] = qjs_bytes_of(argv[1 + i], &parts_bytes[i]);
    }
    switch (JS_VALUE_GET_INT(argv[0])) {
    case 160: DIGEST(SHA1, SHA1_CTX)
    case 256: DIGEST(SHA256, SHA2_CTX)
    case 384: DIGEST(SHA384, SHA2_CTX)
    default: DIGEST(SHA512, SHA2_CTX) /* the number of bits */
    }
}

/* ---- base64 ---- */

static uint32_t unit_at(const struct qjs_string *string, uint32_t at) {
    return string->wide ? ((const uint16_t *)string->units)[at]
                        : ((const uint8_t *)string->units)[at];
}

static JSValue encode(const struct qjs_string *binary) {
    static const char DIGITS[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    for (uint32_t at = 0; binary->wide && at < binary->count; at++)
        if (unit_at(binary, at) > 0xff)
            return JS_UNDEFINED;

    char *to;
    JSValue text = qjs_new_string(ctx, (binary->count + 2) / 3 * 4, false, (void **)&to);
    for (uint32_t at = 0; at < binary->count && !JS_IsException(text); at += 3) {
        const uint32_t left = binary->count - at;
        const uint32_t bits = unit_at(binary, at) << 16 |
                              (left > 1 ? unit_at(binary, at + 1) << 8 : 0) |
                              (left > 2 ? unit_at(binary, at + 2) : 0);
        for (uint32_t i = 0; i < 4; i++)
            *to++ = (char)(i <= left ? DIGITS[bits >> (18 - 6 * i) & 63] : '=');
    }
    return text;
}

/* Returns 64 or more for anything but a digit. */
static uint32_t digit_value(uint32_t unit) {
    if (unit - 'a' < 26)
        return unit - 'a' + 26;
    if (unit - 'A' < 26)
        return unit - 'A';
    return unit - '0' < 10 ? unit - '0' + 52 : unit == '+' ? 62 : unit == '/' ? 63 : 64;
}

/* The forgiving decoding of the HTML standard: it skips white space, and padding is optional. */
static JSValue decode(const struct qjs_string *text) {
    uint32_t digit_count = 0, padding_count = 0;
    for (uint32_t at = 0; at < text->count; at++) {
        const uint32_t unit = unit_at(text, at);
        if (digit_value(unit) < 64 && padding_count == 0)
            digit_count++;
        else if (unit == '=')
            padding_count++;
        else if (unit != ' ' && unit != '\t' && unit != '\n' && unit != '\f' && unit != '\r')
            return JS_UNDEFINED;
    }
    if (digit_count % 4 == 1 || (padding_count != 0 && padding_count != -digit_count % 4))
        return JS_UNDEFINED;

    uint8_t *to;
    JSValue binary = qjs_new_string(ctx, digit_count * 3 / 4, false, (void **)&to);
    for (uint32_t at = 0, done = 0, bits = 0; done < digit_count && !JS_IsException(binary); at++) {
        const uint32_t value = digit_value(unit_at(text, at));
        if (value >= 64)
            continue;
        bits = bits << 6 | value;
        if (done % 4 > 0)
            *to++ = (uint8_t)(bits >> (6 - 2 * (done % 4)));
        done++;
    }
    return binary;
}

/* Returns undefined for invalid input. */
static JSValue native_base64(NATIVE_PARAMETERS) {
    struct qjs_string string;
    JSValue flat = JS_ToString(ctx, argv[0]);
    if (JS_IsException(flat))
        return flat;
    qjs_string_of(flat, &string);
    JSValue result = magic ? encode(&string) : decode(&string);
    JS_FreeValue(ctx, flat);
    return result;
}

void binary_define(JSValueConst native) {
    engine_define(native, "digest", native_digest, 3, 0);
    engine_define(native, "encodeBase64", native_base64, 1, true);
    engine_define(native, "decodeBase64", native_base64, 1, false);
}
