/* cache: prefetches memory that will soon be needed. Any thread; any address is safe, because
 * nothing is read or written. */
#ifndef MAROON_CACHE_H
#define MAROON_CACHE_H

#include <stddef.h>
#include <stdint.h>

#define CACHE_LINE_BYTES 64

/* `line` is the start of a cache line, and the length is at least 1. */
static inline void cache_fetch_lines(const void *line, size_t length_bytes) {
    size_t at = 0;
    do
        __builtin_prefetch((const uint8_t *)line + at);
    while ((at += CACHE_LINE_BYTES) < length_bytes);
}

static inline void cache_fetch(const void *bytes, size_t length_bytes) {
    size_t before = (uintptr_t)bytes % CACHE_LINE_BYTES;
    cache_fetch_lines((const uint8_t *)bytes - before, before + length_bytes);
}

#endif
