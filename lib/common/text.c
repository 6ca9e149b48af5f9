#include "common/text.h"

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include "proto/utf8.h"

static bool is_control(const unsigned char *c, size_t length) {
    return *c < ' ' || *c == 0x7f || (length == 2 && *c == 0xc2 && c[1] < 0xa0);
}

/* Ends the line, or turns the direction of writing: U+2028 to 202E, U+2066 to 2069. */
static bool turns(const unsigned char *c, size_t length) {
    return length == 3 && c[0] == 0xe2 &&
           ((c[1] == 0x80 && c[2] >= 0xa8 && c[2] <= 0xae) ||
            (c[1] == 0x81 && c[2] >= 0xa6 && c[2] <= 0xa9));
}

size_t text_clean(char *text, size_t length) {
    for (size_t at = 0, step; at < length; at += step) {
        const unsigned char *c = (const unsigned char *)text + at;
        step = utf8_character_bytes(c, length - at);
        if (step > length - at)
            return at; /* cut */
        if (!step || is_control(c, step) || turns(c, step))
            memset(text + at, '?', step += !step);
    }
    return length;
}

char *text_clean_string(char *text) {
    text[text_clean(text, strlen(text))] = '\0';
    return text;
}

size_t text_escape(char *out, const char *bytes, size_t length) {
    size_t at = 0;
    for (size_t i = 0, step; i < length; i += step) {
        const unsigned char *c = (const unsigned char *)bytes + i;
        step = utf8_character_bytes(c, length - i);
        if (step > length - i)
            break;
        if (!step) {
            memcpy(out + at, "\xef\xbf\xbd", 3);
            at += 3;
            step = 1;
        } else if (is_control(c, step))
            at += (size_t)snprintf(out + at, 7, "\\u%04x", c[step - 1]);
        else {
            if (*c == '"' || *c == '\\')
                out[at++] = '\\';
            memcpy(out + at, c, step);
            at += step;
        }
    }
    out[at] = 0;
    return at;
}

static uint32_t code_point(const unsigned char *c, size_t length) {
    uint32_t value = length == 1 ? *c : *c & (0x7fU >> length);
    for (size_t i = 1; i < length; i++)
        value = value << 6 | (c[i] & 0x3fU);
    return value;
}

/* A control character, or an invisible mark that reorders the text around it. */
static bool needs_escape(const unsigned char *c, size_t length) {
    uint32_t value = code_point(c, length);
    return is_control(c, length) || turns(c, length) || value == 0x061c || value == 0x200e ||
           value == 0x200f;
}

size_t text_visible(char *out, const char *bytes, size_t length) {
    size_t at = 0;
    for (size_t i = 0, step; i < length; i += step) {
        const unsigned char *c = (const unsigned char *)bytes + i;
        step = utf8_character_bytes(c, length - i);
        bool invalid = !step || step > length - i;
        step = invalid ? 1 : step;
        if (*c == '\n' || *c == '\t' || *c == '\r') {
            out[at++] = '\\';
            out[at++] = *c == '\n' ? 'n' : *c == '\t' ? 't' : 'r';
        } else if (invalid || (step == 1 && is_control(c, step))) {
            at += (size_t)snprintf(out + at, 5, "\\x%02x", *c);
        } else if (needs_escape(c, step)) {
            at += (size_t)snprintf(out + at, 7, "\\u%04x", code_point(c, step) & 0xffff);
        } else {
            memcpy(out + at, c, step);
            at += step;
        }
    }
    out[at] = 0;
    return at;
}

size_t text_escape_controls(char *out, const char *bytes, size_t length, size_t *ret_used) {
    size_t at = 0, used = 0;
    for (size_t step; used < length; used += step) {
        const unsigned char *c = (const unsigned char *)bytes + used;
        step = utf8_character_bytes(c, length - used);
        if (step > length - used)
            break;
        if (!step) {
            /* NOLINTNEXTLINE(bugprone-not-null-terminated-result): the caller gets the length */
            memcpy(out + at, "\xef\xbf\xbd", 3);
            at += 3;
            step = 1;
        } else if (needs_escape(c, step) && *c != '\n' && *c != '\t') {
            at += (size_t)snprintf(out + at, 7, "\\u%04x", code_point(c, step) & 0xffff);
        } else {
            for (size_t i = 0; i < step; i++)
                out[at++] = (char)c[i];
        }
    }
    *ret_used = used;
    return at;
}
