/* copy: memcpy without a call for the 8 to 64 bytes that most bodies and results have. Any thread. */
#ifndef MAROON_COPY_H
#define MAROON_COPY_H

#include <stddef.h>
#include <stdint.h>
#include <string.h>

/* Copies the first and the last `part_bytes`, which together must cover the length. */
static inline __attribute__((always_inline)) void
copy_ends(void *to, const void *from, size_t length_bytes, size_t part_bytes) {
    size_t last = length_bytes - part_bytes;
    memcpy(to, from, part_bytes);
    memcpy((uint8_t *)to + last, (const uint8_t *)from + last, part_bytes);
}

/* Like memcpy, but `from` may be NULL if the length is 0. */
static inline void copy_bytes(void *to, const void *from, size_t length_bytes) {
    if (length_bytes - 32 <= 32)
        copy_ends(to, from, length_bytes, 32);
    else if (length_bytes - 16 < 16)
        copy_ends(to, from, length_bytes, 16);
    else if (length_bytes - 8 < 8)
        copy_ends(to, from, length_bytes, 8);
    else if (length_bytes != 0)
        memcpy(to, from, length_bytes);
}

#endif
