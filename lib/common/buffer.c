#include "common/buffer.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#define SLACK_BYTES 256

static void *(*allocator)(void *memory, size_t size_bytes) = realloc;

void buffer_set_allocator(void *(*reallocate)(void *memory, size_t size_bytes)) {
    allocator = reallocate;
}

void *buffer_grow(struct buffer *buffer, size_t more_bytes) {
    assert(buffer->length_bytes <= buffer->capacity_bytes);
    size_t capacity_bytes = buffer->capacity_bytes + buffer->capacity_bytes / 2 + SLACK_BYTES;
    if (__builtin_add_overflow(capacity_bytes, more_bytes, &capacity_bytes))
        capacity_bytes = SIZE_MAX;
    uint8_t *bytes = buffer->failed ? NULL : allocator(buffer->bytes, capacity_bytes);
    buffer->failed = !bytes;
    if (!bytes)
        return NULL;
    buffer->bytes = bytes;
    buffer->capacity_bytes = capacity_bytes;
    return bytes + buffer->length_bytes;
}

void buffer_printf(struct buffer *buffer, const char *format, ...) {
    size_t length_bytes = 0;
    for (char *end; (end = buffer_reserve(buffer, length_bytes));) { /* at most twice */
        const size_t room_bytes = buffer->capacity_bytes - buffer->length_bytes;
        va_list arguments;
        va_start(arguments, format);
        length_bytes = (size_t)vsnprintf(end, room_bytes, format, arguments);
        va_end(arguments);
        if (length_bytes < room_bytes) {
            buffer->length_bytes += length_bytes;
            return;
        }
    }
}

const char *buffer_text(struct buffer *buffer) {
    char *end = buffer_reserve(buffer, 0);
    if (!end || buffer->failed)
        return "";
    *end = '\0';
    return buffer->text;
}

void buffer_free(struct buffer *buffer) {
    free(buffer->bytes);
    *buffer = (struct buffer){0};
}
