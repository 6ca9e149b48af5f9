#include "transcode/decimal.h"

#include <float.h>
#include <stdlib.h>
#include <string.h>

enum { POWER_MAX = 27, FRACTION_BITS = 52, EXPONENT_BIAS = 1023 };

/* All that are below 2^63. */
static const uint64_t POWERS_OF_5[POWER_MAX + 1] = {1,
                                                    5,
                                                    25,
                                                    125,
                                                    625,
                                                    3125,
                                                    15625,
                                                    78125,
                                                    390625,
                                                    1953125,
                                                    9765625,
                                                    48828125,
                                                    244140625,
                                                    1220703125,
                                                    6103515625,
                                                    30517578125,
                                                    152587890625,
                                                    762939453125,
                                                    3814697265625,
                                                    19073486328125,
                                                    95367431640625,
                                                    476837158203125,
                                                    2384185791015625,
                                                    11920928955078125,
                                                    59604644775390625,
                                                    298023223876953125,
                                                    1490116119384765625,
                                                    7450580596923828125};

static double power_of_2(int exponent) {
    const uint64_t bits = (uint64_t)(exponent + EXPONENT_BIAS) << FRACTION_BITS;
    double value;
    memcpy(&value, &bits, sizeof value);
    return value;
}

bool decimal_to_binary(struct decimal number, bool single, double *ret) {
    *ret = 0;
    if (!number.digits)
        return true;
    if (abs(number.exponent) > POWER_MAX)
        return false;
    uint64_t power = POWERS_OF_5[abs(number.exponent)];
    if (number.exponent <= 0 &&
        !((number.digits | power) >> (single ? FLT_MANT_DIG : DBL_MANT_DIG))) {
        /* Both operands are exact, so the quotient is correctly rounded. */
        *ret = single ? (double)((float)number.digits / (float)power)
                      : (double)number.digits / (double)power;
        *ret *= power_of_2(number.exponent);
        return true;
    }
    const int digits_shift = __builtin_clzll(number.digits), power_shift = __builtin_clzll(power);
    __uint128_t wide = number.digits << digits_shift;
    power <<= power_shift;
    /* Keep at least 61 bits, and set the lowest if any were lost, so that the cast rounds correctly. */
    int64_t top;
    int exponent = number.exponent - digits_shift;
    if (number.exponent >= 0) {
        wide *= power;
        top = (int64_t)(wide >> 65) | (wide << 63 != 0);
        exponent += 65 - power_shift;
    } else {
        wide <<= 62;
        top = (int64_t)(wide / power);
        top |= (uint64_t)top * power != (uint64_t)wide;
        exponent += power_shift - 62;
    }
    *ret = (single ? (double)(float)top : (double)top) * power_of_2(exponent);
    return true;
}

/* A value times a power of ten, as whole + rest / unit. The next binary value is gap / unit above it. */
struct scaled {
    uint64_t whole;
    __uint128_t rest, unit, gap;
};

/* Computes significand * 2^exponent * 10^scale, which must be from 1 to 10^16. */
static inline struct scaled scale_by(uint64_t significand, int exponent, int scale) {
    const int shift = exponent + scale;
    struct scaled s = {.gap = POWERS_OF_5[scale > 0 ? scale : 0],
                       .unit = POWERS_OF_5[scale < 0 ? -scale : 0]};
    if (scale >= 0 && shift < 0) { /* the usual case needs no division */
        s.unit = (__uint128_t)1 << -shift;
        s.whole = (uint64_t)(significand * s.gap >> -shift);
        s.rest = significand * s.gap & (s.unit - 1);
        return s;
    }
    if (shift >= 0)
        s.gap <<= shift;
    else
        s.unit <<= -shift;
    s.whole = (uint64_t)(significand * s.gap / s.unit);
    s.rest = significand * s.gap - s.whole * s.unit;
    return s;
}

int decimal_from_binary(double value, bool single, struct decimal *ret) {
    const uint64_t one = UINT64_C(1) << FRACTION_BITS;
    uint64_t bits;
    memcpy(&bits, &value, sizeof bits);
    const int exponent = (int)(bits >> FRACTION_BITS) - EXPONENT_BIAS,
              unused_bits = single ? DBL_MANT_DIG - FLT_MANT_DIG : 0;
    const uint64_t significand = (bits % one + one) >> unused_bits;
    int precision = single ? FLT_DIG : DBL_DIG;
    uint64_t limit = POWERS_OF_5[precision] << precision;
    /* 78913 / 2^18 is log10(2). This estimate may yield one digit too few. */
    int scale = precision - 2 - (exponent * 78913 >> 18);
    if (abs(scale) > POWER_MAX)
        return 0;
    const struct scaled first =
        scale_by(significand, exponent - FRACTION_BITS + unused_bits, scale);
    if (first.unit > UINT64_MAX / 256) /* the gap grows to at most 120 units */
        return 0;
    const uint64_t unit = (uint64_t)first.unit;
    for (uint64_t whole = first.whole, rest = (uint64_t)first.rest, gap = (uint64_t)first.gap;;
         scale++) {
        if (whole * 10 >= limit) {
            const bool up = 2 * rest + (whole & 1) > unit; /* half to even */
            /* The error must be within half a gap. Below a power of two, the gap is half as wide. */
            const uint64_t needed_gap = up ? 2 * (unit - rest) : (bits % one ? 2 : 4) * rest;
            if (needed_gap + (significand & 1) <= gap) {
                *ret = whole + up < limit ? (struct decimal){whole + up, -scale}
                                          : (struct decimal){limit / 10, 1 - scale};
                return precision;
            }
            precision++;
            limit *= 10;
        }
        whole = whole * 10 + rest * 10 / unit;
        rest = rest * 10 % unit;
        gap *= 10;
    }
}
