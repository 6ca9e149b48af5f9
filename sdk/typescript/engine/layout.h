/* layout: the application's messages, tables and methods, read from the generated layout.ts while the
 * image is built. ../runtime/layout.ts describes each member.
 *
 * Threads: one. Ownership: the image's; nothing is freed. Errors: a pending exception. */
#ifndef MAROON_TYPESCRIPT_LAYOUT_H
#define MAROON_TYPESCRIPT_LAYOUT_H

#include "interpreter.h"

#define NOWHERE UINT32_MAX

enum kind {
    KIND_BOOL,
    KIND_INT32,
    KIND_UINT32,
    KIND_INT64,
    KIND_UINT64,
    KIND_FLOAT,
    KIND_DOUBLE,
    KIND_INLINE_STRING,
    KIND_INLINE_BYTES,
    KIND_STRING,
    KIND_BYTES,
    KIND_MESSAGE, /* from here on, a conversion can run an author's getters */
    KIND_BOXED,
    KIND_INLINE_LIST,
    KIND_LIST,
    KIND_MAP
};

enum form { FORM_PLAIN, FORM_TIMESTAMP, FORM_DURATION, FORM_WRAPPER, FORM_STRUCT, FORM_VALUE };

/* The fields of google.protobuf.Value. */
enum { VALUE_NULL, VALUE_NUMBER, VALUE_STRING, VALUE_BOOL, VALUE_STRUCT, VALUE_LIST };

struct span {
    uint64_t address, count;
};

struct field {
    JSAtom name, proto_name; /* the latter is JS_ATOM_NULL if they are the same */
    enum kind kind;
    uint32_t offset, has_offset, count_offset;
    uint32_t limit, stride;
    uint32_t oneof; /* from 1; 0: none */
    bool displaced; /* it is decoded as undefined if another member of its oneof is set */
    const struct message *message;
    const struct field *element;
};

struct message {
    const char *name;
    enum form form;
    uint32_t bytes, field_count;
    bool spans;
    bool optional; /* some field can be unset */
    const struct field *fields;
    struct JSShape *shape; /* of an object with all fields */
};

struct index {
    const char *name;
    uint32_t part_count, words;
    const struct field **parts;
};

struct table {
    const char *name;
    const struct message *row;
    uint32_t key_count, key_bytes; /* the key is the first fields of the row */
    uint32_t change_offset;
    struct JSShape *shape; /* of an object with all fields, and then the change number */
    const struct index *indexes;
    uint32_t index_count;
};

struct method {
    const char *name;
    const struct message *request, *response;
    bool durable, read_only;
    JSValue function; /* the author's */
};

extern struct layout {
    struct message *messages;
    struct table *tables;
    struct method *methods, *externals;
    uint32_t message_count, table_count, method_count;
} layout;

/* NULL if the message has no field of this name. */
const struct field *layout_field(const struct message *message, JSAtom name);

/* Fills `layout`. The description comes from the generator, and is trusted. */
void layout_read(JSValueConst description);

#endif
