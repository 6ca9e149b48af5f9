/* format: the formatter behind mrn_log, and behind snprintf in WebAssembly, where there is no C
 * library. It runs inside the application. Include maroon/app.h or <stdio.h> rather than this header.
 *
 * Supported, as in C11: the conversions d i u o x X f F e E g G c s p and %, the flags - + space # 0,
 * width and precision (also as *), and the lengths hh h l ll j z t. Floating-point numbers are rounded
 * correctly, with integer arithmetic. Any other conversion, such as %Lf or %n, takes an argument that
 * cannot be skipped safely, so the rest of the format is copied unchanged.
 *
 * Fuel is charged for a loop's whole body on every pass, so the loops over characters are kept small.
 * Threads: any; pure. */
#ifndef MAROON_FORMAT_H
#define MAROON_FORMAT_H

#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define MRN_FORMAT_INT_MAX 0x7fffffff

struct mrn_format_output {
    char *at;
    size_t room_bytes;     /* left in the buffer, without the terminating NUL */
    uint64_t length_bytes; /* of the whole output, including what did not fit */
};

struct mrn_format_spec {
    bool left, zeros, alternate, has_precision;
    char sign;   /* for non-negative numbers: '+', ' ' or 0 */
    char length; /* 'H' for hh, 'L' for ll, 0 for none */
    uint32_t width, precision;
};

/* Counts `count` more bytes of output, and returns how many of them fit. */
static inline size_t mrn_format_reserve(struct mrn_format_output *output, size_t count) {
    output->length_bytes += count;
    count = count < output->room_bytes ? count : output->room_bytes;
    output->room_bytes -= count;
    return count;
}

static inline void mrn_format_copy(struct mrn_format_output *output, const char *from,
                                   size_t count) {
    count = mrn_format_reserve(output, count);
    if (count == 0)
        return;
    __builtin_memcpy(output->at, from, count);
    output->at += count;
}

static inline void mrn_format_fill(struct mrn_format_output *output, char with, size_t count) {
    count = mrn_format_reserve(output, count);
    if (count == 0)
        return;
    __builtin_memset(output->at, with, count);
    output->at += count;
}

/* Writes `prefix`, `zero_count` zeros and `text`, padded to the width. */
static inline void mrn_format_field(struct mrn_format_output *output,
                                    const struct mrn_format_spec *spec, const char *prefix,
                                    size_t zero_count, const char *text, size_t text_bytes) {
    size_t prefix_bytes = prefix[0] == '\0' ? 0 : prefix[1] == '\0' ? 1 : 2;
    uint64_t used_bytes = (uint64_t)prefix_bytes + zero_count + text_bytes;
    size_t padding = spec->width > used_bytes ? (size_t)(spec->width - used_bytes) : 0;
    if (!spec->left && !spec->zeros)
        mrn_format_fill(output, ' ', padding);
    mrn_format_copy(output, prefix, prefix_bytes);
    mrn_format_fill(output, '0', zero_count + (!spec->left && spec->zeros ? padding : 0));
    mrn_format_copy(output, text, text_bytes);
    if (spec->left)
        mrn_format_fill(output, ' ', padding);
}

static inline void mrn_format_number(struct mrn_format_output *output, struct mrn_format_spec *spec,
                                     char conversion, uint64_t value, char sign) {
    const char *alphabet = conversion == 'X' ? "0123456789ABCDEF" : "0123456789abcdef";
    uint32_t base = conversion == 'o' ? 8 : conversion == 'x' || conversion == 'X' ? 16 : 10;
    char digits[22], *first = digits + sizeof digits, prefix[3] = {sign, '\0', '\0'};
    if (spec->alternate && base == 16 && value != 0) {
        prefix[0] = '0';
        prefix[1] = conversion;
    }
    for (; value != 0; value /= base)
        *--first = alphabet[value % base];
    size_t count = (size_t)(digits + sizeof digits - first);
    size_t least = spec->has_precision ? spec->precision : 1;
    size_t zero_count = least > count ? least - count : 0;
    if (spec->alternate && base == 8 && zero_count == 0)
        zero_count = 1;
    spec->zeros = spec->zeros && !spec->has_precision;
    mrn_format_field(output, spec, prefix, zero_count, first, count);
}

/* With a precision, `text` needs no terminating NUL. */
static inline void mrn_format_string(struct mrn_format_output *output, struct mrn_format_spec *spec,
                                     const char *text) {
    size_t most = spec->has_precision ? spec->precision : (size_t)-1, count = 0;
    if (text == NULL)
        text = most >= 6 ? "(null)" : "";
    while (count < most && text[count] != '\0')
        count++;
    spec->zeros = false;
    mrn_format_field(output, spec, "", 0, text, count);
}

