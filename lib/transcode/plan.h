/* plan: the cached JSON mapping of a message type: its field names, its maps, and the well-known
 * types that have special forms.
 *
 * A type's shape is a descriptor for protobuf-c, which normalizes unusual encodings (unpack.h).
 * It declares strings as bytes, because a C string would end at U+0000.
 * Threads: any.
 * Ownership: a plan lives as long as its type's owner (schema/descriptors.h) or, without one,
 * the program. */
#ifndef MAROON_TRANSCODE_PLAN_H
#define MAROON_TRANSCODE_PLAN_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <protobuf-c/protobuf-c.h>

enum plan_kind {
    PLAN_MESSAGE, /* an object of its fields */
    PLAN_BARE,    /* its only field's value: wrappers, Struct, ListValue */
    PLAN_VALUE,   /* the value of the field that is set */
    PLAN_TIMESTAMP,
    PLAN_DURATION,
    PLAN_FIELD_MASK,
    PLAN_ANY
};

struct plan_type;

struct plan_field {
    const char *json_name;
    const struct plan_type *type; /* of a message */
    size_t json_name_bytes, name_bytes;
    uint8_t wire_type; /* of one value */
    bool has_presence; /* singular, and encoded even if it is zero */
    bool is_text;      /* bytes in the shape */
    bool is_real;      /* fixed32 or fixed64 in the shape: protobuf-c would drop -0.0 */
    bool is_map;       /* repeated key-value messages in the shape */
    bool is_null;      /* the enum whose only value is null */
};

struct plan_type {
    ProtobufCMessageDescriptor shape; /* the first member: messages point to it */
    enum plan_kind kind;
    unsigned required_count;
    const struct plan_field *fields; /* parallel to shape.fields */
};

/* A type and all types that are reachable from it. */
struct plan {
    struct plan *next;
    const ProtobufCMessageDescriptor *root;
    unsigned count;
    bool root_is_uint64_value;
    struct plan_type types[]; /* the root's first */
};

/* The `reserved1` of a descriptor that was built at run time. It starts zeroed. */
struct plan_owner {
    _Atomic(struct plan *) plans;
    const struct descriptors *declared; /* may be NULL: the types that an Any may hold */
    /* For stored rows: a time, FieldMask or Any that has no JSON form is an object of its fields,
     * and a Value does not round integers. */
    bool raw_known;
};
/* Frees the owner's plans, which must no longer be in use. */
void plan_owner_end(struct plan_owner *owner);

/* NULL: no memory. */
const struct plan *plan_of(const ProtobufCMessageDescriptor *root);

static inline bool plan_has_raw_known(const struct plan *plan) {
    const struct plan_owner *owner = plan->root->reserved1;
    return owner && owner->raw_known;
}

/* The type of this full name among the plan's or those that its owner declares, or NULL. */
const struct plan_type *plan_find(const struct plan *plan, const char *name);

/* Returns the index of the field with this JSON or proto name, or n_fields. */
static inline unsigned plan_field_match(const struct plan_type *type, const char *key,
                                        size_t key_bytes) {
    unsigned i = 0;
    for (const struct plan_field *field = type->fields; i < type->shape.n_fields; i++, field++)
        if ((key_bytes == field->json_name_bytes && *key == *field->json_name &&
             !strcmp(key, field->json_name)) ||
            (key_bytes == field->name_bytes && *key == *type->shape.fields[i].name &&
             !strcmp(key, type->shape.fields[i].name)))
            break;
    return i;
}

static inline unsigned plan_field_find(const struct plan_type *type, const char *key) {
    return plan_field_match(type, key, strlen(key));
}

/* The index of the field with this number, which the type must have. */
static inline unsigned plan_field_index(const struct plan_type *type, uint32_t number) {
    return (unsigned)(protobuf_c_message_descriptor_get_field(&type->shape, number) -
                      type->shape.fields);
}

/* The type that decides how a value looks in JSON. */
static inline ProtobufCType plan_json_type(const ProtobufCFieldDescriptor *shape,
                                           const struct plan_field *field) {
    if (!field->is_real)
        return shape->type;
    return shape->type == PROTOBUF_C_TYPE_FIXED32 ? PROTOBUF_C_TYPE_FLOAT : PROTOBUF_C_TYPE_DOUBLE;
}

#endif
