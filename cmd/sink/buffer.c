#include "sink/buffer.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/log.h"

static void *checked(void *memory, size_t bytes) {
    if (memory == NULL) {
        mrn_log_error("out_of_memory", "bytes=%zu", bytes);
        _exit(1);
    }
    return memory;
}

void *sink_allocate(size_t bytes) {
    return checked(calloc(1, bytes > 0 ? bytes : 1), bytes);
}

char *buffer_reserve(struct buffer *buffer, size_t bytes) {
    size_t needed = buffer->length + bytes + 1;
    if (buffer->data == NULL || needed > buffer->capacity) {
        buffer->capacity = needed + needed / 2 + 256;
        buffer->data = checked(realloc(buffer->data, buffer->capacity), buffer->capacity);
    }
    return buffer->data + buffer->length;
}

void buffer_add(struct buffer *buffer, const char *bytes, size_t count) {
    memcpy(buffer_reserve(buffer, count), bytes, count);
    buffer->length += count;
}

void buffer_add_text(struct buffer *buffer, const char *text) {
    buffer_add(buffer, text, strlen(text));
}

void buffer_printf(struct buffer *buffer, const char *format, ...) {
    char *text = NULL;
    va_list arguments;
    va_start(arguments, format);
    int length = vasprintf(&text, format, arguments);
    va_end(arguments);
    buffer_add(buffer, checked(length < 0 ? NULL : text, 0), (size_t)length);
    free(text);
}

const char *buffer_text(struct buffer *buffer) {
    *buffer_reserve(buffer, 0) = '\0';
    return buffer->data;
}

void buffer_free(struct buffer *buffer) {
    free(buffer->data);
    *buffer = (struct buffer){0};
}
