/* schema: JSON Schemas of the transcoder's input and output, for OpenAPI documents.
 *
 * Threads: any.
 * Ownership: the caller's. */
#ifndef MAROON_TRANSCODE_SCHEMA_H
#define MAROON_TRANSCODE_SCHEMA_H

#include <stdbool.h>

#include <jansson.h>
#include <protobuf-c/protobuf-c.h>

/* The prefix of an OpenAPI schema reference. */
#define SCHEMA_PREFIX "#/components/schemas/"

/* Adds this type and all types reachable from it to `schemas`, under their full names. Types
 * with a special JSON form, such as Timestamp and wrappers, are inlined. Returns false if out of
 * memory. */
bool gateway_schema_add(json_t *schemas, const ProtobufCMessageDescriptor *type);

struct json_schemas {
    json_t *schemas;    /* receives the named schemas that results refer to */
    unsigned style;     /* enum transcode_style */
    const char *prefix; /* of those names, which tells the styles apart */
};

/* The schema of one field of a type, and that of a whole type without its header fields. NULL: no memory. */
struct plan_type;
json_t *gateway_schema_field(const struct json_schemas *set, const struct plan_type *type,
                             unsigned index);
json_t *gateway_schema_body(const struct json_schemas *set, const ProtobufCMessageDescriptor *type);

/* Returns a reference to the type, or NULL if out of memory. */
json_t *gateway_schema_reference(const ProtobufCMessageDescriptor *type);

#endif
