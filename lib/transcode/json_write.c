#include "transcode/json_write.h"

#include <float.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "transcode/base64.h"
#include "transcode/decimal.h"
#include "transcode/json_scan.h"
#include "transcode/json_tokens.h"

#define NUMBER_BYTES 32

static void write_escape(struct buffer *w, uint8_t c) {
    static const char SHORT[128] = {['"'] = '"',  ['\\'] = '\\', ['\b'] = 'b', ['\f'] = 'f',
                                    ['\n'] = 'n', ['\r'] = 'r',  ['\t'] = 't'};
    static const char HEX[] = "0123456789ABCDEF";
    if (c >= 128) /* not UTF-8 */
        w->failed = true;
    else if (SHORT[c])
        buffer_add(w, (char[]){'\\', SHORT[c]}, 2);
    else
        buffer_add(w, (char[]){'\\', 'u', '0', '0', HEX[c >> 4], HEX[c & 15]}, 6);
}

__attribute__((noinline)) static void write_escaped(struct buffer *w, const char *text,
                                                    size_t bytes) {
    for (size_t at = 0; at < bytes && !w->failed; at++) {
        const size_t literal_bytes = json_scan_literal(text + at, text + bytes);
        buffer_add(w, text + at, literal_bytes);
        at += literal_bytes;
        if (at < bytes)
            write_escape(w, (uint8_t)text[at]);
    }
    buffer_add_text(w, "\"");
}

void json_write_string(struct buffer *w, const char *text, size_t bytes) {
    char *to = buffer_reserve(w, bytes + 1 + JSON_SCAN_BLOCK_BYTES);
    if (!to)
        return;
    /* Scan the copy, where a whole block follows even a short string. */
    *to++ = '"';
    memset(to + bytes, '"', JSON_SCAN_BLOCK_BYTES);
    if (bytes)
        memcpy(to, text, bytes);
    const size_t literal_bytes = json_scan_literal(to, to + bytes + JSON_SCAN_BLOCK_BYTES);
    w->length_bytes += 1 + literal_bytes + (literal_bytes == bytes);
    if (literal_bytes < bytes)
        write_escaped(w, text + literal_bytes, bytes - literal_bytes);
}

void json_write_base64(struct buffer *w, const void *data, size_t bytes) {
    const size_t length = (bytes + 2) / 3 * 4;
    char *to = buffer_reserve(w, length + 2);
    if (!to)
        return;
    to[0] = to[length + 1] = '"';
    transcode_base64_encode(data, bytes, to + 1);
    w->length_bytes += length + 2;
}

/* Writes the digits so that they stop at `end`, and returns their start. */
static inline char *prepend_digits(char *end, uint64_t number) {
    static const char PAIRS[] = "00010203040506070809101112131415161718192021222324"
                                "25262728293031323334353637383940414243444546474849"
                                "50515253545556575859606162636465666768697071727374"
                                "75767778798081828384858687888990919293949596979899";
    for (; number >= 10000; number /= 10000) {
        const size_t four = number % 10000, high = (uint32_t)four / 100;
        memcpy(end -= 2, PAIRS + (four - high * 100) * 2, 2);
        memcpy(end -= 2, PAIRS + high * 2, 2);
    }
    for (; number >= 100; number /= 100)
        memcpy(end -= 2, PAIRS + number % 100 * 2, 2);
    memcpy(end -= 2, PAIRS + number * 2, 2);
    return end + (number < 10);
}

void json_write_integer(struct buffer *w, uint64_t magnitude, bool negative, bool quoted) {
    char text[2 * NUMBER_BYTES], *end = text + NUMBER_BYTES, *at = prepend_digits(end, magnitude);
    if (negative)
        *--at = '-';
    if (quoted)
        *--at = *end++ = '"';
    char *to = buffer_reserve(w, NUMBER_BYTES);
    if (!to)
        return;
    w->length_bytes += (size_t)(end - at);
    memcpy(to, at, NUMBER_BYTES); /* a fixed size needs no call */
}

static bool write_named(struct buffer *w, double value) {
    if (isfinite(value))
        return false;
    buffer_add_text(w, isnan(value) ? "\"NaN\"" : value > 0 ? "\"Infinity\"" : "\"-Infinity\"");
    return true;
}

