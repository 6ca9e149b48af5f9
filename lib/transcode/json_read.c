#include "transcode/json_read.h"

#include <errno.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PLAIN_DIGITS_MAX 18 /* any such number fits jansson's integers */

/* ---- from tokens ---- */

static bool is_plain(const char *number, size_t length) {
    bool negative = *number == '-';
    for (size_t i = negative; i < length; i++)
        if (number[i] < '0' || number[i] > '9')
            return false;
    return length - negative <= PLAIN_DIGITS_MAX && !(negative && number[1] == '0');
}

static json_t *make_marked(const char *text, size_t length_bytes) {
    char *marked = calloc(1, length_bytes + 1);
    if (!marked)
        return NULL;
    memcpy(marked + 1, text, length_bytes);
    json_t *value = json_stringn(marked, length_bytes + 1);
    free(marked);
    return value;
}

static json_t *make_tree(struct token *value) {
    switch (value->kind) {
    case TOKEN_NULL: return json_null();
    case TOKEN_FALSE: return json_false();
    case TOKEN_TRUE: return json_true();
    case TOKEN_STRING: return json_read_make_string(value->text, value->length_bytes);
    case TOKEN_NUMBER:
        return is_plain(value->text, value->length_bytes)
                   ? json_integer(strtoll(value->text, NULL, 10))
                   : make_marked(value->text, value->length_bytes);
    case TOKEN_ARRAY:
    case TOKEN_OBJECT: break;
    }
    const bool is_object = value->kind == TOKEN_OBJECT;
    json_t *tree = is_object ? json_object() : json_array();
    for (struct token *at = value + 1; at < token_after(value); at = token_after(at + is_object))
        if (is_object ? json_object_set_new_nocheck(tree, at->text, make_tree(at + 1))
                      : json_array_append_new(tree, make_tree(at))) {
            json_decref(tree);
            return NULL;
        }
    return tree;
}

json_t *json_read(const char *text, size_t bytes, char *ret_error, size_t room_bytes) {
    struct json_tokens all;
    json_t *tree = NULL;
    if (!json_tokens_read(&all, text, bytes, ret_error, room_bytes) &&
        !(tree = make_tree(all.tokens)))
        snprintf(ret_error, room_bytes, "no memory for the body");
    json_tokens_free(&all);
    return tree;
}

/* ---- ordinary trees ---- */

static json_t *make_plain_number(const char *text) {
    char *end;
    errno = 0;
    const long long integer = strtoll(text, &end, 10);
    const bool is_integer = errno == 0 && *end == '\0' && strcmp(text, "-0") != 0;
    return is_integer ? json_integer(integer) : json_real(strtod(text, NULL));
}

/* Takes the reference to `value`. */
static bool set_member(json_t *object, const struct token *key, json_t *value) {
    char *name = malloc(key->length_bytes + 1);
    size_t name_bytes = 0;
    for (const char *at = key->text; name && *at;)
        name[name_bytes++] = token_key_next(&at);
    const bool is_set = json_object_setn_new(object, name, name_bytes, value) == 0;
    free(name);
    return is_set;
}

/* NOLINTNEXTLINE(misc-no-recursion): JSON_TOKENS_DEPTH_MAX */
static json_t *make_plain_tree(struct token *value) {
    if (value->kind == TOKEN_STRING)
        return json_stringn(value->text, value->length_bytes);
    if (value->kind == TOKEN_NUMBER)
        return make_plain_number(value->text);
    if (value->kind != TOKEN_ARRAY && value->kind != TOKEN_OBJECT)
        return make_tree(value);

    const bool is_object = value->kind == TOKEN_OBJECT;
    json_t *tree = is_object ? json_object() : json_array();
    for (struct token *at = value + 1; at < token_after(value); at = token_after(at + is_object)) {
        const bool is_added = is_object ? set_member(tree, at, make_plain_tree(at + 1))
                                        : json_array_append_new(tree, make_plain_tree(at)) == 0;
        if (!is_added) {
            json_decref(tree);
            return NULL;
        }
    }
    return tree;
}

