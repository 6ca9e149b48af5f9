/* json_read: a client's text as jansson's tree of values, with nothing lost on the way: numbers
 * keep their digits and strings may hold U+0000. A key of an object given twice is refused.
 *
 * How: jansson's integers have 63 bits and its other numbers are doubles. What they would lose is
 * handed to it as a string that begins with U+0000, and a client's string that begins so gets
 * another one: no string can pass for a number. Hence strings and numbers of this tree are read by
 * the functions below only.
 *
 * A tree can take 80 times the size of its text, so the gateway reads bodies as tokens instead.
 * Threads: any. */
#ifndef MAROON_TRANSCODE_JSON_READ_H
#define MAROON_TRANSCODE_JSON_READ_H

#include <stdbool.h>
#include <stddef.h>

#include <jansson.h>

#include "transcode/json_tokens.h"

/* NULL: no JSON, or no memory; why is in `ret_error` (room_bytes), for the client. */
json_t *json_read(const char *text, size_t bytes, char *ret_error, size_t room_bytes);

/* The string's bytes (and a NUL after them); NULL: it is no string. */
const char *json_read_string(const json_t *value, size_t *ret_bytes);

#define JSON_READ_NUMBER_BYTES 24

/* The number's text, NUL-terminated, unquoted or quoted; NULL: it is neither number nor string.
 * `room` is for numbers that have none. */
const char *json_read_number(const json_t *value, char room[JSON_READ_NUMBER_BYTES]);

/* An object's key as a string value, which the caller releases. Keys in the tree have U+0000 and U+0001
 * escaped. NULL: no memory. */
json_t *json_read_key(const char *key);

/* A string value of the tree with these bytes, which the caller releases. NULL: they are not UTF-8, or there is no memory. */
json_t *json_read_make_string(const char *text, size_t length_bytes);

/* The tokens point into the tree. False: out of memory. */
bool json_tokens_from_tree(struct json_tokens *ret, json_t *tree);

/* The token of one value of a tree, without its children. It may point into `digits`. */
struct token token_from_tree(const json_t *value, char digits[JSON_READ_NUMBER_BYTES]);

#endif
