/* buffer: a growing string, and allocation for the sink.
 *
 * Threads: any, each with its own buffers.
 * Errors: none. Without memory the process exits, which loses nothing: PostgreSQL has the cursor. */
#ifndef MAROON_SINK_BUFFER_H
#define MAROON_SINK_BUFFER_H

#include <stddef.h>

/* All zero is an empty buffer. */
struct buffer {
    char *data;
    size_t length, capacity;
};

/* As malloc, but the memory is zeroed and the result is never NULL. */
void *sink_allocate(size_t bytes);

/* Makes room for `bytes` more and a NUL, and returns the end of the contents. */
char *buffer_reserve(struct buffer *buffer, size_t bytes);

void buffer_add(struct buffer *buffer, const char *bytes, size_t count);
void buffer_add_text(struct buffer *buffer, const char *text);
void buffer_printf(struct buffer *buffer, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* The contents, terminated by a NUL. They are valid until the buffer changes. */
const char *buffer_text(struct buffer *buffer);

void buffer_free(struct buffer *buffer);

#endif
