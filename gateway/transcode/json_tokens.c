#include "gateway/transcode/json_tokens.h"

#include <stdlib.h>

#include "gateway/transcode/json_scan.h"
#include "gateway/transcode/number.h"

#define DEPTH_MAX 64
#define PADDING_BYTES 16 /* zeros after the text, so that looking ahead needs no bounds check */
#define PAIRWISE_KEYS_MAX 24

static bool init(struct json_tokens *all, size_t text_bytes) {
    all->tokens = all->inline_tokens;
    all->count = 0;
    all->capacity = sizeof all->inline_tokens / sizeof all->inline_tokens[0];
    all->text = text_bytes <= sizeof all->inline_text ? all->inline_text
                : text_bytes <= UINT32_MAX            ? malloc(text_bytes)
                                                      : NULL;
    return all->text != NULL;
}

void json_tokens_free(struct json_tokens *tokens) {
    if (tokens->tokens != tokens->inline_tokens)
        free(tokens->tokens);
    if (tokens->text != tokens->inline_text)
        free(tokens->text);
}

__attribute__((noinline)) static bool grow(struct json_tokens *all, size_t capacity) {
    const bool is_inline = all->tokens == all->inline_tokens;
    struct token *tokens = reallocarray(is_inline ? NULL : all->tokens, capacity, sizeof *tokens);
    if (!tokens)
        return false;
    if (is_inline)
        memcpy(tokens, all->inline_tokens, all->count * sizeof *tokens);
    all->tokens = tokens;
    all->capacity = capacity;
    return true;
}

/* The result is valid until the next call. */
static inline struct token *append(struct json_tokens *all) {
    if (all->count == all->capacity && !grow(all, 2 * all->capacity))
        return NULL;
    struct token *token = &all->tokens[all->count++];
    *token = (struct token){.span = 1};
    return token;
}

/* ---- strings ----
 * They are decoded in place. Each parse function returns the position after what it read, or NULL. */

static char *parse_code_unit(char *at, uint32_t *ret) {
    if (at[0] != '\\' || at[1] != 'u')
        return NULL;
    *ret = 0;
    for (int i = 2; i < 6; i++) {
        const uint32_t digit = (uint32_t)(at[i] - '0'), letter = (uint32_t)((at[i] | 32) - 'a');
        if (digit > 9 && letter > 5)
            return NULL;
        *ret = *ret << 4 | (digit <= 9 ? digit : letter + 10);
    }
    return at + 6;
}

static char *parse_escape(char *at, uint32_t *ret_code_point) {
    static const uint8_t SHORT[256] = {['"'] = '"',  ['\\'] = '\\', ['/'] = '/',  ['b'] = '\b',
                                       ['f'] = '\f', ['n'] = '\n',  ['r'] = '\r', ['t'] = '\t'};
    *ret_code_point = SHORT[(uint8_t)at[1]];
    if (*ret_code_point)
        return at + 2;
    at = parse_code_unit(at, ret_code_point);
    if (!at || *ret_code_point < 0xd800 || *ret_code_point > 0xdfff)
        return at;
    uint32_t low = 0;
    at = parse_code_unit(at, &low);
    if (*ret_code_point >= 0xdc00 || low < 0xdc00 || low > 0xdfff)
        return NULL;
    *ret_code_point = 0x10000 + ((*ret_code_point & 0x3ff) << 10 | (low & 0x3ff));
    return at;
}

static char *put_utf8(char *to, uint32_t code_point) {
    static const uint8_t LEAD[] = {0, 0xc0, 0xe0, 0xf0};
    if (code_point < 0x80) {
        *to = (char)code_point;
        return to + 1;
    }
    int trailing = 1 + (code_point >= 0x800) + (code_point >= 0x10000);
    *to++ = (char)(LEAD[trailing] | code_point >> 6 * trailing);
    while (trailing--)
        *to++ = (char)(0x80 | (code_point >> 6 * trailing & 0x3f));
    return to;
}

/* Continues a string at its first escape or non-ASCII character. */
static char *parse_string_rest(char *at, const char *end, bool is_key, struct token *token) {
    char *to = at;
    for (uint32_t code_point;; to = put_utf8(to, code_point)) {
        const size_t literal_bytes = json_scan_literal(at, end);
        if (to != at)
            memmove(to, at, literal_bytes);
        to += literal_bytes;
        at += literal_bytes;
        if (*at == '"')
            break;
        at = *at == '\\' ? parse_escape(at, &code_point) : NULL;
        if (!at)
            return NULL;
        if (is_key && code_point <= 1) {
            *to++ = 1;
            code_point += '0';
        }
        token->has_nul |= !code_point;
    }
    token->length_bytes = (uint32_t)(to - token->text);
    *to = '\0';
    return at + 1;
}

