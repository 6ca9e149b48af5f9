/* well_known: the messages of the package google.protobuf that have a form of their own in JSON, in SQL
 * or in a language.
 *
 * A schema can declare any message under such a name, so check its fields before you use them.
 *
 * Pure, any thread. */
#ifndef MAROON_SCHEMA_WELL_KNOWN_H
#define MAROON_SCHEMA_WELL_KNOWN_H

#include <stdint.h>
#include <string.h>

#include <protobuf-c/protobuf-c.h>

#define WELL_KNOWN_PACKAGE "google.protobuf."

enum well_known : uint8_t {
    WELL_KNOWN_NONE,
    WELL_KNOWN_EMPTY,
    WELL_KNOWN_ANY,
    WELL_KNOWN_TIMESTAMP,
    WELL_KNOWN_DURATION,
    WELL_KNOWN_FIELD_MASK,
    WELL_KNOWN_VALUE,
    WELL_KNOWN_STRUCT,
    WELL_KNOWN_LIST_VALUE,
    WELL_KNOWN_WRAPPER /* of a scalar, such as Int64Value */
};

struct well_known_message {
    const char *name; /* without the package */
    enum well_known type;
    uint32_t field_count;
    ProtobufCType fields[6]; /* those with the numbers 1, 2 and so on */
};

static inline bool well_known_is_in_package(const char *full_name) {
    return strncmp(full_name, WELL_KNOWN_PACKAGE, strlen(WELL_KNOWN_PACKAGE)) == 0;
}

/* Returns Google's declaration of the message with this name, or one of type WELL_KNOWN_NONE. */
const struct well_known_message *well_known_find(const char *full_name);

static inline enum well_known well_known_of(const char *full_name) {
    return well_known_find(full_name)->type;
}

/* The type of a field's message; WELL_KNOWN_NONE if it holds no message. */
static inline enum well_known well_known_of_field(const ProtobufCFieldDescriptor *field) {
    const ProtobufCMessageDescriptor *type = field->descriptor;
    return field->type == PROTOBUF_C_TYPE_MESSAGE ? well_known_of(type->name) : WELL_KNOWN_NONE;
}

static inline bool well_known_is_time(enum well_known type) {
    return type == WELL_KNOWN_TIMESTAMP || type == WELL_KNOWN_DURATION;
}

#endif
