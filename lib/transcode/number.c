#include "transcode/number.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#ifdef __SSE2__
#    include <emmintrin.h>
#endif

#include "transcode/decimal.h"

#define EXACT_DIGITS_MAX 19             /* so many always fit 64 bits */
#define EXPONENT_MAX (INT64_C(1) << 40) /* longer than any text; what is above is as good as it */

static bool is_digit(char c) {
    return c >= '0' && c <= '9';
}

static inline const char *skip_digits(const char *at, const char *end) {
#ifdef __SSE2__
    for (; end - at >= 16; at += 16) {
        const __m128i block = _mm_loadu_si128((const void *)at);
        const int others = _mm_movemask_epi8(_mm_cmplt_epi8(block, _mm_set1_epi8('0')) |
                                             _mm_cmpgt_epi8(block, _mm_set1_epi8('9')));
        if (others)
            return at + __builtin_ctz((unsigned)others);
    }
#endif
    while (at < end && is_digit(*at))
        at++;
    return at;
}

size_t number_length(const char *at, const char *end) {
    const char *first = at;
    at += at < end && *at == '-';
    const char *whole = at;
    at = skip_digits(at, end);
    if (at == whole || (*whole == '0' && at > whole + 1))
        return 0;
    if (at < end && *at == '.') {
        const char *fraction = ++at;
        if ((at = skip_digits(at, end)) == fraction)
            return 0;
    }
    if (at < end && (*at == 'e' || *at == 'E')) {
        at++;
        at += at < end && (*at == '+' || *at == '-');
        const char *exponent = at;
        if ((at = skip_digits(at, end)) == exponent)
            return 0;
    }
    return (size_t)(at - first);
}

/* Past the sign and zeros that lead; NULL: no number. */
__attribute__((noinline)) static const char *magnitude(const char *text, bool *ret_negative) {
    *ret_negative = *text == '-';
    text += *ret_negative;
    while (*text == '0' && is_digit(text[1]))
        text++;
    size_t length = strlen(text);
    return is_digit(*text) && number_length(text, text + length) == length ? text : NULL;
}

/* The exponent after the digits and the point. */
static int64_t read_exponent(const char *at) {
    if (!*at)
        return 0;
    bool negative = *++at == '-';
    at += negative || *at == '+';
    int64_t value = 0;
    for (; *at; at++)
        if (value < EXPONENT_MAX)
            value = value * 10 + (*at - '0');
    return negative ? -value : value;
}

/* Appends a digit; false: more than 64 bits. */
static bool append(uint64_t *value, uint64_t digit) {
    return !__builtin_mul_overflow(*value, 10, value) &&
           !__builtin_add_overflow(*value, digit, value);
}

__attribute__((noinline)) static bool whole_in_any_form(const char *text, bool *ret_negative,
                                                        uint64_t *ret) {
    if (!(text = magnitude(text, ret_negative)))
        return false;
    size_t mantissa = strspn(text, ".0123456789");
    const char *point = memchr(text, '.', mantissa);
    int64_t left = (int64_t)(point ? (size_t)(point - text) : mantissa); /* of the point */
    left += read_exponent(text + mantissa);
    *ret = 0;
    for (const char *at = text; at < text + mantissa; at++) {
        if (at == point)
            continue;
        if (left-- > 0 ? !append(ret, (uint64_t)(*at - '0')) : *at != '0')
            return false;
    }
    for (; left > 0 && *ret; left--)
        if (!append(ret, 0))
            return false;
    return true;
}

/* Appends digits to *value, which may wrap. Returns the position after them. */
static inline const char *accumulate(const char *at, uint64_t *value) {
    uint64_t sum = *value;
    for (uint64_t high, low; (high = (uint8_t)at[0] - (uint64_t)'0') <= 9; at += 2) {
        low = (uint8_t)at[1] - (uint64_t)'0';
        if (low > 9) {
            *value = sum * 10 + high;
            return at + 1;
        }
        sum = sum * 100 + high * 10 + low;
    }
    *value = sum;
    return at;
}

static inline bool whole(const char *text, bool *ret_negative, uint64_t *ret) {
    *ret_negative = *text == '-';
    *ret = 0;
    const char *first = text + *ret_negative, *end = accumulate(first, ret);
    const bool fits =
        end - first <= EXACT_DIGITS_MAX ||
        (end - first == EXACT_DIGITS_MAX + 1 && strcmp(first, "18446744073709551615") <= 0);
    return (!*end && end > first && fits) || whole_in_any_form(text, ret_negative, ret);
}

bool number_unsigned(const char *text, uint64_t max, uint64_t *ret) {
    bool negative;
    return whole(text, &negative, ret) && *ret <= max && (!negative || !*ret);
}

bool number_signed(const char *text, int64_t min, int64_t max, int64_t *ret) {
    bool negative;
    uint64_t value;
    if (!whole(text, &negative, &value) || value > (uint64_t)INT64_MAX + negative)
        return false;
    *ret = negative ? (int64_t)(0 - value) : (int64_t)value;
    return *ret >= min && *ret <= max;
}

/* Reads a number without a sign. False: it is malformed, or does not fit a struct decimal. */
static bool read_decimal(const char *text, struct decimal *ret) {
    ret->digits = 0;
    const char *at = accumulate(text, &ret->digits);
    int64_t count = at - text, exponent = 0;
    if (!count)
        return false;
    if (*at == '.' && is_digit(at[1])) {
        const char *fraction = at + 1;
        at = accumulate(fraction, &ret->digits);
        exponent = fraction - at;
        count -= exponent;
    }
    if (*at) {
        if (!magnitude(text, &(bool){false}))
            return false;
        exponent += read_exponent(at);
    }
    for (; count > EXACT_DIGITS_MAX && (*text == '0' || *text == '.'); text++)
        count -= *text == '0';
    ret->exponent = (int16_t)exponent;
    return count <= EXACT_DIGITS_MAX && ret->exponent == exponent;
}

/* Returns NaN if the text is not a number. */
static double read_real(const char *text, bool single) {
    bool negative = *text == '-';
    struct decimal number;
    double value;
    if (read_decimal(text + negative, &number) && decimal_to_binary(number, single, &value))
        return negative ? -value : value;
    if (!magnitude(text, &negative))
        return (double)NAN;
    return single ? (double)strtof(text, NULL) : strtod(text, NULL);
}

bool number_double(const char *text, double *ret) {
    *ret = read_real(text, false);
    return isfinite(*ret);
}

bool number_float(const char *text, float *ret) {
    *ret = (float)read_real(text, true);
    return isfinite(*ret);
}

bool number_is_rounded(const char *text) {
    char kept[320];
    text += *text == '-';
    size_t digits = strspn(text, "0123456789");
    if (text[digits] != '\0' || digits > 309) /* longer ones are out of range */
        return false;
    while (digits > 1 && text[digits - 1] == '0')
        digits--;
    if (snprintf(kept, sizeof kept, "%.*e", (int)digits - 1, strtod(text, NULL)) < 0)
        return true;
    return kept[0] != text[0] || strncmp(kept + 2, text + 1, digits - 1) != 0;
}
