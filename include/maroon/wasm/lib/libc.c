/* The functions that the headers of maroon/wasm only declare. `maroonctl app wasm` links this file when
 * a module needs it. The definitions are weak, so an application's own take precedence. */
#define _GNU_SOURCE
#define WEAK __attribute__((weak))
#define MRN_STRING_FUNCTION WEAK

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

WEAK int errno;

WEAK void abort(void) {
    __builtin_trap();
}

/* ---- strings ---- */

WEAK void *memrchr(const void *in, int value, size_t length_bytes) {
    const unsigned char *bytes = in;
    while (length_bytes-- > 0)
        if (bytes[length_bytes] == (unsigned char)value)
            return (void *)(bytes + length_bytes);
    return NULL;
}

WEAK void *memmem(const void *in, size_t in_bytes, const void *part, size_t part_bytes) {
    for (size_t at = 0; part_bytes <= in_bytes && at <= in_bytes - part_bytes; at++)
        if (memcmp((const char *)in + at, part, part_bytes) == 0)
            return (char *)in + at;
    return NULL;
}

WEAK char *stpcpy(char *restrict to, const char *restrict from) {
    size_t length_bytes = strlen(from);
    return (char *)memcpy(to, from, length_bytes + 1) + length_bytes;
}

WEAK char *strncat(char *restrict to, const char *restrict from, size_t most_bytes) {
    char *end = to + strlen(to);
    size_t length_bytes = strnlen(from, most_bytes);
    memcpy(end, from, length_bytes);
    end[length_bytes] = '\0';
    return to;
}

WEAK char *strcat(char *restrict to, const char *restrict from) {
    return strncat(to, from, SIZE_MAX);
}

static size_t span(const char *text, const char *set, bool inside) {
    size_t length_bytes = 0;
    /* NOLINTNEXTLINE(clang-analyzer-core.NullDereference): strtok must first be given a text */
    while (text[length_bytes] != '\0' && (strchr(set, text[length_bytes]) != NULL) == inside)
        length_bytes++;
    return length_bytes;
}

WEAK size_t strspn(const char *text, const char *accepted) {
    return span(text, accepted, true);
}

WEAK size_t strcspn(const char *text, const char *rejected) {
    return span(text, rejected, false);
}

WEAK char *strpbrk(const char *text, const char *wanted) {
    text += strcspn(text, wanted);
    return *text != '\0' ? (char *)text : NULL;
}

WEAK char *strtok_r(char *restrict text, const char *restrict delimiters, char **restrict rest) {
    char *token = text != NULL ? text : *rest;
    token += strspn(token, delimiters);
    *rest = token + strcspn(token, delimiters);
    if (*token == '\0')
        return NULL;
    if (**rest != '\0')
        *(*rest)++ = '\0';
    return token;
}

WEAK char *strtok(char *restrict text, const char *restrict delimiters) {
    static char *rest;
    return strtok_r(text, delimiters, &rest);
}

WEAK int strncasecmp(const char *a, const char *b, size_t most_bytes) {
    for (; most_bytes > 0; most_bytes--, a++, b++) {
        int difference = tolower((unsigned char)*a) - tolower((unsigned char)*b);
        if (difference != 0 || *a == '\0')
            return difference;
    }
    return 0;
}

WEAK int strcasecmp(const char *a, const char *b) {
    return strncasecmp(a, b, SIZE_MAX);
}

/* ---- numbers ---- */

WEAK long labs(long value) {
    return value < 0 ? -value : value;
}

WEAK intmax_t imaxabs(intmax_t value) {
    return value < 0 ? -value : value;
}

static unsigned digit_value(char c) {
    if (isdigit(c))
        return (unsigned)(c - '0');
    return isalpha(c) ? (unsigned)(tolower(c) - 'a') + 10 : UINT_MAX;
}

/* As strtoull, for a type whose largest value is `max`. The result is in two's complement. */
static uint64_t parse(const char *text, char **ret_end, int base, uint64_t max, bool is_signed) {
    const char *at = text;
    if (base < 0 || base == 1 || base > 36) {
        errno = EINVAL;
        return 0;
    }
    while (isspace(*at))
        at++;
    bool negative = *at == '-', overflow = false;
    at += *at == '-' || *at == '+';
    if ((base == 0 || base == 16) && at[0] == '0' && tolower(at[1]) == 'x' && isxdigit(at[2])) {
        at += 2;
        base = 16;
    } else if (base == 0) {
        base = *at == '0' ? 8 : 10;
    }
    const char *digits = at;
    uint64_t limit = max + (is_signed && negative), value = 0;
    for (unsigned digit; (digit = digit_value(*at)) < (unsigned)base; at++) {
        overflow |= value > (limit - digit) / (unsigned)base;
        value = value * (unsigned)base + digit;
    }
    if (ret_end != NULL)
        *ret_end = (char *)(at > digits ? at : text);
    if (!overflow)
        return negative ? -value : value;
    errno = ERANGE;
    return is_signed && negative ? -limit : limit;
}

WEAK long strtol(const char *restrict text, char **restrict ret_end, int base) {
    return (long)parse(text, ret_end, base, LONG_MAX, true);
}

WEAK unsigned long strtoul(const char *restrict text, char **restrict ret_end, int base) {
    return (unsigned long)parse(text, ret_end, base, ULONG_MAX, false);
}

WEAK long long strtoll(const char *restrict text, char **restrict ret_end, int base) {
    return (long long)parse(text, ret_end, base, LLONG_MAX, true);
}

WEAK unsigned long long strtoull(const char *restrict text, char **restrict ret_end, int base) {
    return parse(text, ret_end, base, ULLONG_MAX, false);
}

WEAK intmax_t strtoimax(const char *restrict text, char **restrict ret_end, int base) {
    return strtoll(text, ret_end, base);
}

WEAK uintmax_t strtoumax(const char *restrict text, char **restrict ret_end, int base) {
    return strtoull(text, ret_end, base);
}

WEAK int atoi(const char *text) {
    return (int)strtol(text, NULL, 10);
}

WEAK long atol(const char *text) {
    return strtol(text, NULL, 10);
}

WEAK long long atoll(const char *text) {
    return strtoll(text, NULL, 10);
}
