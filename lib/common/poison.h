/* poison: tells AddressSanitizer about the memory that our arenas and pools hand out.
 *
 * An allocator poisons what is released, and unpoisons what it hands out. A pool may leave the header
 * of a free element readable. In other builds, these functions do nothing.
 *
 * Threads: the one that owns the memory. Threads must not share an aligned word of 8 bytes. */
#ifndef MAROON_COMMON_POISON_H
#define MAROON_COMMON_POISON_H

#include <stddef.h>
#include <stdint.h>

#ifdef __SANITIZE_ADDRESS__
#    include <sanitizer/asan_interface.h>
#    include <string.h>
#    include <sys/mman.h>

#    define POISON_ENABLED 1
#    define POISON_FILL_BYTE 0xdb
#    define POISON_FILL_MAX_BYTES 4096

#    define poison(at, length_bytes) __asan_poison_memory_region(at, length_bytes)
#    define unpoison(at, length_bytes) __asan_unpoison_memory_region(at, length_bytes)

/* Poisons an arena from one offset to another. The next allocation makes those bytes accessible
 * again, so the first of them are also overwritten: a stale pointer then gives a wrong result. */
static inline void poison_arena(uint8_t *arena, size_t from, size_t to) {
    if (from >= to)
        return;
    const size_t fill_bytes = to - from < POISON_FILL_MAX_BYTES ? to - from : POISON_FILL_MAX_BYTES;
    unpoison(arena + from, fill_bytes);
    memset(arena + from, POISON_FILL_BYTE, fill_bytes);
    poison(arena + from, to - from);
}

/* Call this before munmap, or the next mapping at that address inherits the poison. It discards the
 * shadow pages instead of writing them, because mappings can have gigabytes. */
static inline void unpoison_mapping(void *at, size_t length_bytes) {
    size_t scale, offset;
    __asan_get_shadow_mapping(&scale, &offset);
    const size_t unit_bytes = (size_t)65536 << scale; /* whole shadow pages, of any size */
    const size_t head_bytes = -(uintptr_t)at % unit_bytes;
    if (length_bytes <= head_bytes) {
        unpoison(at, length_bytes);
        return;
    }

    const size_t tail_bytes = (length_bytes - head_bytes) % unit_bytes;
    unpoison(at, head_bytes);
    unpoison((uint8_t *)at + length_bytes - tail_bytes, tail_bytes);
    (void)madvise((void *)((((uintptr_t)at + head_bytes) >> scale) + offset),
                  (length_bytes - head_bytes - tail_bytes) >> scale, MADV_DONTNEED);
}
#else
#    define POISON_ENABLED 0
#    define poison(at, length_bytes) ((void)(at), (void)(length_bytes))
#    define unpoison(at, length_bytes) ((void)(at), (void)(length_bytes))
#    define poison_arena(arena, from, to) ((void)(arena), (void)(from), (void)(to))
#    define unpoison_mapping(at, length_bytes) ((void)(at), (void)(length_bytes))
#endif

/* Poisons a struct from this member to its end. */
#define POISON_FROM(element, member) \
    poison(&(element)->member, sizeof *(element) - offsetof(__typeof__(*(element)), member))

#endif