static inline char *parse_string(char *at, const char *end, bool is_key, struct token *token) {
    token->kind = TOKEN_STRING;
    token->text = ++at;
    token->length_bytes = (uint32_t)(json_scan_ascii(at, end) - at);
    at += token->length_bytes;
    if (*at != '"')
        return parse_string_rest(at, end, is_key, token);
    *at = '\0';
    return at + 1;
}

/* ---- duplicate keys ---- */

/* Equal keys have the same bit. */
static uint64_t key_bit(const struct token *key) {
    const uint8_t *text = (const uint8_t *)key->text;
    const uint32_t length = key->length_bytes;
    return UINT64_C(1) << (length * 9 + text[0] * 3U + text[length - (length > 0)]) % 64;
}

static int compare_texts(const void *a, const void *b) {
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

static bool keys_are_unique(struct token *object, size_t count) {
    struct token *key = object + 1;
    if (count <= PAIRWISE_KEYS_MAX) {
        for (; key < token_after(object); key = token_after(key + 1))
            for (struct token *other = object + 1; other < key; other = token_after(other + 1))
                if (other->length_bytes == key->length_bytes && !strcmp(other->text, key->text))
                    return false;
        return true;
    }
    const char **keys = calloc(count, sizeof *keys);
    if (!keys)
        return false;
    for (size_t i = 0; i < count; i++, key = token_after(key + 1))
        keys[i] = key->text;
    qsort(keys, count, sizeof *keys, compare_texts);
    bool unique = true;
    for (size_t i = 1; i < count && unique; i++)
        unique = strcmp(keys[i - 1], keys[i]) != 0;
    free(keys);
    return unique;
}

/* ---- values ---- */

static inline char *skip_space(char *at) {
    while (*at <= ' ' && (*at == ' ' || *at == '\n' || *at == '\t' || *at == '\r'))
        at++;
    return at;
}

static char *parse_container(struct json_tokens *all, char *at, const char *end, int depth);

__attribute__((always_inline)) static inline char *parse_value(struct json_tokens *all, char *at,
                                                               const char *end, int depth) {
    struct token *token = append(all);
    if (!token)
        return NULL;
    switch (*at) {
    case '"': return parse_string(at, end, false, token);
    case '{':
    case '[': return depth < DEPTH_MAX ? parse_container(all, at, end, depth + 1) : NULL;
    case 'n': token->kind = TOKEN_NULL; return !memcmp(at, "null", 4) ? at + 4 : NULL;
    case 't': token->kind = TOKEN_TRUE; return !memcmp(at, "true", 4) ? at + 4 : NULL;
    case 'f': token->kind = TOKEN_FALSE; return !memcmp(at, "false", 5) ? at + 5 : NULL;
    default: /* any other character */
        token->kind = TOKEN_NUMBER;
        token->text = at;
        token->length_bytes = (uint32_t)number_length(at, end);
        return token->length_bytes ? at + token->length_bytes : NULL;
    }
}

/* Fills in the last token, and appends its children. */
static char *parse_container(struct json_tokens *all, char *at, const char *end, int depth) {
    const size_t index = all->count - 1;
    const bool is_object = *at == '{';
    const char closer = is_object ? '}' : ']';
    uint64_t key_bits = 0;
    size_t key_count = 0;
    all->tokens[index].kind = is_object ? TOKEN_OBJECT : TOKEN_ARRAY;
    at = skip_space(at + 1);
    if (*at == closer)
        return at + 1;
    for (;; at = skip_space(at)) {
        if (is_object) {
            struct token *key = append(all);
            at = key && *at == '"' ? parse_string(at, end, true, key) : NULL;
            if (!at || *(at = skip_space(at)) != ':')
                return NULL;
            at = skip_space(at + 1);
            key_bits |= key_bit(key);
            key_count++;
        }
        char *value_end = parse_value(all, at, end, depth);
        if (!value_end)
            return NULL;
        at = skip_space(value_end);
        const char delimiter = *at++;
        *value_end = '\0'; /* terminates a number */
        if (delimiter == closer)
            break;
        if (delimiter != ',')
            return NULL;
    }
    all->tokens[index].span = (uint32_t)(all->count - index);
    if ((size_t)__builtin_popcountll(key_bits) == key_count)
        return at;
    return keys_are_unique(&all->tokens[index], key_count) ? at : NULL;
}

bool json_tokens_parse(struct json_tokens *ret, const char *text, size_t length_bytes) {
    if (!init(ret, length_bytes + PADDING_BYTES) || !length_bytes)
        return false;
    char *end = mempcpy(ret->text, text, length_bytes);
    memset(end, 0, PADDING_BYTES);
    char *value_end = parse_value(ret, skip_space(ret->text), end + PADDING_BYTES, 0);
    if (!value_end || skip_space(value_end) != end)
        return false;
    *value_end = '\0';
    return true;
}

/* ---- trees ---- */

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
    if (!init(ret, count * JSON_READ_NUMBER_BYTES) || (count > ret->capacity && !grow(ret, count)))
        return false;
    append_tree(ret, tree);
    return true;
}
