#include "proto/reasons.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include <maroon/code.h>
#include <maroon/module.h>

#define ARGUMENTS_MAX 10

struct reason_entry {
    const char *name; /* NULL: unused number */
    enum mrn_code code;
    bool permanent;
    const char *text;
};

static const struct reason_entry REASONS[] = {
#define REASON(name, number, code, permanent, text) \
    [number] = {#name, MRN_CODE_##code, permanent, text},
#include "proto/reasons.def"
#undef REASON
};
#define REASON_COUNT (sizeof REASONS / sizeof REASONS[0])

struct slice {
    const char *at;
    size_t length_bytes;
};

static size_t write_tag(char ret_tag[REASON_STORED_BYTES], size_t number) {
    return (size_t)snprintf(ret_tag, REASON_STORED_BYTES, REASON_PREFIX "%zu %s] ", number,
                            REASONS[number].name);
}

uint32_t reason_store(char ret_stored[REASON_STORED_BYTES], enum reason reason, const char *format,
                      va_list arguments) {
    assert((size_t)reason < REASON_COUNT && REASONS[reason].name != NULL);
    size_t at = write_tag(ret_stored, reason);
    vsnprintf(ret_stored + at, REASON_STORED_BYTES - at, format, arguments);
    return REASONS[reason].code;
}

void reason_print(char ret_stored[REASON_STORED_BYTES], enum reason reason, const char *format,
                  ...) {
    va_list arguments;
    va_start(arguments, format);
    (void)reason_store(ret_stored, reason, format, arguments);
    va_end(arguments);
}

/* Removes `prefix` from the front of the slice. Returns false if it is not there. */
static bool take_prefix(struct slice *slice, const char *prefix) {
    size_t length_bytes = strlen(prefix);
    if (slice->length_bytes < length_bytes || memcmp(slice->at, prefix, length_bytes) != 0)
        return false;
    *slice = (struct slice){slice->at + length_bytes, slice->length_bytes - length_bytes};
    return true;
}

static const struct reason_entry *take_tag(struct slice *slice) {
    char tag[REASON_STORED_BYTES];
    struct slice rest = *slice;
    if (!take_prefix(&rest, REASON_PREFIX))
        return NULL;
    for (size_t number = 0; number < REASON_COUNT; number++) {
        if (REASONS[number].name == NULL)
            continue;
        (void)write_tag(tag, number);
        if (take_prefix(slice, tag))
            return &REASONS[number];
    }
    return NULL;
}

/* Removes the digits at the front of the slice. */
static uint64_t take_number(struct slice *slice) {
    uint64_t number = 0;
    for (; slice->length_bytes > 0 && *slice->at >= '0' && *slice->at <= '9'; slice->length_bytes--)
        number = 10 * number + (uint64_t)(*slice->at++ - '0');
    return number;
}

static bool take_http_mark(struct slice *slice, struct reason_mark *mark) {
    const uint64_t status = take_number(slice);
    const char *end = take_prefix(slice, " ") ? memchr(slice->at, '\n', slice->length_bytes) : NULL;
    if (end == NULL || (status != 0 && (status < 400 || status > 599)))
        return false;
    mark->status = (uint32_t)status;
    mark->body = slice->at;
    mark->body_bytes = (uint32_t)(end - slice->at);
    slice->at = end + 1;
    return true;
}

struct reason_mark reason_mark_of(const void *message, size_t length_bytes) {
    struct slice slice = {message, length_bytes};
    struct reason_mark mark = {.kind = take_prefix(&slice, MRN_MARK_HTTP)         ? REASON_HTTP
                                       : take_prefix(&slice, REASON_DETAIL_START) ? REASON_DETAIL
                                       : take_prefix(&slice, REASON_HIDDEN_START)
                                           ? REASON_HIDDEN
                                           : REASON_UNMARKED};
    if (mark.kind == REASON_UNMARKED && take_prefix(&slice, MRN_MARK_FAULT_START))
        mark = (struct reason_mark){.kind = REASON_HIDDEN, .is_fault = true};
    if (mark.kind == REASON_UNMARKED)
        return mark;
    if (mark.kind != REASON_HTTP && take_prefix(&slice, " "))
        mark.call = take_number(&slice);
    if (mark.is_fault && take_prefix(&slice, " "))
        mark.deadline_us = take_number(&slice);
    if (mark.kind == REASON_HTTP ? !take_http_mark(&slice, &mark) : !take_prefix(&slice, "] "))
        return (struct reason_mark){.kind = REASON_UNMARKED};
    mark.length_bytes = (uint32_t)(slice.at - (const char *)message);
    return mark;
}

static struct slice without_mark(const char *message, size_t length_bytes) {
    const uint32_t mark_bytes = reason_mark_of(message, length_bytes).length_bytes;
    return (struct slice){mark_bytes > 0 ? message + mark_bytes : message,
                          length_bytes - mark_bytes};
}

uint32_t reason_number(const void *message, size_t length_bytes) {
    struct slice slice = without_mark(message, length_bytes);
    const struct reason_entry *reason = take_tag(&slice);
    return reason != NULL ? (uint32_t)(reason - REASONS) : 0;
}

bool reason_is_stored(const char *message) {
    struct slice slice = {message, strlen(message)};
    return !take_prefix(&slice, REASON_QUOTE) && take_prefix(&slice, REASON_PREFIX);
}

/* Appends as many whole UTF-8 characters as fit. */
static void append(struct reason_message *to, struct slice slice) {
    size_t count = sizeof to->text - 1 - to->length_bytes;
    if (count >= slice.length_bytes)
        count = slice.length_bytes;
    while (count > 0 && count < slice.length_bytes && (slice.at[count] & 0xc0) == 0x80)
        count--;
    if (count > 0)
        memcpy(to->text + to->length_bytes, slice.at, count);
    to->length_bytes += count;
    to->text[to->length_bytes] = '\0';
}

/* Returns n if `text` starts with "{n}", otherwise -1. */
static int placeholder(const char *text) {
    return text[0] == '{' && text[1] >= '0' && text[1] <= '9' && text[2] == '}' ? text[1] - '0'
                                                                                : -1;
}

/* Arguments that are missing, because the stored message was cut, stay empty. */
static void expand(struct reason_message *to, const char *text, struct slice rest) {
    struct slice arguments[ARGUMENTS_MAX] = {{NULL, 0}};
    int last = 0;
    for (const char *at = text; *at != '\0'; at++)
        if (placeholder(at) > last)
            last = placeholder(at);
    for (int i = 0; i <= last; i++) {
        const char *bar = i < last ? memchr(rest.at, '|', rest.length_bytes) : NULL;
        arguments[i] = rest;
        if (bar == NULL)
            break;
        arguments[i].length_bytes = (size_t)(bar - rest.at);
        rest = (struct slice){bar + 1, rest.length_bytes - arguments[i].length_bytes - 1};
    }
    for (const char *at = text; *at != '\0'; at += placeholder(at) < 0 ? 1 : 3)
        append(to, placeholder(at) < 0 ? (struct slice){at, 1} : arguments[placeholder(at)]);
}

/* Formats the first reason in the message, and keeps the text before it. */
static void expand_relayed(struct reason_message *to, struct slice slice) {
    for (size_t at = 0; at < slice.length_bytes; at++) {
        struct slice rest = {slice.at + at, slice.length_bytes - at};
        const struct reason_entry *reason = take_tag(&rest);
        if (reason == NULL)
            continue;
        append(to, (struct slice){slice.at, at});
        to->permanent = reason->permanent;
        expand(to, reason->text, rest);
        return;
    }
    append(to, slice);
}

bool reason_format(uint32_t code, const void *message, size_t length_bytes,
                   struct reason_message *ret_message) {
    struct slice slice = without_mark(message, length_bytes);
    ret_message->permanent = false;
    ret_message->length_bytes = 0;
    if (code == MRN_CODE_OK || code >= MRN_CODE_COUNT ||
        length_bytes - reason_mark_of(message, length_bytes).body_bytes >= REASON_STORED_BYTES)
        return false;
    if (take_prefix(&slice, REASON_QUOTE)) {
        append(ret_message, slice);
        return true;
    }
    if (take_prefix(&slice, REASON_RELAY)) {
        expand_relayed(ret_message, slice);
        return true;
    }
    const struct reason_entry *reason = take_tag(&slice);
    if (reason != NULL) {
        ret_message->permanent = reason->permanent;
        expand(ret_message, reason->text, slice);
        return true;
    }
    const char *detail = code == MRN_CODE_RESOURCE_EXHAUSTED
                             ? reason_legacy_detail(slice.at, slice.length_bytes)
                             : NULL;
    const bool was_marked = slice.length_bytes < length_bytes;
    if (detail == NULL && !was_marked)
        return false;
    ret_message->permanent = detail != NULL;
    append(ret_message, slice);
    if (detail != NULL)
        append(ret_message, (struct slice){detail, strlen(detail)});
    return true;
}

const char *reason_text(uint32_t code, const char *message, struct reason_message *buffer) {
    return reason_format(code, message, strlen(message), buffer) ? buffer->text : message;
}
