#include "transcode/json_tokens.h"

#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/auxv.h>

#include "common/text.h"
#include "transcode/json_scan.h"
#include "transcode/number.h"
#include <maroon/error.h>

#define PADDING_BYTES 16 /* zeros after the text, so that looking ahead needs no bounds check */
#define PAIRWISE_KEYS_MAX 24
#define BYTE_ORDER_MARK "\xef\xbb\xbf"
#define DOUBLED_TOKENS_MAX 65536
#define REPLACEMENT_CHARACTER 0xfffd
#define SHOWN_KEY_BYTES 40

static const char NO_MEMORY[] = "no memory for the body";
static const char BAD_STRING[] =
    "the string is not closed, or has a control character, a bad escape or invalid UTF-8";

/* Keeps the innermost error, which comes first. */
__attribute__((cold, noinline)) static char *fail(struct json_tokens *all, const char *at,
                                                  const char *error) {
    if (!all->error) {
        all->error = error;
        all->error_at = at;
    }
    return NULL;
}

static bool init(struct json_tokens *all, size_t text_bytes) {
    all->tokens = all->inline_tokens;
    all->count = 0;
    all->text_bytes = text_bytes;
    all->error = all->duplicate = NULL;
    all->capacity = sizeof all->inline_tokens / sizeof all->inline_tokens[0];
    all->text = text_bytes <= sizeof all->inline_text ? all->inline_text
                : text_bytes <= UINT32_MAX            ? malloc(text_bytes)
                                                      : NULL;
    return all->text || fail(all, NULL, NO_MEMORY);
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
        return fail(all, NULL, NO_MEMORY);
    if (is_inline)
        memcpy(tokens, all->inline_tokens, all->count * sizeof *tokens);
    all->tokens = tokens;
    all->capacity = capacity;
    return true;
}

/* A large array grows only once more, because the allocator keeps the smaller ones for a while. Each
 * further token follows one of these characters, and takes at least two bytes. */
__attribute__((noinline)) static bool grow_for_text(struct json_tokens *all) {
    size_t more = 0;
    if (all->count < DOUBLED_TOKENS_MAX)
        return grow(all, 2 * all->count);
    for (const char *at = all->text; at < all->text + all->text_bytes; at++)
        more += (size_t)((*at == ',') | (*at == ':') | (*at == '[') | (*at == '{'));
    return grow(all, all->count + JSON_TOKENS_DEPTH_MAX +
                         (more < all->text_bytes / 2 ? more : all->text_bytes / 2));
}