/* ---- floating point ---- */

#define MRN_DECIMAL_LIMBS 86 /* of nine digits each: a double has at most 767 significant digits */

/* The number 0.DIGITS times 10 to the power of `point`, without trailing zeros. */
struct mrn_decimal {
    char digits[9 * MRN_DECIMAL_LIMBS];
    int64_t count, point;
};

static inline void mrn_decimal_trim(struct mrn_decimal *decimal) {
    while (decimal->count > 0 && decimal->digits[decimal->count - 1] == '0')
        decimal->count--;
    if (decimal->count == 0)
        decimal->point = 1;
}

/* Expands mantissa * 2^exponent exactly. Dividing by 2 is multiplying by 5 and moving the point. */
static inline void mrn_decimal_expand(uint64_t mantissa, int exponent,
                                      struct mrn_decimal *ret_decimal) {
    const uint32_t base = 1000000000;
    uint32_t limbs[MRN_DECIMAL_LIMBS], limb_count = 0;
    for (; mantissa != 0; mantissa /= base)
        limbs[limb_count++] = (uint32_t)(mantissa % base);
    for (int left = exponent < 0 ? -exponent : exponent; left > 0 && limb_count > 0;) {
        uint64_t factor = 1, carry = 0;
        for (; left > 0 && factor < base / 5; left--)
            factor *= exponent < 0 ? 5 : 2;
        for (uint32_t i = 0; i < limb_count; i++, carry /= base) {
            carry += limbs[i] * factor;
            limbs[i] = (uint32_t)(carry % base);
        }
        if (carry != 0)
            limbs[limb_count++] = (uint32_t)carry;
    }
    ret_decimal->count = 0;
    while (limb_count-- > 0)
        for (uint32_t unit = base / 10; unit > 0; unit /= 10)
            if (ret_decimal->count > 0 || limbs[limb_count] >= unit)
                ret_decimal->digits[ret_decimal->count++] =
                    (char)('0' + limbs[limb_count] / unit % 10);
    ret_decimal->point = ret_decimal->count + (exponent < 0 ? exponent : 0);
    mrn_decimal_trim(ret_decimal);
}

/* Keeps `count` digits, which may be zero or fewer. A tie goes to the even digit. */
static inline void mrn_decimal_round(struct mrn_decimal *decimal, int64_t count) {
    char *digits = decimal->digits;
    if (count >= decimal->count)
        return;
    bool odd = count > 0 && (digits[count - 1] & 1) != 0;
    bool up = count >= 0 && (digits[count] > '5' ||
                             (digits[count] == '5' && (odd || count + 1 < decimal->count)));
    while (up && count > 0 && digits[count - 1] == '9')
        count--;
    decimal->count = count > 0 ? count : 0;
    if (up && count > 0) {
        digits[count - 1]++;
    } else if (up) {
        digits[decimal->count++] = '1';
        decimal->point++;
    }
    mrn_decimal_trim(decimal);
}

/* Writes `count` digits from position `from` on. Positions outside the number hold zeros. */
static inline void mrn_decimal_write(struct mrn_format_output *output,
                                     const struct mrn_decimal *decimal, int64_t from,
                                     int64_t count) {
    int64_t zeros = from >= 0 ? 0 : -from < count ? -from : count, first = from + zeros;
    int64_t present =
        decimal->count - first < count - zeros ? decimal->count - first : count - zeros;
    present = present > 0 ? present : 0;
    mrn_format_fill(output, '0', (size_t)zeros);
    if (present > 0)
        mrn_format_copy(output, decimal->digits + first, (size_t)present);
    mrn_format_fill(output, '0', (size_t)(count - zeros - present));
}

/* `letter` introduces the exponent; with 0 the number has none. */
static inline void mrn_decimal_format(struct mrn_format_output *output,
                                      const struct mrn_format_spec *spec,
                                      const struct mrn_decimal *decimal, int64_t precision,
                                      char letter) {
    int64_t point = letter != '\0' ? 1 : decimal->point, whole = point > 0 ? point : 1;
    mrn_decimal_write(output, decimal, point - whole, whole);
    mrn_format_copy(output, ".", precision > 0 || spec->alternate);
    mrn_decimal_write(output, decimal, point, precision);
    if (letter == '\0')
        return;
    struct mrn_format_spec two_digits = {false, false, false, true, '\0', '\0', 0, 2};
    int64_t exponent = decimal->point - 1;
    mrn_format_copy(output, &letter, 1);
    mrn_format_number(output, &two_digits, 'd', (uint64_t)(exponent < 0 ? -exponent : exponent),
                      exponent < 0 ? '-' : '+');
}

