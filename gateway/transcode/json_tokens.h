/* A JSON document as a flat array of tokens in document order. The elements of an array follow its
 * token, as do the alternating keys and values of an object. Small documents need no allocation.
 *
 * Threads: one at a time.
 * Ownership: call json_tokens_free after either constructor, even if it failed. Don't copy the struct. */
#ifndef MAROON_TRANSCODE_JSON_TOKENS_H
#define MAROON_TRANSCODE_JSON_TOKENS_H

#include <stdint.h>

#include "gateway/transcode/json_read.h"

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
    size_t count, capacity;
    struct token inline_tokens[160];
    char inline_text[2048];
};

/* Returns false if the text is not strict JSON, repeats a key or is nested more than 64 deep, or if
 * memory runs out. json_read has the last word on such text, and explains what is wrong with it. */
bool json_tokens_parse(struct json_tokens *ret, const char *text, size_t length_bytes);

/* The tokens point into the tree, which follows json_read's conventions. False: out of memory. */
bool json_tokens_from_tree(struct json_tokens *ret, json_t *tree);

void json_tokens_free(struct json_tokens *tokens);

/* The token of one value of a tree, without its children. It may point into `digits`. */
struct token token_from_tree(const json_t *value, char digits[JSON_READ_NUMBER_BYTES]);

/* The token that follows a value and its children. */
static inline struct token *token_after(struct token *value) {
    return value + value->span;
}

/* The text of a string without U+0000, or NULL for any other value. */
static inline const char *token_c_string(const struct token *value) {
    return value->kind == TOKEN_STRING && !value->has_nul ? value->text : NULL;
}

#endif
