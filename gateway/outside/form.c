#include "gateway/outside/form.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define UNRESERVED "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-._~"

struct form {
    struct form_layout layout;
    struct buffer *out;
    struct buffer name; /* of the current value, encoded */
    const char *separator;
    const char *error;
};

static void escape_except(struct buffer *out, const char *text, size_t length_bytes,
                          const char *kept) {
    for (size_t i = 0; i < length_bytes; i++) {
        unsigned char byte = (unsigned char)text[i];
        const char escape[] = {'%', "0123456789ABCDEF"[byte >> 4], "0123456789ABCDEF"[byte & 15]};
        if (byte && strchr(kept, byte))
            buffer_add(out, text + i, 1);
        else
            buffer_add(out, escape, sizeof escape);
    }
}

void form_escape(struct buffer *out, const char *text, size_t length_bytes) {
    escape_except(out, text, length_bytes, UNRESERVED);
}

const char *form_text_of(const json_t *value, char room[JSON_READ_NUMBER_BYTES],
                         size_t *ret_length_bytes) {
    const char *text = json_read_string(value, ret_length_bytes);
    if (text)
        return text;
    text = json_read_number(value, room);
    if (!text)
        text = json_is_true(value) ? "true" : json_is_false(value) ? "false" : "";
    *ret_length_bytes = strlen(text);
    return text;
}

/* ---- names ---- */

static void extend_name(struct form *f, const char *text, size_t length_bytes) {
    escape_except(&f->name, text, length_bytes, f->layout.in_url ? UNRESERVED : UNRESERVED "[]");
}

static void add_subscript(struct form *f, const char *text, size_t length_bytes) {
    bool nested = f->name.length_bytes > 0;
    extend_name(f, "[", nested);
    extend_name(f, text, length_bytes);
    extend_name(f, "]", nested);
}

static void add_field(struct form *f, const char *name) {
    if (f->layout.style.form) {
        add_subscript(f, name, strlen(name));
        return;
    }
    extend_name(f, ".", f->name.length_bytes > 0);
    extend_name(f, name, strlen(name));
}

/* Servers decode a name before they split it, so no escape keeps a bracket inside a key. */
static void add_key(struct form *f, const char *escaped_key) {
    json_t *key = json_read_key(escaped_key);
    size_t length_bytes = 0;
    const char *text = json_read_string(key, &length_bytes);
    if (!text)
        f->out->failed = true;
    else if (!length_bytes || strcspn(text, "[]") < length_bytes)
        f->error = "a map key in a form or query is empty, or contains a bracket or U+0000";
    else
        add_subscript(f, text, length_bytes);
    json_decref(key);
}

/* ---- values ---- */

static void write_value(struct form *f, json_t *value, const struct plan_type *type, bool is_map);

static void write_pair(struct form *f, const json_t *value) {
    char room[JSON_READ_NUMBER_BYTES];
    size_t length_bytes;
    const char *text = form_text_of(value, room, &length_bytes);
    buffer_add_text(f->out, f->separator);
    f->separator = "&";
    if (f->name.length_bytes)
        buffer_add(f->out, f->name.text, f->name.length_bytes);
    buffer_add_text(f->out, "=");
    form_escape(f->out, text, length_bytes);
    if (f->out->length_bytes > FORM_MAX_BYTES)
        f->error = "the form or query is longer than 16 MiB";
}

/* NOLINTBEGIN(misc-no-recursion): unpacking has bounded the depth */

static void write_array(struct form *f, json_t *array, const struct plan_type *type) {
    size_t name_bytes = f->name.length_bytes;
    for (size_t i = 0; i < json_array_size(array) && !f->error; i++) {
        json_t *element = json_array_get(array, i);
        char index[24];
        if (f->layout.style.form || json_is_object(element) || json_is_array(element))
            add_subscript(f, index, (size_t)snprintf(index, sizeof index, "%zu", i));
        write_value(f, element, type, false);
        f->name.length_bytes = name_bytes;
    }
}

/* The keys of a Struct or an Any are data, like those of a map. */
static void write_object(struct form *f, json_t *object, const struct plan_type *type,
                         bool is_map) {
    size_t name_bytes = f->name.length_bytes;
    bool has_fields = type && type->kind == PLAN_MESSAGE && !is_map;
    const char *key;
    json_t *value;
    json_object_foreach(object, key, value) {
        unsigned index = has_fields ? rest_field_find(f->layout.style, type, key) : 0;
        if (has_fields && index < type->shape.n_fields) {
            add_field(f, key);
            write_value(f, value, type->fields[index].type, type->fields[index].is_map);
        } else {
            add_key(f, key);
            write_value(f, value, is_map && type ? type->fields[1].type : NULL, false);
        }
        f->name.length_bytes = name_bytes;
    }
}

static void write_value(struct form *f, json_t *value, const struct plan_type *type, bool is_map) {
    if (f->error)
        return;
    if (json_is_object(value))
        write_object(f, value, type, is_map);
    else if (json_is_array(value))
        write_array(f, value, type);
    else
        write_pair(f, value);
}

/* NOLINTEND(misc-no-recursion) */

const char *form_write(struct buffer *out, struct form_layout layout, json_t *object,
                       const struct plan_type *type, bool is_map) {
    struct form f = {.layout = layout, .out = out, .separator = layout.in_url ? "?" : ""};
    if (!json_is_object(object))
        return "only a message or a map can be sent as a form or query";
    write_object(&f, object, type, is_map);
    out->failed |= f.name.failed;
    free(f.name.text);
    return f.error;
}
