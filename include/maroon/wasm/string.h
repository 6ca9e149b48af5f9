/* string: what of the C library's <string.h> an application has when it is built to WebAssembly,
 * where there is no C library. As the standard says. */
#ifndef MAROON_WASM_STRING_H
#define MAROON_WASM_STRING_H

#include <stddef.h>
#ifndef __STRICT_ANSI__
#    include <strings.h>
#endif

/* lib/libc.c defines this, to provide the same functions to calls that the compiler generates. */
#ifndef MRN_STRING_FUNCTION
#    define MRN_STRING_FUNCTION static inline
#endif

MRN_STRING_FUNCTION void *memcpy(void *restrict to, const void *restrict from,
                                 size_t length_bytes) {
    return __builtin_memcpy(to, from, length_bytes);
}

MRN_STRING_FUNCTION void *memmove(void *to, const void *from, size_t length_bytes) {
    return __builtin_memmove(to, from, length_bytes);
}

MRN_STRING_FUNCTION void *memset(void *to, int value, size_t length_bytes) {
    return __builtin_memset(to, value, length_bytes);
}

MRN_STRING_FUNCTION int memcmp(const void *a, const void *b, size_t length_bytes) {
    const unsigned char *x = (const unsigned char *)a, *y = (const unsigned char *)b;
    for (; length_bytes > 0; length_bytes--, x++, y++)
        if (*x != *y)
            return *x < *y ? -1 : 1;
    return 0;
}

MRN_STRING_FUNCTION void *memchr(const void *in, int value, size_t length_bytes) {
    const unsigned char *at = (const unsigned char *)in;
    for (; length_bytes > 0; length_bytes--, at++)
        if (*at == (unsigned char)value)
            return (void *)at;
    return NULL;
}

/* Every access to memory is checked, so strings are read eight bytes at a time. */
typedef unsigned long long __attribute__((aligned(1), may_alias)) mrn_string_word;

/* The lowest set bit is the top bit of the word's first zero byte. 0 if it has none. */
static inline unsigned long long mrn_string_zeros(unsigned long long word) {
    return (word - 0x0101010101010101ULL) & ~word & 0x8080808080808080ULL;
}

/* Finds `value` or the terminator. Aligned words never cross the end of the memory. */
static inline const char *mrn_string_find(const char *text, unsigned char value) {
    size_t at = (size_t)text & ~(size_t)7;
    unsigned long long skipped = (1ULL << (size_t)text % 8 * 8) - 1, found;
    __asm__("" : "+r"(at)); /* the words may extend beyond the C object */
    for (;; at += 8, skipped = 0) {
        unsigned long long word = *(const mrn_string_word *)at;
        found = mrn_string_zeros(word | skipped) |
                mrn_string_zeros((word ^ value * 0x0101010101010101ULL) | skipped);
        if (found != 0)
            return (const char *)(at + (size_t)__builtin_ctzll(found) / 8);
    }
}

/* For mrn_copy: copies a short string and pads it with zeros, in one pass. Returns 0 if it cannot;
 * the string is then intact. */
#define MRN_STRING_COPY_PADDED
static inline int mrn_string_copy_padded(char *to, size_t room_bytes, const char *from) {
    size_t source = (size_t)from, at = 0;
    if (room_bytes < 8 || room_bytes > 72 ||
        source - (size_t)to + room_bytes - 1 < 2 * room_bytes - 1 ||
        source > __builtin_wasm_memory_size(0) * 65536 - room_bytes)
        return 0;
    const size_t last = room_bytes - 8; /* this word may overlap the one before it */
    unsigned long long word, zeros;
    __asm__("" : "+r"(source));
    *(mrn_string_word *)(to + last) = 0;
    for (; at < last; at += 8) {
        word = *(const mrn_string_word *)(source + at);
        zeros = mrn_string_zeros(word);
        if (zeros != 0)
            break;
        *(mrn_string_word *)(to + at) = word;
    }
    if (at >= last) {
        at = last;
        word = *(const mrn_string_word *)(source + at);
        zeros = mrn_string_zeros(word);
    }
    *(mrn_string_word *)(to + at) = word & (zeros ^ (zeros - 1));
#pragma nounroll
    while ((at += 8) < last)
        *(volatile mrn_string_word *)(to + at) = 0; /* cheaper than memory.fill */
    return zeros != 0;
}

MRN_STRING_FUNCTION size_t strlen(const char *text) {
    return (size_t)(mrn_string_find(text, 0) - text);
}

MRN_STRING_FUNCTION size_t strnlen(const char *text, size_t room_bytes) {
    size_t length_bytes = 0;
    while (length_bytes < room_bytes && text[length_bytes] != '\0')
        length_bytes++;
    return length_bytes;
}

MRN_STRING_FUNCTION int strncmp(const char *a, const char *b, size_t most_bytes) {
    for (; most_bytes > 0; most_bytes--, a++, b++)
        if (*a != *b || *a == '\0')
            return (int)(unsigned char)*a - (int)(unsigned char)*b;
    return 0;
}

MRN_STRING_FUNCTION int strcmp(const char *a, const char *b) {
    return strncmp(a, b, (size_t)-1);
}

MRN_STRING_FUNCTION char *strchr(const char *text, int value) {
    text = mrn_string_find(text, (unsigned char)value);
    return *text == (char)value ? (char *)text : NULL;
}

MRN_STRING_FUNCTION char *strrchr(const char *text, int value) {
    const char *last = NULL;
    do
        if (*text == (char)value)
            last = text;
    while (*text++ != '\0');
    return (char *)last;
}

MRN_STRING_FUNCTION char *strstr(const char *text, const char *part) {
    if (*part == '\0')
        return (char *)text;
    for (; (text = strchr(text, *part)) != NULL; text++) {
        size_t same = 1;
        while (part[same] != '\0' && text[same] == part[same])
            same++;
        if (part[same] == '\0')
            return (char *)text;
    }
    return NULL;
}

MRN_STRING_FUNCTION char *strncpy(char *restrict to, const char *restrict from, size_t room_bytes) {
    size_t length_bytes = strnlen(from, room_bytes);
    memcpy(to, from, length_bytes);
    memset(to + length_bytes, 0, room_bytes - length_bytes);
    return to;
}

MRN_STRING_FUNCTION char *strcpy(char *restrict to, const char *restrict from) {
    return (char *)memcpy(to, from, strlen(from) + 1);
}

#ifdef _GNU_SOURCE
void *memrchr(const void *in, int value, size_t length_bytes);
void *memmem(const void *in, size_t in_bytes, const void *part, size_t part_bytes);
#endif
char *stpcpy(char *restrict to, const char *restrict from);
char *strcat(char *restrict to, const char *restrict from);
char *strncat(char *restrict to, const char *restrict from, size_t most_bytes);
size_t strspn(const char *text, const char *accepted);
size_t strcspn(const char *text, const char *rejected);
char *strpbrk(const char *text, const char *wanted);
char *strtok(char *restrict text, const char *restrict delimiters);
char *strtok_r(char *restrict text, const char *restrict delimiters, char **restrict rest);

#endif
