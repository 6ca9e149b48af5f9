/* json_span: finds the members of a JSON object without building a tree.
 *
 * Rows are read with this instead of Jansson, which would round their numbers and refuses a map key
 * that contains U+0000. Only the structure is checked here; PostgreSQL checks each value.
 * Threads: any. Ownership: a span points into the caller's text. */
#ifndef MAROON_SINK_JSON_SPAN_H
#define MAROON_SINK_JSON_SPAN_H

#include <stdbool.h>
#include <stddef.h>

#include "common/buffer.h"

/* The text of one value; that of a string includes its quotes. `at` is NULL for an absent value. */
struct span {
    const char *at;
    size_t length;
};

struct span_members {
    const char *at, *end;
    bool malformed;
};

struct span_members span_members(struct span object);

/* Returns false after the last member, or with `malformed` set. */
bool span_next_member(struct span_members *members, struct span *ret_name, struct span *ret_value);

static inline bool span_is_string(struct span value) {
    return value.at != NULL && value.length >= 2 && value.at[0] == '"';
}

/* Whether the value is a string with these contents. */
bool span_equals(struct span value, const char *text);

/* Appends the contents of a string. U+0000 and unpaired surrogates become U+FFFD, and then it returns false. */
bool span_decode(struct span string, struct buffer *out);

#endif
