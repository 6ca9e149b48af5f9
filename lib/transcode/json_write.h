/* json_write: appends JSON values to a buffer. A string that is not UTF-8 sets its `failed` flag.
 *
 * Threads: one at a time. */
#ifndef MAROON_TRANSCODE_JSON_WRITE_H
#define MAROON_TRANSCODE_JSON_WRITE_H

#include <stdlib.h>

#include "common/buffer.h"

/* Starts with room for a typical message. A zeroed struct is valid too. */
static inline void json_write_begin(struct buffer *w) {
    enum { INITIAL_BYTES = 256 };
    w->text = malloc(INITIAL_BYTES);
    w->length_bytes = 0;
    w->capacity_bytes = w->text ? INITIAL_BYTES : 0;
    w->failed = !w->text;
}

void json_write_integer(struct buffer *w, uint64_t magnitude, bool negative, bool quoted);

/* Quoted, with escapes. */
void json_write_string(struct buffer *w, const char *text, size_t bytes);
void json_write_base64(struct buffer *w, const void *data, size_t bytes);

/* The shortest number that reads as the same value; a string for those that JSON lacks. */
void json_write_double(struct buffer *w, double value);
void json_write_float(struct buffer *w, float value);

/* Writes a parsed value (json_tokens.h). Numbers keep their digits. */
struct token;
void json_write_tokens(struct buffer *w, const struct token *value);

/* The text, NUL-terminated and the caller's; NULL after a failure. */
char *json_write_end(struct buffer *w);

#endif
