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

/* The schema of one field of a type; what it refers to is put into `schemas`. NULL: no memory. */
struct plan_type;
json_t *gateway_schema_field(json_t *schemas, const struct plan_type *type, unsigned index);

/* Returns a reference to the type, or NULL if out of memory. */
json_t *gateway_schema_reference(const ProtobufCMessageDescriptor *type);

#endif
