/* buffer: a string of bytes that grows. All zeros is an empty buffer.
 *
 * Threads: one at a time for each buffer.
 * Ownership: call buffer_free, or take `bytes` and free it. Growing may move the contents.
 * Errors: `failed` is set when memory runs out, and stays set. The contents are then incomplete, so a
 * writer can append many pieces and check once. A writer may set it for its own errors too. */
#ifndef MAROON_COMMON_BUFFER_H
#define MAROON_COMMON_BUFFER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

struct buffer {
    union { /* NULL before the first write */
        uint8_t *bytes;
        char *text; /* not terminated: see buffer_text */
    };
    size_t length_bytes, capacity_bytes;
    bool failed;
};

/* Replaces realloc for all buffers; call it before starting threads. A program whose function exits
 * instead of returning NULL does not need to check for failures. */
void buffer_set_allocator(void *(*reallocate)(void *memory, size_t size_bytes));

/* The slow path of buffer_reserve. */
__attribute__((cold)) void *buffer_grow(struct buffer *buffer, size_t more_bytes);

/* Makes room for `more_bytes` and a NUL, and returns the end of the contents, or NULL. The caller adds
 * what it writes to `length_bytes`. */
static inline void *buffer_reserve(struct buffer *buffer, size_t more_bytes) {
    return buffer->capacity_bytes - buffer->length_bytes > more_bytes
               ? buffer->bytes + buffer->length_bytes
               : buffer_grow(buffer, more_bytes);
}

/* `bytes` may be NULL if the length is 0. */
static inline void buffer_add(struct buffer *buffer, const void *bytes, size_t length_bytes) {
    void *end = buffer_reserve(buffer, length_bytes);
    if (!end || !length_bytes)
        return;
    buffer->length_bytes += length_bytes;
    memcpy(end, bytes, length_bytes);
}

static inline void buffer_add_text(struct buffer *buffer, const char *text) {
    buffer_add(buffer, text, strlen(text));
}

void buffer_printf(struct buffer *buffer, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Returns the contents, followed by a NUL that the length does not count. Returns "" after a failure. */
const char *buffer_text(struct buffer *buffer);

/* Leaves an empty buffer. */
void buffer_free(struct buffer *buffer);

#endif
