#include "transcode/names.h"

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "transcode/camel.h"
#include "transcode/pb.h"
#include <maroon/error.h>

/* Numbers of fields in google/protobuf/descriptor.proto. */
enum { SET_FILE = 1, FILE_PACKAGE = 2, FILE_MESSAGE = 4 };
enum { MESSAGE_NAME = 1, MESSAGE_FIELD = 2, MESSAGE_NESTED = 3 };
enum { FIELD_NAME = 1, FIELD_NUMBER = 3, FIELD_JSON_NAME = 10 };
#define DEPTH_MAX 64

struct name {
    struct name *next;
    uint32_t field;
    char *type, *json_name;
};

static struct name *names;

const char *transcode_name_find(const char *type, uint32_t field) {
    for (const struct name *n = names; n; n = n->next)
        if ((!field || n->field == field) && !strcmp(n->type, type))
            return n->json_name;
    return NULL;
}

static size_t length_of(struct bytes bytes) {
    return (size_t)(bytes.end - bytes.at);
}

/* The bytes of a field; `at` is NULL if it is absent. */
static struct bytes find(struct pb_value message, uint32_t field) {
    return pb_bytes(pb_find(message, field).value);
}

/* ---- descriptors ---- */

/* The name that JSON gives it by itself: a_b is aB. */
static bool is_usual(const char *name, struct bytes json_name) {
    char wanted;
    while ((wanted = camel_next(&name)) && json_name.at < json_name.end &&
           *json_name.at == (uint8_t)wanted)
        json_name.at++;
    return !wanted && json_name.at == json_name.end;
}

/* It stands in texts as it is. */
static bool is_plain(struct bytes name) {
    for (const uint8_t *c = name.at; c < name.end; c++)
        if (*c < ' ' || *c == '"' || *c == '\\')
            return false;
    return true;
}

static char *copy(struct bytes text) {
    return text.at ? strndup((const char *)text.at, (size_t)(text.end - text.at)) : strdup("");
}

static int read_field(const char *type, struct pb_value field) {
    struct bytes json_name = find(field, FIELD_JSON_NAME);
    struct name *name = calloc(1, sizeof *name);
    char *usual = copy(find(field, FIELD_NAME));
    bool wanted = usual && json_name.at && !is_usual(usual, json_name);
    int error = !name || !usual ? MRN_ERR_NO_MEMORY : 0;
    free(usual);
    if (!error && wanted) {
        *name = (struct name){names, (uint32_t)pb_find(field, FIELD_NUMBER).value.bits,
                              strdup(type), copy(json_name)};
        error = !is_plain(json_name)              ? MRN_ERR_MALFORMED
                : !name->type || !name->json_name ? MRN_ERR_NO_MEMORY
                                                  : 0;
    }
    if (!error && wanted) {
        names = name;
        return 0;
    }
    if (name) {
        free(name->type);
        free(name->json_name);
    }
    free(name);
    return error;
}

/* `outer` is what its name begins with. */
static int read_message(const char *outer, size_t outer_length, struct pb_value message,
                        unsigned depth) {
    struct bytes name = find(message, MESSAGE_NAME);
    if (!name.at || depth > DEPTH_MAX)
        return MRN_ERR_MALFORMED;
    size_t room = outer_length + length_of(name) + 2, length = 0;
    char *type = malloc(room);
    if (!type)
        return MRN_ERR_NO_MEMORY;
    if (outer_length) {
        memcpy(type, outer, outer_length);
        type[outer_length] = '.';
        length = outer_length + 1;
    }
    memcpy(type + length, name.at, length_of(name));
    length += length_of(name);
    type[length] = '\0';
    struct pb_reader in = {.rest = pb_bytes(message)};
    int error = 0;
    while (!error && in.rest.at < in.rest.end)
        if (!pb_next(&in))
            error = MRN_ERR_MALFORMED;
        else if (in.number == MESSAGE_FIELD)
            error = read_field(type, in.value);
        else if (in.number == MESSAGE_NESTED)
            error = read_message(type, length, in.value, depth + 1);
    free(type);
    return error;
}

static int read_file(struct pb_value file) {
    struct bytes package = find(file, FILE_PACKAGE);
    struct pb_reader in = {.rest = pb_bytes(file)};
    int error = 0;
    while (!error && in.rest.at < in.rest.end)
        if (!pb_next(&in))
            error = MRN_ERR_MALFORMED;
        else if (in.number == FILE_MESSAGE)
            error = read_message((const char *)package.at, length_of(package), in.value, 0);
    return error;
}

int transcode_names_read(const void *descriptor_set, size_t length_bytes) {
    struct pb_value set = {length_bytes, descriptor_set};
    struct pb_reader in = {.rest = pb_bytes(set)};
    int error = 0;
    while (!error && in.rest.at < in.rest.end)
        if (!pb_next(&in) || in.number != SET_FILE || !in.value.data)
            error = MRN_ERR_MALFORMED;
        else
            error = read_file(in.value);
    return error;
}

int transcode_names_read_all(const void *(*schema)(uint32_t place, size_t *ret_bytes)) {
    int error = 0;
    const void *set;
    size_t length;
    for (uint32_t i = 0; !error && (set = schema(i, &length)); i++)
        error = transcode_names_read(set, length);
    return error;
}