json_t *json_read_plain(const char *text) {
    struct json_tokens all;
    if (!text)
        return NULL;
    const bool is_valid = json_tokens_parse(&all, text, strlen(text), JSON_TOKENS_DEPTH_MAX);
    json_t *tree = is_valid ? make_plain_tree(all.tokens) : NULL;
    json_tokens_free(&all);
    return tree;
}

/* ---- the tree ---- */

/* A string's bytes as the parser has them, without the mark. */
static const char *unmarked(const json_t *value, size_t *ret_bytes, bool *ret_number) {
    const char *text = json_string_value(value);
    if (!text)
        return NULL;
    *ret_bytes = json_string_length(value);
    bool marked = *ret_bytes && !*text;
    *ret_number = marked && text[1];
    *ret_bytes -= marked;
    return text + marked;
}

const char *json_read_string(const json_t *value, size_t *ret_bytes) {
    bool number;
    const char *text = unmarked(value, ret_bytes, &number);
    return text && !number ? text : NULL;
}

json_t *json_read_key(const char *key) {
    char *text = malloc(strlen(key) + 2);
    size_t bytes = 0;
    if (!text)
        return NULL;
    if (key[0] == 1 && key[1] == '0')
        text[bytes++] = '\0'; /* the mark */
    for (; *key; key++)
        text[bytes++] = *key == 1 && key[1] ? (char)(*++key - '0') : *key;
    json_t *value = json_stringn(text, bytes);
    free(text);
    return value;
}

json_t *json_read_make_string(const char *text, size_t length_bytes) {
    return !length_bytes || *text ? json_stringn(text, length_bytes)
                                  : make_marked(text, length_bytes);
}

const char *json_read_number(const json_t *value, char room[JSON_READ_NUMBER_BYTES]) {
    if (json_is_integer(value)) {
        snprintf(room, JSON_READ_NUMBER_BYTES, "%lld", (long long)json_integer_value(value));
        return room;
    }
    size_t bytes;
    bool number;
    const char *text = unmarked(value, &bytes, &number);
    return text && strlen(text) == bytes ? text : NULL;
}

/* ---- to tokens ---- */

struct token token_from_tree(const json_t *value, char digits[JSON_READ_NUMBER_BYTES]) {
    size_t length_bytes = 0;
    const char *string = json_read_string(value, &length_bytes);
    struct token token = {.text = string ? string : json_read_number(value, digits), .span = 1};
    token.kind = string                  ? TOKEN_STRING
                 : token.text            ? TOKEN_NUMBER
                 : json_is_object(value) ? TOKEN_OBJECT
                 : json_is_array(value)  ? TOKEN_ARRAY
                 : json_is_true(value)   ? TOKEN_TRUE
                 : json_is_false(value)  ? TOKEN_FALSE
                                         : TOKEN_NULL;
    token.length_bytes = (uint32_t)(token.text && !string ? strlen(token.text) : length_bytes);
    token.has_nul = string && strlen(string) != length_bytes;
    return token;
}

static size_t count_tokens(json_t *value) {
    size_t count = 1;
    for (size_t i = 0; i < json_array_size(value); i++)
        count += count_tokens(json_array_get(value, i));
    for (void *it = json_object_iter(value); it; it = json_object_iter_next(value, it))
        count += 1 + count_tokens(json_object_iter_value(it));
    return count;
}

static void append_tree(struct json_tokens *all, json_t *value) {
    const size_t index = all->count++;
    all->tokens[index] = token_from_tree(value, all->text + index * JSON_READ_NUMBER_BYTES);
    for (size_t i = 0; i < json_array_size(value); i++)
        append_tree(all, json_array_get(value, i));
    for (void *it = json_object_iter(value); it; it = json_object_iter_next(value, it)) {
        const char *key = json_object_iter_key(it);
        all->tokens[all->count++] = (struct token){
            .text = key, .length_bytes = (uint32_t)strlen(key), .span = 1, .kind = TOKEN_STRING};
        append_tree(all, json_object_iter_value(it));
    }
    all->tokens[index].span = (uint32_t)(all->count - index);
}

bool json_tokens_from_tree(struct json_tokens *ret, json_t *tree) {
    const size_t count = count_tokens(tree);
    if (!json_tokens_reserve(ret, count, count * JSON_READ_NUMBER_BYTES))
        return false;
    append_tree(ret, tree);
    return true;
}
