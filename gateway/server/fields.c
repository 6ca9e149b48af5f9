#include "gateway/server/fields.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "gateway/server/head.h"

#define HEAD_MAX_BYTES 10944
#define TOKEN_ALLOWANCE_BYTES 16384 /* beyond that, for one Authorization header */
#define FIELDS_MAX 168
#define FIELD_OVERHEAD_BYTES 4

enum field_kind {
    FIELD_PSEUDO = 'p',
    FIELD_HEADER = 'h',
    FIELD_ARGUMENT = 'a',
    FIELD_FLAG = 'f' /* an argument without '=' */
};

void fields_init(struct fields *head) {
    memset(head, 0, offsetof(struct fields, inline_fields));
    head->fields = head->inline_fields;
    head->capacity_bytes = FIELDS_INLINE_BYTES;
}

void fields_free(struct fields *head) {
    if (head->fields != head->inline_fields)
        free(head->fields);
    free(head->cookie);
}

static bool store(struct fields *head, enum field_kind kind, const char *name, size_t name_bytes,
                  const char *value, size_t value_bytes) {
    size_t needed_bytes = head->field_bytes + name_bytes + value_bytes + 3;
    if (needed_bytes > head->capacity_bytes) {
        size_t capacity = needed_bytes + FIELDS_INLINE_BYTES;
        char *grown = malloc(capacity);
        if (!grown)
            return false;
        memcpy(grown, head->fields, head->field_bytes);
        if (head->fields != head->inline_fields)
            free(head->fields);
        head->fields = grown;
        head->capacity_bytes = (uint32_t)capacity;
    }
    char *at = head->fields + head->field_bytes;
    *at++ = (char)kind;
    at = mempcpy(at, name, name_bytes);
    *at++ = 0;
    at = mempcpy(at, value, value_bytes);
    *at = 0;
    head->field_bytes = (uint32_t)needed_bytes;
    return true;
}

static bool store_pseudo(struct fields *head, const char *value, size_t value_bytes,
                         uint32_t *ret_at) {
    *ret_at = head->field_bytes + 2;
    return store(head, FIELD_PSEUDO, "", 0, value, value_bytes);
}

static bool count_field(struct fields *head) {
    head->too_large |= ++head->count > FIELDS_MAX;
    return !head->too_large;
}

static bool store_argument(struct fields *head, const char *text, size_t length) {
    const char *equals = memchr(text, '=', length);
    size_t name_bytes = equals ? (size_t)(equals - text) : length, start = head->field_bytes;
    if (!store(head, equals ? FIELD_ARGUMENT : FIELD_FLAG, text, name_bytes,
               equals ? equals + 1 : "", equals ? length - name_bytes - 1 : 0))
        return false;
    for (size_t at = start; at < head->field_bytes; at++)
        if (head->fields[at] == '+')
            head->fields[at] = ' ';
    return true;
}

static bool store_path(struct fields *head, const char *path, size_t length) {
    const char *end = path + length, *at = memchr(path, '?', length);
    if (!store_pseudo(head, path, at ? (size_t)(at - path) : length, &head->path_at))
        return false;
    while (at && ++at < end && count_field(head)) {
        const char *next = memchr(at, '&', (size_t)(end - at));
        if (!store_argument(head, at, (size_t)((next ? next : end) - at)))
            return false;
        at = next;
    }
    return true;
}

static bool join_cookie(struct fields *head, const char *value, size_t value_bytes) {
    char *grown = realloc(head->cookie, head->cookie_bytes + 2 + value_bytes);
    if (!grown)
        return false;
    char *at = head->cookie_bytes ? mempcpy(grown + head->cookie_bytes, "; ", 2) : grown;
    head->cookie = grown;
    head->cookie_bytes = (uint32_t)((char *)mempcpy(at, value, value_bytes) - grown);
    return true;
}

#define IS(text) (name_bytes == sizeof(text) - 1 && !memcmp(name, text, sizeof(text) - 1))

bool fields_add(struct fields *head, const char *name, size_t name_bytes, const char *value,
                size_t value_bytes) {
    size_t bytes = name_bytes + value_bytes + FIELD_OVERHEAD_BYTES;
    if (name_bytes == 13 && !head->has_token && !strncasecmp(name, "authorization", 13)) {
        head->has_token = true;
        bytes -= value_bytes < TOKEN_ALLOWANCE_BYTES ? value_bytes : TOKEN_ALLOWANCE_BYTES;
    }
    if (head->received_bytes + bytes > HEAD_MAX_BYTES) {
        head->too_large =
            true; /* shorter fields may follow, such as the type that the error needs */
        return true;
    }
    head->received_bytes += (uint32_t)bytes;
    if (IS(":method"))
        return store_pseudo(head, value, value_bytes, &head->method_at);
    if (IS(":path"))
        return store_path(head, value, value_bytes);
    if (IS(":authority"))
        return store(head, FIELD_HEADER, "host", 4, value, value_bytes);
    if (*name == ':')
        return true;
    (void)count_field(head);
    if (IS("cookie"))
        return join_cookie(head, value, value_bytes);
    return store(head, FIELD_HEADER, name, name_bytes, value, value_bytes);
}

bool fields_finish(struct fields *head) {
    if (!head->cookie)
        return true;
    bool stored = store(head, FIELD_HEADER, "cookie", 6, head->cookie, head->cookie_bytes);
    free(head->cookie);
    head->cookie = NULL;
    return stored;
}

void fields_each(const struct fields *head, enum transport_field kind, transport_visitor visit,
                 void *user) {
    for (const char *at = head->fields; at < head->fields + head->field_bytes;) {
        const char *name = at + 1, *value = name + strlen(name) + 1;
        if (kind == TRANSPORT_HEADER ? *at == FIELD_HEADER
                                     : *at == FIELD_ARGUMENT || *at == FIELD_FLAG)
            visit(user, name, *at == FIELD_FLAG ? NULL : value);
        at = value + strlen(value) + 1;
    }
}

static void index_header(void *user, const char *name, const char *value) {
    (void)head_add(user, name, (size_t)(value - name) - 1, value);
}

void fields_index(const struct fields *head, struct head *ret_index) {
    fields_each(head, TRANSPORT_HEADER, index_header, ret_index);
}
