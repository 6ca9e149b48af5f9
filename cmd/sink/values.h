/* values: the PostgreSQL type of each field, and its values in the text format of COPY.
 *
 * Threads: any, each with its own buffers. */
#ifndef MAROON_SINK_VALUES_H
#define MAROON_SINK_VALUES_H

#include <jansson.h>

#include "common/buffer.h"
#include "transcode/json_tokens.h"

/* The integers are in the order of their width. */
enum value_type {
    VALUE_INTEGER,
    VALUE_BIGINT,
    VALUE_NUMERIC,
    VALUE_ENUM,
    VALUE_BOOL,
    VALUE_FLOAT,
    VALUE_DOUBLE,
    VALUE_STRING,
    VALUE_BYTES,
    VALUE_TIMESTAMP,
    VALUE_DURATION,
    VALUE_JSON,
    VALUE_UNKNOWN,
};

/* The type of the column for a field of a schema record, and the type of one element of that field. */
enum value_type value_type_of(const json_t *field);
enum value_type value_element_type_of(const json_t *field);

const char *value_sql_type(enum value_type type);

enum value_result {
    VALUE_EXACT,
    VALUE_ALTERED, /* PostgreSQL cannot store it: U+0000 became U+FFFD, or an invalid time became NULL */
    VALUE_MALFORMED,
};

/* Appends a value of the feed as one column of a COPY line; an absent one is NULL. */
enum value_result value_copy(enum value_type type, const struct token *value,
                             struct buffer *scratch, struct buffer *out);

/* Returns whether a value, which may be NULL, is a string with this text. */
static inline bool value_is(const struct token *value, const char *text) {
    return value != NULL && token_c_string(value) != NULL && strcmp(value->text, text) == 0;
}

/* A string member of a schema record, or "" if there is none. */
static inline const char *member_text(const json_t *object, const char *name) {
    const char *text = json_string_value(json_object_get(object, name));
    return text != NULL ? text : "";
}

static inline bool member_flag(const json_t *object, const char *name) {
    return json_is_true(json_object_get(object, name));
}

static inline json_int_t member_number(const json_t *object, const char *name) {
    return json_integer_value(json_object_get(object, name));
}

/* The first object in the array with that value of a member, or NULL. */
json_t *member_find(const json_t *array, const char *name, const json_t *value);

#endif
