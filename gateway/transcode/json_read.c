#include "gateway/transcode/json_read.h"

#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/transcode/number.h"

#define PLAIN_DIGITS_MAX 18 /* any such number fits the parser's integers */
#define ZERO "\\u0000"
#define ZERO_BYTES 6

/* ---- what the parser would lose ---- */

struct writer {
    char *to; /* NULL: only counts */
    size_t bytes;
};

static void put(struct writer *w, const char *text, size_t bytes) {
    if (w->to)
        memcpy(w->to + w->bytes, text, bytes);
    w->bytes += bytes;
}

static const char *string_end(const char *at, const char *end) {
    for (at++; at < end && *at != '"'; at++)
        at += *at == '\\';
    return at < end ? at + 1 : end;
}

static bool is_plain(const char *number, size_t length) {
    bool negative = *number == '-';
    for (size_t i = negative; i < length; i++)
        if (number[i] < '0' || number[i] > '9')
            return false;
    return length - negative <= PLAIN_DIGITS_MAX && !(negative && number[1] == '0');
}

static bool is_key(const char *after, const char *end) {
    while (after < end && (*after == ' ' || *after == '\t' || *after == '\r' || *after == '\n'))
        after++;
    return after < end && *after == ':';
}

/* The parser refuses U+0000 in a key. So U+0000 and U+0001 become U+0001 and the digit 0 or 1. */
static void put_key(struct writer *w, const char *at, const char *end) {
    while (at < end) {
        const char *escape = memchr(at, '\\', (size_t)(end - at));
        bool low = escape && end - escape >= ZERO_BYTES && !memcmp(escape, ZERO, ZERO_BYTES - 1) &&
                   (escape[ZERO_BYTES - 1] == '0' || escape[ZERO_BYTES - 1] == '1');
        const char *stop = low ? escape : escape && end - escape > 2 ? escape + 2 : end;
        put(w, at, (size_t)(stop - at));
        at = low ? stop + ZERO_BYTES : stop;
        if (low) {
            put(w, "\\u0001", ZERO_BYTES);
            put(w, at - 1, 1);
        }
    }
}

/* Copies the text and marks what would be lost. What is wrong in it is left for the parser. */
static void mark(const char *at, const char *end, struct writer *w) {
    while (at < end) {
        const char *first = at;
        if (*at == '"') {
            at = string_end(at, end);
            if (is_key(at, end)) {
                put_key(w, first, at);
                continue;
            }
            if (at - first > ZERO_BYTES && !memcmp(first + 1, ZERO, ZERO_BYTES)) {
                put(w, "\"" ZERO, ZERO_BYTES + 1);
                first++;
            }
        } else if (*at == '-' || (*at >= '0' && *at <= '9')) {
            while (at < end && *at && strchr("+-.0123456789eE", *at))
                at++;
            size_t length = (size_t)(at - first);
            if (number_length(first, at) == length && !is_plain(first, length)) {
                put(w, "\"" ZERO, ZERO_BYTES + 1);
                put(w, first, length);
                put(w, "\"", 1);
                continue;
            }
        } else
            at++;
        put(w, first, (size_t)(at - first));
    }
}

/* ---- what is no JSON at all ---- */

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

static bool is_blank(const char *text, size_t bytes) {
    size_t i = 0;
    while (i < bytes && (text[i] == ' ' || text[i] == '\t' || text[i] == '\r' || text[i] == '\n'))
        i++;
    return i == bytes;
}

#define FLAGS (JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL | JSON_DECODE_ANY)

static void explain(const char *text, size_t bytes, char *ret_error, size_t room_bytes) {
    json_error_t where = {.line = 0};
    /* The text as it came: its lines and columns are those the client knows. */
    json_decref(json_loadb(text, bytes, FLAGS | JSON_DECODE_INT_AS_REAL, &where));
    snprintf(ret_error, room_bytes, "not JSON: %.160s (line %d, column %d)", where.text, where.line,
             where.column);
}

json_t *json_read(const char *text, size_t bytes, char *ret_error, size_t room_bytes) {
    if (bytes >= 3 && !memcmp(text, "\xef\xbb\xbf", 3)) { /* a byte-order mark says nothing */
        text += 3;
        bytes -= 3;
    }
    const char *other = encoding((const uint8_t *)text, bytes);
    if (other || is_blank(text, bytes)) {
        snprintf(ret_error, room_bytes,
                 other ? "the body is %s text; JSON must be in UTF-8"
                       : "the body is empty, which is no JSON; a message without fields is {}",
                 other);
        return NULL;
    }
    struct writer w = {NULL, 0};
    mark(text, text + bytes, &w);
    char *marked = NULL;
    if (w.bytes != bytes) {
        if (!(marked = malloc(w.bytes + 1))) {
            snprintf(ret_error, room_bytes, "no memory for the body");
            return NULL;
        }
        w = (struct writer){marked, 0};
        mark(text, text + bytes, &w);
    }
    json_t *value = json_loadb(marked ? marked : text, w.bytes, FLAGS, NULL);
    free(marked);
    if (!value)
        explain(text, bytes, ret_error, room_bytes);
    return value;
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
    if (!length_bytes || *text)
        return json_stringn(text, length_bytes);
    char *marked = calloc(1, length_bytes + 1);
    if (!marked)
        return NULL;
    memcpy(marked + 1, text, length_bytes);
    json_t *value = json_stringn(marked, length_bytes + 1);
    free(marked);
    return value;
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