/* The result is valid until the next call. */
static inline struct token *append(struct json_tokens *all) {
    if (all->count == all->capacity && !grow_for_text(all))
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

    /* JavaScript writes half a pair when it cuts a string. UTF-8 cannot hold that. */
    uint32_t low = 0;
    char *pair_end = parse_code_unit(at, &low);
    if (!pair_end || *ret_code_point >= 0xdc00 || low < 0xdc00 || low > 0xdfff) {
        *ret_code_point = REPLACEMENT_CHARACTER;
        return at;
    }
    *ret_code_point = 0x10000 + ((*ret_code_point & 0x3ff) << 10 | (low & 0x3ff));
    return pair_end;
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

/* The hash is keyed with the process's random bytes, so a client cannot choose colliding keys. */
static bool find_duplicate_by_hash(struct json_tokens *all, struct token *object, size_t count) {
    const uint8_t *seed = (const uint8_t *)getauxval(AT_RANDOM);
    const size_t size = 2 * count;
    struct {
        uint32_t index, hash;
    } *slots = calloc(size, sizeof *slots);
    if (!slots)
        return fail(all, NULL, NO_MEMORY);
    for (struct token *key = object + 1; key < token_after(object) && !all->duplicate;
         key = token_after(key + 1)) {
        uint32_t hash[2];
        crypto_shorthash((uint8_t *)hash, (const uint8_t *)key->text, key->length_bytes, seed);
        size_t at = hash[0] % size;
        for (; slots[at].index; at = at + 1 < size ? at + 1 : 0)
            if (slots[at].hash == hash[1] && !strcmp(object[slots[at].index].text, key->text))
                all->duplicate = key->text;
        slots[at].index = (uint32_t)(key - object);
        slots[at].hash = hash[1];
    }
    free(slots);
    return true;
}

/* Sets all->duplicate if the object repeats a key. Returns false without memory. */
static bool find_duplicate(struct json_tokens *all, struct token *object, size_t count) {
    if (count > PAIRWISE_KEYS_MAX)
        return find_duplicate_by_hash(all, object, count);
    for (struct token *key = object + 1; key < token_after(object); key = token_after(key + 1))
        for (struct token *other = object + 1; other < key; other = token_after(other + 1))
            if (other->length_bytes == key->length_bytes && !strcmp(other->text, key->text))
                all->duplicate = key->text;
    return true;
}

/* ---- values ---- */

static inline char *skip_space(char *at) {
    while (*at <= ' ' && (*at == ' ' || *at == '\n' || *at == '\t' || *at == '\r'))
        at++;
    return at;
}

static char *fail_value(struct json_tokens *all, const char *at) {
    return fail(all, at, *at == '"' ? BAD_STRING : "expected a value");
}

static char *parse_container(struct json_tokens *all, char *at, const char *end, int depth_left);

__attribute__((always_inline)) static inline char *parse_value(struct json_tokens *all, char *at,
                                                               const char *end, int depth_left) {
    struct token *token = append(all);
    if (!token)
        return NULL;
    switch (*at) {
    case '"': return parse_string(at, end, false, token);
    case '{':
    case '[':
        return depth_left > 0 ? parse_container(all, at, end, depth_left - 1)
                              : fail(all, at, "nested too deep");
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
static char *parse_container(struct json_tokens *all, char *at, const char *end, int depth_left) {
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
            if (!key || *at != '"')
                return fail(all, at, "expected a key in double quotes");
            if (!(at = parse_string(at, end, true, key)))
                return fail(all, key->text - 1, BAD_STRING);
            if (*(at = skip_space(at)) != ':')
                return fail(all, at, "expected ':'");
            at = skip_space(at + 1);
            key_bits |= key_bit(key);
            key_count++;
        }
        char *value_end = parse_value(all, at, end, depth_left);
        if (!value_end)
            return fail_value(all, at);
        at = skip_space(value_end);
        const char delimiter = *at++;
        *value_end = '\0'; /* terminates a number */
        if (delimiter == closer)
            break;
        if (delimiter != ',')
            return fail(all, at - 1, is_object ? "expected ',' or '}'" : "expected ',' or ']'");
    }
    all->tokens[index].span = (uint32_t)(all->count - index);
    if ((size_t)__builtin_popcountll(key_bits) == key_count)
        return at;
    return find_duplicate(all, &all->tokens[index], key_count) ? at : NULL;
}

static char *skip_mark(char *text) {
    return memcmp(text, BYTE_ORDER_MARK, 3) ? text : text + 3;
}

bool json_tokens_parse(struct json_tokens *ret, const char *text, size_t length_bytes,
                       int depth_max) {
    if (!init(ret, length_bytes + PADDING_BYTES))
        return false;
    char *end = length_bytes ? mempcpy(ret->text, text, length_bytes) : ret->text;
    memset(end, 0, PADDING_BYTES);
    char *start = skip_space(skip_mark(ret->text));
    char *value_end = parse_value(ret, start, end + PADDING_BYTES, depth_max);
    if (!value_end)
        return fail_value(ret, start);
    if (skip_space(value_end) != end)
        return fail(ret, skip_space(value_end), "expected the end of the text");
    *value_end = '\0';
    return true;
}

/* ---- errors ---- */

static const char *encoding(const uint8_t *text, size_t bytes) {
    static const struct {
        const char *name;
        uint8_t mask[4], bytes[4];
    } forms[] = {{"UTF-32", {255, 255, 255, 255}, {0xff, 0xfe, 0, 0}},
                 {"UTF-32", {255, 255, 255, 255}, {0, 0, 0xfe, 0xff}},
                 {"UTF-16", {255, 255, 0, 0}, {0xff, 0xfe, 0, 0}},
                 {"UTF-16", {255, 255, 0, 0}, {0xfe, 0xff, 0, 0}},
                 {"UTF-16", {255, 255, 0, 0}, {'{', 0, 0, 0}},
                 {"UTF-16", {255, 255, 0, 0}, {0, '{', 0, 0}}};
    for (size_t f = 0; bytes >= 4 && f < sizeof forms / sizeof forms[0]; f++) {
        size_t i = 0;
        while (i < 4 && (text[i] & forms[f].mask[i]) == forms[f].bytes[i])
            i++;
        if (i == 4)
            return forms[f].name;
    }
    return NULL;
}

/* Parsing has changed its copy of the text, so lines are counted in the original. Columns count bytes. */
static void explain_at(const char *text, size_t offset, const char *why, char *ret_error,
                       size_t error_bytes) {
    const char *first = memchr(text, '\n', offset),
               *last = first ? memrchr(text, '\n', offset) : NULL;
    size_t line = 1;
    for (const char *at = first; at && at <= last; at++)
        line += *at == '\n';
    snprintf(ret_error, error_bytes, "not JSON: %s (line %zu, column %zu)", why, line,
             last ? (size_t)(text + offset - last) : offset + 1);
}

__attribute__((cold)) static int explain(const struct json_tokens *all, const char *text,
                                         size_t length_bytes, char *ret_error, size_t error_bytes) {
    if (all->error == NO_MEMORY) {
        snprintf(ret_error, error_bytes, "%s", NO_MEMORY);
        return MRN_ERR_NO_MEMORY;
    }
    const char *other = encoding((const uint8_t *)text, length_bytes);
    const size_t offset = (size_t)((all->error ? all->error_at : all->duplicate - 1) - all->text);
    if (other)
        snprintf(ret_error, error_bytes, "the body is %s text; JSON must be in UTF-8", other);
    else if (skip_space(skip_mark(all->text)) == all->text + length_bytes)
        snprintf(ret_error, error_bytes,
                 "the body is empty, which is no JSON; a message without fields is {}");
    else if (all->error)
        explain_at(text, offset, offset == length_bytes ? "the text ends too early" : all->error,
                   ret_error, error_bytes);
    else {
        char why[SHOWN_KEY_BYTES + 32];
        snprintf(why, sizeof why, "duplicate object key \"%.*s\"", SHOWN_KEY_BYTES, all->duplicate);
        text_clean_string(why);
        explain_at(text, offset, why, ret_error, error_bytes);
    }
    return MRN_ERR_MALFORMED;
}

int json_tokens_read(struct json_tokens *ret, const char *text, size_t length_bytes,
                     char *ret_error, size_t error_bytes) {
    if (json_tokens_parse(ret, text, length_bytes, JSON_TOKENS_DEPTH_MAX) && !ret->duplicate)
        return 0;
    return explain(ret, text, length_bytes, ret_error, error_bytes);
}

/* ---- looking up and editing ---- */

struct token *token_member(struct token *object, const char *key) {
    struct token *value = NULL;
    const size_t key_bytes = strlen(key);
    if (!object || object->kind != TOKEN_OBJECT)
        return NULL;
    for (struct token *at = object + 1; at < token_after(object); at = token_after(at + 1))
        if (at->length_bytes == key_bytes && !memcmp(at->text, key, key_bytes))
            value = at + 1;
    return value;
}

bool json_tokens_reserve(struct json_tokens *ret, size_t count, size_t text_bytes) {
    return init(ret, text_bytes) && (count <= ret->capacity || grow(ret, count));
}

bool json_tokens_insert(struct json_tokens *all, size_t index, const struct token *tokens,
                        size_t count) {
    if (all->count + count > all->capacity && !grow(all, 2 * all->count + count))
        return false;
    memmove(all->tokens + index + count, all->tokens + index,
            (all->count - index) * sizeof *tokens);
    memcpy(all->tokens + index, tokens, count * sizeof *tokens);
    all->count += count;
    return true;
}

bool json_tokens_wrap(struct json_tokens *all, const char *key) {
    const struct token head[] = {
        {.kind = TOKEN_OBJECT, .span = (uint32_t)all->count + 2},
        {.kind = TOKEN_STRING, .span = 1, .text = key, .length_bytes = (uint32_t)strlen(key)}};
    return json_tokens_insert(all, 0, head, 2);
}
