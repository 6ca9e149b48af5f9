#include "sink/json_span.h"

#include <ctype.h>
#include <stdint.h>
#include <string.h>

#define REPLACEMENT 0xfffd

static const char *skip_blanks(const char *at, const char *end) {
    while (at < end && (*at == ' ' || *at == '\t' || *at == '\r'))
        at++;
    return at;
}

/* These return the end of the value that starts at `at`, or NULL. */
static const char *skip_string(const char *at, const char *end) {
    for (at++; at < end; at++) {
        if (*at == '"')
            return at + 1;
        if (*at == '\\' && ++at == end)
            break;
    }
    return NULL;
}

static const char *skip_value(const char *at, const char *end) {
    const char *start = at;
    if (at < end && *at == '"')
        return skip_string(at, end);
    if (at < end && *at != '{' && *at != '[') {
        while (at < end && (isalnum((unsigned char)*at) || *at == '-' || *at == '+' || *at == '.'))
            at++;
        return at > start ? at : NULL;
    }
    for (size_t depth = 0; at != NULL && at < end;) {
        if (*at == '"') {
            at = skip_string(at, end);
            continue;
        }
        if (*at == '{' || *at == '[')
            depth++;
        else if ((*at == '}' || *at == ']') && --depth == 0)
            return at + 1;
        at++;
    }
    return NULL;
}

struct span_members span_members(struct span object) {
    if (object.length < 2 || object.at[0] != '{' || object.at[object.length - 1] != '}')
        return (struct span_members){.malformed = true};
    const char *end = object.at + object.length - 1;
    return (struct span_members){.at = skip_blanks(object.at + 1, end), .end = end};
}

bool span_next_member(struct span_members *members, struct span *ret_name, struct span *ret_value) {
    const char *at = members->at, *end = members->end;
    if (members->malformed || at == end)
        return false;
    members->malformed = true;
    const char *after = *at == '"' ? skip_string(at, end) : NULL;
    if (after == NULL)
        return false;
    *ret_name = (struct span){at, (size_t)(after - at)};
    at = skip_blanks(after, end);
    if (at == end || *at != ':')
        return false;
    at = skip_blanks(at + 1, end);
    after = skip_value(at, end);
    if (after == NULL)
        return false;
    *ret_value = (struct span){at, (size_t)(after - at)};
    at = skip_blanks(after, end);
    if (at < end && *at != ',')
        return false;
    members->at = at < end ? skip_blanks(at + 1, end) : end;
    members->malformed = false;
    return true;
}

bool span_equals(struct span value, const char *text) {
    if (!span_is_string(value))
        return false;
    size_t length = value.length - 2;
    if (memchr(value.at + 1, '\\', length) == NULL)
        return strlen(text) == length && memcmp(value.at + 1, text, length) == 0;
    struct buffer decoded = {0};
    bool equal = span_decode(value, &decoded) && strcmp(buffer_text(&decoded), text) == 0;
    buffer_free(&decoded);
    return equal;
}

/* Returns the value of \uXXXX, or 0 if that is not at `at`. */
static uint32_t code_unit(const char *at, const char *end) {
    if (end - at < 6 || at[0] != '\\' || at[1] != 'u')
        return 0;
    uint32_t unit = 0;
    for (int i = 2; i < 6; i++) {
        int digit = tolower((unsigned char)at[i]);
        if (!isxdigit(digit))
            return 0;
        unit = unit << 4 | (uint32_t)(digit <= '9' ? digit - '0' : digit - 'a' + 10);
    }
    return unit;
}

static void add_utf8(struct buffer *out, uint32_t code) {
    static const uint8_t lead[] = {0x00, 0xc0, 0xe0, 0xf0};
    size_t following = (size_t)(code >= 0x80) + (code >= 0x800) + (code >= 0x10000);
    char bytes[4];
    for (size_t i = following; i > 0; i--, code >>= 6)
        bytes[i] = (char)(0x80 | (code & 0x3f));
    bytes[0] = (char)(lead[following] | code);
    buffer_add(out, bytes, following + 1);
}

bool span_decode(struct span string, struct buffer *out) {
    static const char letters[] = "bfnrt", controls[] = "\b\f\n\r\t";
    const char *at = string.at + 1, *end = string.at + string.length - 1;
    bool exact = true;
    for (const char *escape; (escape = memchr(at, '\\', (size_t)(end - at))) != NULL;) {
        buffer_add(out, at, (size_t)(escape - at));
        if (escape[1] != 'u') {
            const char *letter = memchr(letters, escape[1], sizeof letters - 1);
            buffer_add(out, letter != NULL ? &controls[letter - letters] : &escape[1], 1);
            at = escape + 2;
            continue;
        }
        uint32_t code = code_unit(escape, end);
        at = end - escape < 6 ? end : escape + 6;
        if ((code & 0xfc00) == 0xd800 && (code_unit(at, end) & 0xfc00) == 0xdc00) {
            code = 0x10000 + ((code & 0x3ff) << 10 | (code_unit(at, end) & 0x3ff));
            at += 6;
        } else if (code == 0 || (code & 0xf800) == 0xd800) {
            code = REPLACEMENT;
            exact = false;
        }
        add_utf8(out, code);
    }
    buffer_add(out, at, (size_t)(end - at));
    return exact;
}
