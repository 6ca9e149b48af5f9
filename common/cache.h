/* cache: memory that is needed soon is asked for now, all lines at once. Any thread; any address,
 * for nothing is read or changed. */
#ifndef MAROON_CACHE_H
#define MAROON_CACHE_H

#include <stddef.h>
#include <stdint.h>

#define CACHE_LINE_BYTES 64

static inline void cache_fetch(const void *bytes, size_t length_bytes) {
    const uint8_t *first = bytes;
    size_t before = (uintptr_t)first % CACHE_LINE_BYTES;
    for (size_t at = 0; at < before + length_bytes; at += CACHE_LINE_BYTES)
        __builtin_prefetch(first - before + at);
}

#endif
