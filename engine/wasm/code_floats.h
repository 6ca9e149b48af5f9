/* code_floats: floating point for the generated C of ABI 2. It follows code_prelude.h.
 *
 * Variables hold floats as integer bits, so moving or saving a value never changes it. The result of
 * arithmetic passes through bits32 or bits64, which replace every NaN with the positive canonical one.
 * All other results are defined by IEEE 754. The code calls neither libm nor a compiler's support
 * library: it converts only to and from signed integers, which processors do in one instruction. */
#ifndef MAROON_WASM_CODE_FLOATS_H
#define MAROON_WASM_CODE_FLOATS_H

#define sign32 0x80000000U
#define sign64 0x8000000000000000ULL
#define NAN32 0x7fc00000U
#define NAN64 0x7ff8000000000000ULL
#define TWO_TO_52 4503599627370496.0 /* every double of this size is an integer */
#define TWO_TO_63 9223372036854775808.0

#define FLOAT_FUNCTIONS(width, type, nan)                                  \
    union cast##width {                                                    \
        u##width bits;                                                     \
        type value;                                                        \
    };                                                                     \
    ALWAYS_INLINE type real##width(u##width a) {                           \
        union cast##width cast;                                            \
        cast.bits = a;                                                     \
        return cast.value;                                                 \
    }                                                                      \
    ALWAYS_INLINE u##width raw##width(type a) {                            \
        union cast##width cast;                                            \
        cast.value = a;                                                    \
        return cast.bits;                                                  \
    }                                                                      \
    ALWAYS_INLINE u##width bits##width(type a) {                           \
        union cast##width cast;                                            \
        cast.value = a;                                                    \
        if (rarely(a != a))                                                \
            return nan;                                                    \
        return cast.bits;                                                  \
    }                                                                      \
    /* Equal operands may be zeros with different signs. */                \
    static inline u##width minimum##width(u##width a, u##width b) {        \
        type x = real##width(a), y = real##width(b);                       \
        return x < y ? a : y < x ? b : x == y ? a | b : nan;               \
    }                                                                      \
    static inline u##width maximum##width(u##width a, u##width b) {        \
        type x = real##width(a), y = real##width(b);                       \
        return x > y ? a : y > x ? b : x == y ? a & b : nan;               \
    }                                                                      \
    /* Halving keeps the lowest bit, so the value is rounded only once. */ \
    ALWAYS_INLINE type unsigned_to_real##width(u64 a) {                    \
        if ((s64)a >= 0)                                                   \
            return (type)(s64)a;                                           \
        type half = (type)(s64)(a >> 1 | (a & 1));                         \
        return half + half;                                                \
    }
FLOAT_FUNCTIONS(32, float, NAN32)
FLOAT_FUNCTIONS(64, double, NAN64)

/* ---- rounding: exact for an f32 too ---- */

ALWAYS_INLINE double magnitude(double a) {
    return real64(raw64(a) & ~sign64);
}

ALWAYS_INLINE double with_sign_of(double a, double sign) {
    return real64((raw64(a) & ~sign64) | (raw64(sign) & sign64));
}

static inline double round_to_zero(double a) {
    return magnitude(a) < TWO_TO_52 ? with_sign_of((double)(s64)a, a) : a;
}

static inline double round_down(double a) {
    double whole = round_to_zero(a);
    return whole > a ? whole - 1.0 : whole;
}

static inline double round_up(double a) {
    double whole = round_to_zero(a);
    return whole < a ? whole + 1.0 : whole;
}

static inline double round_to_even(double a) {
    double size = magnitude(a);
    return size < TWO_TO_52 ? with_sign_of(size + TWO_TO_52 - TWO_TO_52, a) : a;
}

/* ---- conversion to integers ---- */

ALWAYS_INLINE u64 whole_signed(double a) {
    return (u64)(s64)a;
}

ALWAYS_INLINE u64 whole_unsigned(double a) {
    return a < TWO_TO_63 ? (u64)(s64)a : (u64)(s64)(a - TWO_TO_63) | sign64;
}

/* `below` and `above` are the nearest doubles that do not fit. */
#define INTEGER_FUNCTIONS(type, result, whole, below, above, least, most) \
    static inline result truncate_##type(M *m, u32 function, double a) {  \
        if (a > below && a < above)                                       \
            return (result)whole(a);                                      \
        stop_in(m, function, CODE_STOP_CONVERSION);                       \
        return 0;                                                         \
    }                                                                     \
    static inline result saturate_##type(double a) {                      \
        if (a > below && a < above)                                       \
            return (result)whole(a);                                      \
        return a < 0.0 ? least : a > 0.0 ? most : 0;                      \
    }
INTEGER_FUNCTIONS(s32, u32, whole_signed, -2147483649.0, 2147483648.0, sign32, ~sign32)
INTEGER_FUNCTIONS(u32, u32, whole_signed, -1.0, 4294967296.0, 0, ~0U)
INTEGER_FUNCTIONS(s64, u64, whole_signed, -9223372036854777856.0, TWO_TO_63, sign64, ~sign64)
INTEGER_FUNCTIONS(u64, u64, whole_unsigned, -1.0, 18446744073709551616.0, 0, ~0ULL)
#define truncate(type, a) truncate_##type(m, FUNCTION, a)

/* tcc inlines nothing and keeps every variable in memory, so in the module's functions it reinterprets
 * variables in place. There, the argument of real32 and real64 is always a variable. */
#ifdef __TINYC__
#    define real32(a) (*(float *)&a)
#    define real64(a) (*(double *)&a)
#    define raw32(a) (real32(at) = (a), *(u32 *)&at)
#    define raw64(a) (real64(at) = (a), at)
#    define bits32(a) ((raw32(a) & ~sign32) > 0x7f800000U ? NAN32 : *(u32 *)&at)
#    define bits64(a) ((raw64(a) & ~sign64) > 0x7ff0000000000000ULL ? NAN64 : at)
#endif

#endif
