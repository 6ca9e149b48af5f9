/* math: the part of <math.h> that an application has in WebAssembly: the functions whose results are
 * exact or correctly rounded, and therefore the same in a native test. Floating point needs ABI 2
 * (docs/reference/c-api.md). Nothing here sets errno. */
#ifndef MAROON_WASM_MATH_H
#define MAROON_WASM_MATH_H

#define NAN __builtin_nanf("")
#define INFINITY __builtin_inff()
#define HUGE_VAL __builtin_huge_val()
#define HUGE_VALF __builtin_huge_valf()

#define M_E 2.7182818284590452354
#define M_LN2 0.69314718055994530942
#define M_LN10 2.30258509299404568402
#define M_PI 3.14159265358979323846
#define M_SQRT2 1.41421356237309504880

#define isnan(x) __builtin_isnan(x)
#define isinf(x) __builtin_isinf(x)
#define isfinite(x) __builtin_isfinite(x)
#define isnormal(x) __builtin_isnormal(x)
#define signbit(x) __builtin_signbit(x)

/* Defines each function for one type; `f` is the suffix of its name. */
#define MRN_MATH_FUNCTIONS(type, f)                                                            \
    static inline type fabs##f(type x) {                                                       \
        return __builtin_fabs##f(x);                                                           \
    }                                                                                          \
    static inline type sqrt##f(type x) {                                                       \
        return __builtin_sqrt##f(x);                                                           \
    }                                                                                          \
    static inline type floor##f(type x) {                                                      \
        return __builtin_floor##f(x);                                                          \
    }                                                                                          \
    static inline type ceil##f(type x) {                                                       \
        return __builtin_ceil##f(x);                                                           \
    }                                                                                          \
    static inline type trunc##f(type x) {                                                      \
        return __builtin_trunc##f(x);                                                          \
    }                                                                                          \
    static inline type rint##f(type x) {                                                       \
        return __builtin_rint##f(x);                                                           \
    }                                                                                          \
    static inline type nearbyint##f(type x) {                                                  \
        return __builtin_rint##f(x);                                                           \
    }                                                                                          \
    static inline type copysign##f(type x, type sign) {                                        \
        return __builtin_copysign##f(x, sign);                                                 \
    }                                                                                          \
    static inline type round##f(type x) {                                                      \
        type whole = trunc##f(x);                                                              \
        return 2 * fabs##f(x - whole) >= 1 ? whole + copysign##f(1, x) : whole;                \
    }                                                                                          \
    static inline long lround##f(type x) {                                                     \
        return (long)round##f(x);                                                              \
    }                                                                                          \
    static inline long long llround##f(type x) {                                               \
        return (long long)round##f(x);                                                         \
    }                                                                                          \
    static inline type fmin##f(type a, type b) {                                               \
        return a < b || isnan(b) ? a : b;                                                      \
    }                                                                                          \
    static inline type fmax##f(type a, type b) {                                               \
        return a > b || isnan(b) ? a : b;                                                      \
    }                                                                                          \
    static inline type modf##f(type x, type *ret_whole) {                                      \
        *ret_whole = trunc##f(x);                                                              \
        return copysign##f(isinf(x) ? 0 : x - *ret_whole, x);                                  \
    }                                                                                          \
    /* Long division in base 2. Each subtraction is exact, because step <= rest < 2 * step. */ \
    static inline type fmod##f(type x, type y) {                                               \
        type rest = fabs##f(x), divisor = fabs##f(y), step = divisor;                          \
        if (!isfinite(x) || !(divisor > 0))                                                    \
            return NAN;                                                                        \
        while (2 * step <= rest)                                                               \
            step *= 2;                                                                         \
        for (; rest >= divisor; step /= 2)                                                     \
            rest -= rest >= step ? step : 0;                                                   \
        return copysign##f(rest, x);                                                           \
    }

MRN_MATH_FUNCTIONS(double, )
MRN_MATH_FUNCTIONS(float, f)
#undef MRN_MATH_FUNCTIONS

/* Declared only for the message. They do not link, unless the application defines them. */
#define MRN_NO_LIBM                                                                         \
    __attribute__((deprecated("an application has no libm: add a C implementation of this " \
                              "function to its sources")))
MRN_NO_LIBM double pow(double x, double y), exp(double x), log(double x), log2(double x),
    log10(double x), cbrt(double x), hypot(double x, double y), sin(double x), cos(double x),
    tan(double x), asin(double x), acos(double x), atan(double x), atan2(double y, double x);
#undef MRN_NO_LIBM

#endif
