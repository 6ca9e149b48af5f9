/* json_read: parses a client's JSON into a Jansson tree without loss: numbers keep their digits,
 * and strings may contain U+0000. Duplicate keys are refused.
 *
 * Jansson has only signed 64-bit integers and doubles. A number that would lose digits is stored
 * as a string that starts with U+0000. A real string that starts with U+0000 gets a second one,
 * so it cannot pass for a number. Read this tree's strings and numbers only with the functions
 * below.
 *
 * A tree can take 80 times the size of its text, so the gateway reads bodies as tokens instead.
 * Threads: any. */
#ifndef MAROON_TRANSCODE_JSON_READ_H
#define MAROON_TRANSCODE_JSON_READ_H

#include <stdbool.h>
#include <stddef.h>

#include <jansson.h>

#include "transcode/json_tokens.h"

/* Returns NULL for invalid JSON, or if out of memory, with a message for the client in
 * `ret_error`. */
json_t *json_read(const char *text, size_t bytes, char *ret_error, size_t room_bytes);

/* Parses JSON that holds an application's values into an ordinary tree. Use it instead of json_loads, which refuses
 * U+0000 in a key and a whole number beyond 64 bits, and reads -0 as 0. NULL: `text` is NULL or invalid, or there is
 * no memory. */
json_t *json_read_plain(const char *text);

/* Returns the string's bytes, NUL-terminated, or NULL if the value is not a string. */
const char *json_read_string(const json_t *value, size_t *ret_bytes);

#define JSON_READ_NUMBER_BYTES 24

/* Returns the text of a quoted or unquoted number, formatting it in `room` if necessary. Returns
 * NULL if the value is neither a number nor a string. */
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
