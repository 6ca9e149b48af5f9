/* struct_copy: inline memcpy and memset for the few words that most rows and messages have.
 *
 * They copy one word at a time. The words have often just been stored separately, and a wider
 * load would stall on store forwarding. */
#ifndef MAROON_STRUCT_COPY_H
#define MAROON_STRUCT_COPY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

static inline uint64_t struct_load(const void *from, size_t word) {
    uint64_t value;
    memcpy(&value, (const uint8_t *)from + word * sizeof value, sizeof value);
    __asm__("" : "+r"(value)); /* keeps the compiler from merging adjacent loads */
    return value;
}

static inline void struct_store(void *to, size_t word, uint64_t value) {
    memcpy((uint8_t *)to + word * sizeof value, &value, sizeof value);
}

static inline void struct_copy(void *to, const void *from, size_t length_bytes) {
    uint64_t first, second, third;
    switch (length_bytes) {
    case 8: struct_store(to, 0, struct_load(from, 0)); return;
    case 16:
        first = struct_load(from, 0);
        second = struct_load(from, 1);
        struct_store(to, 0, first);
        struct_store(to, 1, second);
        return;
    case 24:
        first = struct_load(from, 0);
        second = struct_load(from, 1);
        third = struct_load(from, 2);
        struct_store(to, 0, first);
        struct_store(to, 1, second);
        struct_store(to, 2, third);
        return;
    default: memcpy(to, from, length_bytes); /* any other length */
    }
}

/* Zeroes whole words. Best for short lengths. */
static inline void struct_clear_words(void *to, size_t length_bytes) {
    for (size_t at = 0; at + sizeof(uint64_t) <= length_bytes; at += sizeof(uint64_t)) {
        uint64_t zero = 0;
        __asm__("" : "+r"(zero)); /* else compilers call memset */
        memcpy((uint8_t *)to + at, &zero, sizeof zero);
    }
}

/* Whether the bytes are equal. The length must be at least 8. */
static inline bool struct_same(const void *a, const void *b, size_t length_bytes) {
    const size_t last = length_bytes - sizeof(uint64_t);
    uint64_t one, other;
    for (size_t at = 0; at < last; at += sizeof one) {
        memcpy(&one, (const uint8_t *)a + at, sizeof one);
        memcpy(&other, (const uint8_t *)b + at, sizeof other);
        if (one != other)
            return false;
    }
    memcpy(&one, (const uint8_t *)a + last, sizeof one);
    memcpy(&other, (const uint8_t *)b + last, sizeof other);
    return one == other;
}

static inline void struct_clear(void *to, size_t length_bytes) {
    switch (length_bytes) {
    case 8: memset(to, 0, 8); return;
    case 16: memset(to, 0, 16); return;
    case 24: memset(to, 0, 24); return;
    default: memset(to, 0, length_bytes); /* any other length */
    }
}

#endif
