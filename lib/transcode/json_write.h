/* json_write: JSON text piece by piece, in memory that grows. A failure (no memory, a text that is
 * not UTF-8) is kept and told at the end.
 *
 * Threads: one at a time. */
#ifndef MAROON_TRANSCODE_JSON_WRITE_H
#define MAROON_TRANSCODE_JSON_WRITE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

struct json_write {
    char *text;
    size_t bytes, room;
    bool failed;
};

/* Starts with room for a typical message. A zeroed struct is valid too. */
static inline void json_write_begin(struct json_write *w) {
    enum { INITIAL_BYTES = 256 };
    char *text = malloc(INITIAL_BYTES);
    *w = (struct json_write){.text = text, .room = text ? INITIAL_BYTES : 0, .failed = !text};
}

/* The slow part of json_write_reserve. */
__attribute__((cold)) char *json_write_grow(struct json_write *w, size_t bytes);

/* Returns room for so many more bytes, or NULL if memory runs out. The caller adds what it uses to
 * w->bytes. */
static inline char *json_write_reserve(struct json_write *w, size_t bytes) {
    return w->room - w->bytes > bytes ? w->text + w->bytes : json_write_grow(w, bytes);
}

/* As it stands. */
static inline void json_write_bytes(struct json_write *w, const char *text, size_t bytes) {
    char *to = json_write_reserve(w, bytes);
    if (!to)
        return;
    w->bytes += bytes;
    memcpy(to, text, bytes);
}

static inline void json_write_text(struct json_write *w, const char *text) {
    json_write_bytes(w, text, strlen(text));
}

void json_write_integer(struct json_write *w, uint64_t magnitude, bool negative, bool quoted);

/* Quoted, with escapes. */
void json_write_string(struct json_write *w, const char *text, size_t bytes);
void json_write_base64(struct json_write *w, const void *data, size_t bytes);

/* The shortest number that reads as the same value; a string for those that JSON lacks. */
void json_write_double(struct json_write *w, double value);
void json_write_float(struct json_write *w, float value);

/* The text, NUL-terminated and the caller's; NULL after a failure. */
char *json_write_end(struct json_write *w);

#endif