/* Formats a number of `precision` digits as %g does, but with ".0" after a whole number. */
static void write_decimal(struct buffer *w, struct decimal number, int precision) {
    const int exponent = number.exponent + precision - 1;
    const bool scientific = exponent < -4 || exponent >= precision;
    const int whole_digits = scientific || exponent < 0 ? 1 : exponent + 1;
    for (int left = precision; left - 4 >= whole_digits && number.digits % 10000 == 0; left -= 4)
        number.digits /= 10000;
    /* Copies of a fixed size need no call, hence the slack in both buffers. */
    char text[2 * NUMBER_BYTES], *end = text + NUMBER_BYTES,
                                 *at = prepend_digits(end, number.digits);
    char *to = buffer_reserve(w, sizeof text);
    if (!to)
        return;
    for (int i = exponent; !scientific && i < 0; i++)
        *--at = '0';
    const char *fraction = at + whole_digits;
    while (end > fraction && end[-1] == '0')
        end--;
    if (end == fraction && !scientific)
        *end++ = '0';
    memcpy(to, at, NUMBER_BYTES);
    to[whole_digits] = '.';
    memcpy(to + whole_digits + 1, fraction, NUMBER_BYTES);
    w->length_bytes += (size_t)(end - at) + (end > fraction);
    if (scientific) {
        buffer_add(w, exponent < 0 ? "e-0" : "e+0", abs(exponent) < 10 ? 3 : 2);
        json_write_integer(w, (uint64_t)abs(exponent), false, false);
    }
}

/* Rounds a positive value to so many digits. Returns whether they read back as the same value. */
__attribute__((noinline)) static bool round_to_digits(double value, bool single, int precision,
                                                      struct decimal *ret) {
    char text[NUMBER_BYTES], *exponent;
    snprintf(text, sizeof text, "%.*e", precision - 1, value);
    const double back = single ? (double)strtof(text, NULL) : strtod(text, NULL);
    text[1] = text[0]; /* over the point */
    ret->digits = strtoull(text + 1, &exponent, 10);
    ret->exponent = (int)strtol(exponent + 1, NULL, 10) - (precision - 1);
    return back == value;
}

static void write_real(struct buffer *w, double value, bool single) {
    if (write_named(w, value))
        return;
    if (signbit(value))
        buffer_add_text(w, "-");
    if (value == 0) {
        buffer_add_text(w, "0.0");
        return;
    }
    struct decimal number;
    int precision = decimal_from_binary(fabs(value), single, &number);
    if (!precision)
        for (precision = single ? FLT_DIG : DBL_DIG;
             !round_to_digits(fabs(value), single, precision, &number) &&
             precision < DBL_DECIMAL_DIG;)
            precision++;
    write_decimal(w, number, precision);
}

void json_write_double(struct buffer *w, double value) {
    write_real(w, value, false);
}

void json_write_float(struct buffer *w, float value) {
    write_real(w, (double)value, true);
}

static void write_key(struct buffer *w, const char *key) {
    buffer_add_text(w, "\"");
    while (*key) {
        const uint8_t c = (uint8_t)token_key_next(&key);
        if (c < ' ' || c == '"' || c == '\\')
            write_escape(w, c);
        else
            buffer_add(w, &c, 1);
    }
    buffer_add_text(w, "\":");
}

/* NOLINTNEXTLINE(misc-no-recursion): the tokenizer limits the depth */
void json_write_tokens(struct buffer *w, const struct token *value) {
    switch (value->kind) {
    case TOKEN_NULL: buffer_add_text(w, "null"); return;
    case TOKEN_FALSE: buffer_add_text(w, "false"); return;
    case TOKEN_TRUE: buffer_add_text(w, "true"); return;
    case TOKEN_NUMBER: buffer_add_text(w, value->text); return;
    case TOKEN_STRING: json_write_string(w, value->text, value->length_bytes); return;
    case TOKEN_ARRAY:
    case TOKEN_OBJECT: break;
    }
    const bool is_object = value->kind == TOKEN_OBJECT;
    buffer_add_text(w, is_object ? "{" : "[");
    for (const struct token *at = value + 1; at < value + value->span; at += at->span) {
        if (at > value + 1)
            buffer_add_text(w, ",");
        if (is_object)
            write_key(w, (at++)->text);
        json_write_tokens(w, at);
    }
    buffer_add_text(w, is_object ? "}" : "]");
}

char *json_write_end(struct buffer *w) {
    buffer_add(w, "", 1);
    if (!w->failed)
        return w->text;
    free(w->text);
    return NULL;
}