/* Rounds for the conversion f, e or g. Returns the number of digits after the point, and sets
 * *ret_exponent if the number is written with one. */
static inline int64_t mrn_decimal_style(struct mrn_decimal *decimal,
                                        const struct mrn_format_spec *spec, char conversion,
                                        bool *ret_exponent) {
    int64_t precision = spec->has_precision ? spec->precision : 6;
    *ret_exponent = conversion == 'e';
    if (conversion != 'g') {
        mrn_decimal_round(decimal, precision + (*ret_exponent ? 1 : decimal->point));
        return precision;
    }
    precision = precision > 0 ? precision : 1;
    mrn_decimal_round(decimal, precision);
    *ret_exponent = decimal->point < -3 || decimal->point > precision;
    precision =
        (spec->alternate ? precision : decimal->count) - (*ret_exponent ? 1 : decimal->point);
    return precision > 0 ? precision : 0;
}

/* Not inlined, so that formats without such a number pay neither stack nor fuel for it. */
__attribute__((noinline, unused)) static void mrn_format_real(struct mrn_format_output *output,
                                                              struct mrn_format_spec *spec,
                                                              char conversion, uint64_t bits) {
    const char prefix[2] = {bits >> 63 != 0 ? (char)'-' : spec->sign, '\0'};
    bool upper = conversion < 'a', has_exponent;
    uint64_t mantissa = bits & ((UINT64_C(1) << 52) - 1);
    int biased = (int)(bits >> 52 & 0x7ff);
    if (biased == 0x7ff) {
        spec->zeros = false;
        mrn_format_field(output, spec, prefix, 0,
                         mantissa != 0 ? (upper ? "NAN" : "nan") : (upper ? "INF" : "inf"), 3);
        return;
    }
    struct mrn_decimal decimal;
    mrn_decimal_expand(mantissa | (uint64_t)(biased > 0) << 52, (biased > 0 ? biased : 1) - 1075,
                       &decimal);
    int64_t precision = mrn_decimal_style(&decimal, spec, (char)(conversion | 0x20), &has_exponent);
    char letter = !has_exponent ? (char)'\0' : upper ? (char)'E' : (char)'e';
    struct mrn_format_output measure = {NULL, 0, prefix[0] != '\0'};
    mrn_decimal_format(&measure, spec, &decimal, precision, letter);
    size_t padding =
        spec->width > measure.length_bytes ? (size_t)(spec->width - measure.length_bytes) : 0;
    mrn_format_fill(output, ' ', !spec->left && !spec->zeros ? padding : 0);
    mrn_format_copy(output, prefix, prefix[0] != '\0');
    mrn_format_fill(output, '0', !spec->left && spec->zeros ? padding : 0);
    mrn_decimal_format(output, spec, &decimal, precision, letter);
    mrn_format_fill(output, ' ', spec->left ? padding : 0);
}

/* Takes a double argument. A module of ABI 1 must not contain floating-point instructions, and in
 * WebAssembly a variable argument lies in memory whatever its type. */
static inline uint64_t mrn_format_real_bits(va_list *arguments) {
#ifdef __wasm__
    return va_arg(*arguments, uint64_t);
#else
    double value = va_arg(*arguments, double);
    uint64_t bits;
    __builtin_memcpy(&bits, &value, sizeof bits);
    return bits;
#endif
}

/* ---- formats ---- */

/* Saturates just above the largest int, which makes the whole output too long. */
static inline const char *mrn_format_digits(const char *at, uint32_t *ret_value) {
    uint64_t value = 0;
    for (; *at >= '0' && *at <= '9'; at++) {
        value = value * 10 + (uint64_t)(*at - '0');
        value = value > MRN_FORMAT_INT_MAX ? MRN_FORMAT_INT_MAX + UINT64_C(1) : value;
    }
    *ret_value = (uint32_t)value;
    return at;
}

static inline const char *mrn_format_flags(const char *at, struct mrn_format_spec *spec) {
    for (;; at++) {
        if (*at == '-')
            spec->left = true;
        else if (*at == '0')
            spec->zeros = true;
        else if (*at == '#')
            spec->alternate = true;
        else if (*at == '+' || *at == ' ')
            spec->sign = spec->sign == '+' ? (char)'+' : *at;
        else
            return at;
    }
}

