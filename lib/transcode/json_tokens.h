/* A JSON document as a flat array of tokens in document order. The elements of an array follow its
 * token, as do the alternating keys and values of an object. Small documents need no allocation.
 *
 * Threads: one at a time.
 * Ownership: call json_tokens_free after any constructor, even if it failed. Don't copy the struct. */
#ifndef MAROON_TRANSCODE_JSON_TOKENS_H
#define MAROON_TRANSCODE_JSON_TOKENS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define JSON_TOKENS_DEPTH_MAX 2048 /* for documents from clients and external services */

enum token_kind {
    TOKEN_NULL,
    TOKEN_FALSE,
    TOKEN_TRUE,
    TOKEN_NUMBER,
    TOKEN_STRING,
    TOKEN_ARRAY,
    TOKEN_OBJECT
};

struct token {
    /* Numbers and decoded strings, NUL-terminated; otherwise NULL. Keys have U+0000 and U+0001 escaped
     * as in a tree; see json_read_key. */
    const char *text;
    uint32_t length_bytes;
    uint32_t span; /* the number of tokens in this value, including this one */
    enum token_kind kind;
    bool has_nul;  /* a string that contains U+0000 */
    bool consumed; /* a key that its reader has handled; initially false */
};

struct json_tokens {
    struct token *tokens;
    char *text;
    size_t count, capacity, text_bytes;
    const char *error, *error_at; /* the first syntax error, and its position in `text`; or NULL */
    const char *duplicate;        /* a repeated key, in `text`; or NULL */
    struct token inline_tokens[160];
    char inline_text[2048];
};

/* Returns false if the text is not strict JSON or is nested deeper than `depth_max`, or if memory runs
 * out. Skips a byte order mark. A repeated key only sets `duplicate`. */
bool json_tokens_parse(struct json_tokens *ret, const char *text, size_t length_bytes,
                       int depth_max);

/* The same, but refuses a repeated key, and explains a refusal for the client. Time and memory are
 * linear in the length, whether or not the text is valid. Returns 0, MALFORMED or NO_MEMORY. */
int json_tokens_read(struct json_tokens *ret, const char *text, size_t length_bytes,
                     char *ret_error, size_t error_bytes);

/* Makes an empty document with this capacity. False: out of memory. */
bool json_tokens_reserve(struct json_tokens *ret, size_t count, size_t text_bytes);

void json_tokens_free(struct json_tokens *tokens);

/* Inserts tokens, whose texts must outlive the document. The caller adjusts the spans of the
 * containers around them. Both functions may move the array, and return false without memory. */
bool json_tokens_insert(struct json_tokens *all, size_t index, const struct token *tokens,
                        size_t count);
/* Makes the document the only member of an object. */
bool json_tokens_wrap(struct json_tokens *all, const char *key);

/* Returns the value of the last member with this key. NULL if there is none, or if `object` is NULL or not an object. */
struct token *token_member(struct token *object, const char *key);

/* Returns the text of a string. NULL if `value` is NULL or not a string. */
static inline const char *token_string(const struct token *value) {
    return value && value->kind == TOKEN_STRING ? value->text : NULL;
}

/* Takes one byte from the text of a key, and undoes the escape of U+0000 and U+0001. */
static inline char token_key_next(const char **at) {
    const char c = *(*at)++;
    return (char)(c == 1 ? *(*at)++ - '0' : c);
}

/* The token that follows a value and its children. */
static inline struct token *token_after(struct token *value) {
    return value + value->span;
}

/* The text of a string without U+0000, or NULL for any other value. */
static inline const char *token_c_string(const struct token *value) {
    return value->kind == TOKEN_STRING && !value->has_nul ? value->text : NULL;
}

#endif