/* Parses what follows a '%', and returns the position of the conversion character. */
static inline const char *mrn_format_parse(const char *at, va_list *arguments,
                                           struct mrn_format_spec *spec) {
    at = mrn_format_flags(at, spec);
    if (*at == '*') {
        int width = va_arg(*arguments, int);
        spec->left = spec->left || width < 0;
        spec->width = width < 0 ? 0U - (uint32_t)width : (uint32_t)width;
        at++;
    } else {
        at = mrn_format_digits(at, &spec->width);
    }
    if (at[0] == '.' && at[1] == '*') {
        int precision = va_arg(*arguments, int);
        spec->has_precision = precision >= 0;
        spec->precision = (uint32_t)precision;
        at += 2;
    } else if (at[0] == '.') {
        spec->has_precision = true;
        at = mrn_format_digits(at + 1, &spec->precision);
    }
    if ((at[0] == 'h' || at[0] == 'l') && at[1] == at[0]) {
        spec->length = at[0] == 'h' ? 'H' : 'L';
        return at + 2;
    }
    if (*at == 'h' || *at == 'l' || *at == 'j' || *at == 'z' || *at == 't')
        spec->length = *at++;
    return at;
}

/* Takes an integer argument. Returns it in the high bits, and in *ret_shift how far to shift it back. */
static inline uint64_t mrn_format_integer(va_list *arguments, char length, uint32_t *ret_shift) {
    uint64_t value;
    size_t value_bytes;
    if (length == 'L' || length == 'j') {
        value = va_arg(*arguments, unsigned long long);
        value_bytes = sizeof(long long);
    } else if (length == 'l' || length == 'z' || length == 't') {
        value = va_arg(*arguments, unsigned long);
        value_bytes = sizeof(long);
    } else {
        value = va_arg(*arguments, unsigned);
        value_bytes = length == 'H' ? 1 : length == 'h' ? sizeof(short) : sizeof(int);
    }
    *ret_shift = (uint32_t)(64 - 8 * value_bytes);
    return value << *ret_shift;
}

/* Returns false if the conversion is not supported. */
static inline bool mrn_format_convert(struct mrn_format_output *output,
                                      struct mrn_format_spec *spec, char conversion,
                                      va_list *arguments) {
    uint32_t shift;
    if (conversion == 'd' || conversion == 'i') {
        uint64_t value = mrn_format_integer(arguments, spec->length, &shift);
        bool negative = (value >> 63) != 0;
        mrn_format_number(output, spec, conversion, (negative ? 0 - value : value) >> shift,
                          negative ? (char)'-' : spec->sign);
    } else if (conversion == 'u' || conversion == 'o' || conversion == 'x' || conversion == 'X') {
        uint64_t value = mrn_format_integer(arguments, spec->length, &shift);
        mrn_format_number(output, spec, conversion, value >> shift, '\0');
    } else if ((conversion | 0x20) >= 'e' && (conversion | 0x20) <= 'g' &&
               (spec->length == '\0' || spec->length == 'l')) {
        mrn_format_real(output, spec, conversion, mrn_format_real_bits(arguments));
    } else if (conversion == 's' && spec->length == '\0') {
        mrn_format_string(output, spec, va_arg(*arguments, const char *));
    } else if (conversion == 'c' && spec->length == '\0') {
        char character = (char)va_arg(*arguments, int);
        spec->zeros = false;
        mrn_format_field(output, spec, "", 0, &character, 1);
    } else if (conversion == 'p') {
        uintptr_t address = (uintptr_t)va_arg(*arguments, void *);
        spec->alternate = true;
        if (address != 0)
            mrn_format_number(output, spec, 'x', address, '\0');
        else
            mrn_format_string(output, spec, "(nil)");
    } else if (conversion == '%') {
        mrn_format_copy(output, "%", 1);
    } else {
        return false;
    }
    return true;
}

/* As vsnprintf: returns the length of the whole output, or -1 if an int cannot hold it. */
__attribute__((format(printf, 3, 0))) static inline int
mrn_vformat(char *buffer, size_t room_bytes, const char *format, va_list given) {
    struct mrn_format_output output = {buffer, room_bytes > 0 ? room_bytes - 1 : 0, 0};
    bool supported = true;
    va_list arguments;
    va_copy(arguments, given);
    while (*format != '\0') {
        const char *end = format;
        while (*end != '\0' && (*end != '%' || !supported))
            end++;
        mrn_format_copy(&output, format, (size_t)(end - format));
        if (*end == '\0')
            break;
        struct mrn_format_spec spec = {false, false, false, false, '\0', '\0', 0, 0};
        const char *conversion = mrn_format_parse(end + 1, &arguments, &spec);
        supported = mrn_format_convert(&output, &spec, *conversion, &arguments);
        format = supported ? conversion + 1 : end;
    }
    va_end(arguments);
    if (room_bytes > 0)
        *output.at = '\0';
    return output.length_bytes <= MRN_FORMAT_INT_MAX ? (int)output.length_bytes : -1;
}

#endif
